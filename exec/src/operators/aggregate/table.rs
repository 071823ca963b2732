//! A hash table from packed keys to the numbers of their groups.

use std::hint::select_unpredictable;

use super::hash::hash_u64;
use crate::{CancelToken, Result};

/// What a row's number is before its group is found.
pub(crate) const FREE: u32 = u32::MAX;

/// A code and the number of its group plus one, which is 0 where the slot is free: a new table is of pages that are zero anyway.
type Slot = [u64; 2];

/// Open addressing with linear probing, at most half full.
#[derive(Debug)]
pub(crate) struct GroupTable {
    slots: Vec<Slot>,
    hash_zero: bool,
}

/// The group of a slot; [`FREE`] if it is free.
fn group(slot: Slot) -> u32 {
    (slot[1] as u32).wrapping_sub(1)
}

fn slot(code: u64, group: u32) -> Slot {
    [code, u64::from(group) + 1]
}

/// The rows whose number is [`FREE`].
pub(super) fn without_group(ids: &[u32]) -> Vec<u32> {
    let (mut mask, mut rows) = (vec![0; ids.len().div_ceil(64)], vec![]);
    stoa_kernels::compare::range(ids, FREE, FREE, &mut mask);
    stoa_kernels::mask::to_selection(&mask, &mut rows);
    rows
}

impl GroupTable {
    /// A table of the codes of all groups.
    pub(crate) fn new(codes: &[u64], hash_zero: bool, cancel: &CancelToken) -> Result<GroupTable> {
        GroupTable::with_room(codes, codes.len(), hash_zero, cancel)
    }

    /// The same, with room for so many groups. It is filled from the codes rather than from a smaller table: whether a slot of that is free
    /// is a branch that no processor predicts.
    fn with_room(codes: &[u64], groups: usize, hash_zero: bool, cancel: &CancelToken) -> Result<GroupTable> {
        let size = (groups * 2).next_power_of_two().max(256);
        let mut table = GroupTable { slots: vec![[0, 0]; size], hash_zero };
        for piece in cancel.pieces(codes.len()) {
            for group in piece? {
                let at = table.place(codes[group]);
                table.slots[at] = slot(codes[group], group as u32);
            }
        }
        Ok(table)
    }

    pub(crate) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<Slot>()
    }

    /// The slot that has a code, or the free one where it belongs. One branch, on whether a slot has another code.
    #[inline]
    fn place(&self, code: u64) -> usize {
        let mask = self.slots.len() - 1;
        let mut at = if self.hash_zero { 0 } else { hash_u64(code) as usize & mask };
        while self.slots[at][1].min(self.slots[at][0] ^ code) != 0 {
            at = (at + 1) & mask;
        }
        at
    }

    /// The groups of codes; new ones are added to `known`, the codes of all groups. Rows whose home slot holds their code are found
    /// in a first pass without branches, so that cache misses overlap.
    pub(crate) fn assign(&mut self, known: &mut Vec<u64>, codes: &[u64], ids: &mut [u32], cancel: &CancelToken) -> Result<()> {
        for (codes, ids) in codes.chunks(1024).zip(ids.chunks_mut(1024)) {
            let mask = self.slots.len() - 1;
            if self.hash_zero {
                ids.fill(FREE);
            } else {
                for (id, code) in ids.iter_mut().zip(codes) {
                    let slot = self.slots[hash_u64(*code) as usize & mask];
                    *id = select_unpredictable(slot[0] == *code, group(slot), FREE);
                }
            }
            let missing = without_group(ids);
            let mut next = known.len();
            if (next + missing.len()) * 2 > self.slots.len() {
                *self = GroupTable::with_room(known, (next + missing.len()).max(next * 2), self.hash_zero, cancel)?;
            }
            // The code of each row is written as that of the next group, which stays if it is new.
            known.resize(next + missing.len(), 0);
            for row in missing {
                let code = codes[row as usize];
                let at = self.place(code);
                let is_new = self.slots[at][1] == 0;
                let id = select_unpredictable(is_new, next as u32, group(self.slots[at]));
                (self.slots[at], known[next], ids[row as usize]) = (slot(code, id), code, id);
                next += usize::from(is_new);
            }
            known.truncate(next);
        }
        Ok(())
    }
}
