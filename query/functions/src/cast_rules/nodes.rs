//! The expressions that casts are built from.

use stoa_plan::functions::Function;
use stoa_plan::{DataType, Expr, Literal, Value};

use crate::Result;

/// A NULL of a type.
#[must_use]
pub fn null(ty: DataType) -> Expr {
    Expr::Literal(Literal { ty, value: Value::Null })
}

/// A BIGINT constant.
#[must_use]
pub fn integer(value: i64) -> Expr {
    Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value) })
}

/// A string constant.
#[must_use]
pub fn string(text: &str) -> Expr {
    Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(text.to_owned()) })
}

/// The value of an operation on constants. If it fails it stays, because only the executor knows whether it is ever computed.
#[must_use]
pub fn folded(expr: Expr) -> Expr {
    if matches!(expr, Expr::Literal(_)) || !expr.children().iter().all(|part| matches!(part, Expr::Literal(_))) {
        return expr;
    }
    match crate::fold(&expr) {
        Some(value) => Expr::Literal(Literal { ty: expr.data_type(), value }),
        None => expr,
    }
}

pub(super) fn call(function: Function, args: Vec<Expr>, ty: DataType) -> Expr {
    folded(Expr::Function { function, args, ty })
}

/// The error of a call that was not folded although its operand is a constant.
pub(super) fn checked(call: Expr, operand: &Expr) -> Result<Expr> {
    match (operand, &call) {
        (Expr::Literal(_), Expr::Function { .. }) => crate::interpret(&call, &|_| None).map(|_| call),
        _ => Ok(call),
    }
}

/// The same value under another type that has the same form.
#[must_use]
pub fn retyped(expr: Expr, ty: DataType) -> Expr {
    match expr {
        Expr::Literal(literal) => Expr::Literal(Literal { ty, ..literal }),
        expr => Expr::Cast { input: Box::new(expr), ty, safe: false },
    }
}

/// Whether values of the type are strings to functions and operators.
#[must_use]
pub fn is_text(ty: DataType) -> bool {
    matches!(ty, DataType::Utf8 | DataType::Enum(_) | DataType::Collated(_))
}

/// Whether it is a date, a time or both.
#[must_use]
pub fn is_temporal(ty: DataType) -> bool {
    matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant)
}

/// An ENUM or a collated string as TEXT. Other values are unchanged.
#[must_use]
pub fn plain_text(expr: Expr) -> Expr {
    if is_text(expr.data_type()) && expr.data_type() != DataType::Utf8 { retyped(expr, DataType::Utf8) } else { expr }
}
