//! CREATE, DROP, ALTER and REFRESH MATERIALIZED VIEW.
//!
//! A materialized view is an ordinary view, and an entry of the same name in the definition of its fact table. Both change in one commit.

mod definition;
pub(super) mod dependents;

use stoa_columnstore::{MaterializedView, SchemaChange, TableDef, TableState};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::internal::StoredSql;
use stoa_sql::{MaterializedViewStatement, Optimize, QueryText, SqlError, Statement};

use self::definition::Sources;
use super::schema::SchemaTransaction;
use super::{alter, indexes, views};
use crate::authorization::row_policies::check_unrestricted;
use crate::names::kinds::fact_table;
use crate::names::same_name;
use crate::statements::expressions::zones::differs_by_zone;
use crate::writes::Writes;
use crate::{Error, Result, Store, existing};

pub(crate) fn run(writes: &Writes, statement: &MaterializedViewStatement, cancel: &CancelToken) -> Result<String> {
    let store = writes.store();
    match statement {
        MaterializedViewStatement::Create { name, if_not_exists: true, .. } if store.view(name).is_some() => {
            Ok(format!("view {name} already exists, skipping"))
        }
        MaterializedViewStatement::Create { name, or_replace, query, .. } => {
            let table = create(writes, name, query, *or_replace, cancel)?;
            let notice = build(store, &table, cancel).err().map(|error| {
                format!("; {}", indexes::warned(writes.queries(), format!("the build continues in the background: {error}")))
            });
            Ok(format!("materialized view {name} created{}", notice.unwrap_or_default()))
        }
        MaterializedViewStatement::Drop { names, if_exists } => drop_views(writes, names, *if_exists, cancel),
        MaterializedViewStatement::Rename { name, if_exists: true, .. } if !is_taken(store, name) => {
            Ok(format!("materialized view {name} does not exist, skipping"))
        }
        MaterializedViewStatement::Rename { name, to, .. } => {
            existing_fact_table(store, name)?;
            alter::rename_tables(writes, &[(name.clone(), to.clone())], cancel)?;
            Ok(format!("materialized view {name} renamed"))
        }
        MaterializedViewStatement::Refresh { name } => {
            let table = existing_fact_table(store, name)?;
            check_alter(store, &table)?;
            build(store, &table, cancel)?;
            Ok(format!("materialized view {name} refreshed"))
        }
    }
}

/// Only segments have states, so the rows in memory are flushed first.
fn build(store: &dyn Store, table: &str, cancel: &CancelToken) -> Result<()> {
    store.optimize(table, Optimize::Flush)?;
    store.update_view_states(table, cancel)
}

/// Commits the view, and returns its fact table.
fn create(writes: &Writes, name: &str, query: &QueryText, or_replace: bool, cancel: &CancelToken) -> Result<String> {
    if writes.cx().has_level_0_nodes() {
        let message = "materialized views require feature level 1: upgrade and start all nodes (see SHOW CLUSTER NODES)";
        return Err(Error::Known(Cause::NotSupported, message.into()));
    }
    let (store, TableName { database, table: plain }) = (writes.store(), TableName::decode(name));
    let refused = |error: Error| Error::Known(error.cause(), format!("cannot create materialized view '{name}': {error}"));
    // This checks the SELECT privileges.
    let sql = stoa_sql::view_text(query, &writes.queries().view(), database.is_some())?;
    let zone = StoredSql::decode(&sql).zone.unwrap_or_else(|| writes.cx().variables.zone());
    let sources = Sources { store, database, zone, changes: &[], fact_table: None };
    let sql = stoa_sql::relocatable_view_text(&sql, &sources).map_err(|error| refused(error.into()))?;
    // SHOW CREATE then reproduces the zone of the states.
    let is_zoned = differs_by_zone(|zone| stoa_sql::bind_stored_view(&sql, &Sources { zone, ..sources }).ok());
    let sql = StoredSql { zone: is_zoned.then_some(zone), ..StoredSql::decode(&sql) }.encode();
    let mut names = sources.tables_of(&sql).map_err(refused)?;
    names.extend(fact_table(store, name));
    let transaction = lock(store, &[name.to_owned()], &names, cancel)?;
    let mut changes = vec![];
    if or_replace && is_taken(store, name) {
        remove(store, &mut changes, name)?;
    } else {
        transaction.check_free(name)?;
    }
    let (table, view) = sources.define(plain, &sql).map_err(refused)?;
    check_alter(store, &table)?;
    edit_views(store, &mut changes, &table, |views| views.push(view))?;
    changes.push(SchemaChange::CreateView { name: name.to_owned(), sql });
    store.commit_schema(changes)?;
    views::warn_of_definer(writes, query);
    Ok(table)
}

fn drop_views(writes: &Writes, names: &[String], if_exists: bool, cancel: &CancelToken) -> Result<String> {
    let store = writes.store();
    let tables: Vec<String> = names.iter().filter_map(|name| fact_table(store, name)).collect();
    let _exclusive = lock(store, names, &tables, cancel)?;
    let mut changes = vec![];
    for (at, name) in names.iter().enumerate() {
        let is_repeated = names[..at].iter().any(|earlier| same_name(earlier, name));
        if !is_repeated && (!if_exists || is_taken(store, name)) {
            remove(store, &mut changes, name)?;
        }
    }
    if !changes.is_empty() {
        store.commit_schema(changes)?;
    }
    Ok(format!("materialized view {} dropped", names.join(", ")))
}

fn lock<'s>(store: &'s dyn Store, views: &[String], tables: &[String], cancel: &CancelToken) -> Result<SchemaTransaction<'s>> {
    SchemaTransaction::begin(store, &views.iter().chain(tables).map(String::as_str).collect::<Vec<_>>(), cancel)
}

/// Adds the changes that drop a materialized view.
fn remove(store: &dyn Store, changes: &mut Vec<SchemaChange>, name: &str) -> Result<()> {
    let table = existing_fact_table(store, name)?;
    check_alter(store, &table)?;
    changes.push(SchemaChange::DropView(name.to_owned()));
    edit_views(store, changes, &table, |views| views.retain(|view| !same_name(&view.name, TableName::decode(name).table)))
}

/// Edits the views of the table that has this name after the changes.
fn edit_views(
    store: &dyn Store,
    changes: &mut Vec<SchemaChange>,
    table: &str,
    edit: impl FnOnce(&mut Vec<MaterializedView>),
) -> Result<()> {
    let edited = |def: TableDef| {
        let mut views = def.materialized_views().to_vec();
        edit(&mut views);
        def.with_materialized_views(views)
    };
    if let Some(def) = changes.iter_mut().filter_map(new_definition).find(|def| same_name(&def.name, table)) {
        *def = edited(def.clone());
        return Ok(());
    }
    let old = existing(store, table)?;
    // Another statement has locked it, and could not commit to a later version.
    if old.state() != TableState::Live {
        return Err(stoa_columnstore::Error::Altered(table.to_owned()).into());
    }
    // With the same revision, running queries and open transactions stay valid.
    let def = edited(TableDef::clone(&old).keeping_revision_of(&old));
    changes.push(SchemaChange::Alter { table: old.table_version(), def });
    Ok(())
}

fn new_definition(change: &mut SchemaChange) -> Option<&mut TableDef> {
    match change {
        SchemaChange::Alter { def, .. } | SchemaChange::Replace { def, .. } => Some(def),
        SchemaChange::Drop(_) | SchemaChange::DropView(_) | SchemaChange::CreateView { .. } => None,
    }
}

/// Like an index, a view adds to the storage and maintenance of its table.
fn check_alter(store: &dyn Store, table: &str) -> Result<()> {
    let needs_alter = Statement::Optimize { table: table.to_owned(), how: Optimize::Flush };
    store.deployment().check(&needs_alter)?;
    check_unrestricted(store, table, "managing its materialized views")
}

fn is_taken(store: &dyn Store, name: &str) -> bool {
    store.view(name).is_some() || store.table(name).is_some()
}

/// Fails with an [`Error::Sql`], so that a coordinator with a stale catalog tries again.
pub(crate) fn existing_fact_table(store: &dyn Store, name: &str) -> Result<String> {
    fact_table(store, name).ok_or_else(|| {
        Error::Sql(if is_taken(store, name) {
            SqlError::new(format!("'{name}' is not a materialized view"))
        } else {
            SqlError { cause: Cause::NoTable, ..SqlError::new(format!("materialized view '{name}' does not exist")) }
        })
    })
}

/// Keeps a statement for ordinary views, which begins with `verb`, away from a materialized one.
pub(super) fn check_ordinary(store: &dyn Store, name: &str, verb: &str) -> Result<()> {
    match fact_table(store, name) {
        Some(_) => Err(Error::Invalid(format!("'{name}' is a materialized view: use {verb} MATERIALIZED VIEW"))),
        None => Ok(()),
    }
}
