//! Builds an [`Index`] from dense codes, in parallel by ranges of codes.
//!
//! The first pass sets a bit for each code. The bitmap tells whether keys are unique and where each range starts in the index. It
//! also serves as the runtime filter. Further passes place the rows, if the join reads them.

use std::ops::Range;
use std::sync::Arc;

use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_kernels::{elementwise, mask, prefetch};

use super::index::{Index, Question};
use super::members::Members;
use super::pieces::{Pieces, map_tasks};
use crate::context::fast_paths::FastPath;
use crate::{CancelToken, QueryContext, Result};

/// A dense array may have this many slots for each build row,
const DENSE_SLOTS_PER_ROW: usize = 4;
/// or this many in any case: they fit a second-level cache.
const DENSE_SLOTS_ANYWAY: usize = 1 << 17;
/// An array of fewer rows is cheap to build, and faster to probe than ranks.
const FEW_ROWS: usize = 4096;
/// A bitmap is sparse if it has this many words for each row,
const SPARSE_WORDS_PER_ROW: usize = 8;
/// and at least this many in all. A partition has few keys, but they span the range of the whole table.
const SPARSE_WORDS: usize = 4096;
/// Updates between the prefetch of a slot and its use.
const AHEAD: usize = 24;

/// An index after the first pass.
pub(crate) struct Indexer<'a> {
    pieces: Pieces,
    parts: Vec<Part>,
    cancel: &'a CancelToken,
    /// The non-empty words of a sparse bitmap.
    sparse: Option<Members>,
    /// The keys as a bitmap.
    pub keys: Arc<KeySet>,
}

/// A range of codes, with the numbers of its rows and distinct keys.
struct Part {
    codes: Range<usize>,
    rows: usize,
    keys: usize,
}

impl Part {
    fn slots(&self, by_rank: bool) -> usize {
        if by_rank { self.keys } else { self.codes.len() }
    }
}

impl<'a> Indexer<'a> {
    /// Runs the first pass.
    pub fn new(pieces: Pieces, ctx: &'a QueryContext) -> Result<Indexer<'a>> {
        let (cancel, mut words) = (&ctx.cancel, vec![0u64; mask::words(pieces.slots)]);
        let ranges = Some(pieces.useful_ranges()).filter(|ranges| *ranges > 1 && ctx.settings.uses(FastPath::ParallelIndex));
        let step = words.len().div_ceil(ranges.unwrap_or(1)).max(1);
        let tasks: Vec<(usize, &mut [u64])> = words.chunks_mut(step).enumerate().collect();
        let parts: Result<Vec<Part>> = map_tasks(tasks, pieces.rows, |(at, words)| -> Result<Part> {
            let (codes, mut rows) = (at * step * 64..pieces.slots.min((at + 1) * step * 64), 0);
            pieces.visit(&codes, cancel, &mut |codes, _| {
                rows += codes.len();
                set_bits(words, at * step, codes);
            })?;
            Ok(Part { codes, rows, keys: mask::popcount(words) })
        });
        Ok(Indexer::of_bitmap(pieces, parts?, words, cancel))
    }

    /// As [`Indexer::new`], for keys that filter the probe side. Few rows probe then, so a sparse bitmap is ranked in two levels, which
    /// costs a lookup more but no pass over all words.
    pub fn for_filter(pieces: Pieces, ctx: &'a QueryContext) -> Result<Indexer<'a>> {
        let size = mask::words(pieces.slots);
        if size < SPARSE_WORDS.max(pieces.rows * SPARSE_WORDS_PER_ROW) || pieces.useful_ranges() > 1 {
            return Indexer::new(pieces, ctx);
        }
        let (codes, mut words, mut occupied) = (0..pieces.slots, vec![0u64; size], vec![0u64; mask::words(size)]);
        pieces.visit(&codes, &ctx.cancel, &mut |codes, _| {
            set_bits(&mut words, 0, codes);
            set_bits(&mut occupied, 0, &elementwise::map(codes, |code| code / 64));
        })?;
        let sparse = Members::of_sparse(&words, occupied);
        let part = Part { codes, rows: pieces.keyed_rows(), keys: sparse.keys() };
        Ok(Indexer { sparse: Some(sparse), ..Indexer::of_bitmap(pieces, vec![part], words, &ctx.cancel) })
    }

    fn of_bitmap(pieces: Pieces, parts: Vec<Part>, words: Vec<u64>, cancel: &'a CancelToken) -> Indexer<'a> {
        let (min, max) = (pieces.min, pieces.min + (pieces.slots as i64 - 1));
        let keys = KeySet { min, max, keys: parts.iter().map(|part| part.keys).sum(), members: KeyMembers::Bits(words) };
        Indexer { pieces, parts, cancel, sparse: None, keys: Arc::new(keys) }
    }

    /// The index, and the members whose ranks it is over, if codes are sparse.
    pub fn finish(mut self, question: Question<'_>) -> Result<(Index, Option<Members>)> {
        let members = Members::of_bitmap(self.keys.clone());
        if matches!(question, Question::Any) {
            return Ok((Index::Members(members), None));
        }
        let mut members = self.sparse.take().unwrap_or(members);
        let (rows, slots, keys) = (self.pieces.rows, self.pieces.slots, self.keys.keys);
        let is_unique = keys == self.pieces.keyed_rows();
        let skips_rows = is_unique && matches!(question, Question::Count) && rows >= FEW_ROWS;
        let by_rank = slots > (rows * DENSE_SLOTS_PER_ROW).max(DENSE_SLOTS_ANYWAY) || skips_rows && keys < slots;
        let slots = if by_rank { members.count() } else { slots };
        let ranks = by_rank.then_some(members);
        let index = if !is_unique {
            self.offsets(slots, ranks.as_ref())?
        } else if skips_rows || slots == rows && self.pieces.ascend() {
            Index::Identity(slots)
        } else {
            self.unique(slots, ranks.as_ref())?
        };
        Ok((index, ranks))
    }

    /// Calls `each` with the slots and rows of a part.
    fn visit(&self, part: &Part, ranks: Option<&Members>, each: &mut dyn FnMut(&[u32], &[u32])) -> Result<()> {
        self.pieces.visit(&part.codes, self.cancel, &mut |codes, rows| match ranks {
            Some(ranks) => each(&ranks.ranks_of_members(codes), rows),
            None => each(codes, rows),
        })
    }

    fn unique(&self, slots: usize, ranks: Option<&Members>) -> Result<Index> {
        let mut array = vec![0u32; slots + 1];
        let shares = split(&mut array, self.parts.iter().map(|part| part.slots(ranks.is_some())));
        let tasks: Vec<_> = self.parts.iter().zip(shares).collect();
        map_tasks::<_, _, Result<()>>(tasks, self.pieces.rows, |(part, mut share)| {
            self.visit(part, ranks, &mut |slots, rows| share.store(slots, rows, 1))
        })?;
        Ok(Index::DenseUnique(array))
    }

    /// A counting sort. The cursor of each slot is the next slot's offset, where it comes to rest.
    fn offsets(&self, slots: usize, ranks: Option<&Members>) -> Result<Index> {
        let (mut offsets, mut rows) = (vec![0u32; slots + 2], vec![0u32; self.pieces.keyed_rows()]);
        let cursors = split(&mut offsets[1..], self.parts.iter().map(|part| part.slots(ranks.is_some())));
        let entries = split(&mut rows, self.parts.iter().map(|part| part.rows));
        let tasks: Vec<_> = self.parts.iter().zip(cursors).zip(entries).collect();
        map_tasks::<_, _, Result<()>>(tasks, self.pieces.rows, |((part, mut cursors), mut entries)| -> Result<()> {
            self.visit(part, ranks, &mut |slots, _| cursors.count(slots))?;
            cursors.accumulate(entries.first);
            self.visit(part, ranks, &mut |slots, rows| entries.store(&cursors.advance(slots), rows, 0))
        })?;
        offsets[slots + 1] = rows.len() as u32;
        Ok(Index::Dense { offsets, rows })
    }
}

/// Sets bits in the words from `first` on. Distant codes take turns, because updates of one word wait for each other.
fn set_bits(words: &mut [u64], first: usize, codes: &[u32]) {
    let mut set = |code: u32| words[code as usize / 64 - first] |= 1 << (code % 64);
    let (left, right) = codes.split_at(codes.len() / 2);
    for (a, b) in left.iter().zip(right) {
        set(*a);
        set(*b);
    }
    right[left.len()..].iter().copied().for_each(set);
}

/// The elements of an array that one part writes, from position `first` on.
pub(super) struct Share<'a, T> {
    pub first: u32,
    pub values: &'a mut [T],
}

pub(super) fn split<T>(mut array: &mut [T], lengths: impl Iterator<Item = usize>) -> Vec<Share<'_, T>> {
    let (mut shares, mut first) = (vec![], 0);
    for length in lengths {
        let (values, rest) = array.split_at_mut(length);
        shares.push(Share { first, values });
        array = rest;
        first += length as u32;
    }
    shares
}

impl Share<'_, u32> {
    /// Updates the elements of slots, with the index of each. Shares beyond the second-level cache are prefetched.
    #[inline]
    fn update(&mut self, slots: &[u32], mut change: impl FnMut(usize, &mut u32)) {
        let (first, values) = (self.first, &mut *self.values);
        let later = slots.get(AHEAD..).filter(|_| values.len() > DENSE_SLOTS_ANYWAY).unwrap_or_default();
        for (at, slot) in slots.iter().enumerate() {
            if let Some(later) = later.get(at) {
                prefetch::address(values.as_ptr().wrapping_add((later - first) as usize));
            }
            change(at, &mut values[(slot - first) as usize]);
        }
    }

    fn store(&mut self, slots: &[u32], rows: &[u32], bias: u32) {
        let rows = &rows[..slots.len()];
        self.update(slots, move |at, value| *value = rows[at] + bias);
    }

    pub fn count(&mut self, slots: &[u32]) {
        self.update(slots, |_, count| *count += 1);
    }

    /// Turns counts into cursors that start at `sum`.
    pub fn accumulate(&mut self, mut sum: u32) {
        for cursor in self.values.iter_mut() {
            (*cursor, sum) = (sum, sum + *cursor);
        }
    }

    /// The next position of each slot. This is a loop of its own, so that no store waits for a cache miss to learn its address.
    pub fn advance(&mut self, slots: &[u32]) -> Vec<u32> {
        let mut positions = vec![0; slots.len()];
        self.update(slots, |at, cursor| (positions[at], *cursor) = (*cursor, *cursor + 1));
        positions
    }
}
