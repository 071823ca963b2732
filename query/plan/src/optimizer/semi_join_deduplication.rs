//! Between leaves, the side of a semi, anti or mark join that only has the keys to look for is made distinct where it is, before it moves.
//!
//! Columns that the rest of the condition reads are further keys. Where it only compares a value, the extremes of each key stand for all of
//! its values: there is an `x < y` if `min(x) < y`.

use hashbrown::HashMap;

use super::estimate::Estimator;
use super::fallible::is_total;
use super::predicates::{binary, is_volatile};
use super::two_steps::{call, column, is_exact, new_field, typed_columns};
use crate::copies::rename;
use crate::distribute::{Net, spans_partitions};
use crate::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Join, Node, Phase, Plan, Query, Side,
};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    if net.leaves <= 1 {
        return;
    }
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Join(join) = &mut node.node
                && let Some(side) = members(join)
            {
                make_distinct(join, side, estimator, net, &mut next);
            }
        });
    }
}

/// The side of which only the set of its rows matters.
fn members(join: &Join) -> Option<Side> {
    join.kind.searched().filter(|_| !join.residual.as_ref().is_some_and(is_volatile) && !join.on.is_empty())
}

/// What a join needs to know of the rows of its searched side.
struct Members {
    /// Those of the equalities first.
    keys: Vec<(Field, Expr)>,
    calls: Vec<(Field, AggregateCall)>,
    /// Over the groups.
    residual: Option<Expr>,
}

impl Members {
    fn of(join: &Join, side: Side, next: &mut ColumnId) -> Option<Members> {
        let key = |key: &Expr| key.as_column().map(|_| (new_field(next, "key", key.data_type()), key.clone()));
        let mut members = Members { keys: join.keys(side).map(key).collect::<Option<_>>()?, calls: vec![], residual: None };
        if let Some(residual) = &join.residual {
            let own: Vec<ColumnId> = join.side(side).fields().iter().map(|field| field.id).collect();
            members.residual = Some(members.by_extremes(residual, &own, next).or_else(|| members.by_keys(residual, &own, next))?);
        }
        Some(members)
    }

    /// A comparison of a value of the searched side, which has the columns `own`, as one of its extremes.
    fn by_extremes(&mut self, residual: &Expr, own: &[ColumnId], next: &mut ColumnId) -> Option<Expr> {
        use AggregateFunction::{Max, Min};
        let Expr::Binary { op, left, right, .. } = residual else { return None };
        let reads = |expr: &Expr, searched: bool| expr.columns().iter().all(|id| own.contains(id) == searched);
        let (op, value, other) = if reads(left, true) { (*op, &**left, &**right) } else { (op.mirrored()?, &**right, &**left) };
        let ty = value.data_type();
        let is_ordered = !matches!(ty, DataType::Interval | DataType::Null);
        (is_ordered && reads(value, true) && reads(other, false) && is_total(value)).then_some(())?;
        let mut compared = |function| {
            let extreme = new_field(next, "extreme", ty);
            self.calls.push((extreme.clone(), call(function, vec![value.clone()], ty)));
            binary(op, column(&extreme), other.clone())
        };
        match op {
            BinaryOp::Lt | BinaryOp::LtEq => Some(compared(Min)),
            BinaryOp::Gt | BinaryOp::GtEq => Some(compared(Max)),
            BinaryOp::NotEq => Some(binary(BinaryOp::Or, compared(Min), compared(Max))),
            _ => None,
        }
    }

    /// Any condition, over further keys.
    fn by_keys(&mut self, residual: &Expr, own: &[ColumnId], next: &mut ColumnId) -> Option<Expr> {
        let mut ids = HashMap::new();
        for key in typed_columns(residual) {
            let Some(id) = key.as_column().filter(|id| own.contains(id) && !ids.contains_key(id)) else { continue };
            let field = is_exact(key.data_type()).then(|| new_field(next, "key", key.data_type()))?;
            ids.insert(id, field.id);
            self.keys.push((field, key));
        }
        let mut residual = residual.clone();
        rename(&mut residual, &ids);
        Some(residual)
    }
}

fn make_distinct(join: &mut Join, side: Side, estimator: &Estimator<'_>, net: Net, next: &mut ColumnId) {
    let Some(Members { keys, calls, residual }) = Members::of(join, side, next) else { return };
    let rows = estimator.plan(join.side(side));
    if !net.always_shuffle
        && rows.rows
            < estimator
                .costs
                .min_rewrite_input
                .max(estimator.costs.min_preaggregation_reduction * net.leaves as f64 * rows.groups(&keys))
    {
        return;
    }
    let (input, grouping_sets) = (join.side_mut(side).take(), vec![]);
    let distinct = Aggregate { input, keys, grouping_sets, grouping_id: None, calls, phase: Phase::Local };
    // Rows that are apart by their keys, or not at all, need not move.
    if !spans_partitions(&distinct) {
        *join.side_mut(side) = distinct.input;
        return;
    }
    for ((left, right), (field, _)) in join.on.iter_mut().zip(&distinct.keys) {
        *(if side == Side::Left { left } else { right }) = column(field);
    }
    join.residual = residual;
    *join.side_mut(side) = Plan::new(Node::Aggregate(Box::new(distinct)));
}
