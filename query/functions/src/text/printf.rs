//! Fields of `printf` and `format`: floating-point notations, signs and padding.

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int64Type};

use super::characters;
use super::join::repeated;
use crate::arguments::Arguments;
use crate::{Result, budget, refused};

/// The largest precision; a DOUBLE has fewer significant digits.
const MAX_PRECISION: usize = 1000;

/// C's `%e`, or `%g` if `general` is set. A negative precision means the default, as in C.
pub(crate) fn float_field(arguments: &Arguments<'_>, general: bool) -> Result<ArrayRef> {
    let (values, precisions) = (arguments.values::<Float64Type>(0), arguments.values::<Int64Type>(1));
    arguments.write_texts(|row, out| {
        let (value, precision) = (values.at(row), usize::try_from(precisions.at(row)).unwrap_or(6));
        if precision > MAX_PRECISION {
            return refused(format!("format precision {precision} exceeds the maximum of {MAX_PRECISION}"));
        }
        out.push_str(&float_text(value, precision, general));
        Ok(())
    })
}

fn float_text(value: f64, precision: usize, general: bool) -> String {
    let decimals = if general { precision.saturating_sub(1) } else { precision };
    let scientific = format!("{value:.decimals$e}");
    // Infinity and NaN have no exponent.
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific.to_lowercase() };
    let exponent: isize = exponent.parse().unwrap_or(0);
    let trimmed = |digits: &str| {
        if general && digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }.to_owned()
    };
    match decimals.checked_add_signed(-exponent) {
        Some(decimals) if general && exponent >= -4 => trimmed(&format!("{value:.decimals$}")),
        _ => format!("{}e{exponent:+03}", trimmed(mantissa)),
    }
}

/// Pads a field without truncating it. A negative width aligns left, as in C.
pub(crate) fn pad_field(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, widths) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    let [fills, alignments, signs] = [2, 3, 4].map(|at| arguments.texts(at));
    arguments.write_texts(|row, out| {
        let (text, width) = (texts.at(row), widths.at(row));
        let (sign, text) = text.strip_prefix('-').map_or((signs.at(row), text), |digits| ("-", digits));
        let (fill, alignment) = if width < 0 { (" ", "<") } else { (fills.at(row), alignments.at(row)) };
        let length = characters(text) + if alignment == "." { 0 } else { sign.len() };
        let missing = (width.saturating_abs() - length as i64).max(0);
        let (before, after_sign) = match alignment {
            "<" => (0, 0),
            "^" => (missing / 2, 0),
            "=" | "." => (0, missing),
            _ => (missing, 0),
        };
        repeated(fill, before, out)?;
        budget::push(out, sign)?;
        repeated(fill, after_sign, out)?;
        budget::push(out, text)?;
        repeated(fill, missing - before - after_sign, out)
    })
}
