//! DISTINCT over keys that all have the same dictionary codes: a column, and functions of it. Only the first row of each code matters.

use arrow::array::{ArrayRef, AsArray, UInt32Array};
use arrow::datatypes::UInt32Type;

use crate::batch::columns::codes;
use crate::expression::same;

/// The flags of larger dictionaries leave the first-level cache, and their codes repeat less.
const MAX_ENTRIES: usize = 1 << 14;

/// The codes that have occurred with the current dictionaries.
#[derive(Debug, Default)]
pub(super) struct SeenCodes {
    dictionaries: Vec<ArrayRef>,
    is_seen: Vec<bool>,
    unseen: usize,
}

impl SeenCodes {
    /// The first row of each new code; `None` if all rows must be looked up.
    pub(super) fn new_rows(&mut self, keys: &[ArrayRef]) -> Option<UInt32Array> {
        let shared = codes(keys.first()?)?;
        let first = keys[0].as_dictionary::<UInt32Type>();
        let entries = first.values().len();
        if entries > MAX_ENTRIES || keys.iter().any(|key| codes(key) != Some(shared)) {
            return None;
        }
        let dictionaries = keys.iter().map(|key| key.as_dictionary::<UInt32Type>().values());
        if self.dictionaries.len() != keys.len() || !dictionaries.clone().zip(&self.dictionaries).all(|(a, b)| same(a, b)) {
            // Dictionaries that change with every batch are not worth a pass.
            *self = SeenCodes { dictionaries: dictionaries.cloned().collect(), is_seen: vec![], unseen: entries };
            return None;
        }
        let mut rows = Vec::<u32>::new();
        if self.unseen > 0 {
            self.is_seen.resize(entries, false);
            for (row, code) in (0..).zip(first.keys().values()) {
                if !self.is_seen[*code as usize] {
                    self.is_seen[*code as usize] = true;
                    rows.push(row);
                }
            }
            self.unseen -= rows.len();
        }
        Some(UInt32Array::from(rows))
    }

    pub(super) fn memory(&self) -> usize {
        self.is_seen.capacity()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{DictionaryArray, StringViewArray};

    use super::*;

    #[test]
    fn a_code_is_new_once_per_dictionary() {
        let [abc, xyz] = [["a", "b", "c"], ["x", "y", "z"]].map(|all| Arc::new(StringViewArray::from(all.to_vec())) as ArrayRef);
        let keys = |codes: &[u32], dictionaries: [&ArrayRef; 2]| {
            let codes = UInt32Array::from(codes.to_vec());
            dictionaries.map(|values| Arc::new(DictionaryArray::new(codes.clone(), values.clone())) as ArrayRef)
        };
        let mut seen = SeenCodes::default();
        let mut rows = |keys: [ArrayRef; 2]| seen.new_rows(&keys).map(|rows| rows.values().to_vec());
        for dictionaries in [[&abc, &abc], [&abc, &xyz]] {
            assert_eq!(rows(keys(&[1], dictionaries)), None);
            assert_eq!(rows(keys(&[1, 1, 0, 1], dictionaries)), Some(vec![0, 2]));
            assert_eq!(rows(keys(&[0, 2, 2], dictionaries)), Some(vec![1]));
            assert_eq!(rows(keys(&[0, 1, 2], dictionaries)), Some(vec![]));
            let ([first, _], [_, second]) = (keys(&[0], dictionaries), keys(&[1], dictionaries));
            assert_eq!(rows([first, second]), None);
        }
    }
}
