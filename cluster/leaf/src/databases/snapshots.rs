//! Snapshots across the partitions of a leaf.

use std::time::{Duration, Instant};

use stoa_columnstore::Database;
use stoa_rpc::Result;
use stoa_rpc::leaf::{Freshness, REFERENCE};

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
    /// The timestamp at which to read some partitions and the REFERENCE tables.
    pub(crate) fn read_timestamp(
        &self,
        database: &str,
        ordinals: &[u32],
        tables: &[String],
        freshness: Freshness,
        timestamp: u64,
    ) -> Result<u64> {
        self.clock.admit(freshness, timestamp, |through| {
            let parts = self.databases.parts(database)?;
            let later = |newest: u64, ordinal: &u32| {
                let copy =
                    parts.get(database, *ordinal).map_err(|failure| self.databases.explain(database, *ordinal, failure))?;
                Ok(newest.max(copy.settled_timestamp(tables, through, CATCH_UP)?))
            };
            ordinals.iter().try_fold(parts.reference.settled_timestamp(tables, through, CATCH_UP)?, later)
        })
    }
}
