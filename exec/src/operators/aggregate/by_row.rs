//! Groups of rows by the build rows that their strings come from.
//!
//! A join gives out the strings of its build side as numbers of build rows where they are only grouped by. Rows with the same numbers, and
//! the same integers among their keys, are of one group, so that strings are looked at once for each such combination.

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, UInt32Array};
use arrow::datatypes::UInt32Type;
use stoa_plan::DataType;

use super::groups::Choice;
use super::packed::PackedGroups;
use super::wide::split_first_rows;
use crate::batch::columns::codes;
use crate::expression::same;
use crate::{Bounds, Result};

/// The combinations of the dictionaries met last.
#[derive(Debug)]
pub(crate) struct RowGroups {
    /// The strings of each key; `None` for integers.
    strings: Vec<Option<ArrayRef>>,
    /// Positions of the keys whose codes or integers make the combination.
    combined: Vec<usize>,
    combinations: PackedGroups,
    /// The group of each.
    groups: Vec<u32>,
    /// Whether any combination has another number than its group.
    is_renumbered: bool,
    /// Rows that were grouped.
    rows: usize,
}

/// Rows from which on it is known whether combinations repeat.
const KNOWN: usize = 64 * 1024;

fn dictionary(key: &ArrayRef) -> Option<&DictionaryArray<UInt32Type>> {
    key.as_dictionary_opt::<UInt32Type>()
}

/// Whether some strings among the keys come from the same rows.
pub(crate) fn share_rows(keys: &[ArrayRef]) -> bool {
    let mut seen = Vec::with_capacity(keys.len());
    keys.iter().filter_map(codes).any(|codes| {
        let again = seen.contains(&codes);
        seen.push(codes);
        again
    })
}

impl RowGroups {
    /// For keys like these; `None` if they do not fit a combination.
    pub(crate) fn new(keys: &[ArrayRef], types: &[(DataType, Bounds)], choice: &Choice) -> Option<RowGroups> {
        let mut seen = Vec::new();
        let (mut combined, mut packed) = (vec![], vec![]);
        for (at, (key, (ty, known))) in keys.iter().zip(types).enumerate() {
            if *ty != DataType::Utf8 {
                combined.push(at);
                packed.push((*ty, *known));
                continue;
            }
            let codes = codes(key)?;
            if !seen.contains(&codes) {
                seen.push(codes);
                combined.push(at);
                packed.push((DataType::UInt32, Bounds { range: Some((0, dictionary(key)?.values().len() as i128)) }));
            }
        }
        let combinations = PackedGroups::new(&packed, choice)?;
        let strings = keys.iter().map(|key| dictionary(key).map(|key| key.values().clone())).collect();
        Some(RowGroups { strings, combined, combinations, groups: vec![], is_renumbered: false, rows: 0 })
    }

    /// Whether keys come from the same dictionaries, in the same combination.
    pub(crate) fn has(&self, keys: &[ArrayRef]) -> bool {
        let known = |(key, strings): (&ArrayRef, &Option<ArrayRef>)| match (dictionary(key), strings) {
            (Some(key), Some(strings)) => key.keys().null_count() == 0 && same(key.values(), strings),
            (None, None) => true,
            _ => false,
        };
        let sources: Vec<_> = self.combined.iter().filter_map(|at| codes(&keys[*at])).collect();
        keys.len() == self.strings.len()
            && keys.iter().zip(&self.strings).all(known)
            && keys.iter().filter_map(codes).all(|codes| sources.contains(&codes))
    }

    /// The combination of every row, and the first rows of those that are new.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<Option<UInt32Array>> {
        let codes = |at: &usize| match dictionary(&keys[*at]) {
            Some(key) => std::sync::Arc::new(key.keys().clone()) as ArrayRef,
            None => keys[*at].clone(),
        };
        let combined: Vec<ArrayRef> = self.combined.iter().map(codes).collect();
        self.rows += rows;
        if !self.combinations.assign(&combined, rows, ids)? {
            return Ok(None);
        }
        let known = self.groups.len();
        let fresh = if self.combinations.len() > known { split_first_rows(ids, known).0 } else { vec![] };
        Ok(Some(fresh.into()))
    }

    /// Takes the groups of new combinations, and replaces those of rows by their groups.
    pub(crate) fn learn(&mut self, groups: &[u32], ids: &mut [u32]) {
        self.is_renumbered |= (self.groups.len() as u32..).zip(groups).any(|(combination, group)| combination != *group);
        self.groups.extend_from_slice(groups);
        let groups = self.groups.as_slice();
        if self.is_renumbered {
            ids.iter_mut().for_each(|id| *id = groups[*id as usize]);
        }
    }

    /// Whether most rows have a combination of their own.
    pub(crate) fn is_useless(&self) -> bool {
        self.rows > KNOWN && self.groups.len() > self.rows / 2
    }

    pub(crate) fn memory(&self) -> usize {
        self.combinations.memory() + self.groups.capacity() * 4
    }
}
