//! A cluster that was down as a whole is up again, whichever nodes come first and however late the others are.

use std::path::Path;
use std::time::Duration;

use stoa_rpc::leaf::{REFERENCE, TransactionSetup};
use stoa_testing::{let_time_pass, wait_until};

use crate::network::{Network, Running};

const COUNTS: &str = "SELECT count(*) AS n, min(r.b) AS b FROM t, r WHERE t.a >= r.a";

/// Nodes of which any may be down: coordinators, then leaves.
struct Down<'a> {
    network: &'a Network,
    folder: &'a Path,
    coordinators: usize,
    all: String,
    nodes: Vec<Option<Running>>,
}

impl<'a> Down<'a> {
    /// A cluster with rows in a database of a redundancy, and in another one that has no REFERENCE table.
    fn new(network: &'a Network, folder: &'a Path, coordinators: usize, redundancy: usize) -> Down<'a> {
        let (all, nodes) = network.start_cluster(coordinators, folder);
        let nodes = nodes.into_iter().map(Some).collect();
        let down = Down { network, folder, coordinators, all, nodes };
        let copies = format!("REDUNDANCY {redundancy}");
        down.ok(&format!("DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 8 {copies}; CREATE DATABASE other {copies}"));
        down.ok("CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2), (3)");
        down.ok("CREATE REFERENCE TABLE r (a INT, b INT); INSERT INTO r VALUES (1, 7)");
        if redundancy == 2 {
            network.wait_for(&down.all, "SHOW PARTITIONS", ",Slave,", 8);
        }
        down
    }

    fn ok(&self, sql: &str) -> String {
        self.network.sql(&self.all, sql).unwrap_or_else(|reply| panic!("{sql}: {reply}"))
    }

    fn stop(&mut self, node: usize) {
        if let Some(mut running) = self.nodes[node].take() {
            running.signal("TERM");
            running.0.wait().unwrap();
        }
    }

    fn start(&mut self, node: usize) {
        let kind = if node < self.coordinators { "coordinator" } else { "leaf" };
        self.nodes[node] = Some(self.network.start(node, kind, self.folder, None, &[]));
    }

    fn wait_for_leaves(&self, state: &str, count: usize) {
        self.network.wait_for(&self.all, "SHOW LEAVES", state, count);
    }

    /// Stops everything, leaves first, and starts the coordinators, which give the leaves up.
    fn rest(&mut self) {
        (self.coordinators..self.nodes.len()).chain(0..self.coordinators).for_each(|node| self.stop(node));
        (0..self.coordinators).for_each(|node| self.start(node));
        let explain = "EXPLAIN REBALANCE PARTITIONS ON stoa";
        wait_until("all leaves are offline", || {
            self.network.sql(&self.all, explain).is_err_and(|reply| reply.contains("no leaf is online"))
        });
    }
}

#[test]
#[ignore = "full tier"]
fn every_leaf_is_back_without_the_others() {
    for (coordinators, redundancy, order) in [(1, 1, [2, 0, 3, 1]), (3, 2, [1, 3, 0, 2])] {
        let (network, folder) = (Network::on_loopback(coordinators + order.len()), tempfile::tempdir().unwrap());
        let mut cluster = Down::new(&network, folder.path(), coordinators, redundancy);
        cluster.rest();
        for (others, leaf) in order.into_iter().enumerate() {
            cluster.start(coordinators + leaf);
            cluster.wait_for_leaves(",online,", others + 1);
        }
        assert_eq!(cluster.ok(COUNTS), "n,b\n3,7\n", "redundancy {redundancy}");
        cluster.ok("INSERT INTO r VALUES (2, 8); INSERT INTO t VALUES (4)");
        assert_eq!(cluster.ok(COUNTS), "n,b\n7,7\n", "redundancy {redundancy}");
    }
}

#[test]
fn reference_tables_need_one_leaf_and_the_others_get_what_they_missed() {
    let (network, folder) = (Network::on_loopback(4), tempfile::tempdir().unwrap());
    let mut cluster = Down::new(&network, folder.path(), 1, 1);
    cluster.rest();
    cluster.start(2);
    // Most partitions are off line.
    assert_eq!(cluster.ok("SELECT a, b FROM r"), "a,b\n1,7\n");
    cluster.ok("INSERT INTO r VALUES (2, 8); UPDATE r SET b = b + 1 WHERE a = 1; CREATE REFERENCE TABLE s (a INT)");
    cluster.ok("BEGIN; INSERT INTO r VALUES (3, 9), (4, 9); DELETE FROM r WHERE a = 4; INSERT INTO s SELECT a FROM r; COMMIT");
    assert_eq!(cluster.ok("SELECT a, b FROM r ORDER BY a"), "a,b\n1,8\n2,8\n3,9\n");
    // Partitions are on those that come now, and so is the part of each join.
    cluster.start(3);
    cluster.start(1);
    cluster.wait_for_leaves(",online,", 3);
    assert_eq!(cluster.ok(COUNTS), "n,b\n6,8\n");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t, s"), "n\n9\n");
}

/// A transaction on a REFERENCE table was prepared everywhere when all stopped. The leaf that decides on it is back last, or never.
#[test]
fn a_transaction_in_doubt_keeps_no_leaf_away_for_good() {
    for lost in [false, true] {
        let (network, folder) = (Network::on_loopback(4), tempfile::tempdir().unwrap());
        let mut cluster = Down::new(&network, folder.path(), 1, 1);
        let partitions = cluster.ok("SHOW PARTITIONS");
        let first = |leaf: &usize| partitions.contains(&format!("\n0,127.0.0.1,{},", port(&network.address(*leaf))));
        let decides = (1..4).find(first).unwrap();
        let others: Vec<usize> = (1..4).filter(|leaf| *leaf != decides).collect();
        cluster.stop(0);
        (1..4).for_each(|leaf| prepare(&network, leaf));
        cluster.rest();
        cluster.start(others[0]);
        cluster.wait_for_leaves(",online,", 1);
        // The others miss this, and are to get what is in doubt.
        cluster.ok("CREATE REFERENCE TABLE s (a INT)");
        cluster.start(others[1]);
        if lost {
            cluster.ok(&format!("REMOVE LEAF '{}' FORCE", network.address(decides)));
        } else {
            cluster.start(decides);
        }
        cluster.wait_for_leaves(",online,", if lost { 2 } else { 3 });
        assert_eq!(cluster.ok("SELECT r.a, r.b, (SELECT count(*) FROM s) AS s FROM r"), "a,b,s\n1,7,0\n");
        if !lost {
            assert_eq!(cluster.ok(COUNTS), "n,b\n3,7\n");
        }
    }
}

fn port(address: &str) -> &str {
    address.rsplit(':').next().unwrap()
}

/// Prepares on a leaf that `r` is emptied; partition 0 would decide that.
fn prepare(network: &Network, leaf: usize) {
    let (address, database) = (network.address(leaf), "stoa".to_owned());
    let setup = TransactionSetup {
        transaction: 7,
        database,
        address,
        ordinals: vec![],
        timestamp: 0,
        freshness: Default::default(),
        blind: true,
    };
    let transaction = network.leaves().leaf(&setup.address).unwrap().begin_transaction(setup).unwrap();
    transaction.truncate("r", REFERENCE).unwrap();
    transaction.prepare(&[REFERENCE], 0).unwrap();
}

#[test]
#[ignore = "full tier"]
fn of_leaves_that_missed_changes_the_last_one_is_enough_once_the_others_are_given_up() {
    let (network, folder) = (Network::on_loopback(4), tempfile::tempdir().unwrap());
    let mut cluster = Down::new(&network, folder.path(), 1, 1);
    // Each of them is online for one change more than the one before.
    for leaf in [3, 1] {
        cluster.stop(leaf);
        cluster.wait_for_leaves(",offline,", if leaf == 3 { 1 } else { 2 });
        cluster.ok(&format!("INSERT INTO r VALUES ({leaf}, 9)"));
    }
    cluster.rest();
    cluster.start(3);
    cluster.start(1);
    let_time_pass("the outdated leaves must stay offline", Duration::from_secs(2));
    assert_eq!(cluster.ok("SHOW LEAVES").matches(",offline,").count(), 3, "rows would be lost");
    cluster.ok(&format!("REMOVE LEAF '{}' FORCE", network.address(2)));
    cluster.wait_for_leaves(",online,", 2);
    assert_eq!(cluster.ok("SELECT a FROM r ORDER BY a"), "a\n1\n3\n");
}

#[test]
fn a_leaf_is_not_added_under_another_name() {
    let (network, folder) = (Network::on_loopback(3), tempfile::tempdir().unwrap());
    let cluster = Down::new(&network, folder.path(), 1, 1);
    // It has no partitions.
    cluster.ok(&format!("REMOVE LEAF '{0}'; ADD LEAF '{0}'", network.address(2)));
    let name = network.address(2).replace("127.0.0.1", "localhost");
    let reply = network.sql(&cluster.all, &format!("ADD LEAF '{name}'")).unwrap_err();
    assert!(reply.contains(&format!("{name} already exists in this cluster as leaf {}", network.address(2))), "{reply}");
    cluster.ok("INSERT INTO r VALUES (2, 8)");
    assert_eq!(cluster.ok(COUNTS), "n,b\n5,7\n");
    assert_eq!(cluster.ok("SHOW LEAVES").lines().count(), 3);
}
