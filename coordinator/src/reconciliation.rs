//! Deletes the tables that leaves still have after a missed DROP. Only the leader does.
//!
//! Absence from the catalog proves nothing, because the catalog may be older than the leaves. A table is deleted only if it is stale and
//! known to be dropped: the leaf has it in the recycle bin, or this coordinator committed the drop.
//!
//! A table is stale if no table of the catalog has its name, had it, or continues it. That is checked last while its name is claimed, and
//! after a commit, so that no creation is running or in doubt. The drop names the version, so that it is harmless if it arrives late.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_catalog::{Catalog, Command, FeatureLevel, NodeId};
use stoa_columnstore::{TableDef, TableState, decode_definition};
use stoa_engine::Result;
use stoa_rpc::leaf::{Change, REFERENCE};

use crate::cluster::Shared;

/// The pause between searches doubles from the first to the second. A missed drop or a returning leaf resets it.
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// Tables by the storage name of their database, their name and their version.
type Tables = BTreeMap<(String, String, u64), TableDef>;

/// Older drops are forgotten, which only leaves their files behind.
const MAX_MISSED_DROPS: usize = 10_000;

/// A committed drop that may not have reached every leaf.
pub(crate) struct MissedDrop {
    /// The storage name.
    pub database: String,
    pub table: Arc<TableDef>,
}

impl MissedDrop {
    fn covers(&self, database: &str, held: &TableDef) -> bool {
        self.database == database && held.version() <= self.table.version() && is_same(&self.table, held)
    }
}

#[derive(Default)]
pub(crate) struct Reconciler {
    missed: Vec<MissedDrop>,
    /// When the current pause began, and its length.
    pause: Option<(Instant, Duration)>,
    online: BTreeSet<NodeId>,
    /// By leaf, the catalog version and the result of its last search.
    searched: HashMap<NodeId, (u64, Tables)>,
}

impl Reconciler {
    /// Searches the leaves if that is due.
    pub fn tick(&mut self, shared: &Shared) {
        if !shared.admin.leads() {
            *self = Reconciler { missed: std::mem::take(&mut self.missed), ..Reconciler::default() };
            return;
        }
        let catalog = shared.admin.catalog();
        let online: BTreeSet<NodeId> = catalog.leaves.keys().copied().filter(|id| catalog.is_online(*id)).collect();
        let missed = std::mem::take(&mut *shared.admin.missed_drops.lock());
        if !missed.is_empty() || !online.is_subset(&self.online) {
            self.missed.extend(missed);
            self.missed.drain(..self.missed.len().saturating_sub(MAX_MISSED_DROPS));
            self.searched.retain(|_, (_, suspects)| !suspects.is_empty());
            self.pause = Some((Instant::now(), PAUSES.0));
        }
        self.online = online;
        let Some((_, pause)) = self.pause.filter(|(began, pause)| began.elapsed() >= *pause) else { return };
        for (id, leaf) in catalog.leaves.iter().filter(|(id, _)| catalog.is_online(**id)) {
            if let Err(error) = self.reconcile(shared, &catalog, *id, &leaf.address) {
                tracing::debug!(leaf = leaf.address, %error, "the search for stale tables will be retried");
            }
        }
        self.pause = Some((Instant::now(), PAUSES.1.min(pause * 2)));
    }

    fn reconcile(&mut self, shared: &Shared, catalog: &Catalog, id: NodeId, address: &str) -> Result<()> {
        let (version, suspects) = self.searched.entry(id).or_default();
        if *version == catalog.version && suspects.is_empty() {
            return Ok(());
        }
        let mut earlier = std::mem::replace(suspects, search(shared, catalog, id, address, &self.missed)?);
        *version = catalog.version;
        // A table that is found only once usually belongs to a running statement, which a claim would disturb.
        earlier.retain(|key, _| suspects.contains_key(key));
        delete(shared, catalog, address, &earlier)
    }
}

/// The dropped tables that seem stale in the copies that a leaf may change. Replicas follow their masters.
fn search(shared: &Shared, catalog: &Catalog, id: NodeId, address: &str, missed: &[MissedDrop]) -> Result<Tables> {
    let leaf = shared.leaves.leaf(address)?;
    let is_versioned = catalog.feature_level >= FeatureLevel::V2;
    let mut found = Tables::new();
    for copy in if is_versioned && !missed.is_empty() { leaf.holdings() } else { leaf.dropped_holdings() }?.copies {
        let partition = catalog.databases.get(&copy.database).and_then(|database| database.partitions.get(copy.ordinal as usize));
        if copy.ordinal == REFERENCE || partition.is_some_and(|partition| partition.copies.master == Some(id)) {
            let tables = copy.tables.iter().filter_map(|table| decode_definition(table).ok());
            // Older leaves drop by name alone, and only the names in the recycle bin are never reused.
            let was_missed = |def: &TableDef| is_versioned && missed.iter().any(|missed| missed.covers(&copy.database, def));
            let stale = tables.filter(|def| is_stale(catalog, &copy.database, def) && (def.is_dropped() || was_missed(def)));
            found.extend(stale.map(|def| ((copy.database.clone(), def.name.clone(), def.version()), def)));
        }
    }
    Ok(found)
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
            leaf.change(Change::DropTable { database: database.clone(), table: def.name.clone() })?;
        }
        tracing::info!(leaf = address, database, table = def.name, "deleted a table that the catalog no longer has");
    }
    Ok(())
}

fn is_same(def: &TableDef, held: &TableDef) -> bool {
    def.name == held.name || def.was_called(&held.name) || def.continues(held)
}

fn is_stale(catalog: &Catalog, database: &str, held: &TableDef) -> bool {
    // Names prove nothing during a rename, and claims nothing in a dropped database.
    held.state() != TableState::Renaming
        && catalog.database(database).is_ok_and(|database| {
            (database.dropped().is_none() || held.is_dropped())
                && !database.tables.contains_key(&held.name.to_lowercase())
                && !database.tables.values().any(|known| is_same(known.table(), held))
        })
}
