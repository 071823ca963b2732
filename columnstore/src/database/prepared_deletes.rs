//! Moving rows that prepared transactions delete.
//!
//! A prepared delete names rows by address. A flush or merge that moves them aborts the transaction and prepares it again with the new
//! addresses, all in the log record of the move. No state in between is visible or recoverable, and replicas of every release can apply it.
//!
//! Bulk changes pin their rows instead, because the abort would make replicas delete their segment files.

use roaring::RoaringTreemap;

use super::forward::Forward;
use crate::MAX_SEGMENT_ROWS;
use crate::catalog::Catalog;
use crate::log::Change;
use crate::table::address::RowLocation;

/// Addresses are translated under the commit lock, so a larger delete counts as a bulk change.
const MAX_FORWARDED_ROWS: u64 = 1 << 16;

/// The rows that a flush or merge moves.
pub(super) struct MovedRows<'a> {
    pub table: u64,
    pub partition: usize,
    pub segments: &'a [u64],
    /// Rows in memory below this number.
    pub through: u64,
}

impl MovedRows<'_> {
    /// Whether a prepared bulk change deletes some of them.
    pub fn are_pinned(&self, catalog: &Catalog) -> bool {
        let is_bulk = |change: &Change| match change {
            Change::Delete { rows, .. } => rows.len() > MAX_FORWARDED_ROWS,
            Change::Insert { .. } | Change::TruncateTable(_) => false,
            _ => true,
        };
        let mut bulk = catalog.prepared.values().filter(|prepared| prepared.changes.iter().any(is_bulk));
        bulk.any(|prepared| prepared.changes.iter().any(|change| self.are_deleted_by(change)))
    }

    /// The changes that must follow the move in its log record; `None` if the rows cannot move now.
    pub fn forward_prepared(&self, catalog: &Catalog, forward: &Forward) -> Option<Vec<Change>> {
        if self.are_pinned(catalog) {
            return None;
        }
        let translate = |address: u64| {
            let (ordinal, place) = RowLocation::of(address);
            Some(forward.find(self.table, self.partition, place).unwrap_or(Some(place))?.address(ordinal))
        };
        let forwarded = |change: &Change| match change {
            Change::Delete { rows, .. } if self.are_deleted_by(change) => {
                let rows = rows.iter().map(translate).collect::<Option<RoaringTreemap>>()?;
                Some(Change::Delete { table: self.table, partition: self.partition, rows })
            }
            other => Some(other.clone()),
        };
        let mut record = Vec::new();
        for (&transaction, prepared) in &catalog.prepared {
            if prepared.changes.iter().any(|change| self.are_deleted_by(change)) {
                let changes = prepared.changes.iter().map(forwarded).collect::<Option<_>>()?;
                record.push(Change::Resolve { transaction, commit: false, lazy: false });
                record.push(Change::Prepare { transaction, decider: prepared.decider, changes });
            }
        }
        Some(record)
    }

    fn are_deleted_by(&self, change: &Change) -> bool {
        let Change::Delete { table, partition, rows } = change else { return false };
        let ordinal = RowLocation::of(rows.min().unwrap_or(0)).0;
        let has_any = |first: RowLocation, count: u64| {
            let first = first.address(ordinal);
            count > 0 && (rows.contains(first) || rows.rank(first + count - 1) > rows.rank(first))
        };
        (*table, *partition) == (self.table, self.partition)
            && (has_any(RowLocation::Memory(0), self.through)
                || self.segments.iter().any(|&id| has_any(RowLocation::Segment { id, row: 0 }, MAX_SEGMENT_ROWS as u64)))
    }
}
