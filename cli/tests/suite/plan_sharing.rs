//! Statements that differ only in values share a plan, and have the results that their own plans would.

use stoa_engine::Session;
use stoa_error::Cause;

use crate::ddl::{embedded_and_on_leaves, ok, run};

const MYSQL: &str = "/* dialect: mysql */";

/// Runs a statement with each value in place of `#`. Returns all rows, and the number of compilations.
fn each(session: &Session, template: &str, values: &[&str]) -> (String, u64) {
    let before = session.store().plans().compilations();
    let rows: Vec<_> = values.iter().flat_map(|value| ok(session, &template.replace('#', value))).collect();
    (rows.join(" "), session.store().plans().compilations() - before)
}

#[test]
fn like_patterns() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (s TEXT PRIMARY KEY, c TEXT COLLATE utf8mb4_general_ci)");
        ok(session, "INSERT INTO t VALUES ('ab', 'ab'), ('Ac', 'Ac'), ('b', 'b')");
        let patterns = ["a%", "A_", "B%", "%b", "%C"];
        assert_eq!(each(session, "SELECT count(*) FROM t WHERE s LIKE '#'", &patterns), ("1 1 0 2 0".into(), 2));
        assert_eq!(each(session, &format!("{MYSQL}SELECT count(*) FROM t WHERE c LIKE '#'"), &patterns), ("2 2 1 2 1".into(), 2));
        assert_eq!(each(session, "SELECT count(*) FROM t JOIN t u USING (c) WHERE t.s LIKE '#'", &patterns).1, 5);
        ok(session, "SET sql_safe_updates = ON");
        assert_eq!(each(session, "DELETE FROM t WHERE s LIKE '#' RETURNING s", &["x%", "A%"]), ("Ac".into(), 1));
        assert_eq!(run(session, "DELETE FROM t WHERE s LIKE '%b' RETURNING s").unwrap_err().cause(), Cause::UnsafeUpdate);
    });
}

#[test]
fn a_condition_in_every_branch_has_the_same_parameters() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t AS SELECT i % 10 AS a, i // 10 AS b FROM range(100) r(i)");
        let sql = |other: &str| format!("SELECT sum(a) FROM t WHERE a = # AND b < 1 OR a = {other} AND b > 7");
        assert_eq!(each(session, &sql("5"), &["2", "3"]), ("12 13".into(), 1));
        assert_eq!(each(session, &sql("#"), &["2", "3", "4"]), ("6 9 12".into(), 1));
        assert_eq!(each(session, &sql("5"), &["4", "5"]), ("14 15".into(), 0));
        let keys = "SELECT count(*) FROM t WHERE a = 1 AND b = # OR a = 1 AND b = 2 OR a = 1 AND b = 3";
        assert_eq!(each(session, keys, &["0", "1", "2", "3"]), ("3 3 2 2".into(), 1));
        let lists = "SELECT count(*) FROM t WHERE a IN (#) AND b = 0 OR a IN (1, 2, 3) AND b = 9";
        assert_eq!(each(session, lists, &["1, 2, 3", "1, 2", "2, 3", "1, 2, 2", "4, 5, 3"]).0, "6 5 5 5 6");
    });
}

#[test]
fn lists_of_shard_keys_find_their_rows_in_every_partition() {
    embedded_and_on_leaves(|session| {
        ok(
            session,
            "CREATE TABLE t (id BIGINT, s TEXT COLLATE utf8mb4_general_ci, PRIMARY KEY (id)); CREATE TABLE u (s TEXT COLLATE utf8mb4_general_ci PRIMARY KEY)",
        );
        ok(session, "INSERT INTO t SELECT i, concat('k', i) FROM range(40000) r(i); INSERT INTO u SELECT s FROM t");
        ok(
            session,
            "OPTIMIZE TABLE t FLUSH; OPTIMIZE TABLE u FLUSH; INSERT INTO t VALUES (-1, 'k5'); DELETE FROM t WHERE id = 7",
        );
        let lists = ["1, 2", "-1, 7, 39999", "3, 3, 4, 5, 6, 8, 9, 10, 50000"];
        assert_eq!(each(session, "SELECT sum(id) FROM t WHERE id IN (#)", &lists).0, "3 39998 45");
        assert_eq!(each(session, "SELECT sum(id) FROM t WHERE id IN (#) AND id IN (2, 3, 9, 39999)", &lists).0, "2 39999 12");
        assert_eq!(each(session, "SELECT count(*) FROM t JOIN u USING (s) WHERE id IN (#)", &lists).0, "2 2 7");
        assert_eq!(ok(session, "SELECT count(*) FROM u WHERE s IN ('K1', 'k2 ', 'k3', 'k4', 'x')"), ["4"]);
    });
}

#[test]
fn pages_with_joins() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (id INT PRIMARY KEY, n INT) AS SELECT i AS id, i // 2 AS n FROM range(100) r(i)");
        let bounds = ["3", "48", "99"];
        let page = |rest: &str| each(session, &format!("SELECT {rest} LIMIT 1"), &bounds);
        assert_eq!(page("u.n FROM t LEFT JOIN t u ON u.id = t.n WHERE t.id > # ORDER BY t.id"), ("1 12".into(), 1));
        assert_eq!(page("(SELECT count(*) FROM t u WHERE u.n = t.id) FROM t WHERE id > # ORDER BY id"), ("2 2".into(), 1));
        // The bound decides the order of these joins.
        assert_eq!(page("u.n FROM t JOIN t u ON u.id = t.n WHERE t.id > # ORDER BY t.id"), ("1 12".into(), 3));
        assert_eq!(page("u.n FROM t LEFT JOIN t u ON u.id = t.n WHERE t.id > # ORDER BY u.n"), ("1 12".into(), 3));
    });
}

/// Orders have no sequence, whose own statements would be counted whenever it reserves more values.
const SHOP: &str = "
    CREATE TABLE users (id BIGINT AUTO_INCREMENT PRIMARY KEY, email VARCHAR(80) COLLATE utf8mb4_general_ci NOT NULL UNIQUE, logins INT);
    CREATE TABLE orders (id BIGINT PRIMARY KEY, user_id BIGINT NOT NULL, total DECIMAL(10,2), due DATETIME NOT NULL,
        code VARCHAR(16) COLLATE utf8mb4_general_ci, KEY by_user (user_id, due), KEY by_due (due), KEY by_code (code));
    CREATE TABLE items (order_id BIGINT, line INT, product_id INT NOT NULL, PRIMARY KEY (order_id, line));
    CREATE TABLE products (id INT PRIMARY KEY, sold INT);
    INSERT INTO users SELECT i + 1, concat('u', i), 0 FROM range(900) r(i);
    INSERT INTO orders (id, user_id, due, code) SELECT i + 1, i + 1, '2020-01-01', concat('c', i) FROM range(900) r(i);
    INSERT INTO items SELECT i DIV 4 + 1, i % 4, i + 1 FROM range(900) r(i);
    INSERT INTO products SELECT i + 1, 0 FROM range(900) r(i)";

/// Statements of an application, each with an index in its plan.
const SHOP_STATEMENTS: [(&str, &str); 22] = [
    ("SELECT * FROM orders WHERE id = #", "PRIMARY (id)"),
    ("SELECT * FROM orders WHERE id = # AND due < NOW()", "PRIMARY (id)"),
    ("SELECT * FROM users WHERE email = 'u#'", "email (email)"),
    ("SELECT * FROM orders WHERE id IN (#, 1#, 2#) ORDER BY id", "PRIMARY (id)"),
    ("SELECT line FROM items WHERE order_id = # ORDER BY line", "PRIMARY (order_id)"),
    ("SELECT id FROM orders WHERE due BETWEEN '2020-01-01 00:00:#' AND '2020-01-01 00:01:#' ORDER BY id", "by_due (due)"),
    ("SELECT id FROM orders WHERE code LIKE 'c#%' ORDER BY id", "by_code (code)"),
    ("SELECT id FROM orders WHERE user_id = # ORDER BY due DESC LIMIT 5", "by_user (user_id, due) in descending"),
    ("SELECT * FROM orders WHERE id > # ORDER BY id LIMIT 20", "PRIMARY (id) in ascending"),
    ("SELECT * FROM orders WHERE due > '2020-01-01 00:00:#' ORDER BY due, id LIMIT 20", "by_due (due) in ascending"),
    ("SELECT id FROM users WHERE email > 'u#' ORDER BY email LIMIT 20", "email (email) in ascending"),
    ("SELECT total, email FROM orders o JOIN users u ON u.id = user_id WHERE o.id = #", "PRIMARY (id) by join keys"),
    (
        "SELECT o.id, line, sold FROM users u JOIN orders o ON user_id = u.id JOIN items ON order_id = o.id \
         JOIN products p ON p.id = product_id WHERE email = 'u#' ORDER BY 1, 2",
        "PRIMARY (order_id) by join keys",
    ),
    (
        "SELECT o.id, email FROM orders o LEFT JOIN users u ON u.id = user_id WHERE o.id > # ORDER BY o.id LIMIT 2",
        "PRIMARY (id) by join keys",
    ),
    (
        "SELECT u.id, (SELECT count(*) FROM orders WHERE user_id = u.id) FROM users u WHERE u.id > # ORDER BY u.id LIMIT 2",
        "by_user (user_id) by join keys",
    ),
    ("SELECT total FROM orders WHERE id = # FOR UPDATE", "PRIMARY (id)"),
    (
        "SELECT id FROM orders WHERE user_id = # ORDER BY due, id LIMIT 1 FOR UPDATE SKIP LOCKED",
        "by_user (user_id, due) in ascending",
    ),
    ("UPDATE orders SET total = total + 1, due = NOW() WHERE id = #", "PRIMARY (id)"),
    ("UPDATE users SET logins = logins + 1 WHERE id = #", "PRIMARY (id)"),
    ("DELETE FROM items WHERE order_id = #", "PRIMARY (order_id)"),
    ("INSERT INTO orders (id, user_id, code, due) VALUES (10#, #, 'open', NOW())", ""),
    ("INSERT INTO products VALUES (#, 1) ON DUPLICATE KEY UPDATE sold = sold + #", ""),
];

#[test]
fn application_statements_have_one_plan_with_an_index() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{MYSQL}{SHOP}"));
        for (sql, index) in SHOP_STATEMENTS {
            each(session, &format!("{MYSQL}{sql}"), &["10", "11", "12", "13"]);
            assert_eq!(each(session, &format!("{MYSQL}{sql}"), &["31", "59", "42"]).1, 0, "{sql}");
            let plan = each(session, &format!("{MYSQL}EXPLAIN {sql}"), &["10"]).0;
            assert!(plan.contains(index), "{sql}: {plan}");
        }
    });
}

#[test]
fn assigned_values() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (s TEXT, b BLOB, n INT, flag BOOL); INSERT INTO t (n) VALUES (0)");
        let update = |list: &str, values: &[&str]| each(session, &format!("{MYSQL}UPDATE t SET {list}"), values);
        assert_eq!(update("b = X'#' RETURNING hex(b)", &["31", "00FF"]), ("31 00FF".into(), 1));
        assert_eq!(update("n = X'#' RETURNING n", &["01", "10"]), ("1 16".into(), 2));
        assert_eq!(update("flag = '#' RETURNING flag", &["1", "\0", "\x01"]).0, "true false true");
        assert_eq!(
            update("s = '#' RETURNING length(s)", &[&"a".repeat(70_000), &"b".repeat(20_000), "c"]),
            ("70000 20000 1".into(), 1)
        );
    });
}

#[test]
fn targets_in_the_default_schema() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (n INT)");
        let insert = |values: &[&str]| each(session, "INSERT INTO public.t VALUES #", values).1;
        assert_eq!(insert(&["(1)", "(2), (NULL)"]), 1);
        assert_eq!(each(session, "DELETE FROM public.t WHERE n = # RETURNING n", &["1", "2"]), ("1 2".into(), 1));
        for change in [
            "CREATE TEMPORARY TABLE u (n INT)",
            "CREATE TEMPORARY TABLE t (n INT)",
            "DROP TABLE t, u",
            "CREATE DATABASE public; CREATE TABLE public.t (n INT)",
        ] {
            ok(session, change);
            insert(&["(1)"]);
        }
        assert_eq!(ok(session, "SELECT sum(n) FROM t; SELECT sum(n) FROM public.t"), ["3", "1"]);
    });
}

#[test]
fn rows_with_the_current_time() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a TIMESTAMP, n INT, z TIMESTAMPTZ, b TIMESTAMP DEFAULT now()); SET TIME ZONE 'Asia/Tokyo'");
        let rows = [1, 2, 300].map(|rows| vec!["(NOW(6), 1, current_timestamp(6))"; rows].join(", "));
        let insert =
            |verb: &str| each(session, &format!("{verb} INTO t (a, n, z) VALUES #"), &rows.each_ref().map(String::as_str)).1;
        assert_eq!([insert("INSERT"), insert(&format!("{MYSQL}INSERT IGNORE"))], [1, 1]);
        ok(session, "SET plan_cache = OFF");
        insert("INSERT");
        assert_eq!(ok(session, "SELECT count(DISTINCT a), sum(n) FROM t WHERE a = b AND a = z"), ["9,909"]);
    });
}

#[test]
fn seeded_random_numbers_restart_with_each_statement() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{MYSQL}CREATE TABLE t (n INT, r DOUBLE DEFAULT (rand(3)))"));
        let insert = format!("{MYSQL}INSERT INTO t (n) VALUES (#) RETURNING concat(round(r, 3), '/', round(rand(5), 3))");
        assert_eq!(each(session, &insert, &["1", "2", "3"]).0, ["0.906/0.406"; 3].join(" "));
    });
}

#[test]
fn compiled_expressions_take_the_values_of_each_execution() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (k INT PRIMARY KEY, n BIGINT, d DECIMAL(20, 2), s TEXT)");
        ok(
            session,
            "INSERT INTO t VALUES (1, 5, 1.25, 'a'), (2, NULL, -3, 'a string of more than twelve bytes'), (3, 0, NULL, NULL)",
        );
        let values = ["1", "2", "3", "0", "7", "2147483647", "4"];
        for template in [
            "SELECT n + #, d * #, s || '#' FROM t WHERE k = 1",
            "SELECT k, n * #, CASE WHEN n > # THEN d ELSE # END FROM t WHERE k + n <> # OR s < '#' ORDER BY k",
            "SELECT k FROM t WHERE n <> 0 AND # % n < k ORDER BY k",
            "UPDATE t SET n = n + #, d = coalesce(d, #) - #.5, s = '#' WHERE k < 4 RETURNING k, n, d, s, n - #",
            "UPDATE t SET n = 10 % #, k = k + # + 3 WHERE k = 3 RETURNING k, n",
        ] {
            let [cached, compiled] = ["ON", "OFF"].map(|setting| {
                ok(session, &format!("SET plan_cache = {setting}"));
                values.map(|value| {
                    ok(session, "BEGIN");
                    let mut result = run(session, &template.replace('#', value)).map_err(|error| error.cause());
                    ok(session, "ROLLBACK");
                    result.iter_mut().for_each(|rows| rows.sort());
                    result
                })
            });
            assert!(cached[2].is_ok(), "{template}");
            assert_eq!(cached, compiled, "{template}");
        }
    });
}

#[test]
fn a_bad_value_has_one_error_with_and_without_the_cache() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (id INT PRIMARY KEY, i TINYINT, d DATE, u UUID, n INT)");
        ok(session, "INSERT INTO t (id) VALUES (1); SET timestamp = 1700000000");
        let values = [("i", "1000.5"), ("i", "now()"), ("d", "'x'"), ("d", "current_time"), ("u", "now()"), ("u", "1")];
        for (dialect, (column, value)) in values.into_iter().flat_map(|value| [("", value), (MYSQL, value)]) {
            for sql in [
                format!("{dialect}INSERT INTO t (id, {column}) VALUES (2, NULL), (3, {value})"),
                format!("{dialect}UPDATE t SET {column} = {value}, n = {column} IS NULL WHERE id = 1"),
            ] {
                let [cached, uncached] = ["ON", "OFF"].map(|setting| {
                    ok(session, &format!("SET plan_cache = {setting}"));
                    let error = run(session, &sql).unwrap_err();
                    (error.cause(), error.to_string())
                });
                assert_eq!(cached, uncached, "{sql}");
            }
        }
        let error = run(session, &format!("{MYSQL}UPDATE t SET i = x'31'")).unwrap_err();
        assert!(error.cause() == Cause::WrongNumber && error.to_string().contains("ambiguous"), "{error}");
    });
}
