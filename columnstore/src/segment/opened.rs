//! An open segment file, and the detection of changes under its mapping.
//!
//! A page is verified on first use. After that, a reader compares the file's [`FileStamp`], and verifies the mapping again if it
//! differs. Readers borrow it without a lock, so a repair does not replace an [`Opened`] but appends a successor.
//! It also outlives the mapping, which is evictable: a later mapping of the file shows the same changes.

use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;

use super::FileFingerprint;
use super::blobs::{BlobReader, UsedBlobs};
use super::cached_file::CachedFile;
use super::column_entry::{ColumnEntry, ColumnSlot};
use super::file::SegmentFile;
use super::footer::{ColumnFooter, decode_column, decode_footer, required_version};
use crate::cache::{CachedMap, Charged, Group, Member};
use crate::disk::atomic_bits::AtomicBits;
use crate::disk::waiting::{ensure_may_wait, may_wait};
use crate::disk::{Disk, FileBytes, FileStamp};
use crate::error::corrupt;
use crate::{Error, Result};

/// Monotonic time in nanoseconds, never 0.
pub(crate) fn ticks() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_nanos() as u64 + 1
}

type Pin = Arc<Member<ColumnEntry>>;

/// The entry of a column, which stays in the cache while this exists.
pub(super) struct PinnedEntry<'a> {
    pub opened: &'a Opened,
    /// Its place in the file.
    pub at: usize,
    entry: Pin,
}

impl Deref for PinnedEntry<'_> {
    type Target = ColumnEntry;

    fn deref(&self) -> &ColumnEntry {
        &self.entry
    }
}

impl<'a> PinnedEntry<'a> {
    /// Pins it for as long as the file is open.
    pub fn keep(self) -> &'a ColumnEntry {
        let borrowed = self.opened.borrowed.get_or_init(|| (0..self.opened.columns()).map(|_| OnceLock::new()).collect());
        borrowed[self.at].get_or_init(|| self.entry)
    }

    /// To be called before bytes of the column are verified.
    pub fn note_read(&self) {
        self.has_all_pages.get_or_init(|| self.opened.read.set(self.at));
        // Either the search for changes finds the bit, or the verification finds the change.
        fence(Ordering::SeqCst);
    }
}

/// Where the bytes of a file are from.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub disk: &'a Arc<dyn Disk>,
    /// Taken before the file was mapped.
    pub stamp: Option<FileStamp>,
}

pub(super) struct Opened {
    pub file: CachedFile,
    pub rows: u64,
    version: u32,
    /// The [`ColumnFooter::digest`] of each column. It also counts the rest of this value.
    digests: Charged<Vec<u32>>,
    entries: CachedMap<ColumnEntry>,
    /// The entries that callers have borrowed from the segment.
    borrowed: OnceLock<Box<[OnceLock<Pin>]>>,
    /// The columns that were ever opened.
    read: AtomicBits,
    /// The columns whose mapped bytes no longer match their checksums.
    changed: AtomicBits,
    /// The stamp for which `changed` is valid. Locked while the mapping is verified.
    stamp: Mutex<Option<FileStamp>>,
    /// When the stamp was last compared, in [`ticks`].
    compared: AtomicU64,
    /// Scans that began at or before this time may have read changed bytes.
    tainted: AtomicU64,
    is_lent: AtomicBool,
    /// Every byte was verified, so changes are also searched in columns that were not read.
    is_verified: AtomicBool,
    pub successor: OnceLock<Box<Opened>>,
}

impl Opened {
    /// Verifies the ends and the footer of a file. `origin` is `None` for bytes that cannot be read from the path again.
    pub fn new(path: &Path, bytes: FileBytes, expected: FileFingerprint, origin: Option<Origin<'_>>) -> Result<Opened> {
        let file = SegmentFile::open(path, bytes, expected)?;
        let (rows, footers) = decode_footer(file.footer()).map_err(|what| corrupt(path, &what))?;
        let (disk, stamp) = origin.map_or((None, None), |Origin { disk, stamp }| (Some(disk), stamp));
        let bytes = size_of::<Opened>() + footers.len() * size_of::<u32>() + footers.len() / 4;
        Ok(Opened {
            file: CachedFile::new(file, disk),
            rows,
            version: required_version(&footers),
            digests: Charged::new(footers.iter().map(ColumnFooter::digest).collect(), bytes),
            entries: CachedMap::default(),
            borrowed: OnceLock::new(),
            read: AtomicBits::new(footers.len()),
            changed: AtomicBits::new(footers.len()),
            stamp: Mutex::new(stamp),
            compared: AtomicU64::new(0),
            tainted: AtomicU64::new(0),
            is_lent: AtomicBool::new(false),
            is_verified: AtomicBool::new(false),
            successor: OnceLock::new(),
        })
    }

    /// The number of columns of the file.
    pub fn columns(&self) -> usize {
        self.digests.len()
    }

    /// The entry of a column, which is decoded unless it is cached.
    #[inline]
    pub fn entry(&self, path: &Path, at: usize, group: &Group) -> Result<PinnedEntry<'_>> {
        let entry = self.entries.get(at as u64).map_or_else(|| self.decode_entry(path, at, group), Ok)?;
        Ok(PinnedEntry { opened: self, at, entry })
    }

    #[cold]
    fn decode_entry(&self, path: &Path, at: usize, group: &Group) -> Result<Pin> {
        if at >= self.columns() {
            return Err(Error::Invalid(format!("column {at} does not exist in {}", path.display())));
        }
        ensure_may_wait()?;
        let file = self.file.pin(path)?;
        let Some(footer) = self.footer(&file, at) else {
            // A read error explains the mismatch.
            file.check(path, &file.footer_extent())?;
            return Err(corrupt(path, "its footer does not match its checksum"));
        };
        let bytes = footer.heap_bytes();
        Ok(self.entries.insert(at as u64, ColumnEntry::new(footer), bytes, group))
    }

    /// `None` if the footer has changed since it was verified.
    fn footer(&self, file: &SegmentFile, at: usize) -> Option<ColumnFooter> {
        decode_column(file.footer(), at, self.digests[at])
    }

    /// Verifies every byte of the file.
    pub fn verify(&self, path: &Path) -> Result<()> {
        let file = self.file.pin(path)?;
        // The file verifies its footer before it takes the first column.
        let verified = file.verify((0..self.columns()).filter_map(|at| Some(self.footer(&file, at)?.blobs())));
        // A read error explains the mismatch.
        file.check_since(path, 0)?;
        verified.map_err(|what| corrupt(path, &what))?;
        self.is_verified.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Whether all columns can be opened: correct checksums do not prove that.
    pub fn is_usable(&self, path: &Path) -> bool {
        let Ok(file) = self.file.pin(path) else { return false };
        (0..self.columns()).all(|at| self.footer(&file, at).is_some_and(|footer| check_column(&file, &footer).is_ok()))
    }

    /// Records that a column of an earlier opening reads these bytes in place of damaged ones.
    pub fn lend(&self) {
        self.is_lent.store(true, Ordering::SeqCst);
    }

    /// The format version that the file requires.
    pub fn version(&self) -> u32 {
        self.version
    }

    pub fn is_changed(&self, column: usize) -> bool {
        column < self.columns() && self.changed.contains(column)
    }

    pub fn compared(&self) -> u64 {
        self.compared.load(Ordering::Acquire)
    }

    /// Whether a scan that began at this time may have read changed bytes.
    pub fn taints(&self, began: u64) -> bool {
        self.tainted.load(Ordering::Acquire) >= began
    }

    /// Verifies the mapping if the stamp of the file differs. A file that was only touched, replaced or unlinked passes.
    pub fn compare_stamp(&self, disk: &dyn Disk, path: &Path) {
        let (now, stamp) = (ticks(), disk.stamp(path));
        let Some(mut known) = self.stamp.try_lock().or_else(|| may_wait().then(|| self.stamp.lock())) else { return };
        if *known != stamp {
            if !may_wait() {
                return;
            }
            self.find_changes(path);
            *known = stamp;
        }
        self.compared.fetch_max(now, Ordering::AcqRel);
    }

    /// Verifies the mapping, whatever the stamp of the file is.
    pub fn verify_mapping(&self, path: &Path) {
        if self.file.is_mapped() {
            let _verifying = self.stamp.lock();
            self.find_changes(path);
        }
    }

    fn find_changes(&self, path: &Path) {
        fence(Ordering::SeqCst);
        let (is_lent, is_verified) = (self.is_lent.load(Ordering::SeqCst), self.is_verified.load(Ordering::SeqCst));
        for at in self.changed.missing(0..self.columns()) {
            let is_read = is_lent || self.read.contains(at);
            if (is_read || is_verified) && self.has_changed(path, at, is_lent || is_verified) {
                self.changed.set(at);
                if is_read {
                    self.tainted.fetch_max(self.compared().max(1), Ordering::AcqRel);
                }
            }
        }
    }

    /// Verifies the pages of a column that were used. If an eviction has lost which those are, or `is_whole`, it verifies all.
    fn has_changed(&self, path: &Path, at: usize, is_whole: bool) -> bool {
        let entry = self.entries.get(at as u64);
        if let Some(entry) = entry.as_ref().filter(|entry| !is_whole && entry.has_all_pages.get() == Some(&true)) {
            return entry.blobs.have_changed();
        }
        let file = match self.file.pin(path) {
            Ok(file) => file,
            // Neither a refusal to wait nor the removal of an evicted file says anything about the bytes that were read.
            Err(error) => return !error.is_retryable() && !self.file.is_unlinked(path),
        };
        let differs = |footer: &ColumnFooter| {
            let mut blobs = footer.blobs().into_iter().filter(|blob| blob.length > 0);
            blobs.any(|blob| !file.paged(blob, "").is_ok_and(|blob| blob.verify()))
        };
        entry.map_or_else(|| self.footer(&file, at).is_none_or(|footer| differs(&footer)), |entry| differs(&entry.footer))
    }
}

/// Loads and validates all of a column, without repair.
pub(super) fn check_column(file: &SegmentFile, footer: &ColumnFooter) -> std::result::Result<(), String> {
    let blobs = BlobReader { file, used: &UsedBlobs::default(), repairs: None };
    ColumnSlot::new(footer).open(&blobs, footer, &Group::default()).map(drop)
}
