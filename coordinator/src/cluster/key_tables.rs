//! The life cycle of the tables that enforce global keys ([`GlobalKey`]). They enter and leave the catalog in the same commit as their
//! owner or its key. In between they are ordinary sharded tables, which fail over, move and split with their partitions.

use std::sync::Arc;

use stoa_columnstore::internal::{GlobalKey, global_keys};
use stoa_columnstore::{SchemaChange, TableDef};
use stoa_engine::{Error, Result};

use super::{Database, Shared};

/// The global keys of a table, each with its key table.
pub(super) fn of<'a>(database: &Database, owner: &'a TableDef) -> Result<Vec<(GlobalKey<'a>, Arc<TableDef>)>> {
    let found = global_keys(owner).map(|key| Some((key, database.tables.get(&key.table_name())?.clone())));
    Ok(found.collect::<Option<_>>().ok_or_else(|| stoa_columnstore::Error::Altered(owner.name.clone()))?)
}

/// The bytes on disk of a table and its key tables.
pub(super) fn bytes_with_keys(shared: &Shared, database: &Database, owner: String) -> u64 {
    let keys = database.tables.get(&owner).into_iter().flat_map(|def| global_keys(def)).map(GlobalKey::table_name);
    keys.chain([owner]).filter_map(|table| shared.summary(database, table)).map(|summary| summary.bytes).sum()
}

/// The key tables of a new table. It is staged, and so has an identity.
pub(super) fn create(owner: &TableDef) -> Vec<TableDef> {
    global_keys(owner).map(|key| key.definition().with_version(owner.version())).collect()
}

/// The changes of key tables that commit together with a change of their owner.
pub(super) fn follow(database: &Database, change: &SchemaChange) -> Result<Vec<SchemaChange>> {
    let mut wanted =
        Vec::from_iter(change.redefined().into_iter().flat_map(|(_, def)| global_keys(def)).map(GlobalKey::definition));
    let owners = change.tables().filter_map(|table| database.tables.get(&table.name.to_lowercase()));
    let mut changes = vec![];
    for stored in owners.flat_map(|owner| global_keys(owner)).filter_map(|key| database.tables.get(&key.table_name())) {
        match wanted.iter().position(|def| def.name == stored.name).map(|at| wanted.swap_remove(at)) {
            None => changes.push(SchemaChange::Drop(stored.table_version())),
            Some(def) => {
                changes.extend(redefined(stored, def).map(|def| SchemaChange::Alter { table: stored.table_version(), def }));
            }
        }
    }
    if wanted.is_empty() || change.redefined().is_some_and(|(_, def)| def.is_dropped()) {
        return Ok(changes);
    }
    Err(Error::Invalid(format!("table '{}': a global key can be added only by rebuilding the table", change.name())))
}

/// A stored key table after a change of its owner, if it is affected. It keeps its revision if only the owner's name has changed.
fn redefined(stored: &TableDef, wanted: TableDef) -> Option<TableDef> {
    let mut def = stored.clone();
    def.declarations_mut().clone_from(wanted.declarations());
    (def.columns, def.unique_keys) = (wanted.columns, wanted.unique_keys);
    (def != *stored).then(|| def.keeping_revision_of(stored))
}
