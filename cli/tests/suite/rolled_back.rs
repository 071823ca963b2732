//! Leaves that return with less than they had, and masters that were deposed: no acknowledged write is lost, and no read is stale.

use std::fs;
use std::time::Duration;

use stoa_rpc::leaf::{Resolution, ResolveRequest};
use stoa_rpc::{Io, LeafPool, Security};
use stoa_testing::{let_time_pass, wait_until};

use crate::faults::{DiskSnapshot, Link, truncate};
use crate::nodes::{Cluster, Node, text};

const TABLES: &str = "CREATE TABLE t (a BIGINT, SHARD KEY (a)); CREATE REFERENCE TABLE r (a BIGINT)";
const INSERT: &str = "INSERT INTO t SELECT * FROM generate_series(1, 20)";
const COUNT: &str = "SELECT count(*) AS n FROM t";

fn orphans(cluster: &Cluster) -> usize {
    cluster.ok("EXPLAIN CLEAR ORPHAN DATABASES").matches("stoa_").count()
}

/// Two leaves with 40 rows, and a snapshot of the first from when there were 20.
fn with_snapshot(variables: &[(&str, &str)]) -> (Cluster, DiskSnapshot) {
    let cluster = Cluster::start_with(1, 2, variables);
    cluster.wait_for_replicas(2);
    // The query waits for the resolution, which follows the reply to the INSERT.
    cluster.ok(&format!("{TABLES}; {INSERT}; {COUNT}"));
    let snapshot = DiskSnapshot::take(&cluster.data(1));
    cluster.ok(INSERT);
    (cluster, snapshot)
}

fn start_node(cluster: &Cluster, node: usize) -> Node {
    let (kind, data) = (if node == 0 { "coordinator" } else { "leaf" }, cluster.data(node));
    let log = cluster.path().join(format!("again{node}.log"));
    Node::start(cluster, &[kind, "--data", data.to_str().unwrap(), "--listen", &cluster.address(node)], &log)
}

#[test]
fn the_most_complete_copy_leads() {
    let (cluster, snapshot) = with_snapshot(&[]);
    cluster.ok("INSERT INTO r VALUES (1); CREATE TABLE later AS SELECT * FROM t");
    cluster.stop();
    snapshot.roll_back();
    cluster.start_again();
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t, r, later"), "n\n1600\n");
    assert_eq!(orphans(&cluster), 0);
    cluster.ok(INSERT);
    cluster.wait_for_replicas(2);
    cluster.signal(2, "KILL");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t, r, later"), "n\n2400\n");
}

/// Restarts only the rolled-back leaf, under a coordinator that does not know better.
fn roll_back_unnoticed(cluster: &Cluster, snapshot: &DiskSnapshot) -> [Node; 2] {
    cluster.signal_all(&[0, 1, 2], "KILL");
    snapshot.roll_back();
    let _ = fs::remove_file(cluster.data(0).join("watermarks"));
    let nodes = [1, 0].map(|node| start_node(cluster, node));
    wait_until("the first leaf serves", || text(&cluster.sql(COUNT)) == "n\n20\n");
    nodes
}

#[test]
#[ignore = "full tier"]
fn a_rolled_back_copy_waits_after_a_restart_of_the_coordinator() {
    let (cluster, snapshot) = with_snapshot(&[]);
    cluster.stop();
    snapshot.roll_back();
    let _early = [1, 0].map(|node| start_node(&cluster, node));
    wait_until("a leaf is offline", || text(&cluster.sql("SHOW LEAVES")).contains(",offline,"));
    std::thread::scope(|scope| {
        let read = scope.spawn(|| cluster.ok(COUNT));
        let_time_pass("the rolled-back leaf must not answer", Duration::from_secs(3));
        let _late = start_node(&cluster, 2);
        assert_eq!(read.join().unwrap(), "n\n40\n");
    });
}

#[test]
fn a_complete_copy_that_returns_late_leads_or_becomes_an_orphan() {
    for writes in [false, true] {
        let (cluster, snapshot) = with_snapshot(&[]);
        cluster.ok("INSERT INTO r VALUES (1)");
        let _early = roll_back_unnoticed(&cluster, &snapshot);
        if writes {
            cluster.ok("DELETE FROM t; INSERT INTO r VALUES (2)");
        }
        let _late = start_node(&cluster, 2);
        cluster.wait_for_replicas(2);
        assert_eq!((&*cluster.ok(COUNT), orphans(&cluster)), if writes { ("n\n0\n", 3) } else { ("n\n40\n", 0) });
        assert_eq!(cluster.ok("SELECT a FROM r"), if writes { "a\n2\n" } else { "a\n1\n" });
    }
}

#[test]
fn a_master_that_may_still_yield_confirms_no_commit() {
    let (cluster, snapshot) = with_snapshot(&[]);
    let _early = roll_back_unnoticed(&cluster, &snapshot);
    let pool = LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let leaf = pool.leaf(&cluster.address(1)).unwrap();
    let confirm = || {
        let resolutions = vec![Resolution { transaction: 1, commit: Some(2), ordinals: vec![1] }];
        leaf.resolve_all(ResolveRequest { database: "stoa".into(), resolutions, lazy: false })
    };
    assert!(confirm().is_err());
    cluster.ok("DELETE FROM t");
    wait_until("the commit is confirmed", || confirm().is_ok());
}

#[test]
fn a_spare_replaces_a_damaged_master_only_if_it_has_all_writes() {
    let cluster = Cluster::start_with(1, 2, &[("STOA_RETRY_SECONDS", "2")]);
    for name in ["idle", "busy"] {
        cluster.ok(&format!("CREATE DATABASE {name} PARTITIONS 1; USE {name}; {TABLES}; {INSERT}"));
    }
    cluster.signal(2, "KILL");
    wait_until("a write succeeds", || cluster.sql(&format!("USE idle; {COUNT}; USE busy; {INSERT}")).status.success());
    cluster.signal(1, "KILL");
    for name in ["idle", "busy"] {
        truncate(&cluster.data(1).join(format!("databases/{name}/0/manifest")), |_| 0);
    }
    let _leaves = [1, 2].map(|node| start_node(&cluster, node));
    wait_until("the spare serves", || text(&cluster.sql("SELECT count(*) AS n FROM idle.t")) == "n\n20\n");
    assert!(!cluster.sql("SELECT * FROM busy.t").status.success());
    for sql in ["SELECT * FROM busy.t", "CHECK TABLE busy.t"] {
        wait_until(sql, || text(&cluster.sql(sql)).contains("cannot be opened"));
    }
    cluster.ok("USE busy; SELECT * FROM r");
}

#[test]
fn a_copy_of_a_dropped_database_does_not_lead() {
    let cluster = Cluster::start(2);
    let create = "CREATE DATABASE d PARTITIONS 2; USE d; CREATE TABLE t (a BIGINT, SHARD KEY (a))";
    cluster.ok(&format!("{create}; {INSERT}; {INSERT}; {INSERT}"));
    let stamped = || (0..4).all(|n| cluster.data(1 + n / 2).join(format!("databases/d/{}/lineage", n % 2)).exists());
    wait_until("the first origin is stored", stamped);
    let snapshot = DiskSnapshot::take(&cluster.data(1));
    cluster.ok(&format!("DROP DATABASE d PURGE; {create}; {INSERT}"));
    wait_until("the second origin is stored", stamped);
    cluster.stop();
    snapshot.roll_back();
    cluster.start_again();
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM d.t"), "n\n20\n");
}

#[test]
fn copies_that_cannot_be_opened_are_set_aside_and_refilled() {
    let (cluster, _) = with_snapshot(&[]);
    cluster.ok("INSERT INTO r VALUES (1)");
    cluster.stop();
    for copy in fs::read_dir(cluster.data(1).join("databases/stoa")).unwrap() {
        truncate(&copy.unwrap().path().join("manifest"), |_| 0);
    }
    cluster.start_again();
    cluster.ok(INSERT);
    cluster.wait_for_replicas(2);
    assert_eq!(orphans(&cluster), 3);
    cluster.ok("CLEAR ORPHAN DATABASES");
    assert_eq!(fs::read_dir(cluster.data(1).join("orphans")).unwrap().count(), 0);
    cluster.signal(2, "KILL");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t, r"), "n\n60\n");
}

#[test]
fn a_leaf_and_a_coordinator_that_are_cut_off_serve_nothing_stale() {
    let cluster = Cluster::with_faults(3, 2, &[("STOA_RETRY_SECONDS", "1")]);
    let run = |node: usize, sql: &str| cluster.command_at(&cluster.address(node), &["sql", "-c", sql]).output().unwrap();
    cluster.ok(&format!("CREATE DATABASE d PARTITIONS 1; USE d; {TABLES}"));
    wait_until("the replica is in sync", || cluster.ok("SHOW PARTITIONS ON d").contains("Slave"));
    let first_leads = cluster.ok("SHOW PARTITIONS ON d").contains(&format!("{},Master", cluster.address(3).replace(':', ",")));
    let (master, replica) = if first_leads { (3, 4) } else { (4, 3) };
    wait_until("the third coordinator has the tables", || run(2, "USE d; SELECT * FROM t, r").status.success());
    for inside in [2, master] {
        for outside in [0, 1, replica] {
            cluster.set_link(inside, outside, Link::Reset);
        }
    }
    for (table, why) in [("t", "has no lease"), ("r", "cannot confirm")] {
        wait_until("a write succeeds", || run(0, &format!("USE d; INSERT INTO {table} VALUES (1)")).status.success());
        let read = run(2, &format!("USE d; SELECT * FROM {table}"));
        assert!(
            !read.status.success() && [why, "outdated catalog"].iter().any(|why| text(&read).contains(why)),
            "{}",
            text(&read)
        );
    }
}
