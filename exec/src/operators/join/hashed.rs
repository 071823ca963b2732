//! A hash table that gives keys of any kind dense codes: the code of a key is one of the build rows that have it.
//!
//! Open addressing with linear probing. A slot has 32 bits: the row plus one, and in the bits that rows leave free a tag from the hash.
//! Keys stay in their columns. All rows of a batch take one step at a time, without a branch, and their keys are compared column by
//! column, so that cache misses overlap (vectorized probing). Threads insert at once, by compare-and-swap.
//!
//! Joins on strings or wide keys use this table. Workers build it together, and each dictionary entry is looked up once.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use arrow::buffer::NullBuffer;
use rayon::prelude::*;
use stoa_functions::masks::rows_of;
use stoa_kernels::{elementwise, mask};

use super::keys::NO_CODE;
use crate::operators::aggregate::{KeyRows, Views};
use crate::{CancelToken, Result};

/// Slots for each build row, at least: most lookups end at their first slot.
const SLOTS_PER_ROW: usize = 3;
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
}

impl KeyTable {
    /// The table of the rows that are valid, and the code of each row.
    pub fn new(
        keys: KeyRows,
        rows: u32,
        valid: Option<&NullBuffer>,
        hash_zero: bool,
        cancel: &CancelToken,
    ) -> Result<(KeyTable, Vec<u64>)> {
        let size = (rows as usize * SLOTS_PER_ROW).next_power_of_two().max(64);
        let table = KeyTable {
            slots: std::iter::repeat_with(AtomicU32::default).take(size).collect(),
            shift: 64 - size.trailing_zeros(),
            row_mask: u32::MAX >> rows.max(1).leading_zeros(),
            constant: keys.words.iter().map(|word| word.iter().all(|value| *value == word[0])).collect(),
            keys,
            hash_zero,
        };
        let mut codes = vec![NO_CODE; rows as usize];
        codes.par_chunks_mut(CHUNK).enumerate().with_min_len(CHUNKS_A_THREAD).try_for_each(|(chunk, codes)| {
            cancel.check()?;
            let first = chunk * CHUNK;
            let valid = valid.map(|valid| valid.slice(first, codes.len()));
            table.search(&table.keys.slice(first, codes.len()), valid.as_ref(), Some(first as u32), codes)
        })?;
        Ok((table, codes))
    }

    /// The codes of probe rows; [`NO_CODE`] where a key is not there, or a row not valid.
    pub fn codes(&self, keys: &KeyRows, rows: usize, valid: Option<&NullBuffer>) -> Result<Vec<u64>> {
        let mut codes = vec![NO_CODE; rows];
        self.search(keys, valid, None, &mut codes)?;
        Ok(codes)
    }

    /// Finds the codes of rows. If they are the build rows from `first` on, those whose key is not there take a slot.
    fn search(&self, keys: &KeyRows, valid: Option<&NullBuffer>, first: Option<u32>, codes: &mut [u64]) -> Result<()> {
        let mut hashes = if self.hash_zero { vec![0; codes.len()] } else { keys.hashes(codes.len())? };
        let mut open: Vec<u32> = (0..codes.len() as u32).collect();
        if let Some(valid) = valid {
            open = rows_of(valid.inner());
            hashes = at_places(&hashes, &open);
        }
        let (slots, shift, row_mask) = (self.slots.as_slice(), self.shift, self.row_mask);
        let mut step = 0;
        while !open.is_empty() {
            let slot = move |hash: u64| &slots[((hash >> shift) as usize + step) & (slots.len() - 1)];
            let tag = move |hash: u64| hash as u32 & !row_mask;
            let mut found: Vec<u32> = hashes.iter().map(|hash| slot(*hash).load(Relaxed)).collect();
            if let Some(first) = first {
                for at in places(&found, &hashes, |found, _| found == 0) {
                    let (row, hash) = (open[at as usize], hashes[at as usize]);
                    codes[row as usize] = u64::from(first + row);
                    let taken = slot(hash).compare_exchange(0, tag(hash) | (first + row + 1), Relaxed, Relaxed);
                    found[at as usize] = taken.unwrap_or_else(|other| other);
                }
            }
            let hits = places(&found, &hashes, move |found, hash| (found != 0) & (found & !row_mask == tag(hash)));
            let mut others = places(&found, &hashes, move |found, hash| (found != 0) & (found & !row_mask != tag(hash)));
            let pairs: Vec<_> = hits.iter().map(|at| (open[*at as usize], (found[*at as usize] & row_mask) - 1)).collect();
            for ((at, (row, known)), equal) in hits.iter().zip(&pairs).zip(self.equal(keys, &pairs)?) {
                if equal { codes[*row as usize] = u64::from(*known) } else { others.push(*at) }
            }
            (open, hashes) = (at_places(&open, &others), at_places(&hashes, &others));
            step += 1;
        }
        Ok(())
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
        self.slots.len() * 4 + self.keys.words.iter().map(|word| word.len() * 8).sum::<usize>()
    }
}

/// The places of the slots that pass with the hashes of their rows. In a loop that moved rows together, each load would wait for the store
/// before it.
fn places(found: &[u32], hashes: &[u64], passes: impl Fn(u32, u64) -> bool) -> Vec<u32> {
    let (mut passing, mut places) = (vec![0; found.len().div_ceil(64)], vec![]);
    elementwise::test_pairs(found, hashes, &mut passing, passes);
    mask::to_selection(&passing, &mut places);
    places
}

fn at_places<T: Copy>(values: &[T], places: &[u32]) -> Vec<T> {
    places.iter().map(|at| values[*at as usize]).collect()
}
