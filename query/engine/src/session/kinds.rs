//! Which statements apply to which kind of catalog object.

use std::sync::Arc;

use stoa_columnstore::{TableDef, TableKind};
use stoa_error::Cause;
use stoa_plan::names::{TableName, shown, without_tags};
use stoa_sql::SqlError;

use super::{is_temporary, materialized_views};
use crate::{Error, Result, Store, existing};

/// What a statement does to the table that it names.
#[derive(Clone, Copy)]
pub(super) enum Operation {
    /// Changes its rows.
    Modify,
    Alter,
    /// Drops or replaces it.
    Drop,
}

impl Operation {
    /// Refuses the kinds to which it does not apply.
    pub fn check(self, def: &TableDef) -> Result<()> {
        match def.kind() {
            TableKind::Table => Ok(()),
            TableKind::Sequence { .. } => Err(self.refused(&def.name, "sequence", Cause::Other)),
            TableKind::Pipeline => Err(self.refused(&def.name, "pipeline", Cause::Other)),
        }
    }

    /// The stored table to apply it to.
    pub fn target(self, store: &dyn Store, name: &str) -> Result<Arc<TableDef>> {
        let def = existing(store, name).map_err(|error| or_view(error, store, name, self))?;
        self.check(&def).map(|()| def)
    }

    /// An [`Error::Sql`], so that a coordinator with a stale catalog tries again.
    fn refused(self, name: &str, kind: &str, cause: Cause) -> Error {
        let name = without_tags(&shown(name));
        let message = match self {
            Operation::Modify => format!("'{name}' is a {kind} and cannot be modified"),
            Operation::Alter => format!("'{name}' is a {kind}, which cannot be altered"),
            Operation::Drop => format!("'{name}' is a {kind}: use DROP {}", kind.to_uppercase()),
        };
        Error::Sql(SqlError { cause, ..SqlError::new(message) })
    }
}

/// Rewords the error about a missing table if a view has the name. Clients get the same error code.
pub(super) fn or_view(error: Error, store: &dyn Store, name: &str, operation: Operation) -> Error {
    if error.cause() == Cause::NoTable && store.view(name).is_some() {
        let kind = if materialized_views::fact_table(store, name).is_some() { "materialized view" } else { "view" };
        operation.refused(name, kind, Cause::NoTable)
    } else {
        error
    }
}

/// Checks that users can change the rows of a table.
///
/// # Errors
/// If it is a sequence or a pipeline.
pub fn check_modifiable(def: &TableDef) -> Result<()> {
    Operation::Modify.check(def)
}

/// Whether SHOW TABLES and `information_schema` list a stored table or view for the session.
pub(crate) fn is_listed(store: &dyn Store, name: &str) -> bool {
    let is_relation = store.table(name).is_none_or(|def| match def.kind() {
        TableKind::Table => true,
        TableKind::Sequence { .. } | TableKind::Pipeline => false,
    });
    let is_hidden = is_temporary(name) || TableName::decode(name).is_dropped() || TableName::decode(name).is_pipeline();
    is_relation && !is_hidden && store.cluster().is_none_or(|cluster| cluster.lists(name))
}
