//! The least or greatest string of each group, without an allocation for each: short strings are words that compare as they do, and
//! long ones share one buffer.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, BinaryViewBuilder, StringViewArray};
use stoa_functions::masks::passing;

use super::slot::Ids;
use super::values::{Cursor, put_bytes};
use crate::{Error, Result};

/// Bytes of a string that a word holds.
const SHORT: usize = 12;
/// Bytes of strings that fit the cache. Fewer remains of replaced strings are not worth a compaction.
const CACHED: usize = 1 << 20;

/// A string: its first 12 bytes, the first one highest, and below them its length. A long one has 4 bytes, and then where it starts.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Word(u128);

impl Word {
    /// Of a group without a string.
    const NONE: Word = Word(u128::MAX);

    /// The word of a view of Arrow; a long string has no start yet.
    #[inline]
    fn of_view(view: u128) -> Word {
        Word(StringViewArray::inline_key_fast(view))
    }

    fn of(value: &[u8]) -> Word {
        let (mut bytes, held) = ([0; 16], value.len().min(SHORT));
        bytes[..held].copy_from_slice(&value[..held]);
        Word(u128::from_be_bytes(bytes) | u128::from(value.len() as u32))
    }

    fn len(self) -> usize {
        self.0 as u32 as usize
    }

    fn is_long(self) -> bool {
        self.len() > SHORT && self != Word::NONE
    }

    fn prefix(self) -> u32 {
        (self.0 >> 96) as u32
    }

    fn start(self) -> usize {
        (self.0 >> 32) as u64 as usize
    }

    fn starting(self, start: usize) -> Word {
        Word(u128::from(self.prefix()) << 96 | (start as u128) << 32 | self.len() as u128)
    }
}

/// Least or greatest strings and bytes.
#[derive(Debug)]
pub(crate) struct BytesFold {
    /// How a string compares with the one that it replaces.
    better: Ordering,
    words: Vec<Word>,
    /// The long strings, and remains of those that were replaced.
    bytes: Vec<u8>,
    /// Bytes of the long strings.
    live: usize,
}

impl BytesFold {
    pub(crate) fn new(max: bool) -> BytesFold {
        BytesFold { better: if max { Ordering::Greater } else { Ordering::Less }, words: vec![], bytes: vec![], live: 0 }
    }

    pub(crate) fn resize(&mut self, groups: usize) {
        self.words.resize(groups, Word::NONE);
    }

    pub(crate) fn memory(&self) -> usize {
        self.words.capacity() * size_of::<Word>() + self.bytes.capacity()
    }

    #[inline]
    fn with_bytes<T>(&self, word: Word, read: impl FnOnce(&[u8]) -> T) -> T {
        if word.len() > SHORT {
            read(&self.bytes[word.start()..][..word.len()])
        } else {
            read(&word.0.to_be_bytes()[..word.len()])
        }
    }

    /// Takes a string, whose bytes are read only if its word does not decide.
    #[inline]
    fn add<'a>(&mut self, group: usize, word: Word, value: impl Fn() -> &'a [u8]) {
        let known = self.words[group];
        let order = if known == Word::NONE {
            self.better
        } else if word.prefix() != known.prefix() || word.len().max(known.len()) <= SHORT {
            word.0.cmp(&known.0)
        } else {
            self.with_bytes(known, |known| value().cmp(known))
        };
        if order != self.better {
            return;
        }
        let freed = if known.is_long() { known.len() } else { 0 };
        self.live -= freed;
        self.words[group] = if word.is_long() { word.starting(self.keep(value(), known.start(), freed)) } else { word };
    }

    /// Copies a long string, to where another was if there is room: its start.
    fn keep(&mut self, value: &[u8], start: usize, room: usize) -> usize {
        self.live += value.len();
        if value.len() <= room {
            self.bytes[start..][..value.len()].copy_from_slice(value);
            return start;
        }
        self.bytes.extend_from_slice(value);
        self.bytes.len() - value.len()
    }

    /// Drops the remains of replaced strings, if they are most of the bytes.
    fn compact(&mut self) {
        if self.bytes.len() <= 2 * self.live + CACHED.max(self.words.len()) {
            return;
        }
        let mut bytes = Vec::with_capacity(self.live);
        for word in self.words.iter_mut().filter(|word| word.is_long()) {
            bytes.extend_from_slice(&self.bytes[word.start()..][..word.len()]);
            *word = word.starting(bytes.len() - word.len());
        }
        self.bytes = bytes;
    }

    /// Loads the long strings of some groups into the cache. Nothing waits for one of these loads, where a comparison would.
    fn touch(&self, groups: impl Iterator<Item = u32>) {
        if self.bytes.len() > CACHED {
            let words: Vec<Word> = groups.map(|group| self.words[group as usize]).collect();
            let starts = words.into_iter().map(|word| if word.is_long() { word.start() } else { 0 });
            std::hint::black_box(starts.fold(0, |all, start| all ^ self.bytes[start]));
        }
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) {
        if let Ids::Many(ids) = ids {
            self.touch(ids.iter().copied());
        }
        if let (Some(strings), Ids::One(_), [known]) = (values.as_string_view_opt(), ids, &self.words[..])
            && *known != Word::NONE
        {
            // The first bytes rule out nearly all rows, many at a time.
            let (views, flip) = (strings.views(), if self.better == Ordering::Less { u32::MAX } else { 0 });
            let least = known.prefix() ^ flip;
            let candidates = passing(views, |view| ((view >> 32) as u32).swap_bytes() ^ flip >= least);
            for row in candidates.set_indices().filter(|row| strings.is_valid(*row)) {
                self.add(0, Word::of_view(views[row]), || strings.value(row).as_bytes());
            }
        } else if let Some(strings) = values.as_string_view_opt() {
            for (row, view) in strings.views().iter().enumerate().filter(|(row, _)| strings.is_valid(*row)) {
                self.add(ids.at(row), Word::of_view(*view), || strings.value(row).as_bytes());
            }
        } else if let Some(bytes) = values.as_binary_opt::<i32>() {
            for row in (0..bytes.len()).filter(|row| bytes.is_valid(*row)) {
                self.add(ids.at(row), Word::of(bytes.value(row)), || bytes.value(row));
            }
        }
        self.compact();
    }

    pub(crate) fn merge(&mut self, other: &BytesFold, pairs: &[(u32, u32)]) {
        for pairs in pairs.chunks(1024) {
            other.touch(pairs.iter().map(|(from, _)| *from));
            for (from, to) in pairs {
                let word = other.words[*from as usize];
                if word != Word::NONE {
                    other.with_bytes(word, |value| self.add(*to as usize, word, || value));
                }
            }
        }
        self.compact();
    }

    /// The strings of all groups, as texts or as bytes.
    pub(crate) fn values(&self, are_texts: bool) -> Result<ArrayRef> {
        let mut views = BinaryViewBuilder::with_capacity(self.words.len());
        for word in &self.words {
            if *word == Word::NONE { views.append_null() } else { self.with_bytes(*word, |value| views.append_value(value)) }
        }
        let views = views.finish();
        Ok(if are_texts { Arc::new(views.to_string_view()?) } else { Arc::new(views.iter().collect::<BinaryArray>()) })
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        let word = self.words[group];
        out.push(u8::from(word != Word::NONE));
        if word != Word::NONE {
            self.with_bytes(word, |value| put_bytes(value, out));
        }
    }

    pub(crate) fn read(&mut self, group: usize, text: bool, from: &mut Cursor<'_>) -> Result<()> {
        if from.byte()? == 0 {
            return Ok(());
        }
        let value = from.bytes()?;
        if text && std::str::from_utf8(value).is_err() {
            return Err(Error::Internal("a serialized string is not UTF-8".into()));
        }
        self.add(group, Word::of(value), || value);
        self.compact();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;

    use super::*;

    fn fold(max: bool, rows: &[(u32, Option<String>)], are_texts: bool) -> BytesFold {
        let (mut fold, ids) = (BytesFold::new(max), rows.iter().map(|(group, _)| *group).collect::<Vec<_>>());
        let values = rows.iter().map(|(_, value)| value.as_ref());
        let values: ArrayRef =
            if are_texts { Arc::new(values.collect::<StringViewArray>()) } else { Arc::new(values.collect::<BinaryArray>()) };
        fold.resize(4);
        fold.update(&Ids::Many(&ids), &values);
        fold
    }

    proptest! {
        #[test]
        fn one_group_has_the_best_string_of_all_batches(rows in vec(option::of("[\\x00aé]{0,5}a{0,12}b?"), 0..24), max: bool) {
            let mut fold = BytesFold::new(max);
            fold.resize(1);
            for rows in rows.chunks(5) {
                fold.update(&Ids::One(rows.len()), &(Arc::new(StringViewArray::from(rows.to_vec())) as ArrayRef));
            }
            let (found, all) = (fold.values(true).unwrap(), rows.iter().flatten().map(String::as_str));
            prop_assert_eq!(found.as_string_view().iter().next(), Some(if max { all.max() } else { all.min() }));
        }

        #[test]
        fn words_compare_as_their_strings(rows in vec((0..4u32, option::of("a{0,13}[\\x00aé]{0,4}")), 0..24), max: bool) {
            let (first, second) = rows.split_at(rows.len() / 2);
            let mut all = fold(max, first, true);
            all.merge(&fold(max, second, false), &[(0, 0), (1, 1), (2, 2), (3, 3)]);
            let expected = (0..4).map(|group| {
                let values = rows.iter().filter(|row| row.0 == group).filter_map(|row| row.1.as_ref());
                if max { values.max() } else { values.min() }
            });
            let found = all.values(true).unwrap();
            prop_assert_eq!(found.as_string_view(), &expected.collect::<StringViewArray>());
        }
    }

    #[test]
    fn replaced_strings_take_no_memory_for_long() {
        let growing: Vec<_> = (0..3000).map(|n| (n % 2, Some("x".repeat(n as usize)))).collect();
        let fold = fold(true, &growing, true);
        assert!(fold.memory() < 10_000, "{}", fold.memory());
        let lengths: Vec<_> = fold.values(true).unwrap().as_string_view().iter().map(|text| text.map(str::len)).collect();
        assert_eq!(lengths, [Some(2998), Some(2999), None, None]);
    }
}
