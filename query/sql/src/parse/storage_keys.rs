//! Shard and sort keys in SingleStore's spellings, and its vector indexes.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;

use super::create_table::{set_once, starts_key};
use super::cursor::{Cursor, is_word};
use super::ignored;
use crate::statement::StorageKeys;
use crate::{AlterTable, CreateTable, SqlError};

const NO_DESC: &str = "DESC in a SORT KEY is ignored: rows are stored in ascending order";
const NO_VECTOR_INDEX: &str = "VECTOR INDEX is ignored: searches are exact and scan the table";

/// Takes such a clause of CREATE TABLE, if it is next. `clustered_key` is for [`resolve_clustered`].
pub(super) fn clause(
    cursor: &mut Cursor<'_>,
    table: &mut CreateTable,
    clustered_key: &mut Vec<String>,
) -> Result<bool, SqlError> {
    let unsupported = |cursor: &Cursor<'_>, what: &str| SqlError::at(what, cursor.place()).because(Cause::NotSupported);
    if vector_index(cursor) {
        ignored::note(table, NO_VECTOR_INDEX.to_owned(), unsupported(cursor, NO_VECTOR_INDEX), false);
        return Ok(true);
    }
    let (shards, clustered) = (starts_key(cursor, "SHARD"), is_clustered(cursor));
    let sorts = starts_key(cursor, "SORT") || clustered;
    if !shards && !sorts {
        return Ok(false);
    }
    let (columns, descending) = key(cursor)?;
    if cursor.take("USING") && !cursor.take_two("CLUSTERED", "COLUMNSTORE") && !cursor.take("BTREE") {
        cursor.expect("HASH")?;
    }
    cursor.take("METADATA_ONLY");
    // Segment sizes are settings of the server.
    if cursor.peek_at(1) == Some(&Token::LParen) && cursor.take("WITH") {
        while cursor.take_token(&Token::LParen) || cursor.take_token(&Token::Comma) {
            ignored::skip(cursor);
        }
        cursor.expect_token(&Token::RParen)?;
    }
    if sorts && descending {
        ignored::note(table, NO_DESC.to_owned(), unsupported(cursor, NO_DESC), false);
    }
    if shards {
        set_once(&mut table.shard_key, columns.clone(), "SHARD KEY", cursor)?;
    }
    if clustered {
        *clustered_key = columns;
    } else if sorts {
        set_once(&mut table.sort_key, columns, "SORT KEY", cursor)?;
    }
    Ok(true)
}

/// Takes `[ADD | MODIFY] {SORT | SHARD} KEY (...)` of ALTER TABLE into `keys`, if it is next. The result has its warning, if any.
pub(super) fn alter_clause(cursor: &mut Cursor<'_>, keys: &mut StorageKeys) -> Result<Option<AlterTable>, SqlError> {
    let mut ahead = cursor.clone();
    let _ = ahead.take("ADD") || ahead.take("MODIFY");
    let sorts = starts_key(&ahead, "SORT");
    if !sorts && !starts_key(&ahead, "SHARD") {
        return Ok(None);
    }
    let (name, target) = if sorts { ("SORT KEY", &mut keys.sort) } else { ("SHARD KEY", &mut keys.shard) };
    let (columns, descending) = key(&mut ahead)?;
    if target.replace(columns).is_some() {
        return Err(SqlError::at(format!("{name} is specified more than once"), cursor.place()));
    }
    *cursor = ahead;
    Ok(Some(if sorts && descending { AlterTable::Notice(NO_DESC.to_owned()) } else { AlterTable::Compound(vec![]) }))
}

/// Makes a CLUSTERED COLUMNSTORE key the default sort key, up to its first column that cannot be sorted.
pub(super) fn resolve_clustered(table: &mut CreateTable, key: &[String]) {
    let sortable = |name: &String| {
        let column = table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))?;
        (!column.ty.is_json() && !column.ty.is_nested() && column.ty != stoa_plan::DataType::Interval)
            .then(|| column.name.clone())
    };
    if table.sort_key.is_empty() {
        table.sort_key = key.iter().map_while(sortable).collect();
    }
}

/// Takes a vector index after ADD, if it is next.
pub(super) fn added_vector_index(cursor: &mut Cursor<'_>) -> Option<AlterTable> {
    vector_index(cursor).then(|| AlterTable::Notice(NO_VECTOR_INDEX.to_owned()))
}

fn vector_index(cursor: &mut Cursor<'_>) -> bool {
    let found = cursor.take_two("VECTOR", "INDEX") || cursor.take_two("VECTOR", "KEY");
    if found {
        ignored::skip(cursor);
    }
    found
}

/// Whether `KEY [name] (a, b) USING CLUSTERED COLUMNSTORE` is next.
fn is_clustered(cursor: &Cursor<'_>) -> bool {
    let mut ahead = cursor.clone();
    ["KEY", "INDEX", "SHARD"].iter().any(|word| is_word(cursor.peek(), word))
        && key(&mut ahead).is_ok()
        && ahead.take_two("USING", "CLUSTERED")
}

/// `word [KEY] [name] ([a [ASC | DESC], ...])`: the columns, and whether any is descending.
fn key(cursor: &mut Cursor<'_>) -> Result<(Vec<String>, bool), SqlError> {
    cursor.next();
    let _ = cursor.take("KEY") || cursor.take("INDEX");
    if cursor.peek() != Some(&Token::LParen) {
        cursor.name()?;
    }
    cursor.expect_token(&Token::LParen)?;
    let (mut columns, mut descending) = (vec![], false);
    while columns.is_empty() && cursor.peek() != Some(&Token::RParen) || cursor.take_token(&Token::Comma) {
        columns.push(cursor.name()?);
        descending |= !cursor.take("ASC") && cursor.take("DESC");
    }
    cursor.expect_token(&Token::RParen)?;
    Ok((columns, descending))
}
