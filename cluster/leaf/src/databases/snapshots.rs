//! Snapshots across the partitions of a leaf.

use std::time::{Duration, Instant};

use stoa_columnstore::Database;
use stoa_rpc::leaf::{Freshness, QuerySetup, REFERENCE, TransactionSetup};
use stoa_rpc::{Failure, Result};

use super::{CATCH_UP, Databases};
use crate::Leaf;
use crate::tables::Tables;

/// How long an operation without a timestamp waits for resolutions. They take longer only after a failure.
const RESOLUTION_WAIT: Duration = Duration::from_secs(1);

impl Databases {
    /// The tables of a database over some of its partitions, in the snapshot of a timestamp; 0: in the newest. Only the tables in `read`
    /// may be read; empty: all.
    pub fn tables(&self, name: &str, ordinals: &[u32], read: &[String], timestamp: u64) -> Result<Tables> {
        let parts = self.parts(name)?;
        parts.tracker.wait_until_compared()?;
        if timestamp == 0 {
            self.await_commits(name, read);
        }
        let at = |database: &Database| Ok(database.snapshot_of(read, timestamp, CATCH_UP)?);
        let partition =
            |ordinal: &u32| at(&*parts.get(name, *ordinal).map_err(|failure| self.explain(name, *ordinal, failure))?);
        let partitions = ordinals.iter().map(partition).collect::<Result<_>>()?;
        Ok(Tables::committed(at(&parts.reference)?, partitions, ordinals, (name.to_owned(), self.whole.clone())))
    }

    /// Waits briefly until the newest state includes the acknowledged commits to `tables`; empty: to all.
    pub fn await_commits(&self, name: &str, tables: &[String]) {
        let (Ok(parts), Some(clock)) = (self.parts(name), &self.options.clock) else { return };
        let (now, deadline) = (clock.tick(), Instant::now() + RESOLUTION_WAIT);
        // Commits to REFERENCE tables are resolved before they are acknowledged.
        for (_, master) in parts.all().filter(|(ordinal, _)| *ordinal != REFERENCE) {
            let _ = master.settled_timestamp(tables, now, deadline.saturating_duration_since(Instant::now()));
        }
    }
}

impl Leaf {
    /// The tables that a query reads. Sets its timestamp to theirs.
    pub(crate) fn snapshot(&self, setup: &mut QuerySetup) -> Result<Tables> {
        let QuerySetup { database, ordinals, tables, freshness, timestamp, .. } = setup;
        *timestamp = self.clock.admit(*freshness, *timestamp, |through| {
            self.latest(database, ordinals, |copy| Ok(copy.settled_timestamp(tables, through, CATCH_UP)?))
        })?;
        self.databases.tables(database, ordinals, tables, *timestamp)
    }

    /// The timestamp at which a transaction begins.
    pub(crate) fn transaction_timestamp(&self, setup: &TransactionSetup) -> Result<u64> {
        if setup.blind {
            self.clock.exchange(setup.timestamp);
            return Ok(0);
        }
        self.clock.admit(setup.freshness, setup.timestamp, |through| {
            self.latest(&setup.database, &setup.ordinals, |copy| settled_for_transaction(copy, setup.freshness, through))
        })
    }

    /// The largest timestamp of some partitions and the REFERENCE tables.
    fn latest(&self, database: &str, ordinals: &[u32], timestamp: impl Fn(&Database) -> Result<u64>) -> Result<u64> {
        let parts = self.databases.parts(database)?;
        ordinals.iter().try_fold(timestamp(&parts.reference)?, |latest, ordinal| {
            let copy = parts.get(database, *ordinal).map_err(|failure| self.databases.explain(database, *ordinal, failure))?;
            Ok(latest.max(timestamp(&copy)?))
        })
    }
}

/// As [`Database::settled_timestamp`], for a transaction, whose tables are not known yet. Rather than wait for a commit that has long been
/// in doubt, it refuses [`Freshness::Latest`]. The coordinator then pins a timestamp, which is later than the decider's clock.
pub(crate) fn settled_for_transaction(copy: &Database, freshness: Freshness, through: u64) -> Result<u64> {
    let timeout = if freshness == Freshness::Latest { Duration::ZERO } else { CATCH_UP };
    copy.settled_timestamp(&[], through, timeout).map_err(|error| Failure::from(error).with_oldest(copy.timestamp()))
}
