//! Queries whose estimates are wrong change their plans, and expanding joins get reduced inputs.

use stoa_engine::Session;

use crate::ddl::{embedded_and_on_leaves, ok};
use crate::place::Place;

/// Each pair of these tables has a key in common that a tenth of their rows have, and that the third lacks. The other keys are unique.
fn tables() -> String {
    let table = |(name, first, second)| {
        let key = format!("CASE i % 10 WHEN 0 THEN {first} WHEN 1 THEN {second} ELSE i END");
        format!("CREATE TABLE {name} AS SELECT 'key ' || {key} AS k, i % 7 AS v FROM range(30000) r (i);")
    };
    [("a", -1, -2), ("b", -2, -3), ("c", -3, -1)].map(table).concat()
}

/// The join of any two of the tables has 9 million rows.
const JOINS: &str = "SELECT count(*) AS n, max(a.v * b.v - c.v) AS most FROM a JOIN b USING (k) JOIN c USING (k)";

/// The most rows that an operator of the last plan has.
fn most_rows(profile: &str) -> u64 {
    let last = profile.split("plan change").next().unwrap();
    last.split(" rows=").skip(1).map(|rest| rest.split_once(' ').unwrap().0.parse().unwrap()).max().unwrap()
}

#[test]
fn a_join_that_expands_unexpectedly_is_planned_again() {
    let place = Place::new();
    place.csv(&tables());
    let without_samples = |sql: &str| place.csv(&format!("SET disabled_optimizers = 'sampling'; {sql}"));
    let profile = without_samples(&format!("EXPLAIN ANALYZE {JOINS}"));
    assert!(profile.contains("plan change 1 after") && profile.contains("projected rows="), "{profile}");
    assert!(most_rows(&profile) <= 120_000, "{profile}");
    assert!(without_samples(&format!("EXPLAIN (ANALYZE, FORMAT JSON) {JOINS}")).contains("plan_changes"));
    assert_eq!(without_samples(JOINS), "n,most\n24000,30\n");
}

#[test]
fn no_pair_of_tables_is_joined_by_a_key_that_the_third_lacks() {
    embedded_and_on_leaves(|session| {
        ok(session, &tables());
        let profile = ok(session, &format!("EXPLAIN ANALYZE {JOINS}")).concat();
        assert!(profile.contains("semi join") && most_rows(&profile) <= 120_000, "{profile}");
        assert_eq!(ok(session, JOINS), ["24000,30"]);
    });
}

fn force(session: &Session) {
    ok(session, "SET disabled_optimizers = 'sampling', debug_force_adaptive_joins = ON");
}

#[test]
fn a_statement_that_changes_its_plan_has_its_effect_once() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t AS SELECT i AS id, i % 10 AS k FROM range(100) r (i); CREATE SEQUENCE numbers");
        force(session);
        let pairs = |least: u32| format!("SELECT a.id, b.id::TEXT AS other FROM t a JOIN t b USING (k) WHERE b.id >= {least}");
        assert!(ok(session, &format!("EXPLAIN ANALYZE {}", pairs(90))).concat().contains("plan change 1"));
        assert!(
            !ok(session, &format!("SET STATEMENT adaptive_joins = OFF FOR EXPLAIN ANALYZE {}", pairs(90)))
                .concat()
                .contains("plan change")
        );
        ok(session, &format!("CREATE TABLE pairs AS {}; CREATE TABLE cast_pairs (id SMALLINT, other INT)", pairs(90)));
        ok(session, &format!("BEGIN; INSERT INTO t VALUES (100, 0); INSERT INTO cast_pairs {}", pairs(100)));
        assert_eq!(ok(session, "SELECT count(*), sum(other) FROM cast_pairs JOIN t USING (id)"), ["11,1100"]);
        ok(session, "ROLLBACK");
        // The second and third use the cached plan with other values.
        for least in [99, 98, 97] {
            ok(session, &format!("INSERT INTO cast_pairs {}", pairs(least)));
        }
        assert_eq!(ok(session, "SELECT (SELECT count(*) FROM pairs), count(*), min(other) FROM cast_pairs"), ["100,60,97"]);
        let numbered = "SELECT max(n) FROM (SELECT id, nextval('numbers') AS n FROM t WHERE id < 5) a JOIN t USING (id)";
        assert_eq!(ok(session, numbered), ["5"]);
    });
}

#[test]
fn a_large_build_side_is_not_broadcast() {
    embedded_and_on_leaves(|session| {
        let columns = "i AS id, 'key ' || i AS k, CASE WHEN i % 10 = 0 THEN i ELSE 1 END AS kind";
        ok(session, &format!("CREATE TABLE t (SHARD KEY (id)) AS SELECT {columns} FROM range(300000) r (i)"));
        force(session);
        let query = "SELECT count(*), max(a.id - b.id) FROM t a JOIN t b USING (k) WHERE b.kind = 1";
        let profile = ok(session, &format!("EXPLAIN ANALYZE {query}")).concat();
        let plans = Vec::from_iter(profile.split("plan change"));
        assert!(plans[1].contains("rows counted") || session.store().net().leaves == 1, "{profile}");
        assert!(
            plans[1].contains("Broadcast") && (plans[0].contains("Shuffle") || session.store().net().leaves == 1),
            "{profile}"
        );
        assert_eq!(ok(session, query), ["270000,0"]);
    });
}

#[test]
fn a_deep_recursion_reads_its_table_a_few_times() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t AS SELECT i AS id, i + 1 AS parent, i % 3 AS kind FROM range(300) r (i)");
        ok(session, "CREATE REFERENCE TABLE kinds AS SELECT i AS kind, i * 10 AS weight FROM range(3) r (i)");
        let step = "SELECT parent, total + weight FROM c JOIN t ON id = at JOIN kinds USING (kind)";
        let query = format!(
            "WITH RECURSIVE c (at, total) AS (SELECT 0::BIGINT, 0::BIGINT UNION ALL {step}) SELECT count(*), max(total) FROM c"
        );
        assert!(ok(session, &format!("EXPLAIN ANALYZE {query}")).concat().contains("invariant inputs built once"));
        assert_eq!(ok(session, &query), ["301,3000"]);
    });
}
