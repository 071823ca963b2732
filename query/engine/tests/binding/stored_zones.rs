//! The time zones of stored expressions: tables that have none recorded, SHOW CREATE, and the warning of a TTL.

use super::Database;

#[test]
fn an_expression_without_a_zone_is_evaluated_only_for_new_inputs() {
    let database = Database::new();
    let table =
        "CREATE TABLE g (id INT PRIMARY KEY, n INT, at TIMESTAMPTZ CHECK (hour(at) > 1), h INT AS (hour(at)), m INT AS (n + 1))";
    database.session.store().create_table(stoa_engine::definition(table).unwrap()).unwrap();
    database.ok("INSERT INTO g (id, at) VALUES (1, '2024-06-01 15:00'); SET TIME ZONE 'Asia/Tokyo'");
    for (statement, expected) in [
        ("UPDATE g SET n = 1", ["15", "2"]),
        ("UPDATE g SET n = 2 WHERE id = 1", ["15", "3"]),
        ("INSERT INTO g (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 3", ["15", "4"]),
        (
            "MERGE INTO g USING t ON id = a WHEN MATCHED THEN UPDATE SET n = 4 WHEN NOT MATCHED THEN INSERT (id) VALUES (a)",
            ["15", "5"],
        ),
        ("ALTER TABLE g ALTER COLUMN n TYPE BIGINT USING n + 1, RENAME COLUMN at TO ts", ["15", "6"]),
        ("UPDATE g SET n = 6", ["15", "7"]),
        ("UPDATE g SET ts = '2024-06-01 03:00'", ["3", "7"]),
        ("INSERT INTO g (id, ts) VALUES (1, '2024-06-01 04:00') ON CONFLICT (id) DO UPDATE SET ts = excluded.ts", ["4", "7"]),
        ("INSERT INTO g (id, ts) VALUES (1, '2024-06-01 05:00') ON CONFLICT (id) DO UPDATE SET h = excluded.h", ["4", "7"]),
    ] {
        database.ok(statement);
        assert_eq!(database.ok("SELECT h, m FROM g").values, expected, "{statement}");
    }
}

#[test]
fn show_create_restores_the_zone() {
    let database = Database::new();
    database.ok("CREATE TABLE e (at TIMESTAMPTZ)");
    for (object, definition, zones) in [
        ("TABLE g", "(at TIMESTAMPTZ DEFAULT least(now(), '2024-01-01') CHECK (at > '2020-01-01'), d DATE AS (at))", 3),
        ("TABLE plain", "(at TIMESTAMP DEFAULT now() CHECK (at > '2020-01-01'), s TEXT, d DATE AS (date(s)))", 0),
        ("MATERIALIZED VIEW m", "AS SELECT date(at) AS d, count(*) AS n FROM e GROUP BY 1", 1),
    ] {
        for dialect in std::iter::once("").chain(object.starts_with("TABLE").then_some("/* dialect: mysql */")) {
            database.ok("SET TIME ZONE 'Asia/Tokyo'");
            database.ok(&format!("{dialect}CREATE {object} {definition}"));
            let take = || database.ok(&format!("SHOW CREATE {object}; DROP {object}; SET TIME ZONE 'UTC'")).values.swap_remove(1);
            database.ok(&take());
            let shown = take();
            assert_eq!(["time_zone", "Asia/Tokyo"].map(|word| shown.matches(word).count()), [zones; 2], "{shown}");
        }
    }
}

#[test]
fn a_ttl_on_the_local_time_of_writers_gives_a_warning() {
    let mut database = Database::new();
    database.session = stoa_engine::Session::new(database.session.store()).for_mysql();
    for (statement, warnings) in [
        ("CREATE TABLE a (at DATETIME DEFAULT CURRENT_TIMESTAMP) TTL at + INTERVAL 1 HOUR", 1),
        ("CREATE TABLE b (at TIMESTAMPTZ DEFAULT now(), wall DATETIME) TTL at + INTERVAL 1 HOUR", 0),
        ("ALTER TABLE b MODIFY TTL wall", 0),
        ("ALTER TABLE b ALTER COLUMN wall SET DEFAULT now()", 1),
    ] {
        database.ok(statement);
        assert_eq!(database.session.warning_count(), warnings, "{statement}");
    }
}

#[test]
fn an_update_recomputes_the_columns_that_read_its_targets() {
    let database = Database::new();
    database.ok("CREATE TABLE g (a INT, b INT, x INT AS (a + 1), y INT AS (b + 1), whole TEXT AS (to_json(g) ->> 'b'))");
    database.ok("INSERT INTO g (a, b) VALUES (1, 2); UPDATE g SET b = 5");
    assert_eq!(database.ok("SELECT x, y, whole FROM g").values, ["2", "6", "5"]);
}
