//! The part of a distributed transaction that is on a leaf: a participant of the two-phase commit.

pub(crate) mod client;
pub(crate) mod decisions;
pub(crate) mod holds;
pub(crate) mod lease;
pub(crate) mod locks;
pub(crate) mod messages;
pub(crate) mod resolution;
pub(crate) mod server;
pub(crate) mod write;

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::Result;
use crate::leaf::{LeafQuery, Load};
use crate::query::{Freshness, QueryLimits};
use crate::statement::step::{Output, PlanCall, ResultLocks, WriteRequest};
use locks::{LockReply, LockRequest, PendingLocks};
use write::{LeafWrite, WriteSetup};

/// Changes of rows on a leaf. An ordinal may be [`crate::leaf::REFERENCE`]. Calls come one after the other.
pub trait LeafTransaction: Send + Sync {
    /// A query, of this number, that sees what the transaction sees now.
    ///
    /// # Errors
    /// If the leaf has no room for another query.
    fn query(&self, query: u64) -> Result<Arc<dyn LeafQuery>>;

    /// The same within the limits of a statement.
    ///
    /// # Errors
    /// As [`LeafTransaction::query`].
    fn limited_query(&self, query: u64, _limits: QueryLimits) -> Result<Arc<dyn LeafQuery>> {
        self.query(query)
    }

    /// As [`crate::leaf::LeafService::look_up`], on these partitions as the transaction sees them.
    fn look_up(&self, ordinals: Vec<u32>, plan: Vec<u8>) -> Option<Vec<u8>> {
        let _ = (ordinals, plan);
        None
    }

    /// As [`LeafTransaction::look_up`], for a cached plan. Parameters and locks require feature level 2.
    #[doc(hidden)]
    fn query_small(&self, plan: PlanCall, locks: Option<ResultLocks>) -> Result<Output> {
        let rows = (locks.is_none() && plan.arguments.is_empty()).then(|| self.look_up(plan.ordinals, plan.plan.to_vec()));
        Ok(rows.flatten().map_or(Output::Declined, Output::Rows))
    }

    /// Runs a cached write plan. After an error the statement must be undone. Requires feature level 2.
    #[doc(hidden)]
    fn write_small(&self, _request: WriteRequest) -> Result<Output> {
        Ok(Output::Declined)
    }

    /// Sends the rows of a large transaction to the replicas ahead of its commit. Waits briefly, and returns whether they have arrived.
    #[doc(hidden)]
    fn stage(&self) -> Result<bool> {
        Ok(true)
    }

    /// Adds rows.
    ///
    /// # Errors
    /// If a row does not fit or has a unique key that is there. Nothing was added then.
    fn insert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()>;

    /// Deletes rows, all of one partition.
    ///
    /// # Errors
    /// If a row is not there.
    fn delete(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<()>;

    /// As [`LeafTransaction::delete`], with the addresses as a serialized Roaring bitmap. Needs feature level 1.
    ///
    /// # Errors
    /// If the bitmap is malformed or a row is not there.
    fn delete_set(&self, _table: &str, _ordinal: u32, _rows: Vec<u8>) -> Result<()> {
        Err(crate::Failure::new(crate::FailureKind::Fatal, "this leaf does not support bitmap deletes"))
    }

    /// As [`LeafTransaction::insert`], for new versions of deleted rows whose unique keys are unchanged and need no check.
    ///
    /// # Errors
    /// If a row does not fit.
    fn reinsert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()> {
        self.insert(table, ordinal, rows)
    }

    /// As [`LeafTransaction::insert`], or [`LeafTransaction::reinsert`] if `keeps_keys`, for several partitions. More than one partition
    /// needs feature level 1.
    ///
    /// # Errors
    /// The failure of the first partition that fails. Others may have their rows then.
    fn insert_all(&self, table: &str, partitions: Vec<(u32, NumberedRows)>, keeps_keys: bool) -> Result<()> {
        let insert = if keeps_keys { Self::reinsert } else { Self::insert };
        partitions.into_iter().try_for_each(|(ordinal, rows)| insert(self, table, ordinal, rows))
    }

    /// Deletes rows by their values, as many as the chunk has.
    ///
    /// # Errors
    /// If a row is not there.
    fn delete_rows(&self, table: &str, ordinal: u32, chunk: Vec<u8>) -> Result<()>;

    /// Takes many rows, which are of the transaction once the load is prepared. The transaction commits them, not the load, and does
    /// nothing else with the table there.
    ///
    /// # Errors
    /// If there is no such table or partition here.
    fn load(&self, table: &str, ordinal: u32) -> Result<Box<dyn Load>>;

    /// Opens the write operator of a statement. Needs feature level 1.
    ///
    /// # Errors
    /// If the operator is malformed.
    fn write(self: Arc<Self>, _setup: WriteSetup) -> Result<Arc<dyn LeafWrite>> {
        Err(crate::Failure::new(crate::FailureKind::Fatal, "this leaf does not support write operators"))
    }

    /// Removes all rows of a table, those too that others add until the commit.
    ///
    /// # Errors
    /// If there is no such table.
    fn truncate(&self, table: &str, ordinal: u32) -> Result<()>;

    /// Which of these rows have a unique key that is there: the place in the chunk, and the address of the row that is there.
    ///
    /// # Errors
    /// If two of the rows have the same key.
    fn duplicates(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<Vec<(u32, u64)>>;

    /// Rows by their addresses, in that order, as a chunk.
    ///
    /// # Errors
    /// If a row is not there.
    fn read(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<Vec<u8>>;

    /// Locks, refreshes the snapshot or validates reads. Requires feature level 1.
    ///
    /// # Errors
    /// A conflict with another transaction, or the loss of a partition.
    fn lock(&self, _request: LockRequest) -> Result<LockReply> {
        Err(unsupported("locks"))
    }

    /// Waits for the locks that were refused or requested, without a thread on the leaf. `preempt` is a transaction whose reservations
    /// yield. Requires feature level 2.
    #[doc(hidden)]
    fn acquire_locks(self: Arc<Self>, _timeout: Duration, _preempt: Option<u64>) -> PendingLocks {
        Box::new(|_| Poll::Ready(Err(unsupported("queued lock waits"))))
    }

    /// Makes queries see the read view until the next refresh. The first call chooses its snapshot. Requires feature level 2.
    ///
    /// # Errors
    /// As [`LockRequest::Refresh`].
    #[doc(hidden)]
    fn rewind(&self, _timestamp: u64, _freshness: Freshness) -> Result<()> {
        Err(unsupported("read views"))
    }

    /// A chunk with the values of a global key whose older rows may be in the read view of another partition. Only a step calls it.
    ///
    /// # Errors
    /// If the transaction has ended; storage errors.
    #[doc(hidden)]
    fn displaced_keys(&self, _table: &str, _ordinal: u32, _key: u32) -> Result<Option<Vec<u8>>> {
        Err(unsupported("read views"))
    }

    /// Hides the rows of the read view that have the keys in such a chunk. Only a step calls it.
    ///
    /// # Errors
    /// If the transaction has ended, or the key has other columns; storage errors.
    #[doc(hidden)]
    fn hide_keys(&self, _table: &str, _ordinal: u32, _key: u32, _chunk: Vec<u8>) -> Result<()> {
        Err(unsupported("read views"))
    }

    /// Makes [`LockRequest::Validate`] also check what later queries and key probes read. Requires feature level 2.
    ///
    /// # Errors
    /// If the transaction has ended.
    #[doc(hidden)]
    fn record_reads(&self) -> Result<()> {
        Err(unsupported("read sets"))
    }

    /// Begins a statement.
    ///
    /// # Errors
    /// If the transaction has ended.
    fn savepoint(&self) -> Result<()>;

    /// Undoes what the statement did.
    ///
    /// # Errors
    /// If the transaction has ended.
    fn undo(&self) -> Result<()>;

    /// Makes a savepoint with a number, in the place of those that have it or a greater one.
    ///
    /// # Errors
    /// If the transaction has ended.
    fn set_savepoint(&self, number: u32) -> Result<()>;

    /// Undoes what was done since the savepoint of a number, or everything if there is none.
    ///
    /// # Errors
    /// If the transaction has ended.
    fn undo_to(&self, number: u32) -> Result<()>;

    /// Prepares the changes of some partitions durably; `decider` is the partition that will decide. Returns the earliest timestamp that the
    /// commit may have; 0: there are no changes.
    ///
    /// # Errors
    /// If another transaction came first. Some may be prepared then: they must be resolved.
    fn prepare(&self, ordinals: &[u32], decider: u32) -> Result<u64>;

    /// As [`LeafTransaction::prepare`], sharing syncs with the partitions that other leaves prepare at the same time.
    #[doc(hidden)]
    fn prepare_with(&self, ordinals: &[u32], decider: u32, _elsewhere: &[u32]) -> Result<u64> {
        self.prepare(ordinals, decider)
    }

    /// Commits the changes of one partition; `deciding`: and with them the transaction everywhere. `prepared` is the latest timestamp that
    /// [`LeafTransaction::prepare`] returned, 0 without any. Returns the commit timestamp.
    ///
    /// # Errors
    /// If another transaction came first, or the transaction was given up.
    fn commit(&self, ordinal: u32, deciding: bool, prepared: u64) -> Result<u64>;
}

fn unsupported(feature: &str) -> crate::Failure {
    crate::Failure::new(crate::FailureKind::User, format!("this leaf does not support {feature}"))
        .because(crate::Cause::NotSupported)
}

/// What a leaf must know of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSetup {
    /// Its number, unique in the cluster for ever.
    pub transaction: u64,
    /// The database whose rows it changes.
    pub database: String,
    /// The address by which others know this leaf.
    pub address: String,
    /// The partitions that it may read and change here.
    pub ordinals: Vec<u32>,
    /// The timestamp of the snapshot that it sees; 0: the newest.
    pub timestamp: u64,
    /// How the leaf treats commits after the timestamp.
    pub freshness: Freshness,
    /// It reads nothing: what it sees matters only when it prepares or commits.
    pub blind: bool,
}

/// Rows, each with its number in messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NumberedRows {
    /// An Arrow IPC stream.
    pub chunk: Vec<u8>,
    /// As many as rows.
    pub numbers: Vec<u32>,
}

/// A transaction that is prepared in a partition and not resolved.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InDoubt {
    /// The database.
    pub database: String,
    /// The partition that waits, or [`crate::leaf::REFERENCE`].
    pub ordinal: u32,
    /// The transaction.
    pub transaction: u64,
    /// The partition that decides.
    pub decider: u32,
}
