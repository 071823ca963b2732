//! Recovery from mistakes: UNDROP with restarts, failover and privileges, expiry, RESTORE TABLE, and the DDL log.

use std::sync::Arc;
use std::time::Duration;

use stoa_engine::{Embedded, Session};
use stoa_exec::Settings;
use stoa_testing::wait_until;

use super::{embedded_and_on_leaves, ok, open, options, run, table_names};
use crate::binary::{files, stoa};
use crate::coordinators::leader;
use crate::faults::{Control, preload_library};
use crate::full_disk::SmallNode;
use crate::nodes::{Cluster, text};
use crate::operations::log;
use crate::small_disk::SmallDisk;

const FILLED: &str = "CREATE TABLE t AS SELECT x FROM generate_series(1, 100) g(x); OPTIMIZE TABLE t FLUSH";

#[test]
fn dropped_tables_are_reachable_only_by_undrop() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{FILLED}; DROP TABLE t; CREATE TABLE t (y INT); DROP TABLE t"));
        assert!(ok(session, "SHOW TABLES; SHOW COLUMNAR MERGE STATUS").is_empty() && session.names().is_empty());
        let listed = ok(session, "SHOW DROPPED TABLES");
        let id = listed[1].split(',').nth(3).unwrap();
        assert!(run(session, &format!("SELECT * FROM \"\u{1}#dropped:{id}:86400:t\"")).is_err());
        assert_eq!(ok(session, &format!("UNDROP TABLE t ID {id}; SELECT sum(x) FROM t")), ["5050"]);
    });
}

#[test]
fn a_data_directory_keeps_each_table_for_its_own_period() {
    let folder = tempfile::tempdir().unwrap();
    ok(&open(folder.path()), &format!("{FILLED}; DROP TABLE t"));
    let kept = files(folder.path(), "segment").len();
    for seconds in [0, 1] {
        let store = Embedded::open(folder.path(), options(), Settings::default(), 1, 1 << 28).unwrap();
        let session = Session::new(Arc::new(store.with_drop_retention(Duration::from_secs(seconds))));
        ok(&session, &format!("{FILLED}; DROP TABLE t; CREATE DATABASE d; USE d; {FILLED}; USE stoa; DROP DATABASE d"));
        wait_until("the expired table is purged", || {
            ok(&session, "SHOW DROPPED").len() == 1 && files(folder.path(), "segment").len() == kept
        });
    }
    assert_eq!(ok(&open(folder.path()), "UNDROP TABLE t; SELECT sum(x) FROM t; DROP TABLE t PURGE"), ["5050"]);
    assert!(files(folder.path(), "segment").is_empty());
}

#[test]
fn opening_a_data_directory_during_a_clock_jump_purges_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let sql = |sql: &str| {
        let mut command = stoa(&["sql", "--format", "csv", "-c", sql, "--data"]);
        text(&command.arg(&data).env("LD_PRELOAD", preload_library()).output().unwrap())
    };
    sql("CREATE TABLE t (a INT); DROP TABLE t");
    for (hours, is_kept) in [(48, true), (48, true), (0, true), (49, true), (50, false)] {
        Control::of(&data).shift_clock(hours * 3_600_000);
        assert_eq!(sql("SHOW DROPPED").contains("t,TABLE"), is_kept, "after {hours} hours");
    }
}

#[test]
fn only_the_latest_versions_of_a_name_are_kept() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    for version in 0..25 {
        ok(&session, &format!("CREATE OR REPLACE TABLE t (id SERIAL, a INT); INSERT INTO t (a) VALUES ({version})"));
    }
    wait_until("old versions are purged", || session.store().recycle_bin().unwrap().entries().len() == 2 * 20);
    assert_eq!(ok(&session, "UNDROP TABLE t AS u; SELECT a FROM u"), ["23"]);
}

/// Drops more data than a disk of 16 MiB holds, and then drops a table to free the full disk.
fn drop_on_a_small_disk(disk: &SmallDisk, sql: &dyn Fn(&str)) {
    let load = "CREATE OR REPLACE TABLE t AS SELECT random() AS x FROM generate_series(1, 200000)";
    for _ in 0..14 {
        sql(load);
        // A leaf keeps the files of purged tables for a second, for queries that are starting.
        wait_until("there is room for another table", || fs4::available_space(disk.outside_path()).unwrap() > 5 << 20);
    }
    // New rows need more room than the reserve for deletions.
    sql("INSERT INTO t SELECT random() FROM generate_series(1, 250000)");
    disk.fill();
    sql("DROP TABLE t");
    wait_until("space is freed", || fs4::available_space(disk.outside_path()).unwrap() > 2700 << 10);
    sql("CREATE TABLE u AS SELECT random() AS x FROM generate_series(1, 70000)");
}

#[test]
fn dropped_tables_do_not_fill_a_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::new(&folder.path().join("small"), 16) else { return };
    let session = open(&disk.outside_path().join("data"));
    drop_on_a_small_disk(&disk, &|sql| drop(ok(&session, sql)));
}

#[test]
fn dropped_tables_do_not_fill_a_leaf() {
    let cluster = Cluster::start(1);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 16) else { return };
    cluster.ok(&format!("DROP DATABASE stoa; REMOVE LEAF '{}'; ADD LEAF '{}'", cluster.address(1), leaf.address()));
    cluster.ok("CREATE DATABASE stoa PARTITIONS 1");
    drop_on_a_small_disk(&leaf.disk, &|sql| drop(cluster.ok(sql)));
}

#[test]
fn a_data_directory_with_only_dropped_tables_can_be_restored() {
    let (folder, place) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let place = place.path().display();
    let sql = format!("{FILLED}; BACKUP TO '{place}'; DELETE FROM t WHERE x > 2; DROP TABLE t; RESTORE FROM '{place}'");
    ok(&open(folder.path()), &sql);
    assert_eq!(ok(&open(folder.path()), "UNDROP TABLE t AS u; SELECT sum(x) FROM t; SELECT sum(x) FROM u"), ["5050", "3"]);
}

#[test]
fn one_table_is_restored_completely_or_not_at_all() {
    embedded_and_on_leaves(|session| {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().display();
        let setup = "CREATE TABLE t (id SERIAL PRIMARY KEY, old INT, x INT, CHECK (t.x > 0));
            INSERT INTO t (x) SELECT x FROM generate_series(1, 60000) g(x); OPTIMIZE TABLE t FLUSH; DELETE FROM t WHERE x % 7 = 0;
            ALTER TABLE t DROP old, ADD s TEXT DEFAULT 'a'; INSERT INTO t (x, s) VALUES (1, NULL);
            CREATE REFERENCE TABLE r AS SELECT 1 AS a";
        ok(session, &format!("{setup}; BACKUP TO '{place}'; DROP TABLE r; CREATE DATABASE d PARTITIONS 1 REDUNDANCY 1"));
        let summary = |table: &str| ok(session, &format!("SELECT count(*), sum(id * CAST(x AS BIGINT)), count(s) FROM {table}"));
        for name in ["u", "d.t"] {
            ok(session, &format!("RESTORE TABLE t AS {name} FROM '{place}'"));
            assert_eq!(summary(name), summary("t"));
            assert_eq!(ok(session, &format!("INSERT INTO {name} (x) VALUES (1) RETURNING id > 60001, s")), ["true,a"]);
            assert!(run(session, &format!("INSERT INTO {name} (x) VALUES (0)")).is_err());
        }
        assert_eq!(ok(session, &format!("RESTORE TABLE r FROM '{place}'; SELECT * FROM r")), ["1"]);
        let before = table_names(session);
        let largest = files(folder.path(), "segment").into_iter().max_by_key(|file| file.metadata().unwrap().len());
        crate::faults::flip_bit(&largest.unwrap(), |length| length / 2);
        for (table, expected) in [("t", "already exists"), ("missing", "does not exist in backup"), ("t AS v", "is damaged")] {
            let error = run(session, &format!("RESTORE TABLE {table} FROM '{place}'")).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(table_names(session), before);
    });
}

#[test]
fn the_limit_on_tables_applies_per_database() {
    let folder = tempfile::tempdir().unwrap();
    let session = super::open(folder.path());
    ok(&session, "CREATE TABLE ledger AS SELECT 1 AS a; DROP TABLE ledger; CREATE DATABASE scratch");
    let names = Vec::from_iter((0..505).map(|number| format!("scratch.t{number}")));
    for name in &names {
        ok(&session, &format!("CREATE TABLE {name} (a INT)"));
    }
    ok(&session, &format!("DROP TABLE {}", names.join(", ")));
    wait_until("the surplus is purged", || ok(&session, "SHOW DROPPED").len() <= 501);
    assert_eq!(ok(&session, "SHOW DROPPED").len(), 501);
    assert_eq!(ok(&session, "UNDROP TABLE ledger; SELECT * FROM ledger"), ["1"]);
}

#[test]
fn dropped_objects_survive_moves_and_failover() {
    let cluster = Cluster::with(1, 4);
    let fill = format!("{FILLED}; CREATE REFERENCE TABLE r AS SELECT 7 AS a");
    cluster.ok(&format!("{fill}; DROP TABLE t, r; CREATE DATABASE d PARTITIONS 4; USE d; {fill}; USE stoa; DROP DATABASE d"));
    cluster.ok("CREATE DATABASE d PARTITIONS 1; CREATE REFERENCE TABLE d.r (b INT)");
    cluster.ok(&format!("REMOVE LEAF '{}'; REMOVE LEAF '{}'", cluster.address(3), cluster.address(4)));
    cluster.signal(1, "KILL");
    cluster.ok("INSERT INTO d.r VALUES (1); UNDROP TABLE t; UNDROP TABLE r; UNDROP DATABASE d AS e");
    for database in ["stoa", "e"] {
        assert!(cluster.ok(&format!("SELECT sum(x * a) FROM {database}.t, {database}.r")).contains("35350"));
    }
}

#[test]
fn a_leaf_that_missed_the_drop_of_a_reference_table_has_it_after_undrop() {
    let cluster = Cluster::start(2);
    for (leaf, meanwhile) in [(1, "DROP TABLE r"), (2, "DROP TABLE r; CREATE TABLE r (b INT)")] {
        let address = cluster.address(leaf);
        cluster.ok(&format!("{FILLED}; CREATE REFERENCE TABLE r AS SELECT 7 AS a"));
        cluster.ok(&format!("DETACH LEAF '{address}'; {meanwhile}; ATTACH LEAF '{address}'; REBALANCE PARTITIONS ON stoa"));
        assert!(cluster.ok("UNDROP TABLE r AS u; SELECT sum(x * a) FROM t, u; DROP TABLE t, u PURGE").contains("35350"));
    }
}

#[test]
fn the_leader_purges_expired_objects() {
    let cluster = Cluster::start_with(1, 2, &[("STOA_DROP_RETENTION", "1")]);
    cluster.ok(&format!("{FILLED}; DROP TABLE t; CREATE DATABASE d; USE d; {FILLED}; USE stoa; DROP DATABASE d"));
    wait_until("the objects expire", || !cluster.ok("SHOW DROPPED").contains(':'));
    wait_until("their files are deleted", || files(cluster.path(), "segment").is_empty());
}

#[test]
fn grants_follow_dropped_objects_and_ddl_is_logged_once() {
    let cluster = Cluster::with(3, 1);
    let follower = cluster.address((leader(&cluster, &cluster.address(0)) + 1) % 3);
    let expect = |user: &str, sql: &str, expected: &str| {
        let mut command = cluster.command_at(&follower, &["sql", "--user", user, "--format", "csv", "-c", sql]);
        let output = command.env("STOA_PASSWORD", "hunter2").output().unwrap();
        assert!(
            text(&output).contains(expected) && (output.status.success() || !expected.is_empty()),
            "{sql}: {}",
            text(&output)
        );
        text(&output)
    };
    expect("root", "CREATE USER root IDENTIFIED BY 'hunter2'", "");
    let setup = "CREATE USER ada IDENTIFIED BY 'hunter2'; GRANT SELECT ON t TO ada; DROP TABLE t; CREATE TABLE t (a INT);
        CREATE DATABASE d; CREATE TABLE d.t (a INT); DROP DATABASE d; CREATE DATABASE d; GRANT ALL ON d.* TO ada";
    expect("root", &format!("{FILLED}; {setup}"), "");
    assert!(!expect("ada", "SHOW DROPPED; SHOW GRANTS; PURGE DROPPED", "").contains("stoa"));
    expect("ada", "SELECT * FROM t", "permission denied");
    expect("ada", "UNDROP TABLE t AS u", "permission denied");
    expect("ada", "DROP DATABASE d; UNDROP DATABASE d; CREATE TABLE d.mine (password TEXT)", "");
    expect("ada", "UNDROP DATABASE d AS e", "does not exist in the recycle bin");
    expect("ada", "DROP TABLE \"x\nforged\"", "permission denied");
    expect("root", "UNDROP TABLE t AS u; UNDROP DATABASE d AS e", "");
    expect("ada", "SELECT sum(x) FROM u; SELECT * FROM e.t", "permission denied: user 'ada' may not use SELECT on e.t");

    let logs = ["coordinator1", "coordinator2", "coordinator3"].map(|node| log(&cluster, node)).concat();
    assert!(!logs.contains("hunter2") && !logs.contains("\nforged"), "{logs}");
    for (user, sql) in [("root", "CREATE USER 'ada'"), ("root", "DROP TABLE t"), ("ada", "CREATE TABLE d.mine")] {
        let line = format!("DDL user=\"{user}\" database=\"stoa\" outcome=\"done\" sql=\"{sql}");
        assert_eq!(logs.matches(&line).count(), 1, "{line}: {logs}");
    }
}
