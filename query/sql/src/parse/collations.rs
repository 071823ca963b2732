//! CHARACTER SET and COLLATE in DDL. Strings are always UTF-8. The collation of a column becomes part of its declared type.

use sqlparser::ast::Expr;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_admin::AdminCommand;
use stoa_error::Cause;
use stoa_plan::{Collation, DataType};

use super::cursor::{Cursor, is_word};
use super::ignored::{note, notice};
use crate::dialect::StoredSql;
use crate::token::Lines;
use crate::{AlterTable, ColumnDef, CreateTable, SqlError, Statement};

/// Takes `[DEFAULT] {CHARACTER SET | COLLATE} [=] name`, if it is next, and records it in `table`. An unknown name is noted as ignored.
pub(super) fn option(cursor: &mut Cursor<'_>, table: &mut CreateTable) -> Result<bool, SqlError> {
    let start = cursor.clone();
    cursor.take("DEFAULT");
    let collates = cursor.take("COLLATE");
    if !collates && !cursor.take_two("CHARACTER", "SET") && !cursor.take("CHARSET") {
        *cursor = start;
        return Ok(false);
    }
    cursor.take_token(&Token::Eq);
    let (place, name) = (cursor.place(), name(cursor)?);
    if collates {
        if let Some(warning) = Collation::substitution_warning(&name) {
            notice(cursor, table, warning);
        }
        // In a dump, this name follows another COLLATE and stands for no declaration.
        if (name == Collation::BINARY.name() || name.ends_with("_nopad_bin")) && table.collation.is_none() {
            table.collation = Some(Collation::DECLARED_BINARY);
            return Ok(true);
        }
        table.collation = Collation::written(&name).or_else(|| {
            let error = SqlError::at(format!("collation '{name}' is not supported: see SHOW COLLATION"), place);
            let (used, collation) =
                if name.ends_with("_ci") { ("the default", None) } else { ("binary", Some(Collation::BINARY)) };
            note(table, format!("strings use {used} collation: {name} is ignored"), error.because(Cause::NotSupported), true);
            collation
        });
    } else if name == "binary" {
        table.collation = Some(Collation::BINARY);
    } else if !name.starts_with("utf8") && !name.starts_with("ascii") {
        table.collation = table
            .collation
            .or(Collation::written(Collation::LATIN1.name()).filter(|_| name == "latin1").map(Collation::coercible));
        let error = SqlError::at(format!("character set '{name}' is not supported: strings use UTF-8"), place);
        note(
            table,
            format!("strings use UTF-8, so byte lengths can differ: {name} is ignored"),
            error.because(Cause::Syntax),
            true,
        );
    }
    Ok(true)
}

fn name(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let mut parts = vec![];
    while parts.is_empty() || cursor.take_token(&Token::Period) {
        parts.push(super::copy::text(cursor).map_or_else(|| cursor.word(), Ok)?);
    }
    Ok(parts.join(".").to_lowercase())
}

/// The text that a table stores for an expression. It names collations as catalogs do, so that they keep their versions.
pub(super) fn stored_expression(lines: &Lines<'_>, tokens: &[TokenWithSpan]) -> String {
    let (written, mut text, mut copied) = (lines.slice(tokens), String::new(), 0);
    for pair in tokens.windows(2).filter(|pair| is_word(Some(&pair[0].token), "COLLATE")) {
        let offset = |place| lines.offset(place).saturating_sub(lines.offset(tokens[0].span.start));
        if let Some(collation) = Collation::written(&pair[1].token.to_string()).filter(|collation| collation.version() == 2)
            && let Some(before) = written.get(copied..offset(pair[1].span.start))
        {
            text.extend([before, if before.ends_with(char::is_whitespace) { "" } else { " " }, collation.name()]);
            copied = offset(pair[1].span.end);
        }
    }
    text.extend(written.get(copied..));
    StoredSql::new(&text, lines.dialect).encode()
}

/// Takes the DEFAULT of a column. As in MySQL and PostgreSQL, a COLLATE at its end belongs to the column.
pub(super) fn default_value(cursor: &mut Cursor<'_>, column: &ColumnDef) -> Result<Expr, SqlError> {
    let (start, value) = (cursor.clone(), cursor.operand()?);
    let is_string = column.ty == DataType::Utf8 || column.ty.has_numbered_labels();
    match &start.rest()[..start.rest().len() - cursor.rest().len()] {
        [operand @ .., keyword, _] if is_string && is_word(Some(&keyword.token), "COLLATE") => {
            *cursor = start;
            for _ in operand {
                cursor.next();
            }
            Cursor::new(operand).operand()
        }
        _ => Ok(value),
    }
}

/// As [`option`], for a column. Only strings have a collation, although dumps declare one for ENUM and JSON too.
pub(super) fn column_option(cursor: &mut Cursor<'_>, column: &mut ColumnDef, table: &mut CreateTable) -> Result<bool, SqlError> {
    let (place, default) = (cursor.place(), table.collation.take());
    let taken = option(cursor, table)?;
    match std::mem::replace(&mut table.collation, default).filter(|collation| !collation.is_coercible()) {
        Some(collation) if column.ty == DataType::Utf8 || column.ty.has_numbered_labels() => {
            column.sql_type = column.column_type().with_collation(Some(collation)).encode();
        }
        Some(collation) if collation.ignores_case() || collation.ignores_accents() => {
            let what = format!("column '{}' of type {} cannot have a collation", column.name, column.column_type());
            note(table, format!("{what}: {} is ignored", collation.reported_name()), SqlError::at(what, place), true);
        }
        _ => {}
    }
    Ok(taken)
}

/// Takes the options of a binary table in the output of SHOW CREATE TABLE, which names `utf8mb4_bin` for byte order. Its rows may
/// differ only in trailing spaces. That output is known by the exact layout of its `body`, and unlike MySQL's, it has no ENGINE.
pub(super) fn binary_table_options(cursor: &mut Cursor<'_>, body: &str, table: &mut CreateTable) {
    if !body.strip_prefix("(\n  ").is_some_and(|rest| rest.starts_with(['`', '"']) && rest.ends_with("\n)")) {
        return;
    }
    let mut ahead = cursor.clone();
    let takes = |word| if word == "=" { ahead.take_token(&Token::Eq) } else { ahead.take(word) };
    if ["DEFAULT", "CHARSET", "=", "UTF8MB4", "COLLATE", "=", "UTF8MB4_BIN"].into_iter().all(takes) {
        (*cursor, table.collation) = (ahead, Some(Collation::BINARY));
    }
}

/// Takes any number of options, which must be supported, and returns their collation.
pub(super) fn clause(cursor: &mut Cursor<'_>) -> Result<Option<Collation>, SqlError> {
    let mut options = CreateTable::default();
    while option(cursor, &mut options)? {}
    let is_latin1 = options.collation.is_some_and(|collation| collation.character_set() == "latin1");
    options
        .ignored
        .into_iter()
        .rfind(|ignored| ignored.matters && !is_latin1)
        .map_or(Ok(options.collation), |ignored| Err(ignored.error))
}

/// The name and the warning of a collation that has a substitute, if the options at the cursor declare one.
pub(super) fn substituted(cursor: &Cursor<'_>) -> Option<(String, String)> {
    let (mut ahead, mut found) = (cursor.clone(), None);
    loop {
        let mut start = ahead.clone();
        if !option(&mut ahead, &mut CreateTable::default()).ok()? {
            return found;
        }
        start.take("DEFAULT");
        if start.take("COLLATE") {
            start.take_token(&Token::Eq);
            let name = name(&mut start).ok()?;
            found = Collation::substitution_warning(&name).map(|warning| (name, warning));
        }
    }
}

/// The name of a collation in a command, which may be parsed again. A substituted name stays, so that the session can warn.
pub(super) fn command_name(collation: Collation, substituted: Option<(String, String)>) -> String {
    match substituted {
        Some((name, _)) if name.bytes().all(|byte| byte == b'_' || byte.is_ascii_alphanumeric()) => name,
        _ if collation.is_binary() => "binary".to_owned(),
        _ => collation.written_name(),
    }
}

/// The collation is coercible if only a character set is named.
fn required_clause(cursor: &mut Cursor<'_>) -> Result<Collation, SqlError> {
    let before = cursor.rest().len();
    let collation = clause(cursor)?.unwrap_or(Collation::BINARY.coercible());
    if cursor.rest().len() < before { Ok(collation) } else { Err(cursor.error("expected COLLATE or CHARACTER SET")) }
}

/// `[CONVERT TO] [CHARACTER SET x] COLLATE y` in ALTER TABLE, if it is next.
pub(super) fn alter_table(cursor: &mut Cursor<'_>) -> Result<Option<AlterTable>, SqlError> {
    let convert = cursor.take_two("CONVERT", "TO");
    if !convert && !["DEFAULT", "CHARACTER", "CHARSET", "COLLATE"].iter().any(|word| is_word(cursor.peek(), word)) {
        return Ok(None);
    }
    let notices = Vec::from_iter(substituted(cursor).map(|(_, warning)| AlterTable::Notice(warning)));
    let change = AlterTable::SetCollation { collation: required_clause(cursor)?, convert };
    Ok(Some(super::alter_columns::compound(change, notices)))
}

/// `[CHARACTER SET x] COLLATE y`, after `ALTER DATABASE database`.
pub(super) fn alter_database(mut cursor: Cursor<'_>, database: String) -> Result<Statement, SqlError> {
    let (substituted, collation) = (substituted(&cursor), required_clause(&mut cursor)?);
    cursor.expect_end()?;
    if collation.is_coercible() {
        let warning = "CHARACTER SET without COLLATE has no effect: strings use UTF-8, and the database keeps its collation";
        return Ok(Statement::Session(crate::OfSession::Ignored(Some(warning))));
    }
    let collation = command_name(collation, substituted);
    Ok(Statement::Admin(AdminCommand::SetCollation { database, collation }))
}
