//! A large partitioned window reads its fragments without gathering their rows first.

use crate::fused_aggregates::Pair;

#[test]
fn fragments_stream_into_a_window() {
    let pair = Pair::new();
    assert!(pair.compare("CREATE DATABASE p PARTITIONS 3") && pair.compare("USE p"));
    assert!(pair.compare("CREATE TABLE t AS SELECT nullif(i % 503, 7) AS k, i % 101 AS v FROM generate_series(1, 270000) g(i)"));
    let query =
        "SELECT count(*), sum(k * v) FROM (SELECT k, v FROM t QUALIFY rank() OVER (PARTITION BY k ORDER BY v DESC) = 1) w";
    assert!(pair.compare(query));
    assert!(pair.notes(query, "streamed into the window"));
    // The scan's counts are indented further.
    assert!(pair.notes(query, "rows]\n          rows=270000 "));
}
