//! `mode(x)` as two aggregations: the first counts the rows of each group and value, the second picks the value with the most.
//!
//! The call by itself keeps all rows, and one thread counts those of a group at the end. So all workers and leaves count, in memory that
//! follows the number of values.

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::two_steps::{TwoSteps, call, column, is_exact};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Node, Phase, Query, SortKey, UnaryOp};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && let Some(steps) = split(aggregate, estimator, &mut next)
            {
                *node = steps.plan(aggregate.input.take());
            }
        });
    }
}

/// The two aggregations, if there is one mode and the other calls come from their parts.
fn split<'a>(aggregate: &Aggregate, estimator: &Estimator<'_>, next: &'a mut ColumnId) -> Option<TwoSteps<'a>> {
    let (_, mode) = aggregate.calls.iter().find(|(_, call)| call.function == F::Mode)?;
    let value = counted(mode).filter(|_| aggregate.phase == Phase::Single && aggregate.grouping_sets.is_empty())?;
    let input = estimator.plan(&aggregate.input);
    // Keys that are expressions have the estimate of their columns, which is mostly far too large.
    let is_guess = aggregate.keys.iter().any(|(_, key)| key.as_column().is_none());
    if input.rows < estimator.costs.min_rewrite_input
        || !is_guess && input.rows < estimator.costs.min_large_group * input.groups(&aggregate.keys)
    {
        return None;
    }
    let mut steps = TwoSteps::new(aggregate, next);
    let (value, rows) = (column(&steps.key("value", &value)), steps.first(call(F::Count, vec![], DataType::Int64)));
    let by = |expr, descending| SortKey { expr, descending, nulls_first: false };
    let picked = steps.then(AggregateCall {
        filter: Some(Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value.clone()) }),
        order_by: vec![by(rows, true), by(value.clone(), false)],
        ..call(F::FirstValue, vec![value], mode.ty)
    });
    for (field, of) in &aggregate.calls {
        let value = if of == mode { picked.clone() } else { steps.of_call(of)? };
        steps.output(field, value);
    }
    Some(steps)
}

/// The value that a mode counts, NULL where its FILTER does not hold; `None` if that cannot be a key.
fn counted(mode: &AggregateCall) -> Option<Expr> {
    let [value] = &mode.args[..] else { return None };
    let ty = value.data_type();
    let value = match &mode.filter {
        Some(filter) => Expr::Case { branches: vec![(filter.clone(), value.clone())], otherwise: None, ty },
        None => value.clone(),
    };
    let is_key = is_exact(ty) && !matches!(ty, DataType::Json | DataType::Null) && !is_volatile(&value);
    (is_key && !mode.distinct && mode.order_by.is_empty()).then_some(value)
}
