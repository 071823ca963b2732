//! Values of any type as bytes: comparison keys, and a lossless form for aggregate states.
//!
//! Keys compare as their values do, and equal values have equal keys. Nodes hash and merge each other's keys, so the format is frozen:
//!
//! ```text
//! NULL      = ff                                  after all values, as in DuckDB
//! integer   = 11 + n                              for n from 0 to 221; also booleans, times and unscaled decimals
//!           | ee + width, big-endian bytes        for greater n
//!           | 11 - width, big-endian bytes        for negative n, without the leading ff bytes
//! float     = 01, big-endian bits in total order  with one zero and one NaN
//! text      = 01, each byte plus 1, 00            of collated text: its collation key
//! bytes     = 01, bytes with 00 as 00 ff, 00 00   of JSON: its sort key
//! interval  = integer                             nanoseconds, with months of 30 days
//! struct    = 01, fields
//! list, map = 01, elements, 00                    map entries are structs, in ascending order
//! ```
//!
//! The lossless form keeps floats, collated text, JSON text and the order of map entries. Its intervals are three integers.

mod builder;
mod encoder;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray};
use stoa_plan::DataType;

use crate::{Result, budget, by_length, floats, refused};
pub use builder::ColumnBuilder;
use encoder::Form;

const END: u8 = 0;
const VALID: u8 = 1;
const NULL: u8 = 0xff;
/// The tags from `ZERO` to `LARGEST_INLINE` are whole integers.
const ZERO: u8 = 0x11;
const LARGEST_INLINE: u8 = 0xee;

/// The comparison key of each row of a canonical array. The key of a NULL row is NULL.
///
/// # Errors
/// If the keys exceed the memory budget or the size of an array.
pub fn encode(array: &dyn Array, ty: DataType) -> Result<BinaryArray> {
    Ok(encoder::encode(array, ty, Form::Key)?.finish(array.logical_nulls()))
}

/// The lossless form of each row. NULL rows are NULL.
///
/// # Errors
/// As [`encode`].
pub fn serialize(array: &dyn Array, ty: DataType) -> Result<BinaryArray> {
    Ok(encoder::encode(array, ty, Form::Lossless)?.finish(array.logical_nulls()))
}

/// Reverses [`serialize`], and [`encode`] for types that pass [`stoa_plan::keys::is_invertible`].
///
/// # Errors
/// If the bytes are not values of the type.
pub fn decode(rows: &BinaryArray, ty: DataType) -> Result<ArrayRef> {
    let offsets = rows.value_offsets();
    budget::check_available((offsets[rows.len()] - offsets[0]) as usize)?;
    let mut builder = ColumnBuilder::new(ty);
    rows.iter().try_for_each(|row| builder.push_bytes(row))?;
    builder.finish()
}

/// An array that Arrow's comparison kernels order as SQL orders the given one.
///
/// # Errors
/// As [`encode`].
pub fn comparable(array: &ArrayRef) -> Result<ArrayRef> {
    if stoa_nested::is_nested(array.data_type()) { to_bytes(array, encode) } else { Ok(by_length(floats::normalized(array))) }
}

/// The logical type that a nested array describes.
fn type_of(array: &ArrayRef) -> Result<DataType> {
    let ty = array.data_type();
    DataType::from_arrow(ty).map_or_else(|| refused(format!("values of type {ty} cannot be compared")), Ok)
}

/// The kernel of `sort key` and `to bytes`.
pub(crate) fn to_bytes(array: &ArrayRef, form: fn(&dyn Array, DataType) -> Result<BinaryArray>) -> Result<ArrayRef> {
    Ok(Arc::new(form(array, type_of(array)?)?))
}

/// The kernel of `from bytes`, whose first argument only gives the type.
pub(crate) fn from_bytes(like: &ArrayRef, rows: &ArrayRef) -> Result<ArrayRef> {
    decode(rows.as_binary(), type_of(like)?)
}
