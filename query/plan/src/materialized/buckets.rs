//! The time buckets that date and time functions compute or depend on.

use super::grid::{Grid, SECOND};
use super::normalize::{integer, string, value};
use crate::functions::{Function, MySqlTimeFunction as M, OperatorFunction as O, TimeFunction as T};
use crate::{BinaryOp as B, DataType, Expr, Literal, Value};

/// If an expression is the start of the bucket of a timestamp: the position of that operand, and the grid.
pub(super) fn truncation(expr: &Expr) -> Option<(usize, Grid)> {
    match expr {
        Expr::Cast { input, ty: DataType::Date, .. } if input.data_type() == DataType::Timestamp => Some((0, Grid::DAYS)),
        Expr::Function { function: Function::Time(T::DateTrunc), args, .. } => Some((1, Grid::of_unit(string(args.first()?)?)?)),
        Expr::Function { function: Function::Time(T::DateBin), args, .. } => {
            let Value::Interval { months, days, nanos } = value(args.first()?)? else { return None };
            Some((1, Grid::of_interval(*months, *days, *nanos, args.get(2).map_or(Some(0), integer)?)?))
        }
        _ => None,
    }
}

/// If an expression depends on a date or timestamp only through its bucket: the position of that operand, and the grid.
pub(super) fn dependence(expr: &Expr) -> Option<(usize, Grid)> {
    truncation(expr).or_else(|| match expr {
        Expr::Binary { op, right, .. } if right.data_type() == DataType::Timestamp => match op {
            B::Lt | B::GtEq => Some((0, Grid::Split(integer(right)?))),
            B::LtEq | B::Gt => Some((0, Grid::Split(integer(right)?.checked_add(1)?))),
            _ => None,
        },
        Expr::Function { function, args, .. } => {
            let (at, grid) = function_dependence(*function, args)?;
            // A longer bucket would mix MySQL's zero date with other dates.
            Some((at, if matches!(function, Function::MySqlTime(_)) { grid.within_days()? } else { grid }))
        }
        _ => None,
    })
}

fn function_dependence(function: Function, args: &[Expr]) -> Option<(usize, Grid)> {
    match function {
        Function::Time(T::DatePart) | Function::MySqlTime(M::Extract) => {
            let field = string(args.first()?)?.to_ascii_lowercase();
            // The second half of a field such as `day_hour` is the finer one.
            let unit = match field.rsplit('_').next()? {
                "dow" | "isodow" | "doy" => "day",
                "isoyear" => "week",
                unit => unit,
            };
            Some((1, Grid::of_unit(unit)?))
        }
        Function::Time(T::DayOfWeek | T::Weekday | T::DayName | T::YearWeek) | Function::MySqlTime(M::Week) => {
            Some((0, Grid::DAYS))
        }
        Function::Time(T::WeekOfYear) => Some((0, Grid::of_unit("week")?)),
        Function::Time(T::MonthName | T::LastDay) => Some((0, Grid::of_unit("month")?)),
        _ => Some((0, Grid::of_unit(UNITS[pattern_units(function, args)?.into_iter().max()?])?)),
    }
}

const UNITS: [&str; 6] = ["year", "month", "day", "hour", "minute", "second"];

/// The pattern fields that depend on each of [`UNITS`].
type PatternFields = [&'static [&'static str]; 6];
const MYSQL: PatternFields =
    [&["%Y", "%y"], &["%m", "%c", "%M", "%b"], &["%d", "%e", "%W", "%a"], &["%H", "%k"], &["%i"], &["%s", "%S", "%T"]];
const STRFTIME: PatternFields =
    [&["%Y", "%y"], &["%m", "%B", "%b"], &["%d", "%e", "%F", "%A", "%a"], &["%H"], &["%M"], &["%S", "%T"]];
const POSTGRES: PatternFields = [&["YYYY"], &["MM", "Month", "Mon", "Q"], &["DD", "Day", "Dy"], &["HH24"], &["MI"], &["SS"]];

/// The positions in [`UNITS`] of the fields that a formatting function prints; `None` if any field is unknown.
fn pattern_units(function: Function, args: &[Expr]) -> Option<Vec<usize>> {
    let fields = match function {
        Function::Time(T::DateFormat) | Function::MySqlTime(M::Format) => MYSQL,
        Function::Time(T::Strftime) => STRFTIME,
        Function::Time(T::ToChar) => POSTGRES,
        _ => return None,
    };
    let (mut rest, mut units) = (string(args.get(1)?)?, vec![]);
    loop {
        rest = rest.trim_start_matches([' ', '-', '/', ':', '.', ',', '0', '1']);
        if rest.is_empty() {
            return Some(units);
        }
        let mut all = fields.iter().enumerate().flat_map(|(unit, names)| names.iter().map(move |name| (unit, *name)));
        let (unit, name) = all.find(|(_, name)| rest.starts_with(*name))?;
        units.push(unit);
        rest = &rest[name.len()..];
    }
}

/// The UTC offset in microseconds of a zone written as `+05:45`. The offsets of named zones vary.
pub(super) fn fixed_offset(zone: &Expr) -> Option<i64> {
    let &[sign @ (b'+' | b'-'), h1, h2, b':', m1, m2] = string(zone)?.as_bytes() else { return None };
    let number = |tens: u8, ones: u8| Some(i64::from(char::from(tens).to_digit(10)? * 10 + char::from(ones).to_digit(10)?));
    let offset = (number(h1, h2)? * 60 + number(m1, m2)?) * 60 * SECOND;
    Some(if sign == b'-' { -offset } else { offset })
}

fn timestamp_call(function: Function, args: Vec<Expr>) -> Expr {
    Expr::Function { function, args, ty: DataType::Timestamp }
}

/// For `date_trunc` in a time zone: the start of the bucket in local time, and the zone.
fn local_truncation(expr: &Expr) -> Option<(Expr, &Expr)> {
    let Expr::Function { function: Function::Operator(O::TruncateInZone), args, .. } = expr else { return None };
    let [unit, instant, zone] = &args[..] else { return None };
    let local = timestamp_call(Function::Operator(O::ClockOf), vec![instant.clone(), zone.clone()]);
    Some((timestamp_call(Function::Time(T::DateTrunc), vec![unit.clone(), local]), zone))
}

/// `date_trunc` in a time zone as a function of local time. Hours in a named zone have no such form, because they can repeat.
pub(super) fn through_local_time(expr: &Expr) -> Option<Expr> {
    let (start, zone) = local_truncation(expr)?;
    let is_unique = Grid::DAYS.refines(truncation(&start)?.1) || fixed_offset(zone).is_some();
    is_unique.then(|| timestamp_call(Function::Operator(O::InstantOf), vec![start, zone.clone()]))
}

/// For a key that names a bucket in another form, a [`truncation`] from which coarser buckets can be derived.
///
/// A shape groups by both. An additional key is always correct, and this one rarely splits a group.
pub(super) fn companion_key(key: &Expr) -> Option<Expr> {
    match key {
        Expr::Function { function: Function::Operator(O::TruncateInZone), .. } => local_truncation(key).map(|(start, _)| start),
        Expr::Function { function, args, .. } => {
            let units = pattern_units(*function, args)?;
            let finest = *units.iter().max()?;
            let time = args.first().filter(|time| time.data_type() == DataType::Timestamp)?;
            let unit = Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(UNITS[finest].into()) });
            let is_complete = finest > 0 && (0..finest).all(|coarser| units.contains(&coarser));
            is_complete.then(|| timestamp_call(Function::Time(T::DateTrunc), vec![unit, time.clone()]))
        }
        // `date_bin` in a time zone is `instant - (local - date_bin(local))`.
        Expr::Binary { op: B::Sub, right, ty: DataType::Timestamp, .. } => match &**right {
            Expr::Binary { op: B::Sub, right: start, .. } => truncation(start).map(|_| (**start).clone()),
            _ => None,
        },
        _ => None,
    }
}
