//! Commits in two steps, so that one thread can log records in several directories before it waits for any of them.

use std::path::Path;
use std::sync::Arc;

use super::Database;
use super::group_commit::Uncommitted;
use crate::Result;
use crate::catalog::segment_changes::retire;
use crate::log::journal::Journal;
use crate::segment::Segment;

/// What remains of a commit once its record is in the log. The default is a commit without changes.
#[derive(Default)]
pub(super) struct Logged {
    /// `None`: it is published already.
    pub record: Option<Uncommitted>,
    pub has_changes: bool,
    /// All copies sync it, and with it the lazy resolutions before it.
    pub is_eager: bool,
    /// Their files may be deleted once it is committed.
    pub removed: Vec<Arc<Segment>>,
}

impl Logged {
    /// Waits until it is durable, replicated and published.
    pub fn finish(self, database: &Arc<Database>) -> Result<()> {
        if let Some(record) = self.record {
            database.wait_committed(&record)?;
            if self.is_eager {
                database.lazy_resolutions.lock().synced(record.end.catalog.sequence);
            }
        }
        if !self.removed.is_empty() {
            retire(&database.catalog(), &self.removed);
        }
        if self.has_changes {
            database.wake_maintenance();
        }
        Ok(())
    }
}

type Conclusion<T> = Box<dyn FnOnce(&Database, Result<()>) -> Result<T> + Send>;

/// A prepare, a resolution or a master's records that are in the log. It holds up no other commit.
#[must_use = "it must be finished, also after an error elsewhere"]
pub struct PendingCommit<T> {
    database: Arc<Database>,
    logged: Logged,
    conclude: Conclusion<T>,
}

impl<T> PendingCommit<T> {
    pub(super) fn new(
        database: Arc<Database>,
        logged: Logged,
        conclude: impl FnOnce(&Database, Result<()>) -> Result<T> + Send + 'static,
    ) -> PendingCommit<T> {
        PendingCommit { database, logged, conclude: Box::new(conclude) }
    }

    /// The record that it waits for, if any.
    #[must_use]
    pub fn lsn(&self) -> Option<u64> {
        self.logged.record.as_ref().map(|record| record.end.catalog.sequence)
    }

    /// Whether [`PendingCommit::sync`] waits for a file of this directory.
    #[must_use]
    pub fn needs_own_sync(&self) -> bool {
        self.logged.record.as_ref().is_some_and(|record| record.to_disk && !record.end.relies_on_journal())
    }

    /// Makes it durable here, if it has to be. [`PendingCommit::finish`] reports a failure.
    pub fn sync(&mut self) {
        if let Some(record) = &mut self.logged.record {
            record.is_flushed = record.end.store(record.to_disk).is_ok();
        }
    }

    /// Waits until it is durable, replicated and published.
    ///
    /// # Errors
    /// [`crate::Error::Io`]; [`crate::Error::NotMaster`].
    pub fn finish(self) -> Result<T> {
        (self.conclude)(&self.database, self.logged.finish(&self.database))
    }
}

impl Journal {
    /// Calls `open` for the data directory at `root`, which then shares its syncs through this journal.
    ///
    /// # Errors
    /// Those of `open`; [`crate::Error::Io`] if its log could not be restored.
    pub fn attach(self: &Arc<Self>, root: &Path, open: impl FnOnce() -> Result<Arc<Database>>) -> Result<Arc<Database>> {
        let (member, database) = (self.admit(root)?, open()?);
        database.head.lock().journal = Some(member);
        Ok(database)
    }
}
