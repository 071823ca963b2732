//! Keys of large joins that are expressions become columns of their sides, since rows are shuffled by columns alone.
//!
//! Otherwise a join by `lower(a) = lower(b)`, or of an INT with a BIGINT, has every leaf compute and build a whole side, or runs on one node.

use super::{Net, can_route};
use crate::cost::COSTS;
use crate::optimizer::two_steps::{as_it_is, column, new_field};
use crate::optimizer::{column_pruning, runtime_filters};
use crate::{ColumnId, Expr, FilterId, Join, Node, Plan, Query};

/// Runs the rule on all plans of the query.
pub(super) fn run(query: &mut Query, net: Net) {
    if net.leaves <= 1 {
        return;
    }
    let first = query.next_column();
    let mut next = first;
    for plan in query.plans_mut() {
        let mut lost = vec![];
        rewrite(plan, net, &mut next, &mut lost);
        runtime_filters::remove(plan, &lost);
    }
    // Exchanges send only the columns that are read, so that projections must name no others.
    if next != first {
        column_pruning::run(query);
    }
}

/// `lost` gets the runtime filters of collation keys, whose joins no longer show the collation. So many strings make no filter anyway.
fn rewrite(plan: &mut Plan, net: Net, next: &mut ColumnId, lost: &mut Vec<FilterId>) {
    plan.inputs_mut().into_iter().for_each(|input| rewrite(input, net, next, lost));
    if let Node::Join(join) | Node::AsofJoin(join) = &mut plan.node
        && (net.always_shuffle || join.left.rows.min(join.right.rows) > COSTS.max_cached_table)
        && lacks_columns(join)
    {
        lost.extend(runtime_filters::collated(join));
        let exprs = join.fields().into_iter().map(as_it_is).collect();
        let Join { left, right, on, .. } = &mut **join;
        compute(left, on.iter_mut().map(|(key, _)| key), next);
        compute(right, on.iter_mut().map(|(_, key)| key), next);
        *plan = Plan { rows: plan.rows, ..Plan::new(Node::Project { input: Box::new(plan.take()), exprs }) };
    }
}

/// Whether a join has keys to shuffle by, none of which is a column on both sides.
fn lacks_columns(join: &Join) -> bool {
    let routed = || join.on.iter().filter(|(left, right)| left.data_type() == right.data_type() && can_route(left.data_type()));
    routed().next().is_some() && routed().all(|(left, right)| left.as_column().and(right.as_column()).is_none())
}

/// Adds the keys that are expressions to the columns of a side.
fn compute<'a>(side: &mut Plan, keys: impl Iterator<Item = &'a mut Expr>, next: &mut ColumnId) {
    let as_column = |key: &mut Expr| {
        let field = new_field(next, "join key", key.data_type());
        let value = std::mem::replace(key, column(&field));
        (field, value)
    };
    let computed: Vec<_> = keys.filter(|key| key.as_column().is_none()).map(as_column).collect();
    if !computed.is_empty() {
        let exprs = side.fields().into_iter().map(as_it_is).chain(computed).collect();
        *side = Plan { rows: side.rows, ..Plan::new(Node::Project { input: Box::new(side.take()), exprs }) };
    }
}
