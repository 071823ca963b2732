//! Queries over more than their memory: they finish, with the rows that they have with all memory there is.

use std::path::Path;

use arrow::util::pretty::pretty_format_batches;
use stoa::engine::{Engine, Outcome, Setup};
use stoa_exec::CancelToken;

use crate::binary::stoa;

/// A million different strings of some 40 bytes, 15 % of them twice, and a number for each.
const TABLES: &str = "
    CREATE TABLE digit (d BIGINT);
    INSERT INTO digit VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9);
    CREATE TABLE text (n BIGINT, s TEXT);
    INSERT INTO text SELECT n, concat('a string that no view holds ', CAST(n * 7919 % 1000003 AS TEXT)) FROM (
        SELECT a.d + 10 * b.d + 100 * c.d + 1000 * d.d + 10000 * e.d + 100000 * f.d AS n
        FROM digit a, digit b, digit c, digit d, digit e, digit f) AS numbers;
    INSERT INTO text SELECT -n, s FROM text WHERE n % 7 = 1";

/// Queries that hold all strings, and give few rows.
const QUERIES: &[&str] = &[
    "SELECT count(*), sum(c), min(s), max(s) FROM (SELECT s, count(*) AS c FROM text GROUP BY s) AS g",
    "SELECT c, count(*) FROM (SELECT s, count(*) AS c, min(n) AS least FROM text GROUP BY s) AS g GROUP BY c ORDER BY c",
    "SELECT s, n FROM text ORDER BY s, n LIMIT 3 OFFSET 900000",
    "SELECT count(*), sum(a.n), sum(b.n) FROM text a JOIN text b ON a.s = b.s",
    "SELECT count(*), count(b.n) FROM text a LEFT JOIN (SELECT s, n FROM text WHERE n < 0) AS b ON a.s = b.s AND a.n = -b.n",
    "SELECT count(DISTINCT s), count(DISTINCT n) FROM text",
    "SELECT n % 3, count(DISTINCT s) FROM text GROUP BY 1 ORDER BY 1",
    "SELECT count(*), min(s) FROM (SELECT s FROM text UNION ALL SELECT concat(s, '!') FROM text WHERE n > 500000) AS u",
    "SELECT count(*) FROM (SELECT s FROM text EXCEPT SELECT s FROM text WHERE n > 10) AS e",
];

fn engine(folder: &Path, memory_limit: usize) -> Engine {
    Engine::with_setup(folder, &Setup { memory_limit, threads: 2, ..Setup::from_env() }).unwrap()
}

fn rows(engine: &Engine, sql: &str) -> String {
    let result = engine.query(sql, &CancelToken::default()).expect(sql);
    pretty_format_batches(&result.batches).unwrap().to_string()
}

/// What a query did.
fn explained(engine: &Engine, sql: &str) -> String {
    let mut plan = String::new();
    let mut take = |outcome| {
        if let Outcome::Plan(text) = outcome {
            plan = text;
        }
        Ok(())
    };
    engine.run(&format!("EXPLAIN ANALYZE {sql}"), &CancelToken::default(), &mut take).expect(sql);
    plan
}

/// Columns that are stored as they are come as slices of their segment, which all batches share.
#[test]
fn aggregates_that_keep_rows_count_these_and_not_their_segments() {
    let folder = tempfile::tempdir().unwrap();
    let table = "CREATE TABLE t AS SELECT sqrt(i) AS x, md5(i || '') AS s FROM range(300001) AS r(i); OPTIMIZE TABLE t FULL";
    engine(folder.path(), 4 << 30).run(table, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    let all =
        "median(x) = sqrt(150000), quantile_disc(x, 0.5) = sqrt(150000), length(string_agg(s, '') FILTER (WHERE x < 10)) = 3200";
    let found = rows(&engine(folder.path(), 64 << 20), &format!("SELECT {all} FROM t"));
    assert_eq!(found.matches("true").count(), 3, "{found}");
}

#[test]
fn rows_on_their_way_out_fit_beside_groups() {
    let (folder, mut rows) = (tempfile::tempdir().unwrap(), 0);
    let mut count = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            rows += batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>();
        }
        Ok(())
    };
    let groups = "SELECT i * 7919 % 1000003 AS k, count(*), min(i), max(i) FROM range(500000) AS r(i) GROUP BY k";
    engine(folder.path(), 8 << 20).run(groups, &CancelToken::default(), &mut count).unwrap();
    assert_eq!(rows, 500_000);
}

#[test]
fn a_million_strings_are_grouped_sorted_and_joined_in_64_mib() {
    let folder = tempfile::tempdir().unwrap();
    let large = engine(folder.path(), 4 << 30);
    large.run(TABLES, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    let expected: Vec<String> = QUERIES.iter().map(|sql| rows(&large, sql)).collect();
    drop(large);
    let small = engine(folder.path(), 64 << 20);
    for (sql, expected) in QUERIES.iter().zip(expected) {
        assert_eq!(rows(&small, sql), expected, "{sql}");
    }
    for sql in [QUERIES[0], QUERIES[2], QUERIES[3]] {
        let explained = explained(&small, sql);
        assert!(explained.contains("on disk: "), "{explained}");
    }
    drop(small);
    let data = folder.path().to_str().unwrap();
    let all = ["sql", "--data", data, "--memory-limit", "64MiB", "--format", "csv", "-c"];
    let sorted = stoa(&all).arg("SELECT s FROM text ORDER BY s").output().unwrap();
    let lines: Vec<&[u8]> = sorted.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).collect();
    assert_eq!(lines.len(), 1_142_858, "{}", String::from_utf8_lossy(&sorted.stderr));
    assert!(lines[1..].is_sorted());
    let refused = stoa(&all).args(["SELECT s FROM text ORDER BY s", "--temp-limit", "1MiB"]).output().unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && error.contains("limit of 1048576 bytes is reached (--temp-limit)"), "{error}");
}
