//! Probes of an index with unique keys. A single integer key goes straight to its build row, without a vector of codes in between.

use std::hint::select_unpredictable;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{Int32Type, Int64Type};
use stoa_functions::masks::fill_nulls;
use stoa_kernels::probe::Key;
use stoa_kernels::{compare, elementwise, filter, mask, prefetch};

use super::index::{Index, Pairs};
use super::keys::{KeyCode, KeyForm};
use super::table::JoinTable;
use crate::Result;
use crate::batch::columns::gather;

/// The build row of a key without a match.
const NO_ROW: u32 = u32::MAX;
/// Matches per build value from which reordering the build side costs less than it saves.
const MATCHES_PER_VALUE: f64 = 2.0;
/// The index of fewer rows stays in the first-level cache.
const LEAST_REORDERED: usize = 2048;

impl JoinTable {
    /// All pairs of a batch and the mask of their probe rows, if the table has one unique integer key.
    pub fn direct_pairs(&self, keys: &[ArrayRef]) -> Option<(Pairs, Vec<u64>)> {
        self.probes_directly.then_some(())?;
        let (KeyForm::Dense(parts), Index::Identity(_) | Index::DenseUnique(_)) = (&self.form, &self.index) else { return None };
        let ([KeyCode { min, null: None, .. }], [column]) = (&parts[..], keys) else { return None };
        let mut rows = match column.as_primitive_opt::<Int32Type>() {
            Some(narrow) => self.rows_of(&narrow.values()[..], *min),
            None => self.rows_of(&column.as_primitive_opt::<Int64Type>()?.values()[..], *min),
        };
        fill_nulls(&mut rows, column.nulls(), NO_ROW);
        Some(pairs(rows))
    }

    fn rows_of<K: Key>(&self, keys: &[K], min: i64) -> Vec<u32> {
        match (&self.ranks, &self.index) {
            (None, index) => rows(index, keys, min),
            (Some(ranks), Index::Identity(_)) => ranks.ranks_of(keys, min),
            (Some(ranks), index) => rows(index, &ranks.ranks_of(keys, min), 0),
        }
    }

    /// Puts the rows in key order if their codes have no gaps, which saves a random access for each of the expected matches.
    pub fn order_by_key(&mut self, matches: f64) -> Result<()> {
        let Index::DenseUnique(slots) = &self.index else { return Ok(()) };
        let slots = &slots[..slots.len() - 1];
        let pays = self.rows >= LEAST_REORDERED && matches >= MATCHES_PER_VALUE * (self.rows * self.columns.len()) as f64;
        let is_cheap = |column: &ArrayRef| !column.data_type().is_nested() && column.as_binary_opt::<i32>().is_none();
        if !pays || self.null_keys || slots.len() != self.rows || !self.columns.iter().all(is_cheap) || slots.contains(&0) {
            return Ok(());
        }
        // The order, and one column at a time, are held twice.
        let held = self.reservation.bytes();
        if self.reservation.resize(held + self.rows * (size_of::<u32>() + size_of::<u128>())).is_err() {
            return Ok(());
        }
        let order = elementwise::map(slots, |row| row - 1).into();
        let freed = std::mem::replace(&mut self.index, Index::Identity(self.rows)).memory();
        for column in &mut self.columns {
            *column = gather(column, &order)?;
        }
        self.reservation.resize(held.saturating_sub(freed))
    }
}

/// The build row of each key, whose code is its distance from `min`.
pub(super) fn rows<K: Key>(index: &Index, keys: &[K], min: i64) -> Vec<u32> {
    match index {
        Index::Identity(rows) => {
            let rows = *rows as u64;
            elementwise::map(keys, move |key| select_unpredictable(key.distance(min) < rows, key.distance(min) as u32, NO_ROW))
        }
        Index::DenseUnique(slots) => look_up(slots, keys, min),
        _ => vec![NO_ROW; keys.len()],
    }
}

fn look_up<K: Key>(slots: &[u32], keys: &[K], min: i64) -> Vec<u32> {
    let Some(last) = slots.len().checked_sub(1) else { return vec![NO_ROW; keys.len()] };
    let position = move |key: K| key.distance(min).min(last as u64) as usize;
    // SAFETY: the position is at most that of the last slot.
    prefetch::look_up(keys, slots, position, move |at| unsafe { slots.get_unchecked(at) }.wrapping_sub(1))
}

/// The pairs of probe rows that each have one build row or none, and the mask of those that have one.
pub(super) fn pairs(rows: Vec<u32>) -> (Pairs, Vec<u64>) {
    let (mut pairs, mut matched) = (Pairs::default(), vec![0; mask::words(rows.len())]);
    compare::range(&rows, 0, NO_ROW - 1, &mut matched);
    if mask::all(&matched, rows.len()) {
        return (Pairs { probe: (0..rows.len() as u32).collect(), build: rows }, matched);
    }
    mask::to_selection(&matched, &mut pairs.probe);
    filter::filter(&rows, &matched, &mut pairs.build);
    (pairs, matched)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefetched_lookups_keep_the_order_of_their_keys() {
        let mut slots = vec![0u32; 2 << 20];
        for row in 0..60u32 {
            slots[row as usize * 30_000] = row + 1;
        }
        for count in [0, 31, 32, 33, 100] {
            let keys: Vec<i64> = (0..count).map(|row: u32| i64::from(row) * 30_000 - 7).collect();
            let expected: Vec<u32> = (0..count).map(|row| if row < 60 { row } else { NO_ROW }).collect();
            assert_eq!(look_up(&slots, &keys, -7), expected);
        }
    }
}
