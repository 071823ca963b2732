//! Changing the rows of other tenants changes nothing that a tenant can see.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Session, Site, on_cluster, on_directory};

const SETUP: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, owner TEXT NOT NULL, tenant INT, n INT, note TEXT, KEY (n));
    CREATE TABLE acl (login TEXT, tenant INT); INSERT INTO acl VALUES ('ada', 1), ('bob', 2), ('eve', 3);
    CREATE TABLE names (n INT, name TEXT); INSERT INTO names SELECT i, 'n' || i FROM generate_series(0, 9) g(i);
    CREATE VIEW v AS SELECT id, n, note FROM t;
    CREATE MATERIALIZED VIEW m AS SELECT owner, tenant, n, count(*) AS c, max(note) AS note FROM t GROUP BY owner, tenant, n";

/// Each set gives `ada` the rows of tenant 1. They reach the scan as a filter, a semi join, a mark join, and a parameter.
const POLICIES: [&[&str]; 4] = [
    &["USING owner = current_user() TO ALL"],
    &["USING tenant IN (SELECT tenant FROM acl WHERE login = current_user()) TO ALL"],
    &[
        "USING EXISTS (SELECT 1 FROM acl WHERE acl.tenant = t.tenant AND login = user()) TO ada",
        "USING id < 0 TO ALL",
        "USING true TO bob",
        "AS RESTRICTIVE USING tenant < 3 TO ALL EXCEPT bob",
    ],
    &["USING tenant = (SELECT max(tenant) FROM acl WHERE login = current_user()) TO ada, bob"],
];

/// `ada` sees no row, by a missing policy or by a condition without columns.
const DENIALS: [&[&str]; 2] = [&["USING true TO bob"], &["USING EXISTS (SELECT 1 FROM acl WHERE login = 'nobody') TO ada"]];

/// The rows of others have ids from 1000, and notes that are no numbers. Only some worlds have the note `secret`, or 0 in `n`.
const READS: &[&str] = &[
    "SELECT * FROM t ORDER BY id",
    "SELECT count(*), min(id), max(id), max(note), sum(n), count(DISTINCT owner) FROM t",
    "SELECT count(*) FROM t",
    "SELECT * FROM t WHERE id = 1000",
    "SELECT * FROM t WHERE id IN (1, 1000, 1001) ORDER BY id",
    "SELECT id FROM t WHERE n = 0",
    "SELECT id FROM t ORDER BY id DESC LIMIT 2",
    "SELECT id FROM t WHERE owner <> 'ada' OR tenant IS NULL",
    "SELECT * FROM v ORDER BY id",
    "SELECT * FROM m ORDER BY n",
    "SELECT n, count(*) FROM t GROUP BY n ORDER BY n",
    "SELECT count(*) FROM m WHERE 10 / n > 0",
    "SELECT count(*) FROM m WHERE note::INT > 0",
    "SELECT count(*) FROM t WHERE note::INT > 0",
    "SELECT count(*) FROM v WHERE 10 / n > 0",
    "SELECT * FROM t WHERE id = 1000 AND note::INT > 0",
    "SELECT count(*) FROM t WHERE CASE WHEN note = 'secret' THEN 1 / (n - n) ELSE 1 END = 1",
    "SELECT count(*) FROM t WHERE note = 'secret' AND id = 1 / (SELECT 0)",
    "SELECT count(*) FROM t WHERE note = 'secret' AND n % 2 = (SELECT 'a')::INT",
    "SELECT count(*) FROM (SELECT *, 1 / (SELECT 0) AS z FROM t) s WHERE note = 'secret' AND id = z",
    "SELECT count(*) FROM t WHERE note = 'secret' AND owner ~ (SELECT '(')",
    "SELECT sum(note::INT), sum(10 / n) FROM t",
    "SELECT note::INT AS k, count(*) FROM t JOIN names USING (n) GROUP BY k ORDER BY k",
    "SELECT name FROM names JOIN t ON names.n = t.note::INT ORDER BY name",
    "SELECT name, id FROM names LEFT JOIN t USING (n) ORDER BY name, id",
    "SELECT name FROM names WHERE n NOT IN (SELECT n FROM t) ORDER BY name",
    "SELECT name FROM names WHERE EXISTS (SELECT 1 FROM t WHERE t.n = names.n AND note::INT > 0) ORDER BY name",
    "SELECT name, (SELECT max(note::INT) FROM t WHERE t.n = names.n) FROM names ORDER BY name",
    "SELECT a.id, b.id FROM t a JOIN t b ON a.n = b.n + 1 ORDER BY 1, 2",
    "SELECT id, rank() OVER (ORDER BY n) FROM t ORDER BY id",
    "SELECT id FROM t ORDER BY note::INT LIMIT 1",
    "SELECT i FROM t, generate_series(1, note::INT) g(i) ORDER BY i LIMIT 3",
    "WITH RECURSIVE r (i) AS (SELECT 1 UNION SELECT id FROM r JOIN t ON t.id = r.i + 1) SELECT count(*) FROM r",
    "WITH acl AS (SELECT 'ada' AS login, 2 AS tenant) SELECT count(*) FROM t",
    "CREATE TEMPORARY VIEW acl AS SELECT 'ada' AS login, 2 AS tenant; SELECT count(*) FROM t; DROP VIEW acl",
    "PIVOT (SELECT owner, n FROM t) ON owner USING count(n)",
    "PREPARE p AS SELECT count(*) FROM t WHERE id >= ?; EXECUTE p(1000); DEALLOCATE p",
    "/* dialect: mysql */ SET @seen = ''; SELECT @seen := concat(@seen, owner) FROM t; SELECT @seen",
    "/* dialect: mysql */ SELECT SQL_CALC_FOUND_ROWS id FROM t ORDER BY id LIMIT 1; SELECT found_rows(); SHOW WARNINGS",
    "BEGIN; SELECT id FROM t WHERE id > 2 ORDER BY id FOR UPDATE; ROLLBACK",
];

const METADATA: &[&str] = &[
    "EXPLAIN SELECT * FROM t",
    "EXPLAIN ANALYZE SELECT count(*) FROM v",
    "EXPLAIN DELETE FROM t WHERE n = 1",
    "DESCRIBE t; SHOW CREATE TABLE t; SHOW INDEX FROM t; SHOW TABLE STATUS LIKE 't'; SHOW MATERIALIZED VIEWS; SHOW DATABASES",
    "SUMMARIZE t",
    "CHECK TABLE t",
    "SHOW PARTITIONS",
    "SHOW COLUMNAR MERGE STATUS FOR t",
    "SELECT * FROM information_schema.tables WHERE table_name = 't'",
    "SELECT * FROM information_schema.partitions WHERE table_name = 't'",
    "SELECT * FROM information_schema.stored_columns WHERE table_name = 't'",
    "SELECT * FROM information_schema.stored_segments WHERE table_name = 't'",
    "SELECT * FROM information_schema.columnar_segments WHERE table_name = 't'",
    "SELECT * FROM information_schema.materialized_views",
    "SELECT * FROM information_schema.metrics",
    "SELECT coalesce(max(rows_read), 0) FROM information_schema.statements WHERE info LIKE 'SELECT sum(note%'",
];

const WRITES: &[&str] = &[
    "UPDATE t SET n = n + 1 RETURNING 1",
    "UPDATE t SET note = '7' WHERE id = 1000",
    "UPDATE t SET n = 10 / n WHERE note::INT > 0",
    "UPDATE t SET owner = 'bob', tenant = 2",
    "UPDATE t SET owner = 'ada', tenant = 1",
    "UPDATE t SET n = names.n + 1 FROM names WHERE names.n = t.n",
    "INSERT INTO t VALUES (20, 'ada', 1, 1, '1')",
    "INSERT INTO t VALUES (21, 'bob', 2, 1, '1')",
    "INSERT INTO t SELECT id + 100, 'ada', 1, n, note FROM t",
    "INSERT INTO t VALUES (1, 'ada', 1, 5, '5') ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING *",
    "REPLACE INTO t VALUES (2, 'ada', 1, 6, '6')",
    "MERGE INTO t USING names ON t.id = names.n WHEN MATCHED THEN UPDATE SET note = '9' WHEN NOT MATCHED BY SOURCE THEN DELETE",
    "CREATE OR REPLACE TABLE copied AS SELECT * FROM t; SELECT * FROM copied ORDER BY id",
    "DELETE FROM t WHERE id = 1001 RETURNING *",
    "DELETE FROM t WHERE note = 'secret' AND id = 1 / (SELECT 0)",
    "DELETE FROM t",
    "TRUNCATE t",
];

/// Gives `ada` her rows, and the others random ones. The world of seed 0 has no others.
fn fill(boss: &Session, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut rows = Vec::from_iter((1..=4).map(|id| format!("({id}, 'ada', 1, {id}, '{id}')")));
    for id in 1000..1000 + if seed == 0 { 0 } else { random.random_range(200..2000) } {
        let (owner, tenant) = [("bob", "2"), ("eve", "3"), ("ADA", "NULL")][random.random_range(0..3)];
        let (n, note) = (random.random_range(0..10), ["secret", "private", "x"][random.random_range(0..3)]);
        rows.push(format!("({id}, '{owner}', {tenant}, {n}, '{note}')"));
    }
    // Some rows are in segments, and some in memory.
    let (flushed, recent) = rows.split_at(rows.len() * 3 / 4);
    boss.ok(&format!("DELETE FROM t; INSERT INTO t VALUES {}; OPTIMIZE TABLE t FLUSH", flushed.join(", ")));
    boss.ok(&format!("REFRESH MATERIALIZED VIEW m; INSERT INTO t VALUES {}", recent.join(", ")));
}

/// What `ada` gets from each statement in one world. The administrator runs the queries first, which caches unrestricted plans.
fn transcript(boss: &Session, ada: &Session, seed: u64) -> Vec<(&'static str, Result<String, String>)> {
    fill(boss, seed);
    let others = "SELECT count(*), sum(hash(id, owner, tenant, n, note) % 1000) FROM t WHERE id >= 1000";
    let before = boss.ok(others);
    READS[..5].iter().for_each(|sql| drop(boss.ok(sql)));
    let mut seen = Vec::from_iter(READS.iter().chain(METADATA).chain(WRITES).map(|sql| (*sql, ada.output(sql))));
    let tables = ada.output("SHOW TABLES").unwrap();
    seen.push(("SHOW TABLES", Ok(tables.lines().filter(|line| line.starts_with("t,")).collect())));
    assert_eq!(boss.ok(others), before, "ada has changed hidden rows");
    seen
}

fn compare_worlds(site: &Site, policy_sets: &[&[&str]], seeds: &[u64], settings: &[&str]) {
    let (boss, ada) = (site.connect("boss"), site.connect("ada"));
    boss.ok(SETUP);
    for policies in policy_sets {
        for (at, policy) in policies.iter().enumerate() {
            boss.ok(&format!("CREATE ROW POLICY p{at} ON t {policy}"));
        }
        for setting in settings {
            ada.ok(setting);
            let alone = transcript(&boss, &ada, 0);
            assert_eq!(alone[2].1.as_deref(), Ok(if DENIALS.contains(policies) { "0" } else { "4" }), "{policies:?}");
            let failed =
                Vec::from_iter(alone[..READS.len()].iter().filter(|(sql, seen)| seen.is_err() && !sql.contains("'secret'")));
            assert!(failed.is_empty() || DENIALS.contains(policies), "{policies:?}: {failed:#?}");
            for seed in seeds {
                let beside_others = transcript(&boss, &ada, *seed);
                let differing = Vec::from_iter(alone.iter().zip(&beside_others).filter(|(one, other)| one != other));
                assert!(differing.is_empty(), "{policies:?}, {setting}, seed {seed}: {differing:#?}");
            }
        }
        (0..policies.len()).for_each(|at| drop(boss.ok(&format!("DROP ROW POLICY p{at} ON t"))));
    }
}

#[test]
fn other_tenants_rows_change_nothing() {
    on_cluster(1, 1, |site| compare_worlds(site, &POLICIES[..2], &[1], &["SET plan_cache = ON"]));
}

#[test]
fn other_tenants_rows_change_nothing_in_a_data_directory() {
    on_directory(|site| compare_worlds(site, &POLICIES[..2], &[1], &["SET plan_cache = ON"]));
}

/// The order of the rows shows which side of the join is the build side.
#[test]
fn hidden_values_do_not_decide_the_join_order() {
    on_directory(|site| {
        let (boss, ada) = (site.connect("boss"), site.connect("ada"));
        boss.ok("CREATE TABLE acl AS SELECT 'ada' AS login, 1 AS tenant");
        boss.ok("CREATE TABLE mine AS SELECT 31 - i AS n FROM generate_series(1, 30) g(i)");
        let [matching, differing] = ["secret", "other"].map(|note| {
            boss.ok(&format!(
                "CREATE TABLE t_{note} AS SELECT i AS n, if(i <= 4, 1, 2) AS tenant, if(i <= 4, 'secret', '{note}') AS note
                FROM generate_series(1, 60000) g(i);
                CREATE ROW POLICY p ON t_{note} USING tenant IN (SELECT tenant FROM acl WHERE login = current_user()) TO ALL"
            ));
            ada.output(&format!("SELECT t.n FROM t_{note} t JOIN mine ON mine.n = t.n WHERE note = 'secret'")).unwrap()
        });
        assert_eq!((matching.lines().count(), &matching), (4, &differing));
    });
}

#[test]
#[ignore = "full tier"]
fn other_tenants_rows_change_nothing_under_any_policy_or_optimizer() {
    on_cluster(2, 2, |site| {
        let passes = site.connect("boss").output("SHOW OPTIMIZERS").unwrap();
        let optional = passes.lines().filter_map(|line| line.split(',').next());
        let ada = site.connect("ada");
        let optional = Vec::from_iter(optional.filter(|name| ada.output(&format!("SET disabled_optimizers = '{name}'")).is_ok()));
        let without_passes = format!("SET disabled_optimizers = '{}'", optional.join(","));
        compare_worlds(site, &[&POLICIES[..], &DENIALS].concat(), &[2, 3], &["SET disabled_optimizers = ''", &without_passes]);
    });
}
