//! Clauses of CREATE TABLE that other systems have and Stoa has no use for, such as indexes of an unknown syntax.
//!
//! They are noted, and the session decides about those that change what queries give: dumps load with notes, other sessions get an error.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;

use super::create_table::starts_key;
use super::cursor::{Cursor, is_word};
use crate::token::Lines;
use crate::{CreateTable, Ignored, SqlError};

/// Notes something that is left out.
pub(super) fn note(table: &mut CreateTable, what: String, error: SqlError, matters: bool) {
    if table.ignored.iter().all(|known| known.what != what) {
        table.ignored.push(Ignored { what, error, matters });
    }
}

/// Notes something that is left out in every dialect.
pub(super) fn notice(cursor: &Cursor<'_>, table: &mut CreateTable, what: String) {
    let error = SqlError::at(what.clone(), cursor.place()).because(Cause::NotSupported);
    note(table, what, error, false);
}

/// Takes an index or a foreign key of an unknown syntax, if one is next, and returns the notice.
pub(super) fn key(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Option<String> {
    let clauses = ["KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN"];
    if super::indexes::is_column(cursor) || !clauses.iter().any(|clause| starts_key(cursor, clause) || has_name(cursor, clause)) {
        return None;
    }
    let tokens = cursor.rest();
    skip(cursor);
    Some(format!("ignored: {} is neither built nor enforced", lines.slice(&tokens[..tokens.len() - cursor.rest().len()])))
}

/// `KEY name (column)`, where `key VARCHAR (20)` is a column.
fn has_name(cursor: &Cursor<'_>, clause: &str) -> bool {
    let is_name = |ahead: usize| matches!(cursor.peek_at(ahead), Some(Token::Word(_)));
    is_word(cursor.peek(), clause) && is_name(1) && cursor.peek_at(2) == Some(&Token::LParen) && is_name(3)
        || is_word(cursor.peek(), clause) && is_name(1) && is_word(cursor.peek_at(2), "USING")
}

/// Moves to the comma or parenthesis that ends an element.
pub(super) fn skip(cursor: &mut Cursor<'_>) {
    let mut depth = 0;
    while let Some(token) = cursor.peek() {
        match token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen if depth == 0 => return,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Comma if depth == 0 => return,
            _ => {}
        }
        cursor.next();
    }
}
