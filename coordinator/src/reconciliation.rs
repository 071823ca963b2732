//! Deletes the tables and databases that leaves still have after a missed DROP. Only the leader does.
//!
//! Absence from the catalog proves nothing, because the catalog may be older than the leaves. A table is deleted only if it is stale and
//! known to be dropped: the leaf has it in the recycle bin, or it has a tombstone. A database needs a tombstone, and its leaf checks
//! that the copies are older than that. An interrupted CREATE leaves two more kinds of stale tables, which are deleted too: a staged table,
//! which recovery would drop if the catalog had it, and a key table whose partition does not have its owner.
//!
//! A table is stale if no table of the catalog has its name, had it, or continues it. That is checked last while its name is claimed, and
//! after a commit, so that no creation is running or in doubt. The drop names the version, so that it is harmless if it arrives late.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use stoa_catalog::internal::{Tombstones, has_successor};
use stoa_catalog::{Catalog, Command, FeatureLevel, NodeId};
use stoa_columnstore::internal::KeyOwners;
use stoa_columnstore::{TableDef, TableState, decode_definition};
use stoa_engine::Result;
use stoa_rpc::internal::PurgedDatabase;
use stoa_rpc::leaf::{Change, REFERENCE};

use crate::admin::send_changes;
use crate::cluster::Shared;

/// The pause between searches doubles from the first to the second. A missed drop or a returning leaf resets it.
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// Tables by the storage name of their database, their name and their version.
type Tables = BTreeMap<(String, String, u64), TableDef>;

/// What seems left over on a leaf.
#[derive(Default)]
struct Suspects {
    tables: Tables,
    /// Storage names, each with the catalog version after its purge.
    databases: BTreeMap<String, u64>,
}

/// The last search of a leaf.
#[derive(Default)]
struct Search {
    /// The catalog version at which it left no suspects.
    version: u64,
    /// The version of the tombstones and the sum of all terms then. Listing all tables is costly, and waits until these change.
    scope: (u64, u64),
    suspects: Suspects,
}

#[derive(Default)]
pub(crate) struct Reconciler {
    /// When the current pause began, and its length.
    pause: Option<(Instant, Duration)>,
    online: BTreeSet<NodeId>,
    searched: HashMap<NodeId, Search>,
}

impl Reconciler {
    /// Searches the leaves if that is due.
    pub fn tick(&mut self, shared: &Shared) {
        if !shared.admin.leads() {
            *self = Reconciler::default();
            return;
        }
        let catalog = shared.admin.catalog();
        let online: BTreeSet<NodeId> = catalog.leaves.keys().copied().filter(|id| catalog.is_online(*id)).collect();
        let has_missed_drop = shared.admin.has_missed_drop.swap(false, Ordering::Relaxed);
        if has_missed_drop {
            // A failed CREATE does not change the version of the catalog.
            self.searched.values_mut().for_each(|search| search.version = 0);
        }
        if has_missed_drop || !online.is_subset(&self.online) {
            self.pause = Some((Instant::now(), PAUSES.0));
        }
        self.searched.retain(|id, _| online.contains(id));
        self.online = online;
        let Some((_, pause)) = self.pause.filter(|(began, pause)| began.elapsed() >= *pause) else { return };
        for (id, leaf) in catalog.leaves.iter().filter(|(id, _)| catalog.is_online(**id)) {
            if let Err(error) = self.reconcile(shared, *id, &leaf.address) {
                tracing::debug!(leaf = leaf.address, %error, "the search for stale tables will be retried");
            }
        }
        self.pause = Some((Instant::now(), PAUSES.1.min(pause * 2)));
    }

    fn reconcile(&mut self, shared: &Shared, id: NodeId, address: &str) -> Result<()> {
        let (catalog, tombstones) = (shared.admin.catalog(), shared.admin.membership.consensus()?.tombstones());
        let last = self.searched.entry(id).or_default();
        if last.version == catalog.version || tombstones.version > catalog.version {
            return Ok(());
        }
        let partitions = catalog.databases.values().flat_map(|database| &database.partitions);
        let scope = (tombstones.version, partitions.map(|partition| partition.term).sum::<u64>());
        let unchecked = (tombstones.version > 0 && scope != last.scope).then_some(&*tombstones);
        let mut earlier = std::mem::replace(&mut last.suspects, search(shared, &catalog, id, address, unchecked)?);
        // What is found only once usually belongs to a running statement, which a claim would disturb.
        earlier.tables.retain(|key, _| last.suspects.tables.contains_key(key));
        earlier.databases.retain(|name, version| last.suspects.databases.get(name) == Some(&*version));
        let deleted = delete(shared, &catalog, address, &earlier.tables);
        earlier.databases.iter().try_for_each(|(name, version)| purge(shared, address, name, *version))?;
        if last.suspects.tables.is_empty() && last.suspects.databases == earlier.databases {
            *last = Search { version: catalog.version, scope, suspects: Suspects::default() };
        }
        deleted
    }
}

/// Finds purged databases, and dropped tables in the copies that a leaf may change. Replicas follow their masters.
fn search(shared: &Shared, catalog: &Catalog, id: NodeId, address: &str, tombstones: Option<&Tombstones>) -> Result<Suspects> {
    let leaf = shared.leaves.leaf(address)?;
    let mut found = Suspects::default();
    for copy in if tombstones.is_some() { leaf.holdings() } else { leaf.dropped_holdings() }?.copies {
        let database = catalog.databases.get(&copy.database);
        let partition = database.and_then(|database| database.partitions.get(copy.ordinal as usize));
        if copy.ordinal == REFERENCE && database.is_some()
            || partition.is_some_and(|partition| partition.copies.master == Some(id))
        {
            let tables = Vec::from_iter(copy.tables.iter().filter_map(|table| decode_definition(table).ok()));
            // A definition that cannot be read may be that of an owner.
            let owners = (tables.len() == copy.tables.len()).then(|| KeyOwners::of(&tables));
            let is_purged = |def: &TableDef| tombstones.is_some_and(|all| all.covers(catalog, &copy.database, def));
            let is_orphan = |def: &TableDef| owners.as_ref().is_some_and(|owners| owners.is_orphan(def));
            let is_unneeded =
                |def: &TableDef| def.is_dropped() || def.state() == TableState::Staged || is_orphan(def) || is_purged(def);
            let stale = tables.into_iter().filter(|def| is_stale(catalog, &copy.database, def) && is_unneeded(def));
            found.tables.extend(stale.map(|def| ((copy.database.clone(), def.name.clone(), def.version()), def)));
        } else if !partition.is_some_and(|partition| partition.copies.all().any(|holder| holder == id))
            && let Some(version) = tombstones.and_then(|all| all.purged_at(&copy.database))
        {
            found.databases.insert(copy.database, version);
        }
    }
    Ok(found)
}

fn purge(shared: &Shared, address: &str, name: &str, version: u64) -> Result<()> {
    let _claim = shared.admin.claim_database(name)?;
    shared.admin.decide(&Command::Batch(vec![]))?;
    let catalog = shared.admin.catalog();
    let is_name_reused = catalog.databases.contains_key(&catalog.current_name(name));
    Ok(shared.leaves.leaf(address)?.drop_purged(PurgedDatabase { name, version, is_name_reused })?)
}

fn delete(shared: &Shared, catalog: &Catalog, address: &str, tables: &Tables) -> Result<()> {
    let admin = &shared.admin;
    let mut claimed = vec![];
    for ((database, name, _), def) in tables {
        // Statements know a database by its SQL name, and the cluster's own work by its storage name.
        let homes = BTreeSet::from([catalog.sql_name(database).to_lowercase(), database.clone()]);
        let claims: Result<Vec<_>> = homes.iter().map(|home| admin.claim(home, name)).collect();
        claimed.extend(claims.map(|claims| (database, def, claims)));
    }
    if claimed.is_empty() {
        return Ok(());
    }
    let is_versioned = catalog.feature_level >= FeatureLevel::V2;
    if is_versioned { admin.decide(&Command::Batch(vec![])) } else { admin.confirm() }?;
    let (leaf, catalog) = (shared.leaves.leaf(address)?, admin.catalog());
    for (database, def, _claims) in claimed.into_iter().filter(|(database, def, _)| is_stale(&catalog, database, def)) {
        if is_versioned {
            leaf.drop_stale(database, &def.name, def.version())?;
        } else {
            // Older leaves drop by name alone, but the names in the recycle bin are never reused.
            send_changes(admin, (address, &*leaf), &[Change::DropTable { database: database.clone(), table: def.name.clone() }])?;
        }
        tracing::info!(leaf = address, database, table = def.name, "deleted a table that the catalog no longer has");
    }
    Ok(())
}

fn is_stale(catalog: &Catalog, database: &str, held: &TableDef) -> bool {
    // Names prove nothing during a rename, and claims nothing in a dropped database.
    held.state() != TableState::Renaming
        && catalog.database(database).is_ok_and(|database| database.dropped().is_none() || held.is_dropped())
        && !has_successor(catalog, database, held)
}
