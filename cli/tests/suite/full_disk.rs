//! Nodes whose disks are full.

use std::process::Command;

use stoa_testing::{satisfies, wait_until};

use crate::binary::stoa;
use crate::nodes::{Cluster, Node, succeeded, text};
use crate::operations::{log, page, pages};
use crate::rebalance::{begin, load_rows, wait_for_status};
use crate::small_disk::SmallDisk;

/// A node on a disk of a few MiB.
pub struct SmallNode {
    node: Node,
    pub disk: SmallDisk,
}

impl SmallNode {
    /// `None` where file systems cannot be mounted.
    pub fn leaf(cluster: &Cluster, name: &str, megabytes: u32) -> Option<SmallNode> {
        SmallNode::start(cluster, name, megabytes, &["leaf"])
    }

    fn start(cluster: &Cluster, name: &str, megabytes: u32, what: &[&str]) -> Option<SmallNode> {
        let disk = SmallDisk::new(&cluster.path().join(name), megabytes)?;
        let words = [disk.enter(), vec![stoa(&[]).get_program().to_str().unwrap().to_owned()]].concat();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).args(what).args(["--listen", "127.0.0.1:0", "--data"]).arg(disk.path().join("data"));
        let node = Node::of(cluster, command, &cluster.path().join(format!("{name}.log")));
        Some(SmallNode { node, disk })
    }

    pub fn address(&self) -> &str {
        &self.node.address
    }

    fn port(&self) -> &str {
        self.address().rsplit(':').next().unwrap()
    }
}

/// Rows that only fit where there is room.
pub fn many(first: u64) -> String {
    let filler = "x".repeat(900);
    let rows: Vec<String> = (first..first + 100).map(|id| format!("({id}, '{filler}{id}')")).collect();
    format!("INSERT INTO t VALUES {}", rows.join(", "))
}

/// A full disk is in the log of its leaf, in SHOW LEAVES, and in the health of the coordinator.
fn check_seen(cluster: &Cluster, leaf: &SmallNode) {
    let own = || std::fs::read_to_string(cluster.path().join("small.log")).unwrap();
    wait_until("the leaf logs the full disk", || own().contains("ERROR the disk is full"));
    let leaves = cluster.ok("SHOW LEAVES");
    let line = leaves.lines().find(|line| line.starts_with(&format!("127.0.0.1,{},", leaf.port()))).unwrap();
    assert!(line.contains("its disk has 0 MiB free"), "{leaves}");
    let here = pages(cluster, "coordinator1");
    let warning = format!("warning: leaf {}: its disk has 0 MiB free", leaf.address());
    wait_until("the coordinator warns", || satisfies(page(&here, "GET /health").1, |reply| reply.contains(&warning)));
    let log = log(cluster, "coordinator1");
    assert!(log.contains(&format!("WARN leaf {}: its disk has", leaf.address())), "{log}");
}

#[test]
fn writes_fail_and_resume_on_a_full_disk_and_reads_go_on() {
    let cluster = Cluster::start_with(1, 1, &[("STOA_METRICS", "127.0.0.1:0")]);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    // Two groups would be two copies; here each has some partitions alone.
    cluster.ok(&format!("ADD LEAF '{}'; DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 1", leaf.address()));
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b VARCHAR(1000)); CREATE DATABASE other PARTITIONS 2 REDUNDANCY 1");
    cluster.ok(&many(0));
    leaf.disk.fill();
    let mut first = 100;
    let reply = wait_until("a write fails", || succeeded(&cluster.sql(&many(first))).inspect(|_| first += 100).err());
    assert!(reply.contains("No space left on device") && reply.contains(&format!("leaf {}", leaf.address())), "{reply}");
    check_seen(&cluster, &leaf);
    // Reads go on, and nothing of the statement that failed is there.
    for _ in 0..3 {
        assert_eq!(cluster.ok("SELECT count(*) AS n, max(a) AS a FROM t"), format!("n,a\n{first},{}\n", first - 1));
    }
    leaf.disk.make_room();
    wait_until("writes resume", || succeeded(&cluster.sql(&many(first))));
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), format!("n\n{}\n", first + 100));
}

#[test]
fn a_replica_without_room_falls_out_and_comes_back() {
    let cluster = Cluster::start(1);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    cluster.ok(&format!("ADD LEAF '{}'; DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 1 REDUNDANCY 2", leaf.address()));
    let port = leaf.port();
    cluster.wait_for_replicas(1);
    assert!(cluster.ok("SHOW PARTITIONS").contains(&format!("{port},Slave")), "{}", cluster.ok("SHOW PARTITIONS"));
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b VARCHAR(1000))");
    leaf.disk.fill();
    // The master has room: no write fails, though one waits for the replica to be taken out.
    for first in (0..3000).step_by(100) {
        cluster.ok(&many(first));
    }
    assert!(!cluster.ok("SHOW PARTITIONS").contains(&format!("{port},Slave")), "{}", cluster.ok("SHOW PARTITIONS"));
    assert!(cluster.ok("SHOW CLUSTER STATUS").contains("No space left"), "{}", cluster.ok("SHOW CLUSTER STATUS"));
    leaf.disk.make_room();
    cluster.wait_for_replicas(1);
    cluster.signal(1, "KILL");
    assert_eq!(cluster.ok("SELECT count(*) AS n, max(a) AS a FROM t"), "n,a\n3000,2999\n");
}

#[test]
fn a_rebalance_onto_a_full_disk_is_refused_before_anything_moves() {
    let cluster = Cluster::start(1);
    cluster.ok("DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 1");
    // Few rows, which are in the log and in memory alone.
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b VARCHAR(1000))");
    cluster.ok(&many(0));
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    cluster.ok(&format!("ADD LEAF '{}'", leaf.address()));
    leaf.disk.fill();
    let before = cluster.ok("SHOW PARTITIONS");
    let reply = text(&cluster.sql("REBALANCE PARTITIONS ON stoa"));
    assert!(reply.contains(leaf.address()) && reply.contains("No partitions of 'stoa' were moved"), "{reply}");
    assert_eq!(cluster.ok("SHOW PARTITIONS"), before);
    assert_eq!(cluster.ok("SHOW REBALANCE STATUS").lines().count(), 1);
    leaf.disk.make_room();
    cluster.ok("REBALANCE PARTITIONS ON stoa");
    assert!(cluster.ok("SHOW PARTITIONS").contains(&format!("{},Master", leaf.port())), "{}", cluster.ok("SHOW PARTITIONS"));
    assert_eq!(cluster.ok("SELECT count(*) AS n, max(a) AS a FROM t"), "n,a\n100,99\n");
}

#[test]
#[ignore = "full tier"]
fn a_copy_that_cannot_be_finished_shows_the_reason_until_it_can() {
    let cluster = Cluster::start_with(1, 1, &[("STOA_COPY_RATE", "150000")]);
    cluster.ok("DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 8 REDUNDANCY 1");
    load_rows(&cluster, 40_000);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    cluster.ok(&format!("ADD LEAF '{}'", leaf.address()));
    let statement = begin(&cluster, &cluster.address(0), "REBALANCE PARTITIONS ON stoa");
    let show = |sql: &str| cluster.ok(sql);
    wait_for_status(&show, "running");
    leaf.disk.fill();
    let all = wait_for_status(&show, "failed");
    let failed = all.iter().find(|row| row["Status"] == "failed").unwrap();
    assert!(failed["Reason"].contains("No space left") && failed["Action"] == "COPY PARTITION", "{failed:?}");
    assert_eq!(failed["Target_Port"], leaf.port());
    assert!(failed["Running_Time"].parse::<u64>().unwrap() > 0, "{failed:?}");
    leaf.disk.make_room();
    let output = statement.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(cluster.ok("SHOW REBALANCE STATUS").lines().count(), 1);
    assert!(cluster.ok("SHOW PARTITIONS").contains(&format!("{},Master", leaf.port())), "{}", cluster.ok("SHOW PARTITIONS"));
    assert_eq!(cluster.ok("SELECT count(*) AS n, count(DISTINCT a) AS d FROM t"), "n,d\n40000,40000\n");
}

#[test]
#[ignore = "full tier"]
fn a_coordinator_without_room_takes_part_again_when_there_is_some() {
    let cluster = Cluster::with_periods(1, 1, "quorum_timeout=5000");
    let join = ["coordinator", "--join", &cluster.address(0)];
    let Some(coordinator) = SmallNode::start(&cluster, "small", 24, &join) else { return };
    let view = |number: u32| {
        let sql = format!("CREATE OR REPLACE VIEW v AS SELECT {number} AS n, '{}' AS text", "x".repeat(50_000));
        cluster.command(&["sql", "-c", &sql]).output().unwrap()
    };
    assert!(view(0).status.success());
    coordinator.disk.fill();
    // Both coordinators are needed for a change.
    let mut number = 1;
    let reply = loop {
        let output = view(number);
        if !output.status.success() {
            break text(&output);
        }
        number += 1;
        assert!(number < 500, "a disk without room took {number} views");
    };
    assert!(reply.contains("a majority of the coordinators did not respond"), "{reply}");
    assert!(cluster.ok("SELECT n FROM v").starts_with("n\n"));
    coordinator.disk.make_room();
    wait_until("DDL resumes", || succeeded(&view(1000)));
    // It has the catalog, and serves.
    wait_until("the coordinator has the view", || {
        let mut query = cluster.command_at(coordinator.address(), &["sql", "--format", "csv", "-c", "SELECT n FROM v"]);
        satisfies(succeeded(&query.output().unwrap())?, |reply| reply == "n\n1000\n")
    });
}
