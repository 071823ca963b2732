//! The snapshot of a transaction.
//!
//! A transaction reaches its leaves one by one and cannot change its timestamp, so it pins one first ([`ReadTime`]). An autocommit
//! statement that reads at most one leaf saves that round trip: each leaf uses its latest state. If the statement then reads a second leaf, it
//! is retried with a pinned timestamp. Under READ COMMITTED each statement has a snapshot of its own, and uses the same shortcut.
//! With `innodb_snapshot_isolation = OFF` writes do so too, and queries go back to one pinned timestamp, the *read view*.
//!
//! The leaves hold a pinned snapshot without being participants ([`crate::cluster::open_snapshots`]).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_catalog::FeatureLevel;
use stoa_columnstore::TableDef;
use stoa_columnstore::internal::carries_over;
use stoa_rpc::internal::ReadPoint;
use stoa_rpc::leaf::Freshness;
use stoa_rpc::{Cause, Failure, FailureKind, Result};

use super::participants::{Purpose, on_each};
use super::{ClusterTransaction, Participants};
use crate::cluster::Database;
use crate::cluster::lost_leaves::lost_leaves;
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
}

impl ClusterTransaction {
    /// Adopts the newest table definitions that carry over. The leaves do the same when they receive them.
    pub(super) fn follow_catalog(&mut self) {
        let (version, own) = (self.shared.admin.catalog().version, &mut self.participants);
        if own.level < FeatureLevel::V2 || std::mem::replace(&mut self.followed.0, version) == version {
            return;
        }
        let newest = self.shared.admin.database(&own.database.name).ok();
        let Some(newest) = newest.filter(|newest| !Arc::ptr_eq(&newest.tables, &own.database.tables)) else { return };
        let is_later =
            |(key, now): &(&String, &Arc<TableDef>)| own.database.tables.get(*key).is_some_and(|seen| carries_over(now, seen));
        let later = Vec::from_iter(newest.tables.iter().filter(is_later).map(|(key, now)| (key.clone(), now.clone())));
        if later.is_empty() {
            return;
        }
        Arc::make_mut(&mut Arc::make_mut(&mut own.database).tables).extend(later);
        if own.is_on(&self.home.name) {
            self.home = own.database.clone();
        }
        self.followed.1 = true;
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
        self.latest = Default::default();
        self.epoch += 1;
        *self.snapshot.get_mut() = snapshot;
    }

    /// As [`stoa_engine::Transaction::rewind`]. A transaction that only reads makes no call for it.
    pub(super) fn rewind(&mut self) -> Result<()> {
        match &mut self.read_view {
            None => self.read_view = Some(ReadView { time: self.pin()?, is_active: true }),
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
    pub(super) fn begin_restartable(&self) {
        let may_restart = self.is_refreshed && self.locks_writes && !self.session.pin_next.load(Ordering::Relaxed);
        let mut snapshot = self.snapshot.lock();
        if may_restart && matches!(*snapshot, Snapshot::Unused) {
            *snapshot = Snapshot::Latest(None);
        }
    }

    /// Takes a snapshot for later statements too. Fails while a master is unreachable, because only the first statement can be retried.
    pub(super) fn keep_snapshot(&self, standbys: &Standbys) -> Result<()> {
        let (time, masters) = (self.pin()?, Vec::from_iter(self.database.serving()));
        self.keeps_snapshot.store(true, Ordering::Relaxed);
        if !time.is_held() {
            return self.run(&on_each(masters.into_iter().cloned(), &[]), Purpose::Statement).map(drop);
        }
        masters.iter().try_for_each(|address| time.freshness(address).map(drop))?;
        let standby = self
            .standby
            .get_or_init(|| standbys.register(self.database.clone(), self.number, time.clone(), self.has_direct_calls()));
        if self.locks_writes {
            standby.note_write();
        }
        time.exclude_later_commits(&self.clock, &self.pool)
    }

    pub(super) fn reads_latest(&self) -> bool {
        matches!(*self.snapshot.lock(), Snapshot::Latest(_))
    }

    /// The current snapshot and the read view on a leaf. `has_refused`: it cannot tell its latest state.
    pub(super) fn read_points(&self, address: &str, has_refused: bool) -> Result<(ReadPoint, Option<ReadPoint>)> {
        // A leaf that is no master serves only REFERENCE tables, whose commits the clocks of the masters have passed.
        let pinned = |time: &ReadTime| match time.point(address)? {
            point if self.database.masters.iter().flatten().any(|master| master == address) => Ok(point),
            point => Ok(ReadPoint { freshness: Freshness::Pinned, ..point }),
        };
        let [optimistic, instead] = &self.latest;
        let current = match self.reads_latest() {
            // All refusals arrive after the statement began, so one reading of the clocks serves them all.
            true if has_refused => pinned(instead.get_or_init(|| self.read_clocks())),
            true => optimistic.get_or_init(|| ReadTime::optimistic(&self.clock, 1)).point(address),
            false => pinned(&*self.pin()?),
        };
        Ok((current?, self.read_view.as_ref().map(|view| pinned(&view.time)).transpose()?))
    }

    /// Asks the masters of all databases, any of which a later statement may read.
    fn read_clocks(&self) -> ReadTime {
        let (catalog, serving) = (self.admin.catalog(), self.database.serving());
        let masters =
            || catalog.databases.values().flat_map(|database| &database.partitions).filter_map(|part| part.copies.master);
        let is_master =
            |address: &String| masters().any(|id| catalog.leaves.get(&id).is_some_and(|leaf| leaf.address == *address));
        let others =
            self.database.leaves.iter().filter(|leaf| serving.is_empty() || (!serving.contains(leaf) && is_master(leaf)));
        let mut lost = lost_leaves(&self.admin);
        lost.retain(|leaf, _| serving.contains(leaf) || self.database.leaves.contains(leaf));
        let leaves = others.chain(serving.iter().copied()).filter(|leaf| !lost.contains_key(*leaf));
        let time = match &self.holds {
            Some(holds) => ReadTime::held(&self.clock, &self.pool, leaves, holds.begin(&self.clock)),
            None => ReadTime::pinned(&self.clock, &self.pool, leaves),
        };
        time.with_failures(lost)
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
