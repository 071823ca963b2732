//! Clusters whose links have delay, limited bandwidth and cuts.
//!
//! Nodes know each other by the address of a [`Proxy`], so a node's link carries the connections that other nodes open to it.
//! Clients connect directly.

mod proxy;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use stoa_testing::{satisfies, wait_until};

use crate::isolation::connection::Connection;
use crate::network::{Network, Running};
use crate::operations::page;
use crate::ports::Reserved;
pub use proxy::{Direction, Proxy};

/// Nodes are numbered from 0: coordinators, then leaves.
pub struct LinkedCluster {
    pub running: Vec<Running>,
    pub links: Vec<Proxy>,
    /// The addresses that bypass the links.
    pub network: Network,
    coordinators: usize,
    metrics_ports: Vec<Reserved>,
    mysql_ports: Vec<Reserved>,
    variables: Vec<(String, String)>,
    folder: tempfile::TempDir,
}

impl LinkedCluster {
    /// Starts nodes with these environment variables on instant links. `database` has the options of `CREATE DATABASE stoa`.
    pub fn start(coordinators: usize, leaves: usize, database: &str, variables: &[(&str, &str)]) -> LinkedCluster {
        let nodes = coordinators + leaves;
        let network = Network::on_loopback(nodes);
        let mut cluster = LinkedCluster {
            running: vec![],
            links: (0..nodes).map(|node| Proxy::start(&network.address(node))).collect(),
            network,
            coordinators,
            metrics_ports: (0..nodes).map(|_| Reserved::any()).collect(),
            mysql_ports: (0..coordinators).map(|_| Reserved::any()).collect(),
            variables: variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect(),
            folder: tempfile::tempdir().unwrap(),
        };
        cluster.running.push(cluster.spawn(0, &["--bootstrap"]));
        for node in 1..coordinators {
            cluster.running.push(cluster.spawn(node, &["--join", &cluster.links[0].address]));
        }
        for node in coordinators..nodes {
            cluster.running.push(cluster.spawn(node, &[]));
            cluster.ok(&format!("ADD LEAF '{}'", cluster.links[node].address));
        }
        cluster.ok(&format!("DROP DATABASE IF EXISTS stoa PURGE; CREATE DATABASE stoa {database}; CREATE USER root"));
        wait_until("all copies are in sync", || {
            let is_behind = |status: &String| ["Async Slave", "Waiting", "Missing"].iter().any(|role| status.contains(role));
            satisfies(cluster.ok("SHOW CLUSTER STATUS"), |status| !is_behind(status))
        });
        cluster
    }

    fn spawn(&self, node: usize, arguments: &[&str]) -> Running {
        let is_leaf = node >= self.coordinators;
        let mut command = self.network.node_command(node, if is_leaf { "leaf" } else { "coordinator" }, &self.data(node), None);
        if is_leaf {
            command.env("STOA_THREADS", "1");
        } else {
            command.args(["--advertise", &self.links[node].address, "--mysql-listen", &self.mysql_address(node)]);
        }
        command.arg("--metrics").arg(self.metrics_ports[node].address().to_string());
        Running::start(command.args(arguments).envs(self.variables.clone()), &self.data(node).with_extension("log"))
    }

    /// Kills a node, unless it has exited, and starts it again.
    pub fn restart(&mut self, node: usize, arguments: &[&str]) {
        self.kill(node);
        self.running[node] = self.spawn(node, arguments);
    }

    pub fn kill(&mut self, node: usize) {
        let _ = self.running[node].0.kill();
        self.running[node].0.wait().unwrap();
    }

    /// Sets the round-trip time of every link.
    pub fn set_round_trip(&self, time: Duration) {
        for link in &self.links {
            link.set_round_trip(time);
        }
    }

    /// Runs statements through a coordinator, and returns CSV with a header.
    pub fn sql(&self, coordinator: usize, sql: &str) -> Result<String, String> {
        self.network.sql(&self.network.address(coordinator), sql)
    }

    /// Runs statements that must succeed through the first coordinator.
    pub fn ok(&self, sql: &str) -> String {
        self.sql(0, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub fn mysql_address(&self, coordinator: usize) -> String {
        self.mysql_ports[coordinator].address().to_string()
    }

    /// A MySQL session.
    pub fn session(&self, coordinator: usize) -> Connection {
        Connection::new(&self.mysql_address(coordinator), "root")
    }

    /// The status line and body of a page such as `/health`.
    pub fn page(&self, node: usize, path: &str) -> (String, String) {
        page(&self.metrics_ports[node].address().to_string(), &format!("GET {path}"))
    }

    /// The sum of a node's series that begin with `prefix`.
    pub fn metric(&self, node: usize, prefix: &str) -> f64 {
        let (_, metrics) = self.page(node, "/metrics");
        let series = metrics.lines().filter(|line| line.starts_with(prefix));
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }

    /// The data directory of a node.
    pub fn data(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.data(node).with_extension("log")).unwrap_or_default()
    }
}

impl Drop for LinkedCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (node, link) in self.links.iter().enumerate() {
                let log = self.log(node);
                let lines: Vec<&str> = log.lines().collect();
                eprintln!("node {node} at {}:\n{}", link.address, lines[lines.len().saturating_sub(20)..].join("\n"));
            }
        }
    }
}
