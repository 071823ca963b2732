//! Transactions over several leaves: whatever dies when, none of them is there half.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{LeafService, LeafTransaction, NumberedRows, TransactionSetup};
use stoa_rpc::{FailureKind, Io, LeafPool, Security};
use stoa_testing::{let_time_pass, satisfies, wait_until};

use crate::load::StopOnDrop;
use crate::nodes::{Cluster, succeeded, text};

const ACCOUNTS: u64 = 16;

/// A statement that moves an amount from some accounts to others, which most of the time are of several leaves.
fn transfer(number: u64) -> String {
    let (from, to) = (number % ACCOUNTS, (number * 7 + 3) % ACCOUNTS);
    let (from, to) = if from == to { (from, (to + 1) % ACCOUNTS) } else { (from, to) };
    format!(
        "BEGIN; UPDATE accounts SET amount = amount - 1 WHERE id = {from}; UPDATE accounts SET amount = amount + 1 WHERE id = {to}; \
         INSERT INTO moves VALUES ({number}, {from}, {to}); UPDATE total SET moved = moved + 1; COMMIT"
    )
}

/// The sums that every query reads as 1600 and 0.
const SUMS: &str =
    "SELECT (SELECT sum(amount) FROM accounts) AS amount, (SELECT count(*) FROM moves) - (SELECT moved FROM total) AS lost";

/// Reads what transfers keep as it is; whether the leaves answered.
fn look(cluster: &Cluster) -> bool {
    let output = cluster.sql(SUMS);
    if output.status.success() {
        assert_eq!(text(&output), "amount,lost\n1600,0\n");
    }
    output.status.success()
}

/// What must be so after any number of whole transfers. Asked until the leaves answer.
fn check(cluster: &Cluster, sure: u64) {
    wait_until("the leaves answer", || look(cluster));
    let moves: u64 = cluster.ok("SELECT count(*) AS n FROM moves").lines().nth(1).unwrap().parse().unwrap();
    assert!(moves >= sure, "{moves} transfers are there of {sure} that were acknowledged");
    // Each account has what the transfers that are there left it with.
    let wrong = "SELECT id FROM accounts WHERE amount <> 100 + (SELECT count(*) FROM moves WHERE target = id) \
                 - (SELECT count(*) FROM moves WHERE source = id)";
    assert_eq!(cluster.ok(wrong).lines().skip(1).count(), 0);
}

#[test]
#[ignore = "full tier"]
fn no_transfer_is_there_half_after_a_leaf_died() {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE accounts (id BIGINT PRIMARY KEY, amount BIGINT NOT NULL); \
                CREATE TABLE moves (number BIGINT PRIMARY KEY, source BIGINT NOT NULL, target BIGINT NOT NULL); \
                CREATE REFERENCE TABLE total (moved BIGINT NOT NULL); INSERT INTO total VALUES (0)");
    let accounts: Vec<String> = (0..ACCOUNTS).map(|id| format!("({id}, 100)")).collect();
    cluster.ok(&format!("INSERT INTO accounts VALUES {}", accounts.join(", ")));
    let (ended, number, sure) = (AtomicBool::new(false), AtomicU64::new(0), AtomicU64::new(0));
    let seen = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !ended.load(Ordering::Relaxed) {
                    let number = number.fetch_add(1, Ordering::Relaxed);
                    if cluster.sql(&transfer(number)).status.success() {
                        sure.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
        scope.spawn(|| {
            while !ended.load(Ordering::Relaxed) {
                seen.fetch_add(u64::from(look(&cluster)), Ordering::Relaxed);
            }
        });
        let _stop = StopOnDrop(&ended);
        for round in 0..6u64 {
            let_time_pass("varies the moment of the kill", Duration::from_millis(700 + round * 97));
            cluster.signal(1 + round as usize % 2, "KILL");
            cluster.start_again();
        }
        for count in [&sure, &seen] {
            let before = count.load(Ordering::Relaxed);
            wait_until("transfers and reads resume", || count.load(Ordering::Relaxed) > before);
        }
    });
    let (sure, seen) = (sure.load(Ordering::Relaxed), seen.load(Ordering::Relaxed));
    assert!(sure > 0 && seen > 0);
    check(&cluster, sure);
    // The coordinator too: what it left in doubt is resolved by the next one that leads.
    cluster.signal(0, "KILL");
    cluster.start_again();
    check(&cluster, sure);
    // What the coordinator left in doubt may stand in the way until it is resolved.
    wait_until("a transfer commits", || {
        succeeded(&cluster.sql(&transfer(1_000_000)))
            .inspect_err(|error| assert!(error.contains("run the transaction again"), "{error}"))
    });
    check(&cluster, sure + 1);
}

#[test]
fn the_first_to_commit_wins() {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE counters (id BIGINT PRIMARY KEY, n BIGINT NOT NULL); \
                INSERT INTO counters VALUES (1, 0), (2, 0), (3, 0), (4, 0), (5, 0)");
    // Statements of their own are run again until they have come first.
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..3).for_each(|_| drop(cluster.ok("UPDATE counters SET n = n + 1"))));
        }
    });
    assert_eq!(cluster.ok("SELECT min(n) AS low, max(n) AS high FROM counters"), "low,high\n12,12\n");
    cluster.fails("BEGIN; UPDATE counters SET n = 0; INSERT INTO counters VALUES (1, 1); COMMIT", "duplicate key PRIMARY");
    assert_eq!(cluster.ok("SELECT sum(n) AS n FROM counters"), "n\n60\n");
}

/// All columns are slices of one message.
#[test]
fn a_wide_row_counts_its_message_once() {
    let cluster = Cluster::start_with(1, 1, &[("STOA_QUERY_MEMORY", "32MiB")]);
    let list = |item: fn(u32) -> String| (0..1000).map(item).collect::<Vec<_>>().join(", ");
    let (columns, values) = (list(|at| format!("c{at} INT")), list(|at| at.to_string()));
    cluster.ok(&format!("CREATE TABLE wide ({columns}); INSERT INTO wide VALUES ({values})"));
    assert_eq!(cluster.ok("SELECT c999 FROM wide"), "c999\n999\n");
}

/// A transaction that adds one row to the partition of a leaf.
fn begin(leaf: &dyn LeafService, ordinal: u32, number: u64) -> Arc<dyn LeafTransaction> {
    let (database, address, ordinals) = ("single".into(), "here".into(), vec![ordinal]);
    let setup = TransactionSetup {
        transaction: number,
        database,
        address,
        ordinals,
        blind: false,
        timestamp: 0,
        freshness: Default::default(),
    };
    let transaction = leaf.begin_transaction(setup).unwrap();
    let row = RecordBatch::try_from_iter([("a", Arc::new(Int64Array::from(vec![number as i64])) as ArrayRef)]).unwrap();
    let rows = NumberedRows { chunk: one_chunk(&row).unwrap(), numbers: vec![1] };
    transaction.insert("t", ordinal, rows).unwrap();
    transaction
}

#[test]
fn what_is_in_doubt_becomes_what_was_decided() {
    let cluster = Cluster::start(2);
    // Each leaf has the only copy of its partition.
    cluster.ok("CREATE DATABASE single PARTITIONS 2 REDUNDANCY 1");
    let query = |sql: &str| {
        let output = cluster.command(&["sql", "--database", "single", "--format", "csv", "-c", sql]).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    query("CREATE TABLE t (a BIGINT)");
    let pool = || LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let leaves = || [1, 2].map(|node| pool().leaf(&cluster.address(node)).unwrap());
    let [waits, decides] = leaves();
    let ordinal = |leaf: &Arc<dyn LeafService>| {
        leaf.status().unwrap().iter().find(|database| database.name == "single").unwrap().ordinals[0]
    };
    let (own, decider) = (ordinal(&waits), ordinal(&decides));
    // One that was decided, one that never was, one whose coordinator comes too late.
    let prepared = begin(&*waits, own, 1).prepare(&[own], decider).unwrap();
    begin(&*decides, decider, 1).commit(decider, true, prepared).unwrap();
    begin(&*waits, own, 2).prepare(&[own], decider).unwrap();
    let late = begin(&*decides, decider, 3);
    begin(&*waits, own, 3).prepare(&[own], decider).unwrap();
    assert_eq!(waits.in_doubt().unwrap().len(), 3);
    cluster.signal(1, "KILL");
    cluster.start_again();
    let [waits, _] = leaves();
    wait_until("nothing is in doubt", || satisfies(waits.in_doubt().unwrap(), Vec::is_empty));
    let refusal = late.commit(decider, true, prepared).unwrap_err();
    assert!(refusal.kind == FailureKind::Conflict && refusal.message.contains("contact with its coordinator"), "{refusal}");
    // That a transaction was given up outlives the leaf that decides.
    cluster.signal(2, "KILL");
    cluster.start_again();
    let [_, decides] = leaves();
    wait_until("the leaf reports the abort", || decides.outcome("single", decider, 3) == Ok(None));
    // Waits until the restarted leaf serves.
    query("SELECT count(*) FROM t");
    assert_eq!(begin(&*decides, decider, 3).commit(decider, true, prepared).unwrap_err().kind, FailureKind::Conflict);
    assert_eq!(query("SELECT a, count(*) AS n FROM t GROUP BY a"), "a,n\n1,2\n");
    // What comes from outside and does not fit is refused.
    let transaction = begin(&*decides, decider, 4);
    assert!(transaction.delete("t", decider, &[u64::MAX]).is_err());
    assert!(transaction.delete("t", decider + 1, &[0]).is_err());
    assert!(transaction.read("t", decider, &[u64::from(decider) << 50]).is_err());
    assert!(transaction.prepare(&[decider], u32::MAX).is_err());
    let rows = NumberedRows { chunk: b"none".to_vec(), numbers: vec![1, 2] };
    assert!(transaction.insert("t", decider, rows).is_err());
    transaction.undo().unwrap();
    transaction.commit(decider, false, 0).unwrap();
    assert!(transaction.commit(decider, false, 0).is_err());
    assert_eq!(query("SELECT count(*) AS n FROM t"), "n\n2\n");
    handed_over_decisions_expire(&*decides, decider);
}

fn handed_over_decisions_expire(leaf: &dyn LeafService, ordinal: u32) {
    for (number, seconds) in [(5, 3600), (6, 0)] {
        begin(leaf, ordinal, number).commit(ordinal, true, 0).unwrap();
        leaf.forget_later("single", ordinal, &[number], Duration::from_secs(seconds)).unwrap();
    }
    wait_until("the decision expires", || leaf.outcome("single", ordinal, 6).unwrap().is_none());
    assert!(leaf.outcome("single", ordinal, 5).unwrap().is_some());
}

#[test]
fn an_acknowledged_commit_is_complete_for_other_coordinators() {
    let cluster = Cluster::start_with(2, 2, &[("STOA_FAILOVER_SILENT", "60"), ("STOA_LEAF_SILENCE", "60")]);
    let clients = [0, 1].map(|node| cluster.client_at(vec![cluster.address(node)]));
    let run = |client: usize, sql: &str| {
        let client = &clients[client % 2];
        client.execute(sql, &std::sync::Arc::default(), &mut |_| Ok(())).unwrap_or_else(|error| panic!("{sql}: {error}"));
        client.changed_rows()
    };
    let count = |client: usize, sql: &str| -> usize {
        clients[client % 2].query(sql).unwrap().batches.iter().map(RecordBatch::num_rows).sum()
    };
    run(0, "CREATE TABLE t (id BIGINT PRIMARY KEY, v INT)");
    for round in 0..8 {
        let rows = Vec::from_iter((0..20).map(|id| format!("({id}, {round})"))).join(", ");
        run(round, &format!("BEGIN; INSERT INTO t VALUES {rows}; COMMIT"));
        assert_eq!(count(round + 1, &format!("SELECT id FROM t WHERE v = {round}")), 20);
        assert_eq!(run(round, "UPDATE t SET v = -1"), Some(20));
        assert_eq!(count(round + 1, &format!("SELECT v FROM t WHERE id = {round} AND v = -1")), 1);
        run(round, "BEGIN; SELECT id FROM t FOR UPDATE NOWAIT; UPDATE t SET v = -2; COMMIT");
        run(round + 1, "BEGIN; SELECT id FROM t FOR UPDATE NOWAIT; UPDATE t SET v = -3; COMMIT");
        run(round, if round % 3 == 0 { "TRUNCATE t" } else { "DELETE FROM t WHERE v = -3" });
    }
}

#[test]
fn a_transaction_survives_the_loss_of_a_leaf_that_it_does_not_touch() {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE DATABASE single PARTITIONS 2 REDUNDANCY 1; CREATE TABLE single.t (id BIGINT PRIMARY KEY, v INT)");
    let run = |client: &stoa_client::Client, sql: &str| client.execute(sql, &std::sync::Arc::default(), &mut |_| Ok(()));
    let clients = Vec::from_iter((0..8).map(|_| cluster.client()));
    for (id, client) in clients.iter().enumerate() {
        run(client, &format!("USE single; BEGIN; INSERT INTO t VALUES ({id}, 0)")).unwrap();
    }
    cluster.signal(2, "KILL");
    let survivors = Vec::from_iter(clients.iter().filter(|client| run(client, "SAVEPOINT s; SELECT 1; COMMIT").is_ok()));
    assert!((1..8).contains(&survivors.len()));
    cluster.start_again();
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM single.t"), format!("n\n{}\n", survivors.len()));
}

fn run(client: &stoa_client::Client, sql: &str) {
    client.execute(sql, &Arc::default(), &mut |_| Ok(())).unwrap_or_else(|error| panic!("{sql}: {error}"));
}

fn rows(client: &stoa_client::Client, sql: &str) -> usize {
    client.query(sql).unwrap().batches.iter().map(RecordBatch::num_rows).sum()
}

#[test]
fn leaves_hold_the_snapshot_until_a_transaction_reaches_them() {
    let cluster = Cluster::with(2, 2);
    let [reader, writer] = [0, 1].map(|node| cluster.client_at(vec![cluster.address(node)]));
    let values = Vec::from_iter((0..20).map(|id| format!("({id}, 0)"))).join(", ");
    run(&reader, "CREATE DATABASE other PARTITIONS 2");
    for table in ["t", "other.t"] {
        run(&reader, &format!("CREATE TABLE {table} (id BIGINT PRIMARY KEY, v INT); INSERT INTO {table} VALUES {values}"));
    }
    run(&reader, "BEGIN; SELECT v FROM t WHERE id = 0");
    run(&writer, "UPDATE t SET v = 1 WHERE id < 10; DELETE FROM other.t; OPTIMIZE TABLE t");
    let_time_pass("the snapshot must outlive the retention of states that nobody holds", Duration::from_secs(2));
    assert_eq!(rows(&reader, "SELECT id FROM t WHERE v = 0"), 20);
    assert_eq!(rows(&reader, "SELECT id FROM other.t"), 20);
    run(&reader, "UPDATE t SET v = 1 WHERE id >= 10; COMMIT");
    assert_eq!(rows(&writer, "SELECT id FROM t WHERE v = 1"), 20);
}

#[test]
fn statements_wait_only_for_their_own_tables() {
    let cluster = Cluster::start(1);
    cluster.ok("CREATE DATABASE single PARTITIONS 1 REDUNDANCY 1; CREATE TABLE single.t (a BIGINT)");
    cluster.ok("CREATE TABLE single.u AS SELECT 1 AS a; CREATE TABLE t AS SELECT 1 AS a");
    let pool = LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let leaf = pool.leaf(&cluster.address(1)).unwrap();
    // The decider does not exist, so the transaction stays in doubt.
    let bound = begin(&*leaf, 0, 1).prepare(&[0], 9).unwrap();
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM single.u"), "n\n1\n");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM single.u, t"), "n\n1\n");
    // By then it may have been acknowledged, so the leaf cannot tell its latest state.
    let_time_pass("the prepared transaction ages", Duration::from_millis(500));
    cluster.ok("USE single; TRUNCATE u; INSERT INTO u VALUES (1); INSERT INTO u SELECT a FROM u");
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        cluster.ok(&format!("USE single; BEGIN ISOLATION LEVEL {level}; UPDATE u SET a = a + 1; UPDATE u SET a = a + 1; COMMIT"));
    }
    assert_eq!(cluster.ok("SELECT sum(a) AS n FROM single.u"), "n\n14\n");
    let client = cluster.client();
    run(&client, "USE single; BEGIN; SELECT * FROM u");
    std::thread::scope(|scope| {
        let read = scope.spawn(|| cluster.ok("SELECT count(*) AS n FROM single.t"));
        scope.spawn(|| assert_eq!(rows(&client, "SELECT * FROM t"), 1));
        // Longer than the wait for statistics, so that a query that did not wait would miss the row.
        let_time_pass("the queries must keep waiting", Duration::from_millis(1500));
        leaf.resolve("single", 0, 1, Some(bound.next_multiple_of(2))).unwrap();
        assert_eq!(read.join().unwrap(), "n\n1\n");
    });
}
