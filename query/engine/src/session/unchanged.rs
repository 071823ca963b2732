//! Counts the rows that an update sets to the values that they already have, which MySQL does not report as affected.

use arrow::array::{ArrayRef, RecordBatch, make_comparator};
use arrow::compute::SortOptions;
use stoa_columnstore::{RowNames, TableDef, conform};

use super::change::address_column;
use super::upsert::without_address;
use crate::Result;

/// `updates` have the row address as their first column; `stored` reads the current rows at some addresses.
pub(super) fn count(def: &TableDef, updates: &[RecordBatch], stored: impl Fn(&[u64]) -> Result<Vec<ArrayRef>>) -> Result<u64> {
    let mut unchanged = 0;
    for (addressed, rows) in updates.iter().zip(without_address(updates)?).filter(|(rows, _)| rows.num_rows() > 0) {
        let (old, new) = (stored(&address_column(addressed)?)?, conform(def, &rows, RowNames::default())?);
        let mut equal: Vec<usize> = (0..new.num_rows()).collect();
        for (old, new) in old.iter().zip(new.columns()) {
            let compare = make_comparator(old, new, SortOptions::default()).map_err(stoa_exec::Error::from)?;
            equal.retain(|row| compare(*row, *row).is_eq());
        }
        unchanged += equal.len() as u64;
    }
    Ok(unchanged)
}
