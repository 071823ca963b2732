//! An UPDATE with joins yields a row once for each match, and all matches must assign the same values.

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, make_comparator};
use arrow::compute::{SortOptions, filter_record_batch};
use arrow::util::display::array_value_to_string;
use stoa_columnstore::TableDef;

use super::addresses;
use crate::{Error, Result};

/// Removes repeated rows from batches that are ordered by their first column, the address.
#[derive(Default)]
pub(super) struct Repeats {
    /// The last row so far, and its address.
    last: Option<(u64, RecordBatch)>,
}

impl Repeats {
    pub fn remove(&mut self, def: &TableDef, rows: &RecordBatch) -> Result<RecordBatch> {
        let addresses = addresses(rows)?;
        let Some(end) = addresses.len().checked_sub(1) else { return Ok(rows.clone()) };
        let last = self.last.replace((addresses[end], rows.slice(end, 1)));
        if !last.iter().map(|(address, _)| address).chain(&addresses).is_sorted() {
            return Err(Error::Internal("the input of an UPDATE with joins is not ordered".into()));
        }
        let mut keep = vec![true; addresses.len()];
        if let Some((_, last)) = last.filter(|(address, _)| *address == addresses[0]) {
            check_equal(def, &last, rows, &[(0, 0)])?;
            keep[0] = false;
        }
        let pairs: Vec<_> = (0..end).map(|row| (row, row + 1)).filter(|(a, b)| addresses[*a] == addresses[*b]).collect();
        check_equal(def, rows, rows, &pairs)?;
        pairs.iter().for_each(|(_, row)| keep[*row] = false);
        Ok(filter_record_batch(rows, &BooleanArray::from(keep))?)
    }
}

fn check_equal(def: &TableDef, left: &RecordBatch, right: &RecordBatch, pairs: &[(usize, usize)]) -> Result<()> {
    for (column, (left, right)) in def.columns.iter().zip(left.columns().iter().zip(right.columns()).skip(1)) {
        let compare = make_comparator(left, right, SortOptions::default())?;
        if let Some((a, b)) = pairs.iter().find(|(a, b)| compare(*a, *b).is_ne()) {
            let (table, column, first, second) = (&def.name, &column.name, text(left, *a), text(right, *b));
            return Err(Error::User(format!(
                "a row of table '{table}' matches multiple join rows, which set column '{column}' to {first} and to {second}: \
                 make the join unique, or use an aggregate"
            )));
        }
    }
    Ok(())
}

fn text(values: &ArrayRef, row: usize) -> String {
    if values.is_null(row) {
        return "NULL".to_owned();
    }
    array_value_to_string(values, row).map_or_else(|_| "a value".to_owned(), |text| format!("'{text}'"))
}
