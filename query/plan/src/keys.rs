//! Expressions that convert nested values to bytes and back. `stoa_functions::keys` defines the bytes.

use crate::functions::{Function, OperatorFunction};
use crate::{DataType, Expr, Literal, Value};

/// Whether a value can be restored from its comparison key. Otherwise equal values can differ, as `1 day` and `24 hours` do.
/// Like scalar group keys, floats come back with one zero and one NaN.
#[must_use]
pub fn is_invertible(ty: DataType) -> bool {
    !ty.contains(&|part| part.is_json() || matches!(part, DataType::Interval | DataType::Collated(_) | DataType::Map(_)))
}

/// Bytes that compare as a nested value does.
#[must_use]
pub fn sort_key(value: Expr) -> Expr {
    call(OperatorFunction::SortKey, vec![value], DataType::Binary)
}

/// A nested value as bytes, without loss.
pub(crate) fn to_bytes(value: Expr) -> Expr {
    call(OperatorFunction::ToBytes, vec![value], DataType::Binary)
}

/// Restores a value from its lossless form or its invertible sort key.
#[must_use]
pub fn from_bytes(bytes: Expr, ty: DataType) -> Expr {
    call(OperatorFunction::FromBytes, vec![Expr::Literal(Literal { ty, value: Value::Null }), bytes], ty)
}

fn call(function: OperatorFunction, args: Vec<Expr>, ty: DataType) -> Expr {
    Expr::Function { function: Function::Operator(function), args, ty }
}
