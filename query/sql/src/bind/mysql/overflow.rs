//! Overflow of DOUBLE arithmetic, which is an error in MySQL.
//!
//! Only constants, conditions, result columns and the values that a statement stores are checked. A check of every operator would hide the
//! forms that band joins, fused aggregation and materialized views match.

use stoa_plan::functions::{Function, MySqlFunction, NumberFunction};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Node, Plan, Value};

use super::has_all_conversions;
use crate::bind::literals::cast_later;
use crate::bind::operators::balanced;
use crate::bind::scope::{Scope, Visible};
use crate::bind::{Conversions, Queries};

const FINITE: Function = Function::MySql(MySqlFunction::FiniteOrError);

fn call(function: Function, value: Expr) -> Expr {
    Expr::Function { function, args: vec![value], ty: DataType::Float64 }
}

/// `abs(value) op infinity`.
fn size_is(op: BinaryOp, value: &Expr) -> Expr {
    let left = Box::new(call(Function::Number(NumberFunction::Abs), value.clone()));
    let right = Box::new(Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(f64::INFINITY) }));
    Expr::Binary { op, left, right, ty: DataType::Bool }
}

/// Makes the folded result of an operator fail where it is evaluated, if it is infinite.
pub(super) fn checked_constant(rules: &Conversions<'_>, result: Expr) -> Expr {
    let overflows = matches!(result, Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(x) }) if x.is_infinite());
    if overflows && has_all_conversions(rules) { call(FINITE, result) } else { result }
}

/// Makes arithmetic in a statement that modifies rows fail if finite columns give infinity. Other values are unchanged.
pub(in crate::bind) fn checked_for_table(rules: &Conversions<'_>, value: Expr) -> Expr {
    let is_arithmetic = matches!(value, Expr::Binary { ty: DataType::Float64, .. });
    if !is_arithmetic || !rules.settings.changes || !has_all_conversions(rules) {
        return value;
    }
    // Only operators are cheap and safe to evaluate twice.
    let mut is_plain = true;
    value.walk(&mut |part| is_plain &= !matches!(part, Expr::Function { .. } | Expr::Case { .. } | Expr::Lambda(_)));
    if is_plain { checked(value) } else { call(FINITE, value) }
}

/// Checks the arithmetic in the select lists that give the result of a query.
pub(in crate::bind) fn check_result(rules: &Conversions<'_>, plan: &mut Plan) {
    if !has_all_conversions(rules) {
        return;
    }
    let mut pending: Vec<&mut Plan> = vec![plan];
    while let Some(plan) = pending.pop() {
        match &mut plan.node {
            Node::Project { exprs, .. } => {
                for (_, value) in exprs {
                    if matches!(value, Expr::Binary { ty: DataType::Float64, .. }) && !is_volatile(value) {
                        *value = checked(value.clone());
                    }
                }
            }
            Node::Sort { input, .. } | Node::Limit { input, .. } => pending.push(input),
            Node::Aggregate(distinct) if distinct.calls.is_empty() => pending.push(&mut distinct.input),
            Node::Union { inputs, .. } => pending.extend(inputs.iter_mut().map(|(input, _)| input)),
            _ => {}
        }
    }
}

/// [`checked_condition`] for a condition on the rows of the current scope.
pub(in crate::bind) fn checked_filter(binder: &Queries<'_, '_>, condition: Expr) -> Expr {
    checked_condition(&binder.conversions(), condition, binder.scopes.last().map_or(&[][..], Scope::columns))
}

/// Checks the arithmetic in a condition, except in inequalities between different tables of `joined`, which band joins match.
pub(in crate::bind) fn checked_condition(rules: &Conversions<'_>, mut condition: Expr, joined: &[Visible]) -> Expr {
    if !has_all_conversions(rules) {
        return condition;
    }
    let joins_tables = |part: &Expr| {
        let table = |id| joined.iter().find(|column| column.value.as_column() == Some(id)).map(|column| &column.table);
        part.columns().windows(2).any(|pair| table(pair[0]) != table(pair[1]))
    };
    let mut pending: Vec<&mut Expr> = vec![&mut condition];
    while let Some(part) = pending.pop() {
        let is_inequality =
            matches!(part, Expr::Binary { op: BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq, .. });
        if matches!(part, Expr::Binary { ty: DataType::Float64, .. }) && !largest(part).is_finite() && !is_volatile(part) {
            *part = checked(part.clone());
        } else if !is_inequality || !joins_tables(part) {
            pending.extend(part.children_mut());
        }
    }
    condition
}

/// An upper bound for the absolute value of a number whose inputs are finite.
fn largest(value: &Expr) -> f64 {
    match value {
        // No other type has a larger range than FLOAT.
        _ if value.data_type() != DataType::Float64 => f64::from(f32::MAX),
        Expr::Literal(Literal { value: Value::Float(x), .. }) => x.abs(),
        Expr::Cast { input, .. } if input.data_type().is_numeric() => largest(input),
        Expr::Binary { op, left, right, .. } => match (op, &**right) {
            (BinaryOp::Add | BinaryOp::Sub, _) => largest(left) + largest(right),
            (BinaryOp::Mul, _) => largest(left) * largest(right),
            (BinaryOp::Div, Expr::Literal(Literal { value: Value::Float(x), .. })) => largest(left) / x.abs(),
            (BinaryOp::Mod, _) => largest(left),
            _ => f64::INFINITY,
        },
        _ => f64::MAX,
    }
}

/// Fails where finite columns give infinity. The value is evaluated twice.
fn checked(value: Expr) -> Expr {
    let mut tests = vec![size_is(BinaryOp::Eq, &value)];
    value.walk(&mut |part| {
        if let Expr::Column(_, DataType::Float32 | DataType::Float64) = part {
            tests.push(size_is(BinaryOp::IsDistinctFrom, &cast_later(part.clone(), DataType::Float64)));
        }
    });
    let Some(overflows) = balanced(BinaryOp::And, tests) else { return value };
    Expr::Case {
        branches: vec![(overflows, call(FINITE, value.clone()))],
        otherwise: Some(Box::new(value)),
        ty: DataType::Float64,
    }
}
