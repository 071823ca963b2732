//! Statements within the documented limits run; deeper and larger ones get an error.

use stoa_error::FailureKind;
use stoa_exec::CancelToken;

use crate::Database;

/// CTEs that each read the previous one, `@`.
fn chain(length: usize, query: &str) -> String {
    let ctes: String = (0..length).map(|at| format!(", c{} AS ({})", at + 1, query.replace('@', &format!("c{at}")))).collect();
    format!("WITH c0 AS (SELECT a FROM t){ctes} SELECT * FROM c{length}")
}

fn nested(depth: usize, open: &str, inner: &str, close: &str) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

fn select(depth: usize, open: &str, close: &str) -> String {
    format!("SELECT {} FROM t", nested(depth, open, "a", close))
}

#[test]
fn deep_statements_within_the_limits_run() {
    let database = Database::new();
    for (sql, expected) in [
        (select(98, "(", ")"), "1"),
        (select(90, "CASE WHEN a = 1 THEN ", " END"), "1"),
        (select(398, "", " + a"), "399"),
        (nested(49, "SELECT * FROM (", "SELECT a FROM t", ")"), "1"),
        (format!("SELECT a = 1{} AS b FROM t", " OR a = 2".repeat(3999)), "true"),
        (format!("SELECT count(*) FROM (SELECT 1{})", " UNION ALL SELECT 1".repeat(999)), "1000"),
        (chain(500, "SELECT a + 1 AS a FROM @"), "501"),
        (format!("SELECT a < ANY ([2{}]) FROM t", ", 0".repeat(2000)), "true"),
    ] {
        assert_eq!(database.ok(&sql).values, [expected], "{sql:.100}");
    }
}

#[test]
fn deeper_and_larger_statements_are_refused() {
    let database = Database::new();
    let aliases: String = (0..30).map(|at| format!(", a{at} + a{at} AS a{}", at + 1)).collect();
    for (sql, message) in [
        (chain(2500, "SELECT a FROM @"), "nested too deeply"),
        (select(3000, "", ".abs()"), "subscripts"),
        (format!("SELECT (a{0}) < (a{0}) FROM t", ", a".repeat(5000)), "compared for equality"),
        (format!("FROM t{}", " UNPIVOT (a FOR n IN (a))".repeat(100)), "clauses on one table"),
        ("WITH x AS (WITH y AS (DELETE FROM t RETURNING a) FROM y) FROM x".to_owned(), "below the top level"),
        (format!("SELECT greatest(a{0}) IN (a{0}) FROM t", ", a".repeat(1000)), "too large"),
        (format!("SELECT greatest(a{}) FROM t ORDER BY 1{}", ", a".repeat(1000), ", 1".repeat(1000)), "too large"),
        (chain(2, &format!("SELECT *{} FROM @", ", *".repeat(1000))), "too large"),
        (select(1000, "INTERVAL ", ""), "nested too deeply"),
        (select(40_000, "", " XOR a"), "nested too deeply"),
        (select(40, "", " BETWEEN SYMMETRIC 1 AND 2"), "nested too deeply"),
        (format!("SELECT {}", "CAST(".repeat(60)), "expected an expression"),
        (format!("SELECT NULL::{}", nested(1000, "STRUCT<a INT, b ", "INT", "")), "nested too deeply"),
        (format!("SELECT NULL::INT{}", "[]".repeat(10_000)), "array dimensions"),
        (format!("SELECT 1 IN (1{})", ",1".repeat(1_000_000)), "IN list"),
        (format!("SELECT [1{}]", ",1".repeat(1_000_000)), "another list"),
        (format!("SELECT a AS a0{aliases} FROM t"), "too large"),
        (chain(30, "SELECT a FROM @ UNION ALL SELECT a FROM @"), "too large"),
    ] {
        let error = database.run(&sql, &[], &CancelToken::default()).unwrap_err().to_string();
        assert!(error.contains(message), "{sql:.100}: {error:.200}");
    }
}

#[test]
fn planning_is_cancelled() {
    let (database, cancel) = (Database::new(), CancelToken::default());
    cancel.cancel();
    // The first is too large to be bound; the second is so small that only the optimizer polls.
    let tables: String = (0..20).map(|at| format!(", t AS t{at}")).collect();
    for sql in [chain(30, "SELECT x.a FROM @ x, @ y"), format!("SELECT 1 FROM t{tables}")] {
        assert_eq!(database.run(&format!("EXPLAIN {sql}"), &[], &cancel).unwrap_err().kind(), FailureKind::Cancelled);
    }
}
