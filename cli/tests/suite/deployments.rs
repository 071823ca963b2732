//! `stoa serve` or a cluster behind one interface, so that one test of accounts covers both.
//!
//! The password of each user is `of NAME`. On a cluster `ada` connects to a follower.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{ChildStdout, Stdio};

use tempfile::TempDir;

use crate::binary::stoa;
use crate::isolation::connection::Connection;
use crate::network::Running;
use crate::nodes::{Cluster, text};

pub enum Deployment {
    Server(Server),
    Cluster(Cluster),
}

pub struct Server {
    process: Option<(Running, BufReader<ChildStdout>)>,
    folder: TempDir,
    pub address: String,
}

/// Defines the tests `NAME::on_a_server` and `NAME::on_a_cluster` for each function that takes a deployment.
/// The cluster variant is slow, and runs in the full tier.
macro_rules! on_both {
    ($($test:ident),+ $(,)?) => {$(
        mod $test {
            #[test]
            fn on_a_server() {
                super::$test(&mut $crate::deployments::Deployment::Server($crate::deployments::Server::start(&[])));
            }

            #[test]
            #[ignore = "full tier"]
            fn on_a_cluster() {
                super::$test(&mut $crate::deployments::Deployment::Cluster($crate::nodes::Cluster::with(2, 1)));
            }
        }
    )+};
}
pub(crate) use on_both;

impl Server {
    pub fn start(options: &[&str]) -> Server {
        let mut server = Server { process: None, folder: tempfile::tempdir().unwrap(), address: String::new() };
        server.restart(options);
        server
    }

    /// Kills the process, and starts another one.
    pub fn restart(&mut self, options: &[&str]) {
        self.process = None;
        let log = File::options().create(true).append(true).open(self.folder.path().join("log")).unwrap();
        let mut command = stoa(&["serve", "--threads", "1", "--mysql-listen", "127.0.0.1:0", "--data"]);
        command.arg(self.folder.path().join("data")).args(options).stdout(Stdio::piped()).stderr(log);
        let mut process = Running(command.spawn().unwrap());
        let (mut output, mut line) = (BufReader::new(process.0.stdout.take().unwrap()), String::new());
        output.read_line(&mut line).unwrap();
        line.trim().rsplit(' ').next().unwrap().clone_into(&mut self.address);
        self.process = Some((process, output));
    }

    /// Runs statements as the owner of the data directory.
    pub fn owner(&self, sql: &str) -> String {
        crate::serve::sql(&self.folder.path().join("data"), sql)
    }
}

pub fn create_user(name: &str) -> String {
    format!("CREATE USER {name} IDENTIFIED WITH mysql_native_password BY 'of {name}'")
}

impl Deployment {
    /// Runs statements while there are no users, and then makes `boss` the only administrator.
    pub fn set_up(&self, sql: &str) {
        let sql = format!("{sql}; {}", create_user("boss"));
        match self {
            Deployment::Server(server) => server.owner(&format!("{sql}; GRANT ALL ON *.* TO boss; ALTER USER root ACCOUNT LOCK")),
            Deployment::Cluster(cluster) => cluster.ok(&sql),
        };
    }

    pub fn cluster(&self) -> Option<&Cluster> {
        if let Deployment::Cluster(cluster) = self { Some(cluster) } else { None }
    }

    /// Logs in on the MySQL port.
    pub fn log_in(&self, user: &str, password: &str) -> Result<Connection, String> {
        let address = match self {
            Deployment::Server(server) => server.address.clone(),
            Deployment::Cluster(cluster) => {
                cluster.record()["nodes"][usize::from(user == "ada")]["mysql"].as_str().unwrap().to_owned()
            }
        };
        Connection::with_password(&address, user, password)
    }

    pub fn connect(&self, user: &str) -> Connection {
        self.log_in(user, &format!("of {user}")).unwrap()
    }

    /// Runs statements in a new session, on a cluster through the native port. Returns the values of the result, separated by spaces.
    pub fn run(&self, user: &str, sql: &str) -> Result<String, String> {
        let Some(cluster) = self.cluster() else {
            let result = self.log_in(user, &format!("of {user}"))?.run(sql);
            return if result.starts_with("error") { Err(result) } else { Ok(result) };
        };
        let mut command =
            cluster.command_at(&cluster.address(usize::from(user == "ada")), &["sql", "--format", "csv", "-c", sql]);
        let output = command.env("STOA_USER", user).env("STOA_PASSWORD", format!("of {user}")).output().unwrap();
        let rows: Vec<_> = String::from_utf8_lossy(&output.stdout).lines().skip(1).map(|row| row.replace(',', " ")).collect();
        if output.status.success() { Ok(rows.join(" ")) } else { Err(text(&output)) }
    }

    pub fn ok(&self, user: &str, sql: &str) -> String {
        self.run(user, sql).unwrap_or_else(|why| panic!("{user}: {sql}: {why}"))
    }

    pub fn fails(&self, user: &str, sql: &str, what: &str) {
        let why = self.run(user, sql).map_or_else(|why| why, |rows| panic!("{user}: {sql} is allowed: {rows}"));
        assert!(why.contains(what), "{user}: {sql}: {why} instead of {what}");
    }

    /// Ends all processes, the server by a crash, and starts them again.
    pub fn restart(&mut self) {
        match self {
            Deployment::Server(server) => server.restart(&[]),
            Deployment::Cluster(cluster) => {
                cluster.stop();
                cluster.start_again();
            }
        }
    }

    /// The logs of all processes.
    pub fn logs(&self) -> String {
        let folder = match self {
            Deployment::Server(server) => server.folder.path(),
            Deployment::Cluster(cluster) => cluster.path(),
        };
        fs::read_dir(folder).unwrap().filter_map(|entry| fs::read_to_string(entry.unwrap().path()).ok()).collect()
    }
}
