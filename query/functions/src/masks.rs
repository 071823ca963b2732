//! Arrow's bits as the masks of kernels, and values made fit for loops that do not look at NULLs.

use std::borrow::Cow;

use arrow::array::{Array, ArrayData, ArrayRef, BooleanArray, Scalar, make_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::ArrowNativeType;
use stoa_kernels::elementwise::{self, Replacement};
use stoa_kernels::mask;

use crate::Result;

/// Bits as a mask.
pub fn words_of(bits: &BooleanBuffer) -> Vec<u64> {
    bits.bit_chunks().iter_padded().take(mask::words(bits.len())).collect()
}

/// A mask as bits.
pub fn bits_of(words: Vec<u64>, rows: usize) -> BooleanBuffer {
    BooleanBuffer::new(words.into(), 0, rows)
}

/// Bits as bytes that are 0 or 1.
pub fn flags_of(bits: &BooleanBuffer) -> Vec<u8> {
    elementwise::flags_of(&words_of(bits), bits.len())
}

/// The rows whose bits are set.
pub fn rows_of(bits: &BooleanBuffer) -> Vec<u32> {
    let mut rows = Vec::new();
    mask::to_selection(&words_of(bits), &mut rows);
    rows
}

/// Which values pass.
pub fn passing<T: Copy>(values: &[T], passes: impl Fn(T) -> bool) -> BooleanBuffer {
    let mut words = vec![0; mask::words(values.len())];
    elementwise::test(values, &mut words, passes);
    bits_of(words, values.len())
}

/// The rows in which any of the columns is NULL.
pub fn nulls_of(columns: &[ArrayRef]) -> Option<NullBuffer> {
    columns.iter().fold(None, |all, column| NullBuffer::union(all.as_ref(), column.logical_nulls().as_ref()))
}

/// The values with `other` where they are NULL.
pub fn or_else<'a, T: Copy>(values: &'a [T], nulls: Option<&NullBuffer>, other: T) -> Cow<'a, [T]> {
    match nulls.filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) => Cow::Owned(elementwise::blend(values, &words_of(&!nulls.inner()), Replacement::One(other))),
        None => Cow::Borrowed(values),
    }
}

/// Writes `other` where values are NULL.
pub fn fill_nulls<T: Copy>(values: &mut [T], nulls: Option<&NullBuffer>, other: T) {
    if let Some(nulls) = nulls.filter(|nulls| nulls.null_count() > 0) {
        let keep = move |value, valid| std::hint::select_unpredictable(valid == 0, other, value);
        elementwise::update_by(values, &flags_of(nulls.inner()), keep);
    }
}

/// The smallest and the largest value that is not NULL.
pub fn extremes(values: &[i64], nulls: Option<&NullBuffer>) -> Option<(i64, i64)> {
    let first = nulls.map_or(Some(0), |nulls| nulls.valid_indices().next())?;
    elementwise::extremes(&or_else(values, nulls, *values.get(first)?))
}

/// The values, with those of `others` in some rows. Both have one type; `others` has a value for each row, or one for all.
///
/// # Errors
/// If the types differ.
pub fn replaced(values: &ArrayRef, rows: &BooleanBuffer, others: &ArrayRef) -> Result<ArrayRef> {
    fn blend<T: ArrowNativeType>(values: &ArrayData, rows: &BooleanBuffer, others: &ArrayData) -> Buffer {
        let replacement = match &others.buffer::<T>(0)[..others.len()] {
            [one] => Replacement::One(*one),
            each => Replacement::Each(each),
        };
        Buffer::from_vec(elementwise::blend(&values.buffer::<T>(0)[..values.len()], &words_of(rows), replacement))
    }
    let ty = values.data_type();
    let blend = match ty.primitive_width().filter(|_| ty == others.data_type()) {
        Some(1) => blend::<u8>,
        Some(2) => blend::<u16>,
        Some(4) => blend::<u32>,
        Some(8) => blend::<u64>,
        Some(16) if ty.is_decimal() => blend::<i128>,
        _ if others.len() == 1 => return zip(&BooleanArray::from(rows.clone()), &Scalar::new(others), values),
        _ => return zip(&BooleanArray::from(rows.clone()), others, values),
    };
    let valid = |array: &ArrayRef| match array.nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) if nulls.len() == rows.len() => nulls.inner().clone(),
        Some(_) => BooleanBuffer::new_unset(rows.len()),
        None => BooleanBuffer::new_set(rows.len()),
    };
    let nulls = (values.null_count() + others.null_count() > 0).then(|| &(&valid(others) & rows) | &(&valid(values) & &!rows));
    let data = ArrayData::builder(ty.clone()).len(rows.len()).add_buffer(blend(&values.to_data(), rows, &others.to_data()));
    Ok(make_array(data.nulls(nulls.map(NullBuffer::new)).build()?))
}
