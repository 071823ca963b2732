//! MySQL's date and time functions.

use sqlparser::ast::{Expr as Ast, Function as Call, Ident};
use stoa_functions::mysql_time::{IntervalUnit, Temporal, VARYING_DIGITS, date_or_time, pattern_type};
use stoa_plan::functions::{Function, MySqlTimeFunction as F, NumberFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::conversions::{is_readable, read, with_scale};
use super::operators::interval_parts;
use super::{apply, is_temporal, local, nonzero, unmarked};
use crate::SqlError;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, plain_text, string};
use crate::bind::{Calls, Functions, elements, integer, null, numbers, spelling, zones};
use crate::dialect::SqlMode;

/// How an argument is converted.
#[derive(Clone, Copy)]
enum As {
    /// A DATE or TIMESTAMP, which may be the zero date.
    Date,
    /// The same, with NULL for the zero date.
    Day,
    Time,
    /// A date or a time, whichever it is.
    Either,
    Integer,
    Seconds,
    Text,
}

/// The functions that only need their arguments converted.
fn simple(name: &str, count: usize) -> Option<(Function, &'static [As])> {
    use Function::{MySqlTime as Own, Time as Standard};
    let found: (Function, &'static [As]) = match (name, count) {
        ("dayofweek" | "weekday" | "weekofyear" | "dayname" | "monthname" | "last_day" | "yearweek", 1) => {
            (Function::named(name)?, &[As::Day])
        }
        ("yearweek", 2) => (Standard(TimeFunction::YearWeek), &[As::Day, As::Integer]),
        ("time_to_sec", 1) => (Standard(TimeFunction::TimeToSeconds), &[As::Time]),
        ("time", 1) => (Standard(TimeFunction::TimeOf), &[As::Time]),
        ("week", 2) => (Own(F::Week), &[As::Day, As::Integer]),
        ("time_format", 2) => (Own(F::Format), &[As::Time, As::Text]),
        ("timediff", 2) => (Own(F::TimeDiff), &[As::Either, As::Either]),
        ("sec_to_time", 1) => (Own(F::SecondsToTime), &[As::Seconds]),
        ("maketime", 3) => (Own(F::MakeTime), &[As::Integer, As::Integer, As::Seconds]),
        ("makedate", 2) => (Own(F::MakeDate), &[As::Integer, As::Integer]),
        ("from_days", 1) => (Own(F::FromDays), &[As::Integer]),
        ("to_seconds", 1) => (Own(F::ToSeconds), &[As::Day]),
        ("period_add", 2) => (Own(F::PeriodAdd), &[As::Integer, As::Integer]),
        ("period_diff", 2) => (Own(F::PeriodDiff), &[As::Integer, As::Integer]),
        ("convert_tz", 3) => (Own(F::ConvertZone), &[As::Day, As::Text, As::Text]),
        _ => return None,
    };
    Some(found)
}

/// The functions that read the clock and take a precision.
fn clock(name: &str) -> Option<TimeFunction> {
    Some(match name {
        "now" | "current_timestamp" => TimeFunction::Now,
        "localtimestamp" | "sysdate" => TimeFunction::LocalTimestamp,
        "curtime" | "current_time" | "localtime" => TimeFunction::CurrentTime,
        "utc_timestamp" => TimeFunction::UtcTimestamp,
        "utc_time" => TimeFunction::UtcTime,
        _ => return None,
    })
}

fn keyword(written: &Ast) -> Option<String> {
    let Ast::Identifier(word) = written else { return None };
    Some(word.value.to_ascii_lowercase().trim_start_matches("sql_tsi_").to_owned())
}

impl Calls<'_, '_> {
    /// A call of a date or time function; `None` for other calls.
    pub(in crate::bind) fn mysql_time_call(&mut self, call: &Call) -> Result<Option<Expr>, SqlError> {
        let name = call.name.to_string().to_ascii_lowercase();
        let Some(args) = spelling::borrowed_args(call) else { return Ok(None) };
        if let Some((function, kinds)) = simple(&name, args.len()) {
            let (args, digits) = self.time_arguments(&args, kinds)?;
            let value = self.functions().call(function, args)?;
            return Ok(Some(self.conversions().with_digits(value, digits)));
        }
        let op = if name.contains("sub") { BinaryOp::Sub } else { BinaryOp::Add };
        match (name.as_str(), &args[..]) {
            (name, [] | [_]) if let Some(function) = clock(name) => self.current_time(name, function, &args),
            ("year" | "quarter" | "month" | "week" | "day", [time]) => self.extract(&name, time),
            ("dayofmonth", [time]) => self.extract("day", time),
            ("hour" | "minute" | "second" | "microsecond", [time]) => self.clock_field(&name, time),
            ("date_add" | "adddate" | "date_sub" | "subdate", [time, span]) => match interval_parts(span) {
                Some((count, unit)) => self.date_add(time, op, count, &unit),
                None => self.date_add(time, op, span, "day"),
            },
            ("timestampadd", [unit, count, time]) => match keyword(unit).filter(|unit| IntervalUnit::named(unit).is_some()) {
                Some(unit) => self.date_add(time, op, count, &unit),
                None => return Ok(None),
            },
            ("addtime" | "subtime", [_, _]) => self.add_time(&args, op, As::Either),
            ("timestamp", [_, _]) => self.add_time(&args, op, As::Day),
            ("date_format", [time, pattern]) => self.date_format(time, pattern),
            ("str_to_date", [text, pattern]) => self.str_to_date(text, pattern),
            ("unix_timestamp", [time]) => self.unix_timestamp(time),
            ("from_unixtime", [_] | [_, _]) => self.time_of_unix_time(&args),
            _ => return self.calendar_call(&name, &args),
        }
        .map(Some)
    }

    fn calendar_call(&mut self, name: &str, args: &[&Ast]) -> Result<Option<Expr>, SqlError> {
        match (name, args) {
            ("date", [time]) => cast(self.argument_as(time, As::Date)?, DataType::Date),
            ("timestamp", [_]) => {
                let (mut args, digits) = self.time_arguments(args, &[As::Date])?;
                Ok(self.conversions().with_digits(cast(args.swap_remove(0), DataType::Timestamp)?, digits))
            }
            ("dayofyear", [time]) => self.argument_as(time, As::Day).and_then(|day| self.functions().time_part("doy", day)),
            ("to_days", [time]) => {
                let day = self.argument_as(time, As::Day)?;
                numbers::arithmetic(
                    BinaryOp::Div,
                    self.functions().call(Function::MySqlTime(F::ToSeconds), vec![day])?,
                    integer(86_400),
                )
            }
            ("datediff", [end, start]) => {
                let (end, start) = (self.argument_as(end, As::Day)?, self.argument_as(start, As::Day)?);
                numbers::arithmetic(BinaryOp::Sub, cast(end, DataType::Date)?, cast(start, DataType::Date)?)
            }
            ("timestampdiff", [unit, start, end]) if let Some(unit) = keyword(unit) => {
                let (mut start, mut end) = (self.time_argument(start)?, self.time_argument(end)?);
                if (start.data_type(), end.data_type()) != (DataType::Time, DataType::Time) {
                    (start, end) = (nonzero(self.functions().date_of(start)?), nonzero(self.functions().date_of(end)?));
                }
                self.functions().call(Function::Time(TimeFunction::TimestampDiff), vec![string(&unit), start, end])
            }
            ("get_format", [kind, standard]) => match keyword(kind).as_deref() {
                Some(kind @ ("date" | "time" | "datetime" | "timestamp")) => {
                    Ok(apply(F::GetFormat, vec![string(kind), self.argument_as(standard, As::Text)?], DataType::Utf8))
                }
                _ => Err(SqlError::new("the first argument of get_format must be DATE, TIME or DATETIME")),
            },
            _ => return Ok(None),
        }
        .map(Some)
    }

    /// An argument as a date, time, interval, number or plain string.
    pub(super) fn time_argument(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let value = elements::unmarked(self.expr(written)?);
        match value.data_type() {
            DataType::Null => Ok(null(DataType::Utf8)),
            ty if is_temporal(ty) || is_readable(ty) || ty == DataType::Interval => Ok(plain_text(value)),
            ty if ty.is_nested() => {
                Err(SqlError::of_type(format!("expected a date, time, string or number, found {}", ty.name())))
            }
            _ => self.conversions().text(value).map(plain_text),
        }
    }

    fn argument_as(&mut self, written: &Ast, kind: As) -> Result<Expr, SqlError> {
        let value = self.time_argument(written)?;
        self.functions().time_converted(value, kind)
    }

    /// The converted arguments, and their highest precision.
    fn time_arguments(&mut self, written: &[&Ast], kinds: &[As]) -> Result<(Vec<Expr>, u8), SqlError> {
        let (mut args, mut digits) = (vec![], 0);
        for (written, kind) in written.iter().zip(kinds) {
            let value = self.time_argument(written)?;
            if !matches!(kind, As::Integer | As::Text) {
                digits = self.conversions().columns.second_digits(&value, self.dialect()).max(digits);
            }
            args.push(self.functions().time_converted(value, *kind)?);
        }
        Ok((args, digits))
    }

    /// `UTC_DATE` and its relatives need no parentheses. Any other name keeps its `error`.
    pub(in crate::bind) fn utc_keyword(&mut self, name: &Ident, error: SqlError) -> Result<Expr, SqlError> {
        let is_keyword = ["utc_date", "utc_time", "utc_timestamp"].iter().any(|known| name.value.eq_ignore_ascii_case(known));
        if is_keyword && name.quote_style.is_none() && self.dialect().is_mysql() {
            self.expr(&spelling::call(&name.value, vec![]))
        } else {
            Err(error)
        }
    }

    fn current_time(&mut self, name: &str, function: TimeFunction, args: &[&Ast]) -> Result<Expr, SqlError> {
        let has_precision = self.dialect().has(SqlMode::DATETIME_PRECISION);
        let function = if has_precision && name == "localtime" { TimeFunction::LocalTimestamp } else { function };
        let digits = match args.first().map(|digits| self.expr(digits)).transpose()? {
            Some(Expr::Literal(Literal { value: Value::Int(digits @ 0..), .. })) => digits.min(6) as u8,
            Some(_) => return Err(SqlError::new(format!("the precision of {name} must be a constant from 0 to 6"))),
            None if has_precision => 0,
            None => VARYING_DIGITS,
        };
        let now = self.functions().call(Function::Time(function), vec![integer(digits.min(6).into())])?;
        Ok(self.conversions().with_digits(now, digits))
    }

    /// `EXTRACT(field FROM time)`, in either dialect.
    pub(in crate::bind) fn extract(&mut self, field: &str, time: &Ast) -> Result<Expr, SqlError> {
        let field = field.to_ascii_lowercase();
        let Some(unit) = IntervalUnit::named(&field).filter(|_| self.dialect().is_mysql()) else {
            return self.expr(time).and_then(|time| self.functions().time_part(&field, time));
        };
        let time = self.time_argument(time)?;
        if time.data_type() == DataType::Interval {
            return self.functions().time_part(&field, time);
        }
        let time = if unit.has_time() { local(time)? } else { self.functions().date_of(time)? };
        Ok(apply(F::Extract, vec![string(&field), time], if unit.is_compound() { DataType::Int64 } else { DataType::Int32 }))
    }

    /// Unlike EXTRACT, `HOUR` and its relatives drop the sign of a TIME.
    fn clock_field(&mut self, field: &str, time: &Ast) -> Result<Expr, SqlError> {
        let time = local(self.time_argument(time)?)?;
        match (time.data_type(), field) {
            (DataType::Interval, "microsecond") => {
                numbers::arithmetic(BinaryOp::Mod, self.functions().time_part(field, time)?, integer(1_000_000))
            }
            (DataType::Timestamp | DataType::Interval, "hour" | "minute" | "second") => {
                self.functions().call(Function::Time(TimeFunction::DatePart), vec![string(field), time])
            }
            _ => self
                .functions()
                .call(Function::Number(NumberFunction::Abs), vec![apply(F::Extract, vec![string(field), time], DataType::Int32)]),
        }
    }

    fn add_time(&mut self, args: &[&Ast], op: BinaryOp, kind: As) -> Result<Expr, SqlError> {
        let (mut args, digits) = self.time_arguments(args, &[kind, As::Either])?;
        let (time, span) = (args.remove(0), args.remove(0));
        let digits = if digits > 0 && is_readable(time.data_type()) { VARYING_DIGITS } else { digits };
        let time = match time.data_type() {
            DataType::Date => cast(time, DataType::Timestamp)?,
            ty if ty.is_numeric() => cast(time, DataType::Utf8)?,
            _ => time,
        };
        let time = match constant_text(&time).and_then(|text| date_or_time(text, 0)) {
            Some(Temporal::Time(_)) => read(time, DataType::Time, 0)?,
            Some(_) => self.functions().date_of(time)?,
            None => time,
        };
        // The default dialect's `'2 hours'` would otherwise be read as two seconds.
        let has_units = constant_text(&span).is_some_and(|text| text.contains(char::is_alphabetic));
        let span = if has_units { cast(span.clone(), DataType::Interval).unwrap_or(span) } else { span };
        let ty = time.data_type();
        if ty == DataType::Interval || span.data_type() == DataType::Interval {
            return numbers::arithmetic(op, time, span);
        }
        let sign = integer(if op == BinaryOp::Sub { -1 } else { 1 });
        Ok(self.conversions().with_digits(apply(F::AddTime, vec![time, span, sign], ty), digits))
    }

    fn date_format(&mut self, time: &Ast, pattern: &Ast) -> Result<Expr, SqlError> {
        let (time, pattern) = (self.time_argument(time)?, self.argument_as(pattern, As::Text)?);
        // Without date fields, the result for a TIME does not depend on the current date.
        let is_clock = time.data_type() == DataType::Time
            && constant_text(&pattern).is_some_and(|text| pattern_type(text).0 == DataType::Time);
        let time = if is_clock { cast(time, DataType::Timestamp)? } else { self.functions().date_of(time)? };
        Ok(apply(F::Format, vec![time, pattern], DataType::Utf8))
    }

    fn str_to_date(&mut self, text: &Ast, pattern: &Ast) -> Result<Expr, SqlError> {
        let (text, pattern) = (self.argument_as(text, As::Text)?, self.argument_as(pattern, As::Text)?);
        let (ty, digits) = constant_text(&pattern).map_or((DataType::Timestamp, 6), pattern_type);
        let (function, parsed) = if ty == DataType::Time { (F::ParseTime, ty) } else { (F::ParseDateTime, DataType::Timestamp) };
        let time = apply(
            function,
            vec![text, pattern, integer(self.conversions().time_rules(self.conversions().settings.changes))],
            parsed,
        );
        Ok(self.conversions().with_digits(cast(time, ty)?, digits))
    }

    fn unix_timestamp(&mut self, time: &Ast) -> Result<Expr, SqlError> {
        let time = self.time_argument(time)?;
        let digits = if self.dialect().has(SqlMode::DATETIME_PRECISION) {
            self.conversions().columns.second_digits(&time, self.dialect())
        } else {
            0
        };
        let instant = match time.data_type() {
            DataType::Instant => unmarked(time),
            ty if is_readable(ty) => {
                read(time, DataType::Instant, self.conversions().time_rules(self.conversions().settings.changes))?
            }
            _ => cast(self.functions().date_of(time)?, DataType::Instant)?,
        };
        if digits == 0 && !self.dialect().has(SqlMode::CONVERSIONS) {
            return self.functions().call(Function::Time(TimeFunction::UnixTimestamp), vec![nonzero(instant)]);
        }
        with_scale(
            self.functions().call(Function::MySqlTime(F::ToUnixTime), vec![zones::retyped(instant, DataType::Timestamp)])?,
            digits,
        )
    }

    fn time_of_unix_time(&mut self, args: &[&Ast]) -> Result<Expr, SqlError> {
        let (mut args, digits) = self.time_arguments(args, &[As::Seconds, As::Text])?;
        let seconds = vec![args.remove(0)];
        let time = if self.dialect().has(SqlMode::CONVERSIONS) {
            local(apply(F::FromUnixTime, seconds, DataType::Instant))?
        } else {
            self.functions().call(Function::Time(TimeFunction::FromUnixtime), seconds)?
        };
        Ok(match args.pop() {
            Some(pattern) => apply(F::Format, vec![time, pattern], DataType::Utf8),
            None => self.conversions().with_digits(time, digits),
        })
    }
}

impl Functions<'_, '_> {
    fn time_converted(&mut self, value: Expr, kind: As) -> Result<Expr, SqlError> {
        match kind {
            As::Date => self.date_of(value),
            As::Day => self.date_of(value).map(nonzero),
            As::Time => cast(self.conversions().time_for(value, DataType::Time, !self.settings.changes)?, DataType::Time),
            As::Either => local(value),
            As::Integer => self.conversions().stored(
                numbers::as_operand(self.conversions().number(value)?, DataType::Int64)?,
                DataType::Int64,
                false,
            ),
            As::Seconds => numbers::as_operand(self.conversions().number(self.conversions().as_shown(value))?, DataType::Int64),
            As::Text => self.conversions().text(value).map(plain_text),
        }
    }

    /// A value as a DATE or a local TIMESTAMP. A TIME is on the current date.
    pub(super) fn date_of(&mut self, value: Expr) -> Result<Expr, SqlError> {
        match value.data_type() {
            DataType::Time => {
                numbers::arithmetic(BinaryOp::Add, self.call(Function::Time(TimeFunction::CurrentDate), vec![])?, value)
            }
            ty if is_temporal(ty) => local(value),
            ty if is_readable(ty) => read(value, DataType::Timestamp, self.conversions().time_rules(self.settings.changes)),
            ty => Err(SqlError::of_type(format!("expected a date, found {}", ty.name()))),
        }
    }
}
