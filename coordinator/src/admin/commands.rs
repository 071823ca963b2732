//! Administrative commands: the one place that runs them, whether they came as SQL, by RPC or from the command line.

use stoa_admin::{AdminCommand, PoolCommand};
use stoa_catalog::{Command, Job};
use stoa_engine::internal::{AuthContext, KillScope, Restoring, Sessions, run_account_statement};
use stoa_engine::{Error, Origin, Outcome, Result, Store, drop_database, manage_backups};
use stoa_exec::{CancelToken, Progress};
use stoa_sql::internal::AccountStatement;

use super::ClusterAdmin;
use crate::cluster::{Cluster, Shared, backup};

/// A name that was given, or else the one of the session.
fn or<'a>(name: &'a str, session: &'a str) -> &'a str {
    if name.is_empty() { session } else { name }
}

/// The database of a command that is about all of them without a name.
fn one(name: &str) -> Option<&str> {
    Some(name).filter(|name| !name.is_empty())
}

fn latest(place: &str) -> Origin<'_> {
    Origin { place, backup: None }
}

fn rebalance(full: bool) -> Job {
    if full { Job::RebalanceFull } else { Job::Rebalance }
}

impl ClusterAdmin {
    /// Changes the resource pools.
    fn manage_pools(&self, command: &PoolCommand) -> Result<String> {
        let message = self.catalog().resource_pools.clone().apply(command).map_err(Error::Invalid)?;
        self.change(&Command::ResourcePool(command.clone()))?;
        Ok(message)
    }

    /// Runs a command for a user's session.
    pub(crate) fn administer(
        &self,
        command: &AdminCommand,
        shared: &Shared,
        auth: &AuthContext<'_>,
        cancel: &CancelToken,
    ) -> Result<Outcome> {
        let own = auth.database;
        let on = |database: &str| Cluster::named(database, auth.user, shared).with_principal(auth.principal.clone());
        let (store, restore) = (|| on(own), Job::RestoreRedundancy);
        let done = match command {
            _ if let Some(notice) = skipped(command, &self.catalog()) => notice,
            AdminCommand::CreateDatabase { name, partitions, redundancy, asynchronous, .. } => {
                self.create_database(name, *partitions, *redundancy, *asynchronous, super::Initial::default())?
            }
            AdminCommand::CreateCollatedDatabase { name, partitions, redundancy, asynchronous, collation, .. } => {
                let initial = super::Initial { collation: Some(collation), catalog: None };
                self.create_database(name, *partitions, *redundancy, *asynchronous, initial)?
            }
            AdminCommand::SetCollation { database, collation } => self.set_collation(database, collation)?,
            AdminCommand::DropDatabase { name, .. } => drop_database(&on(name), name)?,
            AdminCommand::AddLeaf { address, group } => self.add_leaf(shared, address, (*group > 0).then_some(*group))?,
            AdminCommand::RemoveLeaf { address, force } => self.remove_leaf(address, *force, cancel)?,
            AdminCommand::AttachLeaf { address } => self.attach_leaf(shared, one(address))?,
            AdminCommand::DetachLeaf { address, force } => self.detach_leaf(address, *force, cancel)?,
            AdminCommand::AddCoordinator { address } => self.add_coordinator(address)?,
            AdminCommand::RemoveCoordinator { address } => self.remove_coordinator(address)?,
            AdminCommand::KillQuery { query } => Sessions::of(&store()).run_kill(*query, KillScope::Query, cancel)?,
            AdminCommand::Rebalance { database, full } => self.move_copies(rebalance(*full), one(database), cancel)?,
            AdminCommand::RestoreRedundancy { database } => self.move_copies(restore, one(database), cancel)?,
            AdminCommand::SetRedundancy { database, redundancy } => self.set_redundancy(database, *redundancy, cancel)?,
            AdminCommand::ExplainSetRedundancy { database, redundancy } => return self.explain_redundancy(database, *redundancy),
            AdminCommand::SplitPartitions { database } => self.split_partitions(or(database, own), cancel)?,
            AdminCommand::ExplainSplitPartitions { database } => return self.explain_split(or(database, own)),
            AdminCommand::CancelRebalance { database } => self.cancel_move(one(database))?,
            AdminCommand::Recover { leaves } => self.recover(leaves)?,
            AdminCommand::Backup { .. } | AdminCommand::Restore { .. } | AdminCommand::Backups(_) => {
                return run_backup_command(command, shared, own, None, &Progress::default(), cancel);
            }
            AdminCommand::User(command) => {
                return run_account_statement(&store(), &AccountStatement::of_command(command), false, cancel);
            }
            AdminCommand::ResourcePool(command) => self.manage_pools(command)?,
            AdminCommand::ResourcePools => return stoa_engine::show_resource_pools(&self.catalog().resource_pools),
            AdminCommand::ClearOrphans => return self.clear_orphans(false),
            AdminCommand::ExplainClearOrphans => return self.clear_orphans(true),
            AdminCommand::ExplainRebalance { database, full } => return self.explain_move(rebalance(*full), one(database)),
            AdminCommand::ExplainRestoreRedundancy { database } => return self.explain_move(restore, one(database)),
            AdminCommand::ExplainRecover { leaves } => return self.explain_recover(leaves),
            AdminCommand::RebalanceStatus { database } => return self.show_moves(one(database)),
            AdminCommand::Leaves => return self.show_leaves(),
            AdminCommand::Coordinators => return self.show_aggregators(),
            AdminCommand::Databases => return self.show_databases(auth),
            AdminCommand::Partitions { database } => return self.show_partitions(or(database, own)),
            AdminCommand::ClusterStatus => return self.show_cluster_status(),
            AdminCommand::ClusterNodes => return self.show_cluster_nodes(),
            AdminCommand::ProcessList => return Sessions::of(&store()).show(&self.catalog().resource_pools),
        };
        if self.leads() {
            super::freshness::publish(self);
        }
        Ok(Outcome::Done(done))
    }
}

/// The notice of a command that IF EXISTS or IF NOT EXISTS leaves without effect.
fn skipped(command: &AdminCommand, catalog: &stoa_catalog::Catalog) -> Option<String> {
    match command {
        AdminCommand::CreateDatabase { name, if_not_exists: true, .. }
        | AdminCommand::CreateCollatedDatabase { name, if_not_exists: true, .. } => {
            catalog.resolve(name).is_ok().then(|| format!("database {name} already exists, skipping"))
        }
        AdminCommand::DropDatabase { name, if_exists: true } => {
            catalog.resolve(name).is_err().then(|| format!("database {name} does not exist, skipping"))
        }
        _ => None,
    }
}

/// Runs a command about backups for a session on the database `own`. `accounts` is their owner, for a statement WITH USERS.
pub(crate) fn run_backup_command(
    command: &AdminCommand,
    shared: &Shared,
    own: &str,
    accounts: Option<&dyn Store>,
    progress: &Progress,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let restore = |old: &str, new: &str, from: Origin<'_>| {
        let cancelled = || cancel.check().is_err();
        let restoring = Restoring::open(from, progress, &cancelled)?;
        super::restore::restore(shared, (or(old, own), or(new, or(old, own))), (&restoring, from), accounts, cancel)
    };
    match command {
        AdminCommand::Backup { database, to, incremental } => {
            backup(shared, or(database, own), to, !incremental, accounts, cancel).map(Outcome::Done)
        }
        AdminCommand::Restore { database, new_name, from } => restore(database, new_name, latest(from)).map(Outcome::Done),
        AdminCommand::Backups(command) => manage_backups(command, cancel, &restore),
        _ => Err(Error::Invalid("this statement is not about backups".into())),
    }
}
