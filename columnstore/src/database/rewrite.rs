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
use arrow::compute::take;
use rayon::prelude::*;
use stoa_scheduler::step;

use super::Database;
use super::fold::Fold;
use super::forward::{Forward, LiveRows, SourceSegment, Sources};
use super::head::Head;
use super::merge_policy::peak_bytes;
use super::prepared_deletes::MovedRows;
use super::staging;
use super::time_windows::TimeWindows;
use crate::catalog::segment_changes::retire;
use crate::definition::TableDef;
use crate::disk::reserve::Purpose;
use crate::log::{Change, SegmentEntry, encode_changes};
use crate::segment::sort::sorted;
use crate::segment::{Segment, StoredSegment};
use crate::table::address::RowLocation;
use crate::table::{Partition, Stored, Table};
use crate::values::sizes::slices;
use crate::{BLOCK_ROWS, Error, MAX_SEGMENT_ROWS, Reads, Result};

/// How long written segments are kept while a prepared bulk change pins their sources.
const PINNED_TIMEOUT: Duration = Duration::from_secs(1);
const PINNED_RETRY: Duration = Duration::from_millis(2);

/// The rows of a partition that a flush or merge moves.
pub(super) struct RewriteJob<'a> {
    pub segments: Vec<u64>,
    /// Rows in memory below this number.
    pub through: u64,
    /// If there are any, their segments are the `segments`, in that order.
    pub folds: Vec<Fold<'a>>,
}

impl<'a> RewriteJob<'a> {
    pub fn merge(segments: Vec<u64>) -> RewriteJob<'a> {
        RewriteJob { segments, through: 0, folds: vec![] }
    }

    pub fn folding(folds: Vec<Fold<'a>>, through: u64) -> RewriteJob<'a> {
        let segments = folds.iter().flat_map(|fold| &fold.segments).map(|stored| stored.segment.id()).collect();
        RewriteJob { segments, through, folds }
    }

    /// Writes its live rows to new segments.
    pub fn write(&self, database: &Database, table: &Arc<Table>, partition: usize) -> Result<(Vec<Stored>, Forward)> {
        let part = &table.partitions[partition];
        // New checksums would hide damage for good, so the sources are verified both before and after they are read.
        let inputs = part.segments.iter().filter(|stored| stored.rows() > 0 && self.segments.contains(&stored.segment.id()));
        let verify_sources = || inputs.clone().flat_map(|stored| stored.segment.files()).for_each(StoredSegment::verify_mappings);
        verify_sources();
        let reads = if self.segments.is_empty() { Reads::default() } else { Reads::of_scan(table) };
        let written = match self.folds[..] {
            [] => database.write_sources(table, partition, &self.segments, self.through)?,
            _ => self.write_folds(database, table, partition)?,
        };
        verify_sources();
        reads.check().map(|()| written)
    }

    /// Writes a patched segment for each fold, followed by the other rows in memory.
    fn write_folds(&self, database: &Database, table: &Table, partition: usize) -> Result<(Vec<Stored>, Forward)> {
        let inputs = Vec::from_iter(self.folds.iter().flat_map(|fold| &fold.segments).copied());
        let (sources, memory) = list_sources(&table.partitions[partition], &inputs, self.through)?;
        let (mut written, mut starts, mut destination, mut done) = (vec![], vec![], Vec::with_capacity(sources.rows), 0);
        let mut of_memory = vec![None; sources.numbers.len()];
        for fold in &self.folds {
            let positions =
                fold.versions.iter().map(|(number, _)| sources.numbers.partition_point(|other| other < number) as u32);
            let positions = UInt32Array::from_iter_values(positions);
            written.push(fold.write(database, (table, partition), &memory, &positions)?);
            destination.extend(fold.segments.iter().flat_map(|stored| stored.live()).map(|row| done + row));
            positions.values().iter().zip(&fold.versions).for_each(|(at, (_, row))| of_memory[*at as usize] = Some(done + row));
            starts.push(done as usize);
            done += fold.segments[0].segment.rows() as u32;
        }
        let rest = UInt32Array::from_iter_values((0..).zip(&of_memory).filter_map(|(at, to)| to.is_none().then_some(at)));
        if !rest.is_empty() {
            let columns = memory.iter().map(|column| Ok(take(column, &rest, None)?)).collect::<Result<_>>()?;
            let (columns, order) = sorted(columns, &table.def)?;
            let (segments, offsets) = database.write_segments(table, partition, &columns, Purpose::Growth)?;
            written.extend(segments.into_iter().map(|segment| Stored { segment, deleted: None }));
            starts.extend(offsets.iter().map(|offset| done as usize + offset));
            let places = order.map_or_else(|| Vec::from_iter(0..rest.len() as u32), |order| inverse(&order));
            rest.values().iter().zip(places).for_each(|(at, row)| of_memory[*at as usize] = Some(done + row));
        }
        destination.extend(of_memory.into_iter().flatten());
        let segments = written.iter().map(|stored| stored.segment.id()).collect();
        Ok((written, Forward { table: table.id, partition, sources, destination, segments, starts }))
    }
}

impl Database {
    /// Moves the live rows of a job to new segments. Returns whether they were moved; they are not if the table was altered, a source
    /// was removed, or a prepared bulk change deletes some of them. One flush and one merge run at a time.
    pub(super) fn rewrite(self: &Arc<Self>, table: &Arc<Table>, partition: usize, job: &RewriteJob<'_>) -> Result<bool> {
        if (MovedRows { table: table.id, partition, segments: &job.segments, through: job.through }).are_pinned(&self.catalog()) {
            return Ok(false);
        }
        let (written, forward) = job.write(self, table, partition)?;
        staging::wait(self, written.iter().map(|stored| &stored.segment))?;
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
    fn write_sources(&self, table: &Table, partition: usize, ids: &[u64], through: u64) -> Result<(Vec<Stored>, Forward)> {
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
                written.extend(segments.into_iter().map(|segment| Stored { segment, deleted: None }));
                starts.extend(offsets.iter().map(|offset| done + run.start + offset));
            }
            if let Some(order) = order {
                destination.extend(destination.len() as u32..done as u32);
                destination.extend(inverse(&order).iter().map(|row| done as u32 + row));
            }
            done += rows;
        }
        let segments = written.iter().map(|stored| stored.segment.id()).collect();
        Ok((written, Forward { table: table.id, partition, sources, destination, segments, starts }))
    }

    /// Fails with [`Error::Conflict`] while a prepared transaction pins the sources.
    fn commit_rewrite(self: &Arc<Self>, table: &Table, written: &[Stored], forward: &Arc<Forward>) -> Result<bool> {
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
            let mut segments = Vec::from_iter(written.iter().map(SegmentEntry::of_stored));
            for place in deleted_meanwhile(before, now, &removed, forward.sources.memory) {
                if let Some(Some(RowLocation::Segment { id, row })) = forward.find(forward.table, forward.partition, place)
                    && let Some(at) = forward.segments.iter().position(|segment| *segment == id)
                {
                    segments[at].deleted.insert(row);
                }
            }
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
            retire(&self.catalog(), &gone);
        }
        Ok(moved)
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
