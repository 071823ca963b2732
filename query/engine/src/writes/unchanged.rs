//! Counts the rows that an update sets to the values that they already have, which MySQL does not report as affected.

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::{RowNames, TableDef, conform};
use stoa_exec::write::{addresses, equal_rows, without_address};

use crate::Result;

/// `updates` have the row address as their first column; `stored` reads the current rows at some addresses.
pub(crate) fn count(def: &TableDef, updates: &[RecordBatch], stored: impl Fn(&[u64]) -> Result<Vec<ArrayRef>>) -> Result<u64> {
    let mut unchanged = 0;
    for rows in updates.iter().filter(|rows| rows.num_rows() > 0) {
        unchanged +=
            equal_rows(&stored(&addresses(rows)?)?, conform(def, &without_address(rows), RowNames::default())?.columns())?;
    }
    Ok(unchanged)
}
