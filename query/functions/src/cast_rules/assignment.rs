//! The assignment cast.
//!
//! Where it can, it fails in its outermost [`Expr::Cast`]. A write operator evaluates that one itself, and names the column and the row.

use stoa_plan::functions::{Function, JsonFunction, MySqlFunction, NumberFunction};
use stoa_plan::types::internal::is_float;
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::json::extract_text;
use super::labels::is_bit;
use super::nodes::{call, folded, is_temporal, plain_text, string};
use super::{CastDialect, CastRules};
use crate::{Result, drops_fields};

/// Holds every integer.
pub(super) const WHOLE: DataType = DataType::Decimal { precision: 38, scale: 0 };

impl CastRules {
    /// A value as a column of a type stores it. `digits` is the fractional seconds precision of a time.
    ///
    /// # Errors
    /// If a constant does not fit, or a nested type has no such cast.
    pub fn assign(self, value: Expr, digits: u8, ty: DataType) -> Result<Expr> {
        let (from, is_mysql) = (value.data_type(), self.dialect.is_mysql());
        let value = match from {
            _ if from == ty => value,
            DataType::Utf8 | DataType::Collated(_) if is_mysql && ty.is_integer() => self.rounded_numeral(plain_text(value))?,
            _ if from.is_json() && ty.is_integer() => {
                let whole = self.json_as_integer(value.clone(), ty)?;
                self.numeral_or(whole, folded(extract_text(vec![value])))?
            }
            _ if from.is_json() && is_bit(ty) => self.assign(value, digits, DataType::UInt64)?,
            _ if is_float(from) && ty.is_integer() && self.dialect.has(CastDialect::CONVERSIONS) => {
                let wide = self.cast(value, DataType::Float64, false)?;
                call(Function::MySql(MySqlFunction::RoundEven), vec![wide], DataType::Float64)
            }
            DataType::Float64 if ty == DataType::Float32 && self.dialect.has(CastDialect::CONVERSIONS) => {
                self.within_float(value)?
            }
            // The kernel would take a number for days or microseconds, and a TIME for one on 1970-01-01.
            _ if is_temporal(ty) && (from == DataType::Time || from.is_numeric() && !is_mysql) => {
                return self.cast(self.cast(value, DataType::Utf8, false)?, ty, false);
            }
            // An assignment must not lose struct fields. The cast from JSON reports them.
            _ if drops_fields(from, ty) => self.cast_later(value, DataType::Json),
            _ => value,
        };
        self.cast_in_dialect(value, digits, ty, false)
    }

    /// As [`CastRules::assign`], but a value that does not fit is left to the executor, which knows its row.
    #[must_use]
    pub fn assign_later(self, value: Expr, digits: u8, ty: DataType) -> Expr {
        self.assign(value.clone(), digits, ty).unwrap_or_else(|_| {
            // The plain cast names the column. It must fail too, and a time may be the statement's, which a cached plan has as a parameter.
            if !is_temporal(value.data_type()) && self.cast(value.clone(), ty, false).is_err() {
                return self.cast_later(value, ty);
            }
            self.assign_unfolded(value, digits, ty)
        })
    }

    /// As [`CastRules::assign_later`], but a constant fails exactly as a parameter with its value does.
    #[must_use]
    pub fn assign_as_parameter(self, value: Expr, digits: u8, ty: DataType) -> Expr {
        self.assign(value.clone(), digits, ty).unwrap_or_else(|_| self.assign_unfolded(value, digits, ty))
    }

    /// Behind a cast to its own type, a constant is not folded.
    fn assign_unfolded(self, value: Expr, digits: u8, ty: DataType) -> Expr {
        let opaque = Expr::Cast { ty: value.data_type(), input: Box::new(value.clone()), safe: false };
        self.assign(opaque, digits, ty).unwrap_or_else(|_| self.cast_later(value, ty))
    }

    /// JSON as an integer, or NULL. With `mysql_conversions`, a JSON number is rounded as a DOUBLE is.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn json_as_integer(self, value: Expr, ty: DataType) -> Result<Expr> {
        if !self.dialect.has(CastDialect::CONVERSIONS) {
            return self.cast(value, ty, true);
        }
        let truncated = self.cast(value.clone(), ty, true)?;
        let read = |function, ty| call(Function::Json(function), vec![value.clone()], ty);
        let number = read(JsonFunction::ExtractDouble, DataType::Float64);
        let rounded = call(Function::MySql(MySqlFunction::RoundEven), vec![number], DataType::Float64);
        Ok(if_equal(read(JsonFunction::Type, DataType::Utf8), string("DOUBLE"), self.cast(rounded, ty, true)?, truncated))
    }

    /// Sends a DOUBLE beyond the range of FLOAT through its text, whose cast fails instead of giving infinity.
    fn within_float(self, value: Expr) -> Result<Expr> {
        let narrow = self.cast(value.clone(), DataType::Float32, false)?;
        let size = call(
            Function::Number(NumberFunction::Abs),
            vec![self.cast(narrow.clone(), DataType::Float64, false)?],
            DataType::Float64,
        );
        let infinity = Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(f64::INFINITY) });
        if matches!(size, Expr::Literal(_)) && size != infinity {
            return Ok(narrow);
        }
        let checked = self.cast(self.cast(value, DataType::Utf8, false)?, DataType::Float32, false)?;
        Ok(if_equal(size, infinity, checked, narrow))
    }

    /// Rounds a string such as `'1.5'` away from zero. It stays a string, so that an invalid one fails in the cast to the column's type.
    fn rounded_numeral(self, text: Expr) -> Result<Expr> {
        self.numeral_or(self.cast(text.clone(), WHOLE, true)?, text)
    }

    /// The digits of an integer, or `text` where it is NULL.
    pub(super) fn numeral_or(self, whole: Expr, text: Expr) -> Result<Expr> {
        let whole = self.cast(whole, DataType::Utf8, false)?;
        Ok(match whole {
            Expr::Literal(Literal { value: Value::Null, .. }) => text,
            Expr::Literal(_) => whole,
            _ => Expr::Function { function: Function::COALESCE, args: vec![whole, text], ty: DataType::Utf8 },
        })
    }
}

/// `CASE WHEN left = right THEN then ELSE otherwise END`.
pub(super) fn if_equal(left: Expr, right: Expr, then: Expr, otherwise: Expr) -> Expr {
    let condition = folded(Expr::Binary { op: BinaryOp::Eq, left: Box::new(left), right: Box::new(right), ty: DataType::Bool });
    folded(Expr::Case { ty: then.data_type(), branches: vec![(condition, then)], otherwise: Some(Box::new(otherwise)) })
}
