//! Session functions in views, defaults and constraints belong to the session that uses them.

use stoa_engine::{ClientConnection, Session};
use stoa_exec::CancelToken;

use super::Database;

const MYSQL: &str = "/* dialect: mysql */";

impl Database {
    fn log_in(&mut self, user: &str, id: u32) {
        let connection = ClientConnection { id, account: format!("{user}@host"), found_rows: false, status: Box::new(Vec::new) };
        self.session = Session::new(self.session.store()).for_mysql().with_connection(connection);
    }

    fn mysql(&self, sql: &str) -> String {
        self.ok(&format!("{MYSQL} {sql}")).values.join(" ")
    }

    fn refuses(&self, sql: &str, why: &str) {
        let error = self.run(&format!("{MYSQL} {sql}"), &[], &CancelToken::default()).unwrap_err().to_string();
        assert!(error.contains(why), "{sql}: {error}");
    }
}

#[test]
fn views_see_their_reader_and_capture_variables() {
    let mut database = Database::new();
    database.log_in("creator", 1);
    database.mysql("SET @n = 7");
    database.mysql("CREATE DEFINER = CURRENT_USER() VIEW v AS SELECT user() u, current_user() c, connection_id() i, @n n FROM t");
    database.mysql("CREATE VIEW w AS SELECT * FROM v");
    for (user, id) in [("ada", 2), ("bob", 3)] {
        database.log_in(user, id);
        assert_eq!(database.mysql("SELECT * FROM w"), format!("{user}@host {user}@host {id} 7"));
    }
    assert_eq!(database.mysql("SELECT count(*) FROM information_schema.columns WHERE table_name = 'w'"), "4");
    assert_eq!(database.mysql("SET @forwarded_user = 'ada@host'; SELECT u FROM v"), "bob@host");
}

#[test]
fn defaults_and_checks_see_the_writer() {
    let mut database = Database::new();
    database.log_in("creator", 1);
    database.mysql("CREATE TABLE log (a INT, who TEXT DEFAULT (user()), i INT, CHECK (who = session_user()))");
    database.mysql("ALTER TABLE log ALTER i SET DEFAULT (connection_id())");
    for (user, id) in [("ada", 2), ("bob", 3)] {
        database.log_in(user, id);
        database.mysql("DELETE FROM log");
        for insert in [
            "INSERT INTO log (a) VALUES (1)",
            "INSERT INTO log VALUES (1, DEFAULT, DEFAULT)",
            "INSERT INTO log (a) SELECT a FROM t",
        ] {
            database.mysql(insert);
            database.ok(insert);
        }
        assert_eq!(database.mysql("SELECT who, i, count(*) FROM log GROUP BY 1, 2"), format!("{user}@host {id} 6"));
        database.refuses("INSERT INTO log (who) VALUES ('creator@host')", "session_user()");
    }
    database.mysql("ALTER TABLE log RENAME COLUMN who TO writer; ALTER TABLE log ADD added TEXT DEFAULT (user())");
    assert_eq!(database.mysql("SELECT DISTINCT added FROM log"), "bob@host");
}

#[test]
fn shared_values_cannot_depend_on_a_session() {
    let database = Database::new();
    for call in ["user()", "connection_id()", "row_count()", "found_rows()", "version()"] {
        database.refuses(&format!("CREATE TABLE g (a INT, b TEXT AS (concat(a, {call})))"), "must be immutable");
        database.refuses(&format!("CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM t WHERE a = {call}"), "session function");
    }
}

#[test]
fn defaults_have_values_without_a_connection() {
    let database = Database::new();
    database.mysql("CREATE TABLE log (a INT, who TEXT NOT NULL DEFAULT (user()), i INT NOT NULL DEFAULT (connection_id()))");
    database.ok("INSERT INTO log (a) VALUES (1)");
    assert_eq!(database.mysql("SELECT * FROM log"), "1 root 0");
}

#[test]
fn alter_table_keeps_the_rows_of_other_writers() {
    let mut database = Database::new();
    database.log_in("ada", 1);
    database.mysql("CREATE TABLE log (a INT, n DOUBLE, who VARCHAR(50), CONSTRAINT own CHECK (who = user() AND n > 0))");
    database.mysql("INSERT INTO log VALUES (1, 0.25, user()); ALTER TABLE log ADD CONSTRAINT same CHECK (who <=> user())");
    database.log_in("bob", 2);
    database.mysql("ALTER TABLE log MODIFY a TEXT");
    database.mysql("ALTER TABLE log MODIFY a DOUBLE AS (n * 2) STORED");
    database.mysql("ALTER TABLE log MODIFY n DECIMAL(5, 2)");
    database.refuses("ALTER TABLE log MODIFY n INT", "own");
    database.refuses("ALTER TABLE log MODIFY n DOUBLE, ADD CONSTRAINT added CHECK (who = user())", "added");
    database.refuses("INSERT INTO log (n, who) VALUES (1, 'ada@host')", "user()");
    assert_eq!(database.mysql("SELECT n, who FROM log"), "0.25 ada@host");
}

#[test]
fn a_column_can_be_converted_under_any_predicate_on_the_session() {
    for predicate in [
        "who <=> user()",
        "NOT (coalesce(user(), '') <> who)",
        "(who BETWEEN user() AND 'z') IS TRUE",
        "who BETWEEN 'a' AND ifnull(user(), '')",
        "CASE WHEN who = user() AND n > 0 THEN TRUE ELSE FALSE END",
    ] {
        let mut database = Database::new();
        database.log_in("ada", 1);
        database
            .mysql(&format!("CREATE TABLE log (n DOUBLE, who TEXT, CONSTRAINT own CHECK (({predicate} AND n > 0) OR n > 9))"));
        database.mysql("INSERT INTO log VALUES (0.25, user())");
        database.log_in("bob", 2);
        database.mysql("ALTER TABLE log MODIFY who VARCHAR(40), MODIFY n DECIMAL(5, 2)");
        database.refuses("ALTER TABLE log MODIFY n INT", "own");
    }
}

#[test]
fn pipelines_read_defaults() {
    let (mut database, folder) = (Database::new(), tempfile::tempdir().unwrap());
    let file = folder.path().join("rows.csv");
    std::fs::write(&file, "1\n").unwrap();
    database.log_in("root", 1);
    database.mysql("CREATE TABLE log (a INT PRIMARY KEY, who TEXT NOT NULL DEFAULT (user()))");
    let create = format!("CREATE PIPELINE p AS LOAD DATA FS '{}' INTO TABLE log (a)", file.display());
    for clause in ["", "SET who = DEFAULT", "WHERE who <> ''", "ON DUPLICATE KEY UPDATE who = DEFAULT"] {
        database.mysql("DELETE FROM log");
        if clause.starts_with("ON") {
            database.mysql("INSERT INTO log VALUES (1, 'old')");
        }
        database.mysql(&format!("{create} {clause}"));
        database.mysql("START PIPELINE p FOREGROUND; DROP PIPELINE p");
        assert_eq!(database.mysql("SELECT a, left(who, 4) FROM log"), "1 root", "{clause}");
    }
    database.refuses(&format!("{create} SET who = user()"), "session function in a pipeline");
}
