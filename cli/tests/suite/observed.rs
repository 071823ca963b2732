//! What is wrong with a cluster is seen: in SHOW, in the answers of statements, in `/health`, in metrics, in the log.

use std::fs;
use std::time::Duration;

use stoa_replication::internal::Periods;
use stoa_testing::{let_time_pass, wait_until};

use crate::nodes::{Cluster, Node, text};
use crate::operations::{log, page, pages, value};

const METRICS: (&str, &str) = ("STOA_METRICS", "127.0.0.1:0");

fn contains(text: String, what: &str) -> Result<(), String> {
    if text.contains(what) { Ok(()) } else { Err(text) }
}

/// Kills a leaf, and waits until the catalog counts it out.
fn lose(cluster: &Cluster, node: usize) {
    cluster.signal(node, "KILL");
    cluster.wait_for_failover(node);
}

/// What a statement about a cluster answers, or its error.
fn admin(cluster: &Cluster, args: &[&str]) -> (bool, String) {
    let output = cluster.command(&[&["admin"], args].concat()).output().unwrap();
    (output.status.success(), text(&output))
}

/// The line of a node in a listing, by its address.
fn line_of(listing: &str, address: &str) -> String {
    let port = format!(",{},", address.rsplit(':').next().unwrap());
    listing.lines().find(|line| line.contains(&port)).unwrap_or_else(|| panic!("{address}: {listing}")).to_owned()
}

#[test]
fn a_lost_majority_is_seen_and_queries_go_on() {
    let cluster = Cluster::start_with(3, 1, &[METRICS, (Periods::VARIABLE, "heartbeat=50")]);
    cluster.ok("CREATE TABLE t (a BIGINT); INSERT INTO t VALUES (1)");
    let leader = crate::coordinators::leader(&cluster, &cluster.address(0));
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    let here = pages(&cluster, &format!("coordinator{}", leader + 1));
    let metric = |name: &str| value(&page(&here, "GET /metrics").1, name);
    assert_eq!((metric("stoa_coordinators_majority"), metric("stoa_coordinator_leads")), (1.0, 1.0));
    let leaders = |listing: &str| listing.matches(",leader,").count();
    let ask = |sql: &str| {
        let output = cluster.command_at(&cluster.address(leader), &["sql", "--format", "csv", "-c", sql]).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(leaders(&ask("SHOW AGGREGATORS")), 1);

    cluster.signal_all(&others, "KILL");
    wait_until("nobody leads", || if leaders(&ask("SHOW AGGREGATORS")) == 0 { Ok(()) } else { Err(ask("SHOW AGGREGATORS")) });
    let listing = ask("SHOW AGGREGATORS");
    assert!(line_of(&listing, &cluster.address(leader)).contains("no majority of the coordinators"), "{listing}");
    assert_eq!(listing.matches("it is not responding").count(), 2, "{listing}");
    // A balancer has nowhere better to send queries.
    wait_until("the health page warns", || contains(page(&here, "GET /health").1, "1 of 3 are reachable, 2 required"));
    let (status, body) = page(&here, "GET /health");
    assert!(status.contains("200") && body.starts_with("ok\nwarning: "), "{status} {body}");
    assert_eq!(ask("SELECT a FROM t"), "a\n1\n");
    assert_eq!((metric("stoa_coordinators_majority"), metric("stoa_coordinator_leads")), (0.0, 0.0));
    assert_eq!(metric("stoa_coordinators_offline"), 2.0);
    let node = format!("coordinator{}", leader + 1);
    wait_until("a warning is logged", || contains(log(&cluster, &node), "WARN no majority of the coordinators"));
}

#[test]
fn partitions_without_any_copy_are_off_line_at_once_and_no_statement_succeeds_over_them() {
    let cluster = Cluster::start_with(1, 2, &[METRICS]);
    cluster.ok("CREATE DATABASE single PARTITIONS 4 REDUNDANCY 1; CREATE DATABASE whole PARTITIONS 2 REDUNDANCY 2");
    let lost = cluster.address(2);
    let port = lost.rsplit(':').next().unwrap();
    lose(&cluster, 2);
    let partitions = cluster.ok("SHOW PARTITIONS ON single");
    assert_eq!(partitions.matches(&format!(",{port},Offline,")).count(), 2, "{partitions}");
    assert_eq!(partitions.matches(",Master,").count(), 2, "{partitions}");
    let databases = cluster.ok("SHOW DATABASES");
    assert!(databases.lines().next().unwrap().ends_with(",Offline_Partitions,Partitions_Without_Replica"), "{databases}");
    assert!(
        databases.contains("single,4,1,sync,\"1, 3\",\"\"\n") && databases.contains("whole,2,2,sync,\"\",\"0, 1\"\n"),
        "{databases}"
    );

    for command in [&["rebalance", "single"][..], &["restore-redundancy", "single"]] {
        let (success, reply) = admin(&cluster, command);
        let what = format!("partitions 1, 3 of 'single' are offline: their copies are on {lost}, which must be brought online");
        assert!(!success && reply.contains(&what), "{command:?}: {reply}");
    }
    let planned = cluster.ok("EXPLAIN REBALANCE PARTITIONS ON single");
    assert!(planned.contains("WARNING,") && planned.contains("are offline"), "{planned}");

    let here = pages(&cluster, "coordinator1");
    let health = page(&here, "GET /health").1;
    for what in [format!("leaf {lost} is offline: it is not responding"), "partitions 1, 3 of 'single' are offline".to_owned()] {
        assert!(health.contains(&format!("warning: {what}")), "{health}");
    }
    let metrics = page(&here, "GET /metrics").1;
    assert_eq!(value(&metrics, "stoa_leaves{state=\"offline\"}"), 1.0);
    assert_eq!(value(&metrics, "stoa_partitions_offline"), 2.0);
    assert!(value(&metrics, "stoa_partitions_without_replica") >= 2.0);

    let (success, reply) = admin(&cluster, &["remove-leaf", &lost, "--force"]);
    assert!(success && reply.contains("partitions 1, 3 of 'single' are offline: no leaf has a copy"), "{reply}");
    assert_eq!(cluster.ok("SHOW PARTITIONS ON single").matches(",Offline,").count(), 2);
}

#[test]
fn a_leaf_that_gets_no_partitions_is_named() {
    let cluster = Cluster::start(4);
    let (removed, pair) = (cluster.address(1), cluster.address(2));
    let warning = format!("Warning: leaf {pair} has no pair and gets no partitions of 'stoa': ADD LEAF ... INTO GROUP 1");
    let (success, reply) = admin(&cluster, &["remove-leaf", &removed]);
    assert!(success && reply.contains(&warning), "{reply}");
    let (success, reply) = admin(&cluster, &["rebalance", "stoa"]);
    assert!(success && reply.contains(&warning), "{reply}");
    let planned = cluster.ok("EXPLAIN REBALANCE PARTITIONS ON stoa");
    assert!(planned.contains(&format!("leaf {pair} has no pair")), "{planned}");
}

#[test]
fn a_leaf_that_runs_and_is_offline_has_the_reason() {
    let cluster = Cluster::start(1);
    cluster.ok("CREATE REFERENCE TABLE r (a BIGINT)");
    lose(&cluster, 1);
    fs::remove_dir_all(cluster.path().join("leaf1")).unwrap();
    cluster.start_again();
    let line = || line_of(&cluster.ok("SHOW LEAVES"), &cluster.address(1));
    wait_until("a reason is shown", || contains(line(), "REFERENCE tables"));
    assert!(line().contains(",offline,") && line().contains(",running,"), "{}", line());
    let header = cluster.ok("SHOW LEAVES");
    assert!(header.lines().next().unwrap().ends_with(",Runtime_State,Free_Disk_Bytes,Details"), "{header}");
}

/// Redundancy was restored on another leaf: what comes back is not made a third copy of.
#[test]
#[ignore = "full tier"]
fn a_lost_leaf_that_returns_empty_stays_empty_after_redundancy_was_restored() {
    let cluster = Cluster::start(4);
    cluster.ok("CREATE TABLE t (a BIGINT, SHARD KEY (a)); INSERT INTO t VALUES (1), (2), (3)");
    let partitions = cluster.ok("SHOW PARTITIONS").lines().filter(|line| line.contains("Master")).count();
    cluster.wait_for_replicas(partitions);
    let lost = cluster.address(1);
    let port = lost.rsplit(':').next().unwrap();
    lose(&cluster, 1);
    cluster.ok("RESTORE REDUNDANCY ON stoa");
    cluster.wait_for_replicas(partitions);
    fs::remove_dir_all(cluster.path().join("leaf1")).unwrap();
    let data = cluster.path().join("leaf1");
    let _node =
        Node::start(&cluster, &["leaf", "--data", data.to_str().unwrap(), "--listen", &lost], &cluster.path().join("again.log"));
    wait_until("the leaf is back", || !cluster.ok("SHOW LEAVES").contains(",offline,"));
    let_time_pass("no copy may start during several heartbeats", Duration::from_secs(1));
    let status = cluster.ok("SHOW CLUSTER STATUS");
    assert!(!status.contains(&format!(",{port},stoa_")) && !status.contains("Async Slave"), "{status}");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), "n\n3\n");
}

/// A coordinator and a leaf are restarted as planned.
#[test]
fn logs_are_for_people() {
    let cluster = Cluster::with(3, 2);
    cluster.ok("CREATE DATABASE many PARTITIONS 32 REDUNDANCY 2");
    cluster.wait_for_replicas(2);
    let leaf = cluster.address(3);
    cluster.signal(1, "KILL");
    lose(&cluster, 3);
    // Writes go on without it.
    cluster.ok("CREATE TABLE t (a BIGINT); INSERT INTO t VALUES (1)");
    let logs = || ["coordinator1", "coordinator3", "leaf2"].map(|node| log(&cluster, node)).concat();
    wait_until("the failover is logged", || contains(logs(), "of 'many' are now written without the replica on leaf"));
    assert!(logs().contains(&format!("leaf={leaf:?}")) || logs().contains(&format!("leaf={leaf}")), "{}", logs());
    cluster.start_again();
    wait_until("the leaf is back", || !cluster.ok("SHOW LEAVES").contains(",offline,"));
    cluster.wait_for_replicas(2);
    let all = logs() + &log(&cluster, "coordinator2") + &log(&cluster, "leaf1");
    for line in all.lines() {
        assert!(!line.contains("ERROR") && !line.contains(" { ") && line.len() < 400, "{line}");
    }
}
