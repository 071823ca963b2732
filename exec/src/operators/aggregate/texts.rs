//! The string keys of groups: views of buffers that are shared with the batches where they came from.

use std::hint::select_unpredictable;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, StringViewArray};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::cast;
use arrow::datatypes::DataType as Arrow;
use hashbrown::HashMap;
use stoa_kernels::hash::hash_bytes;
use stoa_plan::DataType;

use super::hash::combine;
use super::values::flattened;
use crate::{Error, Result};

/// The view of NULL; no string is that long.
const NULL: u128 = u128::MAX;
/// Bytes that buffers may hold besides the strings of groups before the strings are copied out of them.
const SLACK: usize = 64 << 20;
/// Bytes of strings that are in the cache.
const CACHED: usize = 1 << 20;

/// One string or byte string per group.
#[derive(Debug, Default)]
pub(crate) struct Texts {
    views: Vec<u128>,
    buffers: Vec<Buffer>,
    /// The numbers of buffers by address and length.
    numbers: HashMap<(usize, usize), u32>,
    /// Bytes of the strings that are not in their views.
    own: usize,
    /// Bytes of the buffers.
    held: usize,
}

fn length(view: u128) -> usize {
    view as u32 as usize
}

fn is_long(view: u128) -> bool {
    (13..u32::MAX).contains(&(view as u32))
}

fn buffer_of(view: u128) -> usize {
    (view >> 64) as u32 as usize
}

fn with_buffer(view: u128, number: u32) -> u128 {
    (view & !(u128::from(u32::MAX) << 64)) | (u128::from(number) << 64)
}

/// The bytes of a long view.
fn bytes(view: u128, buffers: &[Buffer]) -> Option<&[u8]> {
    let start = (view >> 96) as usize;
    buffers.get(buffer_of(view))?.as_slice().get(start..start + length(view))
}

/// Loads long strings into the cache. Nothing waits for one of these loads, where a comparison would.
fn touch(views: &[u128], buffers: &[Buffer]) {
    let strings = views.iter().filter(|view| is_long(**view)).filter_map(|view| bytes(*view, buffers));
    std::hint::black_box(strings.fold(0, |all, bytes| all ^ bytes[0] ^ bytes[bytes.len() - 1]));
}

/// Whether two views, each with its buffers, are of the same string.
#[inline]
fn are_equal((a, of_a): (u128, &[Buffer]), (b, of_b): (u128, &[Buffer])) -> bool {
    if !is_long(a) {
        return a == b;
    }
    a as u64 == b as u64 && bytes(a, of_a).zip(bytes(b, of_b)).is_some_and(|(a, b)| std::ptr::eq(a, b) || a == b)
}

/// A buffer of a batch that is none of ours.
const FOREIGN: u32 = u32::MAX;

/// The strings of a batch.
pub(crate) struct Views<'a> {
    views: &'a [u128],
    buffers: &'a [Buffer],
    nulls: Option<&'a NullBuffer>,
}

impl<'a> Views<'a> {
    /// Those of an array of views.
    pub(crate) fn of(array: &'a ArrayRef) -> Result<Views<'a>> {
        let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0);
        match array.data_type() {
            Arrow::Utf8View => {
                let array = array.as_string_view();
                Ok(Views { views: array.views(), buffers: array.data_buffers(), nulls })
            }
            Arrow::BinaryView => {
                let array = array.as_binary_view();
                Ok(Views { views: array.views(), buffers: array.data_buffers(), nulls })
            }
            other => Err(Error::Internal(format!("a string key is {other}"))),
        }
    }

    /// The view of a row, [`NULL`] for NULL.
    #[inline]
    fn at(&self, row: usize) -> u128 {
        if self.nulls.is_some_and(|nulls| nulls.is_null(row)) { NULL } else { self.views[row] }
    }

    /// Clears the flag of each pair of one of these rows and one of `other` whose strings differ. The views of `other` are loaded first,
    /// then a byte of each string, so that cache misses overlap.
    pub(crate) fn compare(&self, other: &Views<'_>, pairs: &[(u32, u32)], equal: &mut [bool]) {
        let known: Vec<u128> = pairs.iter().map(|(_, row)| other.at(*row as usize)).collect();
        touch(&known, other.buffers);
        for ((equal, (row, _)), known) in equal.iter_mut().zip(pairs).zip(known) {
            *equal &= are_equal((self.at(*row as usize), self.buffers), (known, other.buffers));
        }
    }

    /// A hash of the string of each row, combined with those so far.
    pub(crate) fn hash(&self, hashes: &mut [u64]) {
        for (row, hash) in hashes.iter_mut().enumerate() {
            let view = self.at(row);
            let long = if is_long(view) { bytes(view, self.buffers) } else { None };
            *hash = match long {
                Some(bytes) => combine(*hash, hash_bytes(bytes)),
                None => combine(combine(*hash, view as u64), (view >> 64) as u64),
            };
        }
    }
}

/// An array as one of views.
pub(crate) fn as_views(key: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    match ty {
        // SQL groups by comparison keys. A nested key comes from an optimizer rewrite, which needs the exact value back.
        _ if ty == DataType::Binary || ty.is_nested() => Ok(cast(&flattened(key.clone(), ty)?, &Arrow::BinaryView)?),
        _ => crate::batch::canonical(key, DataType::Utf8),
    }
}

impl Texts {
    pub(crate) fn memory(&self) -> usize {
        self.views.capacity() * size_of::<u128>() + self.own
    }

    /// Makes room for more groups.
    pub(crate) fn reserve(&mut self, more: usize) {
        self.views.reserve(more);
    }

    /// Adds the strings of the rows `fresh`, each of which is a new group.
    pub(crate) fn extend(&mut self, strings: &Views<'_>, fresh: &[u32]) {
        // The last number is for strings that are in their views: which are is a branch that no processor predicts.
        let (mut ours, inline) = (vec![FOREIGN; strings.buffers.len() + 1], strings.buffers.len());
        ours[inline] = 0;
        let (mut views, mut own) = (std::mem::take(&mut self.views), 0);
        views.extend(fresh.iter().map(|row| {
            let view = strings.at(*row as usize);
            let long = is_long(view);
            let at = select_unpredictable(long, buffer_of(view), inline);
            if ours[at] == FOREIGN {
                ours[at] = self.keep(&strings.buffers[at]);
            }
            own += select_unpredictable(long, length(view), 0);
            with_buffer(view, select_unpredictable(long, ours[at], buffer_of(view) as u32))
        }));
        (self.views, self.own) = (views, self.own + own);
    }

    /// The string of each group.
    pub(crate) fn views(&self) -> Views<'_> {
        Views { views: &self.views, buffers: &self.buffers, nulls: None }
    }

    /// Calls `differs` with each row whose string is not that of its group, until it returns false.
    pub(crate) fn differing(&self, strings: &Views<'_>, ids: &[u32], mut differs: impl FnMut(usize) -> bool) {
        let known: Vec<u128> = ids.iter().map(|id| self.views[*id as usize]).collect();
        if self.held > CACHED {
            // A row that has just made its group is not compared.
            let far = |(row, known): &(usize, &u128)| strings.views[*row] >> 96 != **known >> 96;
            let (ours, theirs): (Vec<u128>, Vec<u128>) =
                known.iter().enumerate().filter(far).map(|(row, known)| (*known, strings.at(row))).unzip();
            touch(&ours, &self.buffers);
            touch(&theirs, strings.buffers);
        }
        for (row, known) in known.into_iter().enumerate() {
            if !are_equal((strings.at(row), strings.buffers), (known, &self.buffers)) && !differs(row) {
                return;
            }
        }
    }

    /// Whether the string of a row is that of a group.
    pub(crate) fn is(&self, group: u32, strings: &Views<'_>, row: usize) -> bool {
        are_equal((strings.at(row), strings.buffers), (self.views[group as usize], &self.buffers))
    }

    #[inline(never)]
    fn keep(&mut self, buffer: &Buffer) -> u32 {
        let next = self.buffers.len() as u32;
        let number = *self.numbers.entry((buffer.as_ptr() as usize, buffer.len())).or_insert(next);
        if number == next {
            self.buffers.push(buffer.clone());
            self.held += buffer.len();
        }
        number
    }

    /// Copies the strings if their buffers hold much else.
    pub(crate) fn let_go(&mut self) {
        if self.held > 4 * self.own + SLACK {
            self.copy_out();
        }
    }

    /// Copies the strings out of the buffers of batches.
    pub(crate) fn copy_out(&mut self) {
        let (views, buffers, nulls) = self.strings(self.views.len()).gc().into_parts();
        self.views = views.to_vec();
        for row in nulls.iter().flat_map(|nulls| (!nulls.inner()).set_indices().collect::<Vec<_>>()) {
            self.views[row] = NULL;
        }
        self.numbers = buffers.iter().enumerate().map(|(i, b)| ((b.as_ptr() as usize, b.len()), i as u32)).collect();
        self.held = buffers.iter().map(Buffer::len).sum();
        self.buffers = buffers.to_vec();
    }

    /// The strings of the first `groups` groups as bytes.
    pub(crate) fn strings(&self, groups: usize) -> BinaryViewArray {
        let views = &self.views[..groups];
        let nulls = views.contains(&NULL).then(|| NullBuffer::from_iter(views.iter().map(|view| *view != NULL)));
        let views: Vec<u128> = views.iter().map(|view| if *view == NULL { 0 } else { *view }).collect();
        // SAFETY: every view is a valid view of a batch, its buffer number replaced by that of the same buffer in `buffers`, or the
        // view of the empty string.
        unsafe { BinaryViewArray::new_unchecked(ScalarBuffer::from(views), self.buffers.clone(), nulls) }
    }

    /// The strings of the first `groups` groups as a column of a type.
    pub(crate) fn array(&self, groups: usize, ty: DataType) -> Result<ArrayRef> {
        let strings = self.strings(groups);
        if ty == DataType::Binary || ty.is_nested() {
            if i32::try_from(strings.lengths().map(u64::from).sum::<u64>()).is_err() {
                return Err(Error::Unsupported("more than 2 GiB of binary or nested group keys in one partition".into()));
            }
            let bytes = cast(&strings, &Arrow::Binary)?;
            return Ok(if ty.is_nested() { stoa_functions::keys::decode(bytes.as_binary(), ty)? } else { bytes });
        }
        let (views, buffers, nulls) = strings.into_parts();
        // SAFETY: the views are those of a column of strings, whose bytes are UTF-8.
        Ok(Arc::new(unsafe { StringViewArray::new_unchecked(views, buffers, nulls) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_survive_their_buffers() {
        let text = |n: u32| match n % 5 {
            0 => None,
            1 => Some(format!("s{n}")),
            _ => Some(format!("a string too long for a view {n}")),
        };
        let batch: ArrayRef = Arc::new((0..1000).map(text).collect::<StringViewArray>());
        let ids: Vec<u32> = (0..1000).collect();
        let mut texts = Texts::default();
        let strings = Views::of(&batch).unwrap();
        texts.extend(&strings, &ids);
        texts.held += SLACK * 2;
        texts.let_go();
        assert!(texts.held < SLACK);
        assert_eq!(&texts.array(1000, DataType::Utf8).unwrap(), &batch);
        texts.differing(&strings, &ids, |row| panic!("row {row}"));
        let mut others = vec![];
        let rotated: Vec<u32> = (0..1000).map(|n| (n + 1) % 1000).collect();
        texts.differing(&strings, &rotated, |row| {
            others.push(row);
            true
        });
        assert_eq!(others, (0..1000).collect::<Vec<_>>());
    }
}
