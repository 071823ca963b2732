//! The time zone of the session: points in time (TIMESTAMP WITH TIME ZONE) and what its clocks show at them.
//!
//! A statement is bound by one thread, which has the zone at hand wherever something is cast.

use std::cell::Cell;

use stoa_functions::Zone;
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, cast_as, folded};
use super::{null, numbers};
use crate::SqlError;

thread_local! {
    static ZONE: Cell<Zone> = const { Cell::new(Zone::UTC) };
}

/// Begins a statement of a session with this zone.
pub(super) fn begin(zone: Zone) {
    ZONE.set(zone);
}

/// The name of the session's zone.
pub(super) fn name() -> String {
    ZONE.get().name()
}

/// Whether all days of the session have 24 hours.
pub(super) fn is_even() -> bool {
    matches!(ZONE.get(), Zone::Offset(_))
}

/// What clocks of the session show at a point in time.
pub(super) fn clock(instant: i64) -> i64 {
    ZONE.get().clock(instant)
}

/// The same value under another type that has the same form.
pub(super) fn retyped(expr: Expr, ty: DataType) -> Expr {
    match expr {
        Expr::Literal(literal) => Expr::Literal(Literal { ty, ..literal }),
        expr => Expr::Cast { input: Box::new(expr), ty, safe: false },
    }
}

fn text(value: String) -> Expr {
    Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(value) })
}

fn turned(function: OperatorFunction, value: Expr, zone: Expr, ty: DataType) -> Expr {
    folded(Expr::Function { function: Function::Operator(function), args: vec![value, zone], ty })
}

/// A point in time as a TIMESTAMP, or the other way round, by the clocks of the session.
fn by_session(value: Expr, ty: DataType) -> Expr {
    let function = if ty == DataType::Instant { OperatorFunction::InstantOf } else { OperatorFunction::ClockOf };
    match ZONE.get() {
        Zone::UTC => retyped(value, ty),
        zone => turned(function, value, text(zone.name()), ty),
    }
}

/// Whether a nested cast depends on the session's zone. [`Expr::Cast`] works in UTC.
pub(super) fn affects_nested_cast(from: DataType, to: DataType) -> bool {
    ZONE.get() != Zone::UTC && from != DataType::Null && [from, to].iter().any(|ty| ty.contains(&|ty| ty == DataType::Instant))
}

/// A cast from or to a nested type in the session's zone.
pub(super) fn nested_cast(value: Expr, ty: DataType, safe: bool) -> Expr {
    cast_in_zone(value, ty, safe, false)
}

/// A nested value as TEXT. Unlike its JSON, that keeps NaN and infinities.
pub(super) fn nested_text(value: Expr) -> Expr {
    cast_in_zone(value, DataType::Utf8, false, true)
}

fn cast_in_zone(value: Expr, ty: DataType, safe: bool, to_text: bool) -> Expr {
    let args = vec![value, null(ty), text(ZONE.get().name()), super::integer(safe.into()), super::integer(to_text.into())];
    folded(Expr::Function { function: Function::Operator(OperatorFunction::CastInZone), args, ty })
}

/// A cast to a point in time or from one.
///
/// # Errors
/// If a constant has no value of the type.
pub(super) fn converted(expr: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
    match (expr.data_type(), ty) {
        (DataType::Instant, DataType::Timestamp) | (DataType::Timestamp, DataType::Instant) => Ok(by_session(expr, ty)),
        (DataType::Instant, _) => cast_as(by_session(expr, DataType::Timestamp), ty, safe),
        (DataType::Utf8, _) => {
            // What is no time is found before its zone is read.
            let time = cast_as(expr.clone(), DataType::Timestamp, safe)?;
            let read = turned(OperatorFunction::ReadInstant, expr.clone(), text(ZONE.get().name()), ty);
            match (&expr, &read) {
                (Expr::Literal(_), Expr::Function { .. }) => match stoa_functions::interpret(&read, &|_| None) {
                    Err(_) if safe => Ok(null(ty)),
                    Err(error) => Err(crate::error::of_arrow(&error)),
                    Ok(_) => Ok(read),
                },
                _ if safe => {
                    let is_time = Expr::Unary { op: stoa_plan::UnaryOp::IsNotNull, input: Box::new(time) };
                    Ok(folded(Expr::Case { branches: vec![(is_time, read)], otherwise: Some(Box::new(null(ty))), ty }))
                }
                _ => Ok(read),
            }
        }
        _ => cast_as(cast_as(expr, DataType::Timestamp, safe)?, ty, safe),
    }
}

/// `time AT TIME ZONE zone`: what its clocks show at a point in time, or the point in time at which they show something.
pub(super) fn at_zone(time: Expr, zone: Expr) -> Result<Expr, SqlError> {
    if let Some(name) = constant_text(&zone) {
        Zone::parse(name).map_err(|error| crate::error::of_arrow(&error))?;
    }
    let zone = cast(zone, DataType::Utf8)?;
    if time.data_type() == DataType::Instant {
        return Ok(turned(OperatorFunction::ClockOf, retyped(time, DataType::Timestamp), zone, DataType::Timestamp));
    }
    if time.data_type() == DataType::Time {
        return Err(SqlError::new("AT TIME ZONE requires a TIMESTAMP, not a TIME"));
    }
    Ok(turned(OperatorFunction::InstantOf, cast(time, DataType::Timestamp)?, zone, DataType::Instant))
}

/// Values of which some are points in time and others are not, in one type.
pub(super) fn beside_others(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let is_instant = |expr: &Expr| expr.data_type() == DataType::Instant;
    let converts = |expr: &Expr| {
        matches!(expr, Expr::Literal(_)) || matches!(expr.data_type(), DataType::Timestamp | DataType::Date | DataType::Null)
    };
    if exprs.iter().all(|expr| is_instant(expr) || converts(expr)) {
        return exprs.into_iter().map(|expr| cast(expr, DataType::Instant)).collect();
    }
    exprs.into_iter().map(|expr| if is_instant(&expr) { cast(expr, DataType::Timestamp) } else { Ok(expr) }).collect()
}

/// `left op right` where one of them is a point in time.
pub(super) fn arithmetic(op: BinaryOp, left: &Expr, right: &Expr) -> Result<Expr, SqlError> {
    use DataType::{Instant, Interval, Timestamp};
    let as_clock = |value: Expr| retyped(value, Timestamp);
    match (left.data_type(), op, right.data_type()) {
        (Interval, BinaryOp::Add, Instant) => arithmetic(op, right, left),
        (Instant, BinaryOp::Add | BinaryOp::Sub, Interval) => {
            // Hours go by in all zones alike; days and months are those of the session's calendar.
            let is_short = matches!(right, Expr::Literal(Literal { value: Value::Interval { months: 0, days: 0, .. }, .. }));
            if is_short || ZONE.get() == Zone::UTC {
                return Ok(retyped(numbers::arithmetic(op, as_clock(left.clone()), right.clone())?, Instant));
            }
            let negated = || folded(Expr::Unary { op: stoa_plan::UnaryOp::Negate, input: Box::new(right.clone()) });
            let span = if op == BinaryOp::Sub { negated() } else { right.clone() };
            let args = vec![as_clock(left.clone()), span, text(ZONE.get().name())];
            Ok(folded(Expr::Function { function: Function::Operator(OperatorFunction::AddInZone), args, ty: Instant }))
        }
        (_, BinaryOp::Sub, _) => {
            let instant = |value: &Expr| cast(value.clone(), Instant).map(as_clock);
            numbers::arithmetic(op, instant(left)?, instant(right)?)
        }
        _ => {
            let clock =
                |value: &Expr| if value.data_type() == Instant { cast(value.clone(), Timestamp) } else { Ok(value.clone()) };
            numbers::arithmetic(op, clock(left)?, clock(right)?)
        }
    }
}
