//! Moves an open transaction to later definitions of its tables, where they carry over ([`crate::definition::carry_over`]).
//!
//! It keeps its snapshot, changes, savepoints and locks. The rows of both are converted as those of the table were.

use std::sync::Arc;

use super::Transaction;
use super::locking::LockedWrites;
use crate::Error;
use crate::catalog::Catalog;
use crate::definition::carry_over::{carries_over, keeps_locks};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Definitions {
    /// Those of the snapshot: an altered table fails the commit.
    Fixed,
    Followed,
    /// They are followed, and at least one has changed.
    Carried,
}

impl Transaction {
    /// Adopts the newest definitions that carry over. From now on, a refresh and the commit do so too.
    /// Returns whether it has adopted any since it began.
    #[doc(hidden)]
    pub fn follow_definitions(&mut self) -> bool {
        if self.definitions == Definitions::Fixed {
            self.definitions = Definitions::Followed;
        }
        self.follow(&self.database.catalog());
        self.definitions == Definitions::Carried
    }

    /// Returns whether a definition of the snapshot has changed.
    pub(super) fn follow(&mut self, newest: &Catalog) -> bool {
        if self.definitions == Definitions::Fixed {
            return false;
        }
        let in_view = self.read_view.as_mut().is_some_and(|view| view.snapshot.follow(newest));
        let in_snapshot = self.snapshot.follow(newest);
        if in_view || in_snapshot {
            self.definitions = Definitions::Carried;
            self.convert_changes();
        }
        in_snapshot
    }

    /// Whether a commit that failed with this error can be repeated with later definitions, which need not be published yet.
    pub(super) fn follow_after(&mut self, error: &Error) -> bool {
        if !matches!(error, Error::Conflict(_)) {
            return false;
        }
        let newest = Arc::clone(&self.database.head.lock().catalog);
        self.follow(&newest)
    }

    /// Gives the changes the definitions of the snapshot. Those that cannot be converted conflict with it.
    pub(super) fn convert_changes(&mut self) {
        if self.definitions != Definitions::Carried {
            return;
        }
        for changed in self.changed.get_mut().values_mut() {
            let seen = self.snapshot.table_of(changed.base.id).filter(|seen| carries_over(&seen.def, &changed.base.def));
            let Some(def) = seen.as_ref().map(|seen| &seen.def) else { continue };
            let (Ok(base), Ok(table)) = (changed.base.with_definition(def), changed.table.with_definition(def)) else { continue };
            // Others can now lock the same rows, so the commit must look for their locks.
            if self.locked_writes == LockedWrites::All && !keeps_locks(def, &changed.base.def) {
                self.locked_writes = LockedWrites::Later;
            }
            let changed = Arc::make_mut(changed);
            (changed.base, changed.table) = (Arc::new(base), Arc::new(table));
        }
    }
}
