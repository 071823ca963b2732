//! A row filter within one row group: its result for each dictionary entry, and the statistics that order the filters.

use std::sync::Arc;
use std::time::Instant;

use arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use arrow::buffer::BooleanBuffer;
use stoa_kernels::{elementwise, mask};

use super::Stop::{self, Declined};
use super::column::Vector;
use super::vectors::{take_into, words};
use crate::RowFilter;

/// An optional filter that passes a larger share of a batch is skipped for [`PAUSE`] batches.
const WEAK: f64 = 0.8;
const PAUSE: usize = 7;
/// The fixed cost of an evaluation, in rows. Without it, a filter that gets few rows would look slow and stay last.
const CALL_ROWS: usize = 256;

/// The entries of a dictionary that pass.
enum EntrySet {
    None,
    All,
    /// A bit for each of up to 32.
    Bits(u32),
    /// A byte for each.
    Flags(Vec<u8>),
}

impl EntrySet {
    fn new(passing: &BooleanBuffer) -> EntrySet {
        let bits = words(passing);
        match mask::popcount(&bits) {
            0 => EntrySet::None,
            count if count == passing.len() => EntrySet::All,
            _ if passing.len() <= 32 => EntrySet::Bits(bits[0] as u32),
            _ => EntrySet::Flags(elementwise::flags_of(&bits, passing.len())),
        }
    }

    /// A mask of the codes that are in the set.
    fn matches(&self, codes: &[u32]) -> Vec<u64> {
        let mut passing = vec![0; mask::words(codes.len())];
        match *self {
            EntrySet::None => {}
            EntrySet::All => passing.fill(u64::MAX),
            EntrySet::Bits(bits) => elementwise::test(codes, &mut passing, move |code| bits.wrapping_shr(code) & 1 != 0),
            EntrySet::Flags(ref flags) => {
                let mut found = vec![];
                take_into(flags, codes, &mut found);
                elementwise::test(&found, &mut passing, |flag| flag != 0);
            }
        }
        mask::clear_tail(&mut passing, codes.len());
        passing
    }
}

pub(super) struct Step {
    pub filter: Arc<dyn RowFilter>,
    entries: Option<EntrySet>,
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

    /// A mask of the rows that pass; `None`: all. Its columns are decoded and have `rows` rows. About `batches` are left.
    pub fn run(&mut self, vectors: &mut [Option<Vector>], rows: usize, batches: usize) -> Result<Option<Vec<u64>>, Stop> {
        let passing = if let [column] = self.filter.columns()
            && let Some((codes, entries)) = vectors[*column].as_ref().and_then(Vector::codes)
            && (self.entries.is_some() || entries.len() <= rows * batches)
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
        Ok((passed < rows).then_some(passing))
    }

    fn filter_codes(&mut self, codes: &UInt32Array, entries: &ArrayRef) -> Result<Vec<u64>, Stop> {
        let set = match &mut self.entries {
            Some(set) => set,
            empty => empty.insert(EntrySet::new(&self.filter.evaluate(std::slice::from_ref(entries))?)),
        };
        let mut passing = set.matches(codes.values());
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
