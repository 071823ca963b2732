//! Groups of any keys: a hash table whose slots hold half a hash, beside the keys by column.
//!
//! Rows find the first slot with their half of a hash without a look at the keys, so that cache misses overlap; then the keys of all rows
//! are compared column by column with those of the groups that were found. The few that differ are looked up one by one.

use std::hint::select_unpredictable;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::buffer::ScalarBuffer;
use stoa_kernels::mask;
use stoa_plan::DataType;

use super::groups::Choice;
use super::keys::{KeyFormat, KeyRows, KeyStore};
use super::sparse::without_repeats;
use super::table::{FREE, without_group};
use super::texts::{Texts, Views};
use crate::batch::columns::gather;
use crate::{Bounds, CancelToken, Result};

/// The groups so far.
#[derive(Debug)]
pub(crate) struct WideGroups {
    format: KeyFormat,
    keys: KeyStore,
    /// Of the keys of each group, if the format keeps them.
    hashes: Vec<u64>,
    len: usize,
    /// The high half of a hash, then the group plus one; 0 where the slot is free. Open addressing with linear probing from the place that
    /// the highest bits name, so that a table grows without the hashes; at most half full.
    slots: Vec<u64>,
    /// 64 less the bits of a place.
    shift: u32,
    cancel: CancelToken,
}

fn slot(hash: u64, group: usize) -> u64 {
    (hash & HALF) | (group as u64 + 1)
}

/// Slots that move to a larger table together.
const MOVED: usize = 256;
/// Groups for which a table has room that is in the cache even if it is only a quarter full: fewer rows miss their first slot then.
const SPARSE: usize = 16 * 1024;
/// The half of a hash that slots hold.
const HALF: u64 = !0 << 32;

/// The group of a slot with this half of a hash; [`FREE`] if it has another one, or is free.
#[inline]
fn candidate(slot: u64, hash: u64) -> u32 {
    select_unpredictable((slot ^ hash) & HALF == 0, (slot as u32).wrapping_sub(1), FREE)
}

impl WideGroups {
    pub(crate) fn new(keys: &[(DataType, Bounds)], choice: &Choice) -> WideGroups {
        let format = KeyFormat::with_numbers(keys, &choice.strings, choice.hash_zero);
        let (keys, cancel) = (format.store(), choice.cancel.clone());
        WideGroups { keys, hashes: vec![], format, len: 0, slots: vec![0; 256], shift: 56, cancel }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn memory(&self) -> usize {
        let words: usize = self.keys.words.iter().map(|word| word.capacity() * 8).sum();
        words + (self.slots.capacity() + self.hashes.capacity()) * 8 + self.keys.texts.iter().map(Texts::memory).sum::<usize>()
    }

    /// The group of every row.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<()> {
        if let [strings] = keys
            && let Some((others, first)) = without_repeats(strings)
        {
            let (others, mut of_others) = (UInt32Array::from(others), vec![]);
            let encoded = self.format.encode(&[gather(strings, &others)?], others.len())?;
            self.assign_encoded(&encoded, &self.format.hashes(&encoded, others.len())?, &mut of_others)?;
            ids.clear();
            ids.resize(rows, of_others[first]);
            others.values().iter().zip(of_others).for_each(|(row, id)| ids[*row as usize] = id);
        } else {
            let encoded = self.format.encode(keys, rows)?;
            self.assign_encoded(&encoded, &self.format.hashes(&encoded, rows)?, ids)?;
        }
        self.let_go();
        Ok(())
    }

    /// Copies strings out of buffers that hold much else.
    pub(crate) fn let_go(&mut self) {
        self.keys.texts.iter_mut().for_each(Texts::let_go);
    }

    /// Adds groups whose keys are known to be distinct, in order.
    pub(crate) fn add(&mut self, keys: &[ArrayRef], rows: usize) -> Result<()> {
        let encoded = self.format.encode(keys, rows)?;
        let hashes = self.format.hashes(&encoded, rows)?;
        self.reserve(rows)?;
        for (row, hash) in hashes.iter().enumerate() {
            insert(&mut self.slots, self.shift, slot(*hash, self.len + row));
        }
        let texts = encoded.texts.iter().map(Views::of).collect::<Result<Vec<_>>>()?;
        self.push(&encoded, &texts, &(0..rows as u32).collect::<Vec<_>>(), &hashes);
        Ok(())
    }

    /// As [`WideGroups::assign`], of keys in the format of these groups with their hashes.
    pub(crate) fn assign_encoded(&mut self, rows: &KeyRows, hashes: &[u64], ids: &mut Vec<u32>) -> Result<()> {
        ids.clear();
        let (slots, shift) = (self.slots.as_slice(), self.shift);
        ids.extend(hashes.iter().map(|hash| candidate(slots[(hash >> shift) as usize], *hash)));
        let texts = rows.texts.iter().map(Views::of).collect::<Result<Vec<_>>>()?;
        let missing = without_group(ids);
        self.reserve(missing.len())?;
        let fresh = self.probe(hashes, missing, ids);
        self.push(rows, &texts, &fresh, hashes);
        let differing = match ids.len() - fresh.len() {
            0 => vec![],
            others if others < 3 * fresh.len() && !texts.is_empty() => self.differing_of(rows, &texts, &without(&fresh, ids)),
            _ => self.differing(rows, &texts, ids),
        };
        for row in differing {
            ids[row] = self.find(rows, &texts, row, hashes)?;
        }
        Ok(())
    }

    /// Finds the first slot with half of the hash of each row that has no group, and makes new groups where there is none: their rows.
    fn probe(&mut self, hashes: &[u64], mut rows: Vec<u32>, ids: &mut [u32]) -> Vec<u32> {
        let (slots, shift, mut fresh) = (self.slots.as_mut_slice(), self.shift, 0);
        for next in 0..rows.len() {
            let row = rows[next];
            let hash = hashes[row as usize];
            let mut at = (hash >> shift) as usize;
            // One branch, on whether the slot has another hash; none on whether the group is new.
            while slots[at].min((slots[at] ^ hash) & HALF) != 0 {
                at = (at + 1) & (slots.len() - 1);
            }
            let is_new = slots[at] == 0;
            slots[at] = select_unpredictable(is_new, slot(hash, self.len + fresh), slots[at]);
            (ids[row as usize], rows[fresh]) = (slots[at] as u32 - 1, row);
            fresh += usize::from(is_new);
        }
        rows.truncate(fresh);
        rows
    }

    /// Keeps the keys of new groups.
    fn push(&mut self, rows: &KeyRows, texts: &[Views<'_>], fresh: &[u32], hashes: &[u64]) {
        if self.format.keeps_hashes() {
            self.hashes.extend(fresh.iter().map(|row| hashes[*row as usize]));
        }
        for (known, word) in self.keys.words.iter_mut().zip(&rows.words) {
            known.extend(fresh.iter().map(|row| word[*row as usize]));
        }
        for (known, strings) in self.keys.texts.iter_mut().zip(texts) {
            known.extend(strings, fresh);
        }
        self.len += fresh.len();
    }

    /// The rows whose keys are not those of their groups.
    fn differing(&self, rows: &KeyRows, texts: &[Views<'_>], ids: &[u32]) -> Vec<usize> {
        let mut differing = Vec::new();
        for (known, word) in self.keys.words.iter().zip(&rows.words) {
            let other = ids.iter().zip(word.iter()).fold(0, |other, (id, word)| other | (known[*id as usize] ^ word));
            if other != 0 {
                differing.extend((0..ids.len()).filter(|row| known[ids[*row] as usize] != word[*row]));
            }
        }
        for (known, strings) in self.keys.texts.iter().zip(texts) {
            known.differing(strings, ids, |row| {
                differing.push(row);
                true
            });
        }
        differing.sort_unstable();
        differing.dedup();
        differing
    }

    /// The same of some rows, each with its group.
    fn differing_of(&self, rows: &KeyRows, texts: &[Views<'_>], pairs: &[(u32, u32)]) -> Vec<usize> {
        let mut equal = vec![true; pairs.len()];
        for (known, word) in self.keys.words.iter().zip(&rows.words) {
            equal.iter_mut().zip(pairs).for_each(|(equal, (row, id))| *equal &= known[*id as usize] == word[*row as usize]);
        }
        for (known, strings) in self.keys.texts.iter().zip(texts) {
            strings.compare(&known.views(), pairs, &mut equal);
        }
        pairs.iter().zip(equal).filter(|(_, equal)| !equal).map(|((row, _), _)| *row as usize).collect()
    }

    /// The group of one row: that with its keys, or a new one.
    fn find(&mut self, rows: &KeyRows, texts: &[Views<'_>], row: usize, hashes: &[u64]) -> Result<u32> {
        let hash = hashes[row];
        self.reserve(1)?;
        let mask = self.slots.len() - 1;
        let mut at = (hash >> self.shift) as usize;
        while self.slots[at] != 0 {
            let group = candidate(self.slots[at], hash);
            let same = |(known, word): (&Vec<u64>, &ScalarBuffer<u64>)| known[group as usize] == word[row];
            if group != FREE
                && self.keys.words.iter().zip(&rows.words).all(same)
                && self.keys.texts.iter().zip(texts).all(|(known, strings)| known.is(group, strings, row))
            {
                return Ok(group);
            }
            at = (at + 1) & mask;
        }
        let group = self.len;
        self.slots[at] = slot(hash, group);
        self.push(rows, texts, &[row as u32], hashes);
        Ok(group as u32)
    }

    /// Makes room for more groups and their keys.
    pub(crate) fn expect(&mut self, more: usize) -> Result<()> {
        let hashes = self.format.keeps_hashes().then_some(&mut self.hashes);
        self.keys.words.iter_mut().chain(hashes).for_each(|words| words.reserve(more));
        self.keys.texts.iter_mut().for_each(|texts| texts.reserve(more));
        self.reserve(more.max((2 * more).min(SPARSE)))
    }

    /// Makes room in the table for more groups.
    fn reserve(&mut self, more: usize) -> Result<()> {
        if (self.len + more) * 2 <= self.slots.len() {
            return Ok(());
        }
        let size = ((self.len + more).max(self.len * 2) * 2).next_power_of_two();
        let shift = 64 - size.trailing_zeros();
        let (mut bigger, mut taken) = (vec![0; size], [0; MOVED]);
        for slots in self.slots.chunks(MOVED) {
            self.cancel.check()?;
            // Whether a slot is free is a branch that no processor predicts.
            let mut count = 0;
            for slot in slots {
                taken[count % MOVED] = *slot;
                count += usize::from(*slot != 0);
            }
            taken[..count].iter().for_each(|slot| insert(&mut bigger, shift, *slot));
        }
        (self.slots, self.shift) = (bigger, shift);
        Ok(())
    }

    /// The keys of all groups as they are kept, and their hashes.
    pub(crate) fn encoded(&self) -> Result<(KeyRows, Vec<u64>)> {
        let words = self.keys.words.iter().map(|word| word.clone().into()).collect();
        let texts = self.keys.texts.iter().map(|texts| Arc::new(texts.strings(self.len)) as ArrayRef).collect();
        let keys = KeyRows { words, texts };
        let hashes = if self.format.keeps_hashes() { self.hashes.clone() } else { self.format.hashes(&keys, self.len)? };
        Ok((keys, hashes))
    }

    /// Some of the keys of all groups, one column per key.
    pub(crate) fn keys(&self, wanted: Range<usize>) -> Result<Vec<ArrayRef>> {
        self.format.columns(&self.keys, self.len, wanted)
    }
}

/// The rows with their groups, but for those that have just made theirs: these need no comparison.
fn without(fresh: &[u32], ids: &[u32]) -> Vec<(u32, u32)> {
    let (mut others, mut rows) = (vec![u64::MAX; ids.len().div_ceil(64)], vec![]);
    mask::clear_tail(&mut others, ids.len());
    fresh.iter().for_each(|row| others[*row as usize / 64] ^= 1 << (row % 64));
    mask::to_selection(&others, &mut rows);
    rows.into_iter().map(|row| (row, ids[row as usize])).collect()
}

fn insert(slots: &mut [u64], shift: u32, slot: u64) {
    let mut at = (slot >> shift) as usize;
    while slots[at] != 0 {
        at = (at + 1) & (slots.len() - 1);
    }
    slots[at] = slot;
}
