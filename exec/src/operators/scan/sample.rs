//! A sample of some columns of a table, on which the optimizer tries filters.
//!
//! The query may never evaluate a filter for a sampled row, so a filter that fails is left out, and its error is not reported.

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::DataType as Arrow;
use hashbrown::HashMap;
use stoa_columnstore::shard_hashes;
use stoa_functions::budget::Budget;
use stoa_plan::internal::{CommonValues, SampleRequest, Sampled};
use stoa_plan::{ColumnId, DataType, Expr, ScanColumn};

use super::predicates::may_grow_with_value;
use crate::batch::canonical;
use crate::batch::columns::{concat_typed, distinct_bytes, filter_batch};
use crate::context::piece::compact;
use crate::expression::Expression;
use crate::{Batch, Layout, Parameters, Result, Settings};

/// The memory that a filter may use.
const FILTER_BYTES: usize = 16 << 20;
/// The length of a list of common values.
const COMMON_VALUES: usize = 128;
/// A value with fewer rows may be in a partial sample by chance.
const COMMON_ROWS: usize = 3;
/// Fewer rows of a partial sample do not show which values are common.
const TELLING_ROWS: usize = 256;

/// See the module.
pub struct TableSample {
    /// The ordinal and type of each column.
    columns: Vec<(u32, DataType)>,
    rows: Batch,
    is_whole: bool,
}

impl TableSample {
    /// The sample whose columns come first in these batches. `is_whole`: they have all rows of the table.
    ///
    /// # Errors
    /// If the batches have other types.
    pub fn new(columns: &[ScanColumn], batches: &[RecordBatch], is_whole: bool) -> Result<TableSample> {
        let types = Vec::from_iter(columns.iter().map(|column| column.field.ty));
        let own = |batch: &RecordBatch| Batch { columns: batch.columns()[..types.len()].to_vec(), rows: batch.num_rows() };
        let mut rows = concat_typed(&Vec::from_iter(batches.iter().map(own)), &types)?;
        for (column, ty) in rows.columns.iter_mut().zip(&types) {
            *column = compact(&canonical(column, *ty)?)?;
        }
        Ok(TableSample { columns: columns.iter().map(|column| (column.ordinal, column.field.ty)).collect(), rows, is_whole })
    }

    /// Its size in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        distinct_bytes(&self.rows)
    }

    /// Its rows with the columns of a request, if it has them all.
    fn rows_for(&self, request: &SampleRequest) -> Option<(Batch, Layout)> {
        let position = |column: &ScanColumn| self.columns.iter().position(|own| *own == (column.ordinal, column.field.ty));
        let positions = request.columns.iter().map(position).collect::<Option<Vec<_>>>()?;
        let fields = Vec::from_iter(request.columns.iter().map(|column| column.field.clone()));
        Some((self.rows.columns_at(&positions), Layout::of(&fields, &[])))
    }

    /// The answer to a request, for a table that has not grown. `None` if a column is missing or there are no rows.
    #[must_use]
    pub fn answer(&self, request: &SampleRequest, parameters: &Parameters) -> Option<Sampled> {
        let (all, layout) = self.rows_for(request).filter(|_| self.rows.rows > 0)?;
        let (mut kept, mut evaluated) = (all.clone(), vec![]);
        for filter in &request.filters {
            if let Some(passing) = passing(&kept, &layout, filter, parameters) {
                kept = passing;
                evaluated.push(filter.clone());
            }
        }
        let common = |id: &ColumnId| {
            let is_filtered = || request.filters.iter().any(|filter| filter.columns().contains(id));
            let rows = if self.is_whole || kept.rows >= TELLING_ROWS || is_filtered() { &kept } else { &all };
            Some((*id, common_values(&rows.columns[layout.position(*id).ok()?], self.is_whole)?))
        };
        let common = request.keys.iter().filter_map(common).collect();
        Some(Sampled { rows: all.rows, kept: kept.rows, is_whole: self.is_whole, growth: 0.0, evaluated, common })
    }
}

fn passing(rows: &Batch, layout: &Layout, filter: &Expr, parameters: &Parameters) -> Option<Batch> {
    if may_grow_with_value(filter) || filter.has_parameter(|id| !parameters.contains_key(&id)) {
        return None;
    }
    let _budget = Budget::Fixed(FILTER_BYTES).enter();
    let filter = Expression::compile(filter, layout, parameters, &Settings::default()).ok()?;
    filter_batch(rows, &filter.filter(rows).ok()?).ok()
}

fn common_values(column: &ArrayRef, is_whole: bool) -> Option<CommonValues> {
    // Shard hashes do not tell intervals apart.
    if matches!(column.data_type(), Arrow::Interval(_)) {
        return None;
    }
    let mut counts = HashMap::<u64, usize>::with_capacity(column.len());
    for (_, hash) in shard_hashes(std::slice::from_ref(column)).into_iter().enumerate().filter(|(row, _)| column.is_valid(*row)) {
        *counts.entry(hash).or_default() += 1;
    }
    let least = if is_whole && counts.len() <= COMMON_VALUES { 1 } else { COMMON_ROWS };
    let mut common = Vec::from_iter(counts.into_iter().filter(|(_, rows)| *rows >= least));
    common.sort_unstable_by_key(|(hash, rows)| (std::cmp::Reverse(*rows), *hash));
    common.truncate(COMMON_VALUES);
    common.sort_unstable();
    let share = |rows: usize| rows as f64 / column.len() as f64;
    let rest = column.len() - column.null_count() - common.iter().map(|(_, rows)| rows).sum::<usize>();
    let values = common.iter().map(|(hash, rows)| (*hash, share(*rows)));
    (!common.is_empty()).then(|| CommonValues { values: values.collect(), rest: share(rest) })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::IntervalMonthDayNanoArray;
    use arrow::datatypes::IntervalMonthDayNano;

    use super::*;

    #[test]
    fn distinct_intervals_have_no_common_value() {
        let days = IntervalMonthDayNanoArray::from_iter_values((0..1000).map(|day| IntervalMonthDayNano::new(0, day, 0)));
        assert!(common_values(&(Arc::new(days) as ArrayRef), false).is_none());
    }
}
