//! CREATE VIEW and ALTER VIEW.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_admin::quote_identifier;

use super::cursor::{Cursor, is_word};
use crate::rewrite;
use crate::token::Lines;
use crate::{Dialect, ProgramKind, QueryText, Source, SqlError, Statement, ViewSecurity};

/// The words that can follow CREATE or ALTER for a view.
const CLAUSES: [&str; 5] = ["ALGORITHM", "DEFINER", "SQL", "MATERIALIZED", "VIEW"];

/// The clauses before VIEW.
#[derive(Clone, Copy)]
pub(super) struct Options {
    pub or_replace: bool,
    pub temporary: bool,
    pub security: ViewSecurity,
}

pub(super) fn is_alter(cursor: &Cursor<'_>) -> bool {
    CLAUSES.iter().any(|word| is_word(cursor.peek_at(1), word))
}

pub(super) fn alter(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take_two("MATERIALIZED", "VIEW") {
        return super::materialized_views::alter(cursor);
    }
    let security = clauses(&mut cursor, None)?;
    cursor.expect("VIEW")?;
    create(cursor, Options { or_replace: true, temporary: false, security }, lines)
}

/// `ALGORITHM = x DEFINER = user SQL SECURITY x`. `as_invoker` is the default for the last.
pub(super) fn clauses(cursor: &mut Cursor<'_>, mut as_invoker: Option<bool>) -> Result<ViewSecurity, SqlError> {
    let mut names_definer = false;
    loop {
        if cursor.take("ALGORITHM") {
            cursor.expect_token(&Token::Eq)?;
            cursor.word()?;
        } else if cursor.take("DEFINER") {
            cursor.expect_token(&Token::Eq)?;
            names_definer = !is_word(cursor.peek(), "CURRENT_USER");
            cursor.next();
            while !CLAUSES.into_iter().chain(ProgramKind::ALL.map(ProgramKind::keyword)).any(|word| is_word(cursor.peek(), word))
            {
                if cursor.next().is_none() {
                    return Err(cursor.error("expected VIEW"));
                }
            }
        } else if cursor.take_two("SQL", "SECURITY") {
            as_invoker = Some(cursor.take("INVOKER"));
            if as_invoker == Some(false) {
                cursor.expect("DEFINER")?;
            }
        } else {
            return Ok(ViewSecurity { as_invoker, names_definer });
        }
    }
}

/// The query before `WITH [CASCADED | LOCAL] CHECK OPTION`. That clause restricts writes through the view, and all of those are refused.
fn without_check_option(tokens: &[TokenWithSpan]) -> &[TokenWithSpan] {
    let is_clause = |at: &usize| {
        let mut cursor = Cursor::new(&tokens[*at..]);
        let begins = cursor.take_two("WITH", "CASCADED") || cursor.take_two("WITH", "LOCAL") || cursor.take("WITH");
        begins && cursor.take_two("CHECK", "OPTION") && cursor.peek().is_none()
    };
    &tokens[..(tokens.len().saturating_sub(4)..tokens.len()).find(is_clause).unwrap_or(tokens.len())]
}

/// The rest after VIEW.
pub(super) fn create(mut cursor: Cursor<'_>, options: Options, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let Options { or_replace, temporary, security } = options;
    let Header { name, if_not_exists, columns } = header(&mut cursor, lines)?;
    cursor.expect("AS")?;
    let query = definition(without_check_option(cursor.rest()), &columns, security, lines)?;
    Ok(match temporary {
        true => Statement::CreateTemporaryView { name, or_replace, if_not_exists, query },
        false => Statement::CreateView { name, or_replace, if_not_exists, query },
    })
}

/// `[IF NOT EXISTS] name [(columns)]`.
pub(super) struct Header {
    pub name: String,
    pub if_not_exists: bool,
    pub columns: Vec<String>,
}

pub(super) fn header(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Header, SqlError> {
    let if_not_exists = cursor.take("IF");
    if if_not_exists {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let name = cursor.table()?;
    let mut columns = Vec::new();
    if cursor.take_token(&Token::LParen) {
        loop {
            columns.push(cursor.declared_name(lines.dialect)?);
            if !cursor.take_token(&Token::Comma) {
                break;
            }
        }
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(Header { name, if_not_exists, columns })
}

/// The query of a view, with the declared column names.
pub(super) fn definition(
    tokens: &[TokenWithSpan],
    columns: &[String],
    security: ViewSecurity,
    lines: &Lines<'_>,
) -> Result<QueryText, SqlError> {
    // SHOW CREATE names the dialect of a view before its query.
    let source = Source::of(lines.slice(tokens));
    if let (dialect @ Dialect::MySql(_), text) = (source.dialect(), source.text()) {
        return definition(&rewrite::tokenize_as(text, dialect)?, columns, security, &Lines::new(text).of(dialect));
    }
    let mut query = super::query(tokens, lines)?;
    if !columns.is_empty() {
        let quoted: Vec<String> = columns.iter().map(|c| quote_identifier(c)).collect();
        let sql = format!("SELECT * FROM ({}) AS v ({})", query.sql(), quoted.join(", "));
        query = QueryText::new(rewrite::tokenize_as(&sql, lines.dialect)?, sql).of(lines.dialect);
    }
    query.view_security = security;
    Ok(query)
}
