//! The leaves of a transaction. It begins on each one when it first needs it.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::Clock;
use stoa_rpc::leaf::{Freshness, LeafTransaction, LockRequest, TransactionSetup};
use stoa_rpc::{Failure, LeafPool};

use super::snapshot::{ReadView, Snapshot};
use crate::cluster::fragments::at;
use crate::cluster::open_snapshots::OpenSnapshots;
use crate::cluster::read_time::ReadTime;
use crate::cluster::standby::{Standby, setup_on};
use crate::cluster::{ClientTransactions, Database, Shared};

/// The leaves that take part in a transaction.
pub(in crate::cluster) struct Participants {
    pub(super) database: Arc<Database>,
    pub(super) pool: Arc<LeafPool>,
    pub(super) number: u64,
    pub(super) clock: Arc<Clock>,
    pub(super) snapshot: Mutex<Snapshot>,
    /// The timestamp for the leaves that refuse [`Snapshot::Latest`].
    pub(super) instead_of_latest: OnceLock<ReadTime>,
    pub(super) session: Arc<ClientTransactions>,
    /// What they see matters only when they prepare or commit.
    pub(super) blind: bool,
    pub(super) open: Mutex<BTreeMap<String, Arc<dyn LeafTransaction>>>,
    /// `None` while the cluster may have leaves that cannot hold snapshots.
    pub(super) holds: Option<Arc<OpenSnapshots>>,
    /// It has a snapshot of `database` that outlasts the statement.
    pub(super) keeps_snapshot: AtomicBool,
    /// Set if the leaves hold that snapshot.
    pub(super) standby: OnceLock<Arc<Standby>>,
    /// The leaves that were open at the last refresh. Each moves to the new snapshot when it is next used.
    pub(super) outdated: BTreeMap<String, OnceLock<stoa_rpc::Result<()>>>,
    pub(super) is_refreshed: bool,
    pub(super) read_view: Option<ReadView>,
    pub(super) locks_writes: bool,
    /// The leaves record what it reads.
    pub(super) records_reads: bool,
}

impl Participants {
    pub(super) fn new(
        database: Arc<Database>,
        shared: &Shared,
        client_transactions: &Arc<ClientTransactions>,
        blind: bool,
    ) -> Participants {
        let number = client_transactions.number().unwrap_or_else(|| shared.numbers.next(shared.admin.node()));
        let (pool, clock, session) = (shared.leaves.clone(), shared.clock.clone(), client_transactions.clone());
        let snapshot = Mutex::new(if blind { Snapshot::Latest(None) } else { Snapshot::Unused });
        Participants {
            database,
            pool,
            number,
            clock,
            snapshot,
            instead_of_latest: OnceLock::new(),
            session,
            blind,
            open: Mutex::default(),
            holds: (shared.admin.catalog().feature_level >= FeatureLevel::V1).then(|| shared.transactions.snapshots.clone()),
            keeps_snapshot: AtomicBool::new(false),
            standby: OnceLock::new(),
            outdated: BTreeMap::new(),
            is_refreshed: false,
            read_view: None,
            locks_writes: false,
            records_reads: false,
        }
    }

    /// The transaction on a leaf; begins there if it has not.
    pub fn leaf(&self, address: &str) -> Result<Arc<dyn LeafTransaction>, Failure> {
        let open = self.open.lock().get(address).cloned();
        if let Some(open) = open {
            return self.catch_up(address, &*open).map(|()| open);
        }
        let begin_at = |timestamp, freshness| self.begin_on(address, timestamp, freshness);
        // A leaf only moves forward, so it begins at the read view.
        let begin = || match &self.read_view {
            Some(view) => self.at_time(address, &view.time, begin_at),
            None => self.at_snapshot(address, begin_at),
        };
        let begun = match self.standby.get() {
            Some(standby) => standby.keep(address, standby.get(address).map_or_else(begin, Ok)?),
            None => begin()?,
        };
        if self.locks_writes {
            begun.lock(LockRequest::Writes).map_err(|e| at(address, e))?;
        }
        if self.records_reads {
            begun.record_reads().map_err(|e| at(address, e))?;
        }
        if self.read_view.as_ref().is_some_and(|view| !view.is_active) {
            self.move_to_snapshot(address, &*begun)?;
        }
        // Another thread may have begun too: the first one counts, and nothing was done on the other.
        Ok(self.open.lock().entry(address.to_owned()).or_insert(begun).clone())
    }

    pub(super) fn begin_on(
        &self,
        address: &str,
        timestamp: u64,
        freshness: Freshness,
    ) -> stoa_rpc::Result<Arc<dyn LeafTransaction>> {
        // A blind transaction only advances the clock with it, so that it commits after the earlier ones of its session.
        let timestamp = if self.blind && self.holds.is_none() { 0 } else { timestamp };
        let setup =
            TransactionSetup { blind: self.blind, ..setup_on(&self.database, address, self.number, timestamp, freshness) };
        self.pool.leaf(address)?.begin_transaction(setup).map_err(|e| at(address, e))
    }

    /// Whether it changes this database.
    pub fn is_on(&self, database: &str) -> bool {
        self.database.name == database
    }

    /// Where the transaction is open.
    pub(super) fn all(&self) -> Vec<(String, Arc<dyn LeafTransaction>)> {
        self.open.lock().iter().map(|(address, leaf)| (address.clone(), leaf.clone())).collect()
    }
}
