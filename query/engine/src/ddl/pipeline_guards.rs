//! Keeps statements on tables away from the offsets of pipelines, and keeps each pipeline attached to its target.

use stoa_admin::AdminCommand;
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_plan::names::{TableName, without_tags};
use stoa_sql::{Access, PipelineStatement, Recycle, Statement};

use super::Ddl;
use crate::names::kinds::{is_load_state, pipeline_of};
use crate::names::temporary::is_temporary;
use crate::{Error, Result, Store};

/// Refuses to drop, replace or rename the target of a pipeline, whose offsets describe the rows of that table.
///
/// The caller holds the DDL lock on the table's name, which CREATE PIPELINE also takes.
pub(super) fn check_unreferenced(store: &dyn Store, def: &TableDef, action: &str) -> Result<()> {
    let table = TableName::decode(&def.name).table;
    match pipeline_of(store, def, false)? {
        None => Ok(()),
        Some(pipeline) => Err(Error::Invalid(format!(
            "cannot {action} table '{table}' because it is referenced by {}: use DROP PIPELINE first",
            without_tags(&pipeline.name)
        ))),
    }
}

/// Whether two definitions have the same columns and accept the same rows.
pub(super) fn has_same_rows(a: &TableDef, b: &TableDef) -> bool {
    let column = |def: &TableDef, at: usize| {
        let column = &def.columns[at];
        (column.name.clone(), column.sql_type.clone(), column.nullable, def.computed(at).cloned())
    };
    let columns = |def: &TableDef| Vec::from_iter((0..def.columns.len()).map(|at| column(def, at)));
    columns(a) == columns(b) && (&a.unique_keys, &a.checks, a.ttl()) == (&b.unique_keys, &b.checks, b.ttl())
}

impl Ddl<'_> {
    /// Refuses to drop the database of a mirror, whose slot would then fill the disk of the source.
    pub(crate) fn check_mirrors_remain(&self, statement: &Statement) -> Result<()> {
        let (Statement::Admin(AdminCommand::DropDatabase { name, .. }) | Statement::Recycle(Recycle::DropDatabase { name, .. })) =
            statement
        else {
            return Ok(());
        };
        let tables = self.writes.store().in_database(name).map(|home| home.pipeline_tables()).unwrap_or_default();
        let has_slot =
            |def: &TableDef| def.pipeline().is_some_and(|pipeline| pipeline.is_mirror() && !pipeline.is_restored_mirror());
        let Some(mirror) = tables.iter().find(|def| has_slot(def)) else { return Ok(()) };
        let what = format!("cannot drop database '{name}' because {} mirrors another database", without_tags(&mirror.name));
        Err(Error::Invalid(format!("{what}: use DROP PIPELINE first")))
    }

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
        if definition.is_mirror() {
            return Ok(());
        }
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
