//! Column privileges. The scan of a table notes the columns that the user may not read, and each way to name a column checks that.

use stoa_error::{Cause, FailureKind};
use stoa_plan::names::{has_reserved_character, shown};
use stoa_plan::{Expr, Field};

use super::Columns;
use crate::{Catalog, SqlError};

/// Checks that a statement may read at least one column of the table that it changes.
pub(super) fn may_read_target(catalog: &dyn Catalog, table: &str) -> Result<(), SqlError> {
    if catalog.readable_columns(table).is_some_and(|columns| !columns.is_empty()) { Ok(()) } else { catalog.may_read(table) }
}

impl Columns {
    /// Allows only the `readable` ones among the fields of a table.
    pub(super) fn restrict(&mut self, table: &str, fields: &[Field], readable: &[String]) {
        let denied =
            fields.iter().filter(|field| !has_reserved_character(&field.name) && !readable.contains(&field.name.to_lowercase()));
        self.denied.extend(denied.map(|field| (field.id, (shown(table).into_owned(), field.name.clone()))));
    }

    /// Checks that the user may read the columns of a value.
    pub(super) fn check_readable(&self, value: &Expr) -> Result<(), SqlError> {
        if self.denied.is_empty() {
            return Ok(());
        }
        let Some((table, column)) = value.columns().iter().find_map(|id| self.denied.get(id)) else { return Ok(()) };
        let message = format!("permission denied: the user may not use SELECT on column '{column}' of table '{table}'");
        Err(SqlError { kind: FailureKind::Denied, ..SqlError::new(message).because(Cause::ColumnDenied) })
    }
}
