//! Weeks and intervals on day numbers, which count from 1970-01-01.

use arrow::datatypes::IntervalMonthDayNano;
pub use stoa_kernels::calendar::{civil, days_of, month_days};

/// Microseconds of a day.
pub const DAY: i64 = 86_400_000_000;

/// The day of the week, from 1 for Monday to 7 for Sunday.
#[must_use]
pub fn weekday(days: i64) -> i64 {
    (days + 3).rem_euclid(7) + 1
}

/// The ISO week of a day, and the year that it belongs to.
#[must_use]
pub fn iso_week(days: i64) -> (i64, i64) {
    let thursday = days - weekday(days) + 4;
    let year = civil(thursday).0;
    (year, (thursday - days_of(year, 1, 1)) / 7 + 1)
}

/// A time in microseconds moved by an interval: months first (the day is kept within the month), then days, then the rest.
#[must_use]
pub fn moved(time: i64, span: IntervalMonthDayNano, sign: i64) -> Option<i64> {
    let (mut days, rest) = (time.div_euclid(DAY), time.rem_euclid(DAY));
    if span.months != 0 {
        let (year, month, day) = civil(days);
        let months = (year * 12 + month - 1) + sign * i64::from(span.months);
        let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
        days = days_of(year, month, day.min(month_days(year, month)));
    }
    days = days.checked_add(sign * i64::from(span.days))?;
    days.checked_mul(DAY)?.checked_add(rest)?.checked_add(sign * (span.nanoseconds / 1000))
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::IntervalMonthDayNanoType;

    use super::*;

    #[test]
    fn weeks_are_those_of_iso_8601() {
        assert_eq!(weekday(days_of(2024, 1, 1)), 1);
        assert_eq!(iso_week(days_of(2024, 12, 30)), (2025, 1));
        assert_eq!(iso_week(days_of(2021, 1, 3)), (2020, 53));
    }

    #[test]
    fn months_keep_the_day_within_the_month() {
        let span = IntervalMonthDayNanoType::make_value(1, 0, 0);
        let day = |y, m, d| days_of(y, m, d) * DAY;
        assert_eq!(moved(day(2024, 1, 31), span, 1), Some(day(2024, 2, 29)));
        assert_eq!(moved(day(2023, 3, 31), span, -1), Some(day(2023, 2, 28)));
        assert_eq!(moved(day(2023, 12, 15), span, 1), Some(day(2024, 1, 15)));
    }
}
