//! Random access to one value: a lookup of one row needs no arrays, which take longer to make than the value to decode.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, BooleanArray, StringViewArray, make_view, new_null_array};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::downcast_primitive_array;

use super::condition::{Condition, Kind};
use super::values::{damaged, fixed_array};
use crate::{Datum, Error, Predicate, Result};

/// The longest string that a view holds itself.
const INLINE_BYTES: usize = 12;

/// Whether the values of a type are [`Datum`]s.
pub(crate) fn is_scalar(ty: &DataType) -> bool {
    Kind::of(ty).is_some_and(|kind| kind != Kind::Nested)
}

/// A predicate for single values.
pub(crate) struct ValueTest(Condition);

impl ValueTest {
    /// `None` for functions, nested values and floats, whose NaNs SQL orders differently.
    pub fn new(predicate: &Predicate, ty: &DataType) -> Result<Option<ValueTest>> {
        match (predicate, Kind::of(ty)) {
            (Predicate::Function(_), _) | (_, None | Some(Kind::Nested | Kind::Float32 | Kind::Float64)) => Ok(None),
            (_, Some(kind)) => Ok(Some(ValueTest(Condition::compile(predicate, kind)?))),
        }
    }

    #[inline]
    pub fn passes_bytes(&self, value: &[u8]) -> bool {
        matches!(&self.0, Condition::Bytes(condition) if condition.passes(value))
    }

    pub fn passes(&self, value: Option<&Datum>) -> bool {
        match (&self.0, value) {
            (Condition::IsNull, None) | (Condition::IsNotNull, Some(_)) => true,
            (Condition::Int(condition), Some(Datum::Int(value))) => condition.passes(*value),
            (Condition::Bytes(condition), Some(Datum::Bytes(value))) => condition.passes(value),
            _ => false,
        }
    }
}

/// The inverse of [`value_at`].
pub(crate) fn array_of(value: Option<Datum>, ty: &DataType) -> Result<ArrayRef> {
    let Some(value) = value else { return Ok(new_null_array(ty, 1)) };
    let values = match (value, Kind::of(ty)) {
        (Datum::Int(value), Some(Kind::Bool)) => return Ok(Arc::new(BooleanArray::from(vec![value != 0]))),
        (Datum::Bytes(bytes), Some(Kind::Binary)) => return Ok(Arc::new(BinaryArray::from_iter_values([bytes]))),
        (Datum::Bytes(bytes), Some(Kind::Utf8)) => return string_array(bytes),
        // Values are little-endian, so the first bytes are the same number in a narrower type.
        (Datum::Int(value), Some(Kind::Int { .. })) => Buffer::from_vec(vec![value]),
        (Datum::Float(value), Some(Kind::Float32)) => Buffer::from_vec(vec![value as f32]),
        (Datum::Float(value), Some(Kind::Float64)) => Buffer::from_vec(vec![value]),
        (value, _) => return Err(Error::Invalid(format!("{value:?} is not a value of type {ty}"))),
    };
    fixed_array(ty, values, 1, None)
}

fn string_array(mut bytes: Vec<u8>) -> Result<ArrayRef> {
    check_utf8(&bytes)?;
    let (views, mut buffers) = (vec![make_view(&bytes, 0, 0)], vec![]);
    if bytes.len() > INLINE_BYTES {
        bytes.shrink_to(2 * bytes.len());
        buffers = vec![Buffer::from_vec(bytes)];
    }
    // SAFETY: the view was made from the whole string, which is UTF-8, and which is the first buffer unless it is inline.
    Ok(Arc::new(unsafe { StringViewArray::new_unchecked(views.into(), buffers, None) }))
}

fn check_utf8(bytes: &[u8]) -> Result<()> {
    if bytes.is_ascii() || simdutf8::basic::from_utf8(bytes).is_ok() { Ok(()) } else { Err(damaged("a string is not UTF-8")) }
}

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
    if kind == Kind::Utf8 {
        check_utf8(&bytes)?;
    }
    Ok(Datum::Bytes(bytes))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Array, Int64Array};
    use arrow::compute::cast;
    use arrow::datatypes::TimeUnit;

    use super::*;
    use crate::encoding::{EncodedColumn, Encoding, encode_as};

    /// Each scalar type in each encoding that fits it. The numbers that a type cannot hold are NULL.
    fn columns() -> Vec<(ArrayRef, EncodedColumn)> {
        use DataType as T;
        let numbers =
            Int64Array::from(vec![None, Some(-129), Some(-1), Some(0), Some(0), Some(255), Some(1 << 31), Some(i64::MAX)]);
        let types = [T::Boolean, T::Int8, T::UInt8, T::Int16, T::Int32, T::UInt32, T::Int64, T::UInt64, T::Float32, T::Float64];
        let more = [T::Decimal64(12, 2), T::Decimal128(30, 5), T::Timestamp(TimeUnit::Microsecond, None), T::Utf8View, T::Binary];
        let mut columns = vec![];
        for ty in types.iter().chain(&more) {
            let array = cast(&numbers, ty).unwrap();
            for encoded in Encoding::ALL.into_iter().filter_map(|encoding| encode_as(encoding, &array).unwrap()) {
                let column = EncodedColumn::open(encoded.encoding, ty, array.len(), Buffer::from_slice_ref(encoded.bytes));
                columns.push((array.clone(), column.unwrap()));
            }
        }
        columns
    }

    #[test]
    fn the_array_of_a_value_equals_its_row() {
        for (array, column) in columns() {
            for row in 0..array.len() {
                let single = column.value_array(row).unwrap().to_data();
                single.validate_full().unwrap();
                assert_eq!(single, array.slice(row, 1).to_data(), "{}", column.describe());
            }
        }
    }

    #[test]
    fn single_values_pass_as_in_a_filter() {
        for (array, column) in columns().into_iter().filter(|(array, _)| !array.data_type().is_floating()) {
            let values = Vec::from_iter((0..array.len()).map(|row| value_at(&array, row).unwrap()));
            let around = |value: &Datum| {
                let bound = |included| Some((value.clone(), included));
                let ranges = [(bound(true), bound(true)), (bound(false), None), (None, bound(false))];
                let others = [Predicate::NotEqual(value.clone()), Predicate::In(vec![value.clone()])];
                ranges.map(|(low, high)| Predicate::Range { low, high }).into_iter().chain(others)
            };
            for predicate in values.iter().flatten().flat_map(around).chain([Predicate::IsNull, Predicate::IsNotNull]) {
                let (test, mut mask) = (ValueTest::new(&predicate, array.data_type()).unwrap().unwrap(), [u64::MAX]);
                column.filter(&predicate, 0, array.len(), &mut mask).unwrap();
                let passing = values.iter().rev().fold(0, |bits, value| bits << 1 | u64::from(test.passes(value.as_ref())));
                assert_eq!(passing, mask[0], "{predicate:?} on {}", column.describe());
            }
        }
    }
}
