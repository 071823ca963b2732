//! The fast paths of joins give the results of plain hash joins.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::fused_aggregates::Pair;

/// Keys that are scattered, sorted, in runs and constant, with NULLs, deleted rows and rows in memory.
fn tables() -> Pair {
    let pair = Pair::new();
    assert!(pair.compare(
        "CREATE TABLE f AS SELECT i, nullif(i * 7919 % 3001, 7) - 50 AS a, i // 13 AS b, nullif(i // 9 * 31 % 997, 62) AS c,
             CAST(4 AS BIGINT) AS e FROM range(40000) s (i);
         CREATE TABLE d AS SELECT i * 77 % 3000 - 40 AS k, nullif(i % 7, 3) AS v, 'name ' || i % 5 AS name FROM range(3000) s (i);
         DELETE FROM f WHERE i % 41 = 0;
         INSERT INTO f VALUES (-1, 5, NULL, 5, 9223372036854775807), (-2, NULL, -40, 2959, -9223372036854775807)"
    ));
    pair
}

#[test]
fn scans_evaluate_filtering_joins() {
    let (pair, mut rng) = (tables(), StdRng::seed_from_u64(1));
    let mut pick = |choices: &[&'static str]| choices[rng.random_range(0..choices.len())];
    let (keys, filters) =
        (["a", "b", "c", "e"], ["true", "v = 1", "v <> 1", "k BETWEEN 0 AND 700", "k % 400 = 4", "v + k = -99"]);
    let mut evaluated = 0;
    for _ in 0..60 {
        let mut sql = format!(
            "SELECT count(*), {} FROM f",
            pick(&["1", "sum(i)", "sum(a), sum(b)", "sum(x.v), sum(y.id)", "min(y.name), sum(c)"])
        );
        for name in ["x", "y"] {
            let (kind, key) = (pick(&["", "", "", "LEFT", "RIGHT", "FULL"]), pick(&["k", "k", "k", "k // 2"]));
            let (filter, own, rest) = (pick(&filters), pick(&keys), pick(&["", "", "", "AND a > $.v"]).replace('$', name));
            sql +=
                &format!(" {kind} JOIN (SELECT {key} AS id, v, name FROM d WHERE {filter}) {name} ON {own} = {name}.id {rest}");
        }
        sql += &format!(" WHERE {} {} (SELECT k FROM d WHERE {})", pick(&keys), pick(&["IN", "IN", "NOT IN"]), pick(&filters));
        assert!(pair.compare(&sql), "{sql}");
        evaluated += usize::from(pair.notes(&sql, "evaluated by the scan"));
    }
    assert!(evaluated > 20, "{evaluated}");
    assert!(pair.notes("SELECT count(*) FROM f JOIN d ON a = k WHERE v = 1", "values decoded=0"));
    assert!(pair.notes("SELECT sum(v * i) FROM f JOIN d ON a = k", "join by position"));
}

#[test]
fn sparse_keys_use_buckets_unless_they_are_skewed() {
    let pair = tables();
    for (on, note) in [
        ("x.i = y.i + 3001 AND x.a = y.a", "bucket join, unique keys"),
        ("x.i // 3 * 100003 = y.i // 2 * 100003", "bucket join"),
        // Nearly all lookups miss, so that the table gets its Bloom filter.
        ("x.i * x.i * x.i = y.i * y.i * 8000", "hash join"),
    ] {
        for kind in ["INNER", "FULL"] {
            let sql = format!("SELECT count(*), sum(x.i * y.i), sum(x.c), sum(y.a) FROM f x {kind} JOIN f y ON {on}");
            assert!(pair.compare(&sql) && pair.notes(&sql, note), "{sql}");
        }
    }
}

#[test]
fn a_few_far_keys_leave_the_others_dense() {
    let pair = tables();
    let far = "CASE WHEN i % 1000 = 1 THEN 4000000000000 WHEN i = 2 THEN -999999999 WHEN i = 3 THEN NULL ELSE i % 2000 END";
    let sides = format!("WITH x AS (SELECT i, {far} AS k FROM f), y AS (SELECT i, {far} AS k FROM range(3000) s (i))");
    for rest in [
        "x JOIN y ON x.k = y.k",
        "x FULL JOIN y ON x.k + 1 = y.k",
        "x LEFT JOIN y ON x.k IS NOT DISTINCT FROM y.k AND x.i > y.i",
        "x WHERE NOT EXISTS (SELECT 1 FROM y WHERE x.k = y.k + 7)",
    ] {
        let sql = format!("{sides} SELECT count(*), sum(x.i), sum(x.k) FROM {rest}");
        assert!(pair.compare(&sql) && pair.notes(&sql, " outliers"), "{sql}");
    }
    let sparse =
        "SELECT count(*) FROM f JOIN (SELECT i * 9000 AS k FROM range(800) s (i) UNION ALL SELECT 99999999999) y ON i * 100 = k";
    assert!(pair.compare(sparse) && !pair.notes(sparse, " outliers"));
}

#[test]
fn key_sets_are_exact_in_integer_encodings() {
    let pair = Pair::new();
    for (encoding, key) in [
        ("run-length", "nullif(i // 90 * 31 % 997, 62)"),
        ("dictionary", "(i * 7919 % 53) * (i * 7919 % 53) * 1009 + i * 7919 % 53"),
        ("delta", "i * 3 + i % 2 - 999"),
        ("bit-packed", "i * i * 7919 % 65521 - 32768"),
        ("plain", "CASE WHEN i % 7 < 3 THEN i * i * 2654435761 % 4294967291 - 2147483648 ELSE i END"),
    ] {
        assert!(pair.compare(&format!(
            "CREATE OR REPLACE TABLE f AS SELECT i, CAST({key} AS INT) AS k FROM range(40000) s (i);
             OPTIMIZE TABLE f FULL;
             CREATE OR REPLACE TABLE d AS SELECT k FROM f WHERE i % 1400 = 4 UNION SELECT CAST(-7 AS INT)"
        )));
        let sql = "SELECT count(*), sum(i) FROM f WHERE k IN (SELECT k FROM d)";
        assert!(pair.notes(sql, "evaluated by the scan") && pair.notes(sql, &format!("filtered k ({encoding})")), "{encoding}");
        assert!(pair.compare(sql));
        assert!(pair.compare("DELETE FROM f WHERE k IN (SELECT k FROM d); SELECT count(*), sum(i) FROM f"));
    }
}

#[test]
fn large_build_sides_are_narrowed_and_indexed_by_ranges() {
    let pair = Pair::new();
    assert!(pair.compare(
        "CREATE TABLE t AS SELECT i, nullif(i % 3, 1) // 2 * 65535 - 9 AS short, i % 2 * 65536 AS medium,
             CAST((i % 2 * 4294967295 - 77) * 0.01 AS DECIMAL(15,2)) AS price, i % 2 * 4294967296 AS wide,
             DATE '1969-01-01' + CAST(i % 999 AS INT) AS day FROM range(40000) s (i)"
    ));
    // Ascending across 2^32, two sorted runs with duplicates and NULLs, and scattered.
    for key in ["$.i * 9 + 4294900000", "nullif($.i % 25000, 77) * 11 - 999", "$.i * 7919 % 40009 * 20"] {
        let on = format!("{} = {}", key.replace('$', "x"), key.replace("$.i", "(y.i + 5000)"));
        let sums =
            ["x", "y"].map(|side| "sum($.short * x.i), sum($.medium), sum($.price), sum($.wide), min($.day)".replace('$', side));
        let sql = format!("SELECT count(*), {} FROM t x FULL JOIN t y ON {on}", sums.join(", "));
        assert!(pair.compare(&sql) && pair.notes(&sql, "narrowed columns"), "{sql}");
        assert!(pair.compare(&format!("SELECT count(*) FROM t x JOIN t y ON {on}")));
    }
}

#[test]
fn small_build_sides_output_strings_as_codes() {
    let pair = tables();
    assert!(pair.compare(
        "CREATE TABLE n AS SELECT i AS k, CASE WHEN i < 0 THEN 'unmatched' ELSE '1' || i END AS s FROM range(-1, 900) r (i)"
    ));
    let sql = "SELECT count(s), max(s || i), sum(CAST(s AS INT)) FROM f LEFT JOIN n ON c = k";
    assert!(pair.compare(sql) && pair.notes(sql, "strings as codes"));
}
