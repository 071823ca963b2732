//! A replica appends the records of its master's log to its own, unchanged, and applies them.

use std::sync::Arc;

use super::Database;
use super::fence::Fence;
use super::head::{Head, Role};
use super::log_tail::{LogRecord, Position};
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{added_paths, removed_segments};
use crate::error::corrupt;
use crate::log::decode_changes;
use crate::segment::{Segment, check_fingerprint};
use crate::{Error, Result};

impl Database {
    /// Appends and applies records of the master, whose segment files have been received. They are published when this returns,
    /// and on disk unless they are asynchronous commits or lazy resolutions. Returns the end of the log.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if this copy is not a replica; [`Error::Invalid`] if a record does not follow the last one or has an
    /// earlier term; [`Error::Corrupt`] if it cannot be applied or a segment is missing; [`Error::Io`]. None of the records is
    /// applied then.
    pub fn replicate(self: &Arc<Self>, records: &[LogRecord]) -> Result<Position> {
        let mut head = self.head.lock();
        self.fence.check(Fence::Closed)?;
        if !matches!(head.role, Role::Replica) {
            return Err(Error::NotMaster("it is not a replica".into()));
        }
        self.replace_failed_log(&mut head)?;
        let mut removed = Vec::new();
        let taken = records.iter().try_for_each(|record| self.apply_record(&mut head, record, &mut removed));
        if let Err(error) = taken {
            // Some of the records may be in the log: replace it.
            self.group_commit.lock().failed = Some(error.to_string());
            self.replace_failed_log(&mut head)?;
            return Err(error);
        }
        let on_disk = self.group_commit.lock().on_disk;
        if self.must_sync(&head, on_disk) {
            self.sync_head(&mut head);
        } else {
            self.publish_unsynced(&head);
        }
        if let Some(why) = self.log_failure() {
            self.replace_failed_log(&mut head)?;
            return Err(Error::Io { path: self.files.root.clone(), source: std::io::Error::other(why) });
        }
        drop(head);
        removed.iter().for_each(|segment| segment.set_delete_on_drop(true));
        self.wake_maintenance();
        Ok(self.position())
    }

    /// Makes a replica's log durable. Call it when a master connects, which cannot know what its predecessor left unsynced.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn sync_replica(&self) -> Result<()> {
        self.sync().or_else(|_| self.replace_failed_log(&mut self.head.lock()))
    }

    fn apply_record(&self, head: &mut Head, record: &LogRecord, removed: &mut Vec<Arc<Segment>>) -> Result<()> {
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
            next.apply(change).map_err(|e| refused(format!("it cannot be applied ({e})")))?;
        }
        self.files.upgrade_for(&changes, self.options.fsync)?;
        (next.sequence, next.term) = (record.lsn, record.term);
        let on_disk = self.group_commit.lock().on_disk;
        // The master has accepted the record, so it may use the headroom.
        let _ = super::headroom::allocate(&head.log, &next, record.body.len());
        next.checksum = head.log.append(next.sequence, next.term, on_disk, &record.body)?;
        head.advance(next, &changes);
        self.ship(head, vec![], std::iter::empty());
        Ok(())
    }
}
