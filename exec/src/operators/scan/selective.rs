//! Selective scans: indexes and zone maps are consulted up front, and only the remaining blocks become morsels.

use stoa_columnstore::{BLOCK_ROWS, Datum, Scanned, Verdict};
use stoa_plan::ROW_ADDRESS;

use super::morsel::{blocks_with, first_selected};
use super::predicates::Prepared;
use super::{MORSEL_BLOCKS, Morsel, ScanSource, ScanState};
use crate::Result;
use crate::batch::columns::own_bytes;
use crate::context::profile::ScanCounters;

/// What an index probe and a candidate row count against [`Effort::rows`].
const PROBE_COST: usize = 4;
const CANDIDATE_COST: usize = 16;
/// Up to this many candidates of a segment get a morsel per block. More share morsels, so that they are read in batches.
const SPARSE: usize = 16;

/// The strings of a run in memory with up to this many rows are measured exactly.
const SHORT_RUN: usize = 64;

/// How much a selective scan may do.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    /// As much work as filtering this many rows.
    pub rows: usize,
}

impl Effort {
    /// That of a scan on the workers.
    pub const UNLIMITED: Effort = Effort { rows: usize::MAX };
}

impl ScanSource {
    /// Makes morsels of the blocks that can have matching rows. If that exceeds the effort, it returns false and the morsels cover
    /// only the beginning of the table.
    pub fn select_morsels(&mut self, effort: Effort) -> Result<bool> {
        let mut left = effort.rows;
        let mut spend = |cost: usize| left.checked_sub(cost).map(|rest| left = rest).is_some();
        for (at, source) in self.segments.iter().enumerate() {
            let (segment, before) = (&*source.scanned.segment, self.morsels.len());
            let (indexes, is_intact) = (source.indexes(&self.indexes), || segment.begin_lookup());
            if !spend((PROBE_COST * indexes.keys()).min(segment.rows())) {
                return Ok(false);
            }
            let deleted = source.scanned.deleted.as_deref();
            let Some(prepared) = Prepared::new_if(&self.predicates, indexes, &self.paths, segment, deleted, &is_intact)? else {
                return Ok(false);
            };
            let prepared = &*source.prepared.get_or_init(|| Ok(prepared))?;
            let blocks = |first: usize, last: usize| {
                let first_row = first * BLOCK_ROWS;
                Morsel { segment: at, first_row, rows: segment.rows().min((last + 1) * BLOCK_ROWS) - first_row }
            };
            match &prepared.candidates {
                _ if prepared.none => {}
                Some(found) if !spend((CANDIDATE_COST * found.rows.len()).min(BLOCK_ROWS * blocks_with(&found.rows))) => {
                    return Ok(false);
                }
                Some(found) => {
                    let block = |row: u32| row as usize / BLOCK_ROWS;
                    let step = match found.rows.len() {
                        _ if self.reads_lists(prepared) => usize::MAX,
                        ..=SPARSE => 1,
                        _ => *MORSEL_BLOCKS.end(),
                    };
                    let groups = found.rows.chunk_by(|a, b| block(*a) / step == block(*b) / step);
                    self.morsels.extend(groups.map(|rows| blocks(block(rows[0]), block(rows[rows.len() - 1]))));
                    self.rows += found.rows.len();
                }
                None => {
                    let mut from = 0;
                    while let Some(block) = self.next_block(&source.scanned, prepared, from)? {
                        let morsel = blocks(block, block);
                        if !spend(morsel.rows) {
                            return Ok(false);
                        }
                        self.morsels.push(morsel);
                        self.rows += morsel.rows;
                        from = block + 1;
                    }
                }
            }
            self.pruned.add(&pruned(segment.rows(), &self.morsels[before..], prepared.none, prepared.candidates.is_some()));
        }
        Ok(true)
    }

    /// Whether the candidates of a segment are read together, because no filter needs a mask of them.
    pub(super) fn reads_lists(&self, prepared: &Prepared) -> bool {
        self.selective && prepared.is_unfiltered() && !self.yields_row_sets
    }

    /// The next block that has a live row and that no zone map excludes.
    fn next_block(&self, scanned: &Scanned, prepared: &Prepared, mut block: usize) -> Result<Option<usize>> {
        let Scanned { segment, deleted, .. } = scanned;
        'blocks: while block * BLOCK_ROWS < segment.rows() {
            for (predicate, filter) in &prepared.open {
                let column = segment.pin(self.predicates[*predicate].ordinal)?;
                if column.block_verdict(filter, block) == Verdict::None {
                    let Some(next) = column.next_block(filter, block + 1) else { return Ok(None) };
                    block = next;
                    continue 'blocks;
                }
            }
            let rows = (block * BLOCK_ROWS) as u32..segment.rows().min((block + 1) * BLOCK_ROWS) as u32;
            if deleted.as_ref().is_none_or(|deleted| !deleted.contains_range(rows)) {
                return Ok(Some(block));
            }
            block += 1;
        }
        Ok(None)
    }

    /// About how many bytes the selected rows of the current morsel take when decoded; `None` if their file is not intact.
    pub fn selected_bytes(&self, state: &ScanState) -> Option<usize> {
        let listed = state.listed.as_ref().map(|(morsel, rows)| (*morsel, rows.len()));
        let selected = listed.or_else(|| Some((state.morsel?, stoa_kernels::mask::popcount(&state.mask))));
        let Some((morsel, rows @ 1..)) = selected else { return Some(0) };
        let segment = Some(&self.segments[morsel.segment].scanned.segment).filter(|segment| segment.begin_lookup())?;
        let read = self.outputs.iter().chain(self.residual.iter().flat_map(|residual| &residual.columns));
        let bytes = |ordinal: &usize| {
            if *ordinal == ROW_ADDRESS as usize {
                return Some(size_of::<u64>() * rows);
            }
            let ordinal = self.paths.get(*ordinal).map_or(*ordinal, |path| path.ordinal);
            if let Some(width) = self.table.def.columns[ordinal].ty.primitive_width() {
                return Some(width * rows);
            }
            if let Some(values) = segment.unencoded(ordinal) {
                // Buffers may be shared with other runs, but measuring strings takes time for each.
                let bytes = if segment.rows() <= SHORT_RUN { own_bytes(values) } else { values.get_buffer_memory_size() };
                return Some(bytes / segment.rows() * rows);
            }
            Some(segment.pin_footer(ordinal, &[]).ok()?.stored().raw_bytes as usize / segment.rows() * rows)
        };
        read.map(bytes).sum()
    }

    /// Deselects the rows of the current morsel that a limit does not reach.
    pub fn keep_first(&self, state: &mut ScanState, mut rows: usize) {
        if self.residual.is_some() || self.yields_row_sets {
            return;
        }
        if let Some((_, listed)) = &mut state.listed {
            return listed.truncate(rows);
        }
        for word in &mut state.mask {
            while word.count_ones() as usize > rows {
                *word = if rows == 0 { 0 } else { *word ^ (1 << word.ilog2()) };
            }
            rows -= word.count_ones() as usize;
        }
    }

    /// Some output columns of the current morsel as values, if it is a single row. That is faster than building arrays.
    pub fn single_row(&self, state: &ScanState, ordinals: &[usize]) -> Result<Option<Vec<Option<Datum>>>> {
        let morsel = state.morsel.filter(|_| self.residual.is_none() && stoa_kernels::mask::popcount(&state.mask) == 1);
        let Some((morsel, row)) = morsel.zip(first_selected(&state.mask)) else { return Ok(None) };
        let segment = &self.segments[morsel.segment].scanned.segment;
        if !ordinals.iter().all(|ordinal| segment.is_scalar(*ordinal)) {
            return Ok(None);
        }
        let values = ordinals.iter().map(|ordinal| segment.value(*ordinal, morsel.first_row + row));
        Ok(Some(values.collect::<stoa_columnstore::Result<_>>()?))
    }
}

/// The counters of the part of a segment that its morsels leave out.
pub(super) fn pruned(rows: usize, morsels: &[Morsel], is_skipped: bool, by_index: bool) -> ScanCounters {
    let rows = (rows - morsels.iter().map(|morsel| morsel.rows).sum::<usize>()) as u64;
    let blocks = rows.div_ceil(BLOCK_ROWS as u64);
    ScanCounters {
        segments: morsels.first().is_none_or(|first| first.first_row > 0).into(),
        segments_skipped: is_skipped.into(),
        blocks,
        blocks_skipped: blocks,
        blocks_by_index: if by_index { blocks } else { 0 },
        rows,
        ..ScanCounters::default()
    }
}
