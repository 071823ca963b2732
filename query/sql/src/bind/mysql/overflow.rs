//! Overflow of DOUBLE arithmetic, which is an error in MySQL.
//!
//! Only constants and the values that a statement stores are checked. A check of every operator would keep filters from being pushed down, and
//! would hide the forms that band joins, fused aggregation and materialized views match.

use stoa_plan::functions::{Function, MySqlFunction, NumberFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::has_all_conversions;
use crate::bind::Conversions;
use crate::bind::literals::cast_later;
use crate::bind::operators::balanced;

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
    let (mut tests, mut is_plain) = (vec![size_is(BinaryOp::Eq, &value)], true);
    value.walk(&mut |part| match part {
        Expr::Column(_, DataType::Float32 | DataType::Float64) => {
            tests.push(size_is(BinaryOp::Lt, &cast_later(part.clone(), DataType::Float64)));
        }
        Expr::Function { .. } | Expr::Case { .. } | Expr::Lambda(_) => is_plain = false,
        _ => {}
    });
    match balanced(BinaryOp::And, tests) {
        // Only operators are cheap and safe to evaluate twice.
        Some(overflows) if is_plain => Expr::Case {
            branches: vec![(overflows, call(FINITE, value.clone()))],
            otherwise: Some(Box::new(value)),
            ty: DataType::Float64,
        },
        _ => call(FINITE, value),
    }
}
