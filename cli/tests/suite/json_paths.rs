//! JSON paths and struct fields are read from child columns, as EXPLAIN ANALYZE shows.

use crate::place::Place;

fn place() -> Place {
    let place = Place::new();
    let user = "json_object('name', 'user ' || i % 7, 'admin', i % 100 = 0)";
    let time = "TIMESTAMP '2024-01-01' + i * INTERVAL '1 minute'";
    let document = format!("json_object('n', i, 'x', i * 0.25, 'user', {user}, 'at', {time}, 'k' || i % 10, i, 'rare' || i, 1)");
    place.csv(&format!(
        "CREATE TABLE t (shard INT, j JSON, s STRUCT(n BIGINT, part STRUCT(name TEXT)), SHARD KEY (shard));
         INSERT INTO t SELECT 0, {document}, {{'n': i, 'part': {{'name': 'user ' || i % 7}}}} FROM range(10000) r (i);
         OPTIMIZE TABLE t FLUSH"
    ));
    place
}

#[test]
fn every_spelling_of_a_filter_runs_on_a_child_column() {
    let place = place();
    for (filter, count) in [
        ("j->'user'->>'name' = 'user 3'", 1429),
        ("j.user.name LIKE '%3'", 1429),
        ("j::`user`::$name IN ('user 3', 'nobody')", 1429),
        ("j #>> '{user,admin}' = 'true'", 100),
        ("CAST(j.user.admin AS BOOLEAN)", 100),
        ("json_value(j, '$.n') = '17'", 1),
        ("j.n < 9.5", 10),
        ("j->'x' BETWEEN 1 AND 2", 5),
        ("j::%n < 9.5", 10),
        ("json_extract_bigint(j, 'n') < 10", 10),
        ("(j->>'n')::INT IN (1, 2)", 2),
        ("(j->>'n')::DECIMAL(9, 2) < 1.5", 2),
        ("(j->>'x')::DOUBLE <= 0", 1),
        ("(j->>'at')::TIMESTAMP < '2024-01-01 01:00:00'", 60),
        ("(j->>'at')::DATE = '2024-01-02'", 1440),
        ("j->'k3' IS NOT NULL", 1000),
        ("j.k3 > 9000", 100),
        ("s.n < 10", 10),
        ("s.part.name = 'user 3'", 1429),
    ] {
        let query = format!("SELECT count(*) AS n FROM t WHERE {filter}");
        assert_eq!(place.csv(&query), format!("n\n{count}\n"), "{filter}");
        let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
        assert!(plan.contains("(child column)"), "{plan}");
    }
}

#[test]
fn scattered_paths_of_a_large_segment_are_read_after_a_restart() {
    // Which rows have a path, or another type at it, takes several pages to store.
    let (rows, draw) = (300_000_u64, |i: u64| i * i % 1_000_003 % 10);
    let document = r#"'{"n":' || i || CASE WHEN d < 4 THEN ',"some":1' ELSE '' END
        || ',"mixed":' || CASE WHEN d < 6 THEN '7' WHEN d < 8 THEN '"7"' ELSE '8' END || '}'"#;
    let place = Place::new();
    place.csv(&format!(
        "CREATE TABLE t (shard INT, j JSON, original TEXT, SHARD KEY (shard));
         INSERT INTO t SELECT 0, CAST(s AS JSON), s
         FROM (SELECT {document} AS s FROM (SELECT i, i * i % 1000003 % 10 AS d FROM range({rows}) r (i)) a) b;
         OPTIMIZE TABLE t FLUSH"
    ));
    for (filter, below) in [("j->>'some' = '1'", 4), ("(j->>'mixed')::INT = 7", 8), ("CAST(j AS TEXT) = original", 10)] {
        let count = (0..rows).filter(|i| draw(*i) < below).count();
        assert_eq!(place.csv(&format!("SELECT count(*) AS n FROM t WHERE {filter}")), format!("n\n{count}\n"), "{filter}");
    }
}

#[test]
fn whole_values_are_read_only_on_request() {
    let place = place();
    for (query, read) in [
        ("SELECT j->>'$.user.name', count(*) FROM t GROUP BY 1", "(dictionary)"),
        ("SELECT a.j.user.name, b.s.part.name FROM t a LEFT JOIN t b ON (a.j->>'n')::INT = b.s.n + 1", "(dictionary)"),
        ("SELECT count(j->'rare7') FROM t", "(templates)"),
    ] {
        let plan = place.csv(&format!("EXPLAIN ANALYZE {query}"));
        assert!(
            plan.contains(read) && !["(shredded)", "(struct)", "whole values"].iter().any(|whole| plan.contains(whole)),
            "{plan}"
        );
    }
    assert!(place.csv("EXPLAIN ANALYZE SELECT j FROM t").contains("j (shredded)"));
}
