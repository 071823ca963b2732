//! MySQL's conversions: relaxed dates and times, dates as numbers, rounding to integers, and the notation of floats.
//!
//! `digits` is the fractional seconds precision of a time, which decides how it is printed and converted to a number.

use stoa_plan::functions::{Function, MySqlFunction, MySqlTimeFunction as F, NumberFunction, TextFunction};
use stoa_plan::types::internal::{is_float, sql_type};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::assignment::{WHOLE, if_equal};
use super::nodes::{call, folded, integer, is_temporal, is_text, null, plain_text, string};
use super::{CastDialect, CastRules, labels, vectors};
use crate::Result;
use crate::mysql_time::rules;

/// Records the precision of a time, and computes nothing.
pub const PRECISION: Function = Function::MySqlTime(F::Precision);

/// Folds a constant that was left as a call to record its precision.
#[must_use]
pub fn unmarked(value: Expr) -> Expr {
    if matches!(value, Expr::Function { function: PRECISION, .. }) { folded(value) } else { value }
}

/// A call whose arguments already have the types of the signature.
#[must_use]
pub fn apply(function: F, args: Vec<Expr>, ty: DataType) -> Expr {
    if args.iter().any(|arg| matches!(arg, Expr::Literal(Literal { value: Value::Null, .. }))) {
        return null(ty);
    }
    call(Function::MySqlTime(function), args.into_iter().map(unmarked).collect(), ty)
}

/// Whether MySQL reads values of a type as dates and times.
#[must_use]
pub fn is_readable(ty: DataType) -> bool {
    is_text(ty) || ty.is_numeric()
}

impl CastRules {
    /// As [`CastRules::cast`], with the conversions of the dialect.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn cast_in_dialect(self, value: Expr, digits: u8, ty: DataType, safe: bool) -> Result<Expr> {
        if !self.dialect.is_mysql() {
            return self.cast(value, ty, safe);
        }
        let value = self.time_for(value, digits, ty, safe)?;
        let from = value.data_type();
        let value = match from {
            _ if labels::converts(from, ty) => value,
            DataType::Vector(_) if ty == DataType::Binary => vectors::packed(value),
            DataType::Binary if let DataType::Vector(dimensions) = ty => self.unpacked_for(value, dimensions.into(), safe)?,
            DataType::Bool if is_text(ty) || ty == DataType::Binary => {
                self.cast(self.cast(value, DataType::Int64, false)?, DataType::Utf8, false)?
            }
            _ if ty == DataType::Binary && from.is_numeric() => self.cast(self.float_as_text(value), DataType::Utf8, false)?,
            _ if is_text(ty) => self.float_as_text(value),
            DataType::Decimal { .. } | DataType::Float32 | DataType::Float64 if ty.is_integer() => {
                let function = Function::Number(NumberFunction::Round);
                call(function, vec![value], function.signature().result(&[from], &[None]))
            }
            _ => value,
        };
        self.cast(value, ty, safe)
    }

    /// A floating-point number as MySQL writes it: `7` and `1e15`. Other values are unchanged.
    #[must_use]
    pub fn float_as_text(self, value: Expr) -> Expr {
        let converts = self.dialect.is_mysql() && is_float(value.data_type());
        if converts { call(Function::MySql(MySqlFunction::FloatText), vec![value], DataType::Utf8) } else { value }
    }

    /// The [`rules`] by which dates and times are read.
    #[must_use]
    pub fn time_rules(self, is_strict: bool) -> i64 {
        let flags = [
            (CastDialect::NO_ZERO_DATE, rules::NO_ZERO_DATE),
            (CastDialect::CONVERSIONS, rules::MYSQL_RANGES),
            (CastDialect::TIMESTAMP_ZONES, rules::OFFSETS),
        ];
        let strict = if is_strict { rules::STRICT } else { 0 };
        flags.into_iter().filter(|(flag, _)| self.dialect.has(*flag)).fold(strict, |all, (_, rule)| all | rule)
    }

    /// The TIMESTAMP of a time that was written with an offset in digits, both in microseconds.
    #[must_use]
    pub fn time_with_offset(self, time: i64, offset: i64) -> i64 {
        if self.dialect.has(CastDialect::TIMESTAMP_ZONES) { self.zone.clock(time.saturating_sub(offset)) } else { time }
    }

    /// Converts a string or number to a temporal type.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn read_time(self, value: Expr, ty: DataType, flags: i64) -> Result<Expr> {
        let value = plain_text(value);
        if ty == DataType::Time {
            return Ok(apply(F::ToTime, vec![value, integer(flags)], ty));
        }
        let (flags, result) = if ty == DataType::Instant { (flags | rules::INSTANT, ty) } else { (flags, DataType::Timestamp) };
        // A plan names the zone only if it depends on it.
        let zone = if flags & (rules::INSTANT | rules::OFFSETS) == 0 { crate::Zone::UTC } else { self.zone };
        self.cast(apply(F::ToDateTime, vec![value, integer(flags), string(&zone.name())], result), ty, false)
    }

    /// An instant in the session's zone. Other values are unchanged.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn local(self, value: Expr) -> Result<Expr> {
        let value = unmarked(value);
        if value.data_type() == DataType::Instant { self.cast(value, DataType::Timestamp, false) } else { Ok(value) }
    }

    /// A number of seconds with six fractional digits, reduced to `digits`.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn with_scale(self, number: Expr, digits: u8) -> Result<Expr> {
        let scale = digits.min(6);
        let ty = if scale == 0 { DataType::Int64 } else { DataType::Decimal { precision: 14 + scale, scale: scale as i8 } };
        self.cast(number, ty, false)
    }

    /// A date or time as a string.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn time_as_text(self, time: Expr, digits: u8) -> Result<Expr> {
        Ok(apply(F::ToText, vec![self.local(time)?, integer(digits.into())], DataType::Utf8))
    }

    /// A date or time as the number `YYYYMMDDhhmmss`.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn time_as_number(self, time: Expr, digits: u8) -> Result<Expr> {
        self.with_scale(apply(F::ToNumber, vec![self.local(time)?], DataType::Decimal { precision: 20, scale: 6 }), digits)
    }

    /// The first step of a cast from or to a temporal type. Other values are unchanged.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn time_for(self, value: Expr, digits: u8, ty: DataType, safe: bool) -> Result<Expr> {
        let from = value.data_type();
        match ty {
            _ if !self.dialect.is_mysql() => Ok(value),
            _ if is_temporal(ty) && from == DataType::Binary => {
                self.time_for(self.cast(value, DataType::Utf8, safe)?, digits, ty, safe)
            }
            _ if is_temporal(ty) && is_readable(from) => {
                let time = self.read_time(value.clone(), ty, self.time_rules(!safe))?;
                // The error of the ordinary cast names the column and the row.
                let is_invalid = matches!(value, Expr::Literal(Literal { value: Value::Str(_), .. }))
                    && !matches!(time, Expr::Literal(_))
                    && self.cast(value.clone(), ty, false).is_err();
                Ok(if is_invalid { value } else { time })
            }
            _ if !is_temporal(from) => Ok(value),
            DataType::Time if from == DataType::Date => self.cast(value, DataType::Timestamp, false),
            _ if is_text(ty) || ty == DataType::Binary => self.time_as_text(value, digits),
            _ if ty.is_integer() && digits > 0 => self.time_as_number(apply(F::Round, vec![value, integer(0)], from), 0),
            _ if ty.is_numeric() => self.time_as_number(value, digits),
            _ => Ok(unmarked(value)),
        }
    }
}

/// Whether a column is a YEAR with MySQL's semantics.
#[must_use]
pub fn is_year(ty: &arrow::datatypes::DataType, declared: &str) -> bool {
    *ty == arrow::datatypes::DataType::Int16 && sql_type::form(declared).strict
}

/// The length of the strings, such as `'0000'`, that mean the zero year if their number is 0.
const ZERO_YEAR_LENGTH: usize = 4;

/// Replaces the strings that mean the year 2000 although their number rounds to 0.
#[must_use]
pub fn with_year_2000(text: Expr) -> Expr {
    let whole = |value| folded(Expr::Cast { input: Box::new(value), ty: WHOLE, safe: true });
    let length = call(Function::Text(TextFunction::Length), vec![text.clone()], DataType::Int32);
    let replaced = if_equal(whole(text.clone()), whole(integer(0)), string("2000"), text.clone());
    if_equal(whole(length), whole(integer(ZERO_YEAR_LENGTH as _)), text, replaced)
}

/// Whether [`with_year_2000`] replaces a string.
#[must_use]
pub fn is_zero_for_2000(text: &str) -> bool {
    let is_ordinary = text.len() == ZERO_YEAR_LENGTH || text.parse::<u16>().is_ok_and(|year| year > 0);
    !is_ordinary && with_year_2000(string(text)) == string("2000")
}
