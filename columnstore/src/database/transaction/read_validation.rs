//! Read validation for SERIALIZABLE: a transaction commits only if what it read is unchanged since its snapshot (Kung and
//! Robinson, "On Optimistic Methods for Concurrency Control", 1981). It has read some unique keys of a table, or all of it ([`Footprint`]).
//!
//! In one data directory the check is part of the commit. A distributed transaction validates everywhere before it prepares, and
//! *claims* what it read and wrote until it ends. Commits to what is claimed for reading wait. Two transactions
//! with conflicting claims cannot both validate.

use std::sync::Arc;

use arrow::array::ArrayRef;
use parking_lot::Mutex;
use stoa_error::Cause;

use super::Transaction;
use crate::database::head::Head;
use crate::database::write_history::{Footprints, footprints};
use crate::log::Change;
use crate::table::Table;
use crate::table::footprint::Footprint;
use crate::{Error, Result};

/// The reads of one table.
#[derive(Default)]
pub(super) struct TableRead {
    footprint: Arc<Mutex<Footprint>>,
    /// The version that a query got last, without and with the footprint.
    last: Option<[Arc<Table>; 2]>,
}

/// A table in which a write affects a read.
fn overlap(reads: &Footprints, writes: &Footprints) -> Option<u64> {
    reads.iter().find(|(id, read)| writes.get(id).is_some_and(|write| read.is_affected_by(write))).map(|(id, _)| *id)
}

fn add_all(all: &mut Footprints, more: &Footprints) {
    more.iter().for_each(|(id, footprint)| all.entry(*id).or_default().add(footprint));
}

impl Transaction {
    /// Makes the commit validate the tables that are passed to [`Transaction::note_read`], and the keys that
    /// [`Transaction::duplicates`] and failed inserts probe.
    pub fn validate_reads(&mut self) {
        self.database.head.lock().writes.record_keys();
        self.reads.get_or_insert_with(Mutex::default);
    }

    /// Adds a table to the read set, if reads are validated.
    pub fn note_read(&self, name: &str) {
        if let Some(reads) = &self.reads
            && let Some(table) = self.snapshot.table(name)
        {
            *reads.lock().entry(table.id).or_default().footprint.lock() = Footprint::Table;
        }
    }

    /// Adds the unique keys of rows to the read set.
    pub(super) fn note_probe(&self, table: &Table, columns: &[ArrayRef]) {
        if let Some(reads) = self.reads.as_ref().filter(|_| !table.def.unique_keys.is_empty()) {
            reads.lock().entry(table.id).or_default().footprint.lock().add_rows(&table.def, columns);
        }
    }

    /// The same table, whose scans add to the read set.
    pub(super) fn recording(&self, table: Arc<Table>) -> Arc<Table> {
        let Some(mut reads) = self.reads.as_ref().map(Mutex::lock) else { return table };
        let TableRead { footprint, last } = reads.entry(table.id).or_default();
        last.take_if(|[plain, _]| !Arc::ptr_eq(plain, &table));
        Arc::clone(&last.get_or_insert_with(|| [Arc::clone(&table), Arc::new(table.recording(footprint))])[1])
    }

    fn read_set(&self) -> Footprints {
        let Some(reads) = &self.reads else { return Footprints::new() };
        reads.lock().iter().map(|(id, read)| (*id, read.footprint.lock().clone())).collect()
    }

    /// The names of the tables in the read set; `None` if reads are not validated.
    #[must_use]
    pub fn tables_read(&self) -> Option<Vec<String>> {
        let name = |id: &u64| Some(self.snapshot.table_of(*id)?.name().to_owned());
        Some(self.reads.as_ref()?.lock().keys().filter_map(name).collect())
    }

    /// Validates the read set and these tables, and keeps them unchanged until the locks are released. Ignores tables that are not in
    /// this directory.
    ///
    /// # Errors
    /// [`Error::Conflict`], [`Error::NotMaster`].
    pub fn claim_reads(&self, names: &[String]) -> Result<()> {
        names.iter().chain(&self.tables_read().unwrap_or_default()).try_for_each(|name| self.settle(name))?;
        let mut reads = self.read_set();
        reads.extend(names.iter().filter_map(|name| Some((self.snapshot.table(name)?.id, Footprint::Table))));
        let mut writes = Footprints::from_iter(self.loads.iter().map(|load| (load.table(), Footprint::Table)));
        writes.extend(self.changed.lock().iter().map(|(id, changed)| (*id, changed.footprint())));
        let head = self.database.head.lock();
        self.locks.check_term(&head)?;
        self.check_unmodified(&head, &reads)?;
        let mut all = self.locks.table();
        if all.others(self.number).any(|other| overlap(&reads, &other.writes).or(overlap(&other.reads, &writes)).is_some()) {
            return Err(Error::Conflict("could not serialize access: the same tables were used".into()));
        }
        let owner = all.owner(self.number);
        add_all(&mut owner.reads, &reads);
        add_all(&mut owner.writes, &writes);
        Ok(())
    }

    /// Checks a commit against its own reads, and against the claims of others.
    pub(super) fn check_reads(&self, head: &Head, changes: &[Change]) -> Result<()> {
        if !changes.is_empty() {
            self.check_unmodified(head, &self.read_set())?;
        }
        let tables = || changes.iter().filter_map(Change::modified_table);
        if !self.database.locks.lock().others(self.number).any(|other| tables().any(|id| other.reads.contains_key(&id))) {
            return Ok(());
        }
        let writes = footprints(&head.catalog, changes);
        let claimed = self.database.locks.lock().others(self.number).find_map(|other| overlap(&other.reads, &writes));
        let Some(id) = claimed else { return Ok(()) };
        // Overlapping readers must not starve this commit.
        add_all(&mut self.locks.table().owner(self.number).writes, &writes);
        let name = head.catalog.existing(id)?.shown_name();
        Err(Error::Known(Cause::RowChanged, format!("a SERIALIZABLE transaction that read table '{name}' is still committing")))
    }

    fn check_unmodified(&self, head: &Head, reads: &Footprints) -> Result<()> {
        for (id, read) in reads {
            let Some(seen) = self.snapshot.table_of(*id).filter(|seen| !seen.def.is_temporary()) else { continue };
            let is_changed = head.catalog.table(seen.name()).filter(|now| now.id == seen.id).is_none_or(|now| {
                // DDL can change the numbers and hashes of keys.
                let read = if now.def.is_compatible_with(&seen.def) { read } else { &Footprint::Table };
                head.writes.affects(&self.snapshot.state_of(*id), *id, read)
            });
            if is_changed {
                return Err(Error::Conflict(format!("could not serialize access: table '{}' was changed", seen.shown_name())));
            }
        }
        Ok(())
    }
}
