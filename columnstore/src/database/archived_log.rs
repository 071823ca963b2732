//! A data directory as the source of an archive: its states, and its records with their times and segments.
//!
//! While the [spool](crate::spool) is on, each record gets a tick of a logical clock under the commit lock. Replicas and recovery observe
//! these times, so they rise along a log, whichever copies wrote it.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use super::backup::{newest_state, open_verified};
use super::log_tail::LogCursor;
use super::{BackupSource, Database};
use crate::catalog::segment_changes::added_entries;
use crate::error::{corrupt, io_error};
use crate::log::reader::LogReader;
use crate::log::record_time::record_time;
use crate::log::{self, decode_changes};
use crate::position::Position;
use crate::segment::{FileFingerprint, VerifiedFile};
use crate::{Clock, Error, Result};

/// See the module.
#[derive(Clone)]
pub struct ArchivedLog(pub Arc<Database>);

/// A record on its way to the archive.
pub struct ArchivedRecord<'a> {
    /// Its LSN.
    pub lsn: u64,
    /// Its time; 0 if it has no changes.
    pub time: u64,
    /// Its changes and its time.
    pub body: &'a [u8],
    /// The files that it adds.
    pub segments: Vec<AddedSegment>,
}

/// The file of a segment that a record adds.
pub struct AddedSegment {
    id: u64,
    path: PathBuf,
    fingerprint: FileFingerprint,
}

impl AddedSegment {
    /// Its name in a backup.
    #[must_use]
    pub fn name(&self) -> String {
        self.fingerprint.backup_name(self.id)
    }
}

/// Whether a log continues from a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuity {
    /// All later records are there.
    Continues,
    /// Some were discarded, are damaged, or were written while the spool was off.
    Incomplete,
    /// It has another record there, or ends earlier.
    Diverged,
}

/// The progress of [`ArchivedLog::read`].
struct Reading {
    after: Position,
    through: Position,
    /// The last record that was found, from `after` on.
    last: Option<Position>,
}

impl Reading {
    /// Whether to pass on a record of the log.
    fn admit(&mut self, record: Position) -> std::result::Result<bool, Continuity> {
        match self.last {
            _ if record.lsn < self.after.lsn => return Ok(false),
            _ if record.lsn == self.after.lsn && record != self.after => return Err(Continuity::Diverged),
            _ if record == self.after => {}
            Some(last) if record.lsn == last.lsn + 1 && (record.lsn < self.through.lsn || record == self.through) => {}
            _ => return Err(Continuity::Incomplete),
        }
        self.last = Some(record);
        Ok(record != self.after)
    }
}

impl ArchivedLog {
    /// Starts to keep the later records and their segments, also after a restart.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn begin(&self) -> Result<()> {
        if self.is_on() {
            return Ok(());
        }
        let head = self.0.head.lock();
        self.0.files.spool.begin(head.catalog.position())
    }

    /// Stops that, and deletes what was kept.
    pub fn end(&self) {
        self.0.files.spool.end();
    }

    /// Whether records are kept.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.0.files.spool.is_on()
    }

    /// Gives up the records so far.
    pub fn discard(&self) {
        self.0.files.spool.discard();
    }

    /// A random number that is replaced whenever records are given up.
    #[must_use]
    pub fn identity(&self) -> u64 {
        self.0.files.spool.identity()
    }

    /// Deletes the kept files that an archive with the records up to an LSN no longer needs.
    pub fn trim(&self, archived: u64) {
        self.0.files.spool.trim(archived);
    }

    /// The clock of the records' times.
    #[must_use]
    pub fn clock(&self) -> &Arc<Clock> {
        &self.0.files.spool.clock
    }

    /// Makes that clock resume from its present time after a restart.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn store_clock(&self) -> Result<()> {
        self.0.files.spool.store_clock()
    }

    /// The newest published state, with its prepared transactions, decisions and recycle bin.
    #[must_use]
    pub fn state(&self) -> BackupSource {
        BackupSource { catalog: self.0.catalog() }
    }

    /// The end of the log, which is durable and replicated when this returns. Later records have times after `time`.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::NotMaster`].
    pub fn cut(&self, time: u64) -> Result<Position> {
        self.clock().observe(time);
        let (state, commit) = newest_state(&self.0);
        commit().map(|()| state.position())
    }

    /// Passes on the records after one position and through another, which is that of a cut. Unless the log continues, those that
    /// were passed on are void.
    ///
    /// # Errors
    /// Those of `each`; [`Error::Io`].
    pub fn read<E: From<Error>>(
        &self,
        (after, through): (Position, Position),
        each: &mut dyn FnMut(ArchivedRecord<'_>) -> std::result::Result<(), E>,
    ) -> std::result::Result<Continuity, E> {
        let start = self.0.files.spool.start();
        if after == through {
            return Ok(Continuity::Continues);
        } else if after.lsn >= through.lsn {
            return Ok(Continuity::Diverged);
        } else if after.lsn <= start.lsn && after != start {
            return Ok(Continuity::Incomplete);
        }
        let cursor = self.0.archive_cursor.lock().filter(|cursor| cursor.after == after);
        let mut reading = Reading { after, through, last: (after == start || cursor.is_some()).then_some(after) };
        for number in self.log_files()?.into_iter().filter(|number| cursor.is_none_or(|cursor| *number >= cursor.file)) {
            let offset = cursor.filter(|cursor| cursor.file == number).map_or(0, |cursor| cursor.offset);
            let Some((path, last, mut file)) = self.open_log(number, offset)? else { continue };
            while last >= after.lsn
                && let Some(record) = file.next_record().map_err(io_error(&path))?.filter(|record| record.lsn <= last)
            {
                match reading.admit(record) {
                    Ok(true) => {}
                    Ok(false) => continue,
                    Err(broken) => return Ok(broken),
                }
                let changes = decode_changes(&file.body).map_err(|what| corrupt(&path, &what))?;
                let Some(time) = record_time(&file.body).or(changes.is_empty().then_some(0)) else {
                    return Ok(Continuity::Incomplete);
                };
                let segments = added_entries(&changes).map(|((table, partition), entry)| AddedSegment {
                    id: entry.id,
                    path: self.0.files.segment_path(table, partition, entry.id),
                    fingerprint: entry.written,
                });
                each(ArchivedRecord { lsn: record.lsn, time, body: &file.body, segments: segments.collect() })?;
                if record == through {
                    *self.0.archive_cursor.lock() = Some(LogCursor { after: through, file: number, offset: file.offset });
                    return Ok(Continuity::Continues);
                }
            }
        }
        Ok(Continuity::Incomplete)
    }

    /// The numbers of all log files. The spool is listed last, because files move there.
    fn log_files(&self) -> Result<Vec<u64>> {
        let files = &self.0.files;
        let mut numbers = log::files(&*files.disk, &files.root)?;
        numbers.extend(files.spool.logs().into_keys());
        numbers.sort_unstable();
        numbers.dedup();
        Ok(numbers)
    }

    /// A log file and the LSN of its last valid record; `None` if it was deleted.
    fn open_log(&self, number: u64, offset: u64) -> Result<Option<(PathBuf, u64, LogReader)>> {
        let files = &self.0.files;
        let spooled = std::iter::once_with(|| files.spool.logs().remove(&number)).flatten();
        for (path, last) in std::iter::once((log::file_path(&files.root, number), u64::MAX)).chain(spooled) {
            match files.disk.reader_at(&path, offset) {
                Ok(file) => return Ok(Some((path, last, LogReader::new(file, offset)))),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(io_error(&path)(error)),
            }
        }
        Ok(None)
    }

    /// The verified file of a segment; `None` if it was discarded, or is damaged and no table has it any more.
    ///
    /// # Errors
    /// If a table has it, and it can be neither read nor repaired.
    pub fn open_segment(&self, segment: &AddedSegment) -> Result<Option<VerifiedFile>> {
        let files = &self.0.files;
        for path in [&segment.path, &files.spool.segment_path(segment.id)] {
            match open_verified(&*files.disk, path, segment.fingerprint) {
                Ok(file) => return Ok(Some(file)),
                Err(Error::Io { source, path }) if source.kind() != ErrorKind::NotFound => {
                    return Err(Error::Io { source, path });
                }
                Err(_) => {}
            }
        }
        let state = self.0.catalog();
        let live = state.segment_parts().find(|part| part.path() == segment.path && part.fingerprint() == segment.fingerprint);
        live.map(|part| part.file().check().map(|(file, _)| file)).transpose()
    }
}
