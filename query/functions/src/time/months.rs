//! Distances between times that count months.

use arrow::array::ArrayRef;
use arrow::datatypes::{
    DataType, Date32Type, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimestampMicrosecondType,
};

use crate::arguments::{Arguments, Last};
use crate::calendar::{DAY, civil, days_of, month_days};
use crate::{Result, refused};

/// Year, month and day of a time, and the time of its day.
fn split(micros: i64) -> ((i64, i64, i64), i64) {
    (civil(micros.div_euclid(DAY)), micros.rem_euclid(DAY))
}

/// What `timestampdiff` counts.
enum Unit {
    Micros(i64),
    Months(i64),
}

impl Unit {
    fn named(name: &str) -> Result<Unit> {
        let name = name.to_ascii_lowercase();
        let name = name.strip_prefix("sql_tsi_").unwrap_or(&name);
        Ok(match name.strip_suffix('s').unwrap_or(name) {
            "microsecond" | "frac_second" => Unit::Micros(1),
            "second" => Unit::Micros(1_000_000),
            "minute" => Unit::Micros(60_000_000),
            "hour" => Unit::Micros(3_600_000_000),
            "day" => Unit::Micros(DAY),
            "week" => Unit::Micros(7 * DAY),
            "month" => Unit::Months(1),
            "quarter" => Unit::Months(3),
            "year" => Unit::Months(12),
            _ => return refused(format!("timestampdiff: unknown time unit '{name}'")),
        })
    }
}

/// Whole units from a start to an end.
pub(super) fn difference(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let names = arguments.texts(0);
    let [starts, ends] = [1, 2].map(|at| arguments.values::<TimestampMicrosecondType>(at));
    let mut units = Last::default();
    arguments.try_compute::<Int64Type>(|row| {
        let (start, end) = (starts.at(row), ends.at(row));
        Ok(match units.get(names.at(row), Unit::named)? {
            // The result of the division fits, as all but those of microseconds do.
            Unit::Micros(length) => ((i128::from(end) - i128::from(start)) / i128::from(*length)) as i64,
            Unit::Months(length) => whole_months(start, end) / *length,
        })
    })
}

fn whole_months(start: i64, end: i64) -> i64 {
    if end < start {
        return -whole_months(end, start);
    }
    let (((from_year, from_month, from_day), from_time), ((year, month, day), time)) = (split(start), split(end));
    let borders = (year - from_year) * 12 + month - from_month;
    borders - i64::from((day, time) < (from_day, from_time))
}

pub(super) fn add_months(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    fn late<T>(months: i64) -> Result<T> {
        refused(format!("add_months: date out of range after adding {months} months"))
    }
    let months = arguments.values::<Int64Type>(1);
    if *arguments.array(0).data_type() == DataType::Date32 {
        let days = arguments.values::<Date32Type>(0);
        return arguments.try_compute::<Date32Type>(|row| {
            let months = months.at(row);
            shifted(days.at(row).into(), months).and_then(|day| i32::try_from(day).ok()).map_or_else(|| late(months), Ok)
        });
    }
    let times = arguments.values::<TimestampMicrosecondType>(0);
    arguments.try_compute::<TimestampMicrosecondType>(|row| {
        let (time, months) = (times.at(row), months.at(row));
        let day = shifted(time.div_euclid(DAY), months).and_then(|day| day.checked_mul(DAY));
        day.and_then(|day| day.checked_add(time.rem_euclid(DAY))).map_or_else(|| late(months), Ok)
    })
}

/// Oracle's: from the last day of a month to the last day of another.
fn shifted(day: i64, months: i64) -> Option<i64> {
    let (year, month, of_month) = civil(day);
    let number = (year * 12 + month - 1).checked_add(months).filter(|number| number.abs() < 12_000_000)?;
    let (to_year, to_month) = (number.div_euclid(12), number.rem_euclid(12) + 1);
    let last = month_days(to_year, to_month);
    let is_last = of_month == month_days(year, month);
    Some(days_of(to_year, to_month, if is_last { last } else { of_month.min(last) }))
}

pub(super) fn months_between(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [ends, starts] = [0, 1].map(|at| arguments.values::<TimestampMicrosecondType>(at));
    arguments.compute::<Float64Type>(|row| {
        let (((year, month, day), time), ((from_year, from_month, from_day), from_time)) =
            (split(ends.at(row)), split(starts.at(row)));
        let months = ((year - from_year) * 12 + month - from_month) as f64;
        let both_last = day == month_days(year, month) && from_day == month_days(from_year, from_month);
        if day == from_day || both_last {
            return months;
        }
        months + ((day - from_day) as f64 + (time - from_time) as f64 / DAY as f64) / 31.0
    })
}

/// PostgreSQL's: the fields of the times are subtracted, and what is below 0 borrows from the next one. A borrowed month is as long as the month
/// of the earlier time.
pub(super) fn age(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [ends, starts] = [0, 1].map(|at| arguments.values::<TimestampMicrosecondType>(at));
    arguments.try_compute::<IntervalMonthDayNanoType>(|row| {
        let (end, start) = (ends.at(row), starts.at(row));
        let span = between(start.min(end), start.max(end));
        let sign = if end < start { -1 } else { 1 };
        match i32::try_from(span.0) {
            Ok(months) => Ok(IntervalMonthDayNano::new(sign * months, sign * span.1 as i32, i64::from(sign) * span.2 * 1000)),
            Err(_) => refused("age: the times are too far apart"),
        }
    })
}

/// Months, days and microseconds from an earlier time to a later one.
fn between(early: i64, late: i64) -> (i64, i64, i64) {
    let (((from_year, from_month, from_day), from_time), ((year, month, day), time)) = (split(early), split(late));
    let (mut months, mut days, mut micros) = ((year - from_year) * 12 + month - from_month, day - from_day, time - from_time);
    if micros < 0 {
        micros += DAY;
        days -= 1;
    }
    if days < 0 {
        days += month_days(from_year, from_month);
        months -= 1;
    }
    (months, days, micros)
}
