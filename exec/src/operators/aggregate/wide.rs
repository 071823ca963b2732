//! Groups of any keys, which are stored by column.
//!
//! The hash table compares keys of one or two words itself. For longer keys it compares their 64-bit hashes. The rows that found an
//! existing group are then verified column by column, and the rare collisions are looked up one by one.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use stoa_plan::DataType;

use super::groups::Choice;
use super::keys::{KeyFormat, KeyRows, KeyStore};
use super::sparse::without_repeats;
use super::table::GroupTable;
use super::texts::{Texts, Views};
use crate::batch::columns::gather;
use crate::context::fast_paths::FastPath;
use crate::{Bounds, CancelToken, Result, Settings};

/// The groups so far.
#[derive(Debug)]
pub(crate) struct WideGroups {
    format: KeyFormat,
    keys: KeyStore,
    /// Of the keys of each group, if the format keeps them.
    hashes: Vec<u64>,
    len: usize,
    table: GroupTable,
    settings: Settings,
    cancel: CancelToken,
}

/// Up to this many expected groups, the table gets twice the room.
const SPARSE: usize = 16 * 1024;
/// Extra capacity for keys: the table needs room for each row of a batch, whether its key is new or not.
const SPARE_KEYS: usize = 2048;

impl WideGroups {
    pub(crate) fn new(keys: &[(DataType, Bounds)], choice: &Choice) -> WideGroups {
        let format = KeyFormat::with_numbers(keys, &choice.strings, choice.settings.hash_zero);
        let (keys, cancel) = (format.store(), choice.cancel.clone());
        WideGroups {
            keys,
            hashes: vec![],
            format,
            len: 0,
            table: GroupTable::default(),
            settings: choice.settings.clone(),
            cancel,
        }
    }

    /// The same groups, which copy new strings and so keep no buffer of a batch alive.
    pub(super) fn copying(mut self) -> WideGroups {
        self.keys.texts.iter_mut().for_each(|texts| texts.copies = true);
        self
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn memory(&self) -> usize {
        let words: usize = self.keys.words.iter().map(|word| word.capacity() * 8).sum();
        words + self.table.memory() + self.hashes.capacity() * 8 + self.keys.texts.iter().map(Texts::memory).sum::<usize>()
    }

    /// The group of every row.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<()> {
        if let [strings] = keys
            && let Some((others, first)) = without_repeats(strings)
            && self.settings.uses(FastPath::SparseStrings)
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
        let texts = encoded.texts.iter().map(Views::of).collect::<Result<Vec<_>>>()?;
        self.reserve(rows)?;
        self.table.insert(self.len, &hashes);
        if self.format.keeps_hashes() {
            self.hashes.extend(hashes);
        }
        self.push(&encoded, &texts, &(0..rows as u32).collect::<Vec<_>>());
        Ok(())
    }

    /// As [`WideGroups::assign`], of keys in the format of these groups with their hashes.
    pub(crate) fn assign_encoded(&mut self, rows: &KeyRows, hashes: &[u64], ids: &mut Vec<u32>) -> Result<()> {
        // All are overwritten.
        ids.resize(hashes.len(), 0);
        self.reserve(hashes.len())?;
        match (&mut self.keys.words[..], &rows.words[..], self.format.keeps_hashes()) {
            ([known], [word], false) => self.table.assign([known], [&word[..]], hashes, ids),
            ([low, high], [a, b], false) => self.table.assign([low, high], [&a[..], &b[..]], hashes, ids),
            _ => return self.assign_by_hashes(rows, hashes, ids),
        }
        self.len = self.keys.words[0].len();
        Ok(())
    }

    fn assign_by_hashes(&mut self, rows: &KeyRows, hashes: &[u64], ids: &mut [u32]) -> Result<()> {
        let texts = rows.texts.iter().map(Views::of).collect::<Result<Vec<_>>>()?;
        self.table.assign([&mut self.hashes], [hashes], hashes, ids);
        let mut others = None;
        if self.hashes.len() > self.len {
            let (fresh, repeated) = split_first_rows(ids, self.len);
            self.push(rows, &texts, &fresh);
            others = (repeated.len() < 3 * fresh.len()).then_some(repeated);
        }
        for row in self.differing(rows, &texts, others.as_deref(), ids) {
            ids[row] = self.find(rows, &texts, row, hashes[row]);
        }
        Ok(())
    }

    /// Keeps the keys of new groups.
    fn push(&mut self, rows: &KeyRows, texts: &[Views<'_>], fresh: &[u32]) {
        for (known, word) in self.keys.words.iter_mut().zip(&rows.words) {
            let word = &word[..];
            known.extend(fresh.iter().map(|row| word[*row as usize]));
        }
        for (known, strings) in self.keys.texts.iter_mut().zip(texts) {
            known.extend(strings, fresh);
        }
        self.len += fresh.len();
    }

    /// The rows whose keys are not those of their groups, among the `listed` ones or all.
    fn differing(&self, rows: &KeyRows, texts: &[Views<'_>], listed: Option<&[u32]>, ids: &[u32]) -> Vec<usize> {
        let (ids, mut differing) = (picked(ids, listed), Vec::new());
        for (known, word) in self.keys.words.iter().zip(&rows.words) {
            let word = picked(word, listed);
            if ids.iter().zip(word.iter()).fold(0, |other, (id, word)| other | (known[*id as usize] ^ word)) != 0 {
                differing.extend((0..ids.len()).filter(|at| known[ids[*at] as usize] != word[*at]));
            }
        }
        for (known, strings) in self.keys.texts.iter().zip(texts) {
            differing.extend(known.differing(strings, listed, &ids));
        }
        differing.sort_unstable();
        differing.dedup();
        differing.into_iter().map(|at| listed.map_or(at, |rows| rows[at] as usize)).collect()
    }

    /// The group of a row whose hash collides: that with its keys, or a new one.
    fn find(&mut self, rows: &KeyRows, texts: &[Views<'_>], row: usize, hash: u64) -> u32 {
        let found = self.table.candidates(hash).find(|group| {
            self.keys.words.iter().zip(&rows.words).all(|(known, word)| known[*group as usize] == word[row])
                && self.keys.texts.iter().zip(texts).all(|(known, strings)| known.is(*group, strings, row))
        });
        found.unwrap_or_else(|| {
            self.table.insert(self.len, &[hash]);
            self.hashes.push(hash);
            self.push(rows, texts, &[row as u32]);
            self.len as u32 - 1
        })
    }

    /// Makes room for more groups and their keys.
    pub(crate) fn expect(&mut self, more: usize) -> Result<()> {
        let hashes = self.format.keeps_hashes().then_some(&mut self.hashes);
        self.keys.words.iter_mut().chain(hashes).for_each(|words| words.reserve(more + more.min(SPARE_KEYS)));
        self.keys.texts.iter_mut().for_each(|texts| texts.reserve(more));
        self.reserve(more.max((2 * more).min(SPARSE)))
    }

    /// Makes room in the table for more groups.
    fn reserve(&mut self, more: usize) -> Result<()> {
        let hashes = |groups: Range<usize>| {
            if self.format.keeps_hashes() { self.hashes[groups].to_vec() } else { self.format.stored_hashes(&self.keys, groups) }
        };
        self.table.reserve((self.len, more), &hashes, &self.cancel)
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

/// The values of the listed rows, or all.
pub(super) fn picked<'a, T: Copy>(values: &'a [T], rows: Option<&[u32]>) -> Cow<'a, [T]> {
    rows.map_or(Cow::Borrowed(values), |rows| rows.iter().map(|row| values[*row as usize]).collect())
}

/// The first row of each group from `known` on, and all other rows. Groups are numbered in order of appearance.
pub(super) fn split_first_rows(ids: &[u32], known: usize) -> (Vec<u32>, Vec<u32>) {
    let (mut first, mut others, mut count) = (vec![0; ids.len()], vec![0; ids.len()], 0);
    for (row, id) in ids.iter().enumerate() {
        (first[count], others[row - count]) = (row as u32, row as u32);
        count += usize::from(*id as usize == known + count);
    }
    first.truncate(count);
    others.truncate(ids.len() - count);
    (first, others)
}
