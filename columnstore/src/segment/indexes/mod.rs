//! The index files of a segment: `<segment>.<owner>.index`, beside its own file.
//!
//! They are derived data. Each copy builds its own, and they are not logged, synced, shipped or backed up. A damaged one is discarded and
//! built again. Until then scans do without it, and the check of a unique key builds it on the spot.
//!
//! A unique key has a hash index and an ordered one, but only the latter if the segment [is sorted](Segment::sorted_key_index) by it.
//!
//! Earlier releases stored a hash index for each prefix of a secondary index. These *legacy* files serve equalities until the segment has
//! its ordered indexes.

mod files;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;
use parking_lot::{Mutex, RwLock};
use stoa_kernels::hash::combine;
use stoa_types::KeyColumn;

use self::files::IndexFiles;
use super::index_reader::IndexReader;
use super::stored::StoredSegment;
use super::{Segment, SegmentDisk, ticks};
use crate::cache::{CachedMap, Group, Member};
use crate::definition::collation::comparison_key;
use crate::definition::indexes::ordered_column;
use crate::disk::Disk;
use crate::disk::FileBytes;
use crate::disk::mapped::failed;
use crate::disk::waiting::{ensure_may_wait, may_wait};
use crate::error::{corrupt, io_error};
use crate::index::key_encoding::MAX_KEY_BYTES;
use crate::index::key_index::spread;
use crate::index::ordered::Search;
use crate::index::pages::Damaged;
use crate::index::segment_index::{IndexKind, SegmentIndex, is_integer_key};
use crate::{Datum, Result};

/// Smaller segments build their indexes in memory on first use, which costs about as much as opening a file.
const MIN_FILE_ROWS: usize = 4096;
/// The zone maps of a sorted column find a longer key if at most this many rows share one of its values, on average.
const MAX_RUN: u64 = 16;

/// Asks the data directory to build missing index files.
pub(crate) type WakeIndexer = Arc<OnceLock<Box<dyn Fn() + Send + Sync>>>;

type Probed<T> = std::result::Result<T, Damaged>;

/// The indexes that a segment has.
#[derive(Default)]
pub(super) struct Indexes {
    /// The [owners](Segment::index_owner) of those that have a file.
    known: RwLock<BTreeSet<u64>>,
    /// The open ones, and those that have no file because the segment is too small or the disk does not take it.
    cached: CachedMap<SegmentIndex>,
    /// The hash indexes that a sorted segment does without.
    needless: RwLock<BTreeSet<u64>>,
    /// Held while a file is written or removed. Commits may wait for it, so its holder never yields to the scheduler.
    writing: Mutex<()>,
    /// Keeps a statement and the background pass from doing the same build.
    building: Mutex<()>,
}

impl StoredSegment {
    /// Where its index files are, if it has any.
    fn index_home(&self) -> Option<&SegmentDisk> {
        self.home().filter(|home| home.indexer.is_some() && self.rows >= MIN_FILE_ROWS)
    }

    /// Whether its indexes are files.
    pub(crate) fn stores_indexes(&self) -> bool {
        self.index_home().is_some()
    }

    fn index_path(&self, owner: u64) -> PathBuf {
        self.path.with_extension(format!("{owner:016x}.index"))
    }

    fn has_index(&self, owner: u64) -> bool {
        self.indexes.known.read().contains(&owner)
    }

    fn map_index(&self, owner: u64) -> Option<SegmentIndex> {
        self.map_index_with(owner, FileBytes::expect_lookups)
    }

    fn map_index_with(&self, owner: u64, advise: fn(&FileBytes)) -> Option<SegmentIndex> {
        SegmentIndex::open(owner, self.index_home()?.disk.map(&self.index_path(owner)).inspect(advise).ok()?).ok()
    }

    fn cache_index(&self, owner: u64, index: SegmentIndex) -> Arc<Member<SegmentIndex>> {
        let bytes = index.heap_bytes();
        self.indexes.cached.insert(owner, index, bytes, &Group::default())
    }

    /// Runs `probe` on an index; `None` if that is missing.
    fn try_index<T>(&self, owner: u64, probe: impl Fn(&SegmentIndex) -> Probed<T>) -> Option<Probed<T>> {
        if let Some(cached) = self.indexes.cached.get(owner) {
            return Some(probe(&cached));
        }
        if !self.has_index(owner) || !may_wait() {
            return None;
        }
        let Some(mapped) = self.map_index(owner) else { return Some(Err(Damaged)) };
        let pinned = self.cache_index(owner, mapped);
        if !self.has_index(owner) {
            // It was removed meanwhile.
            self.indexes.cached.remove(owner);
        }
        Some(probe(&pinned))
    }

    /// The same; also `None` if the index turns out to be damaged, and is discarded.
    fn probe_index<T>(&self, owner: u64, probe: impl Fn(&SegmentIndex) -> Probed<T>) -> Option<T> {
        self.try_index(owner, probe)?.inspect_err(|Damaged| self.discard_index(owner)).ok()
    }

    fn lacks_index(&self, owner: u64) -> bool {
        !self.has_index(owner) && !self.indexes.needless.read().contains(&owner)
    }

    /// Removes a damaged index, and has it rebuilt.
    pub(super) fn discard_index(&self, owner: u64) {
        if self.has_index(owner) && may_wait() {
            tracing::warn!(file = %self.index_path(owner).display(), "an index file is unreadable and will be rebuilt");
            self.remove_indexes(|other| other == owner);
            if let Some(wake) = self.home().and_then(|home| home.indexer.as_ref()?.get()) {
                wake();
            }
        }
    }

    fn write_index(&self, owner: u64, bytes: &[u8]) -> Result<()> {
        let (Some(SegmentDisk { disk, .. }), path) = (self.index_home(), self.index_path(owner)) else { return Ok(()) };
        let _ = disk.remove(&path);
        disk.create(&path)
            .and_then(|file| file.append(bytes))
            .inspect_err(|_| drop(disk.remove(&path)))
            .map_err(io_error(&path))?;
        self.indexes.known.write().insert(owner);
        self.indexes.cached.remove(owner);
        Ok(())
    }

    pub(super) fn remove_indexes(&self, is_removed: impl Fn(u64) -> bool) {
        let _writing = self.indexes.writing.lock();
        let removed: Vec<u64> = self.indexes.known.read().iter().copied().filter(|owner| is_removed(*owner)).collect();
        for owner in removed {
            self.indexes.known.write().remove(&owner);
            self.indexes.cached.remove(owner);
            if let Some(home) = self.index_home() {
                // Otherwise it is removed when the directory is next opened.
                let _ = home.disk.remove(&self.index_path(owner));
            }
        }
    }
}

impl Segment {
    pub(crate) fn index_files(&self) -> IndexFiles<'_> {
        IndexFiles(self)
    }

    /// Identifies an index by the segment's content and the numbers of its columns, which no ALTER TABLE reuses.
    fn index_owner(&self, columns: &[u32]) -> u64 {
        let number = |ordinal: &u32| self.def.layout.columns.get(*ordinal as usize).map_or(*ordinal, |column| column.number);
        let file = self.fingerprint();
        columns.iter().map(number).map(u64::from).fold(combine(file.footer_checksum, file.length), combine)
    }

    /// The same for any kind. That of an ordered index also covers what its keys depend on, so a change of type cannot outdate it.
    fn owner_of(&self, kind: IndexKind, columns: &[u32]) -> u64 {
        let unit = |ordinal: &u32| match self.def.columns[*ordinal as usize].ty {
            DataType::Decimal64(_, scale) | DataType::Decimal128(_, scale) => u64::from(scale.cast_unsigned()),
            DataType::Float32 | DataType::Float64 => 256,
            DataType::Timestamp(..) => 257,
            _ => 0,
        };
        match kind {
            IndexKind::Equality => self.index_owner(columns),
            IndexKind::Ordered => columns.iter().map(unit).fold(combine(self.index_owner(columns), u64::MAX), combine),
        }
    }

    /// A search in an ordered index, and its owner.
    pub(super) fn search_ordered(&self, columns: &[u32]) -> Option<(u64, Search)> {
        let search = |index: &SegmentIndex| {
            if let SegmentIndex::Ordered(index) = index { index.search(self.rows()) } else { Err(Damaged) }
        };
        let owner = self.owner_of(IndexKind::Ordered, columns);
        if self.stored.stores_indexes() {
            return Some((owner, self.stored.probe_index(owner, search)?));
        }
        let is_enabled = self.stored.home().is_none_or(|home| home.indexer.is_some());
        Some((owner, is_enabled.then(|| self.with_index(IndexKind::Ordered, columns, search))?.ok()?))
    }

    /// The rows, ascending, whose `columns` may have one of these [`crate::shard_hashes`]. Deleted rows are included.
    ///
    /// `None` if zone maps have to do: there are more than `most` rows, the segment is sorted by the key, or the index is unavailable.
    /// Secondary indexes are ordered, so the first call for one builds a hash table.
    #[must_use]
    pub fn index_rows(&self, columns: &[u32], hashes: &[u64], most: usize) -> Option<Vec<u32>> {
        let is_secondary = || !self.def.is_unique_key(columns) && self.def.index_keys().any(|(_, key)| key == columns);
        self.hashed_rows(columns, hashes, most, !self.stored.stores_indexes() || is_secondary())
    }

    /// The same. A missing index is built only if it `may_build`.
    pub(super) fn hashed_rows(&self, columns: &[u32], hashes: &[u64], most: usize, may_build: bool) -> Option<Vec<u32>> {
        self.stored.home()?.indexer.as_ref()?;
        let probe = |index: &SegmentIndex| {
            let SegmentIndex::Hash(index) = index else { return Ok(None) };
            let mut probes: Vec<(u64, u32)> = hashes.iter().map(|hash| (spread(*hash), 0)).collect();
            probes.sort_unstable();
            index.probe(&probes, most).map(Some)
        };
        let part = self.index_part(columns);
        let found = match may_build {
            false => part.stored.probe_index(part.index_owner(columns), probe)?,
            true => self.with_index(IndexKind::Equality, columns, probe).ok()?,
        };
        let mut rows: Vec<u32> = found.filter(|found| found.len() <= most)?.into_iter().map(|(_, row)| row).collect();
        rows.sort_unstable();
        rows.dedup();
        Some(rows)
    }

    /// The ordered index of a unique key that has no hash index, because the segment is sorted by it.
    pub(crate) fn sorted_key_index(&self, key: &[u32]) -> Option<IndexReader<'_>> {
        let part = self.index_part(key);
        let lacks_hashes = !part.stored.has_index(part.index_owner(key));
        (lacks_hashes && part.is_sorted_by(key)).then(|| IndexReader::open(self, key, key.len()))?
    }

    /// Whether the ordered index shows that the rows are in the order of a key of integers, which zone maps therefore find.
    fn is_sorted_by(&self, key: &[u32]) -> bool {
        let fits = |(at, ordinal): (usize, &u32)| {
            let footer = is_integer_key(&self.def.columns[*ordinal as usize].ty).then(|| self.footer(*ordinal as usize));
            footer.and_then(Result::ok).is_some_and(|footer| {
                let has_long_runs = at == 0 && key.len() > 1 && footer.distinct * MAX_RUN < footer.zone.rows;
                !has_long_runs
                    && footer.zone.nulls == 0
                    && matches!(footer.zone.max, Some(Datum::Int(max)) if max <= i64::MAX.into())
            })
        };
        self.stored.stores_indexes()
            && key.len() * (1 + size_of::<i64>()) <= MAX_KEY_BYTES
            && key.iter().enumerate().all(fits)
            && self.search_ordered(key).is_some_and(|(_, search)| search.is_in_row_order())
    }

    /// Runs `probe` on an index, which is built if necessary. It is cached in memory if it cannot be stored and read back.
    pub(crate) fn with_index<T>(
        &self,
        kind: IndexKind,
        columns: &[u32],
        probe: impl Fn(&SegmentIndex) -> Probed<T>,
    ) -> Result<T> {
        if !self.stores_index_on(columns) && !self.bases().is_empty() {
            return self.index_part(columns).with_index(kind, columns, probe);
        }
        let (stored, owner) = (&self.stored, self.owner_of(kind, columns));
        if let Some(found) = stored.probe_index(owner, &probe) {
            return Ok(found);
        }
        if !self.is_in_memory() || self.rows() >= MIN_FILE_ROWS {
            ensure_may_wait()?;
        }
        let _writing = stored.indexes.writing.lock();
        // Another thread may have built it meanwhile.
        if let Some(Ok(found)) = stored.try_index(owner, &probe) {
            return Ok(found);
        }
        let invalid = |Damaged| corrupt(self.path(), "an index was damaged in memory");
        let bytes = self.build_index(kind, columns, || ())?;
        let mapped = stored.write_index(owner, &bytes).ok().and_then(|()| stored.map_index(owner));
        let built = SegmentIndex::open(owner, bytes).map_err(invalid)?;
        let found = probe(&built).map_err(invalid)?;
        stored.cache_index(owner, mapped.filter(|mapped| mapped.verify().is_ok()).unwrap_or(built));
        Ok(found)
    }

    /// `pause` is called before each batch of rows.
    fn build_index(&self, kind: IndexKind, columns: &[u32], pause: fn()) -> Result<Buffer> {
        if let Some(memory) = &self.memory {
            return self.index_of(kind, columns, pause, &|at, rows| Ok(memory.columns[at].slice(rows.start, rows.len())));
        }
        let _pins = columns.iter().map(|ordinal| self.pin(*ordinal as usize)).collect::<Result<Vec<_>>>()?;
        self.checked_scan(|| self.index_of(kind, columns, pause, &|at, rows| self.values(at, rows.start, rows.len(), None)))
    }

    /// The same from `values`, which reads some rows of a column.
    fn index_of(
        &self,
        kind: IndexKind,
        columns: &[u32],
        pause: fn(),
        values: &dyn Fn(usize, Range<usize>) -> Result<ArrayRef>,
    ) -> Result<Buffer> {
        let key: Vec<KeyColumn> = match kind {
            IndexKind::Equality => self.def.key_columns(columns).collect(),
            IndexKind::Ordered => columns.iter().map(|ordinal| ordered_column(&self.def, *ordinal)).collect(),
        };
        SegmentIndex::build(kind, self.owner_of(kind, columns), self.rows(), &|rows| {
            pause();
            key.iter().map(|column| Ok(comparison_key(*column, &values(column.ordinal as usize, rows.clone())?))).collect()
        })
    }

    /// Runs a scan, and fails if it may have read damaged values: a stored result would outlive their repair.
    pub(crate) fn checked_scan<T>(&self, scan: impl FnOnce() -> Result<T>) -> Result<T> {
        let _hold = self.hold();
        let (began, since) = (ticks(), failed());
        self.files().for_each(|file| file.begin_scan(began));
        let result = scan();
        self.files().for_each(StoredSegment::verify_mappings);
        self.files().try_for_each(|file| file.check_scan(began, since))?;
        result
    }

    /// Links its file and its index files into another data directory.
    pub(crate) fn link_to(&self, disk: &dyn Disk, path: &Path) -> Result<()> {
        if disk.length(self.path()).is_err() {
            // Repairs a missing file.
            self.stored.check()?;
        }
        disk.link(self.path(), path).map_err(io_error(path))?;
        for owner in self.index_files().present() {
            let index = self.stored.index_path(owner);
            // That directory builds the ones that it lacks.
            let _ = disk.link(&index, &path.with_file_name(index.file_name().unwrap_or_default()));
        }
        Ok(())
    }
}
