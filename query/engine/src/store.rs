//! What a session needs of the place where the tables are.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_admin::{AdminCommand, ResourcePools};
use stoa_columnstore::{AlterTable, MergeStatus, RowSet, SchemaChange, StorageRequest, Table, TableDef};
use stoa_exec::{
    Admission, Answer, CancelToken, FoundResult, MemoryBudget, MetricsHistory, Profile, Progress, QueryContext, QueryResult,
    ResultSink, Settings, SmallQuery, TemporarySpace,
};
use stoa_plan::distribute::Net;
use stoa_plan::{Literal, ParameterId, Query, TableStatistics};
use stoa_sql::Optimize;

use crate::activity::Listed;
use crate::retry::RetryLimit;
use crate::session::{PlanBasis, Plans, Sequences};
use crate::{ClientProcess, ClusterStore, DdlLocks, Error, FileTables, Granted, History, Outcome, RecycleBin, Result};

/// Names of session variables, with their initial values on a server.
pub type SessionDefaults = Arc<[(&'static str, String)]>;

/// Tables and views, and what runs queries over them.
pub trait Store: Send + Sync {
    /// The definition of a table; names are compared without regard to case.
    fn table(&self, name: &str) -> Option<Arc<TableDef>>;

    /// All tables.
    fn tables(&self) -> Vec<Arc<TableDef>>;

    /// All views: name and text.
    fn views(&self) -> Vec<(String, String)>;

    /// The text of a view.
    fn view(&self, name: &str) -> Option<String> {
        self.views().into_iter().find(|(view, _)| view.eq_ignore_ascii_case(name)).map(|(_, text)| text)
    }

    /// The database whose tables have plain names here, in lower case. Names of others are [`stoa_plan::names::qualified`].
    fn database_name(&self) -> &str;

    /// The databases that the session's user may know of, in lower case.
    fn databases(&self) -> Vec<String>;

    /// What the session's user may do.
    fn grants(&self) -> Vec<Granted> {
        let all = ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER"];
        vec![Granted { privileges: all.map(str::to_owned).to_vec(), ..Granted::default() }]
    }

    /// The same store for a session on another database.
    ///
    /// # Errors
    /// If there is none of this name.
    fn in_database(&self, name: &str) -> Result<Arc<dyn Store>>;

    /// What the optimizer asks for, as far as it is known.
    fn statistics(&self, table: &str) -> Option<TableStatistics>;

    /// Bytes on disk of a table.
    fn bytes(&self, table: &str) -> u64;

    /// Makes a table.
    ///
    /// # Errors
    /// If a table or view of this name is there, or it cannot be stored.
    fn create_table(&self, def: TableDef) -> Result<()>;

    /// Drops a table.
    ///
    /// # Errors
    /// If there is none and `if_exists` is not set.
    fn drop_table(&self, name: &str, if_exists: bool) -> Result<()>;

    /// Makes a view.
    ///
    /// # Errors
    /// If the name is taken, by a view unless `or_replace` is set.
    fn create_view(&self, name: &str, sql: &str, or_replace: bool) -> Result<()>;

    /// Drops a view.
    ///
    /// # Errors
    /// If there is none and `if_exists` is not set.
    fn drop_view(&self, name: &str, if_exists: bool) -> Result<()>;

    /// What the store has besides if it is a cluster.
    fn cluster(&self) -> Option<&dyn ClusterStore> {
        None
    }

    /// Its dropped tables and databases, which all other methods omit; `None` if it keeps none.
    fn recycle_bin(&self) -> Option<&dyn RecycleBin> {
        None
    }

    /// Plans that were made lately.
    fn plans(&self) -> &Plans;

    /// Statements that run, and that have ended.
    fn history(&self) -> &History;

    /// The statements that run, on a cluster those of all coordinators, as far as the session's user may see them.
    ///
    /// # Errors
    /// If that cannot be asked.
    fn running(&self) -> Result<Vec<ClientProcess>> {
        let process = |listed: Listed| ClientProcess {
            id: listed.number,
            user: "root".to_owned(),
            host: "localhost".to_owned(),
            database: listed.database,
            time: listed.time,
            text: Some(listed.text),
            progress: listed.progress,
            pool: listed.pool,
            queued: listed.queued,
        };
        Ok(self.history().running().into_iter().map(process).collect())
    }

    /// The statements that ended last on each coordinator, as far as the session's user may see them.
    ///
    /// # Errors
    /// If there is no memory for them.
    fn ended_statements(&self) -> Result<Vec<NodeRows>> {
        Ok(vec![NodeRows { address: String::new(), rows: self.history().listing(&|_| true)? }])
    }

    /// The metrics over the last hour of each node; without names all of them.
    ///
    /// # Errors
    /// If there is no memory for them.
    fn metrics(&self, names: &[String]) -> Result<Vec<NodeRows>> {
        Ok(vec![NodeRows { address: String::new(), rows: MetricsHistory::of_process().listing(names)? }])
    }

    /// What the tables of the database take in storage, as each node has them.
    ///
    /// # Errors
    /// If a node does not answer, or there is too much.
    fn storage(&self, request: &StorageRequest) -> Result<Vec<NodeRows>>;

    /// Numbers that were taken of sequences, and not used yet.
    fn sequences(&self) -> &Sequences;

    /// The same tables for a transaction that is no part of the statement that runs; `None`: this store.
    ///
    /// # Errors
    /// If there can be none.
    fn separate(&self) -> Result<Option<Arc<dyn Store>>> {
        Ok(None)
    }

    /// What plans made now hang on; `None` if that is not known.
    fn plan_basis(&self) -> Option<PlanBasis>;

    /// Runs a small query over what is committed, without workers. `None` if it should take the ordinary way.
    fn run_small(&self, query: &SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<FoundResult> {
        let _ = (query, values);
        None
    }

    /// The same without waiting for anything.
    fn run_at_once<'q>(&self, query: &'q SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<Answer<'q>> {
        let _ = (query, values);
        None
    }

    /// Between what rows of queries move.
    fn net(&self) -> Net;

    /// Cuts an optimized query into fragments.
    fn distribute(&self, query: Query) -> Query;

    /// Runs a distributed query, again if nodes fail under it before it has handed rows on.
    ///
    /// # Errors
    /// Those of the query and of the sink; [`Error::Delivered`] if nodes failed after rows were handed on.
    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile>;

    /// As [`Store::stream`], over tables of files too.
    ///
    /// # Errors
    /// As [`Store::stream`].
    fn stream_with_files(
        &self,
        query: &Query,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile>;

    /// Runs a distributed query and collects its rows.
    ///
    /// # Errors
    /// Those of the query.
    fn execute(&self, query: &Query, cancel: &CancelToken) -> Result<QueryResult> {
        QueryResult::collect(|sink| self.stream(query, cancel, &Progress::default(), sink))
    }

    /// Takes the first rows of a new table, which is there once they are, and not before.
    ///
    /// # Errors
    /// As [`Store::create_table`].
    fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>>;

    /// Takes rows for a table.
    ///
    /// # Errors
    /// If there is no such table.
    fn rows(&self, table: &str) -> Result<Box<dyn Rows>>;

    /// Begins a transaction on what is committed now.
    ///
    /// # Errors
    /// If there can be none.
    fn begin(&self) -> Result<Box<dyn Transaction>>;

    /// As [`Store::begin`], for a transaction that changes this table.
    ///
    /// # Errors
    /// As [`Store::begin`].
    fn begin_on(&self, table: &str) -> Result<Box<dyn Transaction>> {
        let _ = table;
        self.begin()
    }

    /// Runs a query over one table that is only in memory.
    ///
    /// # Errors
    /// Those of the query.
    fn execute_over(&self, query: &Query, table: Table, cancel: &CancelToken) -> Result<QueryResult>;

    /// Changes the definition of a table.
    ///
    /// # Errors
    /// If there is no such table, or it cannot be so.
    fn alter_table(&self, table: &str, change: AlterTable) -> Result<()>;

    /// Makes several changes of tables and views in one commit.
    ///
    /// # Errors
    /// If a table is not of the expected version, or a new name is taken. Nothing is changed then.
    fn commit_schema(&self, changes: Vec<SchemaChange>) -> Result<()> {
        drop(changes);
        Err(Error::Known(stoa_error::Cause::NotSupported, "this store does not support atomic schema changes".into()))
    }

    /// The table names that running DDL statements hold. By default all stores of the process share them.
    fn ddl_locks(&self) -> &DdlLocks {
        static SHARED: LazyLock<DdlLocks> = LazyLock::new(DdlLocks::default);
        &SHARED
    }

    /// Removes all rows of a table.
    ///
    /// # Errors
    /// If there is no such table.
    fn truncate(&self, table: &str, cancel: &CancelToken) -> Result<()>;

    /// Flushes or merges a table beyond what background maintenance does.
    ///
    /// # Errors
    /// If there is no such table, or it cannot be written.
    fn optimize(&self, table: &str, how: Optimize) -> Result<()>;

    /// Flushes a table and waits until its index files match its definition.
    ///
    /// # Errors
    /// As [`Store::optimize`], or if the wait is cancelled. The build then continues in the background.
    fn wait_for_indexes(&self, table: &str, _cancel: &CancelToken) -> Result<()> {
        self.optimize(table, Optimize::Flush)
    }

    /// Verifies the files of all copies of a table, and repairs those that have a healthy copy.
    ///
    /// # Errors
    /// If there is no such table, or the statement is cancelled. Damage is not an error.
    fn check_table(&self, _table: &str, _cancel: &CancelToken) -> Result<TableCheck> {
        Ok(TableCheck { incomplete: true, ..TableCheck::default() })
    }

    /// How each partition of each table stands.
    ///
    /// # Errors
    /// If that cannot be asked.
    fn merge_status(&self) -> Result<Vec<MergeStatus>>;

    /// Runs an administrative command.
    ///
    /// # Errors
    /// Those of the command, or that this store has nothing to administer.
    fn administer(&self, command: &AdminCommand, cancel: &CancelToken) -> Result<Outcome>;

    /// The settings and the memory budget of a write operator.
    fn write_context(&self, cancel: &CancelToken) -> QueryContext {
        QueryContext { settings: Settings::default(), cancel: cancel.clone(), memory: MemoryBudget::new(usize::MAX) }
    }

    /// Whether scans can yield row addresses as bitmaps ([`stoa_plan::ROW_ADDRESS`]).
    fn scans_bitmaps(&self) -> bool {
        false
    }

    /// The memory budget and the queues of this process.
    fn admission(&self) -> Option<&Arc<Admission>> {
        None
    }

    /// The definitions of the resource pools.
    fn resource_pools(&self) -> Arc<dyn AsRef<ResourcePools>> {
        Arc::new(ResourcePools::default())
    }

    /// The variables that a new session starts with, and that `SET name = DEFAULT` restores.
    fn session_defaults(&self) -> SessionDefaults {
        SessionDefaults::default()
    }

    /// Disk space for what does not fit memory.
    fn temporary_space(&self) -> Option<Arc<TemporarySpace>> {
        None
    }

    /// For how long statements are run again when nodes under them fail.
    fn retry_limit(&self) -> RetryLimit {
        RetryLimit::NEVER
    }

    /// Rows that INSERT gives to a transaction, and so into memory; more are loaded into segments.
    fn insert_rows(&self) -> usize {
        1 << 16
    }
}

/// The findings of [`Store::check_table`].
#[derive(Clone, Debug, Default)]
pub struct TableCheck {
    /// Files that were repaired, and copies that could not be checked.
    pub warnings: Vec<String>,
    /// Files that remain damaged.
    pub errors: Vec<String>,
    /// No copy of some partition could be checked.
    pub incomplete: bool,
}

/// Rows that a node has for a table of `information_schema`, in columns with the names that these have there.
#[derive(Clone, Debug)]
pub struct NodeRows {
    /// The address of the node; empty: this process, which is no part of a cluster.
    pub address: String,
    /// The rows.
    pub rows: RecordBatch,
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

    /// Has the queries of the next statement find these files as tables.
    fn see_files(&mut self, files: &FileTables);

    /// Runs a query over the state that the transaction sees.
    ///
    /// # Errors
    /// As [`Store::stream`].
    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile>;

    /// Runs a query over that state and collects its rows.
    ///
    /// # Errors
    /// Those of the query.
    fn execute(&self, query: &Query, cancel: &CancelToken) -> Result<QueryResult> {
        QueryResult::collect(|sink| self.stream(query, cancel, &Progress::default(), sink))
    }

    /// As [`Store::run_small`], over the state that the transaction sees.
    fn run_small(&self, query: &SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<FoundResult> {
        let _ = (query, values);
        None
    }

    /// As [`Store::run_at_once`], over that state.
    fn run_at_once<'q>(&self, query: &'q SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<Answer<'q>> {
        let _ = (query, values);
        None
    }

    /// Takes the snapshots that the transaction reads on all nodes, if it has not: one that stays open for long needs them from the beginning.
    ///
    /// # Errors
    /// If a node does not answer.
    fn look(&self) -> Result<()> {
        Ok(())
    }

    /// The definition of a table as the transaction sees it.
    fn table(&self, name: &str) -> Option<Arc<TableDef>>;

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

    /// Stops waiting, and releases the locks that only undone statements needed.
    fn release_unused_locks(&mut self) {}

    /// Moves to a new snapshot between statements, keeping changes, numbered savepoints and locks.
    ///
    /// # Errors
    /// A conflict if another transaction changed a row that this one changed.
    fn refresh(&mut self) -> Result<()> {
        Err(unsupported("READ COMMITTED"))
    }

    /// Makes the commit of changes fail if a table that is read from now on was modified after the snapshot.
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

/// Rows on their way into a table: all or none. Dropped before [`Rows::finish`], nothing of them stays.
pub trait Rows: Send {
    /// The table.
    fn table(&self) -> &TableDef;

    /// Sets how errors name the rows that follow: the next one has the number `first`, and rows are called `unit`, `line` for example.
    /// `file` is where they come from; errors of [`Rows::push`] do not contain it.
    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64);

    /// Takes rows; columns are matched by position.
    ///
    /// # Errors
    /// If a row does not fit, naming table, column and row.
    fn push(&mut self, batch: &RecordBatch) -> Result<()>;

    /// Makes all rows visible; how many they are.
    ///
    /// # Errors
    /// If they cannot be stored; none is visible then.
    fn finish(self: Box<Self>) -> Result<u64>;
}

/// A table that must be there.
pub fn existing(store: &dyn Store, name: &str) -> Result<Arc<TableDef>> {
    store.table(name).ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()).into())
}
