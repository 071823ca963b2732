//! Statements over a [`Store`].
//!
//! A statement goes one way: text, [`stoa_sql::Statement`], plan, optimized and distributed plan, rows. DDL and INSERT end in calls of
//! the store.

mod alter;
mod assigned_ids;
mod cast_errors;
mod change;
mod check_table;
mod collations;
mod consumer;
mod create;
mod databases;
mod ddl;
mod ddl_log;
mod declarations;
mod diagnostics;
mod dispatch;
mod explain;
mod export;
#[cfg(test)]
mod expression_limit_tests;
mod expressions;
mod files;
mod for_update;
mod foreign_keys;
mod forwarded;
mod indexes;
mod ingest;
mod insert;
mod isolation;
mod kept;
mod kinds;
mod leaf_write;
mod limits;
mod load;
mod lock_tables;
mod lock_waits;
mod lookup;
mod materialized_views;
mod merge;
mod metadata;
mod named;
mod named_locks;
mod numbers;
mod open;
mod optimize;
mod outcome;
mod pipelines;
mod plans;
mod prepared;
mod privileges;
mod recorded;
mod recycle;
mod repair;
mod replay_safety;
#[cfg(feature = "backup")]
mod restore;
mod returning;
mod rules;
mod safeguards;
mod schema;
mod search_path;
mod sequence_source;
mod sequences;
mod series;
mod set;
mod show;
mod state;
mod statements;
mod stored_programs;
mod streamed;
mod submitted;
mod temporary;
mod timeouts;
mod transaction_mode;
mod ttl;
mod unchanged;
mod upsert;
mod user_variables;
mod variables;
mod view;
mod with_changes;
mod write;

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_admin::AdminCommand;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Profile, Progress, QueryResult, Relay, ResultSink};
use stoa_plan::{Query, optimizer};
use stoa_sql::{Catalog, QueryText, Statement, Zone};

use crate::file_access::FileAccess;
use crate::history::{self, Ran};
use crate::{Activity, Clients, Error, FileTables, Result, Store};
use consumer::{Out, propagate_consumer_error};
use diagnostics::Diagnostics;
use kept::plain_query;
use limits::Workload;
use open::Open;
use state::SessionState;
use temporary::Temporary;
use transaction_mode::TransactionMode;
use view::table_info;

pub use ddl::text_table;
pub use ddl::{definition, sql_type_name};
pub(crate) use explain::profile_json;
pub use files::ClientFiles;
pub use forwarded::stores_session_function;
pub use ingest::{IfExists, Ingest};
pub use kinds::check_modifiable;
pub(crate) use kinds::is_listed;
pub use outcome::Outcome;
pub(crate) use pipelines::{BatchPlan, Written};
pub use plans::{PlanBasis, Plans};
pub use prepared::Prepared;
pub use repair::repair_interrupted_ddl;
pub use replay_safety::ReplaySafety;
use sequences::SessionNumbers;
pub(crate) use sequences::next_value::next_auto_increment;
pub use sequences::{Sequences, is_sequence};
pub use state::ClientConnection;
pub use temporary::is_temporary;
pub use variables::MYSQL_VERSION;
pub use variables::preset::{mysql_defaults, mysql_version};
pub(crate) use view::{View, view_columns};

/// Runs statements over a store.
#[derive(Clone)]
pub struct Session {
    store: Arc<dyn Store>,
    /// The store for the database that USE chose.
    used: Arc<Mutex<Option<Arc<dyn Store>>>>,
    /// The transaction that BEGIN opened.
    open: Arc<Mutex<Option<Open>>>,
    mode: Arc<Mutex<TransactionMode>>,
    idle: Arc<Mutex<timeouts::Idle>>,
    /// The `MAX_EXECUTION_TIME` hint of the statement.
    hint: Option<std::time::Duration>,
    state: Arc<Mutex<SessionState>>,
    /// Of the statement that runs, or ran last.
    diagnostics: Arc<Mutex<Diagnostics>>,
    /// What the last query did, if it took some time.
    ran: Arc<Mutex<Option<Ran>>>,
    /// What it runs.
    activity: Arc<Activity>,
    /// What it has taken of sequences.
    numbers: Arc<Mutex<SessionNumbers>>,
    temporary: Arc<Temporary>,
    /// The temporary relations that queries see while the target of the statement skips them.
    temporary_sources: Option<Arc<Temporary>>,
    /// Whether it is one of a client of MySQL.
    mysql: bool,
    /// Whether it runs a statement for another coordinator.
    is_forwarded: bool,
    connection: Option<Arc<ClientConnection>>,
    clients: Option<Arc<dyn Clients>>,
    /// The files that are tables of the statement.
    files: FileTables,
    /// Those that statements may use, unless it is a cluster that decides it.
    access: FileAccess,
    client_files: Option<ClientFiles>,
    /// See [`Catalog::keeps_result_types`].
    pub(crate) keeps_result_types: bool,
}

impl Session {
    /// A session over a store.
    #[must_use]
    pub fn new(store: Arc<dyn Store>) -> Session {
        let (temporary, activity) = (Arc::new(Temporary::new(&store)), store.history().session());
        let (files, access) = (FileTables::default(), FileAccess::All);
        let variables = variables::Variables::with_defaults(store.session_defaults());
        let state = Arc::new(Mutex::new(SessionState { variables, ..SessionState::default() }));
        let (used, open, mode, idle, hint, diagnostics, ran, numbers) = Default::default();
        let (mysql, connection, clients, client_files) = Default::default();
        Session {
            store,
            used,
            open,
            mode,
            idle,
            hint,
            state,
            diagnostics,
            ran,
            activity,
            numbers,
            temporary,
            temporary_sources: None,
            mysql,
            is_forwarded: false,
            connection,
            clients,
            files,
            access,
            client_files,
            keeps_result_types: false,
        }
    }

    /// Runs statements in order and hands each one's outcome to `each`, rows as they come; another thread may watch `progress`.
    ///
    /// # Errors
    /// The first error of a statement or of `each`; what ran before it stays done.
    pub fn run<E: From<Error>>(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.run_relaying(sql, cancel, progress, None, each)
    }

    /// As [`Session::run`]. Of a text that is one query, `relay` may get the rows that follow the first ones.
    ///
    /// # Errors
    /// As [`Session::run`], and those of `relay`.
    pub fn run_relaying<E: From<Error>>(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        relay: Option<Relay<'_>>,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.request(sql, (cancel, progress), relay, each, |out| self.here().run_all(sql, cancel, progress, out))
    }

    /// Runs an administrative command, as its statement.
    ///
    /// # Errors
    /// Those of the statement.
    pub fn administer(&self, command: AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
        let (text, statement) = (command.sql(), Statement::Admin(command));
        let mut given = Outcome::Done(String::new());
        let session = self.here();
        let result = session.with_replan(cancel, || {
            let mut each = |outcome| {
                match (outcome, &mut given) {
                    (Outcome::More(more), Outcome::Rows { batches, .. }) => batches.extend(more),
                    (outcome, given) => *given = outcome,
                }
                Ok(())
            };
            session.dispatch(&statement, &text, cancel, &Progress::default(), &mut Out::new(&mut each))
        });
        session.log_ddl(&statement, &text, &result);
        result.map(|()| given)
    }

    /// Runs one query.
    ///
    /// # Errors
    /// If the text is not exactly one query, or it fails.
    pub fn query(&self, sql: &str, cancel: &CancelToken) -> Result<QueryResult> {
        self.hinted(stoa_sql::Source::of(sql).max_execution_time()).collect_query(&stoa_sql::parse(sql)?, cancel)
    }

    /// Runs one query with strings as its parameters.
    ///
    /// # Errors
    /// As [`Session::query`], or if the number of values is wrong.
    pub fn query_with(&self, sql: &str, values: &[&str], cancel: &CancelToken) -> Result<QueryResult> {
        let values: Vec<_> = values.iter().map(|value| variables::string((*value).to_owned())).collect();
        self.collect_query(&[stoa_sql::prepare(sql)?.bind(&values)?], cancel)
    }

    fn collect_query(&self, statements: &[Statement], cancel: &CancelToken) -> Result<QueryResult> {
        let here = self.here();
        let run = |cancel: &CancelToken| match statements {
            [statement @ Statement::Query(query)] => match here.with_file_tables(statement)? {
                Some((session, Statement::Query(query))) => session.collect_committed(&session.plan(&query)?, cancel),
                _ => here.with_replan(cancel, || here.store.execute(&here.plan(query)?, cancel)),
            },
            _ => Err(Error::Known(Cause::Syntax, "expected exactly one query".into())),
        };
        let result = here.limit(Workload::Select, cancel, run).map_err(databases::visible_error)?;
        let export = self.client_export(&result.schema);
        Ok(QueryResult { schema: export.schema(result.schema)?, batches: export.batches(result.batches)?, ..result })
    }

    /// What kept plans hang on; `None`: the names of this session mean something else than those of others.
    fn plan_basis(&self) -> Option<PlanBasis> {
        self.plan_basis_in(&*self.store)
    }

    fn plan_basis_in(&self, store: &dyn Store) -> Option<PlanBasis> {
        let has_own = self.temporary.is_used() || self.temporary_sources.is_some() || !self.files.is_empty();
        let variables::Effective { zone, optimizer, native_types, .. } = self.state.lock().variables.effective;
        let has_settings = zone != Zone::UTC || optimizer != optimizer::Options::default();
        let mut basis = if has_own || has_settings || !self.has_default_modes() { None } else { store.plan_basis() }?;
        if native_types {
            basis.scope.push_str("\0native_types");
        }
        if self.keeps_result_types {
            basis.scope.push_str("\0keeps_result_types");
        }
        Some(basis)
    }

    /// Names of tables and views.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.here().view().names()
    }

    /// Where the tables are.
    #[must_use]
    pub fn store(&self) -> Arc<dyn Store> {
        self.here().store.clone()
    }

    /// A defect in one statement is that statement's error: the process and the others live on, and all they share is immutable.
    pub(crate) fn catch_panic<T>(&self, run: impl FnOnce() -> Result<T>) -> Result<T> {
        let defect =
            || stoa_exec::Error::Internal("unexpected failure in this query; please report it with the query text".into()).into();
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).unwrap_or_else(|_| Err(defect()))
    }

    /// Plans and runs a statement, again when a table is altered under it. What fails so has had no effect.
    fn with_replan<T>(&self, cancel: &CancelToken, mut run: impl FnMut() -> Result<T>) -> Result<T> {
        let mut tries = self.store.retry_limit().tries();
        loop {
            match self.catch_panic(&mut run) {
                Err(error) if error.is_altered() => {
                    let stale = tries.after_alter(error, cancel)?;
                    if let Some(cluster) = self.store.cluster().filter(|_| stale) {
                        cluster.send_definitions();
                    }
                }
                done => return done,
            }
        }
    }

    /// Runs what reads the catalog, again with a newer one if something is missing or not allowed: another coordinator may have changed that
    /// shortly before. A transaction stays with the catalog that it has seen.
    pub fn with_fresh_catalog<T>(&self, mut run: impl FnMut() -> Result<T>) -> Result<T> {
        let Some(cluster) = self.store.cluster() else { return run() };
        let (known, free) = (cluster.version(), self.open.try_lock().is_some_and(|open| open.is_none()));
        match run() {
            Err(error) if free && error.is_of_catalog() && cluster.catch_up(known) => run(),
            done => done,
        }
    }

    fn rows(&self, plan: &Query, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        out.stream(|sink| self.read(plan, cancel, progress, sink))
    }

    /// Runs a query in the transaction that is open, or else over what is committed.
    fn read(&self, plan: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.read_admitted(plan, self.admit_read(plan)?, cancel, progress, sink)
    }

    /// As [`Session::read`], but begins no transaction. `joins`: the query runs in the open one.
    fn read_admitted(
        &self,
        plan: &Query,
        joins: bool,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let mut open = self.open.lock();
        let profile = match open.as_mut().filter(|open| joins || matches!(open, Open::Lost(_))) {
            Some(open) => open.run(&*self.store, cancel, &mut |transaction| {
                transaction.see_files(&self.files);
                transaction.stream(plan, cancel, &self.visible_progress([plan], progress), sink)
            }),
            None => {
                drop(open);
                self.read_committed(plan, cancel, progress, sink)
            }
        }?;
        if profile.wall >= history::LEAST {
            *self.ran.lock() = Some(Ran::new(plan, &profile, self.check_inspection(plan).is_err()));
        }
        Ok(profile)
    }

    /// The optimized and distributed plan of a query.
    fn plan(&self, query: &QueryText) -> Result<Query> {
        self.physical(stoa_sql::bind_query(query, &self.view())?)
    }

    /// Optimizes and distributes a bound query.
    fn physical(&self, query: Query) -> Result<Query> {
        self.physical_traced(query, None)
    }

    fn optimizer_options(&self) -> optimizer::Options {
        self.state.lock().variables.effective.optimizer
    }

    fn physical_traced(&self, query: Query, trace: Option<&mut Vec<optimizer::PassReport>>) -> Result<Query> {
        self.wait_to_read(&query)?;
        let options = self.optimizer_options();
        let query = optimizer::optimize_with(query, &self.view(), self.store.net(), options, trace)?;
        Ok(stoa_plan::stack::with_depth(query.depth(), || options.after_distribution(self.store.distribute(query))))
    }
}
