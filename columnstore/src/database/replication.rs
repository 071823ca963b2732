//! Log shipping: the role of this copy, the position of its log, and the records for the replicas.
//!
//! One copy is the master of a term; its commits are acknowledged once the required replicas have them ([`Replication`]).
//! Replicas append its records unchanged. Log matching (Ongaro and Ousterhout, "In Search of an Understandable Consensus
//! Algorithm", 2014): a term has one master, and a master writes an LSN once, so two logs that have the same record with the same
//! term are equal up to it.

use std::sync::Arc;

use super::Database;
use super::commit_queue::CommitFailure;
use super::head::{Head, Replication, Role};
use super::lazy_resolutions::LazyResolutions;
use super::log_tail::{LogRecord, Position};
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{added_paths, added_segments};
use crate::error::{corrupt, io_error};
use crate::log::{self, decode_changes, encode_changes};
use crate::segment::Segment;
use crate::{Error, Result};

/// Bytes of records that one call reads from the log's files, since each call reads whole files.
const FROM_FILES: usize = 64 << 20;

/// The records after one LSN and through another, if they are in memory, add no segment, and have at most `most` bytes. It does not take
/// the commit lock.
#[must_use]
pub fn small_records(database: &Database, after: u64, through: u64, most: usize) -> Option<Vec<LogRecord>> {
    let tail = database.log_tail.lock();
    let (first, mut bytes) = (tail.records.front()?.lsn, 0);
    let record = |lsn: u64| {
        let record = tail.records.get(usize::try_from(lsn.checked_sub(first)?).ok()?)?;
        bytes += record.body.len();
        (bytes <= most && record.segments.is_empty()).then(|| record.clone())
    };
    (after + 1..=through).map(record).collect()
}

impl Database {
    /// The newest record.
    #[must_use]
    pub fn position(&self) -> Position {
        self.log_tail.lock().position
    }

    /// Whether this copy accepts commits.
    #[must_use]
    pub fn is_master(&self) -> bool {
        let head = self.head.lock();
        self.check_master(&head).is_ok()
    }

    /// Why the master's log has failed; it accepts commits again in a new term.
    #[must_use]
    pub fn log_failure(&self) -> Option<String> {
        self.group_commit.lock().failed.clone()
    }

    /// Makes this copy the master of a term; its commits go through `replication`. Records of earlier masters that are in its log
    /// are committed, acknowledged or not. Each term starts with an empty record, so that the logs of two masters always differ.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if the log is of a later term; [`Error::Io`].
    pub fn become_master(&self, term: u64, replication: Arc<dyn Replication>) -> Result<()> {
        let mut head = self.head.lock();
        if term < head.catalog.term {
            return Err(Error::NotMaster(format!("its log is in term {}, not {term}", head.catalog.term)));
        }
        self.end_role(&mut head, "a new term began")?;
        self.log_tail.lock().promoted_at = Some(head.catalog.position());
        let next = |counter: &std::sync::atomic::AtomicU64, at_least: u64| {
            counter.fetch_max(at_least, std::sync::atomic::Ordering::Relaxed);
        };
        next(&self.next_table_id, head.catalog.next_table_id);
        next(&self.next_segment_id, head.catalog.next_segment_id);
        // An empty log in a known term means that its content was lost: the record marks the difference.
        if term > head.catalog.term || head.catalog.sequence == 0 {
            let mut catalog = Catalog::clone(&head.catalog);
            (catalog.sequence, catalog.term) = (catalog.sequence + 1, term);
            let body = encode_changes(&[], usize::MAX)?;
            let synced = head.catalog.sequence;
            catalog.checksum = head.log.append(catalog.sequence, term, synced, &body)?;
            head.catalog = Arc::new(catalog);
            self.ship(&head, body, std::iter::empty());
            self.sync_head(&mut head);
            if let Some(why) = self.log_failure() {
                return Err(corrupt(&self.files.root, &why));
            }
        }
        head.role = Role::Master(replication);
        *self.lazy_resolutions.lock() = LazyResolutions::default();
        self.snapshots.reset();
        Ok(())
    }

    /// Makes this copy a replica: it rejects commits and takes the master's records. [`Replication::wait`] must have failed for
    /// the commits that still wait.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn become_replica(&self) -> Result<()> {
        let mut head = self.head.lock();
        if matches!(head.role, Role::Replica) {
            return Ok(());
        }
        self.end_role(&mut head, "another copy is the master now")?;
        head.role = Role::Replica;
        self.snapshots.become_replica();
        self.log_tail.lock().trim(u64::MAX);
        Ok(())
    }

    /// Ends a role: waiting commits fail without being acknowledged; what is in the log is synced and published.
    fn end_role(&self, head: &mut Head, why: &str) -> Result<()> {
        {
            let mut group_commit = self.group_commit.lock();
            while group_commit.syncing {
                self.sync_ended.wait(&mut group_commit);
            }
            if group_commit.failed.is_none() && matches!(head.role, Role::Master(_)) {
                group_commit.recover(CommitFailure::NotMaster(why.to_owned()));
            }
            group_commit.fenced = None;
            self.wake_committers(group_commit);
        }
        head.role = Role::Alone;
        self.locks.lock().wake_all();
        self.replace_failed_log(head)?;
        self.sync_head(head);
        // If that sync fails, the log is replaced.
        match self.log_failure() {
            Some(_) => self.replace_failed_log(head),
            None => Ok(()),
        }
    }

    /// Whether the log of a copy that ends at a position is a prefix of this one, so that it can be continued from there.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn has(&self, other: Position) -> Result<bool> {
        if other.lsn == 0 {
            return Ok(self.records_after(0, 1)?.is_some());
        }
        {
            let tail = self.log_tail.lock();
            if tail.promoted_at == Some(other) {
                return Ok(true);
            }
            if other.lsn >= tail.position.lsn {
                return Ok(other == tail.position);
            }
            if let Some(record) = tail.records.iter().find(|record| record.lsn == other.lsn) {
                return Ok(record.position() == other);
            }
        }
        let records = self.read_files(other.lsn, 1)?;
        Ok(records.is_some_and(|records| records.first().is_some_and(|record| record.position() == other)))
    }

    /// Records after an LSN, in order, of about `most` bytes; at least one if there is one. `None`: the log has been truncated
    /// since, or a segment that a record adds has been removed, so that the replica needs a new copy.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn records_after(&self, lsn: u64, most: usize) -> Result<Option<Vec<LogRecord>>> {
        {
            let tail = self.log_tail.lock();
            if lsn >= tail.position.lsn {
                return Ok(Some(vec![]));
            }
            if tail.records.front().is_some_and(|first| first.lsn <= lsn + 1) {
                let mut bytes = 0;
                let rest = tail.records.iter().skip_while(|record| record.lsn <= lsn);
                let some = rest.take_while(|record| {
                    let takes = bytes < most;
                    bytes += record.body.len();
                    takes
                });
                return Ok(Some(some.cloned().collect()));
            }
        }
        self.read_files(lsn + 1, FROM_FILES)
    }

    /// Records from an LSN on, read from the log's files.
    fn read_files(&self, first: u64, most: usize) -> Result<Option<Vec<LogRecord>>> {
        let end = self.position().lsn;
        let (last, length) = self.log_end()?;
        let catalog = self.catalog();
        let mut records: Vec<LogRecord> = Vec::new();
        let mut bytes = 0;
        // Later files were begun after `end` was read.
        for number in log::files(&*self.files.disk, &self.files.root)?.into_iter().filter(|number| *number <= last) {
            let path = log::file_path(&self.files.root, number);
            let read = if number == last { self.files.disk.read_start(&path, length) } else { self.files.disk.read(&path) };
            let file = match read {
                Ok(file) => file,
                // A checkpoint has removed it.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => continue,
                Err(e) => return Err(io_error(&path)(e)),
            };
            let Some(start) = log::first_lsn(&file) else { continue };
            if start > first + records.len() as u64 {
                return Ok(None);
            }
            let read = log::read_file(&path, &file, start, &mut |record| {
                if record.lsn == first + records.len() as u64 && record.lsn <= end && (bytes < most || records.is_empty()) {
                    bytes += record.body.len();
                    let (lsn, term, checksum) = (record.lsn, record.term, record.checksum);
                    records.push(LogRecord { lsn, term, body: record.body.into(), checksum, segments: vec![] });
                }
                Ok(())
            });
            if let Err(error) = read {
                // A new copy is made from the state in memory, which is intact.
                self.files.integrity.note_damaged(&self.files.root, &error);
                return Ok(None);
            }
        }
        for record in &mut records {
            match self.segments_of(&catalog, record)? {
                Some(segments) => record.segments = segments,
                None => return Ok(None),
            }
        }
        Ok((!records.is_empty()).then_some(records))
    }

    /// The segments that a record adds; `None` if one has been removed.
    fn segments_of(&self, catalog: &Catalog, record: &LogRecord) -> Result<Option<Vec<Arc<Segment>>>> {
        let changes = decode_changes(&record.body).map_err(|what| corrupt(&self.files.root, &what))?;
        let mut segments = Vec::new();
        for path in added_paths(&self.files, &changes) {
            match catalog.segment_parts().find(|segment| segment.path() == path.0) {
                Some(segment) => segments.push(Arc::clone(segment)),
                None => return Ok(None),
            }
        }
        debug_assert_eq!(added_segments(&changes).count(), 0, "segments that were read are not open");
        Ok(Some(segments))
    }
}
