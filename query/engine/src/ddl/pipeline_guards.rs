//! Keeps statements on tables away from the offsets of pipelines, and keeps each pipeline attached to its target.

use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_plan::names::{TableName, without_tags};
use stoa_sql::{Access, PipelineStatement, Statement};

use super::Ddl;
use crate::names::kinds::is_load_state;
use crate::names::same_name;
use crate::names::temporary::is_temporary;
use crate::{Error, Result, Store};

/// Refuses to drop, replace or rename the target of a pipeline, whose offsets describe the rows of that table.
///
/// The caller holds the DDL lock on the table's name, which CREATE PIPELINE also takes.
pub(super) fn check_unreferenced(store: &dyn Store, def: &TableDef, action: &str) -> Result<()> {
    let TableName { database, table } = TableName::decode(&def.name);
    if def.is_temporary() {
        return Ok(());
    }
    let home = database.map(|database| store.in_database(database)).transpose()?;
    let pipelines = home.as_deref().unwrap_or(store).pipeline_tables();
    match pipelines.iter().find(|def| def.pipeline().is_some_and(|pipeline| same_name(&pipeline.target, table))) {
        None => Ok(()),
        Some(pipeline) => Err(Error::Invalid(format!(
            "cannot {action} table '{table}' because it is referenced by {}: use DROP PIPELINE first",
            without_tags(&pipeline.name)
        ))),
    }
}

impl Ddl<'_> {
    /// Checks the names of a statement on the client's coordinator, which knows the temporary tables.
    pub(crate) fn check_pipeline_names(&self, statement: &Statement) -> Result<()> {
        // The binder does not find the tables of pipelines.
        if matches!(statement, Statement::Query(_)) || statement.access() == Access::Write {
            return Ok(());
        }
        if statement.clone().names_mut().iter().any(|name| is_load_state(name)) {
            return Err(Error::Invalid("this name is reserved for pipelines and idempotency keys".into()));
        }
        let Statement::Pipeline(statement) = statement else { return Ok(()) };
        let Some(TableName { database, table: name }) = statement.name().map(TableName::decode) else { return Ok(()) };
        if name.trim().is_empty() || name.contains(char::is_control) {
            return Err(Error::Invalid(format!("invalid pipeline name {name:?}")));
        }
        let PipelineStatement::Create { definition, .. } = &**statement else { return Ok(()) };
        let target = &definition.table;
        if is_temporary(target) || self.writes.queries().view().view.temporary_entry(target).is_some() {
            return Err(Error::Known(Cause::NotSupported, "a pipeline cannot load a temporary table or view".into()));
        }
        let [own, of_target] =
            [database, TableName::decode(target).database].map(|name| name.unwrap_or(self.writes.store().database_name()));
        if own != of_target {
            return Err(Error::Invalid(format!(
                "pipeline '{name}' must be in the database of its table, '{of_target}', not in '{own}'"
            )));
        }
        Ok(())
    }
}
