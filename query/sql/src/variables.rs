//! References to session state in expressions: `@name`, `@@name`, and functions such as `connection_id()`.
//!
//! The binder asks the [`Catalog`] for their typed values each time a statement runs. DDL captures the values of variables, because the
//! catalog outlives the session: see [`inline_variables`]. Calls of functions are stored, and bound for each session that uses them.

use std::collections::BTreeMap;
use std::ops::Range;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::{DataType, Literal, Value};

use crate::literal_tokens;
use crate::parse::pipeline;
use crate::token::Lines;
use crate::token::is_one_of;
use crate::{Catalog, Dialect, Source, SourceBuf, SqlError};

/// The maximum size of a statement with its variables inlined, in bytes.
const MAX_INLINED: usize = 64 << 20;

/// Precedes the name of a function that has its MySQL meaning in any dialect.
const AS_MYSQL: &str = "mysql ";

/// The functions that return a [`Variable`], without their synonyms.
const FUNCTIONS: [&str; 6] = ["user", "connection_id", "row_count", "found_rows", "version", "aggregator_id"];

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
            _ if let Some(name) = name.strip_prefix(AS_MYSQL) => Variable::of_mysql_function(name),
            _ if dialect.is_mysql() || matches!(name, "row_count" | "found_rows") => Variable::of_mysql_function(name),
            _ => None,
        }
    }

    fn of_mysql_function(name: &str) -> Option<Variable> {
        match name {
            "row_count" => Some(Variable::RowCount),
            "found_rows" => Some(Variable::FoundRows),
            "connection_id" => Some(Variable::ConnectionId),
            "version" | "aggregator_id" => Some(Variable::System(name.to_owned())),
            "user" | "current_user" | "session_user" | "system_user" => Some(Variable::Account),
            _ => None,
        }
    }
}

/// The name and the variable of each session function.
pub fn session_functions() -> impl Iterator<Item = (&'static str, Variable)> {
    FUNCTIONS.into_iter().filter_map(|name| Some((name, Variable::of_mysql_function(name)?)))
}

/// A NULL in the type of a session function, for definitions that are only checked or described.
///
/// # Errors
/// If no function returns the variable.
pub fn unknown_value(variable: &Variable) -> Result<Literal, SqlError> {
    let ty = match session_functions().find(|(_, own)| own == variable) {
        Some(("user" | "version", _)) => DataType::Utf8,
        Some(_) => DataType::Int64,
        None => return Err(SqlError::unsupported("a session variable in this context")),
    };
    Ok(Literal { ty, value: Value::Null })
}

/// Whether a statement calls a session function.
#[must_use]
pub fn calls_session_function(source: Source<'_>) -> bool {
    source.tokens().is_ok_and(|tokens| (0..tokens.len()).any(|at| is_call(&tokens, at, source.dialect)))
}

fn is_call(tokens: &[TokenWithSpan], at: usize, dialect: Dialect) -> bool {
    tokens.get(at + 2).is_some_and(|last| last.token == Token::RParen) && matches!(reference(tokens, at, dialect), Some((_, 3)))
}

/// Keeps the meaning of the session functions in a stored expression of a dialect, since it may be bound in another one.
pub(crate) fn pin_functions(tokens: &mut [TokenWithSpan], dialect: Dialect) {
    for at in (0..tokens.len()).filter(|_| dialect.is_mysql()) {
        if is_call(tokens, at, dialect) {
            tokens[at].token = Token::make_word(&format!("{AS_MYSQL}{}", tokens[at].token), None);
        }
    }
}

/// A stored expression with NULL in place of its session functions.
///
/// # Errors
/// If the text cannot be tokenized.
pub fn without_session_functions(expression: &str) -> Result<String, SqlError> {
    let (tokens, lines, dialect) = (crate::rewrite::tokenize(expression)?, Lines::new(expression), Dialect::of(expression).0);
    let (mut result, mut copied) = (String::new(), 0);
    for at in (0..tokens.len()).filter(|at| is_call(&tokens, *at, dialect)) {
        result.push_str(expression.get(copied..lines.offset(tokens[at].span.start)).unwrap_or_default());
        result.push_str("(NULL)");
        copied = lines.offset(tokens[at + 2].span.end);
    }
    Ok(result + expression.get(copied..).unwrap_or_default())
}

/// The tokens that define a table, view or index. The query of CREATE TABLE AS is not stored, so it is not among them.
fn stored_part(tokens: &[TokenWithSpan]) -> Option<Range<usize>> {
    let first = tokens.first().filter(|first| is_one_of(&first.token, &["CREATE", "ALTER"]))?;
    let start = tokens.iter().position(|token| is_one_of(&token.token, &["TABLE", "VIEW", "INDEX"]))?;
    let creates_table = is_one_of(&first.token, &["CREATE"]) && is_one_of(&tokens[start].token, &["TABLE"]);
    Some(start..query_start(tokens).filter(|_| creates_table).unwrap_or(tokens.len()))
}

/// The position of the query in CREATE TABLE.
fn query_start(tokens: &[TokenWithSpan]) -> Option<usize> {
    // A query may itself begin with parentheses.
    let (mut depth, mut just_opened) = (0, 0);
    tokens.iter().position(|token| {
        let found = depth == just_opened && is_one_of(&token.token, &["AS", "SELECT", "WITH", "VALUES"]);
        (depth, just_opened) = match token.token {
            Token::LParen => (depth + 1, just_opened + 1),
            Token::RParen => (depth - 1, 0),
            _ => (depth, 0),
        };
        found
    })
}

/// The text of a statement with constants in place of its variables; `None` if it has none. The definition of a table or view keeps its
/// calls of session functions.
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
    for tokens in tokens.split(|token| token.token == Token::SemiColon) {
        let stored = stored_part(tokens).unwrap_or_default();
        for at in (0..tokens.len()).filter(|at| !stored.contains(at) || !is_call(tokens, *at, dialect)) {
            if let Some((variable, length)) = reference(tokens, at, dialect) {
                found.insert(lines.offset(tokens[at].span.start), (lines.offset(tokens[at + length - 1].span.end), variable));
            }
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

/// Whether a statement refers to a variable.
pub(crate) fn has_references(tokens: &[TokenWithSpan], dialect: Dialect) -> bool {
    !pipeline::begins(tokens) && (0..tokens.len()).any(|at| reference(tokens, at, dialect).is_some())
}

/// Whether tokens refer to a system variable or call a session function.
pub(crate) fn has_system_references(tokens: &[TokenWithSpan], dialect: Dialect) -> bool {
    (0..tokens.len()).filter_map(|at| reference(tokens, at, dialect)).any(|(variable, _)| !matches!(variable, Variable::User(_)))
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
    let tokens = literal_tokens::literal(value).ok_or_else(|| SqlError::new("the value cannot be written as a constant"))?;
    let text = |token: &Token| match token {
        Token::SingleQuotedString(text) => format!("'{}'", text.replace('\'', "''")),
        Token::Word(word) if word.quote_style.is_some() => crate::quote_identifier(&word.value),
        other => other.to_string(),
    };
    Ok(tokens.iter().map(text).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SessionNames;
    use crate::over::OneTable;

    /// An older leader would evaluate the calls in its own session.
    #[test]
    fn the_query_of_create_table_is_inlined() {
        let values = [(Variable::Account, Literal { ty: DataType::Utf8, value: Value::Str("ada".to_owned()) })];
        let session = SessionNames::default();
        let catalog = OneTable { table: None, session: &session, values: &values, parameters: None };
        for columns in ["", "(a TEXT DEFAULT ((SELECT user())), b INT AS (1), CHECK (a = user()))"] {
            for query in ["AS SELECT user()", "SELECT user()", "(SELECT user())", "WITH w AS (SELECT user()) SELECT * FROM w"] {
                let sql = format!("/* dialect: mysql */ CREATE TABLE c {columns} {query}");
                let inlined = inline_variables(Source::of(&sql), &catalog).unwrap().unwrap().text;
                assert!(inlined.ends_with(&format!("{columns} {}", query.replace("user()", "'ada'"))), "{inlined}");
            }
        }
    }
}
