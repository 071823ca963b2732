//! The dense codes of a build side in small pieces, each with a zone map.
//!
//! Indexes are built by ranges of codes. A range reads only the pieces that overlap it and writes only its own part of the index, so
//! threads share nothing, and clustered keys need no partitioning pass.

use std::ops::Range;

use arrow::array::{Array, ArrayRef};
use arrow::buffer::NullBuffer;
use rayon::prelude::*;
use stoa_functions::masks::{extremes, passing, rows_of};
use stoa_kernels::{compare, elementwise, filter, mask};

use super::keys::NO_CODE;
use super::runtime_filter::column_integers;
use crate::{CancelToken, Result};

/// Rows of a piece.
const PIECE_ROWS: usize = if cfg!(test) { 16 } else { 1024 };
/// Rows that are worth a task.
const TASK_ROWS: usize = if cfg!(test) { 32 } else { 16 * 1024 };
/// Each range tests the zone maps of all pieces.
const MOST_RANGES: usize = 128;
/// Each range reads all scattered codes, so these get only a few ranges, and only if the index exceeds the cache.
const SCATTERED_RANGES: usize = 4;
const SCATTERED_SLOTS: usize = if cfg!(test) { 128 } else { 1 << 18 };

/// The keys of a build side. A key's code is its distance from `min`.
pub(crate) struct Pieces {
    pieces: Vec<Piece>,
    pub min: i64,
    /// All codes are below this number, which fits 32 bits.
    pub slots: usize,
    /// Number of rows, including those without a key.
    pub rows: usize,
}

/// Neighbouring rows, of which at least one has a key.
struct Piece {
    first_row: u32,
    /// The low bits of the keys.
    keys: Vec<u32>,
    /// Their rows, counted from `first_row`, if other rows have no key.
    rows: Option<Vec<u32>>,
    min: i64,
    max: i64,
}

impl Piece {
    fn new(first_row: usize, values: &[i64], valid: Option<NullBuffer>) -> Option<Piece> {
        let valid = valid.filter(|valid| valid.null_count() > 0);
        let (min, max) = extremes(values, valid.as_ref())?;
        let rows = valid.map(|valid| rows_of(valid.inner()));
        let keys = match &rows {
            Some(rows) => rows.iter().map(|row| values[*row as usize] as u32).collect(),
            None => elementwise::map(values, |value| value as u32),
        };
        Some(Piece { first_row: first_row as u32, keys, rows, min, max })
    }
}

/// Maps items, on several threads if they stand for enough rows.
pub(super) fn map_tasks<T: Send, O: Send, C>(items: Vec<T>, rows: usize, task: impl Fn(T) -> O + Send + Sync) -> C
where
    C: FromIterator<O> + FromParallelIterator<O>,
{
    if rows < 2 * TASK_ROWS { items.into_iter().map(task).collect() } else { items.into_par_iter().map(task).collect() }
}

impl Pieces {
    /// The pieces of a key column. `None` unless it has integers that span at most `most` values.
    pub fn of_column<'a>(arrays: impl Iterator<Item = &'a ArrayRef>, most: u64) -> Option<Pieces> {
        let (mut slices, mut rows) = (vec![], 0);
        for array in arrays {
            slices.extend((0..array.len()).step_by(TASK_ROWS).map(|start| (array, start, rows + start)));
            rows += array.len();
        }
        let pieces: Option<Vec<Vec<Piece>>> = map_tasks(slices, rows, |(array, start, first_row)| {
            let slice = array.slice(start, TASK_ROWS.min(array.len() - start));
            let keys = column_integers(&slice)?;
            let pieces = keys.values.chunks(PIECE_ROWS).zip((0..).step_by(PIECE_ROWS)).filter_map(|(values, at)| {
                Piece::new(first_row + at, values, keys.valid.as_ref().map(|valid| valid.slice(at, values.len())))
            });
            pieces.map(|piece| (piece.max.abs_diff(piece.min) < most).then_some(piece)).collect::<Option<Vec<Piece>>>()
        });
        let pieces: Vec<Piece> = pieces?.into_iter().flatten().collect();
        let min = pieces.iter().map(|piece| piece.min).min()?;
        let range = pieces.iter().map(|piece| piece.max).max()?.abs_diff(min);
        (range < most).then(|| Pieces { pieces, min, slots: range as usize + 1, rows })
    }

    /// The pieces of the codes other than [`NO_CODE`], shifted right to be below `slots`.
    pub fn of_codes(codes: &[u64], shift: u32, slots: usize) -> Pieces {
        let chunks: Vec<(usize, &[u64])> = codes.chunks(PIECE_ROWS).enumerate().collect();
        let pieces: Vec<Option<Piece>> = map_tasks(chunks, codes.len(), |(at, codes)| {
            let values = elementwise::map(codes, move |code| (code >> shift).cast_signed());
            let has_gaps = elementwise::fold(codes, 0, |all, code| all | code) == NO_CODE;
            Piece::new(at * PIECE_ROWS, &values, has_gaps.then(|| NullBuffer::new(passing(codes, |code| code != NO_CODE))))
        });
        Pieces { pieces: pieces.into_iter().flatten().collect(), min: 0, slots, rows: codes.len() }
    }

    /// The number of rows that have a key.
    pub fn keyed_rows(&self) -> usize {
        self.pieces.iter().map(|piece| piece.keys.len()).sum()
    }

    /// Whether every row has a greater key than the previous one.
    pub fn ascend(&self) -> bool {
        let min = self.min as u32;
        self.keyed_rows() == self.rows
            && self.pieces.is_sorted_by(|a, b| a.max < b.min)
            && self.pieces.iter().all(|piece| mask::ascends(&elementwise::map(&piece.keys, move |key| key.wrapping_sub(min))))
    }

    /// How many ranges are worth building separately. The average piece should overlap at most two.
    pub fn useful_ranges(&self) -> usize {
        let spans: usize = self.pieces.iter().map(|piece| piece.max.abs_diff(piece.min) as usize + 1).sum();
        let clustered = self.slots * self.pieces.len() / spans.max(1);
        let scattered = (self.slots / SCATTERED_SLOTS).min(SCATTERED_RANGES).min(rayon::current_num_threads());
        clustered.max(scattered).min(self.rows / TASK_ROWS).clamp(1, MOST_RANGES)
    }

    /// Calls `each` with the codes in a range and their rows, in row order.
    pub fn visit(&self, range: &Range<usize>, cancel: &CancelToken, each: &mut dyn FnMut(&[u32], &[u32])) -> Result<()> {
        let min = self.min as u32;
        for piece in &self.pieces {
            let (low, high) = (piece.min.abs_diff(self.min) as usize, piece.max.abs_diff(self.min) as usize);
            if high < range.start || low >= range.end {
                continue;
            }
            cancel.check()?;
            let (codes, first) = (elementwise::map(&piece.keys, move |key| key.wrapping_sub(min)), piece.first_row);
            let rows: Vec<u32> = match &piece.rows {
                Some(rows) => rows.iter().map(|row| first + row).collect(),
                None => (first..first + codes.len() as u32).collect(),
            };
            if range.contains(&low) && range.contains(&high) {
                each(&codes, &rows);
                continue;
            }
            let (mut inside, mut own_codes, mut own_rows) = (vec![0; mask::words(codes.len())], vec![], vec![]);
            compare::range(&codes, range.start as u32, range.end as u32 - 1, &mut inside);
            filter::filter(&codes, &inside, &mut own_codes);
            filter::filter(&rows, &inside, &mut own_rows);
            each(&own_codes, &own_rows);
        }
        Ok(())
    }
}
