//! The time zone of the session: points in time (TIMESTAMP WITH TIME ZONE) and what its clocks show at them.
//!
//! A statement is bound by one thread, which has the zone at hand wherever something is cast.

use std::cell::Cell;

use stoa_functions::Zone;
use stoa_functions::internal::CastRules;
pub(super) use stoa_functions::internal::nodes::retyped;
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::cases::chosen;
use super::common_type::comparison;
use super::expression::constant_text;
use super::literals::{cast, cast_as, folded, is_text, string};
use super::{Functions, numbers};
use crate::SqlError;

thread_local! {
    static ZONE: Cell<Zone> = const { Cell::new(Zone::UTC) };
}

/// Begins a statement of a session with this zone.
pub(super) fn begin(zone: Zone) {
    ZONE.set(zone);
}

/// The zone of the session, or of the stored expression that is being bound.
pub(super) fn current() -> Zone {
    ZONE.get()
}

/// Binds a stored expression in its own zone, if it has one.
pub(super) fn within<T>(zone: Option<Zone>, bind: impl FnOnce() -> T) -> T {
    let outside = ZONE.replace(zone.unwrap_or_else(current));
    let bound = bind();
    ZONE.set(outside);
    bound
}

/// The zone as an argument of a kernel.
pub(super) fn argument() -> Expr {
    string(&current().name())
}

/// Whether adding an interval to an instant needs the calendar of the zone. Hours pass in all zones alike.
pub(super) fn needs_calendar(span: &Expr) -> bool {
    current() != Zone::UTC && !matches!(span, Expr::Literal(Literal { value: Value::Interval { months: 0, days: 0, .. }, .. }))
}

/// The offset of a RANGE frame over instants, as [`stoa_plan::FrameBound`] describes it.
pub(super) fn frame_offset(span: Literal) -> Result<Literal, SqlError> {
    if !needs_calendar(&Expr::Literal(span.clone())) {
        return Ok(span);
    }
    let ty = DataType::structure(vec![("span".to_owned(), span.ty), ("zone".to_owned(), DataType::Utf8)])?;
    Ok(Literal { ty, value: Value::Struct(vec![span.value, Value::Str(current().name())]) })
}

/// The arguments of a series of times, and the type of its values.
pub(super) fn series(bounds: Vec<Expr>, step: Expr) -> Result<(Vec<Expr>, DataType), SqlError> {
    let ty = if bounds.iter().any(is_instant) { DataType::Instant } else { DataType::Timestamp };
    let zone = (ty == DataType::Instant && needs_calendar(&step)).then(argument);
    let bounds = bounds.into_iter().map(|bound| cast(bound, ty));
    Ok((bounds.chain([Ok(step)]).chain(zone.map(Ok)).collect::<Result<_, _>>()?, ty))
}

pub(super) fn is_instant(expr: &Expr) -> bool {
    expr.data_type() == DataType::Instant
}

/// The local time of an instant. Other values are unchanged.
pub(super) fn local(value: Expr) -> Result<Expr, SqlError> {
    if is_instant(&value) { cast(value, DataType::Timestamp) } else { Ok(value) }
}

/// A string constant as the instant that it names, if it has an offset or a zone. Other values are unchanged.
pub(super) fn with_own_zone(value: Expr) -> Expr {
    let read =
        |zone| constant_text(&value).and_then(|_| CastRules::in_zone(zone).cast(value.clone(), DataType::Instant, false).ok());
    read(Zone::UTC).filter(|instant| read(Zone::Offset(3600)).as_ref() == Some(instant)).unwrap_or(value)
}

/// Whether a string has an offset or a zone, and the instant that it then names.
fn own_instant(binder: &mut Functions<'_, '_>, text: &Expr) -> Result<(Expr, Expr), SqlError> {
    let mut read =
        |zone: Zone| binder.copied(text).and_then(|text| within(Some(zone), || cast_as(text, DataType::Instant, true)));
    Ok((comparison(BinaryOp::Eq, read(Zone::UTC)?, read(Zone::Offset(3600))?)?, read(Zone::UTC)?))
}

/// `to_timestamp` of a string without a pattern. Only a constant can choose the type, so other strings give the local time.
pub(super) fn parsed(binder: &mut Functions<'_, '_>, text: Expr) -> Result<Expr, SqlError> {
    let text = with_own_zone(text);
    if is_instant(&text) {
        return Ok(text);
    }
    if matches!(text, Expr::Literal(_)) {
        return cast(text, DataType::Timestamp);
    }
    // A local time that the zone skips would not survive the round trip.
    let (has_zone, instant) = own_instant(binder, &text)?;
    chosen(vec![has_zone], vec![local(instant)?, cast(text, DataType::Timestamp)?])
}

/// Two times. A string beside an instant is an instant too, so that its offset counts.
pub(super) fn paired(a: Expr, b: Expr) -> Result<(Expr, Expr), SqlError> {
    let has_instant = is_instant(&a) || is_instant(&b);
    let read = |time: Expr| if has_instant && is_string(&time) { cast(time, DataType::Instant) } else { Ok(time) };
    Ok((read(a)?, read(b)?))
}

pub(super) fn is_string(value: &Expr) -> bool {
    is_text(value.data_type()) || value.data_type() == DataType::JsonMember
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

fn turned(function: OperatorFunction, value: Expr, zone: Expr, ty: DataType) -> Expr {
    folded(Expr::Function { function: Function::Operator(function), args: vec![value, zone], ty })
}

/// A nested value as TEXT. Unlike its JSON, that keeps NaN and infinities.
pub(super) fn nested_text(value: Expr) -> Expr {
    casts().nested_text(value)
}

/// `time AT TIME ZONE zone`: what its clocks show at a point in time, or the point in time at which they show something.
pub(super) fn at_zone(binder: &mut Functions<'_, '_>, time: Expr, zone: Expr) -> Result<Expr, SqlError> {
    if let Some(name) = constant_text(&zone) {
        Zone::parse(name).map_err(|error| crate::error::of_arrow(&error))?;
    }
    let (time, zone) = (with_own_zone(time), cast(zone, DataType::Utf8)?);
    if time.data_type() == DataType::Instant {
        return Ok(turned(OperatorFunction::ClockOf, retyped(time, DataType::Timestamp), zone, DataType::Timestamp));
    }
    if time.data_type() == DataType::Time {
        return Err(SqlError::new("AT TIME ZONE requires a TIMESTAMP, not a TIME"));
    }
    let in_zone = turned(OperatorFunction::InstantOf, cast(time.clone(), DataType::Timestamp)?, zone, DataType::Instant);
    if !is_string(&time) || matches!(time, Expr::Literal(_)) {
        return Ok(in_zone);
    }
    let (has_zone, instant) = own_instant(binder, &time)?;
    chosen(vec![has_zone], vec![instant, in_zone])
}

/// Values of which some are points in time and others are not, in one type.
pub(super) fn beside_others(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let converts = |expr: &Expr| {
        matches!(expr, Expr::Literal(_))
            || is_string(expr)
            || matches!(expr.data_type(), DataType::Instant | DataType::Timestamp | DataType::Date | DataType::Null)
    };
    if let Some(other) = exprs.iter().find(|expr| !converts(expr)) {
        return Err(SqlError::new(format!(
            "TIMESTAMPTZ and {} cannot be compared: add an explicit cast",
            other.data_type().name()
        )));
    }
    exprs.into_iter().map(|expr| cast(expr, DataType::Instant)).collect()
}

/// `left op right` where one of them is a point in time.
pub(super) fn arithmetic(op: BinaryOp, left: &Expr, right: &Expr) -> Result<Expr, SqlError> {
    use DataType::{Date, Instant, Interval, Time, Timestamp};
    let as_clock = |value: Expr| retyped(value, Timestamp);
    match (left.data_type(), op, right.data_type()) {
        (Interval | Time, BinaryOp::Add, Instant) => arithmetic(op, right, left),
        (Instant, BinaryOp::Add | BinaryOp::Sub, Time) => {
            let midnight = Expr::Literal(Literal { ty: Time, value: Value::Int(0) });
            arithmetic(op, left, &numbers::arithmetic(BinaryOp::Sub, right.clone(), midnight)?)
        }
        (Instant, BinaryOp::Add | BinaryOp::Sub, Interval) => {
            if !needs_calendar(right) {
                return Ok(retyped(numbers::arithmetic(op, as_clock(left.clone()), right.clone())?, Instant));
            }
            let negated = || folded(Expr::Unary { op: stoa_plan::UnaryOp::Negate, input: Box::new(right.clone()) });
            let span = if op == BinaryOp::Sub { negated() } else { right.clone() };
            let args = vec![as_clock(left.clone()), span, argument()];
            Ok(folded(Expr::Function { function: Function::Operator(OperatorFunction::AddInZone), args, ty: Instant }))
        }
        (_, BinaryOp::Sub, _)
            if [left, right].iter().all(|time| is_string(time) || matches!(time.data_type(), Instant | Timestamp | Date)) =>
        {
            let instant = |value: &Expr| cast(value.clone(), Instant).map(as_clock);
            numbers::arithmetic(op, instant(left)?, instant(right)?)
        }
        (a, _, b) => Err(SqlError::of_type(format!(
            "arithmetic on {} and {} is not supported: add or subtract an INTERVAL",
            a.name(),
            b.name()
        ))),
    }
}
