//! Locks and read validation on a cluster. The masters hold the locks, and record what a transaction reads there.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_engine::{Error, Result};
use stoa_plan::Query;
use stoa_rpc::Cause;
use stoa_rpc::leaf::{LockReply, LockRequest};
use stoa_rpc::replication::FeatureLevel;

use super::{ClusterTransaction, Participants, ROWS_AT_ONCE};
use crate::cluster::Database;
use crate::cluster::fragments::{at, in_parallel};

/// The tables that a SERIALIZABLE transaction has read in one database.
pub(super) struct ReadSet {
    pub tables: BTreeSet<String>,
    /// Those whose reads the leaves have not recorded. They are validated as a whole, on all masters.
    unrecorded: BTreeSet<String>,
    /// The participants there, unless it is the transaction's own database.
    elsewhere: Option<Participants>,
}

impl Participants {
    pub(super) fn request(&self, address: &str, request: LockRequest) -> stoa_rpc::Result<LockReply> {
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

impl ClusterTransaction {
    /// Fails while the cluster may have leaves without a lock table.
    pub(super) fn require_locks(&self, feature: &str) -> Result<()> {
        self.require(FeatureLevel::V1, feature)
    }

    pub(super) fn require(&self, level: FeatureLevel, feature: &str) -> Result<()> {
        self.usable()?;
        let required = self.shared.admin.catalog().require(level, feature);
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
        let (is_own, empty) = (own.is_on(&database.name), BTreeSet::new);
        let new =
            || ReadSet { tables: empty(), unrecorded: empty(), elsewhere: (!is_own).then(|| own.in_database(database, time)) };
        let set = reads.entry(database.name.clone()).or_insert_with(new);
        set.tables.insert(table.to_owned());
        if !(is_own && own.records_reads) {
            set.unrecorded.insert(table.to_owned());
        }
        Ok(())
    }

    /// Checks that what was read is unchanged and that no lock was lost. Leaves are visited in a fixed order, so that one of two
    /// conflicting transactions succeeds.
    pub(super) fn validate(&self) -> Result<()> {
        let own = &self.participants;
        let reads = self.reads.as_ref().map(Mutex::lock);
        for (database, set) in reads.iter().flat_map(|reads| reads.iter()).filter(|(_, set)| !set.unrecorded.is_empty()) {
            // USE may have made it the transaction's database after the read.
            let participants = set.elsewhere.as_ref().filter(|_| !own.is_on(database)).unwrap_or(own);
            participants.begin_everywhere()?;
            for address in participants.database.placement()?.keys() {
                participants.request(address, LockRequest::Validate(set.unrecorded.iter().cloned().collect()))?;
            }
        }
        let validate = |(address, _): &(String, _)| own.request(address, LockRequest::Validate(vec![])).map(drop);
        if own.records_reads {
            own.all().iter().try_for_each(validate)?;
        } else if self.has_locking_reads {
            in_parallel(&own.all(), validate)?;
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
