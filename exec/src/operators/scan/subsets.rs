//! Scans of given rows, and the search for segments with matching rows.

use std::ops::Range;
use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_columnstore::BLOCK_ROWS;

use super::predicates::Prepared;
use super::{MORSEL_BLOCKS, Morsel, ScanSource};
use crate::{CancelToken, Result};

/// The most blocks in a morsel of a subset. Its mask still fits the first-level cache.
const SPARSE_BLOCKS: usize = 256;

impl ScanSource {
    /// Reads only these rows of each segment. The sparser they are, the larger the morsels, so that batches stay full.
    pub fn restrict(&mut self, subsets: &[Arc<RoaringBitmap>]) {
        (self.morsels, self.rows) = (vec![], 0);
        for (segment, (source, subset)) in self.segments.iter_mut().zip(subsets).enumerate() {
            source.subset = Some(subset.clone());
            let Some((first, last)) = subset.min().zip(subset.max()) else { continue };
            let (first, end) = (first as usize / BLOCK_ROWS, last as usize / BLOCK_ROWS + 1);
            // A quarter of a batch is left for uneven density.
            let blocks = (end - first) * self.batch_rows * 3 / 4 / subset.len() as usize;
            let step = blocks.clamp(*MORSEL_BLOCKS.start(), SPARSE_BLOCKS) * BLOCK_ROWS;
            let end = source.scanned.segment.rows().min(end * BLOCK_ROWS);
            let morsel = |first_row: usize| Morsel { segment, first_row, rows: step.min(end - first_row) };
            self.morsels.extend((first * BLOCK_ROWS..end).step_by(step).map(morsel));
            self.rows += subset.len() as usize;
        }
    }

    /// Whether so many rows of a subset fit a batch, and no filter needs a mask of them.
    pub(super) fn can_gather(&self, morsel: Morsel, prepared: &Prepared, rows: usize) -> bool {
        let is_plain = self.morsel_keys.is_none() && !self.yields_row_sets;
        prepared.is_unfiltered() && is_plain && rows <= self.batch_rows && self.segments[morsel.segment].scanned.deleted.is_none()
    }

    /// If the segment of a morsel is restricted, the rows to read. `candidates` are those that an index found in the morsel.
    pub(super) fn subset(&self, morsel: Morsel, candidates: Option<&[u32]>) -> Option<Vec<u32>> {
        let subset = self.segments[morsel.segment].subset.as_ref()?;
        Some(match candidates {
            Some(rows) => rows.iter().copied().filter(|row| subset.contains(*row)).collect(),
            None => rows_within(subset, morsel.first_row as u32..(morsel.first_row + morsel.rows) as u32),
        })
    }

    /// For each segment, whether a row passes the filters.
    pub fn matching_segments(&self, cancel: &CancelToken) -> Result<Vec<bool>> {
        let mut found = vec![false; self.segments.len()];
        for (at, morsel) in self.morsels.iter().enumerate() {
            if !found[morsel.segment] {
                cancel.check()?;
                // A new state, because the previous morsel may not have been read to its end.
                let mut state = self.state();
                self.begin(&mut state, at)?;
                found[morsel.segment] = self.next(&mut state)?.is_some();
                if found[morsel.segment] {
                    self.release(morsel.segment);
                }
            }
        }
        Ok(found)
    }
}

fn rows_within(subset: &RoaringBitmap, range: Range<u32>) -> Vec<u32> {
    // In roaring 0.12, `next_many` skips a run that fills a whole container.
    let Ok(count) = u16::try_from(subset.range_cardinality(range.clone())) else { return subset.range(range).collect() };
    let mut rows = vec![0; count.into()];
    let filled = subset.range(range).next_many(&mut rows).len();
    debug_assert_eq!(filled, rows.len());
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_all_kinds_of_containers_are_listed() {
        let mut subset: RoaringBitmap = (0..65_536).step_by(100).chain((65_536..131_072).step_by(3)).collect();
        subset.insert_range(131_072..200_000);
        subset.insert_range(210_000..220_000);
        subset.optimize();
        let ends = [0, 1024, 65_536, 70_656, 131_072, 132_096, 196_608, 198_656, 204_800, 215_040, 262_144];
        for (at, start) in ends.into_iter().enumerate() {
            for range in ends[at + 1..].iter().map(|end| start..*end) {
                let expected: Vec<u32> = subset.iter().filter(|row| range.contains(row)).collect();
                assert!(rows_within(&subset, range.clone()) == expected, "{range:?}");
            }
        }
    }
}
