//! Which expressions may fail for some row: a rule must not compute these for rows that the query leaves out.

use super::two_steps::MOST_DIGITS;
use crate::functions::{Function, NumberFunction, OperatorFunction, TextFunction, TimeFunction};
use crate::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

/// Whether an expression has a value for any row, so that it may be computed for rows that the query does not ask it of.
pub(super) fn is_total(expr: &Expr) -> bool {
    !can_fail(expr) && !can_overflow(expr)
}

/// Whether an expression has arithmetic whose result may not fit its type.
fn can_overflow(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= matches!(part, Expr::Binary { .. } | Expr::Unary { .. }) && !has_room(part));
    found
}

/// Whether every result of an operator fits its type.
fn has_room(operator: &Expr) -> bool {
    match (operator.data_type(), operator) {
        (DataType::Bool | DataType::Float32 | DataType::Float64, _) => true,
        // The type of a result has all digits that its operands can give, unless those are more than the most.
        (DataType::Decimal { .. }, _) => digits(operator).is_some_and(|digits| digits < MOST_DIGITS),
        (DataType::Int64, Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul, left, right, .. }) => {
            fits_32_bits(left) && fits_32_bits(right)
        }
        _ => false,
    }
}

/// Whether the root operator of an expression may fail, depending on the row. More precise than [`is_total`], because a predicate that is
/// held back needlessly costs more than a rewrite that is skipped.
pub(crate) fn operator_may_fail(expr: &Expr) -> bool {
    use BinaryOp as B;
    match expr {
        Expr::Function { function, args, .. } => function_may_fail(*function, args),
        Expr::Lambda(call) => {
            let mut found = call.function == crate::LambdaFunction::Reduce && call.initial.is_none();
            call.body.walk(&mut |part| found |= operator_may_fail(part));
            found
        }
        Expr::Cast { input, ty, safe } => !safe && cast_may_fail(input.data_type().stored(), ty.stored()),
        Expr::Binary { op: B::Div, right, ty: DataType::Decimal { .. }, .. } => !is_divisor(right) || !has_room(expr),
        Expr::Binary { op: B::Div | B::Mod, right, .. } => !is_divisor(right),
        Expr::Binary { op: B::Add | B::Sub | B::Mul | B::ShiftLeft | B::ShiftRight, .. }
        | Expr::Unary { op: UnaryOp::Negate, .. } => !has_room(expr),
        Expr::Binary { op: B::RegexMatch | B::RegexIMatch | B::RegexNotMatch | B::RegexNotIMatch, right: pattern, .. }
        | Expr::Like { pattern, .. } => !pattern.columns().is_empty(),
        _ => false,
    }
}

fn function_may_fail(function: Function, args: &[Expr]) -> bool {
    // These accept any value in one argument; only the others (a unit, a pattern, a path) can be invalid.
    let unchecked = match function {
        Function::Condition(_) => return false,
        Function::Operator(OperatorFunction::FromBytes) => return args.len() > 2,
        Function::Number(NumberFunction::Abs | NumberFunction::Round)
            if args.first().is_some_and(|value| value.data_type() == DataType::Float64) =>
        {
            0
        }
        Function::Pattern(_) | Function::Text(TextFunction::Substring | TextFunction::SplitPart) => 0,
        Function::Time(TimeFunction::Date) | Function::Operator(OperatorFunction::ClockOf) => 0,
        Function::Time(TimeFunction::DatePart | TimeFunction::DateTrunc) => 1,
        Function::Json(_) if !function.signature().fallible => 0,
        _ => return function.signature().fallible,
    };
    args.iter().enumerate().any(|(at, arg)| at != unchecked && !matches!(arg, Expr::Literal(_)))
}

fn cast_may_fail(from: DataType, to: DataType) -> bool {
    use DataType as T;
    match (from, to) {
        (T::Date, T::Timestamp) | (T::Timestamp, T::Date) | (T::Bool, T::Int64) | (T::Int8 | T::Int16, T::Int32) => false,
        (_, T::Utf8) => from == T::Binary,
        _ => from != to && !widens(from, to),
    }
}

/// The most digits of the values of a decimal expression. Its type may have far more, as `1 - discount` has room for any BIGINT.
pub(super) fn digits(value: &Expr) -> Option<u8> {
    let DataType::Decimal { precision, scale } = value.data_type() else { return None };
    let found = whole_digits(value).and_then(|whole| u8::try_from(whole + i32::from(scale)).ok());
    Some(found.map_or(precision, |digits| digits.min(precision)))
}

/// The most digits before the point.
fn whole_digits(value: &Expr) -> Option<i32> {
    let of_number = |number: u128| number.checked_ilog10().map_or(0, |log| log as i32 + 1);
    let (of_type, scale) = match value.data_type() {
        DataType::Decimal { precision, scale } => (i32::from(precision) - i32::from(scale), i32::from(scale)),
        ty if ty.is_integer() => (if fits_32_bits(value) { 10 } else { 20 }, 0),
        _ => return None,
    };
    // A value that loses places behind the point may be rounded up.
    let rounded = |of: &[&Expr]| {
        let places = |value: &&Expr| if let DataType::Decimal { scale, .. } = value.data_type() { i32::from(scale) } else { 0 };
        i32::from(of.iter().map(places).sum::<i32>() > scale)
    };
    let of_operands = || match value {
        Expr::Literal(Literal { value: Value::Decimal(number), .. }) => Some((of_number(number.unsigned_abs()) - scale).max(0)),
        Expr::Literal(Literal { value: Value::Int(number), .. }) => Some(of_number(number.unsigned_abs().into())),
        Expr::Cast { input, .. } => Some(whole_digits(input)? + rounded(&[input])),
        Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub, left, right, .. } => {
            Some(whole_digits(left)?.max(whole_digits(right)?) + 1)
        }
        Expr::Binary { op: BinaryOp::Mul, left, right, .. } => {
            Some(whole_digits(left)? + whole_digits(right)? + rounded(&[left, right]))
        }
        Expr::Case { branches, otherwise, .. } => branches
            .iter()
            .map(|(_, value)| value)
            .chain(otherwise.as_deref())
            .try_fold(0, |most, value| Some(most.max(whole_digits(value)?))),
        _ => None,
    };
    Some(of_operands().map_or(of_type, |digits| digits.min(of_type)))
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
            Expr::Function { function, .. } => !matches!(function, Function::Condition(_)),
            Expr::Lambda(_) => true,
            Expr::Cast { input, ty, safe } => !safe && !widens(input.data_type(), *ty),
            Expr::Binary { op: BinaryOp::Div | BinaryOp::Mod, right, .. } => !is_divisor(right),
            _ => false,
        }
    });
    found
}

/// Whether a value is a constant other than zero.
fn is_divisor(value: &Expr) -> bool {
    let zeros = [Value::Int(0), Value::UInt(0), Value::Decimal(0), Value::Float(0.0)];
    matches!(value, Expr::Literal(literal) if !zeros.contains(&literal.value))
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
        (_, T::Decimal { precision, scale }) => {
            from.is_integer() && i16::from(precision) - i16::from(scale) >= if is_small { 10 } else { 20 }
        }
        _ => is_small && matches!(to, T::Int64 | T::Float64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ColumnId;

    fn decimal(precision: u8, scale: i8) -> DataType {
        DataType::Decimal { precision, scale }
    }

    fn binary(op: BinaryOp, left: &Expr, right: &Expr, ty: DataType) -> Expr {
        Expr::Binary { op, left: Box::new(left.clone()), right: Box::new(right.clone()), ty }
    }

    #[test]
    fn digits_follow_from_operands_and_not_from_types() {
        let price = Expr::Column(ColumnId(0), decimal(15, 2));
        let number = |value| Expr::Literal(Literal { ty: decimal(20, 0), value: Value::Decimal(value) });
        let rest = binary(BinaryOp::Sub, &number(1), &price, decimal(23, 2));
        let once = binary(BinaryOp::Mul, &price, &rest, decimal(38, 4));
        assert_eq!((digits(&rest), digits(&once), is_total(&once)), (Some(16), Some(31), true));
        assert!(!is_total(&binary(BinaryOp::Mul, &once, &rest, decimal(38, 6))));
        assert_eq!(digits(&price.clone().cast(decimal(30, 0))), Some(14), "a value may be rounded up");
        assert_eq!([0, 2].map(|by| is_total(&binary(BinaryOp::Mod, &price, &number(by), decimal(15, 2)))), [false, true]);
    }
}
