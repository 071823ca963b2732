//! Distribution during a rolling upgrade, while leaves may read only plan version 1.

use super::{Net, databases, distribute_over_leaves, finish_for_leaves, merged, place};
use crate::functions::{Function, OperatorFunction};
use crate::optimizer::two_steps::float_average;
use crate::{Expr, Node, Plan, Query, ScanSource};

/// As [`distribute_over_leaves`], but only the largest subtrees of version 1 are distributed. The merging fragment runs the rest.
#[must_use]
pub fn distribute_over_old_leaves(mut query: Query, net: Net) -> Query {
    query.plans_mut().into_iter().for_each(make_percentiles_exact);
    query.plans_mut().into_iter().for_each(divide_averages_as_floats);
    if query.version() == 1 {
        let mut query = distribute_over_leaves(query, net);
        // Distribution splits further averages.
        query.plans_mut().into_iter().for_each(divide_averages_as_floats);
        return query;
    }
    query.plans_mut().into_iter().for_each(|plan| split(plan, net));
    super::compute_keys(&mut query);
    finish_for_leaves(query, net)
}

/// Old leaves have no quantile sketch.
fn make_percentiles_exact(plan: &mut Plan) {
    plan.walk_mut(&mut |node| {
        if let Node::Aggregate(aggregate) = &mut node.node {
            aggregate.calls.iter_mut().for_each(|(_, call)| call.make_percentile_exact());
        }
    });
}

/// Old leaves have no exact division of a sum by a count.
fn divide_averages_as_floats(plan: &mut Plan) {
    let mut replace = |expr: &mut Expr| {
        if let Expr::Function { function: Function::Operator(OperatorFunction::ExactAverage), args, .. } = &*expr
            && let [sum, count] = &args[..]
        {
            *expr = float_average(sum.clone(), count.clone());
        }
    };
    plan.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut replace)));
}

fn split(plan: &mut Plan, net: Net) {
    if plan.defines().iter().any(|field| field.ty.is_nested())
        && let Node::Scan(scan) = &mut plan.node
        && scan.is_on_leaves()
    {
        scan.set_source(ScanSource::Coordinator);
    }
    lift_filters(plan);
    // Leaves would receive all columns of a shared subplan, including nested ones that are not read here.
    let mut reads_subplan = false;
    plan.walk(&mut |node| reads_subplan |= matches!(node.node, Node::SubplanScan(_)));
    if reads_subplan || plan.needs_version_2() {
        return plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| split(input, net)));
    }
    databases::gather(plan, net);
    let (placed, at) = place(plan.take(), net.into());
    *plan = merged(placed, &at);
    super::gather_tables(plan);
}

/// Moves the filters that leaves cannot evaluate out of a scan. Later filters move too, because earlier ones may guard them.
fn lift_filters(plan: &mut Plan) {
    let Node::Scan(scan) = &mut plan.node else { return };
    let Some(first) = scan.filters.iter().position(Expr::needs_version_2) else { return };
    let exprs =
        scan.columns.iter().map(|column| (column.field.clone(), Expr::Column(column.field.id, column.field.ty))).collect();
    scan.columns.append(&mut scan.filter_columns);
    let rows = plan.rows;
    for predicate in scan.filters.split_off(first) {
        *plan = Plan { rows, ..Plan::new(Node::Filter { input: Box::new(plan.take()), predicate }) };
    }
    *plan = Plan { rows, ..Plan::new(Node::Project { input: Box::new(plan.take()), exprs }) };
}
