//! Routes the inserts and deletes of a transaction to its leaves.

use arrow::array::RecordBatch;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_engine::Result;
use stoa_rpc::ipc::one_chunk;

use super::{ClusterTransaction, Place, ROWS_AT_ONCE, numbered};
use crate::cluster::fragments::{at, in_parallel};

/// Addresses that one call carries as a list.
const LIST_ROWS: usize = 1 << 17;
/// Addresses that one call carries as a bitmap, at about two bytes each at most.
const BITMAP_ROWS: u64 = 1 << 22;
/// Bytes up to which the rows of several partitions share a call.
const INSERT_BYTES: usize = 16 << 20;

/// The positions in a batch of the rows for one partition.
type RoutedRows = (Place, Vec<u32>);

impl ClusterTransaction {
    /// Leaves of feature level 0 assume that every TIME is a time of day.
    pub(in crate::cluster) fn check_times(&self, rows: &RecordBatch) -> Result<()> {
        if !rows.columns().iter().any(|column| stoa_engine::has_long_times(column)) {
            return Ok(());
        }
        let required = self.shared.admin.catalog().require(FeatureLevel::V1, "a TIME that is not a time of day");
        required.map_err(|error| stoa_engine::Error::Invalid(error.to_string()))
    }

    /// Errors name rows by `numbers`, or by position if that is empty.
    pub(super) fn add(&mut self, table: &str, batch: &RecordBatch, numbers: &[u32], keeps_keys: bool) -> Result<u64> {
        self.usable()?;
        let def = self.def(table)?;
        // An upsert has locked its new keys in one copy only. In the others, another writer could still prepare them.
        let keeps_keys = keeps_keys && !(def.reference && self.participants.locks_writes);
        let all = def.marked(&stoa_engine::conform(&def, batch, RowNames::default())?)?;
        self.check_times(&all)?;
        for first in (0..all.num_rows()).step_by(ROWS_AT_ONCE) {
            let batch = all.slice(first, ROWS_AT_ONCE.min(all.num_rows() - first));
            let parts: Vec<(Place, Vec<u32>)> = if def.reference {
                self.copies()?.into_iter().map(|copy| (copy, (0..batch.num_rows() as u32).collect())).collect()
            } else {
                self.split(&def, &batch)?
            };
            self.touched.extend(parts.iter().map(|(place, _)| place.clone()));
            in_parallel(&self.by_leaf(&parts), |(address, parts)| {
                let leaf = self.participants.leaf(address)?;
                let send = |message| leaf.insert_all(&def.name, message, keeps_keys).map_err(|e| at(address, e));
                let (mut message, mut bytes) = (Vec::new(), 0);
                for ((_, ordinal), rows) in parts {
                    let mut rows = numbered(&batch, rows, first + 1)?;
                    for number in &mut rows.numbers {
                        *number = numbers.get(*number as usize - 1).copied().unwrap_or(*number);
                    }
                    if bytes + rows.chunk.len() > INSERT_BYTES {
                        send(std::mem::take(&mut message))?;
                        bytes = 0;
                    }
                    bytes += rows.chunk.len();
                    message.push((*ordinal, rows));
                }
                send(message)
            })?;
            self.inserted += batch.num_rows() as u64;
        }
        self.note_growth(&def, all.num_rows() as u64, 0);
        Ok(all.num_rows() as u64)
    }

    /// Groups the partitions that can share a call.
    fn by_leaf<'a>(&self, parts: &'a [RoutedRows]) -> Vec<(&'a String, Vec<&'a RoutedRows>)> {
        let batches = self.shared.admin.catalog().feature_level >= FeatureLevel::V1;
        let mut leaves: Vec<(&String, Vec<&RoutedRows>)> = Vec::new();
        for part @ ((address, _), _) in parts {
            match leaves.iter_mut().find(|(leaf, _)| batches && *leaf == address) {
                Some((_, parts)) => parts.push(part),
                None => leaves.push((address, vec![part])),
            }
        }
        leaves
    }

    pub(super) fn remove(&mut self, table: &str, rows: &RowSet) -> Result<u64> {
        self.usable()?;
        let def = self.def(table)?;
        if rows.is_empty() {
            return Ok(0);
        }
        let placed = |(ordinal, rows)| Ok((if def.reference { self.home() } else { self.master(ordinal) }?, rows));
        let places: Vec<(Place, RowSet)> = rows.by_partition().into_iter().map(placed).collect::<Result<_>>()?;
        if def.reference {
            self.touched.extend(self.copies()?);
            self.delete_copies(&def, &self.home()?, rows)?;
        }
        self.touched.extend(places.iter().map(|(place, _)| place.clone()));
        let bitmaps = self.shared.admin.catalog().feature_level >= FeatureLevel::V1;
        self.in_lock_order(&places, |((address, ordinal), rows)| {
            let leaf = self.participants.leaf(address)?;
            let deleted = if bitmaps {
                rows.pieces(BITMAP_ROWS).try_for_each(|rows| leaf.delete_set(&def.name, *ordinal, rows.to_bytes()))
            } else {
                rows.chunks(LIST_ROWS).try_for_each(|addresses| leaf.delete(&def.name, *ordinal, &addresses))
            };
            deleted.map_err(|e| at(address, e))
        })?;
        self.note_growth(&def, 0, rows.len());
        Ok(rows.len())
    }

    /// Deletes rows of a REFERENCE table: in the copies whose addresses these are not by their values.
    fn delete_copies(&self, def: &TableDef, home: &Place, rows: &RowSet) -> Result<()> {
        let others: Vec<Place> = self.copies()?.into_iter().filter(|copy| copy != home).collect();
        for addresses in rows.chunks(ROWS_AT_ONCE).take_while(|_| !others.is_empty()) {
            if self.participants.locks_writes {
                // The other copies can find the rows only if they are current.
                self.lock_addresses(def, &addresses, false)?;
            }
            let chunk = one_chunk(&def.marked(&self.read_from(def, home, &addresses)?)?)?;
            in_parallel(&others, |(address, ordinal)| {
                let leaf = self.participants.leaf(address)?;
                leaf.delete_rows(&def.name, *ordinal, chunk.clone()).map_err(|e| at(address, e))
            })?;
        }
        Ok(())
    }
}
