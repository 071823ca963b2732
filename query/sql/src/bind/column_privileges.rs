//! Column privileges. The scan of a table notes the columns that the user may not read, and each way to name a column checks that.

use sqlparser::ast::Ident;
use stoa_error::{Cause, FailureKind};
use stoa_plan::names::{has_reserved_character, shown};
use stoa_plan::{Expr, Field};

use super::Columns;
use crate::{Catalog, SqlError};

/// Checks that a statement may read at least one column of the table that it changes.
pub(super) fn may_read_target(catalog: &dyn Catalog, table: &str) -> Result<(), SqlError> {
    if catalog.readable_columns(table).is_some_and(|columns| !columns.is_empty()) { Ok(()) } else { catalog.may_read(table) }
}

pub(super) fn column_denied(missing: &str, table: &str) -> SqlError {
    let message = format!("permission denied: the user may not use SELECT on {missing} of table '{table}'");
    SqlError { kind: FailureKind::Denied, ..SqlError::new(message).because(Cause::ColumnDenied) }
}

impl Columns {
    /// Allows only the `readable` ones among the fields of a table.
    pub(super) fn restrict(&mut self, table: &str, fields: &[Field], readable: &[String]) {
        let denied =
            fields.iter().filter(|field| !has_reserved_character(&field.name) && !readable.contains(&field.name.to_lowercase()));
        self.denied.extend(denied.map(|field| (field.id, (shown(table).into_owned(), field.name.clone()))));
    }

    /// Whether the user may read the columns of a value. Hints name no others.
    pub(super) fn is_readable(&self, value: &Expr) -> bool {
        self.first_denied(value).is_none()
    }

    fn first_denied(&self, value: &Expr) -> Option<&(String, String)> {
        if self.denied.is_empty() { None } else { value.columns().iter().find_map(|id| self.denied.get(id)) }
    }

    /// Checks that the user may read the columns of a value. The error names a column only if it is among the `written` names.
    pub(super) fn check_readable(&self, value: &Expr, written: &[Ident]) -> Result<(), SqlError> {
        let Some((table, column)) = self.first_denied(value) else { return Ok(()) };
        // The binder makes up names too, which have no place in the text.
        let is_written = written.iter().any(|name| name.span.start.line > 0 && super::scope::matches(name, column));
        let missing = if is_written { format!("column '{column}'") } else { "all columns".to_owned() };
        Err(column_denied(&missing, table))
    }
}
