//! Overloads of the time functions for intervals and time zones. [`rules`] declares how each function takes an instant.

mod patterns;
mod rules;

use stoa_plan::functions::{Function, OperatorFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use self::patterns::may_have_zone;
use self::rules::Rule;
use super::cases::chosen;
use super::common_type::comparison;
use super::expression::constant_text;
use super::literals::{cast, folded, is_text};
use super::zones::{is_instant, is_string};
use super::{Functions, integer, numbers, zones};
use crate::{SqlError, Zone};

/// In microseconds.
const HOUR: i64 = 3_600_000_000;

impl Functions<'_, '_> {
    /// Binds a call whose arguments select another kernel than the function's own.
    pub(super) fn time_overload(&mut self, function: Function, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
        let is_span = |value: &Expr| value.data_type() == DataType::Interval;
        let is_epoch = |field: &Expr| constant_text(field).is_some_and(|field| field.eq_ignore_ascii_case("epoch"));
        let is_to_char = function == Function::Time(TimeFunction::ToChar);
        match (rules::of(function), args) {
            (Rule::Value, _) => return Ok(None),
            (Rule::Truncate, [_, span]) if is_span(span) => {
                self.call(Function::Operator(OperatorFunction::TruncateInterval), args.to_vec())
            }
            (Rule::Truncate, [unit, time, zone]) => self.truncate_in_zone(unit, time, zone.clone()),
            (Rule::Format, [span, _]) if is_to_char && is_span(span) => {
                self.call(Function::Operator(OperatorFunction::IntervalToChar), args.to_vec())
            }
            (Rule::Format, [time, pattern])
                if (is_instant(time) || is_to_char && time.data_type() == DataType::Date) && may_have_zone(pattern) =>
            {
                self.format_instant(function, time, pattern)
            }
            (Rule::Parse, [text, patterns @ ..]) if is_string(text) && patterns.iter().any(may_have_zone) => {
                self.parse_instant(function, args)
            }
            (Rule::Parse, [text]) if is_text(text.data_type()) && is_to_timestamp(function) => zones::parsed(self, text.clone()),
            (Rule::Epoch, [time]) => unix_time(function, time.clone()),
            (Rule::Epoch, [_, _, ..]) if function.signature().repeats => {
                unix_time(function, self.call(Function::Time(TimeFunction::ToTimestamp), args.to_vec())?)
            }
            (Rule::Field, [field, time]) if is_epoch(field) && (is_instant(time) || is_string(time)) => {
                // A string without an offset counts as a TIMESTAMP does.
                let time = zones::within(Some(Zone::UTC), || cast(time.clone(), DataType::Instant))?;
                self.bytewise_call(function, vec![field.clone(), zones::retyped(time, DataType::Timestamp)])
            }
            (rule, _) if args.iter().any(is_instant) => self.instant_call(function, rule, args),
            _ => return Ok(None),
        }
        .map(Some)
    }

    /// A call that has an instant among its arguments.
    fn instant_call(&mut self, function: Function, rule: Rule, args: &[Expr]) -> Result<Expr, SqlError> {
        match (rule, args) {
            (Rule::Utc, _) => {
                let in_utc =
                    |arg: &Expr| if is_instant(arg) { zones::retyped(arg.clone(), DataType::Timestamp) } else { arg.clone() };
                self.bytewise_call(function, args.iter().map(in_utc).collect())
            }
            (Rule::LocalPair, [end, start]) => {
                self.in_local_time(function, &<[Expr; 2]>::from(zones::paired(end.clone(), start.clone())?))
            }
            (Rule::Difference, [unit, start, end]) => {
                self.instant_difference(function, unit, zones::paired(start.clone(), end.clone())?)
            }
            (Rule::Truncate, [unit, time]) if !zones::is_even() => self.truncate_in_zone(unit, time, zones::argument()),
            (Rule::Truncate, _) => cast(self.in_local_time(function, args)?, DataType::Instant),
            (Rule::Shift, [time, months]) => {
                let moved = cast(self.in_local_time(function, args)?, DataType::Instant)?;
                if zones::is_even() {
                    return Ok(moved);
                }
                // Local time cannot tell the two repeated hours apart.
                let stays = comparison(BinaryOp::Eq, cast(self.copied(months)?, DataType::Int64)?, integer(0))?;
                chosen(vec![stays], vec![self.copied(time)?, moved])
            }
            (Rule::Bin, [_, time] | [_, time, _]) if is_instant(time) || is_string(time) => self.bin_instant(args),
            (Rule::Parse, [time, ..]) if is_instant(time) && function.signature().repeats => Ok(time.clone()),
            // For the rules above, these are calls with local times or with arguments that the signature refuses.
            (
                Rule::Value
                | Rule::Local
                | Rule::Field
                | Rule::Format
                | Rule::LocalPair
                | Rule::Difference
                | Rule::Shift
                | Rule::Bin
                | Rule::Parse
                | Rule::Epoch,
                _,
            ) => self.in_local_time(function, args),
        }
    }

    /// Calls a function with the local time in place of each instant.
    fn in_local_time(&mut self, function: Function, args: &[Expr]) -> Result<Expr, SqlError> {
        self.bytewise_call(function, args.iter().cloned().map(zones::local).collect::<Result<_, _>>()?)
    }

    fn truncate_in_zone(&mut self, unit: &Expr, time: &Expr, zone: Expr) -> Result<Expr, SqlError> {
        let args = vec![unit.clone(), utc("date_trunc with a time zone", time.clone())?, zone];
        Ok(zones::retyped(self.call(Function::Operator(OperatorFunction::TruncateInZone), args)?, DataType::Instant))
    }

    /// `date_diff` or `timestampdiff`.
    fn instant_difference(&mut self, function: Function, unit: &Expr, (start, end): (Expr, Expr)) -> Result<Expr, SqlError> {
        let by_calendar = self.in_local_time(function, &[unit.clone(), start.clone(), end.clone()])?;
        if zones::is_even() || [&start, &end].iter().any(|time| time.data_type() == DataType::Time) {
            return Ok(by_calendar);
        }
        let time = |micros| Expr::Literal(Literal { ty: DataType::Timestamp, value: Value::Int(micros) });
        let args = vec![self.copied(unit)?, time(0), time(HOUR)];
        let per_hour = self.call(function, args)?;
        // Local hours need not start with those of UTC.
        let truncates = function == Function::Time(TimeFunction::DateDiff)
            && !matches!(per_hour, Expr::Literal(Literal { value: Value::Int(2..), .. }));
        let mut args = vec![self.copied(unit)?];
        for time in [self.copied(&start)?, self.copied(&end)?] {
            args.push(utc(
                function.name(),
                if truncates { self.truncate_in_zone(unit, &time, zones::argument())? } else { time },
            )?);
        }
        chosen(vec![comparison(BinaryOp::Gt, per_hour, integer(0))?], vec![self.call(function, args)?, by_calendar])
    }

    /// `date_bin` of an instant. Bins count elapsed time from an origin with a zone, as in PostgreSQL, and otherwise local time.
    fn bin_instant(&mut self, args: &[Expr]) -> Result<Expr, SqlError> {
        const BIN: Function = Function::Time(TimeFunction::DateBin);
        let (width, instant) = (cast(args[0].clone(), DataType::Interval)?, cast(args[1].clone(), DataType::Instant)?);
        let (has_months, is_days, divides_hour) = match width {
            Expr::Literal(Literal { value: Value::Interval { months, days, nanos }, .. }) => {
                (months != 0, nanos == 0, (months, days) == (0, 0) && (HOUR * 1000).checked_rem(nanos) == Some(0))
            }
            _ => (false, false, false),
        };
        let (time, origin) = (utc("date_bin", instant.clone())?, args.get(2).cloned().map(zones::with_own_zone));
        if let Some(origin) = origin.clone().filter(|origin| is_instant(origin) && !has_months) {
            return Ok(zones::retyped(self.call(BIN, vec![width, time, utc("date_bin", origin)?])?, DataType::Instant));
        }
        let origin = origin.map(|origin| if is_string(&origin) { cast(origin, DataType::Instant) } else { Ok(origin) });
        let args: Vec<Expr> = [width, instant.clone()].into_iter().chain(origin.transpose()?).collect();
        let local_start = self.in_local_time(BIN, &args)?;
        let start = cast(local_start.clone(), DataType::Instant)?;
        if zones::is_even() || is_days {
            return Ok(start);
        }
        // Keeping the offset separates the two hours that have the same local time in autumn.
        let elapsed = numbers::arithmetic(BinaryOp::Sub, zones::local(self.copied(&instant)?)?, local_start)?;
        let with_offset = zones::retyped(numbers::arithmetic(BinaryOp::Sub, time, elapsed)?, DataType::Instant);
        if divides_hour {
            return Ok(with_offset);
        }
        // A bin never starts after its value.
        chosen(vec![comparison(BinaryOp::Gt, self.copied(&start)?, instant)?], vec![with_offset, start])
    }

    /// The fields `timezone`, `timezone_hour` and `timezone_minute` of EXTRACT: the UTC offset of the session at an instant.
    pub(super) fn zone_part(&mut self, field: &str, time: Expr) -> Result<Expr, SqlError> {
        if !matches!(time.data_type(), DataType::Instant | DataType::Null) {
            return Err(SqlError::of_type(format!(
                "the field '{field}' requires a TIMESTAMPTZ, not {}",
                time.data_type().name()
            )));
        }
        let args = vec![utc("EXTRACT", time)?, zones::argument()];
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
}

/// A call whose arguments have the types of its kernel.
fn kernel(function: Function, args: Vec<Expr>, ty: DataType) -> Expr {
    folded(Expr::Function { function, args, ty })
}

fn is_to_timestamp(function: Function) -> bool {
    rules::of(function) == Rule::Parse && !matches!(function, Function::Time(TimeFunction::Strptime | TimeFunction::TryStrptime))
}

fn unix_time(function: Function, time: Expr) -> Result<Expr, SqlError> {
    Ok(kernel(function, vec![zones::retyped(cast(time, DataType::Instant)?, DataType::Timestamp)], DataType::Int64))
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
