//! Overloads of the time functions for intervals and time zones.

use stoa_plan::functions::{Function, OperatorFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr};

use super::expression::constant_text;
use super::literals::{cast, string};
use super::{Binder, integer, numbers, zones};
use crate::SqlError;

impl Binder<'_> {
    /// Binds a call whose arguments select another kernel than the function's own.
    pub(super) fn time_overload(&mut self, function: Function, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
        let Function::Time(function) = function else { return Ok(None) };
        let (overload, args) = match (function, args) {
            (TimeFunction::DateTrunc, [_, span]) if span.data_type() == DataType::Interval => {
                (OperatorFunction::TruncateInterval, args.to_vec())
            }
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
        string(&self.catalog.session().zone.name())
    }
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
