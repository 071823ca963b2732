//! Detection of read errors in mapped files: whether the disk could read everything that a result was computed from
//! ([`crate::disk::mapped`]).

use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::mapped::failed;
use crate::{Result, Table};

/// The reads of a query, from its start. Clones share the tables.
#[derive(Clone)]
pub struct Reads {
    /// The number of failed pages at the start.
    since: u64,
    tables: Arc<Mutex<Vec<Arc<Table>>>>,
}

impl Default for Reads {
    /// Starts without tables.
    fn default() -> Reads {
        Reads { since: failed(), tables: Arc::default() }
    }
}

impl Reads {
    /// Starts with a table.
    #[must_use]
    pub fn of(table: &Arc<Table>) -> Reads {
        let reads = Reads::default();
        reads.add(table);
        reads
    }

    /// Adds a table that is read.
    pub fn add(&self, table: &Arc<Table>) {
        self.tables.lock().push(Arc::clone(table));
    }

    /// To be called after the tables were read and before results are returned. It is free while no disk fails.
    ///
    /// # Errors
    /// [`crate::Error::Io`] if the disk could not read part of them since the start: results may contain zeros in its place.
    pub fn check(&self) -> Result<()> {
        if failed() == self.since {
            return Ok(());
        }
        self.tables.lock().iter().try_for_each(|table| table.check_reads(self.since))
    }

    /// The result, or the read error if there is one.
    ///
    /// # Errors
    /// As [`Reads::check`], and the other one if there is no such.
    pub fn checked<T, E: From<crate::Error>>(&self, result: std::result::Result<T, E>) -> std::result::Result<T, E> {
        self.check()?;
        result
    }
}

impl Table {
    /// [`crate::Error::Io`] if the disk could not read part of a segment since that many pages had failed.
    pub(crate) fn check_reads(&self, since: u64) -> Result<()> {
        self.segments().try_for_each(|segment| segment.check_reads(since))
    }
}
