//! Transactions on a cluster.
//!
//! Snapshot isolation: a transaction reads the snapshot of one timestamp on all leaves, that of its first query. Its commit has one
//! timestamp too, which comes with the decision; queries with a later snapshot wait until a partition that prepared has the decision
//! ([`stoa_columnstore::Clock`]).
//!
//! Its commit is in [`two_phase_commit`].
//!
//! Loads ([`super::load`]) and TRUNCATE are such transactions too.

mod displaced_keys;
mod global_keys;
mod ingest;
mod leaf_writes;
mod lock_waits;
mod locks;
mod other_databases;
mod participants;
mod places;
mod reads;
mod small;
mod snapshot;
mod staging;
mod two_phase_commit;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::{RowSet, TableDef};
use stoa_engine::internal::{SmallOutcome, SmallRun, WaitGraph};
use stoa_engine::{Error, FileTables, LeafBatch, Result, Transaction, WriteSession, is_temporary};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::write::WriteCounts;
use stoa_exec::{Answer, CancelToken, FoundResult, Profile, Progress, ResultSink};
use stoa_plan::Query;
use stoa_plan::names::TableName;
use stoa_plan::write::DistributedWrite;
use stoa_rpc::internal::{Mark, ResultLocks, Step};
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{Load, LockRequest, NumberedRows};
use stoa_rpc::{Failure, FailureKind};

use super::elsewhere::one_database;
use super::fragments::at;
use super::{ClientTransactions, Database, Shared, key_tables};
use crate::admin::departures::Ticket;
use locks::ReadSet;
pub(super) use participants::Participants;
use participants::{Calls, Purpose, on_each};
use snapshot::Snapshot;

/// Rows that one call carries.
const ROWS_AT_ONCE: usize = 1 << 13;

/// A partition of a leaf, or its copy of the REFERENCE tables.
pub(super) type Place = (String, u32);

/// A transaction.
pub(super) struct ClusterTransaction {
    shared: Shared,
    participants: Participants,
    /// The database whose tables have plain names in its statements.
    home: Arc<Database>,
    client_transactions: Arc<ClientTransactions>,
    /// What was changed.
    touched: BTreeSet<Place>,
    /// The number of inserted rows.
    inserted: u64,
    volume: staging::WriteVolume,
    /// Inserted less deleted rows by table, for statistics. Undone statements stay counted.
    growth: BTreeMap<String, i64>,
    keyed_writes: displaced_keys::KeyedWrites,
    /// See [`Transaction::keep_key_entries`].
    keeps_entries: bool,
    /// The copies of the REFERENCE tables, once it changes them.
    copies: OnceLock<Vec<Place>>,
    /// Tables of the statement's own.
    files: FileTables,
    /// By database, the tables to validate at the commit; `None` unless it is SERIALIZABLE.
    reads: Option<Mutex<BTreeMap<String, ReadSet>>>,
    may_hold_locks: bool,
    has_table_locks: bool,
    is_autocommit: bool,
    /// It can write only to the database of its participants.
    has_selected_database: bool,
    /// That of a commit which the last write has carried.
    outcome: Option<Result<()>>,
    /// It has locked rows that it may not write, so the prepare would not notice the loss of those locks.
    has_locking_reads: bool,
    /// Its snapshot is to outlast splits and master moves.
    retains_snapshot: AtomicBool,
    /// By SQL name, the other databases in which it does.
    readers: BTreeMap<String, Participants>,
    /// The version of the catalog whose definitions it has followed, and whether any has changed.
    followed: (u64, bool),
    _ticket: Option<Ticket>,
}

impl ClusterTransaction {
    pub fn new(database: Arc<Database>, shared: &Shared, client_transactions: &Arc<ClientTransactions>) -> ClusterTransaction {
        ClusterTransaction::begin(database, shared, client_transactions, false)
    }

    /// One that reads nothing: it loads rows, or empties tables.
    pub fn blind(database: Arc<Database>, shared: &Shared, client_transactions: &Arc<ClientTransactions>) -> ClusterTransaction {
        ClusterTransaction::begin(database, shared, client_transactions, true)
    }

    fn begin(
        database: Arc<Database>,
        shared: &Shared,
        client_transactions: &Arc<ClientTransactions>,
        blind: bool,
    ) -> ClusterTransaction {
        let (home, participants) = (database.clone(), Participants::new(database, shared, client_transactions, blind));
        let (shared, client_transactions) = (shared.clone(), client_transactions.clone());
        ClusterTransaction {
            shared,
            participants,
            home,
            client_transactions,
            touched: BTreeSet::new(),
            inserted: 0,
            volume: staging::WriteVolume::default(),
            growth: BTreeMap::new(),
            keyed_writes: displaced_keys::KeyedWrites::default(),
            keeps_entries: false,
            copies: OnceLock::new(),
            files: FileTables::default(),
            reads: None,
            may_hold_locks: false,
            has_table_locks: false,
            is_autocommit: false,
            has_selected_database: false,
            outcome: None,
            has_locking_reads: false,
            retains_snapshot: AtomicBool::new(false),
            readers: BTreeMap::new(),
            followed: (0, false),
            _ticket: None,
        }
    }

    /// The same, and a stopping leaf waits for it.
    pub fn holding(self, ticket: Option<Ticket>) -> ClusterTransaction {
        ClusterTransaction { _ticket: ticket, ..self }
    }

    /// The same for statements of a session on another database.
    pub fn seen_from(self, home: Arc<Database>) -> ClusterTransaction {
        ClusterTransaction { home, ..self }
    }

    /// The same for a single statement that changes a table and is retried after a conflict.
    pub fn autocommit(mut self, table: &str) -> ClusterTransaction {
        (self.is_autocommit, self.has_selected_database) = (true, true);
        let is_retry = self.client_transactions.pin_next.swap(false, Ordering::Relaxed);
        // All copies of a REFERENCE table must be changed from the same state.
        if !is_retry && self.def(table).is_ok_and(|def| !def.reference) {
            *self.participants.snapshot.get_mut() = Snapshot::Latest(None);
        }
        self
    }

    /// Takes many rows into a place, which are of the transaction once the load is prepared.
    pub fn load(&self, def: &TableDef, (address, ordinal): &Place) -> std::result::Result<Box<dyn Load>, Failure> {
        self.participants.leaf(address)?.load(&def.name, *ordinal).map_err(|e| at(address, e))
    }

    /// Places were changed.
    pub fn touch(&mut self, places: impl IntoIterator<Item = Place>) {
        self.touched.extend(places);
    }

    /// Removes all rows of a table.
    pub fn truncate(&mut self, def: &TableDef) -> Result<()> {
        let (homes, mut calls) = (self.homes(def)?, Calls::new());
        let keys = key_tables::of(self.database(), def)?;
        for (address, ordinal) in homes.clone() {
            let tables = keys.iter().map(|(_, table)| &table.name).chain([&def.name]);
            calls.entry(address).or_default().extend(tables.map(|table| Step::Truncate { table: table.clone(), ordinal }));
        }
        self.participants.run(&calls, Purpose::Statement)?;
        self.touch(homes);
        Ok(())
    }

    pub fn database(&self) -> &Database {
        &self.participants.database
    }

    fn def(&self, table: &str) -> Result<Arc<TableDef>> {
        let own = match TableName::decode(table) {
            TableName { database: None, .. } if self.home.name == self.database().name => table,
            TableName { database: Some(database), table: own } if database == self.database().sql_name => own,
            _ => return Err(one_database(table, &self.database().sql_name)),
        };
        let find = |database: &Database| database.tables.get(&own.to_lowercase()).cloned();
        // The session may have created a temporary table since the transaction began.
        let newest = || is_temporary(own).then(|| self.shared.admin.database(&self.database().name))?.ok();
        let def = find(self.database()).or_else(|| find(&*newest()?));
        Ok(def.ok_or_else(|| stoa_columnstore::Error::NoSuchTable(table.to_owned()))?)
    }

    fn note_write(&mut self, def: &TableDef, added: u64, removed: u64) {
        // Earlier writes have locked their keys before the read view.
        if self.participants.read_view.is_some() {
            self.keyed_writes.note_write(def);
        }
        let rows = self.growth.entry(def.name.clone()).or_default();
        *rows = rows.saturating_add_unsigned(added).saturating_sub_unsigned(removed);
    }

    fn usable(&self) -> Result<()> {
        self.participants.broken.get().cloned().map_or(Ok(()), |failure| Err(Error::Node(failure)))
    }
}

/// The rows at some ascending positions, counted from `first`.
fn numbered(to: &Participants, batch: &RecordBatch, rows: &[u32], first: usize) -> std::result::Result<NumberedRows, Failure> {
    let broken = |e: arrow::error::ArrowError| Failure::new(FailureKind::Fatal, e.to_string());
    let part = if rows.len() == batch.num_rows() {
        batch.clone()
    } else {
        take_record_batch(batch, &UInt32Array::from(rows.to_vec())).map_err(broken)?
    };
    let chunk = if to.has_direct_calls() { stoa_rpc::internal::table_rows(&part) } else { one_chunk(&part) }?;
    Ok(NumberedRows { chunk, numbers: rows.iter().map(|row| row + first as u32).collect() })
}

impl Transaction for ClusterTransaction {
    fn use_database(&mut self, name: &str) -> Result<()> {
        // It has no partitions, so no unqualified name reaches the leaves.
        if name == "information_schema" {
            return Ok(());
        }
        let own = &self.participants;
        self.home = if own.database.sql_name == name { own.database.clone() } else { self.shared.admin.resolve_current(name)? };
        self.follow_current_database();
        self.retain_current_database()
    }

    fn will_write(&mut self, table: &str) -> Result<()> {
        self.select_database(TableName::decode(table).database)
    }

    fn see_files(&mut self, files: &FileTables) {
        self.files = files.clone();
    }

    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.stream_prepared(&PreparedQuery::borrowed(query), &[], cancel, progress, sink)
    }

    fn stream_prepared(
        &self,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        if query.is_write_source(sink)
            && query.seems_small()
            && small::has_valid_addresses(query)
            && let Some((schema, batches)) = small::query(self, (query, values), None)?
        {
            cancel.check()?;
            (sink.take)(&schema, batches)?;
            return Ok(Profile::default());
        }
        let query = &*query.with_values(values);
        self.usable()?;
        self.note_reads(query)?;
        self.shared.stream((self.home.clone(), Some(self.participants_for(query))), (query, &self.files), cancel, progress, sink)
    }

    fn attempt<'q>(&self, query: &'q PreparedQuery<'_>, values: &ParameterValues, may_wait: bool) -> Option<Answer<'q>> {
        may_wait.then_some(())?;
        // A statement that goes on in fragments takes a new snapshot.
        self.participants.begin_restartable();
        small::query(self, (query, values), None).ok()?.map(Answer::Batches)
    }

    fn lock_small(
        &mut self,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
        table: &str,
        limit: u64,
    ) -> Result<Option<FoundResult>> {
        let def = self.def(table)?;
        if !self.participants.has_direct_calls() || (def.reference && !small::has_valid_addresses(query)) {
            return Ok(None);
        }
        (self.may_hold_locks, self.has_locking_reads) = (true, true);
        small::query(self, (query, values), Some(&ResultLocks { table: def.name.clone(), limit }))
    }

    fn write_small(&mut self, run: &SmallRun<'_>) -> Result<Option<SmallOutcome>> {
        small::write(self, run)
    }

    fn look(&self) -> Result<()> {
        self.participants.keep_snapshot(&self.shared.transactions.standbys).map_err(Error::from)
    }

    fn retain_snapshot(&self) -> Result<()> {
        self.look()?;
        let Some(standby) = self.participants.standby.get() else { return Ok(()) };
        self.retains_snapshot.store(true, Ordering::Relaxed);
        Arc::clone(standby).open_all(&self.participants.pool).map_err(Error::from)
    }

    fn follow_definitions(&mut self) -> bool {
        self.follow_catalog();
        self.followed.1
    }

    fn address_epoch(&self) -> u64 {
        self.placement_hash()
    }

    fn table(&self, name: &str) -> Option<Arc<TableDef>> {
        self.def(name).ok()
    }

    fn insert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64> {
        self.insert_numbered(table, batch, &[])
    }

    fn insert_numbered(&mut self, table: &str, batch: &RecordBatch, numbers: &[u32]) -> Result<u64> {
        self.add(table, (batch, numbers), false, None)
    }

    fn insert_last(&mut self, table: &str, batch: &RecordBatch, numbers: &[u32], cancel: &CancelToken) -> Result<u64> {
        self.add(table, (batch, numbers), false, Some(cancel))
    }

    fn reinsert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64> {
        self.add(table, (batch, &[]), true, None)
    }

    fn keep_key_entries(&mut self, keeps: bool) {
        self.keeps_entries = keeps;
    }

    fn duplicates(&self, table: &str, batch: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.find_duplicates(table, batch)
    }

    fn read(&self, table: &str, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.read_rows(&*self.def(table)?, addresses)
    }

    fn delete(&mut self, table: &str, addresses: &[u64]) -> Result<u64> {
        self.remove(table, &addresses.iter().copied().collect())
    }

    fn delete_set(&mut self, table: &str, rows: &RowSet) -> Result<u64> {
        self.remove(table, rows)
    }

    fn write_on_leaves(
        &mut self,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<Option<WriteCounts>> {
        self.run_write(&*self.def(&write.table)?, write, session, cancel, progress)
    }

    fn master_leaves(&self) -> usize {
        self.database().placement().map_or(0, |leaves| leaves.len())
    }

    fn ingest_on_leaves(
        &mut self,
        batch: LeafBatch<'_>,
        session: &mut dyn WriteSession,
        cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        self.run_ingest(batch, session, cancel)
    }

    fn lock_writes(&mut self) -> Result<()> {
        self.require_locks("row locking")?;
        self.participants.locks_writes = true;
        Ok(())
    }

    fn lock_rows(&mut self, table: &str, addresses: &[u64], skip_locked: bool) -> Result<Vec<u64>> {
        self.require_locks("FOR UPDATE")?;
        (self.may_hold_locks, self.has_locking_reads) = (true, true);
        let skipped = self.lock_addresses(&*self.def(table)?, addresses, skip_locked)?;
        Ok(addresses.iter().copied().filter(|address| !skipped.contains(address)).collect())
    }

    fn lock_owner(&self) -> u64 {
        self.participants.number
    }

    fn wait_graph(&self) -> WaitGraph {
        let (admin, pool, database) = (self.shared.admin.clone(), self.shared.leaves.clone(), self.participants.database.clone());
        Box::new(move || super::deadlocks::wait_for_graph(&admin, &pool, &database))
    }

    fn lock_table(&mut self, table: &str, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        self.require_locks("table locking")?;
        self.will_write(table)?;
        (self.may_hold_locks, self.has_table_locks) = (true, true);
        self.request_table_lock(&*self.def(table)?)?;
        self.wait_for_lock(timeout, cancel)
    }

    fn wait_for_lock(&mut self, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        self.require_locks("row locking")?;
        self.acquire_locks(timeout, cancel)
    }

    fn release_unused_locks(&mut self) {
        let own = &self.participants;
        if self.may_hold_locks
            && let Err(failure) = own.run(&on_each(own.all(), &[Step::Lock(LockRequest::ReleaseUnused)]), Purpose::Control)
        {
            own.broken.get_or_init(|| failure);
        }
        self.has_table_locks = false;
    }

    fn refresh(&mut self) -> Result<()> {
        self.require_locks("READ COMMITTED")?;
        self.refresh_snapshot()
    }

    fn validate_reads(&mut self) -> Result<()> {
        self.require_locks("SERIALIZABLE")?;
        self.reads.get_or_insert_default();
        self.participants.records_reads = self.participants.level >= FeatureLevel::V2;
        Ok(())
    }

    fn check_read_view(&self) -> Result<()> {
        self.require(FeatureLevel::V2, "innodb_snapshot_isolation = OFF")
    }

    fn rewind(&mut self) -> Result<()> {
        self.check_read_view()?;
        self.participants.rewind()?;
        displaced_keys::hide(self)
    }

    fn tables_read(&self) -> Vec<String> {
        let tables = self.reads.as_ref().and_then(|reads| Some(reads.lock().get(&self.database().name)?.tables.clone()));
        tables.iter().flatten().map(|table| stoa_plan::names::qualified(&self.database().sql_name, table)).collect()
    }

    fn savepoint(&mut self) {
        if let Some(standby) = self.participants.standby.get() {
            standby.note_write();
        }
        self.may_hold_locks |= self.participants.locks_writes;
        self.participants.begin_restartable();
        self.participants.begin_statement();
    }

    fn undo(&mut self) {
        self.keyed_writes.note_undo();
        self.participants.mark(Mark::Undo);
    }

    fn set_savepoint(&mut self, number: u32) {
        self.participants.mark(Mark::SetSavepoint(number));
    }

    fn undo_to(&mut self, number: u32) {
        self.keyed_writes.note_undo();
        self.participants.mark(Mark::UndoTo(number));
    }

    fn rollback(self: Box<Self>) {
        self.release_locks(0);
    }

    fn commit(mut self: Box<Self>, cancel: &CancelToken) -> Result<()> {
        let committed = self.commit_in_two_phases(cancel);
        self.release_locks(self.participants.clock.tick());
        for (table, rows) in self.growth.iter().filter(|_| committed.is_ok()) {
            self.shared.summaries.note_growth(&self.database().name, table, *rows);
        }
        committed.map_err(|error| self.shared.or_recopied(error, self.database(), self.growth.keys()))
    }
}
