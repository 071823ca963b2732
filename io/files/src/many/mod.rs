//! Several files as one table: their columns by name, those that folders called `key=value` stand for, and the name of the file.

pub(crate) mod lake;
mod listing;
mod load;
mod look_ahead;
mod narrowing;
mod paths;
mod reading;
mod row_groups;
mod schema;
mod seen;
mod share;
mod snapshot;
mod snapshot_statistics;
mod statistics;
mod stream;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray, new_null_array};
use parking_lot::Mutex;
use stoa_plan::DataType;

use crate::error::inferring;
use crate::parquet::Summary;
use crate::remote::is_address;
use crate::{
    BadRow, Column, ColumnRequest, Error, Filters, Note, Options, Place, Result, Sink, Source, Table, evidence::evidence,
};

pub use self::listing::{expand, expand_cancellable};
pub(crate) use self::narrowing::{check_leaves, may_narrow};
pub use self::paths::decoded as percent_decoded;
pub(crate) use self::paths::{NULL_FOLDER, is_plain_in_folder};
pub(crate) use self::reading::in_types_of;
pub(crate) use self::schema::Found;
pub use self::seen::{SeenFile, is_below};
pub(crate) use self::share::Part;
pub use self::share::{ShareReader, SharedTable, read_share, write_share};
pub use self::snapshot::read_fields;
pub use self::stream::Stream;

/// Files whose columns are looked at before any row is read, if not all are asked for.
const LOOKED_AT: usize = 100;
/// The column with the names of the files.
const FILENAME: &str = "filename";

/// Files that are one table, or a share of these.
#[derive(Default)]
pub struct Files {
    paths: Vec<PathBuf>,
    /// The part that is read of each of them; empty: all of all.
    parts: Vec<(SeenFile, Part)>,
    /// See [`Files::for_load`].
    target: Option<load::Target>,
    /// See [`Files::of_snapshot`]. It has no paths: each scan reads other `Files`, which are `selected`.
    snapshot: Option<snapshot::Unselected>,
    selected: Option<snapshot::Selected>,
    /// How many files the whole table has.
    count: usize,
    /// The first of them is the first here.
    has_first: bool,
    options: Options,
    /// The same with the form of numbers and dates that another of the files has, for those that do not show theirs.
    forms: Options,
    /// The columns of the files, and behind them those that each file has one value of.
    columns: Vec<(String, DataType)>,
    constants: Vec<ArrayRef>,
    /// The columns of the files under `native_types`. A share has none, since scans name their types.
    native: Vec<Found>,
    /// The same from [`Source::found_numbers`].
    numbers: Vec<Found>,
    has_schema: bool,
    /// How many rows had not fitted the types of others before.
    known: usize,
    /// Columns have names of their own, not those that are made where a file has none.
    named: bool,
    /// The first file, which is open already.
    first: Mutex<Option<Source>>,
    /// Those of the Parquet files that were inspected, from the first file on.
    summaries: Vec<Arc<Summary>>,
    /// See [`Files::allow_claims`].
    allows_claims: AtomicBool,
    has_wrong_claims: AtomicBool,
    understood: Option<String>,
    notes: Vec<Note>,
}

/// What is known of a file that was opened and closed again.
struct Inspected {
    found: Vec<Found>,
    native: Vec<Found>,
    numbers: Vec<Found>,
    forms: Options,
    summary: Option<Arc<Summary>>,
}

impl Files {
    /// Finds out what files hold.
    ///
    /// # Errors
    /// If one is not there, or is not understood.
    pub fn open(paths: Vec<PathBuf>, options: &Options) -> Result<Files> {
        if let Some(pipe) = paths.iter().find(|path| options.all_rows && !path.is_file() && !is_address(path)) {
            return Err(Error::content(pipe, "all_rows is not supported for input that can only be read once"));
        }
        let files = Files::look(paths, options)?;
        if options.all_rows { files.with_all_types() } else { Ok(files) }
    }

    /// The same files in types that keep all rows, each of which is read for that.
    fn with_all_types(mut self) -> Result<Files> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        loop {
            let columns: Vec<u32> = (0..self.columns.len() as u32).collect();
            let read = self.read(&columns, &Filters::default(), threads, &mut Unread);
            let is_done = !self.is_outdated();
            if is_done {
                read?;
            }
            self = Files::look(self.paths, &self.options)?;
            if is_done {
                return Ok(self);
            }
        }
    }

    /// Finds out what files hold by some of their rows.
    fn look(paths: Vec<PathBuf>, options: &Options) -> Result<Files> {
        let path = paths.first().ok_or_else(|| Error::content(Path::new(""), "no files found"))?;
        let (known, others) = (evidence(&paths), looked_at(&paths, options));
        let first = open(path, options, None).or_else(|error| {
            // What one file leaves open another one may show.
            let shown = others.iter().filter_map(|other| Some(inspect(other, options).ok()?.forms));
            let forms = shown.filter(|forms| forms != options).find_map(|forms| open(path, &forms, None).ok());
            forms.ok_or(error)
        })?;
        let (mut columns, mut numbers, mut forms) = (first.found(), first.found_numbers(), first.forms(options));
        let (mut native, mut summaries) = (inferring(path, || first.found_native())?, Vec::from_iter(first.summary()));
        let mut unite = |inspected: Inspected| {
            schema::unite(&mut columns, inspected.found);
            schema::unite(&mut numbers, inspected.numbers);
            summaries.extend(inspected.summary.filter(|_| (1..=LOOKED_AT).contains(&summaries.len())));
            inferring(path, || schema::unite_native(&mut native, inspected.native))
        };
        if !others.is_empty() {
            let mut flawed = vec![];
            for (path, inspected) in others.iter().zip(inspect_all(&others, options)) {
                match inspected {
                    Ok(inspected) => {
                        forms = if forms == *options { inspected.forms.clone() } else { forms };
                        unite(inspected)?;
                    }
                    Err(_) => flawed.push(path),
                }
            }
            for path in flawed {
                unite(inspect(path, &forms)?)?;
            }
        }
        if columns.is_empty() {
            // The error of the first file says why.
            first.columns()?;
        }
        let columns: Vec<_> = columns.into_iter().map(|(name, ty)| (name, ty.unwrap_or(DataType::Utf8))).collect();
        let mut files = Files {
            named: are_named(&columns),
            columns,
            native,
            numbers,
            has_schema: first.has_schema(),
            summaries,
            count: paths.len(),
            has_first: true,
            understood: first.options(),
            notes: first.notes().to_vec(),
            first: Mutex::new(Some(first)),
            options: options.clone(),
            forms,
            known,
            paths,
            ..Files::default()
        };
        files.add_constants();
        Ok(files)
    }

    /// Adds the columns that each file has one value of. A file's own column of that name comes first.
    fn add_constants(&mut self) {
        let mut found = if self.options.hive_partitioning == Some(false) { vec![] } else { paths::keys(&self.paths) };
        if self.options.filename {
            let names: StringViewArray = self.paths.iter().map(|path| Some(path.display().to_string())).collect();
            found.push(paths::Key { name: FILENAME.to_owned(), ty: DataType::Utf8, values: Arc::new(names) });
        }
        for paths::Key { name, ty, values } in found {
            if !self.columns.iter().any(|(known, _)| known.eq_ignore_ascii_case(&name)) {
                self.columns.push((name, ty));
                self.constants.push(values);
            }
        }
    }

    /// The files.
    #[must_use]
    pub fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// Names and types of the columns.
    #[must_use]
    pub fn columns(&self) -> &[(String, DataType)] {
        &self.columns
    }

    /// Names and types of the columns under `native_types`.
    #[must_use]
    pub fn native_columns(&self) -> Vec<(String, DataType)> {
        let native = |at: usize| self.native.get(at).and_then(|(_, ty)| *ty);
        self.columns.iter().enumerate().map(|(at, (name, ty))| (name.clone(), native(at).unwrap_or(*ty))).collect()
    }

    /// The positions of the TEXT columns that hold decimals too wide for DECIMAL.
    #[doc(hidden)]
    #[must_use]
    pub fn wide_decimals(&self) -> Vec<usize> {
        let types = self.columns.iter().zip(&self.numbers).map(|(column, number)| (column.1, number.1));
        types.enumerate().filter(|(_, types)| *types == (DataType::Utf8, Some(DataType::Float64))).map(|(at, _)| at).collect()
    }

    /// Whether the types are declared by the files rather than inferred from rows.
    #[must_use]
    pub fn has_schema(&self) -> bool {
        self.has_schema
    }

    /// How the first file is written, as options that say so; `None` if it says that itself.
    #[must_use]
    pub fn understood(&self) -> Option<&str> {
        self.understood.as_deref()
    }

    /// What people should know of the first file.
    #[must_use]
    pub fn notes(&self) -> &[Note] {
        &self.notes
    }

    /// Whether a row has come meanwhile that does not fit the types that others have: opened again, the files have other types.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        evidence(&self.paths) > self.known
    }

    /// The options with the form of numbers and dates that the files show.
    #[must_use]
    pub fn forms(&self) -> &Options {
        &self.forms
    }

    /// Files with what the names of their folders say, as arrays of one value.
    #[must_use]
    pub fn constants<'a>(paths: &'a [PathBuf], options: &Options) -> Vec<(&'a Path, Vec<(String, ArrayRef)>)> {
        let keys = if options.hive_partitioning == Some(false) { vec![] } else { paths::keys(paths) };
        let of = |at: usize| keys.iter().map(|key| (key.name.clone(), key.values.slice(at, 1))).collect();
        paths.iter().enumerate().map(|(at, path)| (path.as_path(), of(at))).collect()
    }

    /// How many of the columns are those of the files.
    fn own(&self) -> usize {
        self.columns.len() - self.constants.len()
    }

    /// Some of the columns as a table for the rows of a file.
    fn table(&self, columns: impl Iterator<Item = usize>, requests: &[ColumnRequest], file: usize) -> Table {
        let column = |(position, at): (usize, usize)| {
            let (name, ty) = &self.columns[at];
            let ty = requests.get(position).map(|request| request.ty).filter(|own| own.stored() != ty.stored()).unwrap_or(*ty);
            let constant = at.checked_sub(self.own()).map(|at| self.constants[at].slice(file, 1));
            // With `union_by_name = false` a column that is missing may be one that is spelt otherwise.
            let missing = (self.options.union_by_name != Some(false)).then(|| new_null_array(&ty.to_arrow(), 1));
            Column {
                name: name.clone(),
                ty: ty.to_arrow(),
                nullable: true,
                max_length: None,
                sql_type: ty.name(),
                default: constant.or(missing),
            }
        };
        Table {
            name: "files".into(),
            columns: columns.enumerate().map(column).collect(),
            order: None,
            by_name: true,
            inferred: true,
        }
    }

    /// A file, ready to be read.
    fn source(&self, file: usize) -> Result<Source> {
        let path = &self.paths[file];
        let is_first = file == 0 && self.has_first;
        if is_first {
            if let Some(first) = self.first.lock().take() {
                return Ok(first);
            }
            if !path.is_file() && !is_address(path) {
                let what = "a pipe can only be read once: store its rows with CREATE TEMPORARY TABLE ... AS SELECT";
                return Err(Error::content(path, what));
            }
        }
        let known = (!is_first && self.named).then(|| self.table(0..self.own(), &[], file));
        let source = open(path, &self.options, known.as_ref())
            .or_else(|error| if self.forms == self.options { Err(error) } else { open(path, &self.forms, known.as_ref()) })?;
        // It was not looked at when the columns were found.
        if self.options.union_by_name.is_none() && self.count > LOOKED_AT {
            let is_new = |(name, _): &Found| !self.columns.iter().any(|(known, _)| name.trim().eq_ignore_ascii_case(known));
            if let Some((name, _)) = source.found().into_iter().find(is_new) {
                let what = format!("the other files have no column '{name}': use union_by_name = true to combine their columns");
                return Err(Error::content(path, what));
            }
        }
        Ok(source)
    }
}

/// Takes rows that nobody wants, so that each of them is made.
struct Unread;

impl Sink for Unread {
    type Error = Error;

    fn rows(&mut self, _: &RecordBatch, _: Place) -> Result<()> {
        Ok(())
    }

    fn bad_row(&mut self, _: &Path, _: &BadRow) -> Result<()> {
        Ok(())
    }
}

/// Whether columns have names of their own, not those that are made where a file has none.
fn are_named(columns: &[(String, DataType)]) -> bool {
    columns.iter().enumerate().any(|(at, (name, _))| *name != format!("column_{}", at + 1))
}

/// The files after the first one whose columns are looked at before any row is read: all of them, or some from all over if they are many.
fn looked_at(paths: &[PathBuf], options: &Options) -> Vec<PathBuf> {
    let step = match options.union_by_name {
        Some(false) => return vec![],
        Some(true) => 1,
        None => paths.len().div_ceil(LOOKED_AT).max(1),
    };
    let others = paths.iter().skip(1).enumerate();
    others.filter(|(at, path)| at % step == 0 || evidence(std::slice::from_ref(path)) > 0).map(|(_, path)| path.clone()).collect()
}

fn open(path: &Path, options: &Options, table: Option<&Table>) -> Result<Source> {
    Source::open(path, options, table, Arc::new(|_| ()))
}

fn inspect(path: &Path, options: &Options) -> Result<Inspected> {
    let source = open(path, options, None)?;
    Ok(Inspected {
        found: source.found(),
        numbers: source.found_numbers(),
        native: inferring(path, || source.found_native())?,
        forms: source.forms(options),
        summary: source.summary(),
    })
}

/// Looks into files, several at once.
fn inspect_all(paths: &[PathBuf], options: &Options) -> Vec<Result<Inspected>> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(paths.len());
    let part = paths.len().div_ceil(threads.max(1)).max(1);
    let quota = &stoa_plan::types::internal::TypeQuota::current();
    let look = |paths: &[PathBuf]| quota.apply(|| paths.iter().map(|path| inspect(path, options)).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        let parts: Vec<_> = paths.chunks(part).map(|paths| (paths, scope.spawn(move || look(paths)))).collect();
        // A defect in a reader shows again where the file is read.
        parts.into_iter().flat_map(|(paths, part)| part.join().unwrap_or_else(|_| look(paths))).collect()
    })
}
