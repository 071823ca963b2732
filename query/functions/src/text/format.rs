//! Numbers for people.

use std::fmt::Write;

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Int64Type};

use crate::arguments::Arguments;
use crate::digits::Number;
use crate::{Result, cast, refused};

/// The most digits behind the point.
const MAX_DIGITS: i64 = 30;

/// MySQL's: rounded to a number of digits behind the point, with commas between thousands.
pub(super) fn format(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = cast(arguments.array(0), &DataType::Utf8View, false)?;
    let (texts, step) = (texts.as_string_view(), usize::from(arguments.is_column(0)));
    let digits = arguments.values::<Int64Type>(1);
    let mut number = Number::default();
    arguments.write_texts(|row, out| {
        let (text, digits) = (texts.value(row * step), digits.at(row).clamp(0, MAX_DIGITS));
        let Some(scaled) = number.read(text).then(|| number.scaled(digits as i8)).flatten() else {
            return refused(format!("format: {text} has too many digits"));
        };
        let unit = 10u128.pow(digits as u32);
        let whole = (scaled.unsigned_abs() / unit).to_string();
        out.push_str(if scaled < 0 { "-" } else { "" });
        for (at, digit) in whole.chars().enumerate() {
            out.push_str(if at > 0 && (whole.len() - at).is_multiple_of(3) { "," } else { "" });
            out.push(digit);
        }
        if digits > 0 {
            // Writing to a text does not fail.
            let _ = write!(out, ".{:0width$}", scaled.unsigned_abs() % unit, width = digits as usize);
        }
        Ok(())
    })
}
