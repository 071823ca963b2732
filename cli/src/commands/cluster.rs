//! `stoa cluster`: a cluster on this machine, a process a node.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{Read, Write as _};
use std::net::TcpStream;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use stoa_client::{Client, FailureKind, Login, Options, Security, Tls, TlsFiles};
use stoa_columnstore::internal::{create_private_folder, private_file, replace_file};

use super::certificates::Certificates;
use super::console::CONSOLE_LINE;
use super::flight::FLIGHT_LINE;
use super::node::MYSQL_LINE;
use crate::args::{ClusterCommand, Compatibility, SourceArgs};
use crate::output::{self, text_table};
use crate::{Error, Result};

/// How long a node may take to listen, or to end.
const START_LIMIT: Duration = Duration::from_secs(30);

/// The coordinator that makes the cluster.
const FIRST: &str = "coordinator1";

/// What a cluster's folder remembers of it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    secret: String,
    /// The last `--compatibility` that was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    compatibility: Option<String>,
    nodes: Vec<Node>,
}

/// A node.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Node {
    /// `coordinator` or `leaf`, with a number: its folder too.
    name: String,
    /// Where it listens, once it has.
    address: Option<String>,
    /// Where a coordinator serves clients of the MySQL protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mysql: Option<String>,
    /// The address of the console of a coordinator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    console: Option<String>,
    /// Where a coordinator serves clients of Arrow Flight SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    flight: Option<String>,
    /// Its process, when it was started last.
    pid: Option<u32>,
}

impl Node {
    fn is_coordinator(&self) -> bool {
        self.name.starts_with("coordinator")
    }

    fn address(&self) -> &str {
        self.address.as_deref().unwrap_or_default()
    }
}

/// Runs the command.
///
/// # Errors
/// If a node does not start or does not end.
pub fn run(command: &ClusterCommand) -> Result<()> {
    run_with_preset(command, None)
}

/// As [`run`], with `--compatibility`.
pub(crate) fn run_with_preset(command: &ClusterCommand, preset: Option<Compatibility>) -> Result<()> {
    match command {
        ClusterCommand::Start { dir, coordinators, leaves, tls, threads, files, sources } => {
            create_private_folder(dir).map_err(Error::file(dir))?;
            let folder = resolved(dir)?;
            if *tls && !Record::path(&folder).exists() {
                Certificates::make(&folder)?;
            }
            let access = access_arguments(files, sources)?;
            let (record, has_users) = start(&folder, (*coordinators, *leaves), *threads, &access, preset)?;
            writeln!(std::io::stdout(), "{} runs in {}; {}", record.describe(), dir.display(), record.entry(&folder, has_users))?;
            Ok(())
        }
        ClusterCommand::Stop { dir } => stop(&resolved(dir)?),
        ClusterCommand::Status { dir } => status(&resolved(dir)?),
    }
}

/// A folder as its nodes know it, however it was written.
fn resolved(dir: &Path) -> Result<PathBuf> {
    fs::canonicalize(dir).map_err(Error::file(dir))
}

impl Record {
    fn path(dir: &Path) -> PathBuf {
        dir.join("cluster.json")
    }

    fn load(dir: &Path) -> Result<Record> {
        let path = Record::path(dir);
        let text = fs::read_to_string(&path).map_err(Error::file(&path))?;
        serde_json::from_str(&text).map_err(|e| Error::Invalid(format!("{}: {e}", path.display())))
    }

    /// The secret is in it: only its owner may read it. Readers see the old one or the new one.
    fn store(&self, dir: &Path) -> Result<()> {
        let path = Record::path(dir);
        let text = serde_json::to_string_pretty(self).map_err(|e| Error::Invalid(e.to_string()))?;
        replace_file(&path, text.as_bytes(), false).map_err(Error::file(&path))
    }

    fn new(coordinators: u32, leaves: u32) -> Result<Record> {
        let mut bytes = [0u8; 16];
        let random = Path::new("/dev/urandom");
        File::open(random).and_then(|mut f| f.read_exact(&mut bytes)).map_err(Error::file(random))?;
        let node = |name: String| Node { name, address: None, mysql: None, console: None, flight: None, pid: None };
        let mut nodes: Vec<Node> = (1..=coordinators).map(|n| node(format!("coordinator{n}"))).collect();
        nodes.extend((1..=leaves).map(|n| node(format!("leaf{n}"))));
        Ok(Record { secret: stoa_plan::types::internal::to_hex(&bytes, false), compatibility: None, nodes })
    }

    fn coordinators(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_coordinator())
    }

    fn leaves(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.is_coordinator())
    }

    fn client(&self, dir: &Path) -> Result<Client> {
        let addresses = self.coordinators().filter_map(|node| node.address.clone()).collect();
        let tls = Tls::load(&TlsFiles { ca: Certificates::of(dir).map(|files| files.ca), ..TlsFiles::default() })?;
        let security = Security::new(self.secret.clone()).with(tls);
        Ok(Client::connect(&Options { addresses, login: Login::default(), security })?)
    }

    /// What it is, for people.
    fn describe(&self) -> String {
        let many = |count: usize, one: &str, more: &str| format!("{count} {}", if count == 1 { one } else { more });
        let coordinators = many(self.coordinators().count(), "coordinator", "coordinators");
        format!("a cluster of {coordinators} and {}", many(self.leaves().count(), "leaf", "leaves"))
    }

    /// How to connect, for people: with the secret as long as there are no users.
    fn entry(&self, dir: &Path, has_users: bool) -> String {
        let addresses: Vec<&str> = self.coordinators().map(Node::address).collect();
        let ca = Certificates::of(dir).map(|files| format!("\n  export STOA_TLS_CA={}", files.ca.display())).unwrap_or_default();
        let mysql = self.coordinators().find_map(|node| node.mysql.as_ref()?.rsplit_once(':'));
        let user = if has_users { "NAME" } else { "root" };
        let mysql = mysql.map(|(host, port)| format!("\n  mysql --host {host} --port {port} --user {user} --password"));
        let connect = format!("{ca}\n  stoa sql --connect {}", addresses.join(","));
        let mysql = mysql.unwrap_or_default();
        let console = self.coordinators().find_map(|node| node.console.as_ref());
        let console = console.map(|url| format!("\n  {url} in a browser, as {user}")).unwrap_or_default();
        let flight = self.coordinators().find_map(|node| node.flight.as_ref());
        let flight = flight.map(|url| format!("\n  {url} by Arrow Flight SQL, as {user}")).unwrap_or_default();
        if has_users {
            format!(
                "connect as one of its users, with the password in STOA_PASSWORD{connect} --user NAME{mysql}{flight}{console}"
            )
        } else {
            let secret = &self.secret;
            format!(
                "connect with\n  export STOA_SECRET={secret}{connect}{mysql}=$STOA_SECRET{flight}{console} with that password"
            )
        }
    }

    /// Connects without a user; `None` if the cluster has users, and this is none of them.
    fn client_unless_users(&self, dir: &Path) -> Result<Option<Client>> {
        match self.client(dir) {
            Err(Error::Node(failure)) if failure.kind == FailureKind::Denied => Ok(None),
            client => client.map(Some),
        }
    }
}

/// The arguments that give a node its allowed folders and pipeline sources.
fn access_arguments(files: &[PathBuf], sources: &SourceArgs) -> Result<Vec<OsString>> {
    let mut arguments: Vec<OsString> =
        sources.allowed().iter().map(|source| format!("--pipeline-sources={source}").into()).collect();
    for folder in files {
        let is_address = stoa_files::is_address(folder);
        let folder = if is_address { folder.clone() } else { std::path::absolute(folder).map_err(Error::file(folder))? };
        arguments.extend(["--files".into(), folder.into_os_string()]);
    }
    Ok(arguments)
}

/// Starts what does not run; whether the cluster has users. `access`: arguments for all nodes.
fn start(
    dir: &Path,
    (coordinators, leaves): (u32, u32),
    threads: Option<usize>,
    access: &[OsString],
    preset: Option<Compatibility>,
) -> Result<(Record, bool)> {
    let new = !Record::path(dir).exists();
    let mut record = if new { Record::new(coordinators, leaves)? } else { Record::load(dir)? };
    if let Some(name) = preset.map(Compatibility::name).filter(|name| record.compatibility.as_deref().unwrap_or("stoa") != *name)
    {
        record.compatibility = Some(name.to_owned());
        if record.coordinators().any(|node| running(dir, node)) {
            crate::errln!("warning: running coordinators keep their preset: run SET PERSIST compatibility = '{name}'");
            record.store(dir)?;
        }
    }
    let count = record.leaves().count();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = threads.unwrap_or_else(|| cores.div_ceil(count.max(1))).max(1);
    for at in 0..record.nodes.len() {
        if !running(dir, &record.nodes[at]) {
            let started = start_node(dir, &record.nodes[at], &record, threads, access);
            record.nodes[at] = started?;
            record.store(dir)?;
        }
    }
    let client = record.client_unless_users(dir)?;
    if let Some(client) = client.as_ref().filter(|_| new) {
        for coordinator in record.coordinators().skip(1) {
            run_statement(client, &format!("ADD AGGREGATOR '{}'", coordinator.address()))?;
        }
        for leaf in record.leaves() {
            run_statement(client, &format!("ADD LEAF '{}'", leaf.address()))?;
        }
        run_statement(client, &format!("CREATE DATABASE stoa PARTITIONS {}", count * threads))?;
    }
    Ok((record, client.is_none()))
}

fn run_statement(client: &Client, sql: &str) -> Result<()> {
    Ok(client.execute(sql, &stoa_client::Cancelled::default(), &mut |_| Ok(()))?)
}

/// Starts a node and waits until it listens.
fn start_node(dir: &Path, node: &Node, record: &Record, threads: usize, access: &[OsString]) -> Result<Node> {
    let program = std::env::current_exe()?;
    let log_path = dir.join(format!("{}.log", node.name));
    let log = private_file().create(true).truncate(true).open(&log_path).map_err(Error::file(&log_path))?;
    let errors = log.try_clone().map_err(Error::file(&log_path))?;
    let mut command = Command::new(program);
    command.arg(if node.is_coordinator() { "coordinator" } else { "leaf" });
    command.arg("--data").arg(dir.join(&node.name)).arg("--listen").arg(node.address.as_deref().unwrap_or("127.0.0.1:0"));
    command.args(access);
    if node.is_coordinator() {
        command.args(record.compatibility.iter().map(|name| format!("--compatibility={name}")));
        command.arg("--mysql-listen").arg(node.mysql.as_deref().unwrap_or("127.0.0.1:0"));
        let console = node.console.as_deref().and_then(|url| url.split('/').nth(2));
        command.arg("--http").arg(console.unwrap_or("127.0.0.1:0"));
        if cfg!(feature = "flight") {
            let flight = node.flight.as_deref().and_then(|url| url.split('/').nth(2));
            command.arg("--flight").arg(flight.unwrap_or("127.0.0.1:0"));
        }
    }
    command.env("STOA_SECRET", &record.secret).env("STOA_THREADS", threads.to_string());
    if let Some(files) = Certificates::of(dir) {
        command.env("STOA_TLS_CA", files.ca).env("STOA_TLS_CERT", files.cert).env("STOA_TLS_KEY", files.key);
    }
    if node.name == FIRST {
        command.arg("--bootstrap");
    }
    command.stdin(Stdio::null()).stdout(log).stderr(errors);
    // Ctrl-C in this terminal is not meant for the nodes.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.spawn()?;
    let address = wait_for_address(&mut child, &log_path, &node.name)?;
    let text = fs::read_to_string(&log_path).map_err(Error::file(&log_path))?;
    let line = |begin: &str| text.lines().find_map(|line| line.strip_prefix(begin)).map(str::to_owned);
    let (mysql, console, flight) = (line(MYSQL_LINE), line(CONSOLE_LINE), line(FLIGHT_LINE));
    Ok(Node { name: node.name.clone(), address: Some(address), mysql, console, flight, pid: Some(child.id()) })
}

fn wait_for_address(child: &mut Child, log: &Path, name: &str) -> Result<String> {
    let began = Instant::now();
    loop {
        let text = fs::read_to_string(log).map_err(Error::file(log))?;
        let line = text.lines().find_map(|line| line.split_once(" listening on "));
        if let Some((_, address)) = line.filter(|_| text.ends_with('\n')) {
            return Ok(address.to_owned());
        }
        if let Some(status) = child.try_wait()? {
            return Err(Error::Invalid(format!("{name} exited with {status}: {}", text.trim())));
        }
        if began.elapsed() > START_LIMIT {
            let _ = child.kill();
            return Err(Error::Invalid(format!("{name} did not start listening within {START_LIMIT:?}: see {}", log.display())));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Whether the process of a node still is that node: its number may belong to another one by now.
fn running(dir: &Path, node: &Node) -> bool {
    let Some(pid) = node.pid else { return false };
    let process = Path::new("/proc").join(pid.to_string());
    let Ok(line) = fs::read(process.join("cmdline")) else { return false };
    // The folder may be written from where the process was started.
    let is_data = |argument: &[u8]| {
        let path = process.join("cwd").join(OsStr::from_bytes(argument));
        let within = || path.parent().and_then(|parent| fs::canonicalize(parent).ok());
        path.file_name() == Some(OsStr::new(&node.name)) && within().is_some_and(|within| within == dir)
    };
    line.split(|b| *b == 0).any(is_data)
}

/// Whether a process has lost its command line in exiting, but may still hold its data directory and its port.
fn is_exiting(pid: u32) -> bool {
    let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}"));
    let has_ended = |status: &str| status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n");
    read("cmdline").is_ok_and(|line| line.is_empty()) && read("status").is_ok_and(|status| !has_ended(&status))
}

fn stop(dir: &Path) -> Result<()> {
    let record = Record::load(dir)?;
    let nodes: Vec<&Node> = record.nodes.iter().filter(|node| running(dir, node)).collect();
    if nodes.is_empty() {
        crate::errln!("the cluster in {} is not running", dir.display());
    }
    // The coordinators first, so that they see no leaf go.
    for node in nodes {
        let pid = node.pid.unwrap_or_default();
        let signalled = Command::new("kill").arg("-TERM").arg(pid.to_string()).status()?;
        if !signalled.success() {
            return Err(Error::Invalid(format!("cannot signal {} (process {pid}) to stop", node.name)));
        }
        let began = Instant::now();
        while running(dir, node) || is_exiting(pid) {
            if began.elapsed() > START_LIMIT {
                return Err(Error::Invalid(format!("{} (process {pid}) did not stop", node.name)));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        writeln!(std::io::stdout(), "{} stopped", node.name)?;
    }
    Ok(())
}

fn status(dir: &Path) -> Result<()> {
    let record = Record::load(dir)?;
    let mut table = text_table(["node", "address", "process", "state"]);
    for node in &record.nodes {
        let address = node.address.clone().unwrap_or_default();
        let listens = || address.parse().is_ok_and(|a| TcpStream::connect_timeout(&a, Duration::from_secs(1)).is_ok());
        let state = match running(dir, node) {
            false => "stopped",
            true if listens() => "listening",
            true => "does not answer",
        };
        table.add_row([node.name.clone(), address, node.pid.map(|p| p.to_string()).unwrap_or_default(), state.into()]);
    }
    let mut out = std::io::stdout();
    writeln!(out, "{table}")?;
    if let Ok(client) = record.client_unless_users(dir) {
        let Some(client) = client else {
            crate::errln!("the cluster has users: run `stoa admin leaves --user NAME` for details");
            return Ok(());
        };
        for show in ["SHOW AGGREGATORS", "SHOW LEAVES"] {
            let nodes = client.query(show)?;
            output::write(&mut out, crate::args::Format::Table, &nodes.schema, &nodes.batches)?;
        }
    }
    Ok(())
}
