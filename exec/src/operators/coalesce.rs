//! Merges small batches into fuller ones, which cost later operators less for each row.

use stoa_plan::DataType;

use crate::batch::columns::concat_typed;
use crate::batch::nested::BATCH_BYTES;
use crate::{Batch, Result};

/// Small batches that wait to be merged.
#[derive(Default)]
pub(crate) struct Coalescer {
    batches: Vec<Batch>,
    rows: usize,
    nested_bytes: usize,
}

impl Coalescer {
    /// Whether a batch costs more to copy than merging it would save.
    pub fn is_full_enough(batch: &Batch, target: usize) -> bool {
        batch.rows * 4 > target
    }

    /// Takes a batch: gives back one of about `target` rows when enough are there.
    pub fn add(&mut self, batch: Batch, types: &[DataType], target: usize) -> Result<Option<Batch>> {
        if self.rows == 0 && Coalescer::is_full_enough(&batch, target) {
            return Ok(Some(batch));
        }
        let nested = batch.columns.iter().filter(|column| stoa_nested::is_nested(column.data_type()));
        self.nested_bytes += nested.map(|column| stoa_functions::copied_bytes(column, 0..batch.rows)).sum::<usize>();
        self.rows += batch.rows;
        self.batches.push(batch);
        if self.rows >= target || self.nested_bytes * 2 > BATCH_BYTES { self.take(types) } else { Ok(None) }
    }

    /// All rows that wait.
    pub fn take(&mut self, types: &[DataType]) -> Result<Option<Batch>> {
        let rows = std::mem::take(&mut self.rows);
        self.nested_bytes = 0;
        let mut batches = std::mem::take(&mut self.batches);
        if batches.len() <= 1 {
            return Ok(batches.pop());
        }
        debug_assert_eq!(rows, batches.iter().map(|batch| batch.rows).sum::<usize>());
        concat_typed(&batches, types).map(Some)
    }
}
