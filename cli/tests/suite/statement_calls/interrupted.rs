//! Calls that are lost, delayed or overtaken.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use stoa_replication::internal::Periods;
use stoa_testing::{let_time_pass, wait_until};

use super::{MARKER, TRANSACTION_CALLS, insert_hundred, is_marked, start};
use crate::faults::{Control, Link, preload_library};
use crate::links::{Direction, LinkedCluster, Proxy};

/// Discards the next marked request or its reply, and then resets the link.
fn lose(link: &Proxy, lost: Direction, send: impl FnOnce()) {
    let (marked, is_lost) = (OnceLock::new(), Arc::new(AtomicBool::new(false)));
    let flag = is_lost.clone();
    link.set_filter(move |connection, direction, bytes| {
        if direction == Direction::Request && is_marked(bytes) {
            marked.get_or_init(|| connection);
        }
        if direction == lost && marked.get() == Some(&connection) {
            bytes.clear();
            flag.store(true, Ordering::SeqCst);
        }
    });
    send();
    wait_until("a message is lost", || is_lost.load(Ordering::SeqCst));
    link.set(Link::Reset);
    link.set(Link::Up);
}

/// Stalls the first marked request that `send` causes, until the returned function is called.
fn stall(link: &Proxy, send: impl FnOnce()) -> Box<dyn FnOnce()> {
    let flags: Arc<[AtomicBool; 2]> = Arc::default();
    let shared = flags.clone();
    link.set_filter(move |_, direction, bytes| {
        let [is_stalled, is_released] = &*shared;
        if direction == Direction::Request && is_marked(bytes) && !is_stalled.swap(true, Ordering::SeqCst) {
            wait_until("the call is released", || is_released.load(Ordering::SeqCst));
        }
    });
    send();
    wait_until("a call is stalled", || flags[0].load(Ordering::SeqCst));
    Box::new(move || flags[1].store(true, Ordering::SeqCst))
}

#[test]
fn a_statement_whose_call_is_lost_commits_once_and_reports_its_count() {
    let cluster = start(1, 1, &[]);
    let mut session = cluster.session(0);
    let upsert = "INSERT INTO t VALUES (-1, 1, ?) ON DUPLICATE KEY UPDATE n = n + 1";
    for lost in [Direction::Reply, Direction::Request] {
        // The statement, its result, and then its row count and the sum of the table.
        for (sql, result, state) in [
            ("INSERT INTO t VALUES (-1, 1, ?)", "", "1 1"),
            ("UPDATE t SET n = n + 1, note = ? WHERE id = -1", "", "1 2"),
            ("UPDATE t SET n = n + 1, note = ? WHERE id = -2", "", "0 2"),
            ("UPDATE t SET n = n + 1, note = ? WHERE id = -1 RETURNING n", "3", "1 3"),
            // The coordinator expects the counts of a plan's last execution, which is right only for the second of these.
            (upsert, "", "2 4"),
            (upsert, "", "2 5"),
            ("DELETE FROM t WHERE id = -1 AND note = ?", "", "1 0"),
            (upsert, "", "1 1"),
            ("INSERT INTO t VALUES (-2, 1, ?), (-3, 1, ''), (-4, 1, ''), (-5, 1, ''), (-6, 1, '')", "", "5 6"),
            ("DELETE FROM t WHERE id < 0 AND note <= ?", "", "6 0"),
        ] {
            lose(&cluster.links[1], lost, || session.send(&sql.replace('?', &format!("'{MARKER}'"))));
            assert_eq!(session.result(), result, "{lost:?} of {sql}");
            assert_eq!(session.ok("SELECT row_count(), sum(n) FROM t"), state, "{lost:?} of {sql}");
        }
    }
}

/// Runs `send`, and waits until a leaf has received another call.
fn wait_for_call(cluster: &LinkedCluster, leaf: usize, send: impl FnOnce()) {
    let before = cluster.metric(leaf, TRANSACTION_CALLS);
    send();
    wait_until("the leaf is called", || cluster.metric(leaf, TRANSACTION_CALLS) > before);
}

#[test]
fn a_prepared_transaction_is_resolved_only_once_its_coordinator_stops_renewing_it() {
    let cluster = start(3, 2, &[("LD_PRELOAD", preload_library()), (Periods::VARIABLE, "in_doubt=1000")]);
    let (follower, near, far) = (2, 3, 4);
    // The leader still reaches both leaves.
    let set_link = |link| Control::of(&cluster.data(follower)).set_link(&cluster.links[far].address, link);
    let prepare_on_one_leaf = || {
        let mut session = cluster.session(follower);
        session.ok("BEGIN; UPDATE t SET n = n + 1");
        set_link(Link::Silent);
        wait_for_call(&cluster, near, || session.send("COMMIT"));
        session
    };

    let mut session = prepare_on_one_leaf();
    let_time_pass("the prepare outlasts the limit for transactions in doubt", Duration::from_millis(2500));
    assert!(session.is_waiting(), "{}", session.result());
    set_link(Link::Up);
    assert_eq!(session.result(), "");
    assert_eq!(session.ok("SELECT min(n), max(n) FROM t"), "1 1");

    let mut session = prepare_on_one_leaf();
    cluster.running[follower].freeze();
    wait_until("the leader resolves it", || {
        (0..follower).any(|node| cluster.log(node).contains("resolved an in-doubt transaction"))
    });
    assert_eq!(cluster.session(0).ok("SELECT min(n), max(n) FROM t"), "1 1");
    set_link(Link::Up);
    cluster.running[follower].signal("CONT");
    assert!(session.result().starts_with("error"));
    assert_eq!(cluster.session(0).ok("UPDATE t SET n = n + 10; SELECT min(n), max(n) FROM t"), "11 11");
}

/// If each prepared on its first leaf, it would wait for the other on its second one. Without retries, that ends in an error.
#[test]
fn inserts_that_reach_leaves_in_opposite_orders_do_not_deadlock() {
    let cluster = start(2, 2, &[("STOA_RETRY_SECONDS", "0")]);
    let mut sessions = [0, 1].map(|coordinator| cluster.session(coordinator));
    let mut releases = vec![];
    for (at, session) in sessions.iter_mut().enumerate() {
        let sql = insert_hundred(100 + 100 * at);
        wait_for_call(&cluster, 3 - at, || releases.push(stall(&cluster.links[2 + at], || session.send(&sql))));
    }
    let_time_pass("the first leaves finish their calls", Duration::from_millis(100));
    for release in releases {
        release();
    }
    assert_eq!(sessions.map(|mut session| session.result()), ["", ""]);
    assert_eq!(cluster.session(0).ok("SELECT count(*) FROM t"), "300");
}

#[test]
fn an_upsert_reads_its_source_and_its_target_in_one_snapshot() {
    let cluster = start(2, 2, &[]);
    let (mut session, mut other) = (cluster.session(0), cluster.session(1));
    let [source, target] = [2, 3].map(|leaf| {
        let is_on_leaf = |id: &usize| {
            let before = cluster.metric(leaf, TRANSACTION_CALLS);
            session.ok(&format!("UPDATE t SET note = '' WHERE id = {id}"));
            cluster.metric(leaf, TRANSACTION_CALLS) > before
        };
        (0..100).find(is_on_leaf).unwrap()
    });
    let upsert = format!(
        "INSERT INTO t SELECT {target}, n, '{MARKER}' FROM t s WHERE id = {source} ON DUPLICATE KEY UPDATE n = t.n - VALUES(n)"
    );
    let release = stall(&cluster.links[3], || session.send(&upsert));
    other.ok("UPDATE t SET n = n + 1");
    assert_eq!(other.ok("SELECT min(n), max(n) FROM t"), "1 1");
    release();
    assert_eq!(session.result(), "");
    assert_eq!(session.ok(&format!("SELECT n FROM t WHERE id = {target}")), "0");
}
