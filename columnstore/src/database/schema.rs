//! Commits that change several definitions in one log record, and the definitions that a partition receives from a cluster's catalog.

use std::sync::Arc;

use stoa_schema::names::LocalName;

use super::Database;
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{removed_segments, retire};
use crate::definition::TableDef;
use crate::definition::schema_change::{SchemaChange, TableState, TableVersion};
use crate::log::Change;
use crate::table::Table;
use crate::{Error, Result};

impl Database {
    /// Makes all changes in one commit.
    ///
    /// # Errors
    /// [`Error::Altered`] if a table is not of the expected version, [`Error::AlreadyExists`] if a new name is taken, [`Error::Invalid`],
    /// [`Error::Io`]. Nothing is changed then.
    pub fn commit_schema(self: &Arc<Self>, changes: &[SchemaChange]) -> Result<()> {
        self.commit_definitions(|catalog| {
            // Above the version of every table that had one of the names, so that no plan for one table matches another.
            let version =
                changes.iter().flat_map(SchemaChange::tables).map(|table| table.version).fold(catalog.sequence, u64::max) + 1;
            // All old names are given up before any new name is taken.
            let (mut first, mut second) = (vec![], vec![]);
            for change in changes {
                if let SchemaChange::DropView(name) = change {
                    first.push(Change::DropView(name.clone()));
                }
                if let SchemaChange::CreateView { name, sql } = change {
                    let key = name.to_lowercase();
                    let frees = |other: &SchemaChange| matches!(other, SchemaChange::DropView(old) if old.to_lowercase() == key);
                    if catalog.views.contains_key(&key) && !changes.iter().any(frees) {
                        return Err(Error::AlreadyExists(name.clone()));
                    }
                    second.push(Change::CreateView { name: name.clone(), sql: sql.clone() });
                }
                if let Some(table) = change.dropped() {
                    first.push(Change::DropTable(expected(catalog, table)?.id));
                }
                let Some((table, def)) = change.redefined() else { continue };
                let table = expected(catalog, table)?;
                if changes.len() > 1 && table.name() != def.name {
                    first.push(set_aside(table));
                }
                let def = table.def.redefined(def)?.succeeding(table.name(), version);
                second.push(Change::AlterTable { id: table.id, def: Arc::new(def) });
            }
            first.append(&mut second);
            Ok(first)
        })
    }

    /// Gives a table a later version of its definition, as [`Database::alter_table`] does. An older table that still has the name gives it up
    /// in the same commit. Idempotent: nothing happens if the table has that version or a later one.
    ///
    /// # Errors
    /// As [`Database::alter_table`].
    pub fn redefine_table(self: &Arc<Self>, def: &TableDef) -> Result<()> {
        self.retry_ddl(&def.name, || self.commit_definitions(|catalog| redefinition(catalog, def)))
    }

    /// Frees a name that the catalog has dropped or given to another table, if a table older than `version` has it.
    ///
    /// # Errors
    /// As [`Database::drop_table`].
    pub fn release_name(self: &Arc<Self>, name: &str, version: u64) -> Result<()> {
        let release = |catalog: &Catalog| {
            let older = catalog.table(name).filter(|table| table.def.version() < version);
            Ok(older.map(|table| displace(table)).into_iter().collect())
        };
        self.retry_ddl(name, || self.commit_definitions(release))
    }

    fn commit_definitions(self: &Arc<Self>, plan: impl FnOnce(&Catalog) -> Result<Vec<Change>>) -> Result<()> {
        let removed = self.commit(|head| {
            let changes = plan(&head.catalog)?;
            let removed: Vec<_> = changes.iter().flat_map(|change| removed_segments(&head.catalog, change)).collect();
            Ok((changes, removed))
        })?;
        retire(&self.catalog(), &removed);
        Ok(())
    }
}

/// The changes of [`Database::redefine_table`].
pub(super) fn redefinition(catalog: &Catalog, def: &TableDef) -> Result<Vec<Change>> {
    let named = catalog.table(&def.name);
    let earlier = |name: &String| catalog.table(name).filter(|table| table.def.version() < def.version());
    let table = catalog.tables.values().find(|table| def.continues(&table.def)).or(named);
    let table = table.or_else(|| def.former_names().iter().rev().find_map(earlier));
    let table = table.ok_or_else(|| Error::NoSuchTable(def.name.clone()))?;
    // A coordinator of protocol 1.8 may have delivered this version without its lock.
    let order = |def: &TableDef| (def.version(), def.is_locked());
    if named.into_iter().chain([table]).any(|table| order(&table.def) >= order(def)) {
        return Ok(vec![]);
    }
    let displaced = named.filter(|named| named.id != table.id).map(|named| displace(named));
    let altered = Change::AlterTable { id: table.id, def: Arc::new(table.def.redefined(def)?) };
    Ok(displaced.into_iter().chain([altered]).collect())
}

fn expected<'c>(catalog: &'c Catalog, table: &TableVersion) -> Result<&'c Arc<Table>> {
    let found = catalog.table(&table.name).filter(|found| found.def.version() == table.version);
    found.ok_or_else(|| Error::Altered(table.name.clone()))
}

/// Takes its name from a table. One that is being renamed waits for its new definition, which finds it by its identity.
fn displace(table: &Table) -> Change {
    if table.def.state() == TableState::Renaming { set_aside(table) } else { Change::DropTable(table.id) }
}

fn set_aside(table: &Table) -> Change {
    let def = TableDef { name: LocalName::Displaced(&table.id.to_string()).encode(), ..TableDef::clone(&table.def) };
    Change::AlterTable { id: table.id, def: Arc::new(def) }
}
