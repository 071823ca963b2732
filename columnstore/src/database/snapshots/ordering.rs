//! Keeps the commits of each table in timestamp order in the log.
//!
//! An ordinary commit gets its timestamp when it is published, so no read waits for it. A distributed commit has its timestamp earlier, and
//! waits to be logged until no commit to its tables can precede it. An ordinary commit that would overtake one reserves a timestamp and
//! waits in the same way.
//!
//! Callers of older releases do not expect ordinary commits to wait. For them a distributed commit counts as a change of all tables, and the
//! commits that overtake it become visible with it.

use std::sync::Arc;
use std::time::Duration;

use super::{CommitId, Pending, SnapshotHistory, TimedCommit};
use crate::Result;
use crate::catalog::Catalog;
use crate::database::head::Head;

/// Microseconds after which a prepared transaction may have been acknowledged at a timestamp that this clock has not reached.
/// Coordinators wait twice as long.
const OVERDUE: u64 = 500_000;

impl SnapshotHistory {
    pub(super) fn timed(&self, transaction: Option<u64>, tables: impl Iterator<Item = u64>, timestamp: u64) -> Arc<TimedCommit> {
        TimedCommit::new(transaction, (!self.clock.has_legacy_peers()).then(|| tables.collect()), timestamp)
    }

    /// Registers a transaction that is about to be prepared. The caller holds the commit lock.
    pub fn begin_prepare(&self, transaction: u64, tables: impl Iterator<Item = u64>) {
        let mut versions = self.versions.lock();
        let (commit, overdue) = (self.timed(Some(transaction), tables, self.clock.tick()), Some(self.clock.elapsed() + OVERDUE));
        versions.pending.entry(CommitId::Prepared(transaction)).or_insert(Pending { commit, logged: None, overdue });
    }

    /// Returns the lower bound of the commit timestamp. The prepare must be published, so that the commits before it have theirs.
    pub fn end_prepare(&self, transaction: u64) -> u64 {
        let versions = self.versions.lock();
        let bound = self.clock.tick();
        if let Some(pending) = versions.pending.get(&CommitId::Prepared(transaction)) {
            pending.commit.raise(bound);
            self.changed.notify_all();
        }
        bound
    }

    /// Whether an ordinary commit to these tables must reserve a timestamp. The caller holds the commit lock.
    pub fn would_overtake(&self, mut tables: impl Iterator<Item = u64>) -> bool {
        if self.clock.has_legacy_peers() {
            return false;
        }
        let versions = self.versions.lock();
        tables.any(|id| versions.pending.values().any(|pending| pending.logged.is_none() && pending.commit.changes(Some(id))))
    }

    /// Reserves a commit timestamp later than `after`. From here on reads wait for the commit, and prepares get later bounds.
    pub fn reserve(&self, head: &Head, tables: impl Iterator<Item = u64>, after: u64) -> u64 {
        let mut versions = self.versions.lock();
        self.clock.observe(after);
        let timestamp = self.clock.tick().next_multiple_of(2);
        self.clock.observe(timestamp);
        let commit = self.timed(None, tables, timestamp);
        if head.catalog.sequence > versions.newest.sequence {
            // It will expose the unpublished commits to its tables, whose other changes must be visible at the same time.
            let changed = head.catalog.tables.changed_since(versions.newest.tables.stamp());
            let in_flight = self.timed(None, changed.map(|table| table.id), timestamp);
            if in_flight.overlaps(&commit) {
                let pending = Pending { commit: in_flight, logged: Some(Arc::clone(&head.catalog)), overdue: None };
                versions.pending.insert(CommitId::InFlight(timestamp), pending);
            }
        }
        versions.pending.insert(CommitId::Reserved(timestamp), Pending { commit, logged: None, overdue: None });
        timestamp
    }

    /// Replaces the lower bound of a prepared transaction with its commit timestamp.
    pub fn set_timestamp(&self, transaction: u64, timestamp: u64) {
        let versions = self.versions.lock();
        self.clock.observe(timestamp);
        if let Some(Pending { commit, logged: None, overdue }) = versions.pending.get(&CommitId::Prepared(transaction)) {
            // Older releases decide at odd timestamps too, but sooner than a failover takes.
            let margin = if self.clock.has_legacy_peers() { OVERDUE } else { 0 };
            // One that predates this history may have been decided before the clocks restarted, and so before reads with lower timestamps.
            let is_upper_bound = !timestamp.is_multiple_of(2) || *overdue == Some(0);
            if is_upper_bound && timestamp > commit.timestamp().saturating_add(margin) {
                commit.mark_uncertain(timestamp);
            }
            commit.raise(timestamp);
            self.changed.notify_all();
        }
    }

    /// Waits up to `timeout` until no other commit to the same tables can get an earlier timestamp. This cannot deadlock: a decision waits
    /// only for earlier ones, and for transactions that are prepared there, which partitions with lower ordinals decide.
    pub fn wait_to_log(&self, id: CommitId, timeout: Duration) -> Result<()> {
        let mut versions = self.versions.lock();
        let Some(own) = versions.pending.get(&id).map(|pending| Arc::clone(&pending.commit)) else { return Ok(()) };
        let timestamp = own.timestamp();
        self.wait_for_pending(&mut versions, timeout, |Pending { commit, logged, .. }, _| {
            logged.is_none() && commit.timestamp() < timestamp && commit.overlaps(&own)
        })
    }

    /// Notes that a timed commit is in the log, with the state after it.
    pub fn log_commit(&self, id: CommitId, timestamp: u64, catalog: &Arc<Catalog>) {
        let mut versions = self.versions.lock();
        // A reset may have dropped the reservation.
        let bound = timestamp.max(versions.timestamp);
        let new = || Pending { commit: TimedCommit::new(None, None, bound), logged: None, overdue: None };
        versions.pending.entry(id).or_insert_with(new).logged = Some(Arc::clone(catalog));
        self.changed.notify_all();
    }

    /// Aborts a commit, unless it is published.
    pub fn abort(&self, id: CommitId) {
        if let Some(pending) = self.versions.lock().pending.remove(&id) {
            pending.commit.abort();
            self.changed.notify_all();
        }
    }

    /// The log was truncated after an LSN: later commits are lost, or prepared again.
    pub fn truncate(&self, lsn: u64) {
        let mut versions = self.versions.lock();
        versions.waiters.wake_all();
        versions.pending.retain(|id, Pending { commit, logged, .. }| {
            let is_lost = logged.take_if(|state| state.sequence > lsn).is_some() && !matches!(id, CommitId::Prepared(_));
            if is_lost {
                commit.abort();
            }
            !is_lost
        });
        self.changed.notify_all();
    }
}
