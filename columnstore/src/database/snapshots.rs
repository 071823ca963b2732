//! Snapshot history (multi-version concurrency control): the published states with their commit timestamps, so that a reader of several
//! data directories gets the same timestamp in all of them.
//!
//! - A read at a timestamp gets the newest state committed at or before it. Later commits get later timestamps.
//! - A transaction over several directories has one commit timestamp in all of them, later than every timestamp at which any of them was
//!   read without it. Each participant returns a lower bound when it prepares; the decider takes the largest.
//! - From prepare until publication or abort, reads of its tables at or after that lower bound wait, because it may commit below them.
//! - Timestamps ascend in commit order. A single-directory commit therefore gets a timestamp below the lower bound of the oldest prepared
//!   transaction, and distributed commits enter the log in timestamp order ([`SnapshotHistory::log_commit`]).
//!
//! Timestamps are not persisted. After a restart or a change of role the current state gets a new timestamp, and readers with an older one
//! start again. A decider then reports that timestamp for its earlier commits. It is odd and exact commit timestamps are even, so
//! participants can tell that it is only an upper bound.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::catalog::Catalog;
use crate::clock::{Clock, MAX_TIMESTAMP};
use crate::log::Change;
use crate::{Error, Result};

/// Maximum number of retained snapshots, whatever their age.
const MAX_SNAPSHOTS: usize = 4096;

/// Microseconds after which a prepared transaction may have been acknowledged at a timestamp that this clock has not reached.
/// Coordinators wait twice as long.
const OVERDUE: u64 = 500_000;

/// The published states of a data directory.
pub(super) struct SnapshotHistory {
    versions: Mutex<Versions>,
    changed: Condvar,
    clock: Arc<Clock>,
    /// How long a superseded snapshot is retained.
    retention: Duration,
}

struct Versions {
    /// Commit timestamp, state and time of publication ([`Clock::elapsed`]), ascending; never empty.
    snapshots: VecDeque<(u64, Arc<Catalog>, u64)>,
    /// Undecided or unpublished distributed transactions, by number.
    pending: BTreeMap<u64, PendingTransaction>,
    /// Distributed transactions that are logged and not published, in log order.
    logged: VecDeque<LoggedCommit>,
    /// Commit timestamps of the transactions that this directory decided.
    decided: BTreeMap<u64, u64>,
    /// The timestamp at which this history began.
    start: u64,
    /// Unreadable timestamps: the previous master of a decider may have shown a commit at them that has a later timestamp here.
    uncertain: Vec<Range<u64>>,
}

struct PendingTransaction {
    /// Lower bound of its commit timestamp.
    earliest: u64,
    /// Whether its commit is in the log, which fixes its position in the order.
    logged: bool,
    /// From when it may have been acknowledged ([`Clock::elapsed`]).
    overdue: u64,
    /// The IDs of the tables that it changes.
    tables: BTreeSet<u64>,
}

impl PendingTransaction {
    /// A transaction that this directory decides. It is published before it is acknowledged.
    fn deciding(timestamp: u64, tables: BTreeSet<u64>) -> PendingTransaction {
        PendingTransaction { earliest: timestamp, logged: false, overdue: u64::MAX, tables }
    }

    fn is_prepared(&self) -> bool {
        self.overdue != u64::MAX
    }
}

struct LoggedCommit {
    transaction: u64,
    timestamp: u64,
    /// The state after the commit.
    catalog: Arc<Catalog>,
}

impl Versions {
    fn newest(&self) -> &(u64, Arc<Catalog>, u64) {
        &self.snapshots[self.snapshots.len() - 1]
    }

    /// A pending transaction that satisfies a condition and changes one of these tables; empty: any table.
    fn find_pending(&self, tables: &[String], condition: impl Fn(&PendingTransaction) -> bool) -> Option<u64> {
        let ids = || tables.iter().filter_map(|name| self.newest().1.table(name)).map(|table| table.id);
        let is_read = |pending: &PendingTransaction| tables.is_empty() || ids().any(|id| pending.tables.contains(&id));
        self.pending.iter().find(|(_, pending)| condition(pending) && is_read(pending)).map(|(transaction, _)| *transaction)
    }

    fn push(&mut self, timestamp: u64, catalog: Arc<Catalog>, published: u64) {
        let timestamp = timestamp.max(self.newest().0);
        // Of two states with the same timestamp only the newer one is readable.
        if timestamp == self.newest().0 {
            self.snapshots.pop_back();
        }
        self.snapshots.push_back((timestamp, catalog, published));
    }

    /// Drops the snapshots that were superseded before a time.
    fn prune(&mut self, before: u64) {
        while self.snapshots.len() > 1 && (self.snapshots[1].2 < before || self.snapshots.len() > MAX_SNAPSHOTS) {
            self.snapshots.pop_front();
        }
        self.uncertain.retain(|range| range.end > self.snapshots[0].0);
    }
}

impl SnapshotHistory {
    pub fn new(catalog: Arc<Catalog>, retention: Duration, clock: Arc<Clock>) -> SnapshotHistory {
        let versions = Versions {
            snapshots: VecDeque::from([(clock.tick(), catalog, clock.elapsed())]),
            pending: BTreeMap::new(),
            logged: VecDeque::new(),
            decided: BTreeMap::new(),
            start: 0,
            uncertain: Vec::new(),
        };
        let history = SnapshotHistory { versions: Mutex::new(versions), changed: Condvar::new(), clock, retention };
        history.reset();
        history
    }

    /// The newest state.
    pub fn newest(&self) -> Arc<Catalog> {
        Arc::clone(&self.versions.lock().newest().1)
    }

    /// The LSN of the oldest readable state.
    pub fn oldest_lsn(&self) -> u64 {
        self.versions.lock().snapshots.front().map_or(0, |(_, catalog, _)| catalog.sequence)
    }

    /// The commit timestamp of the newest state.
    pub fn timestamp(&self) -> u64 {
        self.versions.lock().newest().0
    }

    /// The same, after waiting up to `timeout` for the prepared transactions that may have been acknowledged already.
    pub fn settled_timestamp(&self, tables: &[String], through: u64, timeout: Duration) -> Result<u64> {
        let (now, deadline) = (self.clock.elapsed(), Instant::now() + timeout);
        let mut versions = self.versions.lock();
        let may_be_acknowledged =
            |pending: &PendingTransaction| pending.overdue <= now || (pending.is_prepared() && pending.earliest <= through);
        while let Some(transaction) = versions.find_pending(tables, may_be_acknowledged) {
            if self.changed.wait_until(&mut versions, deadline).timed_out() {
                return Err(Error::InDoubt(format!("the outcome of transaction {transaction} is not known yet")));
            }
        }
        Ok(versions.newest().0)
    }

    /// Waits until the newest state satisfies a condition. Returns `false` at the deadline.
    pub fn wait_until(&self, deadline: Instant, condition: impl Fn(&Catalog) -> bool) -> bool {
        !self
            .changed
            .wait_while_until(&mut self.versions.lock(), |versions| !condition(&versions.newest().1), deadline)
            .timed_out()
    }

    /// The state at a timestamp. Waits up to `timeout` for transactions on `tables` that may commit at or before it.
    pub fn at(&self, tables: &[String], timestamp: u64, timeout: Duration) -> Result<Arc<Catalog>> {
        if timestamp > MAX_TIMESTAMP {
            return Err(Error::Invalid(format!("invalid timestamp {timestamp}")));
        }
        let deadline = Instant::now() + timeout;
        let mut versions = self.versions.lock();
        self.clock.observe(timestamp);
        while let Some(transaction) = versions.find_pending(tables, |pending| pending.earliest <= timestamp) {
            if self.changed.wait_until(&mut versions, deadline).timed_out() {
                return Err(Error::InDoubt(format!("the outcome of transaction {transaction} is not known yet")));
            }
        }
        if let Some(range) = versions.uncertain.iter().find(|range| range.contains(&timestamp)) {
            return Err(Error::SnapshotExpired { oldest: range.end });
        }
        let found = versions.snapshots.iter().rev().find(|(committed, ..)| *committed <= timestamp);
        let expired = Error::SnapshotExpired { oldest: versions.snapshots[0].0 };
        found.map(|(_, catalog, _)| Arc::clone(catalog)).ok_or(expired)
    }

    /// Publishes a durable state, and before it the states of the distributed transactions that precede it in the log.
    pub fn publish(&self, catalog: &Arc<Catalog>) {
        let mut versions = self.versions.lock();
        if versions.newest().1.sequence >= catalog.sequence {
            return;
        }
        while let Some(next) = versions.logged.front().filter(|next| next.catalog.sequence <= catalog.sequence) {
            let (transaction, timestamp, state) = (next.transaction, next.timestamp, Arc::clone(&next.catalog));
            versions.logged.pop_front();
            versions.pending.remove(&transaction);
            versions.push(timestamp, state, self.clock.elapsed());
        }
        let (last, newest) = (versions.newest().0, &versions.newest().1);
        if newest.sequence < catalog.sequence {
            let earliest = versions.pending.values().map(|pending| pending.earliest).min().unwrap_or(u64::MAX);
            // DDL replaces the previous snapshot: a query is planned on the newest definitions and may read at a timestamp that is
            // slightly older.
            let is_ddl = newest.definitions != catalog.definitions;
            let timestamp = if is_ddl { last } else { self.clock.tick().min(earliest) };
            versions.push(timestamp, Arc::clone(catalog), self.clock.elapsed());
        }
        self.prune_versions(&mut versions);
        self.changed.notify_all();
    }

    /// Drops expired snapshots.
    pub fn prune(&self) {
        self.prune_versions(&mut self.versions.lock());
    }

    fn prune_versions(&self, versions: &mut Versions) {
        let retention = self.retention.as_micros() as u64;
        let before = if self.retention.is_zero() { u64::MAX } else { self.clock.elapsed().saturating_sub(retention) };
        versions.prune(before);
    }

    /// Registers a transaction that is about to be prepared. Returns the lower bound of its commit timestamp.
    pub fn prepare(&self, transaction: u64, tables: BTreeSet<u64>) -> u64 {
        let mut versions = self.versions.lock();
        let earliest = self.clock.tick();
        versions
            .pending
            .insert(transaction, PendingTransaction { earliest, logged: false, overdue: self.clock.elapsed() + OVERDUE, tables });
        earliest
    }

    /// Chooses the commit timestamp of a transaction that this directory decides. `prepared` is the largest lower bound of the other
    /// participants. Waits up to `timeout` for the transactions that may commit before it.
    pub fn decide(&self, transaction: u64, tables: BTreeSet<u64>, prepared: u64, timeout: Duration) -> Result<u64> {
        let mut versions = self.versions.lock();
        self.clock.observe(prepared);
        let timestamp = self.clock.tick().next_multiple_of(2);
        self.clock.observe(timestamp);
        // Registered first: from here on reads wait for it, and later prepares get later bounds.
        versions.pending.insert(transaction, PendingTransaction::deciding(timestamp, tables));
        let turn = self.wait_for_earlier(&mut versions, transaction, timestamp, timeout);
        if turn.is_ok() {
            versions.decided.insert(transaction, timestamp);
        } else {
            versions.pending.remove(&transaction);
            self.changed.notify_all();
        }
        turn.map(|()| timestamp)
    }

    /// Waits up to `timeout` until the commit of a transaction that is prepared here may enter the log: no other one can get an earlier
    /// timestamp.
    pub fn wait_to_log(&self, transaction: u64, timestamp: u64, timeout: Duration) -> Result<()> {
        let mut versions = self.versions.lock();
        self.clock.observe(timestamp);
        if let Some(pending) = versions.pending.get_mut(&transaction).filter(|pending| !pending.logged) {
            // The exact timestamp replaces the lower bound, which releases reads below it.
            let earliest = pending.earliest;
            pending.earliest = earliest.max(timestamp);
            // Older releases decide at odd timestamps too, but sooner than a failover takes.
            let margin = if self.clock.has_legacy_peers() { OVERDUE } else { 0 };
            if !timestamp.is_multiple_of(2) && timestamp > earliest.saturating_add(margin) {
                versions.uncertain.push(earliest..timestamp);
            }
            self.changed.notify_all();
        }
        self.wait_for_earlier(&mut versions, transaction, timestamp, timeout)
    }

    /// Waits for the other transactions that may commit before a timestamp. This cannot deadlock: a decision waits only for transactions
    /// that are prepared there, which partitions with lower ordinals decide.
    fn wait_for_earlier(
        &self,
        versions: &mut MutexGuard<'_, Versions>,
        own: u64,
        timestamp: u64,
        timeout: Duration,
    ) -> Result<()> {
        let deadline = Instant::now() + timeout;
        let before = |(transaction, pending): (&u64, &PendingTransaction)| {
            let is_earlier = *transaction != own && !pending.logged && pending.earliest < timestamp;
            is_earlier.then_some(*transaction)
        };
        while let Some(other) = versions.pending.iter().find_map(before) {
            let timed_out = self.changed.wait_until(versions, deadline).timed_out();
            if timed_out && versions.pending.iter().any(|pending| before(pending).is_some()) {
                return Err(Error::InDoubt(format!("transaction {other}, which precedes {own}, is not resolved yet")));
            }
        }
        Ok(())
    }

    /// Notes that the commit of a distributed transaction is in the log, with the state after it.
    pub fn log_commit(&self, transaction: u64, timestamp: u64, catalog: &Arc<Catalog>) {
        let mut versions = self.versions.lock();
        let new = || PendingTransaction::deciding(timestamp, catalog.tables.values().map(|table| table.id).collect());
        versions.pending.entry(transaction).or_insert_with(new).logged = true;
        versions.logged.push_back(LoggedCommit { transaction, timestamp, catalog: Arc::clone(catalog) });
        self.changed.notify_all();
    }

    /// A transaction aborts.
    pub fn abort(&self, transaction: u64) {
        let mut versions = self.versions.lock();
        versions.pending.remove(&transaction);
        versions.decided.remove(&transaction);
        versions.logged.retain(|logged| logged.transaction != transaction);
        self.changed.notify_all();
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

    /// The log was truncated after an LSN: later commits are pending again.
    pub fn truncate(&self, lsn: u64) {
        let mut versions = self.versions.lock();
        while versions.logged.back().is_some_and(|last| last.catalog.sequence > lsn) {
            let lost = versions.logged.pop_back().map(|last| last.transaction);
            if let Some(pending) = lost.and_then(|transaction| versions.pending.get_mut(&transaction)) {
                pending.logged = false;
            }
        }
        self.changed.notify_all();
    }

    /// Starts a new history: the newest state and all prepared transactions get the current time.
    pub fn reset(&self) {
        let mut versions = self.versions.lock();
        let now = self.clock.tick() | 1;
        self.clock.observe(now);
        let newest = Arc::clone(&versions.newest().1);
        let pending = newest.prepared.iter().map(|(transaction, prepared)| {
            let tables = prepared.changes.iter().filter_map(Change::modified_table).collect();
            (*transaction, PendingTransaction { earliest: now, logged: false, overdue: 0, tables })
        });
        versions.pending = pending.collect();
        versions.logged.clear();
        versions.decided.clear();
        versions.start = now;
        versions.snapshots = VecDeque::from([(now, newest, self.clock.elapsed())]);
        self.changed.notify_all();
    }
}
