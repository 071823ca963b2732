//! The public methods of [`Session`], which delegate to the layer that owns the state.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use arrow::datatypes::SchemaRef;
use stoa_admin::AdminCommand;
use stoa_columnstore::{ColumnDef, TableDef};
use stoa_exec::{CancelToken, Progress, QueryResult, Relay};
use stoa_plan::Query;
use stoa_plan::types::Charset;
use stoa_sql::{Catalog, Dialect, Quoting, Reading, Statement};

use super::Dispatcher;
use crate::consumer::{Out, propagate_consumer_error};
use crate::context::client::{Client, ClientConnection, ClientFiles};
use crate::context::diagnostics::Report;
use crate::context::{Context, variables};
use crate::ddl::collations::{of_table, resolved};
use crate::ddl::definition;
use crate::file_access::FileAccess;
use crate::transaction::limits::Workload;
use crate::visible;
use crate::writes::load::LimitedRows;
use crate::writes::stream::WriteStream;
use crate::{Error, GivenTable, Outcome, Result, Rows, Session, Store};

impl Session {
    /// The definition of a new table with the default collation of its database, as CREATE TABLE applies it.
    ///
    /// # Errors
    /// If that database does not exist.
    pub fn with_default_collation(&self, mut def: TableDef) -> Result<TableDef> {
        let session = self.dispatcher.here();
        let default = of_table(session.cx(), &def.name, None)?;
        def.columns = def.columns.into_iter().map(|column| resolved(session.cx(), column, default)).collect();
        Ok(def.with_collation(default))
    }

    /// The database whose tables have plain names.
    #[must_use]
    pub fn database(&self) -> String {
        self.dispatcher.database()
    }

    /// Goes on with another database.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn use_database(&self, name: &str) -> Result<()> {
        self.dispatcher.use_database(name)
    }

    /// The same session for statements on another database; this one stays on its own.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn on_database(&self, name: &str) -> Result<Session> {
        Ok(Session { dispatcher: self.dispatcher.on_database(name)? })
    }

    /// How many rows the last statement changed, as MySQL counts them: a row that an INSERT replaced or updated counts twice.
    #[must_use]
    pub fn changed_rows(&self) -> u64 {
        self.dispatcher.cx().diagnostics.current().changed
    }

    /// How many rows the last statement inserted, updated, deleted, loaded or wrote to a file; `None`: it is none that does. A row that it
    /// replaced was deleted and inserted.
    #[must_use]
    pub fn affected_rows(&self) -> Option<u64> {
        self.dispatcher.cx().diagnostics.affected_rows()
    }

    /// How many rows the last statement matched and changed, if it was an UPDATE. Only a MySQL connection tells the two apart.
    #[must_use]
    pub fn updated_rows(&self) -> Option<(u64, u64)> {
        self.dispatcher.cx().diagnostics.current().updated
    }

    /// The first auto-increment value that the last statement generated, or else the last one that it stored.
    #[must_use]
    pub fn insert_id(&self) -> Option<i64> {
        let diagnostics = self.dispatcher.cx().diagnostics.current();
        diagnostics.generated.first().map(|ids| *ids.start()).or(diagnostics.assigned_id).or(diagnostics.explicit_id)
    }

    /// The first auto-increment value of the last successful statement that generated any; 0 if there was none.
    #[must_use]
    pub fn last_insert_id(&self) -> i64 {
        self.dispatcher.cx().diagnostics.last_insert_id()
    }

    /// How many warnings the last statement raised.
    #[must_use]
    pub fn warning_count(&self) -> usize {
        self.dispatcher.cx().diagnostics.current().warnings.len()
    }

    /// Takes the warnings of the last statement.
    #[must_use]
    pub fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.dispatcher.cx().diagnostics.current().warnings)
    }

    /// Records the error that a MySQL client was sent, for SHOW ERRORS.
    pub fn record_error(&self, code: u16, message: &str) {
        self.dispatcher.cx().diagnostics.earlier().previous =
            Report { error: Some((code, message.to_owned())), ..Report::default() };
    }

    /// The same session for a statement that may load a file of its client: `LOAD DATA LOCAL`.
    #[must_use]
    pub fn with_client_files(&self, files: ClientFiles) -> Session {
        self.clone().changed(|names| names.cx.client.files = Some(files))
    }

    /// The same session, whose statements read and write files below these folders only: for clients that run elsewhere.
    #[must_use]
    pub fn with_files_below(self, folders: Arc<[PathBuf]>) -> Session {
        self.changed(|names| names.cx.client.file_access = FileAccess::Below(folders))
    }

    /// The same session, whose statements use no files but may use backups in any location: for programs on the same machine.
    #[must_use]
    pub fn with_backups_only(self) -> Session {
        self.changed(|names| names.cx.client.file_access = FileAccess::BackupsOnly)
    }

    /// The same session for a statement that reads these tables too.
    #[must_use]
    pub fn with_tables(&self, tables: Vec<GivenTable>) -> Session {
        self.clone().changed(|names| names.files = names.files.with_given(tables))
    }

    /// The same session, for a statement of another coordinator.
    #[doc(hidden)]
    #[must_use]
    pub fn for_forwarded(self) -> Session {
        self.changed(|names| names.cx.client.is_forwarded = true)
    }

    /// Whether a query of a table begins a transaction if none is open.
    #[must_use]
    pub fn read_begins_transaction(&self) -> bool {
        self.dispatcher.transactions().read_begins_transaction()
    }

    /// Takes rows for a table. A column of the Arrow type Null is one that they do not have. The load is part of the open transaction.
    ///
    /// # Errors
    /// If there is no such table, or the session's user may not insert into it.
    pub fn load(&self, table: &str) -> Result<Box<dyn Rows>> {
        self.dispatcher.here().writes().load(table, false, &CancelToken::default())
    }

    /// The columns of a table for a client that sends rows. Without `native_types`, nested values and intervals are text.
    ///
    /// # Errors
    /// If a default cannot be read.
    pub fn load_schema(&self, def: &TableDef) -> Result<SchemaRef> {
        if self.native_types() || !def.uses_native_types() {
            return Ok(def.described_schema());
        }
        let columns = def.columns.iter().cloned().map(ColumnDef::into_legacy).collect();
        let mut shown = TableDef { name: def.name.clone(), columns, ..TableDef::default() };
        for ordinal in 0..def.columns.len() {
            shown = shown.with_computed(ordinal, def.computed(ordinal).cloned());
            if let Some(value) = def.default_value(ordinal)? {
                shown = definition::with_default(shown, ordinal, &value)?;
            }
        }
        Ok(shown.described_schema())
    }

    /// Opens a load that a client streams, under the session's timeouts and resource pool.
    ///
    /// # Errors
    /// Those of `open`.
    pub fn limit_load(&self, open: impl FnOnce() -> Result<Box<dyn Rows>>) -> Result<Box<dyn Rows>> {
        let began = Instant::now();
        let rows = self.dispatcher.transactions().limits().limit(Workload::Metadata, &CancelToken::default(), |_| open())?;
        Ok(Box::new(LimitedRows { rows, writes: self.writes(), began }))
    }

    /// Rows on their way into a table, with what its definition computes and checks.
    #[must_use]
    pub fn keep_rules(&self, rows: Box<dyn Rows>) -> Box<dyn Rows> {
        Box::new(WriteStream::of_load(self.dispatcher.writes(), rows, &CancelToken::default()))
    }

    /// A session over a store.
    #[must_use]
    pub fn new(store: Arc<dyn Store>) -> Session {
        Session { dispatcher: Dispatcher::new(Context::new(store)) }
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
        let source = stoa_sql::Source::of(sql);
        let shape = source.shape();
        self.dispatcher.request((sql, &shape), (cancel, progress), relay, each, |out| {
            self.dispatcher.here().run_shaped((source, &shape), cancel, progress, out)
        })
    }

    /// Runs an administrative command, as its statement.
    ///
    /// # Errors
    /// Those of the statement.
    pub fn administer(&self, command: AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
        let (text, statement) = (command.sql(), Statement::Admin(command));
        let mut given = Outcome::Done(String::new());
        let session = self.dispatcher.here();
        let result = session.cx().with_replan(cancel, || {
            let mut each = |outcome| {
                match (outcome, &mut given) {
                    (Outcome::More(more), Outcome::Rows { batches, .. }) => batches.extend(more),
                    (outcome, given) => *given = outcome,
                }
                Ok(())
            };
            session.dispatch(&statement, &text, cancel, &Progress::default(), &mut Out::new(&mut each))
        });
        session.ddl().log_ddl(&statement, &text, &result);
        result.map(|()| given)
    }

    /// Runs one query.
    ///
    /// # Errors
    /// If the text is not exactly one query, or it fails.
    pub fn query(&self, sql: &str, cancel: &CancelToken) -> Result<QueryResult> {
        self.dispatcher.hinted(stoa_sql::Source::of(sql).max_execution_time()).collect_query(&stoa_sql::parse(sql)?, cancel)
    }

    /// Runs one query with strings as its parameters.
    ///
    /// # Errors
    /// As [`Session::query`], or if the number of values is wrong.
    pub fn query_with(&self, sql: &str, values: &[&str], cancel: &CancelToken) -> Result<QueryResult> {
        let values: Vec<_> = values.iter().map(|value| variables::string((*value).to_owned())).collect();
        self.dispatcher.collect_query(&[stoa_sql::prepare(sql)?.bind(&values)?], cancel)
    }

    /// Names of tables and views.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.dispatcher.here().queries().view().names()
    }

    /// Where the tables are.
    #[must_use]
    pub fn store(&self) -> Arc<dyn Store> {
        self.dispatcher.current_store()
    }

    /// Runs what reads the catalog, again with a newer one if something is missing or not allowed: another coordinator may have changed that
    /// shortly before. A transaction stays with the catalog that it has seen.
    pub fn with_fresh_catalog<T>(&self, run: impl FnMut() -> Result<T>) -> Result<T> {
        self.dispatcher.transactions().with_fresh_catalog(run)
    }

    /// The same session for a statement that runs beside others of it: the rows that it changes are counted apart.
    #[must_use]
    pub fn apart(&self) -> Session {
        self.clone().changed(|names| names.cx.diagnostics = names.cx.diagnostics.apart())
    }

    /// The same session with transactions of its own.
    #[must_use]
    pub fn with_own_transaction(&self) -> Session {
        Session { dispatcher: self.dispatcher.with_own_transaction() }
    }

    /// Runs several statements as one: under a savepoint of the open transaction, or else in a transaction that is retried on conflict.
    ///
    /// # Errors
    /// Those of `run` and of the commit. Nothing has changed then.
    pub fn atomically<T>(&self, cancel: &CancelToken, mut run: impl FnMut(&Session) -> Result<T>) -> Result<T> {
        self.dispatcher.atomically(cancel, |dispatcher| run(&Session { dispatcher }))
    }

    /// Checks that the account that opened the session still exists.
    ///
    /// # Errors
    /// If it was dropped, even if another user has its name now.
    pub fn check_login(&self) -> Result<()> {
        self.dispatcher.names().authorizer().check_login()
    }

    /// Whether a transaction is open, or was lost and its client has not been answered.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.dispatcher.transactions().in_transaction()
    }

    /// Whether a transaction is open, without waiting for the statement that runs in it.
    #[must_use]
    pub fn may_be_in_transaction(&self) -> bool {
        self.dispatcher.transactions().may_be_in_transaction()
    }

    /// The same session for a client of MySQL: SHOW and DESCRIBE have MySQL's columns, and what Stoa has no use for in definitions is left
    /// out, with a note.
    #[must_use]
    pub fn for_mysql(self) -> Session {
        self.changed(|names| names.cx.client.mysql = true)
    }

    /// The same session, which can list the clients of its server.
    #[must_use]
    pub fn with_clients(self, clients: Arc<dyn crate::Clients>) -> Session {
        self.changed(|names| names.cx.client.others = Some(clients))
    }

    /// The same session, on a MySQL connection.
    #[must_use]
    pub fn with_connection(self, connection: ClientConnection) -> Session {
        self.changed(|names| names.cx.client.connection = Some(Arc::new(connection)))
    }

    /// A new session for the same client and current database: no transaction, temporary table, prepared statement or variable remains.
    #[must_use]
    pub fn reset(&self) -> Session {
        let (old, cx) = (&self.dispatcher, self.dispatcher.cx());
        let client = Client { is_forwarded: false, files: None, ..cx.client.clone() };
        if let Some(auth) = cx.store.deployment().auth_context() {
            auth.principal.set_roles(None);
        }
        let new = Dispatcher::new(Context { client, activity: cx.activity.clone(), ..Context::new(cx.store.clone()) });
        let session = Session { dispatcher: Dispatcher { used: old.used.clone(), ..new } };
        session.set_read_only(old.transactions().forced_read_only.load(Ordering::Relaxed));
        session
    }

    /// Chooses the time zone of the session: a name such as `Europe/Berlin`, an offset such as `+02:00`, or `SYSTEM`, which is UTC.
    ///
    /// # Errors
    /// If there is no such zone.
    pub fn set_time_zone(&self, name: &str) -> Result<()> {
        self.dispatcher.cx().variables.set_time_zone(name)
    }

    /// Whether results and files have native lists, structs, maps, UUIDs and zoned timestamps: the `native_types` variable.
    #[must_use]
    pub fn native_types(&self) -> bool {
        self.dispatcher.cx().variables.native_types()
    }

    /// How `sql_mode` has a MySQL client's quotes read.
    #[must_use]
    pub fn quoting(&self) -> Quoting {
        self.dispatcher.cx().variables.effective().quoting
    }

    /// The MySQL dialect with the session's `sql_mode`.
    #[must_use]
    pub fn mysql_dialect(&self) -> Dialect {
        self.dispatcher.cx().mysql_dialect()
    }

    /// How a MySQL client's statements are read.
    #[must_use]
    pub fn reading(&self) -> Reading {
        self.dispatcher.cx().variables.reading()
    }

    /// Starts with the character set of the client's handshake, if `client_charset_handshake` is on.
    pub fn use_handshake_charset(&self, charset: Charset) {
        let variables = &mut self.dispatcher.cx().variables.lock();
        if charset == Charset::Latin1 && variables.get("client_charset_handshake").is_ok_and(|value| value == "ON") {
            for name in ["character_set_client", "character_set_connection", "character_set_results"] {
                // Both the name and the value are valid.
                let _ = variables.set(name, Some("latin1"));
            }
        }
    }

    /// `character_set_results`.
    #[must_use]
    pub fn result_charset(&self) -> Charset {
        self.dispatcher.cx().variables.effective().result_charset
    }

    /// Runs a plan that is neither optimized nor distributed, as clients submit it, and hands its rows to `each`.
    ///
    /// # Errors
    /// Those of the query or of `each`.
    pub fn run_plan<E: From<Error>>(
        &self,
        query: &Query,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        propagate_consumer_error(&mut self.dispatcher.cx().exporting(each), None, |out| {
            let session = self.dispatcher.here();
            let run = |cancel: &CancelToken, out: &mut Out<'_>| {
                let mut query = query.clone();
                session.queries().check_submitted(&mut query)?;
                stoa_sql::lower_keys(&mut query);
                session.queries().restrict_submitted(&mut query)?;
                session.queries().rows(&session.queries().physical(query)?, cancel, progress, out)
            };
            session.cx().diagnostics.set_affected_rows(None);
            self.dispatcher.recorded(("(a plan)", &stoa_sql::Shape::of("(a plan)")), (cancel, progress), out, |out| {
                let run = |cancel: &CancelToken| {
                    session.cx().with_replan(cancel, || session.transactions().with_fresh_catalog(|| run(cancel, out)))
                };
                session.transactions().limits().limit(Workload::Select, cancel, run).map_err(visible::visible_error)
            })
        })
    }

    /// The name by which the store knows a temporary table of the session.
    #[must_use]
    pub fn temporary_name(&self, name: &str) -> Option<String> {
        self.dispatcher.here().names().temporary_name(name)
    }

    /// How long a MySQL connection may be idle before it is closed: `wait_timeout`.
    #[must_use]
    pub fn wait_timeout(&self) -> Option<Duration> {
        let variables = &self.dispatcher.cx().variables.lock();
        variables.effective.closes_idle.then_some(())?;
        variables.get("wait_timeout").ok()?.parse().ok().filter(|seconds| *seconds > 0).map(Duration::from_secs)
    }

    /// Whether a statement outside BEGIN and COMMIT is a transaction of its own.
    #[must_use]
    pub fn autocommit(&self) -> bool {
        self.dispatcher.transactions().autocommit()
    }

    /// Turns autocommit on or off. Turning it on commits the open transaction.
    ///
    /// # Errors
    /// Those of the commit.
    pub fn set_autocommit(&self, on: bool, cancel: &CancelToken) -> Result<()> {
        self.dispatcher.transactions().set_autocommit(on, cancel)
    }

    /// Forbids writes, except to temporary tables. Unlike `transaction_read_only`, no statement can undo this.
    pub fn set_read_only(&self, on: bool) {
        self.dispatcher.transactions().forced_read_only.store(on, Ordering::Relaxed);
    }

    /// Whether a write would be part of a transaction that the client ends.
    #[must_use]
    pub fn writes_in_transaction(&self) -> bool {
        self.dispatcher.transactions().writes_in_transaction()
    }

    /// Checks that the session is not read-only, unless `name` is one of its temporary tables.
    ///
    /// # Errors
    /// If it is read-only.
    pub fn check_writable(&self, name: &str) -> Result<()> {
        self.dispatcher.here().transactions().check_writable(name)
    }
}
