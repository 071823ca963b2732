//! Commits in several partitions on one thread: all are logged, then sent and synced together, then published.
//!
//! A leaf that prepares a transaction usually has replicas of its other partitions too. One sync of the journal covers both kinds of
//! records, because whichever is logged first delays its sync briefly. Nothing is acknowledged before it is durable.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::internal::PendingCommit;
use stoa_rpc::internal::ConcurrentPrepares;
use stoa_rpc::{Result, parallel};

use crate::replication::{Shipment, Shipping};

/// How many partitions of one call wait for their disks and replicas at a time.
pub(crate) const PARALLEL_PARTITIONS: usize = 32;
/// How long replicas wait for this leaf's own prepare. The transaction needs that anyway, but later records wait too.
const PREPARE_WAIT: Duration = Duration::from_millis(2);
/// More prepares than a leaf logs during one call between leaves.
const REMEMBERED_PREPARES: usize = 1024;

/// The latest transactions whose prepares on this leaf are logged, or not worth waiting for. The newest is first.
#[derive(Default)]
pub(crate) struct RecentPrepares {
    transactions: Mutex<VecDeque<u64>>,
    added: Condvar,
}

impl RecentPrepares {
    pub fn add(&self, transaction: u64) {
        let mut all = self.transactions.lock();
        all.truncate(REMEMBERED_PREPARES - 1);
        all.push_front(transaction);
        drop(all);
        self.added.notify_all();
    }

    /// Waits briefly until a transaction is added.
    pub fn wait_for(&self, transaction: u64) {
        self.added.wait_while_for(&mut self.transactions.lock(), |all| !all.contains(&transaction), PREPARE_WAIT);
    }
}

/// The commit of one data directory.
pub(crate) struct Member<T> {
    pub commit: PendingCommit<T>,
    /// `None` for REFERENCE tables.
    pub master: Option<Arc<Shipping>>,
}

impl<T> Member<T> {
    fn record(&self) -> Option<(&Shipping, u64)> {
        self.master.as_deref().zip(self.commit.lsn())
    }

    /// Whether it needs a thread, so that its replica does not hold up the other partitions.
    pub fn awaits_replica(&self) -> bool {
        self.record().is_some_and(|(master, lsn)| !master.is_replicated(lsn))
    }

    pub fn finish(self) -> Result<T> {
        Ok(self.commit.finish()?)
    }
}

/// Makes commits durable on this leaf.
pub(crate) fn sync<'a, T: 'a>(commits: impl Iterator<Item = &'a mut PendingCommit<T>>) {
    let commits: Vec<_> = commits.collect();
    let files = commits.iter().filter(|commit| commit.needs_own_sync()).count();
    parallel::map(commits, files.min(PARALLEL_PARTITIONS), |commit| {
        commit.sync();
        Ok(())
    });
}

/// Sends commits to their replicas.
pub(crate) fn send<T>(members: &[&mut Member<T>], others: ConcurrentPrepares<'_>) -> Shipment {
    Shipment::send(members.iter().filter_map(|member| member.record()), others)
}

/// Syncs sent commits, and waits briefly for the replicas. `expects_records`: other leaves are about to send records here, whose
/// sync of the journal can cover these too.
pub(crate) fn flush<T>(mut members: Vec<&mut Member<T>>, shipment: Shipment, expects_records: bool) {
    let mut shipment = Some(shipment);
    let mut receive = || shipment.take().map(Shipment::receive);
    if expects_records && !members.iter().any(|member| member.commit.needs_own_sync()) {
        receive();
    }
    sync(members.iter_mut().map(|member| &mut member.commit));
    receive();
}

/// Finishes every item, even after a failure: on this thread, and then in parallel those that may wait.
pub(crate) fn finish<T: Send, R: Send>(
    items: Vec<T>,
    may_wait: impl Fn(&T) -> bool,
    each: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let (waiting, ready): (Vec<T>, Vec<T>) = items.into_iter().partition(may_wait);
    let finished: Vec<_> = ready.into_iter().map(&each).collect();
    finished.into_iter().chain(parallel::map(waiting, PARALLEL_PARTITIONS, each)).collect()
}
