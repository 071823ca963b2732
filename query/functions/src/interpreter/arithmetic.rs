//! Arithmetic on single values. Integers and DECIMALs are `value / 10^scale` in 128 bits, and every step is checked.

use arrow::datatypes::IntervalMonthDayNano;
use stoa_error::Cause;
use stoa_plan::types::decimal_to_f64;
use stoa_plan::{BinaryOp, DataType, Value};

use crate::calendar::{DAY, moved};
use crate::{Result, overflow, refused, refused_for};

/// An integer or DECIMAL without its point, and its scale.
pub(super) fn exact(value: &Value, ty: DataType) -> Option<(i128, u32)> {
    Some(match (value, ty) {
        (Value::Decimal(value), DataType::Decimal { scale, .. }) => (*value, u32::try_from(scale).ok()?),
        (Value::Int(value), _) => ((*value).into(), 0),
        (Value::UInt(value), _) => ((*value).into(), 0),
        _ => return None,
    })
}

pub(super) fn to_float(value: &Value, ty: DataType) -> Option<f64> {
    match value {
        Value::Float(value) => Some(*value),
        _ => exact(value, ty).map(|(value, scale)| decimal_to_f64(value, scale as i32)),
    }
}

/// The least and the greatest value of an integer type or DECIMAL, without its point.
fn limits(ty: DataType) -> Option<(i128, i128)> {
    use DataType as T;
    let signed = |bits: u32| (-(1i128 << (bits - 1)), (1i128 << (bits - 1)) - 1);
    Some(match ty {
        T::Int8 => signed(8),
        T::Int16 => signed(16),
        T::Int32 | T::Date => signed(32),
        T::Int64 | T::Timestamp => signed(64),
        T::UInt8 => (0, u8::MAX.into()),
        T::UInt16 => (0, u16::MAX.into()),
        T::UInt32 => (0, u32::MAX.into()),
        T::UInt64 => (0, u64::MAX.into()),
        T::Decimal { precision, .. } => {
            let most = 10i128.checked_pow(precision.into())? - 1;
            (-most, most)
        }
        _ => return None,
    })
}

fn scale_of(ty: DataType) -> i32 {
    if let DataType::Decimal { scale, .. } = ty { scale.into() } else { 0 }
}

/// A number of a type, `None` if it is out of its range.
fn made(value: i128, ty: DataType) -> Option<Value> {
    let (least, greatest) = limits(ty)?;
    if value < least || value > greatest {
        return None;
    }
    Some(match ty {
        DataType::Decimal { .. } => Value::Decimal(value),
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => Value::UInt(value as u64),
        _ => Value::Int(value as i64),
    })
}

/// Division that rounds half away from zero.
fn round_div(value: i128, divisor: i128) -> i128 {
    let (quotient, rest) = (value / divisor, value % divisor);
    if rest.abs() >= divisor - rest.abs() { quotient + value.signum() } else { quotient }
}

fn power(digits: i32) -> Option<i128> {
    10i128.checked_pow(u32::try_from(digits).ok()?)
}

/// A cast of an integer or DECIMAL to another such type; the inner `None`: out of range.
#[allow(clippy::option_option, reason = "the outer one is for types that are no exact numbers")]
pub(super) fn rescaled((value, scale): (i128, u32), from: DataType, to: DataType) -> Option<Option<Value>> {
    let number = |ty: DataType| ty.is_integer() || matches!(ty, DataType::Decimal { .. });
    if !number(from) || !number(to) {
        return None;
    }
    let digits = scale_of(to) - scale as i32;
    let value = match digits {
        0.. => power(digits).and_then(|unit| value.checked_mul(unit)),
        _ if to.is_integer() => power(-digits).map(|unit| value / unit),
        _ => power(-digits).map(|unit| round_div(value, unit)),
    };
    Some(value.and_then(|value| made(value, to)))
}

/// `-value`.
pub(super) fn negate(value: Value, ty: DataType) -> Result<Value> {
    match value {
        Value::Null => Ok(Value::Null),
        Value::Float(value) => Ok(Value::Float(-value)),
        Value::Interval { months, days, nanos } => {
            let negated = (months.checked_neg(), days.checked_neg(), nanos.checked_neg());
            let (Some(months), Some(days), Some(nanos)) = negated else { return overflow("interval overflow") };
            Ok(Value::Interval { months, days, nanos })
        }
        other => {
            let negated = exact(&other, ty).and_then(|(value, _)| made(-value, ty));
            negated.map_or_else(|| overflow("overflow in subtraction"), Ok)
        }
    }
}

/// `+ - * / %` and the operators on bits, of values that are not NULL.
pub(super) fn arithmetic(op: BinaryOp, left: (Value, DataType), right: (Value, DataType), ty: DataType) -> Result<Value> {
    use DataType::{Date, Float32, Float64, Interval, Timestamp};
    let is_time = |ty| matches!(ty, Date | Timestamp | Interval);
    if is_time(left.1) || is_time(right.1) {
        return times(op, left, right, ty);
    }
    if matches!(ty, Float32 | Float64) {
        let operands = to_float(&left.0, left.1).zip(to_float(&right.0, right.1));
        let Some((a, b)) = operands else { return refused("arithmetic requires numeric operands") };
        if matches!(op, BinaryOp::Div | BinaryOp::Mod) && b == 0.0 {
            return refused_for(Cause::DivisionByZero, "division by zero");
        }
        let value = match op {
            BinaryOp::Add => a + b,
            BinaryOp::Sub => a - b,
            BinaryOp::Mul => a * b,
            BinaryOp::Div => a / b,
            BinaryOp::Mod => a % b,
            _ => return refused("bitwise operators do not support DOUBLE"),
        };
        return Ok(Value::Float(if ty == Float32 { f64::from(value as f32) } else { value }));
    }
    let Some((a, b)) = exact(&left.0, left.1).zip(exact(&right.0, right.1)) else {
        return refused("arithmetic requires numeric operands");
    };
    match op {
        BinaryOp::BitAnd => bits(a.0 & b.0, ty),
        BinaryOp::BitOr => bits(a.0 | b.0, ty),
        BinaryOp::BitXor => bits(a.0 ^ b.0, ty),
        // The width of the type matters: left to the executor.
        BinaryOp::ShiftLeft | BinaryOp::ShiftRight => refused("a shift"),
        _ => numbers(op, a, b, ty),
    }
}

fn bits(value: i128, ty: DataType) -> Result<Value> {
    made(value, ty).map_or_else(|| overflow("overflow in a bitwise operation"), Ok)
}

fn numbers(op: BinaryOp, (a, x): (i128, u32), (b, y): (i128, u32), ty: DataType) -> Result<Value> {
    if matches!(op, BinaryOp::Div | BinaryOp::Mod) && b == 0 {
        return refused_for(Cause::DivisionByZero, "division by zero");
    }
    let (x, y, to) = (x as i32, y as i32, scale_of(ty));
    let value = (|| {
        let up = |value: i128, digits: i32| value.checked_mul(power(digits.max(0))?);
        let down = |value: i128, digits: i32| Some(round_div(value, power(digits.max(0))?));
        match op {
            BinaryOp::Mul => down(up(a, to - x - y)?.checked_mul(b)?, x + y - to),
            BinaryOp::Div => crate::scaled_quotient(a, up(1, to - x + y)?, up(b, x - y - to)?),
            _ => {
                let common = x.max(y).max(to);
                let (a, b) = (up(a, common - x)?, up(b, common - y)?);
                let value = match op {
                    BinaryOp::Add => a.checked_add(b),
                    BinaryOp::Sub => a.checked_sub(b),
                    _ => a.checked_rem(b),
                };
                down(value?, common - to)
            }
        }
    })();
    value.and_then(|value| made(value, ty)).map_or_else(|| overflow("overflow"), Ok)
}

fn times(op: BinaryOp, left: (Value, DataType), right: (Value, DataType), ty: DataType) -> Result<Value> {
    let sign = match op {
        BinaryOp::Add => 1,
        BinaryOp::Sub => -1,
        _ => return refused("temporal values support only addition and subtraction"),
    };
    let micros = |value: i64, ty: DataType| if ty == DataType::Date { value.checked_mul(DAY) } else { Some(value) };
    match ((left.0, left.1), (right.0, right.1)) {
        ((Value::Int(time), from), (Value::Interval { months, days, nanos }, _))
        | ((Value::Interval { months, days, nanos }, _), (Value::Int(time), from))
            if matches!(from, DataType::Date | DataType::Timestamp) =>
        {
            let span = IntervalMonthDayNano::new(months, days, nanos);
            let time = micros(time, from).and_then(|time| moved(time, span, sign));
            let time = time.map(|time| if ty == DataType::Date { time.div_euclid(DAY) } else { time });
            time.and_then(|time| made(time.into(), ty)).map_or_else(|| overflow("overflow: the date is out of range"), Ok)
        }
        ((Value::Interval { months, days, nanos }, _), (Value::Interval { months: m, days: d, nanos: n }, _)) => {
            let sum = |a: i64, b: i64| a.checked_add(i64::from(sign as i32) * b);
            let months = sum(months.into(), m.into()).and_then(|v| i32::try_from(v).ok());
            let days = sum(days.into(), d.into()).and_then(|v| i32::try_from(v).ok());
            match (months, days, sum(nanos, n)) {
                (Some(months), Some(days), Some(nanos)) => Ok(Value::Interval { months, days, nanos }),
                _ => overflow("interval overflow"),
            }
        }
        ((Value::Int(a), DataType::Date), (Value::Int(b), other)) if other.is_integer() || other == DataType::Date => {
            let days = a.checked_add(sign * b);
            days.and_then(|days| made(days.into(), ty)).map_or_else(|| overflow("overflow: the date is out of range"), Ok)
        }
        ((Value::Int(a), from), (Value::Int(b), to)) if sign < 0 && ty == DataType::Interval => {
            let span = micros(a, from).zip(micros(b, to)).and_then(|(a, b)| a.checked_sub(b));
            let Some(span) = span else { return overflow("interval overflow") };
            Ok(Value::Interval { months: 0, days: (span / DAY) as i32, nanos: span % DAY * 1000 })
        }
        _ => refused("invalid operand for temporal arithmetic"),
    }
}
