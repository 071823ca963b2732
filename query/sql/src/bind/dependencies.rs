//! Functional dependencies between the columns of a plan, which decide what MySQL's ONLY_FULL_GROUP_BY allows.

use std::collections::HashSet;

use stoa_plan::internal::into_conjuncts;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, ColumnId, Expr, Field, Join, JoinKind, Node, Plan};

use super::keys::{Purpose, comparison_key};

/// Rows that agree in the first columns also agree in the second.
type Dependency = (Vec<ColumnId>, Vec<ColumnId>);

/// The columns of a plan that have one value for each value of the `known` ones.
pub(super) fn determined(plan: &Plan, mut known: HashSet<ColumnId>, unique_keys: &[Dependency]) -> HashSet<ColumnId> {
    let mut pending = of_plan(plan);
    pending.extend_from_slice(unique_keys);
    known.extend(free_columns(plan));
    while let Some(at) = pending.iter().position(|(from, _)| from.iter().all(|id| known.contains(id))) {
        known.extend(pending.swap_remove(at).1);
    }
    known
}

fn of_plan(root: &Plan) -> Vec<Dependency> {
    let mut found = vec![];
    // Below the padded side of an outer join, a dependency must also hold for a row of NULLs.
    let mut pending = vec![(root, false)];
    while let Some((plan, padded)) = pending.pop() {
        match &plan.node {
            Node::Filter { input, predicate } => {
                found.extend(equalities(predicate).iter().filter_map(|(column, value)| equated(column, value, padded)));
                pending.push((&**input, padded));
            }
            Node::Project { input, exprs } => {
                found.extend(exprs.iter().filter_map(|(field, value)| equated(&super::column(field), value, padded)));
                pending.push((&**input, padded));
            }
            Node::Sort { input, .. } | Node::Limit { input, .. } => pending.push((&**input, padded)),
            Node::Join(join) => {
                found.extend(of_join(join, padded));
                pending.push((&join.left, padded || matches!(join.kind, JoinKind::Right | JoinKind::Full)));
                pending.push((&join.right, padded || matches!(join.kind, JoinKind::Left | JoinKind::Full)));
            }
            Node::Aggregate(groups)
                if groups.grouping_sets.is_empty() && (!padded || groups.keys.iter().any(|(key, _)| !key.nullable)) =>
            {
                let keys = groups.keys.iter().map(|(key, _)| key.id).chain(free_columns(plan)).collect();
                found.push((keys, ids(&plan.fields())));
            }
            _ => {}
        }
    }
    found
}

fn of_join(join: &Join, padded: bool) -> Vec<Dependency> {
    let keys = join.on.iter().flat_map(|(left, right)| [(left.clone(), right.clone()), (right.clone(), left.clone())]);
    let pairs: Vec<(Expr, Expr)> = keys.chain(join.residual.iter().flat_map(equalities)).collect();
    let dependencies = pairs.iter().filter_map(|(column, value)| equated(column, value, padded));
    let conditions = || join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.residual);
    let inner = match join.kind {
        JoinKind::Inner => return dependencies.collect(),
        _ if conditions().any(is_volatile) => return vec![],
        JoinKind::Left => &join.right,
        JoinKind::Right => &join.left,
        _ => return vec![],
    };
    // Whether a row has a match depends on all of its columns that the join reads.
    let own = ids(&inner.fields());
    let outer: Vec<ColumnId> =
        conditions().flat_map(Expr::columns).filter(|id| !own.contains(id)).chain(free_columns(inner)).collect();
    let of_inner = dependencies.filter(|(_, to)| to.iter().all(|id| own.contains(id)));
    of_inner.map(|(from, to)| ([&from[..], &outer[..]].concat(), to)).collect()
}

/// The operands of the equalities that a condition requires, in both orders.
fn equalities(condition: &Expr) -> Vec<(Expr, Expr)> {
    let mut pairs = vec![];
    for part in into_conjuncts(condition.clone()) {
        if let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = part {
            pairs.extend([((*left).clone(), (*right).clone()), (*right, *left)]);
        }
    }
    pairs
}

fn equated(column: &Expr, value: &Expr, padded: bool) -> Option<Dependency> {
    let holds = if padded { widened_column(value).is_some() } else { !is_volatile(value) };
    widened_column(column).filter(|_| holds).map(|id| (value.columns(), vec![id]))
}

/// A column, possibly cast to another integer type or replaced by its comparison key.
fn widened_column(value: &Expr) -> Option<ColumnId> {
    match value {
        Expr::Cast { input, ty, safe: false } if ty.is_integer() && input.data_type().is_integer() => input.as_column(),
        _ => {
            let innermost = std::iter::successors(Some(value), |outer| outer.children().first().copied()).last()?;
            innermost.as_column().filter(|_| innermost == value || comparison_key(innermost.clone(), Purpose::Equality) == *value)
        }
    }
}

fn ids(fields: &[Field]) -> Vec<ColumnId> {
    fields.iter().map(|field| field.id).collect()
}
