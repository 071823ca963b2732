//! Fused aggregation gives the results and errors of the general path.

use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::Options;
use stoa_engine::{Embedded, Outcome, Session};
use stoa_exec::{CancelToken, Progress, Settings};

/// Name, type and value of each column in row `i`. Doubles are multiples of 1/4, so their sums are exact.
const COLUMNS: [(&str, &str, &str); 13] = [
    ("moment", "TIMESTAMP", "TIMESTAMP '1969-12-29' + nullif(i * 37 % 9973, 7) * INTERVAL '1 minute'"),
    ("tag", "TEXT", "nullif('t' || i * 7 % (5 + i / 9000), 't3')"),
    ("small", "SMALLINT", "i * 31 % 11 - 4"),
    ("holes", "INT", "nullif(i * 17 % 23, 5) * 100 - 700"),
    ("price", "DECIMAL(12,2)", "(i * 7919 % 1000003 - 5000) * 0.01"),
    ("rate", "DECIMAL(4,2)", "nullif(i * 13 % 9, 8) * 0.01"),
    ("edge", "INT", "i * 2654435761 % 4294967296 - 2147483648"),
    ("huge", "BIGINT", "(i * 7919 % 18001 - 9000) * 1000000000000007 + i"),
    ("sparse", "BIGINT", "(i * 5 % 7) * (i * 5 % 7) * 1000003 + i * 5 % 7"),
    ("late", "INT", "CASE WHEN i > 12000 THEN i / 700 END"),
    ("flag", "BOOLEAN", "nullif(i % 3, 2) = 1"),
    ("f", "DOUBLE", "CAST(nullif(i * 11 % 407, 9) - 200 AS DOUBLE) / 4"),
    ("odd", "DOUBLE", "CASE WHEN i % 1999 = 0 THEN CAST('NaN' AS DOUBLE) ELSE i % 50 + 1 END"),
];
const NUMBERS: &[&str] = &["small", "holes", "price", "rate", "sparse", "late", "CAST(flag AS INT)", "3", "-2.5", "edge", "huge"];
const FLOATS: &[&str] = &["f", "odd", "CAST(2 AS DOUBLE)"];
const CONDITIONS: &[&str] = &[
    "flag",
    "small <> 0",
    "tag <> 't1'",
    "holes IS NULL",
    "odd > 9",
    "(rate < 0.05 OR f > 0)",
    "(small < holes AND NOT flag)",
    "true",
];
const KEYS: &[&str] = &[
    "tag",
    "small",
    "holes, flag",
    "tag, rate",
    "sparse",
    "late",
    "small % 3, tag",
    "floor(f / 8)",
    "odd + 1",
    "date_trunc('hour', moment)",
    "date_trunc('month', moment), flag",
    "ROLLUP (tag, small)",
];

/// The same data with and without fast paths.
pub struct Pair([(Session, tempfile::TempDir); 2]);

impl Pair {
    pub fn new() -> Pair {
        Pair::partitioned(1)
    }

    fn partitioned(default_partitions: u32) -> Pair {
        Pair([false, true].map(|no_fast_paths| {
            let folder = tempfile::tempdir().unwrap();
            let options = Options { default_partitions, fsync: false, ..Options::default() };
            let settings = Settings { no_fast_paths, vector_size: 1024, ..Settings::default() };
            (Session::new(Arc::new(Embedded::open(folder.path(), options, settings, 2, 1 << 30).unwrap())), folder)
        }))
    }

    /// Returns whether the statement succeeds.
    pub fn compare(&self, sql: &str) -> bool {
        self.rows(sql).is_some()
    }

    /// The sorted rows, if the statement succeeds.
    pub fn rows(&self, sql: &str) -> Option<Vec<Vec<String>>> {
        let [fast, general] = self.0.each_ref().map(|(session, _)| sorted_rows(session, sql));
        assert_eq!(fast, general, "{sql}");
        fast
    }

    pub fn notes(&self, sql: &str, note: &str) -> bool {
        crate::profile::run(&self.0[0].0, &format!("EXPLAIN ANALYZE {sql}")).unwrap().contains(note)
    }
}

fn sorted_rows(session: &Session, sql: &str) -> Option<Vec<Vec<String>>> {
    let mut rows: Vec<Vec<String>> = vec![];
    let ran = session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            for batch in batches {
                let row = |row| batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect();
                rows.extend((0..batch.num_rows()).map(row).collect::<Vec<Vec<String>>>());
            }
        }
        Ok::<_, stoa_engine::Error>(())
    });
    rows.sort();
    ran.ok().map(|_| rows)
}

fn pick<'a>(rng: &mut StdRng, choices: &[&'a str]) -> &'a str {
    choices[rng.random_range(0..choices.len())]
}

fn expression(rng: &mut StdRng, leaves: &[&str], depth: u32) -> String {
    if depth == 0 {
        return pick(rng, leaves).to_owned();
    }
    let forms = [
        "$a",
        "($a + $b)",
        "($a - $b)",
        "($a * $b)",
        "(- $a)",
        "coalesce($a, $b)",
        "CASE WHEN $c THEN $a ELSE $b END",
        "CASE WHEN $c THEN $a END",
    ];
    let [a, b] = [(); 2].map(|()| expression(rng, leaves, depth - 1));
    pick(rng, &forms).replace("$a", &a).replace("$b", &b).replace("$c", pick(rng, CONDITIONS))
}

fn call(rng: &mut StdRng) -> String {
    let (leaves, depth) = (if rng.random_bool(0.25) { FLOATS } else { NUMBERS }, rng.random_range(0..3));
    let call = format!("{}({})", pick(rng, &["sum", "sum", "avg", "count", "min", "max"]), expression(rng, leaves, depth));
    if rng.random_bool(0.25) { format!("{call} FILTER (WHERE {})", pick(rng, CONDITIONS)) } else { call }
}

#[test]
fn random_aggregates_match_the_general_path() {
    let (pair, rng) = (Pair::new(), &mut StdRng::seed_from_u64(1));
    assert!(pair.compare(&format!("CREATE TABLE t ({})", COLUMNS.map(|(name, ty, _)| format!("{name} {ty}")).join(", "))));
    let values = COLUMNS.map(|(_, _, value)| value).join(", ");
    for (rows, then) in [
        ("0, 11000", "OPTIMIZE TABLE t FLUSH"),
        ("11001, 26000", "OPTIMIZE TABLE t FLUSH"),
        ("26001, 26100", "DELETE FROM t WHERE edge % 19 = 0"),
    ] {
        assert!(pair.compare(&format!("INSERT INTO t SELECT {values} FROM generate_series({rows}) g(i)")) && pair.compare(then));
    }
    let mut fused = [0, 0];
    for round in 0..80 {
        let calls = (0..rng.random_range(1..6)).map(|_| call(rng)).collect::<Vec<_>>().join(", ");
        // A condition on two columns makes the scan yield batches.
        let (residual, note) = [("", "fused on encoded blocks"), (" AND small < price", "fused on batches")][round % 2];
        let (from, keys) = (format!("FROM t WHERE {}{residual}", pick(rng, CONDITIONS)), pick(rng, KEYS));
        let sql = match round % 5 {
            0 => format!("SELECT {calls}, count(tag) {from}"),
            _ => format!("SELECT {}, {calls} {from} GROUP BY {keys}", keys.trim_start_matches("ROLLUP (").trim_end_matches(')')),
        };
        fused[round % 2] += usize::from(pair.compare(&sql) && pair.notes(&sql, note));
    }
    assert!(fused.iter().all(|count| *count >= 5), "{fused:?}");
    assert!(pair.compare("SELECT tag, sum(holes % small) FROM t WHERE small <> 0 GROUP BY tag"));
    assert!(pair.compare("SELECT tag, sum(CASE WHEN small <> 0 THEN holes % small ELSE late END) FROM t GROUP BY tag"));
    assert!(pair.compare("SELECT tag, max(CASE WHEN f <> 0 THEN 8 / coalesce(f, 0) END) FROM t GROUP BY tag"));
    assert!(!pair.compare("SELECT tag, sum(CASE WHEN small <> 1 THEN holes % small END) FROM t GROUP BY tag"));
    assert!(!pair.compare("SELECT tag, sum(holes % small) FROM t GROUP BY tag"));
    assert!(!pair.compare("SELECT tag, sum(huge * small) FROM t GROUP BY tag"));
}

#[test]
fn full_fields_do_not_carry_into_their_neighbours() {
    let pair = Pair::new();
    let columns = "k, k * 255 AS a, k * -65535 AS b, k * 140737488355327 - i % 2 AS c, k * 9223372036854775807 - i % 2 AS d";
    assert!(pair.compare(&format!(
        "CREATE TABLE t AS SELECT {columns} FROM (SELECT i, least(i, 1) AS k FROM generate_series(0, 150000) g(i)) s"
    )));
    let sql = "SELECT k, count(*), sum(a), sum(b), avg(c), avg(d), sum(a * b) FROM t GROUP BY k";
    assert!(pair.compare(sql) && pair.notes(sql, "fused on"));
}

#[test]
fn long_cases_and_keys_without_calls_are_fused() {
    let pair = Pair::new();
    assert!(pair.compare("CREATE TABLE t AS SELECT i % 3 AS k, i * 7919 % 211 AS v FROM generate_series(0, 20000) g(i)"));
    // Split into terms, these branches would exceed the memory limit of a program.
    let branches = (0..200).map(|at| format!("WHEN v = {at} THEN {}", at * at % 97)).collect::<Vec<_>>().join(" ");
    let long = format!("SELECT k, sum(CASE {branches} END) FROM t GROUP BY k");
    for sql in [long.as_str(), "SELECT DISTINCT k, v FROM t", "SELECT k, v FROM t GROUP BY CUBE (k, v)"] {
        assert!(pair.compare(sql) && pair.notes(sql, "fused on"), "{sql}");
    }
}

#[test]
fn programs_continue_in_later_partitions() {
    let pair = Pair::partitioned(8);
    assert!(pair.compare("CREATE TABLE t (i BIGINT, k INT, tag TEXT, v BIGINT, SHARD KEY (i))"));
    assert!(pair.compare("INSERT INTO t SELECT i, i * 7919 % 1801, 't' || i % 7, i * i % 99991 FROM range(48000) r (i)"));
    assert!(pair.compare("OPTIMIZE TABLE t FLUSH"));
    // One partition has too few rows to pay for a program with this many groups.
    for key in ["k", "tag"] {
        let sql = format!("SELECT {key}, sum(v), count(*) FILTER (WHERE i > 20000) FROM t GROUP BY {key}");
        assert!(pair.compare(&sql) && pair.notes(&sql, "fused on"), "{sql}");
    }
}

#[test]
fn keys_that_are_also_arguments_match_the_general_path() {
    let pair = Pair::new();
    assert!(pair.compare(&format!("CREATE TABLE t ({})", COLUMNS.map(|(name, ty, _)| format!("{name} {ty}")).join(", "))));
    let values = COLUMNS.map(|(_, _, value)| value).join(", ");
    assert!(pair.compare(&format!("INSERT INTO t SELECT {values} FROM generate_series(0, 26000) g(i); OPTIMIZE TABLE t FLUSH")));
    for key in ["floor(f / 8)", "small % 3", "holes / 100", "date_trunc('day', moment)"] {
        for (filter, note) in [("true", "fused on encoded blocks"), ("small < price", "fused on batches")] {
            let sql = format!(
                "SELECT {key}, min({key}), max({key}) FILTER (WHERE flag), count({key}) FROM t WHERE {filter} GROUP BY 1"
            );
            assert!(pair.compare(&sql));
            assert!(pair.notes(&sql.replace(" FILTER (WHERE flag)", ""), note), "{sql}");
        }
    }
    // Some groups have only negative zeros.
    assert!(pair.compare("SELECT ceil(f / 8), f < 0, count(*) FROM t GROUP BY ALL"));
}
