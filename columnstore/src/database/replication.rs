//! Log shipping: the role of this copy, the position of its log, and the records for the replicas.
//!
//! One copy is the master of a term; its commits are acknowledged once the required replicas have them ([`Replication`]).
//! Replicas append its records unchanged. Log matching (Ongaro and Ousterhout, "In Search of an Understandable Consensus
//! Algorithm", 2014): a term has one master, and a master writes an LSN once, so two logs that have the same record with the same
//! term are equal up to it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::commit::{Head, added_segments};
use super::group_commit::CommitFailure;
use super::{Catalog, Database};
use crate::log::{self, decode_changes, encode_changes};
use crate::segment::{Segment, corrupt, io_error};
use crate::{Error, Result};

/// Bytes of the latest records that are kept in memory.
const TAIL: usize = 64 << 20;
/// Bytes of records that one call reads from the log's files, since each call reads whole files.
const FROM_FILES: usize = 64 << 20;

/// The end of a copy's log: its last record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Its LSN; 0: the log is empty.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Of its body.
    pub checksum: u64,
}

/// A record as it is shipped.
#[derive(Clone)]
pub struct LogRecord {
    /// Its number.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Its changes: a message of `log.capnp`.
    pub body: Arc<[u8]>,
    checksum: u64,
    /// The segments that it adds; their files are kept for as long as the record.
    pub(super) segments: Vec<Arc<Segment>>,
}

impl LogRecord {
    /// A record as it was received.
    #[must_use]
    pub fn new(lsn: u64, term: u64, body: Arc<[u8]>) -> LogRecord {
        let checksum = crate::checksum(&body);
        LogRecord { lsn, term, body, checksum, segments: vec![] }
    }

    fn position(&self) -> Position {
        Position { lsn: self.lsn, term: self.term, checksum: self.checksum }
    }
}

/// Sends a master's commits to the replicas.
pub trait Replication: Send + Sync {
    /// Records up to this one are in the log. Called in order; must not block.
    fn written(&self, lsn: u64);

    /// Waits until the required replicas have all records up to this one on disk.
    ///
    /// # Errors
    /// Why this copy must not acknowledge them: another copy is the master.
    fn wait(&self, lsn: u64) -> std::result::Result<(), String>;

    /// All attached replicas have the records up to this one. Those records, and segments that only they name, can be dropped.
    fn acknowledged(&self) -> u64;
}

/// The role of a copy.
#[derive(Clone)]
pub(crate) enum Role {
    /// There are no other copies.
    Alone,
    /// It takes writes.
    Master(Arc<dyn Replication>),
    /// It takes the master's records.
    Replica,
}

/// The end of the log, in memory for the replicas.
pub(crate) struct LogTail {
    position: Position,
    records: VecDeque<LogRecord>,
    bytes: usize,
}

fn position(catalog: &Catalog) -> Position {
    Position { lsn: catalog.sequence, term: catalog.term, checksum: catalog.checksum }
}

impl LogTail {
    /// Starts after the last record of a state.
    pub(super) fn after(catalog: &Catalog) -> LogTail {
        LogTail { position: position(catalog), records: VecDeque::new(), bytes: 0 }
    }

    /// Truncates to a state.
    pub(super) fn cut(&mut self, catalog: &Catalog) {
        self.position = position(catalog);
        while self.records.back().is_some_and(|record| record.lsn > catalog.sequence) {
            self.bytes -= self.records.pop_back().map_or(0, |record| record.body.len());
        }
    }

    pub(super) fn push(&mut self, record: LogRecord) {
        self.position = record.position();
        self.bytes += record.body.len();
        self.records.push_back(record);
        while self.bytes > TAIL && self.records.len() > 1 {
            self.bytes -= self.records.pop_front().map_or(0, |record| record.body.len());
        }
    }

    /// Drops the records up to this one.
    fn trim(&mut self, lsn: u64) {
        while self.records.front().is_some_and(|record| record.lsn <= lsn) {
            self.bytes -= self.records.pop_front().map_or(0, |record| record.body.len());
        }
    }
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

    pub(super) fn check_master(&self, head: &Head) -> Result<()> {
        if let Some(why) = &self.group_commit.lock().fenced {
            return Err(Error::NotMaster(why.clone()));
        }
        if matches!(head.role, Role::Replica) { Err(Error::NotMaster("it is a replica".into())) } else { Ok(()) }
    }

    /// Hands a record of the log to the replicas.
    pub(super) fn ship<'a>(&self, head: &Head, body: Vec<u8>, segments: impl Iterator<Item = &'a Arc<Segment>>) {
        let (lsn, term, checksum) = (head.catalog.sequence, head.catalog.term, head.catalog.checksum);
        let mut tail = self.log_tail.lock();
        tail.position = position(&head.catalog);
        if let Role::Master(replication) = &head.role {
            tail.push(LogRecord { lsn, term, body: body.into(), checksum, segments: segments.cloned().collect() });
            drop(tail);
            replication.written(lsn);
        }
    }

    /// Drops the records from memory that all replicas have.
    pub(super) fn trim_tail(&self, replication: &dyn Replication) {
        let acknowledged = replication.acknowledged();
        self.log_tail.lock().trim(acknowledged);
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
            log::read_file(&path, &file, start, &mut |record| {
                if record.lsn == first + records.len() as u64 && record.lsn <= end && (bytes < most || records.is_empty()) {
                    bytes += record.body.len();
                    let (lsn, term, checksum) = (record.lsn, record.term, record.checksum);
                    records.push(LogRecord { lsn, term, body: record.body.into(), checksum, segments: vec![] });
                }
                Ok(())
            })?;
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
        for path in super::replica::added_paths(&self.files, &changes) {
            match catalog.segments().find(|segment| segment.path() == path.0) {
                Some(segment) => segments.push(Arc::clone(segment)),
                None => return Ok(None),
            }
        }
        debug_assert_eq!(added_segments(&changes).count(), 0, "segments that were read are not open");
        Ok(Some(segments))
    }
}
