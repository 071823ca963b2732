//! A date or time of any kind, and columns of them. The kind of a string or number is known only row by row.

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array};
use arrow::datatypes::{DataType, Date32Type, Time64MicrosecondType, TimestampMicrosecondType};

use super::{SECOND, ZERO_TIMESTAMP, read};
use crate::arguments::{Arguments, Texts, Values};
use crate::calendar::{DAY, civil};
use crate::timestamp::{padded, write_clock, write_date};
use crate::{Result, cast};

/// An undeclared precision: six fractional digits are printed unless all are zero. It exceeds every declared precision.
pub const VARYING_DIGITS: u8 = 7;

/// A date or time in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Temporal {
    /// The timestamp of a date's midnight.
    Date(i64),
    /// A timestamp.
    DateTime(i64),
    /// A signed duration.
    Time(i64),
}

/// Year, month, day, hour, minute, second and microsecond.
pub(super) type Fields = [i64; 7];

pub(super) fn is_zero(timestamp: i64) -> bool {
    (ZERO_TIMESTAMP..ZERO_TIMESTAMP + DAY).contains(&timestamp)
}

impl Temporal {
    pub(super) fn micros(self) -> i64 {
        let (Temporal::Date(micros) | Temporal::DateTime(micros) | Temporal::Time(micros)) = self;
        micros
    }

    pub(super) fn is_time(self) -> bool {
        matches!(self, Temporal::Time(_))
    }

    /// -1 for a negative TIME, otherwise 1.
    pub(super) fn sign(self) -> i64 {
        if matches!(self, Temporal::Time(..0)) { -1 } else { 1 }
    }

    /// The day number, which a TIME and the zero date lack.
    pub(super) fn day(self) -> Option<i64> {
        (!self.is_time() && !is_zero(self.micros())).then(|| self.micros().div_euclid(DAY))
    }

    /// A TIME, or the time of day.
    pub(super) fn time(self) -> i64 {
        if self.is_time() { self.micros() } else { self.micros().rem_euclid(DAY) }
    }

    pub(super) fn fields(self) -> Fields {
        let (year, month, day) = self.day().map_or((0, 0, 0), civil);
        let time = self.time().saturating_abs();
        let seconds = time / SECOND;
        [year, month, day, seconds / 3600, seconds / 60 % 60, seconds % 60, time % SECOND]
    }

    /// Appends its text, with `digits` fractional digits.
    pub fn write(self, digits: u8, out: &mut String) {
        match self.day() {
            Some(day) => write_date(day, out),
            None if self.is_time() => {}
            None => out.push_str("0000-00-00"),
        }
        match self {
            Temporal::Date(_) => return,
            Temporal::DateTime(_) => out.push(' '),
            Temporal::Time(micros) => out.extend((micros < 0).then_some('-')),
        }
        let time = self.time().saturating_abs();
        let fraction = time % SECOND;
        write_clock(time - fraction, out);
        let digits = if digits >= VARYING_DIGITS && fraction == 0 { 0 } else { digits.min(6) };
        if digits > 0 {
            out.push('.');
            padded(fraction / 10i64.pow(u32::from(6 - digits)), digits.into(), out);
        }
    }
}

/// An argument that holds dates or times, or strings or numbers that stand for them.
pub(super) enum Column<'a> {
    Dates(Values<'a, i32>),
    DateTimes(Values<'a, i64>),
    Times(Values<'a, i64>),
    Strings(Texts<'a>),
    /// Millionths, and the step between rows.
    Numbers(Decimal128Array, usize),
}

impl<'a> Column<'a> {
    pub(super) fn of(arguments: &Arguments<'a>, at: usize) -> Result<Column<'a>> {
        Ok(match arguments.array(at).data_type() {
            DataType::Date32 => Column::Dates(arguments.values::<Date32Type>(at)),
            DataType::Timestamp(..) => Column::DateTimes(arguments.values::<TimestampMicrosecondType>(at)),
            DataType::Time64(_) => Column::Times(arguments.values::<Time64MicrosecondType>(at)),
            DataType::Utf8View => Column::Strings(arguments.texts(at)),
            _ => {
                let numbers = cast(arguments.array(at), &DataType::Decimal128(38, 6), true)?;
                Column::Numbers(numbers.as_primitive().clone(), usize::from(arguments.is_column(at)))
            }
        })
    }

    /// The value of a row. A string or number that could be a date or a time is a time.
    pub(super) fn at(&self, row: usize) -> Option<Temporal> {
        match self {
            Column::Dates(days) => i64::from(days.at(row)).checked_mul(DAY).map(Temporal::Date),
            Column::DateTimes(times) => Some(Temporal::DateTime(times.at(row))),
            Column::Times(times) => Some(Temporal::Time(times.at(row))),
            Column::Strings(texts) => read::date_or_time(texts.at(row), 0),
            Column::Numbers(..) => read::time_of_number(self.millionths(row)?),
        }
    }

    pub(super) fn millionths(&self, row: usize) -> Option<i128> {
        let Column::Numbers(numbers, step) = self else { return None };
        numbers.is_valid(row * step).then(|| numbers.value(row * step))
    }

    /// A string or number for an error message.
    pub(super) fn describe(&self, row: usize) -> String {
        match self {
            Column::Strings(texts) => texts.at(row).to_owned(),
            _ => self.millionths(row).map(|number| (number / i128::from(SECOND)).to_string()).unwrap_or_default(),
        }
    }

    /// Computes a column of the same type.
    pub(super) fn map(&self, arguments: &Arguments<'_>, compute: impl Fn(usize) -> Option<Temporal>) -> Result<ArrayRef> {
        let micros = |row| compute(row).map(Temporal::micros);
        match self {
            Column::Dates(_) => {
                arguments.compute_some::<Date32Type>(|row| Ok(micros(row).map(|time| time.div_euclid(DAY) as i32)))
            }
            Column::DateTimes(_) => arguments.compute_some::<TimestampMicrosecondType>(|row| Ok(micros(row))),
            Column::Times(_) => arguments.compute_some::<Time64MicrosecondType>(|row| Ok(micros(row))),
            _ => {
                arguments.write_some_texts(|row, out| Ok(compute(row).inspect(|time| time.write(VARYING_DIGITS, out)).is_some()))
            }
        }
    }
}
