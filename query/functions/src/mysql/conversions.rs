//! Conversions between strings, binary strings and numbers. None of them rejects a value.

use std::fmt::{Display, LowerExp, Write};

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray};
use arrow::datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int64Type, UInt64Type};

use crate::arguments::{Arguments, Values};
use crate::{Result, budget, cast};

/// Decodes big-endian UTF-16. An odd number of bytes is padded on the left.
pub(super) fn from_utf16(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_some_texts(|row, out| {
        let unit = |pair: &[u8]| pair.iter().fold(0u16, |high, byte| (high << 8) | u16::from(*byte));
        let units: Vec<u16> = values.at(row).rchunks(2).rev().map(unit).collect();
        let Ok(text) = String::from_utf16(&units) else { return Ok(false) };
        out.push_str(&text);
        Ok(true)
    })
}

/// The longest number at the start of a string. Without `fraction` it ends before a point or an exponent.
fn prefix(text: &[u8], fraction: bool) -> &str {
    let text = text.trim_ascii_start();
    let after_sign = |at: usize| at + usize::from(matches!(text.get(at), Some(b'+' | b'-')));
    let after_digits = |at: usize| at + text[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let mut end = after_digits(after_sign(0));
    if fraction && text.get(end) == Some(&b'.') {
        end = after_digits(end + 1);
    }
    if !text[..end].iter().any(u8::is_ascii_digit) {
        return "0";
    }
    if fraction && matches!(text.get(end), Some(b'e' | b'E')) && text.get(after_sign(end + 1)).is_some_and(u8::is_ascii_digit) {
        end = after_digits(after_sign(end + 1));
    }
    std::str::from_utf8(&text[..end]).unwrap_or("0").trim_start_matches('+').trim_end_matches('.')
}

pub(super) fn prefixes(arguments: &Arguments<'_>, fraction: bool) -> Result<ArrayRef> {
    let texts = arguments.bytes(0);
    arguments.write_texts(|row, out| {
        let number = prefix(texts.at(row), fraction);
        // Hexadecimal identifiers often start with what looks like a huge exponent.
        match number.contains(['e', 'E']).then(|| number.parse::<f64>()) {
            Some(Ok(value)) if !value.is_normal() => budget::push(out, &format!("{:e}", value.clamp(f64::MIN, f64::MAX))),
            _ => budget::push(out, number),
        }
    })
}

pub(super) fn has_fraction(arguments: &Arguments<'_>) -> bool {
    matches!(arguments.array(0).data_type(), DataType::Float32 | DataType::Float64 | DataType::Decimal128(..))
}

/// Rounds numbers and truncates strings. `narrow` receives values from the least signed to the greatest unsigned BIGINT.
pub(super) fn integers<P: ArrowPrimitiveType>(arguments: &Arguments<'_>, narrow: impl Fn(i128) -> P::Native) -> Result<ArrayRef> {
    let clamped = |value: i128| narrow(value.clamp(i64::MIN.into(), u64::MAX.into()));
    let (array, is_column) = (arguments.array(0), arguments.is_column(0));
    match array.data_type() {
        DataType::Utf8View => {
            let texts = arguments.texts(0);
            arguments.compute::<P>(|row| {
                let digits = prefix(texts.at(row).as_bytes(), false);
                clamped(digits.parse().unwrap_or(if digits.starts_with('-') { i128::MIN } else { i128::MAX }))
            })
        }
        DataType::Float32 | DataType::Float64 => {
            let wide = cast(array, &DataType::Float64, false)?;
            let values = Values::of(wide.as_primitive::<Float64Type>(), is_column);
            arguments.compute::<P>(|row| clamped(values.at(row).round_ties_even() as i128))
        }
        DataType::Decimal128(_, scale) => {
            let (values, unit) = (arguments.values::<Decimal128Type>(0), 10i128.saturating_pow(scale.unsigned_abs().into()));
            arguments.compute::<P>(|row| clamped(values.at(row).saturating_add(unit / 2 * values.at(row).signum()) / unit))
        }
        DataType::UInt64 => {
            let values = arguments.values::<UInt64Type>(0);
            arguments.compute::<P>(|row| narrow(values.at(row).into()))
        }
        _ => {
            let wide = cast(array, &DataType::Int64, false)?;
            let values = Values::of(wide.as_primitive::<Int64Type>(), is_column);
            arguments.compute::<P>(|row| narrow(values.at(row).into()))
        }
    }
}

pub(super) fn float_texts(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if *arguments.array(0).data_type() == DataType::Float32 {
        let values = arguments.values::<Float32Type>(0);
        return arguments.write_some_texts(|row, out| Ok(write_float(values.at(row), out).is_ok()));
    }
    let wide = cast(arguments.array(0), &DataType::Float64, false)?;
    let values = Values::of(wide.as_primitive::<Float64Type>(), arguments.is_column(0));
    arguments.write_some_texts(|row, out| Ok(write_float(values.at(row), out).is_ok()))
}

fn write_float<T: Copy + Display + LowerExp + Into<f64>>(value: T, out: &mut String) -> std::fmt::Result {
    let size = f64::abs(value.into());
    let has_exponent = size != 0.0 && size < 1e-15 || size >= 1e15 && size.fract() == 0.0;
    if has_exponent { write!(out, "{value:e}") } else { write!(out, "{value}") }
}

pub(super) fn bytes_as_characters(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_texts(|row, out| {
        out.extend(values.at(row).iter().copied().map(char::from));
        Ok(())
    })
}

pub(super) fn characters_as_bytes(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_bytes(|row, out| {
        out.extend(texts.at(row).chars().map(|character| character as u8));
        Ok(true)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_where_the_number_does() {
        for (text, number, integer) in [
            ("", "0", "0"),
            ("-.", "0", "0"),
            (" +1.e", "1", "1"),
            ("-.5e+2x", "-.5e+2", "0"),
            ("2e-", "2", "2"),
            ("1.7é", "1.7", "1"),
        ] {
            assert_eq!((prefix(text.as_bytes(), true), prefix(text.as_bytes(), false)), (number, integer), "{text}");
        }
    }
}
