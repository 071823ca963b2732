//! Iceberg's binary serialization of single values. A value has the type that its column had when it was written, which its width shows.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, BooleanArray, FixedSizeBinaryArray, Float64Array, StringArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use stoa_files::internal::FieldType;
use stoa_ingest::internal::AvroValue;

use crate::values::{integers, value_type};

pub(super) const MICROS_PER_DAY: i128 = 86_400_000_000;

/// A partition value at its widest, so that values are equal before and after a type promotion; `None`: NULL.
pub(super) fn encode(value: &AvroValue<'_>) -> Result<Option<Box<[u8]>>, String> {
    Ok(Some(match *value {
        AvroValue::Null => return Ok(None),
        AvroValue::Boolean(value) => [value.into()].into(),
        AvroValue::Integer(value) => value.to_le_bytes().into(),
        AvroValue::Float(value) => if value.is_nan() { f64::NAN } else { value }.to_le_bytes().into(),
        AvroValue::Bytes(bytes) => bytes.into(),
        AvroValue::Decimal(digits) if let Some(value) = unscaled(digits) => value.to_be_bytes().into(),
        _ => return Err("a partition value is malformed".to_owned()),
    }))
}

/// An `int` or a `long`.
pub(super) fn long(bytes: &[u8]) -> Option<i64> {
    bytes.try_into().map(i64::from_le_bytes).or_else(|_| bytes.try_into().map(|int| i32::from_le_bytes(int).into())).ok()
}

fn unscaled(digits: &[u8]) -> Option<i128> {
    let mut wide = [if *digits.first()? >= 0x80 { 0xff } else { 0 }; 16];
    wide[16_usize.checked_sub(digits.len())?..].copy_from_slice(digits);
    Some(i128::from_be_bytes(wide))
}

/// A value as the integer that [`integers`] takes for its type.
pub(super) fn integer(ty: &DataType, bytes: &[u8]) -> Option<i128> {
    match ty {
        DataType::Decimal128(..) => unscaled(bytes),
        DataType::Timestamp(..) if bytes.len() == 4 => Some(i128::from(long(bytes)?) * MICROS_PER_DAY),
        _ => long(bytes).map(i128::from),
    }
}

fn float(bytes: &[u8]) -> Option<f64> {
    bytes.try_into().map(f64::from_le_bytes).or_else(|_| bytes.try_into().map(|float| f32::from_le_bytes(float).into())).ok()
}

/// Values in the [`value_type`] of a field. A malformed one is NULL.
pub(super) fn decode<'a>(ty: &FieldType, values: impl ExactSizeIterator<Item = Option<&'a [u8]>>) -> Option<ArrayRef> {
    let FieldType::Scalar(declared) = ty else {
        let values = values.map(|bytes| bytes.filter(|bytes| bytes.len() == 16));
        let uuids = FixedSizeBinaryArray::try_from_sparse_iter_with_size(values, 16).ok()?;
        return matches!(ty, FieldType::Uuid).then(|| Arc::new(uuids) as ArrayRef);
    };
    Some(match declared {
        DataType::Boolean => Arc::new(values.map(|bytes| Some(*bytes?.first()? != 0)).collect::<BooleanArray>()),
        DataType::Float32 | DataType::Float64 => {
            cast(&values.map(|bytes| float(bytes?)).collect::<Float64Array>(), declared).ok()?
        }
        DataType::Utf8 => Arc::new(values.map(|bytes| std::str::from_utf8(bytes?).ok()).collect::<StringArray>()),
        DataType::Binary => Arc::new(values.collect::<BinaryArray>()),
        _ => integers(&value_type(ty)?, values.map(|bytes| integer(declared, bytes?))),
    })
}
