//! Secondary indexes: `CREATE INDEX`, `DROP INDEX`, and the clauses of CREATE TABLE and ALTER TABLE.
//!
//! Sort orders, prefix lengths, INCLUDE and WHERE are skipped, because an index of whole columns and all rows serves the same lookups.

use sqlparser::tokenizer::Token;
use stoa_plan::names::qualified;

use super::cursor::{Cursor, is_word};
use super::{alter, ignored, session};
use crate::token::Lines;
use crate::{Alter, AlterTable, NewKey, OfSession, SqlError, Statement};

const UNSUPPORTED: &str = "no index was created: expression indexes and methods other than HASH and BTREE are not supported";

/// The statement after CREATE INDEX. Earlier releases accepted any text here, so unknown syntax is only a warning.
pub(super) fn create(cursor: Cursor<'_>, lines: &Lines<'_>) -> Statement {
    try_create(cursor, lines)
        .unwrap_or_else(|_| skipped("no index was created: expected CREATE INDEX name ON table (column, ...)", lines))
}

/// The statement after DROP INDEX, as lenient as [`create`].
pub(super) fn drop(cursor: Cursor<'_>, lines: &Lines<'_>) -> Statement {
    try_drop(cursor).unwrap_or_else(|_| skipped("no index was dropped: expected DROP INDEX name [ON table]", lines))
}

fn skipped(why: &'static str, lines: &Lines<'_>) -> Statement {
    if lines.dialect.is_mysql() { Statement::Session(OfSession::Ignored(Some(why))) } else { session::done(why) }
}

/// `[CONCURRENTLY] [IF NOT EXISTS] [name] ON t [USING method] (a, b)`.
fn try_create(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.take("CONCURRENTLY");
    let if_needed = if_not_exists(&mut cursor);
    let mut name = if is_word(cursor.peek(), "ON") { String::new() } else { identifier(&mut cursor)? };
    // SQLite and Oracle qualify the name.
    if cursor.take_token(&Token::Period) {
        name = identifier(&mut cursor)?;
    }
    let is_supported = method(&mut cursor);
    cursor.expect("ON")?;
    let _ = matches!(cursor.peek_at(1), Some(Token::Word(_))) && cursor.take("ONLY");
    let table = path(&mut cursor)?;
    let Some(columns) = columns(&mut cursor)?.filter(|_| is_supported) else { return Ok(skipped(UNSUPPORTED, lines)) };
    cursor.expect_end()?;
    Ok(Statement::Alter(Alter::of(table, alter::needed(if_needed, AlterTable::AddIndex(NewKey { name, columns })))))
}

/// `[CONCURRENTLY] [IF EXISTS] name, ... [ON t]`, or SQL Server's `schema.t.name`.
fn try_drop(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.take("CONCURRENTLY");
    let if_exists = cursor.take_two("IF", "EXISTS");
    let mut names = vec![path(&mut cursor)?];
    let table = if cursor.take_token(&Token::Period) {
        Some(std::mem::replace(&mut names[0], identifier(&mut cursor)?))
    } else {
        while cursor.take_token(&Token::Comma) {
            names.push(path(&mut cursor)?);
        }
        cursor.take("ON").then(|| path(&mut cursor)).transpose()?
    };
    skip_options(&mut cursor, "CASCADE RESTRICT ALGORITHM LOCK WAIT NOWAIT ONLINE WITH");
    cursor.expect_end()?;
    Ok(Statement::DropIndex { names, table, if_exists })
}

/// A name, which may also be written `'i'` or `[i]`, as in SQLite.
fn identifier(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    if !cursor.take_token(&Token::LBracket) {
        // Control characters encode internal names.
        return match super::copy::text(cursor) {
            Some(text) if text.contains(char::is_control) => Err(cursor.error("expected a name")),
            Some(text) => Ok(text),
            None => cursor.word(),
        };
    }
    let mut words = vec![cursor.word()?];
    while !cursor.take_token(&Token::RBracket) {
        words.push(cursor.word()?);
    }
    Ok(words.join(" "))
}

/// An [`identifier`] with an optional qualifier.
fn path(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let first = identifier(cursor)?;
    Ok(if cursor.take_token(&Token::Period) { qualified(&first, &identifier(cursor)?) } else { first })
}

/// Whether a column like `key VARCHAR(MAX)` is next, which has the shape of `KEY name (column)`.
pub(super) fn is_column(cursor: &Cursor<'_>) -> bool {
    ["VARCHAR", "NVARCHAR", "VARBINARY", "CHAR", "CHARACTER"].iter().any(|ty| is_word(cursor.peek_at(1), ty))
        && is_word(cursor.peek_at(3), "MAX")
}

/// Takes `{KEY | INDEX} [IF NOT EXISTS] [name] (a, b)`, if that is next and supported. Also returns whether it has IF NOT EXISTS.
pub(super) fn clause(cursor: &mut Cursor<'_>) -> Option<(NewKey, bool)> {
    let mut ahead = cursor.clone();
    if is_column(cursor) || !ahead.take("KEY") && !ahead.take("INDEX") {
        return None;
    }
    let if_needed = if_not_exists(&mut ahead);
    let is_unnamed = ahead.peek() == Some(&Token::LParen) || is_word(ahead.peek(), "USING");
    let name = if is_unnamed { String::new() } else { ahead.name().ok()? };
    let columns = columns(&mut ahead).ok()??;
    *cursor = ahead;
    Some((NewKey { name, columns }, if_needed))
}

fn if_not_exists(cursor: &mut Cursor<'_>) -> bool {
    cursor.take_two("IF", "NOT") && cursor.take("EXISTS")
}

/// Takes `USING method`, if it is next. Returns whether a hash index can stand in for the method.
fn method(cursor: &mut Cursor<'_>) -> bool {
    !cursor.take("USING")
        || cursor.next().is_some_and(|name| ["HASH", "BTREE", "ART"].iter().any(|known| is_word(Some(name), known)))
}

/// `[USING method] (a, b) [USING method] [options]`; `None` if it has an expression or an unsupported method.
fn columns(cursor: &mut Cursor<'_>) -> Result<Option<Vec<String>>, SqlError> {
    let (is_supported, mut names) = (method(cursor), vec![]);
    cursor.expect_token(&Token::LParen)?;
    while names.is_empty() || cursor.take_token(&Token::Comma) {
        if !matches!(cursor.peek(), None | Some(Token::Word(_) | Token::LBracket | Token::RParen))
            || is_word(cursor.peek(), "CASE")
        {
            return Ok(None);
        }
        names.push(identifier(cursor)?);
        let has_length =
            matches!([0, 1, 2].map(|at| cursor.peek_at(at)), [Some(Token::LParen), Some(Token::Number(..)), Some(Token::RParen)]);
        if !has_length && !matches!(cursor.peek(), None | Some(Token::Word(_) | Token::Comma | Token::RParen)) {
            return Ok(None);
        }
        ignored::skip(cursor);
    }
    cursor.expect_token(&Token::RParen)?;
    let is_supported = method(cursor) && is_supported;
    let options = "ALGORITHM COMMENT ENGINE_ATTRIBUTE IGNORED INCLUDE INVISIBLE KEY_BLOCK_SIZE LOCK NOT NOWAIT NULLS \
        SECONDARY_ENGINE_ATTRIBUTE STORING TABLESPACE TYPE VISIBLE WAIT WHERE WITH";
    skip_options(cursor, options);
    Ok(is_supported.then_some(names))
}

/// Skips the rest of a clause if it begins with one of these words.
fn skip_options(cursor: &mut Cursor<'_>, words: &str) {
    if words.split(' ').any(|word| is_word(cursor.peek(), word)) {
        ignored::skip(cursor);
    }
}
