//! Which dense codes have a build row: one bit a code.
//!
//! A semi, anti or mark join without a further condition asks no more than that, so it keeps neither rows nor their numbers. With
//! ranks, a code that is there also has a position among those that are: sparse codes become dense ones, of which an array is short.

use std::sync::Arc;

use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_kernels::{elementwise, mask, probe};

/// A set of codes.
#[derive(Debug)]
pub(crate) struct Members {
    /// A bitmap, which a runtime filter may share.
    set: Arc<KeySet>,
    /// Codes before each word; empty unless asked for.
    ranks: Vec<u32>,
    /// If present, `set` has only the non-empty words of a sparse bitmap, and these are their positions in it.
    occupied: Option<Box<Members>>,
}

impl Members {
    /// The codes of rows that are kept; all are below `slots` or [`NO_CODE`](super::keys::NO_CODE).
    pub fn new(codes: &[u64], slots: usize, kept: impl Fn(usize) -> bool) -> Members {
        let mut words = vec![0u64; slots.div_ceil(64)];
        for (row, code) in codes.iter().enumerate() {
            if let Some(word) = words.get_mut((*code / 64) as usize) {
                *word |= u64::from(kept(row)) << (code % 64);
            }
        }
        Members::of_words(words, slots)
    }

    fn of_words(words: Vec<u64>, slots: usize) -> Members {
        let keys = mask::popcount(&words);
        Members::of_bitmap(Arc::new(KeySet { min: 0, max: slots as i64 - 1, keys, members: KeyMembers::Bits(words) }))
    }

    /// The codes that are the bits of a key set.
    pub fn of_bitmap(set: Arc<KeySet>) -> Members {
        Members { set, ranks: Vec::new(), occupied: None }
    }

    /// The codes of a bitmap, without reading its empty words. `occupied` has a bit set for each of the others, of which there is one at
    /// least. The result serves only to rank batches of codes.
    pub fn of_sparse(words: &[u64], occupied: Vec<u64>) -> Members {
        let mut positions = vec![];
        mask::to_selection(&occupied, &mut positions);
        let kept = positions.iter().map(|at| words[*at as usize]).collect();
        let occupied = Some(Box::new(Members::of_words(occupied, words.len())));
        Members { occupied, ..Members::of_words(kept, positions.len() * 64) }
    }

    /// The number of codes that are there.
    pub fn keys(&self) -> usize {
        self.set.keys
    }

    /// Maps the codes of a sparse bitmap to the bits of its non-empty words. Those of other words end up beyond all bits.
    #[inline(always)]
    fn compactor(&self) -> Option<impl Fn(u64) -> u64> {
        let word = self.occupied.as_ref()?.ranker();
        Some(move |code: u64| (word(code / 64) << 6) | (code % 64))
    }

    #[inline]
    fn words(&self) -> &[u64] {
        if let KeyMembers::Bits(words) = &self.set.members { words } else { &[] }
    }

    /// Counts the codes before each word, so that [`Members::rank`] answers: how many codes there are.
    pub fn count(&mut self) -> usize {
        if let Some(occupied) = &mut self.occupied {
            occupied.count();
        }
        let mut sum = 0;
        let before = |count: u32| {
            sum += count;
            sum - count
        };
        self.ranks = elementwise::map(self.words(), u64::count_ones).into_iter().map(before).collect();
        sum as usize
    }

    /// Writes the mask of the rows whose code is there.
    pub fn mark(&self, codes: &[u64], matched: &mut [u64]) {
        debug_assert!(self.occupied.is_none());
        matched.fill(u64::MAX);
        probe::bitset_probe(codes, 0, self.words(), matched);
    }

    /// The position of a code among those that are there.
    #[inline]
    pub fn rank(&self, code: u64) -> Option<usize> {
        debug_assert!(self.occupied.is_none());
        let at = (code / 64) as usize;
        let word = *self.words().get(at)?;
        let below = word & ((1 << (code % 64)) - 1);
        (word >> (code % 64) & 1 == 1).then(|| (self.ranks[at] + below.count_ones()) as usize)
    }

    /// Replaces codes by their positions among those that are there, others by [`NO_CODE`](super::keys::NO_CODE).
    pub fn replace(&self, codes: &mut [u64]) {
        if self.words().is_empty() {
            return codes.fill(u64::MAX);
        }
        if let Some(compact) = self.compactor() {
            elementwise::update(codes, compact);
        }
        elementwise::update(codes, self.ranker());
    }

    /// The rank of each key's distance from `min`, or `u32::MAX`.
    pub fn ranks_of<K: probe::Key>(&self, keys: &[K], min: i64) -> Vec<u32> {
        if self.words().is_empty() {
            return vec![u32::MAX; keys.len()];
        }
        let rank = self.ranker();
        match self.compactor() {
            Some(compact) => elementwise::map(keys, move |key| rank(compact(key.distance(min))) as u32),
            None => elementwise::map(keys, move |key| rank(key.distance(min)) as u32),
        }
    }

    /// The ranks of codes that are all members.
    pub fn ranks_of_members(&self, codes: &[u32]) -> Vec<u32> {
        if self.occupied.is_some() {
            return self.ranks_of(codes, 0);
        }
        let (words, ranks) = (self.words(), &self.ranks[..self.words().len()]);
        elementwise::map(codes, move |code| {
            ranks[code as usize / 64] + (words[code as usize / 64] & ((1 << (code % 64)) - 1)).count_ones()
        })
    }

    /// [`Members::rank`] without branches, for a set that has words: all bits are set for a missing code.
    #[inline(always)]
    fn ranker(&self) -> impl Fn(u64) -> u64 {
        assert!(!self.words().is_empty() && self.ranks.len() == self.words().len(), "a rank for each word");
        let (words, ranks, last) = (self.words(), self.ranks.as_slice(), self.words().len() - 1);
        move |code| {
            let at = (code / 64) as usize;
            // SAFETY: both slices have `last + 1` elements.
            let (word, before) = unsafe { (*words.get_unchecked(at.min(last)), *ranks.get_unchecked(at.min(last))) };
            let up_to = std::hint::select_unpredictable(at <= last, word, 0) << (!code % 64);
            (u64::from(before + up_to.count_ones()) & (up_to.cast_signed() >> 63).cast_unsigned()).wrapping_sub(1)
        }
    }

    /// Bytes that it holds, including the sparse bitmap, which a runtime filter keeps.
    pub fn memory(&self) -> usize {
        self.words().len() * 8
            + self.ranks.len() * 4
            + self.occupied.as_ref().map_or(0, |occupied| occupied.memory() + occupied.slots() * 8)
    }

    /// Number of codes that could be there.
    pub fn slots(&self) -> usize {
        self.words().len() * 64
    }
}

/// Sets the bits of the rows for which `holds` is 1; `matched` has a bit a row, all 0.
#[inline]
pub(crate) fn mark(codes: &[u64], matched: &mut [u64], holds: impl Fn(usize, u64) -> u64) {
    for (i, (codes, word)) in codes.chunks(64).zip(matched).enumerate() {
        let bit = |all: u64, (j, code): (usize, &u64)| all | (holds(i * 64 + j, *code) << j);
        *word |= codes.iter().enumerate().fold(0, bit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operators::join::keys::NO_CODE;

    #[test]
    fn ranks_count_the_codes_before() {
        let codes = [5, 64, 5, NO_CODE, 700, 63, 127, 3];
        let mut members = Members::new(&codes, 701, |row| row != 7);
        assert_eq!(members.count(), 5);
        let found: Vec<u64> = (0..800).filter(|c| members.rank(*c).is_some()).collect();
        assert_eq!(found, [5, 63, 64, 127, 700]);
        for (i, code) in found.iter().enumerate() {
            assert_eq!(members.rank(*code), Some(i));
        }
        let mut replaced: Vec<u64> = (0..800).chain([NO_CODE, NO_CODE - 1]).collect();
        members.replace(&mut replaced);
        let there = replaced.iter().enumerate().filter(|(_, rank)| **rank != NO_CODE).map(|(code, rank)| (code as u64, *rank));
        assert!(there.eq(found.iter().zip(0..).map(|(code, rank)| (*code, rank))));
        assert_eq!((members.rank(3), members.rank(NO_CODE)), (None, None));
    }

    #[test]
    fn marks_are_bits_of_rows() {
        let members = Members::new(&[1, 3], 4, |_| true);
        let codes: Vec<u64> = (0..130).map(|i| if i % 5 == 4 { NO_CODE } else { i % 5 }).collect();
        let mut matched = [0; 3];
        members.mark(&codes, &mut matched);
        assert!((0..130).all(|i| (matched[i / 64] >> (i % 64) & 1 == 1) == matches!(i % 5, 1 | 3)));
    }
}
