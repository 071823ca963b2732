//! Rewriting of rows: flushes of memory and merges of segments.
//!
//! Both write the live rows of their sources (segments, rows in memory) to new segments, in the order of the sort key.
//! Transactions may delete rows of the sources in the meantime; the commit carries these deletes over. Transactions with an older
//! snapshot find moved rows by forwarding addresses ([`Forward`]), which are kept while one of them is open.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use arrow::array::{Array, ArrayRef, UInt32Array};
use rayon::prelude::*;
use roaring::RoaringBitmap;
use stoa_scheduler::step;

use super::Database;
use super::forward::{Forward, LiveRows, SourceSegment, Sources};
use super::head::Head;
use super::merge_policy::peak_bytes;
use super::prepared_deletes::MovedRows;
use super::staging;
use super::time_windows::TimeWindows;
use crate::definition::TableDef;
use crate::disk::DiskFile;
use crate::disk::reserve::Purpose;
use crate::error::io_error;
use crate::log::{Change, SegmentEntry, encode_changes};
use crate::segment::sort::sorted;
use crate::segment::{Claim, Segment, SegmentFormat, build_segment};
use crate::table::address::{RowLocation, SEGMENTS};
use crate::table::{Partition, Stored, Table};
use crate::values::sizes::{pieces, slices};
use crate::{BLOCK_ROWS, Error, MAX_SEGMENT_ROWS, Reads, Result};

/// How long written segments are kept while a prepared bulk change pins their sources.
const PINNED_TIMEOUT: Duration = Duration::from_secs(1);
const PINNED_RETRY: Duration = Duration::from_millis(2);

impl Database {
    /// Moves the live rows of some segments of a partition, and its rows in memory below `through`, to new segments. Returns
    /// whether they were moved; they are not if the table was altered, a source was removed, or a prepared bulk change deletes
    /// some of them. One flush and one merge run at a time.
    pub(super) fn rewrite(self: &Arc<Self>, table: &Arc<Table>, partition: usize, ids: &[u64], through: u64) -> Result<bool> {
        if (MovedRows { table: table.id, partition, segments: ids, through }).are_pinned(&self.catalog()) {
            return Ok(false);
        }
        let part = &table.partitions[partition];
        // New checksums would hide damage for good, so the sources are verified both before and after they are read.
        let inputs = part.segments.iter().filter(|stored| stored.rows() > 0 && ids.contains(&stored.segment.id()));
        let verify_sources = || inputs.clone().for_each(|stored| stored.segment.file().verify_mappings());
        verify_sources();
        let reads = if ids.is_empty() { Reads::default() } else { Reads::of_scan(table) };
        let (written, forward) = self.write_sources(table, partition, ids, through)?;
        verify_sources();
        reads.check()?;
        staging::wait(self, written.iter())?;
        let (forward, began, _waits) = (Arc::new(forward), Instant::now(), stoa_scheduler::blocking());
        loop {
            match self.commit_rewrite(table, &written, &forward) {
                Err(Error::Conflict(_)) if began.elapsed() < PINNED_TIMEOUT => std::thread::sleep(PINNED_RETRY),
                Err(Error::Conflict(_)) => return Ok(false),
                done => return done,
            }
        }
    }

    /// Writes the live rows of the sources as sorted segments.
    fn write_sources(&self, table: &Table, partition: usize, ids: &[u64], through: u64) -> Result<(Vec<Arc<Segment>>, Forward)> {
        let part = &table.partitions[partition];
        let inputs: Vec<&Stored> = part.segments.iter().filter(|stored| ids.contains(&stored.segment.id())).collect();
        let (sources, mut memory) = list_sources(part, &inputs, through)?;
        let (mut written, mut starts, mut destination, mut done) = (vec![], vec![], Vec::<u32>::new(), 0);
        let frees_space = inputs.iter().all(|stored| stored.deleted_rows() > 0);
        let purpose = if frees_space { Purpose::Reclaim } else { Purpose::Growth };
        let passes = match inputs[..] {
            [only] if only.rows() > 0 && memory.is_empty() => passes(&table.def, only, self.options.merge_memory)?,
            _ => vec![0, MAX_SEGMENT_ROWS],
        };
        for (first, end) in passes.iter().zip(&passes[1..]) {
            let columns = gather(&table.def, &inputs, &sources, &(*first..*end), std::mem::take(&mut memory))?;
            let Some(rows) = columns.first().map(Array::len) else { continue };
            let (mut columns, mut order) = sorted(columns, &table.def)?;
            // A flush is not split, because it would write many tiny segments.
            let windows = if ids.is_empty() { None } else { TimeWindows::of(&table.def, part)? };
            let runs = match windows {
                Some(windows) => step(|| windows.split(&mut columns, &mut order))?,
                None => std::iter::once(0..rows).collect(),
            };
            for run in &runs {
                let (segments, offsets) = self.write_segments(table, partition, &slices(&columns, run), purpose)?;
                written.extend(segments);
                starts.extend(offsets.iter().map(|offset| done + run.start + offset));
            }
            if let Some(order) = order {
                destination.extend(destination.len() as u32..done as u32);
                destination.extend(inverse(&order).iter().map(|row| done as u32 + row));
            }
            done += rows;
        }
        let segments = written.iter().map(|segment| segment.id()).collect();
        Ok((written, Forward { table: table.id, partition, sources, destination, segments, starts }))
    }

    /// Fails with [`Error::Conflict`] while a prepared transaction pins the sources.
    fn commit_rewrite(self: &Arc<Self>, table: &Table, written: &[Arc<Segment>], forward: &Arc<Forward>) -> Result<bool> {
        let removed: Vec<u64> = forward.sources.segments.iter().map(|source| source.id).collect();
        let before: &Partition = &table.partitions[forward.partition];
        let mut gone: Vec<Arc<Segment>> = Vec::new();
        let plan = |head: &Head| {
            let now = head.catalog.table_of(forward.table).filter(|now| now.def == table.def);
            let now = now.and_then(|now| now.partitions.get(forward.partition));
            let Some(now) = now.filter(|now| still_there(now, &removed, forward.sources.memory)) else {
                return Ok((vec![], false));
            };
            let (table, partition, through) = (forward.table, forward.partition, forward.sources.memory.1);
            let pinned = || Error::Conflict("a prepared transaction deletes rows that are being moved".into());
            let moved = MovedRows { table, partition, segments: &removed, through };
            let mut changes = moved.forward_prepared(&head.catalog, forward).ok_or_else(pinned)?;
            let mut deleted = vec![RoaringBitmap::new(); written.len()];
            for place in deleted_meanwhile(before, now, &removed, forward.sources.memory) {
                if let Some(Some(RowLocation::Segment { id, row })) = forward.find(forward.table, forward.partition, place)
                    && let Some(at) = forward.segments.iter().position(|segment| *segment == id)
                {
                    deleted[at].insert(row);
                }
            }
            let segments = written.iter().zip(deleted).map(|(segment, deleted)| SegmentEntry::of(segment, deleted)).collect();
            gone = now.segments.iter().map(|s| Arc::clone(&s.segment)).filter(|s| removed.contains(&s.id())).collect();
            changes.insert(0, Change::Rewrite { table, partition, through, removed: removed.clone(), segments });
            if changes.len() > 1 && encode_changes(&changes, self.options.record_bytes).is_err() {
                return Err(pinned());
            }
            Ok((changes, true))
        };
        let moved = self.commit_then(plan, |head| {
            head.forwards.push((head.catalog.sequence, Arc::clone(forward)));
            self.forwards.store(true, Ordering::Release);
            self.prune_forwards(head);
        })?;
        if moved {
            gone.iter().for_each(|segment| segment.set_delete_on_drop(true));
        }
        Ok(moved)
    }

    /// Writes rows as segments, durable when this returns. Their files are deleted on drop unless they are committed. Also
    /// returns the first row of each.
    pub(super) fn write_segments(
        &self,
        table: &Table,
        partition: usize,
        columns: &[ArrayRef],
        purpose: Purpose,
    ) -> Result<(Vec<Arc<Segment>>, Vec<usize>)> {
        let pieces = pieces(columns, self.options.segment_rows.min(MAX_SEGMENT_ROWS), self.options.segment_bytes);
        let mut segments = Vec::with_capacity(pieces.len());
        for rows in &pieces {
            let place = self.new_segment(table.id, partition)?;
            let built = self.build_segment(&table.def, place, &slices(columns, rows), purpose);
            let (segment, file) = built.map_err(|error| self.explain_write_error(error))?;
            if self.options.fsync {
                file.sync().map_err(io_error(segment.path()))?;
            }
            segments.push(segment);
        }
        if self.options.fsync && !segments.is_empty() {
            self.sync_partition(table.id, partition).map_err(|error| self.explain_write_error(error))?;
        }
        Ok((segments, pieces.iter().map(|rows| rows.start).collect()))
    }

    /// Makes an I/O error retryable if this copy is no longer the master: a move may have deleted its folder.
    pub(crate) fn explain_write_error(&self, error: Error) -> Error {
        match error {
            Error::Io { .. } => self.check_master(&self.head.lock()).err().unwrap_or(error),
            other => other,
        }
    }

    /// The id and path of a new segment, whose folder exists.
    pub(crate) fn new_segment(&self, table: u64, partition: usize) -> Result<(u64, Claim)> {
        // A former master must not use the IDs of its successor, or recreate its folder after a move.
        let head = self.head.lock();
        self.check_master(&head)?;
        let id = self.next_segment_id.fetch_add(1, Ordering::Relaxed);
        let claim = self.files.claims.claim(self.files.segment_path(table, partition, id));
        drop(head);
        if id >= SEGMENTS {
            // Its row addresses would collide with others.
            let what = format!("{} has exhausted its {SEGMENTS} segment IDs", self.root().display());
            return Err(Error::Invalid(format!("{what}: load its tables into a new data directory")));
        }
        let folder = self.files.partition_folder(table, partition);
        self.files.disk.create_folder(&folder).map_err(io_error(&folder))?;
        Ok((id, claim))
    }

    /// Writes a segment, whose file is deleted on drop unless it is committed. The file is not synced yet.
    pub(crate) fn build_segment(
        &self,
        def: &Arc<TableDef>,
        (id, claim): (u64, Claim),
        columns: &[ArrayRef],
        purpose: Purpose,
    ) -> Result<(Arc<Segment>, Box<dyn DiskFile>)> {
        let disk = &self.files.disk_for(purpose.max(super::headroom::of_rows(def)));
        let format =
            SegmentFormat { version: self.writable_version(), always_shred: self.options.eager_maintenance, plain_binary: false };
        let (path, held) = (claim.path.clone(), claim.hold()?);
        let built = build_segment(&**disk, &path, &def.columns, columns, format).inspect_err(|_| {
            let _ = disk.remove(&path);
        })?;
        let rows = columns.first().map_or(0, Array::len);
        let segment = Arc::new(Segment::new(self.files.segment_disk(), id, rows, path, built.written, def, None));
        drop(held);
        segment.own_file(claim);
        self.files.upgrade_to(built.version, self.options.fsync)?;
        staging::announce(self, &segment);
        segment.write_indexes(columns);
        Ok((segment, built.file))
    }

    /// The highest format version that every possible replica can read.
    pub(crate) fn writable_version(&self) -> u32 {
        self.options.clock.as_ref().map_or(crate::FORMAT_VERSION, |clock| clock.shared_version())
    }

    /// Syncs the folders of a partition, which makes the names of its segments durable.
    pub(crate) fn sync_partition(&self, table: u64, partition: usize) -> Result<()> {
        let folders = super::copy::unsynced_folders(self, table, partition);
        folders.iter().try_for_each(|folder| self.files.disk.sync_folder(folder).map_err(io_error(folder)))
    }
}

/// Whether the sources are unchanged, apart from deleted rows.
fn still_there(now: &Partition, segments: &[u64], memory: (u64, u64)) -> bool {
    let there = |id: &u64| now.segments.iter().any(|stored| stored.segment.id() == *id);
    segments.iter().all(there) && (memory.0 == memory.1 || now.memory.first() == memory.0 && now.memory.next() >= memory.1)
}

/// Rows of the sources that were deleted since `before`.
fn deleted_meanwhile(
    before: &Partition,
    now: &Partition,
    segments: &[u64],
    memory: (u64, u64),
) -> impl Iterator<Item = RowLocation> {
    let numbers = now.memory.deleted() - before.memory.deleted();
    let in_segments = now.segments.iter().filter(|stored| segments.contains(&stored.segment.id())).filter_map(|stored| {
        let (id, deleted) = (stored.segment.id(), stored.deleted.as_deref()?);
        let old = before.segments.iter().find(|s| s.segment.id() == id).and_then(|s| s.deleted.as_deref());
        let new = old.map_or_else(|| deleted.clone(), |old| deleted - old);
        Some(new.into_iter().map(move |row| RowLocation::Segment { id, row }))
    });
    numbers.into_iter().filter(move |n| *n < memory.1).map(RowLocation::Memory).chain(in_segments.flatten())
}

/// Numbers the live rows of the sources. Also returns the columns of those in memory.
fn list_sources(part: &Partition, inputs: &[&Stored], through: u64) -> Result<(Sources, Vec<ArrayRef>)> {
    let mut sources = Sources { segments: vec![], memory: (part.memory.first(), part.memory.first()), numbers: vec![], rows: 0 };
    for stored in inputs {
        sources.segments.push(SourceSegment { id: stored.segment.id(), first: sources.rows, live: LiveRows::of(stored) });
        sources.rows += stored.rows() as usize;
    }
    let mut memory = vec![];
    if through > part.memory.first() {
        (memory, sources.numbers) = part.memory.live(through)?;
        sources.memory.1 = through.min(part.memory.next());
        sources.rows += sources.numbers.len();
    }
    if sources.rows > u32::MAX as usize {
        return Err(Error::Invalid(format!("{} rows are too many for one merge", sources.rows)));
    }
    Ok((sources, memory))
}

/// The bounds of the row ranges in which a segment is rewritten, so that each fits in `memory`.
fn passes(def: &TableDef, stored: &Stored, memory: u64) -> Result<Vec<usize>> {
    let count = peak_bytes(def, stored)?.div_ceil(memory.max(1));
    let live = (0..stored.segment.rows()).filter(|row| !stored.is_deleted(*row as u32));
    Ok(live.step_by(stored.rows().div_ceil(count) as usize).take(count as usize).chain([stored.segment.rows()]).collect())
}

/// Concatenates the live rows in a range of each input, and those in memory. There are no columns if there are no rows.
fn gather(
    def: &TableDef,
    inputs: &[&Stored],
    sources: &Sources,
    range: &Range<usize>,
    memory: Vec<ArrayRef>,
) -> Result<Vec<ArrayRef>> {
    let mut reads = Vec::new();
    for (stored, SourceSegment { live, .. }) in inputs.iter().zip(&sources.segments).filter(|(stored, _)| stored.rows() > 0) {
        let rows = range.start..range.end.min(stored.segment.rows());
        let blocks = rows.start / BLOCK_ROWS * BLOCK_ROWS..rows.end.next_multiple_of(BLOCK_ROWS).min(stored.segment.rows());
        let is_live = |row: &usize| live.as_ref().is_none_or(|live| live.rank(*row).is_some());
        let selection: Option<Vec<u32>> =
            (live.is_some() || rows != blocks).then(|| rows.filter(is_live).map(|row| (row - blocks.start) as u32).collect());
        if !blocks.is_empty() && selection.as_ref().is_none_or(|rows| !rows.is_empty()) {
            reads.push((&stored.segment, blocks, selection));
        }
    }
    if reads.is_empty() {
        return Ok(memory.into_iter().filter(|column| !column.is_empty()).collect());
    }
    // Each column is concatenated before the next is decoded, so that the rows are held only once.
    let column = |ordinal: usize| {
        let mut parts = Vec::with_capacity(reads.len());
        for (segment, blocks, selection) in &reads {
            parts.push(step(|| segment.values(ordinal, blocks.start, blocks.len(), selection.as_deref()))?);
        }
        let in_memory = memory.get(ordinal).filter(|column| !column.is_empty());
        let arrays: Vec<&dyn Array> = parts.iter().chain(in_memory).map(AsRef::as_ref).collect();
        step(|| crate::values::sizes::joined(&arrays))
    };
    (0..def.columns.len()).into_par_iter().map(column).collect()
}

/// The inverse of a permutation.
fn inverse(order: &UInt32Array) -> Vec<u32> {
    let mut places = vec![0; order.len()];
    for (place, row) in (0u32..).zip(order.values()) {
        places[*row as usize] = place;
    }
    places
}
