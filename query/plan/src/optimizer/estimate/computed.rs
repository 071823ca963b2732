//! Expressions with far fewer values than their columns: parts of times, remainders, conditions and what these choose.

use super::Estimate;
use crate::functions::{Function, MySqlTimeFunction, NumberFunction, TextFunction, TimeFunction};
use crate::{BinaryOp, DataType, Expr, Literal, Value};

const DAY: f64 = 86_400.0;
/// Seconds between the times of a column of which nothing is known: five years.
const UNKNOWN_SPAN: f64 = 1826.0 * DAY;
/// Lengths that the strings of a column have.
const LENGTHS: f64 = 200.0;
/// Values that a character of a string has.
const CHARACTERS: f64 = 30.0;

/// The most values that an expression has, about; `None` if it may have one for each combination of those of its columns.
pub fn most_values(expr: &Expr, input: &Estimate) -> Option<f64> {
    match expr {
        _ if expr.data_type() == DataType::Bool => Some(2.0),
        Expr::Cast { input: time, ty: DataType::Date, .. } if time.data_type() != DataType::Utf8 => Some(steps(time, DAY, input)),
        Expr::Cast { input: value, .. } => Some(input.distinct(value)),
        Expr::Case { branches, otherwise, .. } => {
            Some(branches.iter().map(|(_, value)| value).chain(otherwise.as_deref()).map(|value| input.distinct(value)).sum())
        }
        Expr::Binary { op: BinaryOp::Mod, right, ty, .. } if ty.is_integer() => number(right).map(f64::abs),
        Expr::Binary { op: BinaryOp::BitAnd, right, .. } if let Some(mask @ 0.0..) = number(right) => {
            Some(f64::from((mask as u64).count_ones()).exp2())
        }
        Expr::Binary { op: BinaryOp::Div, ty, .. } if ty.is_integer() => width(expr, input),
        Expr::Binary { left, right, .. } => Some(input.distinct(left) * input.distinct(right)),
        Expr::Function { function: Function::Time(function), args, .. } => of_time(*function, args, input),
        Expr::Function { function, args, .. } => match (function, &args[..]) {
            (Function::Number(NumberFunction::Floor | NumberFunction::Ceil | NumberFunction::Round), [value]) => {
                width(value, input)
            }
            (Function::MySqlTime(MySqlTimeFunction::Extract), _) => of_time(TimeFunction::DatePart, args, input),
            (Function::MySqlTime(MySqlTimeFunction::Format), _) => of_time(TimeFunction::DateFormat, args, input),
            (Function::Text(TextFunction::Length | TextFunction::OctetLength), _) => Some(LENGTHS),
            (Function::Text(TextFunction::Left | TextFunction::Right), [_, length])
            | (Function::Text(TextFunction::Substring | TextFunction::Mid), [_, _, length]) => {
                number(length).filter(|length| *length >= 0.0).map(|length| CHARACTERS.powf(length))
            }
            _ => Some(args.iter().map(|arg| input.distinct(arg)).product()),
        },
        _ => None,
    }
}

fn number(expr: &Expr) -> Option<f64> {
    match expr {
        Expr::Literal(literal) => super::place(&literal.value, literal.ty, None),
        Expr::Cast { input, .. } => number(input),
        _ => None,
    }
}

/// The whole numbers between the least and the greatest value.
fn width(expr: &Expr, input: &Estimate) -> Option<f64> {
    match expr {
        Expr::Column(id, DataType::Utf8) => input.columns.get(id).map(|column| column.distinct),
        Expr::Column(id, _) => input.columns.get(id).and_then(|column| Some(column.max? - column.min? + 1.0)),
        Expr::Cast { input: value, .. } => width(value, input),
        Expr::Binary { op: BinaryOp::Div, left, right, .. } => Some(width(left, input)? / number(right)?.abs().max(1e-9) + 1.0),
        _ => None,
    }
}

fn of_time(function: TimeFunction, args: &[Expr], input: &Estimate) -> Option<f64> {
    use TimeFunction as T;
    let unit = |unit: &Expr| match unit {
        Expr::Literal(Literal { value: Value::Str(name), .. }) => time_unit(name),
        _ => None,
    };
    match (function, args) {
        (T::DateTrunc, [name, time]) => unit(name).map(|(seconds, _)| steps(time, seconds, input)),
        (T::DatePart, [name, time]) => unit(name).map(|(seconds, values)| steps(time, seconds, input).min(values)),
        (T::DateBin, [Expr::Literal(Literal { value: Value::Interval { months, days, nanos }, .. }), time, ..]) => {
            Some(steps(time, (f64::from(*months) * 30.0 + f64::from(*days)) * DAY + *nanos as f64 / 1e9, input))
        }
        (T::Date, [time]) => Some(steps(time, DAY, input)),
        (T::YearWeek | T::WeekOfYear, [time, ..]) => Some(steps(time, 7.0 * DAY, input)),
        (T::LastDay | T::MonthName, [time]) => Some(steps(time, 30.0 * DAY, input)),
        (T::DayOfWeek | T::Weekday | T::DayName, _) => Some(7.0),
        // Times are grouped by patterns for days and longer units, or else for hours.
        (T::ToChar | T::DateFormat | T::Strftime, [time, _]) => Some(steps(time, 3600.0, input)),
        _ => None,
    }
}

/// The seconds of a unit of time, and the values that it has as a part of a time.
fn time_unit(name: &str) -> Option<(f64, f64)> {
    Some(match name.to_ascii_lowercase().trim_end_matches('s') {
        "second" => (1.0, 60.0),
        "minute" => (60.0, 60.0),
        "hour" => (3600.0, 24.0),
        "day" => (DAY, 31.0),
        "dow" | "isodow" | "dayofweek" => (DAY, 7.0),
        "doy" | "dayofyear" => (DAY, 366.0),
        "week" => (7.0 * DAY, 53.0),
        "month" => (30.4 * DAY, 12.0),
        "quarter" => (91.3 * DAY, 4.0),
        "year" | "isoyear" => (365.25 * DAY, f64::MAX),
        _ => return None,
    })
}

/// How many steps of so many seconds the values of a time lie in.
fn steps(time: &Expr, seconds: f64, input: &Estimate) -> f64 {
    match time {
        Expr::Cast { input: time, .. } => steps(time, seconds, input),
        _ => {
            let span = match time.data_type() {
                DataType::Date => width(time, input).map(|days| days * DAY),
                DataType::Timestamp | DataType::Instant | DataType::Time => width(time, input).map(|micros| micros / 1e6),
                _ => None,
            };
            (span.unwrap_or(UNKNOWN_SPAN) / seconds.max(1e-6)).ceil()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ColumnEstimate;
    use super::*;
    use crate::ColumnId;

    #[test]
    fn parts_of_times_and_numbers_have_few_values() {
        let column = |id, most| (ColumnId(id), ColumnEstimate { min: Some(0.0), max: Some(most), ..ColumnEstimate::of(1e6) });
        let input = Estimate { rows: 1e6, unfiltered: 1e6, columns: [column(0, 89.5 * DAY * 1e6), column(1, 9e6)].into() };
        let (time, count) = (Expr::Column(ColumnId(0), DataType::Timestamp), Expr::Column(ColumnId(1), DataType::Int64));
        let by_unit = |function, unit: &str| {
            let unit = Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(unit.into()) });
            input.distinct(&Expr::Function {
                function: Function::Time(function),
                args: vec![unit, time.clone()],
                ty: DataType::Int64,
            })
        };
        assert_eq!((by_unit(TimeFunction::DateTrunc, "day"), by_unit(TimeFunction::DateTrunc, "MONTH")), (90.0, 3.0));
        assert_eq!((by_unit(TimeFunction::DatePart, "hour"), by_unit(TimeFunction::DatePart, "epoch")), (24.0, 1e6));
        assert_eq!(input.distinct(&time.clone().cast(DataType::Date)), 90.0);
        let hundred = Box::new(Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(100) }));
        let with =
            |op| input.distinct(&Expr::Binary { op, left: Box::new(count.clone()), right: hundred.clone(), ty: DataType::Int64 });
        assert_eq!([BinaryOp::Mod, BinaryOp::Div, BinaryOp::Add].map(|op| with(op).floor()), [100.0, 90_001.0, 1e6]);
    }
}
