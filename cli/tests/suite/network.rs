//! Clusters whose nodes the network can cut off: each is in a network namespace of its own, on a bridge that the test makes and takes
//! away. Where that is not permitted they are on the loopback interface, if a test asks for it.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use stoa_rpc::{Io, LeafPool, Security};

use crate::binary::stoa;
use crate::nodes::{not_tested, text};
use crate::ports::Reserved;
use crate::small_disk::SmallDisk;

pub const SECRET: &str = "a secret of this test";
/// Seconds that a statement of a client takes at most, whatever happens.
const MOST: u32 = 150;

/// Namespaces that see each other and nothing else; their names carry the number of this process.
pub struct Network {
    name: String,
    nodes: usize,
    /// Ports of the nodes on the loopback interface, if there are no namespaces.
    ports: Option<Vec<Reserved>>,
}

fn ip(args: &str) -> Result<(), String> {
    let output = Command::new("ip").args(args.split(' ')).output().map_err(|e| e.to_string())?;
    if output.status.success() { Ok(()) } else { Err(format!("ip {args}: {}", text(&output))) }
}

impl Network {
    /// One hub, where the clients are, and so many nodes around it. `None` where that is not permitted.
    pub fn new(test: &str, nodes: usize) -> Option<Network> {
        let network = Network { name: format!("st{test}{}", std::process::id()), nodes, ports: None };
        match network.make() {
            Ok(()) => Some(network),
            Err(why) => not_tested(&format!("network namespaces need root and ip(8) here: {why}")),
        }
    }

    /// Nodes that nothing can cut off.
    pub fn on_loopback(nodes: usize) -> Network {
        Network { name: String::new(), nodes, ports: Some((0..nodes).map(|_| Reserved::any()).collect()) }
    }

    /// Whether nodes can be cut off.
    pub fn cuts(&self) -> bool {
        self.ports.is_none()
    }

    fn hub(&self) -> String {
        format!("{}h", self.name)
    }

    fn node(&self, node: usize) -> String {
        format!("{}n{node}", self.name)
    }

    /// The address of a node.
    pub fn address(&self, node: usize) -> String {
        match &self.ports {
            Some(ports) => ports[node].address().to_string(),
            None => format!("10.77.0.{}:7000", node + 1),
        }
    }

    /// The addresses of the first nodes, for `--connect`.
    pub fn addresses(&self, nodes: usize) -> String {
        (0..nodes).map(|node| self.address(node)).collect::<Vec<_>>().join(",")
    }

    fn make(&self) -> Result<(), String> {
        let hub = self.hub();
        ip(&format!("netns add {hub}"))?;
        ip(&format!("-n {hub} link add hub type bridge"))?;
        ip(&format!("-n {hub} addr add 10.77.0.254/24 dev hub"))?;
        ip(&format!("-n {hub} link set hub up"))?;
        for node in 0..self.nodes {
            let own = self.node(node);
            ip(&format!("netns add {own}"))?;
            ip(&format!("-n {hub} link add to{node} type veth peer name net netns {own}"))?;
            ip(&format!("-n {own} addr add 10.77.0.{}/24 dev net", node + 1))?;
            ip(&format!("-n {own} link set net up"))?;
            ip(&format!("-n {own} link set lo up"))?;
            ip(&format!("-n {hub} link set to{node} master hub"))?;
            ip(&format!("-n {hub} link set to{node} up"))?;
        }
        Ok(())
    }

    /// Connections to the leaves from this process, where nodes are on the loopback interface.
    pub fn leaves(&self) -> LeafPool {
        LeafPool::new(Io::start("test-io").unwrap(), Security::new(SECRET))
    }

    /// Cuts a node off from all others.
    pub fn cut(&self, node: usize) {
        ip(&format!("-n {} link set to{node} down", self.hub())).unwrap();
    }

    pub fn reconnect(&self, node: usize) {
        ip(&format!("-n {} link set to{node} up", self.hub())).unwrap();
    }

    /// `stoa` where a node is, or the clients are, behind the words of another command.
    fn command(&self, node: Option<usize>, mut words: Vec<String>, args: &[&str]) -> Command {
        if self.cuts() {
            let namespace = node.map_or_else(|| self.hub(), |node| self.node(node));
            words.extend(["ip", "netns", "exec", &namespace].map(str::to_owned));
        }
        words.push(stoa(&[]).get_program().to_str().unwrap().to_owned());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).args(args).env("STOA_SECRET", SECRET).stdin(Stdio::null());
        command
    }

    /// `stoa` where a node is.
    pub fn within(&self, node: usize, args: &[&str]) -> Command {
        self.command(Some(node), vec![], args)
    }

    /// Starts a node with a folder of its own in this one, or on a disk, and waits until it listens.
    pub fn start(&self, node: usize, kind: &str, folder: &Path, disk: Option<&SmallDisk>, more: &[&str]) -> Running {
        let own = folder.join(node.to_string());
        Running::start(self.node_command(node, kind, &own, disk).args(more), &own.with_extension("log"))
    }

    /// The command that serves a folder at the address of `node`.
    pub fn node_command(&self, node: usize, kind: &str, own: &Path, disk: Option<&SmallDisk>) -> Command {
        let data = disk.map_or(own.to_owned(), |_| own.join("data"));
        let args = [kind, "--data", data.to_str().unwrap(), "--listen", &self.address(node), "--insecure"];
        self.command(Some(node), disk.map(SmallDisk::enter).unwrap_or_default(), &args)
    }

    /// Starts coordinators first, then leaves, of one cluster, with an empty database `stoa`: where it is reached, and its nodes.
    pub fn start_cluster(&self, coordinators: usize, folder: &Path) -> (String, Vec<Running>) {
        let all = self.addresses(coordinators);
        let mut nodes: Vec<Running> = (0..coordinators).map(|node| self.start_coordinator(node, folder)).collect();
        for node in coordinators..self.nodes {
            nodes.push(self.start(node, "leaf", folder, None, &[]));
            self.sql(&all, &format!("ADD LEAF '{}'", self.address(node))).unwrap();
        }
        self.sql(&all, "DROP DATABASE IF EXISTS stoa; CREATE DATABASE stoa PARTITIONS 4").unwrap();
        (all, nodes)
    }

    /// Starts a coordinator, of which the first one makes the cluster.
    pub fn start_coordinator(&self, node: usize, folder: &Path) -> Running {
        let first = self.address(0);
        let how: &[&str] = if node == 0 { &["--bootstrap"] } else { &["--join", &first] };
        self.start(node, "coordinator", folder, None, how)
    }

    /// A statement of a client in the hub, through these coordinators.
    pub fn sql(&self, coordinators: &str, sql: &str) -> Result<String, String> {
        self.sql_on("stoa", coordinators, sql)
    }

    /// The same on another database.
    pub fn sql_on(&self, database: &str, coordinators: &str, sql: &str) -> Result<String, String> {
        let args = ["sql", "--connect", coordinators, "--database", database, "--format", "csv", "-c", sql];
        let most = vec!["timeout".to_owned(), MOST.to_string()];
        let output = self.command(None, most, &args).output().unwrap();
        match output.status.code() {
            Some(0) => Ok(String::from_utf8(output.stdout).unwrap()),
            // What timeout(1) gives.
            Some(124) => panic!("{sql}: no end after {MOST} s"),
            _ => Err(text(&output)),
        }
    }

    /// Waits until the result of a statement has a text so often.
    pub fn wait_for(&self, coordinators: &str, sql: &str, what: &str, times: usize, limit: Duration) {
        let began = Instant::now();
        loop {
            let reply = self.sql(coordinators, sql);
            if reply.as_ref().is_ok_and(|reply| reply.matches(what).count() >= times) {
                return;
            }
            assert!(began.elapsed() < limit, "{sql}: {reply:?} instead of {times} times {what}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if self.cuts() {
            for name in (0..self.nodes).map(|node| self.node(node)).chain([self.hub()]) {
                let _ = ip(&format!("netns del {name}"));
            }
        }
    }
}

/// A process that ends with the test.
pub struct Running(pub Child);

impl Running {
    /// Starts a node and waits until it listens.
    pub fn start(command: &mut Command, log: &Path) -> Running {
        let errors = File::options().create(true).append(true).open(log).unwrap();
        let mut running = Running(command.stdout(Stdio::piped()).stderr(errors).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(running.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains(" listening on "), "{line}{}", fs::read_to_string(log).unwrap_or_default());
        running
    }

    /// Stops the process, and waits until none of its threads runs.
    pub fn freeze(&self) {
        self.signal("STOP");
        let runs = |task: fs::DirEntry| fs::read_to_string(task.path().join("stat")).is_ok_and(|stat| !stat.contains(") T "));
        let began = Instant::now();
        while fs::read_dir(format!("/proc/{}/task", self.0.id())).unwrap().flatten().any(runs) {
            assert!(began.elapsed().as_secs() < u64::from(MOST), "the process does not stop");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    pub fn signal(&self, signal: &str) {
        let sent = Command::new("kill").arg(format!("-{signal}")).arg(self.0.id().to_string()).status().unwrap();
        assert!(sent.success());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
