//! What a session needs of the place where the tables are.

mod reports;
mod rows;
pub(crate) mod small_write;
pub(crate) mod statistics;
mod transaction;

use std::sync::{Arc, LazyLock};

use stoa_admin::{AdminCommand, ResourcePools};
use stoa_columnstore::{AlterTable, MergeStatus, SchemaChange, StorageRequest, Table, TableDef, TableKind};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::{
    Admission, Answer, CancelToken, FoundResult, MemoryBudget, MetricsHistory, Profile, Progress, QueryContext, QueryResult,
    ResultSink, Settings, SmallQuery, TemporarySpace,
};
use stoa_plan::distribute::Net;
use stoa_plan::names::LocalName;
use stoa_plan::{Literal, ParameterId, Query, TableStatistics};
use stoa_sql::Optimize;

use crate::authorization::principal::Principal;
use crate::cluster_store::single_node::WITHOUT_ACCOUNTS;
use crate::plan_cache::PlanTarget;
use crate::retry::RetryLimit;
use crate::{
    ClientProcess, ClusterStore, DdlLocks, Error, FileTables, Granted, History, Outcome, PlanBasis, Plans, RecycleBin, Result,
    Sequences, TableLocks,
};

pub use reports::{NodeRows, TableCheck};
pub use rows::Rows;
pub use transaction::{LeafBatch, LeafShare, Transaction, WriteSession};

/// Names of session variables, with their initial values on a server.
pub type SessionDefaults = Arc<[(&'static str, String)]>;

/// Tables and views, and what runs queries over them.
pub trait Store: Send + Sync {
    /// The definition of a table; names are compared without regard to case.
    fn table(&self, name: &str) -> Option<Arc<TableDef>>;

    /// All tables.
    fn tables(&self) -> Vec<Arc<TableDef>>;

    /// The hidden tables of the database's pipelines, which [`Store::tables`] includes.
    fn pipeline_tables(&self) -> Vec<Arc<TableDef>> {
        self.tables().into_iter().filter(|def| def.pipeline().is_some() && !def.is_temporary()).collect()
    }

    /// Whether started pipelines run in the background.
    fn runs_pipelines(&self) -> bool {
        self.cluster().is_some()
    }

    /// All views: name and text.
    fn views(&self) -> Vec<(String, String)>;

    /// The text of a view.
    fn view(&self, name: &str) -> Option<String> {
        self.views().into_iter().find(|(view, _)| view.eq_ignore_ascii_case(name)).map(|(_, text)| text)
    }

    /// The text of a database's [`LocalName::Catalog`] entry. It contains secrets, so [`Store::view`] does not find it.
    #[doc(hidden)]
    fn catalog_entry(&self, _database: &str) -> Option<String> {
        None
    }

    /// Creates a database with such an entry, in one commit.
    ///
    /// # Errors
    /// If the name is taken or invalid.
    #[doc(hidden)]
    fn create_catalog_database(&self, _name: &str, _entry: &str) -> Result<()> {
        Err(Error::Known(stoa_error::Cause::NotSupported, "this store does not support Iceberg catalogs".into()))
    }

    /// The database whose tables have plain names here, in lower case. Names of others are [`stoa_plan::names::qualified`].
    fn database_name(&self) -> &str;

    /// The default collation of new tables in that database; `None` if it declares none.
    fn collation(&self) -> Option<stoa_plan::Collation> {
        None
    }

    /// The databases that the session's user may know of, in lower case.
    fn databases(&self) -> Vec<String>;

    /// What the session's user may do.
    fn grants(&self) -> Vec<Granted> {
        if let Some(auth) = self.deployment().auth_context() {
            return auth.granted();
        }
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

    /// Its users and other nodes. Unlike [`Store::cluster`], this lets callers treat all stores alike.
    #[doc(hidden)]
    fn deployment(&self) -> &dyn ClusterStore {
        self.cluster().unwrap_or_else(|| &*WITHOUT_ACCOUNTS)
    }

    /// The same database for the session of an authenticated user; `None` if the store has no accounts.
    #[doc(hidden)]
    fn for_principal(&self, _user: &str, _principal: Principal) -> Option<Arc<dyn Store>> {
        None
    }

    /// Changes with every change of the catalog.
    #[doc(hidden)]
    fn catalog_version(&self) -> u64 {
        self.cluster().map_or_else(|| self.plan_basis().map_or(0, |basis| basis.definitions), ClusterStore::version)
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
        Ok(crate::sessions::Sessions::of(self).processes().into_iter().filter(|process| process.text.is_some()).collect())
    }

    /// The statements that ended last on each coordinator, as far as the session's user may see them.
    ///
    /// # Errors
    /// If there is no memory for them.
    fn ended_statements(&self) -> Result<Vec<NodeRows>> {
        let rows = match self.deployment().auth_context() {
            Some(auth) => self.history().visible_to(&auth),
            None => self.history().listing(&|_| true),
        };
        Ok(vec![NodeRows { address: String::new(), rows: rows? }])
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

    /// What plans made now assume about the nodes. It changes only with [`PlanBasis::definitions`].
    #[doc(hidden)]
    fn plan_target(&self) -> PlanTarget {
        PlanTarget { leaves: self.net().leaves, feature_level: 0 }
    }

    /// The approximate number of rows of a table. It is asked for each execution of a plan, so it should be cheap.
    #[doc(hidden)]
    fn row_count(&self, table: &str) -> Option<u64> {
        self.statistics(table).map(|statistics| statistics.rows)
    }

    /// Attempts a query over what is committed on the calling thread; see [`PreparedQuery::attempt`].
    #[doc(hidden)]
    fn attempt<'q>(&self, _query: &'q PreparedQuery<'_>, _values: &ParameterValues, _may_wait: bool) -> Option<Answer<'q>> {
        None
    }

    /// Whether a thread that must not wait may look up plans and attempt them.
    #[doc(hidden)]
    fn answers_without_waiting(&self) -> bool {
        false
    }

    /// As [`Store::stream`], for a prepared query and its values.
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

    /// Runs a small query over what is committed, without workers. `None` if it should take the ordinary way.
    fn run_small(&self, query: &SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<FoundResult> {
        self.attempt(query.prepared(), &values, true)?.into_batches()
    }

    /// The same without waiting for anything.
    fn run_at_once<'q>(&self, query: &'q SmallQuery, values: Vec<(ParameterId, Literal)>) -> Option<Answer<'q>> {
        self.attempt(query.prepared(), &values, false)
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

    /// The store on which one DDL statement runs; `None`: this one. It has every schema change and grant that was committed before.
    ///
    /// If the statement loses its locks, its next change fails with [`Error::is_altered`], and it can start again.
    ///
    /// # Errors
    /// If the catalog cannot be changed now, or the wait is cancelled.
    #[doc(hidden)]
    fn begin_ddl(&self, _cancel: &CancelToken) -> Result<Option<Arc<dyn Store>>> {
        Ok(None)
    }

    /// Waits until no other DDL statement holds these names, and takes them. The store then has the latest definitions.
    ///
    /// # Errors
    /// If the wait is cancelled, or the statement has lost its locks.
    #[doc(hidden)]
    fn lock_names(&self, names: &[String], cancel: &CancelToken) -> Result<()> {
        self.ddl_locks().acquire(self.database_name(), names, cancel)
    }

    /// Releases the names of [`Store::lock_names`].
    #[doc(hidden)]
    fn unlock_names(&self, names: &[String]) {
        self.ddl_locks().release(self.database_name(), names);
    }

    /// Has the process that owns the catalog run a command that changes it; `None`: that is this process.
    ///
    /// # Errors
    /// Those of the command, or that there is no leader.
    #[doc(hidden)]
    fn forward_command(&self, command: &AdminCommand, cancel: &CancelToken) -> Result<Option<Outcome>> {
        let forwarded = self.cluster().map_or(Ok(None), |cluster| cluster.forward(&command.sql(), cancel))?;
        Ok(forwarded.map(|(outcome, _)| outcome))
    }

    /// The locks of LOCK TABLES. By default all stores of the process share them.
    fn table_locks(&self) -> &Arc<TableLocks> {
        static SHARED: LazyLock<Arc<TableLocks>> = LazyLock::new(Arc::default);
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

    /// Builds the missing states of a table's materialized views. A failed build is not an error, because queries scan that segment.
    ///
    /// # Errors
    /// If the wait is cancelled. The build then continues in the background.
    fn update_view_states(&self, _table: &str, _cancel: &CancelToken) -> Result<()> {
        Ok(())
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

    /// Runs a command about backups, which may include the accounts.
    ///
    /// # Errors
    /// As [`Store::administer`].
    #[doc(hidden)]
    fn administer_backups(
        &self,
        command: &AdminCommand,
        with_users: bool,
        _: &Progress,
        cancel: &CancelToken,
    ) -> Result<Outcome> {
        if with_users { Err(crate::authorization::statements::no_accounts()) } else { self.administer(command, cancel) }
    }

    /// Its continuous archives.
    #[cfg(feature = "backup")]
    #[doc(hidden)]
    fn archives(&self) -> Option<&dyn crate::archives::Archives> {
        None
    }

    /// The number of worker threads of this process.
    fn worker_threads(&self) -> usize {
        1
    }

    /// The settings and the memory budget of a write operator.
    fn write_context(&self, cancel: &CancelToken) -> QueryContext {
        QueryContext { settings: Settings::default(), cancel: cancel.clone(), memory: MemoryBudget::new(usize::MAX) }
    }

    /// Whether it has leaves that can run write operators.
    #[doc(hidden)]
    fn has_leaf_writes(&self) -> bool {
        self.cluster().is_some_and(ClusterStore::writes_on_leaves)
    }

    /// Whether some of them may report a failed cast without its column and row.
    #[doc(hidden)]
    fn has_old_leaf_writes(&self) -> bool {
        self.cluster().is_some_and(|cluster| !cluster.leaves_run_whole_plans())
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

    /// The sources that pipelines may read.
    fn source_access(&self) -> crate::SourceAccess {
        crate::SourceAccess::default()
    }

    /// The variables that a new session starts with, and that `SET name = DEFAULT` restores.
    fn session_defaults(&self) -> SessionDefaults {
        SessionDefaults::default()
    }

    /// The global settings, which take precedence over [`Store::session_defaults`].
    #[doc(hidden)]
    fn settings(&self) -> Option<&dyn crate::settings::SettingsStore> {
        None
    }

    /// Disk space for what does not fit memory.
    fn temporary_space(&self) -> Option<Arc<TemporarySpace>> {
        None
    }

    /// For how long statements are run again when nodes under them fail.
    fn retry_limit(&self) -> RetryLimit {
        RetryLimit::NEVER
    }

    /// Whether leaves may read the files and records of a load whose casts are of this dialect.
    #[doc(hidden)]
    fn loads_on_leaves(&self, dialect: stoa_sql::internal::CastDialect) -> bool {
        self.cluster().is_some_and(|cluster| !dialect.is_mysql() || cluster.loads_in_mysql_dialect())
    }

    /// Rows that INSERT gives to a transaction, and so into memory; more are loaded into segments.
    fn insert_rows(&self) -> usize {
        1 << 16
    }
}

/// The name of rows in memory that the binder calls `name`, such as [`stoa_sql::CHANGED`]. No statement can write it.
pub(crate) fn rows_name(name: &str) -> String {
    LocalName::of_statement(name).encode()
}

/// A table that must be there.
pub fn existing(store: &dyn Store, name: &str) -> Result<Arc<TableDef>> {
    store.table(name).ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()).into())
}

/// Whether a table is a sequence.
#[must_use]
pub fn is_sequence(def: &TableDef) -> bool {
    matches!(def.kind(), TableKind::Sequence { .. })
}
