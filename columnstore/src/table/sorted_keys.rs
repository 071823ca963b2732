//! Finds a batch of integer keys in a segment that is sorted by them: the ordered index skips to the next key, and the rows from there
//! on are merged with the batch.

use std::cmp::Ordering;

use arrow::array::{Array, ArrayRef, Int64Array};

use crate::BLOCK_ROWS;
use crate::index::segment_index::as_integers;
use crate::segment::Segment;
use crate::segment::index_reader::IndexReader;

/// After a search, this many rows are decoded for each remaining key, up to a block.
const ROWS_PER_KEY: usize = 32;

/// A batch of keys.
pub(super) struct SortedKeys {
    columns: Vec<Int64Array>,
    /// The first value and the row of each key without a NULL, in key order.
    order: Vec<(i64, u32)>,
}

fn compare(left: &[Int64Array], row: usize, right: &[Int64Array], other: usize) -> Ordering {
    left.iter().map(|column| column.value(row)).cmp(right.iter().map(|column| column.value(other)))
}

impl SortedKeys {
    /// `None` if a column is not of integers.
    pub fn of(columns: &[ArrayRef]) -> Option<SortedKeys> {
        let columns: Vec<Int64Array> = columns.iter().map(as_integers).collect::<Option<_>>()?;
        let (first, rest) = columns.split_first()?;
        let pairs = first.values().iter().copied().zip(0u32..);
        let mut order = Vec::from_iter(pairs.filter(|(_, row)| columns.iter().all(|column| column.is_valid(*row as usize))));
        order.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| compare(rest, a.1 as usize, rest, b.1 as usize)));
        Some(SortedKeys { columns, order })
    }

    /// Pairs of a row of the batch and a row of the segment that has its key. `None` if the index or a column is unreadable.
    pub fn find(&self, segment: &Segment, key: &[u32], index: &mut IndexReader<'_>) -> Option<Vec<(u32, u32)>> {
        let _ = segment.begin_lookup();
        let (mut sought, mut end, mut found) = (&self.order[..], 0, vec![]);
        while let Some((_, least)) = sought.first() {
            let start = index.seek_integers(self.columns.iter().map(|column| column.value(*least as usize)), end)?;
            end = segment.rows().min(start + BLOCK_ROWS.min(ROWS_PER_KEY * sought.len()));
            if start >= end {
                break;
            }
            let read = |ordinal: &u32| as_integers(&segment.values(*ordinal as usize, start, end - start, None).ok()?);
            let stored: Vec<Int64Array> = key.iter().map(read).collect::<Option<_>>()?;
            let (firsts, last) = (stored[0].values(), end - start - 1);
            let order = |row: u32, at: usize| compare(&self.columns, row as usize, &stored, at);
            let mut at = 0;
            for &(first, row) in sought.iter().take_while(|(_, row)| order(*row, last).is_le()) {
                at += firsts[at..].partition_point(|other| *other < first);
                while at < last && order(row, at).is_gt() {
                    at += 1;
                }
                found.extend((at..=last).take_while(|at| order(row, *at).is_eq()).map(|at| (row, (start + at) as u32)));
            }
            // Deleted rows may repeat the last key.
            sought = &sought[sought.partition_point(|(_, row)| order(*row, last).is_lt())..];
        }
        Some(found)
    }
}
