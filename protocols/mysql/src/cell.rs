//! One value of a row, as a text or in the binary form of prepared statements.

use arrow::datatypes::{DataType, TimeUnit};
use stoa_kernels::calendar::{ZERO_DAY, ZERO_TIMESTAMP};

use crate::numbers::{civil, put_clock, put_date, put_date_time, put_decimal, put_float, put_integer};
use crate::wire::{NULL, put_bytes};

/// A value of a row. Its variant has to fit the type of its column.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    /// NULL.
    Null,
    /// An integer or a boolean, and the bytes of its type.
    Integer(i128, u8),
    /// A FLOAT.
    Float32(f32),
    /// A DOUBLE.
    Float64(f64),
    /// A decimal without its point, and its scale.
    Decimal(i128, i8),
    /// Days since 1970.
    Date(i32),
    /// A signed duration in microseconds.
    Time(i64),
    /// Microseconds since 1970.
    Timestamp(i64),
    /// A text in UTF-8, or bytes.
    Bytes(&'a [u8]),
}

impl Cell<'_> {
    /// The value of a type that Arrow has as this integer; `None` if the protocol has no such type.
    #[must_use]
    pub fn of_integer(value: i128, ty: &DataType) -> Option<Cell<'static>> {
        Some(match ty {
            DataType::Boolean | DataType::Int8 | DataType::UInt8 => Cell::Integer(value, 1),
            DataType::Int16 | DataType::UInt16 => Cell::Integer(value, 2),
            DataType::Int32 | DataType::UInt32 => Cell::Integer(value, 4),
            DataType::Int64 | DataType::UInt64 => Cell::Integer(value, 8),
            DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) | DataType::Decimal128(_, scale) => {
                Cell::Decimal(value, *scale)
            }
            DataType::Date32 => Cell::Date(value.try_into().ok()?),
            DataType::Time64(TimeUnit::Microsecond) => Cell::Time(value.try_into().ok()?),
            DataType::Timestamp(TimeUnit::Microsecond, _) => Cell::Timestamp(value.try_into().ok()?),
            _ => return None,
        })
    }

    /// Appends its form in the text protocol, without a length. NULL has none.
    #[doc(hidden)]
    pub fn append_text(self, out: &mut Vec<u8>) {
        match self {
            Cell::Null => {}
            Cell::Bytes(bytes) => out.extend_from_slice(bytes),
            _ => {
                let length = out.len();
                self.text(out);
                out.remove(length);
            }
        }
    }

    /// Inlined, so that a loop over a column dispatches on its type once a value, not twice.
    #[inline(always)]
    pub(crate) fn text(self, out: &mut Vec<u8>) {
        match self {
            Cell::Null => out.push(NULL),
            Cell::Integer(value, _) => short(out, |out| put_integer(out, value < 0, value.unsigned_abs())),
            Cell::Float32(value) => short(out, |out| put_float(out, value)),
            Cell::Float64(value) => short(out, |out| put_float(out, value)),
            Cell::Decimal(value, scale) => short(out, |out| put_decimal(out, value, scale)),
            Cell::Date(days) => short(out, |out| put_date(out, days.into())),
            Cell::Time(micros) => short(out, |out| put_clock(out, micros)),
            Cell::Timestamp(micros) => short(out, |out| put_date_time(out, micros)),
            Cell::Bytes(bytes) => put_bytes(out, bytes),
        }
    }

    /// `Err` describes a value that has no binary form. NULL is in the bitmap of its row.
    #[inline(always)]
    pub(crate) fn binary(self, out: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Cell::Null => {}
            Cell::Integer(value, bytes) => {
                let end = out.len() + usize::from(bytes);
                out.extend_from_slice(&(value as u64).to_le_bytes());
                out.truncate(end);
            }
            Cell::Float32(value) => out.extend_from_slice(&value.to_le_bytes()),
            Cell::Float64(value) => out.extend_from_slice(&value.to_le_bytes()),
            Cell::Date(days) if i64::from(days) == ZERO_DAY => out.push(0),
            Cell::Timestamp(ZERO_TIMESTAMP) => out.push(0),
            Cell::Date(days) => {
                let date = date(days.into())?;
                short(out, |out| out.extend_from_slice(&date));
            }
            Cell::Time(micros) => short(out, |out| put_duration(out, micros)),
            Cell::Timestamp(micros) => {
                let date = date(micros.div_euclid(86_400_000_000))?;
                short(out, |out| put_time(out, date, micros.rem_euclid(86_400_000_000)));
            }
            Cell::Decimal(..) | Cell::Bytes(_) => self.text(out),
        }
        Ok(())
    }
}

/// Writes a text that is shorter than 251 bytes behind its length.
fn short(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.push(0);
    write(out);
    out[start] = (out.len() - start - 1) as u8;
}

fn date(days: i64) -> Result<[u8; 4], String> {
    let (year, month, day) = civil(days);
    let number = u16::try_from(year).ok().filter(|year| *year <= 9999);
    let [low, high] = number.ok_or_else(|| format!("a date in the year {year}"))?.to_le_bytes();
    Ok([low, high, month as u8, day as u8])
}

/// The sign, the days and the rest of a TIME; nothing for zero.
fn put_duration(out: &mut Vec<u8>, micros: i64) {
    let (days, rest) = ((micros / 86_400_000_000).abs(), (micros % 86_400_000_000).abs());
    if micros != 0 {
        out.push(u8::from(micros < 0));
        out.extend_from_slice(&(days as u32).to_le_bytes());
        if rest == 0 { out.extend_from_slice(&[0; 3]) } else { put_parts(out, rest) }
    }
}

/// A date with its time, as far as that is not zero.
fn put_time(out: &mut Vec<u8>, date: [u8; 4], of_day: i64) {
    out.extend_from_slice(&date);
    put_parts(out, of_day);
}

/// Hours, minutes and seconds, and microseconds behind them, as far as they are not zero.
fn put_parts(out: &mut Vec<u8>, of_day: i64) {
    let (seconds, fraction) = (of_day / 1_000_000, (of_day % 1_000_000) as u32);
    if of_day != 0 {
        out.extend_from_slice(&[(seconds / 3600) as u8, (seconds / 60 % 60) as u8, (seconds % 60) as u8]);
    }
    if fraction != 0 {
        out.extend_from_slice(&fraction.to_le_bytes());
    }
}
