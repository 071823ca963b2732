//! SET, and the prefixes that change the session for one statement.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::{Cursor, is_word};
use super::session::select;
use crate::statement::settings::{GlobalScope, SettingsStatement};
use crate::token::Lines;
use crate::{Assignment, IsolationLevel, OfSession, QueryText, Setting, SqlError, Statement};

const GLOBAL_SCOPES: [(&str, GlobalScope); 3] =
    [("GLOBAL", GlobalScope::Global), ("PERSIST", GlobalScope::Persist), ("PERSIST_ONLY", GlobalScope::PersistOnly)];

/// An item of SET, and its scope unless that is the session.
type Item = (Assignment, Option<GlobalScope>);

/// The items after SET.
pub(super) fn set(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let (assignments, scopes): (Vec<_>, Vec<_>) = items(&mut cursor, lines)?.into_iter().unzip();
    cursor.expect_end()?;
    if scopes.iter().any(Option::is_some) {
        return Ok(Statement::Settings(SettingsStatement::Set { assignments, scopes }));
    }
    Ok(Statement::Session(OfSession::Set(assignments)))
}

/// `RESET PERSIST [[IF EXISTS] name]`.
pub(super) fn reset_persist(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.take_two("RESET", "PERSIST");
    let if_exists = cursor.take_two("IF", "EXISTS");
    let name = if if_exists || cursor.peek().is_some() { Some(cursor.name()?.to_lowercase()) } else { None };
    cursor.expect_end()?;
    Ok(Statement::Settings(SettingsStatement::ResetPersist { name, if_exists }))
}

/// `USING database statement` (SingleStore) and `SET STATEMENT a = 1 FOR statement` (MariaDB). Repeated prefixes are merged, not nested.
pub(super) fn scoped(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let (mut database, mut settings) = (None, vec![]);
    loop {
        if cursor.take("USING") {
            database = Some(name(&mut cursor)?);
        } else if cursor.take_two("SET", "STATEMENT") {
            settings.extend(items(&mut cursor, lines)?.into_iter().map(|item| match item {
                (Assignment::System(name, _), Some(_)) => Assignment::Global(name),
                (assignment, _) => assignment,
            }));
            cursor.expect("FOR")?;
        } else if cursor.peek().is_none() {
            return Err(cursor.error("expected a statement"));
        } else {
            return Ok(Statement::Session(OfSession::Scoped { database, settings, text: lines.marked(cursor.rest()) }));
        }
    }
}

/// A query with the clause `INTO @a, ...`, which may precede FROM or follow the other clauses.
pub(super) fn select_into(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Option<Result<Statement, SqlError>> {
    let token = |at: usize| tokens.get(at).map(|token| &token.token);
    let mut depth = 0;
    let start = tokens.iter().position(|next| {
        depth += i32::from(next.token == Token::LParen) - i32::from(next.token == Token::RParen);
        depth == 0 && is_word(Some(&next.token), "INTO")
    })?;
    let (mut names, mut end) = (vec![], start);
    while end == start || token(end) == Some(&Token::Comma) {
        let (name, length) = crate::token::user_name(token(end + 1)?, || token(end + 2))?;
        names.push(name);
        end += 1 + length;
    }
    Some(super::query(&[&tokens[..start], &tokens[end..]].concat(), lines).map(|query| into(names, query)))
}

pub(super) fn into(names: Vec<String>, query: QueryText) -> Statement {
    Statement::Session(OfSession::Set(vec![Assignment::Into(names, query)]))
}

/// An identifier or a string.
pub(super) fn name(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let Some(Token::SingleQuotedString(name)) = cursor.peek() else { return cursor.name() };
    cursor.next();
    Ok(name.clone())
}

fn items(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Vec<Item>, SqlError> {
    let mut scope = None;
    let mut all = item(cursor, lines, &mut scope)?;
    while cursor.take_token(&Token::Comma) {
        all.extend(item(cursor, lines, &mut scope)?);
    }
    Ok(all)
}

/// As in MySQL, a scope keyword also applies to the later items that have none. `scope` is that of the last keyword.
fn item(cursor: &mut Cursor<'_>, lines: &Lines<'_>, scope: &mut Option<GlobalScope>) -> Result<Vec<Item>, SqlError> {
    let written = GLOBAL_SCOPES.iter().find(|(word, _)| cursor.take(word)).map(|(_, scope)| *scope);
    let global = written.is_some();
    let local = !lines.dialect.is_mysql() && is_word(cursor.peek(), "LOCAL");
    let session = !global && (cursor.take("SESSION") || cursor.take("LOCAL"));
    if global || session {
        *scope = written;
    }
    let mut own = written;
    cursor.take_two("CHARACTERISTICS", "AS");
    let assignments = if cursor.take("TRANSACTION") {
        transaction_modes(cursor, session || global)?
    } else if cursor.take("NAMES") || cursor.take("CHARSET") || cursor.take_two("CHARACTER", "SET") {
        let value = if cursor.take("DEFAULT") { Setting::Default } else { Setting::Constant(name(cursor)?) };
        let collation = if cursor.take("COLLATE") && !cursor.take("DEFAULT") { Some(name(cursor)?) } else { None };
        let collation = collation.map(Assignment::NamesCollation);
        let variables = ["character_set_client", "character_set_connection", "character_set_results"];
        variables.map(|variable| Assignment::System(variable.to_owned(), value.clone())).into_iter().chain(collation).collect()
    } else {
        let assignment;
        (assignment, own) = variable(cursor, lines, *scope)?;
        own = own.or(written);
        vec![assignment]
    };
    let scoped = |assignment| match assignment {
        // Dumps set these, and any user may load a dump.
        Assignment::System(name, _) if own.is_some() && (name == "gtid_purged" || name == "gtid_slave_pos") => {
            (Assignment::Global(name), None)
        }
        Assignment::System(name, value) if local && name.ends_with("_timeout") => (Assignment::Local(name, value), None),
        Assignment::System(..) => (assignment, own),
        other => (other, None),
    };
    Ok(assignments.into_iter().map(scoped).collect())
}

/// The modes after TRANSACTION; `session`: they are the defaults of the session.
fn transaction_modes(cursor: &mut Cursor<'_>, session: bool) -> Result<Vec<Assignment>, SqlError> {
    let system = |name: &str, value: &str| Assignment::System(name.to_owned(), Setting::Constant(value.to_owned()));
    let is_mode = |token| is_word(token, "READ") || is_word(token, "ISOLATION");
    let mut modes = vec![];
    loop {
        let read_only = cursor.take_two("READ", "ONLY");
        modes.push(if read_only || cursor.take_two("READ", "WRITE") {
            match session {
                true => system("transaction_read_only", if read_only { "ON" } else { "OFF" }),
                false => Assignment::TransactionReadOnly(read_only),
            }
        } else if cursor.take_two("ISOLATION", "LEVEL") {
            let level = isolation_level(cursor)?;
            if session { system("transaction_isolation", level.name()) } else { Assignment::TransactionIsolation(level) }
        } else {
            return Err(cursor.error("expected READ ONLY, READ WRITE or ISOLATION LEVEL"));
        });
        if !(is_mode(cursor.peek()) || is_mode(cursor.peek_at(1)) && cursor.take_token(&Token::Comma)) {
            return Ok(modes);
        }
    }
}

/// The words after ISOLATION LEVEL.
pub(super) fn isolation_level(cursor: &mut Cursor<'_>) -> Result<IsolationLevel, SqlError> {
    if cursor.take_two("READ", "COMMITTED") || cursor.take_two("READ", "UNCOMMITTED") {
        Ok(IsolationLevel::ReadCommitted)
    } else if cursor.take_two("REPEATABLE", "READ") || cursor.take("SNAPSHOT") {
        Ok(IsolationLevel::RepeatableRead)
    } else if cursor.take("SERIALIZABLE") {
        Ok(IsolationLevel::Serializable)
    } else {
        Err(cursor.error("expected READ COMMITTED, REPEATABLE READ or SERIALIZABLE"))
    }
}

/// `name = value`, `@@[scope.]name = value` or `@name = value`. `scope` is that of a bare name.
fn variable(cursor: &mut Cursor<'_>, lines: &Lines<'_>, scope: Option<GlobalScope>) -> Result<Item, SqlError> {
    let quoted = cursor.take_token(&Token::AtSign);
    let first = cursor.word()?.to_lowercase();
    let second = if first.starts_with("@@") && cursor.take_token(&Token::Period) { Some(cursor.word()?) } else { None };
    if !(cursor.take_token(&Token::Eq) || cursor.take_token(&Token::Assignment) || cursor.take("TO")) {
        return Err(cursor.error("expected = and a value"));
    }
    let value = value_tokens(cursor)?;
    let user = if quoted { Some(&first[..]) } else { first.strip_prefix('@').filter(|name| !name.starts_with('@')) };
    if let Some(name) = user {
        return Ok((Assignment::User(name.to_owned(), select(value, lines)?), None));
    }
    let setting = match (&value[0].token, value.len()) {
        (token, 1) if is_word(Some(token), "DEFAULT") => Setting::Default,
        (token, 1) if is_word(Some(token), "NULL") => Setting::Constant(String::new()),
        (Token::Word(word), 1) if !word.value.starts_with('@') => Setting::Constant(word.value.clone()),
        (Token::Number(text, _) | Token::SingleQuotedString(text), 1) => Setting::Constant(text.clone()),
        _ => Setting::Expression(select(value, lines)?),
    };
    Ok(match (first.trim_start_matches('@'), second) {
        (name, None) => (Assignment::System(name.to_owned(), setting), scope.filter(|_| !first.starts_with('@'))),
        ("session" | "local", Some(name)) => (Assignment::System(name, setting), None),
        (prefix, Some(name)) => match GLOBAL_SCOPES.iter().find(|(word, _)| word.eq_ignore_ascii_case(prefix)) {
            Some((_, scope)) => (Assignment::System(name.to_lowercase(), setting), Some(*scope)),
            None => (Assignment::Global(name), None),
        },
    })
}

/// The tokens of a value: up to the next comma, FOR or closing parenthesis at this level.
pub(super) fn value_tokens<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [TokenWithSpan], SqlError> {
    let (all, mut depth) = (cursor.rest(), 0usize);
    while let Some(token) = cursor.peek() {
        match token {
            Token::LParen | Token::LBracket | Token::LBrace => depth += 1,
            Token::RParen | Token::RBracket | Token::RBrace if depth > 0 => depth -= 1,
            _ if depth == 0 && (matches!(token, Token::Comma | Token::RParen) || is_word(Some(token), "FOR")) => break,
            _ => {}
        }
        cursor.next();
    }
    let value = &all[..all.len() - cursor.rest().len()];
    if value.is_empty() { Err(cursor.error("expected a value")) } else { Ok(value) }
}
