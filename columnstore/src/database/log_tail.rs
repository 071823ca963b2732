//! The latest records of the log, which are kept in memory for the replicas.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::catalog::Catalog;
pub use crate::position::Position;
use crate::segment::Segment;

/// Bytes of the latest records that are kept in memory.
const TAIL: usize = 64 << 20;

/// A record as it is shipped.
#[derive(Clone)]
pub struct LogRecord {
    /// Its number.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Its changes: a message of `log.capnp`.
    pub body: Arc<[u8]>,
    pub(super) checksum: u64,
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

    pub(super) fn position(&self) -> Position {
        Position { lsn: self.lsn, term: self.term, checksum: self.checksum }
    }
}

/// The place in a log file that follows a record.
#[derive(Clone, Copy)]
pub(super) struct LogCursor {
    pub after: Position,
    pub file: u64,
    pub offset: u64,
}

/// The end of the log, in memory for the replicas.
pub(crate) struct LogTail {
    pub(super) position: Position,
    /// The end of the log when this copy last became the master. Replicas continue from it, even if a checkpoint has removed the record.
    pub(super) promoted_at: Option<Position>,
    pub(super) records: VecDeque<LogRecord>,
    bytes: usize,
}

impl LogTail {
    /// Starts after the last record of a state.
    pub(super) fn after(catalog: &Catalog) -> LogTail {
        LogTail { position: catalog.position(), promoted_at: None, records: VecDeque::new(), bytes: 0 }
    }

    /// Truncates to a state.
    pub(super) fn cut(&mut self, catalog: &Catalog) {
        self.position = catalog.position();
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
    pub(super) fn trim(&mut self, lsn: u64) {
        while self.records.front().is_some_and(|record| record.lsn <= lsn) {
            self.bytes -= self.records.pop_front().map_or(0, |record| record.body.len());
        }
    }
}
