//! The clauses of ALTER TABLE that declare a column: ADD, MODIFY and CHANGE.

use sqlparser::ast;
use sqlparser::tokenizer::Token;
use stoa_plan::types::declarations::{Key, KeyKind};
use stoa_plan::{DataType, Value};

use super::alter::needed;
use super::cursor::Cursor;
use super::{computed, create_table};
use crate::dialect::SqlMode;
use crate::token::Lines;
use crate::{AlterTable, ColumnDef, Computed, CreateTable, Declare, NewKey, SqlError};

/// `[COLUMN] [IF NOT EXISTS] {declaration | (declaration, ...)}`, after ADD.
pub(super) fn add(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    cursor.take("COLUMN");
    let if_needed = cursor.take_two("IF", "NOT");
    if if_needed {
        cursor.expect("EXISTS")?;
    }
    if !cursor.take_token(&Token::LParen) {
        return Ok(needed(if_needed, added_column(cursor, lines)?));
    }
    let mut columns = vec![];
    while columns.is_empty() || cursor.take_token(&Token::Comma) {
        columns.push(needed(if_needed, added_column(cursor, lines)?));
    }
    cursor.expect_token(&Token::RParen)?;
    Ok(AlterTable::Compound(columns))
}

fn added_column(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    if let Some(key) = ["SHARD", "SORT"].into_iter().find(|key| create_table::starts_key(cursor, key)) {
        return Err(cursor.error(&format!("{key} KEY must be a separate clause of ALTER TABLE")));
    }
    let name = cursor.declared_name(lines.dialect)?;
    let (mut column, mut further) = declaration(cursor, name, lines)?;
    if lines.dialect.is_mysql() && !column.nullable && column.default.is_none() && column.computed.is_none() {
        // Only the existing rows get this value.
        column.default = implicit_default(column.ty, lines);
        further.push(AlterTable::SetDefault { column: column.name.clone(), default: None });
    }
    Ok(compound(AlterTable::AddColumn(column), further))
}

/// `[COLUMN] [IF EXISTS] c declaration` after MODIFY, or with a new name after CHANGE.
pub(super) fn modify(cursor: &mut Cursor<'_>, renames: bool, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    cursor.take("COLUMN");
    let if_needed = cursor.take_two("IF", "EXISTS");
    let from = if renames { cursor.name()? } else { cursor.clone().name()? };
    let name = cursor.declared_name(lines.dialect)?;
    if renames && matches!(cursor.peek(), None | Some(Token::Comma)) {
        return Ok(needed(if_needed, AlterTable::RenameColumn { from, to: name }));
    }
    let (to, mut further) = declaration(cursor, name, lines)?;
    further.extend(lines.dialect.is_mysql().then(|| AlterTable::AssignValues(to.name.clone(), lines.dialect)));
    let unnumbers = lines.dialect.has(SqlMode::COLUMN_TYPES) && !matches!(to.computed, Some(Computed::Numbered { .. }));
    let change = compound(AlterTable::Modify { column: from.clone(), to: Box::new(to) }, further);
    Ok(needed(if_needed, if unnumbers { compound(AlterTable::DropAutoIncrement(from), vec![change]) } else { change }))
}

pub(super) fn compound(first: AlterTable, further: Vec<AlterTable>) -> AlterTable {
    if further.is_empty() { first } else { AlterTable::Compound(std::iter::once(first).chain(further).collect()) }
}

/// `type [option ...] [FIRST | AFTER c]`: the column, and the changes to the rest of the table.
fn declaration(cursor: &mut Cursor<'_>, name: String, lines: &Lines<'_>) -> Result<(ColumnDef, Vec<AlterTable>), SqlError> {
    let generated = computed::before_type(cursor, lines)?;
    let mut column = create_table::typed_column(cursor, name, lines)?;
    column.computed = generated.or(column.computed);
    let (mut table, place) = (CreateTable::default(), cursor.place());
    while create_table::option(cursor, &mut column, &mut table, lines)? {}
    if !table.shard_key.is_empty() || !table.sort_key.is_empty() {
        return Err(SqlError::at("SHARD KEY and SORT KEY must be separate clauses of ALTER TABLE", place));
    }
    column.nullable &= table.primary_key.is_empty();
    let mut further = constraints(table, lines.dialect.is_mysql());
    let after = cursor.take("AFTER").then(|| cursor.name()).transpose()?;
    if after.is_some() || cursor.take("FIRST") {
        further.push(AlterTable::MoveColumn { column: column.name.clone(), after });
    }
    if !matches!(cursor.peek(), None | Some(Token::Comma | Token::RParen)) {
        return Err(create_table::unknown_option(cursor, ", FIRST, AFTER"));
    }
    Ok((column, further))
}

/// The options of a column that belong to its table.
fn constraints(table: CreateTable, mysql: bool) -> Vec<AlterTable> {
    let keys = [(NewKey::PRIMARY.to_owned(), table.primary_key)]
        .into_iter()
        .chain(table.unique_names.into_iter().zip(table.unique_keys));
    let keys = keys.filter(|(_, columns)| !columns.is_empty());
    let add = |(name, columns): (String, _)| match mysql && name.is_empty() {
        // It is named as by ADD UNIQUE, with a number if the name of the column is taken.
        true => AlterTable::Declare(Declare::UniqueKey { key: Key::plain("", KeyKind::Unique, columns), mysql }),
        false => AlterTable::AddKeys(vec![NewKey { name, columns }]),
    };
    let mut changes: Vec<_> = keys.map(add).collect();
    changes.extend(table.declared.into_iter().map(AlterTable::Declare));
    changes.extend(table.checks.into_iter().map(AlterTable::AddCheck));
    changes.extend(table.series_timestamp.map(AlterTable::SetSeriesTimestamp));
    changes.extend(table.ignored.into_iter().map(|ignored| AlterTable::Notice(ignored.what)));
    changes
}

/// MySQL's value for a NOT NULL column without a default. Dates have none where zero dates are refused.
fn implicit_default(ty: DataType, lines: &Lines<'_>) -> Option<Value> {
    Some(match ty {
        DataType::Bool => Value::Bool(false),
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Time => Value::Int(0),
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 | DataType::Bit(_) => Value::UInt(0),
        DataType::Float32 | DataType::Float64 => Value::Float(0.0),
        DataType::Decimal { .. } => Value::Decimal(0),
        DataType::Utf8 | DataType::Collated(_) => Value::Str(String::new()),
        DataType::Date | DataType::Timestamp | DataType::Instant => {
            let zero = ast::Expr::value(ast::Value::SingleQuotedString("0000-00-00".to_owned()));
            lines.constant(&zero, ty).ok()??
        }
        DataType::Binary => Value::Bytes(vec![]),
        DataType::Json => Value::Str("null".to_owned()),
        DataType::Enum(labels) if labels.is_set() => Value::Str(String::new()),
        DataType::Enum(labels) => Value::Str(labels.labels().first()?.clone()),
        _ => return None,
    })
}
