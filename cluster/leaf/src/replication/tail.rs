//! Reads the end of a replica's log in parts of bounded size, for another replica that is being promoted.

use std::collections::VecDeque;

use stoa_columnstore::{Database, LogRecord, Position, SegmentFile, VerifiedFile};
use stoa_rpc::Result;
use stoa_rpc::replication::{Record, TailPart};

use super::CHUNK;

/// The records that have been read and not sent, and their files.
#[derive(Default)]
pub(super) struct TailReader {
    files: Vec<SegmentFile>,
    /// The last of `files`, while it is being sent.
    open: Option<VerifiedFile>,
    records: VecDeque<LogRecord>,
    /// The bytes that were sent of the current file or record.
    offset: usize,
}

impl TailReader {
    /// See [`stoa_rpc::replication::FedCopy::read_tail`].
    pub fn read(&mut self, log: &Database, after: Position) -> Result<Option<TailPart>> {
        if self.records.is_empty() && log.has(after)? {
            self.records = log.records_after(after.lsn, CHUNK)?.unwrap_or_default().into();
            self.files = self.records.iter().flat_map(LogRecord::files).collect();
        }
        if let Some(file) = self.files.last() {
            let (name, open) = (file.name.clone(), self.open.take().map_or_else(|| file.open(), Ok)?);
            let (data, last) = next_chunk(open.bytes(), &mut self.offset);
            if last {
                self.files.pop();
            } else {
                self.open = Some(open);
            }
            return Ok(Some(TailPart::File { name, data, last }));
        }
        let (mut records, mut bytes) = (Vec::new(), 0);
        while let Some(record) = self.records.front().filter(|_| bytes < CHUNK) {
            let (body, last) = next_chunk(&record.body, &mut self.offset);
            bytes += body.len();
            records.push(Record { lsn: record.lsn, term: record.term, body, more: !last });
            if last {
                self.records.pop_front();
            }
        }
        Ok((!records.is_empty()).then_some(TailPart::Records(records)))
    }
}

/// The chunk at an offset, and whether it is the last. The offset advances, and returns to zero after the last one.
fn next_chunk(bytes: &[u8], offset: &mut usize) -> (Vec<u8>, bool) {
    let end = bytes.len().min(*offset + CHUNK);
    let last = end == bytes.len();
    let start = std::mem::replace(offset, if last { 0 } else { end });
    (bytes[start..end].to_vec(), last)
}
