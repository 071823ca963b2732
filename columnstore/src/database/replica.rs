//! A replica appends the records of its master's log to its own, unchanged, and applies them.

use std::sync::Arc;

use super::Database;
use super::fence::Fence;
use super::group_commit::{LogEnd, Uncommitted};
use super::head::{Head, Role};
use super::log_tail::{LogRecord, Position};
use super::pending_commit::{Logged, PendingCommit};
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{added_paths, removed_segments};
use crate::error::corrupt;
use crate::log::record_time::record_time;
use crate::log::{Change, decode_changes};
use crate::segment::{Segment, check_fingerprint};
use crate::{Error, Result};

impl PendingCommit<Position> {
    /// Begins [`Database::replicate`].
    ///
    /// # Errors
    /// As that does.
    pub fn replicate(database: &Arc<Database>, records: &[LogRecord]) -> Result<PendingCommit<Position>> {
        let mut head = database.head.lock();
        database.fence.check(Fence::Closed)?;
        if !matches!(head.role, Role::Replica) {
            return Err(Error::NotMaster("it is not a replica".into()));
        }
        database.replace_failed_log(&mut head)?;
        let mut removed = Vec::new();
        let mut has_written = false;
        let applied = records.iter().enumerate().try_for_each(|(index, record)| {
            let (next, changes) = database.check_record(&head, record, &mut removed)?;
            super::headroom::admit_replicated(&head.catalog, &changes, record.body.len(), &records[index + 1..])?;
            has_written = true;
            database.apply_record(&mut head, record, next, &changes)
        });
        if let Err(error) = applied {
            if has_written {
                // Some of the records may be in the log: replace it.
                database.group_commit.lock().failed = Some(error.to_string());
                database.replace_failed_log(&mut head)?;
            }
            return Err(error);
        }
        let (on_disk, failures) = {
            let group_commit = database.group_commit.lock();
            (group_commit.on_disk, group_commit.recovered.len())
        };
        let (to_disk, position) = (database.must_sync(&head, on_disk), database.position());
        let record = Uncommitted { end: LogEnd::of(&head), failures, to_disk, is_flushed: false };
        let logged = Logged { record: Some(record), has_changes: !records.is_empty(), is_eager: false, removed };
        Ok(PendingCommit::new(Arc::clone(database), logged, move |database, outcome| {
            if outcome.is_err() {
                let mut head = database.head.lock();
                // It may have been promoted since.
                if matches!(head.role, Role::Replica) {
                    database.replace_failed_log(&mut head)?;
                }
            }
            outcome.map(|()| position)
        }))
    }
}

impl Database {
    /// Appends and applies records of the master, whose segment files have been received. They are published when this returns,
    /// and on disk unless they are asynchronous commits or lazy resolutions. Returns the end of the log.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if this copy is not a replica; [`Error::Invalid`] if a record does not follow the last one or has an
    /// earlier term; [`Error::Corrupt`] if it cannot be applied or a segment is missing; [`Error::Io`]. None of the records is
    /// applied then.
    pub fn replicate(self: &Arc<Self>, records: &[LogRecord]) -> Result<Position> {
        PendingCommit::replicate(self, records)?.finish()
    }

    /// Makes a replica's log durable. Call it when a master connects, which cannot know what its predecessor left unsynced.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn sync_replica(&self) -> Result<()> {
        // Not through a journal: the master may have the directory moved away.
        let mut head = self.head.lock();
        if self.options.fsync && !head.log.is_synced() {
            self.sync_head(&mut head);
        }
        drop(head);
        let synced = self.sync();
        if synced.is_ok() && self.log_failure().is_none() { Ok(()) } else { self.replace_failed_log(&mut self.head.lock()) }
    }

    /// The state after a record, and its changes. Leaves the log alone.
    fn check_record(&self, head: &Head, record: &LogRecord, removed: &mut Vec<Arc<Segment>>) -> Result<(Catalog, Vec<Change>)> {
        let Position { lsn, term, .. } = self.position();
        if record.lsn != lsn + 1 || record.term < term {
            let what = format!("record {} of term {} does not follow record {lsn} of term {term}", record.lsn, record.term);
            return Err(Error::Invalid(what));
        }
        let refused = |what: String| corrupt(&self.files.root, &format!("record {}: {what}", record.lsn));
        let changes = decode_changes(&record.body).map_err(refused)?;
        for (path, expected) in added_paths(&self.files, &changes) {
            check_fingerprint(&*self.files.disk, &path, expected)?;
        }
        let mut next = Catalog::clone(&head.catalog);
        for change in &changes {
            removed.extend(removed_segments(&next, change));
            next.apply(change).map_err(|error| match error {
                // An update reads the row that it replaces.
                Error::Io { .. } | Error::Unreadable(_) => error,
                error => refused(format!("it cannot be applied ({error})")),
            })?;
        }
        self.files.upgrade_for(&changes, self.options.fsync)?;
        (next.sequence, next.term) = (record.lsn, record.term);
        Ok((next, changes))
    }

    fn apply_record(&self, head: &mut Head, record: &LogRecord, mut next: Catalog, changes: &[Change]) -> Result<()> {
        let on_disk = self.group_commit.lock().on_disk;
        self.files.spool.clock.observe(record_time(&record.body).unwrap_or(0));
        next.checksum = head.append(&next, on_disk, changes, &record.body)?;
        head.advance(next, changes);
        self.ship(head, vec![], std::iter::empty());
        Ok(())
    }
}
