//! What is compiled once, and what is compiled again.

use std::collections::HashMap;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_columnstore::Options;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_plan::{Expr, Node, Query};

use super::*;
use crate::{Embedded, Error, Outcome, Session};

fn open(memory: usize) -> (tempfile::TempDir, Session) {
    let folder = tempfile::tempdir().unwrap();
    let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 2, memory).unwrap();
    (folder, Session::new(Arc::new(store)))
}

/// The last value that statements give, cast to a number.
fn number(session: &Session, sql: &str) -> i64 {
    let mut last = 0;
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } = outcome
            && let Some(rows) = batches.iter().find(|rows| rows.num_rows() > 0)
        {
            let column = arrow::compute::cast(rows.column(0), &arrow::datatypes::DataType::Int64).unwrap();
            last = column.as_primitive::<Int64Type>().value(0);
        }
        Ok::<(), Error>(())
    };
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap_or_else(|error| panic!("{sql}: {error}"));
    last
}

/// The same, and whether the statement was compiled.
fn counted(session: &Session, sql: &str) -> (i64, bool) {
    let before = session.store().plans().compilations();
    (number(session, sql), session.store().plans().compilations() > before)
}

fn cached_plan(session: &Session, sql: &str) -> Option<Query> {
    let shape = Shape::of(sql);
    session
        .writes()
        .queries()
        .cached(&shape, shape.literals(), None)
        .and_then(|(entry, own)| Some(entry.body.source()?.with_values(&own.values)))
}

#[test]
fn cached_plans_share_what_is_read_twice() {
    let (_folder, session) = open(1 << 26);
    number(&session, "CREATE TABLE t (a BIGINT, b BIGINT); INSERT INTO t VALUES (1, 1), (1, 2), (2, 5)");
    let sql = |a: u32| {
        format!(
            "WITH s AS (SELECT b, count(*) AS n FROM t WHERE a = {a} GROUP BY b) SELECT sum(x.n + y.n) FROM s x, s y WHERE x.b = y.b"
        )
    };
    assert_eq!([number(&session, &sql(1)), number(&session, &sql(2))], [4, 2]);
    let plan = cached_plan(&session, &sql(7)).unwrap();
    assert!(plan.subplans.iter().any(|subplan| matches!(subplan.kind, stoa_plan::SubplanKind::Shared(_))));
}

#[test]
fn calls_with_other_constants_share_a_plan_until_the_function_changes() {
    let (_folder, session) = open(1 << 26);
    number(
        &session,
        "CREATE TABLE t (a INT PRIMARY KEY, b BIGINT); INSERT INTO t VALUES (1, 10), (2, 20);
         CREATE FUNCTION rows_of(k SMALLINT) RETURNS TABLE AS RETURN SELECT b FROM t WHERE a = k;
         CREATE FUNCTION value_of(k BIGINT) RETURNS BIGINT RETURN (SELECT b FROM rows_of(k))",
    );
    for call in ["SELECT b FROM rows_of(#)", "SELECT value_of(#) AS b"] {
        assert_eq!(["1", "2"].map(|key| counted(&session, &call.replace('#', key))), [(10, true), (20, false)], "{call}");
    }
    number(&session, "CREATE OR REPLACE FUNCTION rows_of(k INT) RETURNS TABLE AS RETURN SELECT b + k AS b FROM t WHERE a = k");
    let value = |key: u32| counted(&session, &format!("SELECT value_of({key}) AS b"));
    assert_eq!([1, 2, 2].map(value), [(11, true), (22, true), (22, false)]);
}

#[test]
fn only_changes_of_its_own_objects_invalidate_a_plan() {
    let (_folder, session) = open(1 << 28);
    number(
        &session,
        "CREATE TABLE t (a BIGINT); CREATE TABLE u (a INT); CREATE VIEW v AS SELECT a FROM t; INSERT INTO t VALUES (1)",
    );
    let sum = "SELECT CAST(sum(a) AS BIGINT) FROM v";
    for (change, expected) in [
        ("SET @a = 1", (1, true)),
        ("INSERT INTO t VALUES (2); OPTIMIZE TABLE t FLUSH", (3, false)),
        ("ALTER TABLE u ADD COLUMN b INT; DROP TABLE u; CREATE DATABASE other", (3, false)),
        ("ALTER TABLE t ADD COLUMN b INT", (3, true)),
        ("CREATE OR REPLACE VIEW v AS SELECT a * 10 AS a FROM t", (30, true)),
        ("CREATE TABLE w AS SELECT 5 AS a; RENAME TABLE t TO u, w TO t", (50, true)),
        ("SET TIME ZONE 'Asia/Tokyo'", (50, true)),
        ("SET disabled_optimizers = 'sum_rewrite'", (50, true)),
        ("CREATE TEMPORARY TABLE x (a INT)", (50, true)),
        ("CREATE TEMPORARY VIEW v AS SELECT 7 AS a", (7, true)),
        ("CREATE OR REPLACE TEMPORARY VIEW v AS SELECT 8 AS a", (8, true)),
        ("DROP VIEW v; CREATE TEMPORARY TABLE v AS SELECT 9 AS a", (9, true)),
        ("DROP TABLE v; DROP TABLE x", (50, false)),
        ("USE other; CREATE TABLE v AS SELECT 4 AS a", (4, true)),
    ] {
        number(&session, change);
        assert_eq!([counted(&session, sum), counted(&session, sum)], [expected, (expected.0, false)], "after {change}");
    }
}

#[test]
fn a_plan_is_replaced_when_its_table_doubles_or_halves() {
    let (_folder, session) = open(1 << 28);
    number(&session, "CREATE TABLE t (a BIGINT)");
    // Volatile functions never run as point queries.
    let count = "SELECT count(*) FROM t WHERE random() < 2";
    for (rows, is_compiled) in [(0, true), (1900, false), (2000, true), (3900, false), (1100, false), (1000, true), (0, false)] {
        number(&session, &format!("DELETE FROM t; INSERT INTO t SELECT x FROM generate_series(1, {rows}) g(x)"));
        assert_eq!(counted(&session, count), (rows, is_compiled));
    }
}

#[test]
fn the_least_recently_used_shape_is_evicted() {
    let (_folder, session) = open(16 << 20);
    let sql = |at: usize| format!("SELECT 1 AS n{at}");
    for at in 0..600 {
        assert_eq!([counted(&session, &sql(at)).1, counted(&session, &sql(0)).1], [true, false]);
    }
    assert!((1 << 19..=1 << 20).contains(&session.store().plans().bytes()));
    assert_eq!([counted(&session, &sql(599)).1, counted(&session, &sql(1)).1], [false, true]);
}

#[test]
fn the_time_and_variables_are_parameters() {
    let (_folder, session) = open(1 << 28);
    number(
        &session,
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, ts TIMESTAMP); INSERT INTO t (ts) VALUES ('2024-01-02')",
    );
    number(&session, "CREATE VIEW recent AS SELECT * FROM t WHERE ts > now() - INTERVAL 1 DAY; SET TIME ZONE 'Europe/Paris'");
    for dialect in ["", "/* dialect: mysql */"] {
        for sql in [
            "SELECT count(*) FROM t WHERE ts > now() - INTERVAL 1 DAY",
            "SELECT count(*) FROM recent",
            "SELECT count(*) FROM t WHERE id = @id AND ts < now(6) + INTERVAL 1 YEAR",
            "SELECT count(*) FROM t WHERE coalesce(ts, now()) > current_date - INTERVAL 1 DAY",
            "SELECT @id, now(), now(3), @name, user(), last_insert_id(), @@auto_increment_offset",
            "SELECT id FROM t WHERE id = @id AND id = last_insert_id() FOR UPDATE",
        ] {
            let sql = [dialect, sql].concat();
            number(&session, "SET timestamp = 1704190000, @id = 1, @name = 'a'");
            assert_eq!(counted(&session, &sql), (1, true), "{sql}");
            number(&session, "SET timestamp = 1804190000, @id = 0, @name = 'b'");
            assert_eq!(counted(&session, &sql), (0, false), "{sql}");
        }
    }
    number(&session, "SET TIME ZONE 'UTC'");
    number(&session, "SELECT count(*) FROM recent");
    let plan = cached_plan(&session, "SELECT count(*) FROM recent").unwrap();
    let is_prunable = |left: &Expr, right: &Expr| matches!((left, right), (Expr::Column(..), Expr::Literal(_)));
    assert!(matches!(&plan.scans()[0].filters[..], [Expr::Binary { left, right, .. }] if is_prunable(left, right)));

    number(&session, "SET timestamp = DEFAULT");
    let early = number(&session, "SELECT now()");
    stoa_testing::let_time_pass("the clock advances", std::time::Duration::from_millis(2));
    assert!(matches!(counted(&session, "SELECT now()"), (later, false) if later > early));
}

#[test]
fn cached_plans_use_the_materialized_views_that_their_literals_match() {
    let (_folder, session) = open(1 << 28);
    number(&session, "CREATE TABLE t AS SELECT x % 2 AS kind, x % 5 AS site FROM generate_series(1, 1000) g(x)");
    let sql = |kind: u32, site: u32| format!("SELECT count(*) FROM t WHERE kind = {kind} AND site = {site}");
    let uses_view = |kind: u32| {
        assert_eq!(number(&session, &sql(kind, 1)), 100);
        let mut found = false;
        cached_plan(&session, &sql(kind, 2)).unwrap().root.walk(&mut |plan| {
            found |= matches!(&plan.node, Node::Aggregate(own) if matches!(own.phase, stoa_plan::Phase::View(_)));
        });
        found
    };
    assert!(!uses_view(1));
    number(&session, "CREATE MATERIALIZED VIEW odd AS SELECT site, count(*) AS n FROM t WHERE kind = 1 GROUP BY site");
    assert_eq!([0, 1, 0, 1].map(uses_view), [false, true, false, true]);
    number(&session, "DROP MATERIALIZED VIEW odd");
    assert!(!uses_view(1));
}

#[test]
fn changes_of_one_shape_share_a_plan() {
    let (_folder, session) = open(1 << 28);
    number(&session, "CREATE TABLE t (a INT PRIMARY KEY, n BIGINT, d DECIMAL(9,2), s TEXT)");
    number(&session, "INSERT INTO t SELECT x, x, 0, 'none' FROM generate_series(0, 9) g(x)");
    let plans = |sql: &str| {
        let (shape, writes) = (Shape::of(sql), session.writes());
        session.store().plans().get(&writes.queries().cache_key(&shape).unwrap().0).map_or(0, |all| all.len())
    };
    let update = "UPDATE t SET n = n + ?, d = ?, s = ? WHERE a = ?";
    let prepared = session.prepare(update).unwrap();
    let literal = |ty, value| Literal { ty, value };
    for a in 0..5 {
        let int = |value| literal(stoa_plan::DataType::Int64, stoa_plan::Value::Int(value));
        let text = literal(stoa_plan::DataType::Utf8, stoa_plan::Value::Str(format!("s{a}")));
        let values = [int(a * 100), int(-a), text, int(a)];
        let none = &mut |_: Outcome| Ok::<(), Error>(());
        session.run_prepared(&prepared, &values, &CancelToken::default(), &Progress::default(), none).unwrap();
    }
    assert_eq!(plans(update), 1);
    assert_eq!(number(&session, "SELECT sum(n) FROM t"), 45 + 1000);
    assert_eq!(number(&session, "SELECT sum(d) FROM t"), -10);
    assert_eq!(number(&session, "SELECT count(*) FROM t WHERE s = 's' || a"), 5);
    number(&session, "UPDATE t SET n = n + 1, d = NULL, s = 'x' WHERE a = 9");
    assert_eq!(number(&session, "SELECT n FROM t WHERE s = 'x' AND d IS NULL"), 10);
    for a in 1..4 {
        number(&session, &format!("DELETE FROM t WHERE a = {a}"));
    }
    assert_eq!((plans("DELETE FROM t WHERE a = 0"), number(&session, "SELECT count(*) FROM t")), (1, 7));
}

#[test]
fn texts_of_one_shape_share_a_plan_where_it_is_right_for_both() {
    let (_folder, session) = open(1 << 28);
    number(&session, "CREATE TABLE t (a INT PRIMARY KEY, s TEXT, d DECIMAL(9,2), day DATE)");
    number(&session, "INSERT INTO t SELECT x, 'n' || x, x / 2.0, DATE '2024-01-01' + x FROM generate_series(-50, 50) g(x)");
    // A text, its result, and how often its shape has been compiled then.
    let cases = [
        ("SELECT a + 1 FROM t WHERE a = 17", 18, 1),
        ("SELECT a + 1 FROM t WHERE a = 18", 19, 1),
        ("SELECT a + 1 FROM t WHERE a = '19'", 20, 1),
        ("SELECT a + 2 FROM t WHERE a = 17", 19, 2),
        ("SELECT count(*) FROM t WHERE a = 3000000000", 0, 1),
        ("SELECT count(*) FROM t WHERE a = 3", 1, 2),
        ("SELECT count(*) FROM t WHERE a = 4", 1, 2),
        ("SELECT count(*) FROM t WHERE a = 4.5", 0, 3),
        ("SELECT count(*) FROM t WHERE a > 40 OR a = -7 AND s = 'n-7'", 11, 1),
        ("SELECT count(*) FROM t WHERE a > 48 OR a = -8 AND s = 'n-8'", 3, 1),
        ("SELECT count(*) FROM t WHERE day >= DATE '2024-02-01' AND d < 20.5", 10, 1),
        ("SELECT count(*) FROM t WHERE day >= DATE '2024-02-10' AND d < 20.25", 1, 1),
        ("SELECT count(*) FROM t WHERE a BETWEEN 1 AND 5", 5, 1),
        ("SELECT count(*) FROM t WHERE a BETWEEN 1 AND 6", 6, 1),
        ("SELECT count(*) FROM t WHERE a = 1 OR a = 2 OR a = 99", 2, 1),
        ("SELECT count(*) FROM t WHERE a = 1 OR a = 2 OR a = 3", 3, 1),
        ("SELECT count(*) FROM t WHERE 1 = 1", 101, 1),
        ("SELECT count(*) FROM t WHERE 1 = 2", 0, 2),
        ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a + 1 WHERE x.a = 5", 1, 1),
        ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a + 1 WHERE x.a = 50", 0, 1),
        ("SELECT count(*) + (SELECT count(*) FROM t WHERE a = 3) AS n FROM t WHERE a = 3", 2, 1),
        ("SELECT count(*) + (SELECT count(*) FROM t WHERE a = 3) AS n FROM t WHERE a = 99", 1, 1),
        ("SELECT (SELECT count(*) FROM t WHERE a = 3) + (SELECT count(*) FROM t WHERE a = 3)", 2, 1),
        ("SELECT (SELECT count(*) FROM t WHERE a = 3) + (SELECT count(*) FROM t WHERE a = 99)", 1, 2),
        ("SELECT count(*) FROM t WHERE (a, s) > (48, 'a')", 3, 1),
        ("SELECT count(*) FROM t WHERE (a, s) > (49, 'a')", 2, 1),
        ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a WHERE (x.a, x.s) > (48, 'a')", 3, 1),
        ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a WHERE (x.a, x.s) > (49, 'a')", 2, 1),
        ("SELECT a FROM t WHERE a > 5 ORDER BY a LIMIT 1", 6, 1),
        ("SELECT a FROM t WHERE a > 7 ORDER BY a LIMIT 1", 8, 1),
        ("SELECT greatest(5, 3) FROM t WHERE a = greatest(5, 3)", 5, 1),
        ("SELECT greatest(5, 3) FROM t WHERE a = greatest(2, 3)", 5, 2),
        ("SELECT count(*) FROM t WHERE a IN (1, 2, 99)", 2, 1),
        ("SELECT count(*) FROM t WHERE a IN (-1, 2, 3)", 3, 1),
        ("SELECT count(*) FROM t WHERE a IN (4, 5)", 2, 1),
        ("SELECT count(*) FROM t WHERE a IN (4, 5, 6, 7)", 4, 2),
        ("SELECT a + 1e1 FROM t WHERE a NOT IN (1, 2, 3) AND a > 0 ORDER BY a LIMIT 01", 14, 1),
        ("SELECT a + 1e1 FROM t WHERE a NOT IN (1, 2) AND a > 0 ORDER BY a LIMIT 01", 13, 1),
        ("SELECT a + 1e1 FROM t WHERE a NOT IN (1, 2) AND a > 0 ORDER BY a LIMIT 02", 13, 2),
        ("SELECT a IN (1, 2, 3) FROM t WHERE a = 3", 1, 1),
        ("SELECT a IN (1, 2) FROM t WHERE a = 3", 0, 2),
        ("SELECT count(*) FROM t WHERE 5 BETWEEN a AND a + 1", 2, 1),
        ("SELECT count(*) FROM t WHERE 4 BETWEEN a AND a + 1", 2, 2),
        ("SELECT a FROM t WHERE a = 1 FOR UPDATE", 1, 1),
        ("/* job */ SELECT a FROM t WHERE a = -2 FOR UPDATE;", -2, 1),
    ];
    let mut plans: HashMap<String, usize> = HashMap::new();
    for (sql, expected, count) in cases {
        for _ in 0..2 {
            let ((found, is_compiled), plans) =
                (counted(&session, sql), plans.entry(Shape::of(sql).key().to_owned()).or_default());
            *plans += usize::from(is_compiled);
            assert_eq!((found, *plans), (expected, count), "{sql}");
        }
    }
    number(&session, "ALTER TABLE t ADD COLUMN more INT");
    assert_eq!(number(&session, "SELECT a + 1 FROM t WHERE a = 20"), 21);
}

/// The statements of TPC-C, sysbench and typical applications. `{n}` is a number, `{d}` an amount, `{s}` a string and `{t}` a time.
const TRANSACTIONAL: [&str; 30] = [
    "SELECT c FROM customer WHERE w = {n} AND d = {n} AND family = {s} ORDER BY data",
    "SELECT balance, tax FROM customer JOIN warehouse USING (w) WHERE w = {n} AND d = {n} AND c = {n}",
    "SELECT balance, data FROM customer WHERE w = {n} AND d = {n} AND c = {n} FOR UPDATE",
    "SELECT c FROM customer WHERE w = {n} AND d = {n} ORDER BY c LIMIT 1 FOR UPDATE",
    "SELECT id FROM orders WHERE status = {s} ORDER BY due, id LIMIT 1 FOR UPDATE SKIP LOCKED",
    "SELECT count(DISTINCT i) FROM line JOIN customer s USING (w) WHERE w = {n} AND line.d = {n} AND o >= {n} AND o < {n} AND s.payments < {n}",
    "SELECT sum(amount) FROM line WHERE w = {n} AND d = {n} AND o = {n}",
    "SELECT * FROM orders WHERE id = {n} AND created < NOW()",
    "SELECT * FROM orders WHERE id IN ({n}, {n}, {n}) ORDER BY id",
    "SELECT id FROM orders WHERE due BETWEEN {t} AND {t} ORDER BY id",
    "SELECT * FROM orders WHERE id > {n} ORDER BY id LIMIT 20",
    "UPDATE warehouse SET ytd = ytd + {d} WHERE w = {n}",
    "UPDATE customer SET balance = balance - {d}, payments = payments + 1, data = {s} WHERE w = {n} AND d = {n} AND c = {n}",
    "UPDATE customer SET payments = {n}, balance = {d} WHERE w = {n} AND d = {n} AND c = {n}",
    "UPDATE line SET delivered = now() WHERE w = {n} AND d = {n} AND o = {n}",
    "UPDATE line SET delivered = {t} WHERE w = {n} AND d = {n} AND o = {n}",
    "UPDATE orders SET total = total + 1, due = NOW() WHERE id = {n}",
    "UPDATE orders SET status = {s}, touched = NOW() WHERE id = @id",
    "DELETE FROM line WHERE w = {n} AND d = {n} AND o = {n}",
    "INSERT INTO line VALUES ({n}, {n}, {n}, {n}, NULL, {d})",
    "INSERT INTO line (w, d, o, i, delivered) VALUES ({n}, {n}, {n}, -{n}, {t}){rows}",
    "INSERT INTO line VALUES ({n}, {n}, {n}, last_insert_id(), now(), {d})",
    "INSERT INTO orders (status, created, due) VALUES ({s}, NOW(), NOW())",
    "INSERT INTO orders (status, total) VALUES ({s}, {d})",
    "INSERT INTO warehouse VALUES ({n}, 0, 1) ON DUPLICATE KEY UPDATE ytd = ytd + {n}",
    "INSERT INTO warehouse (w) VALUES ({n}) ON CONFLICT (w) DO UPDATE SET tax = {n} RETURNING tax",
    "REPLACE INTO warehouse VALUES ({n}, {d}, {d})",
    "INSERT INTO line (w, d, o, i) SELECT w, d, c, payments FROM customer WHERE w = {n} AND c = -{n}",
    "MERGE INTO warehouse t USING (SELECT w FROM customer WHERE c = {n} LIMIT 1) s ON t.w = s.w WHEN MATCHED THEN UPDATE SET tax = {n}",
    "/* trace {n} */ DELETE FROM orders WHERE id = -{n};",
];

#[test]
fn transactional_statements_are_compiled_once() {
    let (_folder, session) = open(1 << 28);
    let tables = "CREATE TABLE warehouse (w INT PRIMARY KEY, ytd DECIMAL(12,2), tax DECIMAL(9,2));
        CREATE TABLE customer (w INT, d INT, c INT, family VARCHAR(16), balance DECIMAL(12,2), payments INT, data TEXT, PRIMARY KEY (w, d, c));
        CREATE TABLE line (w INT, d INT, o INT, i INT, delivered DATETIME, amount DECIMAL(6,2), PRIMARY KEY (w, d, o));
        CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, status VARCHAR(10), total DECIMAL(9,2), due DATETIME,
            created DATETIME DEFAULT CURRENT_TIMESTAMP, touched TIMESTAMP DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP);
        INSERT INTO orders (status) VALUES ('first')";
    number(&session, &format!("/* dialect: mysql */{tables}"));
    let (mut next, mut repeated) = (0, vec![]);
    for dialect in ["", "/* dialect: mysql */"] {
        for (round, template) in (0..3).flat_map(|round| TRANSACTIONAL.map(|template| (round, template))) {
            let mut sql = dialect.to_owned() + &template.replace("{rows}", &", ({n}, {n}, {n}, NULL, NULL)".repeat(round));
            while sql.contains('{') {
                next += 1;
                let amount = format!("{}.25", [7, 1234, 56][round]);
                sql = sql.replacen("{n}", &next.to_string(), 1).replace("{d}", &amount).replace("{s}", &format!("'s{next}'"));
                sql = sql.replace("{t}", &format!("'2024-01-0{} 10:00:00'", round + 1));
            }
            number(&session, &format!("SET @id = {next}, timestamp = {}", 1_704_190_000 + next));
            let before = session.store().plans().compilations();
            session.run(&sql, &CancelToken::default(), &Progress::default(), &mut |_| Ok::<(), Error>(())).expect(&sql);
            repeated.extend((round > 0 && session.store().plans().compilations() > before).then_some(sql));
        }
    }
    assert!(repeated.is_empty(), "{repeated:#?}");
}

#[test]
fn a_cached_write_has_one_time_and_obeys_the_modes_of_its_session() {
    let (_folder, session) = open(1 << 28);
    let table =
        "CREATE TABLE t (id INT PRIMARY KEY, n INT, a DATETIME(6), b DATETIME(6) DEFAULT now(6) ON UPDATE CURRENT_TIMESTAMP(6))";
    number(&session, &format!("/* dialect: mysql */{table}"));
    for id in 0..3 {
        assert_eq!(counted(&session, &format!("INSERT INTO t (id, a) VALUES ({id}, now())")).1, id == 0);
        assert_eq!(number(&session, "SELECT count(DISTINCT a) FROM t WHERE a = b"), id + 1);
    }
    for id in 0..3 {
        assert_eq!(counted(&session, &format!("UPDATE t SET a = now(), n = 1 WHERE id = {id}")).1, id == 0);
    }
    assert_eq!(number(&session, "SELECT count(DISTINCT a) FROM t WHERE a = b"), 3);

    let update = "UPDATE t SET n = n + 1";
    let error =
        || session.run(update, &CancelToken::default(), &Progress::default(), &mut |_| Ok::<(), Error>(())).unwrap_err().cause();
    number(&session, update);
    number(&session, "SET autocommit = 0");
    assert!(!counted(&session, update).1);
    number(&session, "ROLLBACK; SET autocommit = 1; BEGIN READ ONLY");
    assert_eq!(error(), stoa_error::Cause::ReadOnly);
    number(&session, "ROLLBACK; SET sql_safe_updates = ON");
    assert_eq!(error(), stoa_error::Cause::UnsafeUpdate);
    assert_eq!(number(&session, "SELECT sum(n) FROM t"), 6);
}
