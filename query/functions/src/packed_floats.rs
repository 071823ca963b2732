//! Vectors as SingleStore and MySQL keep them in a BLOB: four little-endian bytes for each FLOAT, without a header.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Float32Array};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::Float32Type;
use stoa_error::Cause;
use stoa_plan::DataType;

use crate::nested::{list_array, offset, reserve_elements};
use crate::{Result, refused, refused_for};

const WIDTH: usize = size_of::<f32>();

pub(crate) fn pack(vectors: &ArrayRef) -> Result<ArrayRef> {
    let parts = vectors.as_fixed_size_list_opt().and_then(|rows| Some((rows, rows.values().as_primitive_opt::<Float32Type>()?)));
    let Some((rows, floats)) = parts else { return refused("only a VECTOR can be packed") };
    reserve_elements(floats.len() * WIDTH, 1)?;
    let bytes: Vec<u8> = floats.values().iter().flat_map(|float| float.to_le_bytes()).collect();
    let offsets = OffsetBuffer::from_lengths(std::iter::repeat_n(rows.value_length() as usize * WIDTH, rows.len()));
    Ok(Arc::new(BinaryArray::try_new(offsets, bytes.into(), rows.nulls().cloned())?))
}

/// Returns lists of FLOAT.
pub(crate) fn unpack(blobs: &ArrayRef) -> Result<ArrayRef> {
    let Some(blobs) = blobs.as_binary_opt::<i32>() else { return refused("only a BLOB can be unpacked") };
    let count = blobs.iter().flatten().map(|bytes| bytes.len() / WIDTH).sum();
    reserve_elements(count, WIDTH)?;
    let (mut floats, mut offsets) = (Vec::with_capacity(count), vec![0]);
    for bytes in blobs.iter().map(Option::unwrap_or_default) {
        let (elements, []) = bytes.as_chunks::<WIDTH>() else {
            let message = format!("a BLOB of {} bytes is not a vector: each element has {WIDTH} bytes", bytes.len());
            return refused_for(Cause::WrongValue, message);
        };
        floats.extend(elements.iter().copied().map(f32::from_le_bytes));
        offsets.push(offset(floats.len())?);
    }
    let floats: ArrayRef = Arc::new(Float32Array::from(floats));
    list_array(DataType::list(DataType::Float32), offsets.into(), &floats, blobs.nulls().cloned())
}
