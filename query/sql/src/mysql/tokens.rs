//! The parser's tokens for a statement that the MySQL lexer has read.
//!
//! Words, names and literals are converted directly. That lexer returns operators character by character, so the parser's tokenizer groups
//! those, and also reads variables and `user@host`. Invariant: the tokens and their positions equal those of the statement's text in
//! Stoa's quoting, which the catalog stores and the plan cache is keyed by.

use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer};

use super::{MySqlStatement, MySqlToken};
use crate::dialect::StoaGrammar;
use crate::{SqlError, nesting};

/// A MySQL statement with its text in Stoa's quoting. Tokens are built on demand: a cached plan or an INSERT of literals needs none.
#[derive(Debug)]
pub struct MySqlSource<'a> {
    pub(crate) statement: &'a MySqlStatement<'a>,
    pub(crate) sql: String,
    /// Where each part ends in `sql`.
    ends: Vec<usize>,
}

impl<'a> MySqlSource<'a> {
    /// Normalizes the quoting of a statement.
    #[must_use]
    pub fn new(statement: &'a MySqlStatement<'a>) -> Self {
        let mut ends = Vec::with_capacity(statement.parts.len());
        MySqlSource { statement, sql: statement.normalized(|end| ends.push(end)), ends }
    }

    pub(crate) fn tokens(&self) -> Result<Vec<TokenWithSpan>, SqlError> {
        nesting::check_lists(&self.sql)?;
        let mut tokens = Vec::with_capacity(self.ends.len());
        let (mut first, mut offset, mut position) = (0, 0, Location::new(1, 1));
        for last in (0..self.ends.len()).filter(|at| self.ends_token(*at)) {
            let padded = &self.sql[offset..self.ends[last]];
            let text = padded.trim_start_matches([' ', '\n']);
            let start = after(position, &padded[..padded.len() - text.len()]);
            position = after(start, text);
            match &self.statement.parts[first..=last] {
                [part] if let Some(token) = converted(&part.token, text) => {
                    tokens.push(TokenWithSpan::at(token, start, position));
                }
                _ => tokenize_at(text, start, &mut tokens)?,
            }
            (first, offset) = (last + 1, self.ends[last]);
        }
        Ok(tokens)
    }

    /// Whether no token can continue from a part into the next one.
    fn ends_token(&self, at: usize) -> bool {
        use MySqlToken::{Bytes, Name, Number, Symbol, Text, Word};
        let parts = &self.statement.parts;
        let Some(next) = parts.get(at + 1) else { return true };
        // For the tokenizer, `@` and almost any character begin a word.
        if parts[at.saturating_sub(1)..=at].iter().any(|part| matches!(part.token, Symbol(b'@'))) {
            return false;
        }
        let separates = |symbol: &MySqlToken<'_>, other: &MySqlToken<'_>| match symbol {
            Symbol(b'(' | b')' | b',') => true,
            Symbol(b'.') => matches!(other, Word(_) | Name(_)),
            Symbol(b'?' | b'@') => false,
            Symbol(_) => matches!(other, Word(_) | Name(_) | Text(_) | Bytes(_) | Number(_)),
            _ => false,
        };
        let (own, next) = (&parts[at].token, &next.token);
        self.sql[self.ends[at]..].starts_with([' ', '\n']) || separates(own, next) || separates(next, own)
    }
}

/// The token of a part that is printed as `text`.
fn converted(part: &MySqlToken<'_>, text: &str) -> Option<Token> {
    Some(match part {
        MySqlToken::Word(word) if word.is_ascii() && *word == text => Token::make_word(word, None),
        MySqlToken::Name(name) => Token::make_word(name, Some('`')),
        MySqlToken::Text(value) => Token::SingleQuotedString(value.as_ref().to_owned()),
        MySqlToken::Bytes(_) => Token::HexStringLiteral(text.trim_matches(['X', '\'']).to_owned()),
        MySqlToken::Number(_) => Token::Number(text.to_owned(), false),
        MySqlToken::Symbol(b'(') => Token::LParen,
        MySqlToken::Symbol(b')') => Token::RParen,
        MySqlToken::Symbol(b',') => Token::Comma,
        MySqlToken::Symbol(b'.') => Token::Period,
        _ => return None,
    })
}

/// Appends the tokens of a piece of text that begins at `start`.
fn tokenize_at(text: &str, start: Location, tokens: &mut Vec<TokenWithSpan>) -> Result<(), SqlError> {
    let moved =
        |at: Location| Location::new(start.line + at.line - 1, at.column + if at.line == 1 { start.column - 1 } else { 0 });
    let place = |token: TokenWithSpan| TokenWithSpan::new(token.token, Span::new(moved(token.span.start), moved(token.span.end)));
    Tokenizer::new(&StoaGrammar::General, text)
        .tokenize_with_location_into_buf_with_mapper(tokens, place)
        .map_err(|error| SqlError::at(error.message, moved(error.location)))
}

/// The position after a text that begins at `start`.
fn after(start: Location, text: &str) -> Location {
    text.chars()
        .fold(start, |at, c| if c == '\n' { Location::new(at.line + 1, 1) } else { Location::new(at.line, at.column + 1) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dialect, Quoting, mysql_statements, token};

    #[test]
    fn tokens_equal_those_of_the_printed_text() {
        let pieces = [
            "SELECT ",
            " ",
            "\n",
            "a",
            "_b",
            "é",
            "$",
            "1",
            "2.5e3",
            ".",
            "(",
            ")",
            ",",
            "-",
            "<",
            "=",
            ">",
            ":>",
            "||",
            "?",
            "@",
            "@v",
            "@@session.x",
            "user()",
            r"'it\'s'",
            r"'é\n'",
            "\"q\"",
            "`n``m`",
            "0xFF",
            r"\N",
            "/* c */",
        ];
        let (dialect, mut compared) = (Dialect::mysql(""), 0);
        let pairs = pieces.iter().flat_map(|a| pieces.map(|b| format!("{a}{b}")));
        for text in pairs.flat_map(|pair| pieces.map(|c| format!("{pair}{c}"))) {
            for statement in mysql_statements(text.as_bytes(), Quoting::default()).unwrap_or_default() {
                let Ok(expected) = token::lex(&statement.to_sql(), dialect) else { continue };
                assert_eq!(dialect.read(MySqlSource::new(&statement).tokens().unwrap()), expected, "{text:?}");
                compared += 1;
            }
        }
        assert!(compared > 10_000, "{compared}");
    }
}
