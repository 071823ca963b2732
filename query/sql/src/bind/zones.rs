//! The time zone of the session: points in time (TIMESTAMP WITH TIME ZONE) and what its clocks show at them.
//!
//! A statement is bound by one thread, which has the zone at hand wherever something is cast.

use std::cell::Cell;

use stoa_functions::Zone;
use stoa_functions::internal::CastRules;
pub(super) use stoa_functions::internal::nodes::retyped;
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, folded};
use super::numbers;
use crate::SqlError;

thread_local! {
    static ZONE: Cell<Zone> = const { Cell::new(Zone::UTC) };
}

/// Begins a statement of a session with this zone.
pub(super) fn begin(zone: Zone) {
    ZONE.set(zone);
}

/// Whether all days of the session have 24 hours.
pub(super) fn is_even() -> bool {
    matches!(ZONE.get(), Zone::Offset(_))
}

/// What clocks of the session show at a point in time.
pub(super) fn clock(instant: i64) -> i64 {
    ZONE.get().clock(instant)
}

/// The casts that do not depend on the dialect.
pub(super) fn casts() -> CastRules {
    CastRules::in_zone(ZONE.get())
}

fn text(value: String) -> Expr {
    Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(value) })
}

fn turned(function: OperatorFunction, value: Expr, zone: Expr, ty: DataType) -> Expr {
    folded(Expr::Function { function: Function::Operator(function), args: vec![value, zone], ty })
}

/// A nested value as TEXT. Unlike its JSON, that keeps NaN and infinities.
pub(super) fn nested_text(value: Expr) -> Expr {
    casts().nested_text(value)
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
