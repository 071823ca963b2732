//! Continuous archives in folders. `ci/archive` has the long tests, against an object store.

mod cluster;
mod collection;
mod directory;
mod encryption;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use stoa_backup::internal::shown_time;
use tempfile::TempDir;

use crate::binary::stoa;
use crate::network::Running;
use crate::nodes::succeeded;

/// Data directories beside the location `bucket`.
struct Site {
    folder: TempDir,
    variables: Vec<(&'static str, String)>,
}

/// A server, which is killed when this is dropped.
struct Server {
    process: Running,
    output: BufReader<ChildStdout>,
}

/// The present, shifted by some seconds.
fn now_and(seconds: i64) -> String {
    shown_time(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros() as i64 + seconds * 1_000_000)
}

/// The files below a folder, by their relative paths.
fn objects(folder: &Path) -> BTreeSet<String> {
    let (mut all, mut unvisited) = (BTreeSet::new(), vec![folder.to_owned()]);
    while let Some(next) = unvisited.pop() {
        for path in fs::read_dir(next).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if path.is_dir() {
                unvisited.push(path);
            } else {
                all.insert(path.strip_prefix(folder).unwrap().to_str().unwrap().to_owned());
            }
        }
    }
    all
}

impl Site {
    fn new() -> Site {
        Site { folder: tempfile::tempdir().unwrap(), variables: vec![("STOA_PARTITIONS", "2".into())] }
    }

    fn with(mut self, name: &'static str, value: &str) -> Site {
        self.variables.push((name, value.to_owned()));
        self
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn command(&self, arguments: &[&str], data: &str) -> Command {
        let mut command = stoa(arguments);
        command.arg("--data").arg(self.path(data)).current_dir(self.folder.path()).envs(self.variables.iter().cloned());
        command
    }

    fn serve(&self, data: &str, options: &[&str]) -> Server {
        let mut command = self.command(&["serve", "--threads", "1", "--mysql-listen", "127.0.0.1:0"], data);
        let log = File::options().create(true).append(true).open(self.path("log")).unwrap();
        let mut process = Running(command.args(options).stdout(Stdio::piped()).stderr(log).spawn().unwrap());
        let mut output = BufReader::new(process.0.stdout.take().unwrap());
        assert!(output.read_line(&mut String::new()).unwrap() > 0, "{}", fs::read_to_string(self.path("log")).unwrap());
        Server { process, output }
    }

    /// The rows of the results, without their first header.
    fn run(&self, data: &str, sql: &str) -> Result<String, String> {
        let sql = sql.replace("'bucket'", &format!("'{}'", self.path("bucket").display()));
        let output = succeeded(&self.command(&["sql", "--format", "csv", "-c", &sql], data).output().unwrap())?;
        Ok(Vec::from_iter(output.lines().skip(1)).join(" "))
    }

    #[track_caller]
    fn ok(&self, data: &str, sql: &str) -> String {
        self.run(data, sql).unwrap()
    }

    #[track_caller]
    fn fails(&self, data: &str, sql: &str, what: &str) -> String {
        let error = self.run(data, sql).unwrap_err();
        assert!(error.contains(what), "{sql}: {error} instead of {what}");
        error
    }

    /// Restores a new directory, and queries it.
    fn restored(&self, target: &str, query: &str) -> Result<String, String> {
        let _ = fs::remove_dir_all(self.path("restored"));
        self.run("restored", &format!("RESTORE DATABASE FROM 'bucket' AT {target}; {query}"))
    }

    fn objects(&self, part: &str) -> Vec<String> {
        objects(&self.path("bucket")).into_iter().filter(|name| name.contains(part)).collect()
    }
}
