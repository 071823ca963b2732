//! The sizes of morsels.

use stoa_columnstore::BLOCK_ROWS;

use super::Morsel;

/// Blocks of a morsel: many, so that selective scans give full batches, but enough morsels for every worker to get some.
pub(super) const MORSEL_BLOCKS: std::ops::RangeInclusive<usize> = 8..=64;
/// Morsels that each worker should get at least.
const MORSELS_PER_WORKER: usize = 8;

impl Morsel {
    /// The blocks from one row to another of a segment with `all` rows.
    pub(super) fn around(segment: usize, first: u32, last: u32, all: usize) -> Morsel {
        let first_row = first as usize / BLOCK_ROWS * BLOCK_ROWS;
        Morsel { segment, first_row, rows: all.min((last as usize + 1).next_multiple_of(BLOCK_ROWS)) - first_row }
    }
}

/// Cuts segments with so many rows into morsels. The last ones shrink, so that the workers finish together.
pub(super) fn morsels(segments: &[usize], workers: usize) -> Vec<Morsel> {
    let (least, mut left) = (*MORSEL_BLOCKS.start(), segments.iter().sum::<usize>());
    let most = (left / BLOCK_ROWS / (workers * MORSELS_PER_WORKER)).clamp(least, *MORSEL_BLOCKS.end());
    let mut morsels = Vec::new();
    for (segment, &end) in segments.iter().enumerate() {
        let mut first_row = 0;
        while first_row < end {
            let blocks = if workers > 1 { (left / BLOCK_ROWS / (2 * workers)).clamp(least, most) } else { most };
            // Half of the smallest morsel is one batch, so dense scans yield full batches.
            let rows = ((blocks - blocks % (least / 2)) * BLOCK_ROWS).min(end - first_row);
            morsels.push(Morsel { segment, first_row, rows });
            first_row += rows;
            left -= rows;
        }
    }
    morsels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn morsels_cover_their_segments_and_shrink_at_the_end() {
        let segments = [1 << 20, 0, 1, 70_001, 1 << 20];
        for workers in [1, 2, 7, 64] {
            let (morsels, mut covered) = (morsels(&segments, workers), [0; 5]);
            for morsel in &morsels {
                assert!(morsel.first_row == covered[morsel.segment] && morsel.first_row.is_multiple_of(BLOCK_ROWS));
                covered[morsel.segment] += morsel.rows;
            }
            assert_eq!(covered, segments);
            assert_eq!(morsels.iter().rev().take(workers).all(|morsel| morsel.rows <= 8 * BLOCK_ROWS), workers > 1);
        }
    }
}
