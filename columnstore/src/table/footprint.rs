//! The part of a table that a transaction has read or written, for read validation: some unique keys, or all of it.
//!
//! A table that a SERIALIZABLE transaction hands to a query carries the transaction's footprint, so the reads of any operator reach it.
//! Keys are compared by their hashes. A collision only causes a needless conflict.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use parking_lot::Mutex;
use roaring::RoaringTreemap;

use super::Table;
use super::by_address::visit_rows;
use crate::Reads;
use crate::definition::TableDef;
use crate::index::key_index::has_key;
use crate::values::sharding::shard_hashes;

/// With more keys, a footprint is the whole table.
const MAX_KEYS: usize = 4096;

/// The ordinal of a unique key, and the hash of its value.
pub(crate) type KeyHash = (u32, u64);

/// The unique keys without NULLs of some rows, each with the position of its row. `column` returns a column by its ordinal.
pub(crate) fn key_hashes(def: &TableDef, column: impl Fn(u32) -> ArrayRef) -> Vec<(usize, KeyHash)> {
    let mut all = Vec::new();
    for (number, key) in (0..).zip(&def.unique_keys) {
        let values = def.comparison_keys(&key.columns, key.columns.iter().copied().map(&column).collect());
        let hashes = shard_hashes(&values).into_iter().enumerate().filter(|(row, _)| has_key(&values, *row));
        all.extend(hashes.map(|(row, hash)| (row, (number, hash))));
    }
    all
}

/// See the module. A write of rows without keys has an empty set.
#[derive(Clone, Debug)]
pub(crate) enum Footprint {
    Keys(BTreeSet<KeyHash>),
    Table,
}

impl Default for Footprint {
    fn default() -> Footprint {
        Footprint::Keys(BTreeSet::new())
    }
}

impl Footprint {
    fn add_keys(&mut self, more: impl ExactSizeIterator<Item = KeyHash>) {
        match self {
            Footprint::Keys(keys) if more.len() <= MAX_KEYS => keys.extend(more),
            _ => *self = Footprint::Table,
        }
        if matches!(self, Footprint::Keys(keys) if keys.len() > MAX_KEYS) {
            *self = Footprint::Table;
        }
    }

    pub fn add(&mut self, other: &Footprint) {
        match other {
            Footprint::Keys(keys) => self.add_keys(keys.iter().copied()),
            Footprint::Table => *self = Footprint::Table,
        }
    }

    /// Adds the keys of rows that have all columns of the table.
    pub fn add_rows(&mut self, def: &TableDef, columns: &[ArrayRef]) {
        if columns.len() != def.columns.len() || columns.first().map_or(0, Array::len) > MAX_KEYS {
            *self = Footprint::Table;
        }
        if let Footprint::Keys(_) = self {
            self.add_keys(key_hashes(def, |column| Arc::clone(&columns[column as usize])).into_iter().map(|(_, key)| key));
        }
    }

    /// Adds the keys of committed rows. Rows that cannot be read count as the whole table.
    pub fn add_addresses(&mut self, table: &Arc<Table>, rows: &RoaringTreemap) {
        if rows.len() > MAX_KEYS as u64 || matches!(self, Footprint::Table) {
            *self = Footprint::Table;
            return;
        }
        let columns = BTreeSet::from_iter(table.def.unique_keys.iter().flat_map(|key| key.columns.iter().copied()));
        let (columns, reads) = (Vec::from_iter(columns), Reads::of(table));
        let visited = visit_rows(table, &columns, &Vec::from_iter(rows), &mut |_, values| {
            let keys = key_hashes(&table.def, |column| Arc::clone(&values[columns.partition_point(|read| *read < column)]));
            self.add_keys(keys.into_iter().map(|(_, key)| key));
            Ok(())
        });
        if reads.checked(visited).is_err() {
            *self = Footprint::Table;
        }
    }

    /// Whether a write can change the result of this read.
    pub fn is_affected_by(&self, write: &Footprint) -> bool {
        match (self, write) {
            (Footprint::Keys(read), Footprint::Keys(written)) => !read.is_disjoint(written),
            (Footprint::Keys(read), Footprint::Table) => !read.is_empty(),
            (Footprint::Table, _) => true,
        }
    }
}

impl Table {
    /// The same table, whose scans add to a footprint.
    pub(crate) fn recording(&self, footprint: &Arc<Mutex<Footprint>>) -> Table {
        Table { footprints: vec![Arc::clone(footprint)], ..Table::clone_of(self) }
    }

    /// Makes the scans of a table that was assembled from `parts` count as scans of each.
    #[doc(hidden)]
    #[must_use]
    pub fn recording_for(self, parts: &[Arc<Table>]) -> Table {
        Table { footprints: parts.iter().flat_map(|part| part.footprints.iter().cloned()).collect(), ..self }
    }

    /// Records a scan. `hashes` returns the hashes that the key with these columns can have in a matching row, or `None` for any.
    #[doc(hidden)]
    pub fn note_scan(&self, hashes: &dyn Fn(&[u32]) -> Option<Vec<u64>>) {
        if self.footprints.is_empty() {
            return;
        }
        let keys = (0u32..).zip(&self.def.unique_keys).filter_map(|(number, key)| Some((number, hashes(&key.columns)?)));
        let narrowest = keys.min_by_key(|(_, hashes)| hashes.len());
        for footprint in &self.footprints {
            match &narrowest {
                Some((number, hashes)) => footprint.lock().add_keys(hashes.iter().map(|hash| (*number, *hash))),
                None => *footprint.lock() = Footprint::Table,
            }
        }
    }
}
