//! Column defaults as MySQL shows them. ALTER TABLE and ON UPDATE store even constants as expressions.

use arrow::array::ArrayRef;
use stoa_columnstore::{Computed, TableDef};
use stoa_plan::Literal;
use stoa_sql::internal::StoredSql;
use stoa_sql::stored_constant;

use super::types::MySqlType;
use crate::Result;

fn stored(def: &TableDef, at: usize) -> Option<StoredSql<'_>> {
    let Computed::Default(text) = def.computed(at)? else { return None };
    Some(StoredSql { on_update: false, ..StoredSql::decode(text) })
}

/// The default, if it is a constant.
pub(super) fn constant(def: &TableDef, at: usize) -> Result<Option<ArrayRef>> {
    let ty = def.columns[at].logical_type();
    match stored(def, at).and_then(|default| stored_constant(&default.encode(), ty)) {
        Some(value) => Ok(Some(stoa_exec::literal(&Literal { ty, value })?)),
        None => Ok(def.default_value(at)?),
    }
}

/// The default, if it is not a constant.
pub(super) fn expression(def: &TableDef, at: usize) -> Option<StoredSql<'_>> {
    stored(def, at).filter(|default| stored_constant(&default.encode(), def.columns[at].logical_type()).is_none())
}

/// MySQL's spelling of an expression that is the current time.
pub(super) fn current_timestamp(expression: StoredSql<'_>) -> Option<String> {
    let text = expression.text.trim();
    let (name, digits) = text.strip_suffix(')').and_then(|call| call.split_once('(')).unwrap_or((text, ""));
    let digits = if digits.is_empty() { None } else { Some(digits.parse().ok()?) };
    ["current_timestamp", "now"].iter().any(|known| name.eq_ignore_ascii_case(known)).then(|| with_digits(digits))
}

/// What follows ON UPDATE. In a statement, MySQL requires the precision of the column there, even if that was not declared.
pub(super) fn on_update(def: &TableDef, at: usize, in_statement: bool) -> Option<String> {
    let (column, text) = (&def.columns[at], def.computed(at)?.expression()?);
    let of = MySqlType::of(column.column_type());
    let has_digits = if in_statement { of.declared.contains('(') } else { column.declaration().length.is_some() };
    StoredSql::decode(text).on_update.then(|| with_digits(of.seconds.filter(|digits| *digits > 0 && has_digits)))
}

fn with_digits(digits: Option<u64>) -> String {
    digits.map_or_else(|| "CURRENT_TIMESTAMP".to_owned(), |digits| format!("CURRENT_TIMESTAMP({digits})"))
}
