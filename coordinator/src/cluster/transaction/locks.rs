//! Locks and read validation on a cluster. The masters hold the locks; the coordinator waits for them and detects deadlocks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::{LockWait, TableDef};
use stoa_engine::{Error, LockWaiter, Result};
use stoa_plan::Query;
use stoa_rpc::Cause;
use stoa_rpc::leaf::{LockReply, LockRequest};
use stoa_rpc::replication::FeatureLevel;

use super::{ClusterTransaction, Participants, ROWS_AT_ONCE};
use crate::cluster::Database;
use crate::cluster::fragments::{at, in_parallel};

/// Bounds the time for which a grant goes unnoticed if the leaf does not block.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The tables that a SERIALIZABLE transaction has read in one database.
pub(super) struct ReadSet {
    pub tables: BTreeSet<String>,
    /// The participants there, unless it is the transaction's own database.
    elsewhere: Option<Participants>,
}

impl Participants {
    fn request(&self, address: &str, request: LockRequest) -> stoa_rpc::Result<LockReply> {
        self.leaf(address)?.lock(request).map_err(|e| at(address, e))
    }

    /// Begins on all masters.
    pub(super) fn begin_everywhere(&self) -> Result<()> {
        let mut leaves: Vec<String> = self.database.placement()?.into_keys().collect();
        let current = self.current();
        leaves.retain(|address| !current.contains(address));
        Ok(in_parallel(&leaves, |address| self.leaf(address).map(drop)).map(drop)?)
    }

    /// A leaf that does not answer releases the locks when the transaction is dropped or the connection ends.
    fn release(&self, timestamp: u64) {
        let _ = in_parallel(&self.all(), |(_, leaf)| leaf.lock(LockRequest::Release(timestamp)));
    }
}

impl LockWaiter for Participants {
    const FIRST_INTERVAL: Duration = Duration::from_millis(30);

    fn id(&self) -> u64 {
        self.number
    }

    fn wait(&self, time: Duration, preempt: Option<u64>) -> Result<bool> {
        let began = Instant::now();
        for address in self.current() {
            if self.request(&address, LockRequest::Wait { millis: time.as_millis() as u32, preempt })?.waiting {
                // A leaf with many waiters replies at once.
                std::thread::sleep(time.min(MAX_POLL_INTERVAL).saturating_sub(began.elapsed()));
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// A transaction locks rows in one database only, so no cycle spans two.
    fn graph(&self) -> Vec<LockWait> {
        let leaves: BTreeSet<&String> = self.database.leaves.iter().chain(self.database.serving()).collect();
        let waits = |address: &String| self.pool.leaf(address).and_then(|leaf| leaf.lock_waits(&self.database.name));
        let edges = leaves.into_iter().flat_map(|address| waits(address).unwrap_or_default());
        edges.map(|edge| LockWait { waiter: edge.waiter, holder: edge.holder, reserved: edge.reserved }).collect()
    }
}

impl ClusterTransaction {
    /// Fails while the cluster may have leaves without a lock table.
    pub(super) fn require_locks(&self, feature: &str) -> Result<()> {
        self.usable()?;
        let required = self.shared.admin.catalog().require(FeatureLevel::V1, feature);
        required.map_err(|error| Error::Known(Cause::NotSupported, error.to_string()))
    }

    /// Calls partitions in parallel, or in turn if the calls take locks: concurrent statements then meet at the first partition.
    pub(super) fn in_lock_order<T: Sync, R: Send>(
        &self,
        items: &[T],
        call: impl Fn(&T) -> stoa_rpc::Result<R> + Sync,
    ) -> stoa_rpc::Result<Vec<R>> {
        if self.participants.locks_writes { items.iter().map(call).collect() } else { in_parallel(items, call) }
    }

    /// Locks rows in the order of their partitions. Returns the skipped rows.
    pub(super) fn lock_addresses(&self, def: &TableDef, addresses: &[u64], skip_locked: bool) -> Result<BTreeSet<u64>> {
        let mut skipped = BTreeSet::new();
        let mut places = Vec::from_iter(self.by_place(def, addresses)?);
        places.sort_by_key(|((_, ordinal), _)| *ordinal);
        for ((leaf, ordinal), rows) in places {
            for rows in rows.chunks(ROWS_AT_ONCE) {
                let addresses = rows.iter().map(|(_, address)| *address).collect();
                let request = LockRequest::Rows { table: def.name.clone(), ordinal, addresses, skip_locked };
                skipped.extend(self.participants.request(&leaf, request)?.skipped);
            }
        }
        Ok(skipped)
    }

    pub(super) fn request_table_lock(&self, def: &TableDef) -> Result<()> {
        let leaves = if def.reference { vec![self.home()?.0] } else { self.database().placement()?.into_keys().collect() };
        let request = LockRequest::Table { table: def.name.clone(), blocks_inserts: self.reads.is_some() };
        in_parallel(&leaves, |leaf| self.participants.request(leaf, request.clone()))?;
        Ok(())
    }

    /// Adds the tables of a query to the read set, if reads are validated.
    pub(super) fn note_reads(&self, query: &Query) -> Result<()> {
        if self.reads.is_none() {
            return Ok(());
        }
        for scan in query.scans().into_iter().filter(|scan| !scan.is_external()) {
            let database = scan.name().database.map_or_else(|| Ok(self.home.clone()), |name| self.shared.admin.resolve(name))?;
            self.note_read(&database, scan.name().table)?;
        }
        Ok(())
    }

    pub(super) fn note_read(&self, database: &Arc<Database>, table: &str) -> Result<()> {
        let Some(reads) = &self.reads else { return Ok(()) };
        let (own, mut reads) = (&self.participants, reads.lock());
        let time = own.pin()?;
        let elsewhere = || own.in_database(database, time);
        let new = || ReadSet { tables: BTreeSet::new(), elsewhere: (!own.is_on(&database.name)).then(elsewhere) };
        let set = reads.entry(database.name.clone()).or_insert_with(new);
        set.tables.insert(table.to_owned());
        Ok(())
    }

    /// Checks that the tables that were read are unchanged and that no lock was lost. Leaves are visited in a fixed order, so that
    /// one of two conflicting transactions succeeds.
    pub(super) fn validate(&self) -> Result<()> {
        let own = &self.participants;
        let reads = self.reads.as_ref().map(Mutex::lock);
        for (database, set) in reads.iter().flat_map(|reads| reads.iter()) {
            // USE may have made it the transaction's database after the read.
            let participants = set.elsewhere.as_ref().filter(|_| !own.is_on(database)).unwrap_or(own);
            participants.begin_everywhere()?;
            for address in participants.database.placement()?.keys() {
                participants.request(address, LockRequest::Validate(set.tables.iter().cloned().collect()))?;
            }
        }
        if self.has_locking_reads {
            in_parallel(&own.all(), |(address, _)| own.request(address, LockRequest::Validate(vec![])))?;
        }
        Ok(())
    }

    /// Releases all locks. `timestamp` is that of the commit, or 0.
    pub(super) fn release_locks(&self, timestamp: u64) {
        let validated = self.reads.as_ref().filter(|_| !self.touched.is_empty());
        if self.may_hold_locks || validated.is_some() {
            self.participants.release(timestamp);
        }
        if let Some(reads) = validated {
            reads.lock().values().filter_map(|set| set.elsewhere.as_ref()).for_each(|others| others.release(timestamp));
        }
    }
}
