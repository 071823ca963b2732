//! Tokens: from text, with their places.

use sqlparser::ast::{Expr, Ident};
use sqlparser::dialect::{Dialect as _, Precedence};
use sqlparser::keywords::{
    Keyword, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_IDENTIFIER, RESERVED_FOR_TABLE_ALIAS, RESERVED_FOR_TABLE_FACTOR,
};

use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};
use stoa_plan::{DataType, Value};

use crate::SqlError;
use crate::dialect::{Dialect, StoaGrammar, StoredSql};
use crate::nesting;
pub(crate) use crate::nesting::{is_shallow, on_deep_stack};

static GRAMMAR: StoaGrammar = StoaGrammar::General;

/// How many AND, OR and NOT may follow each other at one level.
const MAX_CONDITIONS: u32 = 4000;
/// How many other operators may: `a * b + c * d + ...`. The binder limits the depth of their tree.
const MAX_OPERATORS: u32 = 4000;
/// How many SELECTs and JOINs may: `... UNION ... UNION ...`.
const MAX_RELATIONS: u32 = 1000;

/// The tokens of a fixed part of a statement, which have no position in its text.
pub(crate) fn fixed(sql: &'static str) -> Result<Vec<TokenWithSpan>, SqlError> {
    Ok(lex(sql, Dialect::Stoa)?.into_iter().map(|token| TokenWithSpan::wrap(token.token)).collect())
}

/// The tokens as they are written.
pub(crate) fn lex(sql: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    nesting::check_lists(sql)?;
    let tokens = Tokenizer::new(&GRAMMAR, sql).tokenize_with_location().map_err(|e| SqlError::at(e.message, e.location))?;
    Ok(dialect.read(tokens))
}

/// The parenthesis that closes the one at `open`.
pub(crate) fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    let mut depth = 0;
    let closes = |token: &TokenWithSpan| {
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0
    };
    tokens[open..].iter().position(closes).map(|length| open + length)
}

/// The longest chains at one level of parentheses so far.
#[derive(Default, Clone, Copy)]
struct Chains {
    conditions: u32,
    operators: u32,
    relations: u32,
}

/// Chains of operators, set operations and joins become trees as deep as the chain is long.
pub(crate) fn check_chains(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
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

/// Computes an expression as a value of a type; `None` if it is no constant.
pub(crate) type Evaluate = fn(&Expr, DataType, Dialect) -> Result<Option<Value>, SqlError>;

/// For statements that declare no columns.
pub(crate) const NO_CONSTANTS: Evaluate = |_, _, _| Ok(None);

/// Finds the part of a text that lies between two places.
pub(crate) struct Lines<'a> {
    text: &'a str,
    starts: Vec<usize>,
    /// The dialect of the text.
    pub(crate) dialect: Dialect,
    evaluate: Evaluate,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(i, _)| i + 1)).collect();
        Lines { text, starts, dialect: Dialect::Stoa, evaluate: NO_CONSTANTS }
    }

    /// Of a text in a dialect.
    pub(crate) fn of(self, dialect: Dialect) -> Self {
        Lines { dialect, ..self }
    }

    /// With the function that computes the constants of the text.
    pub(crate) fn evaluating(self, evaluate: Evaluate) -> Self {
        Lines { evaluate, ..self }
    }

    /// The value of an expression of the text; `None` if it is no constant.
    pub(crate) fn constant(&self, expr: &Expr, ty: DataType) -> Result<Option<Value>, SqlError> {
        (self.evaluate)(expr, ty, self.dialect)
    }

    /// The text from the first to the last of `tokens`, with the name of its dialect: to be read elsewhere.
    pub(crate) fn marked(&self, tokens: &[TokenWithSpan]) -> String {
        StoredSql::new(self.slice(tokens), self.dialect).encode()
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
        let end = end + self.text.get(end..).map_or(0, StoredSql::settings_length);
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

pub(crate) fn is_word(token: Option<&Token>, word: &str) -> bool {
    matches!(token, Some(Token::Word(w)) if w.quote_style.is_none() && w.value.eq_ignore_ascii_case(word))
}

pub(crate) fn is_one_of(token: &Token, words: &[&str]) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && words.iter().any(|other| word.value.eq_ignore_ascii_case(other)))
}

/// The name of the user variable that begins with a token, and its length in tokens.
pub(crate) fn user_name<'t>(first: &Token, second: impl FnOnce() -> Option<&'t Token>) -> Option<(String, usize)> {
    match first {
        Token::Word(word) if word.quote_style.is_none() => {
            word.value.strip_prefix('@').filter(|name| !name.starts_with('@')).map(|name| (name.to_lowercase(), 1))
        }
        Token::AtSign => {
            if let Token::Word(name) = second()? {
                Some((name.value.to_lowercase(), 2))
            } else {
                None
            }
        }
        _ => None,
    }
}

/// The name by which a rewriter marks syntax for the binder. No text has such a token: it contains a space, and has no quotes.
pub(crate) fn marker(name: &str) -> Token {
    debug_assert!(name.contains(' '));
    Token::make_word(name, None)
}

/// Whether an identifier comes from a [`marker`].
pub(crate) fn is_marker(ident: &Ident, name: &str) -> bool {
    ident.quote_style.is_none() && ident.value == name
}
