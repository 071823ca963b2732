//! Sums and differences of dates and times, and values built from numbers.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{
    Date32Type, Float64Type, Int64Type, IntervalMonthDayNanoType, Time64MicrosecondType, TimestampMicrosecondType,
};

use super::read::{self, full_year};
use super::value::{Column, Temporal};
use super::{MAX_TIME, SECOND, YEARS, ZERO_DAY, rules};
use crate::arguments::Arguments;
use crate::calendar::{DAY, days_of, moved};
use crate::{Result, refused};

/// `TO_DAYS('1970-01-01')`.
const EPOCH: i64 = 719_528;

fn clamped(time: i64) -> i64 {
    time.clamp(-MAX_TIME, MAX_TIME)
}

fn valid_day(day: i64) -> Option<i32> {
    YEARS.contains(&day.saturating_mul(DAY)).then_some(day as i32)
}

pub(super) fn add_interval(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, spans) = (Column::of(arguments, 0)?, arguments.values::<IntervalMonthDayNanoType>(1));
    let keeps_dates = arguments.array(2).as_boolean().true_count() > 0;
    times.map(arguments, |row| {
        let time = match &times {
            Column::Strings(texts) => read::date_time(texts.at(row), rules::NO_ZERO_DATE | rules::MYSQL_RANGES)?.0,
            _ => times.at(row)?,
        };
        let sum = moved(time.micros(), spans.at(row), 1)?;
        match time {
            Temporal::Time(_) => (spans.at(row).months == 0 && clamped(sum) == sum).then_some(Temporal::Time(sum)),
            _ if !YEARS.contains(&sum) => None,
            Temporal::Date(_) if keeps_dates => Some(Temporal::Date(sum)),
            _ => Some(Temporal::DateTime(sum)),
        }
    })
}

pub(super) fn add_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, spans, signs) = (Column::of(arguments, 0)?, Column::of(arguments, 1)?, arguments.values::<Int64Type>(2));
    times.map(arguments, |row| {
        let (time, Temporal::Time(span)) = (times.at(row)?, spans.at(row)?) else { return None };
        let sum = time.micros().checked_add(span.checked_mul(signs.at(row))?)?;
        if time.is_time() { Some(Temporal::Time(clamped(sum))) } else { YEARS.contains(&sum).then_some(Temporal::DateTime(sum)) }
    })
}

pub(super) fn time_diff(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (ends, starts) = (Column::of(arguments, 0)?, Column::of(arguments, 1)?);
    arguments.compute_some::<Time64MicrosecondType>(|row| {
        let both = ends.at(row).zip(starts.at(row)).filter(|(end, start)| end.is_time() == start.is_time());
        Ok(both.map(|(end, start)| clamped(end.micros().saturating_sub(start.micros()))))
    })
}

pub(super) fn seconds_to_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let seconds = arguments.values::<Float64Type>(0);
    arguments.compute::<Time64MicrosecondType>(|row| clamped((seconds.at(row) * 1e6).round() as i64))
}

pub(super) fn make_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [hours, minutes] = [0, 1].map(|at| arguments.values::<Int64Type>(at));
    let seconds = arguments.values::<Float64Type>(2);
    arguments.compute_some::<Time64MicrosecondType>(|row| {
        let (hour, minute, second) = (hours.at(row), minutes.at(row), seconds.at(row));
        if minute < 0 || !(0.0..60.0).contains(&second) {
            return Ok(None);
        }
        let time = read::duration(hour.saturating_abs(), minute, 0, (second * 1e6).round() as i64);
        Ok(time.map(|time| clamped(if hour < 0 { -time } else { time })))
    })
}

pub(super) fn make_date(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [years, days] = [0, 1].map(|at| arguments.values::<Int64Type>(at));
    arguments.compute_some::<Date32Type>(|row| {
        Ok(match (years.at(row), days.at(row)) {
            (year @ 0..=9999, day @ 1..) => valid_day(days_of(full_year(year), 1, 1).saturating_add(day - 1)),
            _ => None,
        })
    })
}

pub(super) fn from_days(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let days = arguments.values::<Int64Type>(0);
    arguments.compute::<Date32Type>(|row| valid_day(days.at(row).saturating_sub(EPOCH)).unwrap_or(ZERO_DAY as i32))
}

pub(super) fn to_seconds(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    // MySQL's year 0 has no leap day.
    let march = days_of(0, 3, 1) * DAY;
    arguments.compute::<Int64Type>(|row| times.at(row).div_euclid(SECOND) + (EPOCH + i64::from(times.at(row) < march)) * 86_400)
}

/// The months since year 0 of `YYMM` or `YYYYMM`.
fn months_of(period: i64) -> Result<i64> {
    match period % 100 {
        month @ 1..=12 => Ok(full_year(period / 100) * 12 + month - 1),
        _ => refused(format!("invalid period {period}: expected YYMM or YYYYMM")),
    }
}

pub(super) fn period_add(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [periods, counts] = [0, 1].map(|at| arguments.values::<Int64Type>(at));
    arguments.compute_some::<Int64Type>(|row| {
        let months = months_of(periods.at(row))?.checked_add(counts.at(row)).filter(|months| *months >= 0);
        Ok(months.and_then(|months| full_year(months / 12).checked_mul(100)?.checked_add(months % 12 + 1)))
    })
}

pub(super) fn period_diff(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [ends, starts] = [0, 1].map(|at| arguments.values::<Int64Type>(at));
    arguments.try_compute::<Int64Type>(|row| Ok(months_of(ends.at(row))? - months_of(starts.at(row))?))
}
