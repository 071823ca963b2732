//! `CREATE TABLE`.

use std::collections::HashSet;

use sqlparser::ast::DataType as SqlType;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::DataType;

use super::cursor::is_word;
use super::{Cursor, Lines, collations, column_types, computed, keys, query, table_options};
use crate::{
    BitmapIndex, ColumnDef, Computed, CreateSequence, CreateTable, Declare, Like, QueryText, SqlError, Statement, token, types,
};

/// Parses what follows `CREATE [REFERENCE] TABLE`.
pub(super) fn create_table(
    mut cursor: Cursor<'_>,
    or_replace: bool,
    (reference, temporary): (bool, bool),
    lines: &Lines<'_>,
) -> Result<Statement, SqlError> {
    let mut table = CreateTable { or_replace, reference, temporary, ..CreateTable::default() };
    if cursor.take("IF") {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
        table.if_not_exists = true;
    }
    table.name = cursor.table()?;
    if let Some(like) = like(&mut cursor)? {
        cursor.expect_end()?;
        return Ok(Statement::CreateTable(CreateTable { like: Some(like), ..table }));
    }
    let has_body = cursor.peek() == Some(&Token::LParen) && !starts_query(cursor.peek_at(1));
    if has_body {
        let start = cursor.rest();
        body(&mut cursor, &mut table, lines)?;
        let body = lines.slice(&start[..start.len() - cursor.rest().len()]);
        table_options::auto_increment(&mut cursor, &mut table)?;
        collations::binary_table_options(&mut cursor, body, &mut table);
        table_options::parse(&mut cursor, &mut table)?;
        own_options(&mut cursor, &mut table)?;
    } else {
        if let Some((_, warning)) = collations::substituted(&cursor) {
            super::ignored::notice(&cursor, &mut table, warning);
        }
        table.collation = collations::clause(&mut cursor)?;
        table_options::parse(&mut cursor, &mut table)?;
    }
    if cursor.take("TTL") {
        table.ttl = Some(Box::new(super::ttl::clause(&mut cursor)?));
        table_options::parse(&mut cursor, &mut table)?;
        own_options(&mut cursor, &mut table)?;
    }
    let policies = if has_body && !temporary { super::row_policies::of_table(&mut cursor)? } else { vec![] };
    if !policies.is_empty() {
        cursor.expect_end()?;
    }
    on_commit(&mut cursor)?;
    if lines.dialect.is_mysql() {
        keys::spell_as_declared(&mut table);
        keys::name_unique_keys(&mut table);
    }
    primary_key_not_null(&mut table);
    let place = cursor.place();
    if cursor.take("AS") || starts_query(cursor.peek()) || cursor.peek() == Some(&Token::LParen) {
        check_keys(&table, false).map_err(|m| SqlError::at(m, place))?;
        return Ok(Statement::CreateTableAs { table, query: rows(cursor.rest(), lines)? });
    }
    cursor.expect_end()?;
    if !has_body {
        return Err(cursor.error("expected the columns in parentheses, or AS and a query"));
    }
    check_keys(&table, true).map_err(|m| SqlError::at(m, place))?;
    Ok(super::row_policies::with_policies(Statement::CreateTable(table), policies))
}

/// `ON COMMIT PRESERVE ROWS`, as temporary tables do in any case.
fn on_commit(cursor: &mut Cursor<'_>) -> Result<(), SqlError> {
    if cursor.take_two("ON", "COMMIT") && !cursor.take_two("PRESERVE", "ROWS") {
        return Err(cursor.error("expected PRESERVE ROWS: a temporary table lasts until the session ends"));
    }
    Ok(())
}

/// The query of CREATE TABLE AS, which may end in `WITH [NO] DATA`.
fn rows(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<QueryText, SqlError> {
    let is = |from_end: usize, word: &str| {
        let token = tokens.len().checked_sub(from_end).and_then(|at| tokens.get(at));
        is_word(token.map(|token| &token.token), word)
    };
    if !is(1, "DATA") {
        return query(tokens, lines);
    }
    if is(2, "WITH") {
        return query(&tokens[..tokens.len() - 2], lines);
    }
    if !(is(2, "NO") && is(3, "WITH")) {
        return query(tokens, lines);
    }
    let all = query(&tokens[..tokens.len() - 3], lines)?;
    let none = format!("SELECT * FROM ({}) AS q LIMIT 0", all.sql());
    let tokens = [&token::fixed("SELECT * FROM (")?, all.tokens(), &token::fixed(") AS q LIMIT 0")?].concat();
    Ok(QueryText::new(tokens, none).of(lines.dialect))
}

/// What MySQL does not know, behind the columns: there dumps have it in a comment that only Stoa reads.
fn own_options(cursor: &mut Cursor<'_>, table: &mut CreateTable) -> Result<(), SqlError> {
    loop {
        match () {
            () if cursor.take_two("SHARD", "KEY") => {
                let columns = key_columns(cursor)?.1;
                set_once(&mut table.shard_key, columns, "SHARD KEY", cursor)?;
            }
            () if cursor.take_two("SORT", "KEY") => {
                let columns = key_columns(cursor)?.1;
                set_once(&mut table.sort_key, columns, "SORT KEY", cursor)?;
            }
            () if cursor.take("REFERENCE") => table.reference = true,
            () => return Ok(()),
        }
    }
}

/// `LIKE t`, `(LIKE t [INCLUDING ALL])`.
fn like(cursor: &mut Cursor<'_>) -> Result<Option<Like>, SqlError> {
    if cursor.take("LIKE") {
        return Ok(Some(Like { table: cursor.table()?, all: true }));
    }
    // A column may have the name, before its type.
    let closes = matches!(cursor.peek_at(3), Some(Token::RParen | Token::Period)) || is_word(cursor.peek_at(3), "INCLUDING");
    if cursor.peek() != Some(&Token::LParen) || !is_word(cursor.peek_at(1), "LIKE") || !closes {
        return Ok(None);
    }
    cursor.next();
    cursor.next();
    let table = cursor.table()?;
    let all = cursor.take("INCLUDING");
    if all {
        cursor.expect("ALL")?;
    }
    cursor.expect_token(&Token::RParen)?;
    Ok(Some(Like { table, all }))
}

fn starts_query(token: Option<&Token>) -> bool {
    matches!(token, Some(Token::Word(w)) if w.quote_style.is_none()
        && ["SELECT", "WITH", "VALUES"].iter().any(|k| w.value.eq_ignore_ascii_case(k)))
}

fn body(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> Result<(), SqlError> {
    cursor.expect_token(&Token::LParen)?;
    let mut clustered_key = vec![];
    loop {
        if !super::storage_keys::clause(cursor, table, &mut clustered_key)? {
            element(cursor, table, lines)?;
        }
        if !cursor.take_token(&Token::Comma) || cursor.peek() == Some(&Token::RParen) {
            break;
        }
    }
    super::storage_keys::resolve_clustered(table, &clustered_key);
    cursor.expect_token(&Token::RParen)
}

fn element(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> Result<(), SqlError> {
    if keys::element(cursor, table, lines)? {
        return Ok(());
    }
    if let Some(check) = computed::check(cursor, lines)? {
        table.checks.push(check);
        return Ok(());
    }
    column(cursor, table, lines)
}

/// Whether `clause` is next, and not as the name of a column.
pub(super) fn starts_key(cursor: &Cursor<'_>, clause: &str) -> bool {
    let next = cursor.peek_at(1);
    let named = clause == "UNIQUE"
        && matches!(next, Some(Token::Word(_)))
        && cursor.peek_at(2) == Some(&Token::LParen)
        && matches!(cursor.peek_at(3), Some(Token::Word(_)));
    is_word(cursor.peek(), clause) && (next == Some(&Token::LParen) || is_word(next, "KEY") || is_word(next, "INDEX") || named)
}

/// `[name] (a, b)`.
fn key_columns(cursor: &mut Cursor<'_>) -> Result<(String, Vec<String>), SqlError> {
    let name = if cursor.peek() == Some(&Token::LParen) { String::new() } else { cursor.name()? };
    Ok((name, cursor.names()?))
}

pub(super) fn set_once(key: &mut Vec<String>, columns: Vec<String>, what: &str, cursor: &Cursor<'_>) -> Result<(), SqlError> {
    if !key.is_empty() {
        return Err(cursor.error(&format!("a table can have only one {what}")));
    }
    *key = columns;
    Ok(())
}

fn column(cursor: &mut Cursor<'_>, table: &mut CreateTable, lines: &Lines<'_>) -> Result<(), SqlError> {
    let place = cursor.place();
    let name = cursor.declared_name(lines.dialect)?;
    if table.columns.iter().any(|c| c.name.eq_ignore_ascii_case(&name)) {
        let message = format!("column '{name}' is specified more than once");
        return Err(SqlError::at(message, place).because(Cause::ColumnExists));
    }
    if matches!(cursor.peek(), Some(Token::Comma | Token::RParen)) {
        table.columns.push(untyped_column(name));
        return Ok(());
    }
    let generated = computed::before_type(cursor, lines)?;
    let mut column = typed_column(cursor, name, lines)?;
    column.computed = generated.or(column.computed);
    while option(cursor, &mut column, table, lines)? {}
    if !matches!(cursor.peek(), None | Some(Token::Comma | Token::RParen)) {
        return Err(unknown_option(cursor, ", PRIMARY KEY, UNIQUE"));
    }
    table.columns.push(column);
    Ok(())
}

fn untyped_column(name: String) -> ColumnDef {
    ColumnDef {
        name,
        ty: DataType::Null,
        sql_type: String::new(),
        nullable: true,
        bitmap_index: BitmapIndex::Auto,
        default: None,
        computed: None,
    }
}

/// A column whose type is next.
pub(super) fn typed_column(cursor: &mut Cursor<'_>, name: String, lines: &Lines<'_>) -> Result<ColumnDef, SqlError> {
    stoa_plan::types::internal::declared(|| column_with_type(cursor, name, lines))?
}

fn column_with_type(cursor: &mut Cursor<'_>, name: String, lines: &Lines<'_>) -> Result<ColumnDef, SqlError> {
    let (place, tokens) = (cursor.place(), cursor.rest());
    // Storage reads limits from this text, so comments and line breaks become single spaces.
    let written = |cursor: &Cursor<'_>| {
        let runs = tokens[..tokens.len() - cursor.rest().len()].chunk_by(|a, b| a.span.end == b.span.start);
        runs.map(|run| lines.slice(run)).collect::<Vec<_>>().join(" ")
    };
    if let Some((ty, sql_type)) = column_types::serial(cursor, lines.dialect).or_else(|| computed::serial(cursor)) {
        let numbered = Computed::Numbered { sequence: CreateSequence::default(), zero: ty == DataType::UInt64 };
        let column = ColumnDef { ty, sql_type: sql_type.to_owned(), nullable: false, ..untyped_column(name) };
        return Ok(ColumnDef { computed: Some(numbered), ..column });
    }
    if let Some((ty, sql_type)) = column_types::parse(cursor, lines.dialect)? {
        return Ok(ColumnDef { ty, sql_type, ..untyped_column(name) });
    }
    let declared = match cursor.data_type()? {
        // Only in MySQL it is one of whole numbers.
        declared if types::is_bare_decimal(&declared) && !lines.dialect.is_mysql() => types::any_decimal(),
        declared => declared,
    };
    if let Some((ty, sql_type)) = super::time_types::resolve(&declared, cursor, lines.dialect) {
        return Ok(ColumnDef { ty, sql_type, ..untyped_column(name) });
    }
    let ty = types::from_sql(&declared).map_err(|error| error.placed(place))?;
    let sql_type = match declared {
        SqlType::Array(_) | SqlType::Struct(..) | SqlType::Map(..) => written(cursor),
        SqlType::Custom(..) if let Some(array) = types::vector_as_array(&declared) => array.to_string(),
        SqlType::Interval { .. } => ty.name(),
        SqlType::Custom(..) if let Some(types::Limit::Seconds(digits)) = types::limit(&declared) => {
            format!("TIMESTAMP({digits})")
        }
        declared => declared.to_string(),
    };
    Ok(ColumnDef { ty, sql_type, ..untyped_column(name) })
}

/// Takes one option of a column if there is one.
pub(super) fn option(
    cursor: &mut Cursor<'_>,
    column: &mut ColumnDef,
    table: &mut CreateTable,
    lines: &Lines<'_>,
) -> Result<bool, SqlError> {
    if cursor.take_two("NOT", "NULL") {
        column.nullable = false;
    } else if cursor.take("NULL") {
        column.nullable = true;
    } else if cursor.take_two("PRIMARY", "KEY") || cursor.take("KEY") {
        set_once(&mut table.primary_key, vec![column.name.clone()], "PRIMARY KEY", cursor)?;
    } else if cursor.take("UNIQUE") {
        cursor.take("KEY");
        table.add_unique_key(String::new(), vec![column.name.clone()]);
    } else if cursor.take_two("SHARD", "KEY") {
        set_once(&mut table.shard_key, vec![column.name.clone()], "SHARD KEY", cursor)?;
    } else if cursor.take_two("SORT", "KEY") {
        set_once(&mut table.sort_key, vec![column.name.clone()], "SORT KEY", cursor)?;
    } else if is_word(cursor.peek(), "WITH") || is_word(cursor.peek(), "WITHOUT") {
        column.bitmap_index = bitmap_index(cursor)?;
    } else if let Some(check) = computed::check(cursor, lines)? {
        table.checks.push(check);
    } else if cursor.take_two("ON", "UPDATE") {
        computed::on_update(cursor, column)?;
    } else if computed::option(cursor, column, lines)?
        || super::column_attributes::option(cursor, column, table)?
        || column_types::option(cursor, column)?
        || collations::column_option(cursor, column, table)?
    {
    } else if let Some(key) = keys::column_reference(cursor, &column.name, lines)? {
        table.declared.push(key);
    } else if cursor.take("ZEROFILL") {
        super::ignored::notice(cursor, table, "ZEROFILL is ignored here: values are not padded".to_owned());
    } else if cursor.take("COMMENT") {
        table.declared.push(Declare::ColumnComment(column.name.clone(), table_options::comment(cursor)?));
    } else {
        column_types::finish(column, table);
        return Ok(false);
    }
    Ok(true)
}

/// `WITH (BITMAP INDEX)`, `WITHOUT (BITMAP INDEX)`.
fn bitmap_index(cursor: &mut Cursor<'_>) -> Result<BitmapIndex, SqlError> {
    let with = cursor.take("WITH");
    if !with {
        cursor.expect("WITHOUT")?;
    }
    let parenthesis = cursor.take_token(&Token::LParen);
    cursor.expect("BITMAP")?;
    cursor.expect("INDEX")?;
    if parenthesis {
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(if with { BitmapIndex::Declared } else { BitmapIndex::None })
}

/// The next token is no option of a column; `others`: what else it might be.
pub(super) fn unknown_option(cursor: &Cursor<'_>, others: &str) -> SqlError {
    let what = cursor.peek().map(ToString::to_string).unwrap_or_default();
    cursor
        .error(&format!("{what} is not supported for a column: expected NULL, NOT NULL, DEFAULT{others} or WITH (BITMAP INDEX)"))
        .because(Cause::NotSupported)
}

/// Columns of the primary key hold no NULLs.
fn primary_key_not_null(table: &mut CreateTable) {
    for column in &mut table.columns {
        column.nullable &= !table.primary_key.contains(&column.name);
    }
}

/// Every key names columns of the table, each once. With a query, the columns may not be
/// known yet.
fn check_keys(table: &CreateTable, complete: bool) -> Result<(), String> {
    if complete && let Some(bare) = table.columns.iter().find(|c| c.ty == DataType::Null) {
        return Err(format!("column '{}' has no type", bare.name));
    }
    let known: HashSet<&str> = table.columns.iter().map(|c| c.name.as_str()).collect();
    let unique = || table.unique_keys.iter().map(|key| ("UNIQUE KEY", key)).chain([("PRIMARY KEY", &table.primary_key)]);
    let all_keys = || [("SHARD KEY", &table.shard_key), ("SORT KEY", &table.sort_key)].into_iter().chain(unique());
    for (what, key) in all_keys() {
        let mut seen = HashSet::new();
        for name in key {
            if complete && !known.contains(name.as_str()) {
                return Err(format!("{what}: column '{name}' does not exist"));
            }
            if !seen.insert(name) {
                return Err(format!("{what}: column '{name}' is specified more than once"));
            }
        }
    }
    for ColumnDef { name, ty, .. } in &table.columns {
        if *ty == DataType::Interval && all_keys().any(|(_, key)| key.contains(name)) {
            return Err(format!("'{name}' is INTERVAL, which cannot be part of a key"));
        }
        if (ty.is_json() || ty.is_nested()) && table.sort_key.contains(name) {
            return Err(format!("'{name}' is {}, which cannot be part of the SORT KEY", ty.name()));
        }
    }
    let numbered = |column: &&ColumnDef| matches!(column.computed, Some(Computed::Generated(_)));
    if let Some(column) = table.columns.iter().filter(numbered).find(|column| table.shard_key.contains(&column.name)) {
        return Err(format!("generated column '{}' cannot be part of the SHARD KEY", column.name));
    }
    Ok(())
}
