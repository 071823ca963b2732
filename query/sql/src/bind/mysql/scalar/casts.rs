//! CAST and CONVERT to numbers and strings.

use stoa_plan::functions::{Function, JsonFunction, MySqlFunction as M, TextFunction};
use stoa_plan::{DataType, Expr};

use super::{convert, is_binary, is_float};
use crate::SqlError;
use crate::bind::literals::{cast, cast_as, is_text, string};
use crate::bind::mysql::{has_all_conversions, quotients};
use crate::bind::{Conversions, integer, json};
use crate::error::of_arrow;

impl Conversions<'_> {
    /// Prepares the input of an explicit cast, so that the ordinary cast gives MySQL's result.
    pub(in crate::bind) fn cast_input(&self, value: Expr, ty: DataType) -> Result<Expr, SqlError> {
        if !self.settings.dialect.is_mysql() || self.columns.is_element(&value) {
            return Ok(value);
        }
        if !ty.is_numeric() {
            let is_packed = matches!(value.data_type(), DataType::Vector(_)) && !self.columns.has_legacy_rules;
            return if ty == DataType::Binary && !is_packed { self.string_operand(value) } else { Ok(value) };
        }
        let is_strict = ty == DataType::Float32 && is_float(value.data_type())
            || self.settings.changes && ty.is_integer() && value.data_type().is_json();
        if is_strict && has_all_conversions(self) {
            return self.assigned(value, ty);
        }
        let value = self.number_or_string(self.json_as_number(quotients::cast_input(self, value, ty), ty)?)?;
        let from = value.data_type();
        let wraps =
            self.has_mysql_conversions() && (from.is_integer() || !self.settings.changes && (from.is_numeric() || is_text(from)));
        match ty {
            DataType::Int64 if wraps => self.integer_operand(value, M::Signed),
            DataType::UInt64 if wraps => self.integer_operand(value, M::Unsigned),
            _ if ty.is_integer() && is_float(from) => convert(M::RoundEven, value),
            _ if ty.is_integer() && is_text(from) && !self.settings.changes => convert(M::IntegerPrefix, value),
            _ => self.numeral(value),
        }
    }

    /// With `mysql_conversions`, a query reads JSON that is not a number as it reads a string. Other values are unchanged.
    pub(super) fn json_as_number(&self, value: Expr, ty: DataType) -> Result<Expr, SqlError> {
        if !value.data_type().is_json() || !self.has_mysql_conversions() || self.settings.changes {
            return Ok(value);
        }
        let mut text = json::call(JsonFunction::ExtractText, vec![value.clone()]);
        if has_all_conversions(self) {
            // JSON null has no text. The name of its type is read as 0.
            let args = vec![text, json::call(JsonFunction::Type, vec![value.clone()])];
            text = Expr::Function { function: Function::COALESCE, args, ty: DataType::Utf8 };
        }
        let prefix = self.cast_input(text, ty)?;
        // Only the DOUBLE reads `true` as 1, but it may lose digits.
        let exact = match ty {
            DataType::Float64 => None,
            _ if ty.is_integer() && has_all_conversions(self) => {
                Some(self.casts().json_as_integer(value.clone(), ty).map_err(|error| of_arrow(&error))?)
            }
            _ => Some(cast_as(value.clone(), ty, true)?),
        };
        let args = exact.into_iter().chain([cast_as(json::as_number(value), ty, true)?, cast(prefix, ty)?]).collect();
        Ok(Expr::Function { function: Function::COALESCE, args, ty })
    }

    /// Pads the result of a cast to `BINARY(length)` with zero bytes.
    pub(in crate::bind) fn zero_padded(&self, value: Expr, length: u64) -> Result<Expr, SqlError> {
        let args = vec![value, integer(i64::try_from(length).unwrap_or(i64::MAX)), string("\0")];
        self.binary_string_call(Function::Text(TextFunction::PadEnd), args)
    }

    /// `CONVERT(value USING charset)`.
    pub(in crate::bind) fn in_character_set(&self, value: Expr, charset: &str) -> Result<Expr, SqlError> {
        match charset.trim_matches(['\'', '"', '`']).to_ascii_lowercase().as_str() {
            "utf16" if is_binary(&value) => convert(M::FromUtf16, value),
            "binary" => cast(self.string_operand(value)?, DataType::Binary),
            "utf8mb4" | "utf8mb3" | "utf8" if is_binary(&value) => {
                cast_as(value, DataType::Utf8, self.settings.dialect.is_mysql() && !self.settings.changes)
            }
            "utf8mb4" | "utf8mb3" | "utf8" => self.text(value),
            other => Err(SqlError::unsupported(format!("CONVERT to character set {other}"))),
        }
    }
}
