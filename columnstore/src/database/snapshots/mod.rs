//! Snapshot history (multi-version concurrency control): the published states with their commit timestamps, so that a reader of several
//! data directories gets the same timestamp in all of them.
//!
//! - A read at a timestamp gets the commits at or before it. Later commits get later timestamps.
//! - A transaction over several directories has one commit timestamp in all of them, later than every timestamp at which any of them was
//!   read without it. Each participant returns a lower bound when it prepares; the decider takes the largest.
//! - From prepare until publication or abort, reads of its tables at or after that lower bound wait, because it may commit below them.
//! - The commits of one table enter the log in timestamp order ([`ordering`]). Those of different tables need not, so a read may take
//!   its tables from different states ([`View`]).
//!
//! Timestamps are not persisted. After a restart or a change of role the current state gets a new timestamp, and readers with an older one
//! start again. A decider then reports that timestamp for its earlier commits. It is odd and exact commit timestamps are even, so
//! participants can tell that it is only an upper bound.

mod ordering;
mod redefinitions;
mod retention;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_scheduler::internal::Wakers;

use crate::catalog::Catalog;
use crate::clock::{Clock, MAX_TIMESTAMP};
use crate::log::Change;
use crate::{Error, Result, SnapshotHolds};
use retention::{OldState, OldStates};
use view::TimedCommit;
pub(super) use view::View;

/// The published states of a data directory.
pub(super) struct SnapshotHistory {
    versions: Mutex<Versions>,
    changed: Condvar,
    clock: Arc<Clock>,
    /// How long a superseded snapshot is retained.
    retention: Duration,
}

struct Versions {
    newest: Arc<Catalog>,
    /// From this timestamp on, all commits in `newest` are visible.
    timestamp: u64,
    old: OldStates,
    pending: BTreeMap<CommitId, Pending>,
    /// Commit timestamps of the transactions that this directory decided.
    decided: BTreeMap<u64, u64>,
    /// The timestamp at which this history began.
    start: u64,
    is_replica: bool,
    /// Woken by the next publication or truncation.
    waiters: Wakers,
}

/// Identifies a pending commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CommitId {
    /// A prepared transaction, by number.
    Prepared(u64),
    /// A commit that this directory decides, by its reserved timestamp.
    Reserved(u64),
    /// The commits that were logged and not published at this timestamp.
    InFlight(u64),
}

/// A timed commit that is neither published nor aborted.
struct Pending {
    commit: Arc<TimedCommit>,
    /// The state after its log record, which fixes its position in the order.
    logged: Option<Arc<Catalog>>,
    /// From when a prepared transaction may have been acknowledged ([`Clock::elapsed`]). Other commits are published first.
    overdue: Option<u64>,
}

impl Versions {
    fn pending_commits(&self) -> Vec<Arc<TimedCommit>> {
        self.pending.values().map(|pending| Arc::clone(&pending.commit)).collect()
    }
}

impl SnapshotHistory {
    pub fn new(catalog: Arc<Catalog>, retention: Duration, clock: Arc<Clock>) -> SnapshotHistory {
        let versions = Versions {
            newest: catalog,
            timestamp: 0,
            old: OldStates::default(),
            pending: BTreeMap::new(),
            decided: BTreeMap::new(),
            start: 0,
            is_replica: false,
            waiters: Wakers::default(),
        };
        let history = SnapshotHistory { versions: Mutex::new(versions), changed: Condvar::new(), clock, retention };
        history.reset();
        history
    }

    /// The newest state.
    pub fn newest(&self) -> Arc<Catalog> {
        Arc::clone(&self.versions.lock().newest)
    }

    /// The LSN of the oldest readable state.
    pub fn oldest_lsn(&self) -> u64 {
        let versions = self.versions.lock();
        versions.old.at_or_after(0).map_or(&versions.newest, |state| &state.catalog).sequence
    }

    /// The commit timestamp of the newest state.
    pub fn timestamp(&self) -> u64 {
        self.versions.lock().timestamp
    }

    /// The same, after waiting up to `timeout` for the prepared transactions that may have been acknowledged already.
    pub fn settled_timestamp(&self, tables: &[String], through: u64, timeout: Duration) -> Result<u64> {
        let (now, mut versions) = (self.clock.elapsed(), self.versions.lock());
        self.wait_for_pending(&mut versions, timeout, |Pending { commit, overdue, .. }, newest| {
            overdue.is_some_and(|overdue| overdue <= now || commit.timestamp() <= through) && commit.changes_any(newest, tables)
        })?;
        Ok(versions.timestamp)
    }

    /// Waits up to `timeout` until no pending commit satisfies a condition, which also gets the newest state.
    fn wait_for_pending(
        &self,
        versions: &mut MutexGuard<'_, Versions>,
        timeout: Duration,
        blocks: impl Fn(&Pending, &Catalog) -> bool,
    ) -> Result<()> {
        let deadline = Instant::now() + timeout;
        while let Some(pending) = versions.pending.values().find(|pending| blocks(pending, &versions.newest)) {
            if Instant::now() >= deadline {
                return Err(pending.commit.in_doubt());
            }
            self.changed.wait_until(versions, deadline);
        }
        Ok(())
    }

    /// Waits until the newest state satisfies a condition. Returns `false` at the deadline.
    pub fn wait_until(&self, deadline: Instant, condition: impl Fn(&Catalog) -> bool) -> bool {
        !self.changed.wait_while_until(&mut self.versions.lock(), |versions| !condition(&versions.newest), deadline).timed_out()
    }

    /// Ready once the newest state satisfies a condition.
    pub fn poll(&self, waker: &Waker, condition: impl Fn(&Catalog) -> bool) -> Poll<()> {
        let mut versions = self.versions.lock();
        if condition(&versions.newest) {
            return Poll::Ready(());
        }
        versions.waiters.add(waker);
        Poll::Pending
    }

    /// The tables at a timestamp. Does not wait.
    pub fn at(&self, timestamp: u64) -> Result<View> {
        if timestamp > MAX_TIMESTAMP {
            return Err(Error::Invalid(format!("invalid timestamp {timestamp}")));
        }
        let versions = self.versions.lock();
        self.clock.observe(timestamp);
        let (oldest, base, later) = match versions.old.at_or_after(timestamp) {
            Some(state) => (state.timestamps.start, &state.catalog, state.pending.clone()),
            None => (versions.timestamp, &versions.newest, versions.pending_commits()),
        };
        if timestamp < oldest {
            return Err(Error::SnapshotExpired { oldest });
        }
        Ok(View::at(Arc::clone(base), timestamp, later))
    }

    /// Publishes a durable state, and the timed commits in it.
    pub fn publish(&self, catalog: &Arc<Catalog>) {
        let mut versions = self.versions.lock();
        if versions.newest.sequence >= catalog.sequence {
            return;
        }
        let (pending, last) = (versions.pending_commits(), versions.timestamp);
        let (mut timestamp, mut timed_records) = (last, 0);
        versions.pending.retain(|id, Pending { commit, logged, .. }| {
            let Some(state) = logged.take_if(|state| state.sequence <= catalog.sequence) else { return true };
            timestamp = timestamp.max(commit.timestamp());
            timed_records += u64::from(!matches!(id, CommitId::InFlight(_)));
            commit.publish(state);
            false
        });
        let is_redefined = versions.newest.definitions != catalog.definitions;
        // Older releases plan a query on the newest definitions, and may read at a timestamp that is slightly older.
        let replaces = is_redefined && self.clock.has_legacy_peers();
        if versions.newest.sequence + timed_records < catalog.sequence && !replaces {
            timestamp = timestamp.max(self.clock.tick());
        }
        let previous = std::mem::replace(&mut versions.newest, Arc::clone(catalog));
        versions.timestamp = timestamp;
        if timestamp > last && !self.retention.is_zero() {
            let may_own_files = is_redefined || previous.stored != catalog.stored;
            versions.old.push(OldState {
                timestamps: last..timestamp,
                catalog: previous,
                pending,
                superseded: self.clock.elapsed(),
                may_own_files,
            });
            self.expire(&mut versions);
        }
        versions.waiters.wake_all();
        self.changed.notify_all();
    }

    /// Drops expired snapshots.
    pub fn prune(&self) {
        self.clock.holds().expire(Instant::now());
        let mut versions = self.versions.lock();
        let holds = self.holds(&versions);
        versions.old.release(holds);
        self.expire(&mut versions);
    }

    fn expire(&self, versions: &mut Versions) {
        let holds = self.holds(versions);
        versions.old.expire(self.clock.elapsed().saturating_sub(self.retention.as_micros() as u64), holds);
    }

    fn holds(&self, versions: &Versions) -> Option<&SnapshotHolds> {
        (!versions.is_replica).then(|| self.clock.holds())
    }

    /// Ignores holds until the next reset, because replicas serve no reads.
    pub fn become_replica(&self) {
        self.versions.lock().is_replica = true;
    }

    /// Records the commit timestamp of a transaction that this directory decides.
    pub fn note_decision(&self, transaction: u64, timestamp: u64) {
        self.versions.lock().decided.insert(transaction, timestamp);
    }

    /// The commit timestamp of a transaction that this directory decided, or, if that is forgotten, the start of the history: every
    /// reader sees the commit here. The answer is stable: otherwise two transactions that are resolved in turns could each wait for the other.
    pub fn commit_timestamp(&self, transaction: u64) -> u64 {
        let versions = self.versions.lock();
        versions.decided.get(&transaction).copied().unwrap_or(versions.start)
    }

    /// Drops the timestamps of decisions.
    pub fn forget(&self, transactions: &[u64]) {
        let mut versions = self.versions.lock();
        for transaction in transactions {
            versions.decided.remove(transaction);
        }
    }

    /// Starts a new history: the newest state and all prepared transactions get the current time.
    pub fn reset(&self) {
        let mut versions = self.versions.lock();
        let now = self.clock.tick() | 1;
        self.clock.observe(now);
        // The views of the old history will not learn these outcomes.
        for Pending { commit, .. } in versions.pending.values() {
            commit.mark_uncertain(now);
            commit.abort();
        }
        let pending = versions.newest.prepared.iter().map(|(&transaction, prepared)| {
            let commit = self.timed(Some(transaction), prepared.changes.iter().filter_map(Change::modified_table), now);
            (CommitId::Prepared(transaction), Pending { commit, logged: None, overdue: Some(0) })
        });
        versions.pending = pending.collect();
        versions.decided.clear();
        versions.old = OldStates::default();
        (versions.start, versions.timestamp, versions.is_replica) = (now, now, false);
        self.changed.notify_all();
    }
}
