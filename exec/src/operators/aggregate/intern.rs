//! Strings to small numbers, once per dictionary entry.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryViewBuilder, DictionaryArray};
use arrow::datatypes::UInt32Type;
use stoa_functions::masks::or_else;

use super::bytes::ByteSet;
use crate::expression::same;
use crate::{CancelToken, Result};

/// The distinct strings seen, numbered from 0 in order of appearance.
#[derive(Debug, Default)]
pub(crate) struct Interner {
    set: ByteSet,
    /// Codes of the entries of dictionaries seen, and behind them that of NULL.
    dictionaries: Vec<(ArrayRef, Vec<u32>)>,
}

const REMEMBERED: usize = 8;
/// The code of an entry that no row has had yet.
const UNKNOWN: u32 = u32::MAX;

impl Interner {
    pub(crate) fn len(&self) -> usize {
        self.set.len()
    }

    pub(crate) fn memory(&self) -> usize {
        let dictionaries: usize = self.dictionaries.iter().map(|(_, map)| map.capacity() * 4).sum();
        self.set.memory() + dictionaries
    }

    /// The number of each row's string plus one; 0 for NULL. Entries are looked up when a row has them for the first time; all other rows
    /// take the known code of their entry.
    pub(crate) fn codes(&mut self, dictionary: &DictionaryArray<UInt32Type>, hash_zero: bool, out: &mut Vec<u32>) -> Result<()> {
        out.clear();
        let entries = dictionary.values();
        let keys = dictionary.keys();
        let mut map = self.take_map(entries);
        out.extend(or_else(keys.values(), keys.nulls(), entries.len() as u32).iter().map(|key| map[*key as usize]));
        if stoa_kernels::elementwise::fold(out, 0, u32::max) == UNKNOWN {
            let strings = crate::batch::canonical(entries, stoa_plan::DataType::Utf8)?;
            let strings = strings.as_string_view();
            for (code, key) in out.iter_mut().zip(keys.values()).filter(|(code, _)| **code == UNKNOWN) {
                let known = &mut map[*key as usize];
                if *known == UNKNOWN {
                    let entry = *key as usize;
                    *known =
                        if strings.is_null(entry) { 0 } else { self.set.number(strings.value(entry).as_bytes(), hash_zero) + 1 };
                }
                *code = *known;
            }
        }
        self.dictionaries.push((entries.clone(), map));
        Ok(())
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
    pub(crate) fn strings(&self, cancel: &CancelToken) -> Result<ArrayRef> {
        let mut builder = BinaryViewBuilder::with_capacity(self.set.len());
        for piece in cancel.pieces(self.set.len()) {
            piece?.for_each(|id| builder.append_value(self.set.get(id as u32)));
        }
        Ok(Arc::new(builder.finish().to_string_view()?))
    }
}
