//! `stoa serve`, and the other programs on its data directory.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use stoa_testing::{let_time_pass, wait_until};

use crate::binary::{files, stoa};
use crate::faults::flip_bit;
use crate::nodes::text;

pub struct Server {
    child: Child,
    output: BufReader<ChildStdout>,
    pub address: String,
}

fn serve(data: &Path) -> Server {
    start(&mut stoa(&["serve"]), data)
}

pub fn start(command: &mut Command, data: &Path) -> Server {
    let mut child = command.args(["--mysql-listen", "127.0.0.1:0", "--data"]).arg(data).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    let address = line.trim().rsplit(' ').next().unwrap().to_owned();
    Server { child, output, address }
}

impl Server {
    pub fn hang_up(&self) {
        assert!(Command::new("kill").args(["-HUP", &self.child.id().to_string()]).status().unwrap().success());
    }

    #[cfg(target_os = "linux")]
    pub fn heap_kib(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1).unwrap().parse().unwrap()
    }

    /// How many of its mappings are of files below a folder.
    #[cfg(target_os = "linux")]
    pub fn mapped_files(&self, folder: &Path) -> usize {
        std::fs::read_to_string(format!("/proc/{}/maps", self.child.id())).unwrap().matches(folder.to_str().unwrap()).count()
    }

    pub fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub fn stop(mut self) -> String {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        let ended = self.output.lines().map_while(Result::ok).last().unwrap();
        assert!(self.child.wait().unwrap().success());
        ended
    }
}

pub fn sql(data: &Path, statements: &str) -> String {
    let output = stoa(&["sql", "--format", "csv", "-c", statements, "--data"]).arg(data).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

#[test]
fn other_programs_go_through_the_server_of_a_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let server = serve(&data);
    TcpStream::connect(&server.address).unwrap();
    assert_eq!(sql(&data, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2); SELECT sum(a) AS s FROM t"), "s\n3\n");
    let file = folder.path().join("more.csv");
    std::fs::write(&file, "a\n3\n4\n").unwrap();
    let loaded = stoa(&["load", "t"]).arg(&file).arg("--data").arg(&data).output().unwrap();
    assert!(loaded.status.success(), "{}", text(&loaded));
    let wrong = stoa(&["sql", "-c", "SELECT b FROM t", "--data"]).arg(&data).output().unwrap();
    assert!(!wrong.status.success() && text(&wrong).contains("column 'b' does not exist"), "{}", text(&wrong));
    // A second server cannot have the directory too.
    let second = stoa(&["serve", "--mysql-listen", "127.0.0.1:0", "--data"]).arg(&data).output().unwrap();
    assert!(!second.status.success() && text(&second).contains("is in use by another process"), "{}", text(&second));
    assert_eq!(server.stop(), "the server is shutting down");
    assert!(!data.join("server.json").exists());
    assert_eq!(sql(&data, "SELECT sum(a) AS s FROM t"), "s\n10\n");
}

#[test]
#[cfg(target_os = "linux")]
fn an_update_of_wide_rows_stays_within_the_memory_limit() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    sql(&data, "CREATE TABLE t AS SELECT i, concat(i, repeat('abcd', 1000)) AS s FROM generate_series(1, 16000) g(i)");
    sql(&data, "OPTIMIZE TABLE t FULL");
    let server = start(&mut stoa(&["serve", "--threads", "2", "--memory-limit", "32MiB"]), &data);
    sql(&data, "SELECT 1");
    let (before, mut peak) = (server.heap_kib(), 0);
    let update = std::thread::spawn(move || sql(&data, "BEGIN; UPDATE t SET i = 0; ROLLBACK"));
    while !update.is_finished() {
        peak = peak.max(server.heap_kib());
        let_time_pass("the sampling interval", std::time::Duration::from_millis(5));
    }
    server.stop();
    update.join().unwrap();
    assert!(peak < before + (32 << 10), "the heap grew from {before} to {peak} KiB");
}

#[test]
fn a_port_for_other_machines_needs_tls_and_a_password() {
    let folder = tempfile::tempdir().unwrap();
    let refused = stoa(&["serve", "--mysql-listen", "0.0.0.0:0", "--data"]).arg(folder.path()).output().unwrap();
    let why = "reachable from other machines without authentication and TLS";
    assert!(!refused.status.success() && text(&refused).contains(why), "{}", text(&refused));
}

#[test]
fn the_scrubber_reports_a_damaged_segment_and_repairs_the_manifest() {
    let folder = tempfile::tempdir().unwrap();
    let (data, log) = (folder.path().join("data"), folder.path().join("log"));
    let server = start(stoa(&["serve", "--scrub-interval", "1"]).stderr(std::fs::File::create(&log).unwrap()), &data);
    sql(&data, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1); OPTIMIZE TABLE t FLUSH");
    for path in [&files(&data, "segment")[0], &data.join("manifest")] {
        flip_bit(path, |length| length / 2);
    }
    for line in [".segment is damaged", "repaired a damaged file with a checkpoint"] {
        wait_until(line, || std::fs::read_to_string(&log).unwrap().contains(line));
    }
    server.stop();
    assert!(sql(&data, "CHECK TABLE t").contains("error,Corrupt"));
}
