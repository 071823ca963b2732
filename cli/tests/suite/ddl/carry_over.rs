//! Open transactions and loads survive the changes that only touch metadata.

use stoa_engine::Session;

use super::{embedded_and_on_leaves, ok, run};

const TABLES: &str =
    "CREATE OR REPLACE TABLE u (id INT PRIMARY KEY); CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, a INT, b TEXT, e INT UNIQUE);
    INSERT INTO t SELECT i, i, 'old', i FROM range(1, 5) r (i); OPTIMIZE TABLE t FLUSH; INSERT INTO t VALUES (5, 5, 'old', 5)";
const CHANGE: &str =
    "ALTER TABLE t ADD x INT NOT NULL DEFAULT 7 FIRST, DROP b, MODIFY a BIGINT; ALTER TABLE t RENAME COLUMN a TO n";
const ROWS: &str = "SELECT x, id, n FROM t ORDER BY id";
const BEGINS: [&str; 4] = [
    "BEGIN",
    "BEGIN ISOLATION LEVEL READ COMMITTED",
    "BEGIN ISOLATION LEVEL SERIALIZABLE",
    "SET innodb_snapshot_isolation = OFF; BEGIN",
];

/// Runs a test with the tables, a session that alters them and one that has begun a transaction, at each isolation level.
fn in_transactions(test: impl Fn(&Session, &Session, &str)) {
    embedded_and_on_leaves(|session| {
        for begin in BEGINS {
            let open = Session::new(session.store());
            ok(session, &format!("{TABLES}; SET ddl_wait_timeout = '600s'"));
            ok(&open, begin);
            test(session, &open, begin);
        }
    });
}

#[test]
fn a_commit_converts_its_rows() {
    in_transactions(|session, open, begin| {
        ok(open, "SELECT * FROM t WHERE id = 3 FOR UPDATE; UPDATE t SET a = a * 10 WHERE id IN (1, 5)");
        ok(open, "DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (6, 6, 'new', 6)");
        ok(session, CHANGE);
        ok(open, "COMMIT");
        assert_eq!(ok(session, ROWS), ["7,1,10", "7,3,3", "7,4,4", "7,5,50", "7,6,6"], "{begin}");
    });
}

#[test]
fn a_transaction_continues_with_its_changes_and_savepoints() {
    in_transactions(|session, open, begin| {
        ok(open, "SELECT * FROM t; INSERT INTO t VALUES (6, 6, 'new', 6); SAVEPOINT s; DELETE FROM t WHERE id < 5");
        ok(session, CHANGE);
        assert_eq!(ok(open, ROWS), ["7,5,5", "7,6,6"], "{begin}");
        assert!(run(open, "INSERT INTO t VALUES (1, 9, 9, 6)").unwrap_err().to_string().contains("duplicate"), "{begin}");
        ok(open, "ROLLBACK TO s; UPDATE t SET x = 8, n = 5000000000 WHERE id > 4; DELETE FROM t WHERE id < 4; COMMIT");
        assert_eq!(ok(session, ROWS), ["7,4,4", "8,5,5000000000", "8,6,5000000000"], "{begin}");
    });
}

#[test]
fn a_first_use_sees_the_new_definition_and_the_old_snapshot() {
    in_transactions(|session, open, begin| {
        ok(open, "SELECT * FROM u; INSERT INTO u VALUES (1)");
        ok(session, &format!("{CHANGE}; DELETE FROM t WHERE id = 1"));
        let rows = if begin.contains("COMMITTED") { "4,28" } else { "5,35" };
        assert_eq!(ok(open, "SELECT count(*), sum(x) FROM t"), [rows], "{begin}");
        let committed = run(open, "INSERT INTO t VALUES (1, 9, 9, 9); COMMIT");
        assert_eq!(committed.is_err(), begin.contains("SERIALIZABLE"), "{begin}: {committed:?}");
    });
}

#[test]
fn conflicts_are_found_across_a_change() {
    embedded_and_on_leaves(|session| {
        for (own, other) in [
            ("INSERT INTO t VALUES (6, 6, 'new', 6)", "INSERT INTO t VALUES (0, 6, 0, 0)"),
            ("INSERT INTO t VALUES (6, 6, 'new', 6)", "INSERT INTO t VALUES (0, 9, 0, 6)"),
            ("UPDATE t SET a = 0 WHERE id = 5", "UPDATE t SET n = 1 WHERE id = 5; OPTIMIZE TABLE t FULL"),
        ] {
            let open = Session::new(session.store());
            ok(session, TABLES);
            ok(&open, &format!("BEGIN; {own}"));
            ok(session, &format!("{CHANGE}; {other}"));
            assert!(run(&open, "COMMIT").unwrap_err().is_conflict(), "{other}");
        }
    });
}

#[test]
fn loads_convert_their_rows() {
    embedded_and_on_leaves(|session| {
        for begin in ["SELECT 1", "BEGIN"] {
            let open = Session::new(session.store());
            ok(session, &format!("{TABLES}; SET ddl_wait_timeout = '600s'"));
            ok(&open, begin);
            let mut load = open.load("t").unwrap();
            load.push(&open.query("SELECT 6, 60, 'new', 6", &Default::default()).unwrap().batches[0]).unwrap();
            ok(session, CHANGE);
            assert_eq!(load.finish().unwrap(), 1);
            ok(&open, "COMMIT");
            assert_eq!(ok(session, "SELECT * FROM t WHERE id = 6"), ["7,6,60,6"], "{begin}");
        }
    });
}

#[test]
fn a_load_does_not_reach_another_table_of_the_same_name() {
    const COLUMNS: &str = "(id INT PRIMARY KEY, g INT AS (id * 2))";
    embedded_and_on_leaves(|session| {
        for change in [
            format!("DROP TABLE t; CREATE TABLE t {COLUMNS}"),
            format!("DROP TABLE t; CREATE TABLE t {COLUMNS}; ALTER TABLE t ADD x INT"),
            format!("CREATE TABLE u {COLUMNS}; DROP TABLE t; ALTER TABLE u RENAME TO t"),
        ] {
            let open = Session::new(session.store());
            ok(session, "CREATE TABLE t (id INT PRIMARY KEY, n INT); SET ddl_wait_timeout = 0");
            ok(&open, "BEGIN ISOLATION LEVEL READ COMMITTED");
            let mut load = open.load("t").unwrap();
            load.push(&open.query("SELECT 1, 5", &Default::default()).unwrap().batches[0]).unwrap();
            ok(session, &change);
            assert!(load.finish().is_err(), "{change}");
            ok(&open, "ROLLBACK");
            ok(session, "DROP TABLE t");
        }
    });
}
