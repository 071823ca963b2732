//! What MySQL means where Stoa's dialect means something else.
//!
//! Truth values are numbers and numbers are conditions, quotients of exact numbers are exact, a division by zero is NULL, and some functions
//! have other meanings. Each rule is a method of the binder that changes nothing in Stoa's dialect; plans do not show where they are from.

mod aggregates;
mod documents;
mod functions;
mod names;
mod overflow;
mod quotients;
pub(super) mod row_order;
mod scalar;
mod temporal;
mod years;

use stoa_plan::functions::{Function, NumberFunction, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::{as_condition, constant_text};
use super::literals::{cast, is_text, plain_text};
use super::{Conversions, boolean, common_type, integer, numbered, numbers};
use crate::SqlError;
use crate::dialect::SqlMode;

pub(super) use documents::json_call;
pub(super) use functions::rewritten;
pub(super) use names::of_value;
pub(super) use overflow::{check_result, checked_condition, checked_filter, checked_for_table};
pub(super) use scalar::regex_operand;
pub(super) use years::{assigned_year, note_years, year_targets};

/// Longest text of a day without a time.
const DAY: usize = 10;

/// Whether all rules of `mysql_conversions` apply. Expressions that older releases stored lack some, so that they reproduce stored values.
pub(super) fn has_all_conversions(rules: &Conversions<'_>) -> bool {
    rules.settings.dialect.has(SqlMode::CONVERSIONS) && !rules.columns.has_legacy_rules
}

impl Conversions<'_> {
    /// A value as a condition. In MySQL a number is true unless it is 0.
    pub(super) fn truth(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.time_as_number(value)?;
        let value = self.record_condition(numbered::as_number(value))?;
        let value = if value.data_type() == DataType::Bool { value } else { self.as_member(value)? };
        if !self.settings.dialect.is_mysql() || matches!(value.data_type(), DataType::Bool | DataType::Null) {
            return as_condition(value);
        }
        let converts = value.data_type() == DataType::Binary
            || is_text(value.data_type()) && self.settings.dialect.has(SqlMode::CONVERSIONS);
        let value = if converts { self.string_as_number(value)? } else { value };
        let number = constant_text(&value).is_none_or(|text| stoa_functions::exact(text).is_some());
        if value.data_type() == DataType::Utf8 && !(number && matches!(value, Expr::Literal(_))) {
            let way_out = "add a comparison, or concatenate with concat(): || means OR unless sql_mode includes PIPES_AS_CONCAT";
            return Err(SqlError::new(format!("expected a condition, found a string: {way_out}")));
        }
        let value = numbers::as_operand(value, DataType::Int64)?;
        if !value.data_type().is_numeric() {
            return as_condition(value);
        }
        common_type::comparison(BinaryOp::NotEq, value, integer(0))
    }

    /// Values that meet in a comparison or are results of one expression. In MySQL truth values beside numbers are 1 and 0. `order`: it
    /// matters which one is larger.
    pub(super) fn truths_beside(&self, exprs: Vec<Expr>, order: bool) -> Result<Vec<Expr>, SqlError> {
        let exprs = self.nested_beside(self.elements_beside(exprs)?)?;
        let any = |is: fn(DataType) -> bool| exprs.iter().any(|expr| is(expr.data_type()));
        if !self.settings.dialect.is_mysql() || !any(|ty| ty == DataType::Bool) || !any(DataType::is_numeric) {
            return Ok(exprs);
        }
        // A column of truth values stays one, so that indexes answer `active = 1`.
        let truths: Option<Vec<Expr>> = exprs.iter().map(as_truth).collect();
        match truths.filter(|_| !order) {
            Some(truths) => Ok(truths),
            None => exprs.into_iter().map(|expr| self.number(expr)).collect(),
        }
    }

    /// An operand of arithmetic. In MySQL truth values and texts are numbers.
    pub(super) fn number(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.time_as_number(value)?;
        let value = self.columns.record_text_as(self.label_number(value), DataType::Float64);
        let value = plain_text(self.numeric_element(value)?);
        match value.data_type() {
            DataType::Bool if self.settings.dialect.is_mysql() => cast(value, DataType::Int64),
            DataType::Utf8 if self.settings.dialect.is_mysql() && !matches!(value, Expr::Literal(_)) => {
                self.string_as_number(value)
            }
            DataType::Binary if self.settings.dialect.is_mysql() => self.string_as_number(value),
            _ => Ok(value),
        }
    }

    /// A value as a text. In MySQL truth values are 1 and 0, and quotients have the digits that are shown.
    pub(super) fn text(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.time_as_text(value)?;
        let value = match value.data_type() {
            DataType::Bool if !self.columns.is_element(&value) => self.number(value)?,
            ty if self.text_differs_from_json(ty) => super::zones::nested_text(value),
            _ => self.float_as_text(self.as_shown(value)),
        };
        cast(value, DataType::Utf8)
    }

    /// Without `native_types`, the text of a nested value is its JSON, which has no NaN or infinities.
    pub(super) fn text_differs_from_json(&self, ty: DataType) -> bool {
        self.settings.native_types && ty.is_nested() && super::results::has_float(ty)
    }

    /// The digits behind the point that a function leaves, where MySQL does not show zeros in their place.
    pub(super) fn cut_digits(&self, function: Function, digits: Option<&Option<Value>>) -> Option<i8> {
        match (function, digits) {
            _ if !self.settings.dialect.is_mysql() => None,
            (Function::Number(NumberFunction::Floor | NumberFunction::Ceil), _) => Some(0),
            (Function::Number(NumberFunction::Truncate), None) => Some(0),
            (Function::Number(NumberFunction::Truncate), Some(Some(Value::Int(digits)))) => Some((*digits).clamp(0, 38) as i8),
            _ => None,
        }
    }

    /// `left op right` for `+ - * / %`.
    pub(super) fn arithmetic(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let (left, right) = self.record_operands(op, left, right);
        let (left, right) = self.element_operands(op, left, right)?;
        if !self.settings.dialect.is_mysql() || self.is_calendar_arithmetic(op, &left, &right) {
            return numbers::arithmetic(op, left, right);
        }
        if left.data_type() == DataType::Interval || right.data_type() == DataType::Interval {
            return self.moved(op, as_time(left)?, as_time(right)?);
        }
        let (left, right) = self.widened_operands(op, self.number(left)?, self.number(right)?)?;
        let result = match op {
            BinaryOp::Div => self.quotient(left, right),
            BinaryOp::Mod => numbers::arithmetic(op, left, self.divisor(right)?),
            _ => numbers::arithmetic(op, left, right),
        };
        result.map(|result| overflow::checked_constant(self, result))
    }

    /// A time and an INTERVAL. In MySQL a DATE and a number of days or months are a DATE.
    pub(super) fn moved(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let by_days = match (left.data_type(), right.data_type()) {
            (DataType::Date, DataType::Interval) => is_of_days(&right),
            (DataType::Interval, DataType::Date) => is_of_days(&left),
            _ => false,
        };
        let time = numbers::arithmetic(op, left, right)?;
        if self.settings.dialect.is_mysql() && by_days { cast(time, DataType::Date) } else { Ok(time) }
    }
}

/// Whether an INTERVAL is `INTERVAL n DAY`, with a unit of days or longer and an integer n.
fn is_of_days(span: &Expr) -> bool {
    let Expr::Function { function: Function::Operator(OperatorFunction::IntervalTimes), args, .. } = span else { return false };
    let [Expr::Literal(Literal { value: Value::Interval { nanos: 0, .. }, .. }), Expr::Cast { input, .. }] = &args[..] else {
        return false;
    };
    input.data_type().is_integer()
}

/// A constant 0 or 1 as a truth value; truth values and NULL are that already.
fn as_truth(expr: &Expr) -> Option<Expr> {
    match (expr, expr.data_type()) {
        (_, DataType::Bool | DataType::Null) => Some(expr.clone()),
        (Expr::Literal(Literal { value: Value::Int(value @ (0 | 1)), .. }), _) => Some(boolean(*value == 1)),
        _ => None,
    }
}

/// A text that meets an INTERVAL, or is an argument of a function of times, is a DATE or a TIMESTAMP.
pub(super) fn as_time(value: Expr) -> Result<Expr, SqlError> {
    match constant_text(&value).map(|text| text.trim().len()) {
        Some(..=DAY) => cast(value, DataType::Date),
        None if !is_text(value.data_type()) => Ok(value),
        _ => cast(value, DataType::Timestamp),
    }
}
