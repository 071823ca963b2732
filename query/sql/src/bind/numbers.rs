//! Types of arithmetic on numbers.

use stoa_error::Cause;
use stoa_plan::functions::common_type;
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use super::literals::{cast, folded};
use super::numbered::as_number;
use super::{intervals, json};
use crate::SqlError;

/// The most digits of a DECIMAL.
const MAX_PRECISION: u8 = 38;
/// Digits after the point of a quotient of unsigned and signed BIGINTs.
const QUOTIENT: DataType = DataType::Decimal { precision: 24, scale: 4 };

/// `left op right` for `+ - * / %`.
pub(super) fn arithmetic(op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
    let types = (left.data_type(), right.data_type());
    let (left, right) = (as_operand(left, types.1)?, as_operand(right, types.0)?);
    let types = (left.data_type(), right.data_type());
    if let Some(time) = intervals::arithmetic(op, &left, &right)? {
        return Ok(folded(time));
    }
    let ty = match types {
        (DataType::Null, DataType::Null) => DataType::Int64,
        (DataType::Null, ty) | (ty, DataType::Null) if ty.is_numeric() => return Ok(super::null(ty)),
        (a, b) if a.is_numeric() && b.is_numeric() => result(op, a, b),
        (a, b) => {
            let [a, b] = [a, b].map(stoa_plan::DataType::name);
            let message = format!("arithmetic on {a} and {b} is not supported: cast to a number");
            return Err(SqlError::of_type(message));
        }
    };
    Ok(folded(Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }))
}

/// A text that is written out is the number, or the INTERVAL, that it stands for.
pub(super) fn as_operand(operand: Expr, other: DataType) -> Result<Expr, SqlError> {
    let operand = json::as_number(as_number(operand));
    let Expr::Literal(Literal { value: Value::Str(text), .. }) = &operand else { return Ok(operand) };
    if matches!(other, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant | DataType::Interval) {
        return cast(operand, DataType::Interval);
    }
    match stoa_functions::exact(text) {
        Some((value, _, 0)) if i64::try_from(value).is_ok() => {
            Ok(Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value as i64) }))
        }
        Some((value, precision, scale)) => {
            Ok(Expr::Literal(Literal { ty: DataType::Decimal { precision, scale }, value: Value::Decimal(value) }))
        }
        None if other.is_numeric() => Err(SqlError::new(format!("'{text}' is not a number")).because(Cause::WrongNumber)),
        None => Ok(operand),
    }
}

/// Digits of an exact number: all of them, and those after the point.
pub(super) fn digits(ty: DataType) -> (u8, u8) {
    match ty {
        DataType::Decimal { precision, scale } => (precision, scale.unsigned_abs()),
        DataType::Int8 | DataType::UInt8 => (3, 0),
        DataType::Int16 | DataType::UInt16 => (5, 0),
        DataType::Int32 | DataType::UInt32 => (10, 0),
        _ => (20, 0),
    }
}

fn result(op: BinaryOp, a: DataType, b: DataType) -> DataType {
    use DataType::{Float32, Float64, Int64, UInt64};
    let is = |wanted: DataType| a == wanted || b == wanted;
    if is(Float64) {
        return Float64;
    }
    if is(Float32) {
        return Float32;
    }
    let decimals = matches!(a, DataType::Decimal { .. }) || matches!(b, DataType::Decimal { .. });
    if decimals && op == BinaryOp::Div {
        // A quotient has no scale of its own: cut to any it would be a wrong number.
        return Float64;
    }
    let signed = |ty| matches!(ty, DataType::Int8 | DataType::Int16 | DataType::Int32 | Int64);
    let mixed = is(UInt64) && (signed(a) || signed(b));
    if decimals || mixed {
        return if op == BinaryOp::Div { QUOTIENT } else { decimal(op, digits(a), digits(b)) };
    }
    match op {
        _ if is(UInt64) => UInt64,
        // Small types do not overflow.
        BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul => Int64,
        _ => common_type(&[a, b]).unwrap_or(Int64),
    }
}

fn decimal(op: BinaryOp, (p, s): (u8, u8), (q, t): (u8, u8)) -> DataType {
    let scale = s.max(t);
    let (precision, scale) = match op {
        BinaryOp::Mul => (p + q + 1, s + t),
        BinaryOp::Mod => ((p - s).min(q - t) + scale, scale),
        _ => ((p - s).max(q - t) + scale + 1, scale),
    };
    let precision = precision.clamp(1, MAX_PRECISION);
    DataType::Decimal { precision, scale: scale.min(precision) as i8 }
}

/// `-operand`: a BIGINT of any integer, else of the type of the operand.
pub(super) fn negated(operand: Expr) -> Result<Expr, SqlError> {
    let operand = as_number(operand);
    let operand = match operand.data_type() {
        DataType::Utf8 | DataType::JsonMember => as_operand(operand, DataType::Int64)?,
        // A negative constant below the range of BIGINT is a DECIMAL, as in MySQL and PostgreSQL.
        _ if matches!(operand, Expr::Literal(Literal { value: Value::UInt(value), .. }) if i64::try_from(value).is_err()) => {
            cast(operand, DataType::Decimal { precision: 20, scale: 0 })?
        }
        ty if ty.is_integer() => cast(operand, DataType::Int64)?,
        _ => operand,
    };
    match operand.data_type() {
        ty if ty.is_numeric() || matches!(ty, DataType::Null | DataType::Interval) => {
            Ok(folded(Expr::Unary { op: UnaryOp::Negate, input: Box::new(operand) }))
        }
        ty => Err(SqlError::of_type(format!("unary minus requires a number or an interval, not {}", ty.name()))),
    }
}

/// `& | ^ << >>`: of integers, in the type that holds both.
pub(super) fn bits(op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
    let (left, right) = (as_number(left), as_number(right));
    let (a, b) = (left.data_type(), right.data_type());
    let integer = |ty: DataType| ty.is_integer() || ty == DataType::Null;
    let common = common_type(&[a, b]).filter(|_| integer(a) && integer(b));
    let common = common.ok_or_else(|| SqlError::new("bitwise operators require integers"))?;
    let ty = if common.is_integer() { common } else { DataType::UInt64 };
    let (left, right) = (Box::new(cast(left, ty)?), Box::new(cast(right, ty)?));
    Ok(folded(Expr::Binary { op, left, right, ty }))
}
