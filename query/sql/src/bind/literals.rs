//! Constants as they are written, and casts.

use sqlparser::ast::{DataType as SqlType, Expr as Ast, Value as Written, ValueWithSpan};
use stoa_error::Cause;
pub(super) use stoa_functions::internal::nodes::{folded, is_text, plain_text, string};
use stoa_plan::functions::{Function, NestedFunction, OperatorFunction, TextFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::elements::Origin;
use super::{Conversions, Expressions, access, constructors, integer, json, null, numbered, zones};
use crate::constants::{MAX_DIGITS, bytes, number};
use crate::dialect::SqlMode;
use crate::types::{self, Limit};
use crate::{SqlError, error};

/// Digits after the point of a number that became a DECIMAL without saying how many it has.
const DECIMAL_SCALE: i8 = 10;
const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// A constant of a statement.
pub(super) fn literal(written: &ValueWithSpan) -> Result<Expr, SqlError> {
    Ok(match &written.value {
        Written::Number(digits, _) => number(digits)
            .map(Expr::Literal)
            .map_err(|message| SqlError::at(message, written.span.start).because(Cause::OutOfRange))?,
        Written::Boolean(value) => super::boolean(*value),
        Written::Null => null(DataType::Null),
        Written::HexStringLiteral(digits) => {
            let bytes =
                bytes(digits).ok_or_else(|| SqlError::at("x'...' requires pairs of hexadecimal digits", written.span.start))?;
            Expr::Literal(Literal { ty: DataType::Binary, value: Value::Bytes(bytes) })
        }
        Written::Placeholder(name) => {
            let message = format!("no value supplied for placeholder '{name}'");
            return Err(SqlError::at(message, written.span.start));
        }
        Written::DollarQuotedString(value) => string(&value.value),
        Written::QuoteDelimitedStringLiteral(value) | Written::NationalQuoteDelimitedStringLiteral(value) => string(&value.value),
        other => match other.clone().into_string() {
            Some(value) => string(&value),
            None => return Err(SqlError::unsupported(format!("the constant {other}")).placed(written.span.start)),
        },
    })
}

/// An INTERVAL of whole days as that.
pub(super) fn whole_days(value: Value) -> Value {
    if let Value::Interval { months, days, nanos } = value
        && nanos % NANOS_PER_DAY == 0
        && let Some(days) = i32::try_from(nanos / NANOS_PER_DAY).ok().and_then(|more| days.checked_add(more))
    {
        return Value::Interval { months, days, nanos: 0 };
    }
    value
}

/// The expression as one of a type. A constant is cast at once.
///
/// # Errors
/// If a constant has no value of the type.
pub(super) fn cast(expr: Expr, ty: DataType) -> Result<Expr, SqlError> {
    cast_as(expr, ty, false)
}

/// As [`cast`]; with `safe`, what has no value of the type is NULL.
pub(super) fn cast_as(expr: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
    zones::casts().cast(json::with_array_literal(expr, ty), ty, safe).map_err(|error| error::of_arrow(&error))
}

pub(super) fn is_text_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(_) }))
}

/// A string that must be a label of an ENUM. A plan keeps the labels only inside nested types, so the check is the cast of a list.
fn checked_label(text: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
    let list = cast_as(constructors::typed_list(vec![text], DataType::Utf8)?, DataType::list(ty), safe)?;
    Ok(access::extracted(NestedFunction::ListExtract, list, integer(1), ty))
}

/// As [`cast`]; what has no value of the type is left to the executor, which knows the row.
pub(super) fn cast_later(expr: Expr, ty: DataType) -> Expr {
    zones::casts().cast_later(json::with_array_literal(expr, ty), ty)
}

impl Expressions<'_, '_> {
    /// A cast as it is written.
    pub(super) fn cast_expr(&mut self, input: &Ast, written: &SqlType, safe: bool) -> Result<Expr, SqlError> {
        if let Some(array) = self.cast_array_literal(input, written, safe)? {
            return Ok(self.conversions().with_outer_size(array, written, safe));
        }
        let input = if let SqlType::Array(_) = written { self.list_argument(input)? } else { self.expr(input)? };
        // Arrays and members already count as JSON, and keep their subscripts and their output.
        if !self.settings.native_types
            && matches!(written, SqlType::JSON | SqlType::JSONB)
            && (self.columns.is_element(&input) || !is_text(input.data_type()))
        {
            let is_entry = self.columns.origin(&input) == Some(Origin::Entry);
            let value = json::as_json(self.conversions().as_member(input)?)?;
            return Ok(if is_entry { self.conversions().entry(value) } else { value });
        }
        let input = self.functions().time_cast_input(input, written)?;
        self.functions().sized_cast(input, written, safe)
    }
}

impl Conversions<'_> {
    /// `CAST(input AS ty)`.
    pub(super) fn explicit_cast(&self, input: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
        let input = if ty.is_numeric() { numbered::as_number(input) } else { input };
        let input = if safe { input } else { self.cast_input(input, ty)? };
        // Tables of earlier releases may have such a cast to TIMESTAMPTZ, and must stay writable.
        if ty != DataType::Instant || !self.columns.of_stored_expressions {
            refuse_times_of_others(input.data_type(), ty)?;
        }
        // A BLOB is the only value that may have no text.
        let tries_text = safe && is_text(ty) && input.data_type() == DataType::Binary;
        let input = if tries_text { cast_as(input, DataType::Utf8, safe)? } else { input };
        match ty {
            _ if ty.has_numbered_labels() => cast_as(input, ty, safe),
            DataType::Enum(_) if self.settings.native_types => checked_label(self.text(input)?, ty, safe),
            _ if is_text(ty) => cast(self.columns.without_origin(self.text(input)?), ty),
            DataType::Binary if input.data_type() != ty && self.columns.is_element(&input) => cast(self.text(input)?, ty),
            _ if ty.is_json() || is_text(input.data_type()) && ty.is_integer() => {
                self.stored(input, ty, safe).map(|value| self.columns.without_origin(value))
            }
            _ => self.stored(self.columns.without_origin(input), ty, safe),
        }
    }

    /// `CAST(input AS written)`. A length or precision cuts what the cast gives.
    pub(super) fn cast(&self, input: Expr, written: &SqlType, safe: bool) -> Result<Expr, SqlError> {
        if let Some(time) = self.cast_to_time(&input, written, safe)? {
            return Ok(time);
        }
        let exact = types::is_bare_decimal(written) && !self.settings.dialect.is_mysql();
        let ty = match input.data_type().element() {
            _ if exact => exact_decimal(&input),
            Some(element) if types::element(written).is_some_and(types::is_bare_decimal) => {
                DataType::list(exact_decimal(&null(element)))
            }
            _ => types::from_sql(written)?,
        };
        let value = if self.settings.native_types && (input.data_type(), ty) == (DataType::Interval, DataType::Utf8) {
            folded(Expr::Function { function: Function::Operator(OperatorFunction::IntervalToText), args: vec![input], ty })
        } else {
            self.explicit_cast(input, ty, safe)?
        };
        let (function, most, ty) = match types::limit(written) {
            None => return Ok(value),
            Some(Limit::Characters(most)) => (Function::Text(TextFunction::Left), most, DataType::Utf8),
            Some(Limit::Bytes(length))
                if self.settings.dialect.has(SqlMode::CONVERSIONS) && matches!(written, SqlType::Binary(_)) =>
            {
                return self.zero_padded(value, length);
            }
            Some(Limit::Bytes(most)) => (Function::Operator(OperatorFunction::LeftBytes), most, DataType::Binary),
            Some(Limit::Seconds(digits)) => (Function::Operator(OperatorFunction::RoundTime), digits, DataType::Timestamp),
        };
        let most = integer(i64::try_from(most).unwrap_or(i64::MAX));
        let (of, value) = match value.data_type() {
            DataType::Time => (DataType::Time, cast(value, DataType::Timestamp)?),
            DataType::Instant => (DataType::Instant, zones::retyped(value, DataType::Timestamp)),
            _ => (ty, value),
        };
        let cut = folded(Expr::Function { function, args: vec![value, most], ty });
        if of == DataType::Instant { Ok(zones::retyped(cut, of)) } else { cast(cut, of) }
    }
}

/// The library would take a number for days or microseconds, and a TIME for one of the first day of 1970.
fn refuse_times_of_others(from: DataType, to: DataType) -> Result<(), SqlError> {
    let way = match to {
        DataType::Date | DataType::Timestamp | DataType::Instant if from == DataType::Time => {
            return Err(SqlError::new("cannot cast TIME to a date: use current_date + x"));
        }
        DataType::Time => "cannot cast a number to TIME: use sec_to_time(x) for seconds since midnight",
        DataType::Timestamp => {
            "cannot cast a number to TIMESTAMP: use to_timestamp(x) for epoch seconds, or to_timestamp_millis(x)"
        }
        DataType::Instant => "cannot cast a number to TIMESTAMPTZ: use to_timestamp(x) for epoch seconds",
        DataType::Date => {
            "cannot cast a number to DATE: use DATE '1970-01-01' + x for epoch days, or to_date(x::TEXT, 'YYYYMMDD')"
        }
        _ => return Ok(()),
    };
    if from.is_numeric() { Err(SqlError::new(way)) } else { Ok(()) }
}

/// The DECIMAL that holds a value as it is.
fn exact_decimal(value: &Expr) -> DataType {
    if let Expr::Literal(Literal { value: Value::Str(text), .. }) = value
        && let Some((_, precision, scale)) = stoa_functions::exact(text)
    {
        return DataType::Decimal { precision, scale };
    }
    match value.data_type() {
        decimal @ DataType::Decimal { .. } => decimal,
        ty if ty.is_integer() || matches!(ty, DataType::Null | DataType::Bool) => DataType::Decimal { precision: 20, scale: 0 },
        _ => DataType::Decimal { precision: MAX_DIGITS as u8, scale: DECIMAL_SCALE },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_narrowest_exact_type() {
        let decimal = |precision, scale| DataType::Decimal { precision, scale };
        let cases = [
            ("12", DataType::Int64, Value::Int(12)),
            ("18446744073709551615", DataType::UInt64, Value::UInt(u64::MAX)),
            ("99999999999999999999", decimal(20, 0), Value::Decimal(99_999_999_999_999_999_999)),
            ("1.50", decimal(3, 2), Value::Decimal(150)),
            ("0.05", decimal(2, 2), Value::Decimal(5)),
            (".5", decimal(1, 1), Value::Decimal(5)),
            ("1e3", DataType::Float64, Value::Float(1000.0)),
        ];
        for (digits, ty, value) in cases {
            assert_eq!(number(digits).unwrap(), Literal { ty, value }, "{digits}");
        }
        assert!(number("1e400").is_err() && number(&"9".repeat(39)).is_err());
    }
}
