//! Arrays of partition values, defaults and bounds.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BooleanArray, Decimal128Array, Int64Array, StringArray, UInt64Array, make_array, new_null_array,
};
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::parse_decimal;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::{DataType, Decimal128Type, TimeUnit};
use stoa_files::internal::{Bounds, FieldType};

/// Of both formats.
const MAX_PRECISION: u8 = 38;
/// Delta Lake truncates the bounds of timestamps to milliseconds, and tables that were converted to Iceberg inherit them.
pub(crate) const TIMESTAMP_SLACK: i64 = 999;

pub(crate) const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

pub(crate) fn instant() -> FieldType {
    FieldType::Scalar(DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())))
}

/// The type that is spelled `decimal(p, s)`.
pub(crate) fn decimal_type(name: &str) -> Option<FieldType> {
    let (precision, scale) = name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
    let (precision, scale): (u8, u8) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
    ((1..=MAX_PRECISION).contains(&precision) && scale <= precision)
        .then_some(FieldType::Scalar(DataType::Decimal128(precision, scale as i8)))
}

/// The type of a field's single values, in which timestamps are microseconds without a zone.
pub(crate) fn value_type(ty: &FieldType) -> Option<DataType> {
    match ty {
        FieldType::Scalar(DataType::Timestamp(..)) => Some(TIMESTAMP),
        FieldType::Scalar(ty) => Some(ty.clone()),
        FieldType::Uuid => Some(DataType::FixedSizeBinary(16)),
        _ => None,
    }
}

/// Integers, days, microseconds or unscaled decimals in a type. One that does not fit is NULL.
pub(crate) fn integers(ty: &DataType, values: impl ExactSizeIterator<Item = Option<i128>>) -> ArrayRef {
    let count = values.len();
    if let DataType::Decimal128(precision, _) = ty {
        let limit = 10_u128.pow((*precision).into());
        let values: Decimal128Array = values.map(|value| value.filter(|value| value.unsigned_abs() < limit)).collect();
        return Arc::new(values.with_data_type(ty.clone()));
    }
    let values: Int64Array = values.map(|value| value?.try_into().ok()).collect();
    let stored = if *ty == DataType::Date32 { &DataType::Int32 } else { &DataType::Int64 };
    cast(&values, stored).and_then(|values| cast(&values, ty)).unwrap_or_else(|_| new_null_array(ty, count))
}

/// Strings in a type. One that does not fit is NULL.
pub(crate) fn parsed<'a>(ty: &DataType, texts: impl ExactSizeIterator<Item = Option<&'a str>>) -> ArrayRef {
    if let DataType::Decimal128(precision, scale) = *ty {
        // The cast does not know exponents.
        return integers(ty, texts.map(|text| parse_decimal::<Decimal128Type>(text?, precision, scale).ok()));
    }
    let texts: StringArray = texts.collect();
    cast(&texts, ty).unwrap_or_else(|_| new_null_array(ty, texts.len()))
}

/// A string above all that start with a prefix, if there is one.
pub(crate) fn above_prefix(prefix: &str) -> Option<String> {
    let (at, next) = prefix.char_indices().rev().find_map(|(at, last)| Some((at, (last..=char::MAX).nth(1)?)))?;
    Some(format!("{}{next}", &prefix[..at]))
}

/// Bounds in which a part that has only NULLs is a single value. Any bounds are true of it, whereas unknown ones exclude nothing.
pub(crate) fn bounds(min: ArrayRef, max: ArrayRef, nulls: UInt64Array, is_all_null: impl Fn(usize) -> bool) -> Option<Bounds> {
    let are_null = BooleanArray::from((0..min.len()).map(is_all_null).collect::<Vec<_>>());
    if are_null.true_count() == 0 {
        return Some(Bounds { min, max, nulls: Some(nulls) });
    }
    let zeros = make_array(new_null_array(min.data_type(), min.len()).into_data().into_builder().nulls(None).build().ok()?);
    Some(Bounds { min: zip(&are_null, &zeros, &min).ok()?, max: zip(&are_null, &zeros, &max).ok()?, nulls: Some(nulls) })
}

#[cfg(test)]
mod tests {
    use arrow::util::display::array_value_to_string;

    use super::*;

    #[test]
    fn strings_are_parsed_as_writers_spell_them() {
        for (ty, text, value) in [
            (DataType::Decimal128(20, 10), "0E-10", "0.0000000000"),
            (DataType::Decimal128(20, 10), "1.5E-7", "0.0000001500"),
            (DataType::Decimal128(3, 1), "100.0", ""),
            (DataType::Float64, "-Infinity", "-inf"),
            (DataType::Int8, "128", ""),
            (TIMESTAMP, "9999-12-31 23:59:59.999999", "9999-12-31T23:59:59.999999"),
            (TIMESTAMP, "1969-12-31T16:00:00.001-08:00", "1970-01-01T00:00:00.001"),
        ] {
            assert_eq!(array_value_to_string(&parsed(&ty, [Some(text)].into_iter()), 0).unwrap(), value, "{text}");
        }
    }

    #[test]
    fn a_prefix_has_an_upper_bound_unless_it_is_the_largest() {
        let above = ["ab", "a\u{10FFFF}", "\u{D7FF}", "\u{10FFFF}", ""].map(above_prefix);
        assert_eq!(above.each_ref().map(Option::as_deref), [Some("ac"), Some("b"), Some("\u{E000}"), None, None]);
    }
}
