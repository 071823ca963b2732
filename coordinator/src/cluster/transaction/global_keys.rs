//! Keeps the key tables of global keys exact: an entry is inserted and deleted in the same statement as its row.
//!
//! Equal keys meet in one partition of the key table, whose unique key, locks and conflict checks therefore hold for the whole cluster.
//! Only updates that keep the global keys and the shard key bypass this module: the engine plans no other write of such a table for the leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{TableDef, partition_of};
use stoa_engine::Result;
use stoa_rpc::internal::{Output, Step};

use super::participants::{Calls, Purpose};
use super::{ClusterTransaction, Place, numbered};
use crate::cluster::key_tables;

/// Marked rows of a table, and the positions of those for each place.
pub(super) struct Routed {
    pub def: Arc<TableDef>,
    pub rows: RecordBatch,
    pub parts: Vec<(Place, Vec<u32>)>,
}

/// The entries of canonical rows, for each global key. They have the positions of their rows.
pub(super) fn entries(transaction: &ClusterTransaction, owner: &TableDef, rows: &RecordBatch) -> Result<Vec<Routed>> {
    let (database, mut all) = (transaction.database(), vec![]);
    for (key, def) in key_tables::of(database, owner)? {
        let (rows, placed) = key.entries(&def, rows.columns(), database.masters.len())?;
        all.push(Routed { def, rows, parts: on_masters(transaction, (0..).zip(placed))? });
    }
    Ok(all)
}

fn on_masters(transaction: &ClusterTransaction, placed: impl Iterator<Item = (u32, Vec<u32>)>) -> Result<Vec<(Place, Vec<u32>)>> {
    placed.filter(|(_, rows)| !rows.is_empty()).map(|(ordinal, rows)| Ok((transaction.master(ordinal)?, rows))).collect()
}

/// Deletes the entries of deleted rows. That needs no common snapshot, since one transaction changes both an entry and its row.
pub(super) fn delete_entries(transaction: &mut ClusterTransaction, owner: &TableDef, deleted: &RecordBatch) -> Result<()> {
    let mut calls = Calls::new();
    for Routed { def, rows, parts } in entries(transaction, owner, deleted)? {
        for (place, positions) in parts {
            let chunk = numbered(&transaction.participants, &rows, &positions, 0)?.chunk;
            calls.entry(place.0.clone()).or_default().push(Step::DeleteRows { table: def.name.clone(), ordinal: place.1, chunk });
            transaction.touch([place]);
        }
    }
    Ok(transaction.participants.run(&calls, Purpose::Statement).map(drop)?)
}

/// Each row for its own partition, and for those in which an existing row has one of its global keys.
pub(super) fn with_conflicting_partitions(transaction: &ClusterTransaction, own: Routed) -> Result<Routed> {
    let keys = entries(transaction, &own.def, &own.rows)?;
    if keys.is_empty() {
        return Ok(own);
    }
    // Entries and rows must be of one snapshot, and an entry can point to any leaf.
    transaction.participants.will_read(transaction.database().serving())?;
    let mut placed: BTreeMap<u32, BTreeSet<u32>> =
        own.parts.iter().map(|((_, ordinal), rows)| (*ordinal, rows.iter().copied().collect())).collect();
    for key in keys {
        let def = key.def.clone();
        let (rows, addresses): (Vec<usize>, Vec<u64>) = transaction.probe(key)?.into_iter().unzip();
        let columns = transaction.read_rows(&def, &addresses)?;
        let hashes = columns.last().and_then(|hashes| hashes.as_primitive_opt::<UInt64Type>()).ok_or_else(Output::unexpected)?;
        for (row, hash) in rows.into_iter().zip(hashes.values()) {
            placed.entry(partition_of(*hash, transaction.database().masters.len()) as u32).or_default().insert(row as u32);
        }
    }
    let placed = placed.into_iter().map(|(ordinal, rows)| (ordinal, Vec::from_iter(rows)));
    Ok(Routed { parts: on_masters(transaction, placed)?, ..own })
}
