//! Statements about files: COPY, LOAD DATA, DESCRIBE of a file, and queries whose tables are files.
//!
//! On a cluster, the merge fragment reads small files (`ScanSource::Coordinator`). Leaves read large files if they can access them
//! (`ScanSource::LeafFiles`), and each receives its share with the fragment. If they fail, the statement is retried with the coordinator
//! reading the files.

mod on_leaves;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::Cause;
use stoa_exec::{CancelToken, ResultSink};
use stoa_files::{Cancel, CopyWriter, Files, Options, Rejected, Source, Table};
use stoa_sql::internal::CastRules;
use stoa_sql::{Copy, CopyFrom, Dialect, FileOptions, QueryText};

use super::Writes;
use super::load::{PendingRows, insert_named};
use super::rules::Rules;
use super::target::{Target, check_same};
use super::upsert::OnKey;
use crate::context::client::ClientFiles;
use crate::file_tables::file_options;
use crate::names::files::or_cancelled;
use crate::transaction::lock_waits;
use crate::{Error, FileRows, Result, Rows, Transaction, conform, count, file_table};

pub(crate) fn copy(writes: &Writes, copy: &Copy, dialect: Dialect, cancel: &CancelToken) -> Result<String> {
    match copy {
        Copy::To { query, path, options } => write(writes, query, &writes.names().file_access()?.target(path)?, options, cancel),
        Copy::From(from) => read(writes, from, dialect, cancel).map_err(|error| or_cancelled(error, cancel)),
    }
}

/// The rows of a query into a file or a folder, which is there when all of them are.
fn write(writes: &Writes, query: &QueryText, path: &Path, options: &FileOptions, cancel: &CancelToken) -> Result<String> {
    let options = file_options(options)?;
    let plan = writes.queries().plan(query)?;
    let (mut out, mut failed) = (CopyWriter::new(path, &options)?, None);
    let mut write = |schema: &SchemaRef, batches| -> Result<()> {
        let export = writes.cx().file_export(schema);
        Ok(out.rows(&export.schema(schema.clone())?, &export.batches(batches)?)?)
    };
    let mut take = |schema: &SchemaRef, batches: Vec<RecordBatch>| {
        // The error is that of the file.
        write(schema, batches).map_err(|error| {
            failed = Some(error);
            stoa_exec::Error::Cancelled
        })
    };
    let ran = writes.queries().read(
        &plan,
        cancel,
        &writes.cx().progress(),
        &mut ResultSink { take: &mut take, whole: false, complete: false, relay: None },
    );
    if let Some(error) = failed {
        return Err(error);
    }
    ran?;
    let rows = out.finish()?;
    writes.cx().diagnostics.set_changed_rows(rows);
    Ok(format!("{} written to {}", count(rows, "row"), path.display()))
}

/// The rows of files into a table: all or none.
fn read(writes: &Writes, copy: &CopyFrom, dialect: Dialect, cancel: &CancelToken) -> Result<String> {
    let def = writes.names().existing(&copy.table)?;
    let is_left_out = |name: &String| name.starts_with('@');
    if let Some(name) = copy.columns.iter().find(|name| def.ordinal(name).is_none() && !is_left_out(name)) {
        return Err(Error::Known(Cause::NoColumn, format!("column '{name}' does not exist in table '{}'", def.name)));
    }
    let of_client = writes.cx().client.files.as_ref().filter(|_| copy.local);
    let stop = Cancel(cancel.flag().clone());
    let paths = if of_client.is_some() {
        vec![PathBuf::from(&copy.path)]
    } else {
        writes.names().file_access()?.expand(&copy.path, &stop)?
    };
    let named = if writes.cx().client.mysql && copy.load_data { as_mysql(&copy.options) } else { copy.options.clone() };
    let given = Options { cancel: stop, ..file_options(&named)? };
    let load = Load {
        def: &def,
        columns: &copy.columns,
        paths,
        options: given.for_reading().map_err(Error::Invalid)?,
        of_client,
        casts: writes.cx().casts(dialect),
    };
    let (on_key, is_pipe) =
        (OnKey::of_rows(copy.on_duplicate), of_client.is_none() && load.paths.iter().any(|path| is_pipe(path)));
    let (rows, rejected) = if on_key.is_none()
        && let Some(rows) = load.run_on_leaves(writes, named, cancel)?
    {
        (rows, None)
    } else {
        match read_in_session(writes, &load, on_key.as_ref(), copy.local || is_pipe, cancel) {
            // The statement would run again, and load only the rest of the pipe.
            Err(error) if is_pipe && (error.is_altered() || error.cause() == Cause::RowLocked) => {
                Err(Error::retryable(format!("{error}; the pipe cannot be read again")))
            }
            done => done,
        }?
    };
    writes.cx().diagnostics.set_changed_rows(rows);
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
    writes: &Writes,
    load: &Load<'_>,
    on_key: Option<&OnKey>,
    is_stream: bool,
    cancel: &CancelToken,
) -> Result<(u64, Option<(u64, PathBuf)>)> {
    let def = load.def;
    if on_key.is_some() || writes.transactions().open.lock().is_some() {
        // The statement may restart, so it needs a copy of a stream.
        let mut received = is_stream.then(|| PendingRows::new(writes, Arc::new(def.clone())));
        let left_out = received.as_mut().map(|rows| load.run(rows)).transpose()?.flatten();
        let rules = Rules::of(def).filter(|_| received.is_none());
        return lock_waits::within(writes.transactions(), &def.name, cancel, &|transaction| {
            check_same(transaction, def)?;
            let (rules, names) = (rules.as_ref(), RowNames::default());
            let mut rows = Within { transaction, def, rules, on_key, writes, cancel, rows: 0, names };
            let rejected = match &received {
                Some(received) => received.replay(&mut |batch, names| rows.write(batch, names)).map(|()| left_out.clone())?,
                None => load.run(&mut rows)?,
            };
            Ok((rows.rows, rejected))
        });
    }
    let attempt = || -> Result<_> {
        let rows = if is_stream { writes.load_stream(&def.name, cancel) } else { writes.load(&def.name) }?;
        rows.table().check_revision(def.revision())?;
        let mut rows = Watched { rows, cancel };
        let rejected = load.run(&mut rows)?;
        Ok((rows.rows.finish()?, rejected))
    };
    writes.rewriting(cancel, || attempt().map_err(|e| if !is_stream && e.is_lost_node() { e.after_delivery() } else { e }))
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
    casts: CastRules,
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
            let source = Source::of_stream(input, name, &self.options, Some(&target))?.with_casts(self.casts);
            source.read(&target, threads, &mut FileRows { rows, path: name, rejected: &mut rejected })?;
            return Ok(rejected.finish()?);
        }
        for (path, constants) in Files::constants(&self.paths, &self.options) {
            let target = target.with_cast_folders(constants, self.casts).map_err(stoa_exec::Error::from)?;
            let source = Source::open(path, &self.options, Some(&target), Arc::new(|_| ()))?.with_casts(self.casts);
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
    writes: &'a Writes,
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
        let kept = self.rules.map(|rules| rules.keep(self.writes, batch, names, self.cancel)).transpose()?;
        let rows = kept.as_ref().unwrap_or(batch);
        self.rows += match self.on_key {
            None => insert_named(self.transaction, self.def, rows, names)?,
            Some(on_key) => {
                let rows = conform(self.def, rows, names)?;
                let target = Target { transaction: &mut *self.transaction, def: self.def };
                let ctx = self.writes.store().write_context(self.cancel);
                let written = on_key.run(self.writes, target, &ctx, &mut std::iter::once(Ok(rows)), &mut |_| Ok(()))?;
                written.added + written.changed
            }
        };
        Ok(())
    }
}
