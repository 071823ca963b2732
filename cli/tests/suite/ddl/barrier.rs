//! ALTER TABLE waits for open transactions, which then commit.

use std::sync::atomic::{AtomicU64, Ordering};

use stoa_engine::{Error, Session};
use stoa_exec::Progress;
use stoa_testing::{satisfies, wait_until};

use super::concurrent::alongside;
use super::{embedded_and_on_leaves, ok};
use crate::isolation::connection::Connection;
use crate::isolation::on_server;
use crate::links::LinkedCluster;

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)";
const PATIENT: &str = "SET ddl_wait_timeout = '600s'";

#[test]
fn no_writer_fails() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{TABLE}; {PATIENT}"));
        let commits = AtomicU64::new(0);
        let commit = |session: &Session, sql: &str| {
            ok(session, sql);
            commits.fetch_add(1, Ordering::Relaxed);
        };
        let alone = |session: &Session| commit(session, "UPDATE t SET n = n + 1 WHERE id = 1");
        let writes = |session: &Session| commit(session, "BEGIN; UPDATE t SET n = n + 1 WHERE id = 2; COMMIT");
        let reads_first = |session: &Session| {
            commit(session, "BEGIN; SELECT n FROM t WHERE id = 3; UPDATE t SET n = n + 1 WHERE id = 3; COMMIT");
        };
        let round = [
            "ALTER TABLE t ADD x INT FIRST",
            "ALTER TABLE t ALTER n TYPE BIGINT",
            "ALTER TABLE t ADD CONSTRAINT pair UNIQUE (id, x)",
            "ALTER TABLE t DROP CONSTRAINT pair, DROP x",
            "ALTER TABLE t ALTER n TYPE INT",
            "ALTER TABLE t ADD s SERIAL",
            "ALTER TABLE t DROP s",
        ];
        alongside(session, &round.repeat(2), &[&alone, &writes, &reads_first]);
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), [commits.into_inner().to_string()]);
    });
}

#[test]
fn statements_with_their_own_snapshot_continue_on_a_rebuilt_table() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{TABLE}; CREATE TABLE u (id INT); SET ddl_wait_timeout = 0"));
        let reads = |session: &Session| {
            ok(session, &format!("BEGIN ISOLATION LEVEL READ COMMITTED; {} COMMIT", "SELECT sum(n) FROM t;".repeat(10)));
        };
        // The change does not wait, so it could fail any later statement of a writer.
        let writes = |session: &Session| {
            ok(session, "SET innodb_snapshot_isolation = OFF; BEGIN; SELECT * FROM u; INSERT INTO t VALUES (4, 0); ROLLBACK");
        };
        alongside(session, &["ALTER TABLE t SORT KEY (n)", "ALTER TABLE t SORT KEY (id)"].repeat(3), &[&reads, &writes]);
    });
}

#[test]
fn a_rebuild_waits_for_an_open_load() {
    embedded_and_on_leaves(|session| {
        let (loader, progress) = (Session::new(session.store()), Progress::default());
        ok(session, &format!("{TABLE}; {PATIENT}"));
        let mut load = loader.load("t").unwrap();
        load.push(&loader.query("SELECT 4, 9", &Default::default()).unwrap().batches[0]).unwrap();
        std::thread::scope(|scope| {
            let alter =
                || session.run("ALTER TABLE t SORT KEY (n)", &Default::default(), &progress, &mut |_| Ok::<(), Error>(()));
            let alter = scope.spawn(alter);
            wait_until("the rows are copied", || progress.now().0 >= 3 || alter.is_finished());
            assert!(!alter.is_finished());
            load.finish().unwrap();
            alter.join().unwrap().unwrap();
        });
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), ["9"]);
    });
}

/// The arguments are the addresses of MySQL ports.
fn check_waits(of_holder: &str, of_alter: &str) {
    let [mut holder, mut other, mut alter] = [of_holder, of_holder, of_alter].map(|at| Connection::new(at, "root"));
    let id = alter.ok(&format!("{TABLE}; {PATIENT}; SELECT connection_id()"));
    holder.ok("BEGIN; UPDATE t SET n = 1 WHERE id = 1");
    let waits = format!("SELECT count(*) FROM information_schema.INNODB_LOCK_WAITS WHERE requesting_trx_id = {id}");
    for is_killed in [true, false] {
        alter.send("ALTER TABLE t ADD x INT DEFAULT 7 FIRST, SORT KEY (n)");
        wait_until("the wait is listed", || satisfies(other.ok(&waits), |found| found == "1"));
        // Other writers do not queue after it.
        other.ok("BEGIN; UPDATE t SET n = n + 1 WHERE id = 2; COMMIT");
        holder.ok(&if is_killed { format!("KILL QUERY {id}") } else { "COMMIT".to_owned() });
        assert_eq!(alter.result().starts_with("error"), is_killed);
    }
    assert_eq!(holder.ok("SELECT sum(x), sum(n) FROM t"), "21 3");
    // A running write is never overtaken, however long it waits for the holder.
    holder.ok("BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE");
    other.send("UPDATE t SET n = 5 WHERE id = 1");
    let all_waits = "SELECT count(*) FROM information_schema.INNODB_LOCK_WAITS";
    wait_until("the write waits", || satisfies(alter.ok(all_waits), |found| found == "1"));
    alter.ok("SET ddl_wait_timeout = 20; SET lock_wait_timeout = 1");
    assert!(alter.run("ALTER TABLE t SORT KEY (id)").starts_with("error 1205"));
    holder.ok("COMMIT");
    assert!(!other.result().starts_with("error"));
    // An idle transaction is, since its client may be waiting for the statement.
    holder.ok("BEGIN; DELETE FROM t");
    alter.ok("ALTER TABLE t SORT KEY (id)");
    assert!(holder.run("COMMIT").starts_with("error 1213"));
    holder.ok("DROP TABLE t");
}

#[test]
fn the_wait_is_visible_cancellable_and_bounded() {
    on_server(&[], |address| check_waits(address, address));
    let cluster = LinkedCluster::start(2, 1, "PARTITIONS 2", &[]);
    check_waits(&cluster.mysql_address(0), &cluster.mysql_address(1));
    check_waits(&cluster.mysql_address(1), &cluster.mysql_address(0));
}
