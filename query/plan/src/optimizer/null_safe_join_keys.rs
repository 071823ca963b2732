//! Joins by `a IS NOT DISTINCT FROM b`, or by `a = b OR a IS NULL AND b IS NULL`, get keys, where all pairs of rows would be compared otherwise.
//!
//! A join with no other equalities takes NULLs as equal. In other places two equalities mean the same: of the values with a constant in the
//! place of NULL, and of whether they are NULL.

use super::predicates::{binary, conjunction, is_volatile, split_conjuncts};
use crate::functions::Function;
use crate::{BinaryOp, DataType, Expr, Field, Join, JoinKind, Literal, Node, Plan, Query, UnaryOp, Value};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| match &mut node.node {
            Node::Join(join) => join.residual.iter_mut().for_each(abbreviate),
            Node::Filter { predicate, .. } => abbreviate(predicate),
            _ => {}
        });
        plan.walk_mut(&mut |node| match &mut node.node {
            Node::Join(join) if !matches!(join.kind, JoinKind::LeftMark(_)) => of_join(join),
            Node::Filter { input, predicate } if has_null_safe(predicate) => of_filter(input, predicate),
            _ => {}
        });
    }
}

/// Replaces conjuncts `a = b OR a IS NULL AND b IS NULL`. They are NULL where the replacement is false: neither keeps a row.
fn abbreviate(condition: &mut Expr) {
    let Expr::Binary { op, left, right, .. } = condition else { return };
    match op {
        BinaryOp::And => [left, right].into_iter().for_each(|part| abbreviate(part)),
        BinaryOp::Or => {
            if let Some(short) = equal_or_null(left, right).or_else(|| equal_or_null(right, left)) {
                *condition = short;
            }
        }
        _ => {}
    }
}

fn equal_or_null(equal: &Expr, nulls: &Expr) -> Option<Expr> {
    let Expr::Binary { op: BinaryOp::Eq, left: a, right: b, .. } = equal else { return None };
    let Expr::Binary { op: BinaryOp::And, left: first, right: second, .. } = nulls else { return None };
    let tests = |test: &Expr, value: &Expr| {
        let Expr::Unary { op: UnaryOp::IsNull, input } = test else { return false };
        **input == *value || matches!(value, Expr::Cast { input: uncast, safe: false, .. } if uncast == input)
    };
    let both = tests(first, a) && tests(second, b) || tests(first, b) && tests(second, a);
    let short = binary(BinaryOp::IsNotDistinctFrom, (**a).clone(), (**b).clone());
    (both && sides(&short).is_some() && !is_volatile(&short)).then_some(short)
}

fn has_null_safe(predicate: &Expr) -> bool {
    match predicate {
        Expr::Binary { op: BinaryOp::And, left, right, .. } => has_null_safe(left) || has_null_safe(right),
        Expr::Binary { op, .. } => *op == BinaryOp::IsNotDistinctFrom,
        _ => false,
    }
}

fn sides(conjunct: &Expr) -> Option<(&Expr, &Expr)> {
    match conjunct {
        Expr::Binary { op: BinaryOp::IsNotDistinctFrom, left, right, .. } => {
            let ty = left.data_type();
            (ty == right.data_type() && !matches!(ty, DataType::Json | DataType::Interval)).then_some((&**left, &**right))
        }
        _ => None,
    }
}

fn of_join(join: &mut Join) {
    if !join.residual.as_ref().is_some_and(has_null_safe) {
        return;
    }
    let (left, right) = (join.left.fields(), join.right.fields());
    let mut conjuncts = vec![];
    join.residual.take().into_iter().for_each(|residual| split_conjuncts(residual, &mut conjuncts));
    let (mut pairs, mut rest) = (vec![], vec![]);
    for conjunct in conjuncts {
        match sides(&conjunct) {
            Some((a, b)) if a.reads_only(&left) && b.reads_only(&right) => pairs.push((a.clone(), b.clone())),
            Some((a, b)) if b.reads_only(&left) && a.reads_only(&right) => pairs.push((b.clone(), a.clone())),
            _ => rest.push(conjunct),
        }
    }
    // Inner joins are reordered, which takes plain equalities.
    join.null_equals_null |= join.on.is_empty() && join.kind != JoinKind::Inner && !pairs.is_empty();
    for (a, b) in pairs {
        if join.null_equals_null {
            join.on.push((a, b));
            continue;
        }
        match equalities(&a, &b, &[&left[..], &right[..]].concat()) {
            Some(equalities) => join.on.extend(equalities),
            None => rest.push(binary(BinaryOp::IsNotDistinctFrom, a, b)),
        }
    }
    join.residual = conjunction(rest);
}

/// A condition above joins that compares two of their inputs.
fn of_filter(input: &Plan, predicate: &mut Expr) {
    let mut conjuncts = vec![];
    split_conjuncts(predicate.clone(), &mut conjuncts);
    let mut plain = vec![];
    for conjunct in conjuncts {
        let compared = sides(&conjunct).filter(|(a, b)| joins(input, a, b));
        match compared.and_then(|(a, b)| equalities(a, b, &input.fields())) {
            Some(equalities) => plain.extend(equalities.into_iter().map(|(a, b)| binary(BinaryOp::Eq, a, b))),
            None => plain.push(conjunct),
        }
    }
    if let Some(all) = conjunction(plain) {
        *predicate = all;
    }
}

/// Whether two expressions are of different inputs of a join.
fn joins(plan: &Plan, a: &Expr, b: &Expr) -> bool {
    match &plan.node {
        Node::Filter { input, .. } => joins(input, a, b),
        Node::Join(join) => {
            let (left, right) = (join.left.fields(), join.right.fields());
            match (a.reads_only(&left), b.reads_only(&left), a.reads_only(&right), b.reads_only(&right)) {
                (true, _, _, true) | (_, true, true, _) => true,
                (true, true, ..) => joins(&join.left, a, b),
                (.., true, true) => joins(&join.right, a, b),
                _ => false,
            }
        }
        _ => false,
    }
}

/// Equalities that hold where two values are equal or both NULL; one is enough if either is never NULL.
fn equalities(a: &Expr, b: &Expr, fields: &[Field]) -> Option<Vec<(Expr, Expr)>> {
    let is_present =
        |expr: &Expr| expr.as_column().is_some_and(|id| fields.iter().any(|field| field.id == id && !field.nullable));
    if is_present(a) || is_present(b) {
        return Some(vec![(a.clone(), b.clone())]);
    }
    let ty = a.data_type();
    let value = match ty {
        DataType::Bool => Value::Bool(false),
        DataType::Utf8 => Value::Str(String::new()),
        DataType::Date | DataType::Timestamp => Value::Int(0),
        DataType::Decimal { .. } => Value::Decimal(0),
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => Value::UInt(0),
        ty if ty.is_integer() => Value::Int(0),
        _ => return None,
    };
    let filled = |expr: &Expr| {
        let args = vec![expr.clone(), Expr::Literal(Literal { ty, value: value.clone() })];
        Expr::Function { function: Function::COALESCE, args, ty }
    };
    let is_null = |expr: &Expr| Expr::Unary { op: UnaryOp::IsNull, input: Box::new(expr.clone()) };
    Some(vec![(filled(a), filled(b)), (is_null(a), is_null(b))])
}
