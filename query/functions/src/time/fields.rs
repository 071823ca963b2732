//! Fields of dates and times.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, Int32Array};
use arrow::compute::{DatePart, date_part};
use arrow::datatypes::{DataType, Int32Type, Int64Type, IntervalMonthDayNanoType, TimestampMicrosecondType};

use crate::arguments::Arguments;
use crate::calendar::{DAY, civil, days_of, iso_week, weekday};
use crate::pattern::{month_name, weekday_name};
use crate::{Result, TIME, cast, refused};

/// `date_part(field, x)`; the field is a constant.
pub(super) fn part(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if arguments.is_column(0) {
        return refused("date_part: the field must be a constant, as in date_part('year', x)");
    }
    let (name, array) = (arguments.texts(0).at(0).to_ascii_lowercase(), arguments.array(1));
    let field = match name.trim_matches(['\'', '"']) {
        "year" | "years" => DatePart::Year,
        "quarter" | "qtr" => DatePart::Quarter,
        "month" | "months" => DatePart::Month,
        "week" | "weeks" => DatePart::Week,
        "day" | "days" => DatePart::Day,
        "dow" => DatePart::DayOfWeekSunday0,
        "isodow" => DatePart::DayOfWeekMonday1,
        "doy" => DatePart::DayOfYear,
        "isoyear" => DatePart::YearISO,
        "hour" | "hours" => DatePart::Hour,
        "minute" | "minutes" => DatePart::Minute,
        "second" | "seconds" => DatePart::Second,
        "millisecond" | "milliseconds" | "microsecond" | "microseconds" => return fraction(array, name.starts_with("milli")),
        "epoch" => return epoch(array),
        other => return refused(format!("date_part: unknown field '{other}'")),
    };
    date_part(array, field)
}

/// Seconds of the minute with their fraction, in thousandths or millionths.
fn fraction(array: &ArrayRef, milliseconds: bool) -> Result<ArrayRef> {
    const MINUTE: i64 = 60_000_000;
    let unit = if milliseconds { 1000 } else { 1 };
    let parts: Int32Array = match array.data_type() {
        DataType::Interval(_) => {
            array.as_primitive::<IntervalMonthDayNanoType>().unary(|span| (span.nanoseconds / 1000 % MINUTE / unit) as i32)
        }
        _ => {
            let times = cast(array, &TIME, false)?;
            times.as_primitive::<TimestampMicrosecondType>().unary(|micros| (micros.rem_euclid(MINUTE) / unit) as i32)
        }
    };
    Ok(Arc::new(parts))
}

/// Seconds since 1970, or the length of an INTERVAL; a year of it has 365.25 days, a month 30, as in PostgreSQL.
fn epoch(array: &ArrayRef) -> Result<ArrayRef> {
    let seconds: Float64Array = match array.data_type() {
        DataType::Interval(_) => array.as_primitive::<IntervalMonthDayNanoType>().unary(|span| {
            let days = f64::from(span.months / 12) * 365.25 + f64::from(span.months % 12) * 30.0 + f64::from(span.days);
            days * 86_400.0 + span.nanoseconds as f64 / 1e9
        }),
        _ => cast(array, &TIME, false)?.as_primitive::<TimestampMicrosecondType>().unary(|micros| micros as f64 / 1e6),
    };
    Ok(Arc::new(seconds))
}

/// A number of each day.
pub(super) fn of_day(arguments: &Arguments<'_>, number: fn(i64) -> i64) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    arguments.compute::<Int32Type>(|row| number(times.at(row).div_euclid(DAY)) as i32)
}

/// The English name of the weekday or month.
pub(super) fn name(arguments: &Arguments<'_>, month: bool) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    arguments.write_texts(|row, out| {
        let day = times.at(row).div_euclid(DAY);
        out.push_str(if month { month_name(civil(day).1) } else { weekday_name(weekday(day)) });
        Ok(())
    })
}

/// MySQL's `yearweek`.
pub(super) fn year_week(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    let modes = (arguments.len() > 1).then(|| arguments.values::<Int64Type>(1));
    arguments.compute::<Int32Type>(|row| {
        let (year, week) = week(times.at(row).div_euclid(DAY), modes.map_or(0, |modes| modes.at(row)));
        (year * 100 + week) as i32
    })
}

/// The week of a day, and its year. Weeks begin on Monday in odd modes, else on Sunday. The first one of a year has four days of it or more in
/// modes 1, 3, 4 and 6, and begins in it in the others.
pub(crate) fn week(day: i64, mode: i64) -> (i64, i64) {
    let monday = mode & 1 == 1;
    let four_days = monday != (mode & 4 != 0);
    if monday && four_days {
        return iso_week(day);
    }
    let first_day = |year| {
        let january = days_of(year, 1, 1);
        // From 0 for the day on which weeks begin.
        let place = if monday { weekday(january) - 1 } else { weekday(january) % 7 };
        let begins_before = if four_days { place <= 3 } else { place == 0 };
        january - place + if begins_before { 0 } else { 7 }
    };
    let year = civil(day).0;
    let year = if day >= first_day(year + 1) {
        year + 1
    } else if day < first_day(year) {
        year - 1
    } else {
        year
    };
    (year, (day - first_day(year)) / 7 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table of modes in MySQL's manual, for 2000-01-01, a Saturday, and 2008-02-20.
    #[test]
    fn weeks_are_those_of_the_modes() {
        let (saturday, february) = (days_of(2000, 1, 1), days_of(2008, 2, 20));
        let expected = [
            (1999, 52, 7),
            (1999, 52, 8),
            (1999, 52, 7),
            (1999, 52, 8),
            (1999, 52, 8),
            (1999, 52, 7),
            (1999, 52, 8),
            (1999, 52, 7),
        ];
        for (mode, (year, last, week_of_february)) in (0..).zip(expected) {
            assert_eq!((week(saturday, mode), week(february, mode).1), ((year, last), week_of_february), "mode {mode}");
        }
    }
}
