//! The write-ahead log of a data directory: the changes since the last manifest (checkpoint), record by record.
//!
//! ```text
//! log/<number>.log:  records, one after the other
//! record:            u32 magic "STLR", u32 length of the body, u64 LSN, u64 term, u64 LSN up to which all was synced when this was
//!                    written, u64 checksum of the body, u64 checksum of the header before, body (a message of log.capnp)
//! ```
//!
//! Zeros may follow the last record of a file: preallocated space, so that a sync does not have to write the file's length.
//!
//! LSNs count records without a gap. A record is written completely before it is synced, and acknowledged only then. So an
//! incomplete record at the end of the last file (a torn write) was never acknowledged, and is truncated. Elsewhere it is damage,
//! which a later record proves that states the broken one as synced.

mod durable;
mod inserted_rows;
pub(crate) mod journal;
pub(crate) mod last_write;
pub(crate) mod reader;
mod record;
pub(crate) mod record_time;
mod segment_entry;
pub(crate) mod sync_time;
pub(crate) mod verify;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::checksum::checksum;
use crate::disk::{Disk, DiskFile};
use crate::error::{corrupt, io_error};
use crate::{Error, MAX_RECORD_BYTES, Result};
use durable::DurablePrefix;
use journal::{LastRecord, Member, Run};

pub(crate) use inserted_rows::{InsertedRows, Updated};
pub(crate) use record::{Change, MAX_LIST_BYTES, decode_changes, encode_changes, treemap_bytes};
pub(crate) use segment_entry::{FileEntry, SegmentEntry, read_entry, write_entry};

/// The folder of the log in the data directory.
pub(crate) const FOLDER: &str = "log";

const MAGIC: [u8; 4] = *b"STLR";
const HEADER: usize = 48;
/// A file's space is preallocated in steps as large as the file, within these bounds.
const MIN_PREALLOCATION: u64 = 1 << 16;
const MAX_PREALLOCATION: u64 = 1 << 20;
/// Largest write buffer that is kept for the next write.
const MAX_KEPT_BUFFER: usize = 1 << 20;

/// Writes the current log file. Commits queue their records under the lock of the newest state; the leader of a group commit
/// writes them.
pub(crate) struct LogWriter {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    /// Encoded records that are not written yet.
    queued: Mutex<Vec<u8>>,
    end: Mutex<WriteState>,
    /// Bytes of the records that are written or queued.
    accepted: AtomicU64,
    durable: Arc<DurablePrefix>,
    /// `None` if the next record must be synced in this file: it is the first, or follows a failed write whose bytes could return.
    last: Mutex<Option<LastRecord>>,
    /// It has had records in a journal.
    is_journaled: AtomicBool,
    /// The error of a write that blocks further ones: it lost queued records, or left bytes that could not be truncated.
    failure: OnceLock<(io::ErrorKind, String)>,
    /// That write lost queued records, whose commits have to fail.
    lost_records: AtomicBool,
}

/// A place in a log, up to which it is to be made durable.
#[derive(Clone)]
pub(crate) struct SyncPoint {
    length: u64,
    /// The records in a journal that end here.
    run: Option<Run>,
}

impl SyncPoint {
    /// Beyond any record: the file itself is synced, including any truncation.
    pub(crate) const WHOLE_FILE: SyncPoint = SyncPoint { length: u64::MAX, run: None };
}

/// The end of the file.
struct WriteState {
    /// The last write buffer, to be reused.
    buffer: Vec<u8>,
    /// The length up to which space is preallocated.
    preallocated: u64,
    /// Whether to preallocate.
    preallocates: bool,
}

impl LogWriter {
    /// Creates a file, whose name is durable when this returns.
    pub(crate) fn create(disk: &dyn Disk, root: &Path, number: u64, fsync: bool) -> Result<LogWriter> {
        LogWriter::create_in(disk, root, FOLDER, file_path(root, number), fsync)
    }

    fn create_in(disk: &dyn Disk, root: &Path, folder: &str, path: PathBuf, fsync: bool) -> Result<LogWriter> {
        let folder = root.join(folder);
        disk.create_folder(&folder).map_err(io_error(&folder))?;
        let file: Arc<dyn DiskFile> = disk.create(&path).map_err(io_error(&path))?.into();
        if fsync {
            file.sync().map_err(io_error(&path))?;
            disk.sync_folder(&folder).map_err(io_error(&folder))?;
            disk.sync_folder(root).map_err(io_error(root))?;
        }
        Ok(LogWriter::of_empty_file(path, file, fsync))
    }

    fn of_empty_file(path: PathBuf, file: Arc<dyn DiskFile>, preallocates: bool) -> LogWriter {
        let end = Mutex::new(WriteState { buffer: Vec::new(), preallocated: 0, preallocates });
        let durable = Arc::new(DurablePrefix::new(path.clone(), &file));
        let (accepted, failure, lost_records) = (AtomicU64::new(0), OnceLock::new(), AtomicBool::default());
        let (last, is_journaled) = Default::default();
        LogWriter { path, file, queued: Mutex::default(), end, accepted, durable, last, is_journaled, failure, lost_records }
    }

    /// Writes a record, and truncates it after an error. Returns the checksum of its body.
    pub(crate) fn append(&self, lsn: u64, term: u64, synced: u64, body: &[u8]) -> Result<u64> {
        self.append_with(None, [lsn, term, synced], body)
    }

    /// As [`LogWriter::append`], with a copy in a journal.
    pub(crate) fn append_with(&self, journal: Option<&Member>, numbers: [u64; 3], body: &[u8]) -> Result<u64> {
        let mut end = self.end.lock();
        self.write_queued(&mut end)?;
        let mut record = Vec::with_capacity(HEADER + body.len());
        let checksum = self.frame(&mut record, numbers, body)?;
        let previous = self.last.lock().take();
        self.write_bytes(&mut end, &record).map_err(io_error(&self.path))?;
        let last = LastRecord::new(self, &record, previous, journal);
        self.is_journaled.fetch_or(last.as_ref().is_some_and(|last| last.run.is_some()), Ordering::Relaxed);
        *self.last.lock() = last;
        self.accepted.fetch_add(record.len() as u64, Ordering::Relaxed);
        Ok(checksum)
    }

    /// Queues a record for the next [`LogWriter::write`]. Returns the checksum of its body.
    pub(crate) fn queue(&self, lsn: u64, term: u64, synced: u64, body: &[u8]) -> Result<u64> {
        let checksum = self.frame(&mut self.queued.lock(), [lsn, term, synced], body)?;
        *self.last.lock() = None;
        self.accepted.fetch_add((HEADER + body.len()) as u64, Ordering::Relaxed);
        Ok(checksum)
    }

    /// Encodes a record. Returns the checksum of its body.
    fn frame(&self, to: &mut Vec<u8>, numbers: [u64; 3], body: &[u8]) -> Result<u64> {
        self.check().map_err(io_error(&self.path))?;
        if body.len() > MAX_RECORD_BYTES {
            return Err(Error::Invalid(format!("a commit of {} bytes exceeds the limit of {MAX_RECORD_BYTES}", body.len())));
        }
        let (frame, of_body) = (to.len(), checksum(body));
        to.reserve(HEADER + body.len());
        to.extend(MAGIC);
        to.extend((body.len() as u32).to_le_bytes());
        for number in numbers.into_iter().chain([of_body]) {
            to.extend(number.to_le_bytes());
        }
        let of_header = checksum(&to[frame..]);
        to.extend(of_header.to_le_bytes());
        to.extend_from_slice(body);
        Ok(of_body)
    }

    /// Writes the queued records. After an error none of them is in the file, and later writes fail.
    pub(crate) fn write(&self) -> Result<()> {
        self.write_queued(&mut self.end.lock())
    }

    fn write_queued(&self, end: &mut WriteState) -> Result<()> {
        if self.lost_records.load(Ordering::Relaxed) {
            return self.check().map_err(io_error(&self.path));
        }
        let mut bytes = std::mem::take(&mut end.buffer);
        std::mem::swap(&mut bytes, &mut *self.queued.lock());
        if !bytes.is_empty()
            && let Err(error) = self.write_bytes(end, &bytes)
        {
            // Other commits may wait for these records, and have to learn that this write failed.
            self.block(&error);
            self.lost_records.store(true, Ordering::Relaxed);
            return Err(io_error(&self.path)(error));
        }
        if bytes.capacity() <= MAX_KEPT_BUFFER {
            bytes.clear();
            end.buffer = bytes;
        }
        Ok(())
    }

    fn write_bytes(&self, end: &mut WriteState, bytes: &[u8]) -> io::Result<()> {
        self.check()?;
        let length = self.length();
        self.preallocate(end, length + bytes.len() as u64);
        if let Err(error) = self.file.append(bytes) {
            end.preallocated = 0;
            if self.file.truncate(length).is_err() {
                self.block(&error);
            }
            return Err(error);
        }
        self.durable.written.store(length + bytes.len() as u64, Ordering::Release);
        Ok(())
    }

    fn preallocate(&self, end: &mut WriteState, to: u64) {
        if end.preallocates && to > end.preallocated {
            let wanted = to + to.clamp(MIN_PREALLOCATION, MAX_PREALLOCATION);
            // Part of the space may be allocated even after a failure.
            (end.preallocates, end.preallocated) = (self.file.reserve(wanted), wanted);
        }
    }

    /// The end of the records so far. The caller keeps further ones out.
    pub(crate) fn sync_point(&self) -> SyncPoint {
        let run = self.last.lock().as_ref().and_then(|last| last.run.clone());
        SyncPoint { length: self.accepted.load(Ordering::Relaxed), run }
    }

    /// Whether a sync of the journal is what makes the records up to a point durable.
    pub(crate) fn relies_on_journal(&self, point: &SyncPoint) -> bool {
        point.run.as_ref().is_some_and(|run| self.durable.ends_in(run.start..point.length))
    }

    /// Makes the written records up to a point durable, unless they are.
    pub(crate) fn sync(&self, point: &SyncPoint) -> Result<()> {
        if self.relies_on_journal(point) && point.run.as_ref().is_some_and(Run::sync) {
            return Ok(());
        }
        self.durable.extend_to(point.length)
    }

    /// Bytes of the records in the file.
    pub(crate) fn length(&self) -> u64 {
        self.durable.written.load(Ordering::Relaxed)
    }

    /// Whether the file itself has all its records on disk.
    pub(crate) fn is_synced(&self) -> bool {
        self.durable.ends_in(self.length()..u64::MAX)
    }

    /// Blocks further writes.
    fn block(&self, error: &io::Error) {
        self.failure.get_or_init(|| (error.kind(), error.to_string()));
    }

    /// Fails with the disk's error if writes are blocked. Nothing that was acknowledged is damaged then.
    fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |(kind, why)| Err(io::Error::new(*kind, format!("an earlier write failed: {why}"))))
    }

    /// Whether an earlier failure blocks further writes.
    pub(crate) fn is_broken(&self) -> bool {
        self.failure.get().is_some()
    }
}

impl Drop for LogWriter {
    /// Truncates the preallocated space. If that fails, readers find zeros there.
    fn drop(&mut self) {
        let length = self.length();
        if *self.is_journaled.get_mut() {
            // The journal cannot sync a closed file. It keeps the entries if this fails.
            let _ = self.durable.extend_to(length);
        }
        if self.end.get_mut().preallocated > length {
            let _ = self.file.truncate(length);
        }
    }
}

/// The path of a log file.
pub(crate) fn file_path(root: &Path, number: u64) -> PathBuf {
    root.join(FOLDER).join(format!("{number:020}.log"))
}

/// The numbers of the existing log files, ascending.
pub(crate) fn files(disk: &dyn Disk, root: &Path) -> Result<Vec<u64>> {
    let folder = root.join(FOLDER);
    let names = disk.list(&folder).map_err(io_error(&folder))?;
    let mut numbers: Vec<u64> = names.iter().filter_map(|(name, _)| name.strip_suffix(".log")?.parse().ok()).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// A record that was read.
pub(crate) struct Record<'a> {
    pub(crate) lsn: u64,
    pub(crate) term: u64,
    pub(crate) checksum: u64,
    pub(crate) body: &'a [u8],
}

/// The result of reading a file.
pub(crate) struct ReadResult {
    /// Length of the complete records at the start.
    pub(crate) whole: u64,
    /// Why the bytes after them are not a record, if there are any.
    pub(crate) torn: Option<String>,
}

/// Passes every complete record at the start of a file to `each`. `lsn` is that of the first one.
pub(crate) fn read_file(
    path: &Path,
    bytes: &[u8],
    lsn: u64,
    each: &mut dyn FnMut(Record<'_>) -> Result<()>,
) -> Result<ReadResult> {
    let mut next = Position { at: 0, lsn };
    loop {
        let rest = &bytes[next.at..];
        match parse(rest) {
            Ok((header, body)) => {
                next.advance(path, &header)?;
                each(Record { lsn: header.lsn, term: header.term, checksum: header.checksum, body })?;
            }
            Err(_) if is_zero(rest) => return Ok(ReadResult { whole: next.at as u64, torn: None }),
            Err(what) => {
                let damage = next.describe(what);
                if let Some(later) = later_record(rest, next.lsn) {
                    return Err(corrupt(path, &format!("{damage}; record {later} shows that it had been synced")));
                }
                return Ok(ReadResult { whole: next.at as u64, torn: Some(damage) });
            }
        }
    }
}

/// The byte offset and the expected LSN of the next record in a file.
struct Position {
    at: usize,
    lsn: u64,
}

impl Position {
    /// Moves past a record, which must have the expected LSN.
    fn advance(&mut self, path: &Path, header: &Header) -> Result<()> {
        let Position { at, lsn } = *self;
        if header.lsn != lsn {
            return Err(corrupt(path, &format!("the record at byte {at} has LSN {} instead of {lsn}", header.lsn)));
        }
        *self = Position { at: at + HEADER + header.length, lsn: lsn + 1 };
        Ok(())
    }

    fn describe(&self, damage: &str) -> String {
        format!("the record at byte {}, LSN {}, {damage}", self.at, self.lsn)
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

/// The LSN of the first record of a file, if that is complete.
pub(crate) fn first_lsn(bytes: &[u8]) -> Option<u64> {
    parse(bytes).ok().map(|(header, _)| header.lsn)
}

struct Header {
    length: usize,
    lsn: u64,
    term: u64,
    synced: u64,
    checksum: u64,
}

/// Parses the record at the start of some bytes; `Err` describes the damage.
fn parse(bytes: &[u8]) -> std::result::Result<(Header, &[u8]), &'static str> {
    let header = parse_header(bytes)?;
    let body = bytes.get(HEADER..HEADER + header.length).ok_or("is truncated")?;
    if checksum(body) != header.checksum {
        return Err("does not match its checksum");
    }
    Ok((header, body))
}

fn parse_header(bytes: &[u8]) -> std::result::Result<Header, &'static str> {
    let number = |at: usize| bytes[at..at + 8].try_into().map_or(0, u64::from_le_bytes);
    if bytes.len() < HEADER {
        return Err("is truncated");
    }
    if bytes[..4] != MAGIC || checksum(&bytes[..HEADER - 8]) != number(HEADER - 8) {
        return Err("does not match the checksum of its header");
    }
    let length = u32::from_le_bytes([bytes[4], bytes[5], bytes[6], bytes[7]]) as usize;
    Ok(Header { length, lsn: number(8), term: number(16), synced: number(24), checksum: number(32) })
}

/// The LSN of a later complete record that states record `lsn` as synced.
fn later_record(bytes: &[u8], lsn: u64) -> Option<u64> {
    let starts = memchr::memmem::find_iter(bytes, &MAGIC);
    starts
        .filter_map(|at| parse(&bytes[at..]).ok())
        .find(|(header, _)| header.lsn > lsn && header.synced >= lsn)
        .map(|(h, _)| h.lsn)
}

#[cfg(test)]
mod tests;
