//! Nodes serve and report ready only with a current catalog and current copies.

use std::time::Duration;

use stoa_replication::internal::Periods;
use stoa_testing::{let_time_pass, satisfies, wait_until};

use crate::faults::{Control, Link, preload_library};
use crate::isolation::connection::Connection;
use crate::links::LinkedCluster;

const READ: &str = "SELECT a FROM t WHERE a = 1";

fn start(coordinators: usize, leaves: usize) -> LinkedCluster {
    let variables = [("LD_PRELOAD", preload_library()), (Periods::VARIABLE, "quorum_timeout=4000,heartbeat=100")];
    let cluster = LinkedCluster::start(coordinators, leaves, "PARTITIONS 2", &variables);
    cluster.ok("CREATE TABLE t (a INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    cluster
}

fn set_links(cluster: &LinkedCluster, node: usize, others: &[usize], link: Link) {
    for (from, to) in others.iter().flat_map(|&other| [(node, other), (other, node)]) {
        Control::of(&cluster.data(from)).set_link(&cluster.links[to].address, link);
    }
}

fn wait_for_health(cluster: &LinkedCluster, node: usize, status: &str, text: &str) {
    wait_until(&format!("node {node} reports {status} {text}"), || {
        let (line, body) = cluster.page(node, "/health");
        if line.contains(status) && body.contains(text) { Ok(()) } else { Err(format!("{line} {body}")) }
    });
}

fn wipe(cluster: &mut LinkedCluster, node: usize) {
    cluster.kill(node);
    std::fs::remove_dir_all(cluster.data(node)).unwrap();
    cluster.restart(node, &["--bootstrap"]);
}

#[test]
fn an_outdated_coordinator_refuses_clients_until_it_catches_up() {
    let cluster = start(3, 1);
    let mut session = cluster.session(2);
    session.ok(&format!("{READ}; BEGIN; {READ}"));
    set_links(&cluster, 2, &[0, 1], Link::Reset);
    wait_until("the catalog changes", || cluster.sql(0, "CREATE OR REPLACE VIEW v AS SELECT 1 AS a"));
    wait_for_health(&cluster, 2, "503", "outdated catalog");
    assert!(session.run(READ).starts_with("error"));
    session.ok("ROLLBACK");
    assert!(cluster.sql(2, "SELECT 1").unwrap_err().contains("outdated catalog"));
    cluster.session(2).ok("SHOW LEAVES; SHOW FULL PROCESSLIST");
    for sql in ["SHOW AGGREGATORS", "SHOW CLUSTER STATUS", "SHOW PARTITIONS"] {
        cluster.sql(2, sql).unwrap();
    }
    let both = format!("{},{}", cluster.network.address(2), cluster.network.address(0));
    cluster.network.sql(&both, "SELECT a FROM v").unwrap();
    cluster.ok("ALTER USER root IDENTIFIED BY 'changed'");
    wait_until("the old password is refused", || {
        cluster.sql(2, "SHOW LEAVES").is_err_and(|why| why.contains("outdated catalog"))
    });
    set_links(&cluster, 2, &[0, 1], Link::Up);
    wait_for_health(&cluster, 2, "200", "ok");
    session.ok("SELECT a FROM v");
}

#[test]
fn a_login_with_a_former_password_ends_with_the_outage() {
    let cluster = start(3, 1);
    cluster.ok("CREATE USER former; GRANT SELECT, CLUSTER ON *.* TO former");
    let log_in = || Connection::new(&cluster.mysql_address(2), "former");
    let mut earlier = log_in();
    set_links(&cluster, 2, &[0, 1, 3], Link::Reset);
    wait_for_health(&cluster, 2, "503", "cannot confirm");
    wait_until("the password changes", || cluster.sql(0, "ALTER USER former IDENTIFIED BY 'changed'"));
    let (mut former, mut operator) = (log_in(), cluster.session(2));
    set_links(&cluster, 2, &[0, 1, 3], Link::Up);
    wait_for_health(&cluster, 2, "200", "ok");
    operator.ok(READ);
    earlier.ok(READ);
    assert!(former.command(b"\x03SELECT a FROM t").contains("log in again"));
}

#[test]
fn the_last_coordinator_serves_while_it_reaches_the_leaves() {
    let mut cluster = start(3, 1);
    cluster.kill(0);
    cluster.kill(1);
    cluster.restart(2, &[]);
    let_time_pass("the leaves must renew the lease on the catalog", Duration::from_millis(2500));
    assert_eq!(cluster.sql(2, READ).unwrap(), "a\n1\n");
    wait_for_health(&cluster, 2, "200", "ok");
    set_links(&cluster, 2, &[3], Link::Reset);
    wait_for_health(&cluster, 2, "503", "cannot confirm");
    assert!(cluster.sql(2, "SHOW TABLES").unwrap_err().contains("cannot confirm"));
    cluster.sql(2, "SHOW LEAVES").unwrap();
    let mut operator = cluster.session(2);
    operator.ok("SET NAMES utf8mb4; SHOW LEAVES; SHOW AGGREGATORS");
    // A query, PREPARE and the field list.
    for command in ["\x03SHOW TABLES", "\x16SELECT * FROM t", "\x04t\0"] {
        assert!(operator.command(command.as_bytes()).contains("cannot confirm"), "{command:?}");
    }
}

#[test]
#[ignore = "full tier"]
fn the_last_coordinator_serves_after_most_leaves_have_stopped() {
    let mut cluster = start(3, 4);
    for node in [0, 1, 3, 4, 5] {
        cluster.kill(node);
    }
    let_time_pass("the last leaf must renew the lease on the catalog", Duration::from_millis(2500));
    cluster.sql(2, "SHOW LEAVES; SELECT 1").unwrap();
}

#[test]
fn a_coordinator_that_is_cut_off_with_most_leaves_refuses_clients() {
    let cluster = start(3, 3);
    cluster.ok("CREATE VIEW v AS SELECT 1 AS a");
    let mut session = cluster.session(2);
    session.ok("SELECT a FROM v");
    let set_zone = |link| (2..5).for_each(|node| set_links(&cluster, node, &[0, 1, 5], link));
    set_zone(Link::Silent);
    wait_for_health(&cluster, 2, "503", "cannot confirm");
    assert!(session.command(b"\x03SELECT a FROM v").contains("cannot confirm"));
    set_zone(Link::Up);
    wait_for_health(&cluster, 2, "200", "ok");
}

#[test]
#[ignore = "full tier"]
fn the_last_coordinator_stays_ready_without_one_leaf() {
    let mut cluster = start(3, 2);
    cluster.kill(0);
    cluster.kill(1);
    cluster.running[3].freeze();
    wait_for_health(&cluster, 2, "200", "cannot reach leaf");
    cluster.sql(2, "SHOW TABLES").unwrap();
}

#[test]
fn a_distant_follower_has_acknowledged_ddl() {
    let cluster = start(3, 1);
    cluster.links[2].set_round_trip(Duration::from_millis(100));
    let (mut near, mut far) = (cluster.session(0), cluster.session(2));
    for (ddl, usage) in [
        ("CREATE SEQUENCE s", "SELECT nextval('s')"),
        ("CREATE TABLE u (a INT)", "BEGIN; INSERT INTO u VALUES (1); COMMIT"),
        ("ALTER TABLE t ADD b INT", "BEGIN; SELECT b FROM t; COMMIT"),
        ("CREATE DATABASE d PARTITIONS 1", "USE d"),
    ] {
        near.ok(ddl);
        far.ok(usage);
    }
}

#[test]
fn a_wiped_coordinator_is_reported_and_can_be_added_again() {
    let mut cluster = start(3, 1);
    // The first one gets its former node ID from the bootstrap.
    for node in [2, 0] {
        wipe(&mut cluster, node);
        wait_for_health(&cluster, node, "503", "bootstrapped as a new cluster");
        assert!(cluster.sql(node, "SELECT 1").unwrap_err().contains("bootstrapped as a new cluster"));
        wait_for_health(&cluster, 1, "200", &format!("{} has no working catalog log", cluster.links[node].address));
        wait_until("it is added", || cluster.sql(1, &format!("ADD AGGREGATOR '{}'", cluster.links[node].address)));
        wait_for_health(&cluster, node, "200", "ok");
        assert_eq!(cluster.sql(node, READ).unwrap(), "a\n1\n");
    }
}

#[test]
fn a_wiped_sole_coordinator_is_unready_until_it_recovers() {
    let mut cluster = start(1, 1);
    // The leaf's copy of the catalog is current once it is ready.
    wait_for_health(&cluster, 1, "200", "ok");
    wipe(&mut cluster, 0);
    wait_for_health(&cluster, 0, "503", "RECOVER FROM LEAVES");
    wait_until("it recovers", || cluster.sql(0, &format!("RECOVER FROM LEAVES '{}'", cluster.links[1].address)));
    (0..2).for_each(|node| wait_for_health(&cluster, node, "200", "ok"));
    assert_eq!(cluster.ok(READ), "a\n1\n");
}

#[test]
fn a_leaf_is_ready_once_its_copies_can_take_over() {
    let mut cluster = start(1, 2);
    cluster.kill(2);
    wait_until("the leaf is offline", || satisfies(cluster.ok("SHOW LEAVES"), |leaves| leaves.contains(",offline,")));
    cluster.ok("INSERT INTO t VALUES (2), (3), (4), (5)");
    let feed = Control::of(&cluster.data(1));
    feed.set_link(&cluster.links[2].address, Link::Reset);
    cluster.restart(2, &[]);
    let_time_pass("orders alone must not make it ready", Duration::from_millis(700));
    assert!(cluster.page(2, "/health").0.contains("503"));
    wait_for_health(&cluster, 1, "200", "ok");
    feed.set_link(&cluster.links[2].address, Link::Up);
    wait_for_health(&cluster, 2, "200", "ok");
    cluster.kill(1);
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), "n\n5\n");
}
