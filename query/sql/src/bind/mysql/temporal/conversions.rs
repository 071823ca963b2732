//! Casts and implicit conversions between dates or times and strings or numbers.

use sqlparser::ast::{DataType as SqlType, TimezoneInfo};
use stoa_functions::mysql_time::rules;
use stoa_plan::functions::MySqlTimeFunction as F;
use stoa_plan::{DataType, Expr};

use super::{apply, is_temporal, local, unmarked};
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, cast_as, is_text, plain_text, string};
use crate::bind::{Conversions, Functions, integer, zones};
use crate::dialect::SqlMode;
use crate::{SqlError, types};

/// Whether MySQL reads values of a type as dates and times.
pub(super) fn is_readable(ty: DataType) -> bool {
    is_text(ty) || ty.is_numeric()
}

/// Converts a string or number to a temporal type.
pub(super) fn read(value: Expr, ty: DataType, flags: i64) -> Result<Expr, SqlError> {
    let value = plain_text(value);
    if ty == DataType::Time {
        return Ok(apply(F::ToTime, vec![value, integer(flags)], ty));
    }
    let (flags, result) = if ty == DataType::Instant { (flags | rules::INSTANT, ty) } else { (flags, DataType::Timestamp) };
    cast(apply(F::ToDateTime, vec![value, integer(flags), string(&zones::name())], result), ty)
}

/// A number of seconds with six fractional digits, reduced to `digits`.
pub(super) fn with_scale(number: Expr, digits: u8) -> Result<Expr, SqlError> {
    let scale = digits.min(6);
    cast(number, if scale == 0 { DataType::Int64 } else { DataType::Decimal { precision: 14 + scale, scale: scale as i8 } })
}

impl Functions<'_, '_> {
    /// The part of a temporal value that a cast to a date or to YEAR reads. A TIME is on the current date.
    pub(in crate::bind) fn time_cast_input(&mut self, input: Expr, written: &SqlType) -> Result<Expr, SqlError> {
        match written {
            _ if !self.conversions().is_mysql_time(&input) => Ok(input),
            SqlType::Date | SqlType::Datetime(_) if input.data_type() == DataType::Time => self.date_of(input),
            SqlType::Custom(name, _) if name.to_string().eq_ignore_ascii_case("year") => {
                Ok(apply(F::Extract, vec![string("year"), self.date_of(input)?], DataType::Int32))
            }
            _ => Ok(input),
        }
    }
}

impl Conversions<'_> {
    /// The session's [`rules`].
    pub(super) fn time_rules(&self, is_strict: bool) -> i64 {
        let modes = [
            (SqlMode::NO_ZERO_DATE, rules::NO_ZERO_DATE),
            (SqlMode::CONVERSIONS, rules::MYSQL_RANGES),
            (SqlMode::TIMESTAMP_ZONES, rules::OFFSETS),
        ];
        let strict = if is_strict { rules::STRICT } else { 0 };
        modes.into_iter().filter(|(mode, _)| self.settings.dialect.has(*mode)).fold(strict, |all, (_, rule)| all | rule)
    }

    /// Whether a value is a date or time of the MySQL dialect.
    pub(in crate::bind) fn is_mysql_time(&self, value: &Expr) -> bool {
        self.settings.dialect.is_mysql() && is_temporal(value.data_type())
    }

    /// A date or time as a string. Other values are unchanged.
    pub(in crate::bind) fn time_as_text(&self, value: Expr) -> Result<Expr, SqlError> {
        if !self.is_mysql_time(&value) {
            return Ok(value);
        }
        let digits = integer(self.columns.second_digits(&value, self.settings.dialect).into());
        Ok(apply(F::ToText, vec![local(value)?, digits], DataType::Utf8))
    }

    /// A date or time as the number `YYYYMMDDhhmmss`. Other values are unchanged.
    pub(in crate::bind) fn time_as_number(&self, value: Expr) -> Result<Expr, SqlError> {
        if !self.is_mysql_time(&value) {
            return Ok(value);
        }
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        with_scale(apply(F::ToNumber, vec![local(value)?], DataType::Decimal { precision: 20, scale: 6 }), digits)
    }

    /// The first step of an assignment or cast from or to a temporal type. Other values are unchanged.
    pub(in crate::bind) fn time_for(&self, value: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
        let from = value.data_type();
        match ty {
            _ if !self.settings.dialect.is_mysql() => Ok(value),
            _ if is_temporal(ty) && from == DataType::Binary => self.time_for(cast_as(value, DataType::Utf8, safe)?, ty, safe),
            _ if is_temporal(ty) && is_readable(from) => {
                let time = read(value.clone(), ty, self.time_rules(!safe))?;
                // The error of the ordinary cast names the column and the row.
                let is_invalid =
                    constant_text(&value).is_some() && !matches!(time, Expr::Literal(_)) && cast(value.clone(), ty).is_err();
                Ok(if is_invalid { value } else { time })
            }
            DataType::Time if from == DataType::Date => cast(value, DataType::Timestamp),
            _ if is_text(ty) || ty == DataType::Binary => self.time_as_text(value),
            _ if ty.is_integer() && is_temporal(from) => self.time_as_number(self.rounded_time(value, 0)),
            _ if ty.is_numeric() => self.time_as_number(value),
            _ => Ok(unmarked(value)),
        }
    }

    /// `CAST(input AS DATE | TIME | DATETIME)`; `None` for other casts.
    pub(in crate::bind) fn cast_to_time(&self, input: &Expr, written: &SqlType, safe: bool) -> Result<Option<Expr>, SqlError> {
        let from = input.data_type();
        let (ty, digits) = match written {
            _ if !self.settings.dialect.is_mysql() || !(is_readable(from) || is_temporal(from) || from == DataType::Binary) => {
                return Ok(None);
            }
            SqlType::Time(digits, TimezoneInfo::None) => (DataType::Time, *digits),
            SqlType::Date if from != DataType::Time => (DataType::Date, None),
            SqlType::Datetime(digits) if from != DataType::Time => (DataType::Timestamp, *digits),
            _ => return Ok(None),
        };
        let safe = safe || (self.settings.dialect.has(SqlMode::CONVERSIONS) && !self.settings.changes);
        let time = cast_as(self.time_for(input.clone(), ty, safe)?, ty, safe && !is_temporal(from))?;
        Ok(Some(match digits.or(self.settings.dialect.has(SqlMode::DATETIME_PRECISION).then_some(0)) {
            Some(digits) => self.rounded_time(time, digits.min(6) as u8),
            None => time,
        }))
    }

    /// `type 'text'`. Unlike a cast, a temporal literal must be valid and has the precision of its text.
    pub(in crate::bind) fn typed_literal(&self, text: Expr, written: &SqlType) -> Result<Expr, SqlError> {
        let ty = types::from_sql(written).unwrap_or(DataType::Null);
        if !self.settings.dialect.is_mysql() || !is_temporal(ty) || types::limit(written).is_some() {
            return self.cast(text, written, false);
        }
        let digits = self.columns.second_digits(&text, self.settings.dialect);
        let time = cast(self.time_for(text, ty, false)?, ty)?;
        // Parameters are written with six digits, and must stay literals for the plan cache.
        Ok(if digits == 6 { time } else { self.with_digits(time, digits) })
    }
}
