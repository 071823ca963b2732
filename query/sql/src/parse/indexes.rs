//! Secondary indexes: `CREATE INDEX`, `DROP INDEX`, and the clauses of CREATE TABLE and ALTER TABLE.
//!
//! INCLUDE and WHERE are skipped, because an index of whole columns and all rows serves the same lookups.

use sqlparser::tokenizer::Token;
use stoa_plan::names::qualified;
use stoa_plan::types::declarations::{Key, KeyKind};

use super::cursor::{Cursor, is_word};
use super::{alter, ignored, keys, session};
use crate::token::Lines;
use crate::{Alter, AlterTable, OfSession, SqlError, Statement};

const UNSUPPORTED: &str =
    "no index was created: expected CREATE INDEX name ON table (column, ...), with the method HASH or BTREE";
const SPECIAL_KINDS: [(&str, KeyKind); 2] = [("FULLTEXT", KeyKind::FullText), ("SPATIAL", KeyKind::Spatial)];

/// Takes `[FULLTEXT | SPATIAL] INDEX`, if it is next.
pub(super) fn created_kind(cursor: &mut Cursor<'_>) -> Option<KeyKind> {
    let special = SPECIAL_KINDS.into_iter().find(|(word, _)| cursor.take_two(word, "INDEX"));
    special.map(|(_, kind)| kind).or_else(|| cursor.take("INDEX").then_some(KeyKind::Index))
}

/// The statement after CREATE INDEX. Earlier releases accepted any text here, so unknown syntax is only a warning.
pub(super) fn create(cursor: Cursor<'_>, kind: KeyKind, lines: &Lines<'_>) -> Statement {
    try_create(cursor, kind, lines).unwrap_or_else(|_| skipped(UNSUPPORTED, lines))
}

/// The statement after DROP INDEX, as lenient as [`create`].
pub(super) fn drop(cursor: Cursor<'_>, lines: &Lines<'_>) -> Statement {
    try_drop(cursor).unwrap_or_else(|_| skipped("no index was dropped: expected DROP INDEX name [ON table]", lines))
}

fn skipped(why: &'static str, lines: &Lines<'_>) -> Statement {
    if lines.dialect.is_mysql() { Statement::Session(OfSession::Ignored(Some(why))) } else { session::done(why) }
}

/// `[CONCURRENTLY] [IF NOT EXISTS] [name] ON t [USING method] (a, b)`.
fn try_create(mut cursor: Cursor<'_>, kind: KeyKind, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.take("CONCURRENTLY");
    let if_needed = if_not_exists(&mut cursor);
    let mut name = if is_word(cursor.peek(), "ON") { String::new() } else { keys::name(&mut cursor, lines)? };
    // SQLite and Oracle qualify the name.
    if cursor.take_token(&Token::Period) {
        name = identifier(&mut cursor)?;
    }
    let mut key = Key::plain(&name, kind, vec![]);
    keys::method(&mut cursor, &mut key)?;
    cursor.expect("ON")?;
    let _ = matches!(cursor.peek_at(1), Some(Token::Word(_))) && cursor.take("ONLY");
    let table = path(&mut cursor)?;
    body(&mut cursor, &mut key, lines)?;
    cursor.expect_end()?;
    Ok(Statement::Alter(Alter::of(table, alter::needed(if_needed, AlterTable::AddIndex(key)))))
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
pub(super) fn identifier(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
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

/// Takes `[FULLTEXT | SPATIAL] {KEY | INDEX} [IF NOT EXISTS] [name] (a, b)`, if that is next and supported. Also returns whether it has
/// IF NOT EXISTS.
pub(super) fn clause(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Option<(Key, bool)> {
    let mut ahead = cursor.clone();
    let special = SPECIAL_KINDS.into_iter().find(|(word, _)| ahead.take(word)).map(|(_, kind)| kind);
    if is_column(cursor) || !ahead.take("KEY") && !ahead.take("INDEX") && special.is_none() {
        return None;
    }
    if ahead.take_two("USING", "VERSION") {
        ahead.next();
    }
    let if_needed = if_not_exists(&mut ahead);
    let mut key = Key::plain(&keys::optional_name(&mut ahead, lines).ok()?, special.unwrap_or_default(), vec![]);
    body(&mut ahead, &mut key, lines).ok()?;
    *cursor = ahead;
    Some((key, if_needed))
}

pub(super) fn if_not_exists(cursor: &mut Cursor<'_>) -> bool {
    cursor.take_two("IF", "NOT") && cursor.take("EXISTS")
}

/// The parts and options of an index, including those of other systems.
fn body(cursor: &mut Cursor<'_>, key: &mut Key, lines: &Lines<'_>) -> Result<(), SqlError> {
    keys::body(cursor, key, lines)?;
    skip_options(cursor, "INCLUDE INDEX_OPTIONS NOT NOWAIT NULLS STORING TABLESPACE TYPE WAIT WHERE WITH");
    Ok(())
}

/// Skips the rest of a clause if it begins with one of these words.
fn skip_options(cursor: &mut Cursor<'_>, words: &str) {
    if words.split(' ').any(|word| is_word(cursor.peek(), word)) {
        ignored::skip(cursor);
    }
}
