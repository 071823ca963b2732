//! The snapshot of a transaction.
//!
//! A transaction reaches its leaves one by one and cannot change its timestamp, so it pins one first ([`ReadTime`]). An autocommit
//! statement that reads at most one leaf saves that round trip: each leaf uses its latest state. If the statement then reads a second leaf, it
//! is retried with a pinned timestamp.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_rpc::{Failure, FailureKind, Result};

use super::Participants;
use crate::cluster::read_time::ReadTime;

pub(super) enum Snapshot {
    /// Will be pinned on first use.
    Unused,
    /// Each leaf uses its latest state. Holds the leaf that was read, if any.
    Latest(Option<String>),
    Pinned(Arc<ReadTime>),
}

impl Participants {
    /// The timestamp at which the transaction begins on a leaf.
    pub(super) fn read_time(&self) -> Result<Arc<ReadTime>> {
        if matches!(*self.snapshot.lock(), Snapshot::Latest(_)) {
            return Ok(Arc::new(ReadTime::optimistic(&self.clock, 1)));
        }
        self.pin()
    }

    /// Must precede every read of these leaves.
    pub fn will_read<'a>(&self, leaves: impl IntoIterator<Item = &'a String>) -> Result<()> {
        if let Snapshot::Latest(read) = &mut *self.snapshot.lock() {
            let mut all: BTreeSet<String> = leaves.into_iter().cloned().chain(read.clone()).collect();
            if all.len() <= 1 {
                *read = all.pop_first();
                return Ok(());
            }
        }
        self.pin().map(drop)
    }

    /// The timestamp for all leaves, including those of other databases.
    pub fn pin(&self) -> Result<Arc<ReadTime>> {
        let mut snapshot = self.snapshot.lock();
        match &*snapshot {
            Snapshot::Pinned(time) => Ok(time.clone()),
            Snapshot::Latest(read) if read.is_some() || !self.open.lock().is_empty() => {
                self.session.pin_next.store(true, Ordering::Relaxed);
                Err(Failure::new(FailureKind::Conflict, "the statement needs a snapshot of several leaves: try again"))
            }
            _ => {
                let leaves = self.database.leaves.iter().chain(self.database.serving());
                let time = Arc::new(ReadTime::pinned(&self.clock, &self.pool, leaves));
                *snapshot = Snapshot::Pinned(time.clone());
                Ok(time)
            }
        }
    }
}
