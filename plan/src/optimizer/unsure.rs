//! Marks aggregations whose estimate of groups may be far too high, so that leaves find out whether their rows become fewer.
//!
//! Statistics count the values of one stored column. How many values an expression has is a guess, and so is whether several keys depend on
//! each other, as a town and its postal code do. Where one key has many values by itself, no try is needed: it would only cost time.

use super::estimate::Estimator;
use crate::distribute::Net;
use crate::distribute::aggregates::MANY_READ_GROUPS;
use crate::{Aggregate, Expr, Node, Phase, Query};

/// Keys of which a leaf sees too few twice in its first rows to go on grouping them.
const MANY_KEYS: f64 = 100_000.0;
/// Fewer rows are shuffled in no time.
const FEW_ROWS: f64 = 200_000.0;

/// Runs the rule on all plans of the query, which have their estimates.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    for plan in query.plans_mut().into_iter().filter(|_| net.leaves > 1) {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && aggregate.phase == Phase::Single
                && (net.always_shuffle || node.rows > MANY_READ_GROUPS && is_unsure(aggregate, estimator))
            {
                aggregate.phase = Phase::Unsure;
            }
        });
    }
}

fn is_unsure(aggregate: &Aggregate, estimator: &Estimator<'_>) -> bool {
    if aggregate.input.rows < FEW_ROWS {
        return false;
    }
    let input = estimator.plan(&aggregate.input);
    let counted = |key: &Expr| input.columns.get(&key.as_column()?).filter(|column| column.origin.is_some() && !column.unknown);
    aggregate.keys.iter().filter_map(|(_, key)| counted(key)).all(|column| column.distinct < MANY_KEYS)
}
