//! An open segment file, and the detection of changes under its mapping.
//!
//! A page is verified on first use. After that, a reader compares the file's [`FileStamp`], and verifies the mapping again if it
//! differs. Readers borrow footers without a lock, so a repair does not replace an [`Opened`] but appends a successor.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Instant;

use arrow::datatypes::DataType;
use parking_lot::Mutex;

use super::file::{Repairs, SegmentFile};
use super::footer::{ColumnFooter, decode_footer};
use super::{Column, FileFingerprint};
use crate::Result;
use crate::cache::{Cached, Group};
use crate::disk::{Disk, FileBytes, FileStamp};
use crate::error::corrupt;

/// Estimates the heap memory of an open column: its block directories and NULL bitmap. Decoded values are charged separately.
fn open_bytes(footer: &ColumnFooter) -> usize {
    const COLUMN_BYTES: usize = 2 << 10;
    const BLOCK_BYTES: usize = 24;
    let rows = footer.zone.rows as usize;
    let nulls = if (1..footer.zone.rows).contains(&footer.zone.nulls) { rows / 8 } else { 0 };
    COLUMN_BYTES + BLOCK_BYTES * (rows / crate::BLOCK_ROWS) + nulls
}

/// Monotonic time in nanoseconds, never 0.
pub(crate) fn ticks() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_nanos() as u64 + 1
}

/// A column and its children, each opened on first use and after an eviction.
pub(super) struct ColumnSlot {
    pub column: Cached<Column>,
    /// The pin of a column that was borrowed from the segment.
    pub borrowed: OnceLock<Arc<Column>>,
    pub children: Vec<ColumnSlot>,
    /// The type in which it is read, if that is wider than the stored one.
    wide: Option<DataType>,
    /// The same column in another type. Snapshots from before and after a widening share the file.
    next: OnceLock<Box<ColumnSlot>>,
}

impl ColumnSlot {
    fn new(footer: &ColumnFooter) -> ColumnSlot {
        ColumnSlot {
            column: Cached::default(),
            borrowed: OnceLock::new(),
            wide: None,
            next: OnceLock::new(),
            children: footer.children.iter().map(ColumnSlot::new).collect(),
        }
    }

    /// The slot that reads a top-level column in the type of its table.
    pub fn of_type(&self, footer: &ColumnFooter, ty: &DataType) -> &ColumnSlot {
        if !ty.is_numeric() || self.wide.as_ref().unwrap_or(&footer.ty) == ty {
            return self;
        }
        self.next.get_or_init(|| Box::new(ColumnSlot { wide: Some(ty.clone()), ..ColumnSlot::new(footer) })).of_type(footer, ty)
    }

    /// Opens the column with its descendants; `Err` describes the damage.
    pub fn open(
        &self,
        file: &SegmentFile,
        footer: &ColumnFooter,
        group: &Group,
        repairs: Repairs<'_>,
    ) -> std::result::Result<Arc<Column>, String> {
        if let Some(column) = self.column.get() {
            return Ok(column);
        }
        let children = self.children.iter().zip(&footer.children).map(|(slot, footer)| slot.open(file, footer, group, repairs));
        let children = children.collect::<std::result::Result<Vec<_>, _>>()?;
        let mut column = Column::open(file, footer, &children.iter().map(Arc::as_ref).collect::<Vec<_>>(), repairs)?;
        if let Some(ty) = &self.wide {
            Arc::get_mut(&mut column.encoded).ok_or("it cannot be widened")?.widen_to(ty);
        }
        Ok(self.column.insert(column, open_bytes(footer), group))
    }

    fn is_used(&self) -> bool {
        self.column.was_filled() || self.children.iter().chain(self.next.get().map(Box::as_ref)).any(ColumnSlot::is_used)
    }
}

pub(super) struct Opened {
    pub file: SegmentFile,
    pub rows: u64,
    pub footers: Vec<ColumnFooter>,
    pub columns: Vec<ColumnSlot>,
    /// The columns whose mapped bytes no longer match their checksums.
    changed: Vec<AtomicBool>,
    /// The stamp for which `changed` is valid. Locked while the mapping is verified.
    stamp: Mutex<Option<FileStamp>>,
    /// When the stamp was last compared, in [`ticks`].
    compared: AtomicU64,
    /// Scans that began at or before this time may have read changed bytes.
    tainted: AtomicU64,
    is_lent: AtomicBool,
    pub successor: OnceLock<Box<Opened>>,
}

impl Opened {
    /// Verifies the ends and the footer of a file. `stamp` was taken before the file was mapped.
    pub fn new(path: &Path, bytes: FileBytes, expected: FileFingerprint, stamp: Option<FileStamp>) -> Result<Opened> {
        let file = SegmentFile::open(path, bytes, expected)?;
        let (rows, footers) = decode_footer(file.footer()).map_err(|what| corrupt(path, &what))?;
        let (columns, changed) = footers.iter().map(|footer| (ColumnSlot::new(footer), AtomicBool::new(false))).unzip();
        let (compared, tainted, is_lent, successor) = Default::default();
        Ok(Opened { file, rows, footers, columns, changed, stamp: Mutex::new(stamp), compared, tainted, is_lent, successor })
    }

    /// Verifies every byte of the file.
    pub fn verify(&self, path: &Path) -> Result<()> {
        let verified = self.file.verify(self.footers.iter().map(ColumnFooter::blobs));
        // A read error explains the mismatch.
        self.file.check_since(path, 0)?;
        verified.map_err(|what| corrupt(path, &what))
    }

    /// Whether all columns can be opened: correct checksums do not prove that.
    pub fn is_usable(&self) -> bool {
        self.footers.iter().all(|footer| self.check_column(footer).is_ok())
    }

    /// Loads and validates all of a column, without repair.
    pub fn check_column(&self, footer: &ColumnFooter) -> std::result::Result<(), String> {
        ColumnSlot::new(footer).open(&self.file, footer, &Group::default(), None).map(drop)
    }

    /// Records that a column of an earlier opening reads these bytes in place of damaged ones.
    pub fn lend(&self) {
        self.is_lent.store(true, Ordering::SeqCst);
    }

    /// The format version that the file requires.
    pub fn version(&self) -> u32 {
        super::footer::required_version(&self.footers)
    }

    pub fn is_changed(&self, column: usize) -> bool {
        self.changed.get(column).is_some_and(|changed| changed.load(Ordering::SeqCst))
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
        let mut known = self.stamp.lock();
        if *known != stamp {
            self.find_changes();
            *known = stamp;
        }
        self.compared.fetch_max(now, Ordering::AcqRel);
    }

    /// Verifies the mapping, whatever the stamp of the file is.
    pub fn verify_mapping(&self) {
        if self.file.is_mapped() {
            let _verifying = self.stamp.lock();
            self.find_changes();
        }
    }

    fn find_changes(&self) {
        for (at, footer) in self.footers.iter().enumerate().filter(|(at, _)| !self.is_changed(*at)) {
            if footer.blobs().into_iter().any(|blob| self.file.has_changed(blob)) {
                self.changed[at].store(true, Ordering::SeqCst);
                // A reader opens the column and then checks the flag. Arm may move the acquire load below before the store.
                fence(Ordering::SeqCst);
                if self.columns[at].is_used() || self.is_lent.load(Ordering::SeqCst) {
                    self.tainted.fetch_max(self.compared().max(1), Ordering::AcqRel);
                }
            }
        }
    }
}
