//! Strings to small numbers, once per dictionary entry.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, UInt32Array};
use arrow::datatypes::UInt32Type;
use stoa_functions::masks::or_else;
use stoa_plan::DataType;

use super::groups::Choice;
use super::table::{FREE, without_group};
use super::wide::WideGroups;
use crate::batch::columns::gather;
use crate::expression::same;
use crate::{Bounds, Result};

/// The distinct strings seen, numbered from 0 in order of appearance.
#[derive(Debug)]
pub(crate) struct Interner {
    set: WideGroups,
    /// Codes of the entries of dictionaries seen, and behind them that of NULL.
    dictionaries: Vec<(ArrayRef, Vec<u32>)>,
    /// All strings, so that slices of the groups share one dictionary.
    column: OnceLock<ArrayRef>,
}

const REMEMBERED: usize = 8;
/// The code of an entry that no row has had yet.
const UNKNOWN: u32 = FREE;

impl Interner {
    pub(crate) fn new(choice: &Choice) -> Interner {
        let choice = Choice { strings: vec![], ..choice.clone() };
        Interner {
            set: WideGroups::new(&[(DataType::Utf8, Bounds::default())], &choice),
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
        self.dictionaries.push((entries.clone(), owned));
        Ok(codes)
    }

    fn take_map(&mut self, entries: &ArrayRef) -> Vec<u32> {
        if let Some(at) = self.dictionaries.iter().position(|(known, _)| same(known, entries)) {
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
        let strings = self.set.keys(0..1)?.remove(0);
        // The result must not keep whole dictionaries alive.
        Ok(self.column.get_or_init(|| Arc::new(strings.as_string_view().gc())).clone())
    }
}
