//! Top-N thresholds below an aggregation, for `GROUP BY k ORDER BY k LIMIT n` and `SELECT DISTINCT k ORDER BY k LIMIT n`.
//!
//! Once n different groups are known, a row whose first sort key is behind theirs belongs to no group of the result. Any n groups give
//! such a bound, so that a sample of the rows is enough. Groups behind the last bound may lack rows; the sort drops them.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::UInt32Array;
use arrow::compute::SortOptions;
use arrow::row::{RowConverter, SortField};
use parking_lot::Mutex;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{Aggregate, DataType, SortKey};

use crate::batch::canonical;
use crate::batch::columns::gather_batch;
use crate::expression::Expression;
use crate::operators::threshold::Threshold;
use crate::{Batch, Result};

/// Fewer groups are made as fast as their rows are compared.
const FEW_GROUPS: f64 = 5_000.0;
/// Groups for each one that is wanted, at least.
const WORTHWHILE: f64 = 16.0;
/// The most groups whose keys are kept.
const MOST_WANTED: usize = 10_000;
/// Longer keys are not kept, since their memory is not reserved.
const MOST_BYTES: usize = 512;
/// Rows of a batch that are sampled.
const SAMPLE: usize = 64;

/// The first groups that workers have seen.
pub(crate) struct FirstGroups {
    /// Positions of the aggregation's keys, the first one of the sort first.
    pub keys: Vec<usize>,
    pub wanted: usize,
    pub threshold: Arc<Threshold>,
    converter: RowConverter,
    /// Their keys in arrow's row format.
    known: Mutex<BTreeSet<Box<[u8]>>>,
}

impl FirstGroups {
    /// For a sort of about so many groups; `None` if their keys do not decide on the first ones, or if that would gain little.
    pub fn new(aggregate: &Aggregate, groups: f64, order: &[SortKey], wanted: usize) -> Result<Option<FirstGroups>> {
        let Some(by) = order.first() else { return Ok(None) };
        let Some(first) = aggregate.keys.iter().position(|(field, _)| by.expr.as_column() == Some(field.id)) else {
            return Ok(None);
        };
        // Values that differ in the row format may be one group.
        let is_exact =
            |ty| !matches!(ty, DataType::Float32 | DataType::Float64 | DataType::Interval | DataType::Json | DataType::Null);
        // An expression could fail on the values of a group that lacks rows.
        let is_safe = order.iter().all(|key| key.expr.as_column().is_some())
            && aggregate.keys.iter().all(|(field, key)| is_exact(field.ty) && !is_volatile(key));
        let gains = (1..=MOST_WANTED).contains(&wanted) && groups > FEW_GROUPS.max(WORTHWHILE * wanted as f64);
        if !is_safe || !gains || !aggregate.grouping_sets.is_empty() {
            return Ok(None);
        }
        let mut keys: Vec<usize> = (0..aggregate.keys.len()).collect();
        keys.swap(0, first);
        let options = SortOptions { descending: by.descending, nulls_first: by.nulls_first };
        let fields = keys.iter().map(|at| SortField::new_with_options(aggregate.keys[*at].0.ty.to_arrow(), options));
        let converter = RowConverter::new(fields.collect())?;
        let threshold = Arc::new(Threshold::new(by.expr.data_type(), options, wanted)?);
        Ok(Some(FirstGroups { keys, wanted, threshold, converter, known: Mutex::default() }))
    }
}

/// The same for the batches of one pipeline.
pub(crate) struct GroupFilter {
    pub first: Arc<FirstGroups>,
    /// In the order of [`FirstGroups::keys`].
    pub keys: Vec<Expression>,
}

impl GroupFilter {
    /// The rows that may belong to the first groups, if there are any.
    pub fn passing(&self, mut batch: Batch) -> Result<Option<Batch>> {
        if self.first.threshold.bound().is_some()
            && let Some(rows) = self.first.threshold.passing(&self.keys[0].evaluate(&batch)?)?
        {
            batch = gather_batch(&batch, &rows)?;
        }
        if batch.rows == 0 {
            return Ok(None);
        }
        self.sample(&batch)?;
        Ok(Some(batch))
    }

    /// Lowers the threshold by some rows of a batch.
    fn sample(&self, batch: &Batch) -> Result<()> {
        let FirstGroups { wanted, threshold, converter, known, .. } = &*self.first;
        // Another worker's sample serves as well.
        let Some(mut known) = known.try_lock() else { return Ok(()) };
        let rows = UInt32Array::from_iter_values((0..batch.rows as u32).step_by(batch.rows.div_ceil(SAMPLE)));
        let sample = gather_batch(batch, &rows)?;
        let keys = self.keys.iter().map(|key| canonical(&key.evaluate(&sample)?, key.data_type())).collect::<Result<Vec<_>>>()?;
        let mut changed = false;
        for key in converter.convert_columns(&keys)?.iter().map(|row| row.data()).filter(|key| key.len() <= MOST_BYTES) {
            if (known.len() < *wanted || known.last().is_some_and(|last| *key < **last)) && !known.contains(key) {
                changed = known.insert(key.into());
                if known.len() > *wanted {
                    known.pop_last();
                }
            }
        }
        match known.last().filter(|_| changed && known.len() == *wanted) {
            Some(last) => threshold.lower(&converter.convert_rows([converter.parser().parse(last)])?[0]),
            None => Ok(()),
        }
    }
}
