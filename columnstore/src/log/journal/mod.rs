//! A redo journal, through which the data directories of one process share their syncs.
//!
//! A small record goes to its log and to the journal, and is durable once either is synced. After a power failure [`replay`] puts the
//! records back into their logs. Invariants:
//! - A record relies on the journal only if all before it are synced in its log, or are in the same journal file.
//! - A journal file is removed only after the logs of its entries are synced or removed.
//! - A journal that is off, full or failing fails no commit: the log is synced instead.

mod replay;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::durable::DurablePrefix;
use super::{HEADER, LogWriter, SyncPoint};
use crate::disk::{Disk, LocalDisk};
use crate::error::io_error;
use crate::{Error, Result};
use replay::{Contents, Entry};

const FOLDER: &str = "journal";
/// The extensions of a journal file, and of one that was replayed up to its damage.
const LIVE: &str = "redo";
const DAMAGED: &str = "damaged";
/// Writing a larger record twice would take longer than its own sync.
const MAX_RECORD: usize = 128 << 10;
/// A file with so many bytes, or with an entry of this age, is due for a checkpoint.
const CHECKPOINT_BYTES: u64 = 16 << 20;
const CHECKPOINT_AGE: Duration = Duration::from_secs(60);
/// A file takes no entries beyond this size.
const MAX_BYTES: u64 = 64 << 20;
/// The pause after a failed checkpoint.
const RETRY: Duration = Duration::from_secs(10);

/// The journal of the data directories below a folder.
pub struct Journal {
    disk: Arc<dyn Disk>,
    root: PathBuf,
    /// `None` while the journal is off.
    current: Mutex<Option<Current>>,
    /// Locked during a checkpoint.
    upkeep: Mutex<Upkeep>,
    /// The logs that must be synced before the retired files are removed. Locked before `current`, and never during I/O.
    retired_logs: Mutex<Vec<Arc<DurablePrefix>>>,
    members: Mutex<Vec<Weak<Member>>>,
    /// The original paths of the damaged files. They are renamed instead of removed, so that their warnings survive a restart.
    damaged: Vec<PathBuf>,
}

struct Current {
    file: Arc<JournalFile>,
    entries: u64,
    first_entry: Option<Instant>,
    logs: Vec<Arc<DurablePrefix>>,
}

struct JournalFile {
    writer: LogWriter,
    /// The number of durable entries.
    synced: AtomicU64,
}

#[derive(Default)]
struct Upkeep {
    last_number: u64,
    /// The files that take no more entries.
    retired: Vec<PathBuf>,
    failed_at: Option<Instant>,
    is_closed: bool,
}

impl Journal {
    /// The disk space that a journal can need.
    pub const SPACE: u64 = 2 * MAX_BYTES;

    /// Replays the journal of a folder, before any of its directories is opened. It is off until a checkpoint turns it on.
    ///
    /// # Errors
    /// If it cannot be read. A log that cannot be restored fails only the opening of its directory.
    pub fn open(disk: Arc<dyn Disk>, root: &Path) -> Result<Arc<Journal>> {
        let folder = root.join(FOLDER);
        let (live, kept) = (numbers(&*disk, root, LIVE)?, numbers(&*disk, root, DAMAGED)?);
        if let Err(error) = disk.sync_folder(&folder)
            && error.kind() != ErrorKind::NotFound
        {
            // A file that the last process removed could return.
            return Err(io_error(&folder)(error));
        }
        let last_number = live.iter().chain(&kept).max().copied().unwrap_or(0);
        let retired: Vec<PathBuf> = live.iter().map(|number| file_path(root, *number)).collect();
        let mut contents = Contents::default();
        for path in &retired {
            contents.add(path, &disk.read(path).map_err(io_error(path))?);
        }
        let logs = contents.replay(&*disk, root);
        let damaged = kept.iter().map(|number| file_path(root, *number)).chain(contents.damaged).collect();
        let upkeep = Mutex::new(Upkeep { last_number, retired, ..Upkeep::default() });
        let journal = Journal {
            disk,
            root: root.to_owned(),
            current: Mutex::default(),
            upkeep,
            retired_logs: Mutex::new(logs),
            members: Mutex::default(),
            damaged,
        };
        if let Err(error) = journal.checkpoint(false) {
            tracing::warn!(%error, "cannot empty the journal");
        }
        Ok(Arc::new(journal))
    }

    /// Checks that a local data directory can be used without its leaf, if it is `LEAF/databases/DATABASE/COPY`. Changes nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the leaf has to replay its journal first; [`Error::Io`].
    pub fn check_replayed(directory: &Path) -> Result<()> {
        let Ok(directory) = directory.canonicalize() else { return Ok(()) };
        let databases = directory.ancestors().nth(2).filter(|folder| folder.ends_with("databases"));
        let Some(root) = databases.and_then(Path::parent).filter(|root| root.join(FOLDER).is_dir()) else { return Ok(()) };
        let mut contents = Contents::default();
        for number in numbers(&LocalDisk, root, LIVE)? {
            let path = file_path(root, number);
            contents.add(&path, &std::fs::read(&path).map_err(io_error(&path))?);
        }
        let what = if let Some(file) = contents.damaged.first() {
            format!("the journal file {} is damaged", file.display())
        } else if let Some(log) = contents.incomplete_log(root, &directory) {
            format!("{} lacks commits that are in the leaf's journal", log.display())
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!("{what}: start the leaf on {} once to replay the journal, then stop it", root.display())))
    }

    /// A line for each damaged file, until an operator deletes it.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let paths = self.damaged.iter().flat_map(|path| [path.clone(), path.with_extension(DAMAGED)]);
        let what = "the journal was damaged, so partitions without another copy may have lost their last commits";
        paths
            .filter(|path| self.disk.length(path).is_ok())
            .map(|path| format!("{what}: verify recent writes, then delete {}", path.display()))
            .collect()
    }

    /// Whether [`Journal::checkpoint`] should run. Does not wait for the disk.
    #[must_use]
    pub fn is_due(&self, on: bool) -> bool {
        let Some(upkeep) = self.upkeep.try_lock().filter(|upkeep| !upkeep.is_closed) else { return false };
        if let Some(failed) = upkeep.failed_at {
            return failed.elapsed() >= RETRY;
        }
        self.current.lock().as_ref().map_or(on, |current| {
            !on || current.file.writer.sync_point().length >= CHECKPOINT_BYTES
                || current.first_entry.is_some_and(|first| first.elapsed() >= CHECKPOINT_AGE)
        })
    }

    /// Syncs the logs that rely on the journal, and empties it. Commits continue meanwhile. `on`: it takes entries afterwards.
    ///
    /// # Errors
    /// [`crate::Error::Io`]. The entries that may be needed are kept.
    pub fn checkpoint(&self, on: bool) -> Result<()> {
        self.rotate(&mut self.upkeep.lock(), on)
    }

    /// Turns the journal off for good, so that every directory is complete by itself.
    ///
    /// # Errors
    /// As [`Journal::checkpoint`].
    pub fn close(&self) -> Result<()> {
        self.upkeep.lock().is_closed = true;
        self.checkpoint(false)
    }

    fn rotate(&self, upkeep: &mut Upkeep, on: bool) -> Result<()> {
        // While a failed log keeps older files, new ones would pile up.
        let mut next = (on && !upkeep.is_closed && upkeep.retired.is_empty()).then(|| self.create(upkeep)).transpose();
        let mut retired_logs = self.retired_logs.lock();
        let previous = std::mem::replace(&mut *self.current.lock(), next.as_mut().ok().and_then(Option::take));
        retired_logs.extend(previous.iter().flat_map(|previous| &previous.logs).cloned());
        drop(retired_logs);
        upkeep.retired.extend(previous.map(|previous| previous.file.writer.path.clone()));
        let outcome = self.remove_retired(upkeep).and(next.map(drop));
        upkeep.failed_at = outcome.is_err().then(Instant::now);
        outcome
    }

    fn create(&self, upkeep: &mut Upkeep) -> Result<Current> {
        upkeep.last_number += 1;
        let path = file_path(&self.root, upkeep.last_number);
        let writer = LogWriter::create_in(&*self.disk, &self.root, FOLDER, path.clone(), true)
            .inspect_err(|_| drop(self.disk.remove(&path)))?;
        Ok(Current {
            file: Arc::new(JournalFile { writer, synced: AtomicU64::new(0) }),
            entries: 0,
            first_entry: None,
            logs: vec![],
        })
    }

    fn remove_retired(&self, upkeep: &mut Upkeep) -> Result<()> {
        if upkeep.retired.is_empty() {
            return Ok(());
        }
        let logs = self.retired_logs.lock().clone();
        // One failing log does not keep the others from being synced.
        logs.iter().map(|log| self.release(log)).fold(Ok(()), Result::and)?;
        for path in &upkeep.retired {
            let removed = if self.damaged.contains(path) {
                self.disk.rename(path, &path.with_extension(DAMAGED))
            } else {
                self.disk.remove(path)
            };
            match removed {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(io_error(path)(error)),
                _ => {}
            }
        }
        let folder = self.root.join(FOLDER);
        self.disk.create_folder(&folder).and_then(|()| self.disk.sync_folder(&folder)).map_err(io_error(&folder))?;
        upkeep.retired.clear();
        self.retired_logs.lock().clear();
        Ok(())
    }

    /// Makes a log independent of its entries so far.
    fn release(&self, log: &DurablePrefix) -> Result<()> {
        let is_removed = || self.disk.length(&log.path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        log.extend_to(log.written.load(Ordering::Acquire)).or_else(|error| if is_removed() { Ok(()) } else { Err(error) })
    }

    /// Admits a directory that is about to be opened. The entries of an earlier one at that path must never reach its logs.
    pub(crate) fn admit(self: &Arc<Self>, root: &Path) -> Result<Arc<Member>> {
        let member = Arc::new(Member { journal: Arc::clone(self), root: root.to_owned(), is_replaced: AtomicBool::new(false) });
        {
            let mut members = self.members.lock();
            members.retain(|other| other.strong_count() > 0);
            for earlier in members.iter().filter_map(Weak::upgrade).filter(|other| other.root == root) {
                earlier.is_replaced.store(true, Ordering::Relaxed);
            }
            members.push(Arc::downgrade(&member));
        }
        let own: Vec<_> = {
            let (retired, current) = (self.retired_logs.lock(), self.current.lock());
            let live = current.iter().flat_map(|current| &current.logs);
            retired.iter().chain(live).filter(|log| log.path.starts_with(root)).cloned().collect()
        };
        own.iter().try_for_each(|log| self.release(log))?;
        if !own.is_empty() && super::files(&*self.disk, root)?.is_empty() {
            self.checkpoint(false)?;
        }
        Ok(member)
    }
}

/// The numbers of the files with an extension, ascending.
fn numbers(disk: &dyn Disk, root: &Path, extension: &str) -> Result<Vec<u64>> {
    let folder = root.join(FOLDER);
    let names = disk.list(&folder).map_err(io_error(&folder))?;
    let mut numbers: Vec<u64> =
        names.iter().filter_map(|(name, _)| name.strip_suffix(extension)?.strip_suffix('.')?.parse().ok()).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn file_path(root: &Path, number: u64) -> PathBuf {
    root.join(FOLDER).join(format!("{number:020}.{LIVE}"))
}

/// A data directory that uses a journal.
pub(crate) struct Member {
    journal: Arc<Journal>,
    root: PathBuf,
    /// Another directory has its path now.
    is_replaced: AtomicBool,
}

/// Consecutive records of a log that are in one journal file.
#[derive(Clone)]
pub(super) struct Run {
    file: Weak<JournalFile>,
    /// The offset of the first in its log.
    pub start: u64,
    /// The number of the last entry, and the length of the journal file after it.
    entry: u64,
    length: u64,
}

impl Run {
    /// Returns whether the entries are durable.
    pub fn sync(&self) -> bool {
        let Some(file) = self.file.upgrade() else { return false };
        if file.synced.load(Ordering::Acquire) >= self.entry {
            return true;
        }
        let synced = file.writer.write().and_then(|()| file.writer.sync(&SyncPoint { length: self.length, run: None }));
        synced
            .inspect(|()| {
                file.synced.fetch_max(self.entry, Ordering::Release);
            })
            .is_ok()
    }
}

/// The last record of a log, to which its next entry refers.
pub(super) struct LastRecord {
    header: [u8; HEADER],
    /// `None` if it is not in the journal.
    pub run: Option<Run>,
}

impl LastRecord {
    /// Notes a record that was just written after `previous`, and adds it to the journal of `member` if possible.
    pub fn new(log: &LogWriter, record: &[u8], previous: Option<LastRecord>, member: Option<&Member>) -> Option<LastRecord> {
        let run = member.zip(previous).and_then(|(member, previous)| member.add(log, record, previous));
        Some(LastRecord { header: *record.first_chunk()?, run })
    }
}

impl Member {
    fn add(&self, log: &LogWriter, record: &[u8], previous: LastRecord) -> Option<Run> {
        let path = log.path.strip_prefix(&self.journal.root).ok()?.to_str().filter(|_| record.len() <= MAX_RECORD)?;
        let offset = log.length() - record.len() as u64;
        let body = Entry { path, offset, previous: &previous.header, record }.encode();
        let mut current = self.journal.current.lock();
        let Current { file, entries, first_entry, logs } = current.as_mut()?;
        let length = file.writer.sync_point().length + (HEADER + body.len()) as u64;
        if length > MAX_BYTES || self.is_replaced.load(Ordering::Relaxed) {
            return None;
        }
        file.writer.queue(*entries + 1, 0, file.synced.load(Ordering::Acquire), &body).ok()?;
        *entries += 1;
        first_entry.get_or_insert_with(Instant::now);
        let start = previous.run.filter(|run| run.file.as_ptr() == Arc::as_ptr(file)).map(|run| run.start);
        if start.is_none() && !logs.iter().any(|known| Arc::ptr_eq(known, &log.durable)) {
            logs.push(Arc::clone(&log.durable));
        }
        Some(Run { file: Arc::downgrade(file), start: start.unwrap_or(offset), entry: *entries, length })
    }
}
