//! Tables of a statement's own, whose rows are those of files.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use stoa_error::{Cause, FailureKind};
use stoa_exec::ExternalTable;
use stoa_files::internal::LakeFormat;
use stoa_files::{Cancel, Files, Note, Options, SeenFile, SharedTable, write_share};
use stoa_plan::Query;
use stoa_plan::names::LocalName;
use stoa_sql::{FileOptions, FileTable, Zone};

use crate::file_access::FileAccess;
use crate::lake_tables::{self, Lakes};
use crate::stored_values::sql_type_name;
use crate::{Error, GivenTable, Result, Store};

/// Bytes of files from which on the leaves of a cluster read them: what is less is read before they are asked.
const MANY: u64 = 4 << 20;
/// Notes about columns that an error has.
const NOTES: usize = 3;

/// The files of a statement, and the tables that its caller gives.
#[derive(Clone, Default)]
pub struct FileTables {
    tables: Arc<Vec<Opened>>,
    pub(crate) given: Arc<Vec<GivenTable>>,
    /// The system tables that the binder has opened; `None` if the statement cannot stream any.
    pub(crate) streamed: Option<Arc<Mutex<Vec<GivenTable>>>>,
    /// The leaves can read byte ranges of delimited text.
    splits_text: bool,
    /// The rows of queries go to a plain INSERT, which is atomic and ignores their order.
    feeds_insert: bool,
    /// A query has read byte ranges, so its errors may name wrong lines or come from a wrong boundary.
    inexact_errors: Arc<AtomicBool>,
}

/// Files that are a table.
#[derive(Clone)]
pub(crate) struct Opened {
    /// Its name in the statement.
    name: String,
    pub files: Arc<Files>,
    options: FileOptions,
    /// For the leaves of a cluster, if these read it, each its share.
    pub shared: Option<SharedTable>,
}

impl Opened {
    fn new(table: &FileTable, lakes: &mut Lakes<'_>, access: &FileAccess, cancel: &Cancel) -> Result<Opened> {
        let mut snapshot = |format| Ok(Opened::of_snapshot(&table.name, lakes.open(table, format)?, access));
        if let Some(format) = lake_tables::format_of(table) {
            return snapshot(format);
        }
        let options = Options { cancel: cancel.clone(), ..Options::of_table(&table.options).map_err(Error::Invalid)? };
        let paths: Vec<PathBuf> = match table.paths.iter().map(|name| access.expand(name, cancel)).collect::<Result<Vec<_>>>() {
            Err(Error::File(error))
                if table.options.is_empty()
                    && table.paths.len() == 1
                    && let Some(format) = LakeFormat::of_refused(&error) =>
            {
                return snapshot(format);
            }
            paths => paths?.concat(),
        };
        // What is found out of them is of files that were so, or of later ones, which leaves refuse.
        let seen = access.look(&paths);
        let files = Arc::new(Files::open(paths, &options)?);
        let shared = seen.and_then(|seen| SharedTable::new(&table.name, &files, &table.options, seen));
        Ok(Opened { name: table.name.clone(), files, options: table.options.clone(), shared })
    }

    fn of_snapshot(name: &str, files: Arc<Files>, access: &FileAccess) -> Opened {
        let shared = access.look(&[]).and_then(|seen| SharedTable::new(name, &files, &[], seen));
        Opened { name: name.to_owned(), files, options: vec![], shared }
    }
}

/// Options by their names in SQL.
///
/// # Errors
/// If there is none of a name, or it does not take the value.
pub(crate) fn file_options(given: &FileOptions) -> Result<Options> {
    Options::named(given).map_err(Error::Invalid)
}

/// Whether a statement failed because of its input. It has then changed nothing, and an open transaction goes on.
pub(crate) fn is_data_error(error: &Error) -> bool {
    matches!(error.kind(), FailureKind::User | FailureKind::DuplicateKey)
        && !matches!(error.cause(), Cause::LockTimeout | Cause::Deadlock | Cause::RowLocked | Cause::RowChanged)
}

impl FileTables {
    /// Finds out what the files hold.
    ///
    /// # Errors
    /// If one is not there, is not for the session, or is not understood.
    pub fn open(tables: &[FileTable], access: &FileAccess) -> Result<FileTables> {
        FileTables::open_cancellable(tables, access, Zone::UTC, &Cancel::default())
    }

    /// As [`FileTables::open`], in the time zone of a session. Opening and reading stop on cancellation.
    pub(crate) fn open_cancellable(tables: &[FileTable], access: &FileAccess, zone: Zone, cancel: &Cancel) -> Result<FileTables> {
        let mut lakes = Lakes::new(access, zone, cancel);
        let open = |table: &FileTable| Opened::new(table, &mut lakes, access, cancel);
        Ok(FileTables { tables: Arc::new(tables.iter().map(open).collect::<Result<_>>()?), ..FileTables::default() })
    }

    /// Adds a table of [`Files::of_snapshot`].
    pub(crate) fn with_snapshot(mut self, name: &str, files: Files, access: &FileAccess) -> FileTables {
        Arc::make_mut(&mut self.tables).push(Opened::of_snapshot(name, Arc::new(files), access));
        self
    }

    /// One table of [`Files::for_load`].
    pub(crate) fn of_load(name: &str, files: Files, options: FileOptions, access: &FileAccess) -> FileTables {
        let files = Arc::new(files);
        let shared = access.look(files.paths()).and_then(|seen| SharedTable::new(name, &files, &options, seen));
        FileTables { tables: Arc::new(vec![Opened { name: name.to_owned(), files, options, shared }]), ..FileTables::default() }
    }

    /// Leaves the files that are large to the leaves of a cluster, if these have them too.
    pub(crate) fn shared_by(mut self, store: &dyn Store, cancel: &Cancel) -> FileTables {
        let net = store.net();
        self.splits_text = net.leaves > 1 && store.deployment().splits_files();
        let may_be_remote = |table: &&mut Opened| self.splits_text && table.shared.is_none() && !table.files.is_snapshot();
        for table in Arc::make_mut(&mut self.tables).iter_mut().filter(may_be_remote) {
            let seen = SeenFile::look_remote(table.files.paths(), net.leaves, cancel);
            table.shared = seen.and_then(|seen| SharedTable::new(&table.name, &table.files, &table.options, seen));
        }
        let is_large = |table: &SharedTable| net.leaves > 1 && (table.bytes() >= MANY || net.always_shuffle);
        let large =
            self.sharing(&|table| is_large(table) && (!table.files.is_snapshot() || store.deployment().reads_snapshots()));
        let have_files = |all: Vec<u8>| store.deployment().leaves_have_files(&all);
        let all = || write_share(&large.shared().collect::<Vec<_>>(), 0, 1);
        if large.are_shared() && all().is_ok_and(have_files) { large } else { large.read_here() }
    }

    /// The same for a process that reads all of them itself.
    pub(crate) fn read_here(&self) -> FileTables {
        self.sharing(&|_| false)
    }

    /// The same where leaves read none but some of the files.
    fn sharing(&self, is_shared: &dyn Fn(&SharedTable) -> bool) -> FileTables {
        let table = |table: &Opened| Opened { shared: table.shared.clone().filter(is_shared), ..table.clone() };
        FileTables { tables: Arc::new(self.tables.iter().map(table).collect()), ..self.clone() }
    }

    /// The same files for the input of a plain INSERT on the leaves.
    pub(crate) fn feeding_insert(&self) -> FileTables {
        FileTables { feeds_insert: true, ..self.clone() }
    }

    /// The same files for one query. Delimited text is cut into ranges if the query verifies all of them before it yields a row.
    #[must_use]
    pub fn for_query(&self, query: &Query) -> FileTables {
        let mut files = self.clone();
        if self.splits_text {
            for table in Arc::make_mut(&mut files.tables) {
                let splits = |shared: &mut SharedTable| shared.may_have_text() && query.drains(&shared.name, self.feeds_insert);
                if let Some(shared) = table.shared.take_if(splits) {
                    table.shared = Some(shared.splitting_text());
                    self.inexact_errors.store(true, Ordering::Relaxed);
                }
            }
        }
        files
    }

    /// Whether the leaves read a table.
    pub(crate) fn is_shared(&self, name: &str) -> bool {
        self.shared().any(|table| table.name == name)
    }

    /// The files that leaves read.
    fn shared(&self) -> impl Iterator<Item = &SharedTable> {
        self.tables.iter().filter_map(|table| table.shared.as_ref())
    }

    /// Whether leaves read some of them. A query that fails then is run again with files that are read here.
    #[must_use]
    pub fn are_shared(&self) -> bool {
        self.shared().next().is_some()
    }

    /// The same files beside other tables that a caller gives.
    pub(crate) fn with_given(&self, given: Vec<GivenTable>) -> FileTables {
        FileTables { given: Arc::new(given), ..self.clone() }
    }

    /// The same files for one statement, which may also stream system tables.
    pub(crate) fn with_streaming(self) -> FileTables {
        FileTables { streamed: Some(Arc::default()), ..self }
    }

    /// The share that a leaf, one of so many, reads of the files that a fragment scans; nothing if it scans none.
    ///
    /// # Errors
    /// If there are too many files.
    pub fn share(&self, fragment: &Query, leaf: usize, of: usize) -> Result<Vec<u8>> {
        let scans = fragment.scans();
        let is_scanned = |table: &&SharedTable| scans.iter().any(|scan| scan.is_on_leaves() && scan.table == table.name);
        let scanned: Vec<&SharedTable> = self.shared().filter(is_scanned).collect();
        if scanned.is_empty() { Ok(vec![]) } else { Ok(write_share(&scanned, leaf, of)?) }
    }

    /// Whether an error may be one of leaves that read files: this process may be able to read them, or knows more about what is wrong.
    pub(crate) fn may_have_failed_on_leaves(&self, error: &Error) -> bool {
        if is_data_error(error) && self.inexact_errors.load(Ordering::Relaxed) {
            return true;
        }
        let Error::Node(failure) = error else { return false };
        let is_of_rows = matches!(failure.cause, Cause::DivisionByZero | Cause::Overflow | Cause::SeveralRows);
        let is_final = matches!(
            failure.kind,
            FailureKind::Cancelled | FailureKind::Denied | FailureKind::Conflict | FailureKind::DuplicateKey
        );
        self.are_shared() && !is_final && !is_of_rows && failure.cause != Cause::RolledBack
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty() && self.given.is_empty() && self.streamed.is_none()
    }

    /// Lets scans rely on the statistics of Parquet files. Given tables rule that out, since they may be readable only once.
    pub(crate) fn allow_claims(&self) {
        self.tables.iter().filter(|_| self.given.is_empty()).for_each(|table| table.files.allow_claims());
    }

    /// Reads the column statistics of the snapshots that a query combines with other tables.
    pub(crate) fn gather_statistics(&self, query: &Query) {
        let scans = if self.tables.is_empty() { vec![] } else { query.scans() };
        let opened = scans.iter().filter(|_| scans.len() > 1).filter_map(|scan| self.opened(&scan.table));
        opened.for_each(|table| table.files.gather_statistics());
    }

    /// Whether a scan has found those statistics to be wrong.
    pub(crate) fn have_wrong_claims(&self) -> bool {
        self.tables.iter().any(|table| table.files.has_wrong_claims())
    }

    /// Whether files have other types than they seemed to have.
    pub(crate) fn are_outdated(&self) -> bool {
        self.tables.iter().any(|table| table.files.is_outdated())
    }

    /// The error of a statement, with what it comes from if a column is a text that seems to be none. `mismatch`: the one of a row that did not fit the
    /// types that the statement had before.
    pub(crate) fn explained(&self, error: Error, mismatch: Option<Error>) -> Error {
        match (error, mismatch) {
            (Error::Sql(_), Some(mismatch)) => mismatch,
            (Error::Sql(mut error), None) if error.cause == Cause::WrongType => {
                let notes = self.tables.iter().flat_map(|table| table.files.notes());
                for note in notes.filter(|note| matches!(note, Note::Text(_))).take(NOTES) {
                    error.message += &format!(" ({note})");
                }
                error.into()
            }
            (error, _) => error,
        }
    }

    pub(crate) fn opened(&self, name: &str) -> Option<&Opened> {
        self.tables.iter().find(|table| table.name == name)
    }

    pub(crate) fn given(&self, name: &str) -> Option<&GivenTable> {
        self.given.iter().find(|table| table.name.eq_ignore_ascii_case(name))
    }

    /// The given table that a scan names.
    pub(crate) fn scanned(&self, name: &str) -> Option<GivenTable> {
        let LocalName::Given(name) = LocalName::decode(name) else { return None };
        self.given(name).cloned().or_else(|| self.streamed.as_ref()?.lock().iter().find(|table| table.name == name).cloned())
    }

    /// The rows of the table of a name, if it is one of these.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        if let Some(given) = self.scanned(name) {
            return Some(given.rows);
        }
        self.opened(name).map(|table| stoa_exec::file_table(table.files.clone()))
    }

    /// Columns and types of the first table, and what else was understood, for people.
    pub(crate) fn describe(&self, native_types: bool) -> Vec<[String; 2]> {
        let Some(Opened { files, .. }) = self.tables.first() else { return vec![] };
        let mut rows = vec![];
        for ((name, plain), (_, native)) in files.columns().iter().zip(files.native_columns()) {
            rows.push([name.clone(), sql_type_name(stoa_sql::internal::external_type(*plain, native, native_types))]);
        }
        rows.extend(files.understood().map(|options| ["(read with)".to_owned(), options.to_owned()]));
        rows.extend(files.notes().iter().map(|note| ["(note)".to_owned(), note.to_string()]));
        rows
    }
}
