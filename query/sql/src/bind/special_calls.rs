//! Calls whose meaning depends on how their arguments are written: mostly date and time functions that take a unit.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments};
use stoa_plan::functions::{Function, NestedFunction, NumberFunction, OperatorFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, plain_text, string};
use super::{Calls, Expressions, Functions, intervals, mysql, shorthand, spelling, zones};
use crate::dialect::element_targets::SET_ELEMENT;
use crate::{SqlError, Zone};

/// Functions that take their meaning from how they are called.
const BY_ARGUMENTS: [&str; 25] = [
    SET_ELEMENT,
    "default",
    "row",
    "enum_code",
    "enum_range",
    "date_part",
    "datepart",
    "datediff",
    "date_diff",
    "timediff",
    "timestampadd",
    "dateadd",
    "date_add",
    "adddate",
    "date_sub",
    "subdate",
    "row_to_json",
    "to_json",
    "to_jsonb",
    "typeof",
    "pg_typeof",
    "epoch_ms",
    "epoch_us",
    "jsonb_contains",
    "set_config",
];

impl Expressions<'_, '_> {
    /// Binds a call of one of [`BY_ARGUMENTS`] or of a function with a lambda; `None` for an ordinary call.
    pub(super) fn special_call(&mut self, call: &Call) -> Result<Option<Expr>, SqlError> {
        let name = call.name.to_string().to_ascii_lowercase();
        if !BY_ARGUMENTS.contains(&name.as_str()) {
            return self.lambda_call(&name, call);
        }
        if let ("to_json" | "to_jsonb" | "row_to_json", FunctionArguments::List(list)) = (name.as_str(), &call.args)
            && let [FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table))] = &list.args[..]
            && let Some(table) = table.0.last().and_then(|part| part.as_ident())
        {
            return self.row_of_table(table, |_| false);
        }
        let Some(args) = spelling::plain_args(call) else { return Ok(None) };
        match (name.as_str(), &args[..]) {
            ("date_part" | "datepart", [field, time]) => {
                let (field, time) = (self.calls().unit(field)?, self.expr(time)?);
                match constant_text(&field) {
                    Some(field) => self.functions().time_part(field, time).map(Some),
                    None => Ok(None),
                }
            }
            ("timediff", [end, start]) => {
                let (end, start) = zones::paired(self.expr(end)?, self.expr(start)?)?;
                let of_day = |text: &Expr| constant_text(text).is_none_or(|text| !text.contains('-'));
                let ty = if of_day(&end) && of_day(&start) { DataType::Time } else { DataType::Timestamp };
                let instant = |expr: Expr| if expr.data_type() == DataType::Utf8 { cast(expr, ty) } else { Ok(expr) };
                super::numbers::arithmetic(stoa_plan::BinaryOp::Sub, instant(end)?, instant(start)?).map(Some)
            }
            ("timestampadd" | "dateadd" | "date_add", [unit, count, time]) => match spelling::one_of_unit(unit) {
                Some(one) => {
                    let (one, count) = (self.expr(&one)?, self.expr(count)?);
                    let time = self.expr(&shorthand::date_or_time(time))?;
                    intervals::moved(time, &count, &one).map(Some)
                }
                None => Ok(None),
            },
            ("row_to_json" | "to_json" | "to_jsonb", [Ast::Identifier(table)]) => self.whole_row(table, |_| false),
            ("date_add" | "adddate" | "date_sub" | "subdate", [time, span]) => {
                let op = if name.ends_with("sub") || name.starts_with("sub") { BinaryOp::Sub } else { BinaryOp::Add };
                let (time, mut span) = (mysql::as_time(self.expr(time)?)?, self.expr(span)?);
                if span.data_type().is_integer() && matches!(time.data_type(), DataType::Timestamp | DataType::Instant) {
                    span = intervals::days(&span)?;
                }
                self.conversions().moved(op, time, span).map(Some)
            }
            // DuckDB's has two directions.
            ("epoch_ms", [value]) => {
                let value = self.expr(value)?;
                if value.data_type().is_numeric() {
                    let instant = self.functions().call(Function::Time(TimeFunction::ToTimestampMillis), vec![value])?;
                    return cast(instant, DataType::Timestamp).map(Some);
                }
                let seconds = cast(self.functions().time_part("epoch", value)?, DataType::Decimal { precision: 20, scale: 6 })?;
                let all = super::numbers::arithmetic(BinaryOp::Mul, seconds, super::integer(1000))?;
                cast(all, DataType::Int64).map(Some)
            }
            // MySQL counts the days from the second to the first.
            ("datediff" | "date_diff", [end, start]) => {
                let (end, start) = zones::paired(self.expr(end)?, self.expr(start)?)?;
                let (end, start) = (cast(end, DataType::Date)?, cast(start, DataType::Date)?);
                super::numbers::arithmetic(BinaryOp::Sub, end, start).map(Some)
            }
            ("datediff" | "date_diff", [unit, start, end]) => {
                let args = vec![self.calls().unit(unit)?, self.expr(start)?, self.expr(end)?];
                self.functions().call(Function::Time(TimeFunction::DateDiff), args).map(Some)
            }
            _ => self.call_by_type(&name, &args),
        }
    }

    /// Calls that read or define the type of a value.
    fn call_by_type(&mut self, name: &str, args: &[Ast]) -> Result<Option<Expr>, SqlError> {
        match (name, args) {
            ("typeof" | "pg_typeof", [value]) => {
                let value = self.expr(value)?;
                Ok(Some(string(&stoa_plan::Collation::reported_type(&self.conversions().reported_type(&value).name()))))
            }
            (SET_ELEMENT, [list, index, value]) => self.calls().with_element_at(list, index, value).map(Some),
            ("jsonb_contains" | "set_config", _) => {
                let args = args.iter().map(|arg| self.expr(arg)).collect::<Result<Vec<_>, _>>()?;
                let bind = if name == "set_config" { super::namesakes::set_config } else { super::namesakes::jsonb_contains };
                bind(&mut self.functions(), &args).map(Some)
            }
            ("epoch_us", [time]) => {
                let time = self.expr(time)?;
                epoch_micros(&mut self.functions(), time).map(Some)
            }
            ("default", [column]) => self.default_of(column).map(Some),
            ("row", [_, ..]) => self.calls().row_constructor(args).map(Some),
            ("enum_code" | "enum_range", [value]) => {
                let value = self.expr(value)?;
                let DataType::Enum(ty) = value.data_type() else {
                    return Err(SqlError::of_type(format!("{name} requires an ENUM, not {}", value.data_type().name())));
                };
                let labels = self.functions().list(ty.labels().iter().map(|label| string(label)).collect())?;
                if name == "enum_range" {
                    return Ok(Some(labels));
                }
                let position =
                    self.functions().call(Function::Nested(NestedFunction::ListPosition), vec![labels, plain_text(value)])?;
                super::numbers::arithmetic(BinaryOp::Sub, position, super::integer(1)).map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// `epoch_us`. The DOUBLE of `epoch` has too few digits for distant timestamps.
fn epoch_micros(binder: &mut Functions<'_, '_>, time: Expr) -> Result<Expr, SqlError> {
    if zones::is_string(&time) || matches!(time.data_type(), DataType::Date | DataType::Timestamp | DataType::Instant) {
        let time = zones::within(Some(Zone::UTC), || cast(time, DataType::Instant).and_then(zones::local))?;
        let epoch = Expr::Literal(Literal { ty: DataType::Timestamp, value: Value::Int(0) });
        return binder.bytewise_call(Function::Time(TimeFunction::DateDiff), vec![string("microsecond"), epoch, time]);
    }
    let micros = super::numbers::arithmetic(BinaryOp::Mul, binder.time_part("epoch", time)?, super::integer(1_000_000))?;
    cast(binder.call(Function::Number(NumberFunction::Round), vec![micros])?, DataType::Int64)
}

impl Calls<'_, '_> {
    /// A unit of time, which may be written as a name.
    fn unit(&mut self, unit: &Ast) -> Result<Expr, SqlError> {
        match unit {
            Ast::Identifier(name) => Ok(Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(name.value.clone()) })),
            other => self.expr(other),
        }
    }
}

impl Functions<'_, '_> {
    /// A field of a time, as `extract` has it: seconds with their fraction.
    pub(super) fn time_part(&mut self, field: &str, time: Expr) -> Result<Expr, SqlError> {
        let field = field.to_ascii_lowercase();
        if matches!(field.as_str(), "timezone" | "timezone_hour" | "timezone_minute") {
            return self.zone_part(&field, time);
        }
        if let Some((first, last)) = field.split_once('_') {
            return self.time_parts(&field, first, last, &time);
        }
        if field == "julian" {
            // The day in the middle of which 1970 began is the 2440588th.
            let seconds = cast(self.time_part("epoch", zones::local(time)?)?, DataType::Float64)?;
            let float = |value| Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(value) });
            let days = super::numbers::arithmetic(BinaryOp::Div, seconds, float(86_400.0))?;
            return super::numbers::arithmetic(BinaryOp::Add, days, float(2_440_588.0));
        }
        let function = match field.as_str() {
            "second" | "seconds" | "millisecond" | "milliseconds" => Function::Operator(OperatorFunction::SecondsPart),
            "decade" | "century" | "millennium" => Function::Operator(OperatorFunction::YearsPart),
            _ => Function::Time(TimeFunction::DatePart),
        };
        let field = Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(field) });
        self.call(function, vec![field, time])
    }

    /// MySQL's units that are several at once: the digits of YEAR_MONTH are those of the year and two of the month.
    fn time_parts(&mut self, field: &str, first: &str, last: &str, time: &Expr) -> Result<Expr, SqlError> {
        const UNITS: [(&str, i64); 7] = [
            ("year", 1),
            ("month", 100),
            ("day", 100),
            ("hour", 100),
            ("minute", 100),
            ("second", 100),
            ("microsecond", 1_000_000),
        ];
        let place = |unit: &str| UNITS.iter().position(|(known, _)| *known == unit);
        let (Some(from), Some(to)) = (place(first), place(last)) else {
            return Err(SqlError::new(format!("EXTRACT: unknown field '{field}'")));
        };
        let mut all = super::integer(0);
        for (unit, size) in UNITS.get(from..=to).unwrap_or_default() {
            let part = cast(self.time_part(unit, time.clone())?, DataType::Int64)?;
            // Microseconds have those of whole seconds too.
            let part =
                super::numbers::arithmetic(BinaryOp::Mod, part, super::integer(if *unit == "year" { i64::MAX } else { *size }))?;
            let before = super::numbers::arithmetic(BinaryOp::Mul, all, super::integer(*size))?;
            all = super::numbers::arithmetic(BinaryOp::Add, before, part)?;
        }
        Ok(all)
    }
}
