//! References to session state in expressions: `@name`, `@@name`, and functions such as `connection_id()`.
//!
//! The binder asks the [`Catalog`] for their typed values each time a statement runs. Definitions capture the values of variables, because
//! the catalog outlives the session: see [`capture_variables`]. Calls of functions are stored, and bound for each session that uses them.

use std::collections::BTreeMap;
use std::ops::Range;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::{DataType, Literal, Value};

use crate::literal_tokens;
use crate::parse::pipeline;
use crate::token::{Lines, closing, is_one_of, keyword, lex};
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
        if let Token::Word(name) = &tokens[at].token
            && !name.value.starts_with(AS_MYSQL)
            && is_call(tokens, at, dialect)
        {
            tokens[at].token = Token::make_word(&format!("{AS_MYSQL}{}", name.value), None);
        }
    }
}

/// A stored condition with NULL in place of each predicate that calls a session function. It is false only for rows that fail in every
/// session. Replacing just the calls would not do: `a <=> NULL` and `coalesce(NULL, '') = a` can be false.
///
/// # Errors
/// If the text cannot be tokenized.
pub fn without_session_functions(condition: &str) -> Result<String, SqlError> {
    let (tokens, lines, dialect) = (lex(condition, Dialect::Stoa)?, Lines::new(condition), Source::of(condition).dialect);
    let (mut result, mut copied) = (String::new(), 0);
    for predicate in predicates(&tokens).into_iter().filter(|part| (0..part.len()).any(|at| is_call(part, at, dialect))) {
        result.push_str(condition.get(copied..lines.offset(predicate[0].span.start)).unwrap_or_default());
        result.push_str("(NULL)");
        copied = lines.offset(predicate[predicate.len() - 1].span.end);
    }
    Ok(result + condition.get(copied..).unwrap_or_default())
}

/// The parts of a condition that AND, OR, XOR, NOT and parentheses connect, in order.
fn predicates(condition: &[TokenWithSpan]) -> Vec<&[TokenWithSpan]> {
    let (mut depth, mut cases, mut in_between) = (0, 0u32, false);
    let connects = |token: &TokenWithSpan| {
        match (&token.token, keyword(Some(token))) {
            (Token::LParen | Token::LBracket | Token::LBrace, _) => depth += 1,
            (Token::RParen | Token::RBracket | Token::RBrace, _) => depth -= 1,
            _ if depth > 0 => {}
            (_, Keyword::CASE) => cases += 1,
            (_, Keyword::END) => cases = cases.saturating_sub(1),
            _ if cases > 0 => {}
            (_, Keyword::BETWEEN) => in_between = true,
            (_, Keyword::AND) => return !std::mem::take(&mut in_between),
            (_, word) => return matches!(word, Keyword::OR | Keyword::XOR),
        }
        false
    };
    let is_prefix = |token: &&TokenWithSpan| {
        keyword(Some(token)) == Keyword::NOT
            || matches!(&token.token, Token::Word(word) if Dialect::of_call(&word.value).is_some())
    };
    let mut found = vec![];
    for part in condition.split(connects) {
        match &part[part.iter().take_while(is_prefix).count()..] {
            group @ [first, inner @ .., _] if first.token == Token::LParen && closing(group, 0) == Some(group.len() - 1) => {
                found.extend(predicates(inner));
            }
            _ => found.push(part),
        }
    }
    found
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
    inline(source, catalog, true)
}

/// As [`inline_variables`], except in the query of CREATE TABLE AS, which is not stored.
///
/// # Errors
/// As [`inline_variables`].
pub fn capture_variables(source: Source<'_>, catalog: &dyn Catalog) -> Result<Option<SourceBuf>, SqlError> {
    inline(source, catalog, false)
}

fn inline(source: Source<'_>, catalog: &dyn Catalog, in_query: bool) -> Result<Option<SourceBuf>, SqlError> {
    let Source { text, dialect, .. } = source;
    let (tokens, lines) = (source.tokens()?, Lines::new(text));
    // The variables of a pipeline are fields of its records.
    if tokens.split(|token| token.token == Token::SemiColon).any(pipeline::begins) {
        return Ok(None);
    }
    let mut found = BTreeMap::new();
    for tokens in tokens.split(|token| token.token == Token::SemiColon) {
        let (stored, key_starts) = (stored_part(tokens), key_starts(tokens));
        let end = stored.as_ref().filter(|_| !in_query).map_or(tokens.len(), |stored| stored.end);
        let stored = stored.unwrap_or_default();
        for at in (0..end).filter(|at| !stored.contains(at) || !is_call(tokens, *at, dialect)) {
            if let Some((variable, length)) = reference(tokens, at, dialect) {
                let is_key = key_starts[at].is_some_and(|parentheses| ends_key(&tokens[at + length..], parentheses));
                let end = lines.offset(tokens[at + length - 1].span.end);
                found.insert(lines.offset(tokens[at].span.start), (end, variable, is_key));
            }
        }
    }
    let (mut inlined, mut copied) = (String::new(), 0);
    for (start, (end, variable, is_key)) in &found {
        inlined.push_str(text.get(copied..*start).unwrap_or_default());
        let constant = constant_sql(&catalog.variable(variable)?)?;
        // A bare integer would be the position of a column.
        let is_position = *is_key && constant.bytes().all(|byte| byte.is_ascii_digit());
        inlined.push_str(&if is_position { format!("({constant} + 0)") } else { constant });
        copied = *end;
        if inlined.len() > MAX_INLINED {
            return Err(SqlError::new("the statement exceeds 64 MiB with the values of its variables"));
        }
    }
    Ok((!found.is_empty()).then(|| SourceBuf { text: inlined + &text[copied..], dialect }))
}

/// For each token that begins a key of ORDER BY, GROUP BY or DISTINCT ON, the number of the key's parentheses before it.
fn key_starts(tokens: &[TokenWithSpan]) -> Vec<Option<usize>> {
    let (mut in_keys, mut outer, mut start) = (false, vec![], None);
    let each = |(at, token): (usize, &TokenWithSpan)| {
        let follows = |back: usize, words: &[&str]| at.checked_sub(back).is_some_and(|at| is_one_of(&tokens[at].token, words));
        let own = start.take();
        match &token.token {
            Token::LParen => {
                let opens_list =
                    follows(1, &["ON"]) && follows(2, &["DISTINCT"]) || in_keys && follows(1, &["ROLLUP", "CUBE", "SETS"]);
                start = if opens_list { Some(0) } else { own.map(|parentheses: usize| parentheses + 1) };
                outer.push(std::mem::replace(&mut in_keys, start.is_some()));
            }
            Token::RParen => in_keys = outer.pop().unwrap_or(false),
            Token::Comma if in_keys => start = Some(0),
            word if is_one_of(word, &["BY"]) && follows(1, &["ORDER", "GROUP"]) => (in_keys, start) = (true, Some(0)),
            word if is_one_of(word, &["LIMIT", "SELECT", "VALUES"]) => in_keys = false,
            _ => {}
        }
        own
    };
    tokens.iter().enumerate().map(each).collect()
}

/// Whether a key ends before these tokens, apart from its closing parentheses.
fn ends_key(rest: &[TokenWithSpan], parentheses: usize) -> bool {
    const OPERATORS: [&str; 14] =
        ["AND", "OR", "XOR", "NOT", "IS", "IN", "BETWEEN", "LIKE", "ILIKE", "REGEXP", "RLIKE", "DIV", "MOD", "COLLATE"];
    let closing = rest.iter().take(parentheses).take_while(|token| token.token == Token::RParen).count();
    rest.get(closing).is_none_or(|next| match &next.token {
        Token::Comma | Token::RParen => true,
        word @ Token::Word(_) => !is_one_of(word, &OPERATORS),
        _ => false,
    })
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
        (Token::Word(word), Some(Token::LParen), Some(Token::RParen)) => {
            Some((Variable::of_function(&word.value.to_lowercase(), dialect)?, 3))
        }
        (Token::Word(word), ..) if word.quote_style.is_some() => None,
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

    #[test]
    fn captured_integers_are_not_positions() {
        let values = [(Variable::User("n".to_owned()), Literal { ty: DataType::Int64, value: Value::Int(2) })];
        let session = SessionNames::default();
        let catalog = OneTable { table: None, session: &session, values: &values, parameters: None };
        // `#` marks a whole key.
        for query in [
            "SELECT a, @n FROM t ORDER BY #, (#) DESC, round(a, @n), (@n) + a, # LIMIT @n, @n",
            "SELECT DISTINCT ON (#, #) a, @n FROM t ORDER BY #",
            "SELECT @n + a FROM t GROUP BY @n + a, ROLLUP (#, a), GROUPING SETS ((#), (a, #)), @n IS NULL UNION SELECT a, @n",
        ] {
            let sql = format!("CREATE VIEW v AS {query}");
            let captured = capture_variables(Source::of(&sql.replace('#', "@n")), &catalog).unwrap().unwrap().text;
            assert_eq!(captured, sql.replace('#', "(2 + 0)").replace("@n", "2"));
        }
        let captured = capture_variables(Source::of("CREATE TABLE t (a INT DEFAULT @n) AS SELECT @n"), &catalog);
        assert_eq!(captured.unwrap().unwrap().text, "CREATE TABLE t (a INT DEFAULT 2) AS SELECT @n");
    }

    #[test]
    fn quoted_names_call_session_functions() {
        assert!(calls_session_function(Source::of("/* dialect: mysql */ SELECT `user`()")));
        assert!(!calls_session_function(Source::of("/* dialect: mysql */ SELECT `user`")));
    }
}
