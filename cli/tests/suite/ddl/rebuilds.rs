//! Online rebuilds and validations see every write that commits while they run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_engine::{Error, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_testing::wait_until;

use super::{embedded_and_on_leaves, ok, run, table_names};
use crate::nodes::Cluster;

const ROWS: u64 = 1200;

fn setup(kind: &str) -> String {
    format!(
        "CREATE OR REPLACE {kind} TABLE t (id INT PRIMARY KEY, v INT, twin INT, KEY (v));
         INSERT INTO t SELECT i, 0, i FROM range({ROWS}) r (i); SET ddl_wait_timeout = '600s'"
    )
}

/// Runs ALTER TABLE, and `meanwhile` after its first round. An open transaction keeps it from finishing earlier.
fn interrupted(session: &Session, clauses: &str, meanwhile: impl FnOnce(&Session, &CancelToken)) -> Result<(), Error> {
    let (sql, cancel, progress) = (format!("ALTER TABLE t {clauses}"), CancelToken::default(), Progress::default());
    std::thread::scope(|scope| {
        let writer = Session::new(session.store());
        ok(&writer, "BEGIN; DELETE FROM t WHERE id = 0");
        let alter = scope.spawn(|| session.run(&sql, &cancel, &progress, &mut |_| Ok::<(), Error>(())));
        wait_until("the first round has read all rows", || progress.now().0 >= ROWS || alter.is_finished());
        meanwhile(&writer, &cancel);
        ok(&writer, "COMMIT");
        alter.join().unwrap()
    })
}

#[test]
fn late_writes_must_satisfy_the_new_definition() {
    embedded_and_on_leaves(|session| {
        for (clauses, set, error) in [
            ("ADD CHECK (v < 9)", "v = 9", "check"),
            ("ALTER v SET NOT NULL", "v = NULL", "contains null"),
            ("ALTER v TYPE TINYINT", "v = 999", "999"),
            ("ADD UNIQUE (twin)", "twin = 8", "duplicate"),
            ("ADD CHECK (v < 9), SORT KEY (v)", "v = 9", "check"),
            ("ALTER v SET NOT NULL, SORT KEY (v)", "v = NULL", "contains null"),
        ] {
            ok(session, &setup(""));
            let before = ok(session, "SHOW CREATE TABLE t");
            let altered =
                interrupted(session, clauses, |writer, _| drop(ok(writer, &format!("UPDATE t SET {set} WHERE id = 7"))));
            let message = altered.unwrap_err().to_string();
            assert!(message.to_lowercase().contains(error), "{clauses}: {message}");
            assert_eq!(ok(session, "DELETE FROM t WHERE id = 7; SHOW CREATE TABLE t"), before);
            assert_eq!(table_names(session), ["t"]);
        }
    });
}

#[test]
fn late_writes_can_exchange_unique_values_and_raise_the_counter() {
    embedded_and_on_leaves(|session| {
        // The second change is too large for the last round.
        for last in [2, ROWS - 1] {
            ok(session, &setup(""));
            let sql = format!("UPDATE t SET twin = {last} + 1 - id WHERE id <= {last}; INSERT INTO t VALUES (9000, 0, 9000)");
            let clauses = "ADD UNIQUE (twin), MODIFY id INT NOT NULL AUTO_INCREMENT";
            interrupted(session, clauses, |writer, _| drop(ok(writer, &sql))).unwrap();
            let found =
                ok(session, "INSERT INTO t (v) VALUES (1); SELECT count(*), max(id) FROM t; SELECT * FROM t WHERE twin = 1");
            assert_eq!(found, [format!("{},9001", ROWS + 1), format!("{last},0,1")]);
        }
    });
}

#[test]
fn moved_rows_leave_no_gaps_in_a_new_auto_increment_column() {
    embedded_and_on_leaves(|session| {
        // Each writer also deletes one row.
        for (sql, rows) in [("UPDATE t SET v = 1 WHERE id < 9", 1), ("UPDATE t SET v = 1", 1), ("SELECT 1", 5)] {
            ok(session, &setup(""));
            let write = |writer: &Session, _: &CancelToken| {
                ok(writer, &format!("{sql}; INSERT INTO t SELECT 9000 + i, 0, 0 FROM range({rows}) r (i)"));
                ok(&Session::new(writer.store()), "OPTIMIZE TABLE t FULL");
            };
            interrupted(session, "ADD n SERIAL, ADD g BIGINT AS (n * 2)", write).unwrap();
            let found = ok(session, "SELECT count(*), count(DISTINCT n), min(n), max(n), sum(g - 2 * n) FROM t");
            assert_eq!(found, [format!("{0},{0},1,{0},0", ROWS - 1 + rows)], "{sql}");
            let next = "INSERT INTO t (id) VALUES (-1); SELECT count(*) - count(DISTINCT n) FROM t";
            assert_eq!(ok(session, next), ["0"]);
        }
    });
}

#[test]
fn a_cancelled_rebuild_leaves_the_old_table() {
    embedded_and_on_leaves(|session| {
        ok(session, &setup(""));
        interrupted(session, "SORT KEY (v)", |_, cancel| cancel.cancel()).unwrap_err();
        assert!(!ok(session, "DELETE FROM t; SHOW CREATE TABLE t").concat().contains("SORT KEY"));
        assert_eq!(table_names(session), ["t"]);
    });
}

/// A random change of the rows whose id has this parity, which is also applied to their model.
fn random_write(rng: &mut StdRng, parity: u64, model: &mut BTreeMap<u64, u64>) -> String {
    let (id, v) = (rng.random_range(0..ROWS) * 2 + parity, rng.random_range(0..50));
    match rng.random_range(0..12) {
        0 => format!("BEGIN; DELETE FROM t WHERE id = {id}; ROLLBACK"),
        1..=3 => {
            model.range_mut(id..=id + v).for_each(|(_, value)| *value += 1);
            format!("BEGIN; UPDATE t SET v = v + 1 WHERE id BETWEEN {id} AND {} AND id % 2 = {parity}; COMMIT", id + v)
        }
        _ if model.remove(&id).is_some() => format!("DELETE FROM t WHERE id = {id}"),
        _ => {
            model.insert(id, v);
            format!("INSERT INTO t (id, v, twin) VALUES ({id}, {v}, {id})")
        }
    }
}

#[test]
fn concurrent_writers_match_a_model() {
    const CLAUSES: [&str; 7] = [
        "SORT KEY (v)",
        "ADD g BIGINT AS (v + 1), ADD UNIQUE KEY u (twin)",
        "ADD CHECK (v >= 0), ALTER twin SET NOT NULL",
        "DROP INDEX u, ALTER v TYPE SMALLINT, SORT KEY ()",
        "SHARD KEY (twin)",
        "SHARD KEY (id), SORT KEY (twin, v)",
        "DROP PRIMARY KEY, SHARD KEY ()",
    ];
    embedded_and_on_leaves(|session| {
        for kind in ["", "REFERENCE"] {
            ok(session, &setup(kind));
            let (steps, is_running) = (AtomicU64::new(0), std::sync::Arc::new(()));
            let running = std::sync::Arc::downgrade(&is_running);
            let write = |parity: u64| {
                let (own, mut rng) = (Session::new(session.store()), StdRng::seed_from_u64(parity));
                let mut model: BTreeMap<u64, u64> = (parity..ROWS).step_by(2).map(|id| (id, 0)).collect();
                while running.strong_count() > 0 {
                    ok(&own, &random_write(&mut rng, parity, &mut model));
                    match steps.fetch_add(1, Ordering::Relaxed) % 40 {
                        10 | 20 => drop(run(&own, "OPTIMIZE TABLE t FLUSH")),
                        30 => drop(run(&own, "OPTIMIZE TABLE t FULL")),
                        _ => {}
                    }
                }
                model
            };
            let model: BTreeMap<u64, u64> = std::thread::scope(|scope| {
                let writers = [0, 1].map(|parity| scope.spawn(move || write(parity)));
                for clauses in CLAUSES {
                    let before = steps.load(Ordering::Relaxed);
                    wait_until("the writers continue", || steps.load(Ordering::Relaxed) > before + 2 || writers[0].is_finished());
                    ok(session, &format!("ALTER TABLE t {clauses}"));
                }
                drop(is_running);
                writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
            });
            for (filter, values) in [("true", 0..u64::MAX), ("v = 1", 1..2), ("v BETWEEN 5 AND 9", 5..10)] {
                let rows = model.iter().filter(|(_, v)| values.contains(*v)).map(|(id, v)| format!("{id},{v},{id},{}", v + 1));
                assert_eq!(ok(session, &format!("SELECT * FROM t WHERE {filter} ORDER BY id")), Vec::from_iter(rows), "{kind}");
            }
            assert_eq!(table_names(session), ["t"]);
        }
    });
}

#[test]
fn new_keys_keep_views_and_pipelines() {
    let folder = tempfile::tempdir().unwrap();
    let session = super::open(&folder.path().join("data"));
    let load = |name: &str, rows: &str| {
        std::fs::write(folder.path().join(name), rows).unwrap();
        ok(&session, "START PIPELINE p FOREGROUND");
    };
    ok(&session, "CREATE TABLE t (a INT, b INT); CREATE MATERIALIZED VIEW m AS SELECT a, sum(b) AS s FROM t GROUP BY a");
    ok(&session, &format!("CREATE PIPELINE p AS LOAD DATA FS '{}/*.tsv' INTO TABLE t", folder.path().display()));
    load("1.tsv", "1\t2\n");
    ok(&session, "ALTER TABLE t SHARD KEY (a), SORT KEY (b)");
    load("2.tsv", "1\t30\n");
    assert_eq!(ok(&session, "SELECT * FROM m"), ["1,32"]);
}

#[test]
fn key_clauses_are_checked_against_the_final_columns() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a INT, j JSON, i INTERVAL, g INT AS (1), SHARD KEY (a), SORT KEY (a))");
        for (clause, error) in [
            ("SORT KEY (x)", "does not exist"),
            ("SORT KEY (a, A)", "more than once"),
            ("SORT KEY (j)", "cannot be part of the SORT KEY"),
            ("SHARD KEY (i)", "is INTERVAL"),
            ("SHARD KEY (g)", "generated column"),
            ("SORT KEY (a), DROP a, SHARD KEY ()", "does not exist"),
        ] {
            let message = run(session, &format!("ALTER TABLE t {clause}")).unwrap_err().to_string();
            assert!(message.contains(error), "{clause}: {message}");
        }
        ok(session, "INSERT INTO t (a) VALUES (1); ALTER TABLE t SORT KEY (b), ADD SHARD KEY (b), DROP a, ADD b INT DEFAULT 5");
        assert_eq!(ok(session, "SELECT * FROM t WHERE b = 5"), [",,1,5"]);
        let def = session.store().table("t").unwrap();
        assert_eq!([&def.sort_key[..], &def.shard_key[..]], [[3], [3]]);
    });
}

#[test]
#[ignore = "full tier"]
fn rebuilds_survive_a_split_and_a_leaf_failure() {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT i, 0 FROM range(50000) r (i)");
    let split = || drop(cluster.ok("ALTER DATABASE stoa SPLIT PARTITIONS"));
    let crash = || {
        cluster.signal(1, "KILL");
        cluster.start_again();
    };
    let mut updates = 0;
    for fault in [&split as &(dyn Fn() + Sync), &crash] {
        std::thread::scope(|scope| {
            let alter = scope.spawn(|| cluster.sql(&"ALTER TABLE t SORT KEY (v); ALTER TABLE t SORT KEY (id);".repeat(4)));
            scope.spawn(fault);
            while !alter.is_finished() {
                updates += 1;
                let update = format!("UPDATE t SET v = 1 WHERE id = {updates}");
                wait_until("the update commits", || cluster.sql(&update).status.success());
            }
        });
        let found = cluster.ok("SELECT count(*) AS n, count(DISTINCT id) AS ids, sum(v) AS v FROM t");
        assert_eq!(found, format!("n,ids,v\n50000,50000,{updates}\n"));
    }
}
