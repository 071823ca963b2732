//! The database that a transaction writes to, and participants in those that it only reads.
//!
//! A transaction begins in the current database. Its first write or row lock moves it to the database of that table, with its snapshot.
//!
//! Dump tools take their snapshot before USE. The leaves hold it for all databases, but only an open leaf transaction keeps it through
//! a split or a master move. A transaction that retains its snapshot therefore opens one in each database that it uses.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use stoa_engine::Result;
use stoa_plan::Query;

use super::snapshot::Snapshot;
use super::{ClusterTransaction, Participants};
use crate::cluster::Database;
use crate::cluster::read_time::ReadTime;
use crate::cluster::standby::Standbys;

impl Participants {
    /// The same transaction in another database.
    pub(super) fn in_database(&self, database: &Arc<Database>, time: Arc<ReadTime>) -> Participants {
        self.with_snapshot(database, Snapshot::Pinned(time))
    }

    /// The participants that replace these for writes to another database.
    fn successor(&mut self, database: &Arc<Database>, standbys: &Standbys) -> Result<Participants> {
        let is_unused = matches!(self.snapshot.get_mut(), Snapshot::Unused);
        let mut next = self.with_snapshot(database, if is_unused { Snapshot::Unused } else { Snapshot::Pinned(self.pin()?) });
        (*next.keeps_snapshot.get_mut(), next.records_reads) = (false, self.records_reads);
        if *self.keeps_snapshot.get_mut() {
            next.keep_snapshot(standbys)?;
        }
        next.read_view = self.read_view.take();
        Ok(next)
    }

    fn with_snapshot(&self, database: &Arc<Database>, snapshot: Snapshot) -> Participants {
        Participants {
            database: database.clone(),
            pool: self.pool.clone(),
            clock: self.clock.clone(),
            session: self.session.clone(),
            snapshot: Mutex::new(snapshot),
            latest: Default::default(),
            admin: self.admin.clone(),
            open: Mutex::default(),
            holds: self.holds.clone(),
            keeps_snapshot: true.into(),
            standby: OnceLock::new(),
            conflict: Mutex::default(),
            broken: OnceLock::new(),
            read_view: None,
            records_reads: false,
            ..*self
        }
    }
}

impl ClusterTransaction {
    /// Extends a retained snapshot to the current database.
    pub(super) fn retain_current_database(&mut self) -> Result<()> {
        if let Some(reader) = self.readers.get(&self.home.sql_name) {
            self.home = reader.database.clone();
        } else if *self.retains_snapshot.get_mut() && self.reads.is_none() && !self.participants.is_on(&self.home.name) {
            let reader = self.participants.in_database(&self.home, self.participants.pin()?);
            // Otherwise only the queries that need a missing partition fail.
            if reader.begin_everywhere().is_ok() {
                self.readers.insert(self.home.sql_name.clone(), reader);
            }
        }
        Ok(())
    }

    /// Reads are cheapest in the database of the participants, so these follow USE while they have no state.
    pub(super) fn follow_current_database(&mut self) {
        let own = &mut self.participants;
        let has_reads = self.reads.as_ref().is_some_and(|reads| reads.lock().contains_key(&own.database.name));
        if !self.has_selected_database && own.open.get_mut().is_empty() && !*own.keeps_snapshot.get_mut() && !has_reads {
            own.database = self.home.clone();
        }
    }

    /// Moves to the database of the first write or row lock. `None` is the current one.
    pub(super) fn select_database(&mut self, name: Option<&str>) -> Result<()> {
        if self.has_selected_database || !self.touched.is_empty() {
            return Ok(());
        }
        let name = name.filter(|name| *name != self.home.sql_name);
        if name.map_or_else(|| !self.participants.is_on(&self.home.name), |name| name != self.database().sql_name) {
            self.usable()?;
            let database = name.map_or_else(|| Ok(self.home.clone()), |name| self.shared.admin.resolve(name))?;
            let next = match self.readers.remove(&database.sql_name) {
                Some(reader) => reader,
                None => self.participants.successor(&database, &self.shared.transactions.standbys)?,
            };
            let previous = std::mem::replace(&mut self.participants, next);
            self.keep_for_reading(previous);
            self.followed.0 = 0;
            self.follow_catalog();
        }
        self.has_selected_database = true;
        Ok(())
    }

    /// Keeps the participants of earlier queries if they hold a snapshot or have reads to validate.
    fn keep_for_reading(&mut self, mut previous: Participants) {
        if let Some(reads) = &mut self.reads {
            if let Some(set) = reads.get_mut().get_mut(&previous.database.name) {
                set.leave_to(previous);
            }
        } else if *previous.keeps_snapshot.get_mut() && previous.database.exists() {
            self.readers.insert(previous.database.sql_name.clone(), previous);
        }
    }

    /// The participants that run a query.
    pub(super) fn participants_for(&self, query: &Query) -> &Participants {
        let is_local = || query.scans().iter().all(|scan| scan.name().database.is_none_or(|name| name == self.home.sql_name));
        self.readers.get(&self.home.sql_name).filter(|_| is_local()).unwrap_or(&self.participants)
    }
}
