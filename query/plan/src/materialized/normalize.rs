//! One form for expressions that users or optimizer passes write in several ways.

use crate::functions::{Function, JsonFunction, TimeFunction};
use crate::optimizer::predicates::binary;
use crate::paths::Path;
use crate::{BinaryOp as B, DataType, Expr, Literal, UnaryOp, Value};

/// Rewrites an expression to an equivalent one.
pub(super) fn normalize(expr: &mut Expr) {
    for child in expr.children_mut() {
        crate::stack::recurse(|| normalize(child));
    }
    if let Some(normal) = rewritten(expr) {
        *expr = normal;
    }
}

fn rewritten(expr: &Expr) -> Option<Expr> {
    match expr {
        Expr::Binary { op, left, right, ty } => {
            let commutes = matches!(op, B::Add | B::Mul) && ty.is_numeric() && left.data_type() == right.data_type();
            let op = op.mirrored().or(commutes.then_some(*op))?;
            // Operands are ordered by their first column, with constants last.
            let rank = |side: &Expr| side.columns().into_iter().min().map_or(u32::MAX, |id| id.0);
            (rank(left) > rank(right)).then(|| Expr::Binary { op, left: right.clone(), right: left.clone(), ty: *ty })
        }
        Expr::Unary { op: UnaryOp::Not, input } => negation(input),
        Expr::Function { function: Function::Time(TimeFunction::Date), args, .. } => {
            args.first().filter(|time| time.data_type() == DataType::Timestamp).map(|time| time.clone().cast(DataType::Date))
        }
        Expr::Function { .. } => {
            original_path(expr).filter(|path| Path::of(path).and_then(|path| path.with_deferred_errors()).as_ref() == Some(expr))
        }
        _ => None,
    }
}

/// `NOT predicate` without the NOT.
fn negation(predicate: &Expr) -> Option<Expr> {
    const OPPOSITES: [(B, B); 4] = [(B::Eq, B::NotEq), (B::Lt, B::GtEq), (B::Gt, B::LtEq), (B::And, B::Or)];
    match predicate {
        Expr::Binary { op, left, right, .. } if !left.data_type().is_nested() => {
            let (_, op) = OPPOSITES.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).find(|(own, _)| own == op)?;
            let side = |side: &Expr| if matches!(op, B::And | B::Or) { negation(side) } else { Some(side.clone()) };
            Some(binary(op, side(left)?, side(right)?))
        }
        Expr::Unary { op: UnaryOp::IsNull, input } => Some(Expr::Unary { op: UnaryOp::IsNotNull, input: input.clone() }),
        Expr::Unary { op: UnaryOp::IsNotNull, input } => Some(Expr::Unary { op: UnaryOp::IsNull, input: input.clone() }),
        Expr::InList { input, list, negated } => {
            Some(Expr::InList { input: input.clone(), list: list.clone(), negated: !negated })
        }
        _ => None,
    }
}

/// The path that an expression would stand for if path pushdown had deferred its errors.
fn original_path(expr: &Expr) -> Option<Expr> {
    let Expr::Function { function, args, ty } = expr else { return None };
    match (*function, &args[..]) {
        (Function::COALESCE, [Expr::Cast { safe: true, .. }, raised]) => without_failure(raised),
        (Function::Json(JsonFunction::ExtractInteger), [Expr::Function { args, .. }]) => {
            Some(Expr::Function { function: *function, args: args.clone(), ty: *ty })
        }
        _ => None,
    }
}

fn without_failure(raised: &Expr) -> Option<Expr> {
    match raised {
        Expr::Cast { input, ty, safe } => Some(Expr::Cast { input: Box::new(without_failure(input)?), ty: *ty, safe: *safe }),
        Expr::Case { branches, .. } => branches.first().map(|(_, text)| text.clone()),
        _ => None,
    }
}

/// The value of a literal other than NULL.
pub(super) fn value(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Literal(Literal { value, .. }) if *value != Value::Null => Some(value),
        _ => None,
    }
}

/// The value of a string literal.
pub(super) fn string(expr: &Expr) -> Option<&str> {
    if let Value::Str(text) = value(expr)? { Some(text) } else { None }
}

/// The value of an integer, date or timestamp literal.
pub(super) fn integer(expr: &Expr) -> Option<i64> {
    if let Value::Int(number) = value(expr)? { Some(*number) } else { None }
}
