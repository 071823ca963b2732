//! Distribution during a rolling upgrade, while leaves may be of an earlier release.

use super::{Net, databases, distribute_over_leaves, distribute_with_statistics, finish_for_leaves, merged, place};
use crate::functions::{Function, OperatorFunction};
use crate::optimizer::runtime_filters::remove_collated;
use crate::optimizer::two_steps::float_average;
use crate::{Expr, Node, Phase, Plan, Query, ScanSource, StatisticsSource};

/// As [`distribute_over_leaves`], but only the largest subtrees of version 1 are distributed. The merging fragment runs the rest.
#[must_use]
pub fn distribute_over_old_leaves(mut query: Query, net: Net) -> Query {
    query.plans_mut().into_iter().for_each(remove_collated);
    query.plans_mut().into_iter().for_each(make_percentiles_exact);
    query.plans_mut().into_iter().for_each(divide_averages_as_floats);
    if runs_at(&query, 0) {
        let mut query = distribute_over_leaves(query, net);
        // Distribution splits further averages.
        query.plans_mut().into_iter().for_each(divide_averages_as_floats);
        return query;
    }
    split_query(query, net, 0)
}

/// Distributes a query over the leaves of a cluster with a feature level.
#[must_use]
pub fn distribute_at_level(mut query: Query, net: Net, statistics: &dyn StatisticsSource, level: u16) -> Query {
    if level == 1 {
        query.plans_mut().into_iter().for_each(remove_collated);
    }
    match level {
        0 => distribute_over_old_leaves(query, net),
        1 if !runs_at(&query, level) => split_query(query, net, level),
        _ => distribute_with_statistics(query, net, statistics),
    }
}

fn runs_at(query: &Query, level: u16) -> bool {
    query.plans().into_iter().all(|plan| plan.level() <= level)
}

fn split_query(mut query: Query, net: Net, level: u16) -> Query {
    query.plans_mut().into_iter().for_each(|plan| split(plan, net, level));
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

fn split(plan: &mut Plan, net: Net, level: u16) {
    if plan.defines().iter().any(|field| field.ty.is_nested())
        && let Node::Scan(scan) = &mut plan.node
        && scan.is_on_leaves()
    {
        scan.set_source(ScanSource::Coordinator);
    }
    // The states of a view are read where its table is.
    if let Node::Aggregate(aggregate) = &mut plan.node
        && let Phase::View(_) = aggregate.phase
    {
        aggregate.phase = Phase::Single;
    }
    lift_filters(plan, level);
    // Leaves would receive all columns of a shared subplan, including nested ones that are not read here.
    let mut reads_subplan = false;
    plan.walk(&mut |node| reads_subplan |= matches!(node.node, Node::SubplanScan(_)));
    if reads_subplan || plan.level() > level {
        return plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| split(input, net, level)));
    }
    databases::gather(plan, net);
    let (placed, at) = place(plan.take(), net.into());
    *plan = merged(placed, &at);
    super::gather_tables(plan);
}

/// Moves the filters that leaves cannot evaluate out of a scan. Later filters move too, because earlier ones may guard them.
fn lift_filters(plan: &mut Plan, level: u16) {
    let Node::Scan(scan) = &mut plan.node else { return };
    let Some(first) = scan.filters.iter().position(|filter| filter.level() > level) else { return };
    let exprs =
        scan.columns.iter().map(|column| (column.field.clone(), Expr::Column(column.field.id, column.field.ty))).collect();
    scan.columns.append(&mut scan.filter_columns);
    let rows = plan.rows;
    for predicate in scan.filters.split_off(first) {
        *plan = Plan { rows, ..Plan::new(Node::Filter { input: Box::new(plan.take()), predicate }) };
    }
    *plan = Plan { rows, ..Plan::new(Node::Project { input: Box::new(plan.take()), exprs }) };
}
