//! Replay safety: whether a text may be run again whose coordinator failed before it answered.

use stoa_sql::{Access, Assignment, OfSession, Statement};

use crate::Session;
use crate::transaction::open::Open;

/// What running a text again would do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplaySafety {
    /// Its statements have no effect, and can be run again.
    NoEffect,
    /// Its only effect is one transaction, at the end: the outcome of that is the outcome of the text.
    OneTransaction,
    /// It has other effects, and why their outcome cannot be found out.
    Unclear(&'static str),
}

impl Session {
    /// Whether a text may be run again, in this session or the one that it takes over.
    #[must_use]
    pub fn replay_safety(&self, sql: &str) -> ReplaySafety {
        match stoa_sql::parse(sql) {
            Ok(statements) => of_all(&statements, self.in_transaction(), self.autocommit()),
            Err(_) => ReplaySafety::Unclear("this coordinator cannot parse it"),
        }
    }

    /// The session takes over from one whose open transaction was lost with its coordinator.
    pub fn mark_outcome_unknown(&self) {
        *self.dispatcher.transactions().open.lock() = Some(Open::Lost("the coordinator was lost"));
    }

    /// The transaction that was taken for lost is committed.
    pub fn mark_outcome_known(&self) {
        *self.dispatcher.transactions().open.lock() = None;
    }
}

/// `open`: they begin in a transaction.
fn of_all(statements: &[Statement], mut open: bool, autocommit: bool) -> ReplaySafety {
    const SEVERAL: ReplaySafety = ReplaySafety::Unclear("multiple statements are not atomic");
    const OTHER: ReplaySafety = ReplaySafety::Unclear("it modifies more than table rows");
    let (mut decided, mut rows) = (false, false);
    for statement in statements {
        if decided {
            return SEVERAL;
        }
        match (statement.access(), statement) {
            (Access::Read | Access::Write, Statement::Copy(_)) => return OTHER,
            (Access::Write, _) => {
                open |= !autocommit;
                (decided, rows) = (!open, rows || statement.returns_rows());
            }
            (Access::Transaction, Statement::Commit) => decided = std::mem::take(&mut open),
            (Access::Transaction, Statement::Begin { .. } | Statement::BeginIsolated { .. }) => open = true,
            (Access::Transaction, Statement::Rollback) => open = false,
            // A client that is in a transaction runs all of it again.
            (Access::Transaction, _) => {}
            (Access::Session, Statement::Session(statement)) if may_write(statement) => return OTHER,
            (Access::Read | Access::Session, _) => rows = true,
            (Access::Ddl | Access::Admin, _) => return OTHER,
        }
    }
    match (decided, rows) {
        (false, _) => ReplaySafety::NoEffect,
        (true, false) => ReplaySafety::OneTransaction,
        // The rows never reached the client, and another run may give others.
        (true, true) => ReplaySafety::Unclear("the rows that it returned were lost"),
    }
}

/// Whether a session statement may run another statement or commit.
fn may_write(statement: &OfSession) -> bool {
    match statement {
        OfSession::Locking(_) | OfSession::StoredProgram(_) | OfSession::Execute { .. } | OfSession::Scoped { .. } => true,
        OfSession::Set(all) => all.iter().any(|one| matches!(one, Assignment::System(name, _) if name == "autocommit")),
        OfSession::Prepare { .. } | OfSession::PrepareFrom { .. } | OfSession::Deallocate { .. } => false,
        OfSession::Show { .. } | OfSession::ShowProfile { .. } | OfSession::Ignored(_) | OfSession::Nothing(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn safety(sql: &str, open: bool) -> ReplaySafety {
        of_all(&stoa_sql::parse(sql).unwrap(), open, true)
    }

    #[test]
    fn one_change_at_the_end_decides_the_outcome_of_all() {
        let once = ["INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (?)", "REPLACE INTO t VALUES (1)", "UPDATE t SET a = 1"];
        for sql in once.into_iter().chain(["DELETE FROM t", "BEGIN; DELETE FROM t; INSERT INTO t VALUES (1); COMMIT"]) {
            assert_eq!(safety(sql, false), ReplaySafety::OneTransaction, "{sql}");
        }
        for sql in ["COMMIT", "DELETE FROM t; COMMIT", "ROLLBACK; DELETE FROM t"] {
            assert_eq!(safety(sql, true), ReplaySafety::OneTransaction, "{sql}");
        }
    }

    #[test]
    fn what_has_no_effect_is_run_again() {
        let reads = [
            "SELECT 1",
            "SELECT 1; SHOW TABLES",
            "EXPLAIN ANALYZE SELECT a FROM t",
            "DESCRIBE t",
            "SHOW LEAVES",
            "SHOW USERS",
            "SET SKIP_OFFLINE_PARTITIONS = ON",
        ];
        let open = [
            "BEGIN",
            "BEGIN; DELETE FROM t",
            "BEGIN; DELETE FROM t; ROLLBACK",
            "COMMIT",
            "ROLLBACK",
            "SHOW COLUMNAR MERGE STATUS",
        ];
        for sql in reads.into_iter().chain(open) {
            assert_eq!(safety(sql, false), ReplaySafety::NoEffect, "{sql}");
        }
        for sql in ["DELETE FROM t", "SELECT 1; DELETE FROM t", "ROLLBACK"] {
            assert_eq!(safety(sql, true), ReplaySafety::NoEffect, "{sql}");
        }
    }

    #[test]
    fn the_outcome_of_anything_else_is_unknown() {
        let others =
            ["DELETE FROM t; DELETE FROM u", "DELETE FROM t; SELECT 1", "SELECT 1; DELETE FROM t", "CREATE TABLE t (a INT)"];
        let more = [
            "TRUNCATE t",
            "WITH added AS (INSERT INTO t VALUES (1) RETURNING a) SELECT a FROM added",
            "EXECUTE p",
            "DROP TABLE t",
            "KILL 1",
            "OPTIMIZE TABLE t",
            "ADD LEAF '127.0.0.1:1'",
            "DROP USER u",
            "CREATE TABLE t AS SELECT 1 AS a",
        ];
        for sql in others.into_iter().chain(more) {
            assert!(matches!(safety(sql, false), ReplaySafety::Unclear(_)), "{sql}");
        }
        assert!(matches!(safety("COMMIT; DELETE FROM t", true), ReplaySafety::Unclear(_)));
        assert!(matches!(safety("BEGIN; SELECT 1; DELETE FROM t; COMMIT", false), ReplaySafety::Unclear(_)));
        for sql in ["INSERT INTO t VALUES (1) RETURNING a", "UPDATE t SET a = 1 RETURNING a", "DELETE FROM t RETURNING a"] {
            assert!(matches!(safety(sql, false), ReplaySafety::Unclear(_)), "{sql}");
            assert!(matches!(safety(&format!("BEGIN; {sql}; COMMIT"), false), ReplaySafety::Unclear(_)), "{sql}");
            assert_eq!(safety(sql, true), ReplaySafety::NoEffect, "{sql}");
        }
        let merge = "MERGE INTO t USING u ON t.a = u.a WHEN MATCHED THEN DELETE";
        assert_eq!(safety(merge, false), ReplaySafety::OneTransaction);
    }
}
