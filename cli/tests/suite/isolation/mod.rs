//! Isolation levels and row locks through the MySQL port, on `stoa serve` and on a cluster.

pub mod connection;
mod contention;

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::binary::stoa;
use crate::network::Running;
use crate::nodes::Cluster;
use connection::Connection;

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE TABLE u (id INT, n INT); \
    CREATE REFERENCE TABLE r (id INT PRIMARY KEY, n INT); CREATE VIEW v AS SELECT id, n FROM t WHERE id > 0";
const ROWS: &str = "DELETE FROM t; DELETE FROM u; INSERT INTO t VALUES (1, 10), (2, 20)";

/// Runs one schedule. `schedules.txt` describes the format.
fn run_schedule(address: &str, level: &str, steps: &str) -> Result<(), String> {
    let mut sessions = [(); 3].map(|()| Connection::new(address, "root"));
    sessions[0].ok(ROWS);
    for session in &mut sessions {
        session.set_level(level);
    }
    for step in steps.lines() {
        let (action, expected) = step.split_once(" =>").unwrap_or((step, ""));
        let (session, expected) = (&mut sessions[usize::from(step.as_bytes()[0] - b'a')], expected.trim());
        let result = match action.get(2..) {
            None => session.result(),
            Some(sql) if expected == "waits" => {
                session.send(sql);
                if session.is_waiting() { "waits".to_owned() } else { session.result() }
            }
            Some(sql) => session.run(sql),
        };
        if result != expected && !(expected.starts_with("error") && result.starts_with(expected)) {
            return Err(format!("{step}\n  got: {result}"));
        }
    }
    Ok(())
}

fn run_schedules(address: &str, schedules: &str) {
    Connection::new(address, "root").ok(TABLES);
    let mut failures = vec![];
    for schedule in schedules.split("\n\n").skip(1) {
        let (title, steps) = schedule.split_once('\n').unwrap();
        let (name, levels) = title.split_once(": ").unwrap();
        for level in levels.replace("ALL", "AUTO READ-COMMITTED REPEATABLE-READ SERIALIZABLE INNODB").split(' ') {
            failures.extend(run_schedule(address, level, steps).err().map(|failure| format!("{name} at {level}: {failure}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check(address: &str) {
    run_schedules(address, include_str!("schedules.txt"));
    a_stalled_load_times_out(address);
    contention::check(address);
}

fn a_stalled_load_times_out(address: &str) {
    let mut loader = Connection::new(address, "root");
    loader.ok("SET statement_timeout = '2s'");
    let result = loader.stall_load();
    assert!(result.starts_with("error 3024"), "{result}");
    assert_eq!(Connection::new(address, "root").ok("SELECT count(*) FROM t WHERE id = -7"), "0");
}

/// Runs a test with the address of a new server.
pub fn on_server(options: &[&str], test: impl FnOnce(&str)) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = stoa(&["serve", "--mysql-listen", "127.0.0.1:0", "--data"]);
    let mut server = Running(command.arg(folder.path()).args(options).stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(server.0.stdout.take().unwrap()).lines();
    test(lines.next().unwrap().unwrap().rsplit(' ').next().unwrap());
}

#[test]
fn isolation_levels_hold_on_a_server() {
    on_server(&["--transaction-isolation", "read-committed"], |address| {
        assert_eq!(Connection::new(address, "root").ok("SELECT @@tx_isolation"), "READ-COMMITTED");
        check(address);
    });
}

#[test]
fn only_its_own_option_turns_snapshot_isolation_off() {
    for (options, value) in [(["--compatibility", "mysql"], "1"), (["--innodb-snapshot-isolation", "off"], "0")] {
        on_server(&options, |address| {
            let mut session = Connection::new(address, "root");
            assert_eq!(session.ok("SELECT @@innodb_snapshot_isolation"), value);
            session.ok("SET innodb_snapshot_isolation = ON; SET innodb_snapshot_isolation = DEFAULT");
            assert_eq!(session.ok("SELECT @@innodb_snapshot_isolation"), value);
        });
    }
}

#[test]
#[ignore = "full tier"]
fn isolation_levels_hold_on_a_cluster() {
    let cluster = Cluster::start_with(1, 2, &[("STOA_TRANSACTION_ISOLATION", "repeatable-read")]);
    cluster.ok("CREATE USER root");
    let record = cluster.record();
    let address = record["nodes"][0]["mysql"].as_str().unwrap();
    check(address);

    let mut root = Connection::new(address, "root");
    assert_eq!(root.ok("SELECT @@default_transaction_isolation"), "REPEATABLE-READ");
    root.ok("CREATE USER ada; GRANT SELECT ON stoa.* TO ada; GRANT UPDATE ON u TO ada");
    let mut ada = Connection::new(address, "ada");
    for query in ["SELECT * FROM t FOR UPDATE", "SELECT * FROM v FOR UPDATE", "SELECT 1 IN (SELECT id FROM t FOR UPDATE)"] {
        assert!(ada.run(query).starts_with("error 1142"), "{query}");
    }
    ada.ok("SELECT * FROM t JOIN u USING (id) FOR UPDATE OF u");
}

#[test]
fn a_cluster_session_works_without_a_database() {
    let cluster = Cluster::start_with(1, 1, &[]);
    cluster.ok("CREATE USER root");
    let record = cluster.record();
    let mut root = Connection::new(record["nodes"][0]["mysql"].as_str().unwrap(), "root");
    assert_eq!(root.ok("DROP DATABASE stoa; SET @a = 3; SELECT @a + 1"), "4");
    assert_eq!(root.ok("SELECT count(*) FROM information_schema.schemata WHERE schema_name = 'stoa'"), "0");
    assert!(root.run("CREATE TABLE t (n INT)").starts_with("error 1049"));
    assert_eq!(
        root.ok("CREATE DATABASE d; CREATE TABLE d.t (n INT); BEGIN; INSERT INTO d.t VALUES (4); COMMIT; SELECT n FROM d.t"),
        "4"
    );
}

fn write_outside_the_current_database(address: &str) {
    let mut root = Connection::new(address, "root");
    root.ok("CREATE DATABASE d; CREATE TABLE d.w (n INT); INSERT INTO d.w VALUES (5)");
    run_schedules(address, include_str!("other_database.txt"));

    root.ok("CREATE USER ada; GRANT SELECT ON stoa.* TO ada; GRANT CREATE TEMPORARY TABLES ON d.* TO ada");
    let mut ada = Connection::new(address, "ada");
    ada.ok("USE stoa; CREATE TEMPORARY TABLE d.w (own INT); BEGIN; INSERT INTO d.w VALUES (1); COMMIT");
    assert!(ada.ok("DESCRIBE d.w").starts_with("own "));
    assert!(ada.run("DROP TEMPORARY TABLE d.w; DELETE FROM d.w").starts_with("error 1142"));
}

#[test]
fn a_server_writes_outside_the_current_database() {
    on_server(&[], write_outside_the_current_database);
}

#[test]
#[ignore = "full tier"]
fn the_first_write_selects_the_database_on_a_cluster() {
    let cluster = Cluster::start_with(2, 2, &[]);
    cluster.ok("CREATE USER root");
    let record = cluster.record();
    let follower = record["nodes"][1]["mysql"].as_str().unwrap();
    write_outside_the_current_database(follower);

    let mut root = Connection::new(follower, "root");
    let refusal = root.run("BEGIN; UPDATE d.w SET n = 8; DELETE FROM t");
    assert!(refusal.contains("has written to or locked rows of 'd'"), "{refusal}");
    assert_eq!(root.ok("COMMIT; SELECT n, (SELECT count(*) FROM t) FROM d.w"), "8 2");
}
