//! Windows without PARTITION BY.
//!
//! A first pass computes the calls that can be split into disjoint [`ranges`] of the ORDER BY keys. Later passes add the moving frames
//! that need [`overlap`] between ranges, and running [`distinct`] aggregates. They order ties by the row number of the first pass, so
//! all calls see one order. A window with any other call runs on one leaf.

mod distinct;
mod moments;
mod overlap;
mod ranges;

use super::{Stages, is_scalar};
use crate::construct::{ascending, columns, extend, integer, node, over, project};
use crate::cost::COSTS;
use crate::functions::{Function, NumberFunction};
use crate::optimizer::is_volatile;
use crate::optimizer::two_steps::{as_it_is, column, sum_type};
use crate::{AggregateFunction, DataType, Expr, Frame, Node, Plan, SortKey, Window, WindowCall, WindowFunction};

pub(super) fn plan(stages: &mut Stages<'_>, all: &Window) -> Option<Plan> {
    let is_top_n = all.first.is_some_and(|first| first.rank <= COSTS.max_gathered_limit);
    let is_small = !stages.net.always_shuffle && all.input.rows <= COSTS.max_gathered_window;
    if !all.partition_by.is_empty() || is_top_n || is_small || !stages.is_distributed(&all.input) {
        return None;
    }
    let staged = in_passes(stages, all).unwrap_or_else(|| on_one_leaf(stages, all));
    Some(project(staged, all.fields().into_iter().map(as_it_is).collect()))
}

fn in_passes(stages: &mut Stages<'_>, all: &Window) -> Option<Plan> {
    if !all.order_by.iter().all(|key| is_scalar(key.expr.data_type()))
        || all.calls.iter().flat_map(|(_, call)| call.expressions()).any(is_volatile)
    {
        return None;
    }
    let (mut inputs, mut order_by) = (columns(&all.input), all.order_by.clone());
    for key in &mut order_by {
        key.expr = stages.define(&mut inputs, "sort key", key.expr.data_type(), key.expr.clone());
    }
    let input = project(all.input.clone(), inputs);
    let mut first = FirstPass { stages, window: Window { input, partition_by: vec![], order_by, calls: vec![], first: None } };
    let (mut moving, mut running) = (vec![], vec![]);
    for (field, call) in &all.calls {
        if first.supports(call, field.ty) {
            first.window.calls.push((field.clone(), call.clone()));
        } else if let Some(order) = distinct::order(&mut first, call, field.ty) {
            add_call(&mut running, order, (field.clone(), call.clone()));
        } else {
            let (axis, call) = overlap::prepare(&mut first, field, call)?;
            add_call(&mut moving, axis, call);
        }
    }
    let FirstPass { stages, window } = first;
    let mut rows = if window.calls.is_empty() { window.input } else { ranges::plan(stages, &window)? };
    for (axis, calls) in moving {
        rows = overlap::plan(stages, rows, axis, calls);
    }
    running.into_iter().try_fold(rows, |rows, (order, calls)| distinct::plan(stages, rows, order, calls))
}

/// Calls with equal keys share a pass.
fn add_call<K: PartialEq, C>(passes: &mut Vec<(K, Vec<C>)>, key: K, call: C) {
    match passes.iter_mut().find(|(known, _)| *known == key) {
        Some((_, calls)) => calls.push(call),
        None => passes.push((key, vec![call])),
    }
}

/// A constant PARTITION BY key shuffles all rows to one leaf.
fn on_one_leaf(stages: &mut Stages<'_>, all: &Window) -> Plan {
    let (key, mut window) = (stages.field("single partition", DataType::Int64), all.clone());
    window.partition_by = vec![column(&key)];
    window.input = extend(window.input, key, integer(0));
    node(all.input.rows, Node::Window(Box::new(window)))
}

/// The window of the first pass, to which later passes add the counters that they need. Its ORDER BY keys are columns.
struct FirstPass<'a, 'n> {
    stages: &'a mut Stages<'n>,
    window: Window,
}

impl FirstPass<'_, '_> {
    fn supports(&mut self, call: &WindowCall, ty: DataType) -> bool {
        ranges::supports(self.stages, &self.window, call, ty)
    }

    /// The BIGINT result of a call as a sort key, if this pass can compute it.
    fn counter(&mut self, call: WindowCall) -> Option<SortKey> {
        let is_supported = self.supports(&call, DataType::Int64);
        is_supported.then(|| ascending(self.stages.define(&mut self.window.calls, "counter", DataType::Int64, call)))
    }

    fn ranking(&mut self, function: WindowFunction) -> Option<SortKey> {
        self.counter(over(function, vec![], Frame::default()))
    }
}

/// The result type for a frame that is cut off at the end of a range: its sum may overflow where that of the whole frame does not.
fn partial_type(call: &WindowCall, ty: DataType) -> DataType {
    let is_sum = call.function == WindowFunction::Aggregate(AggregateFunction::Sum);
    call.args.first().filter(|_| is_sum).and_then(sum_type).unwrap_or(ty)
}

/// A function from DOUBLE to DOUBLE.
fn math(function: NumberFunction, value: Expr) -> Expr {
    Expr::Function { function: Function::Number(function), args: vec![value], ty: DataType::Float64 }
}
