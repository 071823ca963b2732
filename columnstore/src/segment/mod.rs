//! A segment: up to 2^20 rows of a partition in immutable files, usually one, read through memory maps. Rows that are not in a file yet are
//! read as a segment too, whose bytes are in memory.

mod aligned;
mod blobs;
mod build;
mod cached_file;
mod children;
mod claim;
mod collated;
pub(crate) mod collated_filter;
mod column;
mod column_entry;
mod file;
mod footer;
mod heap_column;
mod in_memory;
pub(crate) mod index_reader;
mod indexes;
mod json;
mod new_file;
mod opened;
mod page_repair;
mod patched;
pub(crate) mod pinned_footer;
mod rows;
mod sketch;
pub(crate) mod sort;
mod state_file;
mod states;
mod stored;
mod verified_file;

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;

use crate::definition::TableDef;
use crate::disk::waiting::{ensure_may_wait, without_waiting};
use crate::encoding::Encoding;
use crate::error::corrupt;
use crate::index::frequent::Frequent;
use crate::index::sketch::Sketch;
use crate::index::summary::{Summary, summarize};
use crate::index::zone::{Verdict, Zone};
use crate::{Error, Predicate, Result};
use heap_column::HeapColumn;
use patched::Sharing;
use stored::SegmentSource;

pub(crate) use crate::options::integrity::FileFingerprint;
pub(crate) use build::{ColumnSource, SegmentFormat, build_segment};
pub(crate) use claim::{Claim, Claims};
pub use column::{Column, FilterCounters, PreparedFilter};
pub(crate) use in_memory::IndexedRows;
pub(crate) use indexes::WakeIndexer;
pub use new_file::NewFile;
pub(crate) use new_file::relative_name;
pub(crate) use opened::ticks;
pub(crate) use state_file::NewState;
pub use state_file::ViewState;
pub(crate) use states::StateFolder;
pub(crate) use stored::{SegmentDisk, StoredSegment};
pub use verified_file::VerifiedFile;
pub(crate) use verified_file::check_fingerprint;

/// A thread that must not wait may encode this many rows in memory.
const QUICKLY_ENCODED: usize = 4 * crate::BLOCK_ROWS;

/// A segment of a table. Its file is opened when first needed, each column is checked when first used.
pub struct Segment {
    stored: Arc<StoredSegment>,
    def: Arc<TableDef>,
    /// Numbers of the file's columns, where they are not those of `def`.
    foreign: Option<Arc<[u32]>>,
    /// Where the column of each ordinal is, if there are foreign columns; otherwise it is at its ordinal.
    places: Vec<ColumnPlace>,
    /// The rows, if it has no file.
    memory: Option<Arc<IndexedRows>>,
    sharing: Sharing,
}

/// Where a column of a table is in a segment.
enum ColumnPlace {
    /// In the file, at this place.
    File(usize),
    /// In no file: it is built on first use.
    Heap(OnceLock<Box<HeapColumn>>),
}

/// What `stoa inspect` shows of a column of a segment.
#[derive(Clone, Debug)]
pub struct ColumnInfo {
    /// A description of the encoding.
    pub encoding: String,
    /// Size of the values before encoding.
    pub raw_bytes: u64,
    /// Size of the encoded values.
    pub bytes: u64,
    /// Size of the block zone maps.
    pub block_zone_bytes: u64,
    /// Distinct values and size of the bitmap index, if there is one.
    pub bitmap_index: Option<(usize, u64)>,
    /// The zone map.
    pub zone: Zone,
    /// Estimate of the distinct values.
    pub distinct: u64,
}

/// What a column takes in a segment.
#[derive(Clone, Copy, Debug)]
pub struct StoredColumn<'a> {
    /// Its encoding.
    pub encoding: Encoding,
    /// Size of the values before encoding.
    pub raw_bytes: u64,
    /// Size of the encoded values and their block zone maps.
    pub bytes: u64,
    /// Size of the bitmap index; 0: there is none.
    pub index_bytes: u64,
    /// The zone map.
    pub zone: &'a Zone,
    /// Estimate of the distinct values; an upper bound for rows in memory.
    pub distinct: u64,
}

impl Segment {
    /// A segment of table `def` whose file is written. It is there to stay. `foreign`: the numbers of the file's columns, if they are
    /// not those of the table.
    pub(crate) fn new(
        disk: SegmentDisk,
        id: u64,
        rows: usize,
        path: PathBuf,
        written: FileFingerprint,
        def: &Arc<TableDef>,
        foreign: Option<&Arc<[u32]>>,
    ) -> Segment {
        let columns = foreign.map_or(def.columns.len(), |numbers| numbers.len());
        let stored = StoredSegment::new(id, rows, columns, path, SegmentSource::Disk(disk), written);
        Segment::through(Arc::new(stored), def, foreign.cloned())
    }

    fn through(stored: Arc<StoredSegment>, def: &Arc<TableDef>, numbers: Option<Arc<[u32]>>) -> Segment {
        let wanted = def.column_numbers();
        let foreign = numbers.filter(|numbers| **numbers != *wanted);
        let place = |numbers: &[u32], wanted: &u32| match numbers.iter().position(|number| number == wanted) {
            Some(at) => ColumnPlace::File(at),
            None => ColumnPlace::Heap(OnceLock::new()),
        };
        let places = foreign.iter().flat_map(|numbers| wanted.iter().map(|wanted| place(numbers, wanted))).collect();
        Segment { stored, def: Arc::clone(def), foreign, places, memory: None, sharing: Sharing::Whole }
    }

    /// The same segment, read through an altered definition of its table.
    pub(crate) fn altered(&self, def: &Arc<TableDef>) -> Segment {
        let own = self.own_file_as(def);
        match self.patched_at() {
            Some(since) => own.with_bases(self.bases().iter().map(Arc::as_ref), since),
            None => own,
        }
    }

    /// The same without its bases.
    fn own_file_as(&self, def: &Arc<TableDef>) -> Segment {
        let numbers = self.foreign.clone().unwrap_or_else(|| self.def.column_numbers().into());
        Segment::through(Arc::clone(&self.stored), def, Some(numbers))
    }

    /// The same segment with the indexes of `def`, which may have changed since it was written.
    pub(crate) fn with_indexes_of(self: &Arc<Self>, def: &Arc<TableDef>) -> Arc<Segment> {
        if self.def.indexes() == def.indexes() { Arc::clone(self) } else { Arc::new(self.altered(def)) }
    }

    /// The numbers of the file's columns, if they are not those of the table.
    pub(crate) fn foreign_columns(&self) -> Option<&Arc<[u32]>> {
        self.foreign.as_ref()
    }

    /// Its number, unique in the data directory.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.stored.id
    }

    /// Rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.stored.rows
    }

    /// Columns of its table.
    pub(crate) fn ordinals(&self) -> usize {
        self.def.columns.len()
    }

    /// Its file. After an update of some columns, that has only these.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.stored.path
    }

    /// Size of its files.
    #[must_use]
    pub fn bytes_on_disk(&self) -> u64 {
        self.files().map(|file| file.written.length).fold(0, u64::wrapping_add)
    }

    pub(crate) fn fingerprint(&self) -> FileFingerprint {
        self.stored.written
    }

    /// Its file, for verification and repair.
    pub(crate) fn file(&self) -> &StoredSegment {
        &self.stored
    }

    /// A column. The first use checks its bytes. A damaged file is repaired if there is another copy.
    /// The column stays in memory for the life of the segment.
    ///
    /// # Errors
    /// [`Error::Corrupt`] that names file and column; [`Error::Io`].
    pub fn column(&self, ordinal: usize) -> Result<&Column> {
        self.child(ordinal, &[])
    }

    /// Whether [`Segment::column`] returns at once, without verifying, repairing or encoding many values.
    #[must_use]
    pub fn is_ready(&self, ordinal: usize) -> bool {
        without_waiting(|| self.pin(ordinal).is_ok_and(|column| column.encoded().load_all().is_ok())) == Some(true)
    }

    /// Checks the file for changes before a point query, unless that was just done. Returns whether it has always been intact.
    #[must_use]
    pub fn begin_lookup(&self) -> bool {
        self.files().fold(true, |is_intact, file| file.begin_lookup() & is_intact)
    }

    /// Where in the file a column is, or its slot on the heap.
    fn place(&self, ordinal: usize) -> std::result::Result<usize, &OnceLock<Box<HeapColumn>>> {
        match self.places.get(ordinal) {
            _ if self.places.is_empty() => Ok(ordinal),
            Some(ColumnPlace::File(at)) => Ok(*at),
            Some(ColumnPlace::Heap(slot)) => Err(slot),
            // An ordinal that no file has.
            None => Ok(usize::MAX),
        }
    }

    fn on_heap<'a>(&'a self, ordinal: usize, slot: &'a OnceLock<Box<HeapColumn>>) -> Result<&'a HeapColumn> {
        if let Some(column) = slot.get() {
            return Ok(column);
        }
        if self.memory.is_some() && self.rows() > QUICKLY_ENCODED {
            ensure_may_wait()?;
        }
        let made = Box::new(match &self.memory {
            Some(memory) => build::build_in_memory(&memory.columns[ordinal])?,
            None => HeapColumn::initial(&self.def, ordinal, self.rows())?,
        });
        Ok(slot.get_or_init(|| made))
    }

    /// Rows of a column in its canonical type, whatever their encoding gives; see [`Column::read`].
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn values(&self, ordinal: usize, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        let read = self.pin(ordinal)?.read(first_row, rows, selection)?;
        let wanted = &self.def.columns[ordinal].ty;
        if read.data_type() == wanted { Ok(read) } else { Ok(arrow::compute::cast(&read, wanted)?) }
    }

    fn column_error(&self, ordinal: usize, what: &str) -> Error {
        corrupt(
            self.owner(ordinal).path(),
            &format!("column '{}': {what}", self.def.columns.get(ordinal).map_or("", |c| &c.name)),
        )
    }

    /// The zone map of a column, without touching the column's bytes. It stays in memory for the life of the segment.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn zone(&self, ordinal: usize) -> Result<&Zone> {
        Ok(&self.pin_footer(ordinal, &[])?.keep().zone)
    }

    /// The verdict of a column's zone map about a predicate, from the footer alone.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn verdict(&self, ordinal: usize, predicate: &Predicate) -> Result<Verdict> {
        self.child_verdict(ordinal, &[], predicate)
    }

    /// The figures of a column.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn column_info(&self, ordinal: usize) -> Result<ColumnInfo> {
        let column = self.pin(ordinal)?;
        let footer = self.footer(ordinal)?;
        let [bytes, block_zone_bytes, _] = footer.sizes();
        Ok(ColumnInfo {
            encoding: column.encoded().describe(),
            raw_bytes: footer.raw_bytes,
            bytes,
            block_zone_bytes,
            bitmap_index: column.bitmap_index().map(|index| (index.values(), footer.bitmap_index.length)),
            zone: footer.zone.clone(),
            distinct: if self.is_in_memory() { self.value_counts(ordinal)?.0.estimate() } else { footer.distinct },
        })
    }

    /// What a column takes, from the footer alone. It stays in memory for the life of the segment.
    ///
    /// # Errors
    /// If the footer cannot be read, or there is no such column.
    pub fn stored_column(&self, ordinal: usize) -> Result<StoredColumn<'_>> {
        self.stored_child(ordinal, &[])
    }

    /// The same for a child column; see [`Segment::child`].
    ///
    /// # Errors
    /// As [`Segment::stored_column`].
    pub fn stored_child(&self, ordinal: usize, path: &[usize]) -> Result<StoredColumn<'_>> {
        Ok(self.pin_footer(ordinal, path)?.keep().stored())
    }

    /// The encoding of a column, which is not opened for it.
    ///
    /// # Errors
    /// If the footer cannot be read, or there is no such column.
    pub fn encoding(&self, ordinal: usize) -> Result<Encoding> {
        Ok(self.footer(ordinal)?.encoding)
    }

    /// The sketch and the frequent values of a column. Rows in memory are counted on first use.
    pub(crate) fn value_counts(&self, ordinal: usize) -> Result<(Sketch, Frequent)> {
        let (Some(memory), Err(slot)) = (&self.memory, self.place(ordinal)) else {
            let footer = self.footer(ordinal)?;
            let stored = &self.owner(ordinal).stored;
            let sketch = footer.sketch.read(|| stored.current()?.file.pin(&stored.path).ok());
            return Ok((sketch.ok_or_else(|| self.column_error(ordinal, "its sketch is damaged"))?, footer.frequent));
        };
        let (sketch, frequent) = self.on_heap(ordinal, slot)?.counts.get_or_init(|| {
            let Summary { sketch, frequent, .. } = summarize(&memory.columns[ordinal], 0);
            (sketch, frequent)
        });
        Ok((sketch.clone(), *frequent))
    }

    /// Size of a column's values before encoding, and encoded.
    pub(crate) fn sizes(&self, ordinal: usize) -> Result<(u64, u64)> {
        let footer = self.footer(ordinal)?;
        Ok((footer.raw_bytes, footer.sizes().iter().sum()))
    }

    fn no_column(&self, ordinal: usize) -> Error {
        Error::Invalid(format!("column {ordinal} does not exist in {}", self.path().display()))
    }

    /// All rows of some columns, as [`Segment::values`].
    pub(crate) fn whole(&self, columns: &[u32]) -> Result<Vec<ArrayRef>> {
        columns.iter().map(|column| self.values(*column as usize, 0, self.rows(), None)).collect()
    }

    /// Checks the ends of its own file and every column's bytes against their checksums, without repairing it.
    pub(crate) fn verify(&self) -> Result<()> {
        let file = self.stored.opened_without_repair()?.file.pin(self.path())?;
        (0..self.def.columns.len()).filter(|ordinal| self.place(*ordinal).is_ok()).try_for_each(|ordinal| {
            let footer = self.footer(ordinal)?;
            let checked = opened::check_column(&file, &footer);
            file.check(self.path(), &footer.extent())?;
            checked.map_err(|what| self.column_error(ordinal, &what))
        })
    }

    /// The format version that it requires.
    pub(crate) fn version(&self) -> Result<u32> {
        if self.bases().is_empty() { Ok(self.stored.opened()?.version()) } else { Ok(crate::version::VERSION_5) }
    }

    /// Sets whether its own file is deleted with the last user of the segment: until its commit, and after its table was dropped.
    pub(crate) fn set_delete_on_drop(&self, delete_on_drop: bool) {
        self.stored.delete_on_drop.store(delete_on_drop, Ordering::Relaxed);
        self.stored.is_new.fetch_and(delete_on_drop, Ordering::Relaxed);
    }
}
