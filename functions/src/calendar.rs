//! The Gregorian calendar on day numbers, which count from 1970-01-01.

use arrow::datatypes::IntervalMonthDayNano;

/// Microseconds of a day.
pub const DAY: i64 = 86_400_000_000;

/// Days of 400 years, after which the calendar repeats.
const ERA: i64 = 146_097;
/// Days from 0000-03-01 to 1970-01-01.
const EPOCH: i64 = 719_468;

/// Year, month, day of a day number, in 32 bits within an era (Neri and Schneider, "Euclidean affine functions and their application to
/// calendar algorithms").
#[inline]
#[must_use]
pub fn civil(days: i64) -> (i64, i64, i64) {
    let since = days + EPOCH;
    let (era, since) = if (0..1 << 29).contains(&since) { (0, since) } else { (since.div_euclid(ERA), since.rem_euclid(ERA)) };
    let quarters = 4 * since as u32 + 3;
    let (century, of_century) = (quarters / ERA as u32, (quarters % ERA as u32) | 3);
    let (year, of_year) = (100 * century + of_century / 1461, of_century % 1461 / 4);
    // Years begin in March: January and February are months 13 and 14.
    let both = 2141 * of_year + 197_913;
    let (month, day, is_next) = (both >> 16, (both & 0xffff) / 2141 + 1, u32::from(of_year >= 306));
    (era * 400 + i64::from(year + is_next), i64::from(month - 12 * is_next), i64::from(day))
}

/// The day number of a year, month, day.
#[inline]
#[must_use]
pub fn days_of(year: i64, month: i64, day: i64) -> i64 {
    let is_early = i64::from(month <= 2);
    let (year, month) = (year - is_early, month + 12 * is_early);
    let (era, year) =
        if (0..1 << 20).contains(&year) { (0, year as u32) } else { (year.div_euclid(400), year.rem_euclid(400) as u32) };
    let before = i64::from(1461 * year / 4 - year / 100 + year / 400);
    era * ERA + before + ((979 * month - 2919) >> 5) + day - 1 - EPOCH
}

/// How many days a month has.
#[inline]
#[must_use]
pub fn month_days(year: i64, month: i64) -> i64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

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
    fn civil_dates_round_trip() {
        assert_eq!(civil(0), (1970, 1, 1));
        assert_eq!(days_of(1998, 9, 2), 10_471);
        let mut previous = civil(-800_000);
        for days in -799_999..800_000 {
            let (y, m, d) = civil(days);
            assert_eq!(days_of(y, m, d), days);
            let next = if previous.2 < month_days(previous.0, previous.1) {
                (previous.0, previous.1, previous.2 + 1)
            } else if previous.1 < 12 {
                (previous.0, previous.1 + 1, 1)
            } else {
                (previous.0 + 1, 1, 1)
            };
            assert_eq!((y, m, d), next);
            previous = next;
        }
    }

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
