//! The index files of a segment: `<segment>.<owner>.index`, beside its own file.
//!
//! They are derived data. Each copy builds its own, and they are not logged, synced, shipped or backed up. A damaged one is discarded and
//! built again. Until then scans do without it, and the check of a unique key builds it on the spot.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef};
use arrow::buffer::Buffer;
use parking_lot::{Mutex, RwLock};
use stoa_kernels::hash::combine;

use super::stored::StoredSegment;
use super::{Segment, SegmentDisk, ticks};
use crate::Result;
use crate::definition::collation::comparison_key;
use crate::disk::Disk;
use crate::disk::mapped::failed;
use crate::error::{corrupt, io_error};
use crate::index::key_index::spread;
use crate::index::pages::Damaged;
use crate::index::segment_index::SegmentIndex;

/// Smaller segments build their indexes in memory on first use, which costs about as much as opening a file.
const MIN_FILE_ROWS: usize = 4096;

/// Asks the data directory to build missing index files.
pub(crate) type WakeIndexer = Arc<OnceLock<Box<dyn Fn() + Send + Sync>>>;

/// The indexes that a segment has.
#[derive(Default)]
pub(super) struct Indexes {
    /// By [`Segment::index_owner`]. `None`: the file is not opened yet.
    known: RwLock<BTreeMap<u64, Option<Arc<SegmentIndex>>>>,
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

    fn index_path(&self, owner: u64) -> PathBuf {
        self.path.with_extension(format!("{owner:016x}.index"))
    }

    fn has_index(&self, owner: u64) -> bool {
        self.indexes.known.read().contains_key(&owner)
    }

    fn map_index(&self, owner: u64) -> Option<SegmentIndex> {
        SegmentIndex::open(owner, self.index_home()?.disk.map(&self.index_path(owner)).ok()?.bytes).ok()
    }

    /// Runs `probe` on an index; `None` if that is missing or turns out to be damaged.
    fn probe_index<T>(&self, owner: u64, probe: impl Fn(&SegmentIndex) -> std::result::Result<T, Damaged>) -> Option<T> {
        let known = self.indexes.known.read().get(&owner)?.clone();
        let index = known.or_else(|| {
            let index = Arc::new(self.map_index(owner)?);
            self.indexes.known.write().entry(owner).and_modify(|known| *known = Some(Arc::clone(&index)));
            Some(index)
        });
        let found = index.and_then(|index| probe(&index).ok());
        if found.is_none() && self.has_index(owner) {
            tracing::warn!(file = %self.index_path(owner).display(), "an index file is unreadable and will be rebuilt");
            self.remove_indexes(|other| other == owner);
            self.home()?.indexer.as_ref()?.get()?();
        }
        found
    }

    fn write_index(&self, owner: u64, bytes: &[u8]) -> Result<()> {
        let (Some(SegmentDisk { disk, .. }), path) = (self.index_home(), self.index_path(owner)) else { return Ok(()) };
        let _ = disk.remove(&path);
        disk.create(&path)
            .and_then(|file| file.append(bytes))
            .inspect_err(|_| drop(disk.remove(&path)))
            .map_err(io_error(&path))?;
        self.indexes.known.write().insert(owner, None);
        Ok(())
    }

    pub(super) fn remove_indexes(&self, is_removed: impl Fn(u64) -> bool) {
        let _writing = self.indexes.writing.lock();
        let removed: Vec<u64> = self.indexes.known.read().keys().copied().filter(|owner| is_removed(*owner)).collect();
        for owner in removed {
            self.indexes.known.write().remove(&owner);
            if let Some(home) = self.index_home() {
                // Otherwise it is removed when the directory is next opened.
                let _ = home.disk.remove(&self.index_path(owner));
            }
        }
    }
}

impl Segment {
    /// Identifies an index by the segment's content and the numbers of its columns, which no ALTER TABLE reuses.
    fn index_owner(&self, columns: &[u32]) -> u64 {
        let number = |ordinal: &u32| self.def.layout.columns.get(*ordinal as usize).map_or(*ordinal, |column| column.number);
        let file = self.fingerprint();
        columns.iter().map(number).map(u64::from).fold(combine(file.footer_checksum, file.length), combine)
    }

    /// Whether its indexes are files.
    pub(crate) fn stores_indexes(&self) -> bool {
        self.stored.index_home().is_some()
    }

    /// The index files that its definition calls for: their columns by owner.
    fn index_files(&self) -> BTreeMap<u64, &[u32]> {
        self.def.index_keys().filter(|_| self.stores_indexes()).map(|(_, columns)| (self.index_owner(columns), columns)).collect()
    }

    /// The rows, ascending, whose `columns` may have one of these [`crate::shard_hashes`]. Deleted rows are included.
    ///
    /// `None` if zone maps have to do: there are more than `most` rows, the segment is sorted by the key, or the index is unavailable.
    #[must_use]
    pub fn index_rows(&self, columns: &[u32], hashes: &[u64], most: usize) -> Option<Vec<u32>> {
        self.stored.home()?.indexer.as_ref()?;
        let probe = |index: &SegmentIndex| {
            let SegmentIndex::Hash(index) = index else { return Ok(None) };
            let mut probes: Vec<(u64, u32)> = hashes.iter().map(|hash| (spread(*hash), 0)).collect();
            probes.sort_unstable();
            index.probe(&probes, most).map(Some)
        };
        let found = match self.stores_indexes() {
            true => self.stored.probe_index(self.index_owner(columns), probe)?,
            false => self.with_index(columns, probe).ok()?,
        };
        let mut rows: Vec<u32> = found.filter(|found| found.len() <= most)?.into_iter().map(|(_, row)| row).collect();
        rows.sort_unstable();
        rows.dedup();
        Some(rows)
    }

    /// Runs `probe` on an index, which is built if necessary. It stays in memory if it cannot be stored and read back.
    pub(crate) fn with_index<T>(
        &self,
        columns: &[u32],
        probe: impl Fn(&SegmentIndex) -> std::result::Result<T, Damaged>,
    ) -> Result<T> {
        let (stored, owner) = (&self.stored, self.index_owner(columns));
        if let Some(found) = stored.probe_index(owner, &probe) {
            return Ok(found);
        }
        let _writing = stored.indexes.writing.lock();
        // Another thread may have built it meanwhile.
        let known = stored.indexes.known.read().get(&owner).cloned();
        if let Some(found) = known.and_then(|known| probe(&*known.or_else(|| stored.map_index(owner).map(Arc::new))?).ok()) {
            return Ok(found);
        }
        let invalid = |Damaged| corrupt(self.path(), "an index was damaged in memory");
        let bytes = self.build_index(owner, columns, || ())?;
        let mapped = stored.write_index(owner, &bytes).ok().and_then(|()| stored.map_index(owner));
        let built = SegmentIndex::open(owner, bytes).map_err(invalid)?;
        let found = probe(&built).map_err(invalid)?;
        let index = mapped.filter(|mapped| mapped.verify().is_ok()).unwrap_or(built);
        stored.indexes.known.write().insert(owner, Some(Arc::new(index)));
        Ok(found)
    }

    /// `pause` is called before each batch of rows.
    fn build_index(&self, owner: u64, columns: &[u32], pause: fn()) -> Result<Buffer> {
        let read = |rows: Range<usize>| {
            pause();
            self.def
                .key_columns(columns)
                .map(|c| Ok(comparison_key(c, &self.values(c.ordinal as usize, rows.start, rows.len(), None)?)))
                .collect()
        };
        self.checked_scan(|| SegmentIndex::build(owner, self.rows(), &read))
    }

    /// Runs a scan, and fails if it may have read damaged values: a stored result would outlive their repair.
    pub(crate) fn checked_scan<T>(&self, scan: impl FnOnce() -> Result<T>) -> Result<T> {
        let (began, since) = (ticks(), failed());
        self.stored.begin_scan(began);
        let result = scan();
        self.stored.verify_mappings();
        self.stored.check_scan(began, since)?;
        result
    }

    /// Links its file and its index files into another data directory.
    pub(crate) fn link_to(&self, disk: &dyn Disk, path: &Path) -> Result<()> {
        if disk.length(self.path()).is_err() {
            // Repairs a missing file.
            self.stored.check()?;
        }
        disk.link(self.path(), path).map_err(io_error(path))?;
        for owner in self.index_files().into_keys().filter(|owner| self.stored.has_index(*owner)) {
            let index = self.stored.index_path(owner);
            // That directory builds the ones that it lacks.
            let _ = disk.link(&index, &path.with_file_name(index.file_name().unwrap_or_default()));
        }
        Ok(())
    }

    /// Writes the index files of a new segment from its rows. After a failure the background build tries again.
    pub(crate) fn write_indexes(&self, values: &[ArrayRef]) {
        for (owner, columns) in self.index_files() {
            let read = |rows: Range<usize>| {
                stoa_scheduler::checkpoint();
                Ok(self
                    .def
                    .key_columns(columns)
                    .map(|c| comparison_key(c, &values[c.ordinal as usize].slice(rows.start, rows.len())))
                    .collect())
            };
            let _ = SegmentIndex::build(owner, self.rows(), &read).and_then(|bytes| self.stored.write_index(owner, &bytes));
        }
    }

    /// Removes the indexes that its definition does not have.
    pub(crate) fn remove_dropped_indexes(&self) {
        self.stored.remove_indexes(|owner| self.def.index_keys().all(|(_, columns)| self.index_owner(columns) != owner));
    }

    /// Builds the index files that are missing.
    pub(crate) fn build_indexes(&self) -> Result<()> {
        for (owner, columns) in self.index_files() {
            let _building = self.stored.indexes.building.lock();
            if self.stored.has_index(owner) {
                continue;
            }
            let bytes = self.build_index(owner, columns, stoa_scheduler::checkpoint)?;
            let _writing = self.stored.indexes.writing.lock();
            if !self.stored.has_index(owner) {
                self.stored.write_index(owner, &bytes)?;
            }
        }
        Ok(())
    }

    pub(crate) fn lacks_indexes(&self) -> bool {
        self.index_files().into_keys().any(|owner| !self.stored.has_index(owner))
    }

    /// Takes over the index files that an earlier process left, and returns their paths.
    pub(crate) fn adopt_indexes(&self) -> Vec<PathBuf> {
        let found: Vec<u64> = self.index_files().into_keys().filter(|owner| self.index_length(*owner).is_some()).collect();
        self.stored.indexes.known.write().extend(found.iter().map(|owner| (*owner, None)));
        found.into_iter().map(|owner| self.stored.index_path(owner)).collect()
    }

    fn index_length(&self, owner: u64) -> Option<u64> {
        self.stored.index_home()?.disk.length(&self.stored.index_path(owner)).ok()
    }

    /// The size of the index files that begin with a column.
    pub(crate) fn index_file_bytes(&self, ordinal: usize) -> u64 {
        let files = self.index_files().into_iter().filter(|(_, columns)| columns.first() == Some(&(ordinal as u32)));
        files.filter_map(|(owner, _)| self.index_length(owner)).sum()
    }

    /// Verifies the index files and rebuilds the damaged ones. Returns what was wrong.
    pub(crate) fn check_indexes(&self) -> Vec<String> {
        let stored = &self.stored;
        let is_damaged =
            |owner: &u64| stored.has_index(*owner) && stored.map_index(*owner).is_none_or(|index| index.verify().is_err());
        let damaged: Vec<u64> = self.index_files().into_keys().filter(is_damaged).collect();
        if !damaged.is_empty() {
            stored.remove_indexes(|owner| damaged.contains(&owner));
            // The copy is healthy without them.
            let _ = self.build_indexes();
        }
        damaged
            .into_iter()
            .map(|owner| corrupt(&stored.index_path(owner), "the index is missing or invalid").to_string())
            .collect()
    }
}
