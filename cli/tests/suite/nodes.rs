//! A cluster of processes for tests.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;
use stoa_client::{Client, Login, Options, Security};
use stoa_replication::internal::Periods;
use stoa_testing::{let_time_pass, satisfies, wait_until};

use crate::binary::stoa;
use crate::ports::Reserved;
use crate::process::{wait_for_exit, wait_for_stop};

/// A cluster that ends with the test.
pub struct Cluster {
    folder: tempfile::TempDir,
    /// The ports of nodes that have ended, which need them when they start again.
    reserved: Mutex<Vec<Reserved>>,
    /// The environment of restarted nodes.
    pub restart_variables: Vec<(String, String)>,
}

impl Cluster {
    pub fn start(leaves: u32) -> Cluster {
        Cluster::with(1, leaves)
    }

    pub fn with(coordinators: u32, leaves: u32) -> Cluster {
        Cluster::start_with(coordinators, leaves, &[])
    }

    /// Starts a cluster with shorter periods, which also apply after restarts. See [`Periods`].
    pub fn with_periods(coordinators: u32, leaves: u32, periods: &str) -> Cluster {
        let mut cluster = Cluster::start_with(coordinators, leaves, &[(Periods::VARIABLE, periods)]);
        cluster.restart_variables.push((Periods::VARIABLE.to_owned(), periods.to_owned()));
        cluster
    }

    /// Starts a cluster whose nodes have these environment variables.
    pub fn start_with(coordinators: u32, leaves: u32, variables: &[(&str, &str)]) -> Cluster {
        let cluster = Cluster::of(tempfile::tempdir().unwrap());
        let (coordinators, leaves) = (coordinators.to_string(), leaves.to_string());
        let nodes = ["--coordinators", &coordinators, "--leaves", &leaves, "--threads", "1"];
        let mut start = stoa(&["cluster", "start", "--dir", cluster.dir()]);
        let output = start.args(nodes).envs(variables.iter().copied()).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
        cluster
    }

    /// The cluster that was started in a folder.
    pub fn of(folder: tempfile::TempDir) -> Cluster {
        Cluster { folder, reserved: Mutex::default(), restart_variables: vec![] }
    }

    pub fn dir(&self) -> &str {
        self.path().to_str().unwrap()
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn record(&self) -> Value {
        serde_json::from_slice(&fs::read(self.path().join("cluster.json")).unwrap()).unwrap()
    }

    pub fn address(&self, node: usize) -> String {
        self.record()["nodes"][node]["address"].as_str().unwrap().to_owned()
    }

    pub fn pid(&self, node: usize) -> String {
        self.record()["nodes"][node]["pid"].to_string()
    }

    /// Sends a signal to the process of a node. One that is killed is gone when this returns, and with it its lock of its directory.
    pub fn signal(&self, node: usize, signal: &str) {
        self.signal_all(&[node], signal);
    }

    /// The same to several, at once.
    pub fn signal_all(&self, nodes: &[usize], signal: &str) {
        let pids: Vec<String> = nodes.iter().map(|node| self.pid(*node)).collect();
        assert!(Command::new("kill").arg(format!("-{signal}")).args(&pids).status().unwrap().success());
        for pid in &pids {
            match signal {
                "KILL" => wait_for_exit(pid),
                "STOP" => wait_for_stop(pid),
                _ => {}
            }
        }
        self.reserve_ports();
    }

    /// Stops all nodes, as an operator does.
    pub fn stop(&self) {
        let (mut command, mut ports) = (stoa(&["cluster", "stop", "--dir", self.dir()]), self.ports());
        let mut stop = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // The nodes stop one by one. Another test could be given a port of the first before the last has stopped.
        while stop.try_wait().unwrap().is_none() {
            self.reserve(&mut ports);
            let_time_pass("a free port is unprotected for this long", Duration::from_millis(1));
        }
        self.reserve(&mut ports);
        let stopped = stop.wait_with_output().unwrap();
        assert!(stopped.status.success(), "{}", text(&stopped));
    }

    /// Keeps other tests from the ports of the nodes that do not run.
    pub fn reserve_ports(&self) {
        self.reserve(&mut self.ports());
    }

    /// Reserves the ports that are free, and leaves the others in the list.
    fn reserve(&self, ports: &mut Vec<u16>) {
        ports.retain(|port| Reserved::port(*port).map(|port| self.reserved.lock().unwrap().push(port)).is_err());
    }

    fn ports(&self) -> Vec<u16> {
        let record = self.record();
        let nodes = record["nodes"].as_array().unwrap().iter();
        let addresses = nodes.flat_map(|node| ["address", "mysql", "console", "flight"].map(|port| node[port].as_str()));
        addresses.flatten().map(|address| address.rsplit_once(':').unwrap().1.trim_end_matches('/').parse().unwrap()).collect()
    }

    /// Starts the nodes that do not run, at the addresses that they had.
    pub fn start_again(&self) {
        let output = stoa(&["cluster", "start", "--dir", self.dir()]).envs(self.restart_variables.clone()).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }

    /// Waits until so many partitions have their replicas.
    pub fn wait_for_replicas(&self, partitions: usize) {
        wait_until(&format!("{partitions} replicas are in sync"), || {
            satisfies(self.ok("SHOW PARTITIONS"), |reply| reply.matches(",Slave,").count() >= partitions)
        });
    }

    /// Waits until a leaf has lost its roles in the default database.
    pub fn wait_for_failover(&self, node: usize) {
        let port = self.address(node).rsplit(':').next().unwrap().to_owned();
        let serves = |reply: &str| ["Master", "Slave"].iter().any(|role| reply.contains(&format!(",{port},{role},")));
        wait_until("the leaf loses its roles", || satisfies(self.ok("SHOW PARTITIONS"), |reply| !serves(reply)));
    }

    /// The last lines of all logs.
    fn logs(&self) -> String {
        let mut all = String::new();
        for file in fs::read_dir(self.path()).unwrap().flatten().filter(|f| f.path().extension().is_some_and(|e| e == "log")) {
            let text = fs::read_to_string(file.path()).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            all.push_str(&format!("{}:\n{}\n", file.path().display(), lines[lines.len().saturating_sub(30)..].join("\n")));
        }
        all
    }

    pub fn command(&self, args: &[&str]) -> Command {
        self.command_at(&self.address(0), args)
    }

    /// A command that connects to these coordinators.
    pub fn command_at(&self, addresses: &str, args: &[&str]) -> Command {
        let mut command = stoa(args);
        command.arg("--connect").arg(addresses).env("STOA_SECRET", self.secret());
        command
    }

    /// A client in this process, through the first coordinator.
    pub fn client(&self) -> Client {
        self.client_at(vec![self.address(0)])
    }

    /// A client in this process, through these coordinators.
    pub fn client_at(&self, addresses: Vec<String>) -> Client {
        Client::connect(&Options { addresses, login: Login::default(), security: Security::new(self.secret()) }).unwrap()
    }

    pub fn secret(&self) -> String {
        self.record()["secret"].as_str().unwrap().to_owned()
    }

    pub fn sql(&self, sql: &str) -> Output {
        self.command(&["sql", "--format", "csv", "-c", sql]).output().unwrap()
    }

    pub fn ok(&self, sql: &str) -> String {
        let output = self.sql(sql);
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn fails(&self, sql: &str, what: &str) {
        let output = self.sql(sql);
        assert_eq!(output.status.code(), Some(1), "{sql}: {}", text(&output));
        assert!(text(&output).contains(what), "{sql}: {} instead of {what}", text(&output));
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let stopped = stoa(&["cluster", "stop", "--dir", self.dir()]).output().unwrap();
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        } else {
            assert!(stopped.status.success(), "{}", text(&stopped));
        }
    }
}

/// How often nodes are killed, if it is not `STOA_KILL_ROUNDS` times.
pub fn kill_rounds(usual: usize) -> usize {
    std::env::var("STOA_KILL_ROUNDS").ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
}

/// The standard output of a command that succeeded, or all output of one that failed.
pub fn succeeded(output: &Output) -> Result<String, String> {
    if output.status.success() { Ok(String::from_utf8_lossy(&output.stdout).into_owned()) } else { Err(text(output)) }
}

pub fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// A node of its own, beside those of a cluster's folder.
pub struct Node {
    process: Child,
    pub address: String,
}

impl Node {
    /// Starts it; its log goes to a file.
    pub fn start(cluster: &Cluster, args: &[&str], log: &Path) -> Node {
        Node::of(cluster, stoa(args), log)
    }

    /// Starts the node of a command.
    pub fn of(cluster: &Cluster, mut command: Command, log: &Path) -> Node {
        command.env("STOA_SECRET", cluster.secret());
        Node::spawn(command, log)
    }

    pub fn hang_up(&self) {
        assert!(Command::new("kill").args(["-HUP", &self.process.id().to_string()]).status().unwrap().success());
    }

    /// Starts a node that brings its own secret.
    pub fn spawn(mut command: Command, log: &Path) -> Node {
        command.stdout(Stdio::piped()).stderr(fs::File::create(log).unwrap());
        let mut process = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let why = || fs::read_to_string(log).unwrap_or_default();
        let address = line.split_once(" listening on ").unwrap_or_else(|| panic!("{line}{}", why())).1.trim().to_owned();
        Node { process, address }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
