//! Outer joins that are none.
//!
//! A row that found no match has NULLs on the other side. Where a condition above drops such rows the join is an inner one, and can be
//! ordered like others; where a condition keeps nothing else it is an anti join, which makes no pairs. A full join loses
//! such rows side by side.

use hashbrown::HashSet;

use super::fallible::is_total;
use super::predicates::{binary, is_volatile, split_conjuncts};
use super::region::Dependent;
use super::runtime_filters::droppable;
use super::two_steps::is_exact;
use crate::functions::Function;
use crate::{BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Literal, Node, Plan, Side, UnaryOp, Value};

type Item = (Plan, Option<Dependent>);

/// Turns left joins of a region into the inner and anti joins that its conjuncts make of them. Returns the columns of anti joins' right
/// sides: they are NULL in every row.
pub fn simplify(items: &mut [Item], conjuncts: &mut Vec<Expr>) -> Vec<Field> {
    // A join that became an inner one brings conditions which may drop rows of others.
    while let Some(at) = (0..items.len()).find(|at| becomes_inner(*at, items, conjuncts)) {
        let Some(Dependent { on, residual, .. }) = items[at].1.take() else { break };
        conjuncts.extend(on.into_iter().map(|(l, r)| binary(BinaryOp::Eq, l, r)));
        residual.into_iter().for_each(|residual| split_conjuncts(residual, conjuncts));
    }
    let mut missing = Vec::new();
    for at in 0..items.len() {
        if let Some(test) = only_unmatched(at, items, conjuncts) {
            conjuncts.remove(test);
            missing.extend(items[at].0.fields().into_iter().map(|field| Field { nullable: true, ..field }));
            if let Some(dependent) = &mut items[at].1 {
                dependent.kind = JoinKind::LeftAnti;
            }
        }
    }
    missing
}

/// Turns full joins, this one and those that it reads, into left and right joins. `above`: conditions that its rows must pass.
pub fn narrow(join: &mut Join, above: &[&Expr]) {
    let is_needed = |side: &Plan| {
        let own = side.fields().iter().map(|field| field.id).collect();
        above.iter().any(|condition| drops(condition, &own))
    };
    if join.kind == JoinKind::Full && !join.null_equals_null {
        if is_needed(&join.left) {
            join.kind = JoinKind::Left;
        } else if is_needed(&join.right) {
            join.kind = JoinKind::Right;
        }
    }
    let is_inner = join.kind == JoinKind::Left && is_needed(&join.right) || join.kind == JoinKind::Right && is_needed(&join.left);
    let Join { kind, left, right, on, null_equals_null, residual, .. } = join;
    for (side, input) in [(Side::Left, left), (Side::Right, right)] {
        let mut conditions = above.to_vec();
        if (is_inner || droppable(kind, side)) && !*null_equals_null {
            // A key counts as a condition: it drops a row where it is NULL.
            let keys = on.iter().map(|(left, right)| if side == Side::Left { left } else { right });
            conditions.extend(keys.filter(|key| key.data_type() != DataType::Bool).chain(residual.as_ref()));
        }
        narrow_below(input, conditions);
    }
}

fn narrow_below<'a>(plan: &'a mut Plan, mut above: Vec<&'a Expr>) {
    match &mut plan.node {
        Node::Filter { input, predicate } => {
            above.push(predicate);
            narrow_below(input, above);
        }
        Node::Join(join) => narrow(join, &above),
        _ => {}
    }
}

/// Conditions on `coalesce(a.key, b.key)` above a full join by that key, as conditions on the key of one side: rows that meet pass or fail
/// together.
pub fn on_merged_keys(join: &Join, above: &[Expr], side: Side) -> Vec<Expr> {
    let own_key = |expr: &Expr| {
        let Expr::Function { function: Function::COALESCE, args, .. } = expr else { return None };
        let is_pair = |(left, right): &&(Expr, Expr)| args.len() == 2 && args.contains(left) && args.contains(right);
        let (left, right) = join.on.iter().find(is_pair)?;
        let are_columns = left.as_column().is_some() && right.as_column().is_some() && is_exact(left.data_type());
        (are_columns && [left.data_type(), right.data_type()] == [expr.data_type(); 2]).then_some(if side == Side::Left {
            left
        } else {
            right
        })
    };
    let of_side = |condition: &Expr| {
        let (mut condition, mut other_columns) = (condition.clone(), 0);
        condition.walk_mut(&mut |part| match own_key(part) {
            Some(key) => *part = key.clone(),
            None => other_columns += usize::from(part.as_column().is_some()),
        });
        (other_columns == 0 && !is_volatile(&condition) && is_total(&condition)).then_some(condition)
    };
    above.iter().filter_map(of_side).collect()
}

/// `plan` with columns that are NULL.
pub fn with_nulls(plan: Plan, missing: Vec<Field>) -> Plan {
    if missing.is_empty() {
        return plan;
    }
    let same = |field: Field| (field.clone(), Expr::Column(field.id, field.ty));
    let null = |field: Field| (field.clone(), Expr::Literal(Literal { ty: field.ty, value: Value::Null }));
    let exprs = plan.fields().into_iter().map(same).chain(missing.into_iter().map(null)).collect();
    Plan::new(Node::Project { input: Box::new(plan), exprs })
}

fn left_join(item: &Item) -> Option<&Dependent> {
    item.1.as_ref().filter(|dependent| dependent.kind == JoinKind::Left && !dependent.null_equals_null)
}

fn becomes_inner(at: usize, items: &[Item], conjuncts: &[Expr]) -> bool {
    let Some(dependent) = left_join(&items[at]).filter(|d| !d.residual.as_ref().is_some_and(is_volatile)) else { return false };
    if dependent.on.is_empty() && dependent.residual.is_none() {
        return false;
    }
    let own: HashSet<ColumnId> = items[at].0.fields().iter().map(|field| field.id).collect();
    // The other side of a semi join's equality is needed as well.
    let semi = items.iter().filter_map(|(_, other)| other.as_ref()).filter(|other| other.kind == JoinKind::LeftSemi);
    let mut compared = semi.filter(|other| !other.null_equals_null).flat_map(|other| &other.on);
    compared.any(|(left, _)| is_null(left, &own)) || conjuncts.iter().any(|conjunct| drops(conjunct, &own))
}

/// The conjunct by which only rows without a match are left, if nothing else reads the item's columns.
fn only_unmatched(at: usize, items: &[Item], conjuncts: &[Expr]) -> Option<usize> {
    let dependent = left_join(&items[at])?;
    let own: HashSet<ColumnId> = items[at].0.fields().iter().map(|field| field.id).collect();
    let tests = |conjunct: &Expr| match conjunct {
        Expr::Unary { op: UnaryOp::IsNull, input } => input.as_column().filter(|id| own.contains(id)),
        _ => None,
    };
    // A column that the join condition needs is NULL only where nothing matched, as is one that is declared NOT NULL.
    let is_declared = |id: &ColumnId| match &items[at].0.node {
        Node::Scan(scan) => scan.columns.iter().any(|column| column.field.id == *id && !column.field.nullable),
        _ => false,
    };
    let matched = |id: &ColumnId| {
        let null = HashSet::from([*id]);
        is_declared(id)
            || dependent.on.iter().any(|(_, right)| is_null(right, &null))
            || dependent.residual.as_ref().is_some_and(|residual| drops(residual, &null))
    };
    let found = conjuncts.iter().position(|conjunct| tests(conjunct).as_ref().is_some_and(matched))?;
    let reads = |expr: &Expr| expr.columns().iter().any(|id| own.contains(id));
    let others = items.iter().enumerate().filter(|(other, _)| *other != at).filter_map(|(_, (_, dependent))| dependent.as_ref());
    let mut joined = others.flat_map(|other| other.on.iter().map(|(left, _)| left).chain(&other.residual));
    let read = joined.any(reads) || conjuncts.iter().enumerate().any(|(other, conjunct)| other != found && reads(conjunct));
    (!read).then_some(found)
}

/// Whether a condition is not true where all of these columns are NULL.
pub(super) fn drops(condition: &Expr, nulls: &HashSet<ColumnId>) -> bool {
    match condition {
        Expr::Binary { op: BinaryOp::And, left, right, .. } => drops(left, nulls) || drops(right, nulls),
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => drops(left, nulls) && drops(right, nulls),
        Expr::Unary { op: UnaryOp::IsNotNull, input } => is_null(input, nulls),
        Expr::Unary { op: UnaryOp::IsTrue, input } => drops(input, nulls),
        other => is_null(other, nulls),
    }
}

/// Whether an expression is NULL where all of these columns are.
pub(super) fn is_null(expr: &Expr, nulls: &HashSet<ColumnId>) -> bool {
    match expr {
        Expr::Column(id, _) => nulls.contains(id),
        Expr::Binary { op, left, right, .. } => match op {
            BinaryOp::IsDistinctFrom | BinaryOp::IsNotDistinctFrom => false,
            BinaryOp::And | BinaryOp::Or => is_null(left, nulls) && is_null(right, nulls),
            _ => is_null(left, nulls) || is_null(right, nulls),
        },
        Expr::Unary { op: UnaryOp::Not | UnaryOp::Negate, input } | Expr::Cast { input, .. } => is_null(input, nulls),
        Expr::InList { input, .. } | Expr::Like { input, .. } => is_null(input, nulls),
        _ => false,
    }
}
