//! Relayed exchanges and skewed shuffles under the default cost model.

use stoa_columnstore::Options;
use stoa_exec::Settings;
use tempfile::TempDir;

use crate::chains::numbers;
use crate::leaves::Leaves;
use crate::profile::{rows_of, run};

/// The smallest cluster that uses relays.
fn cluster(tables: &str, settings: &Settings) -> (Leaves, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Leaves::start(folder.path(), 8, 8, settings, &Options { fsync: false, ..Options::default() });
    run(&cluster.session, tables).unwrap();
    (cluster, folder)
}

/// A figure of each leaf, for the first fragment after `title` in the output of EXPLAIN ANALYZE.
fn of_leaves(plan: &str, title: &str, figure: &str) -> Vec<u64> {
    let lines = plan.lines().skip_while(|line| !line.contains(title)).filter(|line| line.trim_start().starts_with("leaf "));
    let value = |line: &str| line.split_once(figure).unwrap().1.split([' ', 'B']).next().unwrap().parse().unwrap();
    lines.take(8).map(value).collect()
}

#[test]
fn small_outputs_take_a_relay_and_large_ones_bypass_it() {
    let tables = "
        CREATE TABLE f (SHARD KEY (id)) AS SELECT i AS id, i % 100 AS k FROM generate_series(1, 3000) s(i);
        CREATE TABLE d (SHARD KEY (id)) AS
        SELECT i + 1 AS id, i AS k, repeat('x', CASE WHEN i < 3 THEN 100000 ELSE 1 END) AS s FROM generate_series(0, 99) s(i)";
    for spill in [false, true] {
        let (cluster, _folder) = cluster(tables, &Settings { spill, ..Settings::default() });
        let sql = "SELECT count(*) FROM f JOIN d ON f.k = d.k AND f.id >= d.id";
        assert_eq!(numbers(&cluster, sql), [2901]);
        let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
        let relays = of_leaves(&plan, "Broadcast", "sent=").into_iter().filter(|sent| *sent == 0);
        assert_eq!(relays.count(), 1, "{plan}");
        assert_eq!(numbers(&cluster, "SELECT count(*) FROM f JOIN d ON f.k = d.k AND left(s, f.id) <> ''"), [3000]);
        for id in 1..=16 {
            let error = run(&cluster.session, &format!("{sql} WHERE 7 % (d.id - {id}) < 9")).unwrap_err().to_string();
            assert!(error.contains("by zero"), "{error}");
        }
    }
}

#[test]
fn leaves_share_the_rows_of_frequent_and_null_keys() {
    let tables = "
        CREATE TABLE f (SHARD KEY (id)) AS
        SELECT i AS id, CASE i % 3 WHEN 0 THEN 1 WHEN 1 THEN i END AS k FROM generate_series(1, 180000) s(i);
        CREATE TABLE d (SHARD KEY (k)) AS SELECT i AS k FROM generate_series(1, 60000) s(i);
        OPTIMIZE TABLE f";
    let (cluster, _folder) = cluster(tables, &Settings::default());
    let sql = "SELECT f.id + d.k FROM f FULL JOIN d ON f.k = d.k";
    let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert!(plan.contains("kept local: NULL keys, frequent keys"), "{plan}");
    let rows = of_leaves(&plan, "Gather", "rows=");
    assert_eq!(rows.iter().sum::<u64>(), 220_000, "{plan}");
    assert!(rows.iter().all(|rows| *rows < 220_000 / 8 * 11 / 10), "{plan}");
}

#[test]
fn a_shuffle_waits_for_a_runtime_filter_that_depends_on_a_subquery() {
    let tables = "
        CREATE TABLE f (SHARD KEY (id)) AS SELECT i AS id, i % 50000 AS k FROM generate_series(1, 250000) s(i);
        CREATE TABLE d (SHARD KEY (k)) AS SELECT i AS k, i AS n FROM generate_series(1, 100) s(i)";
    let (cluster, _folder) = cluster(tables, &Settings::default());
    let sql = "SELECT count(*) FROM d WHERE n > (SELECT avg(n) FROM d) AND NOT EXISTS (SELECT 1 FROM f WHERE f.k = d.k)";
    let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert!(plan.contains("Shuffle") && rows_of(&plan, "Scan f") == 250, "{plan}");
}

#[test]
fn sparse_keys_of_several_partitions_are_joined_together() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Leaves::start(folder.path(), 2, 6, &Settings::default(), &Options { fsync: false, ..Options::default() });
    let tables = "
        CREATE TABLE f (SHARD KEY (k)) AS SELECT i AS n, i * 100 - i % 4 * 99 - 5000 AS k FROM generate_series(1, 60000) s(i);
        CREATE TABLE d (SHARD KEY (k)) AS SELECT n, k, copy FROM f, generate_series(1, 2) s(copy) WHERE n % 100 < 3;
        INSERT INTO d VALUES (0, NULL, 1), (0, 50, 1)";
    run(&cluster.session, tables).unwrap();
    for (join, copies, rows) in [("JOIN", 1, 1800), ("JOIN", 2, 3600), ("LEFT JOIN", 1, 1802), ("LEFT JOIN", 2, 3602)] {
        let from = format!("FROM d {join} f USING (k) WHERE copy <= {copies} AND d.n = coalesce(f.n, 0) + copy - copy");
        assert_eq!(numbers(&cluster, &format!("SELECT count(*) {from}")), [rows], "{from}");
    }
    let plan = run(&cluster.session, "EXPLAIN ANALYZE SELECT max(d.n + f.n) FROM d JOIN f USING (k) WHERE copy = 1").unwrap();
    assert!(plan.contains("by rank"), "{plan}");
}

#[test]
fn shuffled_groups_are_not_sent_again_by_the_same_key() {
    let tables = "
        CREATE TABLE f (SHARD KEY (id)) AS SELECT i AS id, i % 12000 AS k FROM generate_series(1, 96003) s(i);
        CREATE TABLE d (SHARD KEY (k)) AS SELECT i AS k, i AS v FROM generate_series(1, 30000) s(i)";
    let (cluster, _folder) = cluster(tables, &Settings::default());
    let sql = "WITH g AS (SELECT k, count(*) AS n FROM f GROUP BY k)
        SELECT count(*) FROM d JOIN g USING (k) WHERE n = (SELECT max(n) FROM g) AND v < n";
    assert_eq!(numbers(&cluster, sql), [3]);
    let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert_eq!(of_leaves(plan.split_once("Inner join").unwrap().1, "Shuffle", "sent="), [0; 8], "{plan}");
}
