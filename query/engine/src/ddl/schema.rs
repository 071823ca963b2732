//! The transaction of one DDL statement.
//!
//! A statement locks the tables whose rows it reads, builds new tables under hidden names, and then makes all of its changes in one commit.
//! Until then other sessions see the old definitions and rows. A transaction that is dropped earlier is rolled back; after a crash
//! [`crate::roll_back_abandoned_ddl`] does that.

use std::sync::Arc;

use stoa_columnstore::internal::{carries_over, keeps_locks};
use stoa_columnstore::{SchemaChange, TableDef, TableState, TableVersion};
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::CreateSequence;

use super::barrier::{Barrier, Impact};
use super::drop::Disposal;
use super::materialized_views::dependents::Dependents;
use super::sequences;
use crate::context::Context;
use crate::ddl_locks::{DdlGuard, roll_back};
use crate::names::{kinds, same_name, temporary};
use crate::recycle_bin::dropped_keys;
use crate::{Result, Store, existing, is_sequence, renamed};

/// See the module.
pub(crate) struct SchemaTransaction<'s> {
    store: &'s dyn Store,
    barrier: Option<Barrier<'s>>,
    guards: Vec<DdlGuard<'s>>,
    locked: Vec<String>,
    staged: Vec<Staged>,
    changes: Vec<SchemaChange>,
    dependents: Dependents,
}

/// A table that the commit publishes.
struct Staged {
    hidden: String,
    name: String,
    replaces: Option<TableVersion>,
    /// Its final definition, if that differs from the staged one.
    def: Option<TableDef>,
}

/// The definition of a new table until its commit, under a name that no other table has.
#[must_use]
pub fn staged_definition(def: TableDef) -> TableDef {
    let hidden = temporary::hidden(&def.name);
    def.with_materialized_views(vec![]).staged(hidden, temporary::unique_number())
}

impl<'s> SchemaTransaction<'s> {
    /// Waits until no other DDL statement works on these names.
    pub fn begin(store: &'s dyn Store, names: &[&str], cancel: &CancelToken) -> Result<SchemaTransaction<'s>> {
        let guards = vec![DdlGuard::acquire(store, names, cancel)?];
        names.iter().try_for_each(|name| crate::lake_catalogs::check_writable(store, name))?;
        names.iter().try_for_each(|name| roll_back(store, name))?;
        Ok(SchemaTransaction {
            store,
            barrier: None,
            guards,
            locked: vec![],
            staged: vec![],
            changes: vec![],
            dependents: Dependents::default(),
        })
    }

    /// The same for tables that stay in use: a lock and the commit first wait for their transactions at a [`Barrier`].
    pub fn begin_online(cx: &'s Context, names: &[&str], cancel: &CancelToken) -> Result<SchemaTransaction<'s>> {
        let mut transaction = SchemaTransaction::begin(&*cx.store, names, cancel)?;
        transaction.barrier = Some(Barrier::new(cx, names, cancel));
        Ok(transaction)
    }

    fn raise_barrier(&mut self, impact: Impact) -> Result<()> {
        self.barrier.as_mut().map_or(Ok(()), |barrier| barrier.raise(impact))
    }

    /// Lets new transactions begin. Writes to a locked table still wait.
    pub fn lift_barrier(&mut self) {
        self.barrier.iter_mut().for_each(Barrier::lift);
    }

    /// What a change does to open transactions. Those of a locked table were waited for.
    fn impact(&self, change: &SchemaChange) -> Impact {
        let Some(old) = self.store.table(change.name()).filter(|old| old.state() == TableState::Live) else {
            return Impact::None;
        };
        let new = match change {
            SchemaChange::Alter { table, def } => def.clone().succeeding(&table.name, table.version + 1),
            SchemaChange::Replace { .. } => return Impact::Aborts,
            SchemaChange::Drop(_) | SchemaChange::DropView(_) | SchemaChange::CreateView { .. } => return Impact::None,
        };
        if new.revision() == old.revision() {
            Impact::None
        } else if !carries_over(&new, &old) || self.store.deployment().lacks_collation_weights() {
            Impact::Aborts
        } else if keeps_locks(&new, &old) {
            Impact::None
        } else {
            Impact::LosesLocks
        }
    }

    /// Blocks writes to a table. A scan of the returned version sees every write that was or will be acknowledged.
    pub fn lock(&mut self, def: &TableDef, state: TableState) -> Result<Arc<TableDef>> {
        self.raise_barrier(Impact::Aborts)?;
        self.locked.push(def.name.clone());
        let locked = def.clone().identified(temporary::unique_number()).with_state(state);
        self.store.commit_schema(vec![SchemaChange::Alter { table: def.table_version(), def: locked }])?;
        let locked = existing(self.store, &def.name)?;
        // Another leader may have taken over and unlocked it.
        if locked.is_locked() { Ok(locked) } else { Err(stoa_columnstore::Error::Altered(def.name.clone()).into()) }
    }

    /// Lets writers continue before the commit. Returns the unlocked version.
    pub fn unlock(&mut self, locked: &TableDef) -> Result<Arc<TableDef>> {
        let def = locked.clone().with_state(TableState::Live);
        self.store.commit_schema(vec![SchemaChange::Alter { table: locked.table_version(), def }])?;
        self.lift_barrier();
        existing(self.store, &locked.name)
    }

    /// Makes the commit publish a staged table with a later definition, in place of this version of a table.
    pub fn publish_as(&mut self, def: TableDef, replaces: &TableDef) {
        if let Some(staged) = self.staged.iter_mut().find(|staged| same_name(&staged.hidden, &def.name)) {
            (staged.def, staged.replaces) = (Some(def), Some(replaces.table_version()));
        }
    }

    /// Gives a table a new definition at the commit.
    pub fn alter(&mut self, table: &TableDef, def: TableDef) {
        let def = def.identified(table.identity()).with_state(TableState::Live);
        self.changes.push(SchemaChange::Alter { table: table.table_version(), def });
    }

    /// Renames a view at the commit.
    pub fn rename_view(&mut self, from: &str, to: &str, sql: String) {
        self.changes.extend([SchemaChange::DropView(from.to_owned()), SchemaChange::CreateView { name: to.to_owned(), sql }]);
        self.dependents.renamed.push((from.to_owned(), to.to_owned()));
    }

    /// Makes the commit drop the materialized views that read dropped tables, instead of failing.
    pub fn cascade(&mut self) {
        self.dependents.cascade = true;
    }

    /// Fails if a materialized view would make the commit refuse this definition, so that no rows are copied in vain.
    pub fn check_dependents(&self, table: &TableDef, def: &TableDef) -> Result<()> {
        self.dependents.complete(self.store, &[SchemaChange::Alter { table: table.table_version(), def: def.clone() }]).map(drop)
    }

    /// Drops a table at the commit.
    pub fn drop_table(&mut self, table: &TableDef) {
        if self.dropping(&table.name).is_none() {
            self.changes.push(SchemaChange::Drop(table.table_version()));
        }
    }

    fn dropping(&self, name: &str) -> Option<usize> {
        self.changes.iter().position(|change| change.dropped().is_some_and(|table| same_name(&table.name, name)))
    }

    /// Drops a sequence of `table` at the commit, if it belongs to a column and no other table uses it.
    pub fn drop_owned_sequence(&mut self, table: &TableDef, sequence: &str) -> Result<()> {
        let Some(owned) = self.store.table(sequence).filter(|def| kinds::is_owned(def)) else { return Ok(()) };
        let TableName { database, table: plain } = TableName::decode(sequence);
        let home = database.map(|database| self.store.in_database(database)).transpose()?;
        let uses = |other: &Arc<TableDef>| {
            let name = TableName { database, table: &other.name }.encode();
            let stays = other.state() != TableState::Staged && !same_name(&name, &table.name) && self.dropping(&name).is_none();
            stays && kinds::sequences_of(other).any(|used| same_name(used, plain))
        };
        if !home.as_deref().unwrap_or(self.store).tables().iter().any(uses) {
            self.drop_table(&owned);
        }
        Ok(())
    }

    /// Fails if a table or view will have this name after the commit.
    pub fn check_free(&self, name: &str) -> Result<()> {
        let is_taken = (self.store.table(name).is_some() && self.dropping(name).is_none())
            || self.store.view(name).is_some()
            || self.staged.iter().any(|staged| same_name(&staged.name, name));
        if is_taken { Err(stoa_columnstore::Error::AlreadyExists(name.to_owned()).into()) } else { Ok(()) }
    }

    /// A free name for the sequence of a column.
    pub fn sequence_name(&self, table: &str, column: &str) -> String {
        self.free_name(format!("{table}_{column}_seq"))
    }

    /// The name itself if it is free, and otherwise with a number.
    pub fn free_name(&self, plain: String) -> String {
        let mut names = std::iter::once(plain.clone()).chain((1..).map(|number: u32| format!("{plain}{number}")));
        names.find(|name| self.check_free(name).is_ok()).unwrap_or(plain)
    }

    /// Creates the sequence of a column; returns the name that it has after the commit.
    pub fn stage_sequence(&mut self, def: &TableDef, ordinal: usize, options: &CreateSequence) -> Result<String> {
        let name = match options.name.as_str() {
            "" => self.sequence_name(&def.name, &def.columns[ordinal].name),
            name => name.to_owned(),
        };
        self.check_free(&name)?;
        let replaces = self.dropping(&name).and_then(|at| self.changes.remove(at).dropped().cloned());
        let staged = self.hide(sequences::definition(&name, true), replaces)?;
        sequences::create(self.store, &staged, options)?;
        Ok(name)
    }

    /// Creates an empty table that gets the name of `def` at the commit; returns its name until then.
    pub fn stage_table(&mut self, def: &TableDef, replaces: Option<&TableDef>) -> Result<String> {
        let hidden =
            |name: &str| self.staged.iter().find(|staged| staged.name == name).map_or(name, |staged| &staged.hidden).to_owned();
        let def = renamed(def, &hidden);
        let staged = self.hide(def, replaces.map(TableDef::table_version))?;
        let name = staged.name.clone();
        self.store.create_table(staged)?;
        Ok(name)
    }

    fn hide(&mut self, def: TableDef, replaces: Option<TableVersion>) -> Result<TableDef> {
        let (name, staged) = (def.name.clone(), staged_definition(def));
        self.guards.push(DdlGuard::acquire(self.store, &[&staged.name], &CancelToken::default())?);
        self.staged.push(Staged { hidden: staged.name.clone(), name, replaces, def: None });
        Ok(staged)
    }

    /// Makes all changes visible.
    pub fn commit(self) -> Result<()> {
        self.commit_with(Disposal::Purge)
    }

    /// The changes that publish the staged tables.
    pub fn publications(&self) -> Result<Vec<SchemaChange>> {
        let published =
            |name: &str| self.staged.iter().find(|staged| staged.hidden == name).map_or(name, |staged| &staged.name).to_owned();
        let mut changes = vec![];
        for Staged { hidden, replaces, def, .. } in &self.staged {
            let staged = self.store.table(hidden).ok_or_else(|| stoa_columnstore::Error::Altered(hidden.clone()))?;
            let (def, staged) =
                (renamed(def.as_ref().unwrap_or(&staged), &published).with_state(TableState::Live), staged.table_version());
            changes.push(match replaces.clone() {
                Some(table) => SchemaChange::Replace { table, staged, def },
                None => SchemaChange::Alter { table: staged, def },
            });
        }
        Ok(changes)
    }

    /// As [`SchemaTransaction::commit`]; `disposal` applies to the tables and sequences that are dropped or replaced.
    pub fn commit_with(mut self, disposal: Disposal) -> Result<()> {
        let mut changes = std::mem::take(&mut self.changes);
        changes.extend(self.publications()?);
        self.raise_barrier(changes.iter().map(|change| self.impact(change)).max().unwrap_or(Impact::None))?;
        changes = self.dependents.complete(self.store, &changes)?;
        // During a rolling upgrade a cluster applies the changes one by one. In this order no table lacks its sequences.
        changes.sort_by_key(|change| match change {
            SchemaChange::Alter { def, .. } if is_sequence(def) => 0,
            SchemaChange::Alter { def, .. } | SchemaChange::Replace { def, .. } if !is_sequence(def) => 1,
            _ => 2,
        });
        if matches!(disposal, Disposal::Recycle) {
            changes = self.recycle(changes)?;
        }
        if changes.is_empty() {
            return Ok(());
        }
        // The last reader of a replaced table deletes its files, which writers need not wait for.
        let is_local = self.barrier.is_some() && !self.store.deployment().has_leaves();
        let _reader = is_local.then(|| self.store.begin()).transpose()?;
        self.store.commit_schema(changes).inspect(|()| self.lift_barrier())
    }

    /// Turns the deletions of permanent tables into renames to the recycle bin.
    fn recycle(&mut self, changes: Vec<SchemaChange>) -> Result<Vec<SchemaChange>> {
        let dropped = changes.iter().filter_map(SchemaChange::dropped).map(|table| table.name.as_str());
        let names: Vec<&str> = dropped.filter(|name| !temporary::is_temporary(name)).collect();
        let Some(keys) = self.store.recycle_bin().and_then(|bin| dropped_keys(bin, &names, |name| bin.bytes(name))) else {
            return Ok(changes);
        };
        let key = |name: &str| names.iter().position(|dropped| same_name(dropped, name)).map_or(name, |at| &keys[at]).to_owned();
        let mut renames = vec![];
        for change in &changes {
            if change.dropped().is_none() || !names.contains(&change.name()) {
                renames.push(change.clone());
                continue;
            }
            let mut old = existing(self.store, change.name())?;
            if let Some((staged, def)) = change.redefined() {
                // A leaf deletes a table whose name another one takes, unless it is in this state.
                if self.store.deployment().has_leaves() {
                    old = self.lock(&old, TableState::Renaming)?;
                }
                renames.push(SchemaChange::Alter { table: staged.clone(), def: def.clone() });
            }
            let def = renamed(&old, &key).with_state(TableState::Live).with_materialized_views(vec![]);
            renames.push(SchemaChange::Alter { table: old.table_version(), def });
        }
        Ok(renames)
    }
}

impl Drop for SchemaTransaction<'_> {
    /// After a commit nothing is locked or staged any more.
    fn drop(&mut self) {
        for name in self.locked.iter().chain(self.staged.iter().map(|staged| &staged.hidden)) {
            if let Err(error) = roll_back(self.store, name) {
                tracing::warn!(table = name, %error, "could not roll back DDL; recovery will retry");
            }
        }
    }
}
