//! Aggregation by key ranges, by runs and in direct tables gives the results of the general path.

use crate::fused_aggregates::Pair;

const STREAMED: &str = "streamed by key ranges";

/// A query whose few rows depend on all groups.
fn summary(key: &str, [a, b]: [&str; 2], rest: &str) -> String {
    let groups = format!("SELECT {key} AS g, {a} AS a, {b} AS b FROM t {rest}");
    format!("SELECT g % 13, count(*), count(a), sum(a * g), sum(a), count(b), sum(b * b) FROM ({groups}) q GROUP BY 1")
}

fn table(key: &str, rows: usize) -> Pair {
    let pair = Pair::new();
    assert!(pair.compare("CREATE DATABASE p PARTITIONS 2") && pair.compare("USE p"));
    assert!(pair.compare("CREATE TABLE t (k INT, v INT, s TEXT)"));
    let values = format!("{key}, nullif(i * 31 % 11, 3) - 4, 's' || i / 2 % 3");
    assert!(pair.compare(&format!("INSERT INTO t SELECT {values} FROM generate_series(1, {rows}) AS g(i)")));
    assert!(pair.compare("OPTIMIZE TABLE t FLUSH"));
    pair
}

#[test]
fn clustered_keys_are_aggregated_range_by_range() {
    // Sorted runs, and keys that are only roughly in order.
    for key in ["i / 5 - 3000", "i / 3 + i * 7 % 100"] {
        let pair = table(key, 60_000);
        assert!(pair.compare("DELETE FROM t WHERE k % 97 = 0 AND v > 0"));
        assert!(pair.compare("INSERT INTO t VALUES (500, 1, 'new'), (4500, NULL, NULL)"));
        let queries = [
            summary("k", ["sum(v)", "count(v)"], "GROUP BY k HAVING sum(v * 1.5) > 3"),
            summary("k", ["min(v)", "sum(v) FILTER (WHERE s = 's1')"], "WHERE v <> 0 GROUP BY k"),
            summary("k", ["count(DISTINCT v)", "count(*)"], "GROUP BY s, k"),
        ];
        queries.iter().for_each(|query| assert!(pair.compare(query) && pair.notes(query, STREAMED), "{query}"));
        assert!(pair.compare("INSERT INTO t VALUES (NULL, 9, NULL)"));
        assert!(pair.compare(&queries[0]) && !pair.notes(&queries[0], STREAMED));
    }
}

#[test]
fn dense_keys_index_their_accumulators() {
    let pair = table("nullif(i * 7919 % 30011 * 9 / 8, 9) - 500", 160_000);
    for calls in [["count(*)", "count(v)"], ["sum(v)", "min(v) FILTER (WHERE v > 5)"]] {
        let query = summary("k", calls, "GROUP BY k");
        assert!(pair.compare(&query) && pair.notes(&query, "direct array of accumulators"), "{query}");
        // Far fewer rows than estimated.
        assert!(pair.compare(&summary("k", calls, "WHERE k % 500 / 499 <> 0 GROUP BY k")));
    }
}

#[test]
fn ordered_keys_need_no_direct_table() {
    // The NULLs rule out streaming.
    let pair = table("nullif(i / 6, 0)", 200_000);
    let query = summary("k", ["sum(v)", "count(*)"], "GROUP BY k");
    assert!(pair.compare(&query) && !pair.notes(&query, "direct array of accumulators"));
}
