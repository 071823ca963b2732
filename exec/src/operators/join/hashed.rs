//! A hash table that gives keys of any kind dense codes: the code of a key is one of the build rows that have it.
//!
//! Open addressing with linear probing. A slot has 32 bits: the row plus one, and in the bits that rows leave free a tag from the hash.
//! Keys stay in their columns. A batch first loads all of its home slots without a branch, so that cache misses overlap. Only collisions
//! walk on, and keys are compared column by column. Threads insert at once, by compare-and-swap.
//!
//! Joins on strings or wide keys use this table. Workers build it together, and each dictionary entry is looked up once.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use arrow::buffer::NullBuffer;
use rayon::prelude::*;
use stoa_functions::masks::words_of;
use stoa_kernels::{elementwise, mask};

use super::keys::NO_CODE;
use super::misses::MissFilter;
use crate::context::fast_paths::FastPath;
use crate::operators::aggregate::{KeyRows, Views};
use crate::{CancelToken, QueryContext, Result};

/// Slots for each build row, at least: most lookups end at their first slot.
const SLOTS_PER_ROW: usize = 3;
/// The same from so many rows on, where cache misses cost more than collisions.
const LARGE: usize = 1 << 16;
const LARGE_SLOTS_PER_ROW: usize = 2;
/// Rows that take their steps together: the slots that they touch stay in the cache.
const CHUNK: usize = 2048;
/// Chunks that are worth a thread.
const CHUNKS_A_THREAD: usize = 16;

/// The keys of a build side.
pub(crate) struct KeyTable {
    slots: Vec<AtomicU32>,
    /// 64 less the bits of a place.
    shift: u32,
    /// The bits of a slot that are its row.
    row_mask: u32,
    keys: KeyRows,
    /// For each word of the keys, whether all rows have the same.
    constant: Vec<bool>,
    hash_zero: bool,
    rows: usize,
    filter: MissFilter,
    cancel: CancelToken,
}

impl KeyTable {
    /// The table of the rows that are valid, and the code of each row.
    pub fn new(keys: KeyRows, rows: u32, valid: Option<&NullBuffer>, ctx: &QueryContext) -> Result<(KeyTable, Vec<u64>)> {
        let (hash_zero, cancel) = (ctx.settings.hash_zero, &ctx.cancel);
        let per_row = if (rows as usize) < LARGE { SLOTS_PER_ROW } else { LARGE_SLOTS_PER_ROW };
        let size = (rows as usize * per_row).next_power_of_two().max(64);
        let table = KeyTable {
            slots: std::iter::repeat_with(AtomicU32::default).take(size).collect(),
            shift: 64 - size.trailing_zeros(),
            row_mask: u32::MAX >> rows.max(1).leading_zeros(),
            constant: keys.words.iter().map(|word| word.iter().all(|value| *value == word[0])).collect(),
            rows: rows as usize,
            // Strings cost too much to hash again.
            filter: MissFilter::new(if keys.texts.is_empty() && !hash_zero && ctx.settings.uses(FastPath::MissFilter) {
                rows as usize
            } else {
                0
            }),
            cancel: cancel.clone(),
            keys,
            hash_zero,
        };
        let mut codes = vec![NO_CODE; rows as usize];
        codes.par_chunks_mut(CHUNK).enumerate().with_min_len(CHUNKS_A_THREAD).try_for_each(|(chunk, codes)| {
            cancel.check()?;
            let first = chunk * CHUNK;
            let valid = valid.map(|valid| valid.slice(first, codes.len()));
            table.search(&table.keys.slice(first, codes.len()), valid.as_ref(), Some(first as u32), codes).map(drop)
        })?;
        Ok((table, codes))
    }

    /// The codes of probe rows; [`NO_CODE`] where a key is not there, or a row not valid.
    pub fn codes(&self, keys: &KeyRows, rows: usize, valid: Option<&NullBuffer>) -> Result<Vec<u64>> {
        let mut codes = vec![NO_CODE; rows];
        let hits = self.search(keys, valid, None, &mut codes)?;
        if self.filter.is_due(rows - valid.map_or(0, NullBuffer::null_count), hits) {
            self.filter.build((0..self.rows).step_by(CHUNK).map(|first| {
                self.cancel.check()?;
                let rows = CHUNK.min(self.rows - first);
                self.keys.slice(first, rows).hashes(rows)
            }))?;
        }
        Ok(codes)
    }

    /// The rows that may have a match, and their hashes.
    fn candidates(&self, keys: &KeyRows, rows: usize, valid: Option<&NullBuffer>) -> Result<(Vec<u32>, Vec<u64>)> {
        let hashes = if self.hash_zero { vec![0; rows] } else { keys.hashes(rows)? };
        let masks = self.filter.candidates(&hashes).into_iter().chain(valid.map(|valid| words_of(valid.inner())));
        let Some(passing) = masks.reduce(|a, b| a.iter().zip(b).map(|(a, b)| a & b).collect()) else {
            return Ok(((0..rows as u32).collect(), hashes));
        };
        let mut open = vec![];
        mask::to_selection(&passing, &mut open);
        let hashes = at_places(&hashes, &open);
        Ok((open, hashes))
    }

    /// Finds the codes of rows, and returns how many keys were there. If they are the build rows from `first` on, the others take a slot.
    fn search(&self, keys: &KeyRows, valid: Option<&NullBuffer>, first: Option<u32>, codes: &mut [u64]) -> Result<usize> {
        let (mut open, hashes) = self.candidates(keys, codes.len(), valid)?;
        let (slots, shift, row_mask) = (self.slots.as_slice(), self.shift, self.row_mask);
        let slot = move |place: usize| &slots[place & (slots.len() - 1)];
        let mut at_slot = elementwise::map(&hashes, move |hash| (hash >> shift) as usize);
        let mut tags = elementwise::map(&hashes, move |hash| hash as u32 & !row_mask);
        let collides = move |found: u32, tag: u32| (found != 0) & (found & !row_mask != tag);
        let mut count = 0;
        while !open.is_empty() {
            let mut found: Vec<u32> = at_slot.iter().map(move |place| slot(*place).load(Relaxed)).collect();
            let mut walking = places(&found, &tags, collides);
            while !walking.is_empty() {
                let mut kept = 0;
                for next in 0..walking.len() {
                    let at = walking[next] as usize;
                    at_slot[at] += 1;
                    found[at] = slot(at_slot[at]).load(Relaxed);
                    walking[kept] = at as u32;
                    kept += usize::from(collides(found[at], tags[at]));
                }
                walking.truncate(kept);
            }
            if let Some(first) = first {
                for at in places(&found, &tags, |found, _| found == 0).into_iter().map(|at| at as usize) {
                    let row = first + open[at];
                    codes[open[at] as usize] = u64::from(row);
                    let taken = slot(at_slot[at]).compare_exchange(0, tags[at] | (row + 1), Relaxed, Relaxed);
                    found[at] = taken.unwrap_or_else(|other| other);
                }
            }
            let (hits, mut others) = (places(&found, &tags, |found, _| found != 0), vec![]);
            let pairs: Vec<_> = hits.iter().map(|at| (open[*at as usize], (found[*at as usize] & row_mask) - 1)).collect();
            for ((at, (row, known)), equal) in hits.iter().zip(&pairs).zip(self.equal(keys, &pairs)?) {
                if equal { codes[*row as usize] = u64::from(*known) } else { others.push(*at) }
            }
            count += hits.len() - others.len();
            at_slot = others.iter().map(|at| at_slot[*at as usize] + 1).collect();
            (open, tags) = (at_places(&open, &others), at_places(&tags, &others));
        }
        Ok(count)
    }

    /// For each pair of a row of `keys` and a build row, whether they have the same keys.
    fn equal(&self, keys: &KeyRows, pairs: &[(u32, u32)]) -> Result<Vec<bool>> {
        let mut equal = vec![true; pairs.len()];
        for ((theirs, ours), constant) in keys.words.iter().zip(&self.keys.words).zip(&self.constant) {
            let (theirs, ours, mask): (&[u64], &[u64], _) = (theirs, ours, if *constant { 0 } else { u32::MAX });
            for (equal, (row, known)) in equal.iter_mut().zip(pairs) {
                *equal &= theirs[*row as usize] == ours[(known & mask) as usize];
            }
        }
        for (theirs, ours) in keys.texts.iter().zip(&self.keys.texts) {
            Views::of(theirs)?.compare(&Views::of(ours)?, pairs, &mut equal);
        }
        Ok(equal)
    }

    /// Number of slots.
    pub fn slots(&self) -> usize {
        self.slots.len()
    }

    /// Bytes that it holds beside the columns of the keys.
    pub fn memory(&self) -> usize {
        self.slots.len() * 4 + self.filter.memory() + self.keys.words.iter().map(|word| word.len() * 8).sum::<usize>()
    }
}

/// The places of the slots that pass with the tags of their rows. In a loop that moved rows together, each load would wait for the store
/// before it.
fn places(found: &[u32], tags: &[u32], passes: impl Fn(u32, u32) -> bool) -> Vec<u32> {
    let (mut passing, mut places) = (vec![0; found.len().div_ceil(64)], vec![]);
    elementwise::test_pairs(found, tags, &mut passing, passes);
    mask::to_selection(&passing, &mut places);
    places
}

fn at_places<T: Copy>(values: &[T], places: &[u32]) -> Vec<T> {
    places.iter().map(|at| values[*at as usize]).collect()
}
