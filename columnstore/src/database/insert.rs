//! Storage of inserted rows: a few go into the commit's log record, many or large ones into segments that the record names.

use arrow::array::{Array, ArrayRef};

use super::Database;
use crate::Result;
use crate::disk::reserve::Purpose;
use crate::log::{Change, InsertedRows, SegmentEntry};
use crate::options::Options;
use crate::segment::sort::sorted;
use crate::table::Table;
use crate::values::sizes::row_bytes;

/// The bytes that are left for rows in a log record.
pub(super) struct RecordBudget(usize);

impl RecordBudget {
    /// The budget of an empty record. The record of a prepared transaction has all its changes in one list, so that this is below the
    /// limit of a record.
    pub fn new(options: &Options) -> RecordBudget {
        RecordBudget(options.record_bytes / 4)
    }

    /// Takes the size of rows from the budget, unless they belong in segments.
    pub fn admits(&mut self, options: &Options, columns: &[ArrayRef]) -> bool {
        let (rows, bytes) = (columns.first().map_or(0, Array::len), row_bytes(columns, None));
        let fits = rows < options.flush_rows.max(1) && bytes < options.flush_bytes && bytes <= self.0;
        self.0 -= if fits { bytes } else { 0 };
        fits
    }
}

impl Database {
    /// The change that inserts rows into a partition of a table.
    pub(super) fn insert_change(
        &self,
        table: &Table,
        partition: usize,
        columns: Vec<ArrayRef>,
        budget: &mut RecordBudget,
    ) -> Result<Change> {
        if budget.admits(&self.options, &columns) {
            return Ok(Change::Insert { table: table.id, partition, rows: InsertedRows::new(columns.into())? });
        }
        let (columns, _) = sorted(columns, &table.def)?;
        let (segments, _) = self.write_segments(table, partition, &columns, Purpose::Growth)?;
        let segments = segments.iter().map(|segment| SegmentEntry::of(segment, Default::default())).collect();
        Ok(Change::Attach { table: table.id, partition, segments })
    }
}
