//! Row locking and snapshot refresh, for READ COMMITTED and FOR UPDATE.
//!
//! A statement locks rows that it found in its snapshot, and then checks that they are still current. If either step fails, the
//! caller undoes the statement, waits ([`Locks::poll`]), refreshes the snapshot and restarts it. The commit still checks for write
//! conflicts, so a lost lock causes an abort and never a lost update.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::ArrayRef;
use roaring::RoaringTreemap;
use stoa_error::Cause;

use super::carry_over::Definitions;
use super::{Transaction, split, taken};
use crate::catalog::Catalog;
use crate::database::forward::{Forward, forwarded};
use crate::database::head::Head;
use crate::database::lock_table::Target;
use crate::database::locks::{Locks, key_locks, row_locks};
use crate::log::{Change, InsertedRows};
use crate::table::Table;
use crate::table::address::RowLocation;
use crate::table::by_address::batches;
use crate::table::keys::SoughtKeys;
use crate::{Error, Reads, Result};

/// The row locks of a transaction in one table, beyond which it takes a table lock. They need about 4 MB.
const MAX_ROW_LOCKS: u64 = 1 << 15;

/// Which writes of a transaction lock their rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LockedWrites {
    None,
    /// All but some at its beginning.
    Later,
    All,
}

/// The newest state, including commits that are not published yet.
struct Newest {
    catalog: Arc<Catalog>,
    table: Arc<Table>,
    forwards: Vec<(u64, Arc<Forward>)>,
}

impl Newest {
    /// The current addresses of rows; `None` if a committed or prepared transaction has deleted one.
    fn follow(&self, partition: usize, rows: &RoaringTreemap) -> Option<RoaringTreemap> {
        let rows = forwarded(&self.forwards, &self.table, partition, rows)?;
        let delete = Change::Delete { table: self.table.id, partition, rows: rows.clone() };
        (self.table.partitions[partition].are_live(&rows) && self.catalog.check_prepared(&[delete]).is_ok()).then_some(rows)
    }
}

impl Transaction {
    /// The locks of the transaction. A clone keeps them after its end.
    #[must_use]
    pub fn locks(&self) -> &Arc<Locks> {
        &self.locks
    }

    /// Makes later writes lock their rows and keys. They fail as [`Transaction::lock_rows`] does, and must then be undone.
    pub fn lock_writes(&mut self) {
        if self.locked_writes == LockedWrites::None {
            self.locked_writes = if self.changed.get_mut().is_empty() { LockedWrites::All } else { LockedWrites::Later };
        }
    }

    /// Requests a table lock, which [`Locks::wait`] reserves. Ignores a table that is not in this directory.
    pub fn request_table_lock(&self, name: &str, blocks_inserts: bool) {
        if let Some(table) = self.snapshot.table(name) {
            self.locks.await_commits(table.id);
            let mut all = self.locks.table();
            all.want(self.number, &[(table.id, Target::Table)]);
            all.owner(self.number).blocks_inserts = blocks_inserts;
        }
    }

    /// Locks rows without waiting. Returns the rows that it skipped.
    ///
    /// # Errors
    /// [`Cause::RowLocked`] unless `skip_locked`; [`Cause::RowChanged`] if a row has changed since the snapshot.
    pub fn lock_rows(&self, name: &str, addresses: &[u64], skip_locked: bool) -> Result<BTreeSet<u64>> {
        let mut skipped = BTreeSet::new();
        self.settle(name)?;
        let Some(table) = &self.lockable(name) else { return Ok(skipped) };
        self.locks.note_definition(table);
        let mut committed: Vec<_> = (0..table.partitions.len()).map(|partition| (partition, RoaringTreemap::new())).collect();
        for address in addresses {
            let (ordinal, place) = RowLocation::of(*address);
            if let Some(partition) = table.partition_of(ordinal).filter(|partition| table.partitions[*partition].is_live(place)) {
                committed[partition].1.insert(*address);
            }
        }
        committed.retain(|(_, rows)| !rows.is_empty());
        if !skip_locked {
            return self.lock_committed(table, &committed).map(|()| skipped);
        }
        for (_, rows) in &mut committed {
            let locked_by_others = self.lock_available(table, rows)?;
            *rows -= &locked_by_others;
            skipped.extend(locked_by_others);
        }
        self.check_current(table, &committed).map(|()| skipped)
    }

    /// A table in the snapshot, unless only this session can change it.
    fn lockable(&self, name: &str) -> Option<Arc<Table>> {
        self.snapshot.table(name).filter(|table| !table.def.is_temporary())
    }

    fn exceeds_limit(&self, table: &Table, more: u64) -> bool {
        self.locks.table().owner(self.number).used_in(table.id) as u64 + more > MAX_ROW_LOCKS
    }

    /// Locks the rows that no other transaction has locked. Returns the others.
    fn lock_available(&self, table: &Arc<Table>, rows: &RoaringTreemap) -> Result<RoaringTreemap> {
        if self.exceeds_limit(table, rows.len()) {
            self.locks.table().try_lock(self.number, (table.id, Target::Table));
        }
        let mut skipped = RoaringTreemap::new();
        for addresses in batches(rows) {
            let (needed, mut all) = (row_locks(table, &addresses)?, self.locks.table());
            skipped.extend(needed.iter().filter(|(_, lock)| all.is_blocked(self.number, *lock)).map(|(row, _)| *row));
            for (_, lock) in needed.iter().filter(|(row, _)| !skipped.contains(*row)) {
                all.try_lock(self.number, *lock);
            }
        }
        Ok(skipped)
    }

    pub(super) fn lock_deleted(&self, name: &str, rows: &[(usize, RoaringTreemap)]) -> Result<()> {
        if self.locked_writes == LockedWrites::None {
            return Ok(());
        }
        self.lockable(name).map_or(Ok(()), |table| self.lock_committed(&table, rows))
    }

    fn lock_committed(&self, table: &Arc<Table>, rows: &[(usize, RoaringTreemap)]) -> Result<()> {
        let escalates = self.exceeds_limit(table, rows.iter().map(|(_, rows)| rows.len()).sum());
        if escalates {
            self.locks.acquire(table, vec![(table.id, Target::Table)])?;
        }
        if !escalates || self.locks.table().is_contended(self.number, table.id) {
            for addresses in rows.iter().flat_map(|(_, rows)| batches(rows)) {
                self.locks.acquire(table, row_locks(table, &addresses)?.into_iter().map(|(_, lock)| lock).collect())?;
            }
        }
        self.check_current(table, rows)
    }

    fn check_current(&self, table: &Table, rows: &[(usize, RoaringTreemap)]) -> Result<()> {
        match self.newest(table)? {
            Some(newest) if rows.iter().any(|(partition, rows)| newest.follow(*partition, rows).is_none()) => {
                Err(self.outdated(table))
            }
            _ => Ok(()),
        }
    }

    /// Locks the unique keys of new rows. Inserts do not escalate, which would serialize large loads. Beyond the limit they only
    /// wait for the locks of others.
    pub(super) fn lock_keys(&self, name: &str, columns: &[ArrayRef]) -> Result<()> {
        if self.locked_writes == LockedWrites::None {
            return Ok(());
        }
        let Some(table) = &self.lockable(name) else { return Ok(()) };
        let mut needed = key_locks(table, |column| Arc::clone(&columns[column as usize]));
        if self.exceeds_limit(table, needed.len() as u64) {
            let all = self.locks.table();
            needed = Vec::from_iter(needed.into_iter().find(|(_, lock)| all.is_blocked(self.number, *lock)));
        }
        self.locks.acquire(table, needed.into_iter().map(|(_, lock)| lock).collect())?;
        let Some(newest) = self.newest(table)? else { return Ok(()) };
        for (partition, rows) in split(table, columns) {
            let rows = taken(columns, rows.as_deref())?;
            let seen = newest.follow(partition, &rows_with_keys(table, partition, &rows)?);
            if seen != Some(rows_with_keys(&newest.table, partition, &rows)?) {
                return Err(self.outdated(table));
            }
            if newest.catalog.prepared_on(table.id).next().is_some() {
                let insert = Change::Insert { table: table.id, partition, rows: InsertedRows::new(rows.into())? };
                newest.catalog.check_prepared(&[insert]).map_err(|_| self.outdated(table))?;
            }
        }
        Ok(())
    }

    /// The newest state, if it may have other rows in a table than the snapshot.
    fn newest(&self, table: &Table) -> Result<Option<Newest>> {
        let head = self.database.head.lock();
        self.locks.check_term(&head)?;
        if !head.writes.is_modified_since(&self.snapshot.state_of(table.id), table.id) {
            return Ok(None);
        }
        let now = head.catalog.table_of(table.id).filter(|now| now.def.is_compatible_with(&table.def));
        let table = Arc::clone(now.ok_or_else(|| Error::Altered(table.shown_name().into()))?);
        Ok(Some(Newest { catalog: Arc::clone(&head.catalog), table, forwards: head.forwards.clone() }))
    }

    fn outdated(&self, table: &Table) -> Error {
        self.locks.await_commits(table.id);
        let name = table.shown_name();
        Error::Known(
            Cause::RowChanged,
            format!("rows of table '{name}' were changed by another transaction: run the transaction again"),
        )
    }

    /// Checks a commit against the locks of others.
    pub(super) fn check_locks(&self, head: &Head, changes: &[Change]) -> Result<()> {
        if !changes.is_empty() {
            self.locks.check_definitions(&head.catalog)?;
        }
        let is_locked = |change: &Change| self.locked_writes == LockedWrites::All && matches!(change, Change::Delete { .. });
        self.database.check_locks(head, self.number, changes.iter().filter(|change| !is_locked(change)))
    }

    /// Moves to the snapshot at a timestamp, or to the newest for 0. Keeps changes, savepoints and locks. Waits up to `timeout` for
    /// each changed table; the others are unsettled ([`crate::Database::begin_unsettled`]).
    ///
    /// # Errors
    /// Those of [`crate::Database::snapshot_at`] and [`Locks::check`]; if a changed table was altered or dropped. The next use of a
    /// table reports a conflict of its rows. After an error the snapshot is unchanged, so another call fails too.
    pub fn refresh(&mut self, timestamp: u64, timeout: Duration) -> Result<()> {
        let mut newer = self.database.view_at(timestamp)?;
        if self.definitions != Definitions::Fixed {
            let newest = self.database.catalog();
            self.follow(&newest);
            newer.follow(&newest);
        }
        if newer.base.term != self.snapshot.base.term {
            self.locks.check()?;
        }
        if let Some(view) = &mut self.read_view {
            view.is_active = false;
        }
        if !newer.is_newer_than(&self.snapshot) {
            return Ok(());
        }
        self.changed.get_mut().values().try_for_each(|changed| newer.settle(&[changed.base.name()], timeout))?;
        if newer.base.definitions != self.snapshot.base.definitions {
            self.locks.check_definitions(&newer.base)?;
            let mut all = self.changed.get_mut().clone();
            all.values_mut().try_for_each(|changed| self.rebase(changed, &newer))?;
            *self.changed.get_mut() = all;
        }
        self.snapshot = newer;
        Ok(())
    }
}

/// The addresses of the rows in a partition that share a unique key with new rows.
fn rows_with_keys(table: &Arc<Table>, partition: usize, rows: &[ArrayRef]) -> Result<RoaringTreemap> {
    let (mut addresses, reads) = (RoaringTreemap::new(), Reads::of(table));
    for (number, key) in table.def.unique_keys.iter().enumerate() {
        let found = SoughtKeys::new(&table.def, key, rows).find(&table.def, number, &table.partitions[partition])?;
        addresses.extend(found.into_iter().map(|(_, place)| place.address(table.ordinal(partition))));
    }
    reads.check()?;
    Ok(addresses)
}
