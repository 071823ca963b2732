//! Aggregates over whole partitions, as `sum(x) OVER (PARTITION BY region)`, as a join with an aggregation that reads the tables once more.
//!
//! A window holds all rows, and one thread computes each partition. Where partitions are few, the join holds next to nothing, all threads
//! work, and between leaves only the totals move.

use super::estimate::Estimator;
use super::two_steps::{column, is_exact};
use crate::copies::{copied, rename};
use crate::repeatability::is_repeatable;
use crate::{
    Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Field, FrameBound, FrameExclusion, FrameUnits,
};
use crate::{Join, JoinKind, Node, Phase, Plan, Query, Side, Window, WindowCall, WindowFunction};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Window(window) = &mut node.node
                && let Some(totals) = totals(window, estimator, &mut next)
            {
                let on = window.partition_by.iter().cloned().zip(totals.keys.iter().map(|(field, _)| column(field))).collect();
                *node = Plan::new(Node::Join(Box::new(Join {
                    kind: JoinKind::Inner,
                    left: window.input.take(),
                    null_equals_null: !totals.keys.is_empty(),
                    right: Plan::new(Node::Aggregate(Box::new(totals))),
                    on,
                    residual: None,
                    build: Side::Right,
                    publishes: vec![],
                })));
            }
        });
    }
}

/// The aggregation that has the values of a window's calls, if it costs less.
fn totals(window: &Window, estimator: &Estimator<'_>, next: &mut ColumnId) -> Option<Aggregate> {
    let call = |(field, call): &(Field, WindowCall)| Some((field.clone(), of_partition(call, window, field.ty)?));
    let mut calls = window.calls.iter().map(call).collect::<Option<Vec<_>>>()?;
    let mut source = &window.input;
    // Other windows only add columns.
    while let Node::Window(below) = &source.node {
        source = &below.input;
    }
    let fields = source.fields();
    let can_join = window.partition_by.iter().all(|key| is_exact(key.data_type()) && key.data_type() != DataType::Json);
    let is_stable = window.expressions().iter().all(|expr| expr.reads_only(&fields) && !super::is_volatile(expr));
    if !can_join || !is_stable || !is_repeatable(source) {
        return None;
    }
    let (read, rows) = (rows_read(source, estimator)?, estimator.plan(source));
    let partitions: f64 = window.partition_by.iter().map(|key| rows.distinct(key)).product();
    if rows.rows < estimator.costs.min_rewrite_input.max(estimator.costs.min_large_group * partitions)
        || read > estimator.costs.max_window_rescan * rows.rows
    {
        return None;
    }
    let (input, ids) = copied(source, next);
    let mut keys = vec![];
    for key in &window.partition_by {
        keys.push((Field { id: *next, name: "partition".to_owned(), ty: key.data_type(), nullable: true }, key.clone()));
        next.0 += 1;
    }
    let arguments = calls.iter_mut().flat_map(|(_, call)| call.expressions_mut());
    keys.iter_mut().map(|(_, key)| key).chain(arguments).for_each(|expr| rename(expr, &ids));
    Some(Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single })
}

/// The call of an aggregation that has the same value, if the frame is the whole partition.
pub(crate) fn of_partition(call: &WindowCall, window: &Window, ty: DataType) -> Option<AggregateCall> {
    let WindowFunction::Aggregate(function) = call.function else { return None };
    let are_peers = window.order_by.is_empty() && call.frame.units != FrameUnits::Rows;
    let reaches = |bound: &FrameBound, end| *bound == end || are_peers && *bound == FrameBound::CurrentRow;
    let is_whole = reaches(&call.frame.start, FrameBound::UnboundedPreceding)
        && reaches(&call.frame.end, FrameBound::UnboundedFollowing)
        && call.frame.exclude == FrameExclusion::NoOthers;
    // Other functions depend on the order of rows, or are exact only in windows.
    let is_alike = matches!(function, F::Count | F::Sum | F::Avg | F::Min | F::Max | F::BoolAnd | F::BoolOr | F::Median)
        || function == F::ArrayAgg
        || call.function.uses_moments() && (call.args.len() == 1 || !call.distinct);
    // A window would hold a copy of the list for every row, while a join makes the copies batch by batch.
    let order_by = if function == F::ArrayAgg { window.order_by.clone() } else { vec![] };
    let is_alike = is_alike && (order_by.is_empty() || !call.distinct);
    let (args, filter) = (call.args.clone(), call.filter.clone());
    (is_whole && is_alike && call.key().is_none()).then_some(AggregateCall {
        function,
        args,
        distinct: call.distinct,
        filter,
        order_by,
        ty,
    })
}

/// The rows of the tables that a plan reads; `None` unless it only filters, computes and joins rows of tables, which stay as they are.
pub(super) fn rows_read(plan: &Plan, estimator: &Estimator<'_>) -> Option<f64> {
    match &plan.node {
        Node::Scan(scan) if !scan.is_external() && !scan.is_on_leaves() => Some(estimator.table(&scan.table)?.rows as f64),
        Node::Filter { .. } | Node::Project { .. } | Node::Join(_) | Node::Union { .. } => {
            plan.inputs().into_iter().map(|input| rows_read(input, estimator)).sum()
        }
        _ => None,
    }
}
