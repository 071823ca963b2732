//! An upsert with repeated keys has the effect of one statement per row.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::nodes::Cluster;
use crate::place::Place;

const KEYS: [&str; 2] = ["PRIMARY KEY (id)", "PRIMARY KEY (id), UNIQUE KEY (mail)"];
/// `#` stands for the rows. The last two change keys that later rows have.
const UPSERTS: [&str; 5] = [
    "REPLACE INTO t VALUES #",
    "INSERT IGNORE INTO t VALUES #",
    "INSERT INTO t VALUES # ON DUPLICATE KEY UPDATE n = (n * 31 + VALUES(n)) % 1000003",
    "INSERT INTO t VALUES # ON DUPLICATE KEY UPDATE id = 100 + VALUES(n)",
    "INSERT INTO t VALUES # ON DUPLICATE KEY UPDATE id = VALUES(id), n = n + 1",
];

fn script(seed: u64, rows_per_statement: usize) -> String {
    let (mut rng, mut statements) = (StdRng::seed_from_u64(seed), Vec::new());
    for keys in KEYS {
        statements.push(format!("CREATE OR REPLACE TABLE t (id INT, mail TEXT, n BIGINT, {keys}); BEGIN"));
        for (step, upsert) in UPSERTS.iter().cycle().take(10).enumerate() {
            let row = |at| {
                format!("({}, nullif('m{}', 'm0'), {})", rng.random_range(0..8 + step), rng.random_range(0..20), step * 20 + at)
            };
            let rows: Vec<String> = (0..20).map(row).collect();
            statements.extend(rows.chunks(rows_per_statement).map(|rows| upsert.replace('#', &rows.join(", "))));
            statements.push("COMMIT; SELECT * FROM t ORDER BY id; BEGIN".into());
        }
        statements.push("COMMIT".into());
    }
    statements.join(";\n")
}

#[test]
fn folding_equals_row_by_row_execution() {
    let cluster = Cluster::start(2);
    for seed in 0..2 {
        let expected = Place::new().csv(&script(seed, 1));
        assert!(expected.lines().count() > 200);
        assert_eq!(Place::new().csv(&script(seed, 20)), expected, "seed {seed}");
        assert_eq!(cluster.ok(&script(seed, 20)), expected, "seed {seed}");
    }
}

#[test]
fn a_long_upsert_keeps_all_its_rows() {
    // Numbers in quotes need the binder, which reads the syntax tree.
    for quote in ["", "'"] {
        let rows: Vec<String> = (0..400).map(|row| format!("({}, {quote}1{quote})", row % 100)).collect();
        let upsert = format!("INSERT INTO t VALUES {} ON DUPLICATE KEY UPDATE n = n + VALUES(n)", rows.join(", "));
        let sql = format!("CREATE TABLE t (id INT PRIMARY KEY, n INT); {upsert}; SELECT sum(n) AS total FROM t");
        assert_eq!(Place::new().csv(&sql), "total\n400\n");
    }
}

#[test]
fn keys_repeat_across_chunks() {
    let sql = "CREATE TABLE t (id BIGINT PRIMARY KEY, n BIGINT CHECK (n > 0));
        INSERT INTO t SELECT x % 5000, 1 FROM generate_series(1, 40000) g(x) ON DUPLICATE KEY UPDATE n = n + 1;
        SELECT count(*) AS total, min(n) AS low, max(n) AS high FROM t";
    assert_eq!(Place::new().csv(sql), "total,low,high\n5000,8,8\n");
}

#[test]
fn errors_name_the_input_row() {
    let (place, cluster) = (Place::new(), Cluster::start(2));
    let table = "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL UNIQUE); INSERT INTO t VALUES (1, 1), (20000, 2)";
    place.csv(table);
    cluster.ok(table);
    for (sql, expected) in [
        ("INSERT INTO t VALUES (1, 7), (1, 8), (3, 2) ON CONFLICT (id) DO NOTHING", "row 3: duplicate key"),
        ("INSERT INTO t VALUES (5, 5), (1, 7) ON DUPLICATE KEY UPDATE n = NULL", "row 2: NULL"),
        ("BEGIN; INSERT INTO t SELECT i + 1, -i FROM generate_series(1, 19999) g(i) ORDER BY i", "row 19999: duplicate key"),
    ] {
        for output in [place.run(sql), cluster.sql(sql)] {
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(error.contains(expected), "{sql}: {error}");
        }
    }
}
