//! Every write route gives a row the same defaults and generated columns, and checks the same constraints.

use std::path::Path;

use arrow::util::display::array_value_to_string;
use stoa_engine::Session;

use super::cases::Dialect;
use super::routes::{Client, pipeline, settle};

/// The dialect of a table, its columns after `id`, and the value of `v` in the row with the id 1. `None` if the row is refused.
const TABLES: [(Dialect, &str, Option<&str>); 14] = [
    (Dialect::MySql, "d DATETIME(2) DEFAULT '2024-01-01 00:00:00.1', v TEXT AS (d)", Some("2024-01-01 00:00:00.10")),
    (Dialect::MySql, "d DATETIME(2) DEFAULT (now(6)), v INT AS (length(d)) CHECK (length(d) = 22)", Some("22")),
    (Dialect::Preset, "d TIME(6) DEFAULT '10:00:00', v TEXT AS (concat(d))", Some("10:00:00.000000")),
    (Dialect::Preset, "d YEAR DEFAULT (24 + floor(rand())), v INT AS (d)", Some("2024")),
    (Dialect::Preset, "d CHAR(5) DEFAULT (repeat('a ', 1 + floor(rand()))), v INT AS (length(d)) CHECK (v = 1)", Some("1")),
    (Dialect::Preset, "d INT, v YEAR AS (id) CHECK (v > 2000)", Some("2001")),
    (Dialect::Preset, "d INT, v DOUBLE(3,1) AS (id - 0.01) CHECK (v < 1)", None),
    (Dialect::Stoa, "d TIMESTAMP(0) DEFAULT now(), v BIGINT AS (epoch_us(d) % 1000000)", Some("0")),
    (Dialect::Stoa, "d INT DEFAULT 5, n SERIAL, v BOOLEAN AS (n > 0 AND d = 5) CHECK (v)", Some("true")),
    (
        Dialect::Stoa,
        "d INTERVAL DEFAULT (INTERVAL 1 DAY * ceil(random())), v DATE AS (DATE '2024-01-01' + d)",
        Some("2024-01-02"),
    ),
    (Dialect::MySql, "d SET('a', 'b') DEFAULT (concat('b,a', left(rand(), 0))), v TEXT AS (d)", Some("a,b")),
    (Dialect::Stoa, "d INT, v TINYINT AS (id * 300)", None),
    (Dialect::MySql, "d INT DEFAULT (11.9 + floor(rand())), v INT AS (d)", Some("12")),
    (Dialect::Stoa, "d INT DEFAULT (length('é') + 0.9 + floor(random())), v INT AS (d)", Some("1")),
];

const STATEMENTS: [&str; 9] = [
    "INSERT INTO t (id) VALUES (1)",
    "INSERT INTO t (id, d) VALUES (1, DEFAULT)",
    "REPLACE INTO t (id) SELECT id FROM s",
    "INSERT INTO t (id) SELECT id FROM s; UPDATE t SET d = DEFAULT",
    "INSERT INTO t (id) VALUES (1), (1) ON DUPLICATE KEY UPDATE d = DEFAULT(d)",
    "MERGE INTO t USING s ON t.id = s.id WHEN NOT MATCHED THEN INSERT (id) VALUES (s.id)",
    "MERGE INTO t USING s ON t.id = s.id WHEN NOT MATCHED THEN INSERT (id, d) VALUES (s.id, DEFAULT)",
    "COPY t FROM '$path'",
    "BEGIN; COPY t FROM '$path'; COMMIT",
];

const PIPELINES: [&str; 3] = ["FORMAT JSON", "FORMAT JSON (id)", "FORMAT JSON (id) SET d = DEFAULT"];

/// A line for each route with a wrong outcome.
pub fn disagreements(base: &Session, files: &Path) -> Vec<String> {
    let (path, client) = (files.join("rules.json"), |dialect| Client::new(base, dialect, "UTC", false));
    std::fs::create_dir_all(files).unwrap();
    std::fs::write(&path, "{\"id\": 1}\n").unwrap();
    settle(&path);
    let (plain, mut problems) = (client(Dialect::Stoa), vec![]);
    plain.run("CREATE OR REPLACE TABLE s AS SELECT 1 AS id").unwrap();
    for (dialect, columns, expected) in TABLES {
        client(dialect).run(&format!("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, {columns})")).unwrap();
        let other = if dialect == Dialect::Stoa { Dialect::MySql } else { Dialect::Stoa };
        for sql in STATEMENTS.map(str::to_owned).into_iter().chain(PIPELINES.map(pipeline)) {
            let written = client(other).run(&sql.replace("$path", path.to_str().unwrap()));
            let rows = plain.run("DROP PIPELINE IF EXISTS p; DELETE FROM t RETURNING v").unwrap();
            let found = rows.first().map(|rows| array_value_to_string(rows.column(0), 0).unwrap());
            if found.as_deref() != expected || written.is_ok() != expected.is_some() {
                problems.push(format!("{columns} | {sql} | {found:?}, {:?}", written.err()));
            }
        }
    }
    for clause in ["SET v = d", "ON DUPLICATE KEY UPDATE v = d"] {
        let mysql = client(Dialect::MySql);
        mysql.run("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, d TIME(2) DEFAULT '10:00:00', v TEXT)").unwrap();
        mysql.run(&format!("INSERT INTO t (id) VALUES ({})", u8::from(clause.starts_with("ON")))).unwrap();
        mysql.run(&pipeline(&format!("FORMAT JSON (id) {clause}")).replace("$path", path.to_str().unwrap())).unwrap();
        if plain.run("DROP PIPELINE p; SELECT 1 FROM t WHERE v = '10:00:00.00'").unwrap().is_empty() {
            problems.push(format!("a pipeline with {clause} ignores the precision of a column"));
        }
    }
    problems
}
