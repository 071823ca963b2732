//! The disk space that a node keeps so that data can still be deleted when its disk is full.
//!
//! The *room* of a disk is its free space plus a ballast file, which other programs cannot take. Each [`Purpose`] must leave a part of the
//! room to the more urgent ones. The ballast shrinks when an admitted write finds no free space, and grows back when there is some.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The name of the ballast file.
pub(crate) const BALLAST: &str = "reserve";
/// The reserve is an eighth of the disk, up to this size. Half of it is ballast.
const MAX_RESERVE: u64 = 128 << 20;
/// A disk with more room needs at most [`MIN_BALLAST`], and is measured only once per [`CREDIT`] written bytes.
const AMPLE: u64 = 1 << 30;
const CREDIT: u64 = 4 << 20;
const MIN_BALLAST: u64 = 256 << 10;
/// For partial blocks, folders and small files.
const SLACK: u64 = 32 << 10;
/// Space counts as short for this long afterwards, so that all partitions of a deletion see the shortage.
const SHORTAGE: Duration = Duration::from_secs(10);

/// The reserves that serve all data directories below their folders.
static SHARED: Mutex<Vec<Weak<Reserve>>> = Mutex::new(Vec::new());

/// What disk space is needed for, the least urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// New rows, derived files and ordinary merges.
    Growth,
    /// Rows and segments that a master has accepted.
    Accepted,
    /// Segments that replace larger or damaged files, and the tables and sequence values that DDL needs.
    Reclaim,
    Checkpoint,
    /// Log records of deletions and decisions.
    Deletion,
}

/// The reserve of a data directory or a leaf.
pub struct Reserve {
    folder: PathBuf,
    /// Bytes that are admitted without a measurement.
    credit: AtomicU64,
    /// There is ballast even while room is ample.
    is_permanent: AtomicBool,
    is_short: AtomicBool,
    /// When space was last found short. Locked while the ballast changes.
    last_shortage: Mutex<Option<Instant>>,
}

/// A measurement, in bytes.
struct Space {
    free: u64,
    ballast: u64,
    reserve: u64,
}

impl Space {
    fn floor(&self, purpose: Purpose) -> u64 {
        match purpose {
            Purpose::Growth => self.reserve,
            Purpose::Accepted => self.reserve / 4,
            Purpose::Reclaim => self.reserve / 8,
            Purpose::Checkpoint => self.reserve / 16,
            Purpose::Deletion => 0,
        }
    }

    fn usable(&self, purpose: Purpose) -> u64 {
        self.free.saturating_add(self.ballast).saturating_sub(self.floor(purpose))
    }
}

impl Reserve {
    /// The reserve that serves a folder, whose lock the caller holds. Frees enough space for the small files of a start.
    pub(crate) fn of(folder: &Path) -> Arc<Reserve> {
        let shared = SHARED.lock().iter().filter_map(Weak::upgrade).find(|shared| folder.starts_with(&shared.folder));
        let reserve = shared.unwrap_or_else(|| {
            let (credit, is_permanent, is_short, last_shortage) = Default::default();
            Arc::new(Reserve { folder: folder.to_owned(), credit, is_permanent, is_short, last_shortage })
        });
        reserve.release(0);
        reserve
    }

    /// One reserve for all data directories that are opened below a locked folder.
    #[must_use]
    pub fn shared(folder: &Path) -> Arc<Reserve> {
        let (reserve, mut all) = (Reserve::of(folder), SHARED.lock());
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&reserve));
        reserve.make_permanent();
        reserve
    }

    /// Keeps some ballast even on a disk with ample room, which another program may fill at any time.
    pub fn make_permanent(&self) {
        if !self.is_permanent.swap(true, Relaxed) {
            self.replenish();
        }
    }

    /// The bytes that new rows may take, if known. A periodic call keeps the ballast of an idle node at its size.
    #[must_use]
    pub fn available(&self) -> Option<u64> {
        Some(self.replenish()?.usable(Purpose::Growth))
    }

    /// Whether the space of deleted rows is needed soon.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Relaxed)
    }

    /// How many bytes must be freed before so many may be written.
    pub(crate) fn shortfall(&self, purpose: Purpose, bytes: u64) -> u64 {
        let lacking = |space: Space| bytes.saturating_add(space.floor(purpose)).saturating_sub(space.usable(Purpose::Deletion));
        self.replenish().map_or(0, lacking)
    }

    /// Fails if so many bytes must not be written.
    pub(crate) fn admit(&self, purpose: Purpose, bytes: u64) -> io::Result<()> {
        let credit = self.credit.load(Relaxed);
        if credit > bytes && self.credit.compare_exchange(credit, credit - bytes, Relaxed, Relaxed).is_ok() {
            return Ok(());
        }
        self.admit_measured(purpose, bytes)
    }

    /// The same, without relying on an earlier measurement.
    pub(super) fn admit_measured(&self, purpose: Purpose, bytes: u64) -> io::Result<()> {
        // A deletion may still fit into space that its log has already.
        let lacking = self.replenish().filter(|space| purpose != Purpose::Deletion && space.usable(purpose) < bytes);
        let Some(Space { reserve, .. }) = lacking else { return Ok(()) };
        let what = format!("No space left on device: the last {} MiB are reserved for deleting data", reserve.div_ceil(1 << 20));
        Err(io::Error::new(io::ErrorKind::StorageFull, format!("{what}; free space with DELETE, TRUNCATE or DROP")))
    }

    /// Shrinks the ballast until so many bytes are free. Returns whether a write that found the disk full should try again.
    pub(super) fn release(&self, bytes: u64) -> bool {
        let _resizing = self.last_shortage.lock();
        let Some(Space { free, ballast, .. }) = self.measure().filter(|space| space.free < AMPLE) else { return false };
        self.credit.store(0, Relaxed);
        let missing = (bytes + SLACK).saturating_sub(free);
        missing == 0 || self.open_ballast().and_then(|file| file.set_len(ballast.saturating_sub(missing))).is_ok()
    }

    /// Measures the disk, and grows the ballast if there is space for it.
    fn replenish(&self) -> Option<Space> {
        let mut last_shortage = self.last_shortage.lock();
        let space = self.measure()?;
        let (room, half) = (space.usable(Purpose::Deletion), space.reserve / 2);
        self.credit.store(if room < AMPLE { 0 } else { CREDIT }, Relaxed);
        if room < 4 * space.reserve {
            *last_shortage = Some(Instant::now());
        }
        self.is_short.store(last_shortage.is_some_and(|at| at.elapsed() < SHORTAGE), Relaxed);
        let least = if self.is_permanent.load(Relaxed) { MIN_BALLAST } else { 0 };
        let wanted = if room < AMPLE { half.min(room.saturating_sub(4 * SLACK)) } else { least };
        if wanted > space.ballast {
            // Without ballast, the floors still protect the reserve from this node's own writes.
            let _ = self.open_ballast().and_then(|file| fs4::FileExt::allocate(&file, wanted));
        }
        Some(space)
    }

    /// `None` if the file system does not report its size.
    fn measure(&self) -> Option<Space> {
        let disk = fs4::statvfs(&self.folder).ok().filter(|disk| disk.total_space() > 0)?;
        let ballast = fs::metadata(self.folder.join(BALLAST)).map_or(0, |file| file.len());
        Some(Space { free: disk.available_space(), ballast, reserve: MAX_RESERVE.min(disk.total_space() / 8) })
    }

    fn open_ballast(&self) -> io::Result<File> {
        super::private::private_file().create(true).truncate(false).open(self.folder.join(BALLAST))
    }
}
