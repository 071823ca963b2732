//! Casts and implicit conversions between dates or times and strings or numbers.

use sqlparser::ast::{DataType as SqlType, TimezoneInfo};
pub(super) use stoa_functions::internal::mysql::is_readable;
use stoa_plan::functions::MySqlTimeFunction as F;
use stoa_plan::{DataType, Expr};

use super::{apply, is_temporal};
use crate::bind::literals::{cast, cast_as, string};
use crate::bind::mysql::{has_all_conversions, years};
use crate::bind::{Conversions, Functions, zones};
use crate::dialect::SqlMode;
use crate::error::of_arrow;
use crate::{SqlError, types};

/// Converts a string or number to a temporal type.
pub(super) fn read(value: Expr, ty: DataType, flags: i64) -> Result<Expr, SqlError> {
    zones::casts().read_time(value, ty, flags).map_err(|error| of_arrow(&error))
}

/// A number of seconds with six fractional digits, reduced to `digits`.
pub(super) fn with_scale(number: Expr, digits: u8) -> Result<Expr, SqlError> {
    zones::casts().with_scale(number, digits).map_err(|error| of_arrow(&error))
}

impl Functions<'_, '_> {
    /// The part of a temporal value that a cast to a date or to YEAR reads. A TIME is on the current date.
    pub(in crate::bind) fn time_cast_input(&mut self, input: Expr, written: &SqlType) -> Result<Expr, SqlError> {
        let is_year = matches!(written, SqlType::Custom(name, _) if name.to_string().eq_ignore_ascii_case("year"));
        match written {
            _ if is_year && is_readable(input.data_type()) && has_all_conversions(&self.conversions()) => {
                years::cast_input(self, input)
            }
            _ if !self.conversions().is_mysql_time(&input) => Ok(input),
            SqlType::Date | SqlType::Datetime(_) if input.data_type() == DataType::Time => self.date_of(input),
            _ if is_year => Ok(apply(F::Extract, vec![string("year"), self.date_of(input)?], DataType::Int32)),
            _ => Ok(input),
        }
    }
}

impl Conversions<'_> {
    /// The rules by which the session reads dates and times.
    pub(super) fn time_rules(&self, is_strict: bool) -> i64 {
        self.casts().time_rules(is_strict)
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
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        self.casts().time_as_text(value, digits).map_err(|error| of_arrow(&error))
    }

    /// A date or time as the number `YYYYMMDDhhmmss`. Other values are unchanged.
    pub(in crate::bind) fn time_as_number(&self, value: Expr) -> Result<Expr, SqlError> {
        if !self.is_mysql_time(&value) {
            return Ok(value);
        }
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        self.casts().time_as_number(value, digits).map_err(|error| of_arrow(&error))
    }

    /// The first step of a cast from or to a temporal type. Other values are unchanged.
    pub(in crate::bind) fn time_for(&self, value: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
        let digits = self.columns.second_digits(&value, self.settings.dialect);
        self.casts().time_for(value, digits, ty, safe).map_err(|error| of_arrow(&error))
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
