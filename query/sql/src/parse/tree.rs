//! Tokens to the syntax trees of `sqlparser`.

use sqlparser::ast::{Query, Statement as Ast, With};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::change::part_assignments;
use crate::dialect::{StoaGrammar, fuel};
use crate::rewrite::{self, tokenize};
use crate::token::{behind_with, keyword};
use crate::{SqlError, aliases};

/// How deep parentheses and subqueries may nest.
const MAX_NESTING: usize = 100;

/// A parser over tokens.
pub(crate) fn parser(tokens: &[TokenWithSpan]) -> Parser<'static> {
    fuel::refill(tokens.len());
    let grammar = match keyword(tokens.first()) {
        Keyword::INSERT | Keyword::REPLACE if inserts_empty_list(tokens) => &StoaGrammar::EmptyInsert,
        Keyword::INSERT => &StoaGrammar::Insert,
        _ => &StoaGrammar::General,
    };
    Parser::new(grammar).with_recursion_limit(MAX_NESTING).with_tokens_with_locations(rewrite::before_parsing(tokens))
}

/// Whether the column list or the first row of an INSERT is empty.
fn inserts_empty_list(tokens: &[TokenWithSpan]) -> bool {
    let head = tokens
        .iter()
        .take_while(|token| !matches!(keyword(Some(token)), Keyword::SELECT | Keyword::SET | Keyword::FROM | Keyword::DEFAULT));
    head.skip_while(|token| token.token != Token::LParen).nth(1).is_some_and(|token| token.token == Token::RParen)
}

/// Parses tokens that must be one query.
pub(crate) fn parse_query(tokens: &[TokenWithSpan]) -> Result<Query, SqlError> {
    let mut parser = parser(tokens);
    let query = parser.parse_query().map_err(|e| parser_error(e, tokens))?;
    expect_end(&parser)?;
    aliases::check(tokens, &query, false)?;
    Ok(*query)
}

/// Parses tokens that must be one statement.
pub(crate) fn parse_statement(tokens: &[TokenWithSpan]) -> Result<Ast, SqlError> {
    let mut parser = parser(tokens);
    let statement = parser.parse_statement().map_err(|e| parser_error(e, tokens))?;
    expect_end(&parser)?;
    aliases::check(tokens, &statement, false)?;
    Ok(statement)
}

/// Parses tokens that must be one statement that changes rows, and the WITH before it.
pub(crate) fn parse_change(tokens: &[TokenWithSpan]) -> Result<(Ast, Option<With>), SqlError> {
    let (with, change) = tokens.split_at(behind_with(tokens));
    let with = if with.is_empty() { None } else { parse_query(&[with, &tokenize("SELECT 1")?].concat())?.with };
    let mut change = parse_statement(rewrite::element_targets::marked(change).as_deref().unwrap_or(change))?;
    part_assignments(&mut change)?;
    Ok((change, with))
}

/// An error at the end of the text has no place of its own: it is that of the last token.
fn parser_error(error: ParserError, tokens: &[TokenWithSpan]) -> SqlError {
    let mut error = SqlError::from_parser(error);
    if error.location.is_none() {
        error.location = tokens.last().map(|t| t.span.end.into());
    }
    error
}

/// An error unless the parser is at the end.
pub(crate) fn expect_end(parser: &Parser<'_>) -> Result<(), SqlError> {
    let next = parser.peek_token();
    match next.token {
        Token::EOF => Ok(()),
        token => Err(SqlError::at(format!("expected the end of the statement, found {token}"), next.span.start)),
    }
}
