//! Participants in the databases that a transaction only reads.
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

impl Participants {
    /// The same transaction in another database.
    pub(super) fn in_database(&self, database: &Arc<Database>, time: Arc<ReadTime>) -> Participants {
        Participants {
            database: database.clone(),
            pool: self.pool.clone(),
            clock: self.clock.clone(),
            session: self.session.clone(),
            snapshot: Mutex::new(Snapshot::Pinned(time)),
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

    /// A transaction that began without a database belongs to the first one that it writes to. `None` is the current one.
    pub(super) fn adopt_database(&mut self, name: Option<&str>) -> Result<()> {
        let has_reads = || self.reads.as_ref().is_some_and(|reads| !reads.lock().is_empty());
        if self.participants.database.exists() || !self.readers.is_empty() || has_reads() {
            return Ok(());
        }
        let own = &mut self.participants;
        own.database = name.map_or_else(|| Ok(self.home.clone()), |name| self.shared.admin.resolve(name))?;
        own.standby.take();
        if *own.keeps_snapshot.get_mut() {
            own.keep_snapshot(&self.shared.transactions.standbys)?;
        }
        Ok(())
    }

    /// The participants that run a query.
    pub(super) fn participants_for(&self, query: &Query) -> &Participants {
        let is_local = || query.scans().iter().all(|scan| scan.name().database.is_none_or(|name| name == self.home.sql_name));
        self.readers.get(&self.home.sql_name).filter(|_| is_local()).unwrap_or(&self.participants)
    }
}
