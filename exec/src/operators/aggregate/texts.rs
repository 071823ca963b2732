//! The string keys of groups: views of buffers that are shared with the batches where they came from.

use std::borrow::Cow;
use std::hint::select_unpredictable;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, StringViewArray};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::cast;
use arrow::datatypes::DataType as Arrow;
use hashbrown::HashMap;
use stoa_functions::masks::{or_else, passing};
use stoa_plan::DataType;

use super::hash::combine;
use super::long_strings;
use super::values::flattened;
use crate::{Error, Result};

/// The view of NULL; no string is that long.
const NULL: u128 = u128::MAX;
/// Bytes that buffers may hold besides the strings of groups before the strings are copied out of them.
const SLACK: usize = 64 << 20;
/// Rows that are hashed or compared together.
const CHUNK: usize = 256;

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
    may_have_nulls: bool,
    /// Whether new strings are copied instead of sharing the buffers of their batch.
    pub(super) copies: bool,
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
#[inline]
fn bytes(view: u128, buffers: &[Buffer]) -> Option<&[u8]> {
    let start = (view >> 96) as usize;
    buffers.get(buffer_of(view))?.as_slice().get(start..start + length(view))
}

/// The positions within a chunk that pass, without a branch on each.
#[inline(always)]
fn positions(passes: impl Iterator<Item = bool>, room: &mut [u8; CHUNK]) -> &[u8] {
    let mut count = 0;
    for (at, passes) in passes.enumerate() {
        room[count % CHUNK] = at as u8;
        count += usize::from(passes);
    }
    &room[..count]
}

/// The positions at which two lists of views, each with its buffers, have different strings, in no particular order.
fn mismatches((a, of_a): (&[u128], &[Buffer]), (b, of_b): (&[u128], &[Buffer])) -> Vec<usize> {
    let (mut differing, mut room) = (vec![], [0; CHUNK]);
    let mut pairs: Vec<(usize, &[u8], &[u8])> = vec![(0, &[], &[]); a.len().min(CHUNK)];
    for (chunk, (a, b)) in a.chunks(CHUNK).zip(b.chunks(CHUNK)).enumerate() {
        let mut count = 0;
        for at in positions(a.iter().zip(b).map(|(a, b)| is_long(*a) | (a != b)), &mut room) {
            let (a, b, at) = (a[usize::from(*at)], b[usize::from(*at)], chunk * CHUNK + usize::from(*at));
            if is_long(a)
                && a as u64 == b as u64
                && let (Some(a), Some(b)) = (bytes(a, of_a), bytes(b, of_b))
            {
                pairs[count] = (at, a, b);
                let is_copy = a.as_ptr() != b.as_ptr();
                count += usize::from(is_copy);
                // Strings at one address are never read.
                if count > 0 {
                    long_strings::prefetch(a);
                    long_strings::prefetch(b);
                }
            } else {
                differing.push(at);
            }
        }
        for (at, a, b) in &pairs[..count] {
            if !long_strings::equal(a, b) {
                differing.push(*at);
            }
        }
    }
    differing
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

    /// The views of all rows, [`NULL`] for NULL.
    fn all(&self) -> Cow<'a, [u128]> {
        or_else(self.views, self.nulls, NULL)
    }

    /// The views of these rows, [`NULL`] for NULL.
    fn pick(&self, rows: impl Iterator<Item = u32>) -> Vec<u128> {
        let views = self.views;
        match self.nulls {
            None => rows.map(|row| views[row as usize]).collect(),
            Some(nulls) => rows.map(|row| select_unpredictable(nulls.is_null(row as usize), NULL, views[row as usize])).collect(),
        }
    }

    /// Clears the flag of each pair of one of these rows and one of `other` whose strings differ.
    pub(crate) fn compare(&self, other: &Views<'_>, pairs: &[(u32, u32)], equal: &mut [bool]) {
        let (ours, theirs) = (self.pick(pairs.iter().map(|pair| pair.0)), other.pick(pairs.iter().map(|pair| pair.1)));
        mismatches((&ours, self.buffers), (&theirs, other.buffers)).into_iter().for_each(|at| equal[at] = false);
    }

    /// A hash of the string of each row, combined with those so far. Long strings have a loop of their own, which prefetches them.
    pub(crate) fn hash(&self, hashes: &mut [u64]) {
        let (mut room, mut strings) = ([0; CHUNK], vec![&[0u8; 8][..]; hashes.len().min(CHUNK)]);
        for (views, hashes) in self.all().chunks(CHUNK).zip(hashes.chunks_mut(CHUNK)) {
            let long = if self.buffers.is_empty() { &[] } else { positions(views.iter().map(|view| is_long(*view)), &mut room) };
            for (string, at) in strings.iter_mut().zip(long) {
                *string = bytes(views[usize::from(*at)], self.buffers).unwrap_or(&[0; 8]);
                long_strings::prefetch(string);
            }
            if long.len() < views.len() {
                for (view, hash) in views.iter().zip(hashes.iter_mut()) {
                    // As in `hash_words`, this also keeps the loop scalar.
                    stoa_kernels::prefetch::address(std::ptr::from_ref(view).wrapping_add(CHUNK));
                    *hash =
                        select_unpredictable(is_long(*view), *hash, combine(combine(*hash, *view as u64), (view >> 64) as u64));
                }
            }
            for (at, string) in long.iter().zip(&strings) {
                let hash = &mut hashes[usize::from(*at)];
                *hash = combine(*hash, long_strings::hash(string) ^ string.len() as u64);
            }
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
        let first = self.views.len();
        self.views.extend(strings.pick(fresh.iter().copied()));
        self.may_have_nulls |= strings.nulls.is_some();
        if strings.buffers.is_empty() || fresh.is_empty() || self.copies && self.copy_from(first, strings.buffers) {
            return;
        }
        let (mut views, mut own) = (std::mem::take(&mut self.views), 0);
        let (mut ours, mut room) = (vec![FOREIGN; strings.buffers.len()], [0; CHUNK]);
        for views in views[first..].chunks_mut(CHUNK) {
            for at in positions(views.iter().map(|view| is_long(*view)), &mut room) {
                let view = &mut views[usize::from(*at)];
                let number = &mut ours[buffer_of(*view)];
                if *number == FOREIGN {
                    *number = self.keep(&strings.buffers[buffer_of(*view)]);
                }
                own += length(*view);
                *view = with_buffer(*view, *number);
            }
        }
        (self.views, self.own) = (views, self.own + own);
    }

    /// Copies the strings from group `first` on, whose views refer to `buffers`, into one new buffer. False if they do not fit one.
    fn copy_from(&mut self, first: usize, buffers: &[Buffer]) -> bool {
        let total: usize = self.views[first..].iter().filter(|view| is_long(**view)).map(|view| length(*view)).sum();
        if total == 0 || i32::try_from(total).is_err() {
            return total == 0;
        }
        let (mut copy, number) = (Vec::<u8>::with_capacity(total), self.buffers.len() as u32);
        for view in self.views[first..].iter_mut().filter(|view| is_long(**view)) {
            let string = &buffers[buffer_of(*view)].as_slice()[(*view >> 96) as usize..][..length(*view)];
            *view = with_buffer(u128::from(*view as u64) | ((copy.len() as u128) << 96), number);
            copy.extend_from_slice(string);
        }
        self.buffers.push(Buffer::from_vec(copy));
        (self.own, self.held) = (self.own + total, self.held + total);
        true
    }

    /// The positions in `ids` whose group has another string than the row. `rows` has the row of each; `None` stands for all rows.
    pub(crate) fn differing(&self, strings: &Views<'_>, rows: Option<&[u32]>, ids: &[u32]) -> Vec<usize> {
        let known = Views { views: &self.views, buffers: &self.buffers, nulls: None }.pick(ids.iter().copied());
        let given = rows.map_or_else(|| strings.all(), |rows| strings.pick(rows.iter().copied()).into());
        mismatches((&given, strings.buffers), (&known, &self.buffers))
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
    fn copy_out(&mut self) {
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
        let nulls = self.may_have_nulls.then(|| NullBuffer::new(passing(views, |view| view != NULL)));
        let nulls = nulls.filter(|nulls| nulls.null_count() > 0);
        let views = or_else(views, nulls.as_ref(), 0).into_owned();
        // SAFETY: every view is a valid view of a batch, its buffer number replaced by that of the same buffer in `buffers`, or the
        // view of a copy in `buffers`, or that of the empty string.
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
        assert!(texts.differing(&strings, None, &ids).is_empty());
        let rotated: Vec<u32> = (0..1000).map(|n| (n + 1) % 1000).collect();
        let mut others = texts.differing(&strings, Some(&ids), &rotated);
        others.sort_unstable();
        assert_eq!(others, (0..1000).collect::<Vec<_>>());
    }
}
