//! Keeps materialized views valid across schema changes.
//!
//! A view refers to its tables by name. Before a commit that changes one of them, the view is bound to the new definitions, and its entry
//! goes to the table that then has the name of its fact table. If it no longer binds, the commit is refused.

use std::collections::BTreeSet;

use stoa_columnstore::{MaterializedView, SchemaChange};
use stoa_plan::names::TableName;
use stoa_sql::Zone;

use super::definition::Sources;
use super::{edit_views, new_definition};
use crate::names::kinds::of_database;
use crate::names::same_name;
use crate::{Error, Result, Store};

/// What a statement does to the materialized views that its changes affect.
#[derive(Default)]
pub(crate) struct Dependents {
    /// Whether views are dropped with the tables that they read.
    pub cascade: bool,
    /// The old and new names of views.
    pub renamed: Vec<(String, String)>,
}

impl Dependents {
    /// The changes of a statement, together with their effects on materialized views.
    pub fn complete(&self, store: &dyn Store, changes: &[SchemaChange]) -> Result<Vec<SchemaChange>> {
        let mut completed = changes.to_vec();
        for def in completed.iter_mut().filter_map(new_definition).filter(|def| !def.materialized_views().is_empty()) {
            *def = def.clone().with_materialized_views(vec![]);
        }
        let names = changes.iter().map(|change| TableName::decode(change.name()));
        let databases: BTreeSet<_> = names.filter(|name| !name.is_temporary()).map(|name| name.database).collect();
        for database in databases {
            for (table, view) in of_database(store, database)? {
                let zone = Zone::parse(&view.zone).unwrap_or(Zone::UTC);
                let sources = Sources { store, database, zone, changes, fact_table: Some(&table) };
                self.follow(&sources, &table, &view, &mut completed)?;
            }
        }
        Ok(completed)
    }

    fn follow(
        &self,
        sources: &Sources<'_>,
        table: &str,
        old: &MaterializedView,
        completed: &mut Vec<SchemaChange>,
    ) -> Result<()> {
        let Sources { store, database, changes, .. } = *sources;
        let name = TableName { database, table: &old.name }.encode();
        let Some(sql) = store.view(&name) else { return Ok(()) };
        let mut read = Sources { changes: &[], ..*sources }.tables_of(&sql).unwrap_or_default();
        read.push(table.to_owned());
        let change_of = |table: &str| changes.iter().find(|change| same_name(change.name(), table));
        let is_dropped = |table: &str| matches!(change_of(table), Some(SchemaChange::Drop(_)));
        let remove = |views: &mut Vec<MaterializedView>| views.retain(|view| view.id != old.id);
        if let Some(dropped) = read.iter().find(|table| is_dropped(table)) {
            if !self.cascade {
                return Err(refused("drop", dropped, &name, "use DROP TABLE ... CASCADE to drop the view too"));
            }
            completed.push(SchemaChange::DropView(name));
            return if is_dropped(table) { Ok(()) } else { edit_views(store, completed, table, remove) };
        }
        let mut new = match read.iter().find(|table| change_of(table).is_some()) {
            Some(changed) => rebound(sources, table, old, &sql)
                .map_err(|error| refused("change", changed, &name, &format!("after the change, {error}; drop the view first")))?,
            None => old.clone(),
        };
        if let Some((_, to)) = self.renamed.iter().find(|(from, _)| same_name(from, &name)) {
            TableName::decode(to).table.clone_into(&mut new.name);
        }
        if new == *old && change_of(table).is_none() {
            return Ok(());
        }
        edit_views(store, completed, table, |views| {
            remove(views);
            views.push(new);
        })
    }
}

/// The entry of a view after the changes. It keeps its ID, and with it its states, if it computes the same from the same columns.
fn rebound(sources: &Sources<'_>, table: &str, old: &MaterializedView, sql: &str) -> Result<MaterializedView> {
    let (fact_table, new) = sources.define(&old.name, sql)?;
    if !same_name(&fact_table, table) {
        return Err(Error::Invalid(format!("it would aggregate table '{fact_table}' instead of '{table}'")));
    }
    Ok(if new.shape == old.shape && new.columns == old.columns { old.clone() } else { new })
}

fn refused(action: &str, table: &str, view: &str, detail: &str) -> Error {
    Error::Invalid(format!("cannot {action} table '{table}' because materialized view '{view}' depends on it: {detail}"))
}
