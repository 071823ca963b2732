//! Secondary indexes: `CREATE INDEX`, `DROP INDEX`, and the clauses of CREATE TABLE and ALTER TABLE.
//!
//! Sort orders, prefix lengths, INCLUDE and WHERE are skipped, because an index of whole columns and all rows serves the same lookups.

use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, is_word};
use super::{alter, ignored, session};
use crate::token::Lines;
use crate::{Alter, AlterTable, NewKey, OfSession, SqlError, Statement};

const UNSUPPORTED: &str = "no index was created: expression indexes and methods other than HASH and BTREE are not supported";

/// `[CONCURRENTLY] [IF NOT EXISTS] [name] ON t [USING method] (a, b)`, after CREATE INDEX.
pub(super) fn create(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.take("CONCURRENTLY");
    let if_needed = if_not_exists(&mut cursor);
    // SQLite and Oracle qualify the name.
    if cursor.peek_at(1) == Some(&Token::Period) {
        cursor.word()?;
        cursor.next();
    }
    let name = if is_word(cursor.peek(), "ON") { String::new() } else { cursor.name()? };
    let is_supported = method(&mut cursor);
    cursor.expect("ON")?;
    let _ = matches!(cursor.peek_at(1), Some(Token::Word(_))) && cursor.take("ONLY");
    let table = cursor.table()?;
    let Some(columns) = columns(&mut cursor)?.filter(|_| is_supported) else {
        let warning = Statement::Session(OfSession::Ignored(Some(UNSUPPORTED)));
        return Ok(if lines.dialect.is_mysql() { warning } else { session::done(UNSUPPORTED) });
    };
    cursor.expect_end()?;
    Ok(Statement::Alter(Alter::of(table, alter::needed(if_needed, AlterTable::AddIndex(NewKey { name, columns })))))
}

/// `[CONCURRENTLY] [IF EXISTS] name, ... [ON t]`, after DROP INDEX.
pub(super) fn drop(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.take("CONCURRENTLY");
    let if_exists = cursor.take_two("IF", "EXISTS");
    let mut names = vec![cursor.table()?];
    while cursor.take_token(&Token::Comma) {
        names.push(cursor.table()?);
    }
    let table = if cursor.take("ON") { Some(cursor.table()?) } else { None };
    skip_options(&mut cursor, "CASCADE RESTRICT ALGORITHM LOCK WAIT NOWAIT");
    cursor.expect_end()?;
    Ok(Statement::DropIndex { names, table, if_exists })
}

/// Takes `{KEY | INDEX} [IF NOT EXISTS] [name] (a, b)`, if that is next and supported. Also returns whether it has IF NOT EXISTS.
pub(super) fn clause(cursor: &mut Cursor<'_>) -> Option<(NewKey, bool)> {
    let mut ahead = cursor.clone();
    if !ahead.take("KEY") && !ahead.take("INDEX") {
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
        if !matches!(cursor.peek(), None | Some(Token::Word(_) | Token::RParen)) || is_word(cursor.peek(), "CASE") {
            return Ok(None);
        }
        names.push(cursor.name()?);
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
