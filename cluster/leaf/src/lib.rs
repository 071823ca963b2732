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
mod service;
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
use stoa_rpc::identity::NodeDirectory;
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
use replication::{Pace, Renewals, ReplicaSender};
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
