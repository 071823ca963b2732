//! The hash table of an aggregation. It maps keys of one or two words to group numbers, in order of first appearance.
//!
//! A slot has 32 bits: a tag from the hash above the group number plus one, or 0 if it is free. The caller stores the keys, by column.
//! Small slots allow a low load factor, so linear probing rarely leaves the first slot, which would be a mispredicted branch.

use std::hint::select_unpredictable;
use std::ops::Range;

use stoa_kernels::prefetch;

use crate::{CancelToken, Result};

/// What a row's number is before its group is found.
pub(crate) const FREE: u32 = u32::MAX;
/// The prefetch distance, in rows.
const AHEAD: usize = 24;
/// Slots per group after the table grows, and when it has to grow again.
const SPARSE: usize = 8;
const FULL: usize = 3;
/// Up to this many slots, fewer collisions are worth more than a smaller table.
const SMALL: usize = 32 * 1024;
/// Up to this many slots, the table and the keys stay in the cache.
const CACHED: usize = 128 * 1024;
/// Groups that are rehashed together.
const REHASHED: usize = 2048;

/// Open addressing with linear probing, at most half full.
#[derive(Debug, Default)]
pub(crate) struct GroupTable {
    slots: Vec<u32>,
    /// The bits of a slot that hold the group.
    group_bits: u32,
    /// Whether most rows of the last batch had known keys.
    mostly_hits: bool,
}

/// The rows whose number is [`FREE`].
pub(super) fn without_group(ids: &[u32]) -> Vec<u32> {
    let (mut mask, mut rows) = (vec![0; ids.len().div_ceil(64)], vec![]);
    stoa_kernels::compare::range(ids, FREE, FREE, &mut mask);
    stoa_kernels::mask::to_selection(&mask, &mut rows);
    rows
}

/// The first slot to probe. It depends on the high bits of the hash, since the lowest ones select the radix partition.
#[inline(always)]
fn home(slots: &[u32], hash: u64) -> usize {
    ((u128::from(hash) * slots.len() as u128) >> 64) as usize
}

#[inline(always)]
fn after(slots: &[u32], at: usize) -> usize {
    if at + 1 == slots.len() { 0 } else { at + 1 }
}

#[inline(always)]
fn prefetch_slot(slots: &[u32], hash: Option<&u64>) {
    if let Some(hash) = hash {
        prefetch::address(slots.as_ptr().wrapping_add(home(slots, *hash)));
    }
}

impl GroupTable {
    pub(crate) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<u32>()
    }

    /// Makes room for `more` groups beyond `groups`. If the table grows, it is refilled from the `hashes` of ranges of groups.
    pub(crate) fn reserve(
        &mut self,
        (groups, more): (usize, usize),
        hashes: &dyn Fn(Range<usize>) -> Vec<u64>,
        cancel: &CancelToken,
    ) -> Result<()> {
        let needed = (2 * (groups + more)).max(FULL * groups).max((SPARSE * groups).min(SMALL));
        if needed <= self.slots.len() {
            return Ok(());
        }
        let size = (4 * (groups + more)).max(SPARSE * groups).max((2 * SPARSE * groups).min(2 * SMALL));
        let group_bits = u32::try_from((size / 2 + 1).next_power_of_two() - 1).unwrap_or(u32::MAX);
        self.slots = vec![];
        let mut larger = GroupTable { slots: vec![0; size], group_bits, mostly_hits: self.mostly_hits };
        for first in (0..groups).step_by(REHASHED) {
            cancel.check()?;
            larger.insert(first, &hashes(first..groups.min(first + REHASHED)));
        }
        *self = larger;
        Ok(())
    }

    /// Adds groups with new keys, numbered from `first`. Room for them must be reserved.
    pub(crate) fn insert(&mut self, first: usize, hashes: &[u64]) {
        let slots = self.slots.as_mut_slice();
        for (row, hash) in hashes.iter().enumerate() {
            prefetch_slot(slots, hashes.get(row + AHEAD));
            let mut at = home(slots, *hash);
            while slots[at] != 0 {
                at = after(slots, at);
            }
            slots[at] = *hash as u32 & !self.group_bits | (first + row + 1) as u32;
        }
    }

    /// The groups that may have this hash.
    pub(crate) fn candidates(&self, hash: u64) -> impl Iterator<Item = u32> {
        let (before, from) = self.slots.split_at(home(&self.slots, hash));
        from.iter().chain(before).map_while(|slot| (slot & self.group_bits).checked_sub(1))
    }

    /// Finds the group of each row and appends new keys to `known`. Room for all rows must be reserved.
    pub(crate) fn assign<const N: usize>(
        &mut self,
        mut known: [&mut Vec<u64>; N],
        keys: [&[u64]; N],
        hashes: &[u64],
        ids: &mut [u32],
    ) {
        let before = known[0].len();
        if self.mostly_hits && before > 0 && self.slots.len() <= CACHED {
            self.look_up(known.each_ref().map(|known| &known[..before]), keys, hashes, ids);
            let missing = without_group(ids);
            let pick = |words: &[u64]| missing.iter().map(|row| words[*row as usize]).collect::<Vec<_>>();
            let (keys, mut found) = (keys.map(pick), vec![0; missing.len()]);
            self.probe(&mut known, keys.each_ref().map(Vec::as_slice), &pick(hashes), &mut found);
            missing.iter().zip(found).for_each(|(row, id)| ids[*row as usize] = id);
        } else {
            self.probe(&mut known, keys, hashes, ids);
        }
        self.mostly_hits = (known[0].len() - before) * 8 < ids.len();
    }

    /// Finds the rows whose group is in their first slot; the others get [`FREE`].
    #[inline(never)]
    fn look_up<const N: usize>(&self, known: [&[u64]; N], keys: [&[u64]; N], hashes: &[u64], ids: &mut [u32]) {
        let (slots, group_bits) = (self.slots.as_slice(), self.group_bits);
        let (keys, hashes) = (keys.map(|key| &key[..ids.len()]), &hashes[..ids.len()]);
        for (row, id) in ids.iter_mut().enumerate() {
            let group = (slots[home(slots, hashes[row])] & group_bits).saturating_sub(1);
            let difference = (0..N).fold(0, |all, word| all | known[word][group as usize] ^ keys[word][row]);
            *id = select_unpredictable(difference == 0, group, FREE);
        }
    }

    /// Finds or inserts each key. It is first written as that of the next group, so that no branch depends on whether it is new.
    #[inline(never)]
    fn probe<const N: usize>(&mut self, known: &mut [&mut Vec<u64>; N], keys: [&[u64]; N], hashes: &[u64], ids: &mut [u32]) {
        let (slots, group_bits, rows, mut next) = (self.slots.as_mut_slice(), self.group_bits, hashes.len(), known[0].len());
        assert!(2 * (next + rows) <= slots.len() && next + rows <= group_bits as usize, "room was reserved");
        assert!(known.iter().all(|known| known.len() == next) && keys.iter().all(|key| key.len() == rows) && ids.len() == rows);
        let prefetches_keys = slots.len() > 2 * CACHED;
        let stored = known.each_mut().map(|known| {
            known.reserve(rows);
            known.as_mut_ptr()
        });
        for (row, (hash, id)) in hashes.iter().zip(ids).enumerate() {
            prefetch_slot(slots, hashes.get(row + AHEAD));
            if prefetches_keys && let Some(hash) = hashes.get(row + AHEAD / 2) {
                let group = slots[home(slots, *hash)] & group_bits;
                stored.iter().for_each(|keys| prefetch::address(keys.wrapping_add(group as usize).wrapping_sub(1)));
            }
            let (tag, mut at) = (*hash as u32 & !group_bits, home(slots, *hash));
            // SAFETY: `row` is within the keys, and `home` and `after` stay within the slots, which are not empty. `next` grows by
            // at most one per row, so it is within the reserved capacity. Keys are read only up to `next`, and those are written.
            unsafe {
                let key = keys.map(|key| *key.get_unchecked(row));
                (0..N).for_each(|word| stored[word].add(next).write(key[word]));
                loop {
                    let slot = *slots.get_unchecked(at);
                    let filled = select_unpredictable(slot == 0, tag | (next as u32 + 1), slot);
                    // With another tag, this exceeds all group numbers.
                    let group = ((filled ^ tag) as usize).wrapping_sub(1);
                    if group <= next && (0..N).all(|word| stored[word].add(group).read() == key[word]) {
                        (*slots.get_unchecked_mut(at), *id) = (filled, group as u32);
                        next += usize::from(slot == 0);
                        break;
                    }
                    at = after(slots, at);
                }
            }
        }
        // SAFETY: the keys below `next` were written.
        known.iter_mut().for_each(|known| unsafe { known.set_len(next) });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn groups_are_numbered_in_order_despite_collisions() {
        // Good hashes, equal tags, and probes that wrap around from the last slot.
        for (ones, distinct) in [(0, 5000), (u32::MAX.into(), 3000), (u64::MAX, 100)] {
            let hash = |words: &[u64]| words.iter().map(|word| hash_one(*word, 1) | ones).collect::<Vec<_>>();
            let (mut table, mut low, mut high, mut expected) = (GroupTable::default(), vec![], vec![], HashMap::new());
            for batch in 0..60 {
                let keys = (0..batch * batch % 997).map(|row| hash_one(row, batch << 20) % distinct);
                let (a, b): (Vec<u64>, Vec<u64>) = keys.clone().map(|key| (key / 2, key % 2)).unzip();
                table.reserve((low.len(), a.len()), &|groups| hash(&low[groups]), &CancelToken::default()).unwrap();
                let mut ids = vec![0; a.len()];
                table.assign([&mut low, &mut high], [&a, &b], &hash(&a), &mut ids);
                for ((key, id), hash) in keys.zip(ids).zip(hash(&a)) {
                    let next = expected.len() as u32;
                    assert_eq!(id, *expected.entry(key).or_insert(next));
                    assert!(table.candidates(hash).any(|group| group == id));
                }
            }
            assert!(table.mostly_hits && low.len() == expected.len());
        }
    }
}
