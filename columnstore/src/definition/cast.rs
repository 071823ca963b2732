//! Casts of incoming columns to those of a table: a value comes as it is, or with fewer decimals where the column has no more of them, or
//! is an error. Arrow's casts alone would cut, wrap or reinterpret some in silence.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, PrimitiveArray, new_null_array};
use arrow::compute::CastOptions;
use arrow::datatypes::{
    DataType, Decimal32Type, Decimal64Type, Decimal128Type, Decimal256Type, DecimalType, Float16Type, Float32Type, Float64Type,
    TimeUnit,
};
use arrow::error::ArrowError;
use stoa_nested::internal::cast_with_options;

type Result<T> = std::result::Result<T, String>;

/// Casts a column to any other type. `Err` describes the value that does not fit, or why none can.
pub fn cast(array: &ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    let from = array.data_type();
    if from == ty {
        return check_digits(array).map(|()| Arc::clone(array));
    }
    match from {
        DataType::Dictionary(_, values) => return cast(&by_arrow(array, values)?, ty),
        DataType::Null => return Ok(new_null_array(ty, array.len())),
        // Arrow would wrap scalars in lists, match fields by position and truncate elements.
        _ if ty.is_nested() => return Err(format!("expected values of type {ty}, not {from}")),
        // From there on overflow is an error.
        DataType::Date64 => return cast(&by_arrow(array, &DataType::Timestamp(TimeUnit::Millisecond, None))?, ty),
        // The library knows no way from INTERVALs to views.
        DataType::Interval(_) if *ty == DataType::Utf8View => return cast(&by_arrow(array, &DataType::Utf8)?, ty),
        _ => {}
    }
    let is_time =
        |ty: &DataType| matches!(ty, DataType::Date32 | DataType::Time32(_) | DataType::Time64(_) | DataType::Timestamp(..));
    let (to_time, from_time) = (from.is_numeric() && is_time(ty), is_time(from) && ty.is_numeric());
    if (to_time || from_time) && array.null_count() == array.len() {
        return Ok(new_null_array(ty, array.len()));
    }
    if to_time {
        let name = match ty {
            DataType::Date32 => "DATE",
            DataType::Timestamp(..) => "TIMESTAMP",
            _ => "TIME",
        };
        return Err(format!("cannot convert a number to {name}: load it into a BIGINT column and use to_timestamp(seconds)"));
    }
    if from_time {
        return Err("cannot convert a date or time to a number: load it into a DATE, TIME or TIMESTAMP column".into());
    }
    check_digits(array)?;
    let cast = by_arrow(array, ty)?;
    if ty.is_integer() {
        check_whole(array, &cast)?;
    }
    if let (Some(wide), Some(narrow)) = (array.as_primitive_opt::<Float64Type>(), cast.as_primitive_opt::<Float32Type>()) {
        let both = wide.values().iter().zip(narrow.values());
        refuse(wide, both.map(|(wide, narrow)| wide.is_finite() && narrow.is_infinite()), "is too large for a FLOAT")?;
    }
    Ok(cast)
}

fn by_arrow(array: &ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    let done = match array.data_type() {
        // Arrow casts what stands where a value is NULL too, and panics if that is too large.
        DataType::Decimal128(..) if ty.is_decimal() => {
            cast_with_options(&without_hidden_values::<Decimal128Type>(array), ty, &options)
        }
        DataType::Decimal256(..) if ty.is_decimal() => {
            cast_with_options(&without_hidden_values::<Decimal256Type>(array), ty, &options)
        }
        // Arrow rounds twice.
        DataType::Decimal64(precision, scale) | DataType::Decimal128(precision, scale) if *ty == DataType::Float64 => {
            let wide = cast_with_options(array, &DataType::Decimal128(*precision, *scale), &options);
            let nearest = |value| stoa_types::decimal_to_f64(value, (*scale).into());
            wide.map(|wide| Arc::new(wide.as_primitive::<Decimal128Type>().unary::<_, Float64Type>(nearest)) as ArrayRef)
        }
        _ => cast_with_options(array, ty, &options),
    };
    done.map_err(|e: ArrowError| e.to_string())
}

/// The same values, with zeros under NULLs.
fn without_hidden_values<T: DecimalType>(array: &ArrayRef) -> PrimitiveArray<T> {
    let values = array.as_primitive::<T>();
    if values.null_count() == 0 {
        return values.clone();
    }
    values.iter().collect::<PrimitiveArray<T>>().with_data_type(array.data_type().clone())
}

/// Rejects the first value that matches and is not NULL.
fn refuse<T: ArrowPrimitiveType>(array: &PrimitiveArray<T>, matches: impl Iterator<Item = bool>, what: &str) -> Result<()> {
    let Some(row) = first(array, matches) else { return Ok(()) };
    let value = arrow::util::display::array_value_to_string(array, row).map_err(|e| e.to_string())?;
    Err(format!("{value} {what}"))
}

fn first<T: ArrowPrimitiveType>(array: &PrimitiveArray<T>, matches: impl Iterator<Item = bool>) -> Option<usize> {
    matches.enumerate().position(|(row, matches)| matches && array.is_valid(row))
}

/// Rejects decimals with more digits than their type has: readers of files do not check them, and arrow's casts rely on it.
pub(super) fn check_digits(array: &ArrayRef) -> Result<()> {
    fn check<T: DecimalType>(array: &ArrayRef) -> Result<()> {
        let array = array.as_primitive::<T>();
        let most = T::MAX_FOR_EACH_PRECISION[usize::from(array.precision())];
        let is_beyond = |v: &T::Native| v.is_gt(most) | v.is_lt(most.neg_wrapping());
        // Without an early exit, so that it vectorizes: hardly any is too large.
        if array.values().iter().fold(false, |beyond, v| beyond | is_beyond(v)) {
            let Some(row) = first(array, array.values().iter().map(is_beyond)) else { return Ok(()) };
            // Arrow would show no more digits than the type has.
            let value = T::format_decimal(array.value(row), T::MAX_PRECISION, array.scale());
            return Err(format!("{value} has more than the {} digits of its type", array.precision()));
        }
        Ok(())
    }
    match array.data_type() {
        DataType::Decimal32(..) => check::<Decimal32Type>(array),
        DataType::Decimal64(..) => check::<Decimal64Type>(array),
        DataType::Decimal128(..) => check::<Decimal128Type>(array),
        DataType::Decimal256(..) => check::<Decimal256Type>(array),
        _ => Ok(()),
    }
}

/// Rejects numbers that lost a fraction when they became integers.
fn check_whole(array: &ArrayRef, integers: &ArrayRef) -> Result<()> {
    const FRACTION: &str = "has a fraction, but the column has an integer type";
    macro_rules! floats {
        ($ty:ty, $value:expr) => {{
            let array = array.as_primitive::<$ty>();
            refuse(array, array.values().iter().map(|v| $value(*v).fract() != 0.0), FRACTION)
        }};
    }
    macro_rules! decimals {
        ($ty:ty) => {{
            let back = by_arrow(integers, array.data_type())?;
            let (array, back) = (array.as_primitive::<$ty>(), back.as_primitive::<$ty>());
            refuse(array, array.values().iter().zip(back.values()).map(|(v, back)| v != back), FRACTION)
        }};
    }
    match array.data_type() {
        DataType::Float16 => floats!(Float16Type, f32::from),
        DataType::Float32 => floats!(Float32Type, f32::from),
        DataType::Float64 => floats!(Float64Type, f64::from),
        DataType::Decimal32(..) => decimals!(Decimal32Type),
        DataType::Decimal64(..) => decimals!(Decimal64Type),
        DataType::Decimal128(..) => decimals!(Decimal128Type),
        DataType::Decimal256(..) => decimals!(Decimal256Type),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::DurationSecondArray;

    use super::*;

    #[test]
    fn durations_become_texts_of_iso_8601() {
        let durations: ArrayRef = Arc::new(DurationSecondArray::from(vec![Some(90), Some(-1), Some(0), None]));
        let texts = cast(&durations, &DataType::Utf8View).unwrap();
        assert_eq!(texts.as_string_view().iter().collect::<Vec<_>>(), [Some("PT90S"), Some("-PT1S"), Some("P0D"), None]);
    }
}
