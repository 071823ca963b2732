//! Clusters whose nodes the network can cut off: each is in a network namespace of its own, on a bridge that the test makes and takes
//! away. Where that is not permitted they are on the loopback interface, if a test asks for it.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use stoa_rpc::{Io, LeafPool, Security};
use stoa_testing::{not_tested, satisfies, wait_until};

use crate::binary::stoa;
use crate::namespace::Namespace;
use crate::nodes::text;
use crate::ports::Reserved;
use crate::process::wait_for_stop;
use crate::small_disk::SmallDisk;

pub const SECRET: &str = "a secret of this test";
/// Seconds that a statement of a client takes at most, whatever happens.
const MOST: u32 = 150;

/// Namespaces that see each other and nothing else.
pub struct Network {
    /// The hub, followed by the nodes.
    namespaces: Vec<Namespace>,
    nodes: usize,
    /// Ports of the nodes on the loopback interface, if there are no namespaces.
    ports: Option<Vec<Reserved>>,
}

impl Network {
    /// One hub, where the clients are, and so many nodes around it. `None` where that is not permitted.
    pub fn new(nodes: usize) -> Option<Network> {
        match Network::connect(nodes) {
            Ok(namespaces) => Some(Network { namespaces, nodes, ports: None }),
            Err(why) => not_tested(&format!("cannot create network namespaces: {why}")),
        }
    }

    /// Nodes that nothing can cut off.
    pub fn on_loopback(nodes: usize) -> Network {
        Network { namespaces: vec![], nodes, ports: Some((0..nodes).map(|_| Reserved::any()).collect()) }
    }

    /// Whether nodes can be cut off.
    pub fn cuts(&self) -> bool {
        self.ports.is_none()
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

    fn connect(nodes: usize) -> Result<Vec<Namespace>, String> {
        let hub = Namespace::new("--net")?;
        hub.run("ip link add hub type bridge; ip addr add 10.77.0.254/24 dev hub; ip link set hub up")?;
        let mut all = vec![hub];
        for node in 0..nodes {
            let (hub, own) = (&all[0], all[0].sibling()?);
            hub.run(&format!("ip link add to{node} type veth peer name net netns {}", own.pid()))?;
            own.run(&format!("ip addr add 10.77.0.{}/24 dev net; ip link set net up; ip link set lo up", node + 1))?;
            hub.run(&format!("ip link set to{node} master hub up"))?;
            all.push(own);
        }
        Ok(all)
    }

    /// Connections to the leaves from this process, where nodes are on the loopback interface.
    pub fn leaves(&self) -> LeafPool {
        LeafPool::new(Io::start("test-io").unwrap(), Security::new(SECRET))
    }

    /// Cuts a node off from all others.
    pub fn cut(&self, node: usize) {
        self.namespaces[0].run(&format!("ip link set to{node} down")).unwrap();
    }

    pub fn reconnect(&self, node: usize) {
        self.namespaces[0].run(&format!("ip link set to{node} up")).unwrap();
    }

    /// `stoa` where a node is, or the clients are, behind the words of another command.
    fn command(&self, node: Option<usize>, mut words: Vec<String>, args: &[&str]) -> Command {
        if self.cuts() {
            words.extend(self.namespaces[node.map_or(0, |node| node + 1)].enter());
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
    pub fn wait_for(&self, coordinators: &str, sql: &str, what: &str, times: usize) {
        wait_until(&format!("{sql} shows {what} {times} times"), || {
            satisfies(self.sql(coordinators, sql)?, |reply| reply.matches(what).count() >= times)
        });
    }
}

/// A process that ends with the test.
pub struct Running(pub Child);

impl Running {
    /// Starts a node and waits until it listens.
    pub fn start(command: &mut Command, log: &Path) -> Running {
        let errors = File::options().create(true).append(true).open(log).unwrap();
        let mut running = Running(command.stdout(Stdio::piped()).stderr(errors).spawn().unwrap());
        let mut lines = BufReader::new(running.0.stdout.take().unwrap()).lines();
        let listens = lines.any(|line| line.unwrap().contains(" listening on "));
        assert!(listens, "{}", fs::read_to_string(log).unwrap_or_default());
        running
    }

    /// Stops the process, and waits until none of its threads runs.
    pub fn freeze(&self) {
        self.signal("STOP");
        wait_for_stop(&self.0.id().to_string());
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
