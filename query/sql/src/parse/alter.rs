//! `ALTER TABLE`.

use super::cursor::{Cursor, is_word};
use super::{alter_columns, alter_options, collations, computed, create_table, indexes, session};
use crate::token::Lines;
use crate::{Alter, AlterTable, ColumnDef, NewKey, SqlError, Statement};
use sqlparser::tokenizer::Token;

/// `ALTER TABLE t change`, behind ALTER.
pub(super) fn alter(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if cursor.take("SEQUENCE") {
        return sequence(cursor);
    }
    if cursor.take("DATABASE") || cursor.take("SCHEMA") {
        return super::cluster::alter_database(cursor, false);
    }
    cursor.expect("TABLE")?;
    let if_exists = cursor.take_two("IF", "EXISTS");
    // PostgreSQL's: not the tables that inherit from it.
    let _ = matches!(cursor.peek_at(1), Some(Token::Word(_))) && cursor.take("ONLY");
    let table = cursor.table()?;
    if cursor.take_two("OWNER", "TO") {
        return Ok(session::done("table ownership is not supported: use GRANT"));
    }
    let (mut changes, mut keys) = (vec![], vec![]);
    loop {
        match key(&mut cursor)? {
            Some(Key::Unique(key)) => keys.push(key),
            Some(Key::Index(change)) => changes.push(*change),
            Some(Key::Plain) => {}
            None => changes.push(change(&mut cursor, lines)?),
        }
        if !cursor.take_token(&Token::Comma) {
            break;
        }
    }
    cursor.expect_end()?;
    if !keys.is_empty() {
        changes.push(AlterTable::AddKeys(keys));
    }
    let mut changes = changes.into_iter();
    match changes.next() {
        Some(change) => Ok(Statement::Alter(Alter { table, if_exists, change, more: changes.collect() })),
        None => Ok(session::done("nothing done: foreign keys, table options, and full-text and expression indexes are ignored")),
    }
}

/// A key that a table is to have.
enum Key {
    Unique(NewKey),
    Index(Box<AlterTable>),
    /// An unsupported index, a foreign key or an option of MySQL's tables, which are left out.
    Plain,
}

/// `ADD [CONSTRAINT name] {PRIMARY KEY | UNIQUE [KEY | INDEX] [name]} (a, b)`, `ADD {KEY | INDEX} [name] (a, b)`, if it is next.
fn key(cursor: &mut Cursor<'_>) -> Result<Option<Key>, SqlError> {
    let start = cursor.clone();
    let is_option = is_word(cursor.peek(), "ENGINE");
    if is_option && cursor.peek_at(1) == Some(&Token::Eq) {
        for _ in 0..3 {
            cursor.next();
        }
        return Ok(Some(Key::Plain));
    }
    if !cursor.take("ADD") {
        return Ok(None);
    }
    if let Some((index, if_needed)) = indexes::clause(cursor) {
        return Ok(Some(Key::Index(Box::new(needed(if_needed, AlterTable::AddIndex(index))))));
    }
    let mut name = String::new();
    if cursor.take("CONSTRAINT") && !["PRIMARY", "UNIQUE", "FOREIGN"].iter().any(|word| is_word(cursor.peek(), word)) {
        name = cursor.name()?;
    }
    let begins = |clause: &str| create_table::starts_key(cursor, clause);
    if begins("PRIMARY") || begins("UNIQUE") {
        return unique_key(cursor, name).map(|key| Some(Key::Unique(key)));
    }
    let is_plain = ["KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN"].into_iter().any(begins);
    let is_named =
        (is_word(cursor.peek(), "KEY") || is_word(cursor.peek(), "INDEX")) && cursor.peek_at(2) == Some(&Token::LParen);
    if is_plain || is_named && !indexes::is_column(cursor) {
        // All of it, up to the next change.
        let mut depth = 0;
        while let Some(token) = cursor.peek().filter(|token| depth > 0 || **token != Token::Comma) {
            match token {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ => {}
            }
            cursor.next();
        }
        return Ok(Some(Key::Plain));
    }
    *cursor = start;
    Ok(None)
}

/// `PRIMARY KEY (a, b)`, `UNIQUE [KEY | INDEX] [name] (a, b)`.
fn unique_key(cursor: &mut Cursor<'_>, name: String) -> Result<NewKey, SqlError> {
    let primary = cursor.take("PRIMARY");
    let _ = !primary && cursor.take("UNIQUE");
    let _ = cursor.take("KEY") || cursor.take("INDEX");
    let (own, columns) = create_table::hash_key_columns(cursor)?;
    let name = if primary { NewKey::PRIMARY.to_owned() } else { Some(own).filter(|own| !own.is_empty()).unwrap_or(name) };
    Ok(NewKey { name, columns })
}

/// `CREATE UNIQUE INDEX [IF NOT EXISTS] [name] ON t [USING method] (a, b)`, behind CREATE UNIQUE.
pub(super) fn unique_index(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.expect("INDEX")?;
    let _ = cursor.take("CONCURRENTLY");
    if cursor.take("IF") {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let name = if is_word(cursor.peek(), "ON") { String::new() } else { cursor.name()? };
    cursor.expect("ON")?;
    let table = cursor.table()?;
    if cursor.take("USING") {
        cursor.name()?;
    }
    let columns = cursor.names()?;
    cursor.expect_end()?;
    Ok(Statement::Alter(Alter::of(table, AlterTable::AddKeys(vec![NewKey { name, columns }]))))
}

/// `ALTER SEQUENCE s OWNED BY t.c`, which dumps of PostgreSQL have.
fn sequence(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let _ = cursor.take_two("IF", "EXISTS");
    cursor.table()?;
    if cursor.take_two("OWNED", "BY") || cursor.take_two("OWNER", "TO") {
        return Ok(session::done("sequence ownership is not supported: use DROP SEQUENCE to drop a sequence"));
    }
    Err(cursor.error("expected OWNED BY: use setval('s', 42) to change the value of a sequence"))
}

fn change(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    if let Some(change) = alter_options::option(cursor)? {
        return Ok(change);
    }
    if let Some(change) = collations::alter_table(cursor)? {
        return Ok(change);
    }
    if let Some(change) = super::ttl::alter(cursor)? {
        return Ok(AlterTable::Ttl(change));
    }
    if cursor.take("ADD") {
        if let Some(check) = computed::check(cursor, lines)? {
            return Ok(AlterTable::AddCheck(check));
        }
        return super::storage_keys::added_vector_index(cursor).map_or_else(|| alter_columns::add(cursor, lines), Ok);
    }
    if cursor.take("DROP") {
        if cursor.take_two("PRIMARY", "KEY") {
            return Ok(AlterTable::DropIndex(NewKey::PRIMARY.to_owned()));
        }
        // A column may have the name of a clause.
        if cursor.peek_at(1).is_some() {
            if matches!(cursor.peek_at(1), Some(Token::Word(_))) && (cursor.take("INDEX") || cursor.take("KEY")) {
                return Ok(needed(cursor.take_two("IF", "EXISTS"), AlterTable::DropIndex(cursor.name()?)));
            }
            if cursor.take("CONSTRAINT") || cursor.take("CHECK") {
                let if_exists = cursor.take_two("IF", "EXISTS");
                return Ok(AlterTable::DropCheck { name: cursor.name()?, if_exists });
            }
            cursor.take("COLUMN");
        }
        let if_needed = cursor.take_two("IF", "EXISTS");
        let name = cursor.name()?;
        if !lines.dialect.is_mysql() {
            return Ok(needed(if_needed, AlterTable::DropColumn(name)));
        }
        let _ = cursor.take("CASCADE") || cursor.take("RESTRICT");
        return Ok(needed(if_needed, AlterTable::DropKeyedColumn(name)));
    }
    let renames = cursor.take("CHANGE");
    if renames || cursor.take("MODIFY") {
        return alter_columns::modify(cursor, renames, lines);
    }
    if cursor.take("ALTER") {
        cursor.take("COLUMN");
        return alter_column(cursor, lines);
    }
    if !cursor.take("RENAME") {
        return Err(cursor.error("expected ADD, DROP, ALTER, MODIFY, CHANGE or RENAME"));
    }
    // The word may be left out; TO itself is none of a column.
    let of_column = is_word(cursor.peek_at(1), "TO") && !is_word(cursor.peek(), "TO");
    if cursor.take("COLUMN") || of_column {
        let from = cursor.name()?;
        cursor.expect("TO")?;
        return Ok(AlterTable::RenameColumn { from, to: create_table::column_name(cursor, lines)? });
    }
    if !cursor.take("TO") {
        cursor.take("AS");
    }
    Ok(AlterTable::RenameTable(cursor.table()?))
}

pub(super) fn needed(if_needed: bool, change: AlterTable) -> AlterTable {
    if if_needed { AlterTable::IfNeeded(Box::new(change)) } else { change }
}

/// A cursor at the new name in each RENAME TO among the clauses.
pub(super) fn rename_targets<'t>(mut cursor: Cursor<'t>, lines: &Lines<'_>) -> Result<Vec<Cursor<'t>>, SqlError> {
    let mut targets = vec![];
    loop {
        let mut start = cursor.clone();
        if key(&mut cursor)?.is_none() && matches!(change(&mut cursor, lines)?, AlterTable::RenameTable(_)) {
            start.next();
            let _ = start.take("TO") || start.take("AS");
            targets.push(start);
        }
        if !cursor.take_token(&Token::Comma) {
            return Ok(targets);
        }
    }
}

/// `RENAME TABLE a TO b, ...`.
pub(super) fn rename(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if !cursor.take("TABLES") {
        cursor.expect("TABLE")?;
    }
    let mut pairs = vec![];
    while pairs.is_empty() || cursor.take_token(&Token::Comma) {
        let from = cursor.table()?;
        cursor.expect("TO")?;
        pairs.push((from, cursor.table()?));
    }
    cursor.expect_end()?;
    Ok(match &pairs[..] {
        [(from, to)] => Statement::Alter(Alter::of(from.clone(), AlterTable::RenameTable(to.clone()))),
        _ => Statement::RenameTables(pairs),
    })
}

/// What follows ALTER COLUMN.
fn alter_column(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    let column = cursor.name()?;
    if cursor.take_two("SET", "DEFAULT") {
        let default = Some(computed::default_text(cursor, lines)?);
        return Ok(AlterTable::SetDefault { column, default });
    }
    if cursor.take_two("DROP", "DEFAULT") {
        return Ok(AlterTable::SetDefault { column, default: None });
    }
    if cursor.take_two("SET", "INVISIBLE") {
        return Ok(AlterTable::Notice(super::column_attributes::stays_visible(&column)));
    }
    if cursor.take_two("SET", "VISIBLE") {
        return Ok(AlterTable::Compound(vec![]));
    }
    if cursor.take_two("ADD", "GENERATED") {
        let _ = cursor.take("ALWAYS") || cursor.take_two("BY", "DEFAULT");
        cursor.expect("AS")?;
        cursor.expect("IDENTITY")?;
        return Ok(AlterTable::Number { column, sequence: computed::identity(cursor)? });
    }
    let set = cursor.take("SET");
    if set || cursor.take("DROP") {
        if cursor.take_two("NOT", "NULL") {
            return Ok(AlterTable::SetNullable { column, nullable: !set });
        }
        if !set || !cursor.take("DATA") {
            return Err(cursor.error("expected DEFAULT, NOT NULL or DATA TYPE"));
        }
    }
    cursor.expect("TYPE")?;
    let ColumnDef { ty, sql_type, computed: None, .. } = create_table::typed_column(cursor, column.clone(), lines)? else {
        return Err(cursor.error("cannot change the type of a column to SERIAL"));
    };
    let sql_type = match collations::clause(cursor)? {
        Some(collation) if ty == stoa_plan::DataType::Utf8 => collation.declare(&sql_type),
        Some(_) => return Err(SqlError::new(format!("column '{column}' of type {sql_type} cannot have a collation"))),
        None => sql_type,
    };
    let using = if cursor.take("USING") { Some(computed::any_text(cursor, lines)?) } else { None };
    Ok(AlterTable::SetType { column, ty, sql_type, using })
}
