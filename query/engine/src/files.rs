//! Rows of files for tables of a store.

use std::path::Path;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::datatypes::DataType;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::{Failure, FailureKind};
use stoa_files::{BadRow, Column, Place, Rejected, Sink, Table};

use crate::{Error, Result, Rows};

/// A table as files see it. `inferred`: its types were found out from a file.
///
/// # Errors
/// If a default is damaged.
pub fn file_table(def: &TableDef, inferred: bool) -> Result<Table> {
    let column = |(ordinal, column): (usize, &stoa_columnstore::ColumnDef)| -> Result<Column> {
        Ok(Column {
            name: column.name.clone(),
            ty: column.ty.clone(),
            nullable: column.nullable,
            max_length: column.max_length(),
            sql_type: if column.is_instant() { column.logical_type().name() } else { column.sql_type.clone() },
            default: match def.computed(ordinal) {
                // Columns of this type are computed when the rows are written.
                Some(_) => Some(new_null_array(&DataType::Null, 1)),
                None => def.default_value(ordinal)?,
            },
        })
    };
    let columns = def.columns.iter().enumerate().map(column).collect::<Result<_>>()?;
    Ok(Table { name: def.name.clone(), columns, order: None, by_name: false, inferred })
}

/// A table for the rows of a file whose folders are named after columns: these are not in the file.
///
/// # Errors
/// If a value does not fit its column.
pub fn with_folders(table: &Table, values: Vec<(String, ArrayRef)>) -> Result<Table> {
    let mut table = table.clone();
    for (name, value) in values {
        if let Some(column) = table.columns.iter_mut().find(|column| column.name.eq_ignore_ascii_case(&name)) {
            column.default = Some(stoa_files::fitted(&value, &column.ty).map_err(stoa_exec::Error::from)?);
        }
    }
    Ok(table)
}

/// Puts the rows of a file into a table.
pub struct FileRows<'a> {
    /// Takes the rows.
    pub rows: &'a mut dyn Rows,
    /// The file.
    pub path: &'a Path,
    /// Keeps those that do not fit.
    pub rejected: &'a mut Rejected,
}

impl Sink for FileRows<'_> {
    type Error = Error;

    fn rows(&mut self, rows: &RecordBatch, place: Place) -> Result<()> {
        let (unit, first) = place.line.map_or((RowNames::ROWS, place.row), |line| (RowNames::LINES, line));
        self.rows.number_rows(&self.path.display().to_string(), unit, first);
        self.rows.push(rows).map_err(|error| in_file(error, self.path))
    }

    fn bad_row(&mut self, path: &Path, bad: &BadRow) -> Result<()> {
        Ok(self.rejected.keep(path, bad)?)
    }
}

/// An error of rows of a file. Errors of a cluster name the file themselves: it may be an earlier one.
fn in_file(error: Error, file: &Path) -> Error {
    match error {
        Error::Node(failure) if failure.kind == FailureKind::User => Error::Known(failure.cause, failure.message),
        error if error.kind() == FailureKind::DuplicateKey => {
            Error::Node(Failure::new(FailureKind::DuplicateKey, format!("{}: {error}", file.display())))
        }
        error if error.is_conflict() => error,
        error => Error::Known(error.cause(), format!("{}: {error}", file.display())),
    }
}
