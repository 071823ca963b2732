//! Marks aggregations whose estimate of groups may be far too high, so that leaves find out whether their rows become fewer.
//!
//! Statistics count the values of one stored column. How many values an expression has is a guess, and so is whether several keys depend on
//! each other, as a town and its postal code do. Where one key has many values by itself, no try is needed: it would only cost time.

use super::estimate::{Estimate, Estimator};
use crate::cost::COSTS;
use crate::distribute::Net;
use crate::{Aggregate, Expr, Node, Phase, Query};

/// Runs the rule on all plans of the query, which have their estimates.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    for plan in query.plans_mut().into_iter().filter(|_| net.leaves > 1) {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && aggregate.phase == Phase::Single
                && (net.always_shuffle || node.rows > estimator.costs.min_shuffled_groups && is_unsure(aggregate, estimator))
            {
                aggregate.phase = Phase::Unsure;
            }
        });
    }
}

fn is_unsure(aggregate: &Aggregate, estimator: &Estimator<'_>) -> bool {
    if aggregate.input.rows < estimator.costs.min_adaptive_input {
        return false;
    }
    let input = estimator.plan(&aggregate.input);
    !aggregate.keys.iter().any(|(_, key)| has_many_values(key, &input))
}

/// Whether a key is a stored column of which statistics have counted many values.
pub(super) fn has_many_values(key: &Expr, input: &Estimate) -> bool {
    let column = key.as_column().and_then(|id| input.columns.get(&id));
    column.is_some_and(|column| column.origin.is_some() && !column.unknown && column.distinct >= COSTS.min_high_cardinality)
}
