//! The interface of a store's transactions.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowSet, TableDef};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::write::{IdDemand, IdRange, WriteCounts};
use stoa_exec::{Answer, CancelToken, FoundResult, Profile, Progress, QueryContext, QueryResult, ResultSink, SmallQuery};
use stoa_plan::write::DistributedWrite;
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::{Literal, ParameterId, Query};

use super::small_write::{SmallOutcome, SmallRun};
use crate::{Error, FileTables, Result};

/// The session's part in [`Transaction::write_on_leaves`].
pub trait WriteSession {
    /// Takes a range for each auto-increment column from its sequence, followed by one for each deferred call of `nextval`.
    ///
    /// # Errors
    /// If a sequence is exhausted, or its values do not fit the column.
    fn allocate_ids(&mut self, demands: &[IdDemand]) -> Result<Vec<IdRange>>;

    /// Receives the [`IdRange::insert_id`] of each leaf on which an upsert wrote rows.
    fn note_upserted_ids(&mut self, ids: Vec<i64>);

    /// Receives changed rows, with the columns that RETURNING reads.
    ///
    /// # Errors
    /// Those of its expressions; if the result exceeds the memory limit.
    fn take_returned(&mut self, rows: &RecordBatch) -> Result<()>;

    /// The columns that the updates of the operator may change.
    #[doc(hidden)]
    fn changed_columns(&self) -> ChangedColumns {
        ChangedColumns::default()
    }
}

/// A batch of a pipeline, divided among the leaves.
pub struct LeafBatch<'a> {
    /// The write operator, without inputs.
    pub write: &'a DistributedWrite,
    /// The shares, in the order of their slices.
    pub shares: Vec<LeafShare>,
    /// The shares are uneven, so rows without a shard key must not stay on the leaf that reads them.
    pub spreads: bool,
    /// Takes the encoded outcome of each share in turn, before any row is applied. False abandons the batch.
    pub accept: &'a mut dyn FnMut(&[u8]) -> bool,
}

/// Consecutive slices of a batch that one leaf reads.
pub struct LeafShare {
    /// The position of the leaf among [`Transaction::master_leaves`], in the order of their addresses.
    pub leaf: usize,
    /// The step of the operator that takes the rows. A partition applies its steps in order.
    pub step: u32,
    /// The encoded task, which contains credentials.
    pub task: Vec<u8>,
}

/// Statements that change rows, which others see together or not at all. Dropped before [`Transaction::commit`], nothing has happened.
pub trait Transaction: Send {
    /// Resolves unqualified names in another database from now on.
    ///
    /// # Errors
    /// If the store cannot do that.
    fn use_database(&mut self, name: &str) -> Result<()> {
        Err(crate::Error::Invalid(format!("cannot use database '{name}' in this transaction: COMMIT or ROLLBACK first")))
    }

    /// Precedes a statement of an open transaction that changes a table or locks its rows.
    ///
    /// # Errors
    /// If the table's database is unavailable.
    fn will_write(&mut self, _table: &str) -> Result<()> {
        Ok(())
    }

    /// Has the queries of the next statement find these files as tables.
    fn see_files(&mut self, files: &FileTables);

    /// Runs a query over the state that the transaction sees.
    ///
    /// # Errors
    /// As [`crate::Store::stream`].
    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile>;

    /// Runs a query over that state and collects its rows.
    ///
    /// # Errors
    /// Those of the query.
    fn execute(&self, query: &Query, cancel: &CancelToken) -> Result<QueryResult> {
        QueryResult::collect(|sink| self.stream(query, cancel, &Progress::default(), sink))
    }

    /// As [`crate::Store::attempt`], over the state that the transaction sees.
    #[doc(hidden)]
    fn attempt<'q>(&self, _query: &'q PreparedQuery<'_>, _values: &ParameterValues, _may_wait: bool) -> Option<Answer<'q>> {
        None
    }

    /// As [`Transaction::stream`], for a prepared query and its values.
    #[doc(hidden)]
    fn stream_prepared(
        &self,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        self.stream(&query.with_values(values), cancel, progress, sink)
    }

    /// As [`crate::Store::run_small`], over the state that the transaction sees.
    fn run_small(&self, query: &SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<FoundResult> {
        self.attempt(query.prepared(), &values, true)?.into_batches()
    }

    /// As [`crate::Store::run_at_once`], over that state.
    fn run_at_once<'q>(&self, query: &'q SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<Answer<'q>> {
        self.attempt(query.prepared(), &values, false)
    }

    /// Takes the snapshots that the transaction reads on all nodes, if it has not: one that stays open for long needs them from the beginning.
    ///
    /// # Errors
    /// If a node does not answer.
    fn look(&self) -> Result<()> {
        Ok(())
    }

    /// As [`Transaction::look`], and the snapshot stays readable when partitions move or split.
    ///
    /// # Errors
    /// If a node does not answer.
    fn retain_snapshot(&self) -> Result<()> {
        self.look()
    }

    /// The definition of a table as the transaction sees it.
    fn table(&self, name: &str) -> Option<Arc<TableDef>>;

    /// Within one epoch, an address names the same row in all transactions. A split or a change of masters begins another.
    #[doc(hidden)]
    fn address_epoch(&self) -> u64 {
        0
    }

    /// Adopts the newest definitions of the tables whose changes carry over, between two statements. Returns whether it has adopted
    /// any since it began.
    #[doc(hidden)]
    fn follow_definitions(&mut self) -> bool {
        false
    }

    /// The revision of that definition.
    #[doc(hidden)]
    fn revision(&self, name: &str) -> Option<u64> {
        self.table(name).map(|def| def.revision())
    }

    /// Adds rows; columns are matched by position. How many. Rows that were added before may get new addresses.
    ///
    /// # Errors
    /// If a row does not fit or its unique key is there, naming table, column and row.
    fn insert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64>;

    /// Which rows have a unique key of a row that is there: the row, and the address of that one.
    ///
    /// # Errors
    /// If two of the rows have the same key.
    fn duplicates(&self, table: &str, batch: &RecordBatch) -> Result<Vec<(usize, u64)>>;

    /// Rows by their addresses, in that order: all columns.
    ///
    /// # Errors
    /// If a row is not there.
    fn read(&self, table: &str, addresses: &[u64]) -> Result<Vec<ArrayRef>>;

    /// Deletes rows by their addresses; how many.
    ///
    /// # Errors
    /// If a row is not there.
    fn delete(&mut self, table: &str, addresses: &[u64]) -> Result<u64>;

    /// As [`Transaction::delete`], for any number of rows.
    ///
    /// # Errors
    /// If a row is not there.
    fn delete_set(&mut self, table: &str, rows: &RowSet) -> Result<u64> {
        rows.chunks(1 << 16).map(|addresses| self.delete(table, &addresses)).sum()
    }

    /// As [`Transaction::insert`], with the number of each row in the statement's input.
    ///
    /// # Errors
    /// The same. That of a duplicate key names the row by its number.
    fn insert_numbered(&mut self, table: &str, batch: &RecordBatch, _numbers: &[u32]) -> Result<u64> {
        self.insert(table, batch)
    }

    /// As [`Transaction::insert`], for new versions of deleted rows whose unique keys are unchanged and need no check.
    ///
    /// # Errors
    /// If a row does not fit.
    fn reinsert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64> {
        self.insert(table, batch)
    }

    /// The transaction of the data directory, if the store is one, and the name of a table there.
    #[doc(hidden)]
    fn storage(&self, _table: &str) -> Option<(&stoa_columnstore::Transaction, String)> {
        None
    }

    /// As [`Transaction::reinsert`], with what the rows have in common with the deleted ones.
    #[doc(hidden)]
    fn reinsert_versions(&mut self, table: &str, batch: &RecordBatch, _replaced: Replaced<'_>) -> Result<u64> {
        self.reinsert(table, batch)
    }

    /// As [`stoa_columnstore::Transaction::patch`], if it has a [`Transaction::storage`].
    #[doc(hidden)]
    fn patch(&mut self, table: &str, _addresses: &[u64], _changed: &[u32], _values: &[ArrayRef]) -> Result<()> {
        Err(crate::Error::Invalid(format!("the segments of table '{table}' are not in this process")))
    }

    /// Inserts many rows that have passed [`crate::conform`], and returns their number. The store may write them straight to segments, so
    /// the transaction must not use the table in any other way.
    ///
    /// # Errors
    /// Those of `rows`, and as [`Transaction::insert`]. The commit may also find a duplicate key.
    fn bulk_insert(
        &mut self,
        def: &TableDef,
        rows: &mut dyn Iterator<Item = Result<RecordBatch>>,
        _ctx: &QueryContext,
    ) -> Result<u64> {
        rows.map(|batch| self.insert(&def.name, &batch?)).sum()
    }

    /// Runs a write operator on the leaves of a cluster. `None` if it cannot run there, and nothing has changed.
    ///
    /// # Errors
    /// Those of its inputs, and as [`Transaction::insert`]. The caller must undo the statement.
    fn write_on_leaves(
        &mut self,
        _write: &DistributedWrite,
        _session: &mut dyn WriteSession,
        _cancel: &CancelToken,
        _progress: &Progress,
    ) -> Result<Option<WriteCounts>> {
        Ok(None)
    }

    /// Runs a write plan in one call per leaf. `None` if it cannot run so, and nothing has changed.
    #[doc(hidden)]
    fn write_small(&mut self, _run: &SmallRun<'_>) -> Result<Option<SmallOutcome>> {
        Ok(None)
    }

    /// The same for a query whose last column has row addresses of a table. Returns up to `limit` rows, and locks them as
    /// [`Transaction::lock_rows`] does. After `None`, some of them may be locked.
    #[doc(hidden)]
    fn lock_small(
        &mut self,
        _query: &PreparedQuery<'_>,
        _values: &ParameterValues,
        _table: &str,
        _limit: u64,
    ) -> Result<Option<FoundResult>> {
        Ok(None)
    }

    /// As [`Transaction::insert_numbered`], when nothing can fail the statement afterwards. An autocommit transaction may commit at once.
    #[doc(hidden)]
    fn insert_last(&mut self, table: &str, batch: &RecordBatch, numbers: &[u32], _cancel: &CancelToken) -> Result<u64> {
        self.insert_numbered(table, batch, numbers)
    }

    /// The number of leaves that store its database; 0 outside a cluster, or if a partition is offline.
    fn master_leaves(&self) -> usize {
        0
    }

    /// Has the leaves read and write a batch of a pipeline. `None` if it was abandoned or cannot run there, and nothing has changed.
    ///
    /// # Errors
    /// As [`Transaction::write_on_leaves`].
    fn ingest_on_leaves(
        &mut self,
        _batch: LeafBatch<'_>,
        _session: &mut dyn WriteSession,
        _cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        Ok(None)
    }

    /// Begins a statement.
    fn savepoint(&mut self);

    /// Undoes what the statement did.
    fn undo(&mut self);

    /// Makes a savepoint with a number, in the place of those that have it or a greater one.
    fn set_savepoint(&mut self, number: u32);

    /// Undoes what was done since the savepoint of a number, or everything if there is none.
    fn undo_to(&mut self, number: u32);

    /// Makes later writes lock their rows and keys. They never wait, but fail as [`Transaction::lock_rows`] does.
    ///
    /// # Errors
    /// If the store has no locks.
    fn lock_writes(&mut self) -> Result<()> {
        Err(unsupported("row locking"))
    }

    /// Locks rows without waiting, and returns those that it locked, in the given order.
    ///
    /// # Errors
    /// A conflict with the cause `RowLocked` or `RowChanged`. The caller undoes the statement, calls [`Transaction::wait_for_lock`]
    /// and restarts the statement.
    fn lock_rows(&mut self, _table: &str, _addresses: &[u64], _skip_locked: bool) -> Result<Vec<u64>> {
        Err(unsupported("row locking"))
    }

    /// Locks all rows of a table that no other transaction has locked. Waits for other table locks.
    ///
    /// # Errors
    /// As [`Transaction::wait_for_lock`].
    fn lock_table(&mut self, _table: &str, _timeout: Duration, _cancel: &CancelToken) -> Result<()> {
        Err(unsupported("table locking"))
    }

    /// Acquires the locks that a statement was refused, and waits until the last changes to their rows are visible.
    ///
    /// # Errors
    /// Cancellation, or the causes `LockTimeout` and `Deadlock`. After a deadlock the transaction must be dropped.
    fn wait_for_lock(&mut self, _timeout: Duration, _cancel: &CancelToken) -> Result<()> {
        Err(unsupported("row locking"))
    }

    /// Its ID in the wait-for graph.
    #[doc(hidden)]
    fn lock_owner(&self) -> u64 {
        0
    }

    /// Lets other threads see whom it waits for.
    #[doc(hidden)]
    fn wait_graph(&self) -> crate::sessions::waits::WaitGraph {
        Box::new(Vec::new)
    }

    /// Stops waiting, and releases the locks that only undone statements needed.
    fn release_unused_locks(&mut self) {}

    /// Moves to a new snapshot between statements, keeping changes, numbered savepoints and locks.
    ///
    /// # Errors
    /// A conflict if another transaction changed a row that this one changed.
    fn refresh(&mut self) -> Result<()> {
        Err(unsupported("READ COMMITTED"))
    }

    /// While this is set, deleted rows are inserted again with the same global keys and shard key, so key tables need no change.
    #[doc(hidden)]
    fn keep_key_entries(&mut self, _keeps: bool) {}

    /// Checks that [`Transaction::rewind`] is supported.
    ///
    /// # Errors
    /// If it is not.
    #[doc(hidden)]
    fn check_read_view(&self) -> Result<()> {
        Err(unsupported("innodb_snapshot_isolation = OFF"))
    }

    /// Makes queries see the *read view* and the transaction's changes, until the next [`Transaction::refresh`], which must precede any
    /// write. The read view is the snapshot at the first call.
    ///
    /// # Errors
    /// If a node does not answer.
    #[doc(hidden)]
    fn rewind(&mut self) -> Result<()> {
        Err(unsupported("innodb_snapshot_isolation = OFF"))
    }

    /// Makes the commit of changes fail if a key or table that is read from now on was modified after the snapshot.
    ///
    /// # Errors
    /// If the store cannot validate reads.
    fn validate_reads(&mut self) -> Result<()> {
        Err(unsupported("SERIALIZABLE"))
    }

    /// The tables that [`Transaction::validate_reads`] has recorded and that the transaction can lock.
    fn tables_read(&self) -> Vec<String> {
        vec![]
    }

    /// Rolls back. Unlike a drop, this waits until other nodes have released the locks.
    fn rollback(self: Box<Self>) {}

    /// Makes everything last, and shows it.
    ///
    /// # Errors
    /// If another transaction came first. Nothing has happened then, nor after any other error but [`Error::Unknown`].
    fn commit(self: Box<Self>, cancel: &CancelToken) -> Result<()>;
}

fn unsupported(feature: &str) -> Error {
    Error::Known(stoa_error::Cause::NotSupported, format!("{feature} is not supported by this store"))
}
