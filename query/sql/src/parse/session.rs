//! Statements that are about the session alone: PREPARE and EXECUTE, and settings of other systems that Stoa has in any case.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::{Cursor, is_word};
use super::set::value_tokens;
use crate::dialect::StoredSql;
use crate::embedding::parameter;
use crate::parse::tree;
use crate::rewrite;
use crate::token::Lines;
use crate::{OfSession, Parameter, QueryText, SessionList, SqlError, Statement};

/// Settings of PostgreSQL, MySQL and DuckDB, and the values of them that are what Stoa does in any case.
const SETTINGS: &[(&str, &[&str])] = &[
    ("bytea_output", &["hex"]),
    ("check_function_bodies", &["false", "off"]),
    ("client_encoding", &["utf8", "utf-8", "unicode"]),
    ("client_min_messages", &["warning", "notice", "error"]),
    ("datestyle", &["iso", "iso, mdy", "iso, ymd", "iso, dmy"]),
    ("default_table_access_method", &["heap"]),
    ("default_tablespace", &[""]),
    ("escape_string_warning", &["on", "off"]),
    ("intervalstyle", &["postgres"]),
    ("names", &["utf8", "utf8mb4", "utf8mb3", "unicode"]),
    ("row_security", &["off"]),
    ("standard_conforming_strings", &["on"]),
    ("xmloption", &["content"]),
];

/// Parses a session statement other than a plain SET; `None` if the tokens are another statement.
pub(super) fn statement(cursor: Cursor<'_>, lines: &Lines<'_>) -> Option<Result<Statement, SqlError>> {
    let begins = |words: &[&str]| (0..).zip(words).all(|(at, word)| is_word(cursor.peek_at(at), word));
    if lines.dialect.is_mysql()
        && let Some(statement) = super::dumps::statement(cursor.clone())
    {
        return Some(statement.map(Statement::Session));
    }
    Some(match cursor.peek_word()?.as_str() {
        "SELECT" | "WITH" | "(" if lines.dialect.is_mysql() => return super::set::select_into(cursor.rest(), lines),
        "DO" if lines.dialect.is_mysql() => select(&cursor.rest()[1..], lines).map(|query| super::set::into(vec![], query)),
        "USING" => super::set::scoped(cursor, lines),
        "SET" if begins(&["SET", "STATEMENT"]) => super::set::scoped(cursor, lines),
        "RESET" if begins(&["RESET", "PERSIST"]) => super::set::reset_persist(cursor),
        "PREPARE" => prepare(cursor, lines),
        "EXECUTE" => execute(cursor, lines),
        "DEALLOCATE" => deallocate(cursor),
        "DROP" if begins(&["DROP", "PREPARE"]) => deallocate(cursor),
        "ANALYZE" | "VACUUM" | "CHECKPOINT" => maintenance(cursor),
        "SHOW" => return show(cursor, lines).transpose(),
        _ => return None,
    })
}

/// The query `SELECT expressions`.
pub(super) fn select(expressions: &[TokenWithSpan], lines: &Lines<'_>) -> Result<QueryText, SqlError> {
    let select = expressions.first().map(|first| TokenWithSpan::new(Token::make_keyword("SELECT"), first.span));
    super::query(&[select.as_slice(), expressions].concat(), lines)
}

/// `SHOW [SESSION] VARIABLES | STATUS | OPTIMIZERS [LIKE pattern | WHERE condition]`, `SHOW [COUNT(*)] WARNINGS | ERRORS [LIMIT n]`.
fn show(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Option<Statement>, SqlError> {
    use SessionList::{Errors, Optimizers, Status, Variables, Warnings};
    let text = lines.slice(cursor.rest());
    cursor.next();
    let counts = cursor.take("COUNT") && [Token::LParen, Token::Mul, Token::RParen].iter().all(|token| cursor.take_token(token));
    let is_global = cursor.take("GLOBAL");
    let _ = is_global || cursor.take("SESSION") || cursor.take("LOCAL");
    let lists =
        [("VARIABLES", Variables), ("STATUS", Status), ("WARNINGS", Warnings), ("ERRORS", Errors), ("OPTIMIZERS", Optimizers)];
    let Some((_, list)) = lists.into_iter().find(|(word, _)| cursor.take(word)) else { return Ok(None) };
    let template = match list {
        Warnings if counts => "SELECT count(*) AS `@@session.warning_count` FROM session_list",
        Errors if counts => "SELECT count(*) AS `@@session.error_count` FROM session_list",
        Optimizers if cursor.take("LIKE") => "SELECT * FROM session_list WHERE `name` ILIKE",
        Variables | Status if cursor.take("LIKE") => "SELECT * FROM session_list WHERE `Variable_name` ILIKE",
        _ if matches!(cursor.peek_word().as_deref(), None | Some("WHERE" | "LIMIT")) => "SELECT * FROM session_list",
        _ => return Err(cursor.error("expected the end of the statement")),
    };
    let list = if is_global && list == Variables { SessionList::GlobalVariables } else { list };
    let tokens = [&rewrite::tokenize(template)?, cursor.rest()].concat();
    let tree = tree::parse_query(&tokens)?;
    Ok(Some(Statement::Session(OfSession::Show { list, query: QueryText::new(tokens, text).of(lines.dialect).parsed(tree) })))
}

/// SET of variables, or of another system's setting that is so in any case.
pub(super) fn set(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let items = cursor.clone();
    let _ = cursor.take("SESSION") || cursor.take("LOCAL");
    let start = cursor.clone();
    let Some((name, values)) = SETTINGS.iter().find(|(name, _)| !lines.dialect.is_mysql() && cursor.take(name)) else {
        return super::set::set(items, lines);
    };
    if !cursor.take_token(&Token::Eq) {
        cursor.take("TO");
    }
    let value = cursor.rest().iter().map(|token| match &token.token {
        Token::SingleQuotedString(text) => text.clone(),
        other => other.to_string(),
    });
    let value = value.collect::<Vec<_>>().join(" ").replace(" ,", ",").to_lowercase();
    match values.contains(&value.as_str()) {
        true => Ok(done(&format!("{name} is {value}"))),
        false => Err(start.error(&format!("{name} is always {}", values[0]))),
    }
}

/// `PRAGMA name [= value]` of SQLite and DuckDB: a setting of theirs.
pub(super) fn pragma(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let name = cursor.word()?;
    match cursor.next() {
        Some(Token::LParen) if name.ends_with("info") => Err(cursor.error("use DESCRIBE to list the columns of a table")),
        None | Some(Token::Eq | Token::LParen) => Ok(done(&format!("the PRAGMA {name} has no meaning here"))),
        Some(_) => Err(cursor.error("expected PRAGMA name = value")),
    }
}

/// A statement without effect, and why.
pub(super) fn done(message: &str) -> Statement {
    Statement::Session(OfSession::Nothing(message.to_owned()))
}

/// `ANALYZE [TABLE] [t]`, `VACUUM [t]`, `CHECKPOINT`: what the background does by itself.
fn maintenance(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let analyzes = cursor.take("ANALYZE");
    if !analyzes {
        cursor.next();
    }
    let _ = cursor.take("VERBOSE") || cursor.take("TABLE") || cursor.take("ANALYZE") || cursor.take("FULL");
    if cursor.peek().is_some() {
        cursor.table()?;
    }
    cursor.expect_end()?;
    let what = if analyzes {
        "statistics are always up to date"
    } else {
        "the background merges and flushes by itself: see OPTIMIZE TABLE"
    };
    Ok(done(what))
}

/// `PREPARE name [(types)] AS statement`, `PREPARE name FROM 'statement'`.
fn prepare(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let name = cursor.name()?;
    if cursor.take("FROM") {
        let text = select(value_tokens(&mut cursor)?, lines)?;
        cursor.expect_end()?;
        return Ok(Statement::Session(OfSession::PrepareFrom { name, text }));
    }
    if cursor.take_token(&Token::LParen) {
        while cursor.peek().is_some() && !is_word(cursor.peek(), "AS") {
            cursor.next();
        }
    }
    cursor.expect("AS")?;
    if cursor.peek().is_none() {
        return Err(cursor.error("expected a statement"));
    }
    Ok(Statement::Session(OfSession::Prepare { name, text: lines.marked(cursor.rest()) }))
}

/// `EXECUTE name [(value, ...)]`, `EXECUTE name USING value, ...`.
fn execute(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let name = cursor.name()?;
    let (mut values, mut arguments, closed) = (vec![], None, cursor.take_token(&Token::LParen));
    if (closed && !cursor.take_token(&Token::RParen)) || cursor.take("USING") {
        let all = cursor.rest();
        loop {
            values.push(lines.slice(value_tokens(&mut cursor)?).to_owned());
            if !cursor.take_token(&Token::Comma) {
                break;
            }
        }
        arguments = Some(select(&all[..all.len() - cursor.rest().len()], lines)?);
        if closed {
            cursor.expect_token(&Token::RParen)?;
        }
    }
    cursor.expect_end()?;
    Ok(Statement::Session(OfSession::Execute { name, values, arguments }))
}

/// `DEALLOCATE [PREPARE] name | ALL`.
fn deallocate(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    cursor.take("PREPARE");
    let name = cursor.name()?;
    cursor.expect_end()?;
    Ok(Statement::Session(OfSession::Deallocate { name: (name != "all").then_some(name) }))
}

/// The text of a prepared statement with values, which are expressions, in the places of its parameters.
///
/// # Errors
/// If it has more or fewer parameters than values, or those have names.
pub fn with_arguments(text: &str, values: &[String]) -> Result<String, SqlError> {
    let statement @ StoredSql { text, dialect, .. } = StoredSql::decode(text);
    let tokens: Vec<TokenWithSpan> = rewrite::tokenize_as(text, dialect)?;
    let (lines, mut out, mut end, mut next, mut most) = (Lines::new(text), String::new(), 0, 0, 0);
    for at in 0..tokens.len() {
        let Some((parameter, last)) = parameter(&tokens, at) else { continue };
        let number = match parameter {
            Parameter::Next => {
                next += 1;
                next
            }
            Parameter::Number(number) => number,
            Parameter::Name(name) => return Err(SqlError::new(format!("parameters must be written as $1 or ?, not {name}"))),
        };
        most = most.max(number);
        let value = number.checked_sub(1).and_then(|at| values.get(at));
        let Some(value) = value else { break };
        out.push_str(text.get(end..lines.offset(tokens[at].span.start)).unwrap_or_default());
        let plain = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
        out.push_str(&if plain { value.clone() } else { format!("({value})") });
        end = lines.offset(last.span.end);
    }
    if most != values.len() {
        return Err(SqlError::new(format!("the prepared statement takes {most} values, but got {}", values.len())));
    }
    out.push_str(text.get(end..).unwrap_or_default());
    Ok(StoredSql { text: &out, ..statement }.encode())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    #[test]
    fn prepared_statements_get_their_values() {
        let [Statement::Session(OfSession::Prepare { name, text })] =
            &parse("PREPARE q (INT, TEXT) AS SELECT $2, $1 + $1").unwrap()[..]
        else {
            panic!("no PREPARE")
        };
        assert_eq!(name, "q");
        let [Statement::Session(OfSession::Execute { values, .. })] = &parse("EXECUTE q (-1, 'it''s')").unwrap()[..] else {
            panic!("no EXECUTE")
        };
        assert_eq!(with_arguments(text, values).unwrap(), "SELECT ('it''s'), (-1) + (-1)");
        assert_eq!(with_arguments("SELECT ?, ?", &["1".into(), "a".into()]).unwrap(), "SELECT 1, a");
        let few = with_arguments("SELECT ?, ?", &["1".into()]).unwrap_err().to_string();
        assert!(few.contains("takes 2 values, but got 1"), "{few}");
        assert!(parse("EXECUTE q (1").is_err());
    }

    #[test]
    fn settings_are_taken_that_are_so_anyway() {
        for sql in
            ["SET client_encoding = 'UTF8'", "SET NAMES utf8mb4", "SET standard_conforming_strings TO on", "VACUUM t", "ANALYZE"]
        {
            assert!(matches!(parse(sql).unwrap()[..], [Statement::Session(OfSession::Nothing(_))]), "{sql}");
        }
        let other = parse("SET client_encoding = 'LATIN1'").unwrap_err().to_string();
        assert!(other.contains("client_encoding is always utf8"), "{other}");
        for wrong in ["SET", "SET x", "SET x =", "SET = 1", "SET TRANSACTION FASTER", "SET NAMES", "SET @a = 1,", "USING d"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
