//! Messages, with the place they speak of.

use crate::catalog::error;

#[test]
fn names() {
    assert_eq!(error("SELECT a FROM lineitm"), "table 'lineitm' does not exist; did you mean 'lineitem'? at line 1, column 15");
    assert_eq!(error("SELECT\n  a,\n  foo\nFROM t"), "column 'foo' does not exist at line 3, column 3");
    assert_eq!(
        error("SELECT o_ordrdate FROM orders"),
        "column 'o_ordrdate' does not exist; did you mean 'o_orderdate'? at line 1, column 8"
    );
    assert_eq!(
        error("SELECT substrr(c, 1) FROM t"),
        "function 'substrr' does not exist; did you mean 'substr'? at line 1, column 8"
    );
    assert_eq!(error("SELECT a FROM t, u"), "column 'a' is ambiguous: qualify it with a table name at line 1, column 8");
    assert_eq!(error("SELECT a FROM db.t"), "table 'db.t' does not exist at line 1, column 15");
    assert_eq!(error("SELECT a FROM x.db.t"), "'x.db.t' is not a table name at line 1, column 15");
    assert_eq!(error("INSERT INTO u (x, zz) VALUES (1, 2)"), "column 'zz' does not exist at line 1, column 19");
}

#[test]
fn syntax() {
    assert_eq!(error("SELECT a FROM t WHERE"), "expected an expression, found the end of the statement at line 1, column 22");
    assert_eq!(error("SELCT 1"), "syntax error at or near 'SELCT'; did you mean SELECT? at line 1, column 1");
    assert_eq!(error("SELECT a FROM t; REINDEX t"), "syntax error at or near 'REINDEX' at line 1, column 18");
    assert_eq!(error("SELECT a # 1 FROM t"), "expected an operator, found Sharp at line 1, column 10");
    assert!(error("SELECT 'abc").contains("at line 1, column 8"));
    assert!(error("CREATE TABLE x (a INT, SHARD KEY (b))").contains("SHARD KEY: column 'b' does not exist"));
    assert_eq!(error("CREATE TABLE x (a INT, a INT)"), "column 'a' is specified more than once at line 1, column 24");
    assert!(error("CREATE TABLE x (a DECIMAL(39,2))").contains("precision must be 1 to 38"));
}

#[test]
fn types_and_values() {
    assert_eq!(error("SELECT sum(c) FROM t"), "sum requires numbers, not a value of type TEXT at line 1, column 8");
    assert!(error("SELECT CAST('abc' AS INT)").starts_with("cannot cast string 'abc'"));
    assert_eq!(error("SELECT CAST(300 AS TINYINT)"), "overflow: 300 is out of range for TINYINT at line 1, column 13");
    assert_eq!(error("SELECT 1e400"), "the number 1e400 is out of range at line 1, column 8");
    assert_eq!(
        error("SELECT a, b FROM t GROUP BY a"),
        "column 't.b' must appear in the GROUP BY clause or be used in an aggregate function at line 1, column 11"
    );
}

/// What is wrong begins behind the `^`.
#[test]
fn every_error_has_its_place() {
    for marked in [
        "SELECT a, sum(b) + ^a FROM t",
        "SELECT a, b FROM t GROUP BY a, ^sum(b)",
        "SELECT ^x.a FROM t",
        "SELECT * FROM t WHERE ^a",
        "SELECT a FROM t WHERE b = ^'x'",
        "SELECT a FROM t WHERE (a, b) = ^5",
        "SELECT a FROM t WHERE ^sum(a) > 1",
        "SELECT a FROM t WHERE ^row_number() OVER () = 1",
        "SELECT a FROM t ORDER BY ^7",
        "SELECT DISTINCT a FROM t ORDER BY a, ^b",
        "SELECT a FROM t UNION ^SELECT a, b FROM t",
        "SELECT a FROM t UNION SELECT a FROM t ORDER BY ^5",
        "SELECT a FROM t UNION SELECT a FROM t ORDER BY ^b",
        "SELECT a FROM t LIMIT -^1",
        "SELECT a FROM t LIMIT ^a",
        "SELECT a FROM t, ^t",
        "SELECT 1 FROM t JOIN ^t ON 1 = 1",
        "SELECT a FROM t JOIN u USING (^b)",
        "SELECT sum(a) OVER ^w FROM t",
        "SELECT ^sum(a) OVER (ROWS BETWEEN UNBOUNDED FOLLOWING AND CURRENT ROW) FROM t",
        "SELECT ^lag(a, 1, 2, 3) OVER (ORDER BY a) FROM t",
        "SELECT * EXCLUDE (^z) FROM t",
        "SELECT ^z.* FROM t",
        "SELECT (^SELECT a, b FROM t)",
        "SELECT a FROM t WHERE ^a IN (SELECT a, b FROM t)",
        "SELECT * FROM (VALUES (1, 2), (^3)) AS v",
        "SELECT * FROM (SELECT 1) AS ^v (a, b)",
        "WITH w AS (SELECT ^z FROM t) SELECT * FROM w",
        "SELECT * FROM ^generate_serie(1, 2)",
        "SELECT * FROM ^generate_series('a')",
        "^SELECT grouping(a) FROM t",
        "SELECT interval ^'x' day",
        "SELECT CASE WHEN ^a THEN 1 END FROM t",
        "SELECT 1 FROM t FULL JOIN ^u ON EXISTS (SELECT 1 FROM u v WHERE v.a = t.a AND v.x = u.x)",
        "INSERT INTO u (a, x) ^SELECT 1",
        "INSERT INTO u (a, ^a) VALUES (1, 2)",
    ] {
        let place = marked.find('^').unwrap() + 1;
        let message = error(&marked.replace('^', ""));
        assert!(message.ends_with(&format!(" at line 1, column {place}")), "{marked}: {message}");
    }
}

#[test]
fn near_names_are_meant() {
    for (sql, near) in [
        ("SELECT orders.o_ordrkey FROM orders", "o_orderkey"),
        ("SELECT odrers.o_orderkey FROM orders", "orders"),
        ("SELECT odrers.* FROM orders", "orders"),
        ("SELECT * EXCLUDE (o_ordrkey) FROM orders", "o_orderkey"),
        ("SELECT sum(a) OVER wnd FROM t WINDOW wind AS (ORDER BY a)", "wind"),
        ("SELECT 1 FROM orders JOIN lineitem USING (o_ordrkey)", "o_orderkey"),
        ("SELECT count(*) FROM generate_serie(1, 2)", "generate_series"),
    ] {
        let message = error(sql);
        assert!(message.contains(&format!("did you mean '{near}'?")), "{sql}: {message}");
    }
}

#[test]
fn dates_are_not_numbers() {
    for sql in [
        "SELECT a FROM t WHERE f > 19950101",
        "SELECT a FROM t WHERE f IN (1, 2)",
        "SELECT a FROM t WHERE g BETWEEN 1 AND 2",
        "SELECT CASE WHEN a = 1 THEN f ELSE 5 END FROM t",
        "SELECT a FROM t UNION SELECT f FROM t",
    ] {
        let message = error(sql);
        assert!(message.contains("a number"), "{sql}: {message}");
    }
}

#[test]
fn what_is_not_supported() {
    for (sql, part) in [
        (
            "WITH RECURSIVE r (n, p) AS (SELECT 1, NULL UNION ALL SELECT n + 1, n FROM r WHERE n < 3) SELECT n FROM r",
            "column 'p' of the recursive query 'r' has no type",
        ),
        ("SELECT a FROM t INTERSECT ALL BY NAME SELECT a FROM u", "not supported"),
        ("SELECT a AT TIME ZONE 'Europe/Nowhere' FROM t", "unknown time zone 'Europe/Nowhere'"),
        ("SELECT a FROM t FULL JOIN u USING (nowhere)", "column 'nowhere' does not exist on one side of the join"),
        ("SELECT t.a FROM t JOIN u ON t.b = u.x FULL JOIN u v USING (a)", "in USING is ambiguous"),
        ("SELECT t.a FROM t FULL JOIN u ON EXISTS (SELECT 1 FROM u v WHERE v.a = t.a AND v.x = u.x)", "references both sides"),
        ("SELECT ? FROM t", "placeholder"),
    ] {
        let message = error(sql);
        assert!(message.contains(part), "{sql}: {message}");
    }
}
