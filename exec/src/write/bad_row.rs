//! Rows that a table refuses. They are found in the batch at hand, by bisection, so no source is read twice.

use std::fmt;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{RowNames, TableDef, conform, conform_column};
use stoa_error::internal::{ErrorDetail, Place, Problem, Row};
use stoa_error::{Cause, FailureKind};

use super::{unnamed, value_text};
use crate::Error;

/// A row that a cast or a constraint refuses.
#[derive(Clone, Debug)]
pub struct BadRow {
    /// The table.
    pub table: String,
    /// `None` for a CHECK constraint, or an expression that fails.
    pub column: Option<String>,
    /// Its unit and number in the source.
    pub position: RowNames,
    /// The value of the column as text, unless it is NULL.
    pub value: Option<String>,
    /// Decides the error code.
    pub cause: Cause,
    message: String,
}

impl BadRow {
    pub(super) fn new(def: &TableDef, position: RowNames, cause: Cause, message: String) -> BadRow {
        BadRow { table: def.name.clone(), column: None, position, value: None, cause, message }
    }

    /// A bad value, whose message begins with its place.
    pub(super) fn of_value(
        def: &TableDef,
        ordinal: usize,
        position: RowNames,
        value: String,
        cause: Cause,
        what: &str,
    ) -> BadRow {
        let (column, RowNames { unit, first }) = (&def.columns[ordinal].name, position);
        let message = Place::table(&def.name).column(column).row(unit, first).message(Problem::Other(what));
        BadRow { column: Some(column.clone()), value: Some(value), ..BadRow::new(def, position, cause, message) }
    }
}

impl fmt::Display for BadRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<BadRow> for Error {
    fn from(row: BadRow) -> Error {
        Error::because(row.cause, row.message)
    }
}

/// The message of an error about a row, with the place that `new_place` makes of the old one and its row.
pub fn relocated_message<'a>(
    kind: FailureKind,
    message: &'a str,
    new_place: impl FnOnce(Place<'a>, Row<'a>) -> Option<Place<'a>>,
) -> Option<String> {
    let ErrorDetail { place, problem } = match kind {
        FailureKind::DuplicateKey => ErrorDetail::parse_duplicate(message)?,
        FailureKind::User => ErrorDetail::parse(message)?,
        _ => return None,
    };
    Some(new_place(place, place.row?)?.message(problem))
}

/// Why a stage did not pass its rows on.
pub(super) enum Stop<E> {
    Row(Box<BadRow>),
    Other(E),
}

impl<E> From<BadRow> for Stop<E> {
    fn from(row: BadRow) -> Stop<E> {
        Stop::Row(Box::new(row))
    }
}

impl<E: From<Error>> From<Error> for Stop<E> {
    fn from(error: Error) -> Stop<E> {
        Stop::Other(error.into())
    }
}

impl<E: From<Error>> Stop<E> {
    /// The error for rows that were counted from 1, but have these `numbers` in their source.
    pub fn renumbered(mut self, numbers: &ArrayRef) -> E {
        if let Stop::Row(bad) = &mut self
            && let Some(numbers) = numbers.as_primitive_opt::<UInt64Type>()
            && let Some(number) = numbers.values().get(bad.position.first.saturating_sub(1) as usize)
            && let Some(message) = relocated_message(FailureKind::User, &bad.message, |at, row| Some(at.row(row.unit, *number)))
        {
            bad.message = message;
        }
        self.into_error()
    }

    pub fn into_error(self) -> E {
        match self {
            Stop::Row(row) => Error::from(*row).into(),
            Stop::Other(error) => error,
        }
    }
}

/// Consecutive rows of a source.
#[derive(Clone, Debug)]
pub struct Piece {
    /// At least one.
    pub columns: Vec<ArrayRef>,
    /// The position of the first row.
    pub names: RowNames,
}

impl Piece {
    /// The number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.columns.first().map_or(0, Array::len)
    }

    pub(super) fn position(&self, row: usize) -> RowNames {
        RowNames { first: self.names.first.saturating_add(row as u64), ..self.names }
    }

    pub(super) fn slice(&self, first: usize, rows: usize) -> Piece {
        Piece { columns: self.columns.iter().map(|column| column.slice(first, rows)).collect(), names: self.position(first) }
    }
}

/// Passes rows through a stage.
pub(super) fn through<E: From<Error>>(
    rows: &Piece,
    stage: impl FnOnce(&Piece) -> Result<Vec<ArrayRef>, Stop<E>>,
) -> Result<Piece, E> {
    Ok(Piece { columns: stage(rows).map_err(Stop::into_error)?, names: rows.names })
}

/// The first of some rows that fails, given that one does. `fails` tests the rows at an offset with a length.
pub(super) fn first_failure(rows: usize, fails: impl Fn(usize, usize) -> bool) -> usize {
    let (mut first, mut end) = (0, rows);
    while end - first > 1 {
        let middle = first + (end - first) / 2;
        if fails(first, middle - first) { end = middle } else { first = middle }
    }
    first
}

/// Checks and normalizes the last columns of some rows, which are those of the table.
pub(super) fn conformed<E: From<Error> + From<stoa_columnstore::Error>>(
    def: &TableDef,
    columns: &[ArrayRef],
    names: RowNames,
) -> Result<Vec<ArrayRef>, Stop<E>> {
    let (prefix, values) = columns.split_at(columns.len().saturating_sub(def.columns.len()));
    let (cause, message) = match conform(def, &unnamed(values.iter().cloned())?, names) {
        Ok(rows) => return Ok([prefix, rows.columns()].concat()),
        Err(stoa_columnstore::Error::Known(cause, message)) => (cause, message),
        Err(error) => return Err(Stop::Other(error.into())),
    };
    let Some((column, values)) = def.columns.iter().zip(values).find(|(column, values)| conform_column(column, values).is_err())
    else {
        return Err(Stop::Other(stoa_columnstore::Error::Known(cause, message).into()));
    };
    let row = first_failure(values.len(), |first, rows| conform_column(column, &values.slice(first, rows)).is_err());
    let value = (row < values.len() && values.is_valid(row)).then(|| value_text(values, row).ok()).flatten();
    let position = RowNames { first: names.first.saturating_add(row as u64), ..names };
    Err(BadRow { column: Some(column.name.clone()), value, ..BadRow::new(def, position, cause, message) }.into())
}
