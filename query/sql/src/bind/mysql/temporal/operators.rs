//! Comparisons and arithmetic with dates and times.

use sqlparser::ast::{BinaryOperator, Expr as Ast};
use stoa_functions::calendar::DAY;
use stoa_functions::mysql_time::{IntervalUnit, VARYING_DIGITS, rules};
use stoa_plan::functions::MySqlTimeFunction as F;
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::conversions::{is_readable, read};
use super::{apply, is_null, is_temporal, nonzero, unmarked};
use crate::SqlError;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, is_text, plain_text, string};
use crate::bind::{Calls, Conversions, boolean, integer, numbers};
use crate::dialect::SqlMode;

/// The count and the unit of `INTERVAL count unit`, if MySQL has the unit.
pub(super) fn interval_parts(written: &Ast) -> Option<(&Ast, String)> {
    let Ast::Interval(interval) = written else { return None };
    let unit = interval.leading_field.as_ref().filter(|_| interval.last_field.is_none())?.to_string().to_ascii_lowercase();
    IntervalUnit::named(&unit).map(|_| (&*interval.value, unit))
}

fn is_midnight(time: &Expr) -> bool {
    matches!(time, Expr::Literal(Literal { ty: DataType::Timestamp, value: Value::Int(micros) }) if micros % DAY == 0)
}

/// Whether a string or number constant is too short to have a time after its date.
fn is_date_constant(value: &Expr) -> bool {
    matches!(value, Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(..=99_991_231) }))
        || constant_text(value)
            .is_some_and(|text| text.bytes().filter(u8::is_ascii_digit).count() <= 8 && !text.trim().contains(' '))
}

impl Calls<'_, '_> {
    /// `time + INTERVAL count unit` and its variants; `None` for other operations.
    pub(in crate::bind) fn interval_operation(
        &mut self,
        left: &Ast,
        op: &BinaryOperator,
        right: &Ast,
    ) -> Result<Option<Expr>, SqlError> {
        let (time, op, (count, unit)) = match (interval_parts(left), op, interval_parts(right)) {
            (None, BinaryOperator::Plus, Some(span)) => (left, BinaryOp::Add, span),
            (None, BinaryOperator::Minus, Some(span)) => (left, BinaryOp::Sub, span),
            (Some(span), BinaryOperator::Plus, None) => (right, BinaryOp::Add, span),
            _ => return Ok(None),
        };
        self.date_add(time, op, count, &unit).map(Some)
    }

    /// Adds or subtracts `count` units. The unit decides whether a DATE stays one.
    pub(super) fn date_add(&mut self, time: &Ast, op: BinaryOp, count: &Ast, name: &str) -> Result<Expr, SqlError> {
        let (time, count) = (self.time_argument(time)?, self.time_argument(count)?);
        if count.data_type() == DataType::Interval {
            return self.conversions().arithmetic(op, time, count);
        }
        let unit = IntervalUnit::named(name).ok_or_else(|| SqlError::new(format!("unknown INTERVAL unit {name}")))?;
        let added = if unit == IntervalUnit::SECOND {
            self.conversions().columns.second_digits(&count, self.dialect())
        } else {
            6 * u8::from(unit.has_microseconds())
        };
        let digits = match self.conversions().columns.second_digits(&time, self.dialect()).max(added) {
            1.. if is_readable(time.data_type()) => VARYING_DIGITS,
            digits => digits,
        };
        let count = if unit.is_compound() {
            plain_text(self.conversions().text(count)?)
        } else {
            self.conversions().time_as_number(self.conversions().as_shown(count))?
        };
        let span = apply(F::Interval, vec![count, string(name)], DataType::Interval);
        let ty = time.data_type();
        let is_string = is_text(ty) && !matches!(time, Expr::Literal(_)) && self.dialect().has(SqlMode::CONVERSIONS);
        if ty == DataType::Time || is_string {
            let span = if op == BinaryOp::Sub { numbers::negated(span)? } else { span };
            return Ok(self
                .conversions()
                .with_digits(apply(F::AddInterval, vec![time, span, boolean(!unit.has_time())], ty), digits));
        }
        let stays_date = !unit.has_time() && (ty == DataType::Date || is_date_constant(&time));
        let time = match ty {
            DataType::Interval => return numbers::arithmetic(op, time, span),
            DataType::Instant if !self.dialect().has(SqlMode::TIMESTAMP_ZONES) => time,
            _ if stays_date => cast(self.functions().date_of(time)?, DataType::Date)?,
            _ => cast(self.functions().date_of(time)?, DataType::Timestamp)?,
        };
        let ty = time.data_type();
        let sum = cast(numbers::arithmetic(op, nonzero(time), span)?, ty)?;
        Ok(self.conversions().with_digits(apply(F::InRange, vec![sum], ty), digits))
    }
}

impl Conversions<'_> {
    /// The operands of a comparison, with strings and numbers converted if one operand is a date or time.
    pub(in crate::bind) fn times_compared(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let Some(ty) = values.iter().find(|value| self.is_mysql_time(value)).map(Expr::data_type) else { return Ok(values) };
        let flags = self.time_rules(false) & !rules::NO_ZERO_DATE;
        let has_interval = values.iter().any(|value| value.data_type() == DataType::Interval);
        let mut converted = Vec::with_capacity(values.len());
        for value in &values {
            let from = value.data_type();
            converted.push(if is_readable(from) && !is_null(value) {
                let time = read(value.clone(), if ty == DataType::Date { DataType::Timestamp } else { ty }, flags)?;
                if from.is_numeric() && (is_null(&time) || !matches!(time, Expr::Literal(_))) {
                    return values.iter().map(|value| self.time_as_number(value.clone())).collect();
                }
                match time {
                    // The comparison reports an invalid constant.
                    _ if is_null(&time) => value.clone(),
                    _ if ty == DataType::Date && is_midnight(&time) => cast(time, ty)?,
                    _ => time,
                }
            } else if from == DataType::Time && has_interval {
                numbers::arithmetic(BinaryOp::Sub, value.clone(), Expr::Literal(Literal { ty: from, value: Value::Int(0) }))?
            } else {
                unmarked(value.clone())
            });
        }
        // A list must not truncate its times to the type of a DATE column.
        if converted.len() > 2 && converted.iter().any(|value| value.data_type() == DataType::Timestamp) {
            let widen =
                |value: Expr| if value.data_type() == DataType::Date { cast(value, DataType::Timestamp) } else { Ok(value) };
            return converted.into_iter().map(widen).collect();
        }
        Ok(converted)
    }

    /// The results of CASE or COALESCE. Dates and times become strings next to numbers, and strings that are not valid constants.
    pub(in crate::bind) fn times_chosen(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let Some(ty) = values.iter().find(|value| self.is_mysql_time(value)).map(Expr::data_type) else { return Ok(values) };
        let fits = |value: &Expr| match constant_text(value) {
            Some(_) => cast(value.clone(), ty).is_ok() && (ty != DataType::Date || is_date_constant(value)),
            None => is_null(value) || !is_readable(value.data_type()),
        };
        if values.iter().all(fits) { Ok(values) } else { values.into_iter().map(|value| self.text(value)).collect() }
    }

    /// Whether `left op right` computes with dates and times, as in the default dialect, instead of with their digits.
    pub(in crate::bind) fn is_calendar_arithmetic(&self, op: BinaryOp, left: &Expr, right: &Expr) -> bool {
        use DataType::{Date, Instant, Time, Timestamp};
        let is_days = |count: &Expr| count.data_type().is_integer() && *count != integer(0);
        match (left.data_type(), op, right.data_type()) {
            (Date | Timestamp | Instant, BinaryOp::Add | BinaryOp::Sub, Time)
            | (Time, BinaryOp::Add, Date | Timestamp | Instant) => true,
            _ if self.settings.dialect.has(SqlMode::CONVERSIONS) => false,
            (a, BinaryOp::Sub, b) if is_temporal(a) && is_temporal(b) => true,
            (a, BinaryOp::Add | BinaryOp::Sub, _) if is_temporal(a) => {
                constant_text(right).is_some() || (a == Date && is_days(right))
            }
            (_, BinaryOp::Add, b) if is_temporal(b) => constant_text(left).is_some() || (b == Date && is_days(left)),
            _ => false,
        }
    }
}
