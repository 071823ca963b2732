//! Tokens: from text, with their places, and into the parser.

use sqlparser::ast::{Ident, Query, Statement as Ast, With};
use sqlparser::dialect::{Dialect as _, Precedence};
use sqlparser::keywords::{
    Keyword, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_IDENTIFIER, RESERVED_FOR_TABLE_ALIAS, RESERVED_FOR_TABLE_FACTOR,
};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

use crate::dialect::{Dialect, StoaGrammar, fuel};
use crate::nesting;
pub(crate) use crate::nesting::{is_shallow, on_deep_stack};
use crate::parse::change::part_assignments;
use crate::{SqlError, aliases, rewrite};

static GRAMMAR: StoaGrammar = StoaGrammar::General;

/// How deep parentheses and subqueries may nest.
const MAX_NESTING: usize = 100;
/// How many AND, OR and NOT may follow each other at one level.
const MAX_CONDITIONS: u32 = 4000;
/// How many other operators may: `a + b + ...`.
const MAX_OPERATORS: u32 = 400;
/// How many SELECTs and JOINs may: `... UNION ... UNION ...`.
const MAX_RELATIONS: u32 = 1000;

/// The tokens of a fixed part of a statement, which have no position in its text.
pub(crate) fn fixed(sql: &'static str) -> Result<Vec<TokenWithSpan>, SqlError> {
    Ok(lex(sql, Dialect::Stoa)?.into_iter().map(|token| TokenWithSpan::wrap(token.token)).collect())
}

/// The tokens of a text in Stoa's dialect, white space and comments left out.
pub(crate) fn tokenize(sql: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    tokenize_as(sql, Dialect::Stoa)
}

/// The tokens of a text, white space and comments left out.
pub(crate) fn tokenize_as(sql: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    rewritten(lex(sql, dialect)?)
}

/// Checks the limits on the output of a lexer, and applies the rewriters.
pub(crate) fn rewritten(tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, SqlError> {
    let tokens = rewrite::calls::unqualified_functions(tokens);
    check_chains(&tokens)?;
    nesting::depth(&tokens)?;
    Ok(rewrite::after_lexing(tokens))
}

/// The tokens as they are written.
pub(crate) fn lex(sql: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    nesting::check_lists(sql)?;
    let tokens = Tokenizer::new(&GRAMMAR, sql).tokenize_with_location().map_err(|e| SqlError::at(e.message, e.location))?;
    Ok(dialect.read(tokens))
}

/// The longest chains at one level of parentheses so far.
#[derive(Default, Clone, Copy)]
struct Chains {
    conditions: u32,
    operators: u32,
    relations: u32,
}

/// Chains of operators, set operations and joins become trees as deep as the chain is long.
fn check_chains(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
    let mut levels = vec![Chains::default()];
    for token in tokens {
        match &token.token {
            Token::LParen | Token::LBracket => levels.push(Chains::default()),
            Token::RParen | Token::RBracket if levels.len() > 1 => {
                levels.pop();
            }
            _ => {}
        }
        let Some(level) = levels.last_mut() else { continue };
        match &token.token {
            Token::SemiColon => *level = Chains::default(),
            Token::Comma => (level.operators, level.conditions) = (0, 0),
            Token::Word(w) if matches!(w.keyword, Keyword::AND | Keyword::OR | Keyword::NOT) => {
                level.operators = 0;
                level.conditions += 1;
            }
            other if is_operator(other) => level.operators += 1,
            Token::Word(w) if w.keyword == Keyword::SELECT => {
                (level.operators, level.conditions) = (0, 0);
                level.relations += 1;
            }
            Token::Word(w) if w.keyword == Keyword::JOIN => level.relations += 1,
            _ => {}
        }
        let message = match level {
            Chains { conditions, .. } if *conditions > MAX_CONDITIONS => {
                format!("more than {MAX_CONDITIONS} conditions in a row; use IN or a table")
            }
            Chains { operators, .. } if *operators > MAX_OPERATORS => format!("more than {MAX_OPERATORS} operators in a row"),
            Chains { relations, .. } if *relations > MAX_RELATIONS => {
                format!("more than {MAX_RELATIONS} SELECTs and joins in a row; use VALUES or a table")
            }
            _ => continue,
        };
        return Err(SqlError::at(message, token.span.start));
    }
    Ok(())
}

pub(crate) fn is_operator(token: &Token) -> bool {
    match token {
        Token::Word(w) => {
            matches!(w.keyword, Keyword::IS | Keyword::LIKE)
        }
        Token::Number(..) | Token::SingleQuotedString(_) | Token::Period | Token::Placeholder(_) | Token::EOF => false,
        Token::LBrace | Token::RBrace | Token::LParen | Token::RParen | Token::LBracket | Token::RBracket => false,
        _ => true,
    }
}

/// The keyword that a token is; none in quotes.
pub(crate) fn keyword(token: Option<&TokenWithSpan>) -> Keyword {
    match token.map(|token| &token.token) {
        Some(Token::Word(word)) if word.quote_style.is_none() => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// How tightly operators bind.
pub(crate) fn precedence(of: Precedence) -> u8 {
    GRAMMAR.prec_value(of)
}

/// A parser over tokens.
pub(crate) fn parser(tokens: &[TokenWithSpan]) -> Parser<'static> {
    fuel::refill(tokens.len());
    let grammar = match keyword(tokens.first()) {
        Keyword::INSERT | Keyword::REPLACE if inserts_empty_list(tokens) => &StoaGrammar::EmptyInsert,
        Keyword::INSERT => &StoaGrammar::Insert,
        _ => &GRAMMAR,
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

/// Where the statement begins that a WITH is of: behind the last of its queries. 0 without one.
pub(crate) fn behind_with(tokens: &[TokenWithSpan]) -> usize {
    let is_word = |at: usize, word: &str| matches!(tokens.get(at).map(|t| &t.token), Some(Token::Word(w)) if w.quote_style.is_none() && w.value.eq_ignore_ascii_case(word));
    if !is_word(0, "WITH") {
        return 0;
    }
    let mut depth = 0usize;
    for (at, token) in tokens.iter().enumerate() {
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => {
                depth = depth.saturating_sub(1);
                let goes_on = is_word(at + 1, "AS") || tokens.get(at + 1).is_some_and(|next| next.token == Token::Comma);
                if depth == 0 && !goes_on {
                    return at + 1;
                }
            }
            _ => {}
        }
    }
    0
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

/// Finds the part of a text that lies between two places.
pub(crate) struct Lines<'a> {
    text: &'a str,
    starts: Vec<usize>,
    /// The dialect of the text.
    pub(crate) dialect: Dialect,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(i, _)| i + 1)).collect();
        Lines { text, starts, dialect: Dialect::Stoa }
    }

    /// Of a text in a dialect.
    pub(crate) fn of(self, dialect: Dialect) -> Self {
        Lines { dialect, ..self }
    }

    /// The text from the first to the last of `tokens`, with the name of its dialect: to be read elsewhere.
    pub(crate) fn marked(&self, tokens: &[TokenWithSpan]) -> String {
        self.dialect.mark() + self.slice(tokens)
    }

    /// The byte offset of a place.
    pub(crate) fn offset(&self, place: Location) -> usize {
        let line = usize::try_from(place.line.saturating_sub(1)).unwrap_or(usize::MAX);
        let Some(&start) = self.starts.get(line) else { return self.text.len() };
        let column = usize::try_from(place.column.saturating_sub(1)).unwrap_or(usize::MAX);
        let rest = &self.text[start..];
        start + rest.char_indices().nth(column).map_or(rest.len(), |(i, _)| i)
    }

    /// The text from the first to the last of `tokens`.
    pub(crate) fn slice(&self, tokens: &[TokenWithSpan]) -> &'a str {
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return "" };
        let (start, end) = (self.offset(first.span.start), self.offset(last.span.end));
        // The output of SHOW CREATE restores a definition with its setting.
        let is_marked = self.text.get(end..).is_some_and(|rest| rest.starts_with(crate::NATIVE_TYPES_MARK));
        let end = if is_marked { end + crate::NATIVE_TYPES_MARK.len() } else { end };
        self.text.get(start..end.max(start)).unwrap_or_default().trim()
    }
}

/// Words that are no names without quotes, at least in some places.
#[must_use]
pub fn reserved_words() -> Vec<String> {
    let lists = [RESERVED_FOR_IDENTIFIER, RESERVED_FOR_TABLE_FACTOR, RESERVED_FOR_TABLE_ALIAS, RESERVED_FOR_COLUMN_ALIAS];
    let words: std::collections::BTreeSet<String> = lists.into_iter().flatten().map(|word| format!("{word:?}")).collect();
    words.into_iter().collect()
}

/// The name that an identifier stands for: lower-case unless quoted.
pub(crate) fn folded(ident: &Ident) -> String {
    fold(&ident.value, ident.quote_style)
}

/// As [`folded`], of the parts of a name.
pub(crate) fn fold(name: &str, quote: Option<char>) -> String {
    if quote.is_some() { name.to_owned() } else { name.to_lowercase() }
}
