//! Values that are equal but not identical, and expressions that convert values to the bytes of `stoa_functions::keys` and back.

use crate::functions::{Function, NumberFunction, OperatorFunction};
use crate::types::internal::is_float;
use crate::{AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Literal, UnaryOp, Value};

/// Whether a value can be restored from its comparison key. Otherwise equal values can differ, as `1 day` and `24 hours` do.
/// Floats come back with one zero and one NaN.
#[must_use]
pub fn is_invertible(ty: DataType) -> bool {
    !ty.contains(&|part| part.is_json() || matches!(part, DataType::Interval | DataType::Collated(_) | DataType::Map(_)))
}

/// Whether equal values can give different results: 30 days equal a month, but give another date when added to one.
pub(crate) fn has_variants(ty: DataType) -> bool {
    !is_invertible(ty) || ty.contains(&|part| is_float(part) || matches!(part, DataType::Vector(_)))
}

impl Expr {
    /// Whether two of its values can be equal without being identical, so that a comparison key cannot stand for them.
    #[doc(hidden)]
    #[must_use]
    pub fn has_variants(&self) -> bool {
        match self {
            // Exact numbers have no negative zero.
            Expr::Cast { input, ty, .. } if is_float(*ty) && input.data_type().is_numeric() => input.has_variants(),
            _ => has_variants(self.data_type()),
        }
    }
}

/// Whether the result of an expression may change if a column is replaced with an equal value.
pub(crate) fn tells_variants_apart(expr: &Expr, column: ColumnId) -> bool {
    reveals(expr, column, false)
}

/// `compared`: an equal result is as good as the same one.
fn reveals(expr: &Expr, column: ColumnId, compared: bool) -> bool {
    let compared = match expr {
        Expr::Column(id, ty) => return *id == column && !compared && has_variants(*ty),
        Expr::Binary { op, .. } if op.mirrored().is_some() => true,
        Expr::Binary { op: BinaryOp::IsDistinctFrom | BinaryOp::IsNotDistinctFrom, .. }
        | Expr::InList { .. }
        | Expr::Unary { op: UnaryOp::IsNull | UnaryOp::IsNotNull, .. } => true,
        // The sign of a zero operand affects only the sign of a zero result.
        Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul, .. }
        | Expr::Unary { op: UnaryOp::Negate, .. }
        | Expr::Function { function: Function::Number(NumberFunction::Abs), .. } => compared && is_float(expr.data_type()),
        Expr::Cast { input, ty, .. } => compared && is_float(*ty) && is_float(input.data_type()),
        _ => false,
    };
    crate::stack::recurse(|| expr.children().into_iter().any(|child| reveals(child, column, compared)))
}

/// Whether a call returns one of the values that equal a group key.
pub(crate) fn represents(call: &AggregateCall, key: &Expr) -> bool {
    matches!(call.function, AggregateFunction::Max | AggregateFunction::AnyValue)
        && call.filter.is_none()
        && call.args.first() == Some(key)
        && key.has_variants()
}

/// Bytes that compare as a nested value does.
#[must_use]
pub fn sort_key(value: Expr) -> Expr {
    call(OperatorFunction::SortKey, vec![value], DataType::Binary)
}

/// A value as bytes, without loss.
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
