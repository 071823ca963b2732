//! ALTER DATABASE ... SPLIT PARTITIONS on real processes.

use std::time::Duration;

use stoa_client::{Cancelled, Client, Failure, FailureKind};
use stoa_testing::{let_time_pass, wait_until};

use crate::coordinators::leader;
use crate::load::under_load;
use crate::nodes::{Cluster, text};
use crate::rebalance::begin;

const SPLIT: &str = "ALTER DATABASE stoa SPLIT PARTITIONS";

fn run(client: &Client, sql: &str) -> Result<(), Failure> {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(()))
}

/// The database folders of the first leaf.
fn folders(cluster: &Cluster) -> Vec<std::path::PathBuf> {
    std::fs::read_dir(cluster.path().join("leaf1/databases")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn a_split_keeps_every_kind_of_object() {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b BIGINT, KEY (b)); INSERT INTO t SELECT i, i FROM range(10000) r(i); \
         CREATE TABLE words (w TEXT COLLATE nocase PRIMARY KEY); INSERT INTO words SELECT 'Word' || a FROM t WHERE a < 100; \
         CREATE TABLE keyless (a BIGINT); INSERT INTO keyless SELECT a FROM t; \
         CREATE REFERENCE TABLE r (a BIGINT); INSERT INTO r VALUES (1), (2); CREATE SEQUENCE s; SELECT nextval('s'); \
         OPTIMIZE TABLE t FLUSH; OPTIMIZE TABLE words FLUSH; OPTIMIZE TABLE keyless FLUSH; OPTIMIZE TABLE r FLUSH; \
         UPDATE t SET b = -b WHERE a % 100 = 0; INSERT INTO keyless VALUES (1), (2), (3); \
         CREATE TABLE dropped AS SELECT a FROM t WHERE a < 10; DROP TABLE dropped; \
         CREATE VIEW totals AS SELECT count(*), sum(b) FROM t UNION ALL SELECT count(*), sum(a) FROM keyless \
         UNION ALL SELECT count(*), sum(a) FROM r");
    let totals = "SELECT * FROM totals ORDER BY 1";
    let (before, session, open) = (cluster.ok(totals), cluster.client(), cluster.client());
    run(&session, "CREATE TEMPORARY TABLE mine (a BIGINT PRIMARY KEY); INSERT INTO mine VALUES (7)").unwrap();
    run(&open, "BEGIN; INSERT INTO t VALUES (-1, 1), (-2, 1), (-3, 1)").unwrap();
    assert_eq!(cluster.ok(&format!("EXPLAIN {SPLIT}")).matches("into partitions 2 and 3").count(), 2);

    cluster.ok(&format!("{SPLIT}; {SPLIT}"));
    cluster.wait_for_replicas(8);
    assert_eq!(run(&open, "COMMIT").unwrap_err().kind, FailureKind::Retryable);
    assert_eq!(run(&session, "INSERT INTO mine VALUES (7)").unwrap_err().kind, FailureKind::DuplicateKey);
    // A key in the wrong partition would be inserted again.
    cluster.ok("INSERT IGNORE INTO t SELECT i, 0 FROM range(10000) r(i); \
         INSERT IGNORE INTO words SELECT 'WORD' || i FROM range(100) r(i); UNDROP TABLE dropped");
    assert_eq!(cluster.ok(totals), before);
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM words, dropped"), "n\n1000\n");
    assert_eq!(cluster.ok("SELECT a FROM t WHERE b = 4321"), "a\n4321\n");
    assert_eq!(cluster.ok("SELECT nextval('s') > 1 AS later"), "later\ntrue\n");
    wait_until("the old partitions are deleted", || folders(&cluster).len() == 1);

    cluster.signal(1, "KILL");
    assert_eq!(cluster.ok(totals), before);
    assert!(cluster.ok(&format!("EXPLAIN {SPLIT}")).contains("is not online"));
}

#[test]
#[ignore = "full tier"]
fn readers_keep_their_snapshots_on_leaves_that_they_have_not_reached() {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    cluster.ok(
        "CREATE TABLE t (a BIGINT PRIMARY KEY, b BIGINT); INSERT INTO t SELECT i, 0 FROM range(100) r(i); OPTIMIZE TABLE t FLUSH",
    );
    let reader = |start: &str| {
        let client = cluster.client();
        run(&client, &format!("UPDATE t SET b = 0; {start}; SELECT b FROM t WHERE a = 1")).unwrap();
        client
    };
    let unchanged = |client: &Client| {
        let found = client.query("SELECT a FROM t WHERE b = 0").map_err(|failure| failure.to_string());
        found.map(|found| found.batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>())
    };
    // After a plain BEGIN the standby transactions open in the background, which a loaded machine may delay.
    let survives = [(1500, 4), (5000, 8), (30_000, 16)].into_iter().any(|(pause_ms, partitions)| {
        let plain = reader("BEGIN");
        let_time_pass("only transactions of some age get standbys", Duration::from_millis(pause_ms));
        let declared = ["START TRANSACTION READ ONLY", "START TRANSACTION WITH CONSISTENT SNAPSHOT"].map(reader);
        cluster.ok(&format!("{SPLIT}; UPDATE t SET b = 1"));
        cluster.wait_for_replicas(partitions);
        assert_eq!(declared.each_ref().map(unchanged), [Ok(100), Ok(100)]);
        unchanged(&plain).inspect(|rows| assert_eq!(*rows, 100)).is_ok()
    });
    assert!(survives);
    wait_until("the old partitions are deleted", || folders(&cluster).len() == 1);

    let dump = cluster.client();
    run(&dump, "UPDATE t SET b = 0; START TRANSACTION WITH CONSISTENT SNAPSHOT").unwrap();
    cluster.ok(&format!("DETACH LEAF '{}' FORCE; UPDATE t SET b = 1", cluster.address(1)));
    assert_eq!(unchanged(&dump), Ok(100));
    run(&dump, "COMMIT").unwrap();
}

#[test]
fn a_snapshot_taken_before_use_survives_a_split() {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    cluster.ok("CREATE DATABASE other; CREATE TABLE t AS SELECT i AS a, 0 AS b FROM range(100) r(i)");
    let dump = cluster.client();
    run(&dump, "USE other; START TRANSACTION WITH CONSISTENT SNAPSHOT; USE stoa; SELECT b FROM t WHERE a = 1").unwrap();
    cluster.ok(&format!("{SPLIT}; UPDATE t SET b = 1"));
    let found = dump.query("SELECT a FROM t WHERE b = 0").unwrap();
    assert_eq!(found.batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>(), 100);
}

#[test]
#[ignore = "full tier"]
fn a_split_under_load_survives_the_loss_of_a_leaf_and_of_the_leader() {
    let cluster = Cluster::with(3, 2);
    cluster.wait_for_replicas(2);
    let all = Vec::from_iter((0..3).map(|node| cluster.address(node))).join(",");
    let ok = |sql: &str| {
        let run = || cluster.command_at(&all, &["sql", "--format", "csv", "-c", sql]).output().unwrap();
        let mut output = run();
        // The client leaves the retry to its caller if the leader dies after rows were printed.
        if text(&output).contains("after part of the result was delivered") {
            output = run();
        }
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    under_load(&ok, || {
        for (partitions, kills_leader) in [(4, false), (8, true)] {
            wait_until("the old partitions are deleted", || folders(&cluster).len() == 1);
            wait_until("all copies are in sync", || !ok(&format!("EXPLAIN {SPLIT}")).contains("WARNING"));
            let (victim, before) = (if kills_leader { leader(&cluster, &all) } else { 3 }, folders(&cluster));
            let mut statement = begin(&cluster, &all, SPLIT);
            wait_until("the new partitions are being built", || folders(&cluster) != before);
            cluster.signal(victim, "KILL");
            cluster.start_again();
            cluster.wait_for_replicas(partitions);
            statement.wait().unwrap();
        }
    });
    cluster.wait_for_replicas(8);
}

#[test]
fn slow_ddl_in_a_split_database_is_not_rolled_back() {
    let cluster = Cluster::start_with(1, 1, &[("STOA_FAILOVER_SILENT", "120"), ("STOA_LEAF_SILENCE", "120")]);
    cluster.ok(&format!("{SPLIT}; CREATE TABLE t (a BIGINT)"));
    // The replacement is a second table until it is complete.
    let tables = || -> Option<Vec<String>> {
        let catalog = stoa_catalog::Catalog::decode_copy(&stoa_leaf::kept_catalog(&cluster.data(1))?).ok()?;
        Some(catalog.resolve("stoa").ok()?.tables.keys().cloned().collect())
    };
    let endless = "CREATE OR REPLACE TABLE t AS SELECT max(md5(concat(i))) AS m FROM range(1000000000000) r(i)";
    let mut statement = begin(&cluster, &cluster.address(0), endless);
    wait_until("the replacement is staged", || tables().is_some_and(|names| names.len() == 2));
    let before = tables();
    let_time_pass("several rounds of DDL recovery must leave the table alone", Duration::from_secs(3));
    let after = tables();
    statement.kill().unwrap();
    statement.wait().unwrap();
    assert_eq!(before, after);
}
