//! Replay safety: whether a text may be run again whose coordinator failed before it answered.

use stoa_admin::Effect;
use stoa_sql::{OfSession, Statement};

use super::Session;
use super::open::Open;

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
            Ok(statements) => of_all(&statements, self.in_transaction()),
            Err(_) => ReplaySafety::Unclear("this coordinator cannot parse it"),
        }
    }

    /// Whether a transaction is open, or was lost and its client has not been answered.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.open.lock().is_some()
    }

    /// Whether a transaction is open, without waiting for the statement that runs in it.
    #[must_use]
    pub fn may_be_in_transaction(&self) -> bool {
        self.open.try_lock().is_none_or(|open| open.is_some())
    }

    /// The session takes over from one whose open transaction was lost with its coordinator.
    pub fn mark_outcome_unknown(&self) {
        *self.open.lock() = Some(Open::Lost("the coordinator was lost"));
    }

    /// The transaction that was taken for lost is committed.
    pub fn mark_outcome_known(&self) {
        *self.open.lock() = None;
    }
}

/// `open`: they begin in a transaction.
fn of_all(statements: &[Statement], mut open: bool) -> ReplaySafety {
    const SEVERAL: ReplaySafety = ReplaySafety::Unclear("it is several statements, which do not have their effect at once");
    let (mut decided, mut rows) = (false, false);
    for statement in statements {
        if decided {
            return SEVERAL;
        }
        if let Some(returning) = changes_rows(statement) {
            (decided, rows) = (!open, rows || returning);
            continue;
        }
        match statement {
            Statement::Commit => decided = std::mem::take(&mut open),
            Statement::Begin { .. } => open = true,
            Statement::Rollback => open = false,
            // A client that is in a transaction runs all of it again.
            Statement::Savepoint(_) => {}
            reads if only_reads(reads) => rows = true,
            _ => return ReplaySafety::Unclear("it changes what there is beside rows of tables"),
        }
    }
    match (decided, rows) {
        (false, _) => ReplaySafety::NoEffect,
        (true, false) => ReplaySafety::OneTransaction,
        // The rows never reached the client, and another run may give others.
        (true, true) => ReplaySafety::Unclear("it gives rows beside its effect, which are lost"),
    }
}

/// Whether a statement that changes rows returns some; `None`: it is none.
fn changes_rows(statement: &Statement) -> Option<bool> {
    match statement {
        Statement::Insert(insert) => Some(insert.returning),
        Statement::Update(update) => Some(update.returning),
        Statement::Delete(delete) => Some(delete.returning),
        Statement::Merge(merge) => Some(merge.returning),
        _ => None,
    }
}

fn only_reads(statement: &Statement) -> bool {
    match statement {
        Statement::Query(_) | Statement::Explain { .. } | Statement::ShowTables | Statement::Describe { .. } => true,
        Statement::DescribeFile(_) | Statement::DescribeQuery(_) => true,
        Statement::ShowMergeStatus { .. } | Statement::LeaveOut { .. } | Statement::Use { .. } | Statement::Show(_) => true,
        Statement::SetTimeZone { .. } | Statement::Session(OfSession::Nothing(_)) => true,
        Statement::Admin(command) => command.effect() == Effect::None,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn safety(sql: &str, open: bool) -> ReplaySafety {
        of_all(&stoa_sql::parse(sql).unwrap(), open)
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
