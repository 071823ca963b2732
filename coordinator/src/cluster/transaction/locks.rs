//! Locks and read validation on a cluster. The masters hold the locks, and record what a transaction reads there.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_engine::{Error, Result};
use stoa_plan::Query;
use stoa_rpc::Cause;
use stoa_rpc::internal::{Output, Step};
use stoa_rpc::leaf::LockRequest;
use stoa_rpc::replication::FeatureLevel;

use super::participants::{Calls, Purpose, on_each};
use super::{ClusterTransaction, Participants, ROWS_AT_ONCE};
use crate::cluster::Database;

/// The tables that a SERIALIZABLE transaction has read in one database.
pub(super) struct ReadSet {
    pub tables: BTreeSet<String>,
    /// Those whose reads the leaves have not recorded. They are validated as a whole, on all masters.
    unrecorded: BTreeSet<String>,
    /// The participants there, unless it is the transaction's own database.
    elsewhere: Option<Participants>,
}

impl ReadSet {
    /// Its database is no longer the transaction's own, so its tables are validated as a whole.
    pub fn leave_to(&mut self, participants: Participants) {
        self.unrecorded.clone_from(&self.tables);
        self.elsewhere = Some(participants);
    }
}

impl Participants {
    /// Begins on all masters.
    pub(super) fn begin_everywhere(&self) -> Result<()> {
        let mut leaves: Vec<String> = self.database.placement()?.into_keys().collect();
        let current = self.current();
        leaves.retain(|address| !current.contains(address));
        Ok(self.run(&on_each(leaves, &[]), Purpose::Statement).map(drop)?)
    }

    /// A leaf that does not answer releases the locks when the transaction is dropped or the connection ends.
    fn release(&self, timestamp: u64) {
        let _ = self.exchange(&on_each(self.all(), &[Step::Lock(LockRequest::Release(timestamp))]), Purpose::Control, true);
    }

    /// Validates on the first leaf before the others, so that transactions that conflict there do not both fail.
    fn validate(&self, mut leaves: Vec<String>, tables: Vec<String>) -> Result<()> {
        let (others, steps) = (leaves.split_off(leaves.len().min(1)), [Step::Lock(LockRequest::Validate(tables))]);
        Ok([leaves, others]
            .into_iter()
            .try_for_each(|leaves| self.run(&on_each(leaves, &steps), Purpose::Statement).map(drop))?)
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

    /// Locks rows. Returns the skipped rows.
    pub(super) fn lock_addresses(&self, def: &TableDef, addresses: &[u64], skip_locked: bool) -> Result<BTreeSet<u64>> {
        let mut calls = Calls::new();
        for ((leaf, ordinal), rows) in self.by_place(def, addresses)? {
            calls.entry(leaf).or_default().extend(rows.chunks(ROWS_AT_ONCE).map(|rows| {
                let addresses = rows.iter().map(|(_, address)| *address).collect();
                Step::Lock(LockRequest::Rows { table: def.name.clone(), ordinal, addresses, skip_locked })
            }));
        }
        let skipped = |output| if let Output::Locked(reply) = output { reply.skipped } else { vec![] };
        Ok(self.participants.run(&calls, Purpose::Statement)?.into_iter().flat_map(skipped).collect())
    }

    pub(super) fn request_table_lock(&self, def: &TableDef) -> Result<()> {
        let leaves = if def.reference { vec![self.home()?.0] } else { self.database().placement()?.into_keys().collect() };
        let request = LockRequest::Table { table: def.name.clone(), blocks_inserts: self.reads.is_some() };
        self.participants.run(&on_each(leaves, &[Step::Lock(request)]), Purpose::Statement)?;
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

    /// Checks that what was read is unchanged and that no lock was lost. Returns the checks that can travel with the prepare.
    pub(super) fn validate(&self) -> Result<Calls> {
        let own = &self.participants;
        let reads = self.reads.as_ref().map(Mutex::lock);
        for (database, set) in reads.iter().flat_map(|reads| reads.iter()).filter(|(_, set)| !set.unrecorded.is_empty()) {
            // USE or the first write may have made it the transaction's database after the read.
            let participants = set.elsewhere.as_ref().filter(|_| !own.is_on(database)).unwrap_or(own);
            participants
                .validate(participants.database.placement()?.into_keys().collect(), set.unrecorded.iter().cloned().collect())?;
        }
        let leaves = if own.records_reads || self.has_locking_reads { own.all() } else { vec![] };
        // Reads are claimed everywhere before any partition prepares.
        if own.records_reads && leaves.len() > 1 {
            return own.validate(leaves, vec![]).map(|()| Calls::new());
        }
        Ok(on_each(leaves, &[Step::Lock(LockRequest::Validate(vec![]))]))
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
