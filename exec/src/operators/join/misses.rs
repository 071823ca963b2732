//! A Bloom filter in front of a large hash table, built once most lookups have missed. It is a fraction of the table's size, so that
//! a key without a match is rejected from a faster cache.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering::Relaxed};

use stoa_kernels::elementwise;

use crate::Result;

/// Tables with fewer rows fit the second-level cache themselves.
const LEAST_ROWS: usize = 16 * 1024;
/// Keys per word, at most.
const KEYS_PER_WORD: usize = 10;
/// A hit pays for the filter in vain, and cancels the gain of so many misses.
const HIT_COST: usize = 1;
/// The filter is built after one net miss per so many rows.
const ROWS_PER_MISS: usize = 8;

/// The filter of one table.
pub(super) struct MissFilter {
    /// The number of words: a power of two, or 0 if the table gets no filter.
    size: usize,
    /// Net misses that are still needed.
    remaining: AtomicIsize,
    is_claimed: AtomicBool,
    words: OnceLock<Vec<u64>>,
}

/// The word and the bits of a hash.
#[inline(always)]
fn locate(hash: u64, size: usize) -> (usize, u64) {
    ((hash >> 32) as usize & (size - 1), 1 << (hash >> 14 & 63) | 1 << (hash >> 20 & 63) | 1 << (hash >> 26 & 63))
}

impl MissFilter {
    pub fn new(rows: usize) -> MissFilter {
        let size = if rows < LEAST_ROWS { 0 } else { (rows / KEYS_PER_WORD).next_power_of_two() };
        let remaining = AtomicIsize::new((rows / ROWS_PER_MISS) as isize);
        MissFilter { size, remaining, is_claimed: AtomicBool::new(false), words: OnceLock::new() }
    }

    /// Bytes that it holds once it is built.
    pub fn memory(&self) -> usize {
        self.size * 8
    }

    /// Counts lookups. Returns true to the one worker that is to build the filter; the others continue without it.
    pub fn is_due(&self, lookups: usize, hits: usize) -> bool {
        let net = (lookups - hits) as isize - (hits * HIT_COST) as isize;
        let is_open = self.size > 0 && !self.is_claimed.load(Relaxed);
        is_open && self.remaining.fetch_sub(net, Relaxed) < net && !self.is_claimed.swap(true, Relaxed)
    }

    /// Builds it from the hashes of all keys.
    pub fn build(&self, chunks: impl Iterator<Item = Result<Vec<u64>>>) -> Result<()> {
        let (mut words, size) = (vec![0; self.size], self.size);
        for hashes in chunks {
            elementwise::map(&hashes?, move |hash| locate(hash, size)).into_iter().for_each(|(word, bits)| words[word] |= bits);
        }
        self.words.get_or_init(|| words);
        Ok(())
    }

    /// The mask of the hashes that may be in the table, if the filter is built.
    pub fn candidates(&self, hashes: &[u64]) -> Option<Vec<u64>> {
        let words = self.words.get()?.as_slice();
        let found: Vec<u64> = hashes.iter().map(move |hash| words[locate(*hash, words.len()).0]).collect();
        let mut mask = vec![0; hashes.len().div_ceil(64)];
        elementwise::test_pairs(&found, hashes, &mut mask, |word, hash| locate(hash, 1).1 & !word == 0);
        Some(mask)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    use super::*;

    #[test]
    fn is_built_once_after_misses_and_keeps_all_keys() {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let hashes: Vec<u64> = (0..2 * LEAST_ROWS).map(|key| hasher.hash_one(key)).collect();
        let (present, absent) = hashes.split_at(LEAST_ROWS);
        let filter = MissFilter::new(LEAST_ROWS);
        assert!(!filter.is_due(LEAST_ROWS, LEAST_ROWS / 2));
        assert!(filter.is_due(LEAST_ROWS, 0));
        assert!(!filter.is_due(LEAST_ROWS, 0));
        assert!(filter.candidates(present).is_none());
        filter.build(present.chunks(1000).map(|chunk| Ok(chunk.to_vec()))).unwrap();
        let passing = |hashes: &[u64]| stoa_kernels::mask::popcount(&filter.candidates(hashes).unwrap());
        assert_eq!(passing(present), LEAST_ROWS);
        assert!(passing(absent) < LEAST_ROWS / 10);
    }
}
