//! Statements with parameters: values that are written as `?` and come later.
//!
//! A value takes the place of its `?` among the tokens of the statement, as a literal of its type. What it holds is never read as SQL.
//! The syntax tree gets its values only when the binder asks for it: see `placeholders`.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_functions::{Conversion, array_of, value_at};
use stoa_plan::names::TableName;
use stoa_plan::{DataType, Literal, Value};

use crate::parse::{ParsedStatement, Script, script};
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
        let Script { mut statements, tokens } = script(self)?;
        let (Some(parsed), true) = (statements.pop(), statements.is_empty()) else {
            return Err(SqlError::new("expected exactly one statement to prepare").because(Cause::Syntax));
        };
        let statement = &parsed.statement;
        let changes =
            matches!(statement, Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_));
        let takes = changes
            || matches!(statement, Statement::Query(_) | Statement::Explain { .. } | Statement::Session(OfSession::Set(_)));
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
    crate::parse::statement(&filled.map(TokenWithSpan::wrap).collect::<Vec<_>>(), &token::Lines::new(""))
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

/// A value as a literal; `None` if it has no such form.
pub(crate) fn literal(literal: &Literal) -> Option<Vec<Token>> {
    Some(match (&literal.value, literal.ty) {
        (Value::Null, _) => vec![Token::make_keyword("NULL")],
        (Value::Bool(v), _) => vec![Token::make_keyword(if *v { "TRUE" } else { "FALSE" })],
        (Value::Int(v), DataType::Date) => {
            let day = chrono::DateTime::from_timestamp(v.checked_mul(86_400)?, 0)?;
            typed("DATE", day.format("%Y-%m-%d").to_string())
        }
        (Value::Int(v), DataType::Time) => {
            let mut text = String::new();
            stoa_functions::mysql_time::Temporal::Time(*v).write(6, &mut text);
            typed("TIME", text)
        }
        (Value::Int(v), DataType::Instant) => {
            typed("TIMESTAMPTZ", chrono::DateTime::from_timestamp_micros(*v)?.format("%Y-%m-%d %H:%M:%S%.6f+00").to_string())
        }
        (Value::Int(v), DataType::Timestamp) => {
            let timestamp = chrono::DateTime::from_timestamp_micros(*v)?;
            typed("TIMESTAMP", timestamp.format("%Y-%m-%d %H:%M:%S%.6f").to_string())
        }
        (Value::Int(v), _) => number(*v < 0, v.unsigned_abs().to_string()),
        (Value::UInt(v), _) => number(false, v.to_string()),
        // With an exponent it is a DOUBLE.
        (Value::Float(v), _) if v.is_finite() => number(v.is_sign_negative(), format!("{:e}", v.abs())),
        (Value::Float(v), _) => cast(v.to_string(), DataType::Float64)?,
        (Value::Decimal(v), DataType::Decimal { scale, .. }) => {
            let scale = usize::try_from(scale).ok()?;
            let mut digits = format!("{:0>width$}", v.unsigned_abs(), width = scale + 1);
            if scale > 0 {
                digits.insert(digits.len() - scale, '.');
            }
            number(*v < 0, digits)
        }
        (Value::Str(v), DataType::Uuid) => cast(v.clone(), DataType::Uuid)?,
        (Value::Str(v), _) => vec![Token::SingleQuotedString(v.clone())],
        (Value::Bytes(v), _) => vec![Token::HexStringLiteral(v.iter().map(|b| format!("{b:02X}")).collect())],
        (Value::Interval { months, days, nanos }, _) => {
            let (seconds, micros) = (nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000) / 1000);
            typed("INTERVAL", format!("{months} months {days} days {seconds} seconds {micros} microseconds"))
        }
        (Value::List(nulls), ty) if ty.element() == Some(DataType::Null) => {
            let elements = nulls.iter().flat_map(|_| [Token::Comma, Token::make_keyword("NULL")]).skip(1);
            [Token::LParen, Token::LBracket].into_iter().chain(elements).chain([Token::RBracket, Token::RParen]).collect()
        }
        (Value::List(_) | Value::Struct(_), ty) => {
            let conversion = Conversion { lossless: true, ..Conversion::default() };
            let json = array_of(literal).and_then(|array| value_at(&conversion.apply(&array, ty, DataType::Json)?, 0));
            let Ok(Value::Str(json)) = json else { return None };
            cast(json, ty.map_leaves(&|leaf| if leaf == DataType::Null { DataType::Utf8 } else { leaf }).ok()?)?
        }
        (Value::Decimal(_), _) => return None,
    })
}

fn cast(text: String, ty: DataType) -> Option<Vec<Token>> {
    let start = [Token::make_keyword("CAST"), Token::LParen, Token::SingleQuotedString(text), Token::make_keyword("AS")];
    let name = token::tokenize(&ty.name()).ok()?.into_iter().map(|token| token.token);
    Some(start.into_iter().chain(name).chain([Token::RParen]).collect())
}

fn typed(ty: &str, text: String) -> Vec<Token> {
    vec![Token::make_keyword(ty), Token::SingleQuotedString(text)]
}

/// A number; in parentheses if it has a sign, as another may stand before it.
fn number(negative: bool, digits: String) -> Vec<Token> {
    let digits = Token::Number(digits, false);
    if negative { vec![Token::LParen, Token::Minus, digits, Token::RParen] } else { vec![digits] }
}
