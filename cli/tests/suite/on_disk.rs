//! Queries over more than their memory: they finish, with the rows that they have with all memory there is.

use std::path::Path;

use arrow::util::pretty::pretty_format_batches;
use stoa::engine::{Engine, Outcome, Setup};
use stoa_exec::CancelToken;

use crate::binary::stoa;
use crate::nodes::Cluster;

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

/// How many rows a query without tables gives with so much memory.
fn streamed_rows(memory_limit: usize, sql: &str) -> usize {
    let (folder, mut rows) = (tempfile::tempdir().unwrap(), 0);
    let mut count = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            rows += batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>();
        }
        Ok(())
    };
    engine(folder.path(), memory_limit).run(sql, &CancelToken::default(), &mut count).expect(sql);
    rows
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
    let groups = "SELECT i * 7919 % 1000003 AS k, count(*), min(i), max(i) FROM range(500000) AS r(i) GROUP BY k";
    assert_eq!(streamed_rows(8 << 20, groups), 500_000);
}

#[test]
fn the_first_rows_of_partitions_larger_than_memory_are_found() {
    let rows_of =
        "SELECT i % 2 AS p, i * 7919 % 1000003 AS k, 'a string that no view holds ' || i AS s FROM range(600000) AS r(i)";
    let first = format!("SELECT s FROM ({rows_of}) AS t QUALIFY rank() OVER (PARTITION BY p ORDER BY k) <= 100");
    assert_eq!(streamed_rows(8 << 20, &first), 200);
}

#[test]
fn a_window_partition_larger_than_memory_is_computed_in_chunks() {
    let rows_of = "SELECT i * 7919 % 150000 AS k, repeat('x', 40) || i AS s FROM range(150000) AS r(i)";
    let all = "rank() OVER w = k + 1 AND 2 * sum(k) OVER w = k * (k + 1) AND lag(k, 1, -1) OVER w = k - 1";
    let sql = format!("SELECT s FROM ({rows_of}) AS t WINDOW w AS (ORDER BY k) QUALIFY {all}");
    assert_eq!(streamed_rows(8 << 20, &sql), 150_000);
}

#[test]
fn order_statistics_of_a_partition_larger_than_memory_are_exact() {
    let rows_of = "SELECT i * 7919 % 60000 AS k, repeat('x', 40) || i AS s FROM range(60000) AS r(i)";
    let all = "2 * median(-k) OVER w = -k AND mode(k % 100) OVER w = 0 AND product(k) OVER w = 0";
    let sql = format!("SELECT s FROM ({rows_of}) AS t WINDOW w AS (ORDER BY k) QUALIFY {all}");
    assert_eq!(streamed_rows(8 << 20, &sql), 60_000);
}

#[test]
fn running_strings_and_lists_larger_than_memory_are_streamed() {
    let all = "length(string_agg(repeat('x', 200), '') OVER w) = 200 * (i + 1) AND len(array_agg(i) OVER w) = i + 1";
    let sql = format!("SELECT i FROM range(400) AS r(i) WINDOW w AS (ORDER BY i) QUALIFY {all}");
    assert_eq!(streamed_rows(8 << 20, &sql), 400);
}

#[test]
#[ignore = "full tier"]
fn build_sides_that_no_key_divides_are_joined_in_chunks() {
    let folder = tempfile::tempdir().unwrap();
    let tables = "CREATE TABLE a AS SELECT i, CASE WHEN i % 20000 = 0 THEN 0 ELSE -i END AS k FROM range(200000) r (i);
        CREATE TABLE b AS SELECT i, CASE WHEN i % 10 = 0 THEN i ELSE 0 END AS k, repeat('x', 60) || i AS s FROM range(100000) r (i)";
    let queries = [
        "SELECT count(*), sum(a.i), sum(length(s)) FROM a JOIN b USING (k)",
        "SELECT count(*), count(a.i), sum(length(s)) FROM a FULL JOIN b ON a.k = b.k AND (a.i + b.i) % 70000 = 60001",
        "SELECT count(*), sum(length(s)) FROM a LEFT JOIN b ON a.i >= 3 * b.i AND a.i <= 3 * b.i + 1",
        "SELECT count(*), sum(a.i) FROM a ANTI JOIN b ON a.i >= 3 * b.i AND a.i <= 3 * b.i + length(s) % 2",
    ];
    let large = engine(folder.path(), 4 << 30);
    large.run(tables, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    let expected = queries.map(|sql| rows(&large, sql));
    drop(large);
    let small = engine(folder.path(), 12 << 20);
    for (sql, expected) in queries.iter().zip(expected) {
        assert_eq!(rows(&small, sql), expected, "{sql}");
        assert!(explained(&small, sql).contains("build side on disk"), "{sql}");
    }
}

#[test]
fn a_recursion_larger_than_memory_finds_each_row_once() {
    // Each number is reached from its parent, and again from its children.
    let step = "SELECT m, repeat('x', 60) || m FROM (SELECT unnest([2 * n, 2 * n + 1, n // 2]) AS m FROM c) WHERE m BETWEEN 1 AND 200000";
    let sql = format!("WITH RECURSIVE c (n, s) AS (SELECT 1::BIGINT, repeat('x', 60) || 1 UNION {step}) SELECT * FROM c");
    assert_eq!(streamed_rows(12 << 20, &sql), 200_000);
}

#[test]
#[ignore = "full tier"]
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

/// Dense keys in order, the same shuffled, and sparse ones; some are NULL. Few and many strings.
const KEYS: &str =
    "CREATE TABLE k AS SELECT i, nullif(i * 7919 % 200003, 5) AS dense, nullif(i * 7919 % 200003, 6) * 1000000007 AS sparse,
    'kind ' || i % 5 AS kind, 'a string that no view holds ' || i * 31 % 150001 AS s FROM range(200000) AS r(i)";

/// Queries over [`KEYS`] that hold most of it.
const OF_KEYS: &[&str] = &[
    "SELECT a.kind, count(*), sum(b.i), max(b.s) FROM k a JOIN k b ON a.dense = b.i GROUP BY 1 ORDER BY 1",
    "SELECT count(*), count(a.s), count(b.s), sum(a.i - b.i) FROM k a FULL JOIN k b ON a.dense = b.dense + 50000",
    "SELECT count(*), sum(b.i), min(a.s), max(b.s) FROM k a JOIN k b ON a.sparse = b.sparse WHERE b.i % 3 > 0",
    "SELECT count(*), min(a.s), max(b.s) FROM k a JOIN k b ON a.dense IS NOT DISTINCT FROM b.dense",
    "SELECT count(*), count(b.i), sum(b.i) FROM k a LEFT JOIN k b ON a.s = b.s AND a.i < b.i",
    // A key is computed once for each row.
    "SELECT count(*), count(b.s) FROM k a LEFT JOIN k b ON CAST(floor(random() * (a.i + 1)) AS BIGINT) = b.i",
    "SELECT count(*), sum(n), max(s), sum(least) FROM (SELECT s, count(*) AS n, min(dense) AS least FROM k GROUP BY s) AS g",
    "SELECT count(*), sum(r), max(s) FROM (SELECT s, rank() OVER (PARTITION BY s ORDER BY i) AS r FROM k) AS w",
    "SELECT count(*), sum(i), max(s) FROM (SELECT s, i FROM k ORDER BY s, i LIMIT 9 OFFSET 190000) AS o",
    "SELECT count(*), count(a.s), count(b.s), sum(a.i - b.i) FROM k a FULL JOIN k b ON a.dense = b.i",
];

/// The answers to [`OF_KEYS`] as CSV, of a data directory with so much memory.
fn answers(data: &Path, memory: &str) -> Vec<String> {
    let answer = |sql: &&str| {
        let options =
            ["sql", "--data", data.to_str().unwrap(), "--threads", "2", "--memory-limit", memory, "--format", "csv", "-c", sql];
        let output = stoa(&options).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    OF_KEYS.iter().map(answer).collect()
}

#[test]
#[ignore = "full tier"]
fn joins_of_all_keys_and_rows_from_other_nodes_wait_on_disk() {
    let folder = tempfile::tempdir().unwrap();
    engine(folder.path(), 4 << 30).run(KEYS, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    let expected = answers(folder.path(), "4GiB");
    assert!(expected[5].ends_with("200000,200000\n"), "{}", expected[5]);
    assert_eq!(answers(folder.path(), "4MiB"), expected);
    let filtered = explained(&engine(folder.path(), 4 << 20), OF_KEYS[2]);
    assert!(filtered.contains("build side on disk") && filtered.contains("run-time filter of 133332 join keys"), "{filtered}");

    let cluster = Cluster::start_with(1, 2, &[("STOA_QUERY_MEMORY", "8MiB")]);
    cluster.ok(KEYS);
    for (sql, expected) in OF_KEYS.iter().zip(expected) {
        assert_eq!(cluster.ok(sql), expected, "{sql}");
    }
    let explained = cluster.ok(&format!("EXPLAIN ANALYZE {}", OF_KEYS[9]));
    assert!(explained.contains("Shuffle") && explained.contains("on disk: "), "{explained}");
}

#[test]
fn a_part_with_more_rows_than_memory_leaves_by_way_of_the_disk() {
    let groups = "SELECT k, repeat('x', 600) || k FROM (SELECT DISTINCT i * 7919 % 1000003 AS k FROM range(500000) AS r(i)) AS g";
    assert_eq!(streamed_rows(6 << 20, groups), 500_000);
}
