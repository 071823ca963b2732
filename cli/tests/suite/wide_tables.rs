//! Queries of a table with a thousand columns, whose scans lack the unused ones.

use crate::fused_aggregates::Pair;

const COLUMNS: usize = 1000;

/// `w` has an `id`, the integers `c0` to `c999` and a `user`. One value is NULL.
fn table() -> Pair {
    let columns: Vec<String> = (0..COLUMNS).map(|k| format!("nullif(i * {k} + i, 3000) % 997 AS c{k}")).collect();
    let pair = Pair::new();
    assert!(
        pair.compare(&format!("CREATE TABLE w AS SELECT i AS id, {}, -i AS \"user\" FROM range(4) r (i)", columns.join(", ")))
    );
    pair
}

#[test]
fn columns_are_found_however_they_are_read() {
    let pair = table();
    let whole = "WITH w AS (SELECT * FROM main.w) ";
    for sql in [
        "SELECT count(*) FROM w",
        "SELECT C900, w.\"c7\", w.user FROM w WHERE c500 > 0 ORDER BY c3 DESC LIMIT 2",
        "SELECT (SELECT max(x.id + c700) FROM (SELECT id FROM w) x) FROM w",
        "SELECT x.c1, v FROM w x, LATERAL (SELECT c800 AS v) l",
        "SELECT x.c1, y.c2 FROM w x JOIN w y USING (c600)",
        "SELECT count(*) FROM w NATURAL JOIN (SELECT 601 AS c600) y",
        "SELECT b FROM w x (a, b)",
        "SELECT length(CAST(to_json(w) AS TEXT)) FROM w",
        "SELECT length(CAST(w.to_json() AS TEXT)) FROM w",
        "SELECT c400.abs(), w.c401.abs() FROM w",
        "SELECT (SELECT max(c400.abs()) FROM w) FROM (SELECT -1 AS c400) x",
        "SELECT max(COLUMNS('^c99.$')) FROM w",
        "SELECT * EXCLUDE (c5) FROM w",
    ] {
        assert_eq!(pair.rows(sql).expect(sql), pair.rows(&format!("{whole}{sql}")).unwrap(), "{sql}");
    }
}

#[test]
fn a_weighted_sum_of_many_columns_equals_its_partial_sums() {
    let pair = table();
    let terms: Vec<String> = (0..350).map(|k| format!("{} {k}.25 * c{k}", ["+", "-", "+"][k % 3])).collect();
    let in_steps = terms.chunks(100).fold("SELECT *, id AS s FROM w".to_owned(), |below, terms| {
        format!("SELECT * REPLACE (s {} AS s) FROM ({below}) x", terms.join(" "))
    });
    let sums = pair.rows(&format!("SELECT id, id {} AS s FROM w", terms.join(" "))).unwrap();
    assert_eq!(sums, pair.rows(&format!("SELECT id, s FROM ({in_steps}) x")).unwrap());
}
