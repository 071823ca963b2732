//! Clauses of CREATE TABLE that other systems have and Stoa has no use for: full-text and expression indexes, foreign keys, engines.
//!
//! They are noted, and the session decides about those that change what queries give: dumps load with notes, other sessions get an error.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;

use super::create_table::starts_key;
use super::cursor::{Cursor, is_word};
use crate::token::Lines;
use crate::{Computed, CreateTable, Ignored, SqlError};

/// Options of tables that change nothing about their rows.
const SILENT: [&str; 21] = [
    "AVG_ROW_LENGTH",
    "CHECKSUM",
    "COMMENT",
    "COMPRESSION",
    "DELAY_KEY_WRITE",
    "ENCRYPTION",
    "INSERT_METHOD",
    "KEY_BLOCK_SIZE",
    "MAX_ROWS",
    "MIN_ROWS",
    "PACK_KEYS",
    "PAGE_CHECKSUM",
    "PAGE_COMPRESSED",
    "ROW_FORMAT",
    "STATS_AUTO_RECALC",
    "STATS_PERSISTENT",
    "STATS_SAMPLE_PAGES",
    "TABLESPACE",
    "TRANSACTIONAL",
    "AUTOSTATS_ENABLED",
    "AUTOSTATS_SAMPLING",
];

/// Notes something that is left out.
pub(super) fn note(table: &mut CreateTable, what: String, error: SqlError, matters: bool) {
    if table.ignored.iter().all(|known| known.what != what) {
        table.ignored.push(Ignored { what, error, matters });
    }
}

/// Takes an unsupported index or a foreign key, if one is next.
pub(super) fn key(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> bool {
    if super::indexes::is_column(cursor) {
        return false;
    }
    let clauses = ["KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN"];
    let Some(clause) = clauses.iter().find(|clause| starts_key(cursor, clause) || has_name(cursor, clause)) else { return false };
    let error = cursor.error(&format!("{clause} is not supported in CREATE TABLE")).because(Cause::NotSupported);
    let tokens = cursor.rest();
    skip(cursor);
    let text = lines.slice(&tokens[..tokens.len() - cursor.rest().len()]);
    note(table, format!("ignored: {text}"), error, false);
    true
}

/// `KEY name (column)`, where `key VARCHAR (20)` is a column.
fn has_name(cursor: &Cursor<'_>, clause: &str) -> bool {
    let is_name = |ahead: usize| matches!(cursor.peek_at(ahead), Some(Token::Word(_)));
    is_word(cursor.peek(), clause) && is_name(1) && cursor.peek_at(2) == Some(&Token::LParen) && is_name(3)
        || is_word(cursor.peek(), clause) && is_name(1) && is_word(cursor.peek_at(2), "USING")
}

/// Moves to the comma or parenthesis that ends an element.
pub(super) fn skip(cursor: &mut Cursor<'_>) {
    let mut depth = 0;
    while let Some(token) = cursor.peek() {
        match token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen if depth == 0 => return,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Comma if depth == 0 => return,
            _ => {}
        }
        cursor.next();
    }
}

/// Takes an option of a column that changes nothing, if one is next.
pub(super) fn column_option(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> Result<bool, SqlError> {
    let error = cursor.error("this column option is not supported").because(Cause::NotSupported);
    if cursor.take("ZEROFILL") {
        note(table, "ZEROFILL is ignored".to_owned(), error, false);
        return Ok(true);
    }
    let tokens = cursor.rest();
    if !cursor.take("REFERENCES") {
        return Ok(false);
    }
    cursor.table()?;
    cursor.names()?;
    while cursor.take_two("ON", "DELETE") || cursor.take_two("ON", "UPDATE") {
        let _ = cursor.take("CASCADE") || cursor.take("RESTRICT") || cursor.take("SET") || cursor.take("NO");
        let _ = cursor.take("NULL") || cursor.take("ACTION") || cursor.take("DEFAULT");
    }
    let text = lines.slice(&tokens[..tokens.len() - cursor.rest().len()]);
    note(table, format!("ignored: {text}"), error, false);
    Ok(true)
}

/// The options behind the columns of a table.
pub(super) fn table_options(cursor: &mut Cursor<'_>, table: &mut CreateTable) -> Result<(), SqlError> {
    loop {
        cursor.take_token(&Token::Comma);
        if super::collations::option(cursor, table)? {
            continue;
        }
        let error = cursor.error("ENGINE is not supported").because(Cause::NotSupported);
        let is_silent = SILENT.iter().any(|option| is_word(cursor.peek(), option));
        let (engine, number) = (is_word(cursor.peek(), "ENGINE"), is_word(cursor.peek(), "AUTO_INCREMENT"));
        if !is_silent && !engine && !number {
            return Ok(());
        }
        cursor.next();
        cursor.take_token(&Token::Eq);
        let value = match cursor.next() {
            Some(Token::Word(word)) => word.value.clone(),
            Some(Token::Number(digits, _)) => digits.clone(),
            Some(_) if is_silent => continue,
            _ => return Err(cursor.error("expected the value of an option")),
        };
        if engine && !value.eq_ignore_ascii_case("columnstore") {
            note(table, format!("ENGINE={value} is ignored: all tables are columnar"), error, false);
        }
        for column in table.columns.iter_mut().filter(|_| number) {
            if let Some(Computed::Numbered { sequence, .. }) = &mut column.computed {
                sequence.start = value.parse().ok();
            }
        }
    }
}
