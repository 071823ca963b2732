//! Commits, in the order of write-ahead logging: log record, state in memory, sync, publication.
//!
//! After a failed sync the content of the disk is unknown, so everything that it covered is rolled back: the next commit starts a
//! new log on a manifest of the last published state ([`super::group_commit`]).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::Database;
use super::commit_queue::CommitFailure;
use super::fence::Fence;
use super::group_commit::{LogEnd, Uncommitted};
use super::head::{Head, Role};
use super::headroom;
use super::lazy_resolutions::lazily_resolved;
use super::log_tail::LogRecord;
use super::pending_commit::Logged;
use crate::catalog::Catalog;
use crate::catalog::directory::remove_logs;
use crate::catalog::segment_changes::{added_files, drop_empty_segments, removed_segments};
use crate::log::record_time::append_time;
use crate::log::{self, Change, LogWriter, encode_changes};
use crate::options::Durability;
use crate::segment::Segment;
use crate::{Error, Result};

/// How long a commit that must not block waits for the commit lock: enough for another to write its record.
const BRIEF_WAIT: Duration = Duration::from_millis(2);

impl Database {
    /// Commits the changes that `plan` derives from the newest state, all or none. They are durable and published when this
    /// returns.
    ///
    /// # Errors
    /// Those of `plan`; [`Error::Io`], and then nothing was changed.
    pub(crate) fn commit<T>(self: &Arc<Self>, plan: impl FnOnce(&Head) -> Result<(Vec<Change>, T)>) -> Result<T> {
        self.commit_then(plan, |_| ())
    }

    /// As [`Database::commit`]; `then` runs before any later commit, when [`Head`] has the state of this one.
    pub(super) fn commit_then<T>(
        self: &Arc<Self>,
        plan: impl FnOnce(&Head) -> Result<(Vec<Change>, T)>,
        then: impl FnOnce(&mut Head),
    ) -> Result<T> {
        let (logged, value) = self.log_changes(true, plan, then)?;
        logged.finish(self).map(|()| value)
    }

    /// The part of [`Database::commit_then`] that waits for neither disks nor replicas. Unless it `may_block`, it fails instead of
    /// waiting for a checkpoint or a pause.
    pub(super) fn log_changes<T>(
        &self,
        may_block: bool,
        plan: impl FnOnce(&Head) -> Result<(Vec<Change>, T)>,
        then: impl FnOnce(&mut Head),
    ) -> Result<(Logged, T)> {
        let mut emptied = Vec::new();
        let mut head = self.lock_unpaused(may_block).ok_or_else(|| Error::Conflict("the partition is busy".into()))?;
        self.check_master(&head)?;
        self.recover_log(&mut head)?;
        let (mut changes, value) = plan(&head)?;
        if changes.is_empty() {
            return Ok((Logged::default(), value));
        }
        added_files(&changes).try_for_each(|segment| segment.file().hold_path().map(drop))?;
        head.catalog.check_prepared(&changes)?;
        self.fence.check_prepares(&head.catalog, &changes)?;
        let mut next = Catalog::clone(&head.catalog);
        changes.iter().try_for_each(|change| next.apply(change))?;
        for removal in drop_empty_segments(&head.catalog, &changes, &next) {
            emptied.extend(removed_segments(&next, &removal));
            next.apply(&removal)?;
            changes.push(removal);
        }
        next.sequence += 1;
        let (on_disk, failures) = {
            let group_commit = self.group_commit.lock();
            (group_commit.on_disk, group_commit.recovered.len())
        };
        let mut body = encode_changes(&changes, self.options.record_bytes)?;
        if let Some(time) = self.files.spool.record_time() {
            append_time(&mut body, time);
        }
        headroom::admit(&head.catalog, &changes, body.len())?;
        self.files.upgrade_for(&changes, self.options.fsync)?;
        // From here on the log may name these files: a record whose write failed may still be found after a crash.
        added_files(&changes).for_each(|segment| segment.set_delete_on_drop(false));
        next.checksum = self.write_record(&head, &next, on_disk, &changes, &body)?;
        head.advance(next, &changes);
        let is_eager = !self.options.fsync || self.must_sync(&head, head.catalog.sequence - 1);
        if let Some(transaction) = lazily_resolved(&changes) {
            self.lazy_resolutions.lock().push(head.catalog.sequence, transaction);
        }
        then(&mut head);
        self.ship(&head, body, added_files(&changes));
        let to_disk = self.must_sync(&head, on_disk);
        let waits = to_disk || matches!(head.role, Role::Master(_));
        if !waits {
            self.publish(&head.catalog);
        }
        let record = waits.then(|| Uncommitted { end: LogEnd::of(&head), failures, to_disk, is_flushed: false });
        Ok((Logged { record, has_changes: true, is_eager, removed: emptied }, value))
    }

    /// Appends a record to the log. If the commit syncs the log anyway, the record is only queued, and written by the group's
    /// leader.
    fn write_record(&self, head: &Head, next: &Catalog, on_disk: u64, changes: &[Change], body: &[u8]) -> Result<u64> {
        let later = self.options.fsync && self.durability() == Durability::Sync && matches!(head.role, Role::Alone);
        let (lsn, term) = (next.sequence, next.term);
        if later && head.journal.is_none() {
            head.log.queue(lsn, term, on_disk, body)
        } else {
            head.append(next, on_disk, changes, body)
        }
    }

    /// After a failed sync or write, starts a new log. A master waits for a new term instead, because replicas may have the
    /// records that it would roll back.
    fn recover_log(&self, head: &mut Head) -> Result<()> {
        let failed = self.group_commit.lock().failed.clone();
        if failed.is_none() && !head.log.is_broken() {
            return Ok(());
        }
        if let Role::Master(_) = head.role {
            let why = failed.unwrap_or_else(|| "an earlier write failed half-way".into());
            return Err(self.commit_error(CommitFailure::NotSynced(why)));
        }
        self.replace_failed_log(head)
    }

    /// If the log has failed, replaces it with a new one on a manifest of the published state. Unpublished commits are rolled
    /// back.
    pub(super) fn replace_failed_log(&self, head: &mut Head) -> Result<()> {
        if self.group_commit.lock().failed.is_none() && !head.log.is_broken() {
            return Ok(());
        }
        self.sync_head(head);
        let before = self.catalog();
        // The lock keeps a running checkpoint from replacing this manifest.
        let _manifest_lock = self.manifest_lock.lock();
        let number = self.next_log(head)?;
        before.store(number.0, self.options.fsync)?;
        (head.log_number, head.log) = number;
        head.catalog = Arc::clone(&before);
        head.must_sync = before.sequence;
        head.forwards.retain(|(lsn, _)| *lsn <= before.sequence);
        self.log_tail.lock().cut(&before);
        self.snapshots.truncate(before.sequence);
        {
            let mut group_commit = self.group_commit.lock();
            (group_commit.committed, group_commit.on_disk) = (before.sequence, before.sequence);
            group_commit.recover(CommitFailure::NotSynced("an earlier sync failed".into()));
        }
        remove_logs(&self.files, before.position(), head.log_number, u64::MAX)
    }

    fn next_log(&self, head: &Head) -> Result<(u64, Arc<LogWriter>)> {
        let number = head.log_number + 1;
        let path = log::file_path(&self.files.root, number);
        // An earlier attempt may have left an empty one.
        let _ = self.files.disk.remove(&path);
        let log = LogWriter::create(&*self.files.disk, &self.files.root, number, self.options.fsync)?;
        Ok((number, Arc::new(log)))
    }

    pub(super) fn write_checkpoint(self: &Arc<Self>) -> Result<()> {
        let (catalog, number, _manifest_lock) = {
            let mut head = self.head.lock();
            self.recover_log(&mut head)?;
            self.sync_head(&mut head);
            if let Some(failure) = self.group_commit.lock().failure() {
                return Err(self.commit_error(failure));
            }
            let next = self.next_log(&head)?;
            (head.log_number, head.log) = next;
            (Arc::clone(&head.catalog), head.log_number, self.manifest_lock.lock())
        };
        catalog.store(number, self.options.fsync)?;
        remove_logs(&self.files, catalog.position(), number, u64::MAX)
    }

    /// Drops forwarding addresses that no open transaction or retained snapshot needs.
    pub(super) fn prune_forwards(&self, head: &mut Head) {
        let writers = self.writers.lock();
        let oldest = writers.values().min().copied().unwrap_or(u64::MAX).min(self.snapshots.oldest_lsn());
        head.forwards.retain(|(lsn, _)| oldest < *lsn);
        self.forwards.store(!head.forwards.is_empty(), Ordering::Release);
    }

    /// The number and length of the last log file.
    pub(super) fn log_end(&self) -> Result<(u64, u64)> {
        let head = self.head.lock();
        head.log.write()?;
        Ok((head.log_number, head.log.length()))
    }

    /// Bytes of the log since the last checkpoint.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.head.lock().log.length()
    }

    /// Takes the commit lock while no pause is in force.
    fn lock_unpaused(&self, may_block: bool) -> Option<MutexGuard<'_, Head>> {
        let mut head = if may_block { self.head.lock() } else { self.head.try_lock_for(BRIEF_WAIT)? };
        while let Some(until) = head.pauses.deadlines.values().max().copied().filter(|until| *until > Instant::now()) {
            if !may_block {
                return None;
            }
            self.pause_ended.wait_until(&mut head, until);
        }
        Some(head)
    }

    pub(super) fn check_master(&self, head: &Head) -> Result<()> {
        self.fence.check(Fence::Sealed)?;
        if let Some(why) = &self.group_commit.lock().fenced {
            return Err(Error::NotMaster(why.clone()));
        }
        if matches!(head.role, Role::Replica) { Err(Error::NotMaster("it is a replica".into())) } else { Ok(()) }
    }

    /// Hands a record of the log to the replicas.
    pub(super) fn ship<'a>(&self, head: &Head, body: Vec<u8>, segments: impl Iterator<Item = &'a Arc<Segment>>) {
        let (lsn, term, checksum) = (head.catalog.sequence, head.catalog.term, head.catalog.checksum);
        let mut tail = self.log_tail.lock();
        tail.position = head.catalog.position();
        // A master that begins a new term is between roles, and its tail must not have a gap.
        if matches!(head.role, Role::Master(_)) || !tail.records.is_empty() {
            tail.push(LogRecord { lsn, term, body: body.into(), checksum, segments: segments.cloned().collect() });
        }
        drop(tail);
        if let Role::Master(replication) = &head.role {
            replication.written(lsn);
        }
    }
}
