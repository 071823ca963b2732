//! A row filter within one row group: its result for each dictionary entry, and the statistics that order the filters.

use std::sync::Arc;
use std::time::Instant;

use arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use arrow::buffer::BooleanBuffer;
use stoa_kernels::{mask, probe};

use super::Stop::{self, Declined};
use super::column::Vector;
use crate::RowFilter;

/// An optional filter that passes a larger share of a batch is skipped for [`PAUSE`] batches.
const WEAK: f64 = 0.8;
const PAUSE: usize = 7;
/// The fixed cost of an evaluation, in rows. Without it, a filter that gets few rows would look slow and stay last.
const CALL_ROWS: usize = 256;
/// A dictionary is filtered if so many rows per entry are expected to reach the filter.
const ROWS_PER_ENTRY: usize = 2;

pub(super) struct Step {
    pub filter: Arc<dyn RowFilter>,
    /// A mask of the dictionary entries that pass.
    entries: Option<Vec<u64>>,
    passes_null: Option<bool>,
    /// Nanoseconds per row: an estimate for decoding, and the least that an evaluation has taken.
    decoding_cost: f64,
    evaluation_cost: Option<f64>,
    rows: usize,
    passed: usize,
    paused: usize,
}

impl Step {
    /// `bytes_per_row` is the size of its columns.
    pub fn new(filter: Arc<dyn RowFilter>, bytes_per_row: f64) -> Step {
        let decoding_cost = 1.0 + bytes_per_row / 4.0;
        Step { filter, entries: None, passes_null: None, decoding_cost, evaluation_cost: None, rows: 2, passed: 1, paused: 0 }
    }

    /// The cost per dropped row. The lowest runs first.
    pub fn rank(&self) -> f64 {
        (self.decoding_cost + self.evaluation_cost.unwrap_or(0.0)) * self.rows as f64 / (self.rows - self.passed) as f64
    }

    /// Whether the filter skips this batch.
    pub fn skips_batch(&mut self) -> bool {
        let skips = self.paused > 0;
        self.paused -= usize::from(skips);
        skips
    }

    /// The positions of the rows that pass; `None`: all. Its columns are decoded and have `rows` rows. About `batches` are left.
    pub fn run(&mut self, vectors: &mut [Option<Vector>], rows: usize, batches: usize) -> Result<Option<Vec<u32>>, Stop> {
        let passing = if let [column] = self.filter.columns()
            && let Some((codes, entries)) = vectors[*column].as_ref().and_then(Vector::codes)
            && (self.entries.is_some() || entries.len() * ROWS_PER_ENTRY <= rows * batches)
        {
            self.filter_codes(codes, entries)?
        } else {
            let started = Instant::now();
            let columns: Option<Vec<_>> = self.filter.columns().iter().map(|at| vectors[*at].as_mut()?.materialize()).collect();
            let passing = words(&self.filter.evaluate(&columns.ok_or(Declined)?)?);
            let cost = started.elapsed().as_nanos() as f64 / (rows + CALL_ROWS) as f64;
            self.evaluation_cost = Some(self.evaluation_cost.map_or(cost, |least| least.min(cost)));
            passing
        };
        let passed = mask::popcount(&passing);
        (self.rows, self.passed) = (self.rows + rows, self.passed + passed);
        if self.filter.is_optional() && rows >= CALL_ROWS && passed as f64 > WEAK * rows as f64 {
            self.paused = PAUSE;
            return Ok(None);
        }
        Ok((passed < rows).then(|| {
            let mut positions = vec![];
            mask::to_selection(&passing, &mut positions);
            positions
        }))
    }

    fn filter_codes(&mut self, codes: &UInt32Array, entries: &ArrayRef) -> Result<Vec<u64>, Stop> {
        let set = match &mut self.entries {
            Some(set) => set,
            empty => empty.insert(words(&self.filter.evaluate(std::slice::from_ref(entries))?)),
        };
        let mut passing = vec![if set.iter().all(|word| *word == 0) { 0 } else { u64::MAX }; mask::words(codes.len())];
        mask::clear_tail(&mut passing, codes.len());
        if !mask::all(set, entries.len()) {
            probe::bitset_probe::<u32>(codes.values(), 0, set, &mut passing);
        }
        if let Some(nulls) = codes.nulls() {
            let passes_null = match &mut self.passes_null {
                Some(passes) => *passes,
                empty => *empty.insert(self.filter.evaluate(&[new_null_array(entries.data_type(), 1)])?.value(0)),
            };
            for (word, valid) in passing.iter_mut().zip(words(nulls.inner())) {
                *word = if passes_null { *word | !valid } else { *word & valid };
            }
            mask::clear_tail(&mut passing, codes.len());
        }
        Ok(passing)
    }
}

fn words(bits: &BooleanBuffer) -> Vec<u64> {
    bits.bit_chunks().iter_padded().take(mask::words(bits.len())).collect()
}
