//! TIME, DATETIME and TIMESTAMP columns with MySQL's meaning: whole seconds by default, and TIMESTAMP as an instant.

use sqlparser::ast::{DataType as SqlType, TimezoneInfo};
use stoa_plan::DataType;
use stoa_plan::types::Declaration;
use stoa_plan::types::internal::sql_type;

use super::column_types::has_clause;
use super::cursor::Cursor;
use crate::Dialect;
use crate::dialect::SqlMode;

/// The type and its session-independent declaration; `None` if `written` has its default meaning. The column's options are next.
pub(super) fn resolve(written: &SqlType, cursor: &Cursor<'_>, dialect: Dialect) -> Option<(DataType, String)> {
    let is_on = |mode| has_clause(cursor, Declaration::STRICT) || dialect.has(mode) && !has_clause(cursor, "STOA SEMANTICS");
    let (ty, declared) = match written {
        SqlType::Timestamp(digits, TimezoneInfo::None) if is_on(SqlMode::TIMESTAMP_ZONES) => {
            let digits = digits.unwrap_or(if is_on(SqlMode::DATETIME_PRECISION) { 0 } else { 6 });
            (DataType::Instant, SqlType::Timestamp(Some(digits), TimezoneInfo::WithTimeZone))
        }
        SqlType::Datetime(None) | SqlType::Timestamp(None, TimezoneInfo::None) if is_on(SqlMode::DATETIME_PRECISION) => {
            (DataType::Timestamp, SqlType::Datetime(Some(0)))
        }
        SqlType::Time(None, TimezoneInfo::None) if is_on(SqlMode::DATETIME_PRECISION) => {
            (DataType::Time, SqlType::Time(Some(0), TimezoneInfo::None))
        }
        _ => return None,
    };
    Some((ty, sql_type::strict(declared)))
}
