//! Queries over a part of a database: SET SKIP_OFFLINE_PARTITIONS.
//!
//! The statement fixes the partitions that the session reads. A partition that goes off line later is an error, as in every session, and so
//! is a change that needs one that is off line.

use std::collections::BTreeSet;
use std::sync::Arc;

use stoa_engine::{Error, Result};

use super::{Cluster, Database};

impl Cluster {
    /// Queries of this session leave out the partitions that are off line now, or none.
    pub(super) fn skip_offline(&self, offline: bool) -> Result<String> {
        let database = self.view()?;
        let (there, away): (Vec<_>, Vec<_>) = (0..database.masters.len()).partition(|at| database.masters[*at].is_some());
        let left_out = offline && !away.is_empty();
        if left_out && there.is_empty() {
            return Err(Error::retryable(format!("all partitions of database '{}' are offline", self.database)));
        }
        *self.there.lock() = left_out.then(|| database.masters.iter().map(Option::is_some).collect());
        if !left_out {
            return Ok(format!("queries read all partitions of database '{}'", self.database));
        }
        let away: Vec<String> = away.iter().map(usize::to_string).collect();
        let what = format!("partitions {} of database '{}' are off line", away.join(", "), self.database);
        Ok(format!("{what}: queries of this session leave out the rows in them"))
    }

    /// The database as queries outside of transactions read it.
    pub(super) fn readable(&self) -> Result<Arc<Database>> {
        let database = self.view()?;
        let read = self.there.lock().as_ref().map(|online| descendants(online, database.masters.len()));
        Ok(read.map_or_else(|| database.clone(), |read| Arc::new(database.only(&read))))
    }
}

/// The ordinals that have the rows of the `online` partitions, after splits into `partitions` of them.
fn descendants(online: &[bool], partitions: usize) -> BTreeSet<usize> {
    (0..partitions).filter(|ordinal| online[ordinal * online.len() / partitions]).collect()
}

impl Database {
    /// The database for a query that reads these partitions alone.
    pub(super) fn only(&self, read: &BTreeSet<usize>) -> Database {
        let both = match &self.read {
            None => read.clone(),
            // Any of them has no row of those that are asked for and left out.
            Some(there) if there.is_disjoint(read) => there.clone(),
            Some(there) => there & read,
        };
        Database { read: Some(both), ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_skips_the_same_rows_after_a_split() {
        let online = [true, false, true];
        assert_eq!(descendants(&online, 3), BTreeSet::from([0, 2]));
        assert_eq!(descendants(&online, 6), BTreeSet::from([0, 1, 4, 5]));
    }
}
