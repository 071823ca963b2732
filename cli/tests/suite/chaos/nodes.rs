//! The nodes of the chaos test.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use stoa_testing::{let_time_pass, satisfies, wait_until};

use super::connection::Connection;
use super::{COORDINATORS, LEAVES, NODES, PARTITIONS};
use crate::faults::{Control, Link, preload_library};
use crate::network::{Network, Running};
use crate::small_disk::SmallDisk;

/// Megabytes of a leaf's disk.
const DISK: u32 = 96;

/// Coordinators, then leaves.
pub struct Nodes<'a> {
    pub network: &'a Network,
    folder: &'a Path,
    connection: Connection,
    pub running: Vec<Running>,
    /// Only leaves have one, and only where mounting is permitted.
    pub disks: Vec<Option<SmallDisk>>,
    /// Each node's host in the network, which determines its address.
    pub hosts: Vec<usize>,
}

impl<'a> Nodes<'a> {
    pub fn start(network: &'a Network, folder: &'a Path) -> Nodes<'a> {
        let disk = |node: usize| SmallDisk::new(&folder.join(node.to_string()), DISK);
        let disks = (0..NODES).map(|node| if node >= COORDINATORS { disk(node) } else { None }).collect();
        let connection = Connection::new(network, 0..COORDINATORS);
        let mut nodes = Nodes { network, folder, connection, running: vec![], disks, hosts: (0..NODES).collect() };
        nodes.running.push(nodes.spawn(0, &["--bootstrap"]));
        for node in 1..COORDINATORS {
            nodes.running.push(nodes.spawn(node, &["--join", &network.address(0)]));
        }
        for node in COORDINATORS..NODES {
            nodes.running.push(nodes.spawn(node, &[]));
            nodes.sql(&format!("ADD LEAF '{}'", network.address(node))).unwrap();
        }
        nodes.sql(&format!("DROP DATABASE IF EXISTS stoa; CREATE DATABASE stoa PARTITIONS {PARTITIONS} REDUNDANCY 2")).unwrap();
        // On one leaf only, because a leaf with the last copy of a partition is never fenced.
        nodes.sql("CREATE DATABASE other PARTITIONS 1 REDUNDANCY 1").unwrap();
        nodes
    }

    pub fn sql(&self, sql: &str) -> Result<String, String> {
        self.network.sql(&self.network.addresses(COORDINATORS), sql)
    }

    /// Repeats a statement until it succeeds.
    pub fn retry(&self, sql: &str) -> String {
        self.wait_for(sql, "", 0)
    }

    /// Repeats a statement until its result contains a text at least `times` times.
    pub fn wait_for(&self, sql: &str, text: &str, times: usize) -> String {
        wait_until(&format!("{sql} shows '{text}' {times} times"), || {
            satisfies(self.connection.sql(sql)?, |reply| reply.matches(text).count() >= times)
        })
    }

    fn own_folder(&self, node: usize) -> PathBuf {
        self.folder.join(node.to_string())
    }

    /// The data directory of a node.
    pub fn data(&self, node: usize) -> PathBuf {
        self.disks[node].as_ref().map_or_else(|| self.own_folder(node), |disk| disk.outside_path().join("data"))
    }

    pub fn control(&self, node: usize) -> Control {
        Control::of(&self.own_folder(node))
    }

    fn spawn(&self, node: usize, arguments: &[&str]) -> Running {
        let (kind, own) = (if node < COORDINATORS { "coordinator" } else { "leaf" }, self.own_folder(node));
        let mut command = self.network.node_command(self.hosts[node], kind, &own, self.disks[node].as_ref());
        command.args(arguments).env("LD_PRELOAD", preload_library()).env("FAULT_CONTROL", own.with_extension("faults"));
        Running::start(&mut command, &own.with_extension("log"))
    }

    pub fn start_again(&mut self, node: usize) {
        self.running[node] = self.spawn(node, &[]);
    }

    pub fn kill(&mut self, node: usize) {
        let process = &mut self.running[node].0;
        assert_eq!(process.try_wait().unwrap(), None, "node {node} has crashed");
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Cuts or restores the link between two nodes.
    pub fn set_link(&self, one: usize, other: usize, link: Link) {
        for (from, to) in [(one, other), (other, one)] {
            self.control(from).set_link(&self.network.address(self.hosts[to]), link);
        }
    }

    /// All nodes stop at once, and come back in any order, each after a pause.
    pub fn rest(&mut self, random: &mut StdRng, apart: Duration) {
        (0..self.running.len()).for_each(|node| self.kill(node));
        let mut order: Vec<usize> = (0..self.running.len()).collect();
        order.shuffle(random);
        for node in order {
            let_time_pass("nodes return at random times", apart.mul_f64(random.random()));
            eprintln!("node {node} is back");
            self.start_again(node);
        }
    }

    /// One that was away may not know yet which leaf has which master.
    pub fn wait_for_coordinators(&self) {
        self.wait_for("SHOW AGGREGATORS", ",online,", COORDINATORS);
    }

    pub fn wait_until_whole(&self) {
        self.wait_for_coordinators();
        self.wait_for("SHOW LEAVES", ",online,", LEAVES);
        self.wait_for("SHOW PARTITIONS", ",Slave,", PARTITIONS);
    }

    /// Waits until every copy has every commit. The catalog may not know of a recent fault yet; a write to all copies reveals it.
    pub fn wait_until_redundant(&self) {
        self.retry("UPDATE probes SET n = n + 1; UPDATE reference_probe SET n = n + 1");
        self.wait_until_whole();
    }

    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.own_folder(node).with_extension("log")).unwrap_or_default()
    }

    /// The last lines of all logs, except those about single statements.
    pub fn logs(&self) -> String {
        let tail = |node: usize| {
            let text = self.log(node);
            let lines: Vec<&str> =
                text.lines().filter(|line| !line.contains("INFO statement") && !line.contains("INFO fragment")).collect();
            let address = self.network.address(self.hosts[node]);
            format!("node {node} at {address}:\n{}\n", lines[lines.len().saturating_sub(25)..].join("\n"))
        };
        (0..NODES).map(tail).collect()
    }
}
