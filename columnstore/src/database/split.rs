//! Splits the data directory of a partition in two without rewriting rows.
//!
//! Partitions are ranges of the shard hash, so doubling their number divides partition `p` into `2p` and `2p + 1`. Each child gets a hard link
//! to every segment, with its sibling's rows marked as deleted; ordinary merges reclaim those. The children depend only on the state of the
//! parent, so copies that split at the same log position get children with equal states and logs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Instant;

use arrow::array::ArrayRef;
use roaring::RoaringBitmap;

use super::Database;
use super::fence::Fence;
use super::log_tail::Position;
use crate::catalog::{Catalog, Files};
use crate::definition::TableDef;
use crate::disk::Disk;
use crate::error::io_error;
use crate::log::{LogWriter, encode_changes};
use crate::segment::Segment;
use crate::table::{Partition, Stored, Table};
use crate::values::sharding::{partition_of, shard_hashes};
use crate::{Error, Result};

/// Rows whose shard keys are decoded at once.
const BATCH_ROWS: usize = 1 << 14;

impl Database {
    /// Sets what the directory refuses. It is not stored.
    pub fn set_fence(&self, fence: Fence) {
        let _head = self.head.lock();
        self.fence.set(fence);
        self.locks.lock().wake_all();
    }

    /// Checks that the directory may still serve reads.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if it is [`Fence::Closed`].
    pub fn check_readable(&self) -> Result<()> {
        self.fence.check(Fence::Closed)
    }

    /// A handle that lives as long as the directory is open or one of its segments is in use, unless the disk is shared.
    #[must_use]
    pub fn disk_users(&self) -> Weak<dyn Disk> {
        Arc::downgrade(&self.files.disk)
    }
}

/// Builds the children of a data directory. After an error, their folders must be discarded.
pub struct Splitter {
    parent: Arc<Database>,
    children: Vec<Arc<Files>>,
    /// The number of partitions after the split; `None` if the only child gets all rows.
    partitions: Option<usize>,
    /// For each linked segment, by ID, the rows of the second child.
    linked: BTreeMap<u64, RoaringBitmap>,
    /// The IDs of the linked files, which segments may share.
    files: BTreeSet<u64>,
    unsynced: BTreeSet<PathBuf>,
}

impl Splitter {
    /// Splits one of `partitions` partitions into new folders.
    #[must_use]
    pub fn halving(parent: Arc<Database>, partitions: u32, [lower, upper]: [PathBuf; 2]) -> Splitter {
        Splitter::new(parent, Some(2 * partitions as usize), &[lower, upper])
    }

    /// Gives all rows to one new folder, as REFERENCE tables need.
    #[must_use]
    pub fn cloning(parent: Arc<Database>, folder: PathBuf) -> Splitter {
        Splitter::new(parent, None, &[folder])
    }

    fn new(parent: Arc<Database>, partitions: Option<usize>, folders: &[PathBuf]) -> Splitter {
        let children = folders.iter().map(|root| Arc::new(Files::new(Arc::clone(&parent.files.disk), root.clone()))).collect();
        Splitter { parent, children, partitions, linked: BTreeMap::new(), files: BTreeSet::new(), unsynced: BTreeSet::new() }
    }

    /// The directory that is split.
    #[must_use]
    pub fn parent(&self) -> &Arc<Database> {
        &self.parent
    }

    /// Hashes and links the current segments, so that [`Splitter::build`] only handles later ones. Returns how many were left when
    /// `stop` returned true.
    ///
    /// # Errors
    /// If a segment cannot be read or linked.
    pub fn prepare(&mut self, stop: &dyn Fn() -> bool) -> Result<u64> {
        self.link_all(&self.parent.catalog(), stop)
    }

    /// Waits until no transaction is in doubt.
    ///
    /// # Errors
    /// [`Error::InDoubt`] at the deadline.
    pub fn drain(&self, deadline: Instant) -> Result<()> {
        let logged = self.parent.position().lsn;
        self.state_when(deadline, |state| state.sequence >= logged && state.prepared.is_empty()).map(drop)
    }

    fn state_when(&self, deadline: Instant, is_ready: impl Fn(&Catalog) -> bool) -> Result<Arc<Catalog>> {
        self.parent.snapshots.wait_until(deadline, &is_ready);
        let unfinished = || Error::InDoubt(format!("{} has unfinished transactions", self.parent.root().display()));
        Some(self.parent.catalog()).filter(|state| is_ready(state)).ok_or_else(unfinished)
    }

    /// Writes the children durably, once the parent has reached `end`, the last record of its sealed master.
    ///
    /// # Errors
    /// [`Error::InDoubt`] if it has not by the deadline, or if a transaction is in doubt; otherwise as [`Splitter::prepare`].
    pub fn build(&mut self, end: Position, deadline: Instant) -> Result<()> {
        let state = self.state_when(deadline, |state| state.position() == end && state.prepared.is_empty())?;
        self.link_all(&state, &|| false)?;
        let (fsync, version) = (self.parent.options.fsync, *state.files.version.lock());
        for (files, is_second) in self.children.iter().zip([false, true]) {
            let mut child = Catalog { files: Arc::clone(files), term: 1, ..Catalog::clone(&state) };
            for table in state.tables.values() {
                let parts = table.partitions.iter().map(|part| Arc::new(self.half(&table.def, part, is_second))).collect();
                child.tables.insert(Arc::new(Table::new(table.id, Arc::clone(&table.def), parts)));
            }
            files.disk.create_folder(&files.tables()).map_err(io_error(&files.root))?;
            *files.version.lock() = version;
            // A master continues the log of a replica only from a record that both have.
            let log = LogWriter::create(&*files.disk, &files.root, 1, fsync)?;
            log.append(child.sequence + 1, child.term, child.sequence, &encode_changes(&[], usize::MAX)?)?;
            if fsync {
                log.sync(&log.sync_point())?;
            }
            child.store(1, fsync)?;
            files.store_version(fsync)?;
            self.unsynced.extend(files.root.parent().map(Path::to_path_buf));
        }
        self.sync_folders()
    }

    fn link_all(&mut self, state: &Catalog, stop: &dyn Fn() -> bool) -> Result<u64> {
        let mut remaining = 0;
        for table in state.tables.values() {
            for (number, part) in table.partitions.iter().enumerate() {
                for Stored { segment, .. } in &part.segments {
                    match self.linked.contains_key(&segment.id()) {
                        true => {}
                        false if stop() => remaining += 1,
                        false => self.link(table, number, segment)?,
                    }
                }
            }
        }
        self.sync_folders().map(|()| remaining)
    }

    fn link(&mut self, table: &Table, partition: usize, segment: &Arc<Segment>) -> Result<()> {
        let read = |column, first, rows| segment.values(column, first, rows, None);
        let second = segment.checked_scan(|| self.second_half(&table.def, segment.rows(), read))?;
        let parts = Vec::from_iter(segment.parts().filter(|part| self.files.insert(part.id())));
        for child in &self.children {
            let folder = child.partition_folder(table.id, partition);
            child.disk.create_folder(&folder).map_err(io_error(&folder))?;
            parts.iter().try_for_each(|part| part.link_to(&*child.disk, &child.segment_path(table.id, partition, part.id())))?;
            self.unsynced.extend(folder.ancestors().take_while(|above| *above != child.root).map(Path::to_path_buf));
        }
        self.linked.insert(segment.id(), second);
        Ok(())
    }

    fn sync_folders(&mut self) -> Result<()> {
        let mut folders = std::mem::take(&mut self.unsynced).into_iter().filter(|_| self.parent.options.fsync);
        folders.try_for_each(|folder| self.parent.files.disk.sync_folder(&folder).map_err(io_error(&folder)))
    }

    /// The rows of a segment that belong to the second child. `read` takes a column, the first row and a number of rows.
    fn second_half(
        &self,
        def: &TableDef,
        rows: usize,
        read: impl Fn(usize, usize, usize) -> Result<ArrayRef>,
    ) -> Result<RoaringBitmap> {
        let mut second = RoaringBitmap::new();
        let Some(partitions) = self.partitions else { return Ok(second) };
        if def.shard_key.is_empty() {
            second.insert_range(rows as u32 / 2..rows as u32);
            return Ok(second);
        }
        for first in (0..rows).step_by(BATCH_ROWS) {
            let keys = def.shard_key.iter().map(|column| read(*column as usize, first, BATCH_ROWS.min(rows - first)));
            let sides = sides(def, keys.collect::<Result<_>>()?, partitions);
            second.extend((first as u32..).zip(sides).filter_map(|(row, is_second)| is_second.then_some(row)));
        }
        Ok(second)
    }

    /// A partition whose segments are linked, with the rows of the other child deleted.
    fn half(&self, def: &TableDef, part: &Partition, is_second: bool) -> Partition {
        let mut half = part.clone();
        let Some(partitions) = self.partitions else { return half };
        for stored in &mut half.segments {
            let mut deleted = RoaringBitmap::new();
            if is_second {
                deleted.insert_range(0..stored.segment.rows() as u32);
            }
            deleted ^= &self.linked[&stored.segment.id()];
            if let Some(before) = &stored.deleted {
                deleted |= &**before;
            }
            *stored = Stored::new(Arc::clone(&stored.segment), deleted);
        }
        half.segments.retain(|stored| stored.rows() > 0);
        // Copies agree on the numbers of rows in memory, but not on their division into runs.
        for run in part.memory.runs() {
            let numbers = run.first..run.end();
            if def.shard_key.is_empty() {
                half.memory.delete(numbers.filter(|number| number.is_multiple_of(2) == is_second));
            } else {
                let keys = def.shard_key.iter().map(|column| Arc::clone(&run.columns[*column as usize])).collect();
                let sides = numbers.zip(sides(def, keys, partitions));
                half.memory.delete(sides.filter_map(|(number, side)| (side != is_second).then_some(number)));
            }
        }
        half
    }
}

/// For each shard key, whether it belongs to an odd partition.
fn sides(def: &TableDef, keys: Vec<ArrayRef>, partitions: usize) -> impl Iterator<Item = bool> {
    let hashes = shard_hashes(&def.comparison_keys(&def.shard_key, keys));
    hashes.into_iter().map(move |hash| partition_of(hash, partitions) % 2 == 1)
}
