//! Resolutions that are published and replicated, but may not be on disk yet.
//!
//! The next record that all copies sync makes them durable. A power failure before that leaves their transactions in doubt again, so
//! the deciders must keep the decisions until then. A new master has none: it syncs its log, and so does each replica that it connects to.

use crate::log::Change;

/// The transaction that a record resolves, if the record needs no sync.
pub(super) fn lazily_resolved(record: &[Change]) -> Option<u64> {
    if let [Change::Resolve { transaction, lazy: true, .. }] = record { Some(*transaction) } else { None }
}

/// The lazy resolutions in a master's log after the last record that is on the disks of all required copies.
#[derive(Default)]
pub(super) struct LazyResolutions {
    /// LSN and transaction, in log order.
    records: Vec<(u64, u64)>,
}

impl LazyResolutions {
    pub fn push(&mut self, lsn: u64, transaction: u64) {
        self.records.push((lsn, transaction));
    }

    /// Notes that all required copies have synced a record.
    pub fn synced(&mut self, lsn: u64) {
        self.records.retain(|(lazy, _)| *lazy > lsn);
    }

    pub fn contains(&self, transaction: u64) -> bool {
        self.records.iter().any(|(_, lazy)| *lazy == transaction)
    }

    pub fn first_lsn(&self) -> Option<u64> {
        self.records.first().map(|(lsn, _)| *lsn)
    }
}
