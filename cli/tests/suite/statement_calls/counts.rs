//! The number of calls per leaf is bounded, and the calls to different leaves overlap. So round trips do not grow with the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use stoa_testing::{satisfies, wait_until};

use super::{MARKER, TRANSACTION_CALLS, insert_hundred, is_marked, start};
use crate::faults::Link;
use crate::links::{Direction, LinkedCluster};

const READ_COMMITTED: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
/// A first execution may take another call, and so may one that a busy machine delays.
const ATTEMPTS: usize = 10;

/// A counter on each leaf.
fn counters(cluster: &LinkedCluster, name: &str) -> Vec<usize> {
    (1..cluster.links.len()).map(|leaf| cluster.metric(leaf, name) as usize).collect()
}

/// Checks how much statements add to a counter on the leaves, in descending order and without zeros. They must run no fragments.
fn check(cluster: &LinkedCluster, name: &str, sql: impl Fn(usize) -> String, is_right: impl Fn(&[usize]) -> bool) {
    let (mut session, mut seen) = (cluster.session(0), vec![]);
    let fragments = || counters(cluster, "stoa_fragments_total").iter().sum::<usize>();
    for attempt in 0..ATTEMPTS {
        let (before, fragments_before) = (counters(cluster, name), fragments());
        session.ok(&sql(attempt));
        let mut calls = Vec::from_iter(counters(cluster, name).iter().zip(before).map(|(after, before)| after - before));
        calls.retain(|calls| *calls > 0);
        calls.sort_unstable_by(|a, b| b.cmp(a));
        let fragments = fragments() - fragments_before;
        if fragments == 0 && is_right(&calls) {
            return;
        }
        seen.push((calls, fragments));
    }
    panic!("{}: {name} and fragments: {seen:?}", sql(0));
}

fn upsert_hundred() -> String {
    format!("{} ON DUPLICATE KEY UPDATE n = n + 1", insert_hundred(0))
}

fn point_statements_call_one_leaf(cluster: &LinkedCluster) {
    let read = |id| format!("SELECT n FROM t WHERE id = {id}");
    check(cluster, "stoa_lookups_total", read, |calls| calls == [1]);
    check(cluster, TRANSACTION_CALLS, read, <[usize]>::is_empty);
    for (sql, expected) in [
        ("INSERT INTO t VALUES (50?, 0, '')", 1),
        ("UPDATE t SET n = n + 1 WHERE id = ?", 1),
        ("INSERT INTO t VALUES (?, 0, '') ON DUPLICATE KEY UPDATE n = n + 1", 1),
        ("DELETE FROM t WHERE id = 9?", 1),
        ("BEGIN; UPDATE t SET n = n + 1 WHERE id = ?; COMMIT", 2),
        ("BEGIN; UPDATE t SET n = 1 WHERE id = ?; SAVEPOINT s; UPDATE t SET n = 2 WHERE id = ?; ROLLBACK TO s; COMMIT", 3),
        (
            "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT n FROM t WHERE id = ? FOR UPDATE; UPDATE t SET n = 1 WHERE id = ?; COMMIT",
            3,
        ),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET n = n + 1 WHERE id = ?; COMMIT", 2),
    ] {
        check(cluster, TRANSACTION_CALLS, |id| sql.replace('?', &id.to_string()), |calls| calls == [expected]);
    }
}

fn updates_that_keep_global_keys_call_one_leaf(cluster: &LinkedCluster) {
    cluster.ok("CREATE TABLE g (id BIGINT PRIMARY KEY, email TEXT UNIQUE, n BIGINT, m BIGINT, UNIQUE (id, m))");
    cluster.ok("INSERT INTO g SELECT id, 'e' || id, 0, 0 FROM t");
    for list in ["n = n + 1", "m = m + 1"] {
        check(cluster, TRANSACTION_CALLS, |id| format!("UPDATE g SET {list} WHERE id = {id}"), |calls| calls == [1]);
    }
    // These run in the session, and still reach only the leaf of their row.
    for id in 10..20 {
        let before = counters(cluster, TRANSACTION_CALLS);
        cluster.ok(&format!("/* dialect: mysql */ UPDATE g SET n = n + 1 + sleep(0) WHERE id = {id}"));
        assert_eq!(counters(cluster, TRANSACTION_CALLS).iter().zip(&before).filter(|(now, then)| now != then).count(), 1);
    }
}

/// A commit takes at most two calls per leaf: the prepare, and the decision or the release of locks.
fn transactions_make_one_call_per_statement(cluster: &LinkedCluster) {
    let pair = |id| format!("SELECT n FROM t WHERE id = {id}; UPDATE t SET n = n + 1 WHERE id = {id}");
    let ten = Vec::from_iter((1..=5).map(pair)).join("; ");
    for begin in ["BEGIN ISOLATION LEVEL REPEATABLE READ", READ_COMMITTED] {
        let sql = |_| format!("{begin}; {ten}; COMMIT");
        check(cluster, TRANSACTION_CALLS, sql, |calls| calls.len() <= 5 && calls.iter().sum::<usize>() <= 10 + 2 * calls.len());
        check(cluster, "stoa_lookups_total", sql, |calls| calls.iter().sum::<usize>() == 5);
    }
    let at_most = |limit: usize| move |calls: &[usize]| calls.len() == cluster.links.len() - 1 && calls[0] <= limit;
    check(cluster, TRANSACTION_CALLS, |attempt| insert_hundred(1000 + 100 * attempt), at_most(3));
    check(cluster, TRANSACTION_CALLS, |_| upsert_hundred(), at_most(3));
    check(cluster, TRANSACTION_CALLS, |_| format!("{READ_COMMITTED}; {}; COMMIT", upsert_hundred()), at_most(3));
    check(
        cluster,
        TRANSACTION_CALLS,
        |_| format!("{READ_COMMITTED}; SELECT n FROM t WHERE id < 100 FOR UPDATE; COMMIT"),
        at_most(2),
    );
}

/// No leaf replies until all have been called.
fn calls_overlap(cluster: &LinkedCluster) {
    let (links, mut session) = (&cluster.links[1..], cluster.session(0));
    for (sql, end) in [
        (upsert_hundred(), "COMMIT"),
        (insert_hundred(5000), "COMMIT"),
        (format!("UPDATE t SET note = '{MARKER}' WHERE id < 100"), "ROLLBACK"),
        (format!("SELECT n FROM t WHERE id < 100 AND note = '{MARKER}' FOR UPDATE"), "COMMIT"),
    ] {
        let uncalled = Arc::new(AtomicUsize::new((1 << links.len()) - 1));
        for (leaf, link) in links.iter().enumerate() {
            let uncalled = uncalled.clone();
            link.set_filter(move |_, _, bytes| {
                if is_marked(bytes) {
                    uncalled.fetch_and(!(1 << leaf), Ordering::SeqCst);
                    wait_until("all leaves are called", || uncalled.load(Ordering::SeqCst) == 0);
                }
            });
        }
        session.ok(&format!("{READ_COMMITTED}; {sql}"));
        assert_eq!(uncalled.load(Ordering::SeqCst), 0, "{sql}");

        let before = counters(cluster, TRANSACTION_CALLS);
        links.iter().for_each(|link| link.hold(Direction::Reply));
        session.send(end);
        wait_until(&format!("{end} reaches all leaves"), || {
            satisfies(counters(cluster, TRANSACTION_CALLS), |now| now.iter().zip(&before).all(|(now, before)| now > before))
        });
        links.iter().for_each(|link| link.set(Link::Up));
        assert_eq!(session.result(), "");
    }
}

fn check_all(leaves: usize) {
    let cluster = start(1, leaves, &[]);
    point_statements_call_one_leaf(&cluster);
    transactions_make_one_call_per_statement(&cluster);
    updates_that_keep_global_keys_call_one_leaf(&cluster);
    calls_overlap(&cluster);
}

#[test]
fn calls_are_bounded_on_two_leaves() {
    check_all(2);
}

#[test]
#[ignore = "full tier"]
fn the_same_bounds_hold_on_eight_leaves() {
    check_all(8);
}
