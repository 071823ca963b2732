//! Bounds the batches of operators that repeat a row for each element of its list.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType as Arrow;

/// The size that repeated values may have in one batch.
const BATCH_BYTES: usize = 4 << 20;

/// How many rows can be gathered from these columns at once, even if all are the largest row. At least 1.
pub(crate) fn max_repeats<'a>(columns: impl IntoIterator<Item = &'a ArrayRef>) -> usize {
    let bytes = columns.into_iter().map(|column| largest_row(column)).fold(1, usize::saturating_add);
    (BATCH_BYTES / bytes).max(1)
}

/// An upper bound of the bytes that gathering copies for one row. Strings share their bytes.
fn largest_row(array: &dyn Array) -> usize {
    let longest = |offsets: &[i32]| offsets.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0) as usize;
    let (count, element): (usize, &dyn Array) = match array.data_type() {
        Arrow::List(_) => (longest(array.as_list::<i32>().offsets()), array.as_list::<i32>().values()),
        Arrow::Map(..) => (longest(array.as_map().offsets()), array.as_map().entries()),
        Arrow::FixedSizeList(_, length) => (*length as usize, array.as_fixed_size_list().values()),
        Arrow::Struct(_) => {
            return array.as_struct().columns().iter().map(|field| largest_row(field)).fold(0, usize::saturating_add);
        }
        Arrow::Binary => return longest(array.as_binary::<i32>().offsets()),
        other => return other.primitive_width().unwrap_or(size_of::<u128>()),
    };
    count.saturating_mul(largest_row(element))
}
