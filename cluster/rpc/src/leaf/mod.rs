//! What a leaf offers, as blocking calls. A leaf implements it; [`crate::LeafPool`] returns it for leaves elsewhere.

mod change;
pub(crate) mod client;
mod delivery;
pub(crate) mod drop_tickets;
pub(crate) mod gate;
pub(crate) mod latency;
pub(crate) mod load;
pub(crate) mod messages;
pub(crate) mod metadata;
pub(crate) mod receivers;
mod repair;
pub(crate) mod server;
pub(crate) mod stale;
mod storage;

use std::sync::Arc;
use std::time::Duration;

use crate::backup::{BackupPlace, BackupSetup, LeafBackup};
pub use crate::query::{
    Awaited, Filter, FilterMembers, FragmentRequest, Freshness, LeafQuery, MAX_CHAIN, NodeProfile, QueryLimits, QuerySetup,
    Relay, Routing, RowDestination, RunProfile, SmallOutput,
};
use crate::replication::{
    CopyHistory, FedCopy, Holdings, LeaseRequest, NodeInfo, Orders, Position, ReferenceState, Report, SplitReply, SplitRequest,
};
use crate::statement::step::{Output, PlanCall};
pub use crate::transaction::holds::HoldRequest;
pub use crate::transaction::locks::{LockReply, LockRequest, LockWait};
pub use crate::transaction::resolution::{Resolution, ResolveRequest};
pub use crate::transaction::write::{IdCount, IdSlice, LeafWrite, WriteCall, WriteSetup, Written};
pub use crate::transaction::{InDoubt, LeafTransaction, NumberedRows, TransactionSetup};
use crate::{Result, Running};
pub use change::Change;
pub use delivery::{Delivery, common_form};
pub use load::Load;
pub use metadata::{CatalogReply, CatalogUpdate};
pub use repair::{SegmentFindings, SegmentRequest};
pub use stoa_replication::REFERENCE;
pub use storage::{MergeStatus, OptimizeHow, StorageDetail, StorageRequest};

/// A leaf.
pub trait LeafService: Send + Sync {
    /// Its identity and feature levels; for a remote node, as of the handshake. Must not block.
    fn node_info(&self) -> NodeInfo {
        NodeInfo::ANONYMOUS
    }

    /// The latency of a local leaf's disk and links. Must not block.
    #[doc(hidden)]
    fn latency(&self) -> stoa_replication::internal::LatencyReport {
        stoa_replication::internal::LatencyReport::default()
    }

    /// What it has.
    ///
    /// # Errors
    /// If it is not there.
    fn status(&self) -> Result<Vec<DatabaseStatus>>;

    /// Prepares for the fragments of a query, which ends when what this returns is dropped.
    ///
    /// # Errors
    /// If the database is not here or the leaf has no room for another query.
    fn begin(&self, setup: QuerySetup) -> Result<Arc<dyn LeafQuery>>;

    /// As [`LeafService::begin`], but it is the result that waits: a query begins on all of its leaves at once.
    fn begin_soon(&self, setup: QuerySetup) -> Beginning {
        let query = self.begin(setup);
        Box::new(|| query)
    }

    /// Sends the leaf a timestamp. The returned function waits for one that is later than it and than every commit there; 0 from a leaf
    /// before protocol 1.9.
    fn exchange_clocks(&self, _timestamp: u64) -> Box<dyn FnOnce() -> Result<u64>> {
        Box::new(|| Ok(0))
    }

    /// Keeps snapshots readable, and replies as [`LeafService::exchange_clocks`] does. Must not block. Needs feature level 1.
    fn hold_snapshots(&self, request: HoldRequest) -> Box<dyn FnOnce() -> Result<u64>> {
        self.exchange_clocks(request.timestamp)
    }

    /// Begins a query, starts the only fragment that it has here, and ends it with that.
    ///
    /// # Errors
    /// As [`LeafService::begin`].
    fn query(&self, setup: QuerySetup, fragment: FragmentRequest) -> Result<Running> {
        Ok(self.begin(setup)?.start(fragment))
    }

    /// Runs a whole query, a message of `plan.capnp`, if it reads a few rows: these, as one chunk. `None`: it has to run in fragments, also
    /// for its errors.
    fn look_up(&self, setup: QuerySetup, plan: Vec<u8>) -> Option<Vec<u8>> {
        let _ = (setup, plan);
        None
    }

    /// How far a query is here: morsels that are done, and morsels of what has begun; nothing if the query is not here.
    ///
    /// # Errors
    /// If it does not answer.
    fn progress(&self, query: u64) -> Result<(u64, u64)>;

    /// Takes rows of another fragment for a query that has begun here; they count once [`Delivery::finish`] was called. A port
    /// calls this and the delivery on its I/O thread: neither may wait or compute.
    ///
    /// # Errors
    /// If no such query has begun.
    fn receive(&self, query: u64, number: u32) -> Result<Box<dyn Delivery>>;

    /// Whether it enforces table locks and replaces tables with staged ones.
    fn has_atomic_ddl(&self) -> bool {
        true
    }

    /// Whether it runs the chains of fragments, and takes [`LeafService::deliver`].
    fn runs_chains(&self) -> bool {
        true
    }

    /// As [`LeafService::receive`], for several fragments with few rows each. It is the result that waits.
    fn deliver(&self, query: u64, outputs: Vec<SmallOutput>) -> Acknowledgement {
        let delivered = outputs.into_iter().try_for_each(|SmallOutput { number, chunk }| {
            let mut delivery = self.receive(query, number)?;
            if !chunk.is_empty() {
                delivery.write(chunk)?;
            }
            delivery.finish()
        });
        Box::new(|| delivered)
    }

    /// Creates or drops something.
    ///
    /// # Errors
    /// If that cannot be; nothing has changed then.
    fn change(&self, change: Change) -> Result<()>;

    /// Issues a ticket to the leader of a Raft term. If the last one was for another term, all earlier tickets become void.
    #[doc(hidden)]
    fn drop_ticket(&self, _term: u64) -> Result<u64> {
        Ok(0)
    }

    /// As [`LeafService::change`], unless the ticket is void. Tickets are checked from feature level 2 on.
    #[doc(hidden)]
    fn change_with_ticket(&self, _ticket: u64, change: Change) -> Result<()> {
        self.change(change)
    }

    /// Deletes the copies that are known to be older than a purge. Needs feature level 2.
    #[doc(hidden)]
    fn drop_purged(&self, _database: stale::PurgedDatabase<'_>) -> Result<()> {
        Ok(())
    }

    /// Drops a table of at most this version, so that a late call spares a new table of that name. Needs feature level 2.
    #[doc(hidden)]
    fn drop_stale(&self, _database: &str, _table: &str, _version: u64) -> Result<()> {
        Ok(())
    }

    /// Takes rows for one partition of a table.
    ///
    /// # Errors
    /// If there is no such table or partition here.
    fn load(&self, database: &str, table: &str, ordinal: u32) -> Result<Box<dyn Load>>;

    /// Statistics of the tables of a database over these partitions: a message of `statistics.capnp`.
    ///
    /// # Errors
    /// If the database or a partition is not here.
    fn statistics(&self, database: &str, ordinals: &[u32]) -> Result<Vec<u8>>;

    /// As [`LeafService::statistics`], for the named tables; without names, for all. An older leaf always returns all.
    ///
    /// # Errors
    /// If the database or a partition is not here.
    fn table_statistics(&self, database: &str, ordinals: &[u32], _tables: &[String]) -> Result<Vec<u8>> {
        self.statistics(database, ordinals)
    }

    /// Updates its copy of the catalog. Needs feature level 1.
    ///
    /// # Errors
    /// If the update is outdated, comes from another cluster, or cannot be written.
    fn store_catalog(&self, _update: CatalogUpdate) -> Result<CatalogReply> {
        Ok(CatalogReply::NeedsFull)
    }

    /// As [`LeafService::holdings`], but it may omit everything except the tables in the recycle bin, staged tables and orphaned key tables.
    ///
    /// # Errors
    /// If it does not answer.
    fn dropped_holdings(&self) -> Result<Holdings> {
        self.holdings()
    }

    /// Begins to change rows. Dropped before it is prepared or committed, the transaction has changed nothing.
    ///
    /// # Errors
    /// If the database or a partition is not here, or the leaf has no room for another transaction.
    fn begin_transaction(&self, setup: TransactionSetup) -> Result<Arc<dyn LeafTransaction>>;

    /// Commits what a transaction prepared in a partition, with this timestamp, or drops it. Nothing happens if it is not prepared, or was
    /// resolved before.
    ///
    /// # Errors
    /// If that cannot be stored, or others that come before it are in doubt.
    fn resolve(&self, database: &str, ordinal: u32, transaction: u64, commit: Option<u64>) -> Result<()>;

    /// As [`LeafService::resolve`], for several transactions and partitions. Needs feature level 1.
    ///
    /// # Errors
    /// If any of them fails.
    fn resolve_all(&self, request: ResolveRequest) -> Result<()> {
        request.one_by_one(self)
    }

    /// The commit timestamp of a transaction that a partition decides on, if it commits. One that the partition does not know never commits
    /// after this call.
    ///
    /// # Errors
    /// If that cannot be stored.
    fn outcome(&self, database: &str, ordinal: u32, transaction: u64) -> Result<Option<u64>>;

    /// Forgets decisions of a partition that no participant needs any more.
    ///
    /// # Errors
    /// If that cannot be stored.
    fn forget(&self, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()>;

    /// Lets a partition forget decisions after a delay. Must not block. Needs feature level 1.
    ///
    /// # Errors
    /// If it does not answer.
    fn forget_later(&self, _database: &str, _ordinal: u32, _transactions: &[u64], _delay: Duration) -> Result<()> {
        Ok(())
    }

    /// Transactions that are prepared here and whose outcome the leaf does not know.
    ///
    /// # Errors
    /// If it is not there.
    fn in_doubt(&self) -> Result<Vec<InDoubt>>;

    /// Those of them that no coordinator renews.
    #[doc(hidden)]
    fn abandoned(&self) -> Result<Vec<InDoubt>> {
        self.in_doubt()
    }

    /// As [`LeafService::look_up`], for a cached plan. Requires feature level 2.
    #[doc(hidden)]
    fn query_small(&self, _setup: QuerySetup, _plan: PlanCall) -> Result<Output> {
        Ok(Output::Declined)
    }

    /// Begins a full copy in place of the log, if a replica is short of space. Requires feature level 2.
    #[doc(hidden)]
    fn resync(&self, _offer: &crate::internal::ResyncOffer) -> Result<crate::internal::ResyncReply> {
        Ok(crate::internal::ResyncReply::Declined)
    }

    /// Writes or deletes a file of a replica. Requires feature level 2.
    #[doc(hidden)]
    fn receive_file(&self, _request: crate::internal::FileRequest<'_>) -> Result<()> {
        Err(crate::Failure::new(crate::FailureKind::Fatal, "this leaf does not accept files"))
    }

    /// Flushes or merges the partitions of a table that are here.
    ///
    /// # Errors
    /// If there is no such table, or it cannot be written.
    fn optimize(&self, database: &str, table: &str, how: OptimizeHow) -> Result<()>;

    /// How each partition of each table of a database stands.
    ///
    /// # Errors
    /// If the database is not here.
    fn merge_status(&self, database: &str) -> Result<Vec<MergeStatus>>;

    /// What tables take in storage: an Arrow IPC stream with the names that `information_schema` has for the columns.
    ///
    /// # Errors
    /// If the database or a partition is not here, or there is too much.
    fn storage(&self, request: &StorageRequest) -> Result<Vec<u8>>;

    /// The metrics of the leaf over the last hour, in the same form; without names all of them.
    ///
    /// # Errors
    /// If it does not answer.
    fn metrics(&self, names: &[String]) -> Result<Vec<u8>>;

    /// The global settings of the leaf in JSON.
    ///
    /// # Errors
    /// If it does not answer, or is too old.
    #[doc(hidden)]
    fn settings(&self) -> Result<Vec<u8>> {
        Err(crate::Failure::new(crate::FailureKind::User, "this leaf does not report its settings"))
    }

    /// Answers a request about continuous archives. Both are JSON.
    ///
    /// # Errors
    /// Those of the request.
    #[doc(hidden)]
    fn archive(&self, _request: &[u8]) -> Result<Vec<u8>> {
        Err(crate::Failure::new(crate::FailureKind::User, "this leaf does not support archives"))
    }

    /// The next bytes of a segment file, from a copy in any role.
    ///
    /// # Errors
    /// If no healthy file with this fingerprint is here.
    fn read_segment(&self, _request: SegmentRequest) -> Result<Vec<u8>> {
        Err(repair::unsupported())
    }

    /// A manifest with the newest state of a REFERENCE table.
    ///
    /// # Errors
    /// If the table is not here, or may be out of date.
    fn reference_manifest(&self, _database: &str, _table: &str) -> Result<Vec<u8>> {
        Err(repair::unsupported())
    }

    /// Verifies and repairs some segments of one table of a copy, or of all tables, in the order of their IDs from `first` on.
    ///
    /// # Errors
    /// If the copy is not here. Damage is not an error.
    fn check_segments(&self, _database: &str, _ordinal: u32, _table: Option<&str>, _first: u64) -> Result<SegmentFindings> {
        Err(repair::unsupported())
    }

    /// Runs a step of an attempt to split a database.
    ///
    /// # Errors
    /// If the step fails, after which the attempt cannot commit.
    fn split(&self, _request: SplitRequest) -> Result<SplitReply> {
        Err(crate::Failure::new(crate::FailureKind::Fatal, "this leaf cannot split partitions"))
    }

    /// Whether all files of a share, a message of `files.capnp`, are here as the caller knows them, below folders whose files the leaf reads.
    ///
    /// # Errors
    /// If it does not answer.
    fn has_files(&self, share: &[u8]) -> Result<bool> {
        let _ = share;
        Ok(false)
    }

    /// Takes orders; how its copies stand.
    ///
    /// # Errors
    /// If it is not there.
    fn heartbeat(&self, orders: &Arc<Orders>) -> Result<Report>;

    /// The copy of a partition that is here, to be fed by the master of a term, and its last record. Masters of earlier terms are refused.
    ///
    /// # Errors
    /// If the copy has a master of a later term, or is none that is fed.
    fn feed(&self, database: &str, ordinal: u32, term: u64) -> Result<(Arc<dyn FedCopy>, Position)>;

    /// Appends records to copies in this process, as [`FedCopy::write`] does. Returns a result for each.
    #[doc(hidden)]
    fn append(
        &self,
        _copies: Vec<crate::internal::Append<'_>>,
        _others: crate::internal::ConcurrentPrepares<'_>,
    ) -> Vec<Result<Position>> {
        vec![]
    }

    /// Renews or releases the leases of masters whose other copies are here. Returns which were granted.
    ///
    /// # Errors
    /// If it does not answer.
    fn renew_leases(&self, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
        Ok(vec![true; requests.len()])
    }

    /// How complete the copy of a partition is, whatever its role; the default if there is none.
    ///
    /// # Errors
    /// If it does not answer.
    fn copy_history(&self, database: &str, ordinal: u32) -> Result<CopyHistory> {
        Ok(self.holdings()?.history(database, ordinal))
    }

    /// How current the REFERENCE tables of each database are.
    ///
    /// # Errors
    /// If it does not answer.
    fn reference_states(&self) -> Result<Vec<ReferenceState>> {
        Ok(vec![])
    }

    /// The transactions that wait for locks in a database here.
    ///
    /// # Errors
    /// If the database is not here.
    fn lock_waits(&self, _database: &str) -> Result<Vec<LockWait>> {
        Ok(vec![])
    }

    /// Announces that the REFERENCE tables will be replaced by those of a leaf in these states. Tables with a commit that their source
    /// lacks are kept as an orphan.
    ///
    /// # Errors
    /// If the orphan cannot be written.
    fn follow_reference(&self, _sources: Vec<ReferenceState>) -> Result<()> {
        Ok(())
    }

    /// Gives a copy of a partition up: its files go. Nothing happens if there is none.
    ///
    /// # Errors
    /// If the copy has a role.
    fn drop_partition(&self, database: &str, ordinal: u32) -> Result<()>;

    /// Begins a backup: commits to its partitions wait from now on, a few seconds at most.
    ///
    /// # Errors
    /// If a partition does not have its master here.
    fn backup(&self, setup: BackupSetup) -> Result<Arc<dyn LeafBackup>>;

    /// Makes a partition that is here, and empty, what it was in a backup.
    ///
    /// # Errors
    /// If it is not empty, or the backup cannot be read; it is empty then.
    fn restore(&self, database: &str, ordinal: u32, from: &BackupPlace) -> Result<()>;

    /// All that it has of which a catalog can be made again.
    ///
    /// # Errors
    /// If it cannot be read.
    fn holdings(&self) -> Result<Holdings>;
}

/// Waits until rows have arrived at a leaf.
pub type Acknowledgement = Box<dyn FnOnce() -> Result<()> + Send>;

/// Waits until a query has begun on a leaf.
pub type Beginning = Box<dyn FnOnce() -> Result<Arc<dyn LeafQuery>>>;

/// A database on a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseStatus {
    /// Its name.
    pub name: String,
    /// The partitions that are here.
    pub ordinals: Vec<u32>,
    /// Bytes of their segments.
    pub bytes: u64,
}
