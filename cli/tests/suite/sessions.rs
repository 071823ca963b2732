//! Sessions that block others are listed, named and killed through any coordinator, and lose their locks with their client or lease.

use std::process::Stdio;
use std::time::Duration;

use stoa_testing::{satisfies, wait_until};

use crate::isolation::connection::Connection;
use crate::isolation::on_server;
use crate::links::LinkedCluster;
use crate::network::{Network, Running};
use crate::nodes::Cluster;

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0)";
const WRITE: &str = "UPDATE t SET n = n + 1 WHERE id = 1";
const ROW_LOCK: &str = "BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE";
const TABLE_LOCK: &str = "SET mysql_table_locks = ON; LOCK TABLES t WRITE";
const NAMED_LOCK: &str = "SELECT GET_LOCK('job', 100)";

/// The arguments are the addresses of MySQL ports.
fn check_idle_holders(of_holder: &str, of_waiter: &str) {
    Connection::new(of_waiter, "root").ok(TABLE);
    for (lock, blocked, kind) in
        [(ROW_LOCK, WRITE, "ROW t"), (TABLE_LOCK, WRITE, "TABLE t"), (NAMED_LOCK, NAMED_LOCK, "NAMED job")]
    {
        let [mut holder, mut waiter, mut operator] = [of_holder, of_waiter, of_waiter].map(|at| Connection::new(at, "root"));
        let id = holder.ok(&format!("{lock}; SELECT connection_id()"));
        let mut select =
            |columns: &str, from: &str| operator.ok(&format!("SELECT {columns} FROM information_schema.{from} = {id}"));
        assert_eq!(select("user, host, command", "PROCESSLIST WHERE id"), "root 127.0.0.1 Sleep");
        assert_eq!(select("trx_state", "INNODB_TRX WHERE trx_mysql_thread_id"), if lock == ROW_LOCK { "RUNNING" } else { "" });
        assert_eq!(select("count(*)", "METADATA_LOCK_INFO WHERE thread_id"), "1");
        if blocked == WRITE {
            let error = waiter.run(&format!("SET STATEMENT lock_timeout = 50 FOR {WRITE}"));
            assert!(error.starts_with("error 1205") && error.contains(&format!("session {id} (root@127.0.0.1")), "{error}");
        }
        waiter.send(blocked);
        let waits = format!("SELECT lock_type, lock_name FROM information_schema.INNODB_LOCK_WAITS WHERE blocking_trx_id = {id}");
        wait_until("the wait is listed", || satisfies(holder.ok(&waits), |found| found == kind));
        operator.ok(&format!("KILL QUERY {id}"));
        assert_eq!(holder.ok(&waits), kind);
        operator.ok(&format!("KILL {id}"));
        let result = waiter.result();
        assert!(!result.starts_with("error"), "{result}");
        assert!(operator.run(&format!("KILL CONNECTION {id}")).starts_with("error 1094"));
    }
}

#[test]
fn idle_holders_are_found_and_killed_on_a_server() {
    on_server(&[], |address| check_idle_holders(address, address));
}

#[test]
fn idle_holders_are_found_and_killed_through_another_coordinator() {
    let mut cluster = LinkedCluster::start(2, 1, "PARTITIONS 1", &[]);
    check_idle_holders(&cluster.mysql_address(1), &cluster.mysql_address(0));

    cluster.ok("CREATE USER ada; GRANT SELECT, UPDATE ON t TO ada");
    let (mut root, mut holder) = (cluster.session(0), cluster.session(1));
    let id = holder.ok(&format!("{ROW_LOCK}; SELECT connection_id()"));
    for coordinator in 0..2 {
        let mut ada = Connection::new(&cluster.mysql_address(coordinator), "ada");
        assert_eq!(ada.ok("SELECT DISTINCT user FROM information_schema.PROCESSLIST"), "ada");
        assert_eq!(ada.ok("SELECT * FROM information_schema.INNODB_TRX"), "");
        assert!(ada.run(&format!("KILL {id}")).starts_with("error 1095"));
        let error = ada.run(&format!("SET lock_timeout = 50; {WRITE}"));
        assert!(error.ends_with(&format!("blocked by session {id}")), "{error}");
    }
    cluster.kill(1);
    assert!(root.run(&format!("KILL {id}")).contains("is not responding"));
}

#[test]
fn a_killed_native_client_cannot_continue_its_transaction() {
    let cluster = Cluster::with(1, 1);
    cluster.ok(TABLE);
    let holder = cluster.client();
    holder.query(ROW_LOCK).unwrap();
    let listed = cluster.ok("SELECT trx_id FROM information_schema.INNODB_TRX");
    let id = listed.lines().last().unwrap();
    assert!(cluster.ok("SHOW PROCESSLIST").contains(&format!("\n{id},root,")));
    cluster.ok(&format!("KILL QUERY {id}"));
    cluster.ok(&format!("KILL CONNECTION {id}; {WRITE}"));
    assert!(holder.query(WRITE).is_err_and(|error| error.message.contains("it was killed")));
    assert!(holder.query(WRITE).is_err());
    holder.query("ROLLBACK; SELECT 1").unwrap();
    assert_eq!(cluster.ok("SELECT n FROM t"), "n\n1\n");
}

fn check_lost_lease(lock: &str, periods: &str) {
    let cluster = Cluster::with_periods(3, 1, periods);
    cluster.ok(TABLE);
    let lock = format!("/* dialect: mysql */ {lock}; SELECT 1");
    let holder = cluster.client_at(vec![cluster.address(2)]);
    holder.query(&lock).unwrap();
    cluster.signal(2, "STOP");
    let taken = cluster.client_at(vec![cluster.address(0)]).query(&lock);
    cluster.signal(2, "CONT");
    taken.unwrap();
    let error = holder.query(WRITE).map(drop).unwrap_err();
    assert!(error.message.contains("the session was ended"), "{error}");
}

#[test]
fn a_session_ends_with_the_lease_of_its_table_locks() {
    check_lost_lease(TABLE_LOCK, "table_lease=3000");
}

#[test]
#[ignore = "full tier"]
fn a_session_ends_with_the_lease_of_its_named_lock() {
    check_lost_lease(NAMED_LOCK, "table_lease=10000");
}

#[test]
#[ignore = "full tier"]
fn a_vanished_client_loses_its_locks() {
    let (Some(network), folder) = (Network::new(2), tempfile::tempdir().unwrap()) else { return };
    let (_coordinator, address) = (network.start_coordinator(0, folder.path()), network.address(0));
    let sql = format!("/* dialect: mysql */ {NAMED_LOCK}; SELECT SLEEP(1000)");
    let _client = Running(network.within(1, &["sql", "--connect", &address, "-c", &sql]).stdout(Stdio::null()).spawn().unwrap());
    network.wait_for(&address, "SELECT * FROM information_schema.METADATA_LOCK_INFO", "job", 1);
    network.cut(1);
    assert_eq!(network.sql(&address, &format!("/* dialect: mysql */ {NAMED_LOCK} AS taken")).unwrap(), "taken\n1\n");
}

#[test]
#[ignore = "full tier"]
fn a_client_that_is_slow_to_read_keeps_its_connection() {
    on_server(&[], |address| {
        let mut client = Connection::new(address, "root");
        client.send("SELECT repeat('x', 199) FROM generate_series(1, 100000)");
        stoa_testing::let_time_pass("longer than a vanished client is given", Duration::from_secs(40));
        assert_eq!(client.result().len(), 200 * 100_000 - 1);
    });
}
