//! Transactions, and the statements that tend to tables.

use sqlparser::tokenizer::Token;

use super::cursor::Cursor;
use crate::{Assignment, OfSession, Optimize, Savepoint, Setting, SqlError, Statement};

/// `BEGIN [WORK | TRANSACTION]`, `START TRANSACTION`, `COMMIT [WORK]`, `ROLLBACK [WORK] [TO [SAVEPOINT] name]`.
pub(super) fn transaction(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let starts = cursor.take("START");
    if starts {
        cursor.expect("TRANSACTION")?;
    }
    let statement = if starts || cursor.take("BEGIN") {
        if !cursor.take("WORK") {
            cursor.take("TRANSACTION");
        }
        begin(&mut cursor)?
    } else {
        let commit = cursor.take("COMMIT") || cursor.take("END");
        if !commit && !cursor.take("ABORT") {
            cursor.expect("ROLLBACK")?;
        }
        if !cursor.take("WORK") {
            cursor.take("TRANSACTION");
        }
        if cursor.take("AND") {
            return chained(cursor, commit);
        }
        cursor.take_two("NO", "RELEASE");
        if commit {
            Statement::Commit
        } else if cursor.take("TO") {
            cursor.take("SAVEPOINT");
            Statement::Savepoint(Savepoint::RollBackTo(cursor.name()?))
        } else {
            Statement::Rollback
        }
    };
    cursor.expect_end()?;
    Ok(statement)
}

/// `[NO] CHAIN` after COMMIT AND or ROLLBACK AND, which overrides `completion_type` for the statement.
fn chained(mut cursor: Cursor<'_>, commit: bool) -> Result<Statement, SqlError> {
    let completion = if cursor.take("NO") { "NO_CHAIN" } else { "CHAIN" };
    cursor.expect("CHAIN")?;
    cursor.take_two("NO", "RELEASE");
    cursor.expect_end()?;
    let settings = vec![Assignment::System("completion_type".to_owned(), Setting::Constant(completion.to_owned()))];
    let text = if commit { "COMMIT" } else { "ROLLBACK" }.to_owned();
    Ok(Statement::Session(OfSession::Scoped { database: None, settings, text }))
}

/// `SAVEPOINT name`, `RELEASE [SAVEPOINT] name`.
pub(super) fn savepoint(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let release = cursor.take("RELEASE");
    if !cursor.take("SAVEPOINT") && !release {
        return Err(cursor.error("expected SAVEPOINT"));
    }
    let name = cursor.name()?;
    cursor.expect_end()?;
    Ok(Statement::Savepoint(if release { Savepoint::Release(name) } else { Savepoint::Set(name) }))
}

/// The transaction modes after BEGIN.
fn begin(cursor: &mut Cursor<'_>) -> Result<Statement, SqlError> {
    let (mut read_only, mut level, mut snapshot) = (false, None, false);
    while cursor.peek().is_some() {
        cursor.take_token(&Token::Comma);
        if cursor.take_two("ISOLATION", "LEVEL") {
            level = Some(super::set::isolation_level(cursor)?);
        } else if cursor.take_two("READ", "ONLY") {
            read_only = true;
        } else if cursor.take_two("WITH", "CONSISTENT") {
            cursor.expect("SNAPSHOT")?;
            snapshot = true;
        } else if !cursor.take_two("READ", "WRITE") {
            return Err(cursor.error("expected the end of the statement"));
        }
    }
    Ok(if level.is_some() || snapshot {
        Statement::BeginIsolated { read_only, level, snapshot }
    } else {
        Statement::Begin { read_only }
    })
}

/// `TRUNCATE [TABLE] t`.
pub(super) fn truncate(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    cursor.take("TABLE");
    let table = cursor.table()?;
    cursor.expect_end()?;
    Ok(Statement::Truncate { table })
}

/// `OPTIMIZE TABLE t [FULL | FLUSH]`.
pub(super) fn optimize(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    cursor.expect("TABLE")?;
    let table = cursor.table()?;
    let how = if cursor.take("FULL") {
        Optimize::Full
    } else if cursor.take("FLUSH") {
        Optimize::Flush
    } else {
        Optimize::Merge
    };
    cursor.expect_end()?;
    Ok(Statement::Optimize { table, how })
}

/// `CHECK TABLE t [, ...] [option ...]`, after TABLE. MySQL's options are accepted; every check reads all bytes.
pub(super) fn check_table(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    const OPTIONS: [&str; 5] = ["QUICK", "FAST", "MEDIUM", "EXTENDED", "CHANGED"];
    let mut tables = vec![cursor.table()?];
    while cursor.take_token(&Token::Comma) {
        tables.push(cursor.table()?);
    }
    while OPTIONS.iter().any(|option| cursor.take(option)) || cursor.take_two("FOR", "UPGRADE") {}
    cursor.expect_end()?;
    Ok(Statement::CheckTable { tables })
}

/// `SHOW COLUMNAR MERGE STATUS [FOR t]`, behind COLUMNAR.
pub(super) fn merge_status(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.expect("MERGE")?;
    cursor.expect("STATUS")?;
    let table = if cursor.take("FOR") { Some(cursor.table()?) } else { None };
    cursor.expect_end()?;
    Ok(Statement::ShowMergeStatus { table })
}

#[cfg(test)]
mod tests {
    use crate::{Optimize, Savepoint, Statement, parse};

    fn one(sql: &str) -> Statement {
        let mut statements = parse(sql).unwrap_or_else(|e| panic!("{e}: {sql}"));
        assert_eq!(statements.len(), 1);
        statements.remove(0)
    }

    #[test]
    fn transactions() {
        let level = "START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE";
        for sql in ["BEGIN", "begin work", "BEGIN TRANSACTION", "START TRANSACTION", level] {
            assert!(matches!(
                one(sql),
                Statement::Begin { read_only: false } | Statement::BeginIsolated { read_only: false, .. }
            ));
        }
        for sql in ["BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY", "START TRANSACTION READ ONLY, ISOLATION LEVEL SNAPSHOT"] {
            assert!(matches!(one(sql), Statement::BeginIsolated { read_only: true, level: Some(_), snapshot: false }));
        }
        assert_eq!((one("COMMIT"), one("commit work")), (Statement::Commit, Statement::Commit));
        assert_eq!((one("ROLLBACK"), one("rollback work")), (Statement::Rollback, Statement::Rollback));
    }

    #[test]
    fn savepoints() {
        let savepoint = |sql: &str| match one(sql) {
            Statement::Savepoint(savepoint) => savepoint,
            other => panic!("{other:?}"),
        };
        assert_eq!(savepoint("SAVEPOINT A"), Savepoint::Set("a".into()));
        for sql in ["ROLLBACK TO a", "ROLLBACK TO SAVEPOINT a", "ROLLBACK WORK TO SAVEPOINT a"] {
            assert_eq!(savepoint(sql), Savepoint::RollBackTo("a".into()));
        }
        for sql in ["RELEASE a", "RELEASE SAVEPOINT a"] {
            assert_eq!(savepoint(sql), Savepoint::Release("a".into()));
        }
    }

    #[test]
    fn tables() {
        for sql in ["TRUNCATE T", "TRUNCATE TABLE t"] {
            assert_eq!(one(sql), Statement::Truncate { table: "t".into() });
        }
        for (sql, how) in [("", Optimize::Merge), (" FULL", Optimize::Full), (" FLUSH", Optimize::Flush)] {
            assert_eq!(one(&format!("OPTIMIZE TABLE t{sql}")), Statement::Optimize { table: "t".into(), how });
        }
        assert_eq!(one("SHOW COLUMNAR MERGE STATUS"), Statement::ShowMergeStatus { table: None });
        assert_eq!(one("SHOW COLUMNAR MERGE STATUS FOR t"), Statement::ShowMergeStatus { table: Some("t".into()) });
    }

    #[test]
    fn wrong_statements_report_the_position() {
        for (sql, what) in [
            ("START", "expected TRANSACTION"),
            ("ROLLBACK TO x y", "expected the end"),
            ("BEGIN ISOLATION LEVEL READ", "expected READ COMMITTED"),
            ("TRUNCATE a, b", "expected the end"),
            ("OPTIMIZE t", "expected TABLE"),
            ("OPTIMIZE TABLE t NOW", "expected the end"),
            ("SHOW COLUMNAR", "expected MERGE"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
