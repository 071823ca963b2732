//! Failures as the exceptions of DB-API 2.0, with line and column where they have a place in the text.

use pyo3::prelude::*;
use stoa_error::{Cause, Failure, FailureKind};

/// The module that has the classes.
const MODULE: &str = "stoa._errors";

/// The exception of a failure; `sql`: the text of the statement.
pub fn exception(py: Python<'_>, failure: &Failure, sql: &str) -> PyErr {
    let mut message = failure.message.clone();
    if let Some(excerpt) = failure.place.and_then(|(line, column)| excerpt(sql, line, column)) {
        message.push_str(&excerpt);
    }
    let error = make(py, class(failure), &message, failure.place).unwrap_or_else(|error| error);
    if failure.cause == Cause::NoTable {
        // Without it the error has fewer words.
        let _ = error.value(py).setattr("_no_table", true);
    }
    error
}

/// The class of a failure.
fn class(failure: &Failure) -> &'static str {
    match failure.kind {
        FailureKind::User => match failure.cause {
            Cause::NullValue | Cause::FailedCheck => "IntegrityError",
            Cause::DivisionByZero
            | Cause::Overflow
            | Cause::OutOfRange
            | Cause::TooLong
            | Cause::WrongNumber
            | Cause::WrongValue
            | Cause::NoText => "DataError",
            Cause::ReadOnly
            | Cause::LockTimeout
            | Cause::LockNotAvailable
            | Cause::ReadLocked
            | Cause::StatementTimeout
            | Cause::MaxStatementTime => "OperationalError",
            Cause::NotSupported => "NotSupportedError",
            _ => "ProgrammingError",
        },
        FailureKind::DuplicateKey => "IntegrityError",
        FailureKind::Fatal if failure.cause == Cause::Defect => "InternalError",
        _ => "OperationalError",
    }
}

/// The line of an error with a mark below its column, unless the statement may contain a secret.
fn excerpt(sql: &str, line: u64, column: u64) -> Option<String> {
    /// Characters of the line before and behind the column.
    const SHOWN: usize = 60;
    if stoa_engine::has_password(sql) {
        return None;
    }
    let text = sql.lines().nth(usize::try_from(line).ok()?.checked_sub(1)?)?;
    let column = usize::try_from(column).ok()?.checked_sub(1)?;
    let from = column.saturating_sub(SHOWN);
    let shown: String = text.chars().skip(from).take(2 * SHOWN).map(|c| if c == '\t' { ' ' } else { c }).collect();
    Some(format!("\n  {shown}\n  {}^", " ".repeat(column - from)))
}

fn make(py: Python<'_>, class: &str, message: &str, place: Option<(u64, u64)>) -> PyResult<PyErr> {
    let error = py.import(MODULE)?.getattr(class)?.call1((message,))?;
    error.setattr("line", place.map(|place| place.0))?;
    error.setattr("column", place.map(|place| place.1))?;
    Ok(PyErr::from_value(error))
}

/// An error of a value.
pub fn data_error(py: Python<'_>, message: &str) -> PyErr {
    make(py, "DataError", message, None).unwrap_or_else(|error| error)
}

/// An error of how the package is used.
pub fn interface_error(py: Python<'_>, message: &str) -> PyErr {
    make(py, "InterfaceError", message, None).unwrap_or_else(|error| error)
}
