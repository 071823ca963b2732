//! Statements about files: COPY, LOAD DATA, DESCRIBE of a file, and queries whose tables are files.
//!
//! On a cluster, the merge fragment reads small files (`ScanSource::Coordinator`). Leaves read large files if they can access them
//! (`ScanSource::LeafFiles`), and each receives its share with the fragment. If they fail, the statement is retried with the coordinator
//! reading the files.

mod on_leaves;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::SchemaRef;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::{Cause, FailureKind};
use stoa_exec::{CancelToken, Profile, Progress, QueryResult, ResultSink};
use stoa_files::{Cancel, CopyWriter, Files, Options, Rejected, Source, Table};
use stoa_plan::Query;
use stoa_sql::{Copy, CopyFrom, FileOptions, FileTable, QueryText, Statement, Zone};

use super::consumer::Out;
use super::load::{PendingRows, insert_named};
use super::rules::Rules;
use super::upsert::OnKey;
use super::write::Target;
use super::{Outcome, Session, View, change, text_table};
use crate::file_access::FileAccess;
use crate::file_tables::{FileTables, WithFiles, file_options};
use crate::{Error, FileRows, GivenTable, Result, Rows, SourceAccess, Transaction, conform, count, file_table, with_folders};

/// Opens a file that the client of a session has, by its name.
pub type ClientFiles = Arc<dyn Fn(&str) -> std::io::Result<Box<dyn Read + Send>> + Send + Sync>;

impl Session {
    /// The same session for a statement that may load a file of its client: `LOAD DATA LOCAL`.
    #[must_use]
    pub fn with_client_files(&self, files: ClientFiles) -> Session {
        Session { client_files: Some(files), ..self.clone() }
    }

    /// The same session, whose statements read and write files below these folders only: for clients that run elsewhere.
    #[must_use]
    pub fn with_files_below(self, folders: Arc<[PathBuf]>) -> Session {
        Session { access: FileAccess::Below(folders), ..self }
    }

    /// The same session, whose statements use no files but may use backups in any location: for programs on the same machine.
    #[must_use]
    pub fn with_backups_only(self) -> Session {
        Session { access: FileAccess::BackupsOnly, ..self }
    }

    /// The same session for a statement that reads these tables too.
    #[must_use]
    pub fn with_tables(&self, tables: Vec<GivenTable>) -> Session {
        Session { files: self.files.with_given(tables), ..self.clone() }
    }

    /// A session for a statement in which files are tables, and the statement with names in their place; `None` if there are no files. This
    /// process reads them.
    pub(super) fn with_file_tables(&self, statement: &Statement) -> Result<Option<(Session, Statement)>> {
        let Some((statement, tables)) = stoa_sql::file_tables(statement, &self.view())? else { return Ok(None) };
        let files = self.open_files(&tables, &self.cancel_token())?.read_here();
        Ok(Some((Session { files, ..self.clone() }, statement)))
    }

    /// Runs a statement in which files are tables; false if there are none. Unless it has handed on rows, it runs again:
    /// - with other types, if a row does not fit those that others of its file have;
    /// - without the bounds from Parquet footers, if a value contradicts them;
    /// - with files that are read here, if leaves have failed that were to read them.
    pub(super) fn execute_with_files(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<bool> {
        let Some((statement, tables)) = stoa_sql::file_tables(statement, &self.view())? else { return Ok(false) };
        let (mut has_delivered, mut mismatch, mut on_leaves, mut with_claims) = (false, None, true, true);
        loop {
            let files = self.open_files(&tables, cancel)?;
            let files = if on_leaves { files.shared_by(&*self.store, &Cancel(cancel.flag().clone())) } else { files.read_here() };
            if with_claims {
                files.allow_claims();
            }
            let session = Session { files, ..self.clone() };
            let mut each = |outcome| {
                has_delivered = true;
                out.send(outcome)
            };
            let ran = session.execute(&statement, cancel, progress, &mut Out::new(&mut each));
            match ran {
                Ok(()) => return Ok(true),
                Err(_) if !has_delivered && session.files.have_wrong_claims() => with_claims = false,
                Err(error) if !has_delivered && session.files.may_have_failed_on_leaves(&error) => {
                    tracing::info!(%error, "leaves could not read the files: reading them on the coordinator");
                    on_leaves = false;
                }
                Err(error) if has_delivered || !session.files.are_outdated() => {
                    return Err(or_cancelled(session.files.explained(error, mismatch), cancel));
                }
                Err(error) => mismatch = Some(error),
            }
            cancel.check()?;
        }
    }

    fn open_files(&self, tables: &[FileTable], cancel: &CancelToken) -> Result<FileTables> {
        // A statement that only streams system tables needs no FILE privilege.
        if tables.is_empty() {
            return Ok(self.files.clone().with_streaming());
        }
        let opened = FileTables::open_cancellable(tables, &self.file_access()?, &Cancel(cancel.flag().clone()));
        Ok(opened.map_err(|error| or_cancelled(error, cancel))?.with_given((*self.files.given).clone()).with_streaming())
    }

    /// The files that the session's user may use.
    fn file_access(&self) -> Result<FileAccess> {
        match self.store.cluster() {
            Some(cluster) => Ok(FileAccess::Below(cluster.file_folders()?)),
            None => Ok(self.access.clone()),
        }
    }

    /// The sources that the session's pipelines may read. A confined session does not inherit the access of an unrestricted store.
    pub(crate) fn source_access(&self) -> Result<SourceAccess> {
        let allowed = self.store.source_access();
        Ok(match &self.access {
            FileAccess::Below(folders) if allowed.is_unrestricted() => SourceAccess::only(folders.clone(), Arc::default()),
            FileAccess::BackupsOnly if allowed.is_unrestricted() => SourceAccess::default(),
            _ => allowed,
        })
    }

    /// The tables that a statement sees.
    pub(super) fn view(&self) -> WithFiles<'_> {
        WithFiles {
            view: View {
                store: &*self.store,
                temporary: &self.temporary,
                zone: self.zone(),
                server_collation: self.server_collation(),
                native_types: self.native_types(),
                clients: self.clients.as_deref(),
                show: None,
            },
            files: &self.files,
            session: self,
        }
    }

    /// The texts that a query of one column gives, while the statement that needs them is bound.
    pub(crate) fn texts(&self, query: Query) -> Result<Vec<String>> {
        let (plan, cancel) = (self.physical(query)?, self.activity.cancel());
        let result = QueryResult::collect(|sink| self.read(&plan, &cancel, &self.progress(), sink))?;
        let columns = result.batches.iter().filter_map(|rows| rows.columns().first()?.as_string_view_opt());
        Ok(columns.flatten().flatten().map(str::to_owned).collect())
    }

    /// Runs a query over what is committed, and the statement's files.
    pub(super) fn read_committed(
        &self,
        plan: &Query,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let progress = &self.visible_progress([plan], progress);
        match self.files.is_empty() {
            false => self.store.stream_with_files(plan, &self.files, cancel, progress, sink),
            true => self.store.stream(plan, cancel, progress, sink),
        }
    }

    /// As [`Session::read_committed`]; collects the rows.
    pub(super) fn collect_committed(&self, plan: &Query, cancel: &CancelToken) -> Result<QueryResult> {
        QueryResult::collect(|sink| self.read_committed(plan, cancel, &self.progress(), sink))
    }
}

pub(super) fn copy(session: &Session, copy: &Copy, cancel: &CancelToken) -> Result<String> {
    match copy {
        Copy::To { query, path, options } => write(session, query, &session.file_access()?.target(path)?, options, cancel),
        Copy::From(from) => read(session, from, cancel).map_err(|error| or_cancelled(error, cancel)),
    }
}

/// File readers report a cancellation as a failed read.
fn or_cancelled(error: Error, cancel: &CancelToken) -> Error {
    cancel.check().err().filter(|_| error.kind() == FailureKind::User).map_or(error, Error::from)
}

/// The columns of a file, and how it is written.
pub(super) fn describe(session: &Session, file: &FileTable) -> Result<Outcome> {
    text_table(
        &["Field", "Type"],
        &session.open_files(std::slice::from_ref(file), &session.cancel_token())?.describe(session.native_types()),
    )
}

/// The rows of a query into a file or a folder, which is there when all of them are.
fn write(session: &Session, query: &QueryText, path: &Path, options: &FileOptions, cancel: &CancelToken) -> Result<String> {
    let options = file_options(options)?;
    let plan = session.plan(query)?;
    let (mut out, mut failed) = (CopyWriter::new(path, &options)?, None);
    let mut write = |schema: &SchemaRef, batches| -> Result<()> {
        let export = session.file_export(schema);
        Ok(out.rows(&export.schema(schema.clone())?, &export.batches(batches)?)?)
    };
    let mut take = |schema: &SchemaRef, batches: Vec<RecordBatch>| {
        // The error is that of the file.
        write(schema, batches).map_err(|error| {
            failed = Some(error);
            stoa_exec::Error::Cancelled
        })
    };
    let ran = session.read(
        &plan,
        cancel,
        &session.progress(),
        &mut ResultSink { take: &mut take, whole: false, complete: false, relay: None },
    );
    if let Some(error) = failed {
        return Err(error);
    }
    ran?;
    let rows = out.finish()?;
    session.set_changed_rows(rows);
    Ok(format!("{} written to {}", count(rows, "row"), path.display()))
}

/// The rows of files into a table: all or none.
fn read(session: &Session, copy: &CopyFrom, cancel: &CancelToken) -> Result<String> {
    let def = session.existing(&copy.table)?;
    let is_left_out = |name: &String| name.starts_with('@');
    if let Some(name) = copy.columns.iter().find(|name| def.ordinal(name).is_none() && !is_left_out(name)) {
        return Err(Error::Known(Cause::NoColumn, format!("column '{name}' does not exist in table '{}'", def.name)));
    }
    let of_client = session.client_files.as_ref().filter(|_| copy.local);
    let stop = Cancel(cancel.flag().clone());
    let paths =
        if of_client.is_some() { vec![PathBuf::from(&copy.path)] } else { session.file_access()?.expand(&copy.path, &stop)? };
    let named = if session.mysql && copy.load_data { as_mysql(&copy.options) } else { copy.options.clone() };
    let given = Options { cancel: stop, ..file_options(&named)? };
    let load = Load {
        def: &def,
        columns: &copy.columns,
        paths,
        options: given.for_reading().map_err(Error::Invalid)?,
        of_client,
        zone: session.zone(),
    };
    let (on_key, is_pipe) =
        (OnKey::of_rows(copy.on_duplicate), of_client.is_none() && load.paths.iter().any(|path| is_pipe(path)));
    let (rows, rejected) = if on_key.is_none()
        && let Some(rows) = load.run_on_leaves(session, named, cancel)?
    {
        (rows, None)
    } else {
        match read_in_session(session, &load, on_key.as_ref(), copy.local || is_pipe, cancel) {
            // The statement would run again, and load only the rest of the pipe.
            Err(error) if is_pipe && (error.is_altered() || error.cause() == Cause::RowLocked) => {
                Err(Error::retryable(format!("{error}; the pipe cannot be read again")))
            }
            done => done,
        }?
    };
    session.set_changed_rows(rows);
    let loaded = format!("{} loaded into {}", count(rows, "row"), def.name);
    Ok(match rejected {
        Some((left_out, kept)) => {
            format!("{loaded}, {} left out, with the reasons in {}", count(left_out, "row"), kept.display())
        }
        None => loaded,
    })
}

fn is_pipe(path: &Path) -> bool {
    path.as_os_str() == "-" || path.metadata().is_ok_and(|found| !found.is_file())
}

/// Returns the number of loaded rows and the result of [`Load::run`]. `is_stream`: the input can be read only once.
fn read_in_session(
    session: &Session,
    load: &Load<'_>,
    on_key: Option<&OnKey>,
    is_stream: bool,
    cancel: &CancelToken,
) -> Result<(u64, Option<(u64, PathBuf)>)> {
    let def = load.def;
    if on_key.is_some() || session.open.lock().is_some() {
        // The statement may restart, so it needs a copy of a stream.
        let mut received = is_stream.then(|| PendingRows::new(session, Arc::new(def.clone())));
        let left_out = received.as_mut().map(|rows| load.run(rows)).transpose()?.flatten();
        let rules = Rules::of(def).filter(|_| received.is_none());
        return change::within(session, &def.name, cancel, &|transaction| {
            change::check_same(transaction, def)?;
            let (rules, names) = (rules.as_ref(), RowNames::default());
            let mut rows = Within { transaction, def, rules, on_key, session, cancel, rows: 0, names };
            let rejected = match &received {
                Some(received) => received.replay(&mut |batch, names| rows.write(batch, names)).map(|()| left_out.clone())?,
                None => load.run(&mut rows)?,
            };
            Ok((rows.rows, rejected))
        });
    }
    let attempt = || -> Result<_> {
        let rows = if is_stream { session.load_stream(&def.name, cancel) } else { session.load(&def.name) }?;
        rows.table().check_revision(def.revision())?;
        let mut rows = Watched { rows, cancel };
        let rejected = load.run(&mut rows)?;
        Ok((rows.rows.finish()?, rejected))
    };
    session.rewriting(cancel, || attempt().map_err(|e| if !is_stream && e.is_lost_node() { e.after_delivery() } else { e }))
}

/// The options of LOAD DATA for a MySQL client. Nothing is detected: omitted options have MySQL's defaults.
fn as_mysql(given: &FileOptions) -> FileOptions {
    let is_given = |name: &str| given.iter().any(|(known, _)| known == name);
    let last = |name: &str, default: &str| {
        given.iter().rev().find(|(known, _)| known == name).map_or_else(|| default.to_owned(), |(_, value)| value.clone())
    };
    let (quote, escape) = (last("quote", ""), last("escape", "\\"));
    let mut all: FileOptions = vec![("quote".into(), quote.clone()), ("escape".into(), escape.clone())];
    if !escape.is_empty() {
        all.push(("null".into(), escape.clone() + "N"));
    }
    if !quote.is_empty() || escape.is_empty() {
        all.push(("null".into(), "NULL".into()));
    }
    let plain = [
        ("delimiter", "\t"),
        ("header", "false"),
        ("trim", "false"),
        ("comment", ""),
        ("thousands", ""),
        ("decimal", "."),
        ("date_format", "ymd"),
    ];
    all.extend(plain.iter().filter(|(name, _)| !is_given(name)).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    all.extend(given.iter().filter(|(name, _)| name != "quote" && name != "escape").cloned());
    all
}

/// Rows on their way into a table, until the load is cancelled.
struct Watched<'a> {
    rows: Box<dyn Rows>,
    cancel: &'a CancelToken,
}

impl Rows for Watched<'_> {
    fn table(&self) -> &TableDef {
        self.rows.table()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.rows.number_rows(file, unit, first);
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.cancel.check()?;
        self.rows.push(batch)
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        self.rows.finish()
    }
}

/// Files that are loaded into a table.
struct Load<'a> {
    def: &'a TableDef,
    columns: &'a [String],
    paths: Vec<PathBuf>,
    options: Options,
    zone: Zone,
    /// Where the file is if it is the client's.
    of_client: Option<&'a ClientFiles>,
}

impl Load<'_> {
    fn target(&self) -> Result<Table> {
        Ok(Table { order: (!self.columns.is_empty()).then(|| self.columns.to_vec()), ..file_table(self.def, false)? })
    }

    /// Hands on all rows; how many were left out, and where they are.
    fn run(&self, rows: &mut dyn Rows) -> Result<Option<(u64, PathBuf)>> {
        let target = self.target()?;
        let mut rejected = Rejected::new(&self.def.name, self.options.skip_bad_rows);
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        if let (Some(files), [name]) = (self.of_client, &self.paths[..]) {
            let input = files(&name.to_string_lossy()).map_err(|error| Error::Invalid(format!("{}: {error}", name.display())))?;
            let source = Source::of_stream(input, name, &self.options, Some(&target))?.with_time_zone(self.zone);
            source.read(&target, threads, &mut FileRows { rows, path: name, rejected: &mut rejected })?;
            return Ok(rejected.finish()?);
        }
        for (path, constants) in Files::constants(&self.paths, &self.options) {
            let target = with_folders(&target, constants)?;
            let source = Source::open(path, &self.options, Some(&target), Arc::new(|_| ()))?.with_time_zone(self.zone);
            source.read(&target, threads, &mut FileRows { rows: &mut *rows, path, rejected: &mut rejected })?;
        }
        Ok(rejected.finish()?)
    }
}

/// Takes rows for a table in the transaction that is open.
struct Within<'a> {
    transaction: &'a mut dyn Transaction,
    def: &'a TableDef,
    rules: Option<&'a Rules>,
    /// What becomes of rows whose keys are there.
    on_key: Option<&'a OnKey>,
    session: &'a Session,
    cancel: &'a CancelToken,
    rows: u64,
    /// Of the next batch.
    names: RowNames,
}

impl Rows for Within<'_> {
    fn table(&self) -> &TableDef {
        self.def
    }

    fn number_rows(&mut self, _: &str, unit: &'static str, first: u64) {
        self.names = RowNames { unit, first };
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.write(batch, self.names)
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        Ok(self.rows)
    }
}

impl Within<'_> {
    fn write(&mut self, batch: &RecordBatch, names: RowNames) -> Result<()> {
        self.cancel.check()?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let kept = self.rules.map(|rules| rules.keep(self.session, batch, names, self.cancel)).transpose()?;
        let rows = kept.as_ref().unwrap_or(batch);
        self.rows += match self.on_key {
            None => insert_named(self.transaction, self.def, rows, names)?,
            Some(on_key) => {
                let rows = conform(self.def, rows, names)?;
                let target = Target { transaction: &mut *self.transaction, def: self.def };
                let ctx = self.session.store.write_context(self.cancel);
                let written = on_key.run(self.session, target, &ctx, &mut std::iter::once(Ok(rows)), &mut |_| Ok(()))?;
                written.added + written.changed
            }
        };
        Ok(())
    }
}
