//! A leaf: the partitions that it stores, the fragments of queries that it runs over them.
//!
//! ```text
//! DIR/LOCK
//! DIR/identity, DIR/identity.bak         its cluster and node IDs
//! DIR/archives.json                      the databases that are archived
//! DIR/catalog                            the last catalog that the coordinators gave it to keep
//! DIR/databases/<database>/<ordinal>/    a data directory for each copy of a partition; `<ordinal>-<n>` when it was replaced
//! DIR/databases/<database>/reference/    one for the leaf's copy of the REFERENCE tables
//! DIR/databases/<database>/split         the stage of a split of its partitions
//! DIR/journal/                           recent log records of all copies, which share its syncs
//! DIR/discarded/                         what splits have left, while it is being deleted
//! DIR/deleting/                          a copy or database that is being deleted
//! DIR/sync_probe                         synced to measure the disk while no commits do
//! DIR/orphans/                           copies that were set aside
//! ```
//!
//! A partition is a data directory of its own, so that it can be made, dropped, copied and moved without the others. To a query the
//! partitions that it reads look like one table. Invariants:
//! - A query ends, and its resources are freed, when the coordinator drops it or the connection breaks.
//! - Its memory, rows from other leaves included, is within one budget; going past it is that query's error.
//!
//! The combined table is cached for later queries until one of its partitions changes.

#![forbid(unsafe_code)]

mod backup;
mod batch;
mod catalog_backup;
mod chain;
mod damaged;
mod databases;
mod decisions;
mod deletion;
mod departure;
mod destination;
mod drop_tickets;
mod files;
mod heartbeat;
mod identity;
mod identity_file;
mod journal;
mod latency;
mod links;
mod listing;
mod load;
mod orphans;
mod outbox;
mod partition;
mod plans;
mod query;
mod read_clock;
mod readiness;
mod received;
mod reference;
mod repair;
mod replication;
mod resolution;
mod routes;
mod runner;
mod settings;
mod spools;
mod state_file;
mod steps;
mod tables;
mod transaction;
mod whole;
mod write;

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use stoa_columnstore::{Clock, Integrity, Options, lock_file};
use stoa_exec::{Admission, AdmissionLimits, Settings};
use stoa_plan::codec::encode_statistics;
use stoa_rpc::backup::{BackupPlace, BackupSetup, LeafBackup};
use stoa_rpc::identity::NodeDirectory;
use stoa_rpc::internal::{Append, ConcurrentPrepares, Output, PlanCall};
use stoa_rpc::leaf::{
    CatalogReply, CatalogUpdate, Change, DatabaseStatus, Delivery, HoldRequest, InDoubt, LeafQuery, LeafService, LeafTransaction,
    Load, LockWait, MergeStatus, OptimizeHow, QuerySetup, Resolution, ResolveRequest, SegmentFindings, SegmentRequest,
    StorageRequest, TransactionSetup,
};
use stoa_rpc::replication::{
    CopyHistory, FedCopy, Holdings, LeaseRequest, NodeInfo, Orders, Position, ReferenceState, Report, SplitReply, SplitRequest,
};
use stoa_rpc::{Failure, FailureKind, LeafPool, PeerPool, Result};

use catalog_backup::CatalogBackup;
pub use catalog_backup::kept_catalog;
use databases::Databases;
use decisions::Decisions;
use drop_tickets::DropTickets;
use heartbeat::Heard;
use identity::LeafIdentity;
pub use partition::parse_folder;
pub use read_clock::ReadClock;
pub use replication::{
    Divergence, Election, FedCopies, Fork, LEASE, Lineage, PROMISE, Promises, Verdict, is_lost, report_behind, report_lost,
};
use replication::{Pace, Receiving, Renewals, ReplicaSender};
use runner::Runner;

/// Items for the other crates of the workspace. They are not part of the Rust API.
#[doc(hidden)]
pub mod internal {
    pub use crate::settings::SettingsFollower;
}

/// How a leaf is set up.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Worker threads of all queries together.
    pub threads: usize,
    /// Bytes that all queries may hold here together.
    pub memory_limit: usize,
    /// Bytes that one query may hold here.
    pub query_memory: usize,
    /// How many queries may be here.
    pub queries: AdmissionLimits,
    /// Settings of queries.
    pub settings: Settings,
    /// Settings of storage.
    pub storage: Options,
    /// Bytes a second of full copies of partitions to other leaves, all together; `None`: without a limit.
    pub copy_rate: Option<u64>,
    /// Folders whose files queries may read here.
    pub files: Arc<[PathBuf]>,
}

/// A leaf.
pub struct Leaf {
    identity: Arc<LeafIdentity>,
    databases: Databases,
    decisions: Decisions,
    drop_tickets: DropTickets,
    runner: Arc<Runner>,
    /// Leads to the other copies of partitions.
    sender: Arc<ReplicaSender>,
    repair: Arc<repair::Peers>,
    integrity: Integrity,
    /// Another one after every start.
    incarnation: u64,
    heard: Mutex<Heard>,
    clock: Arc<ReadClock>,
    latency: Arc<latency::Latency>,
    kept: Arc<CatalogBackup>,
    follower: Mutex<Option<Box<dyn settings::SettingsFollower>>>,
    /// Locked as long as the leaf lives.
    _lock: File,
}

impl Leaf {
    /// Opens the directory of a leaf, or makes one. `peers` leads to the other leaves for queries, `copies` to feed their copies of
    /// partitions.
    ///
    /// # Errors
    /// If another process has it, or a partition in it cannot be opened for another reason than damage.
    pub fn open(directory: &Path, mut setup: Setup, peers: LeafPool, copies: LeafPool) -> Result<Leaf> {
        let lock = lock(directory)?;
        let identity = LeafIdentity::open(directory, setup.storage.fsync)?;
        peers.set_directory(identity.clone());
        copies.set_directory(identity.clone());
        let clock = Arc::new(ReadClock::new(setup.storage.clock.get_or_insert_with(|| Arc::new(Clock::steady())).clone()));
        clock.set_feature_level(identity.local().level);
        let sender = Arc::new(ReplicaSender { peers: copies, pace: Pace::new(setup.copy_rate), renewals: Renewals::default() });
        let spools = Arc::new(spools::Spools::open(directory, setup.storage.fsync));
        let repair = repair::Peers::new(directory.join("databases"), sender.clone(), spools.clone());
        let integrity = Integrity::with_source(repair.clone());
        setup.storage.integrity = integrity.clone();
        setup.storage = setup.storage.with_memory_limit(setup.memory_limit);
        stoa_files::limit_footer_cache(setup.memory_limit);
        let storage = setup.storage.clone();
        let runner = Arc::new(Runner::new(directory, setup, peers)?);
        let databases = Databases::open(&directory.join("databases"), &storage, Arc::new(runner.state_builder()), spools)?;
        let kept = CatalogBackup::open(directory, storage.fsync);
        // Later than that of any process that had the directory before.
        let incarnation = now().max(1);
        Ok(Leaf {
            identity,
            databases,
            decisions: Decisions::default(),
            drop_tickets: DropTickets::new(incarnation),
            runner,
            sender,
            repair,
            integrity,
            incarnation,
            heard: Mutex::default(),
            clock,
            latency: latency::Latency::new(directory, storage.fsync),
            kept,
            follower: Mutex::default(),
            _lock: lock,
        })
    }

    /// Sets the remote sources that pipelines may read. By default none are allowed.
    #[must_use]
    pub fn with_pipeline_sources(self, sources: Arc<[stoa_ingest::source::AllowedSource]>) -> Leaf {
        *self.runner.pipeline_sources.lock() = sources;
        self
    }

    /// Tells the leaf where it listens. If the address is new, the leaf announces it to the coordinators that it remembers.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn announce(&self, listen: SocketAddr, coordinators: PeerPool) -> Result<()> {
        self.identity.announce(listen, coordinators)
    }

    /// Which queries are here, and the memory of all of them.
    #[must_use]
    pub fn admission(&self) -> &Arc<Admission> {
        &self.runner.admission
    }

    /// For how long no coordinator has asked how it stands; `None`: none has yet.
    #[must_use]
    pub fn silence(&self) -> Option<Duration> {
        self.heard.lock().at.map(|at| at.elapsed())
    }

    /// What the leader finds wrong with this leaf's clock or links.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        Some(self.heard.lock().fault.clone()).filter(|fault| !fault.is_empty())
    }

    /// The copies that cannot be opened or were set aside as orphans, and damaged journal files, a line each.
    #[must_use]
    pub fn copy_warnings(&self) -> Vec<String> {
        [self.databases.warnings(), self.databases.journal.warnings()].concat()
    }

    /// Waits briefly for the resolution of prepared transactions, so that a shutdown leaves none in doubt.
    pub fn await_commits(&self) {
        self.databases.status().iter().for_each(|database| self.databases.await_commits(&database.name, &[]));
    }

    /// Ends the queries that are here.
    pub fn cancel_all(&self) {
        self.runner.cancel_all();
    }
}

/// Microseconds since 1970 by this machine's clock.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}

fn lock(directory: &Path) -> Result<File> {
    let made = stoa_columnstore::internal::create_private_folder(directory);
    made.map_err(|e| Failure::new(FailureKind::Fatal, format!("{}: {e}", directory.display())))?;
    lock_file(&directory.join("LOCK"))?.ok_or_else(|| {
        Failure::new(FailureKind::User, format!("data directory {} is in use by another process", directory.display()))
    })
}

impl LeafService for Leaf {
    fn node_info(&self) -> NodeInfo {
        self.identity.local()
    }

    fn status(&self) -> Result<Vec<DatabaseStatus>> {
        Ok(self.databases.status())
    }

    fn begin(&self, mut setup: QuerySetup) -> Result<Arc<dyn LeafQuery>> {
        let tables = self.snapshot(&mut setup)?;
        self.runner.begin(setup, tables)
    }

    fn look_up(&self, mut setup: QuerySetup, plan: Vec<u8>) -> Option<Vec<u8>> {
        self.runner.look_up(&plan, &self.snapshot(&mut setup).ok()?)
    }

    fn query_small(&self, mut setup: QuerySetup, plan: PlanCall) -> Result<Output> {
        self.runner.query_small(&plan, &self.snapshot(&mut setup)?, |_| Ok(()))
    }

    fn exchange_clocks(&self, timestamp: u64) -> Box<dyn FnOnce() -> Result<u64>> {
        let later = self.clock.exchange(timestamp);
        Box::new(move || Ok(later))
    }

    fn latency(&self) -> stoa_replication::internal::LatencyReport {
        self.latency.report()
    }

    fn hold_snapshots(&self, request: HoldRequest) -> Box<dyn FnOnce() -> Result<u64>> {
        let later = self.clock.hold(&request);
        Box::new(move || Ok(later))
    }

    fn progress(&self, query: u64) -> Result<(u64, u64)> {
        Ok(self.runner.query(query).map_or((0, 0), |query| query.progress()))
    }

    fn receive(&self, query: u64, number: u32) -> Result<Box<dyn Delivery>> {
        self.runner.receive(query, number)
    }

    fn drop_ticket(&self, term: u64) -> Result<u64> {
        Ok(self.drop_tickets.issue(term))
    }

    fn change_with_ticket(&self, ticket: u64, change: Change) -> Result<()> {
        self.drop_tickets.redeem(ticket, || self.change(change))
    }

    fn drop_purged(&self, database: stoa_rpc::internal::PurgedDatabase<'_>) -> Result<()> {
        self.databases.drop_purged(database)
    }

    fn drop_stale(&self, database: &str, table: &str, version: u64) -> Result<()> {
        self.databases.drop_table(database, table, version.saturating_add(1))
    }

    fn change(&self, change: Change) -> Result<()> {
        match change {
            Change::CreatePartitions { database, ordinals } => self.databases.create(&database, &ordinals),
            Change::DropDatabase(name) => self.databases.drop_database(&name),
            Change::CreateTable { database, definition } => self.databases.create_table(&database, &definition),
            Change::DropTable { database, table } => self.databases.drop_table(&database, &table, u64::MAX),
            Change::TruncateTable { database, table } => self.databases.truncate_table(&database, &table),
            Change::AlterTable { database, definition } => self.databases.alter_table(&database, &definition),
        }
    }

    fn load(&self, database: &str, table: &str, ordinal: u32) -> Result<Box<dyn Load>> {
        let partition = self.databases.partition(database, ordinal)?;
        let writer = partition.writer(table)?;
        let memory = load::WriterMemory::new(&self.runner, &self.runner.memory(), 1);
        Ok(Box::new(load::PartitionLoad::new(writer, None, self.runner.workers(), memory)))
    }

    fn statistics(&self, database: &str, ordinals: &[u32]) -> Result<Vec<u8>> {
        self.table_statistics(database, ordinals, &[])
    }

    fn table_statistics(&self, database: &str, ordinals: &[u32], tables: &[String]) -> Result<Vec<u8>> {
        let summaries = self.databases.tables(database, ordinals, tables, 0)?.summaries(tables);
        encode_statistics(&summaries).map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))
    }

    fn begin_transaction(&self, mut setup: TransactionSetup) -> Result<Arc<dyn LeafTransaction>> {
        setup.timestamp = self.transaction_timestamp(&setup)?;
        let parts = self.databases.parts(&setup.database)?;
        // The leader's own transaction, which refills the REFERENCE tables, has no timestamp and must not wait for the leader.
        if setup.blind || setup.timestamp != 0 || !setup.ordinals.is_empty() {
            parts.tracker.wait_until_compared()?;
        }
        Ok(Arc::new(transaction::Transaction::begin(setup, &parts, &self.runner, &self.clock)?))
    }

    fn resolve(&self, database: &str, ordinal: u32, transaction: u64, commit: Option<u64>) -> Result<()> {
        let resolutions = vec![Resolution { transaction, commit, ordinals: vec![ordinal] }];
        resolution::resolve(&self.databases, &ResolveRequest { database: database.to_owned(), resolutions, lazy: false }, false)
    }

    fn resolve_all(&self, request: ResolveRequest) -> Result<()> {
        resolution::resolve(&self.databases, &request, !request.lazy)
    }

    fn outcome(&self, database: &str, ordinal: u32, transaction: u64) -> Result<Option<u64>> {
        self.databases.partition(database, ordinal)?.outcome(transaction).map_err(Failure::from)
    }

    fn forget(&self, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()> {
        decisions::forget(&*self.databases.copy(database, ordinal)?, transactions)
    }

    fn forget_later(&self, database: &str, ordinal: u32, transactions: &[u64], delay: Duration) -> Result<()> {
        self.decisions.forget_later(database, ordinal, transactions, delay);
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<InDoubt>> {
        Ok(self.databases.in_doubt())
    }

    fn optimize(&self, database: &str, table: &str, how: OptimizeHow) -> Result<()> {
        let _scope = stoa_exec::scheduler::Task::current().enter();
        self.databases.optimize(database, table, how)
    }

    fn merge_status(&self, database: &str) -> Result<Vec<MergeStatus>> {
        self.databases.merge_status(database)
    }

    fn storage(&self, request: &StorageRequest) -> Result<Vec<u8>> {
        listing::storage(&self.databases, request)
    }

    fn settings(&self) -> Result<Vec<u8>> {
        Ok(self.follower.lock().as_ref().map(|follower| follower.report()).unwrap_or_default())
    }

    fn archive(&self, request: &[u8]) -> Result<Vec<u8>> {
        databases::archiving::serve(&self.databases, request)
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<u8>> {
        listing::metrics(names)
    }

    fn read_segment(&self, request: SegmentRequest) -> Result<Vec<u8>> {
        self.serve_segment(&request)
    }

    fn reference_manifest(&self, database: &str, table: &str) -> Result<Vec<u8>> {
        self.serve_reference_manifest(database, table)
    }

    fn check_segments(&self, database: &str, ordinal: u32, table: Option<&str>, first: u64) -> Result<SegmentFindings> {
        self.check_copy(database, ordinal, table, first)
    }

    fn has_files(&self, share: &[u8]) -> Result<bool> {
        Ok(files::has_files(share, &self.runner.files()))
    }

    fn heartbeat(&self, orders: &Arc<Orders>) -> Result<Report> {
        self.answer_heartbeat(orders)
    }

    fn feed(&self, database: &str, ordinal: u32, term: u64) -> Result<(Arc<dyn FedCopy>, Position)> {
        self.databases.await_split(database);
        let copy = self.databases.copy(database, ordinal)?;
        let (feeder, position) = copy.feed(term)?;
        Ok((Arc::new(Receiving::new(copy, feeder)), position))
    }

    fn append(&self, copies: Vec<Append<'_>>, others: ConcurrentPrepares<'_>) -> Vec<Result<Position>> {
        replication::append(&self.databases, &self.runner.prepares, copies, others)
    }

    fn renew_leases(&self, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
        let copy = |request: &LeaseRequest| self.databases.find(&request.database, request.ordinal);
        Ok(requests.iter().map(|request| copy(request).is_some_and(|copy| copy.answer_lease(request))).collect())
    }

    fn resync(&self, offer: &stoa_rpc::internal::ResyncOffer) -> Result<stoa_rpc::internal::ResyncReply> {
        self.databases.copy(&offer.database, offer.ordinal)?.resync(offer)
    }

    fn receive_file(&self, request: stoa_rpc::internal::FileRequest<'_>) -> Result<()> {
        self.databases.copy(request.database, request.ordinal)?.receive_file(request)
    }

    fn copy_history(&self, database: &str, ordinal: u32) -> Result<CopyHistory> {
        Ok(self.databases.find(database, ordinal).map(|copy| copy.history()).unwrap_or_default())
    }

    fn reference_states(&self) -> Result<Vec<ReferenceState>> {
        Ok(self.databases.reference_states())
    }

    fn lock_waits(&self, database: &str) -> Result<Vec<LockWait>> {
        let parts = self.databases.parts(database)?;
        let waits = parts.all().flat_map(|(_, master)| master.lock_waits());
        Ok(waits.map(|wait| LockWait { waiter: wait.waiter, holder: wait.holder, reserved: wait.reserved }).collect())
    }

    fn follow_reference(&self, sources: Vec<ReferenceState>) -> Result<()> {
        let follow =
            |source: &ReferenceState| self.databases.parts(&source.database)?.tracker.follow(source, &self.databases.orphans);
        sources.iter().try_for_each(follow)
    }

    fn split(&self, request: SplitRequest) -> Result<SplitReply> {
        self.databases.split(&request)
    }

    fn drop_partition(&self, database: &str, ordinal: u32) -> Result<()> {
        self.databases.drop_partition(database, ordinal)
    }

    fn backup(&self, setup: BackupSetup) -> Result<Arc<dyn LeafBackup>> {
        let parts = self.databases.parts(&setup.database)?;
        Ok(Arc::new(backup::Backup::begin(&setup, &parts)?))
    }

    fn restore(&self, database: &str, ordinal: u32, from: &BackupPlace) -> Result<()> {
        backup::restore(&self.databases.without_role(database, ordinal)?, ordinal, from)
    }

    fn store_catalog(&self, update: CatalogUpdate) -> Result<CatalogReply> {
        let ordered = self.heard.lock().version;
        self.store_and_follow(&update, self.identity.local().identity.cluster, ordered)
    }

    fn dropped_holdings(&self) -> Result<Holdings> {
        let copies = self.databases.held_with(|def, owners| {
            def.is_dropped() || def.state() == stoa_columnstore::TableState::Staged || owners.is_orphan(def)
        });
        Ok(Holdings { copies, ..Holdings::default() })
    }

    fn holdings(&self) -> Result<Holdings> {
        let silent = self.heard.lock().at.map_or(Duration::MAX, |at| at.elapsed());
        Ok(Holdings { catalog: self.kept.catalog(), copies: self.databases.held(), silent })
    }
}
