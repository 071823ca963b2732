//! SIGTERM of one node fails no statement on the others.

use stoa_testing::wait_until;

use crate::links::LinkedCluster;

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) g(i)";

fn has_ended(cluster: &mut LinkedCluster, node: usize) -> bool {
    cluster.running[node].0.try_wait().unwrap().is_some()
}

#[test]
fn a_rolling_restart_of_leaves_fails_no_short_transaction() {
    let mut cluster = LinkedCluster::start(2, 2, "PARTITIONS 2 REDUNDANCY 2", &[]);
    let (mut session, mut commits) = (cluster.session(1), 0);
    session.ok(TABLE);
    for leaf in [2, 3] {
        session.ok("BEGIN; UPDATE t SET v = v + 1");
        cluster.running[leaf].signal("TERM");
        wait_until("the leaf stops", || {
            session.ok("SELECT sum(v) FROM t; COMMIT; UPDATE t SET v = v + 1; BEGIN; UPDATE t SET v = v + 1");
            commits += 2;
            has_ended(&mut cluster, leaf)
        });
        session.ok("ROLLBACK");
        cluster.restart(leaf, &[]);
        wait_until("the leaf is in sync again", || cluster.ok("SHOW PARTITIONS").matches(",Slave").count() == 2);
    }
    assert_eq!(session.ok("SELECT min(v), max(v) FROM t"), format!("{commits} {commits}"));
}

#[test]
fn statements_outlast_the_leader() {
    let mut cluster = LinkedCluster::start(3, 1, "PARTITIONS 1 REDUNDANCY 1", &[]);
    let leader = wait_until("a coordinator leads", || (0..3).find(|node| cluster.metric(*node, "stoa_coordinator_leads") > 0.0));
    let mut session = cluster.session((leader + 1) % 3);
    session.ok(TABLE);
    cluster.running[leader].signal("TERM");
    wait_until("the leader stops", || {
        session.ok("CREATE DATABASE d PARTITIONS 1; CREATE TABLE d.u (a INT); UPDATE t SET v = v + 1; DROP DATABASE d");
        has_ended(&mut cluster, leader)
    });
}

#[test]
fn a_leader_hands_over_before_it_stops() {
    let mut cluster = LinkedCluster::start(3, 1, "PARTITIONS 1 REDUNDANCY 1", &[]);
    // On a busy machine, a leader may stop waiting for its successor.
    wait_until("a leader hands over", || {
        let Some(leader) = (0..3).find(|node| cluster.metric(*node, "stoa_coordinator_leads") > 0.0) else { return false };
        cluster.running[leader].signal("TERM");
        wait_until("the leader stops", || has_ended(&mut cluster, leader));
        let has_handed_over = cluster.log(leader).contains("handed the leadership over");
        cluster.restart(leader, &[]);
        has_handed_over
    });
    cluster.ok(TABLE);
}
