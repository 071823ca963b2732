//! Messages for locks, snapshot refresh and read validation.

use std::task::{Poll, Waker};
use std::time::Duration;

use stoa_schema::leaf_capnp::{leaf, lock_request, transaction};

use crate::Result;
use crate::messages::{read_done, write_done};
use crate::query::Freshness;

/// A concurrency control request of a transaction to a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockRequest {
    /// Makes later writes lock their rows.
    Writes,
    /// Locks rows without waiting.
    Rows {
        /// The table.
        table: String,
        /// The partition of all rows.
        ordinal: u32,
        /// The rows.
        addresses: Vec<u64>,
        /// Skips locked rows instead of failing.
        skip_locked: bool,
    },
    /// Requests a table lock, which [`LockRequest::Wait`] acquires.
    Table {
        /// The table.
        table: String,
        /// The lock also stops the inserts of transactions that take no locks.
        blocks_inserts: bool,
    },
    /// Waits for the locks that were refused or requested.
    Wait {
        /// The time limit. The leaf may reply earlier.
        millis: u32,
        /// The transaction whose reservations yield.
        preempt: Option<u64>,
    },
    /// Moves to a newer snapshot, and begins a statement.
    Refresh {
        /// The timestamp of the snapshot.
        timestamp: u64,
        /// How the leaf treats later commits.
        freshness: Freshness,
    },
    /// Releases the locks of statements that were undone.
    ReleaseUnused,
    /// Checks that no lock was lost and that these tables are unchanged, and keeps them so.
    Validate(Vec<String>),
    /// Releases all locks. Has the commit timestamp, or 0.
    Release(u64),
}

/// A request as it travels. The released [`LockRequest`] cannot have those of feature level 2.
pub(crate) enum Request {
    Lock(LockRequest),
    Rewind { timestamp: u64, freshness: Freshness },
    RecordReads,
    Acquire { timeout: Duration, preempt: Option<u64> },
}

/// A wait for locks, which ends when it is dropped. A call returns whether they were granted in time, or arranges for a wake-up.
/// The caller of a leaf in the same process also calls it at the timeout.
pub type PendingLocks = Box<dyn FnMut(&Waker) -> Poll<Result<bool>> + Send>;

/// The reply to a [`LockRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockReply {
    /// A lock is not granted yet.
    pub waiting: bool,
    /// The rows that others have locked.
    pub skipped: Vec<u64>,
}

/// An edge of the wait-for graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockWait {
    /// The transaction that waits.
    pub waiter: u64,
    /// The transaction that has the lock.
    pub holder: u64,
    /// The holder has only reserved the lock.
    pub reserved: bool,
}

pub(crate) fn write_request(from: &Request, mut to: lock_request::Builder<'_>) -> capnp::Result<()> {
    match *from {
        Request::Lock(ref request) => write_lock_request(request, to)?,
        Request::Rewind { timestamp, freshness } => {
            let mut to = to.init_rewind();
            to.set_timestamp(timestamp);
            to.set_freshness(freshness.into());
        }
        Request::RecordReads => to.set_record_reads(()),
        Request::Acquire { timeout, preempt } => {
            let mut to = to.init_acquire();
            to.set_millis(timeout.as_micros().div_ceil(1000).try_into().unwrap_or(u32::MAX));
            to.set_preempt(preempt.unwrap_or(0));
        }
    }
    Ok(())
}

pub(crate) fn write_lock_request(from: &LockRequest, mut to: lock_request::Builder<'_>) -> capnp::Result<()> {
    match from {
        LockRequest::Writes => to.set_writes(()),
        LockRequest::Rows { table, ordinal, addresses, skip_locked } => {
            let mut to = to.init_rows();
            to.set_table(table);
            to.set_ordinal(*ordinal);
            to.set_addresses(&addresses[..])?;
            to.set_skip_locked(*skip_locked);
        }
        LockRequest::Table { table, blocks_inserts } => {
            to.set_table(table);
            to.set_blocks_inserts(*blocks_inserts);
        }
        LockRequest::Wait { millis, preempt } => {
            let mut to = to.init_wait();
            to.set_millis(*millis);
            to.set_preempt(preempt.unwrap_or(0));
        }
        LockRequest::Refresh { timestamp, freshness } => {
            let mut to = to.init_refresh();
            to.set_timestamp(*timestamp);
            to.set_freshness((*freshness).into());
        }
        LockRequest::ReleaseUnused => to.set_release_unused(()),
        LockRequest::Validate(tables) => to.set_validate(&tables[..])?,
        LockRequest::Release(timestamp) => to.set_release(*timestamp),
    }
    Ok(())
}

pub(crate) fn read_request(from: lock_request::Reader<'_>) -> capnp::Result<Request> {
    Ok(Request::Lock(match from.which()? {
        lock_request::Rewind(to) => {
            return Ok(Request::Rewind { timestamp: to.get_timestamp(), freshness: to.get_freshness()?.into() });
        }
        lock_request::RecordReads(()) => return Ok(Request::RecordReads),
        lock_request::Acquire(wait) => {
            let preempt = Some(wait.get_preempt()).filter(|holder| *holder != 0);
            return Ok(Request::Acquire { timeout: Duration::from_millis(wait.get_millis().into()), preempt });
        }
        lock_request::Writes(()) => LockRequest::Writes,
        lock_request::Rows(rows) => LockRequest::Rows {
            table: rows.get_table()?.to_string()?,
            ordinal: rows.get_ordinal(),
            addresses: rows.get_addresses()?.iter().collect(),
            skip_locked: rows.get_skip_locked(),
        },
        lock_request::Table(table) => {
            LockRequest::Table { table: table?.to_string()?, blocks_inserts: from.get_blocks_inserts() }
        }
        lock_request::Wait(wait) => {
            LockRequest::Wait { millis: wait.get_millis(), preempt: (wait.get_preempt() != 0).then_some(wait.get_preempt()) }
        }
        lock_request::Refresh(to) => {
            LockRequest::Refresh { timestamp: to.get_timestamp(), freshness: to.get_freshness()?.into() }
        }
        lock_request::ReleaseUnused(()) => LockRequest::ReleaseUnused,
        lock_request::Validate(tables) => {
            LockRequest::Validate(tables?.iter().map(|table| Ok(table?.to_string()?)).collect::<capnp::Result<_>>()?)
        }
        lock_request::Release(timestamp) => LockRequest::Release(timestamp),
    }))
}

pub(crate) fn write_reply(reply: Result<LockReply>, mut to: transaction::lock_results::Builder<'_>) -> capnp::Result<()> {
    if let Ok(reply) = &reply {
        to.set_waiting(reply.waiting);
        to.set_skipped(&reply.skipped[..])?;
    }
    write_done(reply.map(drop), to.init_result());
    Ok(())
}

pub(crate) fn read_reply(from: transaction::lock_results::Reader<'_>) -> Result<LockReply> {
    read_done(from.get_result()?)?;
    Ok(LockReply { waiting: from.get_waiting(), skipped: from.get_skipped()?.iter().collect() })
}

pub(crate) fn write_waits(waits: Result<Vec<LockWait>>, mut to: leaf::lock_waits_results::Builder<'_>) {
    if let Ok(waits) = &waits {
        let mut list = to.reborrow().init_waits(waits.len() as u32);
        for (at, wait) in (0..).zip(waits) {
            let mut to = list.reborrow().get(at);
            to.set_waiter(wait.waiter);
            to.set_holder(wait.holder);
            to.set_reserved(wait.reserved);
        }
    }
    write_done(waits.map(drop), to.init_result());
}

pub(crate) async fn lock_waits(leaf: leaf::Client, database: String) -> Result<Vec<LockWait>> {
    let mut request = leaf.lock_waits_request();
    request.get().set_database(&database);
    let response = request.send().promise.await?;
    read_done(response.get()?.get_result()?)?;
    let waits = response.get()?.get_waits()?.iter();
    Ok(waits
        .map(|wait| LockWait { waiter: wait.get_waiter(), holder: wait.get_holder(), reserved: wait.get_reserved() })
        .collect())
}
