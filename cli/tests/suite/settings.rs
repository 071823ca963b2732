//! Global settings on data directories, servers and clusters, and what SIGHUP reloads.

use std::fs;
use std::io::Read;
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_client::{Client, Login, Options, Security};
use stoa_testing::{satisfies, wait_until};

use crate::binary::{fails, stoa};
use crate::nodes::{Cluster, Node, succeeded};
use crate::serve::{sql, start};

/// Needs more than 16 MiB.
const LARGE: &str = "SELECT length(repeat('x', 12000000 + i) || 'y') FROM generate_series(1, 2) g(i)";

/// A query for the distinct values of a setting.
fn values(name: &str) -> String {
    format!("SELECT value, source, count(*) AS n FROM information_schema.settings WHERE name = '{name}' GROUP BY 1, 2 ORDER BY 1")
}

fn rows(csv: &str) -> Vec<&str> {
    csv.lines().skip(1).collect()
}

fn greets_as_mysql_8(address: &str) -> bool {
    let mut greeting = [0; 8];
    TcpStream::connect(address).unwrap().read_exact(&mut greeting).unwrap();
    greeting.ends_with(b"8.0")
}

fn connect(address: &str, secret: &str) -> stoa_client::Result<Client> {
    Client::connect(&Options { addresses: vec![address.to_owned()], login: Login::default(), security: Security::new(secret) })
}

#[test]
fn a_directory_keeps_what_is_persisted() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path();
    let read = "SELECT @@native_types, @@statement_timeout, @@time_zone, @@query_memory = 8388608";
    let set = "SET PERSIST native_types = ON, query_memory = '8MiB', GLOBAL time_zone = '+02:00'; \
               SET @@persist_only.statement_timeout = '1h'; SELECT @@native_types, @@global.statement_timeout, @@global.time_zone";
    assert_eq!(rows(&sql(data, set)), ["0,0,+02:00"]);
    assert_eq!(rows(&sql(data, read)), ["1,3600000,SYSTEM,true"]);
    let mode = std::os::unix::fs::MetadataExt::mode(&fs::metadata(data.join("settings.json")).unwrap());
    assert_eq!(mode & 0o777, 0o600);
    let run = |statement: &str| stoa(&["sql", "-c", statement, "--data"]).arg(data).output().unwrap();
    fails(&run(LARGE), "memory");
    fails(&run("SET PERSIST native_types = OFF, time_zone = 'Mars'"), "Mars");
    assert_eq!(rows(&sql(data, &format!("RESET PERSIST native_types; {}", values("native_types")))), ["ON,GLOBAL,1"]);
    assert_eq!(rows(&sql(data, read)), ["0,3600000,SYSTEM,true"]);
    sql(data, "RESET PERSIST");
    assert_eq!(rows(&sql(data, read)), ["0,0,SYSTEM,false"]);
    fs::write(data.join("settings.json"), "{").unwrap();
    fails(&run("SELECT 1"), "remove it to reset all persisted settings");
}

#[test]
fn sql_takes_precedence_over_the_options_of_a_server() {
    let folder = tempfile::tempdir().unwrap();
    let (data, config, log) = (folder.path().join("data"), folder.path().join("stoa.toml"), folder.path().join("log"));
    fs::write(&config, "[serve]\nqueue = 7\nqueries = 5\n").unwrap();
    sql(&data, "SET PERSIST compatibility = 'mysql'");
    let mut command = stoa(&["serve", "--threads", "1", "--queries", "9", "--memory-limit", "256MiB", "--compatibility", "stoa"]);
    command.arg("--config").arg(&config).env("STOA_STATEMENT_TIMEOUT", "60").stderr(fs::File::create(&log).unwrap());
    let server = start(&mut command, &data);
    let shown = |name| rows(&sql(&data, &values(name))).concat();
    assert_eq!(shown("queries"), "9,COMMAND LINE,1");
    assert_eq!(shown("queue"), "7,CONFIGURATION FILE,1");
    assert_eq!(shown("statement_timeout"), "60000,ENVIRONMENT,1");
    assert_eq!(shown("collation_server"), "utf8mb4_general_ci,PRESET,1");
    assert!(greets_as_mysql_8(&server.address));
    sql(&data, "SET GLOBAL queries = 2, compatibility = DEFAULT, memory_limit = '1GiB'");
    assert_eq!([shown("queries"), shown("memory_limit")], ["2,GLOBAL,1", "268435456,COMMAND LINE,1"]);
    assert!(!greets_as_mysql_8(&server.address));
    assert!(
        sql(&data, "SELECT error FROM information_schema.settings WHERE error IS NOT NULL").contains("exceeds the 268435456")
    );
    sql(&data, LARGE);
    sql(&data, "SET GLOBAL memory_limit = '16MiB', log_level = 'error'");
    fails(&stoa(&["sql", "-c", LARGE, "--data"]).arg(&data).output().unwrap(), "memory");
    server.stop();
    assert!(!fs::read_to_string(&log).unwrap().contains("shutting down"));
}

#[test]
fn a_server_reloads_the_sources_of_its_pipelines() {
    let folder = tempfile::tempdir().unwrap();
    let [data, config, log, events] = ["data", "stoa.toml", "log", "events"].map(|name| folder.path().join(name));
    fs::create_dir(&events).unwrap();
    fs::write(&config, "").unwrap();
    let mut command = stoa(&["serve", "--threads", "1"]);
    let server = start(command.arg("--config").arg(&config).stderr(fs::File::create(&log).unwrap()), &data);
    let reload = |text: &str| {
        let reloads = || fs::read_to_string(&log).unwrap().matches("the configuration file").count();
        let before = reloads();
        fs::write(&config, text).unwrap();
        server.hang_up();
        wait_until("the file is read", || reloads() > before);
    };
    sql(&data, "CREATE TABLE t (a INT)");
    let create = format!("CREATE PIPELINE p AS LOAD DATA FS '{}' BATCH_INTERVAL 20 INTO TABLE t", events.display());
    fails(&stoa(&["sql", "-c", &create, "--data"]).arg(&data).output().unwrap(), "--files");
    reload(&format!("files = ['{}']", events.display()));
    reload("files = [ 'hidden");
    let logged = fs::read_to_string(&log).unwrap();
    assert!(logged.contains("the previous values stay in use") && !logged.contains("hidden"), "{logged}");
    assert_eq!(rows(&sql(&data, &values("files"))), [format!("{},CONFIGURATION FILE,1", events.display())]);
    sql(&data, &format!("{create}; START PIPELINE p"));
    reload("");
    wait_until("the pipeline stops", || satisfies(sql(&data, "SHOW PIPELINES"), |shown| shown.contains("Error")));
    server.stop();
}

#[test]
fn settings_reach_every_node_of_a_cluster() {
    let cluster = Cluster::with(2, 1);
    let at =
        |node, sql: &str| cluster.command_at(&cluster.address(node), &["sql", "--format", "csv", "-c", sql]).output().unwrap();
    for (node, other, value) in [(1, 0, "7"), (0, 1, "8")] {
        succeeded(&at(node, &format!("SET GLOBAL queue = {value}, max_execution_time = {value}000"))).unwrap();
        assert_eq!(rows(&succeeded(&at(other, "SELECT @@max_execution_time")).unwrap()), [format!("{value}000")]);
    }
    let everywhere =
        |name, row: &str| wait_until("all nodes agree", || satisfies(cluster.ok(&values(name)), |csv| rows(csv) == [row]));
    everywhere("queue", "8,PERSISTED,3");
    cluster.fails("SET PERSIST_ONLY queue = 1", "not supported on a cluster");
    cluster.signal(2, "KILL");
    cluster.ok("SET PERSIST log_level = 'warn', compatibility = 'mysql'");
    assert_eq!(rows(&cluster.ok("SELECT node_type FROM information_schema.settings WHERE error IS NOT NULL")), ["leaf"]);
    assert!(greets_as_mysql_8(cluster.record()["nodes"][1]["mysql"].as_str().unwrap()));
    cluster.start_again();
    everywhere("log_level", "warn,PERSISTED,3");
    everywhere("queue", "8,PERSISTED,3");
    succeeded(&at(1, "RESET PERSIST queue")).unwrap();
    everywhere("queue", "128,DEFAULT,3");

    let client = cluster.client();
    client.query("SET GLOBAL max_connections = 1; SELECT 1").unwrap();
    cluster.fails("SELECT 1", "too many connections");
    client.query("SET GLOBAL max_connections = DEFAULT; SELECT 1").unwrap();
    cluster.ok("CREATE USER root IDENTIFIED BY 'r'");
    let as_user =
        |user, password, sql| cluster.command(&["sql", "--user", user, "--password", password, "-c", sql]).output().unwrap();
    succeeded(&as_user("root", "r", "CREATE USER ada IDENTIFIED BY 'a'")).unwrap();
    fails(&as_user("ada", "a", "SET GLOBAL queue = 1"), "CLUSTER");
    fails(&as_user("ada", "a", "RESET PERSIST"), "CLUSTER");
    let allowed = "SET @@GLOBAL.GTID_PURGED = ''; SELECT name FROM information_schema.settings";
    let listed = succeeded(&as_user("ada", "a", allowed)).unwrap();
    assert!(listed.contains("queue") && !listed.contains("pipeline_sources"), "{listed}");
}

#[test]
fn a_local_cluster_remembers_its_preset() {
    let cluster = Cluster::of(tempfile::tempdir().unwrap());
    let arguments = ["cluster", "start", "--leaves", "1", "--threads", "1", "--compatibility", "mysql", "--dir", cluster.dir()];
    succeeded(&stoa(&arguments).output().unwrap()).unwrap();
    cluster.ok("SET PERSIST native_types = ON");
    cluster.stop();
    cluster.start_again();
    assert_eq!(rows(&cluster.ok("SELECT @@collation_server, @@native_types")), ["utf8mb4_general_ci,1"]);
}

/// A node with a configuration file of its own.
struct Configured<'a> {
    node: Node,
    folder: &'a Path,
    name: &'static str,
}

impl<'a> Configured<'a> {
    fn start(folder: &'a Path, name: &'static str, arguments: &[&str], config: &str) -> Configured<'a> {
        let path = folder.join(name);
        fs::write(path.with_extension("toml"), config).unwrap();
        let mut command = stoa(arguments);
        command.arg("--data").arg(&path).arg("--config").arg(path.with_extension("toml"));
        Configured { node: Node::spawn(command, &path.with_extension("log")), folder, name }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.join(self.name).with_extension("log")).unwrap()
    }

    fn reload(&self, config: &str) {
        let reloads = || self.log().matches("the configuration file").count();
        let before = reloads();
        fs::write(self.folder.join(self.name).with_extension("toml"), config).unwrap();
        self.node.hang_up();
        wait_until("the file is read", || reloads() > before);
    }
}

#[test]
fn the_secret_is_rotated_under_queries() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, leaf) = (folder.path(), ["leaf", "--threads", "1"]);
    let nodes = [("c", &["coordinator", "--bootstrap"][..]), ("a", &leaf[..]), ("b", &leaf[..])]
        .map(|(name, arguments)| Configured::start(folder, name, arguments, "secret = 'old'"));
    let [address, a, b] = [0, 1, 2].map(|node| &nodes[node].node.address);
    let client = connect(address, "old").unwrap();
    let run = |sql: &str| client.query(&format!("{sql}; SELECT 1"));
    run(&format!("ADD LEAF '{a}'; ADD LEAF '{b}'; CREATE DATABASE stoa PARTITIONS 2")).unwrap();
    run("CREATE TABLE t AS SELECT i FROM generate_series(1, 100) g(i); SET GLOBAL queue = 9").unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            let client = connect(address, "old").unwrap();
            while !is_done.load(Ordering::Relaxed) {
                client.query("SELECT count(*) FROM t x JOIN t y ON x.i = y.i + 1").unwrap();
            }
        });
        let steps = ["secret = 'old'\nadditional-secret = 'new'", "secret = 'new'\nadditional-secret = 'old'", "secret = 'new'"];
        let rotate = || {
            for (config, node) in steps.iter().flat_map(|config| nodes.iter().map(move |node| (config, node))) {
                run("INSERT INTO t VALUES (0)").unwrap();
                node.reload(config);
            }
        };
        let rotated = std::panic::catch_unwind(std::panic::AssertUnwindSafe(rotate));
        is_done.store(true, Ordering::Relaxed);
        load.join().unwrap();
        rotated.unwrap();
    });
    assert!(nodes.iter().all(|node| !node.log().contains("incorrect cluster secret")));
    nodes[0].reload("");
    assert!(connect(address, "old").is_err() && connect(address, "").is_err() && connect(address, "new").is_ok());

    // A leaf that has only the new secret joins, and gets the settings.
    let late = Configured::start(folder, "late", &leaf, "secret = 'new'");
    run(&format!("ADD LEAF '{}'", late.node.address)).unwrap();
    let shown = || {
        succeeded(
            &stoa(&["sql", "--format", "csv", "--connect", address, "--secret", "new", "-c", &values("queue")]).output().unwrap(),
        )
    };
    wait_until("the new leaf has the settings", || satisfies(shown().unwrap(), |csv| rows(csv) == ["9,PERSISTED,4"]));

    // An open session follows the allow-list.
    let file = folder.join("a.csv");
    fs::write(&file, "a\n1\n").unwrap();
    let read = format!("SELECT * FROM '{}'", file.display());
    assert!(client.query(&read).is_err());
    nodes[0].reload(&format!("secret = 'new'\nfiles = ['{}']", folder.display()));
    client.query(&read).unwrap();
    nodes[0].reload("secret = 'new'");
    assert!(client.query(&read).is_err());
}
