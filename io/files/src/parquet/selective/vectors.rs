//! Moves of decoded values, by byte width.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, StringViewArray, UInt32Array, make_array, new_null_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow::datatypes::{ArrowNativeType, DataType};

/// An array of a fixed-width type. The buffer is copied only if it is misaligned.
pub(super) fn primitive(ty: &DataType, values: Buffer, nulls: Option<NullBuffer>) -> Option<ArrayRef> {
    let data = ArrayData::builder(ty.clone()).len(values.len() / ty.primitive_width()?).add_buffer(values).nulls(nulls);
    data.align_buffers(true).build().ok().map(make_array)
}

/// The rows of an array at some positions.
pub(super) fn select(array: &ArrayRef, positions: &[u32]) -> Option<ArrayRef> {
    if !array.data_type().is_primitive() && *array.data_type() != DataType::Utf8View {
        return arrow::compute::take(array, &UInt32Array::from(positions.to_vec()), None).ok();
    }
    let selected = |nulls: &NullBuffer| BooleanBuffer::collect_bool(positions.len(), |at| nulls.is_valid(positions[at] as usize));
    gather(array, positions, array.nulls().map(selected).map(NullBuffer::new))
}

/// Copies strings that use less than half of their buffers. Operators account only for the bytes in use.
pub(super) fn compact(array: &mut ArrayRef) {
    if let Some(strings) = array.as_string_view_opt()
        && 2 * strings.total_buffer_bytes_used() < strings.data_buffers().iter().map(Buffer::len).sum::<usize>()
    {
        *array = Arc::new(strings.gc());
    }
}

/// Spreads values over the valid rows.
pub(super) fn spread(values: &ArrayRef, nulls: NullBuffer) -> Option<ArrayRef> {
    let mut positions = vec![0; nulls.len()];
    for (row, position) in nulls.valid_indices().zip(0..) {
        positions[row] = position;
    }
    gather(values, &positions, Some(nulls))
}

/// The fixed-width values or strings at some positions, with the given NULLs.
pub(super) fn gather(array: &ArrayRef, positions: &[u32], nulls: Option<NullBuffer>) -> Option<ArrayRef> {
    if array.is_empty() {
        return Some(new_null_array(array.data_type(), positions.len()));
    }
    if let Some(strings) = array.as_string_view_opt() {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == positions.len()));
        let views = take(strings.views(), positions).into();
        // SAFETY: the views are those of a valid array with the same buffers.
        return Some(Arc::new(unsafe { StringViewArray::new_unchecked(views, strings.data_buffers().to_vec(), nulls) }));
    }
    let data = array.to_data();
    let values = match array.data_type() {
        DataType::Decimal128(..) => take(data.buffer::<u128>(0), positions),
        ty => match ty.primitive_width().filter(|_| !matches!(ty, DataType::Interval(_))) {
            Some(1) => take(data.buffer::<u8>(0), positions),
            Some(2) => take(data.buffer::<u16>(0), positions),
            Some(4) => take(data.buffer::<u32>(0), positions),
            Some(8) => take(data.buffer::<u64>(0), positions),
            _ => return arrow::compute::take(array, &UInt32Array::new(positions.to_vec().into(), nulls), None).ok(),
        },
    };
    primitive(array.data_type(), values, nulls)
}

fn take<T: ArrowNativeType>(values: &[T], positions: &[u32]) -> Buffer {
    let mut taken = vec![];
    take_into(values, positions, &mut taken);
    Buffer::from_vec(taken)
}

/// Appends the values at some positions.
pub(super) fn take_into<T: Copy>(values: &[T], positions: &[u32], out: &mut Vec<T>) {
    assert!(positions.is_empty() || (largest(positions) as usize) < values.len(), "a position is out of range");
    // SAFETY: all positions are in range.
    out.extend(positions.iter().map(move |at| unsafe { *values.get_unchecked(*at as usize) }));
}

pub(super) fn largest(positions: &[u32]) -> u32 {
    stoa_kernels::elementwise::fold(positions, 0, u32::max)
}

/// Bits as a mask of the kernels.
pub(super) fn words(bits: &BooleanBuffer) -> Vec<u64> {
    bits.bit_chunks().iter_padded().take(stoa_kernels::mask::words(bits.len())).collect()
}
