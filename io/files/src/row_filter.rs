//! Filters that the engine hands to a reader, which can then skip the other columns of rows that fail.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;

use crate::{Error, Result};

/// A deterministic condition that raises no error for any value. Readers evaluate filters in any order, on rows or on dictionary entries.
pub trait RowFilter: Send + Sync + std::fmt::Debug {
    /// Its inputs, as positions among the columns that are read: at least one, without duplicates.
    fn columns(&self) -> &[usize];

    /// A bit for each row, set if it passes. `columns` are in the requested types; strings may be dictionary-encoded.
    ///
    /// # Errors
    /// If the query has to stop for a reason other than the values.
    fn evaluate(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer>;

    /// Whether rows that fail may be returned too, as for the runtime filter of a join.
    fn is_optional(&self) -> bool {
        false
    }
}

/// The row filters of a scan.
#[derive(Clone, Debug)]
pub(crate) struct RowFilters {
    pub all: Vec<Arc<dyn RowFilter>>,
    /// The number of leading columns that are returned. The others are read only for the filters.
    pub returned: usize,
}

impl RowFilters {
    /// Filters a batch in which all columns are decoded.
    pub fn apply(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let mut passing = BooleanBuffer::new_set(rows.num_rows());
        for filter in &self.all {
            let columns: Vec<ArrayRef> = filter.columns().iter().map(|at| rows.column(*at).clone()).collect();
            passing = &passing & &filter.evaluate(&columns)?;
        }
        let returned = rows.project(&(0..self.returned).collect::<Vec<_>>());
        let kept = returned.and_then(|rows| filter_record_batch(&rows, &BooleanArray::new(passing, None)));
        kept.map_err(|error| Error::content("a file".as_ref(), error.to_string()))
    }
}
