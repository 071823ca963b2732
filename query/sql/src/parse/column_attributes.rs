//! Column attributes of MySQL and SingleStore that do not affect the stored values.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;
use stoa_plan::DataType;

use super::cursor::Cursor;
use super::ignored;
use crate::{ColumnDef, CreateTable, SqlError};

/// Storage hints that are followed by a value.
const HINTS: [&str; 5] = ["COLUMN_FORMAT", "STORAGE", "OPTION", "ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE"];

/// Takes an attribute, if one is next.
pub(super) fn option(cursor: &mut Cursor<'_>, column: &ColumnDef, table: &mut CreateTable) -> Result<bool, SqlError> {
    let place = cursor.place();
    if cursor.take_two("SERIES", "TIMESTAMP") {
        if !matches!(column.ty, DataType::Date | DataType::Timestamp | DataType::Instant) {
            return Err(SqlError::at(format!("SERIES TIMESTAMP column '{}' must be a date or timestamp", column.name), place));
        }
        if table.series_timestamp.replace(column.name.clone()).is_some() {
            return Err(SqlError::at("a table can have only one SERIES TIMESTAMP", place));
        }
    } else if cursor.take("INVISIBLE") {
        let error = SqlError::at("INVISIBLE columns are not supported", place).because(Cause::NotSupported);
        ignored::note(table, stays_visible(&column.name), error, true);
    } else if HINTS.iter().any(|hint| cursor.take(hint)) {
        cursor.take_token(&Token::Eq);
        if super::copy::text(cursor).is_none() {
            cursor.word()?;
        }
    } else {
        return Ok(["VISIBLE", "SPARSE", "COMPRESSED"].iter().any(|word| cursor.take(word)));
    }
    Ok(true)
}

/// The warning for INVISIBLE.
pub(super) fn stays_visible(column: &str) -> String {
    format!("INVISIBLE is ignored: SELECT * and INSERT without a column list include column '{column}'")
}
