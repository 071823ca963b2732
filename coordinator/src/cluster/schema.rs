//! Schema changes on a cluster. One catalog command commits a change; the leaves then receive the new definitions.
//!
//! Plans and rows carry the version of their definition. A leaf that has another one refuses them, and the statement sends the definitions
//! again and retries. So a change is never seen in part, even if the leader dies before it reaches every leaf.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use stoa_catalog::{Catalog, CatalogError, Command, Definition, FeatureLevel};
use stoa_columnstore::{SchemaChange, TableDef, TableState, TableVersion};
use stoa_engine::{Error, Result, Store, renamed_change};
use stoa_plan::names::{LocalName, TableName};
use stoa_rpc::internal::DdlStep;
use stoa_rpc::leaf::Change;
use stoa_rpc::{Cause, Failure, FailureKind};

use super::Cluster;
use super::ddl::encode_change;
use crate::admin::{Claim, TableClass};

/// A change with its database, in whose terms it names tables.
type Placed = (Cluster, SchemaChange);

impl Cluster {
    /// See [`Store::commit_schema`].
    pub(super) fn commit_changes(&self, changes: &[SchemaChange]) -> Result<()> {
        if let Some(lease) = &self.lease {
            let only_locks = changes.iter().all(|change| change.redefined().is_some_and(|(_, def)| def.is_locked()));
            return lease.run(&self.database, DdlStep::Commit(changes.iter().map(encode_change).collect()), !only_locks);
        }
        let replaces_view = replaces_view(changes);
        let changes = with_key_tables(changes.iter().map(|change| self.place(change)).collect::<Result<_>>()?)?;
        let _claims = changes.iter().map(|(home, change)| home.prepare_leaves(change)).collect::<Result<Vec<_>>>()?;
        let catalog = self.shared.admin.catalog();
        let versions = changes.iter().flat_map(|(_, change)| change.tables()).map(|table| table.version);
        let version = versions.fold(catalog.version, u64::max) + 1;
        // Tables that are renamed together give up all of their names first.
        let (mut commands, mut later) = (vec![], vec![]);
        for (home, change) in &changes {
            let database = &home.storage_name()?;
            match change {
                // A replaced table leaves its catalog entry to its successor.
                SchemaChange::Alter { table, def } if def.is_dropped() && home.state(table) == TableState::Renaming => {
                    let definition = Definition::new(without_former_names(def, version));
                    later.push(Command::CreateTable { database: database.clone(), definition });
                }
                SchemaChange::Alter { table, def } if table.name != def.name && home.state(table) == TableState::Renaming => {
                    let aside = TableDef { name: LocalName::Displaced(&def.identity().to_string()).encode(), ..def.clone() };
                    let aside = aside.succeeding(&table.name, version);
                    later.push(redefinition(database, &aside.table_version(), without_former_names(def, version + 1)));
                    commands.push(redefinition(database, table, aside));
                }
                SchemaChange::DropView(_) if replaces_view => {}
                SchemaChange::CreateView { name, sql } if replaces_view => {
                    let (database, name, sql) = (database.clone(), name.clone(), sql.clone());
                    later.push(Command::CreateView { database, name, sql, or_replace: true });
                }
                SchemaChange::CreateView { .. } => later.extend(commands_of(database, change, version)),
                change => commands.extend(commands_of(database, &home.as_replacement(change, &changes), version)),
            }
        }
        let divisible = later.is_empty();
        commands.append(&mut later);
        let proposed = self.propose(&catalog, commands, divisible);
        if let Err(Error::Invalid(_)) = proposed {
            // It was refused. If a joining leaf has raised the version of a REFERENCE table, the statement is planned again.
            changes.iter().try_for_each(|(home, change)| home.place(change).map(drop))?;
        }
        proposed?;
        changes.iter().try_for_each(|(home, change)| home.deliver(change))
    }

    fn place(&self, change: &SchemaChange) -> Result<Placed> {
        let database = TableName::decode(change.name()).database.unwrap_or(&self.database);
        if change.redefined().is_some_and(|(_, def)| TableName::decode(&def.name).database_or(&self.database) != database) {
            return Err(Error::Invalid(format!(
                "table '{}': moving a table to another database is not supported in a cluster",
                change.name()
            )));
        }
        let home = self.on(database);
        let change = if database == self.database {
            change.clone()
        } else {
            renamed_change(change, &|name| TableName::decode(name).table.to_owned())
        };
        let is_stale = |table: &&TableVersion| home.stored_table(&table.name).is_none_or(|now| now.version() != table.version);
        if let Some(stale) = change.tables().find(is_stale) {
            return Err(stoa_columnstore::Error::Altered(stale.name.clone()).into());
        }
        Ok((home, change))
    }

    fn state(&self, table: &TableVersion) -> TableState {
        self.table(&table.name).map(|def| def.state()).unwrap_or_default()
    }

    /// Checks that the leaves can follow a change, and frees a table's new name on them.
    fn prepare_leaves(&self, change: &SchemaChange) -> Result<Option<Claim>> {
        if let Some(purged) = change.dropped().and_then(|table| self.stored_table(&table.name)).filter(|def| def.is_dropped()) {
            // A leaf that missed the drop still has it under its former name.
            let _ = self.send_definition(&purged);
        }
        let needs_leaves =
            |(table, def): &(&TableVersion, &TableDef)| !def.is_dropped() && (def.is_locked() || table.name != def.name);
        let Some((table, def)) = change.redefined().filter(needs_leaves) else {
            return Ok(None);
        };
        let claim = self.shared.admin.claim(&self.database, &def.name)?;
        super::retry_as_leader(&self.shared, || {
            let database = self.view()?;
            if !def.reference {
                database.placement()?;
            } else if table.name != def.name {
                // A leaf that missed the renames could not tell two tables apart that have swapped their names.
                self.shared.ready_for_reference(&database.name)?;
            }
            for address in database.leaves.iter().filter(|_| def.is_locked() || change.dropped().is_some()) {
                if !self.shared.leaves.leaf(address)?.has_atomic_ddl() {
                    return Err(Error::Invalid(format!(
                        "leaf {address} runs an older release: upgrade leaves before coordinators"
                    )));
                }
            }
            if table.name != def.name && self.table(&def.name).is_none() {
                self.send_renamed(&def.name)?;
                // A leaf may have been away when a table of this name was dropped.
                self.drop_on_leaves(&def.name)?;
            }
            Ok(())
        })?;
        Ok(Some(claim))
    }

    /// To the catalog, taking the name of a table that moves to the recycle bin is a replacement.
    fn as_replacement(&self, change: &SchemaChange, all: &[Placed]) -> SchemaChange {
        let SchemaChange::Alter { table: staged, def } = change else { return change.clone() };
        let mut others = all.iter().filter(|(home, _)| home.database == self.database).filter_map(|(_, other)| other.redefined());
        match others.find(|(table, other)| other.is_dropped() && self.key(&table.name) == self.key(&def.name)) {
            Some((table, _)) => SchemaChange::Replace { table: table.clone(), staged: staged.clone(), def: def.clone() },
            None => change.clone(),
        }
    }

    /// Commits commands as one. While a coordinator of an older release cannot read that, `divisible` commands are committed in order: each
    /// table still changes in a single one.
    fn propose(&self, catalog: &Catalog, commands: Vec<Command>, divisible: bool) -> Result<()> {
        let (admin, mut trial) = (&self.shared.admin, catalog.clone());
        commands.iter().try_for_each(|command| trial.apply(command)).map_err(|error| match error {
            CatalogError::Stale(what) => Failure::new(FailureKind::Altered, what).into(),
            error => Error::Known(error.cause(), error.to_string()),
        })?;
        if commands.len() > 1 && (catalog.feature_level >= FeatureLevel::V1 || admin.all_apply_batches()) {
            return admin.change(&Command::Batch(commands));
        }
        if !divisible {
            return Err(Error::Invalid(
                "renaming several tables at once needs every coordinator to be upgraded and reachable".into(),
            ));
        }
        commands.iter().try_for_each(|command| admin.change(command))
    }

    /// Sends a committed change to the leaves. Only a lock has to reach them now.
    fn deliver(&self, change: &SchemaChange) -> Result<()> {
        let def = change.redefined().and_then(|(_, def)| self.stored_table(&def.name));
        let send = || {
            def.as_ref().map_or(Ok(()), |def| self.send_definition(def))?;
            change.dropped().map_or(Ok(()), |table| self.drop_on_leaves(&table.name))
        };
        let send_to_all = || super::retry_as_leader(&self.shared, || self.on_all_masters(send));
        if def.as_ref().is_some_and(|def| def.is_locked()) {
            return send_to_all();
        }
        let sent = if self.is_rebalancing() { send_to_all() } else { send() };
        if sent.is_err() && change.dropped().is_some() {
            self.shared.admin.has_missed_drop.store(true, Ordering::Relaxed);
        }
        if let Err(error) = sent {
            tracing::warn!(table = change.name(), %error, "a leaf missed a schema change, and will receive it when the table is used");
        }
        // Statistics that were fetched since the commit may be those of the former table.
        if let (Some(def), Ok(database)) = (&def, self.storage_name()) {
            self.shared.summaries.forget(&database, &def.name);
        }
        Ok(())
    }

    /// Sends the definitions that kept their revision: a leaf that missed one refuses no plan, so no query would tell it.
    /// `delivered` has the names and versions of those that have reached every partition.
    pub(crate) fn send_kept_revisions(&self, delivered: &mut HashSet<(String, u64)>) -> Result<()> {
        let key = |def: &TableDef| (def.name.clone(), def.version());
        let tables = self.shared.admin.tables_of(&self.storage_name()?, TableClass::KeptRevision);
        let pending: Vec<_> = tables.iter().filter(|def| !delivered.contains(&key(def))).collect();
        if !pending.is_empty() {
            self.on_all_masters(|| {
                self.view()?.placement()?;
                pending.iter().try_for_each(|def| self.send_definition(def))
            })?;
            *delivered = tables.iter().map(|def| key(def)).collect();
        }
        Ok(())
    }

    /// Fails if a failover may have let a partition miss what `send` sends.
    pub(super) fn on_all_masters(&self, send: impl FnOnce() -> Result<()>) -> Result<()> {
        let before = self.view()?;
        self.shared.admin.order(&before.leaves)?;
        send()?;
        if self.view()?.masters == before.masters { Ok(()) } else { Err(Error::retryable("partitions changed their masters")) }
    }

    /// Drops what the leaves have under a name, unless the catalog has a table of that name.
    fn drop_on_leaves(&self, name: &str) -> Result<()> {
        if self.table(name).is_some() {
            return Ok(());
        }
        let drop = Change::DropTable { database: self.storage_name()?, table: name.to_owned() };
        Ok(self.send_drop(&self.view()?.leaves, &[drop])?)
    }

    /// Sends the leaves the definition of a table that had a name, before another one gets it.
    pub(super) fn send_renamed(&self, name: &str) -> Result<()> {
        let database = self.view()?;
        for table in
            self.shared.admin.tables_of(&database.name, TableClass::Renamed).iter().filter(|table| table.was_called(name))
        {
            // A partition that kept it under that name would lose its rows.
            if !table.reference {
                database.placement()?;
            }
            match self.on_all_masters(|| self.send_definition(table)) {
                // It was dropped because it was lost, or has just been purged.
                Err(error) if table.is_dropped() && error.cause() == Cause::NoTable => {}
                sent => sent?,
            }
        }
        Ok(())
    }
}

/// Adds the changes that the tables of global keys need.
fn with_key_tables(mut changes: Vec<Placed>) -> Result<Vec<Placed>> {
    let mut added = vec![];
    for (home, change) in &changes {
        added.extend(super::key_tables::follow(&*home.view()?, change)?.into_iter().map(|own| (home.on(&home.database), own)));
    }
    changes.append(&mut added);
    Ok(changes)
}

/// Whether the only view that changes is dropped and created again. It then keeps its grants, unlike views that exchange names.
fn replaces_view(changes: &[SchemaChange]) -> bool {
    let views: Vec<_> = changes.iter().filter(|change| change.tables().next().is_none()).collect();
    matches!(views[..], [SchemaChange::DropView(old), SchemaChange::CreateView { name, .. }] if old == name)
}

/// A replaced table keeps its catalog entry, and with it its grants.
fn commands_of(database: &str, change: &SchemaChange, version: u64) -> Vec<Command> {
    let drop = |table: &TableVersion| Command::DropTable { database: database.to_owned(), table: table.name.clone() };
    match change {
        SchemaChange::Drop(table) => vec![drop(table)],
        SchemaChange::DropView(name) => vec![Command::DropView { database: database.to_owned(), name: name.clone() }],
        SchemaChange::CreateView { name, sql } => {
            vec![Command::CreateView { database: database.to_owned(), name: name.clone(), sql: sql.clone(), or_replace: false }]
        }
        SchemaChange::Alter { table, def } => vec![redefinition(database, table, def.clone().succeeding(&table.name, version))],
        SchemaChange::Replace { table, staged, def } => {
            vec![drop(staged), redefinition(database, table, def.clone().succeeding(&staged.name, version))]
        }
    }
}

fn redefinition(database: &str, table: &TableVersion, def: TableDef) -> Command {
    let (database, before, is_renamed) = (database.to_owned(), table.version, table.name != def.name);
    let definition = Definition::new(def);
    match is_renamed {
        true => Command::RenameTable { database, from: table.name.clone(), before, definition },
        false => Command::AlterTable { database, before, definition },
    }
}

/// Leaves find such a table by its identity, and its former names may belong to other tables now.
fn without_former_names(def: &TableDef, version: u64) -> TableDef {
    let mut renamed = def.clone().succeeding(&def.name, version);
    def.former_names().iter().for_each(|name| renamed.forget_name(name));
    renamed
}
