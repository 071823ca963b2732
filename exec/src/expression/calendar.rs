//! Dates: parts of dates and times, and dates with intervals.

use arrow::array::{Array, ArrayRef, AsArray, Int32Array, IntervalMonthDayNanoArray, TimestampMicrosecondArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType as Arrow, Date32Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimestampMicrosecondType};
use stoa_functions::calendar::{DAY, civil, days_of, iso_week, moved, weekday};
use stoa_functions::masks::extremes;
use stoa_functions::unit::Unit;
use stoa_kernels::calendar::ZERO_DAY;
use stoa_kernels::divide::Divisor;
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use super::arithmetic::{both_nulls, nothing};
use super::node::Compiled;
use super::value::{Data, Evaluated, Ints, dates, from_i64};
use crate::{Batch, Error, Result};

/// The parts with an integer loop of their own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Year,
    Quarter,
    Month,
    Week,
    Day,
    DayOfYear,
    /// From 0 for Sunday.
    Weekday0,
    /// From 1 for Monday.
    IsoWeekday,
    Hour,
    Minute,
    Second,
    /// The start of the unit that contains a timestamp.
    Start(Unit),
    /// A part that is 0 for MySQL's zero date.
    OrZero(&'static Part),
}

impl Part {
    /// The field of this name, of a date or a timestamp.
    pub(crate) fn parse(name: &str, ty: DataType) -> Option<Part> {
        Some(match name.to_ascii_lowercase().as_str() {
            "year" | "years" => Part::Year,
            "quarter" => Part::Quarter,
            "month" | "months" => Part::Month,
            "week" | "weeks" => Part::Week,
            "day" | "days" => Part::Day,
            "doy" => Part::DayOfYear,
            "dow" => Part::Weekday0,
            "isodow" => Part::IsoWeekday,
            "hour" | "hours" if ty == DataType::Timestamp => Part::Hour,
            "minute" | "minutes" if ty == DataType::Timestamp => Part::Minute,
            "second" | "seconds" if ty == DataType::Timestamp => Part::Second,
            _ => return None,
        })
    }

    /// The same for MySQL's EXTRACT.
    pub(crate) fn parse_mysql(name: &str, ty: DataType) -> Option<Part> {
        Some(match Part::parse(name, ty)? {
            Part::Year => Part::OrZero(&Part::Year),
            Part::Quarter => Part::OrZero(&Part::Quarter),
            Part::Month => Part::OrZero(&Part::Month),
            Part::Day => Part::OrZero(&Part::Day),
            part @ (Part::Hour | Part::Minute | Part::Second) => part,
            _ => return None,
        })
    }

    /// A divisor of the difference between any two of its values.
    pub(crate) fn step(self) -> i64 {
        match self {
            Part::Start(Unit::Fixed(length, _)) => length,
            Part::Start(Unit::Months(..)) => DAY,
            _ => 1,
        }
    }

    /// Whether all times of a day have the same.
    fn is_of_days(self) -> bool {
        !matches!(self, Part::Hour | Part::Minute | Part::Second | Part::Start(_))
    }

    fn of_day(self, days: i64) -> i64 {
        let (year, month, day) = civil(days);
        match self {
            Part::OrZero(_) if days == ZERO_DAY => 0,
            Part::OrZero(part) => part.of_day(days),
            Part::Year => year,
            Part::Quarter => (month + 2) / 3,
            Part::Month => month,
            Part::Day => day,
            Part::Week => iso_week(days).1,
            Part::DayOfYear => days - days_of(year, 1, 1) + 1,
            Part::Weekday0 => weekday(days) % 7,
            Part::IsoWeekday => weekday(days),
            Part::Hour | Part::Minute | Part::Second | Part::Start(_) => 0,
        }
    }

    /// The first day of a range of dates or timestamps and the part of each day, unless the range exceeds `max_days`.
    fn table(self, (low, high): (i128, i128), ty: DataType, max_days: i128) -> Option<(i64, Vec<i32>)> {
        let unit = i128::from(if ty == DataType::Timestamp { DAY } else { 1 });
        let (low, high) = (low.div_euclid(unit), high.div_euclid(unit));
        (self.is_of_days() && high >= low && high - low < max_days)
            .then(|| (low as i64, (low as i64..=high as i64).map(|day| self.of_day(day) as i32).collect()))
    }

    /// The values that the part takes for days of a range, or for timestamps.
    pub(crate) fn range(self, (low, high): (i128, i128), ty: DataType) -> Option<(i128, i128)> {
        let unit = i128::from(if ty == DataType::Timestamp { DAY } else { 1 });
        let year = |days: i128| i128::from(civil(days.div_euclid(unit) as i64).0);
        Some(match self {
            Part::OrZero(part) => {
                let (least, most) = part.range((low, high), ty)?;
                if low.div_euclid(unit) > i128::from(ZERO_DAY) { (least, most) } else { (least.min(0), most.max(0)) }
            }
            Part::Year => (year(low), year(high)),
            Part::Quarter => (1, 4),
            Part::Month => (1, 12),
            Part::Week => (1, 53),
            Part::Day => (1, 31),
            Part::DayOfYear => (1, 366),
            Part::Weekday0 => (0, 6),
            Part::IsoWeekday => (1, 7),
            Part::Hour => (0, 23),
            Part::Minute | Part::Second => (0, 59),
            Part::Start(unit) => {
                let start = |micros: i128| unit.start(unit.number(i64::try_from(micros).ok()?)).map(i128::from);
                (start(low)?, start(high)?)
            }
        })
    }
}

/// A part of a date or timestamp.
#[derive(Debug)]
pub(crate) struct DatePart {
    pub(crate) part: Part,
    pub(crate) input: Compiled,
    pub(crate) ty: DataType,
    /// The part of every day from `first_day` on, if the input's bounds make a short table.
    pub(crate) table: Option<(i64, Vec<i32>)>,
}

/// Longest table: 70 years.
const TABLE_DAYS: i128 = 25_600;

impl DatePart {
    pub(crate) fn new(part: Part, input: Compiled, ty: DataType) -> DatePart {
        let table = input.bounds.range.and_then(|range| part.table(range, input.ty, TABLE_DAYS));
        DatePart { part, input, ty, table }
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let value = self.input.evaluate(batch)?;
        let nulls = value.array().logical_nulls();
        if let Part::Start(unit) = self.part {
            return starts(unit, &value);
        }
        let own = if self.table.is_none() && self.part.is_of_days() { self.table_of_batch(value.array()) } else { None };
        let table = self.table.as_ref().or(own.as_ref());
        if let (Some((first, table)), Arrow::Date32) = (table, value.array().data_type()) {
            let days = value.array().as_primitive::<Date32Type>().values();
            let first = *first as i32;
            let out: Vec<i32> =
                days.iter().map(|d| table.get(d.wrapping_sub(first) as u32 as usize).copied().unwrap_or(0)).collect();
            return self.of_type(&value, Int32Array::new(out.into(), nulls));
        }
        let ints = Ints::<i64>::of(&value)?;
        let out = self.values(ints.all(), table);
        self.of_type(&value, Int32Array::new(out.into(), nulls))
    }

    /// Even without known bounds, a batch often spans far fewer days than it has rows.
    fn table_of_batch(&self, array: &ArrayRef) -> Option<(i64, Vec<i32>)> {
        let (low, high) = match array.as_primitive_opt::<Date32Type>() {
            Some(days) => elementwise::extremes(days.values()).map(|(low, high)| (i64::from(low), i64::from(high)))?,
            None => extremes(array.as_primitive_opt::<TimestampMicrosecondType>()?.values(), array.nulls())?,
        };
        self.part.table((low.into(), high.into()), self.input.ty, array.len() as i128 / 2)
    }

    fn of_type(&self, value: &Evaluated, out: Int32Array) -> Result<Evaluated> {
        let out: ArrayRef = std::sync::Arc::new(out);
        Ok(value.with(if self.ty == DataType::Int32 { out } else { arrow::compute::cast(&out, &self.ty.to_arrow())? }))
    }

    /// The part of each day or time.
    fn values(&self, values: &[i64], table: Option<&(i64, Vec<i32>)>) -> Vec<i32> {
        let days = || if self.input.ty == DataType::Timestamp { floors(values, DAY) } else { values.to_vec() };
        match (self.part, table) {
            (Part::Hour, _) => clock(values, 3_600_000_000, 24),
            (Part::Minute, _) => clock(values, 60_000_000, 60),
            (Part::Second, _) => clock(values, 1_000_000, 60),
            (_, Some((first, table))) => {
                let (first, table) = (*first, table.as_slice());
                days().iter().map(move |day| table.get((day - first) as usize).copied().unwrap_or(0)).collect()
            }
            (part, None) => days().iter().map(|day| part.of_day(*day) as i32).collect(),
        }
    }
}

/// How often a unit of `length` microseconds has passed, of which the next larger one has `count`.
fn clock(micros: &[i64], length: i64, count: i32) -> Vec<i32> {
    let units = floors(micros, length);
    elementwise::zip(&units, &floors(&units, count.into()), move |unit, larger| {
        (unit as i32).wrapping_sub((larger as i32).wrapping_mul(count))
    })
}

/// The quotients by a positive length, rounded down.
fn floors(values: &[i64], length: i64) -> Vec<i64> {
    Divisor::new(length).map_or_else(Vec::new, |by| by.floors(values))
}

/// The starts of the units that contain timestamps.
fn starts(unit: Unit, value: &Evaluated) -> Result<Evaluated> {
    let timestamps = value.array().as_primitive::<TimestampMicrosecondType>();
    let start =
        |micros: i64| unit.start(unit.number(micros)).ok_or_else(|| Error::overflow("overflow: the time is out of range"));
    let (low, high) = extremes(timestamps.values(), timestamps.nulls()).unwrap_or_default();
    // What stands under a NULL is brought into the range, all of whose starts exist if the first one does.
    let (first, values) = (start(low)?, timestamps.values().iter().map(|micros| (*micros).clamp(low, high)));
    let out: Vec<i64> = match (unit, high.checked_sub(first)) {
        (Unit::Fixed(length, _), Some(_)) if let Some(by) = Divisor::new(length) => {
            let mut starts = by.floors(&elementwise::map(timestamps.values(), move |micros| micros.max(low).min(high) - first));
            elementwise::update(&mut starts, move |number| first + number * length);
            starts
        }
        (Unit::Months(..), Some(span)) if span / DAY < 8 * values.len() as i64 => {
            let (mut by_day, mut number) = (Vec::new(), unit.number(low));
            while let Some(begin) = unit.start(number).filter(|begin| *begin <= high) {
                number += 1;
                let last = unit.start(number).map_or(high, |next| high.min(next - 1));
                by_day.resize(((last - first) / DAY) as usize + 1, begin);
            }
            values.map(|micros| by_day[((micros - first) as u64 / DAY as u64) as usize]).collect()
        }
        _ => values.map(start).collect::<Result<_>>()?,
    };
    Ok(value.with(std::sync::Arc::new(TimestampMicrosecondArray::new(out.into(), timestamps.nulls().cloned()))))
}

/// Dates and timestamps plus or minus intervals, and their differences.
#[derive(Debug)]
pub(crate) struct IntervalArithmetic {
    pub(crate) left: Compiled,
    pub(crate) right: Compiled,
    pub(crate) subtract: bool,
    pub(crate) ty: DataType,
}

impl IntervalArithmetic {
    /// Whether these operands are for this node.
    pub(crate) fn applies(left: DataType, right: DataType) -> bool {
        let time = |ty| matches!(ty, DataType::Date | DataType::Timestamp | DataType::Interval);
        time(left) || time(right)
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let (mut left, mut right) = (self.left.evaluate(batch)?, self.right.evaluate(batch)?);
        let (mut left_ty, mut right_ty) = (self.left.ty, self.right.ty);
        if left_ty == DataType::Interval && right_ty != DataType::Interval && !self.subtract {
            std::mem::swap(&mut left, &mut right);
            std::mem::swap(&mut left_ty, &mut right_ty);
        }
        let scalar = left.is_scalar() && right.is_scalar();
        let rows = if scalar { 1 } else { batch.rows };
        let array = match (left_ty, right_ty) {
            (DataType::Interval, DataType::Interval) => self.intervals(&left, &right, rows)?,
            (DataType::Date | DataType::Timestamp, DataType::Interval) => self.shift(&left, left_ty, &right, rows)?,
            (DataType::Date | DataType::Timestamp, DataType::Date | DataType::Timestamp) if self.subtract => {
                self.difference((&left, left_ty), (&right, right_ty), rows)?
            }
            (DataType::Date, _) => self.shift_days(&left, &right, rows)?,
            other => return Err(Error::Unsupported(format!("arithmetic of {other:?}"))),
        };
        Ok(if scalar { Evaluated::Scalar(array) } else { Evaluated::Array(array) })
    }

    fn shift(&self, left: &Evaluated, left_ty: DataType, right: &Evaluated, rows: usize) -> Result<ArrayRef> {
        let ints = Ints::<i64>::of(left)?;
        let spans = right.array().as_primitive::<IntervalMonthDayNanoType>();
        let Some(nulls) = both_nulls(&ints.nulls, left, &spans.nulls().cloned(), right, rows) else {
            return nothing(self.ty, rows);
        };
        let unit = if left_ty == DataType::Date { DAY } else { 1 };
        let back = if self.ty == DataType::Date { DAY } else { 1 };
        let sign = if self.subtract { -1 } else { 1 };
        // Without months an interval is one step for all rows, which fails for none if it does not for the extremes.
        if right.is_scalar()
            && let Some(step) = moved(0, spans.value(0), sign).filter(|_| spans.value(0).months == 0)
            && let Some(ends) = elementwise::extremes(ints.all())
            && [ends.0, ends.1].iter().all(|end| end.checked_mul(unit).and_then(|time| time.checked_add(step)).is_some())
        {
            let times = ints.all().iter().map(|value| value * unit + step);
            return from_i64(
                if back == 1 { times.collect() } else { times.map(|time| time.div_euclid(DAY)).collect() },
                nulls,
                self.ty,
            );
        }
        let mut out = vec![0; rows];
        for (row, slot) in out.iter_mut().enumerate() {
            if nulls.as_ref().is_some_and(|n| n.is_null(row)) {
                continue;
            }
            let span = spans.value(if right.is_scalar() { 0 } else { row });
            let moved = at(&ints, row).checked_mul(unit).and_then(|time| moved(time, span, sign));
            let moved = moved.map(|t| t.div_euclid(back)).filter(|t| self.ty != DataType::Date || i32::try_from(*t).is_ok());
            *slot = moved.ok_or_else(|| Error::overflow("overflow: the date is out of range"))?;
        }
        if self.ty == DataType::Date {
            return Ok(dates(out.into_iter().map(|v| v as i32).collect(), nulls));
        }
        Ok(std::sync::Arc::new(TimestampMicrosecondArray::new(out.into(), nulls)))
    }

    fn shift_days(&self, left: &Evaluated, right: &Evaluated, rows: usize) -> Result<ArrayRef> {
        let (l, r) = (Ints::<i64>::of(left)?, Ints::<i64>::of(right)?);
        let Some(nulls) = both_nulls(&l.nulls, left, &r.nulls, right, rows) else { return nothing(self.ty, rows) };
        let mut out = vec![0; rows];
        for (row, slot) in out.iter_mut().enumerate() {
            if nulls.as_ref().is_some_and(|n| n.is_null(row)) {
                continue;
            }
            let (a, b) = (at(&l, row), at(&r, row));
            let sum = if self.subtract { a.checked_sub(b) } else { a.checked_add(b) };
            let sum = sum.and_then(|v| i32::try_from(v).ok());
            *slot = sum.ok_or_else(|| Error::overflow("overflow: the date is out of range"))?;
        }
        Ok(dates(out, nulls))
    }

    fn difference(&self, left: (&Evaluated, DataType), right: (&Evaluated, DataType), rows: usize) -> Result<ArrayRef> {
        let (l, r) = (Ints::<i64>::of(left.0)?, Ints::<i64>::of(right.0)?);
        let Some(nulls) = both_nulls(&l.nulls, left.0, &r.nulls, right.0, rows) else { return nothing(self.ty, rows) };
        let days = left.1 == DataType::Date && right.1 == DataType::Date;
        let unit = |ty| if ty == DataType::Date && !days { DAY } else { 1 };
        let (a, b) = (unit(left.1), unit(right.1));
        let values: Vec<i64> = if a == b && l.all().len() == r.all().len() {
            elementwise::zip(l.all(), r.all(), i64::wrapping_sub)
        } else {
            (0..rows).map(|row| at(&l, row).wrapping_mul(a).wrapping_sub(at(&r, row).wrapping_mul(b))).collect()
        };
        if self.ty != DataType::Interval {
            return from_i64(values, nulls, self.ty);
        }
        if !days && elementwise::fold(&values, true, |all, micros| all & (1 - DAY..DAY).contains(&micros)) {
            return Ok(spans(elementwise::map(&values, |micros| IntervalMonthDayNano::new(0, 0, micros * 1000)), nulls));
        }
        let span = |v: i64| {
            let (d, micros) = if days { (v, 0) } else { (v / DAY, v % DAY) };
            IntervalMonthDayNanoType::make_value(0, d as i32, micros * 1000)
        };
        Ok(spans(values.into_iter().map(span).collect(), nulls))
    }

    fn intervals(&self, left: &Evaluated, right: &Evaluated, rows: usize) -> Result<ArrayRef> {
        let (l, r) =
            (left.array().as_primitive::<IntervalMonthDayNanoType>(), right.array().as_primitive::<IntervalMonthDayNanoType>());
        let Some(nulls) = both_nulls(&l.nulls().cloned(), left, &r.nulls().cloned(), right, rows) else {
            return nothing(self.ty, rows);
        };
        let combine = |row: usize| {
            let a = l.value(if left.is_scalar() { 0 } else { row });
            let b = r.value(if right.is_scalar() { 0 } else { row });
            let (months, days, nanos) = if self.subtract {
                (a.months.checked_sub(b.months)?, a.days.checked_sub(b.days)?, a.nanoseconds.checked_sub(b.nanoseconds)?)
            } else {
                (a.months.checked_add(b.months)?, a.days.checked_add(b.days)?, a.nanoseconds.checked_add(b.nanoseconds)?)
            };
            Some(IntervalMonthDayNanoType::make_value(months, days, nanos))
        };
        let values: Option<Vec<_>> = (0..rows).map(combine).collect();
        Ok(spans(values.ok_or_else(|| Error::overflow("interval overflow"))?, nulls))
    }
}

fn spans(values: Vec<IntervalMonthDayNano>, nulls: Option<NullBuffer>) -> ArrayRef {
    std::sync::Arc::new(IntervalMonthDayNanoArray::new(values.into(), nulls))
}

fn at(ints: &Ints<i64>, row: usize) -> i64 {
    match &ints.values {
        Data::One(v) => *v,
        Data::Shared(values) => values[row],
        Data::Own(values) => values[row],
    }
}
