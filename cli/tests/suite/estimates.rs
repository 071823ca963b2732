//! Estimates follow skewed and correlated data, and cached plans follow the selectivity of their values.

use stoa_engine::Session;

use crate::ddl::{embedded_and_on_leaves, ok};

/// Tenant 1 has 40% of the rows, a fifth of the addresses are empty, one date is a sentinel, and `a` equals `b`.
const SALES: &str = "CREATE TABLE sales AS SELECT i AS id, CASE WHEN i % 5 < 2 THEN 1 ELSE 2 + i % 3000 END AS tenant,
    CASE WHEN i = 7 THEN DATE '9999-12-31' ELSE DATE '2020-01-01' + (i % 1000)::INT END AS day, i % 10 AS a, i % 10 AS b,
    CASE WHEN i % 5 = 0 THEN '' ELSE 'user' || i END AS email FROM range(60000) r (i); OPTIMIZE TABLE sales FULL";

fn estimate(session: &Session, source: &str) -> f64 {
    let plan = ok(session, &format!("EXPLAIN SELECT 1 FROM {source}")).concat();
    plan.split_once('~').and_then(|(_, rest)| rest.split_once(' ')?.0.parse().ok()).expect(&plan)
}

#[test]
fn samples_see_skew_and_correlation() {
    embedded_and_on_leaves(|session| {
        ok(session, SALES);
        ok(session, "CREATE REFERENCE TABLE copies AS SELECT * FROM sales");
        ok(session, "CREATE TABLE tenants AS SELECT i AS id, i % 100 AS kind FROM range(3002) r (i)");
        let cases = [
            ("sales WHERE tenant = 1", 24_000.0),
            ("sales WHERE day BETWEEN '2020-01-01' AND '2020-12-31'", 21_959.0),
            ("sales WHERE a = 3 AND b = 3", 6_000.0),
            ("copies WHERE a = 3 AND b = 3", 6_000.0),
            ("sales x JOIN sales y USING (email)", 144_048_000.0),
            ("sales JOIN tenants t ON t.id = tenant WHERE kind = 1", 24_000.0),
        ];
        for (source, actual) in cases {
            ok(session, "SET disabled_optimizers = ''");
            let sampled = estimate(session, source);
            assert!((0.66..1.5).contains(&(sampled / actual)), "{source}: {sampled}");
            ok(session, "SET disabled_optimizers = 'sampling'");
            assert!(estimate(session, source) < actual / 5.0, "{source}");
        }
    });
}

#[test]
fn samples_follow_the_table_and_raise_no_errors() {
    embedded_and_on_leaves(|session| {
        ok(session, SALES);
        assert!(estimate(session, "sales WHERE a = 3 AND b = 4") < 100.0);
        ok(session, "INSERT INTO sales (a, b) SELECT 3, 4 FROM range(30000)");
        assert!(estimate(session, "sales WHERE a = 3 AND b = 4") > 20_000.0);
        // Most rows of the sample fail the cast, but the query reads none.
        let failing = "sales x JOIN sales y USING (id) WHERE x.email::INT > 0";
        assert!(estimate(session, failing) > 0.0);
        assert!(ok(session, &format!("SELECT 1 FROM {failing} LIMIT 0")).is_empty());
    });
}

#[test]
fn a_plan_is_shared_by_values_of_similar_selectivity() {
    embedded_and_on_leaves(|session| {
        ok(session, SALES);
        let compilations = |tenants: &[(u32, u32)]| {
            let before = session.store().plans().compilations();
            for (tenant, rows) in tenants {
                let sql = format!("SELECT count(*) FROM sales x JOIN sales y USING (id) WHERE x.tenant = {tenant}");
                assert_eq!(ok(session, &sql), [rows.to_string()]);
            }
            session.store().plans().compilations() - before
        };
        assert_eq!(compilations(&[(4, 20), (5, 20), (2, 0), (9, 20)]), 1);
        assert_eq!(compilations(&[(1, 24_000)]), 1);
        assert_eq!(compilations(&[(6, 20), (1, 24_000), (4, 20)]), 0);
    });
}

#[test]
fn one_outlying_key_does_not_shrink_a_join() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE days AS SELECT i AS day, i // 365 AS year FROM range(8000) r (i); OPTIMIZE TABLE days FULL");
        let sales = "SELECT CASE WHEN i = 0 THEN 7999 ELSE i % 300 END AS day FROM range(9000) r (i)";
        ok(session, &format!("CREATE TABLE sales AS {sales}; OPTIMIZE TABLE sales FULL"));
        assert!(estimate(session, "sales JOIN days USING (day) WHERE year = 0") > 4500.0);
    });
}
