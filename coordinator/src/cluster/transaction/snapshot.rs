//! The snapshot of a transaction.
//!
//! A transaction reaches its leaves one by one and cannot change its timestamp, so it pins one first ([`ReadTime`]). An autocommit
//! statement that reads at most one leaf saves that round trip: each leaf uses its latest state. If the statement then reads a second leaf, it
//! is retried with a pinned timestamp. Under READ COMMITTED each statement has a snapshot of its own, and writes use the same shortcut.
//! With `innodb_snapshot_isolation = OFF` writes do so too, and queries go back to one pinned timestamp, the *read view*.
//!
//! The leaves hold a pinned snapshot without being participants ([`crate::cluster::open_snapshots`]).

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use stoa_rpc::leaf::{Freshness, LeafTransaction, LockRequest};
use stoa_rpc::{Cause, Failure, FailureKind, Result};

use super::{ClusterTransaction, Participants};
use crate::cluster::Database;
use crate::cluster::fragments::{at, in_parallel};
use crate::cluster::read_time::ReadTime;
use crate::cluster::standby::Standbys;

pub(super) enum Snapshot {
    /// Will be pinned on first use.
    Unused,
    /// Each leaf uses its latest state. Holds the leaf that was read, if any.
    Latest(Option<String>),
    Pinned(Arc<ReadTime>),
}

pub(super) struct ReadView {
    pub time: Arc<ReadTime>,
    /// It is the current snapshot.
    pub is_active: bool,
    /// The open leaves that keep it.
    kept_by: Mutex<BTreeSet<String>>,
}

impl ClusterTransaction {
    /// Begins or undoes a statement on the leaves that have its snapshot. The others begin it when they catch up.
    pub(super) fn on_current_leaves(&mut self, call: impl Fn(&dyn LeafTransaction) -> Result<()> + Sync) {
        let own = &self.participants;
        if let Err(failure) = in_parallel(&own.current(), |address| call(&*own.leaf(address)?).map_err(|e| at(address, e))) {
            self.broken.get_or_insert(failure);
        }
    }

    /// Discards the snapshot and adopts the newest table definitions. Once it has reached a leaf, a transaction keeps its masters.
    pub(super) fn refresh_snapshot(&mut self) -> stoa_engine::Result<()> {
        let own = &mut self.participants;
        let newest = self.shared.admin.refreshed(&own.database)?;
        if own.open.get_mut().is_empty() {
            own.database = newest;
        } else if !Arc::ptr_eq(&newest.tables, &own.database.tables) {
            own.database = Arc::new(Database { tables: newest.tables.clone(), ..Database::clone(&own.database) });
        }
        self.home = if own.is_on(&self.home.name) { own.database.clone() } else { self.shared.admin.refreshed(&self.home)? };
        *own.keeps_snapshot.get_mut() = false;
        own.standby.take();
        self.readers.clear();
        *self.retains_snapshot.get_mut() = false;
        own.replace_snapshot(Snapshot::Unused);
        own.is_refreshed = true;
        if let Some(view) = &mut own.read_view {
            view.is_active = false;
        }
        if let Some(reads) = &mut self.reads {
            reads.get_mut().retain(|database, _| own.is_on(database));
        }
        Ok(())
    }
}

impl Participants {
    fn replace_snapshot(&mut self, snapshot: Snapshot) {
        self.instead_of_latest.take();
        self.outdated = self.open.get_mut().keys().map(|address| (address.clone(), OnceLock::new())).collect();
        *self.snapshot.get_mut() = snapshot;
    }

    /// As [`stoa_engine::Transaction::rewind`]. A transaction that only reads makes no call for it.
    pub(super) fn rewind(&mut self) -> Result<()> {
        match &mut self.read_view {
            None => self.read_view = Some(ReadView { time: self.pin()?, is_active: true, kept_by: Mutex::default() }),
            Some(view) if view.is_active => {}
            Some(view) => {
                view.is_active = true;
                let time = view.time.clone();
                self.replace_snapshot(Snapshot::Pinned(time));
            }
        }
        Ok(())
    }

    /// Begins a statement that is restarted if it needs a pinned timestamp.
    pub(super) fn begin_restartable(&mut self) {
        let may_restart = self.is_refreshed && self.locks_writes && !self.session.pin_next.load(Ordering::Relaxed);
        if may_restart && matches!(self.snapshot.get_mut(), Snapshot::Unused) {
            *self.snapshot.get_mut() = Snapshot::Latest(None);
        }
    }

    /// Takes a snapshot for later statements too. Fails while a master is unreachable, because only the first statement can be retried.
    pub(super) fn keep_snapshot(&self, standbys: &Standbys) -> Result<()> {
        let (time, masters) = (self.pin()?, Vec::from_iter(self.database.serving()));
        self.keeps_snapshot.store(true, Ordering::Relaxed);
        if !time.is_held() {
            return in_parallel(&masters, |address| self.leaf(address)).map(drop);
        }
        masters.iter().try_for_each(|address| time.freshness(address).map(drop))?;
        let standby = self.standby.get_or_init(|| standbys.register(self.database.clone(), self.number, time.clone()));
        if self.locks_writes {
            standby.note_write();
        }
        time.exclude_later_commits(&self.clock, &self.pool)
    }

    /// Moves an open leaf to the current snapshot.
    pub(super) fn catch_up(&self, address: &str, leaf: &dyn LeafTransaction) -> Result<()> {
        let refresh = || self.move_to_snapshot(address, leaf);
        self.outdated.get(address).map_or(Ok(()), |once| once.get_or_init(refresh).clone())
    }

    /// A leaf learns of the read view before it moves past it.
    pub(super) fn move_to_snapshot(&self, address: &str, leaf: &dyn LeafTransaction) -> Result<()> {
        if let Some(view) = &self.read_view {
            let is_open = self.open.lock().contains_key(address);
            if view.is_active || !is_open || !view.kept_by.lock().contains(address) {
                self.at_time(address, &view.time, |timestamp, freshness| {
                    leaf.rewind(timestamp, freshness).map_err(|e| at(address, e))
                })?;
                view.kept_by.lock().insert(address.to_owned());
            }
            if view.is_active {
                return Ok(());
            }
        }
        let request = |timestamp, freshness| leaf.lock(LockRequest::Refresh { timestamp, freshness }).map_err(|e| at(address, e));
        self.at_snapshot(address, request).map(drop)
    }

    /// The leaves that have the current snapshot, in a fixed order.
    pub(super) fn current(&self) -> Vec<String> {
        let is_current = |address: &&String| self.outdated.get(*address).is_none_or(|once| once.get().is_some());
        self.open.lock().keys().filter(is_current).cloned().collect()
    }

    /// Calls `begin` with the timestamp for a leaf. A leaf with a commit in doubt cannot tell its latest state, and gets a pinned one.
    pub(super) fn at_snapshot<T>(&self, address: &str, begin: impl Fn(u64, Freshness) -> Result<T>) -> Result<T> {
        let begin_at = |time: &ReadTime| self.at_time(address, time, &begin);
        if !matches!(*self.snapshot.lock(), Snapshot::Latest(_)) {
            return begin_at(&*self.pin()?);
        }
        match begin_at(&ReadTime::optimistic(&self.clock, 1)) {
            Err(refusal) if refusal.oldest() > 0 => {
                // All refusals arrive after the statement began, so one reading of the clocks serves them all.
                begin_at(self.instead_of_latest.get_or_init(|| self.read_clocks()))
            }
            begun => begun,
        }
    }

    pub(super) fn at_time<T>(&self, address: &str, time: &ReadTime, begin: impl Fn(u64, Freshness) -> Result<T>) -> Result<T> {
        begin(time.timestamp, time.freshness(address)?).inspect_err(|e| self.clock.observe(e.oldest()))
    }

    fn read_clocks(&self) -> ReadTime {
        let leaves = self.database.leaves.iter().chain(self.database.serving());
        match &self.holds {
            Some(holds) => ReadTime::held(&self.clock, &self.pool, leaves, holds.begin(&self.clock)),
            None => ReadTime::pinned(&self.clock, &self.pool, leaves),
        }
    }

    /// Must precede every read of these leaves.
    pub fn will_read<'a>(&self, leaves: impl IntoIterator<Item = &'a String>) -> Result<()> {
        if let Snapshot::Latest(read) = &mut *self.snapshot.lock() {
            let mut all: BTreeSet<String> = leaves.into_iter().cloned().chain(read.clone()).collect();
            if all.len() <= 1 {
                *read = all.pop_first();
                return Ok(());
            }
        }
        self.pin().map(drop)
    }

    /// The timestamp for all leaves, including those of other databases.
    pub fn pin(&self) -> Result<Arc<ReadTime>> {
        let mut snapshot = self.snapshot.lock();
        match &*snapshot {
            Snapshot::Pinned(time) => Ok(time.clone()),
            Snapshot::Latest(read) if read.is_some() || !self.current().is_empty() => {
                self.session.pin_next.store(true, Ordering::Relaxed);
                let cause = if self.is_refreshed { Cause::RowChanged } else { Cause::Other };
                Err(Failure::new(FailureKind::Conflict, "the statement needs a snapshot of several leaves: try again")
                    .because(cause))
            }
            _ => {
                let time = Arc::new(self.read_clocks());
                *snapshot = Snapshot::Pinned(time.clone());
                Ok(time)
            }
        }
    }
}
