//! Rows of an UPDATE with joins: a row of the table is there once for each row that it meets, and all of them must set the same.

use std::cmp::Ordering;

use arrow::array::{Array, RecordBatch, UInt32Array, make_comparator};
use arrow::compute::{SortOptions, concat_batches, take_record_batch};
use arrow::util::display::array_value_to_string;
use stoa_columnstore::TableDef;

use super::change::address_column;
use crate::{Error, Result};

/// Each row once, whose address is the first column.
///
/// # Errors
/// If a row is to become several different ones, with the column and two of its values.
pub(super) fn one_of_each(def: &TableDef, batches: Vec<RecordBatch>) -> Result<Vec<RecordBatch>> {
    let Some(schema) = batches.first().map(RecordBatch::schema) else { return Ok(batches) };
    let all = concat_batches(&schema, &batches).map_err(stoa_exec::Error::from)?;
    let addresses = address_column(&all)?;
    let mut order: Vec<u32> = (0..all.num_rows() as u32).collect();
    order.sort_unstable_by_key(|row| (addresses[*row as usize], *row));
    let is_same = |pair: &[u32]| addresses[pair[0] as usize] == addresses[pair[1] as usize];
    if !order.windows(2).any(is_same) {
        return Ok(vec![all]);
    }
    for (column, values) in def.columns.iter().zip(&all.columns()[1..]) {
        let compare = make_comparator(values, values, SortOptions::default()).map_err(stoa_exec::Error::from)?;
        let differs = |pair: &&[u32]| is_same(pair) && compare(pair[0] as usize, pair[1] as usize) != Ordering::Equal;
        if let Some(pair) = order.windows(2).find(differs) {
            return Err(several_values(def, &column.name, values, pair));
        }
    }
    order.dedup_by_key(|row| addresses[*row as usize]);
    order.sort_unstable();
    Ok(vec![take_record_batch(&all, &UInt32Array::from(order)).map_err(stoa_exec::Error::from)?])
}

fn several_values(def: &TableDef, column: &str, values: &dyn Array, rows: &[u32]) -> Error {
    let text = |row: u32| match values.is_null(row as usize) {
        true => "NULL".to_owned(),
        false => array_value_to_string(values, row as usize).map_or_else(|_| "a value".to_owned(), |text| format!("'{text}'")),
    };
    let (first, second) = (text(rows[0]), text(rows[1]));
    Error::Invalid(format!(
        "a row of table '{}' matches multiple join rows, which set column '{column}' to {first} and to {second}: \
         make the join unique, or use an aggregate",
        def.name
    ))
}
