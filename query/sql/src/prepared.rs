//! Statements with parameters: values that are written as `?` and come later.
//!
//! A value takes the place of its `?` among the tokens of the statement, as a literal of its type. What it holds is never read as SQL.
//! The syntax tree gets its values only when the binder asks for it: see `placeholders`.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;

use stoa_plan::Literal;
use stoa_plan::names::TableName;

use crate::literal_tokens::{literal, number};
use crate::parse::{ParsedStatement, Script};
use crate::statement::settings::SettingsStatement;
use crate::{Assignment, OfSession, QueryText, Setting, Source, SqlError, Statement, token};

/// A statement, parsed once, and how many values it takes.
#[derive(Clone, Debug)]
pub struct PreparedStatement {
    parsed: ParsedStatement,
    parameters: usize,
}

/// Parses a text that is one statement; only queries, EXPLAIN, INSERT, UPDATE, DELETE and MERGE may have parameters.
///
/// # Errors
/// If the text cannot be parsed, is not one statement, or has parameters where they cannot be.
pub fn prepare(sql: &str) -> Result<PreparedStatement, SqlError> {
    Source::of(sql).prepare()
}

impl Source<'_> {
    /// As [`prepare`].
    ///
    /// # Errors
    /// As [`prepare`].
    pub fn prepare(self) -> Result<PreparedStatement, SqlError> {
        let Script { mut statements, tokens } = self.script()?;
        let (Some(parsed), true) = (statements.pop(), statements.is_empty()) else {
            return Err(SqlError::new("expected exactly one statement to prepare").because(Cause::Syntax));
        };
        let statement = &parsed.statement;
        let changes =
            matches!(statement, Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_));
        let takes = changes
            || matches!(
                statement,
                Statement::Query(_) | Statement::Explain { .. } | Statement::Session(OfSession::Set(_)) | Statement::Settings(_)
            );
        let mut parameters = 0;
        // Its placeholders belong to the statement that it prepares.
        if matches!(statement, Statement::Session(OfSession::Prepare { .. })) {
            return Ok(PreparedStatement { parsed, parameters });
        }
        for token in tokens {
            let Token::Placeholder(written) = &token.token else { continue };
            let message = match written.as_str() {
                "?" if takes => {
                    parameters += 1;
                    continue;
                }
                "?" => "only queries, EXPLAIN, INSERT, UPDATE, DELETE and MERGE can have parameters".to_owned(),
                other => format!("parameters must be written as ?, found {other}"),
            };
            return Err(SqlError::at(message, token.span.start));
        }
        Ok(PreparedStatement { parsed, parameters })
    }
}

/// A statement of the engine's own: a fixed template, with a table in place of `$table` and integers in place of each `?`.
///
/// # Errors
/// If the template cannot be parsed.
pub fn internal_statement(template: &'static str, table: &str, values: &[i64]) -> Result<Statement, SqlError> {
    let (TableName { database, table }, mut values) = (TableName::decode(table), values.iter());
    let name = |name: &str| Token::make_word(name, Some('"'));
    let filled = token::fixed(template)?.into_iter().flat_map(|token| match token.token {
        Token::Placeholder(written) if written == "$table" => {
            database.into_iter().flat_map(|database| [name(database), Token::Period]).chain([name(table)]).collect()
        }
        Token::Placeholder(_) if let Some(value) = values.next() => number(*value < 0, value.unsigned_abs().to_string()),
        other => vec![other],
    });
    crate::parse::statement(
        &filled.map(TokenWithSpan::wrap).collect::<Vec<_>>(),
        &token::Lines::new("").evaluating(crate::bind::constant),
    )
}

impl PreparedStatement {
    /// The statement, with its parameters unbound.
    #[must_use]
    pub fn statement(&self) -> &Statement {
        &self.parsed.statement
    }

    /// The same with its text.
    #[must_use]
    pub fn parsed(&self) -> &ParsedStatement {
        &self.parsed
    }

    /// How many values it takes.
    #[must_use]
    pub fn parameters(&self) -> usize {
        self.parameters
    }

    /// The statement with these values in place of its parameters, in their order.
    ///
    /// # Errors
    /// If there are more or fewer values than parameters, or one has no form as a literal.
    pub fn bind(&self, values: &[Literal]) -> Result<Statement, SqlError> {
        if values.len() != self.parameters {
            let count = |n: usize, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
            let (takes, given) = (count(self.parameters, "parameter"), count(values.len(), "value"));
            return Err(SqlError::new(format!("the statement has {takes}, but got {given}")).because(Cause::ParameterCount));
        }
        Ok(match &self.parsed.statement {
            Statement::Session(OfSession::Set(assignments)) => Statement::Session(OfSession::Set(assigned(assignments, values)?)),
            Statement::Settings(SettingsStatement::Set { assignments, scopes }) => Statement::Settings(SettingsStatement::Set {
                assignments: assigned(assignments, values)?,
                scopes: scopes.clone(),
            }),
            statement if let (Some(text), 1..) = (statement.query_text(), values.len()) => {
                statement.with_query_text(substitute(text, values)?)
            }
            other => other.clone(),
        })
    }
}

/// The items of a SET, each with its share of the values.
fn assigned(assignments: &[Assignment], mut values: &[Literal]) -> Result<Vec<Assignment>, SqlError> {
    let mut assignments = assignments.to_vec();
    for assignment in &mut assignments {
        if let Assignment::User(_, query) | Assignment::Into(_, query) | Assignment::System(_, Setting::Expression(query)) =
            assignment
        {
            let count = query.tokens().iter().filter(|token| matches!(token.token, Token::Placeholder(_))).count();
            *query = substitute(query, values.split_off(..count).unwrap_or_default())?;
        }
    }
    Ok(assignments)
}

fn substitute(text: &QueryText, values: &[Literal]) -> Result<QueryText, SqlError> {
    let mut tokens = Vec::with_capacity(text.tokens().len() + values.len());
    // Values are in the order of the text, which the tokens of `FROM ... SELECT ...` are not.
    let placeholders = text.tokens().iter().filter(|token| matches!(token.token, Token::Placeholder(_)));
    let mut places: Vec<_> = placeholders.map(|token| token.span.start).collect();
    places.sort_unstable();
    for token in text.tokens() {
        if !matches!(token.token, Token::Placeholder(_)) {
            tokens.push(token.clone());
        } else if let Ok(at) = places.binary_search(&token.span.start)
            && let Some(value) = values.get(at)
        {
            let missing =
                || SqlError::at(format!("the value of parameter {} cannot be written as a literal", at + 1), token.span.start);
            let literal = literal(value).ok_or_else(missing)?;
            tokens.extend(literal.into_iter().map(|part| TokenWithSpan::new(part, token.span)));
        }
    }
    Ok(text.with_values(tokens, values))
}
