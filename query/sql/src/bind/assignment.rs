//! Casts in the dialect of the statement, and the assignment cast.
//!
//! [`CastRules`] defines both for each pair of types. The binder only decides what the source is, where that depends on how it is written.

use arrow::error::ArrowError;
use stoa_error::Cause;
use stoa_functions::internal::CastRules;
use stoa_plan::{DataType, Expr};

use super::literals::{cast_as, is_text};
use super::results::has_float;
use super::{Conversions, json, numbered, zones};
use crate::SqlError;
use crate::error::of_arrow;

impl Conversions<'_> {
    /// The casts of the dialect.
    pub(super) fn casts(&self) -> CastRules {
        CastRules { dialect: self.settings.dialect.casts(), ..zones::casts() }
    }

    /// A cast with the conversions of the dialect.
    pub(super) fn stored(&self, value: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
        self.with_source(value, ty, safe, |value, digits| self.casts().cast_in_dialect(value, digits, ty, safe))
    }

    /// The assignment cast. A constant that does not fit is an error.
    pub(super) fn assigned(&self, value: Expr, ty: DataType) -> Result<Expr, SqlError> {
        let value = with_exact_text(self.as_sent(value, ty), ty);
        self.with_source(value, ty, false, |value, digits| self.casts().assign(value, digits, ty))
    }

    /// The assignment cast. A value that does not fit is left to the executor, which knows the row.
    pub(super) fn stored_later(&self, value: Expr, ty: DataType) -> Expr {
        self.stored_by(CastRules::assign_later, value, ty)
    }

    /// The same for a value of a SET list, which is a parameter or a constant depending on the plan cache.
    pub(super) fn stored_by_set(&self, value: Expr, ty: DataType) -> Expr {
        self.stored_by(CastRules::assign_as_parameter, value, ty)
    }

    fn stored_by(&self, assign: fn(CastRules, Expr, u8, DataType) -> Expr, value: Expr, ty: DataType) -> Expr {
        // As in COPY, a column without a zone gets the time that the file spells.
        let is_spelled = matches!(ty, DataType::Timestamp | DataType::Date | DataType::Time) && self.columns.is_utc_text(&value);
        let value = if is_spelled { zones::retyped(value, DataType::Timestamp) } else { value };
        let value = with_exact_text(self.as_sent(value, ty), ty);
        let value = self.source(value.clone(), ty, false).unwrap_or(value);
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        assign(self.casts(), value, digits, ty)
    }

    /// Gives the error of a constant that does not fit the cause that it has in a row.
    pub(super) fn as_misfit(&self, error: SqlError, value: &Expr, ty: DataType) -> SqlError {
        let Ok(Expr::Literal(literal)) = &self.source(value.clone(), ty, false) else { return error };
        let Ok(values) = stoa_functions::array_of(literal) else { return error };
        match self.casts().assign_array(&values, literal.ty, ty, ("", "")) {
            Err(misfit) if error.cause != Cause::WrongType || matches!(misfit.cause, Cause::OutOfRange | Cause::WrongNumber) => {
                error.because(misfit.cause)
            }
            _ => error,
        }
    }

    fn with_source(
        &self,
        value: Expr,
        ty: DataType,
        safe: bool,
        cast: impl FnOnce(Expr, u8) -> Result<Expr, ArrowError>,
    ) -> Result<Expr, SqlError> {
        let value = self.source(value, ty, safe)?;
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        cast(value, digits).map_err(|error| of_arrow(&error))
    }

    /// What a literal, an element, a quotient or a bit operation stands for on its way to a type.
    fn source(&self, value: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
        let (from, is_mysql) = (value.data_type(), self.settings.dialect.is_mysql());
        if numbered::converts(from, ty) {
            return Ok(value);
        }
        let value = if is_mysql { numbered::assigned(super::mysql::checked_for_table(self, value), ty) } else { value };
        match ty {
            // The stored expressions of earlier releases keep the text of a vector.
            DataType::Binary if self.columns.has_legacy_rules && matches!(from, DataType::Vector(_)) => cast_as(value, ty, safe),
            DataType::Binary if from.is_numeric() => Ok(self.as_shown(value)),
            _ if ty.is_json() && from != ty => self.as_member(json::with_array_literal(value, ty)),
            _ if is_text(ty) && self.text_differs_from_json(from) => self.text(value),
            _ if is_text(ty) && from == DataType::Bool && self.columns.is_element(&value) => self.text(value),
            _ if ty.is_integer() && is_text(from) && self.columns.is_element(&value) => {
                cast_as(cast_as(value, json::EXACT, safe)?, ty, safe)
            }
            _ => self.assigned_bits(value, ty),
        }
    }
}

/// A nested value keeps NaN and infinities in a column of strings, whatever `native_types` is.
fn with_exact_text(value: Expr, ty: DataType) -> Expr {
    let from = value.data_type();
    if is_text(ty) && from.is_nested() && has_float(from) { zones::nested_text(value) } else { value }
}
