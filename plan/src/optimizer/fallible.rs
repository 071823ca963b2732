//! Which expressions may fail for some row: a rule must not compute these for rows that the query leaves out.

use super::two_steps::MOST_DIGITS;
use crate::{BinaryOp, DataType, Expr, Literal, Value};

/// Whether an expression has a value for any row, so that it may be computed for rows that the query does not ask it of.
pub(super) fn is_total(expr: &Expr) -> bool {
    !can_fail(expr) && !can_overflow(expr)
}

/// Whether an expression has arithmetic whose result may not fit its type.
fn can_overflow(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        let has_room = match (part.data_type(), part) {
            (DataType::Bool | DataType::Float32 | DataType::Float64, _) => true,
            // The type of a result has all digits that its operands can give, unless those are more than the most.
            (DataType::Decimal { precision, .. }, _) => precision < MOST_DIGITS,
            (DataType::Int64, Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul, left, right, .. }) => {
                fits_32_bits(left) && fits_32_bits(right)
            }
            _ => false,
        };
        found |= !has_room && matches!(part, Expr::Binary { .. } | Expr::Unary { .. });
    });
    found
}

/// Whether all values of an integer expression are those of an INTEGER.
fn fits_32_bits(value: &Expr) -> bool {
    use DataType::{Int8, Int16, Int32, UInt8, UInt16};
    match value {
        Expr::Cast { input, ty: DataType::Int64, .. } => fits_32_bits(input),
        Expr::Literal(Literal { value: Value::Int(number), .. }) => i32::try_from(*number).is_ok(),
        _ => matches!(value.data_type(), Int8 | Int16 | Int32 | UInt8 | UInt16),
    }
}

/// Whether an expression may have no value for some row. That row may have no match in the join, and then it must not matter.
pub fn can_fail(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        found |= match part {
            Expr::Function { .. } => true,
            Expr::Cast { input, ty, safe } => !safe && !widens(input.data_type(), *ty),
            Expr::Binary { op: BinaryOp::Div | BinaryOp::Mod, right, .. } => !matches!(**right, Expr::Literal(_)),
            _ => false,
        }
    });
    found
}

/// Whether every number of one type is one of the other, at least about.
fn widens(from: DataType, to: DataType) -> bool {
    use DataType as T;
    let is_small = matches!(from, T::Int8 | T::Int16 | T::Int32 | T::UInt8 | T::UInt16 | T::UInt32);
    match (from, to) {
        (T::Decimal { precision, scale }, T::Decimal { precision: digits, scale: behind }) => {
            behind >= scale && i16::from(digits) - i16::from(behind) >= i16::from(precision) - i16::from(scale)
        }
        (T::Decimal { .. } | T::Int64 | T::UInt64 | T::Float32, T::Float64) => true,
        _ => is_small && matches!(to, T::Int64 | T::Float64),
    }
}
