//! The background build of index files, on masters and replicas alike.
//!
//! A pass makes the files match the definitions. One is requested when the directory is opened, when definitions or segments change, and when
//! a reader finds a damaged index. The thread exists only while there are requests.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::Database;
use crate::catalog::Catalog;
use crate::segment::Segment;
use crate::{Error, Result};

/// The wait before a pass, which batches requests and spares short-lived processes the work.
const DELAY: Duration = Duration::from_millis(250);
/// Failed passes double the wait up to this.
const MAX_DELAY: Duration = Duration::from_secs(16);

/// Limits the background builds of a process to one core and one segment's memory.
static BUILDING: Mutex<()> = Mutex::new(());

impl Database {
    /// Builds the missing index files of a table and removes those of dropped indexes. Readers and writers are not blocked.
    /// Once `is_cancelled`, the remaining segments are left to the background pass.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`]; [`Error::Io`] or [`Error::Corrupt`].
    pub fn update_indexes(&self, name: &str, is_cancelled: &dyn Fn() -> bool) -> Result<()> {
        let segments: Vec<Weak<Segment>> = self.catalog().named(name)?.segments().map(Arc::downgrade).collect();
        let alive = || segments.iter().filter_map(Weak::upgrade);
        alive().for_each(|segment| segment.remove_dropped_indexes());
        let workers = self.options.scheduler.workers();
        let lacking = alive().filter(|segment| segment.lacks_indexes() && !segment.file().is_damaged());
        let built = lacking.take_while(|_| !is_cancelled()).try_for_each(|segment| workers.run(|| segment.build_indexes()));
        // The definition may have changed meanwhile.
        self.wake_indexer(&self.catalog(), 0);
        built
    }

    /// Requests a pass for a published state, if a table with segments has changed since `stamp`.
    pub(super) fn wake_indexer(&self, catalog: &Catalog, stamp: u64) {
        if let Some(wake) = self.files.indexer.as_ref().and_then(|wake| wake.get())
            && catalog.tables.changed_since(stamp).flat_map(|table| table.segments()).any(|segment| segment.stores_indexes())
        {
            wake();
        }
    }

    pub(super) fn start_indexer(self: &Arc<Self>) {
        let Some(indexer) = &self.files.indexer else { return };
        let (database, requests) = (Arc::downgrade(self), Arc::new(AtomicU64::new(0)));
        let _ = indexer.set(Box::new(move || {
            if requests.fetch_add(1, Ordering::AcqRel) == 0 {
                let (database, pending) = (database.clone(), Arc::clone(&requests));
                if std::thread::Builder::new().name("stoa-indexer".into()).spawn(move || run(&database, &pending)).is_err() {
                    requests.store(0, Ordering::Release);
                }
            }
        }));
        if self.catalog().segments().any(|segment| segment.lacks_indexes()) {
            self.wake_indexer(&self.catalog(), 0);
        }
    }
}

fn run(database: &Weak<Database>, requests: &AtomicU64) {
    let mut delay = DELAY;
    loop {
        std::thread::sleep(delay);
        let served = requests.load(Ordering::Acquire);
        match pass(database) {
            Ok(()) if requests.fetch_sub(served, Ordering::AcqRel) == served => return,
            Ok(()) => delay = DELAY,
            Err(error) => {
                if delay == DELAY {
                    tracing::warn!(%error, "building an index failed and will be retried");
                }
                delay = MAX_DELAY.min(delay * 2);
            }
        }
    }
}

/// Keeps neither the directory open nor merged segments on disk between two builds.
fn pass(database: &Weak<Database>) -> Result<()> {
    let Some(open) = database.upgrade() else { return Ok(()) };
    let catalog = open.catalog();
    catalog.segments().for_each(|segment| segment.remove_dropped_indexes());
    let lacking: Vec<Weak<Segment>> = catalog.segments().filter(|segment| segment.lacks_indexes()).map(Arc::downgrade).collect();
    drop((catalog, open));
    let mut outcome = Ok(());
    for segment in lacking {
        let _building = BUILDING.lock();
        let (Some(open), Some(segment)) = (database.upgrade(), segment.upgrade()) else { continue };
        let _scope = open.options.scheduler.maintenance_task().enter();
        match open.options.scheduler.workers().run(|| segment.build_indexes()) {
            // The disk takes no files, so the other builds would be wasted too.
            Err(error @ Error::Io { .. }) if !segment.file().is_damaged() => return Err(error),
            built => outcome = outcome.and(built),
        }
    }
    outcome
}
