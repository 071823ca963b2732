//! What a data directory refuses while it is being split.

use std::sync::atomic::{AtomicU8, Ordering};

use crate::catalog::Catalog;
use crate::log::Change;
use crate::{Error, Result};

/// Each level also refuses what the ones before it do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// Refuses nothing.
    Open,
    /// Refuses to prepare transactions.
    Draining,
    /// Refuses commits.
    Sealed,
    /// Refuses new snapshots and the records of a master.
    Closed,
}

/// A [`Fence`] that changes under the commit lock, and that readers check without it.
#[derive(Default)]
pub(super) struct AtomicFence(AtomicU8);

impl AtomicFence {
    pub(super) fn set(&self, fence: Fence) {
        self.0.store(fence as u8, Ordering::SeqCst);
    }

    /// Fails from this level on.
    pub(super) fn check(&self, level: Fence) -> Result<()> {
        if self.0.load(Ordering::SeqCst) < level as u8 {
            return Ok(());
        }
        Err(Error::NotMaster("the partition is being split".into()))
    }

    /// Fails if the changes prepare a new transaction while the directory drains.
    pub(super) fn check_prepares(&self, catalog: &Catalog, changes: &[Change]) -> Result<()> {
        let is_new = |change: &Change| matches!(change, Change::Prepare { transaction, .. } if !catalog.prepared.contains_key(transaction));
        if changes.iter().any(is_new) { self.check(Fence::Draining) } else { Ok(()) }
    }
}
