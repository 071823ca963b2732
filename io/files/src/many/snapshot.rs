//! The files of a snapshot. They are selected for each scan, once its filters are known.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::buffer::BooleanBuffer;

use super::look_ahead::LookAhead;
use super::{Files, Part};
use crate::parquet::ColumnSummary;
use crate::row_filter::RowFilters;
use crate::snapshot::{DataFile, Manifest, Snapshot, TableSchema};
use crate::{BadRow, Cancel, Column, Error, Filters, Format, Options, Place, Result, RowFilter, Sink, Source, Table};

/// A file is read by one process if it has at most this fraction of a process's rows. All of them share a larger one.
const WHOLE_FILES: u64 = 4;

/// A snapshot whose files are not selected yet.
pub(super) struct Unselected {
    pub snapshot: Arc<dyn Snapshot>,
    /// Which of how many processes this is.
    pub share: (usize, usize),
    /// See [`Files::gather_statistics`].
    pub summaries: OnceLock<Vec<Option<ColumnSummary>>>,
}

/// The files that a scan reads of a snapshot.
pub(super) struct Selected {
    schema: Arc<TableSchema>,
    files: Vec<(Arc<dyn DataFile>, Option<Part>)>,
    look_ahead: LookAhead,
}

/// The files of a manifest that may have rows that pass the filters.
pub(super) fn kept(manifest: &dyn Manifest, schema: &TableSchema, filters: &Filters) -> Vec<usize> {
    let mut kept: Vec<usize> =
        (0..).zip(manifest.candidates()).filter_map(|(file, is_candidate)| is_candidate.then_some(file)).collect();
    if !kept.is_empty() {
        let within_bounds = filters.keep(manifest.rows().len(), &|name| manifest.bounds(schema.position(name)?));
        kept.retain(|file| within_bounds[*file]);
    }
    kept
}

impl Files {
    /// The table of a snapshot. No data file is opened.
    ///
    /// # Errors
    /// If its types cannot be registered.
    #[doc(hidden)]
    pub fn of_snapshot(snapshot: Arc<dyn Snapshot>, cancel: &Cancel) -> Result<Files> {
        let columns = snapshot.schema().columns()?;
        Ok(Files {
            native: columns.iter().map(|(name, _, native)| (name.clone(), Some(*native))).collect(),
            columns: columns.into_iter().map(|(name, ty, _)| (name, ty)).collect(),
            has_schema: true,
            options: Options { format: Some(Format::Parquet), cancel: cancel.clone(), ..Options::default() },
            snapshot: Some(Unselected { snapshot, share: (0, 1), summaries: OnceLock::new() }),
            ..Files::default()
        })
    }

    /// Whether it is the table of a snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn is_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// The files of a snapshot that a scan of some columns reads; `None` if these are plain files.
    pub(super) fn select(&self, columns: &[u32], filters: &Filters) -> Result<Option<Files>> {
        let Some(Unselected { snapshot, share: (share, of), .. }) = &self.snapshot else { return Ok(None) };
        let (schema, mut paths, mut files) = (snapshot.schema(), vec![], vec![]);
        for field in columns.iter().map(|at| &schema.fields()[*at as usize]) {
            if let Some(name) = field.ty.unsupported() {
                return Err(Error::content(format!("column '{}'", field.name).as_ref(), format!("{name} is not supported")));
            }
        }
        snapshot.visit(filters, &mut |manifest| {
            for file in kept(manifest, schema, filters) {
                // Runtime filters differ between processes, so the owner of a file cannot depend on which others are kept.
                let turn = (share + manifest.first_number() + file) % of;
                let is_split = *of > 1 && manifest.rows()[file] > snapshot.rows() / (WHOLE_FILES * *of as u64);
                if is_split || turn == 0 {
                    paths.push(manifest.path(file)?);
                    files.push((manifest.data_file(file)?, is_split.then(|| Part::fraction(turn, *of))));
                }
            }
            Ok(())
        })?;
        Ok(Some(Files::of_selected(paths, Selected::new(schema, files), &self.options.cancel)))
    }

    fn of_selected(paths: Vec<PathBuf>, selected: Selected, cancel: &Cancel) -> Files {
        let columns = selected.schema.stored.iter().map(|stored| (stored.field.name().clone(), stored.sql_type())).collect();
        let options = Options { format: Some(Format::Parquet), cancel: cancel.clone(), ..Options::default() };
        Files { count: paths.len(), paths, columns, options, selected: Some(selected), ..Files::default() }
    }
}

impl Selected {
    fn new(schema: &Arc<TableSchema>, files: Vec<(Arc<dyn DataFile>, Option<Part>)>) -> Selected {
        Selected { schema: schema.clone(), files, look_ahead: LookAhead::default() }
    }

    /// Opens a file for a scan. The table has the key columns of equality deletes after those of the scan.
    pub fn open(&self, files: &Files, file: usize, columns: &[u32], filters: &Filters) -> Result<(Source, Table)> {
        let (path, (entry, part)) = (&files.paths[file], &self.files[file]);
        let mut parquet = self.look_ahead.open(&files.paths, file, &files.options.cancel)?;
        let found = parquet.map_to(&self.schema)?;
        let (mut ordinals, mut filters) = (columns.iter().map(|at| *at as usize).collect::<Vec<_>>(), filters.clone());
        let (deleted, keys) = (entry.deleted_rows()?, entry.deleted_keys()?);
        if !deleted.is_empty() || !keys.is_empty() {
            let rows = filters.rows.get_or_insert(RowFilters { all: vec![], returned: columns.len() });
            for filter in keys {
                let columns = (ordinals.len()..).take(filter.columns().len()).collect();
                ordinals.extend(filter.columns());
                rows.all.push(Arc::new(Moved { filter, columns }));
            }
        }
        let mut table = files.table(ordinals.iter().copied(), &filters.requests, file);
        table.inferred = false;
        for (column, at) in table.columns.iter_mut().zip(ordinals).filter(|(_, at)| found[*at].is_none()) {
            let value = entry.constant(at)?.or_else(|| self.schema.fields()[at].default.clone());
            column.default = Some(self.constant(path, at, value, column)?);
        }
        (parquet.filters, parquet.deleted, parquet.part) = (filters, deleted, part.clone());
        Ok((Source::of_parquet(parquet), table))
    }

    /// The value of a field in the type in which a scan reads it.
    fn constant(&self, path: &Path, field: usize, value: Option<ArrayRef>, column: &Column) -> Result<ArrayRef> {
        let Some(value) = value.filter(|value| value.logical_null_count() == 0) else { return Ok(new_null_array(&column.ty, 1)) };
        let misfit = |what: String| Error::content(path, format!("the partition value or default of '{}': {what}", column.name));
        let value = self.schema.stored[field].converted(&value, column).map_err(|error| misfit(error.what))?;
        crate::fitted(&value, &column.ty).map_err(|error| misfit(error.to_string()))
    }
}

/// A filter whose inputs are at other positions.
#[derive(Debug)]
struct Moved {
    filter: Arc<dyn RowFilter>,
    columns: Vec<usize>,
}

impl RowFilter for Moved {
    fn columns(&self) -> &[usize] {
        &self.columns
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer> {
        self.filter.evaluate(columns)
    }
}

/// A file without partition values and deletes.
struct Whole {
    /// Its path and schema, unless it may lack fields.
    complete: Option<(PathBuf, Arc<TableSchema>)>,
}

impl DataFile for Whole {
    fn constant(&self, field: usize) -> Result<Option<ArrayRef>> {
        let Some((path, schema)) = &self.complete else { return Ok(None) };
        Err(Error::content(path, format!("the file lacks column '{}'", schema.fields()[field].name)))
    }

    fn deleted_rows(&self) -> Result<roaring::RoaringBitmap> {
        Ok(roaring::RoaringBitmap::new())
    }
}

struct Batches<'a>(&'a mut dyn FnMut(&RecordBatch) -> Result<()>);

impl Sink for Batches<'_> {
    type Error = Error;

    fn rows(&mut self, rows: &RecordBatch, _: Place) -> Result<()> {
        (self.0)(rows)
    }

    fn bad_row(&mut self, path: &Path, _: &BadRow) -> Result<()> {
        Err(Error::content(path, "a row does not fit the schema"))
    }
}

/// Reads some fields of a Parquet file that is part of a table's metadata, in their types without `native_types`. These are also the
/// types that the filters of [`DataFile::deleted_keys`] get.
///
/// # Errors
/// If the file cannot be read, it lacks a field although they are required, or `each` fails.
pub fn read_fields(
    path: &Path,
    schema: &Arc<TableSchema>,
    (fields, are_required): (&[usize], bool),
    cancel: &Cancel,
    each: &mut dyn FnMut(&RecordBatch) -> Result<()>,
) -> Result<()> {
    let whole = Whole { complete: are_required.then(|| (path.to_owned(), schema.clone())) };
    let files = Files::of_selected(vec![path.to_owned()], Selected::new(schema, vec![(Arc::new(whole), None)]), cancel);
    let columns: Vec<u32> = fields.iter().map(|at| *at as u32).collect();
    files.read(&columns, &Filters::default(), 1, &mut Batches(each))
}
