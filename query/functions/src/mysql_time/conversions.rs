//! Conversions between dates or times and strings, numbers, Unix time and other zones.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray};
use arrow::datatypes::{Date32Type, Decimal128Type, Int64Type, Time64MicrosecondType, TimestampMicrosecondType};
use stoa_error::Cause;

use super::value::{Column, Temporal, is_zero};
use super::{SECOND, read, rules};
use crate::arguments::{Arguments, Last};
use crate::calendar::DAY;
use crate::{Result, Zone, refused_for};

/// The instants that MySQL converts to and from Unix time: up to 3001-01-18.
const UNIX_TIMES: std::ops::Range<i64> = 0..32_536_771_200 * SECOND;

/// A missing value is an error under [`rules::STRICT`].
pub(super) fn checked(value: Option<i64>, flags: i64, ty: &str, text: impl FnOnce() -> String) -> Result<Option<i64>> {
    match value {
        None if flags & rules::STRICT != 0 => refused_for(Cause::WrongValue, format!("'{}' is not a valid {ty}", text())),
        value => Ok(value),
    }
}

pub(super) fn to_date_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, flags) = (Column::of(arguments, 0)?, arguments.values::<Int64Type>(1));
    let (zones, mut last) = (arguments.texts(2), Last::default());
    arguments.compute_some::<TimestampMicrosecondType>(|row| {
        let (flags, session) = (flags.at(row), *last.get(zones.at(row), Zone::parse)?);
        let is_allowed = |time: &Temporal| flags & rules::NO_ZERO_DATE == 0 || !is_zero(time.micros());
        let read = match &values {
            Column::Strings(texts) => read::date_time(texts.at(row), flags),
            _ => values.millionths(row).and_then(read::date_time_of_number).filter(is_allowed).map(|time| (time, "")),
        };
        let time = read.and_then(|(time, zone)| in_zone(time.micros(), zone, session, flags));
        checked(time, flags, "date or time", || values.describe(row))
    })
}

fn in_zone(time: i64, written: &str, session: Zone, flags: i64) -> Option<i64> {
    if flags & rules::INSTANT != 0 {
        let zone = if written.is_empty() { session } else { Zone::parse(written).ok()? };
        return Some(zone.instant(time));
    }
    let converts = flags & rules::OFFSETS != 0 && written.starts_with(['+', '-']);
    Some(if converts { session.clock(Zone::parse(written).ok()?.instant(time)) } else { time })
}

pub(super) fn to_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, flags) = (Column::of(arguments, 0)?, arguments.values::<Int64Type>(1));
    arguments.compute_some::<Time64MicrosecondType>(|row| {
        let time = match &values {
            Column::Strings(texts) => read::date_or_time(texts.at(row), flags.at(row)),
            _ => values.at(row),
        };
        checked(time.map(Temporal::time), flags.at(row), "TIME", || values.describe(row))
    })
}

pub(super) fn to_text(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, digits) = (Column::of(arguments, 0)?, arguments.values::<Int64Type>(1));
    arguments.write_some_texts(|row, out| Ok(times.at(row).inspect(|time| time.write(digits.at(row) as u8, out)).is_some()))
}

fn millionths(arguments: &Arguments<'_>, compute: impl Fn(usize) -> Option<i128>) -> Result<ArrayRef> {
    let numbers =
        arguments.compute_some::<Decimal128Type>(|row| Ok(compute(row).filter(|number| number.abs() < 10i128.pow(20))))?;
    Ok(Arc::new(numbers.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(20, 6)?))
}

pub(super) fn to_number(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let times = Column::of(arguments, 0)?;
    millionths(arguments, |row| {
        let time = times.at(row)?;
        let (fields, count) = (time.fields(), if matches!(time, Temporal::Date(_)) { 3 } else { 6 });
        let whole = fields[..count].iter().fold(0i64, |all, field| all * 100 + field);
        Some(i128::from(time.sign()) * (i128::from(whole) * i128::from(SECOND) + i128::from(fields[6])))
    })
}

pub(super) fn round(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, digits) = (Column::of(arguments, 0)?, arguments.values::<Int64Type>(1));
    times.map(arguments, |row| {
        let unit = 10i64.pow(6 - digits.at(row).clamp(0, 6) as u32);
        let round = |micros: i64| micros.checked_add(unit / 2)?.div_euclid(unit).checked_mul(unit);
        Some(match times.at(row)? {
            Temporal::Time(micros) => Temporal::Time(micros.signum() * round(micros.saturating_abs())?),
            time => Temporal::DateTime(round(time.micros())?),
        })
    })
}

/// The first argument, without copying its values.
pub(super) fn null_unless(arguments: &Arguments<'_>, keeps: impl Fn(i64) -> bool) -> Result<ArrayRef> {
    let times = arguments.argument(0).expanded(arguments.rows)?;
    let dropped = match times.as_primitive_opt::<Date32Type>() {
        Some(days) => BooleanArray::from_unary(days, |day| !keeps(i64::from(day).saturating_mul(DAY))),
        None => BooleanArray::from_unary(times.as_primitive::<TimestampMicrosecondType>(), |time| !keeps(time)),
    };
    if dropped.true_count() == 0 { Ok(times) } else { arrow::compute::nullif(&times, &dropped) }
}

pub(super) fn from_unix_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let seconds = Column::of(arguments, 0)?;
    let instant = |row| i64::try_from(seconds.millionths(row)?).ok().filter(|time| UNIX_TIMES.contains(time));
    arguments.compute_some::<TimestampMicrosecondType>(|row| Ok(instant(row)))
}

pub(super) fn to_unix_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    millionths(arguments, |row| Some(if UNIX_TIMES.contains(&times.at(row)) { times.at(row).into() } else { 0 }))
}

pub(super) fn convert_zone(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, from, to) = (arguments.values::<TimestampMicrosecondType>(0), arguments.texts(1), arguments.texts(2));
    let (mut last_from, mut last_to) = (Last::default(), Last::default());
    let zone = |name: &str| -> Result<Option<Zone>> { Ok(Zone::parse(name).ok()) };
    arguments.compute_some::<TimestampMicrosecondType>(|row| {
        let (from, to) = (*last_from.get(from.at(row), zone)?, *last_to.get(to.at(row), zone)?);
        Ok(from.zip(to).map(|(from, to)| to.clock(from.instant(times.at(row)))))
    })
}
