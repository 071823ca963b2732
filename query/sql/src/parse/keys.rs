//! Unique keys and foreign keys in DDL, and the parts and options that they share with indexes.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::{ForeignKey, Key, KeyKind, KeyPart, KeyValue, ReferentialAction};

use super::cursor::{Cursor, is_word};
use super::{alter, computed, create_table, ignored, indexes, table_options};
use crate::dialect::SqlMode;
use crate::token::Lines;
use crate::{Alter, AlterTable, CreateTable, Declare, NewKey, SqlError, Statement};

/// The name of a key, whose case MySQL keeps.
pub(super) fn name(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<String, SqlError> {
    match (cursor.peek(), indexes::identifier(cursor)?) {
        (Some(Token::Word(word)), _) if lines.dialect.is_mysql() => Ok(word.value.clone()),
        (_, name) => Ok(name),
    }
}

/// The name before the parts of a key, or an empty one.
pub(super) fn optional_name(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<String, SqlError> {
    if cursor.peek() == Some(&Token::LParen) || is_word(cursor.peek(), "USING") { Ok(String::new()) } else { name(cursor, lines) }
}

/// Takes a key, index or foreign key, if one is next, and returns it as a clause of ALTER TABLE.
fn clause(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Option<AlterTable>, SqlError> {
    let (mut ahead, mut constraint) = (cursor.clone(), String::new());
    if computed::is_constraint(&ahead) {
        ahead.next();
        if !["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"].iter().any(|word| is_word(ahead.peek(), word)) {
            constraint = name(&mut ahead, lines)?;
        }
    }
    let has_method = is_word(ahead.peek(), "UNIQUE") && (1..=2).any(|at| is_word(ahead.peek_at(at), "USING"));
    let change = if has_method || ["PRIMARY", "UNIQUE"].iter().any(|word| create_table::starts_key(&ahead, word)) {
        Some(unique(&mut ahead, constraint, lines)?)
    } else if lines.dialect.is_mysql() && takes_unenforced_check(&mut ahead) {
        Some(AlterTable::Notice("a NOT ENFORCED CHECK constraint is not kept: SHOW CREATE TABLE and dumps omit it".to_owned()))
    } else if let Some(key) = foreign_key(&mut ahead, constraint, lines) {
        Some(AlterTable::Declare(key))
    } else if let Some((index, if_needed)) = indexes::clause(&mut ahead, lines) {
        Some(alter::needed(if_needed, AlterTable::AddIndex(index)))
    } else {
        ignored::key(&mut ahead, lines).map(AlterTable::Notice)
    };
    if change.is_some() {
        *cursor = ahead;
    }
    Ok(change)
}

/// Takes `CHECK (condition) NOT ENFORCED`, if it is next.
fn takes_unenforced_check(cursor: &mut Cursor<'_>) -> bool {
    let mut ahead = cursor.clone();
    if !ahead.take("CHECK") || !ahead.take_token(&Token::LParen) {
        return false;
    }
    ignored::skip(&mut ahead);
    let found = ahead.take_token(&Token::RParen) && ahead.take_two("NOT", "ENFORCED");
    if found {
        *cursor = ahead;
    }
    found
}

/// Takes an element of CREATE TABLE, if it is a key, index or foreign key.
pub(super) fn element(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> Result<bool, SqlError> {
    let Some(change) = clause(cursor, lines)? else { return Ok(false) };
    let change = if let AlterTable::IfNeeded(change) = change { *change } else { change };
    match change {
        AlterTable::Declare(Declare::UniqueKey { key, mysql }) => {
            if !key.is_primary() {
                table.add_unique_key(key.name.clone(), key.columns());
            } else if table.primary_key.is_empty() {
                table.primary_key = key.columns();
            } else {
                return Err(cursor.error("a table can have only one PRIMARY KEY"));
            }
            table.declared.push(Declare::UniqueKey { key, mysql });
        }
        AlterTable::Declare(other) => table.declared.push(other),
        AlterTable::AddIndex(index) => table.indexes.push(index),
        AlterTable::Notice(what) => ignored::notice(cursor, table, what),
        _ => {}
    }
    Ok(true)
}

/// Gives the columns of keys the case of their declarations.
pub(super) fn spell_as_declared(table: &mut CreateTable) {
    let keys = [&mut table.primary_key, &mut table.shard_key, &mut table.sort_key].into_iter().chain(&mut table.unique_keys);
    for name in keys.flatten() {
        let lower = name.to_lowercase();
        let similar = table.columns.iter().filter(|column| column.name.to_lowercase() == lower);
        if let Some(column) = similar.min_by_key(|column| column.name != *name) {
            name.clone_from(&column.name);
        }
    }
}

/// MySQL names a unique key after its first column.
pub(super) fn name_unique_keys(table: &mut CreateTable) {
    for (at, columns) in table.unique_keys.iter().enumerate() {
        let Some(first) = columns.first().filter(|_| table.unique_names[at].is_empty()) else { continue };
        let is_free = |name: &String| {
            let mut taken = table.unique_names.iter().chain(table.indexes.iter().map(|index| &index.name));
            !name.eq_ignore_ascii_case(NewKey::PRIMARY) && !taken.any(|taken| taken.eq_ignore_ascii_case(name))
        };
        let name = std::iter::once(first.clone()).chain((2..u32::MAX).map(|number| format!("{first}_{number}"))).find(is_free);
        table.unique_names[at] = name.unwrap_or_default();
    }
}

/// Takes a clause of ALTER TABLE about keys, comments or storage options, if one is next.
pub(super) fn alter_clause(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Option<AlterTable>, SqlError> {
    let mut ahead = cursor.clone();
    if ahead.take("ADD") {
        return Ok(clause(&mut ahead, lines)?.inspect(|_| *cursor = ahead));
    }
    let is = |at: usize, word: &str| is_word(ahead.peek_at(at), word);
    let change = if is(2, "KEY") && cursor.take_two("DROP", "FOREIGN") {
        cursor.next();
        let if_exists = cursor.take_two("IF", "EXISTS");
        Declare::DropForeignKey { name: name(cursor, lines)?, if_exists }
    } else if is(3, "TO") && (cursor.take_two("RENAME", "INDEX") || cursor.take_two("RENAME", "KEY")) {
        let from = name(cursor, lines)?;
        cursor.expect("TO")?;
        Declare::RenameIndex(from, name(cursor, lines)?)
    } else if (is(3, "VISIBLE") || is(3, "INVISIBLE")) && cursor.take_two("ALTER", "INDEX") {
        Declare::Invisible(name(cursor, lines)?, is_word(cursor.next(), "INVISIBLE"))
    } else {
        return table_options::alter_clause(cursor);
    };
    Ok(Some(AlterTable::Declare(change)))
}

/// `{PRIMARY KEY | UNIQUE [KEY | INDEX]} [IF NOT EXISTS] [name] (parts) [options]`.
fn unique(cursor: &mut Cursor<'_>, constraint: String, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    let primary = is_word(cursor.next(), "PRIMARY");
    let _ = cursor.take("KEY") || cursor.take("INDEX");
    let if_needed = indexes::if_not_exists(cursor);
    let own = Some(optional_name(cursor, lines)?).filter(|own| !own.is_empty());
    let name = if primary { NewKey::PRIMARY.to_owned() } else { own.unwrap_or(constraint) };
    Ok(alter::needed(if_needed, unique_body(cursor, Key::plain(&name, KeyKind::Unique, vec![]), lines)?))
}

fn unique_body(cursor: &mut Cursor<'_>, mut key: Key, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    body(cursor, &mut key, lines)?;
    if key.kind != KeyKind::Unique {
        return Ok(AlterTable::AddIndex(key));
    }
    Ok(AlterTable::Declare(Declare::UniqueKey { key, mysql: lines.dialect.is_mysql() }))
}

/// `INDEX [IF NOT EXISTS] [name] ON t (parts)`, after CREATE UNIQUE.
pub(super) fn unique_index(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.expect("INDEX")?;
    cursor.take("CONCURRENTLY");
    let if_needed = indexes::if_not_exists(&mut cursor);
    let name = if is_word(cursor.peek(), "ON") { String::new() } else { name(&mut cursor, lines)? };
    let mut key = Key::plain(&name, KeyKind::Unique, vec![]);
    method(&mut cursor, &mut key)?;
    cursor.expect("ON")?;
    let table = cursor.table()?;
    if cursor.take("USING") {
        cursor.name()?;
    }
    let change = unique_body(&mut cursor, key, lines)?;
    cursor.expect_end()?;
    Ok(Statement::Alter(Alter::of(table, alter::needed(if_needed, change))))
}

/// Takes `USING method`, if it is next. A hash index must be able to stand in for the method.
pub(super) fn method(cursor: &mut Cursor<'_>, key: &mut Key) -> Result<(), SqlError> {
    if cursor.take("USING") && !cursor.take("ART") {
        let method = ["HASH", "BTREE"].into_iter().find(|method| cursor.take(method));
        method.ok_or_else(|| cursor.error("expected HASH or BTREE"))?.clone_into(&mut key.method);
    }
    Ok(())
}

/// `[USING method] (parts) [options]`.
pub(super) fn body(cursor: &mut Cursor<'_>, key: &mut Key, lines: &Lines<'_>) -> Result<(), SqlError> {
    method(cursor, key)?;
    cursor.expect_token(&Token::LParen)?;
    if cursor.peek() == Some(&Token::RParen) {
        return Err(cursor.error("a UNIQUE KEY needs columns"));
    }
    while key.parts.is_empty() || cursor.take_token(&Token::Comma) {
        if key.is_unique() && cursor.peek() == Some(&Token::LParen) {
            let message = "a unique key on an expression is not supported: use a generated column";
            return Err(SqlError::at(message, cursor.place()).because(Cause::NotSupported));
        }
        key.parts.push(part(cursor, lines)?);
        // Collations, operator classes and NULLS FIRST change nothing about the rows that an index finds.
        if !key.is_unique() && matches!(cursor.peek(), Some(Token::Word(_))) {
            ignored::skip(cursor);
        }
    }
    cursor.expect_token(&Token::RParen)?;
    while option(cursor, key)? {}
    Ok(())
}

/// `{column [(length)] | (expression)} [ASC | DESC]`.
fn part(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<KeyPart, SqlError> {
    let value = if cursor.take_token(&Token::LParen) {
        let expression = computed::any_text(cursor, lines)?;
        cursor.expect_token(&Token::RParen)?;
        KeyValue::Expression(expression)
    } else if matches!(cursor.peek(), Some(Token::Word(_) | Token::LBracket)) && !is_word(cursor.peek(), "CASE") {
        KeyValue::Column(if lines.dialect.has(SqlMode::COLUMN_CASE) {
            name(cursor, lines)?
        } else {
            indexes::identifier(cursor)?
        })
    } else {
        return Err(cursor.error("expected a name"));
    };
    let mut prefix = None;
    if cursor.take_token(&Token::LParen) {
        let length = if let Some(Token::Number(digits, _)) = cursor.peek() { digits.parse::<u32>().ok() } else { None };
        prefix = Some(length.filter(|length| *length > 0).ok_or_else(|| cursor.error("expected a positive prefix length"))?);
        cursor.next();
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(KeyPart { value, prefix, descending: !cursor.take("ASC") && cursor.take("DESC") })
}

/// Takes an option of a key, if one is next.
fn option(cursor: &mut Cursor<'_>, key: &mut Key) -> Result<bool, SqlError> {
    let tuning = ["KEY_BLOCK_SIZE", "BUCKET_COUNT", "ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE", "ALGORITHM", "LOCK"];
    if is_word(cursor.peek(), "USING") {
        method(cursor, key)?;
    } else if cursor.take("COMMENT") {
        key.comment = table_options::comment(cursor)?;
    } else if cursor.take_two("WITH", "PARSER") {
        key.parser = cursor.name()?;
    } else if cursor.take("INVISIBLE") || cursor.take("IGNORED") {
        key.invisible = true;
    } else if key.is_unique() && !key.is_primary() && cursor.take("UNENFORCED") {
        key.kind = if !cursor.take("NORELY") && cursor.take("RELY") { KeyKind::UnenforcedRely } else { KeyKind::Unenforced };
    } else if tuning.iter().any(|word| cursor.take(word)) {
        table_options::value(cursor)?;
    } else {
        return Ok(cursor.take("VISIBLE") || cursor.take_two("NOT", "IGNORED"));
    }
    Ok(true)
}

/// Takes `FOREIGN KEY [index] (columns) REFERENCES ...`, if that is next and well-formed.
fn foreign_key(cursor: &mut Cursor<'_>, name: String, lines: &Lines<'_>) -> Option<Declare> {
    let mut ahead = cursor.clone();
    if !ahead.take_two("FOREIGN", "KEY") {
        return None;
    }
    indexes::if_not_exists(&mut ahead);
    let index = optional_name(&mut ahead, lines).ok()?;
    let columns = column_list(&mut ahead, lines).ok()?;
    let key = references(&mut ahead, ForeignKey { name, columns, ..ForeignKey::default() }, index, lines).ok()?;
    ignored::skip(&mut ahead);
    *cursor = ahead;
    Some(key)
}

/// Takes the column option `[CONSTRAINT name] REFERENCES ...`, if it is next.
pub(super) fn column_reference(cursor: &mut Cursor<'_>, column: &str, lines: &Lines<'_>) -> Result<Option<Declare>, SqlError> {
    let is_named = is_word(cursor.peek_at(2), "REFERENCES") && cursor.take("CONSTRAINT");
    let name = if is_named { name(cursor, lines)? } else { String::new() };
    if !is_word(cursor.peek(), "REFERENCES") {
        return Ok(None);
    }
    references(cursor, ForeignKey { name, columns: vec![column.to_owned()], ..ForeignKey::default() }, String::new(), lines)
        .map(Some)
}

/// `REFERENCES t [(columns)] [MATCH kind] [ON DELETE action] [ON UPDATE action]`.
fn references(cursor: &mut Cursor<'_>, mut key: ForeignKey, index: String, lines: &Lines<'_>) -> Result<Declare, SqlError> {
    cursor.expect("REFERENCES")?;
    let parent = cursor.table()?;
    let TableName { database, table } = TableName::decode(&parent);
    (key.database, key.parent) = (database.map(str::to_owned), table.to_owned());
    if cursor.peek() == Some(&Token::LParen) {
        key.parent_columns = column_list(cursor, lines)?;
    }
    loop {
        if cursor.take_two("ON", "DELETE") {
            key.on_delete = action(cursor)?;
        } else if cursor.take_two("ON", "UPDATE") {
            key.on_update = action(cursor)?;
        } else if cursor.take("MATCH") || cursor.take("INITIALLY") {
            cursor.word()?;
        } else if !(cursor.take("DEFERRABLE") || cursor.take_two("NOT", "DEFERRABLE") || cursor.take_two("NOT", "ENFORCED")) {
            break;
        }
    }
    let index = if key.name.is_empty() { index } else { key.name.clone() };
    Ok(Declare::ForeignKey { key: Box::new(key), index: lines.dialect.is_mysql().then_some(index) })
}

/// `(column, ...)`. Schema tools compare these names with those of the columns, so they keep their case too.
fn column_list(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Vec<String>, SqlError> {
    cursor.expect_token(&Token::LParen)?;
    let mut names = vec![];
    while names.is_empty() || cursor.take_token(&Token::Comma) {
        names.push(cursor.declared_name(lines.dialect)?);
    }
    cursor.expect_token(&Token::RParen)?;
    Ok(names)
}

fn action(cursor: &mut Cursor<'_>) -> Result<ReferentialAction, SqlError> {
    let found = ReferentialAction::ALL.into_iter().find(|action| match action.name().split_once(' ') {
        Some((first, second)) => cursor.take_two(first, second),
        None => cursor.take(action.name()),
    });
    found.ok_or_else(|| cursor.error("expected RESTRICT, CASCADE, SET NULL, SET DEFAULT or NO ACTION"))
}
