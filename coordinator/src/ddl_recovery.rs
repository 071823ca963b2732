//! Background recovery of DDL. The leader rolls back statements that a crash, an election or a lost lease interrupted, and completes those that had committed.
//! Every coordinator drops the temporary tables that its sessions have left behind.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_catalog::NodeId;
use stoa_engine::internal::{is_running, purge_temporary};
use stoa_engine::{Result, Store, repair_interrupted_ddl, roll_back_abandoned_ddl};
use stoa_plan::names::internal::TemporaryOwner;

use crate::CLUSTER;
use crate::admin::TableClass;
use crate::admin::leader::knows_leader;
use crate::admin::restore::purge_abandoned_restores;
use crate::cluster::{Cluster, Shared};

const INTERVAL: Duration = Duration::from_millis(100);
/// Rounds between two attempts to reach nodes that did not answer.
const RETRY_ROUNDS: u64 = 10;

/// Runs until `ended` is set.
pub(crate) fn run(shared: &Shared, ended: &AtomicBool) {
    let shared = &Shared { retry_limit: stoa_engine::RetryLimit::NEVER, ..shared.clone() };
    // The databases that have not been repaired since this coordinator became the leader.
    let mut pending: Option<Vec<String>> = None;
    let mut delivered = HashMap::new();
    for round in (0u64..).take_while(|_| !ended.load(Ordering::Relaxed)) {
        shared.admin.ddl.expire(&shared.admin);
        let mut is_due = round.is_multiple_of(RETRY_ROUNDS);
        if !shared.admin.leads() {
            pending = None;
        } else if pending.is_none() && shared.admin.confirm().is_ok() {
            (pending, is_due) = (Some(shared.admin.catalog().databases.keys().cloned().collect()), true);
        }
        if let Some(pending) = pending.as_mut().filter(|_| is_due) {
            for database in
                shared.admin.catalog().databases.keys().filter(|name| shared.admin.has_tables(name, TableClass::Unfinished))
            {
                succeeded(database, roll_back_abandoned_ddl(&store_of(database, shared)));
            }
            pending.retain(|database| !succeeded(database, repair(store_of(database, shared))));
            send_kept_revisions(shared, &mut delivered);
            purge_abandoned_restores(&shared.admin);
        }
        if is_due {
            // The answers are remembered, for DDL while a coordinator is down.
            shared.admin.all_apply_batches();
            drop_abandoned_tables(shared);
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Drops the temporary tables that outlived their session, because its coordinator stopped or could not reach the leader.
fn drop_abandoned_tables(shared: &Shared) {
    let (admin, catalog) = (&shared.admin, shared.admin.catalog());
    let is_abandoned = |owner: TemporaryOwner| match owner.node == admin.node() {
        true => !is_running(owner),
        // The catalog must be at least as new as the table, or it may lack a coordinator that has just joined.
        false => admin.leads() && !admin.catalog().coordinators.contains_key(&NodeId(owner.node)),
    };
    for database in catalog.databases.keys() {
        let tables = admin.tables_of(database, TableClass::Temporary);
        let abandoned = tables.iter().filter(|def| TemporaryOwner::of(&def.name).is_some_and(is_abandoned));
        let names: Vec<String> = abandoned.map(|def| def.name.clone()).collect();
        // Waiting for an election would delay the shutdown.
        if !names.is_empty() && knows_leader(admin) {
            tracing::info!(database, tables = names.len(), "dropping abandoned temporary tables");
            succeeded(database, purge_temporary(&store_of(database, shared), &names));
        }
    }
}

/// Runs [`Cluster::send_kept_revisions`] for each database, by storage name.
fn send_kept_revisions(shared: &Shared, delivered: &mut HashMap<String, HashSet<(String, u64)>>) {
    let mut before = std::mem::take(delivered);
    for database in shared.admin.catalog().databases.keys().filter(|name| shared.admin.has_tables(name, TableClass::KeptRevision))
    {
        let mut tables = before.remove(database).unwrap_or_default();
        succeeded(database, Cluster::internal(database, shared).send_kept_revisions(&mut tables));
        delivered.insert(database.clone(), tables);
    }
}

/// A database by its storage name. Statements hold their DDL locks under its SQL name, so under any other they would seem abandoned.
fn store_of(stored: &str, shared: &Shared) -> Cluster {
    let catalog = shared.admin.catalog();
    let stored = catalog.current_name(stored);
    match catalog.database(&stored) {
        Ok(database) if database.dropped().is_none() => Cluster::named(database.sql_name(), CLUSTER, shared),
        _ => Cluster::internal(&stored, shared),
    }
}

fn repair(cluster: Cluster) -> Result<()> {
    let cluster = Arc::new(cluster);
    repair_interrupted_ddl(&(cluster.clone() as Arc<dyn Store>))?;
    let tables = cluster.tables();
    tables.iter().filter(|def| def.identity() != 0).try_for_each(|def| cluster.send_definition(def))
}

fn succeeded(database: &str, result: Result<()>) -> bool {
    result.inspect_err(|error| tracing::debug!(database, %error, "DDL recovery will be retried")).is_ok()
}
