//! The tables at one timestamp: a published state, and the commits that follow it in the log but may precede the timestamp.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::redefinitions::Redefinitions;
use crate::catalog::Catalog;
use crate::table::Table;
use crate::{Error, Result};

/// A commit whose timestamp, or a lower bound of it, is chosen before it is published.
pub(super) struct TimedCommit {
    /// The number of a prepared transaction.
    pub transaction: Option<u64>,
    /// The IDs of the tables that it changes; `None`: all.
    tables: Option<BTreeSet<u64>>,
    progress: Mutex<Progress>,
    changed: Condvar,
}

#[derive(Default)]
struct Progress {
    /// A lower bound until the commit is logged. `u64::MAX` after an abort.
    timestamp: u64,
    /// The state after its log record.
    published: Option<Arc<Catalog>>,
    /// Unreadable timestamps: another master may have shown the commit at them.
    uncertain: Vec<Range<u64>>,
}

impl TimedCommit {
    pub fn new(transaction: Option<u64>, tables: Option<BTreeSet<u64>>, timestamp: u64) -> Arc<TimedCommit> {
        let progress = Mutex::new(Progress { timestamp, ..Progress::default() });
        Arc::new(TimedCommit { transaction, tables, progress, changed: Condvar::new() })
    }

    pub fn timestamp(&self) -> u64 {
        self.progress.lock().timestamp
    }

    /// Whether it changes a table; `None`: one that does not exist yet.
    pub fn changes(&self, table: Option<u64>) -> bool {
        self.tables.as_ref().is_none_or(|tables| table.is_some_and(|id| tables.contains(&id)))
    }

    /// Whether it changes one of these tables of a state; empty: any table.
    pub fn changes_any(&self, state: &Catalog, names: &[impl AsRef<str>]) -> bool {
        names.is_empty() || names.iter().any(|name| self.changes(state.table(name.as_ref()).map(|table| table.id)))
    }

    pub fn overlaps(&self, other: &TimedCommit) -> bool {
        self.tables.as_ref().zip(other.tables.as_ref()).is_none_or(|(own, others)| !own.is_disjoint(others))
    }

    /// Raises the lower bound, which releases the reads below it.
    pub fn raise(&self, timestamp: u64) {
        self.update(|progress| progress.timestamp = progress.timestamp.max(timestamp));
    }

    /// Fails the reads from the lower bound up to a timestamp.
    pub fn mark_uncertain(&self, until: u64) {
        self.update(|progress| progress.uncertain.push(progress.timestamp..until));
    }

    pub fn publish(&self, state: Arc<Catalog>) {
        self.update(|progress| progress.published = Some(state));
    }

    pub fn abort(&self) {
        self.raise(u64::MAX);
    }

    fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.progress.lock());
        self.changed.notify_all();
    }

    /// The error after a wait for it.
    pub fn in_doubt(&self) -> Error {
        let what = self.transaction.map_or_else(|| "an earlier commit".to_owned(), |number| format!("transaction {number}"));
        Error::InDoubt(format!("the outcome of {what} is not known yet"))
    }

    /// Waits until it is known whether a read at a timestamp includes it.
    fn settle(&self, timestamp: u64, deadline: Instant) -> Result<()> {
        let is_open = |progress: &mut Progress| progress.published.is_none() && progress.timestamp <= timestamp;
        let mut progress = self.progress.lock();
        self.changed.wait_while_until(&mut progress, is_open, deadline);
        if let Some(range) = progress.uncertain.iter().find(|range| range.contains(&timestamp)) {
            return Err(Error::SnapshotExpired { oldest: range.end });
        }
        if is_open(&mut progress) { Err(self.in_doubt()) } else { Ok(()) }
    }

    fn visible_at(&self, timestamp: u64) -> Option<Arc<Catalog>> {
        let progress = self.progress.lock();
        progress.published.clone().filter(|_| progress.timestamp <= timestamp)
    }
}

/// The tables at a timestamp. The rows of a table may be read only after [`View::settle`].
#[derive(Clone)]
pub(in crate::database) struct View {
    /// The newest state whose commits are all visible.
    pub base: Arc<Catalog>,
    pub(super) timestamp: u64,
    pub(super) later: Vec<Arc<TimedCommit>>,
    /// The [`Catalog::definitions`] that it has followed.
    followed: u64,
    /// They are applied to `base`, but not to the states of `later`.
    redefinitions: Option<Arc<Redefinitions>>,
}

impl View {
    /// Exactly this state.
    pub fn of(base: Arc<Catalog>) -> View {
        View::at(base, 0, Vec::new())
    }

    pub(super) fn at(base: Arc<Catalog>, timestamp: u64, later: Vec<Arc<TimedCommit>>) -> View {
        View { followed: base.definitions, base, timestamp, later, redefinitions: None }
    }

    /// Shows its rows through the definitions of a later state, where they carry over. Returns whether any has changed.
    pub fn follow(&mut self, newest: &Catalog) -> bool {
        if std::mem::replace(&mut self.followed, newest.definitions) == newest.definitions {
            return false;
        }
        let Some(all) = Redefinitions::extended(self.redefinitions.as_deref(), &self.base, newest) else { return false };
        self.base = all.apply(&self.base);
        self.redefinitions = Some(Arc::new(all));
        true
    }

    pub fn is_newer_than(&self, other: &View) -> bool {
        (self.base.sequence, self.timestamp) > (other.base.sequence, other.timestamp)
    }

    /// Waits up to `timeout` for the commits to `tables` that may be visible; empty: to any table.
    pub fn settle(&self, tables: &[impl AsRef<str>], timeout: Duration) -> Result<()> {
        let mut deadline = None;
        let mut commits = self.later.iter().filter(|commit| commit.changes_any(&self.base, tables));
        commits.try_for_each(|commit| commit.settle(self.timestamp, *deadline.get_or_insert_with(|| Instant::now() + timeout)))
    }

    /// The state that has the visible version of a table.
    pub fn state_of(&self, table: u64) -> Arc<Catalog> {
        self.later_state(Some(table)).unwrap_or_else(|| Arc::clone(&self.base))
    }

    fn later_state(&self, table: Option<u64>) -> Option<Arc<Catalog>> {
        let commits = self.later.iter().filter(|commit| commit.changes(table));
        let state = commits.filter_map(|commit| commit.visible_at(self.timestamp)).max_by_key(|state| state.sequence)?;
        Some(if let Some(all) = &self.redefinitions { all.apply(&state) } else { state })
    }

    /// A table, by its name without regard to case.
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        let table = self.base.table(name);
        self.later_state(table.map(|table| table.id)).map_or_else(|| table.cloned(), |state| state.table(name).cloned())
    }

    pub fn table_of(&self, id: u64) -> Option<Arc<Table>> {
        self.state_of(id).table_of(id).cloned()
    }

    /// Every table, by name.
    pub fn tables(&self) -> Vec<Arc<Table>> {
        let listed = self.later_state(None).unwrap_or_else(|| Arc::clone(&self.base));
        let visible = |table: &Arc<Table>| match self.later_state(Some(table.id)) {
            Some(state) => state.table_of(table.id).cloned(),
            None => Some(Arc::clone(table)),
        };
        listed.tables.values().filter_map(visible).collect()
    }
}
