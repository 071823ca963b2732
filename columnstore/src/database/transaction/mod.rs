//! Transactions with snapshot isolation: they read one state and their own changes, which are published together at the commit.
//!
//! First committer wins: a commit fails if a row that it deletes was deleted since its snapshot, or a unique key that it adds was
//! added (Berenson et al., "A Critique of ANSI SQL Isolation Levels", 1995).

mod carry_over;
mod commit_protocol;
mod displaced_keys;
mod locking;
mod read_validation;
mod read_view;
mod row_lookup;
mod two_phase_commit;
mod updates;
mod write_set;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arrow::array::{Array, ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take;
use parking_lot::Mutex;
use stoa_schema::names::TableName;

use super::Database;
use super::head::Head;
use super::insert::RecordBudget;
use super::locks::Locks;
use super::snapshots::View;
use super::writer::Load;
use crate::definition::TableDef;
use crate::definition::conform::RowNumbers;
use crate::definition::global_keys::shown_name;
use crate::log::Change;
use crate::table::base_row::BaseRows;
use crate::table::keys::SoughtKeys;
use crate::table::row_set::RowSet;
use crate::table::{Table, by_address};
use crate::{Error, Reads, Result};
use carry_over::Definitions;
use commit_protocol::CommitMode;
use locking::LockedWrites;
use read_validation::TableRead;
use read_view::ReadView;
use write_set::{HiddenRows, TableChanges};

pub use two_phase_commit::is_aborted;
pub use updates::Replaced;

/// How long a transaction waits for commits that may come before it: longer than the recovery of one that was left in doubt takes.
const IN_DOUBT_TIMEOUT: Duration = Duration::from_secs(5);

/// A transaction. It rolls back when it is dropped without [`Transaction::commit`].
pub struct Transaction {
    number: u64,
    snapshot: View,
    read_view: Option<ReadView>,
    definitions: Definitions,
    /// Temporary tables that were created after the snapshot, as they were when first used. Only its own session changes them.
    adopted: Mutex<Vec<Arc<Table>>>,
    /// Its changes of tables, by table id. They may still be based on an earlier snapshot.
    changed: Mutex<BTreeMap<u64, Arc<TableChanges>>>,
    /// Bulk loads into other tables.
    pub(super) loads: Vec<Load>,
    /// The savepoints that have a number, in ascending order.
    numbered: Vec<(u32, Savepoint)>,
    locks: Arc<Locks>,
    locked_writes: LockedWrites,
    /// What it has read, by table id, if its commit validates that.
    reads: Option<Mutex<BTreeMap<u64, TableRead>>>,
    /// Dropped last: keeps the directory locked until the files of uncommitted segments are deleted.
    pub(super) database: Arc<Database>,
}

/// The changes of a transaction so far, to roll back to.
#[derive(Clone)]
pub struct Savepoint {
    changed: BTreeMap<u64, Arc<TableChanges>>,
    loads: usize,
    locks: usize,
}

impl Database {
    /// Begins a transaction on the newest published state.
    #[must_use]
    pub fn begin(self: &Arc<Self>) -> Transaction {
        let mut writers = self.writers.lock();
        self.begin_on(&mut writers, View::of(self.catalog()))
    }

    /// Begins a transaction on the state at a timestamp, see [`Database::snapshot_at`].
    ///
    /// # Errors
    /// As [`Database::snapshot_at`].
    pub fn begin_at(self: &Arc<Self>, timestamp: u64, timeout: Duration) -> Result<Transaction> {
        let transaction = self.begin_unsettled(timestamp)?;
        transaction.snapshot.settle(&[] as &[&str], timeout)?;
        Ok(transaction)
    }

    /// As [`Database::begin_at`], but each table waits for its prepared transactions when it is first used. [`Transaction::table`] cannot
    /// wait, so call [`Transaction::settle`] before reading rows from it.
    ///
    /// # Errors
    /// [`Error::SnapshotExpired`].
    pub fn begin_unsettled(self: &Arc<Self>, timestamp: u64) -> Result<Transaction> {
        let mut writers = self.writers.lock();
        Ok(self.begin_on(&mut writers, self.view_at(timestamp)?))
    }

    /// `writers` is locked before the snapshot is taken, which keeps its forwarding addresses.
    fn begin_on(self: &Arc<Self>, writers: &mut BTreeMap<u64, u64>, snapshot: View) -> Transaction {
        let number = self.next_writer.fetch_add(1, Ordering::Relaxed);
        writers.insert(number, snapshot.base.sequence);
        Transaction {
            database: Arc::clone(self),
            locks: Arc::new(Locks::new(self, number, snapshot.base.term)),
            locked_writes: LockedWrites::None,
            reads: None,
            number,
            snapshot,
            adopted: Mutex::default(),
            read_view: None,
            definitions: Definitions::Fixed,
            changed: Mutex::default(),
            loads: vec![],
            numbered: vec![],
        }
    }
}

impl Transaction {
    /// A table as the transaction sees it; its name is compared without regard to case.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        // The next write or the commit reports the conflict.
        let outdated = |_| Some(Arc::clone(&self.changed.lock().get(&self.snapshot.table(name)?.id)?.table));
        self.rebased(name).unwrap_or_else(outdated)
    }

    /// Waits for the commits to a table that may belong to the snapshot.
    ///
    /// # Errors
    /// As [`Database::snapshot_at`].
    pub fn settle(&self, name: &str) -> Result<()> {
        self.snapshot.settle(&[name], IN_DOUBT_TIMEOUT)
    }

    fn adopt(&self, name: &str) -> Option<Arc<Table>> {
        let newest = TableName::decode(name).is_temporary().then(|| self.database.table(name))??;
        let mut adopted = self.adopted.lock();
        if let Some(table) = adopted.iter().find(|table| table.id == newest.id) {
            return Some(Arc::clone(table));
        }
        adopted.push(Arc::clone(&newest));
        Some(newest)
    }

    /// The changes to commit. Those of a temporary table that the session has dropped are discarded.
    fn pending(&self) -> Vec<Arc<TableChanges>> {
        let is_dropped = |name: &str| TableName::decode(name).is_temporary() && self.database.table(name).is_none();
        self.changed.lock().values().filter(|changed| !is_dropped(changed.table.name())).cloned().collect()
    }

    /// A savepoint.
    #[must_use]
    pub fn savepoint(&self) -> Savepoint {
        let changed = self.changed.lock().clone();
        Savepoint { changed, loads: self.loads.len(), locks: self.locks.used() }
    }

    /// Rolls back to a savepoint of this transaction.
    pub fn undo(&mut self, savepoint: Savepoint) {
        *self.changed.get_mut() = savepoint.changed;
        self.loads.truncate(savepoint.loads);
        self.locks.undo(savepoint.locks);
        self.convert_changes();
        self.hide_earlier_changes();
    }

    /// Makes a savepoint with a number, in the place of those that have it or a greater one.
    pub fn set_savepoint(&mut self, number: u32) {
        self.numbered.retain(|(known, _)| *known < number);
        let savepoint = self.savepoint();
        self.numbered.push((number, savepoint));
    }

    /// Rolls back to the savepoint of a number, which stays. Without one, the transaction had not begun here when it was made: nothing stays
    /// of its changes.
    pub fn undo_to(&mut self, number: u32) {
        let found = self.numbered.iter().find(|(known, _)| *known == number);
        let savepoint =
            found.map_or_else(|| Savepoint { changed: BTreeMap::new(), loads: 0, locks: 0 }, |(_, savepoint)| savepoint.clone());
        self.numbered.retain(|(known, _)| *known <= number);
        self.undo(savepoint);
    }

    pub(super) fn existing(&self, name: &str) -> Result<Arc<Table>> {
        self.settle(name)?;
        let table = self.rebased(name)?.ok_or_else(|| Error::NoSuchTable(name.into()))?;
        if self.loads.iter().any(|load| load.table() == table.id) {
            return Err(Error::Invalid(format!("a transaction that bulk loads table '{name}' cannot otherwise access it")));
        }
        Ok(table)
    }

    /// Inserts rows; returns their number. Columns are matched by position and cast to the table's types.
    ///
    /// # Errors
    /// [`Error::Invalid`] naming table, column and row if a value does not fit; [`Error::DuplicateKey`] naming the row and the
    /// key. Nothing is inserted then.
    pub fn insert<'a>(&mut self, name: &str, batch: &RecordBatch, numbers: impl Into<RowNumbers<'a>>) -> Result<u64> {
        let (table, numbers) = (self.existing(name)?, numbers.into());
        let columns = table.canonical_columns(batch, numbers.names())?;
        let found = self.duplicates_of(&table, &columns)?;
        if let Some((row, key)) = found.repeated.or_else(|| found.there.iter().map(|(row, _, key)| (*row, *key)).min()) {
            self.note_probe(&table, &columns);
            return Err(duplicate(&table.def, key, &columns, row, &numbers));
        }
        self.add(&table, columns)?;
        Ok(batch.num_rows() as u64)
    }

    /// Inserts new versions of rows that the transaction has deleted. Their unique keys must be unchanged, and are not checked.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a value does not fit.
    pub fn reinsert<'a>(&mut self, name: &str, batch: &RecordBatch, numbers: impl Into<RowNumbers<'a>>) -> Result<u64> {
        let table = self.existing(name)?;
        self.add(&table, table.canonical_columns(batch, numbers.into().names())?)?;
        Ok(batch.num_rows() as u64)
    }

    /// The rows of a batch whose unique key exists already: pairs of the row and the address of the existing one.
    ///
    /// # Errors
    /// [`Error::DuplicateKey`] if two of the rows have the same key, naming the later one; storage errors.
    pub fn duplicates<'a>(
        &self,
        name: &str,
        batch: &RecordBatch,
        numbers: impl Into<RowNumbers<'a>>,
    ) -> Result<Vec<(usize, u64)>> {
        let (table, numbers) = (self.existing(name)?, numbers.into());
        let columns = match table.def.for_lookup(batch) {
            Cow::Borrowed(_) => table.canonical_columns(batch, numbers.names())?,
            Cow::Owned(loose) => crate::conform(&loose, batch, numbers.names())?.columns().to_vec(),
        };
        self.note_probe(&table, &columns);
        let found = self.duplicates_of(&table, &columns)?;
        match found.repeated {
            Some((row, key)) => Err(duplicate(&table.def, key, &columns, row, &numbers)),
            None => Ok(found.there.into_iter().map(|(row, address, _)| (row, address)).collect()),
        }
    }

    fn duplicates_of(&self, table: &Arc<Table>, columns: &[ArrayRef]) -> Result<Duplicates> {
        let mut found = Duplicates::default();
        if table.def.unique_keys.is_empty() {
            return Ok(found);
        }
        self.lock_keys(table.name(), columns)?;
        for (number, key) in table.def.unique_keys.iter().enumerate().filter(|_| columns[0].len() > 1) {
            let repeated = SoughtKeys::new(&table.def, key, columns).repeated()?;
            found.repeated = found.repeated.or_else(|| repeated.map(|(row, _)| (row, number)));
        }
        let reads = Reads::of(table);
        for (partition, rows) in split(table, columns) {
            let part = taken(columns, rows.as_deref())?;
            for (number, key) in table.def.unique_keys.iter().enumerate() {
                let places = SoughtKeys::new(&table.def, key, &part).find(&table.def, number, &table.partitions[partition])?;
                let ordinal = table.ordinal(partition);
                found.there.extend(places.into_iter().map(|(row, place)| {
                    let row = rows.as_ref().map_or(row, |rows| rows[row] as usize);
                    (row, place.address(ordinal), number)
                }));
            }
        }
        found.there.sort_unstable();
        reads.check()?;
        Ok(found)
    }

    /// Inserts rows of canonical columns, whose keys were checked.
    fn add(&mut self, table: &Arc<Table>, columns: Vec<ArrayRef>) -> Result<()> {
        let part = |(at, rows): &(usize, Option<Vec<u32>>)| Ok((*at, taken(&columns, rows.as_deref())?.into_owned(), vec![]));
        let parts = match &split(table, &columns)[..] {
            [(partition, None)] => vec![(*partition, columns, vec![])],
            parts => parts.iter().map(part).collect::<Result<_>>()?,
        };
        self.add_parts(table, parts)
    }

    /// The same by partition.
    fn add_parts(&mut self, table: &Arc<Table>, parts: Vec<(usize, Vec<ArrayRef>, BaseRows)>) -> Result<()> {
        let base = Arc::clone(&self.change(table).base);
        let hidden = parts.iter().map(|(partition, columns, _)| {
            self.hidden_by_insert(&base, *partition, &|key| Ok(key.iter().map(|at| Arc::clone(&columns[*at as usize])).collect()))
        });
        let hidden = hidden.collect::<Result<Vec<_>>>()?;
        let changes = self.change(table);
        changes.insert(parts)?;
        hidden.into_iter().for_each(|hidden| changes.hide(hidden));
        Ok(())
    }

    /// Deletes rows by the addresses that a query in this transaction returned; returns their number. Repeated addresses count
    /// once.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a row is not there.
    pub fn delete(&mut self, name: &str, addresses: &[u64]) -> Result<u64> {
        self.delete_set(name, &addresses.iter().copied().collect())
    }

    /// As [`Transaction::delete`], with one bitmap operation per segment.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a row is not there.
    pub fn delete_set(&mut self, name: &str, rows: &RowSet) -> Result<u64> {
        let table = self.existing(name)?;
        let (committed, base) = (self.change(&table).delete(rows)?, Arc::clone(&self.change(&table).base));
        self.lock_deleted(name, &committed)?;
        let hidden = self.hidden_by_delete(&base, &committed)?;
        self.change(&table).hide(hidden);
        Ok(rows.len())
    }

    /// Rows by their addresses, in that order: all columns.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a row is not there; storage errors.
    pub fn read(&self, name: &str, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.read_columns(name, addresses, None)
    }

    /// The same for the columns with these ordinals, if there is a list.
    ///
    /// # Errors
    /// As [`Transaction::read`].
    #[doc(hidden)]
    pub fn read_columns(&self, name: &str, addresses: &[u64], ordinals: Option<&[u32]>) -> Result<Vec<ArrayRef>> {
        let table = self.existing(name)?;
        let (all, reads) = (Vec::from_iter(0..table.def.columns.len() as u32), Reads::of_scan(&table));
        let columns = by_address::read(&table, ordinals.unwrap_or(&all), addresses)?;
        reads.check().map(|()| columns)
    }

    fn change(&mut self, table: &Arc<Table>) -> &mut TableChanges {
        let new = || Arc::new(TableChanges::new(table, self.read_view.as_ref().map(|_| HiddenRows::default())));
        Arc::make_mut(self.changed.get_mut().entry(table.id).or_insert_with(new))
    }

    /// Commits: makes the changes durable and publishes them.
    ///
    /// # Errors
    /// [`Error::Conflict`] if another transaction changed the same rows first, and [`Error::NoSuchTable`] if the table was
    /// dropped; [`Error::Io`]. Nothing is changed then.
    pub fn commit(self) -> Result<()> {
        self.commit_as(&CommitMode::Commit).map(drop)
    }

    /// The inserted rows, as changes.
    pub(super) fn inserted(&self) -> Result<Vec<Change>> {
        let (mut inserted, mut budget) = (Vec::new(), RecordBudget::new(self.database.options()));
        let pending = self.pending();
        for changed in &pending {
            inserted.extend(changed.inserts(&self.database, &mut budget)?);
        }
        let rows = pending.iter().flat_map(|changed| &changed.table.partitions).map(|part| part.own.rows()).sum();
        self.database.apply_backpressure(&Vec::from_iter(pending.iter().map(|changed| changed.table.id)), rows)?;
        Ok(inserted)
    }

    /// The transaction's changes, rebased on the newest state.
    pub(super) fn changes(&self, head: &Head, inserted: Vec<Change>) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        for load in &self.loads {
            changes.extend(load.changes(&head.catalog)?);
        }
        for changed in self.pending() {
            let (id, (_, deleted)) = (changed.table.id, changed.validate(&head.catalog, &head.forwards)?);
            if changed.is_large() && !changed.orphans(&head.catalog).is_empty() {
                return Err(Error::Conflict(format!("segments of table '{}' were merged", changed.table.shown_name())));
            }
            if changed.truncated {
                changes.push(Change::TruncateTable(id));
            }
            let deleted = deleted.into_iter().enumerate().filter(|(_, rows)| !rows.is_empty());
            changes.extend(deleted.map(|(partition, rows)| Change::Delete { table: id, partition, rows }));
        }
        for change in inserted {
            changes.push(updates::applicable(&head.catalog, change)?);
        }
        Ok(changes)
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.database.writers.lock().remove(&self.number);
        if self.database.forwards.load(Ordering::Acquire) {
            self.database.prune_forwards(&mut self.database.head.lock());
        }
    }
}

#[derive(Default)]
struct Duplicates {
    /// A row that repeats a key of the same batch, and the ordinal of the key.
    repeated: Option<(usize, usize)>,
    /// Rows whose key exists in the table: the row, the address of the existing one, the ordinal of the key.
    there: Vec<(usize, u64, usize)>,
}

fn duplicate(def: &TableDef, key: usize, columns: &[ArrayRef], row: usize, numbers: &RowNumbers<'_>) -> Error {
    let (unit, number) = (numbers.names().unit, numbers.of(row));
    let key = &def.unique_keys[key];
    SoughtKeys::new(def, key, columns).duplicate(
        row,
        &key.name,
        stoa_error::internal::Place::table(shown_name(def)).row(unit, number),
    )
}

/// The rows for each partition; `None`: all. Without a shard key they go to the smallest partition.
fn split(table: &Table, columns: &[ArrayRef]) -> Vec<(usize, Option<Vec<u32>>)> {
    if table.def.shard_key.is_empty() || table.partitions.len() == 1 {
        return vec![(table.smallest_partition(), None)];
    }
    let rows_of = table.def.rows_by_partition(columns, table.partitions.len());
    let all = columns.first().map_or(0, Array::len);
    if let Some(partition) = rows_of.iter().position(|rows| rows.len() == all) {
        return vec![(partition, None)];
    }
    rows_of.into_iter().enumerate().filter(|(_, rows)| !rows.is_empty()).map(|(p, rows)| (p, Some(rows))).collect()
}

fn taken<'a>(columns: &'a [ArrayRef], rows: Option<&[u32]>) -> Result<Cow<'a, [ArrayRef]>> {
    let Some(rows) = rows else { return Ok(Cow::Borrowed(columns)) };
    let rows = UInt32Array::from(rows.to_vec());
    Ok(columns.iter().map(|c| take(c, &rows, None)).collect::<std::result::Result<_, _>>()?)
}
