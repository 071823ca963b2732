//! Statements about files: COPY, LOAD DATA, DESCRIBE of a file, and queries whose tables are files.
//!
//! On a cluster, the merge fragment reads small files (`ScanSource::Coordinator`). Leaves read large files if they can access them
//! (`ScanSource::LeafFiles`), and each receives its share with the fragment. If they fail, the statement is retried with the coordinator
//! reading the files.

mod idempotency;
mod on_leaves;
mod upload;

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_catalog::Privilege;
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::{CancelToken, ResultSink};
use stoa_files::{Cancel, CopyWriter, Files, Options, Rejected, Source, Table};
use stoa_sql::internal::CastRules;
use stoa_sql::{Copy, CopyFrom, Dialect, FileOptions, OnDuplicate, QueryText};

use super::Writes;
use super::stream::WriteStream;
use super::withheld::withheld;
use crate::authorization::account::Account;
use crate::context::client::ClientFiles;
use crate::file_tables::file_options;
use crate::names::files::or_cancelled;
use crate::statements::adaptive;
use crate::transaction::lock_waits;
use crate::{Error, FileRows, Result, Rows, count, file_table};

/// How long the idempotency key of an upload is kept.
pub(crate) const KEY_RETENTION_DAYS: u32 = 7;

/// The row groups of an export get one part in so many of a query's memory. A group exists up to three times while it is written.
const EXPORT_MEMORY_SHARE: usize = 8;

pub(crate) fn copy(writes: &Writes, copy: &Copy, dialect: Dialect, cancel: &CancelToken) -> Result<String> {
    match copy {
        Copy::To { query, path, options } => write(writes, query, &writes.names().file_access()?.target(path)?, options, cancel),
        Copy::From(from) => {
            let def = writes.names().existing(&from.table)?;
            read(writes, &def, from, dialect, cancel).map_err(|error| withheld(writes, &def, false, or_cancelled(error, cancel)))
        }
    }
}

/// The rows of a query into a file or a folder, which is there when all of them are.
fn write(writes: &Writes, query: &QueryText, path: &Path, options: &FileOptions, cancel: &CancelToken) -> Result<String> {
    let options = Options { cancel: Cancel(cancel.flag().clone()), ..file_options(options)? };
    let (plan, adaptable) =
        writes.queries().adaptable(stoa_sql::internal::bind_export(query, &writes.queries().view())?, None)?;
    let (mut out, mut failed) = (CopyWriter::new(path, &options)?, None);
    let budget = writes.store().write_context(cancel).memory;
    out.limit_buffers(budget.limit() / EXPORT_MEMORY_SHARE);
    let mut memory = budget.reserve("COPY TO");
    let mut write = |schema: &SchemaRef, batches| -> Result<()> {
        let export = writes.cx().file_export(schema);
        out.rows(&export.schema(schema.clone())?, &export.batches(batches)?)?;
        if memory.resize(out.buffered_bytes()).is_err() {
            out.limit_buffers(memory.bytes());
        }
        Ok(())
    };
    let mut take = |schema: &SchemaRef, batches: Vec<RecordBatch>| {
        // The error is that of the file.
        write(schema, batches).map_err(|error| {
            failed = Some(error);
            stoa_exec::Error::Cancelled
        })
    };
    let (plan, sink) = (Arc::new(plan), &mut ResultSink { take: &mut take, whole: false, complete: false, relay: None });
    let run = |progress: &_| writes.queries().read(&plan, cancel, progress, sink);
    let ran = adaptive::run(writes.queries(), adaptable.map(Arc::new).as_ref(), (&plan, &[]), &writes.cx().progress(), run);
    if let Some(error) = failed {
        return Err(error);
    }
    ran?;
    let rows = out.finish().map_err(|error| or_cancelled(error.into(), cancel))?;
    writes.cx().diagnostics.set_changed_rows(rows);
    Ok(format!("{} written to {}", count(rows, "row"), path.display()))
}

/// The rows of files into a table: all or none.
fn read(writes: &Writes, def: &Arc<TableDef>, copy: &CopyFrom, dialect: Dialect, cancel: &CancelToken) -> Result<String> {
    let is_left_out = |name: &String| name.starts_with('@');
    if let Some(name) = copy.columns.iter().find(|name| def.ordinal(name).is_none() && !is_left_out(name)) {
        return Err(Error::Known(Cause::NoColumn, format!("column '{name}' does not exist in table '{}'", def.name)));
    }
    let of_client = writes.cx().client.files.as_ref().filter(|_| copy.local);
    let (stop, uploading) = (Cancel(cancel.flag().clone()), writes.cx().client.upload.as_deref());
    let paths = if of_client.is_some() || uploading.is_some() {
        vec![PathBuf::from(&copy.path)]
    } else {
        writes.names().file_access()?.expand(&copy.path, &stop)?
    };
    let named = if writes.cx().client.mysql && copy.load_data { as_mysql(&copy.options) } else { copy.options.clone() };
    let mut given = Options { cancel: stop, ..file_options(&named)? };
    let auth = writes.store().deployment().auth_context();
    let refusal = auth.and_then(|auth| auth.check_columns(Privilege::Insert, &def.name, &[]).err());
    let column_privileges = refusal.filter(|error| error.cause() == Cause::ColumnDenied).map(|error| error.to_string());
    if let Some(missing) = &column_privileges
        && given.hive_partitioning.replace(false) == Some(true)
    {
        return Err(Error::Denied(format!("{missing}, which hive_partitioning requires")));
    }
    let load = Load {
        def,
        columns: &copy.columns,
        paths,
        options: given.for_reading().map_err(Error::Invalid)?,
        of_client,
        body: None,
        casts: writes.cx().casts(dialect),
        column_privileges,
    };
    if let Some(uploading) = uploading {
        return upload::read(writes, load, copy, uploading, cancel).map(|()| String::new());
    }
    let is_pipe = of_client.is_none() && load.paths.iter().any(|path| is_pipe(path));
    let (rows, rejected) = if copy.on_duplicate == OnDuplicate::Refuse
        && let Some(rows) = load.run_on_leaves(writes, named, cancel)?
    {
        (rows, None)
    } else {
        match read_in_session(writes, &load, copy.on_duplicate, copy.local || is_pipe, cancel) {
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
    on_duplicate: OnDuplicate,
    is_stream: bool,
    cancel: &CancelToken,
) -> Result<(u64, Option<(u64, PathBuf)>)> {
    let def = load.def;
    if on_duplicate != OnDuplicate::Refuse || writes.transactions().open.lock().is_some() {
        let read = || -> Result<_> {
            let mut rows = WriteStream::staged(writes, def.clone(), on_duplicate, cancel);
            let rejected = load.run(&mut rows)?;
            Ok(RefCell::new((rows, rejected)))
        };
        // After a restart a file is read again, which gives its rows new ids.
        let received = is_stream.then(read).transpose()?;
        return lock_waits::within(writes.transactions(), &def.name, cancel, &|transaction| {
            let mut apply =
                |(rows, rejected): &mut (WriteStream, Option<(u64, PathBuf)>)| Ok((rows.apply(transaction)?, rejected.clone()));
            match &received {
                Some(received) => apply(&mut received.borrow_mut()),
                None => apply(read()?.get_mut()),
            }
        });
    }
    let attempt = || -> Result<_> {
        let mut rows = writes.load_authorized(&def.name, is_stream, cancel)?;
        rows.table().check_revision(def.revision())?;
        let rejected = load.run(&mut *rows)?;
        Ok((rows.finish()?, rejected))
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

/// Files that are loaded into a table.
struct Load<'a> {
    def: &'a Arc<TableDef>,
    columns: &'a [String],
    paths: Vec<PathBuf>,
    options: Options,
    casts: CastRules,
    /// Why only the listed columns may be loaded, if the user lacks INSERT on others.
    column_privileges: Option<String>,
    /// Where the file is if it is the client's.
    of_client: Option<&'a ClientFiles>,
    /// The content of the one file, if it is an upload.
    body: Option<&'a upload::Body<'a>>,
}

impl Load<'_> {
    fn target(&self) -> Result<Table> {
        Ok(Table { order: (!self.columns.is_empty()).then(|| self.columns.to_vec()), ..file_table(self.def, false)? })
    }

    /// Only delimited text has options, and only it follows the column list. Other formats name their own columns.
    fn checked(&self, source: Source) -> Result<Source> {
        match &self.column_privileges {
            Some(missing) if source.options().is_none() => {
                Err(Error::Denied(format!("{missing}, so it can load only CSV and TSV")))
            }
            _ => Ok(source.with_casts(self.casts)),
        }
    }

    /// Hands on all rows; how many were left out, and where they are.
    fn run(&self, rows: &mut dyn Rows) -> Result<Option<(u64, PathBuf)>> {
        let target = self.target()?;
        let mut rejected = Rejected::new(&self.def.name, self.options.skip_bad_rows);
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        if let (Some(body), [path]) = (self.body, &self.paths[..]) {
            let sink = &mut FileRows { rows, path, rejected: &mut rejected };
            body.with_source(path, &self.options, &target, |source| self.checked(source)?.read(&target, threads, sink))?;
            return Ok(None);
        }
        if let (Some(files), [name]) = (self.of_client, &self.paths[..]) {
            let input = files(&name.to_string_lossy()).map_err(|error| Error::Invalid(format!("{}: {error}", name.display())))?;
            let source = self.checked(Source::of_stream(input, name, &self.options, Some(&target))?)?;
            source.read(&target, threads, &mut FileRows { rows, path: name, rejected: &mut rejected })?;
            return Ok(rejected.finish()?);
        }
        for (path, constants) in Files::constants(&self.paths, &self.options) {
            let target = target.with_cast_folders(constants, self.casts).map_err(stoa_exec::Error::from)?;
            let source = self.checked(Source::open(path, &self.options, Some(&target), Arc::new(|_| ()))?)?;
            source.read(&target, threads, &mut FileRows { rows: &mut *rows, path, rejected: &mut rejected })?;
        }
        Ok(rejected.finish()?)
    }
}
