//! Group commit: one sync of the log covers all commits whose records are written by then (DeWitt et al., "Implementation Techniques for
//! Main Memory Database Systems", 1984). After it the commits are replicated and published.
//!
//! The first committer that finds no sync running becomes the leader and syncs for the group. If the committers of the last group are
//! expected back in less time than a sync takes, the leader delays its sync for them, since fewer syncs cover more commits. Otherwise they
//! work while it syncs.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::MutexGuard;

use super::Database;
use super::commit_queue::{CommitFailure, GroupCommit};
use super::head::{Head, Replication, Role};
use crate::catalog::Catalog;
use crate::log::{LogWriter, SyncPoint};
use crate::options::Durability;
use crate::{Error, Result};

/// The part of the log that a sync covers: all that is written when this is taken.
#[derive(Clone)]
pub(super) struct LogEnd {
    log: Arc<LogWriter>,
    point: SyncPoint,
    role: Role,
    pub catalog: Arc<Catalog>,
}

impl LogEnd {
    pub fn of(head: &Head) -> LogEnd {
        LogEnd {
            log: Arc::clone(&head.log),
            point: head.log.sync_point(),
            role: head.role.clone(),
            catalog: Arc::clone(&head.catalog),
        }
    }

    pub fn relies_on_journal(&self) -> bool {
        self.log.relies_on_journal(&self.point)
    }

    /// Writes the queued records, and syncs them if `to_disk`.
    pub fn store(&self, to_disk: bool) -> Result<()> {
        self.log.write()?;
        if to_disk { self.log.sync(&self.point) } else { Ok(()) }
    }

    /// Stores the records, and waits for the replicas that must have them.
    fn store_and_replicate(&self, database: &Database, to_disk: bool) -> std::result::Result<(), CommitFailure> {
        let store = || self.store(to_disk && database.options.fsync).map_err(|error| CommitFailure::NotSynced(error.to_string()));
        let Role::Master(replication) = &self.role else { return store() };
        let mut stored = None;
        replication.send_during(self.catalog.sequence, &mut || stored = Some(store()));
        stored.unwrap_or_else(store)?;
        replication.wait(self.catalog.sequence).map_err(CommitFailure::NotMaster)?;
        database.trim_tail(&**replication);
        Ok(())
    }
}

/// A record that is in the log, and not committed yet.
pub(super) struct Uncommitted {
    pub end: LogEnd,
    /// It was written after this many failures.
    pub failures: usize,
    /// It or an earlier record has to be synced.
    pub to_disk: bool,
    /// Its writer has already synced and sent it, together with records of other directories.
    pub is_flushed: bool,
}

impl Database {
    pub(super) fn publish(&self, catalog: &Arc<Catalog>) {
        let before = self.catalog();
        self.snapshots.publish(catalog);
        if (before.definitions, before.stored) != (catalog.definitions, catalog.stored) {
            self.wake_indexer(catalog, before.tables.stamp());
        }
        self.wake_view_builder(&before, catalog);
    }

    /// Waits until a record is committed, or syncs it as the leader of its group.
    pub(super) fn wait_committed(&self, record: &Uncommitted) -> Result<()> {
        let (lsn, failures) = (record.end.catalog.sequence, record.failures);
        let (mut arrived, mut waited) = (false, None);
        loop {
            let wait = {
                let mut group_commit = self.group_commit.lock();
                if !std::mem::replace(&mut arrived, true) {
                    group_commit.returns.arrive();
                }
                if let Some(outcome) = group_commit.outcome(lsn, failures) {
                    return outcome.map_err(|failure| self.commit_error(failure));
                }
                group_commit.join(lsn, waited.as_ref())
            };
            if let Some(wait) = wait {
                if wait.waiters.wait(wait.seen, wait.timeout) {
                    return Ok(());
                }
                waited = Some(wait);
                continue;
            }
            let (end, to_disk) = {
                let head = self.head.lock();
                let mut group_commit = self.group_commit.lock();
                if group_commit.syncing || group_commit.outcome(lsn, failures).is_some() {
                    continue;
                }
                group_commit.next.count -= usize::from(group_commit.next.has(waited.as_ref()));
                // Later records would cost another sync and round trip, and nobody waits for them yet.
                let (end, to_disk) = if record.is_flushed && group_commit.next.count == 0 {
                    (record.end.clone(), record.to_disk)
                } else {
                    (LogEnd::of(&head), self.must_sync(&head, group_commit.on_disk))
                };
                group_commit.begin(end.catalog.sequence);
                (end, to_disk)
            };
            self.sync_group(end, to_disk);
        }
    }

    /// Syncs, replicates and publishes the log up to `end`. The caller has claimed the sync with [`GroupCommit::begin`].
    fn sync_group(&self, end: LogEnd, to_disk: bool) {
        let began = Instant::now();
        let to_disk = to_disk || !self.options.fsync;
        let result = end.store_and_replicate(self, to_disk);
        if result.is_ok() {
            self.publish(&end.catalog);
        }
        let lsn = end.catalog.sequence;
        // Dropped before the end is signalled: the last handle of a log file truncates its preallocated tail.
        drop(end);
        let mut group_commit = self.group_commit.lock();
        let done = group_commit.end(lsn, to_disk, began.elapsed(), result);
        self.sync_ended.notify_all();
        drop(group_commit);
        done.finish();
    }

    /// Wakes everything that waits for a commit, after its outcome was set.
    pub(super) fn wake_committers(&self, mut group_commit: MutexGuard<'_, GroupCommit>) {
        group_commit.wake_all();
        self.sync_ended.notify_all();
    }

    /// Whether the records after `on_disk` have to be on disk to be committed.
    pub(super) fn must_sync(&self, head: &Head, on_disk: u64) -> bool {
        self.options.fsync && (head.must_sync > on_disk || (head.last_eager > on_disk && self.durability() == Durability::Sync))
    }

    /// Makes all commits so far durable (fsync), those of [`Durability::Async`] too.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::NotMaster`].
    pub fn sync(&self) -> Result<()> {
        let (newest, failures) = {
            let head = self.head.lock();
            (head.catalog.sequence, self.group_commit.lock().recovered.len())
        };
        if self.options.fsync { self.wait_on_disk(newest, failures) } else { Ok(()) }
    }

    /// Waits until a record is on disk that was written after this many failures.
    pub(super) fn wait_on_disk(&self, lsn: u64, failures: usize) -> Result<()> {
        loop {
            let end = {
                let head = self.head.lock();
                let mut group_commit = self.group_commit.lock();
                match group_commit.outcome(lsn, failures) {
                    Some(Err(failure)) => return Err(self.commit_error(failure)),
                    Some(Ok(())) if group_commit.recovered.len() > failures || group_commit.on_disk >= lsn => return Ok(()),
                    _ => {}
                }
                if group_commit.syncing {
                    drop(head);
                    self.sync_ended.wait(&mut group_commit);
                    continue;
                }
                if let Some(failure) = group_commit.failure() {
                    return Err(self.commit_error(failure));
                }
                group_commit.begin(head.catalog.sequence);
                drop(group_commit);
                LogEnd::of(&head)
            };
            self.sync_group(end, true);
        }
    }

    /// Whether there are asynchronous commits that are not on disk.
    pub(super) fn is_unsynced(&self) -> bool {
        let newest = self.head.lock().catalog.sequence;
        self.options.fsync && self.durability() == Durability::Async && self.group_commit.lock().on_disk < newest
    }

    pub(super) fn commit_error(&self, failure: CommitFailure) -> Error {
        match failure {
            CommitFailure::NotSynced(why) => {
                let source = std::io::Error::other(format!("could not sync the log, so nothing was committed ({why})"));
                Error::Io { path: self.files.root.clone(), source }
            }
            CommitFailure::NotMaster(why) => Error::NotMaster(why),
        }
    }

    /// Waits for the running sync, then syncs the rest of the log unless a failure stands. The head's lock keeps further commits out.
    pub(super) fn sync_head(&self, head: &mut Head) {
        let mut group_commit = self.group_commit.lock();
        while group_commit.syncing {
            self.sync_ended.wait(&mut group_commit);
        }
        if group_commit.failure().is_some() {
            return;
        }
        group_commit.begin(head.catalog.sequence);
        drop(group_commit);
        self.sync_group(LogEnd { point: SyncPoint::WHOLE_FILE, ..LogEnd::of(head) }, true);
    }

    /// Drops the records from memory that all replicas have.
    pub(super) fn trim_tail(&self, replication: &dyn Replication) {
        let acknowledged = replication.acknowledged();
        self.log_tail.lock().trim(acknowledged);
    }
}
