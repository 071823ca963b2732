//! Finds the first rows of a scan by walking its indexes in key order until enough rows have passed all filters.
//!
//! The scan then reads only these rows, and the operator above sorts or aggregates them as usual. A walk that takes too long or meets an
//! error changes nothing, so the scan reads all rows and reports its own errors.

use std::cell::RefCell;
use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_columnstore::Segment;
use stoa_columnstore::internal::{ColumnCache, has_excess_mappings};
use stoa_plan::Scan;

use super::first_rows::{FirstRows, IndexOrder};
use super::merge::Merge;
use crate::CancelToken;
use crate::context::fast_paths::FastPath;
use crate::context::profile::ScanCounters;
use crate::operators::scan::paths::SegmentPaths;
use crate::operators::scan::piece::Piece;
use crate::operators::scan::predicates::may_match;
use crate::operators::scan::selective::pruned;
use crate::operators::scan::{Effort, Morsel, Residual, ScanInput, ScanSource, residual};

/// A step of a walk costs about as much as this many rows of a top-n scan.
const ROWS_PER_STEP: usize = 128;
/// Besides the steps that its limit calls for, a walk may waste one for this many rows of the scan.
const ROWS_PER_WASTED_STEP: usize = 1024;
/// This many steps are cheap in a table of any size.
const FEW_STEPS: usize = 512;
/// The steps that it takes to enter a segment.
const SEGMENT_STEPS: usize = 16;
/// A walk pins the key columns of its segments. Those of more than this many must fit the cache.
const FEW_SEGMENTS: usize = 32;
/// What a step counts against [`Effort::rows`].
const STEP_COST: usize = 4;
/// The most rows that are filtered together.
const BATCH_ROWS: usize = 1024;
/// Bounds the time between two checks for cancellation, and the memory for ties.
const MOST_STEPS: usize = 1 << 17;

struct Walk<'a> {
    source: &'a ScanSource,
    /// All filters of the scan.
    filters: Option<Residual>,
    wanted: usize,
    /// The rows of all segments.
    rows: usize,
    effort: Effort,
    cancel: &'a CancelToken,
}

impl ScanSource {
    /// Replaces the morsels with those of the first rows, if indexes find them with this effort.
    pub fn select_first(
        &mut self,
        scan: &Scan,
        input: &ScanInput<'_>,
        first: &FirstRows,
        effort: Effort,
        cancel: &CancelToken,
    ) -> bool {
        let Some((found, notes)) = self.find_first(scan, input, first, effort, cancel) else { return false };
        (self.morsels, self.rows, self.walked) = (vec![], 0, notes);
        // The rows are live, and have passed the filters.
        (self.predicates, self.compounds, self.residual, self.skips_runs) = (vec![], vec![], None, false);
        self.indexes.paths.clear();
        for (mut source, rows) in std::mem::take(&mut self.segments).into_iter().zip(found) {
            let all = source.scanned.segment.rows();
            let morsel = rows.min().zip(rows.max()).map(|(low, high)| Morsel::around(self.segments.len(), low, high, all));
            self.pruned.add(&pruned(all, morsel.as_slice(), morsel.is_none(), true));
            if let Some(morsel) = morsel {
                self.rows += rows.len() as usize;
                (source.subset, source.scanned.deleted, source.indexes) = (Some(Arc::new(rows)), None, None);
                self.morsels.push(morsel);
                self.segments.push(source);
            }
        }
        true
    }

    /// The first rows of each segment, and the indexes that found them if a profile shows these.
    fn find_first(
        &self,
        scan: &Scan,
        input: &ScanInput<'_>,
        first: &FirstRows,
        effort: Effort,
        cancel: &CancelToken,
    ) -> Option<(Vec<RoaringBitmap>, Vec<String>)> {
        let (def, rows) = (&*self.table.def, self.segments.iter().map(|source| source.scanned.segment.rows()).sum::<usize>());
        let most = (rows / ROWS_PER_STEP).max(FEW_STEPS).min(rows / 2).min(effort.rows / STEP_COST).min(MOST_STEPS / 2);
        if first.rows > most {
            return None;
        }
        let lacks_nulls = |ordinal: usize| self.table.column_bounds(ordinal).without_nulls;
        let orders = first.orders.iter().map(|order| self.indexes.order(def, order, &lacks_nulls)).collect::<Option<Vec<_>>>()?;
        input.settings.uses(FastPath::IndexOrder).then_some(())?;
        let filters = residual(scan, input, &Vec::from_iter(0..scan.filters.len()), &[]).ok()?;
        if filters.iter().flat_map(|filters| &filters.conjuncts).any(|conjunct| conjunct.expression.is_volatile()) {
            return None;
        }
        let walk = Walk { source: self, filters, wanted: first.rows, rows, effort, cancel };
        let mut found = vec![RoaringBitmap::new(); self.segments.len()];
        for (order, asked) in orders.iter().zip(&first.orders) {
            walk.run(order, asked.is_extreme, &mut found)?;
        }
        Some((found, orders.iter().filter(|_| input.is_profiled).map(|order| order.describe(def)).collect()))
    }
}

impl Walk<'_> {
    /// Adds the first rows in one order to those of each segment.
    fn run(&self, order: &IndexOrder<'_>, is_extreme: bool, found: &mut [RoaringBitmap]) -> Option<()> {
        if self.has_better_index(order) {
            return None;
        }
        let ScanSource { segments, predicates, .. } = self.source;
        let steps = 4 * self.wanted + FEW_STEPS + SEGMENT_STEPS * segments.len() + self.rows / ROWS_PER_WASTED_STEP;
        let mut merge = Merge::new(order, is_extreme, steps.min(self.effort.rows / STEP_COST).min(MOST_STEPS));
        for (at, source) in segments.iter().enumerate() {
            let segment = &*source.scanned.segment;
            self.cancel.check().ok()?;
            if at >= FEW_SEGMENTS && !segment.is_in_memory() && (ColumnCache::excess() > 0 || has_excess_mappings()) {
                return None;
            }
            if segment.is_in_memory() || may_match(predicates, segment).ok()? {
                self.is_intact(segment).then(|| merge.add(at, &source.scanned))??;
            }
        }
        let (mut passed, mut failed) = (0, 0);
        while passed < self.wanted && !merge.is_over() {
            self.cancel.check().ok()?;
            let mut batch = merge.take((self.wanted - passed).max(failed / 2).min(BATCH_ROWS))?;
            batch.sort_unstable();
            for rows in batch.chunk_by(|a, b| a.0 == b.0).flat_map(|rows| rows.chunks(BATCH_ROWS)) {
                let passing = self.passing(rows[0].0, rows.iter().map(|(_, row)| *row).collect())?;
                (passed, failed) = (passed + passing.len(), failed + rows.len() - passing.len());
                found[rows[0].0].extend(passing);
            }
        }
        Some(())
    }

    fn is_intact(&self, segment: &Segment) -> bool {
        !self.source.selective || segment.begin_lookup()
    }

    /// Whether an index on other columns finds all matching rows sooner than a walk finds the first ones. The largest segment decides.
    fn has_better_index(&self, order: &IndexOrder<'_>) -> bool {
        let ScanSource { indexes, segments, .. } = self.source;
        let Some(segment) = segments.iter().map(|source| &*source.scanned.segment).max_by_key(|segment| segment.rows()) else {
            return false;
        };
        // With m matches among n rows, a walk takes n / m steps for each row that it finds.
        let most = (4 * self.wanted * self.rows).isqrt() * segment.rows() / self.rows.max(1);
        let (bounded, is_intact) = (&order.key[..order.bounds.columns], || self.is_intact(segment));
        indexes.paths.iter().any(|path| {
            path.iter().flat_map(super::Probe::columns).any(|ordinal| !bounded.contains(ordinal))
                && path.iter().all(|probe| indexes.rows(probe, segment, None, most, &is_intact).is_some())
        })
    }

    /// Those of some ascending rows of a segment that pass the filters.
    fn passing(&self, at: usize, mut selection: Vec<u32>) -> Option<Vec<u32>> {
        let Some(filters) = &self.filters else { return Some(selection) };
        let (scanned, paths) = (&self.source.segments[at].scanned, &self.source.paths);
        let segment = &*scanned.segment;
        self.is_intact(segment).then_some(())?;
        let Some(mut segment_paths) = SegmentPaths::new(paths, segment).ok()? else { return Some(vec![]) };
        segment_paths.decided.clear();
        let Morsel { first_row, rows, .. } = Morsel::around(at, *selection.first()?, *selection.last()?, segment.rows());
        let (segment_paths, decoded) = (&segment_paths, RefCell::default());
        let piece = Piece { scanned, first_row, rows, selective: true, passed: None, pins: None, paths, segment_paths, decoded };
        selection.iter_mut().for_each(|row| *row -= first_row as u32);
        self.source.evaluate_residual(&piece, filters, &mut selection, &mut ScanCounters::default()).ok()?;
        selection.iter_mut().for_each(|row| *row += first_row as u32);
        Some(selection)
    }
}
