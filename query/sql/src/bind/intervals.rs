//! Dates, times and INTERVALs: their arithmetic, and INTERVALs as they are written.

use sqlparser::ast::{DateTimeField, Expr as Ast, Interval, Spanned, Value as Written};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use super::literals::{cast, folded, whole_days};
use super::numbers;
use super::{Calls, zones};
use crate::SqlError;

const TIMES: Function = Function::Operator(OperatorFunction::IntervalTimes);

/// Arithmetic of a TIME: it is that of a TIMESTAMP on some day, which is left out of the result.
fn of_clock(op: BinaryOp, left: &Expr, right: &Expr) -> Result<Option<Expr>, SqlError> {
    use DataType::{Date, Interval, Time, Timestamp};
    let instant = |value: &Expr| cast(value.clone(), Timestamp);
    let midnight = || Expr::Literal(Literal { ty: Timestamp, value: Value::Int(0) });
    Ok(Some(match (left.data_type(), op, right.data_type()) {
        (Time, BinaryOp::Add | BinaryOp::Sub, Interval) => cast(numbers::arithmetic(op, instant(left)?, right.clone())?, Time)?,
        (Time, BinaryOp::Sub, Time) => numbers::arithmetic(op, instant(left)?, instant(right)?)?,
        (Date | Timestamp, BinaryOp::Add | BinaryOp::Sub, Time) => {
            let since = numbers::arithmetic(BinaryOp::Sub, instant(right)?, midnight())?;
            numbers::arithmetic(op, instant(left)?, since)?
        }
        (Time, BinaryOp::Add | BinaryOp::Sub, DataType::Null) | (DataType::Null, BinaryOp::Add, Time) => super::null(Time),
        (Interval, BinaryOp::Add, Time) | (Time, BinaryOp::Add, Date | Timestamp) => return of_clock(op, right, left),
        _ => return Ok(None),
    }))
}

/// `left op right` if one of them is a date, a time or an INTERVAL.
pub(super) fn arithmetic(op: BinaryOp, left: &Expr, right: &Expr) -> Result<Option<Expr>, SqlError> {
    let is = |wanted: DataType| left.data_type() == wanted || right.data_type() == wanted;
    if is(DataType::Instant) && !is(DataType::Null) {
        return zones::arithmetic(op, left, right).map(Some);
    }
    if is(DataType::Time) {
        return of_clock(op, left, right);
    }
    let (left, right) = &if is(DataType::Date) { (in_days(left), in_days(right)) } else { (left.clone(), right.clone()) };
    use DataType::{Date, Int64, Interval, Null, Timestamp};
    let ty = match (left.data_type(), op, right.data_type()) {
        (Interval, BinaryOp::Mul, factor) if factor.is_numeric() => return Ok(Some(times(left, right)?)),
        (factor, BinaryOp::Mul, Interval) if factor.is_numeric() => return Ok(Some(times(right, left)?)),
        (Interval, BinaryOp::Div, divisor) if divisor.is_numeric() => {
            let one = Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(1.0) });
            let part = numbers::arithmetic(BinaryOp::Div, one, cast(right.clone(), DataType::Float64)?)?;
            return Ok(Some(times(left, &part)?));
        }
        // A DATE with hours is a TIMESTAMP, so that none is lost.
        (Date, BinaryOp::Add | BinaryOp::Sub, Interval) => {
            if is_whole(right) {
                Date
            } else {
                Timestamp
            }
        }
        (Interval, BinaryOp::Add, Date) => {
            if is_whole(left) {
                Date
            } else {
                Timestamp
            }
        }
        (Timestamp, BinaryOp::Add | BinaryOp::Sub, Interval) | (Interval, BinaryOp::Add, Timestamp) => Timestamp,
        (Interval, BinaryOp::Add | BinaryOp::Sub, Interval) => Interval,
        (Date, BinaryOp::Add | BinaryOp::Sub, days) if days.is_integer() => Date,
        (days, BinaryOp::Add, Date) if days.is_integer() => return arithmetic(op, right, left),
        (Date, BinaryOp::Sub, Date) => Int64,
        (Date | Timestamp, BinaryOp::Sub, Date | Timestamp) => Interval,
        (ty @ (Date | Timestamp | Interval), BinaryOp::Add | BinaryOp::Sub, Null)
        | (Null, BinaryOp::Add, ty @ (Date | Timestamp | Interval)) => {
            return Ok(Some(super::null(ty)));
        }
        _ => return Ok(None),
    };
    Ok(Some(Expr::Binary { op, left: Box::new(left.clone()), right: Box::new(right.clone()), ty }))
}

/// So many of a span that is written as a text.
pub(super) fn spans(one: &str, count: &Expr) -> Result<Expr, SqlError> {
    times(&of_text(one.to_owned())?, count)
}

fn times(span: &Expr, factor: &Expr) -> Result<Expr, SqlError> {
    let args = vec![span.clone(), cast(factor.clone(), DataType::Float64)?];
    Ok(folded(Expr::Function { function: TIMES, args, ty: DataType::Interval }))
}

/// `timestampadd(unit, count, time)`, where `one` is an INTERVAL of a unit. A DATE stays one if whole days or longer units are added.
pub(super) fn moved(time: Expr, count: &Expr, one: &Expr) -> Result<Expr, SqlError> {
    let is_date = time.data_type() == DataType::Date && count.data_type().is_integer() && is_whole(one);
    let sum = numbers::arithmetic(BinaryOp::Add, time, times(one, count)?)?;
    if is_date { cast(sum, DataType::Date) } else { Ok(sum) }
}

/// A constant INTERVAL of 24 hours as a day: what it is beside a DATE.
fn in_days(value: &Expr) -> Expr {
    match value {
        Expr::Literal(Literal { ty: DataType::Interval, value }) => {
            Expr::Literal(Literal { ty: DataType::Interval, value: whole_days(value.clone()) })
        }
        value => value.clone(),
    }
}

/// A number of days.
pub(super) fn days(count: &Expr) -> Result<Expr, SqlError> {
    times(&of_text("1 day".to_owned())?, count)
}

/// Whether an INTERVAL has no time for certain.
fn is_whole(span: &Expr) -> bool {
    match span {
        Expr::Literal(Literal { value: Value::Interval { nanos, .. }, .. }) => *nanos == 0,
        Expr::Literal(literal) => literal.value == Value::Null,
        Expr::Unary { op: UnaryOp::Negate, input } => is_whole(input),
        Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub, left, right, .. } => is_whole(left) && is_whole(right),
        _ => false,
    }
}

/// The name of a unit in the texts that casts read, and how many of it one is.
fn unit(field: &DateTimeField) -> Option<(&'static str, i64)> {
    use DateTimeField as F;
    Some(match field {
        F::Year | F::Years => ("year", 1),
        F::Quarter => ("month", 3),
        F::Month | F::Months => ("month", 1),
        F::Week(None) | F::Weeks => ("day", 7),
        F::Day | F::Days => ("day", 1),
        F::Hour | F::Hours => ("hour", 1),
        F::Minute | F::Minutes => ("minute", 1),
        F::Second | F::Seconds => ("second", 1),
        F::Millisecond | F::Milliseconds => ("millisecond", 1),
        F::Microsecond | F::Microseconds => ("microsecond", 1),
        F::Nanosecond | F::Nanoseconds => ("nanosecond", 1),
        F::Century => ("year", 100),
        F::Decade => ("year", 10),
        F::Millennium | F::Millenium => ("year", 1000),
        _ => return None,
    })
}

/// Units of time from the longest to the shortest, as MINUTE_SECOND and MINUTE TO SECOND name the first and the last.
const UNITS: [&str; 7] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND", "MICROSECOND"];

/// The text of a cast for `'1:30' MINUTE_SECOND`. Without all of its numbers the last ones are there.
fn of_parts(text: &str, units: &str) -> Option<String> {
    let place = |unit: &str| UNITS.iter().position(|known| *known == unit);
    let (first, last) = units.split_once('_')?;
    let units = UNITS.get(place(first)?..=place(last)?).filter(|units| units.len() > 1)?;
    let (sign, text) = match text.trim().strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", text.trim()),
    };
    // Seconds have a fraction, unless that is a unit of its own.
    let in_number = |c: char| c.is_ascii_digit() || (c == '.' && last == "SECOND");
    let mut numbers: Vec<String> = text.split(|c| !in_number(c)).filter(|part| !part.is_empty()).map(str::to_owned).collect();
    if last == "MICROSECOND" && numbers.len() > 1 {
        let fraction = numbers.pop()?;
        numbers.push(format!("{fraction:0<6}"));
    }
    let units = units.get(units.len().checked_sub(numbers.len())?..)?;
    let parts = numbers.iter().zip(units).map(|(number, unit)| format!("{sign}{number} {}", unit.to_ascii_lowercase()));
    Some(parts.collect::<Vec<_>>().join(" ")).filter(|text| !text.is_empty())
}

fn of_text(text: String) -> Result<Expr, SqlError> {
    cast(Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(text) }), DataType::Interval)
}

/// A number that is written as one or as a text, with its sign.
fn written(value: &Ast) -> Option<String> {
    match value {
        Ast::Value(value) => match &value.value {
            Written::Number(digits, _) => Some(digits.clone()),
            other => other.clone().into_string(),
        },
        Ast::Nested(inner) => written(inner),
        Ast::UnaryOp { op: sqlparser::ast::UnaryOperator::Minus, expr } => {
            written(expr).filter(|digits| !digits.starts_with('-')).map(|digits| format!("-{digits}"))
        }
        _ => None,
    }
}

impl Calls<'_, '_> {
    /// `INTERVAL '1' MONTH`, `INTERVAL '1 day 02:30'`, `INTERVAL n DAY`.
    pub(super) fn interval(&mut self, interval: &Interval) -> Result<Expr, SqlError> {
        let place = interval.value.span().start;
        let units = match (&interval.leading_field, &interval.last_field) {
            (Some(DateTimeField::Custom(units)), None) => Some(units.value.to_ascii_uppercase()),
            (Some(first), Some(last)) => Some(format!("{first}_{last}").to_ascii_uppercase()),
            _ => None,
        };
        if let Some(units) = units {
            let text = written(&interval.value).and_then(|text| of_parts(&text, &units));
            let message = || {
                format!(
                    "INTERVAL ... {} requires a string with these units, as in INTERVAL '1 02:30' DAY_MINUTE",
                    units.replace('_', " TO ")
                )
            };
            return of_text(text.ok_or_else(|| SqlError::at(message(), place))?);
        }
        let Some(field) = &interval.leading_field else {
            let text = written(&interval.value)
                .ok_or_else(|| SqlError::at("INTERVAL requires a string, or a number and a unit", place))?;
            let is_number = text.trim().parse::<f64>().is_ok();
            let interval = of_text(if is_number { format!("{text} seconds") } else { text });
            return interval.map_err(|error| error.placed(place));
        };
        let Some((name, times)) = unit(field) else {
            return Err(SqlError::at(format!("unknown INTERVAL unit {field}"), place));
        };
        let one = of_text(format!("{times} {name}"))?;
        match written(&interval.value) {
            Some(count) if count.trim().parse::<f64>().is_err() => {
                Err(SqlError::at(format!("invalid value '{count}' for interval unit {field}"), place))
            }
            Some(count) if times == 1 => of_text(format!("{} {name}", count.trim())),
            Some(count) => {
                let count = cast(Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(count) }), DataType::Float64)?;
                self::times(&one, &count)
            }
            None => {
                let count = self.expr(&interval.value)?;
                self::times(&one, &count)
            }
        }
    }
}
