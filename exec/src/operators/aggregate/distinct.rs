//! DISTINCT within groups: the distinct arguments of each group are the groups of an aggregation of their own, over the keys and the
//! arguments, which feeds the slots of its calls at the end. So they are found in parallel, however few groups there are.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray};
use arrow::compute::filter;
use stoa_functions::masks::nulls_of;
use stoa_plan::DataType;

use super::calls::{Calls, ListPlan, SlotPlan};
use super::groups::{Choice, Groups};
use super::inputs::Inputs;
use super::slot::SlotKind;
use super::state::AggregateState;
use super::{GroupedAggregation, string_numbers};
use crate::batch::columns::filter_batch;
use crate::{Batch, Bounds, Layout, Result};

/// The distinct rows of some arguments.
#[derive(Debug)]
pub(super) struct DistinctList {
    args: Vec<usize>,
    /// Rows are left out where one of the first so many arguments is NULL.
    required: usize,
    filter: Option<usize>,
    /// Over the keys, then the arguments.
    pub(super) aggregation: Arc<GroupedAggregation>,
    /// Number of keys.
    keys: usize,
    /// Whether its calls count rows and need no values.
    counts: bool,
}

impl DistinctList {
    pub(super) fn new(
        at: usize,
        calls: &Calls,
        (keys, input): (&[(DataType, Bounds)], &Layout),
        choice: &Choice,
        vector_size: usize,
    ) -> DistinctList {
        let ListPlan { args, arg_types, required, filter } = &calls.lists[at];
        let all = keys.iter().chain(arg_types).copied().collect();
        let mut choice = choice.clone();
        // Alone, a string would be looked up for its number in place of its group.
        for (place, arg) in (keys.len()..).zip(args).filter(|_| keys.len() + args.len() > 1) {
            if let Some(numbers) = string_numbers(&calls.computed[*arg].expr, input, &choice.cancel) {
                choice.strings.resize(place, None);
                choice.strings.push(Some(numbers));
            }
        }
        let fed = |slot: &&SlotPlan| slot.list == Some(at) && !slot.wire;
        DistinctList {
            args: args.clone(),
            required: *required,
            filter: *filter,
            aggregation: GroupedAggregation::of_keys(all, &choice, vector_size),
            keys: keys.len(),
            counts: calls.slots.iter().filter(fed).all(|slot| slot.kind == SlotKind::Count),
        }
    }

    /// An empty state of this list, for a state whose groups are found by `choice`.
    pub(super) fn new_state(&self, choice: &Choice) -> Result<AggregateState> {
        AggregateState::new(&self.aggregation, &Choice { strings: self.aggregation.choice.strings.clone(), ..choice.clone() })
    }

    /// Adds the arguments of rows to the groups of this list.
    pub(super) fn add(&self, state: &mut AggregateState, keys: &[ArrayRef], rows: usize, inputs: &Inputs) -> Result<()> {
        let mut columns = match self.filter {
            Some(mask) => keys.iter().map(|key| Ok(filter(key, &inputs.masks[mask])?)).collect::<Result<Vec<_>>>()?,
            None => keys.to_vec(),
        };
        columns.extend(self.args.iter().map(|arg| inputs.computed[*arg].clone()));
        self.add_rows(state, columns, self.filter.map_or(rows, |mask| inputs.masks[mask].true_count()))
    }

    /// Whether it leaves out none of some rows, so that it has all their groups.
    pub(super) fn takes_all(&self, inputs: &Inputs) -> bool {
        self.filter.is_none() && self.args[..self.required].iter().all(|arg| inputs.computed[*arg].logical_null_count() == 0)
    }

    /// Adds rows of keys and arguments.
    pub(super) fn add_rows(&self, state: &mut AggregateState, mut columns: Vec<ArrayRef>, mut rows: usize) -> Result<()> {
        let required = &columns[self.keys..self.keys + self.required];
        if let Some(nulls) = nulls_of(required).filter(|nulls| nulls.null_count() > 0) {
            Batch { columns, rows } = filter_batch(&Batch { columns, rows }, &BooleanArray::new(nulls.into_inner(), None))?;
        }
        state.add(&columns, rows, &Inputs::default())
    }

    /// The keys of a state's groups and, where they are needed, the arguments.
    pub(super) fn rows(&self, groups: &Groups, values: bool) -> Result<(Vec<ArrayRef>, Vec<ArrayRef>)> {
        let wanted: Range<usize> = if values || !self.counts { 0..self.aggregation.keys.len() } else { 0..self.keys };
        let mut keys = groups.keys_among(wanted)?;
        let args = keys.split_off(self.keys);
        Ok((keys, args))
    }
}
