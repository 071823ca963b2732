//! Numbers as texts, exactly.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryBuilder};
use arrow::datatypes::DataType;
use stoa_error::Cause;
pub(crate) use stoa_json::internal::Number;

use crate::{Result, refused_for};

/// The DECIMAL that a text is as it stands: its value without the point, precision and scale. `None` for what is none.
#[must_use]
pub fn exact(text: &str) -> Option<(i128, u8, i8)> {
    let mut number = Number::default();
    if !number.read(text) {
        return None;
    }
    number.exact()
}

/// The DECIMAL, as [`exact`] returns it, whose number key this is.
#[must_use]
pub fn number_of_key(key: &[u8]) -> Option<(i128, u8, i8)> {
    let (sign, bytes): (&str, Vec<u8>) = match key {
        [1] => return exact("0"),
        [0, inverted @ .., u8::MAX] => ("-", inverted.iter().map(|byte| !byte).collect()),
        [2, bytes @ ..] => ("", bytes.to_vec()),
        _ => return None,
    };
    let (exponent, digits) = bytes.split_first_chunk()?;
    let exponent = i64::from(u32::from_be_bytes(*exponent)) + i64::from(i32::MIN);
    exact(&format!("{sign}0.{}e{exponent}", std::str::from_utf8(digits).ok()?))
}

/// `number_key(x)`.
pub(crate) fn keys(args: &[ArrayRef]) -> Result<ArrayRef> {
    // A decimal's text is exact.
    let texts = crate::cast(&args[0], &DataType::Utf8View, false)?;
    let mut out = BinaryBuilder::new();
    let (mut number, mut key) = (Number::default(), Vec::new());
    for text in texts.as_string_view() {
        let Some(text) = text else {
            out.append_null();
            continue;
        };
        if !number.read(text) {
            return refused_for(Cause::WrongNumber, format!("'{text}' is not a number"));
        }
        number.key(&mut key);
        out.append_value(&key);
    }
    Ok(Arc::new(out.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_exactly() {
        let cases = [
            ("12.50", Some((125, 3, 1))),
            ("-0.001", Some((-1, 3, 3))),
            ("1e3", Some((1000, 4, 0))),
            ("0", Some((0, 1, 0))),
            (" +1.5E-2 ", Some((15, 3, 3))),
            ("12345678901234567891", Some((12_345_678_901_234_567_891, 20, 0))),
            ("1e40", None),
            ("", None),
            (".", None),
            ("1.2.3", None),
            ("abc", None),
        ];
        for (text, expected) in cases {
            assert_eq!(exact(text), expected, "{text}");
        }
    }
}
