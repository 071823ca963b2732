//! The log files and segments that a data directory has finished with, but that its archive may still lack.
//!
//! ```text
//! spool/state                               u64 each: identity, clock, LSN, term and checksum of the start, checksum of these
//! spool/<number>-<lsn>-<term>-<checksum>.log  a log file, and the position of the checkpoint that replaced it
//! spool/<id>.segment
//! ```
//!
//! Files are moved here instead of being deleted, so the spool's size is the extra disk space that archiving takes. Beyond a limit it is
//! discarded, which leaves a gap in the archive. Nothing here can fail a commit: a file that cannot be kept is found missing later.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::Result;
use crate::checksum::checksum;
use crate::clock::Clock;
use crate::disk::Disk;
use crate::disk::reserve::Reserve;
use crate::error::io_error;
use crate::position::Position;

const FOLDER: &str = "spool";
const STATE: &str = "state";

/// The default of [`set_spool_limit`].
pub const DEFAULT_SPOOL_LIMIT: u64 = 16 << 30;

static LIMIT: AtomicU64 = AtomicU64::new(DEFAULT_SPOOL_LIMIT);
static USED: AtomicU64 = AtomicU64::new(0);

/// Limits the bytes in all spools of this process. They also leave at least as much of their disk free as they take.
pub fn set_spool_limit(bytes: u64) {
    LIMIT.store(bytes, Ordering::Relaxed);
}

/// The bytes in all spools of this process.
#[must_use]
pub fn spooled_bytes() -> u64 {
    USED.load(Ordering::Relaxed)
}

/// See the module.
pub(crate) struct Spool {
    disk: Arc<dyn Disk>,
    folder: PathBuf,
    reserve: Option<Arc<Reserve>>,
    fsync: bool,
    /// Gives the records their times.
    pub clock: Arc<Clock>,
    is_on: AtomicBool,
    /// Commits lock it, so it is never held during I/O.
    recent: Mutex<Recent>,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Recent {
    end: Position,
    /// The LSNs that added the segments which are not archived yet, by segment ID.
    added: BTreeMap<u64, u64>,
    /// Records up to this one predate the process, and may have added any segment. 0 once they are archived.
    unknown: u64,
}

#[derive(Default)]
struct Kept {
    /// Changes whenever records are discarded.
    identity: u64,
    /// The records after it are available.
    start: Position,
    files: BTreeMap<String, KeptFile>,
}

struct KeptFile {
    /// It is needed until the archive has this LSN.
    until: u64,
    bytes: u64,
}

/// The number and the last valid record of a spooled log file.
fn parse_log(name: &str) -> Option<(u64, Position)> {
    let numbers: Vec<u64> = name.strip_suffix(".log")?.split('-').map(str::parse).collect::<std::result::Result<_, _>>().ok()?;
    let &[number, lsn, term, checksum] = &numbers[..] else { return None };
    Some((number, Position { lsn, term, checksum }))
}

impl Spool {
    /// The spool of a directory that is not open for commits.
    pub fn off(disk: Arc<dyn Disk>, root: &Path) -> Spool {
        Spool::new(disk, root, None, None, false)
    }

    /// Without a shared clock it has its own, which stands still while the directory is closed.
    pub fn new(disk: Arc<dyn Disk>, root: &Path, reserve: Option<Arc<Reserve>>, clock: Option<Arc<Clock>>, fsync: bool) -> Spool {
        let clock = clock.unwrap_or_else(|| Arc::new(Clock::steady()));
        let (is_on, recent, kept) = Default::default();
        Spool { disk, folder: root.join(FOLDER), reserve, fsync, clock, is_on, recent, kept }
    }

    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    /// Takes up what an earlier process has left, once the directory has recovered up to `end`.
    pub fn resume(&self, end: Position) {
        let names = self.disk.list(&self.folder).unwrap_or_default();
        if names.is_empty() {
            return;
        }
        *self.recent.lock() = Recent { end, added: BTreeMap::new(), unknown: end.lsn };
        let mut kept = self.kept.lock();
        for (name, _) in names.into_iter().filter(|(name, _)| !name.starts_with(STATE)) {
            let until = parse_log(&name).map_or(end.lsn, |(_, last)| last.lsn);
            let bytes = self.disk.length(&self.folder.join(&name)).unwrap_or(0);
            USED.fetch_add(bytes, Ordering::Relaxed);
            kept.files.insert(name, KeptFile { until, bytes });
        }
        self.is_on.store(true, Ordering::Release);
        match self.read_state() {
            Some([identity, time, lsn, term, checksum]) => {
                (kept.identity, kept.start) = (identity, Position { lsn, term, checksum });
                self.clock.observe(time);
            }
            None => self.discard_locked(&mut kept),
        }
    }

    /// Starts to keep what follows a position. The caller holds the commit lock.
    pub fn begin(&self, start: Position) -> Result<()> {
        let mut kept = self.kept.lock();
        if self.is_on() {
            return Ok(());
        }
        *self.recent.lock() = Recent { end: start, ..Recent::default() };
        (kept.identity, kept.start) = (RandomState::new().hash_one(start.lsn), start);
        let create = || {
            self.disk.create_folder(&self.folder)?;
            self.write_state(&kept)?;
            self.folder.parent().filter(|_| self.fsync).map_or(Ok(()), |root| self.disk.sync_folder(root))
        };
        create().map_err(io_error(&self.folder))?;
        self.is_on.store(true, Ordering::Release);
        Ok(())
    }

    /// Deletes the spool.
    pub fn end(&self) {
        let mut kept = self.kept.lock();
        if self.is_on.swap(false, Ordering::AcqRel) {
            self.remove(&mut kept, u64::MAX);
            *self.recent.lock() = Recent::default();
            let _ = self.disk.remove_folder(&self.folder);
        }
    }

    /// The time of a new record, if it needs one. The caller holds the commit lock.
    pub fn record_time(&self) -> Option<u64> {
        self.is_on().then(|| self.clock.tick())
    }

    /// Notes a new record, and the IDs of the segment files that it adds.
    pub fn note_record(&self, end: Position, added: impl Iterator<Item = u64>) {
        let mut recent = self.recent.lock();
        recent.end = end;
        recent.added.extend(added.map(|id| (id, end.lsn)));
    }

    /// Takes a log file that the checkpoint at `end` has replaced. Returns whether it did.
    pub fn keep_log(&self, path: &Path, number: u64, end: Position) -> bool {
        let Position { lsn, term, checksum } = end;
        // No record of the remaining log may have the latest time.
        self.is_on() && self.store_clock().is_ok() && self.keep(path, format!("{number}-{lsn}-{term}-{checksum}.log"), lsn)
    }

    /// Takes a file that is about to be deleted, if it is a segment that the archive may lack. Returns whether it did.
    pub fn keep_segment(&self, path: &Path) -> bool {
        let id = || path.file_name()?.to_str()?.strip_suffix(".segment")?.parse::<u64>().ok();
        let Some(id) = self.is_on().then(id).flatten() else { return false };
        let until = {
            let recent = self.recent.lock();
            recent.added.get(&id).copied().unwrap_or(recent.unknown)
        };
        until > 0 && self.keep(path, format!("{id}.segment"), until)
    }

    fn keep(&self, path: &Path, name: String, until: u64) -> bool {
        let mut kept = self.kept.lock();
        let Some(bytes) = self.disk.length(path).ok().filter(|_| self.is_on() && until > kept.start.lsn) else { return false };
        let free = self.reserve.as_ref().and_then(|reserve| reserve.available()).unwrap_or(u64::MAX);
        if spooled_bytes() + bytes > LIMIT.load(Ordering::Relaxed).min(free) {
            let folder = self.folder.display();
            tracing::warn!(%folder, "the archive's spool is full and was discarded: the archive will have a gap");
            self.discard_locked(&mut kept);
            return false;
        }
        if self.disk.rename(path, &self.folder.join(&name)).is_err() {
            return false;
        }
        if self.fsync {
            let _ = self.disk.sync_folder(&self.folder);
        }
        USED.fetch_add(bytes, Ordering::Relaxed);
        if let Some(replaced) = kept.files.insert(name, KeptFile { until, bytes }) {
            USED.fetch_sub(replaced.bytes, Ordering::Relaxed);
        }
        true
    }

    /// Deletes what an archive with the records up to an LSN no longer needs.
    pub fn trim(&self, archived: u64) {
        {
            let mut recent = self.recent.lock();
            recent.added.retain(|_, lsn| *lsn > archived);
            recent.unknown = if recent.unknown > archived { recent.unknown } else { 0 };
        }
        let mut kept = self.kept.lock();
        let ends = kept.files.keys().filter_map(|name| Some(parse_log(name)?.1));
        if let Some(start) = ends.filter(|end| (kept.start.lsn..=archived).contains(&end.lsn)).max_by_key(|end| end.lsn) {
            kept.start = start;
            if self.write_state(&kept).is_err() {
                return;
            }
        }
        self.remove(&mut kept, archived);
    }

    /// Gives up the records so far.
    pub fn discard(&self) {
        let mut kept = self.kept.lock();
        if self.is_on() {
            self.discard_locked(&mut kept);
        }
    }

    fn discard_locked(&self, kept: &mut Kept) {
        {
            let mut recent = self.recent.lock();
            kept.start = recent.end;
            *recent = Recent { end: recent.end, ..Recent::default() };
        }
        kept.identity = RandomState::new().hash_one(kept.identity);
        self.remove(kept, u64::MAX);
        let _ = self.write_state(kept);
    }

    fn remove(&self, kept: &mut Kept, through: u64) {
        for (name, file) in kept.files.extract_if(.., |_, file| file.until <= through) {
            let _ = self.disk.remove(&self.folder.join(name));
            USED.fetch_sub(file.bytes, Ordering::Relaxed);
        }
    }

    pub fn identity(&self) -> u64 {
        self.kept.lock().identity
    }

    /// The position after which all records are available.
    pub fn start(&self) -> Position {
        self.kept.lock().start
    }

    /// The log files by number, each with the LSN of its last valid record.
    pub fn logs(&self) -> BTreeMap<u64, (PathBuf, u64)> {
        let log = |name: &String| parse_log(name).map(|(number, end)| (number, (self.folder.join(name), end.lsn)));
        self.kept.lock().files.keys().filter_map(log).collect()
    }

    /// Where a segment is if it was kept.
    pub fn segment_path(&self, id: u64) -> PathBuf {
        self.folder.join(format!("{id}.segment"))
    }

    /// Makes the clock resume from its present time after a restart.
    pub fn store_clock(&self) -> Result<()> {
        let kept = self.kept.lock();
        if self.is_on() { self.write_state(&kept).map_err(io_error(&self.folder)) } else { Ok(()) }
    }

    fn write_state(&self, Kept { identity, start, .. }: &Kept) -> io::Result<()> {
        let mut bytes = [*identity, self.clock.tick(), start.lsn, start.term, start.checksum].map(u64::to_le_bytes).concat();
        bytes.extend(checksum(&bytes).to_le_bytes());
        let (path, temporary) = (self.folder.join(STATE), self.folder.join(STATE).with_extension("next"));
        let _ = self.disk.remove(&temporary);
        let file = self.disk.create(&temporary)?;
        file.append(&bytes)?;
        if self.fsync {
            file.sync()?;
        }
        self.disk.rename(&temporary, &path)?;
        if self.fsync { self.disk.sync_folder(&self.folder) } else { Ok(()) }
    }

    fn read_state(&self) -> Option<[u64; 5]> {
        let bytes = self.disk.read(&self.folder.join(STATE)).ok()?;
        let (words, _) = bytes.split_last_chunk().filter(|(words, stated)| checksum(words).to_le_bytes() == **stated)?;
        Some(<[[u8; 8]; 5]>::try_from(words.as_chunks().0).ok()?.map(u64::from_le_bytes))
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        USED.fetch_sub(self.kept.get_mut().files.values().map(|file| file.bytes).sum(), Ordering::Relaxed);
    }
}
