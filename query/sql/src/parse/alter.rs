//! `ALTER TABLE`.

use super::cursor::{Cursor, is_word};
use super::{alter_columns, alter_options, collations, computed, create_table, keys, session};
use crate::statement::StorageKeys;
use crate::token::Lines;
use crate::{Alter, AlterTable, ColumnDef, Declare, NewKey, SqlError, Statement};
use sqlparser::tokenizer::Token;
use stoa_plan::types::internal::ColumnType;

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
    let mut keys = StorageKeys::default();
    let mut changes = vec![change(&mut cursor, lines, &mut keys)?];
    while has_next_clause(&mut cursor) {
        changes.push(change(&mut cursor, lines, &mut keys)?);
    }
    cursor.expect_end()?;
    // Keys apply to the final columns, and foreign keys may use the new keys.
    changes.sort_by_key(|change| match change {
        AlterTable::Declare(Declare::UniqueKey { .. }) => 1,
        AlterTable::Declare(Declare::ForeignKey { .. }) => 2,
        // In MySQL it names a key of the old table, which another clause may replace or leave without columns.
        AlterTable::DropIndex(_) if lines.dialect.is_mysql() => -1,
        _ => 0,
    });
    let alter = Alter { table, if_exists, change: changes.remove(0), more: changes };
    Ok(if keys == StorageKeys::default() { Statement::Alter(alter) } else { Statement::AlterKeys(alter, Box::new(keys)) })
}

/// Takes the comma before a clause. Table options need none.
fn has_next_clause(cursor: &mut Cursor<'_>) -> bool {
    cursor.take_token(&Token::Comma)
        || cursor.peek_at(1) == Some(&Token::Eq)
        || ["COMMENT", "DEFAULT", "PARTITION"].iter().any(|word| is_word(cursor.peek(), word))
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

fn change(cursor: &mut Cursor<'_>, lines: &Lines<'_>, storage: &mut StorageKeys) -> Result<AlterTable, SqlError> {
    if let Some(change) = super::storage_keys::alter_clause(cursor, storage)? {
        return Ok(change);
    }
    if let Some(change) = keys::alter_clause(cursor, lines)? {
        return Ok(change);
    }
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
        return drop_clause(cursor, lines);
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
        return Ok(AlterTable::RenameColumn { from, to: cursor.declared_name(lines.dialect)? });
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
        if matches!(change(&mut cursor, lines, &mut StorageKeys::default())?, AlterTable::RenameTable(_)) {
            start.next();
            let _ = start.take("TO") || start.take("AS");
            targets.push(start);
        }
        if !has_next_clause(&mut cursor) {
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
    let declared = ColumnType::decode(ty, &sql_type);
    let notice = collations::substituted(cursor).map(|(_, warning)| AlterTable::Notice(warning));
    let sql_type = match collations::clause(cursor)? {
        Some(collation) if ty == stoa_plan::DataType::Utf8 => declared.with_collation(Some(collation)).encode(),
        Some(_) => return Err(SqlError::new(format!("column '{column}' of type {declared} cannot have a collation"))),
        None => sql_type,
    };
    let using = if cursor.take("USING") { Some(computed::any_text(cursor, lines)?) } else { None };
    let assigns = lines.dialect.is_mysql().then(|| AlterTable::AssignValues(column.clone(), lines.dialect));
    Ok(alter_columns::compound(AlterTable::SetType { column, ty, sql_type, using }, assigns.into_iter().chain(notice).collect()))
}

/// What follows DROP.
fn drop_clause(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<AlterTable, SqlError> {
    if cursor.take_two("PRIMARY", "KEY") {
        return Ok(AlterTable::DropIndex(NewKey::PRIMARY.to_owned()));
    }
    // A column may have the name of a clause.
    if cursor.peek_at(1).is_some() {
        if matches!(cursor.peek_at(1), Some(Token::Word(_))) && (cursor.take("INDEX") || cursor.take("KEY")) {
            return Ok(needed(cursor.take_two("IF", "EXISTS"), AlterTable::DropIndex(cursor.name()?)));
        }
        if cursor.take("CONSTRAINT") {
            let if_exists = cursor.take_two("IF", "EXISTS");
            return Ok(AlterTable::DropConstraint { name: cursor.name()?, if_exists });
        }
        if cursor.take("CHECK") {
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
    Ok(needed(if_needed, AlterTable::DropKeyedColumn(name)))
}
