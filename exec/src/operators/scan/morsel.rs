//! One worker's way through a morsel: mask, residual, columns.

use std::cell::RefCell;
use std::time::Instant;

use arrow::array::ArrayRef;
use parking_lot::MappedRwLockReadGuard;
use roaring::RoaringBitmap;
use stoa_columnstore::encoding::Selection;
use stoa_columnstore::internal::ColumnCache;
use stoa_columnstore::{BLOCK_ROWS, FilterCounters, Segment};
use stoa_kernels::mask;

use super::order::Measured;
use super::piece::{Piece, Pins};
use super::predicates::Prepared;
use super::top::Read;
use super::{Morsel, Residual, ScanSource};
use crate::batch::selected::Kept;
use crate::context::profile::ScanCounters;
use crate::operators::threshold::PreparedBound;
use crate::{Batch, Result};

/// Words of a block's mask.
const BLOCK_WORDS: usize = BLOCK_ROWS / 64;
/// The rank of a compound condition before it is measured: after simple predicates, and before functions.
const COMPOUND_GUESS: u32 = 6;

/// A worker's state: the current morsel and what it has measured.
pub(crate) struct ScanState {
    counters: ScanCounters,
    /// One for each predicate, then for each filter on a path, then for each compound condition.
    measured: Vec<Measured>,
    pub(super) morsel: Option<Morsel>,
    /// The segment of a morsel that is not finished.
    pub(super) entered: Option<usize>,
    pub(super) pins: Pins,
    pub(super) mask: Vec<u64>,
    /// Instead of `morsel` and `mask`, a morsel with the rows of its segment that are yet to be read.
    pub(super) listed: Option<(Morsel, Vec<u32>)>,
    /// Blocks of the morsel that are done.
    done: usize,
    /// A batch that is handed out in parts.
    rest: Option<Batch>,
    passed: Selection,
    selection: Vec<u32>,
    /// The bound of a sort above, in the terms of the segment with this number.
    pub(super) bound: Option<(usize, PreparedBound)>,
}

impl ScanState {
    /// What was counted.
    pub fn counters(&self) -> ScanCounters {
        self.counters
    }
}

impl ScanSource {
    /// An empty state.
    pub fn state(&self) -> ScanState {
        ScanState {
            counters: ScanCounters::default(),
            measured: vec![Measured::default(); self.predicates.len() + self.paths.filter_count() + self.compounds.len()],
            morsel: None,
            entered: None,
            pins: Pins::default(),
            mask: Vec::new(),
            listed: None,
            done: 0,
            rest: None,
            passed: Selection::default(),
            selection: Vec::new(),
            bound: None,
        }
    }

    /// The filters in the terms of a segment.
    pub(super) fn prepared(&self, segment: usize) -> Result<MappedRwLockReadGuard<'_, Prepared>> {
        let source = &self.segments[segment];
        let prepare = || {
            let (segment, indexes) = (&source.scanned.segment, source.indexes(&self.indexes));
            Prepared::new(&self.predicates, &self.compounds, indexes, &self.paths, segment, self.may_tabulate)
        };
        source.prepared.get_or_init(prepare)
    }

    /// Whether the mask of a morsel is final, because its segment leaves no conjunct to the residual.
    pub(super) fn is_decided(&self, morsel: &Morsel) -> bool {
        let is_closed =
            |residual: &Residual| self.prepared(morsel.segment).is_ok_and(|own| residual.open(&own.paths).next().is_none());
        self.residual.as_ref().is_none_or(is_closed)
    }

    /// Starts on a morsel: computes its mask, or reads it at once if it has only a few listed rows.
    pub fn begin(&self, state: &mut ScanState, index: usize) -> Result<()> {
        let morsel = self.morsels[index];
        let source = &self.segments[morsel.segment];
        let blocks = morsel.rows.div_ceil(BLOCK_ROWS) as u64;
        state.counters.rows += morsel.rows as u64;
        state.counters.blocks += blocks;
        let first = morsel.first_row == 0;
        state.counters.segments += u64::from(first);
        self.enter(state, morsel.segment);
        let prepared = &*self.prepared(morsel.segment)?;
        let candidates = prepared.candidates.as_ref().map(|found| within(&found.rows, morsel));
        state.counters.blocks_by_index += candidates.map_or(0, |_| blocks);
        let subset = self.subset(morsel, candidates);
        let candidates = subset.as_deref().or(candidates);
        (state.morsel, state.listed, state.rest) = (None, None, None);
        if prepared.none || candidates.is_some_and(<[u32]>::is_empty) {
            state.counters.segments_skipped += u64::from(first && prepared.none);
            state.counters.blocks_skipped += blocks;
            return Ok(());
        }
        if let Some(rows) = candidates.filter(|rows| (rows.len() > 1 || subset.is_some()) && self.reads_lists(prepared)) {
            let is_live = |row: &u32| source.scanned.deleted.as_ref().is_none_or(|deleted| !deleted.contains(*row));
            state.counters.blocks_skipped += blocks - blocks_with(rows) as u64;
            state.listed = Some((morsel, rows.iter().copied().filter(is_live).collect()));
            return Ok(());
        }
        if let Some(rows) = subset.as_deref().filter(|rows| self.can_gather(morsel, prepared, rows.len())) {
            state.rest = Some(self.gather(morsel, prepared, rows, &mut state.counters)?).filter(|batch| batch.rows > 0);
            return Ok(());
        }
        // The predicates of a selective scan cannot fail on deleted rows, and leave few rows to look up.
        let deleted = source.scanned.deleted.as_deref();
        let (before, after) = if self.selective && prepared.paths.filters.is_empty() { (None, deleted) } else { (deleted, None) };
        state.counters.blocks_skipped += initial_mask(&mut state.mask, morsel, candidates, before);
        self.within_range(index, &mut state.mask)?;
        state.counters.blocks_skipped += self.within_top(state, &source.scanned.segment, morsel)?;
        let mut rows = count(&state.mask);
        if !prepared.is_unfiltered() {
            state.counters.blocks_skipped += self.apply(state, &source.scanned.segment, prepared, morsel, &mut rows)?;
        }
        if let Some(deleted) = after.filter(|_| rows > 0) {
            rows = clear_selected(&mut state.mask, deleted, morsel, rows);
        }
        state.counters.rows_selected += rows;
        state.morsel = Some(morsel);
        state.done = 0;
        Ok(())
    }

    /// Reads the listed rows of a morsel, which are numbered within its segment.
    fn gather(&self, morsel: Morsel, prepared: &Prepared, rows: &[u32], counters: &mut ScanCounters) -> Result<Batch> {
        let piece = self.piece_of(morsel, prepared);
        let mut selection: Vec<u32> = rows.iter().map(|row| row - morsel.first_row as u32).collect();
        counters.rows_selected += rows.len() as u64;
        let read = self.residual.as_ref().map(|residual| self.evaluate_residual(&piece, residual, &mut selection, counters));
        self.outputs(&piece, &mut selection, read.transpose()?.unwrap_or_default(), counters)
    }

    fn piece_of<'a>(&'a self, Morsel { segment, first_row, rows }: Morsel, prepared: &'a Prepared) -> Piece<'a> {
        let (scanned, segment_paths) = (&self.segments[segment].scanned, &prepared.paths);
        Piece {
            scanned,
            first_row,
            rows,
            selective: self.selective,
            passed: None,
            pins: None,
            paths: &self.paths,
            segment_paths,
            decoded: RefCell::default(),
        }
    }

    /// Clears the mask of rows that do not pass, and updates their count. Returns the number of blocks that zone maps excluded.
    fn apply(
        &self,
        state: &mut ScanState,
        segment: &Segment,
        prepared: &Prepared,
        morsel: Morsel,
        rows: &mut u64,
    ) -> Result<u64> {
        let mut order: Vec<(f64, usize, usize)> = Vec::with_capacity(prepared.open.len());
        for (slot, (i, _)) in prepared.open.iter().enumerate() {
            let (measured, predicate) = (&mut state.measured[*i], &self.predicates[*i]);
            if !(predicate.optional && measured.skips()) {
                order.push((measured.rank(predicate.guess()), *i, slot));
            }
        }
        for (slot, filter) in prepared.paths.filters.iter().enumerate() {
            let i = self.predicates.len() + filter.index;
            order.push((state.measured[i].rank(filter.guess()), i, slot));
        }
        let first_compound = state.measured.len() - self.compounds.len();
        for (slot, (i, _)) in prepared.compounds.iter().enumerate() {
            order.push((state.measured[first_compound + i].rank(COMPOUND_GUESS), first_compound + i, slot));
        }
        order.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut blocks = FilterCounters::default();
        for (_, i, slot) in order {
            let rows_in = *rows;
            if rows_in == 0 {
                break;
            }
            // Measurements order the filters of later morsels.
            let started = (self.morsels.len() > 1).then(Instant::now);
            let evaluated = blocks.blocks_evaluated + blocks.bitmap_index_used;
            if let Some(predicate) = self.predicates.get(i) {
                let column = state.pins.column(segment, predicate.ordinal)?;
                column.filter_prepared(&prepared.open[slot].1, morsel.first_row, morsel.rows, &mut state.mask, &mut blocks)?;
            } else if i >= first_compound {
                prepared.compounds[slot].1.apply(segment, &state.pins, morsel.first_row, morsel.rows, &mut state.mask)?;
                blocks.blocks_evaluated += morsel.rows.div_ceil(BLOCK_ROWS) as u64;
            } else {
                let (paths, rows) = (&prepared.paths, (morsel.first_row, morsel.rows));
                paths.filter(&paths.filters[slot], segment, rows, &mut state.mask, &mut blocks)?;
            }
            let rows_out = count(&state.mask);
            if let Some(started) = started
                && (blocks.blocks_evaluated + blocks.bitmap_index_used > evaluated || rows_out < rows_in)
            {
                state.measured[i].add(morsel.rows, rows_in, rows_out, started.elapsed().as_nanos() as u64);
            }
            *rows = rows_out;
        }
        state.counters.blocks_by_index += blocks.bitmap_index_used;
        Ok(blocks.blocks_skipped)
    }

    /// The next batch of the morsel.
    pub fn next(&self, state: &mut ScanState) -> Result<Option<Batch>> {
        let Some(mut batch) = (if self.yields_row_sets { self.next_row_set(state)? } else { self.next_rows(state)? }) else {
            self.leave(state);
            return Ok(None);
        };
        ColumnCache::detach(&mut batch.columns)?;
        Ok(Some(batch))
    }

    pub(super) fn next_rows(&self, state: &mut ScanState) -> Result<Option<Batch>> {
        if let Some((morsel, rows)) = state.listed.take() {
            let prepared = self.prepared(morsel.segment)?;
            state.rest = Some(self.gather(morsel, &prepared, &rows, &mut state.counters)?).filter(|batch| batch.rows > 0);
        }
        loop {
            if let Some(batch) = self.part(state) {
                return Ok(Some(batch));
            }
            let Some(morsel) = state.morsel else { return Ok(None) };
            let blocks = morsel.rows.div_ceil(BLOCK_ROWS);
            let Some((first, end, selected)) = self.piece(state, blocks) else {
                state.morsel = None;
                return Ok(None);
            };
            state.done = end;
            let batch = self.read(state, morsel, first, end, selected)?;
            if batch.rows > 0 {
                state.rest = Some(batch);
            }
        }
    }

    /// A part of the batch that was read, of at most the batch size.
    fn part(&self, state: &mut ScanState) -> Option<Batch> {
        let batch = state.rest.take()?;
        if batch.rows <= self.batch_rows.max(BLOCK_ROWS) && self.batch_rows >= BLOCK_ROWS {
            return Some(batch);
        }
        if batch.rows <= self.batch_rows {
            return Some(batch);
        }
        state.rest = Some(batch.slice(self.batch_rows, batch.rows - self.batch_rows));
        Some(batch.slice(0, self.batch_rows))
    }

    /// The next blocks that together have about a batch of selected rows, and that number; blocks without any are passed over.
    fn piece(&self, state: &ScanState, blocks: usize) -> Option<(usize, usize, usize)> {
        let words = |first: usize, end: usize| &state.mask[first * BLOCK_WORDS..(end * BLOCK_WORDS).min(state.mask.len())];
        let selected = |block: usize| count(words(block, block + 1)) as usize;
        let first = (state.done..blocks).find(|block| mask::any(words(*block, block + 1)))?;
        let (mut rows, mut end) = (selected(first), first + 1);
        if rows * (blocks - first) <= 2 * self.batch_rows {
            let all = count(words(first, blocks)) as usize;
            if all <= self.batch_rows {
                return Some((first, blocks, all));
            }
        }
        while end < blocks {
            let more = selected(end);
            if rows + more > self.batch_rows {
                break;
            }
            rows += more;
            end += 1;
        }
        Some((first, end, rows))
    }

    /// Reads the selected rows of blocks `first..end` of a morsel.
    fn read(&self, state: &mut ScanState, morsel: Morsel, first: usize, end: usize, selected: usize) -> Result<Batch> {
        let first_row = morsel.first_row + first * BLOCK_ROWS;
        let rows = (end * BLOCK_ROWS).min(morsel.rows) - first * BLOCK_ROWS;
        let words = first * BLOCK_WORDS..first * BLOCK_WORDS + rows.div_ceil(64);
        let prepared = self.prepared(morsel.segment)?;
        let piece = Piece { pins: Some(&state.pins), ..self.piece_of(Morsel { first_row, rows, ..morsel }, &prepared) };
        let residual = self.residual.as_ref().filter(|residual| residual.open(piece.segment_paths).next().is_some());
        let is_final = residual.is_none() && self.top.is_none();
        if is_final && (selected == rows || self.outputs.is_empty()) {
            return self.read_outputs(&piece, None, selected, &mut state.counters);
        }
        if is_final
            && selected == 1
            && let Some(row) = first_selected(&state.mask[words.clone()])
        {
            return self.read_outputs(&piece, Some(&[row as u32]), 1, &mut state.counters);
        }
        state.passed.assign(&state.mask[words]);
        let (piece, passed) = (Piece { passed: Some(&state.passed), ..piece }, state.passed.rows());
        if is_final {
            return self.read_outputs(&piece, Some(passed), selected, &mut state.counters);
        }
        let mut selection = std::mem::take(&mut state.selection);
        passed.clone_into(&mut selection);
        let read = match residual {
            None => vec![],
            Some(residual) => self.evaluate_residual(&piece, residual, &mut selection, &mut state.counters)?,
        };
        let batch = self.outputs(&piece, &mut selection, read, &mut state.counters);
        state.selection = selection;
        batch
    }

    fn read_outputs(
        &self,
        piece: &Piece<'_>,
        selection: Option<&[u32]>,
        rows: usize,
        counters: &mut ScanCounters,
    ) -> Result<Batch> {
        counters.values_decoded += (rows * self.outputs.len()) as u64;
        let mut columns = Vec::with_capacity(self.outputs.len());
        for ordinal in &self.outputs {
            columns.push(piece.read(*ordinal, selection)?);
        }
        Ok(Batch { columns, rows })
    }

    /// The output columns of the selected rows, of which some are read. The keys of a sort above come first, as they may exclude rows.
    fn outputs(&self, piece: &Piece<'_>, selection: &mut Vec<u32>, mut read: Read, counters: &mut ScanCounters) -> Result<Batch> {
        let mut column = |ordinal: usize, selection: &[u32], read: &Read| {
            if let Some((_, known)) = read.iter().find(|(known, _)| *known == ordinal) {
                return Ok(known.clone());
            }
            counters.values_decoded += selection.len() as u64;
            piece.read(ordinal, Some(selection))
        };
        if let Some(top) = &self.top {
            top.select(selection, &mut read, &mut column)?;
        }
        let columns = self.outputs.iter().map(|ordinal| column(*ordinal, selection, &read)).collect::<Result<_>>()?;
        Ok(Batch { columns, rows: selection.len() })
    }

    /// Reads what the residual needs and keeps the rows that pass: the output columns among those that were read.
    pub(super) fn evaluate_residual(
        &self,
        piece: &Piece<'_>,
        residual: &Residual,
        selection: &mut Vec<u32>,
        counters: &mut ScanCounters,
    ) -> Result<Read> {
        // A column is read when a conjunct first needs it: a path with a cast must not see the rows that earlier ones exclude.
        let mut columns: Vec<Option<ArrayRef>> = vec![None; residual.columns.len()];
        for conjunct in residual.open(piece.segment_paths) {
            if selection.is_empty() {
                break;
            }
            for i in &conjunct.reads {
                if columns[*i].is_none() {
                    columns[*i] = Some(piece.read(residual.columns[*i], Some(selection))?);
                    counters.values_decoded += selection.len() as u64;
                }
            }
            let read = conjunct.reads.iter().filter_map(|i| columns[*i].clone()).collect();
            let keep = conjunct.expression.filter(&Batch { columns: read, rows: selection.len() })?;
            let kept = Kept::new(&keep);
            if kept.count == selection.len() {
                continue;
            }
            for i in &conjunct.later {
                columns[*i] = columns[*i].as_ref().map(|column| kept.column(column)).transpose()?;
            }
            *selection = kept.values(selection);
        }
        let read = residual.columns.iter().zip(columns).filter_map(|(ordinal, column)| Some((*ordinal, column?)));
        Ok(read.filter(|(ordinal, _)| self.outputs.contains(ordinal)).collect())
    }
}

/// The part of a segment's ascending rows that is in a morsel.
fn within(rows: &[u32], morsel: Morsel) -> &[u32] {
    let below = |end: usize| rows.partition_point(|row| (*row as usize) < end);
    &rows[below(morsel.first_row)..below(morsel.first_row + morsel.rows)]
}

/// Selects the live rows of a morsel, or those among the candidates of an index. Returns the number of blocks that the index excludes.
fn initial_mask(words: &mut Vec<u64>, morsel: Morsel, candidates: Option<&[u32]>, deleted: Option<&RoaringBitmap>) -> u64 {
    words.clear();
    words.resize(morsel.rows.div_ceil(64), if candidates.is_some() { 0 } else { u64::MAX });
    let Some(candidates) = candidates else {
        mask::clear_tail(words, morsel.rows);
        if let Some(deleted) = deleted {
            clear(words, deleted, morsel);
        }
        return 0;
    };
    for row in candidates.iter().filter(|row| deleted.is_none_or(|deleted| !deleted.contains(**row))) {
        let bit = *row as usize - morsel.first_row;
        words[bit / 64] |= 1 << (bit % 64);
    }
    (morsel.rows.div_ceil(BLOCK_ROWS) - blocks_with(candidates)) as u64
}

/// The number of blocks that some ascending rows are in.
pub(super) fn blocks_with(rows: &[u32]) -> usize {
    rows.chunk_by(|a, b| *a as usize / BLOCK_ROWS == *b as usize / BLOCK_ROWS).count()
}

/// As [`clear`] for a mask with so many ones. Returns how many are left.
fn clear_selected(mask: &mut [u64], deleted: &RoaringBitmap, morsel: Morsel, rows: u64) -> u64 {
    match first_selected(mask).filter(|_| rows == 1) {
        Some(row) if !deleted.contains((morsel.first_row + row) as u32) => return 1,
        Some(row) => mask[row / 64] = 0,
        None => clear(mask, deleted, morsel),
    }
    count(mask)
}

pub(super) fn first_selected(mask: &[u64]) -> Option<usize> {
    mask.iter().position(|word| *word != 0).map(|at| at * 64 + mask[at].trailing_zeros() as usize)
}

/// Clears the bits of deleted rows.
fn clear(mask: &mut [u64], deleted: &RoaringBitmap, morsel: Morsel) {
    let first = morsel.first_row as u32;
    let mut rows = deleted.range(first..first + morsel.rows as u32);
    while let Some(run) = rows.next_range() {
        let (low, high) = ((run.start() - first) as usize, (run.end() - first) as usize);
        let (from_low, to_high) = (u64::MAX << (low % 64), u64::MAX >> (63 - high % 64));
        if low / 64 == high / 64 {
            mask[low / 64] &= !(from_low & to_high);
        } else {
            mask[low / 64] &= !from_low;
            mask[low / 64 + 1..high / 64].fill(0);
            mask[high / 64] &= !to_high;
        }
    }
}

/// Number of ones.
fn count(mask: &[u64]) -> u64 {
    mask::popcount(mask) as u64
}
