//! Expressions of single values, without arrays and plans.
//!
//! The front end folds constants with it. It is also the plain statement of what the executor computes, which tests compare that with.

mod arithmetic;
mod compare;
mod lambda;
mod pattern;

use stoa_plan::functions::{ConditionFunction, Function, Volatility};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use crate::{Argument, Result, array_of, budget, evaluate_as, overflow, refused, value_at, wide_type};

pub use compare::compare;
pub use pattern::like_expression;

/// The value of a column or a parameter; `None` if there is none.
pub type Lookup<'a> = &'a dyn Fn(&Expr) -> Option<Value>;

/// The value of an expression.
///
/// # Errors
/// What the executor refuses, and what has no value here: columns that `lookup` does not know, volatile functions.
pub fn interpret(expr: &Expr, lookup: Lookup<'_>) -> Result<Value> {
    match expr {
        Expr::Literal(literal) => Ok(literal.value.clone()),
        Expr::Column(..) | Expr::Parameter(..) => lookup(expr).map_or_else(|| refused("a column without a value"), Ok),
        Expr::Binary { op, left, right, ty } => binary(*op, left, right, *ty, lookup),
        Expr::Unary { op, input } => unary(*op, input, lookup),
        Expr::Cast { input, ty, safe } => cast(interpret(input, lookup)?, input.data_type(), *ty, *safe),
        Expr::Case { branches, otherwise, ty } => {
            for (condition, result) in branches {
                if interpret(condition, lookup)? == Value::Bool(true) {
                    return cast(interpret(result, lookup)?, result.data_type(), *ty, false);
                }
            }
            match otherwise {
                Some(otherwise) => cast(interpret(otherwise, lookup)?, otherwise.data_type(), *ty, false),
                None => Ok(Value::Null),
            }
        }
        Expr::InList { input, list, negated } => in_list(input, list, *negated, lookup),
        Expr::Like { input, pattern, escape, negated, case_insensitive } => {
            let (text, pattern) = (interpret(input, lookup)?, interpret(pattern, lookup)?);
            pattern::like(&text, &pattern, *escape, *case_insensitive).map(|matches| negated_if(matches, *negated))
        }
        Expr::Function { function, args, ty } => call(*function, args, *ty, lookup),
        Expr::Lambda(call) => lambda::call(call, lookup),
    }
}

/// Folds an operation on literals. `None` leaves it to the executor, which has a memory limit and can be cancelled: the operation
/// fails, is expensive, or would make the plan much larger than the statement.
#[must_use]
pub fn fold(expr: &Expr) -> Option<Value> {
    /// Memory for folding one operation.
    const MEMORY: usize = 4 << 20;
    /// Bytes by which a result may exceed its operands.
    const GROWTH: usize = 4 << 10;
    fn size(value: &Value) -> usize {
        match value {
            Value::Str(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            Value::List(items) | Value::Struct(items) => items.iter().map(|item| size_of::<Value>() + size(item)).sum(),
            _ => 0,
        }
    }
    let mut operands = 0;
    expr.walk(&mut |part| {
        if let Expr::Literal(literal) = part {
            operands += size_of::<Value>() + size(&literal.value);
        }
    });
    let _budget = budget::Budget::Fixed(MEMORY.min(16 * (GROWTH + operands))).enter();
    interpret(expr, &|_| None).ok().filter(|value| size(value) <= operands + GROWTH)
}

fn negated_if(value: Value, negated: bool) -> Value {
    match value {
        Value::Bool(value) => Value::Bool(value != negated),
        other => other,
    }
}

/// A value of another type.
///
/// # Errors
/// If it has none there and the cast is not safe.
pub fn cast(value: Value, from: DataType, to: DataType, safe: bool) -> Result<Value> {
    if from == to || value == Value::Null {
        return Ok(value);
    }
    if let Some(number) = arithmetic::exact(&value, from)
        && let Some(cast) = arithmetic::rescaled(number, from, to)
    {
        return match cast {
            Some(value) => Ok(value),
            None if safe => Ok(Value::Null),
            None => overflow(format!("overflow: {} is out of range for {}", shown(number), to.name())),
        };
    }
    let array = array_of(&Literal { ty: from, value })?;
    value_at(&crate::cast(&array, &wide_type(to), safe)?, 0)
}

fn shown((value, scale): (i128, u32)) -> String {
    let digits = format!("{:0>width$}", value.unsigned_abs(), width = scale as usize + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale as usize);
    let (sign, point) = (if value < 0 { "-" } else { "" }, if scale > 0 { "." } else { "" });
    format!("{sign}{whole}{point}{fraction}")
}

fn binary(op: BinaryOp, left: &Expr, right: &Expr, ty: DataType, lookup: Lookup<'_>) -> Result<Value> {
    use BinaryOp as B;
    let a = interpret(left, lookup)?;
    if let B::And | B::Or = op {
        let decided = Value::Bool(op == B::Or);
        if a == decided {
            return Ok(a);
        }
        let b = interpret(right, lookup)?;
        return Ok(if b == decided || a != Value::Null { b } else { Value::Null });
    }
    let b = interpret(right, lookup)?;
    let types = (left.data_type(), right.data_type());
    match op {
        B::IsDistinctFrom | B::IsNotDistinctFrom => {
            let same = match (&a, &b) {
                (Value::Null, Value::Null) => true,
                (Value::Null, _) | (_, Value::Null) => false,
                _ => compare((&a, types.0), (&b, types.1))?.is_eq(),
            };
            Ok(Value::Bool(same == (op == B::IsNotDistinctFrom)))
        }
        _ if a == Value::Null || b == Value::Null => Ok(Value::Null),
        B::Eq | B::NotEq | B::Lt | B::LtEq | B::Gt | B::GtEq => {
            let order = compare((&a, types.0), (&b, types.1))?;
            Ok(Value::Bool(match op {
                B::Eq => order.is_eq(),
                B::NotEq => order.is_ne(),
                B::Lt => order.is_lt(),
                B::LtEq => order.is_le(),
                B::Gt => order.is_gt(),
                _ => order.is_ge(),
            }))
        }
        B::Concat => match (a, b) {
            (Value::Str(a), Value::Str(b)) => budget::reserve(a.len() + b.len()).map(|()| Value::Str(a + &b)),
            (Value::Bytes(a), Value::Bytes(b)) => budget::reserve(a.len() + b.len()).map(|()| Value::Bytes([a, b].concat())),
            _ => refused("|| requires strings"),
        },
        B::RegexMatch | B::RegexIMatch | B::RegexNotMatch | B::RegexNotIMatch => {
            let matches = pattern::regex(&a, &b, matches!(op, B::RegexIMatch | B::RegexNotIMatch))?;
            Ok(negated_if(matches, matches!(op, B::RegexNotMatch | B::RegexNotIMatch)))
        }
        _ => arithmetic::arithmetic(op, (a, types.0), (b, types.1), ty),
    }
}

fn unary(op: UnaryOp, input: &Expr, lookup: Lookup<'_>) -> Result<Value> {
    let value = interpret(input, lookup)?;
    let is = |wanted: bool, negated: bool| Ok(Value::Bool((value == Value::Bool(wanted)) != negated));
    match op {
        UnaryOp::IsNull | UnaryOp::IsUnknown => Ok(Value::Bool(value == Value::Null)),
        UnaryOp::IsNotNull | UnaryOp::IsNotUnknown => Ok(Value::Bool(value != Value::Null)),
        UnaryOp::IsTrue => is(true, false),
        UnaryOp::IsNotTrue => is(true, true),
        UnaryOp::IsFalse => is(false, false),
        UnaryOp::IsNotFalse => is(false, true),
        UnaryOp::Not => Ok(negated_if(value, true)),
        UnaryOp::Negate => arithmetic::negate(value, input.data_type()),
    }
}

fn in_list(input: &Expr, list: &[Expr], negated: bool, lookup: Lookup<'_>) -> Result<Value> {
    let value = interpret(input, lookup)?;
    let mut unknown = value == Value::Null && !list.is_empty();
    for candidate in list {
        let other = interpret(candidate, lookup)?;
        if value == Value::Null || other == Value::Null {
            unknown = true;
        } else if compare((&value, input.data_type()), (&other, candidate.data_type()))?.is_eq() {
            return Ok(Value::Bool(!negated));
        }
    }
    Ok(if unknown { Value::Null } else { Value::Bool(negated) })
}

fn call(function: Function, args: &[Expr], ty: DataType, lookup: Lookup<'_>) -> Result<Value> {
    if function.signature().volatility != Volatility::Immutable {
        return refused("a volatile function");
    }
    if function == Function::Condition(ConditionFunction::Coalesce) {
        for arg in args {
            let value = interpret(arg, lookup)?;
            if value != Value::Null {
                return cast(value, arg.data_type(), ty, false);
            }
        }
        return Ok(Value::Null);
    }
    let argument = |arg: &Expr| {
        let literal = Literal { ty: arg.data_type(), value: interpret(arg, lookup)? };
        Ok(Argument::Constant(array_of(&literal)?))
    };
    let arguments = args.iter().map(argument).collect::<Result<Vec<_>>>()?;
    let result = evaluate_as(function, &arguments, 1, ty)?;
    value_at(&crate::cast(&result, &wide_type(ty), false)?, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn literal(ty: DataType, value: Value) -> Expr {
        Expr::Literal(Literal { ty, value })
    }

    fn value(op: BinaryOp, left: Expr, right: Expr, ty: DataType) -> Result<Value> {
        interpret(&Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }, &|_| None)
    }

    #[test]
    fn logic_has_three_values() {
        let of = |value: Option<bool>| literal(DataType::Bool, value.map_or(Value::Null, Value::Bool));
        let all = [Some(true), Some(false), None];
        for a in all {
            for b in all {
                let and = if a == Some(false) || b == Some(false) { Some(false) } else { a.and(b).and(Some(true)) };
                let or = if a == Some(true) || b == Some(true) { Some(true) } else { a.and(b).and(Some(false)) };
                let found = |op| value(op, of(a), of(b), DataType::Bool).unwrap();
                assert_eq!(found(BinaryOp::And), and.map_or(Value::Null, Value::Bool), "{a:?} AND {b:?}");
                assert_eq!(found(BinaryOp::Or), or.map_or(Value::Null, Value::Bool), "{a:?} OR {b:?}");
            }
        }
    }

    #[test]
    fn arithmetic_is_exact_or_fails() {
        let decimal = |precision, scale| DataType::Decimal { precision, scale };
        let int = |value| literal(DataType::Int64, Value::Int(value));
        assert_eq!(value(BinaryOp::Add, int(2), int(3), DataType::Int64).unwrap(), Value::Int(5));
        assert!(value(BinaryOp::Add, int(i64::MAX), int(1), DataType::Int64).is_err());
        assert!(value(BinaryOp::Div, int(1), int(0), DataType::Int64).is_err());
        assert_eq!(value(BinaryOp::Div, int(-7), int(2), DataType::Int64).unwrap(), Value::Int(-3));
        let (a, b) = (literal(decimal(3, 2), Value::Decimal(150)), literal(decimal(2, 1), Value::Decimal(25)));
        assert_eq!(value(BinaryOp::Mul, a.clone(), b.clone(), decimal(6, 3)).unwrap(), Value::Decimal(3750));
        assert_eq!(value(BinaryOp::Sub, a, b, decimal(4, 2)).unwrap(), Value::Decimal(-100));
        let day = literal(DataType::Date, Value::Int(30));
        let month = literal(DataType::Interval, Value::Interval { months: 1, days: 0, nanos: 0 });
        assert_eq!(value(BinaryOp::Add, day, month, DataType::Date).unwrap(), Value::Int(58));
    }
}
