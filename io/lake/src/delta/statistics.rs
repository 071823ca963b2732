//! Turns the statistics of files into true bounds. Writers round them: timestamps to milliseconds, decimals and floats to their shortest
//! form as a double or a float, and strings to a prefix.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, LargeBinaryArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimestampMicrosecondType};

use crate::values::{TIMESTAMP_SLACK, above_prefix, integers, parsed};

/// The default of `delta.dataSkippingStringPrefixLength`.
const PREFIX_CHARS: usize = 32;
/// Spark appends it to a truncated maximum, although larger characters exist.
const TIE_BREAKER: char = '\u{FFFD}';
/// Several times the relative precision of a float and of a double. A double column may have been widened from float.
const FLOAT_ERROR: f64 = 1e-6;
const DOUBLE_ERROR: f64 = 1e-14;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Lower = -1,
    Upper = 1,
}

/// One side of the bounds of a column.
pub(super) fn widened(ty: &DataType, values: &LargeBinaryArray, side: Side) -> Option<ArrayRef> {
    let texts = values.iter().map(|bytes| std::str::from_utf8(bytes?).ok());
    let padded = |text: Option<&str>, error: f64| {
        let value: f64 = text?.parse().ok()?;
        Some(value + f64::from(side as i8) * (value.abs() * error + f64::from(f32::MIN_POSITIVE)))
            .filter(|value| value.is_finite())
    };
    Some(match *ty {
        DataType::Binary => return None,
        DataType::Float32 | DataType::Float64 => {
            cast(&texts.map(|text| padded(text, FLOAT_ERROR)).collect::<Float64Array>(), ty).ok()?
        }
        DataType::Decimal128(precision, scale) => {
            let largest = 10_i128.pow(precision.into()) - 1;
            // A bound of a value is also one of the integer next to it on the inside.
            let round = if side == Side::Lower { f64::ceil } else { f64::floor };
            let unscaled = |value: f64| (round(value * 10_f64.powi(scale.into())) as i128).clamp(-largest, largest);
            integers(ty, texts.map(|text| padded(text, DOUBLE_ERROR).map(unscaled)))
        }
        DataType::Timestamp(..) => {
            let times = parsed(ty, texts);
            let times = times.as_primitive::<TimestampMicrosecondType>();
            Arc::new(times.unary::<_, TimestampMicrosecondType>(|micros| micros.saturating_add(side as i64 * TIMESTAMP_SLACK)))
        }
        DataType::Utf8 if side == Side::Upper => Arc::new(texts.map(|text| string_maximum(text?)).collect::<StringArray>()),
        _ => parsed(ty, texts),
    })
}

fn string_maximum(text: &str) -> Option<String> {
    match text.char_indices().nth(PREFIX_CHARS - 1) {
        _ if let Some(prefix) = text.strip_suffix(TIE_BREAKER) => above_prefix(prefix),
        Some((end, _)) => above_prefix(&text[..end]),
        None => Some(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use arrow::util::display::array_value_to_string;

    use super::*;
    use crate::values::TIMESTAMP;

    #[test]
    fn rounded_statistics_become_true_bounds() {
        let long = "a".repeat(32);
        for (ty, text, lower, upper) in [
            (TIMESTAMP, "2020-01-01T00:00:00.661Z", "2020-01-01T00:00:00.660001", "2020-01-01T00:00:00.661999"),
            (DataType::Decimal128(9, 2), "0.07", "0.07", "0.07"),
            (DataType::Decimal128(9, 2), "-9999999.99", "-9999999.99", "-9999999.99"),
            (DataType::Float64, "NaN", "", ""),
            (DataType::Int64, "9007199254740993", "9007199254740993", "9007199254740993"),
            (DataType::Utf8, "ab\u{FFFD}", "ab\u{FFFD}", "ac"),
            (DataType::Utf8, &long, &long, &format!("{}b", &long[..30])),
        ] {
            let values = LargeBinaryArray::from_iter_values([text]);
            let bound = |side| array_value_to_string(&widened(&ty, &values, side).unwrap(), 0).unwrap();
            assert_eq!((&*bound(Side::Lower), &*bound(Side::Upper)), (lower, upper), "{text}");
        }
        let (values, exact) =
            (LargeBinaryArray::from_iter_values(["1.2345678901234568e24"]), 123_456_789_012_345_678_901_234_567);
        let bound = |side| {
            widened(&DataType::Decimal128(30, 2), &values, side)
                .unwrap()
                .as_primitive::<arrow::datatypes::Decimal128Type>()
                .value(0)
        };
        assert!(bound(Side::Lower) < exact && exact < bound(Side::Upper));
    }
}
