//! The background build of index files, on masters and replicas alike.
//!
//! A pass makes the files match the definitions. One is requested when the directory is opened, when definitions or segments change, and when
//! a reader finds a damaged index.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Database;
use super::background::Background;
use crate::catalog::Catalog;
use crate::segment::Segment;
use crate::{Error, Result};

/// Limits the background builds of a process to one core and one segment's memory.
static BUILDING: Mutex<()> = Mutex::new(());

impl Database {
    /// Builds the missing index files of a table and removes those of dropped indexes. Readers and writers are not blocked.
    /// Once `is_cancelled`, the remaining segments are left to the background pass.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`]; [`Error::Io`] or [`Error::Corrupt`].
    pub fn update_indexes(&self, name: &str, is_cancelled: &dyn Fn() -> bool) -> Result<()> {
        let segments: Vec<Weak<Segment>> =
            self.catalog().named(name)?.segments().flat_map(Segment::parts).map(Arc::downgrade).collect();
        let alive = || segments.iter().filter_map(Weak::upgrade);
        alive().for_each(|segment| segment.index_files().remove_dropped());
        let workers = self.options.scheduler.workers();
        let lacking = alive().filter(|segment| segment.index_files().are_incomplete() && !segment.file().is_damaged());
        let built = lacking.take_while(|_| !is_cancelled()).try_for_each(|segment| workers.run(|| segment.index_files().build()));
        // The definition may have changed meanwhile.
        self.wake_indexer(&self.catalog(), 0);
        built
    }

    /// Requests a pass for a published state, if a table with segments has changed since `stamp`.
    pub(super) fn wake_indexer(&self, catalog: &Catalog, stamp: u64) {
        if let Some(wake) = self.files.indexer.as_ref().and_then(|wake| wake.get())
            && catalog
                .tables
                .changed_since(stamp)
                .flat_map(|table| table.segments())
                .any(|segment| segment.file().stores_indexes())
        {
            wake();
        }
    }

    pub(super) fn start_indexer(self: &Arc<Self>) {
        let Some(indexer) = &self.files.indexer else { return };
        let _ = indexer.set(Background { thread: "stoa-indexer", product: "an index", pass }.waker(self));
        if self.catalog().segment_parts().any(|segment| segment.index_files().are_incomplete()) {
            self.wake_indexer(&self.catalog(), 0);
        }
    }
}

/// Keeps neither the directory open nor merged segments on disk between two builds.
fn pass(database: &Weak<Database>) -> Result<()> {
    let Some(open) = database.upgrade() else { return Ok(()) };
    let catalog = open.catalog();
    catalog.segment_parts().for_each(|segment| segment.index_files().remove_dropped());
    let lacking: Vec<Weak<Segment>> =
        catalog.segment_parts().filter(|segment| segment.index_files().are_incomplete()).map(Arc::downgrade).collect();
    drop((catalog, open));
    let mut outcome = Ok(());
    for segment in lacking {
        let _building = BUILDING.lock();
        let (Some(open), Some(segment)) = (database.upgrade(), segment.upgrade()) else { continue };
        let _scope = open.options.scheduler.maintenance_task().enter();
        match open.options.scheduler.workers().run(|| segment.index_files().build()) {
            // The disk takes no files, so the other builds would be wasted too.
            Err(error @ Error::Io { .. }) if !segment.file().is_damaged() => return Err(error),
            built => outcome = outcome.and(built),
        }
    }
    outcome
}
