//! Data directories turn up at other addresses, twice, in other clusters, or without their identity files.

use std::fs;
use std::path::Path;
use std::process::Command;

use stoa_testing::{satisfies, wait_until};

use crate::faults::flip_bit;
use crate::nodes::{Cluster, Node, text};

const COUNT: &str = "SELECT count(*) AS n FROM t";
const ANY_PORT: &str = "127.0.0.1:0";

/// A cluster with 100 rows.
fn cluster(leaves: u32) -> Cluster {
    let cluster = Cluster::start(leaves);
    if leaves > 1 {
        cluster.wait_for_replicas(leaves as usize);
    }
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY); INSERT INTO t SELECT i FROM generate_series(1, 100) g(i)");
    cluster
}

pub fn start_leaf(cluster: &Cluster, data: &Path, address: &str) -> Node {
    Node::start(cluster, &["leaf", "--data", data.to_str().unwrap(), "--listen", address], &data.with_extension("log"))
}

/// Begins a new cluster at the address of the stopped coordinator.
fn bootstrap(cluster: &Cluster) -> Node {
    let data = cluster.path().join("new");
    let args = ["coordinator", "--data", data.to_str().unwrap(), "--listen", &cluster.address(0), "--bootstrap"];
    Node::start(cluster, &args, &data.with_extension("log"))
}

#[track_caller]
fn wait_for(cluster: &Cluster, sql: &str, expected: &str) {
    wait_until(&format!("{sql} shows {expected:?}"), || satisfies(text(&cluster.sql(sql)), |reply| reply.contains(expected)));
}

#[track_caller]
fn wait_for_file(cluster: &Cluster, name: &str, expected: &str) {
    let read = || fs::read_to_string(cluster.path().join(name)).unwrap_or_default();
    wait_until(&format!("{name} contains {expected:?}"), || satisfies(read(), |log| log.contains(expected)));
}

#[track_caller]
fn wait_for_address(cluster: &Cluster, id: usize, address: &str) {
    wait_for(cluster, "SHOW CLUSTER NODES", &format!("\n{id},leaf,{},", address.replace(':', ",")));
}

#[test]
fn roles_follow_leaves_that_rotate_their_addresses() {
    let cluster = cluster(3);
    assert_eq!(cluster.ok("SHOW CLUSTER NODES").matches(",2,2\n").count(), 4);
    cluster.signal(2, "KILL");
    cluster.ok("INSERT INTO t SELECT i FROM generate_series(101, 200) g(i)");
    cluster.stop();
    cluster.swap_addresses(1, 2);
    cluster.swap_addresses(2, 3);
    cluster.start_again();
    assert_eq!(cluster.ok(COUNT), "n\n200\n");
    (1..=3).for_each(|leaf| wait_for_address(&cluster, leaf + 1, &cluster.address(leaf)));
    cluster.wait_for_replicas(3);
}

#[test]
fn a_leaf_announces_its_new_address_and_a_clone_stays_out() {
    let cluster = Cluster::start_with(1, 1, &[("STOA_FAILOVER_REFUSED", "120"), ("STOA_FAILOVER_SILENT", "120")]);
    cluster.ok("CREATE TABLE t AS SELECT i FROM generate_series(1, 100) g(i)");
    cluster.signal(1, "KILL");
    let copy = cluster.path().join("clone");
    assert!(Command::new("cp").arg("-a").arg(cluster.data(1)).arg(&copy).status().unwrap().success());
    let moved = start_leaf(&cluster, &cluster.data(1), ANY_PORT);
    wait_for_address(&cluster, 2, &moved.address);
    assert_eq!(cluster.ok(COUNT), "n\n100\n");

    let clone = start_leaf(&cluster, &copy, ANY_PORT);
    wait_for_file(&cluster, "clone.log", "rejected the address");
    let attach = format!("ATTACH LEAF '{}'", clone.address);
    cluster.fails(&attach, &format!("already exists in this cluster as leaf {}", moved.address));
    drop(moved);
    cluster.ok(&attach);
    wait_for_address(&cluster, 2, &clone.address);
}

#[test]
fn a_leaf_returns_to_an_address_that_another_leaf_used_meanwhile() {
    let cluster = cluster(2);
    cluster.signal(1, "KILL");
    cluster.signal(2, "KILL");
    let visitor = start_leaf(&cluster, &cluster.data(1), &cluster.address(2));
    wait_for_file(&cluster, "leaf1/identity", &format!("registered {}\n", visitor.address));
    drop(visitor);
    let moved = start_leaf(&cluster, &cluster.data(1), ANY_PORT);
    wait_for_address(&cluster, 2, &moved.address);
    let returned = start_leaf(&cluster, &cluster.data(2), &cluster.address(2));
    wait_for_address(&cluster, 3, &returned.address);
    assert_eq!(cluster.ok(COUNT), "n\n100\n");
}

#[test]
fn an_empty_directory_does_not_displace_the_original() {
    let cluster = cluster(2);
    cluster.ok("CREATE DATABASE single PARTITIONS 2 REDUNDANCY 1");
    cluster.ok("CREATE TABLE single.t AS SELECT i FROM generate_series(1, 50) g(i)");
    cluster.signal(1, "KILL");
    cluster.ok("DELETE FROM t WHERE a > 10");
    let _empty = start_leaf(&cluster, &cluster.path().join("empty"), &cluster.address(1));
    cluster.wait_for_replicas(2);
    let _original = start_leaf(&cluster, &cluster.data(1), ANY_PORT);
    wait_for(&cluster, "SELECT count(*) AS n FROM single.t", "n\n50\n");
    assert_eq!(cluster.ok(COUNT), "n\n10\n");
}

#[test]
fn a_leaf_survives_a_swap_with_a_partner_that_lost_its_disk() {
    let cluster = cluster(2);
    cluster.stop();
    fs::remove_dir_all(cluster.data(1)).unwrap();
    cluster.swap_addresses(1, 2);
    cluster.start_again();
    assert_eq!(cluster.ok(COUNT), "n\n100\n");
    cluster.wait_for_replicas(2);
}

#[test]
fn a_leaf_of_another_cluster_is_refused_until_it_is_removed_there() {
    let (ours, theirs) = (cluster(2), cluster(1));
    ours.signal(1, "KILL");
    theirs.signal(1, "KILL");
    let address = ours.address(1);
    let foreign = start_leaf(&ours, &theirs.data(1), &address);
    wait_for(&ours, "SHOW LEAVES", "belongs to another cluster");
    ours.fails(&format!("ATTACH LEAF '{address}'"), "belongs to another cluster");
    assert_eq!(ours.ok(&format!("DELETE FROM t WHERE a > 10; {COUNT}")), "n\n10\n");
    drop(foreign);
    theirs.start_again();
    assert_eq!(theirs.ok(COUNT), "n\n100\n");

    theirs.ok(&format!("DROP DATABASE stoa PURGE; REMOVE LEAF '{}'", theirs.address(1)));
    theirs.signal(1, "KILL");
    let added = start_leaf(&ours, &theirs.data(1), ANY_PORT);
    ours.ok(&format!("ADD LEAF '{0}'; REMOVE LEAF '{0}'; ADD LEAF '{0}'", added.address));
    wait_for_address(&ours, 5, &added.address);
}

#[test]
fn lost_identity_files_are_restored_unless_the_owner_is_ambiguous() {
    let cluster = cluster(2);
    let forget = |leaf| ["identity", "identity.bak"].map(|name| fs::remove_file(cluster.data(leaf).join(name)).unwrap());
    let original = fs::read_to_string(cluster.data(1).join("identity")).unwrap();
    cluster.stop();
    flip_bit(&cluster.data(1).join("identity"), |_| 10);
    forget(2);
    cluster.start_again();
    wait_for_file(&cluster, "leaf1/identity", &original);
    wait_for_file(&cluster, "leaf2/identity.bak", "node 3\n");
    assert_eq!(cluster.ok(COUNT), "n\n100\n");

    cluster.stop();
    forget(1);
    forget(2);
    cluster.start_again();
    wait_for_file(&cluster, "coordinator1.log", "has data but no node ID");
    cluster.ok(&format!("ATTACH LEAF '{}'", cluster.address(1)));
    assert_eq!(cluster.ok(COUNT), "n\n100\n");
    cluster.wait_for_replicas(2);
}

#[test]
fn a_swap_before_the_cluster_has_ids_can_be_undone() {
    let cluster = Cluster::start(1);
    cluster.stop();
    let _coordinator = bootstrap(&cluster);
    let start = |name: &str, address: &str| start_leaf(&cluster, &cluster.path().join(name), address);
    let leaves = ["a", "b", "absent"].map(|name| start(name, ANY_PORT));
    let [a, b, absent] = leaves.each_ref().map(|leaf| leaf.address.clone());
    cluster.ok(&format!("ADD LEAF '{a}'; ADD LEAF '{b}'; ADD LEAF '{absent}'; DETACH LEAF '{absent}'"));
    // A stopped node holds the feature level back.
    let [first, second, third] = leaves;
    drop(third);
    cluster.ok("CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 1");
    cluster.ok("CREATE TABLE t AS SELECT i FROM generate_series(1, 100) g(i)");
    let per_user = "/* dialect: mysql */ CREATE VIEW mine AS SELECT * FROM t WHERE user() LIKE 'ada%'";
    cluster.fails(per_user, "requires feature level 2");
    cluster.fails("/* dialect: mysql */ ALTER TABLE t ADD writer INT DEFAULT (connection_id())", "requires feature level 2");
    cluster.ok("/* dialect: mysql */ CREATE TABLE evaluated AS SELECT user() AS name");
    cluster.ok("CREATE TABLE cased (s TEXT CHECK (s COLLATE utf8mb4_general_ci <> 'a'))");
    cluster.ok("ALTER TABLE cased ADD is_b BOOL AS (s COLLATE utf8mb4_general_ci = 'b')");
    cluster.fails("INSERT INTO cased (s) VALUES ('A')", "CHECK");
    drop((first, second));
    let swapped = [start("a", &b), start("b", &a)];
    wait_for(&cluster, "SHOW LEAVES", "has the partitions of another leaf");
    drop(swapped);
    let _restored = [start("a", &a), start("b", &b), start("absent", &absent)];
    wait_for(&cluster, COUNT, "n\n100\n");
    wait_for(&cluster, "SHOW CLUSTER NODES", ",2,2\n");
    cluster.ok(per_user);
}

#[test]
fn recover_recognizes_moved_leaves_and_those_that_return_later() {
    let cluster = cluster(2);
    cluster.stop();
    let _swapped = start_leaf(&cluster, &cluster.data(1), &cluster.address(2));
    let _coordinator = bootstrap(&cluster);
    cluster.ok(&format!("RECOVER FROM LEAVES '{}'", cluster.address(2)));
    assert_eq!(cluster.ok(COUNT), "n\n100\n");
    wait_for_address(&cluster, 4, &cluster.address(2));
    let late = start_leaf(&cluster, &cluster.data(2), ANY_PORT);
    wait_for_address(&cluster, 5, &late.address);
    wait_for_file(&cluster, "leaf2/identity", "node 5\n");
}

#[test]
fn lost_coordinators_cannot_take_over_a_recovered_cluster() {
    let cluster = Cluster::with(3, 1);
    cluster.stop();
    let _nodes = [start_leaf(&cluster, &cluster.data(3), &cluster.address(3)), bootstrap(&cluster)];
    cluster.ok(&format!("RECOVER FROM LEAVES '{}'", cluster.address(3)));
    let lost = [1, 2].map(|node| {
        let (data, address) = (cluster.data(node), cluster.address(node));
        Node::start(
            &cluster,
            &["coordinator", "--data", data.to_str().unwrap(), "--listen", &address],
            &data.with_extension("log"),
        )
    });
    let their_leaves = || text(&cluster.command_at(&lost[0].address, &["admin", "leaves"]).output().unwrap());
    wait_until("the other cluster misses its leaf", || their_leaves().contains("offline"));
    assert_eq!(cluster.ok(&format!("CREATE TABLE t AS SELECT 1 AS a; {COUNT}")), "n\n1\n");
    assert_eq!(cluster.ok("SHOW CLUSTER NODES").lines().count(), 3);
}

#[test]
fn the_level_waits_for_every_node_and_then_excludes_older_ones() {
    use stoa_catalog::{Catalog, Command, FeatureLevel, NodeId};
    use stoa_rpc::replication::{Identity, NodeInfo};

    let (mut catalog, level) = (Catalog::default(), FeatureLevel::V1);
    catalog.apply(&Command::AddCoordinator { address: "a:1".into() }).unwrap();
    catalog.apply(&Command::AddLeaf { address: "b:1".into(), group: None }).unwrap();
    for (lagging, answer) in [(1, None), (2, None), (1, Some(FeatureLevel::BASE)), (2, Some(FeatureLevel::BASE))] {
        assert_eq!(catalog.next_level(|id| if id.0 == lagging { answer } else { Some(level) }), None);
    }
    assert_eq!(catalog.next_level(|_| Some(level)), Some(level));
    catalog.node_info(NodeId(1)).check_leaf(Some(2), &NodeInfo::default()).unwrap();
    catalog.require(level, "it").unwrap_err();
    catalog.apply(&Command::RaiseLevel { level, cluster_id: 7, last_node: 1 }).unwrap_err();
    catalog.apply(&Command::RaiseLevel { level, cluster_id: 7, last_node: 2 }).unwrap();
    catalog.apply(&Command::RaiseLevel { level: FeatureLevel::BASE, cluster_id: 8, last_node: 2 }).unwrap();
    let local = catalog.node_info(NodeId(1));
    assert!(local.check(&NodeInfo::default()).unwrap_err().to_string().contains("upgrade it"));
    let passes = |cluster, node| local.check_coordinator(Some(3), &NodeInfo::new(Identity { cluster, node }, level)).is_ok();
    assert_eq!([passes(7, 3), passes(0, 0), passes(8, 3), passes(7, 1)], [true, true, false, false]);
}
