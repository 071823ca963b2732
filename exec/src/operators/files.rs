//! Files as an external table.
//!
//! Workers share the stream of rows, and read it in file order if the sink preserves order.

use std::sync::Arc;

use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::DataType;
use stoa_columnstore::{Computed, RowNames, TableDef, conform};
use stoa_files::{Column, ColumnRequest, Files, Filters, Stream, Table};
use stoa_plan::Scan;

use super::external::{ExternalRows, ExternalTable};
use super::parquet::pruning_filters;
use crate::expression::Parameters;
use crate::{Error, Result, Settings};

/// The table whose rows are those of files.
#[must_use]
pub fn file_table(files: Arc<Files>) -> Arc<dyn ExternalTable> {
    Arc::new(FileTable(files))
}

struct FileTable(Arc<Files>);

impl FileTable {
    fn read(&self, columns: &[u32], filters: Filters) -> Box<dyn ExternalRows> {
        Box::new(self.0.stream(columns, filters, rayon::current_num_threads()))
    }
}

impl ExternalTable for FileTable {
    fn files(&self) -> Option<&Arc<Files>> {
        Some(&self.0)
    }

    fn open(&self, columns: &[u32]) -> Result<Box<dyn ExternalRows>> {
        Ok(self.read(columns, Filters::default()))
    }

    fn open_as(&self, columns: Vec<ColumnRequest>, scan: Option<&Scan>) -> Result<Box<dyn ExternalRows>> {
        let filters = scan.map(|scan| pruning_filters(scan, &self.0, &Parameters::new(), &Settings::default()));
        let ordinals: Vec<u32> = columns.iter().map(|column| column.ordinal).collect();
        Ok(self.read(&ordinals, filters.unwrap_or_default().with_requests(columns)))
    }
}

impl ExternalRows for Stream {
    fn next(&self) -> Result<Option<RecordBatch>> {
        Stream::next(self).map_err(|error| Error::Known(error.cause(), error.to_string()))
    }

    fn any(&self) -> Result<Option<RecordBatch>> {
        Stream::any(self).map_err(|error| Error::Known(error.cause(), error.to_string()))
    }
}

/// A table as file readers see it. `inferred`: its types were inferred from a file.
///
/// # Errors
/// If a default is damaged.
pub fn load_target(def: &TableDef, inferred: bool) -> stoa_columnstore::Result<Table> {
    let column = |(ordinal, column): (usize, &stoa_columnstore::ColumnDef)| -> stoa_columnstore::Result<Column> {
        Ok(Column {
            name: column.name.clone(),
            ty: column.ty.clone(),
            nullable: column.nullable,
            // The writer removes the trailing spaces of a CHAR before it checks the length.
            max_length: column.max_length().filter(|_| !column.declaration().strict),
            sql_type: if column.is_instant() { column.logical_type().name() } else { column.sql_type.clone() },
            default: match def.computed(ordinal) {
                // Columns of this type are computed when the rows are written.
                Some(_) => Some(new_null_array(&DataType::Null, 1)),
                None => def.default_value(ordinal)?,
            },
        })
    };
    let columns = def.columns.iter().enumerate().map(column).collect::<stoa_columnstore::Result<_>>()?;
    Ok(Table { name: def.name.clone(), columns, order: None, by_name: false, inferred })
}

/// The rows of [`Files::for_load`], in the column types of their table. An omitted auto-increment column is NULL.
#[must_use]
pub fn loaded_files(files: Arc<Files>, mut def: Arc<TableDef>) -> Arc<dyn ExternalTable> {
    let mut in_order = false;
    for ordinal in 0..def.columns.len() {
        if matches!(def.computed(ordinal), Some(Computed::Numbered { .. })) {
            Arc::make_mut(&mut def).columns[ordinal].nullable = true;
            in_order = true;
        }
    }
    Arc::new(LoadedFiles { files: FileTable(files), def, in_order })
}

struct LoadedFiles {
    files: FileTable,
    def: Arc<TableDef>,
    /// Generated ids follow the order of the files.
    in_order: bool,
}

impl ExternalTable for LoadedFiles {
    fn open(&self, columns: &[u32]) -> Result<Box<dyn ExternalRows>> {
        let columns = columns.iter().map(|ordinal| *ordinal as usize).collect();
        Ok(Box::new(LoadedRows { rows: self.files.open(&[])?, def: self.def.clone(), columns, in_order: self.in_order }))
    }
}

struct LoadedRows {
    rows: Box<dyn ExternalRows>,
    def: Arc<TableDef>,
    columns: Vec<usize>,
    in_order: bool,
}

impl ExternalRows for LoadedRows {
    fn next(&self) -> Result<Option<RecordBatch>> {
        let rows = if self.in_order { self.rows.next() } else { self.rows.any() };
        let Some(rows) = rows? else { return Ok(None) };
        // A value that does not fit is the file's fault, whereas a storage error in a query is fatal.
        let refused = |error: stoa_columnstore::Error| Error::because(error.cause(), error.to_string());
        Ok(Some(conform(&self.def, &rows, RowNames::default()).map_err(refused)?.project(&self.columns)?))
    }
}
