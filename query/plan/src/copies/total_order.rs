//! Total orders for order-dependent operators. No subplan runs between the iterations of a recursive query, so copies that read an
//! iteration cannot share a result. They agree because each sorts its rows in the same way.

use super::reads_round;
use crate::construct::{self, ascending, columns, project};
use crate::functions::{Function, NestedFunction as N};
use crate::repeatability::aggregate_depends_on_order;
use crate::unnest::free_columns;
use crate::{
    AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Field, FrameBound, FrameExclusion, FrameUnits, Node, Plan,
    SortKey, Subplan, WindowCall, WindowFunction as W, stack,
};

/// Extends the order of an operator that picks, numbers or collects rows, so that it has no choice.
pub(crate) fn break_ties(plan: &mut Plan) {
    match &mut plan.node {
        Node::Sort { input, keys, .. } => extend(keys, values(input)),
        Node::Limit { input, fetch, skip } if (fetch.is_some() || *skip > 0) && !is_sorted(input) => {
            let mut keys = vec![];
            extend(&mut keys, values(input));
            if !keys.is_empty() {
                plan.node = Node::Sort { input: Box::new(input.take()), keys, fetch: *fetch, skip: *skip };
            }
        }
        Node::Aggregate(aggregate) => {
            let follows_input = is_sorted(&aggregate.input);
            for (_, call) in aggregate.calls.iter_mut().filter(|(_, call)| takes_order(call.function)) {
                if call.function == F::AnyValue {
                    // NULLs sort last.
                    (call.function, call.distinct) = (F::FirstValue, false);
                } else if follows_input && call.order_by.is_empty() {
                    continue;
                }
                extend(&mut call.order_by, call.args.clone());
            }
        }
        Node::Window(window) => {
            let is_unordered = window.order_by.is_empty();
            if is_unordered && window.partition_by.is_empty() && is_sorted(&window.input) {
                return;
            }
            let own = |(_, call): &(Field, WindowCall)| ignores_peers(call, is_unordered);
            if !window.calls.iter().any(|entry| own(entry) && entry.1.depends_on_tie_order()) {
                return;
            }
            let (calls, others): (Vec<_>, Vec<_>) = std::mem::take(&mut window.calls).into_iter().partition(own);
            let keys = values(&window.input);
            if !others.is_empty() {
                window.input =
                    construct::window(window.input.take(), window.partition_by.clone(), window.order_by.clone(), others);
            }
            window.calls = calls;
            for (_, call) in window.calls.iter_mut().filter(|(_, call)| call.function.has_frame() && is_whole(call, is_unordered))
            {
                (call.frame.units, call.frame.start, call.frame.end) =
                    (FrameUnits::Rows, FrameBound::UnboundedPreceding, FrameBound::UnboundedFollowing);
            }
            extend(&mut window.order_by, keys);
        }
        _ => {}
    }
}

fn values(plan: &Plan) -> Vec<Expr> {
    plan.fields().iter().map(|field| Expr::Column(field.id, field.ty)).collect()
}

fn extend(keys: &mut Vec<SortKey>, values: Vec<Expr>) {
    for value in values.into_iter().filter(|value| value.data_type() != DataType::Null && !value.columns().is_empty()) {
        if keys.iter().all(|key| key.expr != value) {
            keys.push(ascending(value));
        }
    }
}

fn is_sorted(mut plan: &Plan) -> bool {
    while let Node::Project { input, .. } | Node::Filter { input, .. } | Node::Limit { input, .. } = &plan.node {
        plan = input;
    }
    matches!(plan.node, Node::Sort { .. })
}

fn takes_order(function: F) -> bool {
    matches!(function, F::AnyValue | F::FirstValue | F::LastValue | F::StringAgg | F::ArrayAgg)
}

/// Whether the frame spans the partition. Without ORDER BY, all rows are peers.
fn is_whole(call: &WindowCall, is_unordered: bool) -> bool {
    let reaches = |bound: &FrameBound| match bound {
        FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => true,
        FrameBound::CurrentRow => is_unordered && call.frame.units != FrameUnits::Rows,
        FrameBound::Preceding(_) | FrameBound::Following(_) => false,
    };
    reaches(&call.frame.start) && reaches(&call.frame.end)
}

/// Whether a call keeps its meaning under further sort keys.
fn ignores_peers(call: &WindowCall, is_unordered: bool) -> bool {
    let frame = &call.frame;
    if !call.function.has_frame() {
        return call.depends_on_tie_order();
    }
    let is_default = frame.start == FrameBound::UnboundedPreceding && frame.end == FrameBound::CurrentRow;
    if is_default && frame.exclude == FrameExclusion::NoOthers && call.function == W::FirstValue && !call.ignore_nulls {
        return true;
    }
    matches!(frame.exclude, FrameExclusion::NoOthers | FrameExclusion::CurrentRow)
        && (frame.units == FrameUnits::Rows || is_whole(call, is_unordered))
}

/// Whether an aggregate rounds or approximates at each step, which no ORDER BY controls.
fn rounds(function: F, args: &[Expr]) -> bool {
    let picks_by_value = matches!(function, F::Min | F::Max | F::Mode | F::Median | F::PercentileCont | F::PercentileDisc);
    aggregate_depends_on_order(function, args) && !takes_order(function) && !picks_by_value
}

/// Whether [`break_ties`] is enough for the grouped aggregates of a plan.
pub(crate) fn has_only_ties(plan: &Plan) -> bool {
    let mut only_ties = true;
    plan.walk(&mut |node| {
        if let Node::Aggregate(aggregate) = &node.node {
            only_ties &= aggregate.calls.iter().all(|(_, call)| !rounds(call.function, &call.args));
        }
    });
    only_ties
}

/// Makes the copies of a part agree.
pub(super) struct TotalOrder<'a> {
    pub subplans: &'a [Subplan],
    pub next: &'a mut ColumnId,
    /// The lists that are sorted before use. A part is visited again if it lies within a larger one.
    pub lists: &'a mut Vec<ColumnId>,
    /// A function that cannot be given an order.
    pub refused: Option<String>,
}

impl TotalOrder<'_> {
    pub fn apply(&mut self, plan: &mut Plan) {
        // The other operators become shared subplans.
        if !reads_round(plan, self.subplans) && free_columns(plan).is_empty() {
            return;
        }
        break_ties(plan);
        for input in plan.inputs_mut() {
            stack::recurse(|| self.apply(input));
        }
        let (mut exprs, known) = (columns(plan), self.lists.len());
        match &mut plan.node {
            Node::Aggregate(aggregate) => {
                for (field, AggregateCall { function, args, ty, .. }) in &mut aggregate.calls {
                    self.sort_summands(field, function, args, &mut exprs);
                    *ty = field.ty;
                }
            }
            Node::Window(window) => {
                for (field, call) in &mut window.calls {
                    let is_open = call.depends_on_tie_order() && !ignores_peers(call, window.order_by.is_empty());
                    if is_open && !self.lists.contains(&field.id) {
                        self.refused = Some("a window function that depends on the order of peers".into());
                    }
                    if let W::Aggregate(function) = &mut call.function {
                        self.sort_summands(field, function, &mut call.args, &mut exprs);
                    }
                }
            }
            _ => {}
        }
        if self.lists.len() > known {
            *plan = project(plan.take(), exprs);
        }
    }

    /// Makes an aggregate that rounds collect its values instead. Its entry in `exprs` computes the result from the sorted list.
    fn sort_summands(&mut self, field: &mut Field, function: &mut F, args: &mut Vec<Expr>, exprs: &mut [(Field, Expr)]) {
        if !rounds(*function, args) {
            return;
        }
        let (ty, list) = (DataType::Float64, DataType::list(DataType::Float64));
        let Some(reduce) = list_function(*function).filter(|_| field.ty == ty) else {
            self.refused = Some(function.name());
            return;
        };
        let Some((_, result)) = exprs.iter_mut().find(|(own, _)| own.id == field.id) else { return };
        *args = vec![args[0].clone().cast(ty)];
        (*function, field.id, field.ty) = (F::ArrayAgg, *self.next, list);
        self.next.0 += 1;
        self.lists.push(field.id);
        let call = |function, arg, ty| Expr::Function { function: Function::Nested(function), args: vec![arg], ty };
        *result = call(reduce, call(N::ListSort, Expr::Column(field.id, list), list), ty);
    }
}

fn list_function(function: F) -> Option<N> {
    Some(match function {
        F::Sum => N::ListSum,
        F::Avg => N::ListAverage,
        F::Product => N::ListProduct,
        F::VarPop => N::ListVarPop,
        F::VarSamp => N::ListVarSamp,
        F::StddevPop => N::ListStddevPop,
        F::StddevSamp => N::ListStddevSamp,
        _ => return None,
    })
}
