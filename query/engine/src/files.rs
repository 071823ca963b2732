//! Rows of files for tables of a store.

use std::path::Path;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::{Failure, FailureKind};
use stoa_files::{BadRow, Place, Rejected, Sink, Table};

use crate::{Error, Result, Rows};

/// A table as files see it. `inferred`: its types were found out from a file.
///
/// # Errors
/// If a default is damaged.
pub fn file_table(def: &TableDef, inferred: bool) -> Result<Table> {
    Ok(stoa_exec::load_target(def, inferred)?)
}

/// A table for the rows of a file whose folders are named after columns: these are not in the file.
///
/// # Errors
/// If a value does not fit its column.
pub fn with_folders(table: &Table, values: Vec<(String, ArrayRef)>) -> Result<Table> {
    Ok(table.with_folders(values).map_err(stoa_exec::Error::from)?)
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
pub(crate) fn in_file(error: Error, file: &Path) -> Error {
    match error {
        Error::Node(failure) if failure.kind == FailureKind::User => Error::Known(failure.cause, failure.message),
        error if error.kind() == FailureKind::DuplicateKey => {
            Error::Node(Failure::new(FailureKind::DuplicateKey, format!("{}: {error}", file.display())))
        }
        error if error.is_conflict() || error.is_lost_node() => error,
        error => Error::Known(error.cause(), format!("{}: {error}", file.display())),
    }
}
