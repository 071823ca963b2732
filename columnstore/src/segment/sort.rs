//! Sorting of rows by their table's sort key, before they become a segment.

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::{LexicographicalComparator, SortColumn, lexsort_to_indices, take};
use rayon::prelude::*;
use stoa_scheduler::step;
use stoa_types::KeyColumn;

use crate::Result;
use crate::definition::TableDef;
use crate::definition::collation::comparison_key;

/// Rows in the order of the sort key, and the order itself if they were not in it.
pub(crate) fn sorted(columns: Vec<ArrayRef>, def: &TableDef) -> Result<(Vec<ArrayRef>, Option<UInt32Array>)> {
    let order = step(|| sort_order(def, |ordinal| &columns[ordinal as usize]))?;
    let columns = match &order {
        None => columns,
        Some(order) => columns.into_par_iter().map(|c| step(|| take(&c, order, None))).collect::<std::result::Result<_, _>>()?,
    };
    Ok((columns, order))
}

/// The order of the sort key, if rows are not in it; rows with equal keys keep theirs.
pub(crate) fn sort_order<'a>(def: &TableDef, values: impl Fn(u32) -> &'a ArrayRef) -> Result<Option<UInt32Array>> {
    let rows = def.sort_key.first().map_or(0, |ordinal| values(*ordinal).len());
    if rows == 0 {
        return Ok(None);
    }
    let column = |values: ArrayRef| SortColumn { values, options: None };
    let key = |&ordinal: &u32| match def.columns[ordinal as usize].collation() {
        None => Arc::clone(values(ordinal)),
        collation => comparison_key(KeyColumn { ordinal, collation, prefix: None }, values(ordinal)),
    };
    let mut keys: Vec<SortColumn> = def.sort_key.iter().map(key).map(column).collect();
    let by_key = LexicographicalComparator::try_new(&keys)?;
    if (1..rows).all(|row| by_key.compare(row - 1, row).is_le()) {
        return Ok(None);
    }
    keys.push(column(Arc::new(UInt32Array::from_iter_values(0..rows as u32))));
    Ok(Some(lexsort_to_indices(&keys, None)?))
}
