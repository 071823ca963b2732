//! Overloads of the time functions for intervals and time zones.

use stoa_plan::functions::{Function, OperatorFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, string};
use super::{Functions, integer, numbers, zones};
use crate::SqlError;

impl Functions<'_, '_> {
    /// Binds a call whose arguments select another kernel than the function's own.
    pub(super) fn time_overload(&mut self, function: Function, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
        let Function::Time(function) = function else { return Ok(None) };
        let (overload, args) = match (function, args) {
            (TimeFunction::DateTrunc, [_, span]) if span.data_type() == DataType::Interval => {
                (OperatorFunction::TruncateInterval, args.to_vec())
            }
            (TimeFunction::DateTrunc, [unit, time]) if is_instant(time) && !zones::is_even() => {
                return self.time_overload(Function::Time(function), &[unit.clone(), time.clone(), self.session_zone()]);
            }
            (TimeFunction::DateTrunc, [_, time]) | (TimeFunction::AddMonths, [time, _]) if is_instant(time) => {
                return cast(self.in_local_time(function, args)?, DataType::Instant).map(Some);
            }
            (TimeFunction::DateBin, [_, time] | [_, time, _]) if is_instant(time) => return self.bin_instant(args).map(Some),
            (TimeFunction::DateTrunc, [unit, time, zone]) => {
                let args = vec![unit.clone(), utc("date_trunc with a time zone", time.clone())?, zone.clone()];
                let start = self.call(Function::Operator(OperatorFunction::TruncateInZone), args)?;
                return Ok(Some(zones::retyped(start, DataType::Instant)));
            }
            (TimeFunction::ToChar, [span, _]) if span.data_type() == DataType::Interval => {
                (OperatorFunction::IntervalToChar, args.to_vec())
            }
            (TimeFunction::ToChar, [time, pattern])
                if matches!(time.data_type(), DataType::Instant | DataType::Date)
                    && constant_text(pattern).is_none_or(stoa_functions::has_zone_field) =>
            {
                (OperatorFunction::InstantToChar, vec![utc("to_char", time.clone())?, pattern.clone(), self.session_zone()])
            }
            _ => return Ok(None),
        };
        self.call(Function::Operator(overload), args).map(Some)
    }

    /// Calls a function with the session's local time in place of each instant.
    fn in_local_time(&mut self, function: TimeFunction, args: &[Expr]) -> Result<Expr, SqlError> {
        let local = |arg: &Expr| if is_instant(arg) { cast(arg.clone(), DataType::Timestamp) } else { Ok(arg.clone()) };
        self.call(Function::Time(function), args.iter().map(local).collect::<Result<_, _>>()?)
    }

    /// `date_bin` of an instant. Bins count elapsed time from a TIMESTAMPTZ origin, as in PostgreSQL, and otherwise local time.
    fn bin_instant(&mut self, args: &[Expr]) -> Result<Expr, SqlError> {
        const HOUR_NANOS: i64 = 3_600_000_000_000;
        let width = cast(args[0].clone(), DataType::Interval)?;
        let (has_months, divides_hour) = match width {
            Expr::Literal(Literal { value: Value::Interval { months, days, nanos }, .. }) => {
                (months != 0, (months, days) == (0, 0) && HOUR_NANOS.checked_rem(nanos) == Some(0))
            }
            _ => (false, false),
        };
        let time = utc("date_bin", args[1].clone())?;
        if let Some(origin) = args.get(2).filter(|origin| is_instant(origin) && !has_months) {
            let start = self.call(Function::Time(TimeFunction::DateBin), vec![width, time, utc("date_bin", origin.clone())?])?;
            return Ok(zones::retyped(start, DataType::Instant));
        }
        let start = self.in_local_time(TimeFunction::DateBin, args)?;
        if zones::is_even() || !divides_hour {
            return cast(start, DataType::Instant);
        }
        // Keeping the offset separates the two hours that have the same local time in autumn.
        let elapsed = numbers::arithmetic(BinaryOp::Sub, cast(args[1].clone(), DataType::Timestamp)?, start)?;
        Ok(zones::retyped(numbers::arithmetic(BinaryOp::Sub, time, elapsed)?, DataType::Instant))
    }

    /// The fields `timezone`, `timezone_hour` and `timezone_minute` of EXTRACT: the UTC offset of the session at an instant.
    pub(super) fn zone_part(&mut self, field: &str, time: Expr) -> Result<Expr, SqlError> {
        if !matches!(time.data_type(), DataType::Instant | DataType::Null) {
            return Err(SqlError::of_type(format!(
                "the field '{field}' requires a TIMESTAMPTZ, not {}",
                time.data_type().name()
            )));
        }
        let args = vec![utc("EXTRACT", time)?, self.session_zone()];
        let seconds = self.call(Function::Operator(OperatorFunction::UtcOffset), args)?;
        let part = match field {
            "timezone_hour" => numbers::arithmetic(BinaryOp::Div, seconds, integer(3600))?,
            "timezone_minute" => {
                numbers::arithmetic(BinaryOp::Div, numbers::arithmetic(BinaryOp::Mod, seconds, integer(3600))?, integer(60))?
            }
            _ => seconds,
        };
        cast(part, DataType::Int32)
    }

    fn session_zone(&self) -> Expr {
        string(&self.settings.session().zone.name())
    }
}

fn is_instant(expr: &Expr) -> bool {
    expr.data_type() == DataType::Instant
}

/// An instant as the UTC timestamp that kernels take.
fn utc(function: &str, time: Expr) -> Result<Expr, SqlError> {
    match time.data_type() {
        DataType::Instant | DataType::Timestamp | DataType::Date | DataType::Utf8 | DataType::Null => {
            Ok(zones::retyped(cast(time, DataType::Instant)?, DataType::Timestamp))
        }
        other => Err(SqlError::of_type(format!("{function} requires a TIMESTAMPTZ, not {}", other.name()))),
    }
}
