//! Queries do no more work than their answers need, by the rows and the memory that EXPLAIN ANALYZE counts.

use crate::place::Place;

const ROWS: u64 = 400_000;

/// A table in which each `k` has two rows.
fn place() -> Place {
    let place = Place::new();
    let columns = "i AS id, i % 200000 AS k, 'name ' || i % 200000 AS name";
    place.csv(&format!(
        "CREATE TABLE t AS SELECT {columns} FROM range({ROWS}) s (i); CREATE TABLE few AS SELECT * FROM t WHERE id < 3"
    ));
    place
}

/// The rows that the first operator in a part of a plan hands on.
fn rows(node: &str) -> Option<u64> {
    node.split_once(" rows=")?.1.split_once(' ')?.0.parse().ok()
}

/// The rows that all operators of a kind hand on.
fn rows_of(place: &Place, operator: &str, query: &str) -> u64 {
    let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
    assert!(plan.contains(operator), "{plan}");
    plan.split(operator).skip(1).map(|node| rows(node).unwrap()).sum()
}

#[test]
fn rows_that_no_answer_needs_are_not_read() {
    let place = place();
    for (query, answer) in [
        ("SELECT count(DISTINCT name) AS n FROM (SELECT DISTINCT name FROM t LIMIT 10 OFFSET 5) d", 10),
        // Run-time filters drop partitions of windows.
        ("SELECT sum(l.id) AS n FROM few, LATERAL (SELECT id FROM t WHERE t.k = few.k ORDER BY id DESC LIMIT 1) l", 600_003),
        // The domain of a subquery has the conditions around it, also those beside it.
        ("SELECT sum((SELECT count(*) FROM few WHERE few.k < t.k)) AS n FROM t WHERE id < 3", 3),
        ("SELECT count(*) AS n FROM t WHERE (SELECT max(length(few.name)) FROM few WHERE few.k < t.k) > 0 AND id < 3", 2),
        // Run-time filters of strings; limits below groups and left joins; constants and merged keys of joins.
        ("SELECT sum(t.id) AS n FROM t JOIN few USING (name)", 600_006),
        ("SELECT sum(s) AS n FROM (SELECT k, sum(id) AS s FROM t GROUP BY k ORDER BY k LIMIT 3) g", 600_006),
        ("SELECT sum(s) AS n FROM (SELECT (SELECT sum(id) FROM t u WHERE u.k = t.k) AS s FROM t ORDER BY id LIMIT 3) g", 600_006),
        ("WITH p AS (SELECT CAST(3 AS BIGINT) AS most) SELECT sum(id) AS n FROM t, p WHERE id < most", 3),
        ("SELECT count(*) AS n FROM t FULL JOIN few USING (k) WHERE k = 7", 2),
        ("SELECT sum(b.id) AS n FROM t a ASOF JOIN t b ON a.k = b.k AND a.id > b.id WHERE a.k = 7", 7),
        // Thresholds of sorts by a computed key, and by further keys where the first one has ties.
        ("SELECT sum(id + length(name)) AS n FROM (SELECT * FROM t ORDER BY id % 1000 * 1000000 + id LIMIT 2) f", 1015),
        ("SELECT sum(id + length(name)) AS n FROM (SELECT * FROM t ORDER BY k % 2, id DESC LIMIT 2) f", 800_016),
    ] {
        assert_eq!(place.csv(query), format!("n\n{answer}\n"), "{query}");
        let rows = rows_of(&place, "Scan t:", query);
        assert!(rows < ROWS / 4, "{query}: {rows} rows");
    }
}

#[test]
fn the_first_rows_of_a_join_are_found_before_their_other_columns_are_read() {
    let place = place();
    let query = "SELECT a.name AS a, b.name AS b FROM t a JOIN t b ON a.k = b.id ORDER BY a.id + b.k DESC LIMIT 1";
    assert_eq!(place.csv(query), "a,b\nname 199999,name 199999\n");
    let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
    let wide: Vec<&str> = plan.split("Scan t:").skip(1).filter(|scan| scan.lines().next().unwrap().contains("name")).collect();
    assert!(wide.len() == 2 && wide.iter().all(|scan| rows(scan).unwrap() <= 2), "{plan}");
}

#[test]
fn a_large_limit_does_not_sort_all_rows() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i, i * 7919 % 900001 AS v FROM range(900001) s (i)");
    let query = "SELECT v FROM t ORDER BY v DESC LIMIT 2 OFFSET 70000";
    assert_eq!(place.csv(query), "v\n830000\n829999\n");
    let rows = rows_of(&place, "Scan t:", query);
    assert!(rows < 850_000, "{rows} rows");
}

#[test]
fn rows_that_calls_keep_are_merged_by_parts_of_the_groups() {
    let groups = "SELECT k, string_agg(CAST(id AS TEXT), ',' ORDER BY id DESC) AS ids, arg_min(id, -id) AS last, any_value(name) AS name, \
                  median(id) FILTER (WHERE k % 2 = 0) AS middle FROM t GROUP BY k";
    let right = "ids = (k + 200000) || ',' || k AND last = k + 200000 AND name = 'name ' || k \
                 AND middle IS NOT DISTINCT FROM CASE WHEN k % 2 = 0 THEN k + 100000 END";
    assert_eq!(place().csv(&format!("SELECT count(*) AS n FROM ({groups}) g WHERE {right}")), "n\n200000\n");
}

#[test]
fn few_groups_of_many_rows_are_joined_to_texts_by_parts() {
    let groups = "SELECT id % 400 AS g, string_agg(CAST(id % 400 AS TEXT), '') AS texts, count(*) AS n FROM t GROUP BY g";
    let right = "n = 1000 AND texts = repeat(CAST(g AS TEXT), 1000)";
    assert_eq!(place().csv(&format!("SELECT count(*) AS n FROM ({groups}) g WHERE {right}")), "n\n400\n");
}

#[test]
fn rows_in_the_order_of_their_keys_are_grouped_without_a_table() {
    let place = place();
    // Groups reach across morsels, and the keys go back once.
    let groups = "SELECT (id + 99999) % 399999 / 3 AS g, count(*) AS n, sum((id + 99999) % 399999) AS s FROM t WHERE id < 399999 GROUP BY g";
    let query = format!("SELECT count(*) AS groups, count(*) FILTER (WHERE n = 3 AND s = 9 * g + 3) AS good FROM ({groups}) g");
    assert_eq!(place.csv(&query), "groups,good\n133333,133333\n");
    let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
    assert!(plan.contains("keys in ascending order"), "{plan}");
}

#[test]
fn keys_of_columns_with_few_values_are_computed_once_for_each_combination() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i, 'a' || i % 3 AS a, 'b' || i % 5 AS b FROM range(60000) s (i)");
    let steps = |query: &str| {
        let plan = place.csv(&format!("EXPLAIN {query}"));
        plan.matches("Aggregate").count() - plan.matches("Aggregate (final)").count()
    };
    assert_eq!(steps("SELECT a || b, count(*) FROM t GROUP BY 1"), 2);
    assert_eq!(steps("SELECT a || i, count(*) FROM t GROUP BY 1"), 1, "the combinations are as many as the rows");
    assert_eq!(steps("SELECT DISTINCT a || b FROM t LIMIT 3"), 1, "the first rows have enough keys");
}

#[test]
fn joins_by_a_distance_look_at_a_range_of_rows() {
    let place = Place::new();
    let columns = "i, i * 0.5e0 AS f, DATE '2000-01-01' + CAST(i AS INT) AS d, TIMESTAMP '2000-01-01' + i * INTERVAL '1 minute' AS at, \
                   CAST(i AS INT) AS small, CAST(i AS FLOAT) AS single, CAST(i AS DECIMAL(20, 2)) AS wide, CAST(i AS DECIMAL(9, 1)) AS narrow";
    place.csv(&format!("CREATE TABLE t AS SELECT {columns} FROM range(1000) s (i)"));
    for near in [
        "abs(a.i - b.i) < 2",
        "abs(a.f - b.f) <= 0.5",
        "abs(a.small - b.i) < 2",
        "abs(a.i - b.small) < 2",
        "a.small BETWEEN b.i - 1 AND b.i + 1",
        "abs(a.single - b.single) <= 1",
        "abs(a.wide - b.wide) <= 1",
        "abs(a.wide - b.narrow) < 1.5",
        "abs(a.narrow - b.small) < 1.5",
        "a.d - b.d BETWEEN -1 AND 1",
        "abs(date_diff('day', a.d, b.d)) <= 1",
        "a.at - b.at BETWEEN INTERVAL '-1 minute' AND INTERVAL '1 minute'",
        "abs(extract(epoch FROM a.at - b.at)) / 60 < 2",
    ] {
        let query = format!("SELECT count(*) AS n FROM t a JOIN t b ON {near}");
        assert_eq!(place.csv(&query), "n\n2998\n", "{near}");
        let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
        assert!(plan.contains("in the order of a value"), "{plan}");
    }
}

#[test]
fn range_joins_take_any_bounds_and_two_inequalities() {
    let place = Place::new();
    let end = "CASE WHEN i = 3 THEN 1000000 WHEN i % 17 = 0 THEN NULL ELSE i + i % 5 END";
    place.csv(&format!(
        "CREATE TABLE t AS SELECT i, nullif(i * 37 % 101, 9) AS x, {end} AS e, concat(i % 50) AS s FROM range(300) r (i)"
    ));
    for condition in [
        "a.i >= b.i AND a.i < b.i + b.x % 4",
        "a.i >= b.i AND a.i <= b.e",
        "a.i * 0.5e0 BETWEEN b.x - 0.1 AND b.x + 0.1",
        "abs(a.x - 50) > length(b.s) * b.x AND a.e IS NOT NULL",
        "a.i < b.i AND a.x > b.x",
        "a.i < b.i AND a.x < b.x",
        "a.e >= b.e AND a.x >= b.x",
        "a.i % 3 = b.i % 3 AND a.x <= b.x AND upper(a.s) < upper(b.s)",
    ] {
        for join in ["JOIN", "FULL JOIN", "SEMI JOIN", "ANTI JOIN"] {
            let query = |on: &str| format!("SELECT count(*), sum(a.i * a.x) FROM t a {join} t b ON {on}");
            let of_all_pairs = place.csv(&query(&format!("CASE WHEN {condition} THEN 1 ELSE 0 END + a.i = a.i + 1")));
            assert_eq!(place.csv(&query(condition)), of_all_pairs, "{join} {condition}");
        }
        let plan = place.csv(&format!("EXPLAIN ANALYZE SELECT sum(a.i + b.i) FROM t a JOIN t b ON {condition}"));
        assert!(plan.contains("in the order of a value"), "{plan}");
    }
    // No pair has the row whose bound overflows.
    place.csv("CREATE TABLE b AS SELECT i % 2 AS k, i AS x FROM range(40) r (i) UNION ALL SELECT -1, 9223372036854775807");
    assert_eq!(place.csv("SELECT count(*) AS n FROM t LEFT JOIN b ON t.i * 2 = b.k AND t.i + 30 < b.x + 1"), "n\n304\n");
}

#[test]
fn intervals_without_a_start_cost_no_pairs() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i, CASE WHEN i % 4 > 0 THEN i END AS low, i + 1 AS high FROM range(100000) r (i)");
    // The rows with a NULL would make over a billion pairs.
    let query = "SELECT count(*) AS n FROM t a FULL JOIN t b ON a.i >= b.low AND a.i < b.high";
    assert_eq!(place.csv(&format!("SET statement_timeout = '20s'; {query}")), "n\n125000\n");
}

#[test]
fn recursions_build_their_invariant_inputs_once() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i AS id, i + 10 AS parent, i % 7 AS x FROM range(3000) r (i)");
    let numbered = "(SELECT row_number() OVER (ORDER BY id) - 1 AS id, parent, x FROM t)";
    for (step, expected) in [
        ("SELECT parent, n + x FROM t JOIN c ON id = at".to_owned(), "301,899"),
        (format!("SELECT parent, n + x FROM c JOIN {numbered} w ON id = at"), "301,899"),
        ("SELECT a.parent, n + b.x FROM c JOIN t a ON a.id = at JOIN t b ON b.id = a.id".to_owned(), "301,899"),
        ("SELECT at + 500, n + coalesce(x, 100) FROM c LEFT JOIN t ON id = at WHERE at < 4000".to_owned(), "9,217"),
        ("SELECT at + 1, n FROM c WHERE at NOT IN (SELECT id FROM t WHERE x = 6)".to_owned(), "7,0"),
    ] {
        let query =
            format!("WITH RECURSIVE c (at, n) AS (SELECT 0, 0 UNION ALL {step}) SELECT count(*) AS k, max(n) AS n FROM c");
        assert_eq!(place.csv(&query), format!("k,n\n{expected}\n"), "{step}");
    }
    let plan = |filter: &str| {
        let step = format!("SELECT parent FROM c JOIN (SELECT * FROM t WHERE {filter}) f ON id = at");
        place.csv(&format!("EXPLAIN ANALYZE WITH RECURSIVE c (at) AS (SELECT 0 UNION ALL {step}) SELECT count(*) FROM c"))
    };
    assert!(plan("x < 9").contains("invariant inputs built once"));
    assert!(!plan("x < 9 + random()").contains("invariant inputs built once"));
}

#[test]
fn a_left_join_that_keeps_only_rows_without_a_later_one_is_an_anti_join() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i % 3 AS k, nullif(i, 8) AS ts FROM range(9) r (i)");
    let query =
        |on: &str| format!("SELECT a.ts FROM t a LEFT JOIN t b ON a.k = b.k AND {on} WHERE b.ts IS NULL ORDER BY 1 NULLS LAST");
    assert_eq!(place.csv(&query("b.ts > a.ts")), "ts\n5\n6\n7\n\n");
    assert!(place.csv(&format!("EXPLAIN {}", query("b.ts > a.ts"))).to_lowercase().contains("anti"));
    // Here a match can have a NULL.
    assert_eq!(place.csv(&query("coalesce(b.ts, 8) > a.ts")), "ts\n2\n5\n6\n7\n\n");
}

#[test]
fn an_asof_join_reads_the_keys_of_a_small_left_side() {
    let (place, query) = (place(), "SELECT sum(t.id) AS n FROM few ASOF JOIN t ON few.k = t.k AND few.id < t.id");
    assert_eq!(place.csv(query), "n\n600003\n");
    assert!(rows_of(&place, "Scan t:", query) < 100);
}

#[test]
fn a_filter_on_an_asof_key_does_not_fail_for_rows_of_the_other_table() {
    let tables = "(VALUES (5, 2)) l (k, ts) ASOF JOIN (VALUES (0, 1), (5, 1)) r (k, ts) ON l.k = r.k AND l.ts >= r.ts";
    assert_eq!(Place::new().csv(&format!("SELECT r.ts FROM {tables} WHERE 100 // l.k > 1")), "ts\n1\n");
}

#[test]
fn distinct_on_ranks_each_row_once() {
    let place = Place::new();
    place.csv("CREATE TABLE t AS SELECT i AS id, nullif(i % 3, 0) AS k, i // 6 AS day, 'row ' || i AS s FROM range(12) r (i)");
    let query = "SELECT DISTINCT ON (k) k, id, s FROM t ORDER BY k NULLS FIRST, day DESC, id";
    assert_eq!(place.csv(query), "k,id,s\n,6,row 6\n1,7,row 7\n2,8,row 8\n");
    let plan = place.csv(&format!("EXPLAIN {query}"));
    assert!(plan.contains("row_number") && !plan.contains("first_value"), "{plan}");
}

#[test]
fn the_sets_of_a_cube_are_made_of_groups_and_not_of_rows() {
    let place = Place::new();
    // 100,000 groups in the finest set, which all come before any has a second row.
    let keys = "i % 10 * 1000 AS a, i / 10 % 10 * 1000 AS b, i / 100 % 10 * 1000 AS c, i / 1000 % 100 * 1000 AS d";
    place.csv(&format!("CREATE TABLE t AS SELECT {keys} FROM range(1000000) s (i)"));
    let query = "SELECT count(*) AS groups, sum(n) AS n FROM (SELECT count(*) AS n FROM t GROUP BY CUBE (a, b, c, d)) g";
    assert_eq!(place.csv(query), format!("groups,n\n{},16000000\n", 11 * 11 * 11 * 101));
    let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
    let megabytes: f64 = plan.split_once("peak memory ").unwrap().1.split_once(' ').unwrap().0.parse().unwrap();
    assert!(megabytes < 100.0, "{plan}");
}

#[test]
fn aggregations_do_not_make_the_pairs_of_joins() {
    let place = Place::new();
    place.csv("CREATE TABLE m AS SELECT i, i % 10 AS k, CAST(i AS DECIMAL(15, 2)) AS price FROM range(1000) s (i)");
    for calls in
        ["count(*)", "sum(a.price * (1 - a.price)), avg(b.i), sum(coalesce(c.i, 1))", "count(DISTINCT a.i), count(DISTINCT c.i)"]
    {
        for join in ["JOIN", "LEFT JOIN"] {
            let query = format!("SELECT a.k, {calls} FROM m a {join} m b ON a.k = b.k {join} m c ON b.k = c.k GROUP BY a.k");
            let pairs = rows_of(&place, " join on ", &query);
            assert!(pairs < 200_000, "{query}: {pairs} of 10 million pairs");
        }
    }
}

#[test]
fn many_facts_of_a_key_are_joined_to_their_dimension_once() {
    let place = Place::new();
    place.csv(
        "CREATE TABLE facts AS SELECT i, nullif(i % 110, 5) AS k FROM range(110000) s (i);
         CREATE TABLE kinds AS SELECT i AS k, i % 3 AS kind FROM range(100) s (i)",
    );
    for query in [
        "SELECT kind, count(*) AS n, avg(i) AS a FROM facts JOIN kinds USING (k) GROUP BY kind ORDER BY kind",
        "SELECT kind, sum(i) AS s FROM facts LEFT JOIN kinds USING (k) GROUP BY kind ORDER BY kind",
        "SELECT count(DISTINCT kind) AS n FROM facts JOIN kinds USING (k)",
        "SELECT k FROM kinds WHERE k IN (SELECT kind FROM facts JOIN kinds USING (k)) ORDER BY k",
    ] {
        assert!(rows_of(&place, " join on ", query) < 1000, "{query}");
        let plain = place.csv(&format!("SET disabled_optimizers = 'eager_aggregation, join_elimination'; {query}"));
        assert_eq!(place.csv(query), plain, "{query}");
    }
    assert!(rows_of(&place, "Scan facts", "SELECT DISTINCT kind FROM facts JOIN kinds USING (k) LIMIT 2") < 100_000);
}

#[test]
fn a_repeated_aggregation_with_a_scalar_subquery_runs_once() {
    let place = place();
    let groups = "WITH g AS (SELECT k % 10 AS d, count(*) AS n FROM t WHERE id > (SELECT max(id) FROM few) GROUP BY d)";
    let query = format!("{groups} SELECT count(*) AS n FROM g a JOIN g b USING (d) WHERE a.n + b.n < 2 * (SELECT max(n) FROM g)");
    assert_eq!(place.csv(&query), "n\n3\n");
    assert!(rows_of(&place, "Scan t", &query) < ROWS);
}

#[test]
fn plans_have_no_operators_whose_work_is_not_read() {
    let place = Place::new();
    place.csv("CREATE TABLE m (i INT NOT NULL, k INT); INSERT INTO m VALUES (1, 1), (2, 1)");
    for (query, operator) in [
        ("SELECT * FROM (SELECT k, count(*) FROM m WHERE i > (SELECT avg(i) FROM m) GROUP BY k) q WHERE 1 = 0", "Scan"),
        ("SELECT * FROM m ORDER BY k LIMIT 0", "Scan"),
        ("SELECT count(*) FROM (SELECT * FROM m ORDER BY k) q", "Sort"),
        ("SELECT DISTINCT a.i FROM m a LEFT JOIN m b ON a.k = b.k", "join"),
        ("SELECT a.i FROM m a LEFT JOIN m b ON a.k = b.k AND a.i < b.i WHERE b.i IS NULL", "Left join"),
        ("SELECT a.i FROM m a LEFT JOIN m b ON a.i < b.i WHERE b.k = 1", "Left join"),
    ] {
        let plan = place.csv(&format!("EXPLAIN {query}"));
        assert!(!plan.contains(operator), "{plan}");
    }
}

#[test]
fn a_limit_over_a_left_join_keeps_the_order_of_a_subquery() {
    let place = Place::new();
    place.csv("CREATE TABLE m AS SELECT i FROM range(2000) s (i); CREATE TABLE o AS SELECT i FROM m WHERE i >= 1900");
    assert_eq!(
        place.csv("SELECT o.i FROM (SELECT i FROM m ORDER BY i DESC) m LEFT JOIN o ON o.i = m.i LIMIT 3"),
        "i\n1999\n1998\n1997\n"
    );
}

#[test]
fn a_division_beside_a_row_of_constants_stays_behind_its_guard() {
    let place = Place::new();
    place.csv("CREATE TABLE m AS SELECT i % 3 AS k FROM range(300) s (i)");
    let query = "WITH p AS (SELECT 0 AS zero) SELECT count(*) AS n FROM p, m WHERE abs(k) > zero AND 9 % k > zero";
    assert_eq!(place.csv(query), "n\n100\n");
}
