//! The MySQL statements of dump tools: table locks, FLUSH, DISABLE KEYS and stored programs.

use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, is_word};
use crate::{Locking, OfSession, ProgramKind, SqlError, StoredProgram};

/// `None` if the tokens are another statement.
pub(super) fn statement(mut cursor: Cursor<'_>) -> Option<Result<OfSession, SqlError>> {
    let verb = ["LOCK", "UNLOCK", "FLUSH", "CREATE", "ALTER", "DROP"].into_iter().find(|verb| cursor.take(verb))?;
    let statement = match verb {
        "LOCK" if tables_keyword(&mut cursor) => table_list(&mut cursor, lock_mode).map(OfSession::Locking),
        "UNLOCK" if tables_keyword(&mut cursor) => Ok(OfSession::Locking(Locking::Unlock)),
        "LOCK" | "UNLOCK" => return None,
        "FLUSH" => flush(&mut cursor),
        "ALTER" if cursor.take("TABLE") => {
            cursor.table().ok()?;
            let toggles_keys = cursor.take_two("DISABLE", "KEYS") || cursor.take_two("ENABLE", "KEYS");
            return (toggles_keys && cursor.peek().is_none()).then_some(Ok(OfSession::Ignored(None)));
        }
        _ => {
            let kind = ProgramKind::ALL.into_iter().find(|kind| cursor.take(kind.keyword()))?;
            program(&mut cursor, verb, kind)
        }
    };
    Some(statement.and_then(|statement| cursor.expect_end().map(|()| statement)))
}

fn tables_keyword(cursor: &mut Cursor<'_>) -> bool {
    cursor.take("TABLES") || cursor.take("TABLE")
}

fn table_list(cursor: &mut Cursor<'_>, mode: fn(&mut Cursor<'_>) -> Result<bool, SqlError>) -> Result<Locking, SqlError> {
    let mut tables = vec![];
    while tables.is_empty() || cursor.take_token(&Token::Comma) {
        tables.push((cursor.table()?, mode(cursor)?));
    }
    Ok(Locking::Tables(tables))
}

/// `[[AS] alias] READ [LOCAL] | [LOW_PRIORITY] WRITE`. Returns whether it is WRITE.
fn lock_mode(cursor: &mut Cursor<'_>) -> Result<bool, SqlError> {
    if cursor.take("AS") || !["READ", "WRITE", "LOW_PRIORITY"].iter().any(|word| is_word(cursor.peek(), word)) {
        cursor.next();
    }
    if cursor.take_two("READ", "LOCAL") || cursor.take("READ") {
        return Ok(false);
    }
    cursor.take("LOW_PRIORITY");
    if cursor.take("WRITE") { Ok(true) } else { Err(cursor.error("expected READ or WRITE")) }
}

fn flush(cursor: &mut Cursor<'_>) -> Result<OfSession, SqlError> {
    let _ = cursor.take("LOCAL") || cursor.take("NO_WRITE_TO_BINLOG");
    if !tables_keyword(cursor) {
        let kind = cursor.word()?;
        while cursor.peek().is_some() && !is_word(cursor.peek(), "WITH") {
            cursor.next();
        }
        // Grants apply at once.
        return Ok(OfSession::Ignored(
            (kind != "privileges").then_some("FLUSH has no effect: no log, cache or counter was reset"),
        ));
    }
    let is_global = cursor.peek().is_none() || is_word(cursor.peek(), "WITH");
    let locking = if is_global { Locking::Global } else { table_list(cursor, |_| Ok(false))? };
    if cursor.take_two("FOR", "EXPORT") {
        return Err(SqlError::unsupported("FLUSH TABLES ... FOR EXPORT"));
    }
    if cursor.take_two("WITH", "READ") {
        return cursor.expect("LOCK").map(|()| OfSession::Locking(locking));
    }
    Ok(OfSession::Ignored(Some("FLUSH has no effect: use OPTIMIZE TABLE t FLUSH to write buffered rows to segments")))
}

/// [`crate::mysql_statements`] leaves out the body. Any other text was split at the semicolons of the body, so it must not go on.
fn program(cursor: &mut Cursor<'_>, verb: &'static str, kind: ProgramKind) -> Result<OfSession, SqlError> {
    if cursor.take("IF") {
        cursor.take("NOT");
        cursor.expect("EXISTS")?;
    }
    let name = cursor.table()?;
    if cursor.peek().is_some() {
        return Err(SqlError::unsupported(format!("{verb} {}", kind.keyword())));
    }
    Ok(OfSession::StoredProgram(StoredProgram { verb, kind, name }))
}
