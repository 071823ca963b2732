//! Which statements apply to which kind of catalog object.

use std::sync::Arc;

use stoa_columnstore::internal::is_withheld;
use stoa_columnstore::{MaterializedView, PipelineDef, TableDef, TableKind};
use stoa_error::{Cause, FailureKind};
use stoa_plan::names::{LocalName, TableName, shown, without_tags};
use stoa_sql::SqlError;

use crate::names::same_name;
use crate::{Error, Result, Store, existing, is_sequence};

/// What a statement does to the table that it names.
#[derive(Clone, Copy)]
pub(crate) enum Operation {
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
            TableKind::GlobalKey => Err(self.refused(&def.name, "key", Cause::Other)),
            TableKind::IngestKeys => Err(self.refused(&def.name, "system table", Cause::Other)),
        }
    }

    /// The stored table to apply it to.
    pub fn target(self, store: &dyn Store, name: &str) -> Result<Arc<TableDef>> {
        let def = existing(store, name).map_err(|error| or_view(error, store, name, self))?;
        if matches!(self, Operation::Modify) { check_user_writes(store, &def) } else { self.check(&def) }.map(|()| def)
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
pub(crate) fn or_view(error: Error, store: &dyn Store, name: &str, operation: Operation) -> Error {
    if error.cause() == Cause::NoTable && store.view(name).is_some() {
        let kind = if fact_table(store, name).is_some() { "materialized view" } else { "view" };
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

/// The hidden table of a pipeline that writes a table.
pub(crate) fn pipeline_of(store: &dyn Store, def: &TableDef, only_mirrors: bool) -> Result<Option<Arc<TableDef>>> {
    let TableName { database, table } = TableName::decode(&def.name);
    if def.is_temporary() {
        return Ok(None);
    }
    let home = database.map(|database| store.in_database(database)).transpose()?;
    let writes = |pipeline: &PipelineDef| {
        (pipeline.is_mirror() || !only_mirrors) && pipeline.targets().iter().any(|target| same_name(target, table))
    };
    Ok(home.as_deref().unwrap_or(store).pipeline_tables().into_iter().find(|def| def.pipeline().is_some_and(writes)))
}

/// As [`check_modifiable`], and refuses the tables of mirrors.
///
/// # Errors
/// If users cannot change its rows.
pub fn check_user_writes(store: &dyn Store, def: &TableDef) -> Result<()> {
    check_modifiable(def)?;
    let Some(pipeline) = pipeline_of(store, def, true)? else { return Ok(()) };
    let (table, pipeline) = (shown(&def.name), without_tags(&pipeline.name));
    Err(Error::Sql(SqlError::new(format!("table '{table}' is read-only because it is mirrored by {pipeline}"))))
}

/// Refuses to read a table that its mirror withholds: a join with the mirror's other tables would show a state that the source never had.
pub(crate) fn check_not_withheld(store: &dyn Store, table: &str) -> std::result::Result<(), SqlError> {
    let Some(def) = store.table(table).filter(|def| is_withheld(def)) else { return Ok(()) };
    let Some(pipeline) = pipeline_of(store, &def, true).map_err(Error::into_sql)? else { return Ok(()) };
    let (table, pipeline) = (shown(&def.name), without_tags(&pipeline.name));
    let message = format!("table '{table}' cannot be read until {pipeline} has copied it: try again after SYNC PIPELINE");
    Err(SqlError { kind: FailureKind::Retryable, ..SqlError::new(message) })
}

/// Whether a name is that of a table in which the engine keeps the state of loads. No statement can use it.
pub(crate) fn is_load_state(name: &str) -> bool {
    matches!(TableName::decode(name).local(), LocalName::Pipeline(_) | LocalName::IngestKeys)
}

/// Whether SHOW TABLES and `information_schema` list a stored table or view for the session.
pub(crate) fn is_listed(store: &dyn Store, name: &str) -> bool {
    let is_relation = store.table(name).is_none_or(|def| match def.kind() {
        TableKind::Table => true,
        TableKind::Sequence { .. } | TableKind::Pipeline | TableKind::GlobalKey | TableKind::IngestKeys => false,
    });
    let decoded = TableName::decode(name);
    let is_hidden = decoded.is_temporary() || decoded.is_dropped() || decoded.is_pipeline() || !is_relation_name(name);
    is_relation && !is_hidden && store.deployment().lists(name)
}

/// Whether a key can be that of a table or view. Other objects are stored among the views too.
pub(crate) fn is_relation_name(name: &str) -> bool {
    !matches!(TableName::decode(name).local(), LocalName::Function(_) | LocalName::Accounts | LocalName::Catalog)
}

/// The materialized views of a database, each after its fact table, whether or not the user may see them.
pub(crate) fn of_database(store: &dyn Store, database: Option<&str>) -> Result<Vec<(String, MaterializedView)>> {
    let other = match database {
        Some(database) => Some(store.separate()?.as_deref().unwrap_or(store).in_database(database)?),
        None => None,
    };
    let (home, mut found) = (other.as_deref().unwrap_or(store), vec![]);
    if !home.views().is_empty() {
        for def in home.tables() {
            let table = TableName { database, table: &def.name };
            found.extend(def.materialized_views().iter().map(|view| (table.encode(), view.clone())));
        }
    }
    Ok(found)
}

/// The fact table of a materialized view; `None` for any other name.
pub(crate) fn fact_table(store: &dyn Store, name: &str) -> Option<String> {
    store.view(name)?;
    let TableName { database, table: plain } = TableName::decode(name);
    of_database(store, database).ok()?.into_iter().find(|(_, view)| same_name(&view.name, plain)).map(|(table, _)| table)
}

/// Whether a query can read it.
pub(crate) fn is_readable(def: &TableDef) -> bool {
    matches!(def.kind(), TableKind::Table | TableKind::Sequence { .. })
}

pub(crate) fn is_owned(def: &TableDef) -> bool {
    def.kind() == TableKind::Sequence { owned: true }
}

/// The sequences that number the rows of a table.
pub(crate) fn sequences_of(def: &TableDef) -> impl Iterator<Item = &str> {
    (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)?.sequence())
}

pub(crate) fn check_exists(store: &dyn Store, name: &str) -> Result<()> {
    store.table(name).filter(|def| is_sequence(def)).map(drop).ok_or_else(|| no_sequence(name))
}

pub(crate) fn no_sequence(name: &str) -> Error {
    Error::Invalid(format!("sequence '{name}' does not exist"))
}
