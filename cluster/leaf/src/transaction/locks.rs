//! Locks, snapshot refresh and read validation across the partitions of a leaf.
//!
//! Locks are held until the coordinator releases them, after the commit is decided, or until its connection ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::{Duration, Instant};

use stoa_columnstore::{Locks, address_in_partition};
use stoa_rpc::internal::PendingLocks;
use stoa_rpc::leaf::{Freshness, LeafTransaction, LockReply, LockRequest, REFERENCE};
use stoa_rpc::{Failure, FailureKind, Result};

use super::{Part, Transaction, own_addresses, refused};
use crate::databases::CATCH_UP;
use crate::databases::snapshots::settled_for_transaction;

/// Below feature level 2, further waiters are polled by their coordinators, so that lock holders always find a thread for their calls.
const MAX_BLOCKED_CALLS: usize = 256;
/// Bounds the time for which a call keeps the locks of a lost coordinator alive.
const MAX_WAIT: Duration = Duration::from_secs(1);

impl Transaction {
    pub(super) fn serve_lock(&self, request: LockRequest) -> Result<LockReply> {
        let mut reply = LockReply::default();
        match request {
            LockRequest::Writes => self.in_all_parts(|transaction| {
                transaction.lock_writes();
                Ok(())
            })?,
            LockRequest::Rows { table, ordinal, addresses, skip_locked } => {
                let addresses = own_addresses(ordinal, &addresses)?;
                let skipped = self.in_part(self.part(ordinal)?, |part| part.lock_rows(&table, &addresses, skip_locked))?;
                let ordinal = if ordinal == REFERENCE { 0 } else { ordinal };
                reply.skipped = skipped.into_iter().map(|address| address_in_partition(address, ordinal)).collect();
            }
            LockRequest::Table { table, blocks_inserts } => self.in_all_parts(|transaction| {
                transaction.request_table_lock(&table, blocks_inserts);
                Ok(())
            })?,
            LockRequest::Wait { millis, preempt } => reply.waiting = !self.wait(Duration::from_millis(millis.into()), preempt)?,
            LockRequest::Refresh { timestamp, freshness } => self.refresh(timestamp, freshness)?,
            LockRequest::ReleaseUnused => self.locks().for_each(Locks::release_unused),
            LockRequest::Validate(tables) => {
                self.check_leases()?;
                self.locks().try_for_each(Locks::check)?;
                if !tables.is_empty() || self.records_reads.load(Ordering::Relaxed) {
                    self.in_all_parts(|transaction| transaction.claim_reads(&tables))?;
                }
            }
            LockRequest::Release(timestamp) => {
                // Transactions that waited for this one must commit at later timestamps.
                self.clock.exchange(timestamp);
                self.locks().for_each(Locks::release);
            }
        }
        Ok(reply)
    }

    fn locks(&self) -> impl Iterator<Item = &Locks> {
        self.parts().filter_map(|part| part.locks.get()).map(Arc::as_ref).filter(|locks| locks.is_active())
    }

    /// Runs a call that may take locks, and keeps those beyond the end of the partition's transaction.
    fn in_part<T>(
        &self,
        part: &Part,
        call: impl FnOnce(&mut stoa_columnstore::Transaction) -> stoa_columnstore::Result<T>,
    ) -> Result<T> {
        part.with(|state| {
            part.locks.get_or_init(|| state.transaction.locks().clone()).set_id(self.setup.transaction);
            call(&mut state.transaction).map_err(refused)
        })
    }

    pub(super) fn in_all_parts(
        &self,
        call: impl Fn(&mut stoa_columnstore::Transaction) -> stoa_columnstore::Result<()>,
    ) -> Result<()> {
        self.parts().try_for_each(|part| self.in_part(part, &call))
    }

    /// Queues in one partition at a time, so that the transaction has one edge in the wait-for graph.
    pub(super) fn pending_locks(self: Arc<Self>, timeout: Duration, mut preempt: Option<u64>) -> PendingLocks {
        let (began, waiting) = (Instant::now(), self.entered.waiting());
        Box::new(move |waker| {
            let (_waiting, preempt) = (&waiting, preempt.take());
            match self.locks().map(|locks| locks.poll(waker, preempt)).find(|granted| !matches!(granted, Poll::Ready(Ok(())))) {
                None => Poll::Ready(Ok(true)),
                Some(Poll::Pending) if began.elapsed() >= timeout => Poll::Ready(Ok(false)),
                Some(granted) => granted.map(|granted| granted.map(|()| true).map_err(refused)),
            }
        })
    }

    /// The same on this thread, below feature level 2. Returns whether all locks are granted.
    fn wait(&self, time: Duration, preempt: Option<u64>) -> Result<bool> {
        let may_block = self.runner.blocked_calls.fetch_add(1, Ordering::Relaxed) < MAX_BLOCKED_CALLS;
        let deadline = Instant::now() + if may_block { time.min(MAX_WAIT) } else { Duration::ZERO };
        let unfinished = self.locks().map(|locks| locks.wait(deadline, preempt)).find(|granted| !matches!(granted, Ok(true)));
        self.runner.blocked_calls.fetch_sub(1, Ordering::Relaxed);
        unfinished.unwrap_or(Ok(true)).map_err(refused)
    }

    pub(super) fn refresh(&self, timestamp: u64, freshness: Freshness) -> Result<()> {
        self.check_leases()?;
        let newest = |through| {
            self.parts().try_fold(0, |newest, part| Ok(settled_for_transaction(&part.database, freshness, through)?.max(newest)))
        };
        let timestamp = self.clock.admit(freshness, timestamp, newest)?;
        self.in_all_parts(|transaction| transaction.refresh(timestamp, CATCH_UP))?;
        self.savepoint()
    }

    /// A master that was replaced may not know it yet, but its lease has expired.
    fn check_leases(&self) -> Result<()> {
        for (ordinal, part) in &self.partitions {
            if !Arc::ptr_eq(&self.copies.get(&self.setup.database, *ordinal)?, &part.database) {
                let what = format!("partition {ordinal} of '{}' was replaced during the transaction", self.setup.database);
                return Err(Failure::new(FailureKind::Retryable, what));
            }
        }
        Ok(())
    }
}
