//! Compound filters on encoded data select the rows that expressions select.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::fused_aggregates::Pair;

fn pick(rng: &mut StdRng, choices: &[&'static str]) -> &'static str {
    choices[rng.random_range(0..choices.len())]
}

fn condition(rng: &mut StdRng, depth: usize) -> String {
    let [left, right] = [(); 2].map(|()| pick(rng, &["a", "a", "b", "b", "wide", "huge", "runs", "i"]));
    let (op, constant) = (pick(rng, &["=", "<>", "<", "<=", ">", ">="]), pick(rng, &["-50", "0", "30", "900", "NULL"]));
    match rng.random_range(if depth == 0 { 0..6 } else { 4..10 }) {
        0 => format!("{left} {op} {constant}"),
        1 => format!("{left} NOT IN (3, 10, {constant})"),
        2 => format!("f {op} {constant}"),
        3 => pick(rng, &["s = 'n1'", "a IS NULL", "a = 77", "b NOT BETWEEN 0 AND 50"]).into(),
        4 | 5 => format!("{left} {op} {right}"),
        6 => format!("NOT ({})", condition(rng, depth - 1)),
        _ => format!("({} {} {})", condition(rng, depth - 1), pick(rng, &["OR", "OR", "AND"]), condition(rng, depth - 1)),
    }
}

#[test]
fn random_conditions() {
    let (pair, mut rng) = (Pair::new(), StdRng::seed_from_u64(1));
    assert!(pair.compare(
        "CREATE TABLE t AS SELECT i, nullif(i * 7919 % 301, 7) - 50 AS a, i * 31 % 61 * 5 - 100 AS b, i * i % 70001 - 35000 AS wide,
             i * i * i % 9000000001 - 4000000000 AS huge, nullif(i // 9 * 31 % 997, 62) AS runs, 'n' || nullif(i % 5, 2) AS s,
             CASE WHEN i % 97 = 0 THEN CAST('NaN' AS DOUBLE) ELSE CAST(i % 90 - 45 AS DOUBLE) END AS f FROM range(40000) r (i);
         DELETE FROM t WHERE i % 41 = 0;
         INSERT INTO t (i, a, b) VALUES (-1, 9223372036854775807, -9223372036854775807), (-2, NULL, 3)"
    ));
    let mut encoded = 0;
    for _ in 0..100 {
        let first = pick(&mut rng, &["true", "true", "b = 0"]);
        let sql = format!("SELECT count(*), sum(i), sum(runs) FROM t WHERE {first} AND {}", condition(&mut rng, 2));
        assert!(pair.compare(&sql), "{sql}");
        encoded += usize::from(pair.notes(&sql, "compound filter on encoded data"));
    }
    assert!(encoded > 15, "{encoded}");
}

#[test]
fn only_suitable_encodings_take_a_pass_per_test() {
    let pair = Pair::new();
    assert!(pair.compare(
        "CREATE TABLE t AS SELECT i * 7919 % 301 AS packed, (i // 50) * (i // 50) * 7919 % 1000003 AS runs,
             CAST('n' || i * 7919 AS BLOB) AS bytes FROM range(70000) r (i)"
    ));
    for (condition, is_compound) in [
        ("packed NOT IN (3, 10, 20)", true),
        ("runs NOT IN (0, 10, 7919)", false),
        ("runs < 9000 OR packed = 3", true),
        ("bytes < CAST('n2' AS BLOB) OR packed = 3", false),
    ] {
        let sql = format!("SELECT count(*) FROM t WHERE {condition}");
        assert!(pair.compare(&sql), "{sql}");
        assert_eq!(pair.notes(&sql, "compound filter on encoded data"), is_compound, "{sql}");
    }
    assert!(pair.compare("DELETE FROM t WHERE runs < 9000 OR packed = 3"));
    assert!(pair.compare("SELECT count(*), sum(packed), sum(runs) FROM t"));
}

#[test]
fn functions_of_small_ranges_use_a_lookup_table() {
    let pair = Pair::new();
    assert!(pair.compare(
        "CREATE TABLE t AS SELECT i, nullif(i * 7919 % 301, 7) - 50 AS a, CAST(i * 31 % 1021 * 0.05 - 9 AS DECIMAL(30, 2)) AS d,
             DATE '1969-06-01' + CAST(i * 37 % 5000 AS INT) AS day FROM range(40000) r (i)"
    ));
    for (condition, has_table) in [
        ("a % 7 = -3", true),
        ("coalesce(a, 0) % 5 = 0", true),
        ("abs(a) > 20", true),
        ("round(d) % 2 = 1", true),
        ("month(day) = 2", true),
        ("dayname(day) = 'Monday'", true),
        ("repeat('x', a + 50) LIKE '%xxx'", false),
        ("1000 // (a + 43) > 9", false),
    ] {
        let sql = format!("SELECT count(*), sum(i) FROM t WHERE {condition}");
        assert!(pair.compare(&sql), "{sql}");
        assert_eq!(pair.notes(&sql, "by lookup table"), has_table, "{sql}");
    }
    assert!(!pair.compare("SELECT count(*) FROM t WHERE 1000 // a > 9"));
}
