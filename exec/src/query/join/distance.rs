//! How far apart a condition lets two values be: `abs(a.x - b.x) < 5`, `b.time - a.time < INTERVAL '1 hour'`,
//! `date_diff('day', a.day, b.day) BETWEEN 0 AND 7`.
//!
//! The bounds may be wider than the condition, never narrower: it is still evaluated for the pairs within them.

use stoa_functions::calendar::DAY;
use stoa_functions::unit::Unit;
use stoa_plan::functions::{Function, NumberFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use crate::expression::bounds;

/// Microseconds of a second.
const SECOND: f64 = 1e6;
/// Far more than the share by which rounding changes a DOUBLE.
const ROUNDING: f64 = 1e-12;
/// The same of a FLOAT.
const FLOAT_ROUNDING: f64 = 1e-6;

/// The bounds of `left - right`, in the unit in which both are stored.
pub(super) struct Distance<'a> {
    pub left: &'a Expr,
    pub right: &'a Expr,
    pub within: Within,
}

/// Inclusive bounds; infinite where there is none.
#[derive(Clone, Copy)]
pub(super) struct Within {
    pub low: f64,
    pub high: f64,
}

impl Within {
    /// Those of a number before it was cut to a whole one.
    fn uncut(self) -> Within {
        Within { low: self.low - 1.0, high: self.high + 1.0 }
    }

    /// Those of a multiple by a factor from `least` to `most`, which are positive.
    fn times(self, least: f64, most: f64) -> Within {
        let (least, most) = (least * (1.0 - ROUNDING), most * (1.0 + ROUNDING));
        Within { low: (self.low * least).min(self.low * most), high: (self.high * least).max(self.high * most) }
    }

    fn scaled(self, factor: f64) -> Within {
        self.times(factor, factor)
    }
}

/// The distances that conjuncts bound, each pair of values once.
pub(super) fn distances<'a>(conjuncts: &[&'a Expr]) -> Vec<Distance<'a>> {
    let mut all: Vec<Distance<'a>> = vec![];
    for new in conjuncts.iter().filter_map(|conjunct| of_conjunct(conjunct)) {
        match all.iter_mut().find(|known| (known.left, known.right) == (new.left, new.right)) {
            Some(Distance { within, .. }) => {
                *within = Within { low: within.low.max(new.within.low), high: within.high.min(new.within.high) };
            }
            None => all.push(new),
        }
    }
    // A difference that is no number is above every bound.
    let is_float = |value: &Expr| matches!(value.data_type(), DataType::Float32 | DataType::Float64);
    all.retain(|distance| !is_float(distance.left) || distance.within.high.is_finite());
    all
}

fn of_conjunct(conjunct: &Expr) -> Option<Distance<'_>> {
    let Expr::Binary { op, left, right, .. } = conjunct else { return None };
    let (value, op, bound) = match number(right) {
        Some(bound) => (left, *op, bound),
        None => (right, op.mirrored()?, number(left)?),
    };
    let within = match op {
        BinaryOp::Lt | BinaryOp::LtEq => Within { low: f64::NEG_INFINITY, high: bound },
        BinaryOp::Gt | BinaryOp::GtEq => Within { low: bound, high: f64::INFINITY },
        BinaryOp::Eq => Within { low: bound, high: bound },
        _ => return None,
    };
    below(value, within.scaled(1.0))
}

/// A finite constant; of an interval its microseconds.
fn number(expr: &Expr) -> Option<f64> {
    let Expr::Literal(Literal { ty, value }) = expr else { return None };
    match (value, ty) {
        (Value::Int(value), _) if ty.is_integer() => Some(*value as f64),
        (Value::Float(value), DataType::Float64) => value.is_finite().then_some(*value),
        (Value::Float(value), DataType::Float32) => Some(f64::from(*value as f32)).filter(|value| value.is_finite()),
        (Value::Decimal(value), DataType::Decimal { scale, .. }) => Some(*value as f64 / 10f64.powi((*scale).into())),
        (Value::Interval { months: 0, days, nanos }, _) => Some(f64::from(*days) * DAY as f64 + *nanos as f64 / 1e3),
        _ => None,
    }
}

/// The distance that a value within bounds is made of.
fn below(value: &Expr, within: Within) -> Option<Distance<'_>> {
    match value {
        Expr::Cast { input, ty: DataType::Float64, .. } if input.data_type().is_numeric() => below(input, within.scaled(1.0)),
        Expr::Cast { input, ty, .. } if input.data_type().is_integer() && ty.is_numeric() && *ty != DataType::Float32 => {
            below(input, within)
        }
        Expr::Binary { op: BinaryOp::Sub, left, right, .. } => difference(left, right, within),
        Expr::Binary { op: BinaryOp::Div, left, right, ty } => {
            let divisor = number(right)
                .filter(|divisor| *divisor > 0.0 && left.data_type().is_numeric() && right.data_type().is_numeric())?;
            below(left, if *ty == DataType::Float64 { within } else { within.uncut() }.scaled(divisor))
        }
        Expr::Function { function, args, .. } => match (function, &args[..]) {
            (Function::Number(NumberFunction::Abs), [value]) => below(value, Within { low: -within.high, ..within }),
            (Function::Time(TimeFunction::DateDiff | TimeFunction::TimestampDiff), [unit, start, end]) => {
                let (least, most) = match Unit::parse(text(unit)?).ok()? {
                    Unit::Fixed(length, _) => (length as f64, length as f64),
                    Unit::Months(months, _) => ((28 * months) as f64 * DAY as f64, (31 * months) as f64 * DAY as f64),
                };
                difference(end, start, within.uncut().times(least, most))
            }
            _ => below(of_epoch(value).filter(|span| span.data_type() == DataType::Interval)?, within.scaled(SECOND).uncut()),
        },
        _ => None,
    }
}

/// The distance of two values, whose difference is in microseconds if they are times.
fn difference<'a>(left: &'a Expr, right: &'a Expr, within: Within) -> Option<Distance<'a>> {
    let day = |time: &'a Expr| match time {
        Expr::Cast { input, ty: DataType::Timestamp, .. } if input.data_type() == DataType::Date => Some(&**input),
        _ => None,
    };
    let time = |seconds: &'a Expr| of_epoch(seconds).filter(|time| time.data_type() == DataType::Timestamp);
    if let Some((left, right)) = time(left).zip(time(right)) {
        // Seconds of an epoch are rounded, but not by a millisecond.
        return difference(left, right, within.scaled(1e3).uncut().scaled(SECOND / 1e3));
    }
    if let Some((left, right)) = day(left).zip(day(right)) {
        return difference(left, right, within.scaled(1.0 / DAY as f64));
    }
    let within = match compared_as(left.data_type(), right.data_type())? {
        DataType::Decimal { scale, .. } => within.scaled(10f64.powi(scale.into())),
        DataType::Float32 => within.times(1.0 - FLOAT_ROUNDING, 1.0 + FLOAT_ROUNDING),
        DataType::Float64 | DataType::Date | DataType::Timestamp => within,
        ty if ty.is_integer() => within,
        _ => return None,
    };
    Some(Distance { left, right, within })
}

/// The type in which two values are put in order: one that has all values of both.
pub(super) fn compared_as(a: DataType, b: DataType) -> Option<DataType> {
    let wide = DataType::Decimal { precision: 38, scale: bounds::scale(a).max(bounds::scale(b)) as i8 };
    if a == b { Some(a) } else { [a, b, wide].into_iter().find(|ty| holds(*ty, a) && holds(*ty, b)) }
}

/// Whether a type of integers or decimals has all values of another one.
fn holds(ty: DataType, other: DataType) -> bool {
    let ranges = bounds::of_type(ty).zip(bounds::of_type(other)).filter(|_| ty.is_numeric() && other.is_numeric());
    let unit = u32::try_from(bounds::scale(ty) - bounds::scale(other)).ok().and_then(bounds::power_of_ten);
    ranges.zip(unit).is_some_and(|((wide, narrow), unit)| wide.0 / unit <= narrow.0 && narrow.1 <= wide.1 / unit)
}

fn text(expr: &Expr) -> Option<&str> {
    if let Expr::Literal(Literal { value: Value::Str(text), .. }) = expr { Some(text) } else { None }
}

/// What an expression is the seconds of.
fn of_epoch(expr: &Expr) -> Option<&Expr> {
    let Expr::Function { function: Function::Time(TimeFunction::DatePart), args, .. } = expr else { return None };
    let [field, value] = &args[..] else { return None };
    text(field)?.eq_ignore_ascii_case("epoch").then_some(value)
}
