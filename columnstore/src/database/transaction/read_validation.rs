//! Read validation for SERIALIZABLE: a transaction commits only if the tables that it read are unchanged since its snapshot (Kung and
//! Robinson, "On Optimistic Methods for Concurrency Control", 1981).
//!
//! In one data directory the check is part of the commit. A distributed transaction validates everywhere before it prepares, and
//! *claims* the tables that it read and wrote until it ends. Commits to a table that is claimed for reading wait. Two transactions
//! with conflicting claims cannot both validate.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use stoa_error::Cause;

use super::Transaction;
use crate::database::head::Head;
use crate::database::writer::Load;
use crate::log::Change;
use crate::{Error, Result};

impl Transaction {
    /// Makes the commit validate the tables that are passed to [`Transaction::note_read`].
    pub fn validate_reads(&mut self) {
        self.reads.get_or_insert_with(Mutex::default);
    }

    /// Adds a table to the read set, if reads are validated.
    pub fn note_read(&self, name: &str) {
        if let Some(reads) = &self.reads {
            reads.lock().extend(self.snapshot.table(name).map(|table| table.id));
        }
    }

    /// The names of the tables in the read set; `None` if reads are not validated.
    #[must_use]
    pub fn tables_read(&self) -> Option<Vec<String>> {
        let name = |id: &u64| Some(self.snapshot.table_of(*id)?.name().to_owned());
        Some(self.reads.as_ref()?.lock().iter().filter_map(name).collect())
    }

    /// Validates tables, and keeps them unchanged until the locks are released. Ignores tables that are not in this directory.
    ///
    /// # Errors
    /// [`Error::Conflict`], [`Error::NotMaster`].
    pub fn claim_reads(&self, names: &[String]) -> Result<()> {
        names.iter().try_for_each(|name| self.settle(name))?;
        let reads: BTreeSet<u64> = names.iter().filter_map(|name| Some(self.snapshot.table(name)?.id)).collect();
        let writes: BTreeSet<u64> = self.changed.keys().copied().chain(self.loads.iter().map(Load::table)).collect();
        let head = self.database.head.lock();
        self.locks.check_term(&head)?;
        self.check_unmodified(&head, &reads)?;
        let mut all = self.locks.table();
        if all.others(self.number).any(|other| !other.writes.is_disjoint(&reads) || !other.reads.is_disjoint(&writes)) {
            return Err(Error::Conflict("could not serialize access: the same tables were used".into()));
        }
        let owner = all.owner(self.number);
        (owner.reads, owner.writes) = (reads, writes);
        Ok(())
    }

    /// Checks a commit against its own reads, and against the claims of others.
    pub(super) fn check_reads(&self, head: &Head, changes: &[Change]) -> Result<()> {
        if let Some(reads) = self.reads.as_ref().filter(|_| !changes.is_empty()) {
            self.check_unmodified(head, &reads.lock())?;
        }
        let writes = || changes.iter().filter_map(Change::modified_table);
        let claimed =
            self.database.locks.lock().others(self.number).find_map(|other| writes().find(|id| other.reads.contains(id)));
        let Some(id) = claimed else { return Ok(()) };
        // Overlapping readers must not starve this commit.
        self.locks.table().owner(self.number).writes.extend(writes());
        let name = head.catalog.existing(id)?.name();
        Err(Error::Known(Cause::RowChanged, format!("a SERIALIZABLE transaction that read table '{name}' is still committing")))
    }

    fn check_unmodified(&self, head: &Head, tables: &BTreeSet<u64>) -> Result<()> {
        for seen in tables.iter().filter_map(|id| self.snapshot.table_of(*id)) {
            let is_replaced = head.catalog.table(seen.name()).is_none_or(|now| now.id != seen.id);
            if !seen.def.is_temporary() && (is_replaced || head.is_modified_since(&self.snapshot.state_of(seen.id), seen.id)) {
                return Err(Error::Conflict(format!("could not serialize access: table '{}' was changed", seen.name())));
            }
        }
        Ok(())
    }
}
