//! Strings: substring and concatenation.

use std::hint::select_unpredictable;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use arrow::buffer::{Buffer, NullBuffer};
use stoa_functions::budget;
use stoa_kernels::elementwise;
use stoa_kernels::views::{INLINE, view};
use stoa_plan::DataType;

use super::node::Compiled;
use super::value::Evaluated;
use crate::{Batch, Error, Result};

/// Bytes of a buffer of joined strings, after which the next one is begun.
const BUFFER: usize = if cfg!(test) { 1 << 8 } else { 1 << 24 };

/// `substring(input, start, length)` with constants, in characters from 1.
#[derive(Debug)]
pub(crate) struct Substring {
    pub(crate) input: Compiled,
    pub(crate) start: i64,
    pub(crate) length: Option<i64>,
    pub(crate) fast_paths: bool,
}

impl Substring {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let value = self.input.flat(batch)?;
        let array = crate::batch::canonical(value.array(), DataType::Utf8)?;
        let strings = array.as_string_view();
        let skip = usize::try_from(self.start.saturating_sub(1).max(0)).unwrap_or(usize::MAX);
        let end =
            self.length.map(|n| usize::try_from(self.start.saturating_sub(1).saturating_add(n).max(0)).unwrap_or(usize::MAX));
        let end = end.unwrap_or(usize::MAX).max(skip);
        if self.fast_paths
            && let Some(result) = cut_prefixes(strings, skip, end)
        {
            return Ok(value.with(Arc::new(result)));
        }
        // Inline strings are read from the buffer of views, so that no row branches on its length.
        let buffers = std::iter::once(strings.views().inner()).chain(strings.data_buffers());
        let (data, mut longest): (Vec<&[u8]>, u32) = (buffers.map(Buffer::as_slice).collect(), 0);
        let high_bits = u128::from_le_bytes(std::array::from_fn(|at| u8::from(at < end) << 7));
        let mut views = Vec::with_capacity(strings.len());
        for (row, own) in strings.views().iter().enumerate() {
            let (length, index, offset) = (*own as u32 as usize, (own >> 64) as u32, (own >> 96) as usize);
            let (buffer, start) =
                select_unpredictable(length <= INLINE as usize, (0, row * 16 + 4), (index as usize + 1, offset));
            let bytes = &data[buffer][start..];
            let is_ascii = end <= 16 && bytes.first_chunk().is_some_and(|first| u128::from_le_bytes(*first) & high_bits == 0);
            let (from, to) = if is_ascii { (skip.min(length), end.min(length)) } else { cut(&bytes[..length], skip, end) };
            let length = (to - from) as u32;
            longest = longest.max(length);
            let start = select_unpredictable(length > INLINE, start as u128, 0);
            views.push(view(bytes, index, from as u32, length).wrapping_add(start << 96));
        }
        let buffers = if longest > INLINE { strings.data_buffers().to_vec() } else { vec![] };
        // SAFETY: each view is of a part of a string in the same buffer, which is cut between characters.
        let result = unsafe { StringViewArray::new_unchecked(views.into(), buffers, strings.nulls().cloned()) };
        Ok(value.with(Arc::new(result)))
    }
}

/// The characters `skip..end`, if they are ASCII and within the four bytes that every view holds.
fn cut_prefixes(strings: &StringViewArray, skip: usize, end: usize) -> Option<StringViewArray> {
    let kept = (end <= 4).then(|| (1u64 << (8 * end)) - 1)?;
    if elementwise::fold(strings.views(), 0, |any, view| any | view as u64) >> 32 & kept & 0x8080_8080 != 0 {
        return None;
    }
    let views = elementwise::map(strings.views(), move |view| {
        let length = (view as u32).min(end as u32).saturating_sub(skip as u32);
        u128::from((view as u64 >> 32 & kept) >> (8 * skip) << 32 | u64::from(length))
    });
    // SAFETY: each view holds at most four ASCII bytes, followed by zeros.
    Some(unsafe { StringViewArray::new_unchecked(views.into(), Vec::<Buffer>::new(), strings.nulls().cloned()) })
}

/// The bytes of the characters `skip..end`.
fn cut(bytes: &[u8], skip: usize, end: usize) -> (usize, usize) {
    if bytes[..end.min(bytes.len())].is_ascii() {
        return (skip.min(bytes.len()), end.min(bytes.len()));
    }
    let place = |n: usize| {
        let mut starts = bytes.iter().enumerate().filter(|(_, b)| **b & 0xC0 != 0x80).map(|(i, _)| i);
        starts.nth(n).unwrap_or(bytes.len())
    };
    (place(skip), place(end))
}

/// `left || right`: NULL if either is.
#[derive(Debug)]
pub(crate) struct Concat {
    pub(crate) left: Compiled,
    pub(crate) right: Compiled,
}

impl Concat {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let (left, right) = (self.left.flat(batch)?, self.right.flat(batch)?);
        let scalar = left.is_scalar() && right.is_scalar();
        let rows = if scalar { 1 } else { batch.rows };
        let text = |value: &Evaluated| -> Result<ArrayRef> {
            let array = super::cast::cast_array(value.array(), &DataType::Utf8.to_arrow(), false)?;
            value.with(array).into_array(rows)
        };
        let (l, r) = (text(&left)?, text(&right)?);
        let (l, r) = (l.as_string_view_opt(), r.as_string_view_opt());
        let Some((l, r)) = l.zip(r) else { return Err(Error::Internal("|| requires strings".into())) };
        budget::reserve(l.total_buffer_bytes_used() + r.total_buffer_bytes_used())?;
        let array: ArrayRef = Arc::new(concatenated(l, r)?);
        Ok(if scalar { Evaluated::Scalar(array) } else { Evaluated::Array(array) })
    }
}

/// The strings of each row, one behind the other. Short ones are joined within their views, and copied as a whole view.
fn concatenated(left: &StringViewArray, right: &StringViewArray) -> Result<StringViewArray> {
    let nulls = NullBuffer::union(left.nulls(), right.nulls());
    let (mut views, mut buffers, mut open) = (Vec::with_capacity(left.len()), vec![], Vec::<u8>::new());
    for (row, (first, second)) in left.views().iter().zip(right.views()).enumerate() {
        let length = (*first as u32).saturating_add(*second as u32);
        if length <= INLINE {
            views.push((first + u128::from(*second as u32)) | second >> 32 << 32 << (8 * *first as u32));
        } else if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            views.push(0);
        } else {
            if i32::try_from(length).is_err() {
                return Err(Error::User("the result of || is longer than 2 GiB".into()));
            }
            if open.len() >= BUFFER {
                buffers.push(Buffer::from_vec(std::mem::take(&mut open)));
            }
            views.push((open.len() as u128) << 96 | (buffers.len() as u128) << 64 | u128::from(length));
            append(left, row, &mut open);
            append(right, row, &mut open);
        }
    }
    buffers.extend((!open.is_empty()).then(|| Buffer::from_vec(open)));
    // Prefixes are read afterwards: a load of bytes that two stores have just written would wait for both.
    for long in views.iter_mut().filter(|view| **view as u32 > INLINE) {
        let buffer = (*long >> 64) as u32;
        *long = view(&buffers[buffer as usize], buffer, (*long >> 96) as u32, *long as u32);
    }
    // SAFETY: each view holds two strings of UTF-8 with zeros behind them, or was made of two that follow each other in its buffer.
    Ok(unsafe { StringViewArray::new_unchecked(views.into(), buffers, nulls) })
}

#[inline]
fn append(strings: &StringViewArray, row: usize, out: &mut Vec<u8>) {
    let view = strings.views()[row];
    if view as u32 > INLINE {
        return out.extend_from_slice(strings.value(row).as_bytes());
    }
    let end = out.len() + view as u32 as usize;
    out.extend_from_slice(&(view >> 32).to_le_bytes());
    out.truncate(end);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_are_cut_in_their_views() {
        let all = ["", "a", "abc", "abcdé", "longer than a view"];
        for (skip, end) in (0..=4).flat_map(|end| (0..=end).map(move |skip| (skip, end))) {
            let expected = all.map(|own| own.chars().take(end).skip(skip).collect::<String>());
            let parts = cut_prefixes(&StringViewArray::from_iter_values(all), skip, end).unwrap();
            assert_eq!(parts.views(), StringViewArray::from_iter_values(expected).views());
            assert_eq!(cut_prefixes(&StringViewArray::from_iter_values(["abé"]), skip, end).is_some(), end <= 2);
        }
    }

    #[test]
    fn strings_of_all_lengths_are_joined() {
        let text = |of: &str, length: usize| (length < 19).then(|| of.chars().cycle().take(length).collect::<String>());
        let left: StringViewArray = (0..400).map(|row| text("abcé", row / 20)).collect();
        let right: StringViewArray = (0..400).map(|row| text("0123456", row % 20)).collect();
        let both: StringViewArray = left.iter().zip(&right).map(|(left, right)| Some([left?, right?].concat())).collect();
        let joined = concatenated(&left, &right).unwrap();
        joined.to_data().validate_full().unwrap();
        assert!(joined == both && joined.data_buffers().len() > 1);
    }
}
