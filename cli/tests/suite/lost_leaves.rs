//! Transactions that began before a leaf fell silent do not wait for it after its failover.

use stoa_testing::{satisfies, wait_until};

use crate::faults::Link;
use crate::links::LinkedCluster;

#[test]
fn open_transactions_do_not_call_an_offline_leaf() {
    // A call to the silent leaf would outlast the test.
    let cluster = LinkedCluster::start(1, 3, "PARTITIONS 3 REDUNDANCY 2", &[("STOA_LEAF_SILENCE", "600")]);
    cluster.ok("CREATE TABLE t (k BIGINT PRIMARY KEY, v BIGINT); INSERT INTO t SELECT i, 0 FROM generate_series(1, 30) g(i)");
    let [mut holder, mut waiter, mut unused] = [0; 3].map(|_| cluster.session(0));
    let mut leaf_of = |key: &u32| {
        let calls = |leaf: usize| cluster.metric(leaf, "stoa_transaction_calls_total");
        let before = [1, 2, 3].map(calls);
        unused.ok(&format!("UPDATE t SET v = v + 1 WHERE k = {key}"));
        (1..=3).find(|leaf| calls(*leaf) > before[leaf - 1]).unwrap()
    };
    let [first, second, lost] =
        [1, 2, 3].map(|leaf| format!("UPDATE t SET v = v + 1 WHERE k = {}", (1..=30).find(|key| leaf_of(key) == leaf).unwrap()));
    for (session, update) in [(&mut holder, &first), (&mut waiter, &second)] {
        session
            .ok(&format!("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; SET lock_wait_timeout = 1; BEGIN; {update}"));
    }
    unused.ok("BEGIN");
    cluster.links[3].set(Link::Silent);
    wait_until("the leaf is offline", || satisfies(cluster.metric(0, "stoa_leaves{state=\"offline\"}"), |count| *count > 0.0));

    let timeout = waiter.run(&first);
    assert!(timeout.contains("blocked by session"), "{timeout}");
    for error in [holder.run(&lost), waiter.run("SELECT sum(v) FROM t")] {
        assert!(error.contains("rolled back") && error.contains("is offline"), "{error}");
    }
    assert_eq!(unused.ok("SELECT count(*) FROM t WHERE v >= 0"), "30");
}
