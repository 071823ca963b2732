//! Slow links and disks: a leaf that stands out is fenced until it recovers, and coordinators keep a leader.

use std::time::{Duration, Instant};

use stoa_testing::{satisfies, wait_until};

use crate::faults::{Control, preload_library};
use crate::links::LinkedCluster;

fn start(coordinators: usize, redundancy: u8) -> LinkedCluster {
    let database = format!("PARTITIONS 2 REDUNDANCY {redundancy}");
    let cluster = LinkedCluster::start(coordinators, 2, &database, &[("LD_PRELOAD", preload_library()), ("STOA_FSYNC", "1")]);
    cluster.ok("CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT); INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) g(i)");
    cluster.ok("CREATE REFERENCE TABLE r AS SELECT 0 AS v");
    cluster
}

fn wait_for(cluster: &LinkedCluster, path: &str, text: &str) {
    wait_until(&format!("{path} reports '{text}'"), || satisfies(cluster.page(0, path), |(_, body)| body.contains(text)));
}

fn delay_syncs(cluster: &LinkedCluster, node: usize, time: Duration) {
    Control::of(&cluster.data(node)).delay_syncs(time);
}

fn is_fenced_until_it_recovers(fault: &str, metric: &str, delay: impl Fn(&LinkedCluster, Duration)) {
    let mut cluster = start(1, 2);
    let leaf = cluster.links[2].address.clone();
    delay(&cluster, Duration::from_millis(600));
    wait_for(&cluster, "/health", &format!("leaf {leaf} is fenced: {fault}"));
    assert!(cluster.metric(0, &format!("{metric}{{leaf=\"{leaf}\"}}")) > 0.1);

    // These would hang if they still waited for the leaf's disk.
    delay_syncs(&cluster, 2, Duration::from_secs(3600));
    cluster.ok("UPDATE t SET v = 1; UPDATE r SET v = 2; CREATE TABLE u AS SELECT * FROM t");
    delay_syncs(&cluster, 2, Duration::ZERO);
    delay(&cluster, Duration::ZERO);
    wait_for(&cluster, "/metrics", "stoa_partitions_without_replica 0");
    assert_eq!(cluster.log(0).matches("marked offline").count(), 1);
    cluster.kill(1);
    assert_eq!(cluster.ok("SELECT sum(u.v * r.v) AS n FROM u, r").trim(), "n\n40");
}

#[test]
fn a_leaf_with_a_slow_disk_is_fenced_until_it_recovers() {
    is_fenced_until_it_recovers("its disk is slow", "stoa_leaf_sync_seconds", |cluster, time| delay_syncs(cluster, 2, time));
}

#[test]
fn commits_replace_the_test_syncs() {
    let cluster = start(1, 2);
    let (file, mut session) = (cluster.data(1).join("sync_probe"), cluster.session(0));
    // A slow link makes probes frequent, with a test sync due every 1.2 seconds.
    cluster.set_round_trip(Duration::from_millis(120));
    let (mut content, mut since) = (None, Instant::now());
    wait_until("the test file rests", || {
        session.ok("UPDATE t SET v = v + 1");
        let current = std::fs::read(&file).ok();
        if current != content {
            (content, since) = (current, Instant::now());
        }
        since.elapsed() > Duration::from_secs(4)
    });
    wait_until("the idle leaf syncs it again", || std::fs::read(&file).ok() != content);
}

#[test]
#[ignore = "full tier"]
fn a_leaf_with_a_slow_link_is_fenced_until_it_recovers() {
    is_fenced_until_it_recovers("it is slow", "stoa_leaf_round_trip_seconds", |cluster, time| {
        cluster.links[2].set_round_trip(time);
    });
}

#[test]
#[ignore = "full tier"]
fn a_slow_leaf_with_the_only_copy_stays_online() {
    let cluster = start(1, 1);
    cluster.links[2].set_round_trip(Duration::from_millis(1200));
    wait_for(&cluster, "/health", "is still online, but it is slow");
    assert!(cluster.ok("UPDATE t SET v = 1; SELECT sum(v) FROM t").trim().ends_with("20"));
    assert!(!cluster.log(0).contains("marked offline"));
}

fn coordinators_elect_a_leader(slow_down: impl Fn(&LinkedCluster, usize)) {
    let mut cluster = start(3, 2);
    (0..3).for_each(|node| slow_down(&cluster, node));
    cluster.ok("CREATE TABLE u (a INT)");
    cluster.kill(0);
    cluster.kill(3);
    wait_until("the leaf is failed over", || cluster.sql(1, "UPDATE t SET v = 1"));
    assert_eq!((cluster.log(1) + &cluster.log(2)).matches("marked offline,").count(), 1);
}

#[test]
fn coordinators_with_slow_links_elect_a_leader() {
    coordinators_elect_a_leader(|cluster, node| cluster.links[node].set_round_trip(Duration::from_millis(250)));
}

#[test]
#[ignore = "full tier"]
fn coordinators_with_slow_disks_elect_a_leader() {
    coordinators_elect_a_leader(|cluster, node| delay_syncs(cluster, node, Duration::from_millis(800)));
}
