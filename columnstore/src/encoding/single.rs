//! Random access to one value: a lookup of one row needs no arrays, which take longer to make than the value to decode.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::downcast_primitive_array;

use super::condition::Kind;
use super::values::damaged;
use crate::{Datum, Error, Result};

/// The value of an array of a canonical type; `None` is NULL.
pub(crate) fn value_at(array: &ArrayRef, row: usize) -> Result<Option<Datum>> {
    if array.is_null(row) {
        return Ok(None);
    }
    let unknown = || Error::Invalid(format!("a column cannot be of type {}", array.data_type()));
    let kind = Kind::of(array.data_type()).filter(|kind| *kind != Kind::Nested).ok_or_else(unknown)?;
    Ok(Some(match array.data_type() {
        DataType::Boolean => Datum::Int(array.as_boolean().value(row).into()),
        DataType::Utf8View => Datum::Bytes(array.as_string_view().value(row).into()),
        DataType::Binary => Datum::Bytes(array.as_binary::<i32>().value(row).into()),
        DataType::Float32 => Datum::Float(array.as_primitive::<Float32Type>().value(row).into()),
        DataType::Float64 => Datum::Float(array.as_primitive::<Float64Type>().value(row)),
        _ => fixed(kind, downcast_primitive_array!(array => array.values().inner(), _ => return Err(unknown())), row),
    }))
}

/// One of little-endian values of a fixed width.
pub(super) fn fixed(kind: Kind, values: &[u8], row: usize) -> Datum {
    match kind {
        Kind::Int { bytes, signed } => {
            let mut wide = [0; 16];
            wide[16 - bytes..].copy_from_slice(&values[row * bytes..][..bytes]);
            let (wide, unused) = (i128::from_le_bytes(wide), 128 - 8 * bytes);
            Datum::Int(if signed { wide >> unused } else { (wide.cast_unsigned() >> unused).cast_signed() })
        }
        Kind::Float32 => Datum::Float(f32::from_le_bytes(values.as_chunks().0[row]).into()),
        _ => Datum::Float(f64::from_le_bytes(values.as_chunks().0[row])),
    }
}

/// A string, which is checked to be UTF-8, or binary.
pub(super) fn text(kind: Kind, bytes: std::result::Result<Vec<u8>, String>) -> Result<Datum> {
    let bytes = bytes.map_err(damaged)?;
    if kind == Kind::Utf8 && !bytes.is_ascii() && simdutf8::basic::from_utf8(&bytes).is_err() {
        return Err(damaged("a string is not UTF-8"));
    }
    Ok(Datum::Bytes(bytes))
}
