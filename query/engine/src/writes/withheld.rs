//! Removes from the error of a write the names and values of columns that its user may not see.
//!
//! Constraints quote the whole row or key, on whichever node they fail. An inserted row has only the user's own values and defaults, but an
//! updated one keeps stored values.

use stoa_columnstore::{Computed, TableDef};
use stoa_error::internal::{ErrorDetail, Place, Problem};
use stoa_error::{Cause, Failure, FailureKind};

use super::Writes;
use crate::Error;

/// Stands for what is left out.
const OMITTED: &str = "...";

/// The error that the session gets. `updates`: the rows may have stored values.
pub(super) fn withheld(writes: &Writes, def: &TableDef, updates: bool, error: Error) -> Error {
    if !matches!(error.kind(), FailureKind::DuplicateKey | FailureKind::User) || matches!(error, Error::Sql(_)) {
        return error;
    }
    let authorizer = writes.names().authorizer();
    let (listed, readable) = (authorizer.listed_columns(&def.name), authorizer.readable_columns(&def.name).filter(|_| updates));
    let is_shown = |column: &str| listed.has(column) && readable.as_ref().is_none_or(|own| own.contains(&column.to_lowercase()));
    if def.columns.iter().all(|column| is_shown(&column.name)) {
        return error;
    }
    let (text, table) = (error.to_string(), Place::table(&def.name));
    let message = match error.cause() {
        _ if error.kind() == FailureKind::DuplicateKey => {
            let detail = ErrorDetail::parse_duplicate(&text);
            let name =
                detail.and_then(|detail| if let Problem::DuplicateKey { key, .. } = detail.problem { Some(key) } else { None });
            let key = def.declared_keys().into_iter().find(|key| Some(key.name.as_str()) == name && listed.has_key(key));
            if key.as_ref().is_some_and(|key| key.columns().iter().all(|column| is_shown(column))) {
                return error;
            }
            let key = key.as_ref().map_or(OMITTED, |key| &key.name);
            detail.map_or(table, |detail| detail.place).message(Problem::DuplicateKey { key, values: OMITTED })
        }
        Cause::FailedCheck => {
            let Some(check) = def.checks.iter().find(|check| text.contains(&format!("CHECK constraint '{}' (", check.name)))
            else {
                return error;
            };
            table.message(Problem::Other(&format!("the row violates CHECK constraint '{}'", check.name)))
        }
        Cause::Other
        | Cause::WrongValue
        | Cause::WrongNumber
        | Cause::OutOfRange
        | Cause::Overflow
        | Cause::TooLong
        | Cause::NoText
            if updates && may_quote_computed_value(def, &text) =>
        {
            table.message(Problem::Other("a value is invalid; the details require SELECT on all columns"))
        }
        _ => return error,
    };
    Failure { message, ..error.into_failure() }.into()
}

/// Whether an error can be that of a generated column or a CHECK constraint, which read any column.
fn may_quote_computed_value(def: &TableDef, error: &str) -> bool {
    let is_generated = |ordinal| matches!(def.computed(ordinal), Some(Computed::Generated(_)));
    match ErrorDetail::parse(error).and_then(|detail| def.ordinal(detail.place.column?)) {
        Some(ordinal) => is_generated(ordinal),
        None => !def.checks.is_empty() || (0..def.columns.len()).any(is_generated),
    }
}
