//! Short runs of rows as a bitmap of their starts with a rank index. No operation searches, or branches per run.

use crate::compare::bits::run_level;
use crate::isa::{Isa, isa};
use crate::mask::{to_selection, words};
use crate::scatter::deposit;

/// The division of rows into runs, which are numbered from 0.
#[derive(Debug)]
pub struct RunStarts {
    /// A bit for the first row of each run except run 0.
    starts: Vec<u64>,
    /// The number of bits set before each word.
    before: Vec<u32>,
}

impl RunStarts {
    /// The index of runs with these strictly ascending, exclusive ends; `None` if it would be larger than they are.
    pub fn new(ends: &[u32]) -> Option<RunStarts> {
        let (rows, inner) = ends.split_last().filter(|(rows, _)| 3 * words(**rows as usize) <= ends.len())?;
        let mut starts = vec![0u64; words(*rows as usize)];
        inner.iter().for_each(|row| starts[*row as usize / 64] |= 1 << (row % 64));
        let (mut before, mut sum) = (Vec::with_capacity(starts.len()), 0);
        for word in &starts {
            before.push(sum);
            sum += word.count_ones();
        }
        Some(RunStarts { starts, before })
    }

    /// The run of a row.
    #[inline(always)]
    pub fn run_of(&self, row: usize) -> usize {
        rank(&self.starts, &self.before, row)
    }

    /// The entry of the run of each selected row. The selection is relative to `first_row`.
    #[inline]
    pub fn take<T: Copy>(&self, entries: &[T], first_row: usize, selection: &[u32]) -> Vec<T> {
        let (starts, before) = (&self.starts[..], &self.before[..]);
        crate::elementwise::map(selection, move |row| entries[rank(starts, before, first_row + row as usize)])
    }

    /// The ends of the runs that overlap a range of rows. The last one is the end of the range.
    pub fn ends(&self, first_row: usize, rows: usize) -> Vec<u32> {
        let (mut ends, first, end) = (Vec::new(), first_row as u32, (first_row + rows) as u32);
        to_selection(&self.starts[first_row / 64..words(first_row + rows)], &mut ends);
        ends.iter_mut().for_each(|row| *row += first / 64 * 64);
        ends.truncate(ends.partition_point(|row| *row < end));
        ends.drain(..ends.partition_point(|row| *row <= first));
        ends.push(end);
        ends
    }

    /// Keeps the rows whose run has its bit set in `passing`. The mask starts at row `64 * first_word`.
    pub fn retain(&self, passing: &[u64], first_word: usize, mask: &mut [u64]) {
        self.retain_with(isa(), passing, first_word, mask);
    }

    /// [`RunStarts::retain`] at a given level.
    pub fn retain_with(&self, isa: Isa, passing: &[u64], first_word: usize, mask: &mut [u64]) {
        run_level!(isa, level => {
            let word = |at: usize| u128::from(passing.get(at).copied().unwrap_or(0));
            for ((into, starts), run) in mask.iter_mut().zip(&self.starts[first_word..]).zip(&self.before[first_word..]) {
                let passes = (word(*run as usize / 64 + 1) << 64 | word(*run as usize / 64)) >> (run % 64);
                // The bits of a run are 2^end - 2^start. The run that continues from the previous word starts at bit 0.
                let (ends, begins) = (deposit(level, passes as u64, *starts), deposit(level, (passes >> 1) as u64, *starts));
                *into &= ends.wrapping_sub(begins).wrapping_sub(passes as u64 & 1);
            }
        });
    }
}

#[inline(always)]
fn rank(starts: &[u64], before: &[u32], row: usize) -> usize {
    (before[row / 64] + (starts[row / 64] << (63 - row % 64)).count_ones()) as usize
}
