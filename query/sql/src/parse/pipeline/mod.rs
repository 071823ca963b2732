//! SingleStore's pipeline statements. None of their keywords is reserved.

mod create;
mod fields;
mod format;
mod settings;
mod stream;

use std::time::Duration;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::{Cursor, is_word};
use super::delimited::string;
use crate::statement::mirror::{MirrorAction, MirrorStatement};
use crate::token::Lines;
use crate::{PipelineStatement, SqlError, Statement};

/// Whether the tokens begin a pipeline statement other than SHOW PIPELINES.
pub(crate) fn begins(tokens: &[TokenWithSpan]) -> bool {
    let mut cursor = Cursor::new(tokens);
    if cursor.take("CREATE") {
        cursor.take_two("OR", "REPLACE");
        let _ = cursor.take("AGGREGATOR") || cursor.take("INFERRED");
        return cursor.take("PIPELINE");
    }
    if cursor.take("STOP") || cursor.take("TEST") || cursor.take_two("START", "ALL") {
        return true;
    }
    let verbs = ["ALTER", "DROP", "START", "SYNC", "CLEAR", "PROFILE", "EXTRACT", "INFER", "DETACH"];
    (cursor.take_two("SHOW", "CREATE") || verbs.iter().any(|verb| cursor.take(verb))) && cursor.take("PIPELINE")
}

/// Parses a statement for which [`begins`] holds.
pub(super) fn statement(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if let Some(parameter) = tokens.iter().find(|token| matches!(token.token, Token::Placeholder(_))) {
        return Err(SqlError::unsupported("a parameter in a pipeline statement").placed(parameter.span.start));
    }
    let tokens = fields::split_at_signs(tokens);
    let mut cursor = Cursor::new(&tokens);
    let verb = cursor.peek_word().unwrap_or_default();
    cursor.next();
    if matches!(verb.as_str(), "ALTER" | "SYNC")
        && let Some(statement) = separate_statement(&verb, cursor.clone())?
    {
        return Ok(statement);
    }
    let statement = match verb.as_str() {
        "CREATE" => create::create(&mut cursor, lines)?,
        "START" | "STOP" if cursor.take("ALL") => {
            cursor.expect("PIPELINES")?;
            if verb == "START" { PipelineStatement::StartAll } else { PipelineStatement::StopAll }
        }
        "SHOW" if cursor.take_two("CREATE", "PIPELINE") => PipelineStatement::ShowCreate { name: cursor.table()? },
        _ => command(&verb, &mut cursor)?,
    };
    settings::refuse_unsupported(&cursor)?;
    cursor.expect_end()?;
    Ok(Statement::Pipeline(Box::new(statement)))
}

/// The rest of SYNC, RESYNC or SKIP FILE, which are no [`PipelineStatement`]. `None` for another form of ALTER.
fn separate_statement(verb: &str, mut cursor: Cursor<'_>) -> Result<Option<Statement>, SqlError> {
    cursor.expect("PIPELINE")?;
    let name = cursor.table()?;
    let statement = if verb == "SYNC" {
        let seconds = cursor.take("TIMEOUT").then(|| settings::count(&mut cursor, "TIMEOUT", 1)).transpose()?;
        Statement::Mirror(Box::new(MirrorStatement { name, action: MirrorAction::Sync(seconds.map(Duration::from_secs)) }))
    } else if cursor.take("RESYNC") {
        let table = cursor.take("TABLE").then(|| cursor.name()).transpose()?;
        Statement::Mirror(Box::new(MirrorStatement { name, action: MirrorAction::Resync(table) }))
    } else if cursor.take_two("SKIP", "FILE") {
        Statement::SkipPipelineFile { name, file: string(&mut cursor)? }
    } else {
        return Ok(None);
    };
    cursor.expect_end().map(|()| Some(statement))
}

/// The rest of `verb PIPELINE ...`.
fn command(verb: &str, cursor: &mut Cursor<'_>) -> Result<PipelineStatement, SqlError> {
    let place = cursor.place();
    cursor.expect("PIPELINE")?;
    Ok(match verb {
        "ALTER" => alter(cursor)?,
        "START" => start(cursor)?,
        "STOP" => {
            let (name, if_running) = name_with(cursor, "IF RUNNING")?;
            PipelineStatement::Stop { name, if_running }
        }
        "DROP" => {
            let (name, if_exists) = name_with(cursor, "IF EXISTS")?;
            PipelineStatement::Drop { name, if_exists }
        }
        "TEST" => PipelineStatement::Test { name: cursor.table()?, limit: limit(cursor, 0)? },
        "CLEAR" => cursor.expect("ERRORS").map(|()| PipelineStatement::ClearErrors)?,
        _ => return Err(SqlError::unsupported(format!("{verb} PIPELINE")).placed(place)),
    })
}

fn start(cursor: &mut Cursor<'_>) -> Result<PipelineStatement, SqlError> {
    let (name, if_not_running) = name_with(cursor, "IF NOT RUNNING")?;
    let foreground = cursor.take("FOREGROUND");
    let batches = limit(cursor, 1)?;
    if batches.is_some() && !cursor.take("BATCH") {
        cursor.expect("BATCHES")?;
    }
    Ok(if foreground || batches.is_some() {
        PipelineStatement::Foreground { name, if_not_running, batches }
    } else {
        PipelineStatement::Start { name, if_not_running }
    })
}

fn alter(cursor: &mut Cursor<'_>) -> Result<PipelineStatement, SqlError> {
    let name = cursor.table()?;
    if cursor.take_two("SET", "OFFSETS") {
        return Ok(PipelineStatement::SetOffsets { name, offsets: settings::offsets(cursor)? });
    }
    if cursor.take_two("DROP", "FILE") {
        return Ok(PipelineStatement::DropFile { name, file: string(cursor)? });
    }
    if take_phrase(cursor, "DROP ORPHAN FILES") {
        return Ok(PipelineStatement::DropOrphanFiles { name });
    }
    settings::refuse_unsupported(cursor)?;
    if !cursor.take("SET") {
        return Err(cursor.error("expected SET, RESYNC, SKIP FILE, DROP FILE or DROP ORPHAN FILES"));
    }
    let mut changes = vec![];
    loop {
        if !settings::setting(cursor, &mut changes)? {
            return Err(cursor.error("expected a pipeline setting such as BATCH_INTERVAL or CREDENTIALS"));
        }
        if cursor.peek().is_none() {
            return Ok(PipelineStatement::Alter { name, changes });
        }
        cursor.take_token(&Token::Comma);
        cursor.take("SET");
    }
}

/// The name of a pipeline, and whether a condition precedes or follows it.
fn name_with(cursor: &mut Cursor<'_>, condition: &str) -> Result<(String, bool), SqlError> {
    let precedes = take_phrase(cursor, condition);
    Ok((cursor.table()?, precedes || take_phrase(cursor, condition)))
}

fn limit(cursor: &mut Cursor<'_>, least: u32) -> Result<Option<u64>, SqlError> {
    cursor.take("LIMIT").then(|| settings::count(cursor, "LIMIT", least)).transpose()
}

/// Moves past the words of a phrase if all of them are next.
fn take_phrase(cursor: &mut Cursor<'_>, phrase: &str) -> bool {
    let mut ahead = cursor.clone();
    let found = phrase.split(' ').all(|word| is_word(ahead.next(), word));
    if found {
        *cursor = ahead;
    }
    found
}

/// Stores the value of a clause that may occur once.
fn set_once<T>(slot: &mut Option<T>, value: T, clause: &str) -> Result<(), SqlError> {
    if slot.replace(value).is_some() { Err(repeated(clause)) } else { Ok(()) }
}

fn repeated(clause: &str) -> SqlError {
    SqlError::new(format!("{clause} is specified more than once")).because(stoa_error::Cause::Syntax)
}
