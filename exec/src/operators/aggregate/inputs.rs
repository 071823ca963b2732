//! What the slots of an aggregation take in of a batch.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, NullArray, UInt32Array};
use arrow::compute::{filter, take};
use stoa_plan::DataType;

use super::GroupedAggregation;
use super::calls::Computed;
use crate::{Batch, Error, Result};

/// What a batch gives to all slots.
#[derive(Clone, Debug, Default)]
pub(super) struct Inputs {
    /// Of the rows that pass the filter of each.
    pub(super) computed: Vec<ArrayRef>,
    /// Rows that each filter keeps.
    pub(super) masks: Vec<BooleanArray>,
}

impl Inputs {
    /// The same with a value for every row: NULL where a filter drops it, and for what no slot reads.
    pub(super) fn whole(&self, plan: &GroupedAggregation, rows: usize) -> Result<Inputs> {
        let mut computed = Vec::with_capacity(self.computed.len());
        for ((array, of), ty) in self.computed.iter().zip(&plan.calls.computed).zip(&plan.input_types) {
            computed.push(match of.filter {
                _ if *ty == DataType::Null => Arc::new(NullArray::new(rows)),
                None => array.clone(),
                Some(_) if array.len() == rows => array.clone(),
                Some(filter) => {
                    let (kept, mut places) = (self.masks[filter].values(), vec![0u32; rows]);
                    kept.set_indices().zip(0..).for_each(|(row, place)| places[row] = place);
                    let places = UInt32Array::new(places.into(), Some(kept.clone().into()));
                    take(array, &places, None)?
                }
            });
        }
        Ok(Inputs { computed, masks: self.masks.clone() })
    }

    /// The opposite of [`Inputs::whole`].
    pub(super) fn selected(self, plan: &GroupedAggregation) -> Result<Inputs> {
        let select = |(array, of): (ArrayRef, &Computed)| match of.filter {
            Some(mask) => Ok(filter(&array, &self.masks[mask])?),
            None => Ok(array),
        };
        let computed = self.computed.into_iter().zip(&plan.calls.computed).map(select).collect::<Result<_>>()?;
        Ok(Inputs { computed, masks: self.masks })
    }

    pub(super) fn of(plan: &GroupedAggregation, batch: &Batch) -> Result<Inputs> {
        let masks = plan.calls.filters.iter().map(|f| f.filter(batch)).collect::<Result<Vec<_>>>()?;
        let mut all = batch.clone();
        let mut computed = Vec::with_capacity(plan.calls.computed.len());
        for Computed { expression, filter, .. } in &plan.calls.computed {
            let expression = expression.as_ref().ok_or_else(|| Error::Internal("an aggregation without expressions".into()))?;
            let array = match filter {
                Some(filter) => expression.evaluate_where(batch, &masks[*filter])?,
                None => expression.evaluate(&all)?,
            };
            if expression.column().is_some()
                && !plan.keys.is_empty()
                && plan.input_types.get(computed.len()) == Some(&DataType::Utf8)
            {
                // Each group may copy a string that a join has repeated.
                stoa_functions::budget::reserve(stoa_functions::shared_bytes(&array))?;
            }
            if filter.is_none() {
                all.columns.push(array.clone());
            }
            computed.push(array);
        }
        Ok(Inputs { computed, masks })
    }
}
