//! Further spellings of PostgreSQL, MySQL, DuckDB and others, written in terms of what the binder knows.

use sqlparser::ast::{
    AccessExpr, Array, BinaryOperator, CastKind, DataType as SqlType, DateTimeField, Expr as Ast, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, Interval, ObjectName, Value as Written,
};
use stoa_plan::functions::{Function as Called, OperatorFunction};
use stoa_plan::{DataType, Expr};

use super::expression::constant_text;
use super::literals::{cast, folded};
use super::spelling::{binary, call, plain_args};
use super::{Expressions, Functions, arrays, rows, template};
use crate::{SqlError, types};

pub(super) fn text(value: &str) -> Ast {
    Ast::value(Written::SingleQuotedString(value.to_owned()))
}

pub(super) fn number(value: usize) -> Ast {
    Ast::value(Written::Number(value.to_string(), false))
}

pub(super) fn as_type(value: Ast, data_type: SqlType) -> Ast {
    Ast::Cast { kind: CastKind::Cast, expr: Box::new(value), data_type, array: false, format: None }
}

fn timestamp() -> SqlType {
    SqlType::Datetime(None)
}

fn time() -> SqlType {
    SqlType::Time(None, sqlparser::ast::TimezoneInfo::None)
}

fn sum(left: Ast, right: Ast) -> Ast {
    binary(Box::new(left), BinaryOperator::Plus, Box::new(right))
}

fn difference(left: Ast, right: Ast) -> Ast {
    Ast::Nested(Box::new(binary(Box::new(left), BinaryOperator::Minus, Box::new(right))))
}

pub(super) fn string(written: &Ast) -> Option<&str> {
    match written {
        Ast::Value(value) => match &value.value {
            Written::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}

/// Units of MAKE_INTERVAL in their order.
const UNITS: [(&str, DateTimeField, usize); 7] = [
    ("years", DateTimeField::Year, 1),
    ("months", DateTimeField::Month, 1),
    ("weeks", DateTimeField::Day, 7),
    ("days", DateTimeField::Day, 1),
    ("hours", DateTimeField::Hour, 1),
    ("mins", DateTimeField::Minute, 1),
    ("secs", DateTimeField::Second, 1),
];

/// `make_interval(days => 3)`, `make_interval(0, 1)`.
fn make_interval(function: &Function) -> Option<Ast> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let part = |(at, arg): (usize, &FunctionArg)| {
        let (unit, count) = match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(count)) => (UNITS.get(at)?, count),
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(count), .. } => {
                (UNITS.iter().find(|(unit, ..)| name.value.eq_ignore_ascii_case(unit))?, count)
            }
            FunctionArg::ExprNamed { name: Ast::Identifier(name), arg: FunctionArgExpr::Expr(count), .. } => {
                (UNITS.iter().find(|(unit, ..)| name.value.eq_ignore_ascii_case(unit))?, count)
            }
            _ => return None,
        };
        let one = Ast::Interval(Interval {
            value: Box::new(text(&unit.2.to_string())),
            leading_field: Some(unit.1.clone()),
            leading_precision: None,
            last_field: None,
            fractional_seconds_precision: None,
        });
        Some(binary(Box::new(Ast::Nested(Box::new(count.clone()))), BinaryOperator::Multiply, Box::new(one)))
    };
    let parts = list.args.iter().enumerate().map(part).collect::<Option<Vec<_>>>()?;
    parts.into_iter().reduce(sum)
}

/// A text that is a time of day, or a date and time, as that.
fn clock(value: &Ast) -> Ast {
    match string(value) {
        Some(written) => as_type(value.clone(), if written.contains('-') { timestamp() } else { time() }),
        None => value.clone(),
    }
}

/// A text that is a date, with or without a time, as that.
pub(super) fn date_or_time(value: &Ast) -> Ast {
    match string(value) {
        Some(written) => as_type(value.clone(), if written.contains(':') { timestamp() } else { SqlType::Date }),
        None => value.clone(),
    }
}

/// `to_number('1,234.5', '9,999.9')` by a pattern that is written out.
fn to_number(value: &Ast, pattern: &Ast) -> Option<Ast> {
    let pattern = string(pattern)?.to_ascii_uppercase();
    let known = pattern.chars().all(|character| "90.,DGSL$FM ".contains(character));
    let scale = pattern.split_once(['.', 'D']).map_or(0, |(_, behind)| behind.matches(['9', '0']).count());
    let digits = call("regexp_replace", vec![value.clone(), text("[^0-9.+-]"), text(""), text("g")]);
    let ty = SqlType::Decimal(sqlparser::ast::ExactNumberInfo::PrecisionAndScale(38, i64::try_from(scale).ok()?));
    known.then(|| as_type(digits, ty))
}

/// A pattern of GLOB as a regular expression for the whole text: `*`, `?`, `[a-c]` and `[!a-c]`.
fn glob(pattern: &str) -> String {
    let (mut expression, mut in_class) = (String::from("^"), false);
    for character in pattern.chars() {
        match (character, in_class) {
            ('*', false) => expression.push_str(".*"),
            ('?', false) => expression.push('.'),
            ('!' | '^', true) if expression.ends_with('[') && !expression.ends_with("\\[") => expression.push('^'),
            ('[', false) | (']' | '-', true) => {
                in_class = character != ']';
                expression.push(character);
            }
            _ if "\\.+*?()|[]{}^$&~".contains(character) => expression.extend(['\\', character]),
            _ => expression.push(character),
        }
    }
    expression + "$"
}

/// A percentile for each of several shares that are written out, as an array: `quantile_cont(x, [0.25, 0.5])`,
/// `percentile_cont(ARRAY[0.25, 0.5]) WITHIN GROUP (ORDER BY x)`.
fn several_shares(name: &str, function: &Function) -> Option<Ast> {
    let names = ["percentile_cont", "percentile_disc", "quantile_cont", "quantile_disc", "quantile", "approx_quantile"];
    let FunctionArguments::List(list) = &function.args else { return None };
    let (true, Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Array(shares))))) = (names.contains(&name), list.args.last())
    else {
        return None;
    };
    let one = |share: &Ast| {
        let mut call = function.clone();
        if let FunctionArguments::List(list) = &mut call.args {
            list.args.pop();
            list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(share.clone())));
        }
        Ast::Function(call)
    };
    Some(Ast::Array(Array { elem: shares.elem.iter().map(one).collect(), named: false }))
}

/// `max(x, n)` and `min(x, n)`, which are `arg_max(x, x, n)` and `arg_min(x, x, n)`.
pub(super) fn extremes(name: &str, function: &Function) -> Option<Ast> {
    let ("min" | "max", FunctionArguments::List(list)) = (name, &function.args) else { return None };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(value)), _] = &list.args[..] else { return None };
    super::defined::expanded(&format!("arg_{name}"), &with_receiver(function, value.clone())?)
}

/// What takes the place of a call, if anything does.
pub(super) fn called(name: &str, function: &Function) -> Option<Ast> {
    if name == "make_interval" {
        return make_interval(function);
    }
    if let Some(several) = several_shares(name, function) {
        return Some(several);
    }
    let args = plain_args(function)?;
    of_times(name, &args).or_else(|| of_other_values(name, &args))
}

/// What takes the place of a function of dates and times.
fn of_times(name: &str, args: &[Ast]) -> Option<Ast> {
    let first_day = || as_type(text("0001-01-01"), SqlType::Date);
    match (name, args) {
        ("make_timestamptz", [_, _, _, _, _, _]) => {
            Some(as_type(of_times("make_timestamp", args)?, SqlType::Timestamp(None, sqlparser::ast::TimezoneInfo::Tz)))
        }
        ("make_timestamptz", [fields @ .., zone]) => {
            Some(Ast::AtTimeZone { timestamp: Box::new(of_times("make_timestamp", fields)?), time_zone: Box::new(zone.clone()) })
        }
        ("make_timestamp", [year, month, day, hour, minute, second]) => {
            let date = call("make_date", vec![year.clone(), month.clone(), day.clone()]);
            Some(sum(date, call("make_time", vec![hour.clone(), minute.clone(), second.clone()])))
        }
        ("makedate", [year, day]) => {
            Some(sum(call("make_date", vec![year.clone(), number(1), number(1)]), difference(day.clone(), number(1))))
        }
        ("time_bucket", [width, time, offset @ Ast::Interval(_)]) => {
            Some(sum(call("time_bucket", vec![width.clone(), difference(time.clone(), offset.clone())]), offset.clone()))
        }
        ("time_bucket", [_, _, _]) => Some(call("date_bin", args.to_vec())),
        ("timestamp", [value]) => Some(as_type(value.clone(), timestamp())),
        ("timestamp", [date, clock]) => Some(sum(as_type(date.clone(), timestamp()), as_type(clock.clone(), time()))),
        ("time_format", [value, pattern]) => Some(call("date_format", vec![as_type(value.clone(), time()), pattern.clone()])),
        ("from_unixtime", [seconds, pattern]) => {
            Some(call("date_format", vec![call("from_unixtime", vec![seconds.clone()]), pattern.clone()]))
        }
        ("addtime", [value, span]) if string(span).is_some() => {
            Some(sum(clock(value), as_type(span.clone(), SqlType::Interval { fields: None, precision: None })))
        }
        ("subtime", [value, span]) if string(span).is_some() => {
            Some(difference(clock(value), as_type(span.clone(), SqlType::Interval { fields: None, precision: None })))
        }
        // MySQL counts days from the year 0.
        ("to_days", [date]) => Some(sum(difference(as_type(date.clone(), SqlType::Date), first_day()), number(366))),
        ("from_days", [days]) => Some(sum(first_day(), difference(days.clone(), number(366)))),
        ("microsecond", [value]) => {
            let all = call("date_part", vec![text("microsecond"), value.clone()]);
            Some(binary(Box::new(all), BinaryOperator::Modulo, Box::new(number(1_000_000))))
        }
        ("isodow" | "epoch", [value]) => Some(call("date_part", vec![text(name), value.clone()])),
        ("date_add" | "adddate", [time, span]) if string(time).is_some() => Some(sum(date_or_time(time), span.clone())),
        ("date_sub" | "subdate", [time, span]) if string(time).is_some() => Some(difference(date_or_time(time), span.clone())),
        // SQLite has the pattern first.
        ("strftime", [pattern, time])
            if string(pattern).is_some_and(|pattern| pattern.contains('%'))
                && !string(time).is_some_and(|time| time.contains('%')) =>
        {
            Some(call("strftime", vec![date_or_time(time), pattern.clone()]))
        }
        ("getdate", []) => Some(call("localtimestamp", vec![])),
        ("eomonth", [date]) => Some(call("last_day", vec![date.clone()])),
        _ => None,
    }
}

/// What takes the place of a function of texts or numbers.
fn of_other_values(name: &str, args: &[Ast]) -> Option<Ast> {
    match (name, args) {
        ("glob", [pattern, value]) => {
            Some(binary(Box::new(value.clone()), BinaryOperator::PGRegexMatch, Box::new(text(&glob(string(pattern)?)))))
        }
        ("num_nulls" | "num_nonnulls", values) => {
            let test = if name == "num_nulls" { Ast::IsNull } else { Ast::IsNotNull };
            let counts = values.iter().map(|value| as_type(test(Box::new(value.clone())), SqlType::BigInt(None)));
            template::joined(counts, &BinaryOperator::Plus)
        }
        ("oct", [value]) => Some(call("conv", vec![value.clone(), number(10), number(8)])),
        ("unicode", [value]) => Some(call("ascii", vec![value.clone()])),
        ("zeroifnull", [value]) => Some(call("coalesce", vec![value.clone(), number(0)])),
        ("nullifzero", [value]) => Some(call("nullif", vec![value.clone(), number(0)])),
        ("to_number", [value]) => Some(as_type(value.clone(), crate::types::any_decimal())),
        ("to_number", [value, pattern]) => to_number(value, pattern),
        _ => None,
    }
}

/// PostgreSQL's names of times: `'today'::DATE`, `TIMESTAMP 'now'`.
fn named_time(value: &str, ty: &SqlType) -> Option<Ast> {
    let wanted = types::from_sql(ty).ok()?;
    if !matches!(wanted, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant) {
        return None;
    }
    let today = || call("current_date", vec![]);
    Some(match value.trim().to_ascii_lowercase().as_str() {
        "now" if wanted == DataType::Instant => call("now", vec![]),
        "now" => as_type(call("localtimestamp", vec![]), ty.clone()),
        "epoch" => as_type(text("1970-01-01 00:00:00+00"), ty.clone()),
        _ if wanted == DataType::Time => return None,
        "today" => as_type(today(), ty.clone()),
        "tomorrow" => as_type(sum(today(), number(1)), ty.clone()),
        "yesterday" => as_type(difference(today(), number(1)), ty.clone()),
        _ => return None,
    })
}

/// `(start, end) OVERLAPS (start, end)`, where an end may be an INTERVAL from the start on.
fn overlaps(left: &[Ast], right: &[Ast]) -> Option<Ast> {
    let ends = |span: &[Ast]| {
        let [start, end] = span else { return None };
        let end = if let Ast::Interval(_) = end { sum(start.clone(), end.clone()) } else { end.clone() };
        let both = vec![start.clone(), end];
        Some((call("least", both.clone()), call("greatest", both)))
    };
    let ((from, to), (other_from, other_to)) = (ends(left)?, ends(right)?);
    let compare = |left: &Ast, op, right: &Ast| Box::new(binary(Box::new(left.clone()), op, Box::new(right.clone())));
    let before = compare(&from, BinaryOperator::Lt, &other_to);
    let meets = Box::new(binary(before, BinaryOperator::And, compare(&other_from, BinaryOperator::Lt, &to)));
    // Points in time too.
    Some(binary(meets, BinaryOperator::Or, compare(&from, BinaryOperator::Eq, &other_from)))
}

/// `x LIKE ANY (ARRAY['a%', 'b%'])`, `x LIKE ANY ('a%', 'b%')`.
fn like_any(written: &Ast) -> Option<Ast> {
    let (Ast::Like { any: true, negated, pattern, .. } | Ast::ILike { any: true, negated, pattern, .. }) = written else {
        return None;
    };
    let patterns = match &**pattern {
        Ast::Tuple(patterns) => patterns.clone(),
        other => arrays::elements(other)?,
    };
    // Each copy would otherwise clone all patterns.
    let mut bare = written.clone();
    if let Ast::Like { pattern, .. } | Ast::ILike { pattern, .. } = &mut bare {
        **pattern = text("");
    }
    let one = |wanted: Ast| {
        let mut single = bare.clone();
        if let Ast::Like { any, pattern, negated, .. } | Ast::ILike { any, pattern, negated, .. } = &mut single {
            (*any, *negated) = (false, false);
            **pattern = wanted;
        }
        single
    };
    let any = template::joined(patterns.into_iter().map(one), &BinaryOperator::Or)?;
    let any = Ast::Nested(Box::new(any));
    Some(if *negated { Ast::UnaryOp { op: sqlparser::ast::UnaryOperator::Not, expr: Box::new(any) } } else { any })
}

/// What takes the place of an expression, if anything does.
pub(super) fn written(expr: &Ast) -> Option<Ast> {
    match expr {
        Ast::Cast { expr: value, data_type, .. } => named_time(string(value)?, data_type),
        Ast::TypedString(typed) => match &typed.value.value {
            Written::SingleQuotedString(value) => named_time(value, &typed.data_type),
            _ => None,
        },
        Ast::BinaryOp { left, op: BinaryOperator::Overlaps, right } => match (&**left, &**right) {
            (Ast::Tuple(left), Ast::Tuple(right)) => overlaps(left, right),
            _ => None,
        },
        Ast::BinaryOp { left, op: BinaryOperator::PGStartsWith, right } => {
            Some(call("starts_with", vec![(**left).clone(), (**right).clone()]))
        }
        Ast::BinaryOp { left, op, right }
            if matches!(op, BinaryOperator::Question | BinaryOperator::QuestionPipe | BinaryOperator::QuestionAnd) =>
        {
            arrays::operator(left, op, right)
        }
        // `x.upper()` is `upper(x)`.
        Ast::CompoundFieldAccess { root, access_chain } => match access_chain.split_last()? {
            (AccessExpr::Dot(Ast::Function(function)), []) => with_receiver(function, (**root).clone()).map(Ast::Function),
            (AccessExpr::Dot(Ast::Function(function)), before) => {
                let receiver = Ast::CompoundFieldAccess { root: root.clone(), access_chain: before.to_vec() };
                with_receiver(function, receiver).map(Ast::Function)
            }
            _ => None,
        },
        Ast::IsNull(value) => rows::null_test(&rows::row(value)?, Ast::IsNull),
        Ast::IsNotNull(value) => rows::null_test(&rows::row(value)?, Ast::IsNotNull),
        Ast::MemberOf(member) => {
            let value = call("to_json", vec![(*member.value).clone()]);
            Some(call("has element", vec![(*member.array).clone(), value, super::spelling::number(0)]))
        }
        // PostgreSQL's, by a pattern: its first group, if it has one.
        Ast::Substring { expr: value, substring_from: Some(from), substring_for: None, .. } => {
            let pattern = string(from).filter(|from| from.trim().parse::<f64>().is_err())?;
            let has_group = pattern.replace("\\(", "").replace("(?", "").contains('(');
            let place = [number(1), number(1), text(""), number(usize::from(has_group))];
            Some(call("regexp_substr", [(**value).clone(), text(pattern)].into_iter().chain(place).collect()))
        }
        Ast::Like { any: true, .. } | Ast::ILike { any: true, .. } => like_any(expr),
        _ => None,
    }
}

/// A call with a value in front of its arguments.
fn with_receiver(function: &Function, receiver: Ast) -> Option<Function> {
    let mut function = function.clone();
    let FunctionArguments::List(list) = &mut function.args else { return None };
    list.args.insert(0, FunctionArg::Unnamed(FunctionArgExpr::Expr(receiver)));
    Some(function)
}

impl Expressions<'_, '_> {
    /// The plain call that `column.function(...)` stands for, or `pg_catalog.function(...)`.
    pub(super) fn method(&mut self, function: &Function) -> Option<Function> {
        let (name, before) = function.name.0.split_last().filter(|(_, before)| !before.is_empty())?;
        let before: Vec<Ident> = before.iter().map(|part| part.as_ident().cloned()).collect::<Option<_>>()?;
        let plain = Function { name: ObjectName(vec![name.clone()]), ..function.clone() };
        match &before[..] {
            [schema] if schema.value.eq_ignore_ascii_case("pg_catalog") => Some(plain),
            [schema] if self.namespace.is_default_schema(schema) && self.name(&before).is_err() => Some(plain),
            _ if self.name(&before).is_err() => None,
            [column] => with_receiver(&plain, Ast::Identifier(column.clone())),
            _ => with_receiver(&plain, Ast::CompoundIdentifier(before)),
        }
    }
}

impl Functions<'_, '_> {
    /// `to_char(number, pattern)`.
    pub(super) fn number_as_text(&mut self, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        let Some(pattern) = args.get(1).and_then(constant_text) else {
            return Err(SqlError::new("to_char(number, pattern) requires a constant pattern"));
        };
        let scale = stoa_functions::digits_behind_point(pattern).map_err(|error| crate::error::of_arrow(&error))?;
        let exact = cast(args.swap_remove(0), DataType::Decimal { precision: 38, scale })?;
        let args = vec![cast(exact, DataType::Utf8)?, args.swap_remove(0)];
        Ok(folded(Expr::Function { function: Called::Operator(OperatorFunction::NumberAsText), args, ty: DataType::Utf8 }))
    }
}
