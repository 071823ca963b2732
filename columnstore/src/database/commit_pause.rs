//! Commit pauses: a consistent snapshot of several data directories for a backup.
//!
//! With commits paused in all of them at once, the state of each together is one that a crash at that time could have left: every
//! distributed transaction is committed in all of them, or in doubt in some and decided in one, or absent.
//! Chandy and Lamport, "Distributed Snapshots: Determining Global States of Distributed Systems" (1985), record channels instead of
//! pausing. Here the pause lasts one round trip to all directories, and messages in flight carry no state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::backup::newest_state;
use super::{BackupSource, Database};
use crate::{Error, Result};

/// Pauses the commits of a data directory until it is dropped or its deadline passes. Readers go on.
pub struct CommitPause {
    database: Arc<Database>,
    number: u64,
    deadline: Instant,
}

impl Database {
    /// Pauses commits for at most `timeout`. Earlier commits may still be on their way to the disk.
    #[must_use]
    pub fn pause_commits(self: &Arc<Self>, timeout: Duration) -> CommitPause {
        let deadline = Instant::now() + timeout;
        let mut head = self.head.lock();
        head.pauses.next += 1;
        let number = head.pauses.next;
        head.pauses.deadlines.insert(number, deadline);
        CommitPause { database: Arc::clone(self), number, deadline }
    }
}

impl CommitPause {
    /// The state at the pause, durable when this returns.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the deadline has passed; [`Error::NotMaster`]; [`Error::Io`] if the state cannot be synced.
    pub fn source(&self) -> Result<BackupSource> {
        let database = &self.database;
        let (catalog, commit) = newest_state(database);
        // Checked after the state was taken: commits after the deadline would be in it.
        if Instant::now() >= self.deadline {
            let what = format!("commits to {} were paused too long and have resumed", database.root().display());
            return Err(Error::Conflict(what));
        }
        commit().map(|()| BackupSource { catalog })
    }
}

impl Drop for CommitPause {
    fn drop(&mut self) {
        self.database.head.lock().pauses.deadlines.remove(&self.number);
        self.database.pause_ended.notify_all();
    }
}
