//! References to session state in expressions: `@name`, `@@name`, and functions such as `connection_id()`.
//!
//! The binder asks the [`Catalog`] for their typed values each time a statement runs. DDL is the exception, because the catalog stores
//! its expressions as text and outlives the session: see [`inline_variables`].

use std::collections::BTreeMap;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::Literal;

use crate::parse::pipeline;
use crate::token::Lines;
use crate::{Catalog, Dialect, Source, SourceBuf, SqlError, prepared};

/// The maximum size of a statement with its variables inlined, in bytes.
const MAX_INLINED: usize = 64 << 20;

/// A value of the session. Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Variable {
    /// `@name`.
    User(String),
    /// `@@name`.
    System(String),
    /// `@@global.name`.
    Global(String),
    /// `connection_id()`.
    ConnectionId,
    /// `user()` as MySQL has it: `name@host`.
    Account,
    /// `row_count()`.
    RowCount,
    /// `found_rows()`.
    FoundRows,
}

impl Variable {
    /// The variable that an unquoted identifier names; `field` follows it after a period.
    pub(crate) fn named(name: &str, field: Option<&str>) -> Option<Variable> {
        let name = name.strip_prefix('@')?;
        match name.strip_prefix('@') {
            Some(scope) if scope.eq_ignore_ascii_case("global") => Some(Variable::Global(field.unwrap_or(scope).to_lowercase())),
            Some(name) => Some(Variable::System(field.unwrap_or(name).to_lowercase())),
            None => field.is_none().then(|| Variable::User(name.to_lowercase())),
        }
    }

    /// The value that a function without arguments returns.
    pub(crate) fn of_function(name: &str, dialect: Dialect) -> Option<Variable> {
        match name {
            "row_count" => Some(Variable::RowCount),
            "found_rows" => Some(Variable::FoundRows),
            _ if !dialect.is_mysql() => None,
            "connection_id" => Some(Variable::ConnectionId),
            "version" | "aggregator_id" => Some(Variable::System(name.to_owned())),
            "user" | "current_user" | "session_user" | "system_user" => Some(Variable::Account),
            _ => None,
        }
    }
}

/// The text of a statement with constants in place of its variables; `None` if it has none.
///
/// # Errors
/// If the text cannot be tokenized, or a system variable does not exist.
pub fn inline_variables(source: Source<'_>, catalog: &dyn Catalog) -> Result<Option<SourceBuf>, SqlError> {
    let Source { text, dialect, .. } = source;
    let (tokens, lines) = (source.tokens()?, Lines::new(text));
    // The variables of a pipeline are fields of its records.
    if tokens.split(|token| token.token == Token::SemiColon).any(pipeline::begins) {
        return Ok(None);
    }
    let mut found = BTreeMap::new();
    for at in 0..tokens.len() {
        if let Some((variable, length)) = reference(&tokens, at, dialect) {
            found.insert(lines.offset(tokens[at].span.start), (lines.offset(tokens[at + length - 1].span.end), variable));
        }
    }
    let (mut inlined, mut copied) = (String::new(), 0);
    for (start, (end, variable)) in &found {
        inlined.push_str(text.get(copied..*start).unwrap_or_default());
        inlined.push_str(&constant_sql(&catalog.variable(variable)?)?);
        copied = *end;
        if inlined.len() > MAX_INLINED {
            return Err(SqlError::new("the statement exceeds 64 MiB with the values of its variables"));
        }
    }
    Ok((!found.is_empty()).then(|| SourceBuf { text: inlined + &text[copied..], dialect }))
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

/// Whether a statement refers to a variable.
pub(crate) fn has_references(tokens: &[TokenWithSpan], dialect: Dialect) -> bool {
    !pipeline::begins(tokens) && (0..tokens.len()).any(|at| reference(tokens, at, dialect).is_some())
}

/// The variable that begins at a token, and its length in tokens.
fn reference(tokens: &[TokenWithSpan], at: usize, dialect: Dialect) -> Option<(Variable, usize)> {
    let token = |ahead: usize| tokens.get(at + ahead).map(|token| &token.token);
    // The @ of `user@host`, or the last part of a qualified name.
    let attached = tokens[..at].last().filter(|before| before.span.end == tokens[at].span.start);
    if attached.is_some_and(|before| matches!(before.token, Token::Word(_) | Token::SingleQuotedString(_) | Token::Period)) {
        return None;
    }
    match (token(0)?, token(1), token(2)) {
        (Token::AtSign, Some(Token::Word(name)), _) => Some((Variable::User(name.value.to_lowercase()), 2)),
        (Token::Word(word), ..) if word.quote_style.is_some() => None,
        (Token::Word(word), Some(Token::LParen), Some(Token::RParen)) => {
            Some((Variable::of_function(&word.value.to_lowercase(), dialect)?, 3))
        }
        (Token::Word(word), Some(Token::Period), Some(Token::Word(field))) => {
            Some((Variable::named(&word.value, Some(&field.value))?, 3))
        }
        (Token::Word(word), ..) => Some((Variable::named(&word.value, None)?, 1)),
        _ => None,
    }
}

/// A value as an SQL constant, for DDL. Negative numbers are parenthesized and quotes are doubled, so it is one operand anywhere.
///
/// # Errors
/// If the value is outside the range of constants.
pub fn constant_sql(value: &Literal) -> Result<String, SqlError> {
    let tokens = prepared::literal(value).ok_or_else(|| SqlError::new("the value cannot be written as a constant"))?;
    let text = |token: &Token| match token {
        Token::SingleQuotedString(text) => format!("'{}'", text.replace('\'', "''")),
        Token::Word(word) if word.quote_style.is_some() => crate::quote_identifier(&word.value),
        other => other.to_string(),
    };
    Ok(tokens.iter().map(text).collect::<Vec<_>>().join(" "))
}
