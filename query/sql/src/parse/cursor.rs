//! A position in a list of tokens, for the clauses that are parsed by hand.

use sqlparser::ast::{DataType as SqlType, Expr, ObjectName};
use sqlparser::dialect::Precedence;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::names;

use crate::dialect::{Dialect, SqlMode, type_names};
use crate::parse::tree;
pub(super) use crate::token::is_word;
use crate::{SqlError, token};

/// See the module.
#[derive(Clone)]
pub(crate) struct Cursor<'a> {
    tokens: &'a [TokenWithSpan],
    at: usize,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(tokens: &'a [TokenWithSpan]) -> Self {
        Cursor { tokens, at: 0 }
    }

    /// The tokens that are left.
    pub(crate) fn rest(&self) -> &'a [TokenWithSpan] {
        self.tokens.get(self.at..).unwrap_or_default()
    }

    pub(super) fn peek(&self) -> Option<&'a Token> {
        self.tokens.get(self.at).map(|t| &t.token)
    }

    pub(super) fn peek_at(&self, ahead: usize) -> Option<&'a Token> {
        self.tokens.get(self.at + ahead).map(|t| &t.token)
    }

    /// The next token in upper case if it is an unquoted word; `(` stands for itself.
    pub(super) fn peek_word(&self) -> Option<String> {
        match self.peek()? {
            Token::Word(word) if word.quote_style.is_none() => Some(word.value.to_ascii_uppercase()),
            Token::LParen => Some("(".to_owned()),
            _ => None,
        }
    }

    pub(crate) fn next(&mut self) -> Option<&'a Token> {
        let token = self.peek();
        self.at += usize::from(token.is_some());
        token
    }

    /// Moves past an unquoted word if it is next.
    pub(crate) fn take(&mut self, word: &str) -> bool {
        let found = is_word(self.peek(), word);
        self.at += usize::from(found);
        found
    }

    /// Moves past two words if they are next.
    pub(super) fn take_two(&mut self, first: &str, second: &str) -> bool {
        let found = is_word(self.peek(), first) && is_word(self.peek_at(1), second);
        self.at += if found { 2 } else { 0 };
        found
    }

    /// Moves past `SET [SESSION | LOCAL] time_zone`, in the spellings of MySQL and PostgreSQL, if it is next.
    pub(super) fn takes_time_zone(&mut self) -> bool {
        let mut ahead = self.clone();
        ahead.next();
        let _ = ahead.take("SESSION") || ahead.take("LOCAL");
        let found = ahead.take("TIME_ZONE") || ahead.take("TIMEZONE") || ahead.take_two("TIME", "ZONE");
        if found {
            *self = ahead;
        }
        found
    }

    pub(super) fn take_token(&mut self, token: &Token) -> bool {
        let found = self.peek() == Some(token);
        self.at += usize::from(found);
        found
    }

    pub(super) fn expect(&mut self, word: &str) -> Result<(), SqlError> {
        if self.take(word) { Ok(()) } else { Err(self.error(&format!("expected {word}"))) }
    }

    pub(super) fn expect_token(&mut self, token: &Token) -> Result<(), SqlError> {
        if self.take_token(token) { Ok(()) } else { Err(self.error(&format!("expected {token}"))) }
    }

    pub(super) fn expect_end(&self) -> Result<(), SqlError> {
        if self.peek().is_none() { Ok(()) } else { Err(self.error("expected the end of the statement")) }
    }

    /// An identifier: lower-case unless quoted.
    pub(super) fn name(&mut self) -> Result<String, SqlError> {
        if matches!(self.peek(), Some(Token::Word(_))) && self.peek_at(1) == Some(&Token::Period) {
            return Err(self.error("expected an unqualified name"));
        }
        self.word()
    }

    /// The name of a new column, which keeps its case under `mysql_column_case`.
    pub(super) fn declared_name(&mut self, dialect: Dialect) -> Result<String, SqlError> {
        let (written, name) = (self.peek(), self.name()?);
        Ok(match written {
            Some(Token::Word(word)) if dialect.has(SqlMode::COLUMN_CASE) && word.value.to_lowercase() == name => {
                word.value.clone()
            }
            _ => name,
        })
    }

    /// The name of a table, view or sequence, with its database if it has one: `t`, `shop.t`.
    pub(crate) fn table(&mut self) -> Result<String, SqlError> {
        let first = self.word()?;
        if !self.take_token(&Token::Period) {
            return Ok(first);
        }
        Ok(names::qualified(&first, &self.name()?))
    }

    /// As [`Cursor::name`], whatever follows.
    pub(super) fn word(&mut self) -> Result<String, SqlError> {
        let Some(Token::Word(word)) = self.peek() else { return Err(self.error("expected a name")) };
        self.at += 1;
        Ok(if word.quote_style.is_some() { word.value.clone() } else { word.value.to_lowercase() })
    }

    /// `(a, b, ...)`; ASC is accepted after each.
    pub(super) fn names(&mut self) -> Result<Vec<String>, SqlError> {
        self.expect_token(&Token::LParen)?;
        let mut names = Vec::new();
        if self.take_token(&Token::RParen) {
            return Ok(names);
        }
        loop {
            names.push(self.name()?);
            self.take("ASC");
            if is_word(self.peek(), "DESC") {
                return Err(self.error("a key in descending order is not supported").because(Cause::NotSupported));
            }
            if !self.take_token(&Token::Comma) {
                break;
            }
        }
        self.expect_token(&Token::RParen)?;
        Ok(names)
    }

    /// A type name.
    pub(super) fn data_type(&mut self) -> Result<SqlType, SqlError> {
        let rest = self.rest();
        // The parser copies its tokens, so it gets only those before the next column.
        let mut depth = 0isize;
        let end = rest.iter().position(|token| {
            depth += match token.token {
                Token::LParen | Token::Lt => 1,
                Token::RParen | Token::Gt => -1,
                Token::ShiftRight => -2,
                _ => 0,
            };
            depth <= 0 && token.token == Token::Comma
        });
        let mut parser = tree::parser(end.map_or(rest, |end| &rest[..=end]));
        let ty = type_names::parse(&mut parser).map_err(SqlError::from_parser)?;
        self.at += parser.index();
        Ok(ty)
    }

    /// An expression without comparisons and conditions outside of parentheses.
    pub(super) fn operand(&mut self) -> Result<Expr, SqlError> {
        let mut parser = tree::parser(self.rest());
        let expr = parser.parse_subexpr(token::precedence(Precedence::Eq)).map_err(SqlError::from_parser)?;
        self.at += parser.index();
        Ok(expr)
    }

    /// Any expression.
    pub(super) fn expression(&mut self) -> Result<Expr, SqlError> {
        let mut parser = tree::parser(self.rest());
        let expr = parser.parse_expr().map_err(SqlError::from_parser)?;
        self.at += parser.index();
        Ok(expr)
    }

    /// Where the next token, or else the last, stands.
    pub(super) fn place(&self) -> Location {
        match self.tokens.get(self.at) {
            Some(token) => token.span.start,
            None => self.tokens.last().map(|t| t.span.end).unwrap_or(Location { line: 0, column: 0 }),
        }
    }

    /// An error at the next token.
    pub(super) fn error(&self, message: &str) -> SqlError {
        let found = self.peek().map_or_else(|| "the end of the statement".to_owned(), ToString::to_string);
        SqlError::at(format!("{message}, found {found}"), self.place()).because(Cause::Syntax)
    }
}

/// The name of a table with its database if it has one, each lower-case unless quoted.
pub(super) fn table_name(name: &ObjectName, place: Location) -> Result<String, SqlError> {
    let parts: Option<Vec<String>> = name.0.iter().map(|part| part.as_ident().map(token::folded)).collect();
    match parts.as_deref() {
        Some([table]) => Ok(table.clone()),
        Some([database, table]) => Ok(names::qualified(database, table)),
        _ => Err(SqlError::at(format!("'{name}' is not a table name"), place)),
    }
}
