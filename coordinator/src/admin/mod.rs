//! Management of a cluster by the coordinator that keeps its catalog.
//!
//! What is added is made on the leaves first and in the catalog last; what goes leaves the catalog first: whatever a session can see is
//! there. What a try that failed left on a leaf is not seen, and gone over by the next try.

pub(crate) mod commands;
mod coordinators;
pub(crate) mod departures;
mod drops;
mod exclusions;
mod feature_level;
pub(crate) mod fencing;
pub(crate) mod freshness;
pub(crate) mod hand_over;
mod identity;
mod joining;
pub(crate) mod leader;
pub(crate) mod listings;
mod moves;
pub(crate) mod probes;
pub(crate) mod processes;
mod recover;
mod redundancy;
mod reference;
pub(crate) mod restore;
pub(crate) mod settings;
mod show;
mod split;
pub(crate) mod stale_reference;
mod steps;
mod table_index;
pub(crate) mod table_locks;
mod warnings;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use stoa_catalog::decisions::Watermarks;
use stoa_catalog::internal::{Metadata, Proposal};
use stoa_catalog::placement::PlacementKind;
use stoa_catalog::{Catalog, CatalogError, Command, Database as CatalogDatabase, FeatureLevel, LeafState, NodeId, Partition};
use stoa_consensus::ConsensusError;
use stoa_engine::{Error, Result, SessionDefaults, TableLocks, count, is_temporary};
use stoa_rpc::LeafPool;
use stoa_rpc::leaf::Change;

use crate::Membership;
use crate::cluster::{self, DdlLeases};
use crate::membership::consensus_error;
use crate::processes::Processes;
use crate::supervision::Supervision;
pub(crate) use drops::{LeafTickets, send_changes};
pub(crate) use exclusions::mark_offline;
pub(crate) use joining::Rejoin;
pub(crate) use moves::drop_copy;
pub(crate) use table_index::TableClass;

/// How long a new database waits for its replicas; they come after it too.
const REPLICAS: Duration = Duration::from_secs(5);

/// The catalog and what acts on the cluster for it.
pub struct ClusterAdmin {
    pub(crate) membership: Arc<Membership>,
    leaves: Arc<LeafPool>,
    /// The default number of partitions for each leaf.
    partitions_per_leaf: u32,
    /// How long dropped tables and databases are kept.
    pub(crate) drop_retention: Duration,
    pub(crate) session_defaults: SessionDefaults,
    pub(crate) settings: settings::CoordinatorSettings,
    pub(crate) pipeline_sources: Arc<[stoa_engine::AllowedSource]>,
    pub(crate) ttl: stoa_engine::TtlOptions,
    supervision: Supervision,
    /// What leaves have reported while this coordinator led.
    pub(crate) watermarks: Mutex<Watermarks>,
    catalog_lease: Mutex<stale_reference::CatalogLease>,
    /// How often jobs were cancelled here.
    cancels: AtomicU64,
    splits: split::SplitJobs,
    pub(crate) archivers: cluster::archives::Archivers,
    pub(crate) departures: Arc<departures::Departures>,
    /// A leaf may have missed a drop, so the reconciler should search soon.
    pub(crate) has_missed_drop: AtomicBool,
    /// Held while the cluster is changed.
    changing: Mutex<()>,
    /// Held while a leaf is given the REFERENCE tables, which may take long: what else changes the cluster goes on.
    giving: Mutex<()>,
    /// Held for one catalog change that takes a leaf out or changes its address. No other lock is taken under it.
    excluding: Mutex<()>,
    /// Tables that are being made, by database and name in lower case: on the leaves they may be there already.
    making: Arc<Mutex<HashSet<(String, String)>>>,
    /// The DDL statements of the cluster, while this coordinator leads.
    pub(crate) ddl: DdlLeases,
    pub(crate) table_locks: Arc<TableLocks>,
    /// The other coordinators that were seen to run a release that applies [`Command::Batch`].
    upgraded: Mutex<HashSet<NodeId>>,
    /// The incarnations of leaf processes that ran beside another one with their ID, by address.
    clones: Mutex<HashMap<String, u64>>,
    /// Databases as sessions see them, with the version of the catalog that they are of.
    seen: Mutex<HashMap<String, table_index::IndexedDatabase>>,
}

impl ClusterAdmin {
    /// The administration of the cluster of a catalog.
    #[must_use]
    pub fn new(membership: Arc<Membership>, leaves: Arc<LeafPool>, _processes: Arc<Processes>) -> ClusterAdmin {
        leaves.set_directory(membership.directory());
        let cores = std::thread::available_parallelism().map_or(1, |n| n.get() as u32);
        ClusterAdmin {
            membership,
            leaves,
            partitions_per_leaf: cores,
            drop_retention: stoa_engine::DEFAULT_DROP_RETENTION,
            session_defaults: SessionDefaults::default(),
            settings: settings::CoordinatorSettings::default(),
            pipeline_sources: Arc::default(),
            ttl: stoa_engine::TtlOptions::default(),
            supervision: Supervision::default(),
            watermarks: Mutex::default(),
            catalog_lease: Mutex::default(),
            cancels: AtomicU64::new(0),
            has_missed_drop: AtomicBool::new(false),
            departures: Arc::default(),
            splits: split::SplitJobs::default(),
            archivers: cluster::archives::Archivers::default(),
            changing: Mutex::default(),
            giving: Mutex::default(),
            excluding: Mutex::default(),
            making: Arc::default(),
            ddl: DdlLeases::default(),
            table_locks: Arc::default(),
            upgraded: Mutex::default(),
            clones: Mutex::default(),
            seen: Mutex::default(),
        }
    }

    /// Sets how long the tables and databases that this coordinator drops can be recovered; zero deletes them at once.
    #[must_use]
    pub fn with_drop_retention(self, drop_retention: Duration) -> ClusterAdmin {
        ClusterAdmin { drop_retention, ..self }
    }

    /// Sets the initial variables of the sessions on this coordinator.
    #[must_use]
    pub fn with_session_defaults(self, session_defaults: SessionDefaults) -> ClusterAdmin {
        ClusterAdmin { session_defaults, ..self }
    }

    /// Sets the remote sources that pipelines may read. By default none are allowed.
    #[must_use]
    pub fn with_pipeline_sources(self, pipeline_sources: Arc<[stoa_engine::AllowedSource]>) -> ClusterAdmin {
        ClusterAdmin { pipeline_sources, ..self }
    }

    /// Sets how this coordinator expires rows while it leads.
    #[must_use]
    pub fn with_ttl(self, ttl: stoa_engine::TtlOptions) -> ClusterAdmin {
        ClusterAdmin { ttl, ..self }
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.membership.catalog()
    }

    /// The catalog with its supplement.
    pub(crate) fn metadata(&self) -> Metadata {
        self.membership.metadata()
    }

    /// Waits until the catalog is of another version, at most so long.
    pub(crate) fn wait_for_change(&self, version: u64, limit: Duration) {
        self.membership.wait_for_change(version, limit);
    }

    /// The number of this coordinator; 0 without a part in a cluster.
    pub(crate) fn node(&self) -> u64 {
        self.membership.node()
    }

    /// Makes another pool check its connections against the catalog.
    pub(crate) fn check_identities(&self, pool: &LeafPool) {
        pool.set_directory(self.membership.directory());
    }

    /// What is known of the leaves.
    pub(crate) fn supervision(&self) -> &Supervision {
        &self.supervision
    }

    /// Makes sure that this coordinator leads and has every change made so far.
    pub(crate) fn confirm(&self) -> Result<()> {
        match self.membership.consensus()?.confirm_leader() {
            // This changes nothing, so no outcome is in doubt.
            Err(error @ ConsensusError::Unknown(_)) => Err(Error::retryable(error.to_string())),
            confirmed => confirmed.map(drop).map_err(consensus_error),
        }
    }

    /// Changes the catalog, as the leader.
    pub(crate) fn decide(&self, command: &Command) -> Result<()> {
        self.membership.change(command).map(drop)
    }

    /// Whether this coordinator leads the cluster.
    pub(crate) fn leads(&self) -> bool {
        self.membership.consensus().is_ok_and(|consensus| consensus.is_leader())
    }

    /// No leaf joins or returns while this lives.
    pub(crate) fn steady(&self) -> MutexGuard<'_, ()> {
        self.changing.lock()
    }

    /// Claims the name of a table that is to be made. The leaves know tables by their names: two statements at once would mix them up.
    pub(crate) fn claim(&self, database: &str, table: &str) -> Result<Claim> {
        let name = (database.to_lowercase(), table.to_lowercase());
        if !self.making.lock().insert(name.clone()) {
            return Err(Error::retryable(format!("table '{table}' is being created by another statement")));
        }
        Ok(Claim { making: self.making.clone(), name })
    }

    /// Claims the name of a database that is to be made, as [`ClusterAdmin::claim`] does that of a table.
    pub(crate) fn claim_database(&self, name: &str) -> Result<Claim> {
        let free = |_| Error::retryable(format!("database '{name}' is being created by another statement"));
        self.claim(name, "").map_err(free)
    }

    /// Chooses the storage name of a new database, and claims both of its names.
    fn claim_new_database(&self, name: &str) -> Result<(String, Vec<Claim>)> {
        let mut claims = vec![self.claim_database(name)?];
        self.catalog().database(name).map_or(Ok(()), |holder| self.purge_if_empty(holder))?;
        let stored = self.catalog().new_storage_name(name).map_err(invalid)?;
        if stored != name {
            claims.push(self.claim_database(&stored)?);
        }
        Ok((stored, claims))
    }

    /// Makes a database; without partitions or copies, 0, it has those that are usual.
    pub(crate) fn create_database(
        &self,
        name: &str,
        partitions: u32,
        redundancy: u8,
        asynchronous: bool,
        initial: Initial<'_>,
    ) -> Result<String> {
        self.raise_feature_level();
        let (stored, _claims) = self.claim_new_database(name)?;
        self.add_database(&stored, name, partitions, redundancy, asynchronous, initial)
    }

    /// The same under a storage name that the caller has claimed.
    fn add_database(
        &self,
        stored: &str,
        name: &str,
        partitions: u32,
        redundancy: u8,
        asynchronous: bool,
        Initial { collation, catalog }: Initial<'_>,
    ) -> Result<String> {
        let _changing = self.changing.lock();
        let leaves = self.catalog().leaves.values().filter(|leaf| leaf.state == LeafState::Online).count();
        let usual = self.partitions_per_leaf.saturating_mul(leaves.max(1) as u32);
        let partitions = if partitions == 0 { usual } else { partitions };
        let redundancy = if redundancy == 0 { usual_redundancy(&self.catalog()) } else { redundancy };
        let placement = usual_placement(&self.catalog());
        let mut command = Command::CreateDatabase { name: stored.to_owned(), partitions, redundancy, placement, asynchronous };
        let collate = collation.map(|name| Command::SetCollation {
            database: stored.to_owned(),
            collation: stored_collation(&self.catalog(), name),
        });
        let is_ignored = collate.as_ref().is_some_and(|collate| collate.level() > self.catalog().feature_level);
        let rename = (stored != name).then(|| Command::RenameDatabase { from: stored.to_owned(), to: name.to_owned() });
        let entry = catalog.map(|text| {
            let name = stoa_plan::names::LocalName::Catalog.encode();
            Command::CreateView { database: stored.to_owned(), name, sql: text.to_owned(), or_replace: false }
        });
        let more: Vec<Command> = collate.filter(|_| !is_ignored).into_iter().chain(entry).chain(rename).collect();
        if !more.is_empty() {
            command = Command::Batch([vec![command], more].concat());
        }
        let mut planned = Catalog::clone(&self.catalog());
        planned.apply(&command).map_err(invalid)?;
        let placed = view(&planned, planned.database(stored).map_err(invalid)?);
        let key = stored.to_lowercase();
        let placement = placed.placement()?;
        let tickets = LeafTickets::take(self, &placed.leaves)?;
        for address in &placed.leaves {
            let ordinals = placement.get(address).cloned().unwrap_or_default();
            // A database of this name may have been dropped while the leaf was away.
            let changes = [Change::DropDatabase(key.clone()), Change::CreatePartitions { database: key.clone(), ordinals }];
            tickets.send(address, &changes)?;
        }
        self.membership.change(&command)?;
        self.order(&placed.leaves)?;
        wait_for_replicas(self, &key);
        let (partitions, leaves) = (count(partitions, "partition"), count(placement.len(), "leaf"));
        let notice = if is_ignored { "; COLLATE is ignored until all nodes are upgraded" } else { "" };
        Ok(format!("database {name} created: {partitions} on {leaves}, redundancy {redundancy}{notice}"))
    }

    fn set_collation(&self, name: &str, collation: &str) -> Result<String> {
        self.change(&Command::SetCollation {
            database: self.resolve(name)?.name.clone(),
            collation: stored_collation(&self.catalog(), collation),
        })?;
        Ok(format!("database {name} altered"))
    }

    /// Sends leaves their orders.
    pub(crate) fn order(&self, addresses: &[String]) -> Result<()> {
        let catalog = self.catalog();
        for address in addresses {
            if let Some((id, _)) = catalog.leaf(address) {
                self.leaves.leaf(address)?.heartbeat(&self.supervision.orders(self, id))?;
            }
        }
        Ok(())
    }

    /// A dropped database without contents is not worth keeping when its storage name or one of its leaves is needed.
    fn purge_if_empty(&self, database: &CatalogDatabase) -> Result<()> {
        let is_empty = database.tables.is_empty() && database.views.is_empty();
        if is_empty && database.dropped().is_some() { self.purge_database(database.sql_name()) } else { Ok(()) }
    }

    /// Deletes a live or dropped database, by its SQL name.
    pub(crate) fn purge_database(&self, name: &str) -> Result<()> {
        self.archivers.close(self, &self.catalog().resolve_any(name).map_err(invalid)?.name);
        let _changing = self.changing.lock();
        let name = &self.catalog().resolve_any(name).map_err(invalid)?.name.clone();
        let leaves = view_of(&self.catalog(), name)?.leaves;
        self.change(&Command::DropDatabase(name.to_owned()))?;
        if !drops::drop_database(self, &leaves, name) {
            self.has_missed_drop.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl ClusterAdmin {
    /// The database that a name in a statement refers to.
    pub(crate) fn resolve(&self, name: &str) -> Result<Arc<cluster::Database>> {
        self.resolve_in(&self.catalog(), name)
    }

    /// A session's current database. One that does not exist has no partitions, but its snapshots cover all leaves.
    pub(crate) fn resolve_current(&self, name: &str) -> Result<Arc<cluster::Database>> {
        let catalog = self.catalog();
        if catalog.resolve(name).is_ok() {
            return self.resolve_in(&catalog, name);
        }
        let online = catalog.leaves.values().filter(|leaf| leaf.state == LeafState::Online);
        let leaves = online.map(|leaf| leaf.address.clone()).collect();
        Ok(Arc::new(cluster::Database { sql_name: name.to_owned(), leaves, ..cluster::Database::default() }))
    }

    /// The latest version of a database.
    pub(crate) fn refreshed(&self, database: &cluster::Database) -> Result<Arc<cluster::Database>> {
        if database.exists() { self.database(&database.name) } else { self.resolve_current(&database.sql_name) }
    }

    fn resolve_in(&self, catalog: &Catalog, name: &str) -> Result<Arc<cluster::Database>> {
        let stored = &catalog.resolve(name).map_err(invalid)?.name;
        // A split may commit between the two lookups, and callers take an error for a missing table.
        self.database(stored).or_else(|_| self.database(&self.catalog().current_name(stored)))
    }

    /// Changes the catalog, and waits until the followers have the change. The caller tells the leaves.
    pub(crate) fn change(&self, command: &Command) -> Result<()> {
        self.membership.change(command)?;
        let is_private = match command {
            Command::CreateTable { definition, .. } => is_temporary(&definition.table().name),
            Command::DropTable { table, .. } => is_temporary(table),
            _ => false,
        };
        if !is_private {
            freshness::publish(self);
        }
        Ok(())
    }

    /// As [`ClusterAdmin::change`], also for the supplement. `feature` names the change if the feature level is too low.
    pub(crate) fn submit(&self, proposal: Proposal, feature: &str) -> Result<()> {
        self.require_level(proposal.level(), feature)?;
        self.membership.submit(proposal)?;
        freshness::publish(self);
        Ok(())
    }
}

/// What a new database has from its first commit on.
#[derive(Clone, Copy, Default)]
pub(crate) struct Initial<'a> {
    /// Its default collation.
    pub collation: Option<&'a str>,
    /// The entry of the Iceberg catalog that has its tables.
    pub catalog: Option<&'a str>,
}

/// The name of a table that is being made; free again when this is dropped.
pub(crate) struct Claim {
    making: Arc<Mutex<HashSet<(String, String)>>>,
    name: (String, String),
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.making.lock().remove(&self.name);
    }
}

/// Whether a database is being made: on the leaves it may be there already.
fn is_claimed(admin: &ClusterAdmin, database: &str) -> bool {
    admin.making.lock().contains(&(database.to_lowercase(), String::new()))
}

/// Waits, for a while, until every partition of a new database has its replica.
fn wait_for_replicas(admin: &ClusterAdmin, database: &str) {
    let until = Instant::now() + REPLICAS;
    let behind = |p: &stoa_catalog::Partition| !p.copies.spares.is_empty();
    while Instant::now() < until && admin.catalog().databases.get(database).is_some_and(|d| d.partitions.iter().any(behind)) {
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The default redundancy of a database: two copies where there are leaves for both.
fn usual_redundancy(catalog: &Catalog) -> u8 {
    catalog.online_groups().clamp(1, 2)
}

/// Pairs, where every leaf has its pair; otherwise some leaves would have nothing.
fn usual_placement(catalog: &Catalog) -> PlacementKind {
    let online = |id| catalog.leaves.get(&id).is_some_and(|leaf| leaf.state == LeafState::Online);
    let mut leaves = catalog.leaves.values().filter(|leaf| leaf.state == LeafState::Online);
    if leaves.all(|leaf| leaf.pair.is_some_and(online)) { PlacementKind::Paired } else { PlacementKind::LoadBalanced }
}

pub(crate) fn invalid(error: impl Into<CatalogError>) -> Error {
    let error = error.into();
    Error::Known(error.cause(), error.to_string())
}

/// Older coordinators would replace the calls with the values of one session.
pub(crate) fn require_session_functions(catalog: &Catalog) -> Result<()> {
    catalog.require(FeatureLevel::V2, "a session function in a definition").map_err(invalid)
}

/// The name in the catalog of the collation that a statement names.
fn stored_collation(catalog: &Catalog, name: &str) -> String {
    let Some(collation) = stoa_plan::Collation::written(name) else { return name.to_owned() };
    if catalog.feature_level >= FeatureLevel::V2 { collation } else { collation.in_version_1() }.to_string()
}

fn view_of(catalog: &Catalog, name: &str) -> Result<cluster::Database> {
    catalog.database(name).map(|database| view(catalog, database)).map_err(invalid)
}

/// The placement of a database as sessions see it. [`ClusterAdmin::database`] adds its tables and views.
fn view(catalog: &Catalog, database: &CatalogDatabase) -> cluster::Database {
    let online =
        |id: &NodeId| catalog.leaves.get(id).filter(|leaf| leaf.state == LeafState::Online).map(|leaf| leaf.address.clone());
    let away = |(ordinal, partition): (u32, &Partition)| {
        let address = |id| catalog.leaves.get(&id).map(|leaf| leaf.address.clone());
        let offline = partition.copies.master.as_ref().and_then(online).is_none();
        offline.then(|| (ordinal, partition.copies.all().filter_map(address).collect()))
    };
    cluster::Database {
        name: database.name.to_lowercase(),
        sql_name: database.sql_name().to_lowercase(),
        masters: database.partitions.iter().map(|p| p.copies.master.as_ref().and_then(online)).collect(),
        away: (0u32..).zip(&database.partitions).filter_map(away).collect(),
        leaves: catalog.leaves.keys().filter_map(online).collect(),
        reference: catalog.leaves.values().filter(|leaf| !leaf.behind).map(|leaf| leaf.address.clone()).collect(),
        detached: catalog.leaves.values().filter(|l| l.state == LeafState::Detached).map(|l| l.address.clone()).collect(),
        held: catalog.leaves.values().find(|leaf| leaf.receives).map(|leaf| leaf.address.clone()),
        tables: Arc::default(),
        views: Arc::default(),
        read: None,
    }
}
