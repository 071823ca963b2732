//! Every coordinator is lost with its folder: new ones take the leaves over.

use std::time::{Duration, Instant};

use stoa_replication::internal::Periods;
use stoa_testing::{satisfies, wait_until};

use crate::binary::stoa;
use crate::nodes::{Cluster, Node, succeeded, text};

/// Starts a coordinator without a catalog, which waits only half as long for the leaves to miss their leader.
fn new_coordinator(cluster: &Cluster) -> Node {
    let data = cluster.path().join("new");
    let mut command = stoa(&["coordinator", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0", "--bootstrap"]);
    command.env(Periods::VARIABLE, "heartbeat=100");
    Node::of(cluster, command, &data.with_extension("log"))
}

/// Waits until a command succeeds with this output.
fn wait_for(cluster: &Cluster, coordinator: &str, sql: &str, expected: &str) {
    wait_until(&format!("{sql} shows '{expected}'"), || {
        let output = cluster.command_at(coordinator, &["sql", "--format", "csv", "-c", sql]).output().unwrap();
        satisfies(succeeded(&output)?, |reply| reply.contains(expected))
    });
}

#[test]
fn new_coordinators_take_over_the_leaves_of_lost_ones() {
    let cluster = Cluster::start(3);
    let began = Instant::now();
    let rows = (1..=500).map(|a| format!("({a})")).collect::<Vec<_>>().join(", ");
    cluster.ok(&format!(
        "CREATE TABLE t (a BIGINT PRIMARY KEY); CREATE REFERENCE TABLE r (x INT); INSERT INTO r VALUES (1), (2); \
         INSERT INTO t VALUES {rows}; CREATE VIEW v AS SELECT count(*) AS n FROM t; \
         CREATE DATABASE alone PARTITIONS 2 REDUNDANCY 1; CREATE USER ada IDENTIFIED BY 'secret'"
    ));
    let kept = |leaf: usize| cluster.path().join(format!("leaf{leaf}")).join("catalog");
    let leaves: Vec<String> = (1..4).map(|leaf| cluster.address(leaf)).collect();
    let named: Vec<&str> = leaves.iter().flat_map(|leaf| ["--leaf", leaf]).collect();
    let admin = |coordinator: &str, args: &[&str]| {
        let all = [&["admin", "recover", "--user", "ada"], &named[..], args, &["--format", "csv"]].concat();
        let output = cluster.command_at(coordinator, &all).env("STOA_PASSWORD", "secret").output().unwrap();
        (output.status.success(), text(&output))
    };
    // Every leaf has been given the catalog with the user in it.
    let has_user = |leaf| std::fs::read(kept(leaf)).is_ok_and(|bytes| bytes.windows(3).any(|part| part == b"ada"));
    wait_until("all leaves have the catalog", || (1..4).all(has_user));

    let new = new_coordinator(&cluster);
    // Leaves that hear a coordinator are not taken from it.
    let (success, reply) = admin(&new.address, &["--yes"]);
    assert!(!success && reply.contains("its cluster still has a leader"), "{reply}");
    cluster.signal(0, "KILL");
    wait_until("the leaves miss their leader", || !admin(&new.address, &["--explain"]).1.contains("still has a leader"));
    // The death of the leader is not enough: the leaves, which had heartbeats after `began`, must miss 25 of them.
    assert!(began.elapsed() >= Duration::from_millis(2500), "{:?}", began.elapsed());
    let (success, reply) = admin(&new.address, &[]);
    assert!(!success && reply.contains("use --yes") && reply.contains("MASTER,stoa,0,"), "{reply}");
    let (success, reply) = admin(&new.address, &["--explain"]);
    assert!(success && !reply.contains("WARNING") && reply.matches("MASTER,").count() == 5, "{reply}");
    assert_eq!(reply.matches("REPLICA,stoa,").count(), 3, "{reply}");
    wait_for(&cluster, &new.address, "SHOW LEAVES", "Host");
    let (success, reply) = admin(&new.address, &["--yes"]);
    assert!(success && reply.contains("2 databases on 3 leaves recovered, 0 warnings"), "{reply}");

    // From here on the user is there, and no other.
    let ask = |sql: &str| {
        let mut command = cluster.command_at(&new.address, &["sql", "--user", "ada", "--format", "csv", "-c", sql]);
        text(&command.env("STOA_PASSWORD", "secret").output().unwrap())
    };
    wait_until("the data is readable", || {
        satisfies(ask("SELECT n, (SELECT sum(x) FROM r) AS x FROM v"), |reply| reply == "n,x\n500,3\n")
    });
    assert!(
        cluster.command_at(&new.address, &["sql", "-c", "SHOW LEAVES"]).output().is_ok_and(|output| !output.status.success())
    );
    wait_until("the replicas are in sync", || satisfies(ask("SHOW PARTITIONS"), |reply| reply.matches(",Slave,").count() >= 3));
    assert_eq!(ask("INSERT INTO t VALUES (1000); UPDATE r SET x = 7; CREATE TABLE later (a INT); SELECT n FROM v"), "n\n501\n");
    let (success, reply) = admin(&new.address, &["--yes"]);
    assert!(!success && reply.contains("the catalog has 3 leaves and 2 databases"), "{reply}");
    // The leaf that fails now has a replica.
    cluster.signal(1, "KILL");
    wait_until("the replica takes over", || satisfies(ask("SELECT n FROM v"), |reply| reply == "n\n501\n"));
}

#[test]
#[ignore = "full tier"]
fn copies_that_are_behind_or_alone_stay() {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3), (4), (5), (6), (7), (8)");
    cluster.wait_for_replicas(2);
    // One leaf misses rows: its copies end in an earlier term.
    cluster.signal(2, "KILL");
    wait_until("writes resume", || {
        cluster.sql("INSERT INTO t VALUES (9), (10), (11), (12), (13), (14), (15), (16)").status.success()
    });
    cluster.signal(0, "KILL");
    let record = cluster.record();
    let data = cluster.path().join("leaf2");
    let folder = tempfile::tempdir().unwrap();
    let log = |name: &str| folder.path().join(format!("{name}.log"));
    let back = Node::start(
        &cluster,
        &["leaf", "--data", data.to_str().unwrap(), "--listen", record["nodes"][2]["address"].as_str().unwrap()],
        &log("leaf"),
    );
    let new = new_coordinator(&cluster);
    let leaves = format!("'{}', '{}'", cluster.address(1), back.address);
    let explain = format!("EXPLAIN RECOVER FROM LEAVES {leaves}");
    wait_for(&cluster, &new.address, &explain, "MASTER");
    // They are not written any more.
    for leaf in ["leaf1", "leaf2"] {
        std::fs::remove_file(cluster.path().join(leaf).join("catalog")).unwrap();
    }
    wait_for(&cluster, &new.address, &explain, "no leaf keeps a catalog");
    wait_for(&cluster, &new.address, &explain, "an orphan: its log ends in another term");
    let output = cluster.command_at(&new.address, &["sql", "-c", &format!("RECOVER FROM LEAVES {leaves}")]).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    wait_for(&cluster, &new.address, "SELECT count(*) AS n, sum(a) AS a FROM t", "16,136");
    // Nothing was thrown away, and copies come when an operator wants them.
    wait_for(&cluster, &new.address, "EXPLAIN CLEAR ORPHAN DATABASES", "to be removed");
    let output = cluster.command_at(&new.address, &["sql", "-c", "RESTORE REDUNDANCY ON stoa"]).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    let partitions = cluster.command_at(&new.address, &["sql", "--format", "csv", "-c", "SHOW PARTITIONS"]).output().unwrap();
    assert_eq!(
        text(&partitions).matches(",Slave,").count(),
        text(&partitions).matches(",Master,").count(),
        "{}",
        text(&partitions)
    );
}
