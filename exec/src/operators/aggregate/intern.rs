//! Strings to small numbers, once per dictionary entry.

use std::sync::{Arc, OnceLock, Weak};

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, UInt32Array};
use arrow::datatypes::UInt32Type;
use stoa_functions::masks::or_else;
use stoa_plan::DataType;

use super::groups::Choice;
use super::table::{FREE, without_group};
use super::wide::WideGroups;
use crate::batch::columns::gather;
use crate::{Bounds, Result};

/// The distinct strings seen, numbered from 0 in order of appearance.
#[derive(Debug)]
pub(crate) struct Interner {
    set: WideGroups,
    /// Codes of the entries of dictionaries seen, and behind them that of NULL.
    dictionaries: Vec<(Weak<dyn Array>, Vec<u32>)>,
    /// All strings, so that slices of the groups share one dictionary.
    column: OnceLock<ArrayRef>,
}

const REMEMBERED: usize = 8;
/// Each batch with new strings adds a buffer. Beyond this many, they are joined for the result.
const FEW_BUFFERS: usize = 64;
/// The code of an entry that no row has had yet.
const UNKNOWN: u32 = FREE;

impl Interner {
    pub(crate) fn new(choice: &Choice) -> Interner {
        let choice = Choice { strings: vec![], ..choice.clone() };
        Interner {
            set: WideGroups::new(&[(DataType::Utf8, Bounds::default())], &choice).copying(),
            dictionaries: vec![],
            column: OnceLock::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.set.len()
    }

    pub(crate) fn memory(&self) -> usize {
        let dictionaries: usize = self.dictionaries.iter().map(|(_, map)| map.capacity() * 4).sum();
        self.set.memory() + dictionaries
    }

    /// The number of each row's string plus one; 0 for NULL. Entries are looked up when a row has them for the first time; all other rows
    /// take the known code of their entry.
    pub(crate) fn codes(&mut self, dictionary: &DictionaryArray<UInt32Type>) -> Result<Vec<u32>> {
        let entries = dictionary.values();
        let keys = or_else(dictionary.keys().values(), dictionary.keys().nulls(), entries.len() as u32);
        let mut owned = self.take_map(entries);
        let (keys, map) = (&keys[..], &mut owned[..]);
        let mut codes: Vec<u32> = keys.iter().map(|key| map[*key as usize]).collect();
        let unknown = without_group(&codes);
        if !unknown.is_empty() {
            self.column.take();
            let mut fresh: Vec<u32> = unknown.iter().map(|row| keys[*row as usize]).collect();
            let nulls = entries.logical_nulls();
            let is_valid = |entry: usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(entry));
            fresh.retain(|entry| std::mem::replace(&mut map[*entry as usize], 0) == UNKNOWN && is_valid(*entry as usize));
            let (fresh, mut numbers) = (UInt32Array::from(fresh), vec![]);
            self.set.assign(&[gather(entries, &fresh)?], fresh.len(), &mut numbers)?;
            fresh.values().iter().zip(numbers).for_each(|(entry, number)| map[*entry as usize] = number + 1);
            unknown.iter().for_each(|row| codes[*row as usize] = map[keys[*row as usize] as usize]);
        }
        self.dictionaries.push((Arc::downgrade(entries), owned));
        Ok(codes)
    }

    fn take_map(&mut self, entries: &ArrayRef) -> Vec<u32> {
        if let Some(at) = self.dictionaries.iter().position(|(known, _)| std::ptr::addr_eq(known.as_ptr(), Arc::as_ptr(entries)))
        {
            return self.dictionaries.remove(at).1;
        }
        if self.dictionaries.len() >= REMEMBERED {
            self.dictionaries.remove(0);
        }
        std::iter::repeat_n(UNKNOWN, entries.len()).chain([0]).collect()
    }

    /// All strings, by number.
    pub(crate) fn strings(&self) -> Result<ArrayRef> {
        if let Some(column) = self.column.get() {
            return Ok(column.clone());
        }
        let mut strings = self.set.keys(0..1)?.remove(0);
        if strings.as_string_view().data_buffers().len() > FEW_BUFFERS {
            strings = Arc::new(strings.as_string_view().gc());
        }
        Ok(self.column.get_or_init(|| strings).clone())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;
    use crate::CancelToken;

    #[test]
    fn strings_do_not_keep_their_dictionaries_alive() {
        let text = |n: u32| if n.is_multiple_of(3) { n.to_string() } else { format!("a string too long for a view {n}") };
        for hash_zero in [false, true] {
            let choice = Choice {
                settings: crate::Settings { hash_zero, ..Default::default() },
                ..Choice::new(20, &CancelToken::default())
            };
            let (mut interner, mut buffers) = (Interner::new(&choice), Vec::new());
            for first in (0..240u32).step_by(3) {
                let entries = StringViewArray::from_iter_values((first..first + 20).map(text));
                buffers.push(entries.data_buffers()[0].clone());
                let rows = DictionaryArray::new(UInt32Array::from_iter_values(0..6), Arc::new(entries));
                assert!(interner.codes(&rows).unwrap().into_iter().eq(first + 1..first + 7));
                let expected = StringViewArray::from_iter_values((0..first + 6).map(text));
                assert_eq!(interner.strings().unwrap().as_string_view(), &expected);
            }
            assert!(buffers.iter().all(|buffer| buffer.strong_count() == 1));
        }
    }
}
