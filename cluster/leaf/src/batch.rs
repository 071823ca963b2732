//! Commits in several partitions on one thread: all are logged, then sent and synced together, then published.

use std::sync::Arc;

use stoa_columnstore::internal::PendingCommit;
use stoa_rpc::{Result, parallel};

use crate::replication::{Shipment, Shipping};

/// How many partitions of one call wait for their disks and replicas at a time.
pub(crate) const PARALLEL_PARTITIONS: usize = 32;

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

/// Sends and syncs commits, and waits briefly for the replicas. `expects_records`: other leaves are about to send records here, whose
/// sync of the journal can cover these too.
pub(crate) fn flush<T>(mut members: Vec<&mut Member<T>>, expects_records: bool) {
    let mut shipment = Some(Shipment::send(members.iter().filter_map(|member| member.record())));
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
