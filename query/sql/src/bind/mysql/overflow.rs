//! Overflow of DOUBLE arithmetic, which is an error in MySQL.
//!
//! Only constants, conditions, result columns and the values that a statement stores are checked. A check in other places would hide the
//! forms that band joins, fused aggregation and materialized views match.

use stoa_plan::functions::{Function, MySqlFunction, NumberFunction};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::types::internal::is_float;
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Node, Plan, Value};

use super::has_all_conversions;
use crate::bind::literals::cast_later;
use crate::bind::operators::balanced;
use crate::bind::scope::{Scope, Visible};
use crate::bind::{Conversions, Queries, boolean};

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

/// Checks the arithmetic in a value that a statement stores.
pub(in crate::bind) fn checked_for_table(rules: &Conversions<'_>, mut value: Expr) -> Expr {
    if !rules.settings.changes || !has_all_conversions(rules) {
        return value;
    }
    check_arithmetic(&mut value, |_| false);
    // It cannot be evaluated twice.
    if is_arithmetic(&value) && is_volatile(&value) { call(FINITE, value) } else { value }
}

/// Checks the arithmetic in the select lists that give the result of a query.
pub(in crate::bind) fn check_result(rules: &Conversions<'_>, plan: &mut Plan) {
    if !has_all_conversions(rules) {
        return;
    }
    let mut pending: Vec<&mut Plan> = vec![plan];
    while let Some(plan) = pending.pop() {
        match &mut plan.node {
            Node::Project { input, exprs } => {
                exprs.iter_mut().for_each(|(_, value)| check_arithmetic(value, |_| false));
                if matches!(input.node, Node::Project { .. }) {
                    pending.push(input);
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
    let is_inequality =
        |part: &Expr| matches!(part, Expr::Binary { op: BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq, .. });
    check_arithmetic(&mut condition, |part| is_inequality(part) && joins_tables(part));
    condition
}

fn is_arithmetic(value: &Expr) -> bool {
    matches!(value, Expr::Binary { ty: DataType::Float64, .. })
}

/// Whether a value is the result of [`checked`].
fn is_checked(value: &Expr) -> bool {
    let Expr::Case { branches, otherwise: Some(result), .. } = value else { return false };
    let [(_, Expr::Function { function: FINITE, args, .. })] = &branches[..] else { return false };
    is_arithmetic(result) && args.iter().all(is_arithmetic)
}

/// Checks all arithmetic in a value that can overflow and can be evaluated twice.
fn check_arithmetic(value: &mut Expr, is_exempt: impl Fn(&Expr) -> bool) {
    let (mut first, mut pending) = (Some(value), vec![]);
    while let Some(part) = first.take().or_else(|| pending.pop()) {
        if is_arithmetic(part) && !largest(part).is_finite() && !is_volatile(part) {
            *part = checked(part.clone());
            // Only this copy gets the checks of the operands, which keeps the size polynomial.
            if let Expr::Case { otherwise: Some(result), .. } = part {
                pending.extend(operands(result));
            }
        } else if !is_checked(part) && !is_exempt(part) {
            pending.extend(part.children_mut());
        }
    }
}

/// The inputs of a tree of arithmetic operators. A divisor is one too, because its overflow gives a finite quotient.
fn operands(arithmetic: &mut Expr) -> Vec<&mut Expr> {
    let (mut found, mut pending) = (vec![], vec![arithmetic]);
    while let Some(part) = pending.pop() {
        if !is_arithmetic(part) {
            found.push(part);
        } else if let Expr::Binary { op, left, right, .. } = part {
            pending.push(left);
            if matches!(op, BinaryOp::Div | BinaryOp::Mod) { &mut found } else { &mut pending }.push(right);
        }
    }
    found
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

/// Fails where finite operands give infinity, or NaN by way of infinity. The value is evaluated twice.
fn checked(mut value: Expr) -> Expr {
    let floats = operands(&mut value).into_iter().filter(|operand| is_float(operand.data_type()));
    let are_finite = floats.map(|operand| size_is(BinaryOp::Lt, &cast_later(operand.clone(), DataType::Float64))).collect();
    let right = Box::new(balanced(BinaryOp::And, are_finite).unwrap_or_else(|| boolean(true)));
    // NaN is greater than infinity.
    let left = Box::new(size_is(BinaryOp::GtEq, &value));
    Expr::Case {
        branches: vec![(Expr::Binary { op: BinaryOp::And, left, right, ty: DataType::Bool }, call(FINITE, value.clone()))],
        otherwise: Some(Box::new(value)),
        ty: DataType::Float64,
    }
}
