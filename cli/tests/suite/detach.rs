//! DETACH LEAF ends nothing that runs on the leaf, and lasts until ATTACH LEAF.

use std::process::{Child, Stdio};
use std::time::Duration;

use stoa_client::{Cancelled, Client, Part};
use stoa_testing::{let_time_pass, wait_until};

use crate::coordinators::leader;
use crate::identity::start_leaf;
use crate::nodes::{Cluster, succeeded, text};

/// Two leaves that have copies of each partition, and 10,000 rows.
fn cluster() -> Cluster {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE few (a BIGINT); CREATE TABLE t (a BIGINT, SHARD KEY (a))");
    let values: Vec<String> = (0..100).map(|a| format!("({a})")).collect();
    cluster.ok(&format!("INSERT INTO few VALUES {}", values.join(", ")));
    cluster.ok("INSERT INTO t SELECT x.a * 100 + y.a FROM few x, few y");
    cluster.wait_for_replicas(2);
    cluster
}

fn spawn(cluster: &Cluster, coordinator: usize, statement: &str) -> Child {
    let mut command = cluster.command_at(&cluster.address(coordinator), &["sql", "-c", statement]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn detach(cluster: &Cluster) -> Child {
    spawn(cluster, 0, &format!("DETACH LEAF '{}'", cluster.address(1)))
}

fn check_detached(cluster: &Cluster, detaching: Child) {
    let done = detaching.wait_with_output().unwrap();
    assert!(done.status.success() && !text(&done).contains("still run"), "{}", text(&done));
    assert!(cluster.ok("SHOW LEAVES").contains(",detached,"));
}

fn run(client: &Client, sql: &str) {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).unwrap_or_else(|e| panic!("{sql}: {e}"));
}

#[test]
fn results_are_delivered_to_their_end() {
    let cluster = cluster();
    let (client, mut rows, mut detaching) = (cluster.client(), 0, None);
    let read = client.stream("SELECT t.a, few.a AS b FROM t, few", &Cancelled::default(), &mut |part| {
        if let Part::Rows(batches) = part {
            if detaching.is_none() {
                detaching = Some(detach(&cluster));
                wait_until("the leaf is detached", || cluster.ok("SHOW LEAVES").contains(",detached,"));
            }
            rows += batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>();
        }
        Ok(())
    });
    read.unwrap();
    assert_eq!(rows, 1_000_000);
    check_detached(&cluster, detaching.unwrap());
}

#[test]
fn transactions_end_before() {
    let cluster = cluster();
    let client = cluster.client();
    run(&client, "BEGIN");
    run(&client, "INSERT INTO t VALUES (-1), (-2), (-3), (-4)");
    let_time_pass("DETACH waits only for transactions older than a second", Duration::from_millis(1100));
    let mut detaching = detach(&cluster);
    wait_until("DETACH runs", || cluster.ok("SHOW PROCESSLIST").contains("DETACH LEAF"));
    let_time_pass("DETACH must keep waiting", Duration::from_millis(500));
    assert!(detaching.try_wait().unwrap().is_none() && !cluster.ok("SHOW LEAVES").contains(",detached,"));
    run(&client, "INSERT INTO t VALUES (-5)");
    run(&client, "COMMIT");
    check_detached(&cluster, detaching);
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), "n\n10005\n");
}

#[test]
fn a_leaf_that_comes_back_meanwhile_stays_detached() {
    let cluster = cluster();
    let address = cluster.address(1);
    cluster.signal(1, "KILL");
    cluster.wait_for_failover(1);
    // CREATE DATABASE waits for the frozen leaf. DETACH queues behind it, and the other leaf's return behind DETACH.
    cluster.signal(2, "STOP");
    let mut creating = spawn(&cluster, 0, "CREATE DATABASE other");
    let_time_pass("CREATE DATABASE reaches the frozen leaf", Duration::from_millis(300));
    let detaching = spawn(&cluster, 0, &format!("DETACH LEAF '{address}' FORCE"));
    let_time_pass("DETACH queues", Duration::from_millis(300));
    let _leaf = start_leaf(&cluster, &cluster.data(1), &address);
    let_time_pass("the leader notices the leaf", Duration::from_secs(1));
    cluster.signal(2, "CONT");
    creating.wait().unwrap();
    check_detached(&cluster, detaching);
    let_time_pass("the leaf must not rejoin", Duration::from_secs(1));
    assert!(cluster.ok("SHOW LEAVES").contains(",detached,"));
    cluster.ok(&format!("ATTACH LEAF '{address}'"));
    cluster.wait_for_replicas(2);
}

#[test]
fn a_leaf_that_fails_meanwhile_stays_detached() {
    let cluster = Cluster::start_with(3, 1, &[("STOA_FAILOVER_REFUSED", "0.2")]);
    // It has no partitions, so the failover is the only catalog change that its failure causes.
    let leaf = start_leaf(&cluster, &cluster.path().join("added"), "127.0.0.1:0");
    cluster.ok(&format!("ADD LEAF '{}'; CREATE REFERENCE TABLE r (a BIGINT)", leaf.address));
    let client = cluster.client();
    run(&client, "BEGIN; INSERT INTO r VALUES (1)");
    let_time_pass("DETACH waits only for transactions older than a second", Duration::from_millis(1100));
    let leader = leader(&cluster, &cluster.address(0));
    let mut detaching = spawn(&cluster, leader, &format!("DETACH LEAF '{}'", leaf.address));
    wait_until("DETACH runs", || {
        detaching.try_wait().unwrap().is_some() || cluster.ok("SHOW PROCESSLIST").contains("DETACH LEAF")
    });
    let_time_pass("DETACH waits for the transaction", Duration::from_millis(300));
    // Without a majority, the leader still sees the leaf online when it notices the failure.
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.signal_all(&followers, "STOP");
    drop(leaf);
    let_time_pass("the leader notices the failure", Duration::from_millis(800));
    cluster.signal_all(&followers, "CONT");
    let done = detaching.wait_with_output().unwrap();
    let_time_pass("a failover must not change the state", Duration::from_millis(500));
    // An election after the freeze can make DETACH fail.
    let leaves = wait_until("the leaves are listed", || succeeded(&cluster.sql("SHOW LEAVES")));
    assert!(leaves.contains(",detached,") || !done.status.success(), "{}{leaves}", text(&done));
}
