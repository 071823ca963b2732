//! Texts to [`Statement`]s.
//!
//! Queries are only checked here; they are bound later. Definitions are parsed by hand, clause by clause,
//! because their clauses (SHARD KEY, SORT KEY, bitmap indexes) are Stoa's own.

mod alter;
mod alter_columns;
mod alter_options;
mod archives;
mod backups;
pub(crate) mod catalog_database;
pub(crate) mod change;
pub(crate) mod clauses;
mod cluster;
mod collations;
mod column_attributes;
mod column_types;
mod computed;
mod copy;
mod create_table;
pub(crate) mod cursor;
mod delimited;
mod dumps;
mod explain;
pub(crate) mod functions;
mod ignored;
mod indexes;
pub(crate) mod insert;
mod keys;
mod maintenance;
mod materialized_views;
pub(crate) mod merge;
pub(crate) mod pipeline;
#[cfg(test)]
mod precedence;
mod recycle;
mod resource_pools;
mod row_policies;
mod sequence;
mod session;
mod set;
mod show;
mod storage_keys;
mod table_names;
mod table_options;
pub(crate) mod target;
mod time_types;
pub(crate) mod tree;
mod ttl;
mod users;
mod views;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;

use crate::token::{self, Evaluate, Lines, on_deep_stack};
use crate::{Access, Dialect, MaterializedViewStatement, QueryText, Recycle, Source, SqlError, Statement, rewrite, variables};

use cursor::Cursor;
pub use session::with_arguments;
pub use table_names::rename_tables;

/// One statement of a text.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedStatement {
    /// The statement.
    pub statement: Statement,
    /// Its text as the leader of a cluster receives it, where a comment names the dialect.
    pub text: String,
    /// Whether it is DDL with references to variables, which needs [`crate::inline_variables`].
    pub needs_inlining: bool,
}

/// A parsed text.
pub(crate) struct Script {
    pub(crate) statements: Vec<ParsedStatement>,
    /// Empty for an INSERT of plain literals, which needs no tokenizer.
    pub(crate) tokens: Vec<TokenWithSpan>,
}

pub(crate) fn script(source: Source<'_>, evaluate: Evaluate) -> Result<Script, SqlError> {
    parse_script(source, evaluate).map_err(|error| crate::redact::syntax_error(source.text, error))
}

fn parse_script(source: Source<'_>, evaluate: Evaluate) -> Result<Script, SqlError> {
    let source @ Source { text, dialect, .. } = source.without_bom();
    if let Some((statement, text)) = insert::in_text(text, dialect) {
        return Ok(Script { statements: vec![ParsedStatement { statement, text, needs_inlining: false }], tokens: vec![] });
    }
    let tokens = rewrite::calls::next_values(source.tokens()?);
    let lines = Lines::new(text).of(dialect).evaluating(evaluate);
    let parts = || functions::split(&tokens);
    let with_text = |part, statement: Statement| {
        // A policy stores its calls of `user()`, and a function reads variables when it is called.
        let is_policy = matches!(&statement, Statement::RowPolicy(own) if !own.creates_table());
        let captures = statement.access() == Access::Ddl && !is_policy && !matches!(statement, Statement::Function(_));
        let needs_inlining = captures && variables::has_references(part, dialect);
        ParsedStatement { statement, text: lines.marked(part), needs_inlining }
    };
    let plain: Option<Vec<_>> = parts().map(|part| Some(with_text(part, insert::of_literals(part, &lines)?))).collect();
    let statements = match plain {
        Some(statements) => statements,
        None => on_deep_stack(&tokens, || parts().map(|part| Ok(with_text(part, statement(part, &lines)?))).collect())?,
    };
    Ok(Script { statements, tokens })
}

pub(crate) fn statement(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if let Some(statement) = functions::statement(tokens, lines)? {
        return Ok(statement);
    }
    match session::statement(Cursor::new(tokens), lines) {
        Some(statement) => statement,
        None if pipeline::begins(tokens) => pipeline::statement(tokens, lines),
        None if row_policies::begins(tokens) => row_policies::statement(tokens, lines),
        None => archives::statement(Cursor::new(tokens))?.map_or_else(|| database_statement(tokens, lines), Ok),
    }
}

fn database_statement(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let mut cursor = Cursor::new(tokens);
    let mut first = cursor.peek_word().unwrap_or_default();
    if first == "WITH"
        && let Some(change) = Cursor::new(&tokens[token::behind_with(tokens)..]).peek_word().filter(|word| is_change(word))
    {
        first = change;
    }
    match first.as_str() {
        "TABLE" => Ok(Statement::Query(query(&rewrite::from_first::whole_table(tokens), lines)?)),
        "SELECT" | "WITH" | "VALUES" | "FROM" | "(" => Ok(Statement::Query(query(tokens, lines)?)),
        "EXPLAIN" => explained(cursor, lines),
        "PIVOT" | "UNPIVOT" => Err(cursor.error("expected PIVOT table ON column USING aggregate, or UNPIVOT table ON columns")),
        "COMMENT" => Ok(table_options::comment_on(cursor)),
        "PRAGMA" => session::pragma(cursor),
        "PROFILE" => Ok(Statement::Explain { analyze: true, json: false, query: query(&tokens[1..], lines)? }),
        "CREATE" | "ALTER" | "DROP" | "SHOW" if cursor::is_word(cursor.peek_at(1), "RESOURCE") => {
            resource_pools::statement(cursor)
        }
        "CREATE" => create(cursor, lines),
        "DROP" => drop(cursor, lines),
        "UNDROP" | "PURGE" => recycle::undrop_or_purge(cursor),
        "INSERT" | "DELETE" if cursor::is_word(tokens.get(2).map(|token| &token.token), "SQLITE_SEQUENCE") => {
            Ok(session::done("numbers go on behind the largest one"))
        }
        "INSERT" | "REPLACE" => insert::insert(tokens, lines),
        "MERGE" => merge::merge(tokens, lines),
        "UPDATE" => change::update(tokens, lines),
        "DELETE" => change::delete(tokens, lines),
        "COPY" => copy::copy(cursor, lines),
        "LOAD" => copy::load_data(cursor, lines),
        "TRUNCATE" => maintenance::truncate(cursor),
        "OPTIMIZE" => maintenance::optimize(cursor),
        "BACKUP" => backups::backup(cursor),
        "RESTORE" if cursor.take_two("RESTORE", "REDUNDANCY") => cluster::restore_redundancy(cursor, false),
        "RESTORE" => backups::restore(cursor),
        "CHECK" => backups::check(cursor),
        "BEGIN" | "START" | "COMMIT" | "END" | "ROLLBACK" | "ABORT" => maintenance::transaction(cursor),
        "SAVEPOINT" | "RELEASE" => maintenance::savepoint(cursor),
        "SHOW" => show::show(cursor, lines),
        "USE" => use_database(cursor),
        "ALTER" if cursor.take_two("ALTER", "USER") => users::alter(cursor),
        "RENAME" => alter::rename(cursor),
        "ALTER" if views::is_alter(&cursor) => views::alter(cursor, lines),
        "ALTER" => {
            cursor.next();
            alter::alter(cursor, lines)
        }
        "SET" if cursor.take_two("SET", "PASSWORD") => users::set_password(cursor),
        "SET" if cursor.take_two("SET", "ROLE") => users::set_role(cursor),
        "SET" if cursor.take_two("SET", "DEFAULT") => users::set_default_role(cursor),
        "SET" if cursor.take_two("SET", "SKIP_OFFLINE_PARTITIONS") => cluster::leave_out(cursor),
        "SET" if (!lines.dialect.is_mysql() || cursor::is_word(cursor.peek_at(1), "TIME")) && cursor.takes_time_zone() => {
            time_zone(cursor)
        }
        "SET" => session::set(cursor, lines),
        "DESCRIBE" | "DESC" => {
            cursor.next();
            cursor.take("TABLE");
            show::describe(cursor, lines)
        }
        _ => admin_statement(tokens, &first),
    }
}

fn admin_statement(tokens: &[TokenWithSpan], first: &str) -> Result<Statement, SqlError> {
    let cursor = Cursor::new(tokens);
    match first {
        "REFRESH" => materialized_views::refresh(tokens),
        "REBALANCE" => cluster::rebalance(cursor, false),
        "RECOVER" => cluster::recover(cursor, false),
        "CANCEL" => cluster::cancel(cursor),
        "CLEAR" => cluster::clear_orphans(cursor, false),
        "ATTACH" | "DETACH" => cluster::attach_or_detach(cursor),
        "ADD" => cluster::add(cursor),
        "REMOVE" => cluster::remove(cursor),
        "KILL" => cluster::kill(cursor),
        "GRANT" => users::grant(cursor),
        "REVOKE" => users::revoke(cursor),
        _ => Err(no_statement(&tokens[0], first)),
    }
}

fn use_database(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let database = set::name(&mut cursor)?;
    cursor.expect_end()?;
    Ok(Statement::Use { database })
}

/// EXPLAIN of a query or an administrative command, or in MySQL's meaning of a table.
fn explained(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if let Some(statement) = cluster::explain(&mut cursor) {
        return statement;
    }
    // In MySQL EXPLAIN and DESCRIBE are one word.
    if matches!((cursor.peek(), cursor.peek_at(1)), (Some(Token::Word(_)), None | Some(Token::Period))) {
        return show::describe(cursor, lines);
    }
    let (analyze, json, optimizers) = explain::options(&mut cursor)?;
    let mut query = explained_text(cursor.rest(), lines)?;
    query.traces_optimizer = optimizers;
    Ok(Statement::Explain { analyze, json, query })
}

/// The query, INSERT, UPDATE or DELETE after EXPLAIN.
fn explained_text(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<QueryText, SqlError> {
    let change = match Cursor::new(&tokens[token::behind_with(tokens)..]).peek_word().as_deref() {
        Some("INSERT" | "REPLACE") => insert::insert(tokens, lines)?,
        Some("UPDATE") => change::update(tokens, lines)?,
        Some("DELETE") => change::delete(tokens, lines)?,
        _ => return query(tokens, lines),
    };
    let mut text = change.query_text().cloned().ok_or_else(|| SqlError::new("expected INSERT, UPDATE or DELETE"))?;
    text.explained = Some(change.into());
    Ok(text)
}

/// What follows `SET time_zone`: `= 'Europe/Berlin'`, `TO DEFAULT`.
fn time_zone(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    if !cursor.take_token(&Token::Eq) {
        cursor.take("TO");
    }
    let zone = match cursor.next() {
        Some(Token::SingleQuotedString(zone)) => zone.clone(),
        Some(Token::Word(zone)) => zone.value.clone(),
        _ => return Err(cursor.error("expected a time zone, such as 'Europe/Berlin' or '+02:00'")),
    };
    cursor.expect_end()?;
    Ok(Statement::SetTimeZone { zone })
}

/// Why no statement begins with a token; `first` is its word in capitals.
fn no_statement(token: &TokenWithSpan, first: &str) -> SqlError {
    let message = match &token.token {
        Token::Word(_) if OTHER_STATEMENTS.contains(&first) => {
            return SqlError::unsupported(format!("the statement {first}")).placed(token.span.start);
        }
        Token::Word(word) if Dialect::of_call(&word.value).is_some() => {
            "a dialect comment must be at the very start of the SQL text, and applies to all its statements".to_owned()
        }
        Token::Word(word) => match crate::error::nearest(first, STATEMENTS.into_iter()) {
            Some(near) => format!("syntax error at or near '{}'; did you mean {near}?", word.value),
            None => format!("syntax error at or near '{}'", word.value),
        },
        other => format!("a statement cannot start with {other}"),
    };
    SqlError::at(message, token.span.start).because(Cause::Syntax)
}

/// Whether a statement that begins with this word changes rows.
fn is_change(word: &str) -> bool {
    ["INSERT", "REPLACE", "UPDATE", "DELETE", "MERGE"].contains(&word)
}

const STATEMENTS: [&str; 48] = [
    "UNDROP",
    "PURGE",
    "SUMMARIZE",
    "PREPARE",
    "EXECUTE",
    "DEALLOCATE",
    "RENAME",
    "USE",
    "COPY",
    "LOAD",
    "RECOVER",
    "SELECT",
    "WITH",
    "VALUES",
    "EXPLAIN",
    "PROFILE",
    "CREATE",
    "DROP",
    "INSERT",
    "MERGE",
    "SHOW",
    "DESCRIBE",
    "ADD",
    "REMOVE",
    "KILL",
    "GRANT",
    "REVOKE",
    "REPLACE",
    "UPDATE",
    "DELETE",
    "TRUNCATE",
    "ALTER",
    "OPTIMIZE",
    "BEGIN",
    "START",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "RELEASE",
    "BACKUP",
    "CHECK",
    "RESTORE",
    "REBALANCE",
    "CANCEL",
    "CLEAR",
    "ATTACH",
    "DETACH",
    "REFRESH",
];

const OTHER_STATEMENTS: [&str; 4] = ["CALL", "DO", "LOCK", "UNLOCK"];

/// Checks the syntax of a query and keeps its tokens.
fn query(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<QueryText, SqlError> {
    if tokens.is_empty() {
        return Err(SqlError::new("expected a query, found the end of the statement").because(Cause::Syntax));
    }
    let is_modifier = |token: &TokenWithSpan| cursor::is_word(Some(&token.token), "SQL_CALC_FOUND_ROWS");
    if lines.dialect.is_mysql() && tokens.iter().take(3).any(is_modifier) {
        let mut query = query(&tokens.iter().filter(|token| !is_modifier(token)).cloned().collect::<Vec<_>>(), lines)?;
        query.counts_found_rows = true;
        return Ok(query);
    }
    let tree = tree::parse_query(tokens)?;
    if !lines.dialect.is_mysql() {
        crate::aliases::check(tokens, &tree, true)?;
    }
    Ok(QueryText::new(tokens.to_vec(), lines.slice(tokens)).of(lines.dialect).parsed(tree))
}

fn is_index(cursor: &Cursor<'_>) -> bool {
    cursor::is_word(cursor.peek_at(1), "INDEX")
}

fn create(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("DATABASE") || cursor.take("SCHEMA") {
        return cluster::create_database(cursor);
    }
    if cursor.take("USER") {
        return users::create(cursor);
    }
    if cursor.take("ROLE") {
        return users::create_roles(cursor);
    }
    if cursor.take("SEQUENCE") {
        return sequence::create(cursor);
    }
    if let Some(kind) = indexes::created_kind(&mut cursor) {
        return Ok(indexes::create(cursor, kind, lines));
    }
    if is_index(&cursor) && cursor.take("UNIQUE") {
        return keys::unique_index(cursor, lines);
    }
    let or_replace = cursor.take("OR");
    if or_replace {
        cursor.expect("REPLACE")?;
    }
    let security = views::clauses(&mut cursor, Some(false))?;
    let (mut reference, mut temporary, mut global) = (false, false, false);
    loop {
        if lines.dialect.is_mysql() && cursor.take_two("GLOBAL", "TEMPORARY") {
            global = true;
        } else if cursor.take("REFERENCE") {
            reference = true;
        } else if ["TEMPORARY", "TEMP", "LOCAL"].iter().any(|word| cursor.take(word)) {
            temporary = true;
        } else if !["COLUMNSTORE", "ROWSTORE"].iter().any(|word| cursor.take(word)) {
            break;
        }
    }
    if !reference && !global && cursor.take("VIEW") {
        return views::create(cursor, views::Options { or_replace, temporary, security }, lines);
    }
    if !reference && !global && cursor.take_two("MATERIALIZED", "VIEW") {
        return materialized_views::create(cursor, views::Options { or_replace, temporary, security }, lines);
    }
    if !cursor.take("TABLE") {
        return Err(no_such_thing(&cursor));
    }
    let mut statement = create_table::create_table(cursor, or_replace, (reference, temporary), lines)?;
    if let (true, Statement::CreateTable(table) | Statement::CreateTableAs { table, .. }) = (global, &mut statement) {
        let what = "GLOBAL TEMPORARY creates an ordinary table: its rows survive a restart and are backed up";
        ignored::note(table, what.to_owned(), SqlError::unsupported("GLOBAL TEMPORARY"), false);
    }
    Ok(statement)
}

/// What cannot be created, with what there is instead.
fn no_such_thing(cursor: &Cursor<'_>) -> SqlError {
    let kind = cursor.peek_word().unwrap_or_default();
    let rest = match kind.as_str() {
        "TYPE" | "DOMAIN" => "is not supported: use ENUM('a', 'b') or a CHECK in the column definition",
        "PROCEDURE" | "TRIGGER" | "MACRO" | "RULE" | "EVENT" => "is not supported",
        "VIEW" => return cursor.error("expected TABLE"),
        _ => return cursor.error("expected TABLE or VIEW"),
    };
    SqlError::at(format!("CREATE {kind} {rest}"), cursor.place()).because(Cause::Syntax)
}

fn drop(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("DATABASE") || cursor.take("SCHEMA") {
        return cluster::drop_database(cursor);
    }
    if cursor.take("USER") {
        return users::drop(cursor);
    }
    if cursor.take("ROLE") {
        return users::drop_roles(cursor);
    }
    if cursor.take("SEQUENCE") {
        return sequence::drop(cursor);
    }
    if cursor.take("INDEX") {
        return Ok(indexes::drop(cursor, lines));
    }
    if cursor.take("BACKUP") {
        return backups::drop(cursor);
    }
    if cursor.take("BACKUPS") {
        return backups::drop_old(cursor);
    }
    let _ = lines.dialect.is_mysql() && cursor.take_two("GLOBAL", "TEMPORARY");
    let temporary = cursor.take("TEMPORARY") || cursor.take("TEMP");
    let materialized = !temporary && cursor.take_two("MATERIALIZED", "VIEW");
    let view = materialized || (!temporary && cursor.take("VIEW"));
    if !view {
        cursor.expect("TABLE")?;
    }
    let if_exists = cursor.take("IF");
    if if_exists {
        cursor.expect("EXISTS")?;
    }
    let mut names = vec![cursor.table()?];
    while cursor.take_token(&Token::Comma) {
        names.push(cursor.table()?);
    }
    // Ordinary views stay: one whose table is not there is an error where it is read.
    let cascade = cursor.take("CASCADE");
    if !cascade {
        cursor.take("RESTRICT");
    }
    let purge = !view && cursor.take("PURGE");
    cursor.expect_end()?;
    Ok(if temporary {
        Statement::DropTemporaryTable { names, if_exists }
    } else if materialized {
        Statement::MaterializedView(MaterializedViewStatement::Drop { names, if_exists })
    } else if view {
        Statement::DropView { names, if_exists }
    } else if cascade {
        Statement::DropTableCascade { names, if_exists, purge }
    } else if purge {
        Statement::Recycle(Recycle::DropTables { names, if_exists })
    } else {
        Statement::DropTable { names, if_exists }
    })
}
