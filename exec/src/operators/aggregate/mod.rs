//! Grouped aggregation with mergeable states.
//!
//! Rows get the number of their group first ([`groups`]: one group, a direct array or a hash table over packed keys, either also over
//! the integers among the keys while these determine the rest, a hash table over words and strings), then every slot ([`slot`]) takes in
//! its arguments column by column. What it keeps true: update, merge, serialization and their order do not change results (floating
//! sums aside by rounding); an overflow is an error.
//!
//! DISTINCT within groups is a separate aggregation. Coarser grouping sets are computed from the finest one. Strings from a
//! join's build side that serve only as group keys arrive as build row numbers.
//!
//! Few groups take the `fused` path, and ordered keys are grouped by runs. Rows whose keys rarely repeat are partitioned first. If
//! a table is clustered by a key, `scan::key_ranges` cuts the scan into ranges that are aggregated separately and streamed.

mod bitmap;
mod by_group;
mod by_row;
mod calls;
mod determined;
mod direct;
mod distinct;
mod entries;
mod extremes;
mod fields;
mod finish;
mod folds;
mod fused;
mod groups;
mod hash;
mod inputs;
mod intern;
mod keys;
mod long_strings;
mod merging;
mod moments;
mod numbers;
mod one_row;
mod ordered;
mod packed;
mod partial;
mod parts;
mod percentiles;
mod powers;
mod quantiles;
mod ranges;
mod room;
mod route;
mod rows;
mod runs;
mod seen;
mod sets;
mod sketch;
mod slot;
mod sparse;
mod state;
mod stored;
mod sums;
mod table;
#[cfg(test)]
mod tests;
mod texts;
mod values;
mod waiting;
mod wide;

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array, new_null_array};
use stoa_functions::budget::Budget;
use stoa_plan::{Aggregate, AggregateFunction, DataType, Expr, Phase};

pub(crate) use by_group::{grouped, longest_run, place_of};
use calls::{Builder, Calls};
pub(crate) use calls::{constant_argument, for_function};
pub(crate) use direct::{DirectGroups, DirectSink};
use distinct::DistinctList;
pub(crate) use finish::{as_type, integers, rescaled, statistic};
pub(crate) use fused::{FusedPlan, FusedSink, FusedState};
pub(crate) use groups::{Choice, Groups};
pub(crate) use keys::{KeyFormat, KeyRows};
pub(crate) use merging::{Merged, MergedParts};
pub(crate) use moments::Moments;
use numbers::StringNumbers;
pub(crate) use parts::RadixPartitions;
pub(crate) use percentiles::{Neighbours, between_exact, between_floats};
pub(crate) use powers::{Powers, of_values};
pub(crate) use room::FEW;
pub use state::AggregateState;
pub(crate) use texts::Views;

use crate::context::fast_paths::FastPath;
use crate::expression::Parameters;
use crate::{Bounds, CancelToken, Error, Layout, QueryContext, Result};

/// A compiled aggregation: how rows are grouped and what is computed, chosen once. Shared by the workers of a stage.
#[derive(Debug)]
pub struct GroupedAggregation {
    calls: Calls,
    /// Types and bounds of the keys, then of the number of the grouping set if there are sets.
    keys: Vec<(DataType, Bounds)>,
    sets: Vec<GroupingSet>,
    /// Whether the number of the grouping set is an output column.
    grouping_id: bool,
    /// Whether it merges one leaf's share of shuffled states. The grand total may then be on another leaf.
    is_share: bool,
    functions: Vec<AggregateFunction>,
    /// Distinct arguments of calls.
    lists: Vec<DistinctList>,
    /// How keys are encoded for the parts that workers share.
    format: KeyFormat,
    /// Types of the computed inputs that slots read; `Null` of the others.
    input_types: Vec<DataType>,
    choice: Choice,
    phase: Phase,
    vector_size: usize,
    serialize_states: bool,
    budget: Budget,
}

/// One grouping set.
#[derive(Debug)]
struct GroupingSet {
    /// Whether each key is kept.
    kept: Vec<bool>,
    /// The grouping id; above it, a number that distinguishes repeated sets.
    id: u32,
}

/// Bits of keys up to which a direct array is always right: 4 MiB.
const DENSE_BITS: u32 = 20;
/// Bits of keys up to which a direct array may be right if there are rows enough.
const MOST_DENSE_BITS: u32 = 26;

impl GroupedAggregation {
    /// Compiles an aggregation over batches of `input`. For [`stoa_plan::Phase::Final`], `input` is the layout of the partial
    /// states, as [`AggregateState::into_partial`] makes them; only [`AggregateState::merge`] and
    /// [`AggregateState::merge_partial`] may be called then.
    ///
    /// # Errors
    /// If the plan is malformed or uses what cannot run.
    pub fn new(aggregate: &Aggregate, input: &Layout, parameters: &Parameters, ctx: &QueryContext) -> Result<Arc<Self>> {
        Self::for_rows(aggregate, aggregate.input.rows, input, parameters, ctx)
    }

    /// As [`GroupedAggregation::new`], with a better estimate of the input rows than that of the plan.
    pub(crate) fn for_rows(
        aggregate: &Aggregate,
        rows: f64,
        input: &Layout,
        parameters: &Parameters,
        ctx: &QueryContext,
    ) -> Result<Arc<Self>> {
        let _budget = ctx.budget().enter();
        let calls = Builder::build(aggregate, input, parameters, &ctx.settings)?;
        let mut keys = Vec::new();
        for (at, (field, _)) in aggregate.keys.iter().enumerate() {
            let computed = &calls.computed[calls.keys[at]];
            let known = match &computed.expression {
                Some(expression) if expression.data_type() != field.ty => {
                    return Err(Error::Internal(format!("group key {} is not of type {:?}", field.name, field.ty)));
                }
                Some(expression) => expression.bounds(),
                None => input.columns.get(at).filter(|c| c.field.ty == field.ty).map_or(Bounds::default(), |c| c.bounds),
            };
            keys.push((field.ty, known));
        }
        let sets = grouping_sets(aggregate)?;
        if let Some(most) = sets.iter().map(|s| s.id).max() {
            keys.push((DataType::UInt32, Bounds { range: Some((0, most.into())) }));
        }
        // A local aggregation hands on its groups before they are many.
        let rows = if aggregate.phase == Phase::Local { 0.0 } else { rows };
        let worth = (rows * 4.0).max(1.0).log2() as u32;
        let choice = Choice {
            dense_bits: worth.clamp(DENSE_BITS, MOST_DENSE_BITS),
            settings: ctx.settings.clone(),
            strings: numbered_strings(aggregate, input, &ctx.cancel),
            cancel: ctx.cancel.clone(),
        };
        let read = |i: usize| calls.slots.iter().any(|slot| slot.args.contains(&i));
        let input_types = calls.types().enumerate().map(|(i, ty)| if read(i) { ty } else { DataType::Null }).collect();
        let vector_size = ctx.settings.vector_size.max(1);
        let list = |at| DistinctList::new(at, &calls, (&keys, input), &choice, vector_size);
        let plan = Arc::new(GroupedAggregation {
            lists: (0..calls.lists.len()).map(list).collect(),
            format: KeyFormat::with_numbers(&keys, &choice.strings, choice.settings.hash_zero),
            input_types,
            calls,
            keys,
            sets,
            grouping_id: aggregate.grouping_id.is_some(),
            is_share: aggregate.phase == Phase::Final && matches!(aggregate.input.node, stoa_plan::Node::SubplanScan(_)),
            functions: aggregate.calls.iter().map(|(_, c)| c.function).collect(),
            choice,
            phase: aggregate.phase,
            vector_size,
            serialize_states: ctx.settings.serialize_states,
            budget: ctx.budget(),
        });
        AggregateState::new(&plan, &plan.choice)?;
        Ok(plan)
    }

    /// The aggregation of these keys without calls.
    fn of_keys(keys: Vec<(DataType, Bounds)>, choice: &Choice, vector_size: usize) -> Arc<GroupedAggregation> {
        Arc::new(GroupedAggregation {
            calls: Calls::default(),
            lists: vec![],
            format: KeyFormat::with_numbers(&keys, &choice.strings, choice.settings.hash_zero),
            input_types: vec![],
            keys,
            sets: vec![],
            grouping_id: false,
            is_share: false,
            functions: vec![],
            choice: choice.clone(),
            phase: Phase::Single,
            vector_size,
            serialize_states: false,
            budget: Budget::current(),
        })
    }

    /// Whether counts only decide which results are NULL, so that [`slot::Slot::Present`] can stand in for them.
    fn counts_only_presence(&self) -> bool {
        use AggregateFunction::{BoolAnd, BoolOr, Max, Min, Sum};
        !self.keys.is_empty()
            && self.functions.iter().all(|call| matches!(call, Sum | Min | Max | BoolAnd | BoolOr))
            && self.choice.settings.uses(FastPath::PresenceCounts)
    }

    /// An empty state.
    #[must_use]
    pub fn new_state(self: &Arc<Self>) -> AggregateState {
        AggregateState::new(self, &self.choice).unwrap_or_else(|error| AggregateState::broken(self, &error))
    }

    /// Bounds of the output columns of the final rows: the keys, the grouping id if any, the aggregates.
    #[must_use]
    pub fn output_bounds(&self) -> Vec<Bounds> {
        let keys = self.keys.len() - usize::from(!self.sets.is_empty() && !self.grouping_id);
        let mut all: Vec<Bounds> = self.keys[..keys].iter().map(|(_, known)| *known).collect();
        for (call, function) in self.calls.calls.iter().zip(&self.functions) {
            let known = match function {
                AggregateFunction::Min
                | AggregateFunction::Max
                | AggregateFunction::FirstValue
                | AggregateFunction::LastValue
                | AggregateFunction::AnyValue => {
                    let slot = &self.calls.slots[call.slots[0]];
                    slot.arg_types.first().filter(|(ty, _)| *ty == call.ty).map_or(Bounds::default(), |(_, known)| *known)
                }
                AggregateFunction::Count => Bounds { range: Some((0, i64::MAX.into())) },
                _ => Bounds::default(),
            };
            all.push(known);
        }
        all
    }

    /// How rows are grouped at first, for people.
    #[must_use]
    pub fn strategy(&self) -> String {
        Groups::new(&self.keys, self.choice.clone()).map_or_else(|e| e.to_string(), |groups| groups.describe())
    }
}

impl GroupingSet {
    /// The keys of rows in this set: those that it keeps, NULL for the others, and its number.
    fn keys(&self, keys: &[ArrayRef], types: &[(DataType, Bounds)], rows: usize) -> Vec<ArrayRef> {
        let key = |((key, keep), (ty, _)): ((&ArrayRef, &bool), &(DataType, Bounds))| {
            if *keep { key.clone() } else { new_null_array(&ty.to_arrow(), rows) }
        };
        let number: ArrayRef = Arc::new(UInt32Array::from(vec![self.id; rows]));
        keys.iter().zip(&self.kept).zip(types).map(key).chain([number]).collect()
    }
}

/// The numbers of strings that are worth it, by key; nothing if there are none.
fn numbered_strings(aggregate: &Aggregate, input: &Layout, cancel: &CancelToken) -> Vec<Option<Arc<StringNumbers>>> {
    let numbers: Vec<_> = aggregate.keys.iter().map(|(_, key)| string_numbers(key, input, cancel)).collect();
    if aggregate.phase == Phase::Final || numbers.iter().all(Option::is_none) { vec![] } else { numbers }
}

/// New numbers for the values of an expression, if it is a column whose strings are worth them.
fn string_numbers(expr: &Expr, input: &Layout, cancel: &CancelToken) -> Option<Arc<StringNumbers>> {
    let column = input.columns.iter().find(|column| expr.as_column() == Some(column.field.id))?;
    column.numbered.then(|| Arc::new(StringNumbers::new(cancel)))
}

fn grouping_sets(aggregate: &Aggregate) -> Result<Vec<GroupingSet>> {
    let keys = aggregate.keys.len();
    if aggregate.grouping_sets.is_empty() {
        return Ok(Vec::new());
    }
    if keys > 24 {
        return Err(Error::Unsupported("GROUPING SETS over more than 24 keys".into()));
    }
    let mut sets: Vec<GroupingSet> = Vec::new();
    for set in &aggregate.grouping_sets {
        if set.iter().any(|k| *k as usize >= keys) {
            return Err(Error::Internal("a grouping set references an unknown key".into()));
        }
        let kept: Vec<bool> = (0..keys as u32).map(|k| set.contains(&k)).collect();
        let id = kept.iter().fold(0u32, |id, kept| id << 1 | u32::from(!kept));
        let repeats = sets.iter().filter(|s| s.kept == kept).count() as u32;
        if repeats > 100 {
            return Err(Error::Unsupported("a grouping set repeated more than 100 times".into()));
        }
        sets.push(GroupingSet { kept, id: id | repeats << keys });
    }
    Ok(sets)
}
