//! Implicit conversions. A query reads the number at the start of a string; a statement that modifies rows rejects anything after it.

use stoa_plan::functions::MySqlFunction as M;
use stoa_plan::{DataType, Expr, Literal, Value};

use super::{convert, is_binary, is_float};
use crate::SqlError;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, cast_later, is_text, is_text_literal, plain_text};
use crate::bind::mysql::{quotients, years};
use crate::bind::{Conversions, integer, json, numbers};
use crate::dialect::SqlMode;

/// The number that a literal such as `0x10` or `b'1'` stands for.
pub(super) fn hexadecimal(value: &Expr) -> Option<Expr> {
    let Expr::Literal(Literal { value: Value::Bytes(bytes), .. }) = value else { return None };
    let bits = bytes.iter().try_fold(0u64, |all, byte| all.checked_mul(256)?.checked_add(u64::from(*byte)))?;
    Some(i64::try_from(bits).map_or(Expr::Literal(Literal { ty: DataType::UInt64, value: Value::UInt(bits) }), integer))
}

fn is_numeral(text: &str) -> bool {
    text.parse::<f64>().is_ok()
}

impl Conversions<'_> {
    /// Whether `mysql_conversions` is on.
    pub(super) fn has_mysql_conversions(&self) -> bool {
        self.settings.dialect.has(SqlMode::CONVERSIONS)
    }

    /// A value in a numeric context, where BIT, ENUM, SET and binary literals are numbers and other binary values are strings.
    pub(super) fn number_or_string(&self, value: Expr) -> Result<Expr, SqlError> {
        match &value {
            // `0x31` is 49 and `_binary '1'` is 1, but they are the same token.
            Expr::Literal(Literal { value: Value::Bytes(bytes), .. }) if std::str::from_utf8(bytes).is_ok_and(is_numeral) => {
                Err(SqlError::of_type("a binary constant of digits is ambiguous as a number: write it in decimal".to_owned()))
            }
            _ if is_binary(&value) => hexadecimal(&value).map_or_else(|| convert(M::BytesAsCharacters, value), Ok),
            _ => Ok(plain_text(self.label_number(value))),
        }
    }

    /// The part of a string that is read as a number. Other values are unchanged.
    pub(super) fn numeral(&self, value: Expr) -> Result<Expr, SqlError> {
        let is_strict = self.settings.changes && constant_text(&value) != Some("");
        if is_strict || value.data_type() != DataType::Utf8 || constant_text(&value).is_some_and(is_numeral) {
            return Ok(value);
        }
        convert(M::NumberPrefix, value)
    }

    /// A string or binary string as a number.
    pub(in crate::bind) fn string_as_number(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.numeral(self.number_or_string(value)?)?;
        let is_exact = constant_text(&value).and_then(stoa_functions::exact).is_some() && !self.has_mysql_conversions();
        match value.data_type() {
            DataType::Utf8 if is_exact => numbers::as_operand(value, DataType::Int64),
            DataType::Utf8 => cast(value, DataType::Float64),
            _ => Ok(value),
        }
    }

    /// As [`Conversions::number`], where a string constant cannot be an interval.
    pub(in crate::bind) fn numeric_operand(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.columns.record_text_as(value, self.columns.record_number_type());
        if !self.settings.dialect.is_mysql() {
            return Ok(value);
        }
        let value = self.number(value)?;
        if is_text_literal(&value) { self.string_as_number(value) } else { Ok(value) }
    }

    /// A value as an integer. `conversion` determines what happens outside the range.
    pub(super) fn integer_operand(&self, value: Expr, conversion: M) -> Result<Expr, SqlError> {
        let value = self.number_or_string(value)?;
        let value = match value.data_type() {
            DataType::Utf8 if self.settings.changes => cast(value, DataType::Decimal { precision: 38, scale: 0 })?,
            DataType::Utf8 => value,
            _ => json::as_number(self.number(value)?),
        };
        let (from, to) = (value.data_type(), conversion.signature().result(&[], &[]));
        let always_fits = match from {
            DataType::Null | DataType::UInt8 | DataType::UInt16 | DataType::UInt32 => true,
            DataType::Int8 | DataType::Int16 | DataType::Int32 => to == DataType::Int64,
            _ => from == to,
        };
        match from {
            _ if always_fits => cast(value, to),
            _ if from.is_numeric() || from == DataType::Utf8 => convert(conversion, value),
            _ => Err(SqlError::of_type(format!("expected an integer, found a value of type {}", from.name()))),
        }
    }

    /// A floating-point number as MySQL writes it: `7` and `1e15`. Other values are unchanged.
    pub(in crate::bind) fn float_as_text(&self, value: Expr) -> Expr {
        self.casts().float_as_text(value)
    }

    /// The operands of a comparison. Beside a number, strings are read as numbers. Years and quotients have rules of their own.
    pub(in crate::bind) fn numerals_beside(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let any = |is: fn(DataType) -> bool| values.iter().any(|value| is(value.data_type()));
        let is_other = |ty: DataType| !ty.is_numeric() && !is_text(ty) && !matches!(ty, DataType::Binary | DataType::Null);
        if !self.settings.dialect.is_mysql() || !any(DataType::is_numeric) || any(is_other) {
            return Ok(values);
        }
        let has_float = any(is_float);
        let read = |value: Expr| -> Result<Expr, SqlError> {
            if !is_text(value.data_type()) && !is_binary(&value) {
                return Ok(value);
            }
            let value = self.numeral(self.number_or_string(value)?)?;
            // The constant may have a fraction, or exceed the range of an integer column.
            let is_exact = !has_float && constant_text(&value).and_then(stoa_functions::exact).is_some();
            if is_exact { numbers::as_operand(value, DataType::Int64) } else { Ok(value) }
        };
        quotients::compared(self, years::compared(self, values)?).into_iter().map(read).collect()
    }

    /// The alternative results of an expression. Beside a string, numbers are written as strings.
    pub(in crate::bind) fn strings_beside(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        if !self.settings.dialect.is_mysql() || !values.iter().any(|value| is_text(value.data_type())) {
            return Ok(values);
        }
        let write = |value: Expr| -> Result<Expr, SqlError> {
            match value.data_type() {
                DataType::Bool => self.text(value),
                ty if ty.is_numeric() => Ok(cast_later(self.float_as_text(self.as_shown(value)), DataType::Utf8)),
                _ => Ok(value),
            }
        };
        values.into_iter().map(write).collect()
    }
}
