//! ALTER TABLE waits for open transactions, which then commit.

use std::sync::atomic::{AtomicU64, Ordering};

use stoa_engine::Session;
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
        ];
        alongside(session, &round.repeat(2), &[&alone, &writes, &reads_first]);
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), [commits.into_inner().to_string()]);
    });
}

/// The arguments are the addresses of MySQL ports.
fn check_waits(of_holder: &str, of_alter: &str) {
    let [mut holder, mut other, mut alter] = [of_holder, of_holder, of_alter].map(|at| Connection::new(at, "root"));
    let id = alter.ok(&format!("{TABLE}; {PATIENT}; SELECT connection_id()"));
    holder.ok("BEGIN; UPDATE t SET n = 1 WHERE id = 1");
    let waits = format!("SELECT count(*) FROM information_schema.INNODB_LOCK_WAITS WHERE requesting_trx_id = {id}");
    for is_killed in [true, false] {
        alter.send("ALTER TABLE t ADD x INT DEFAULT 7 FIRST");
        wait_until("the wait is listed", || satisfies(other.ok(&waits), |found| found == "1"));
        // Other writers do not queue after it.
        other.ok("BEGIN; UPDATE t SET n = n + 1 WHERE id = 2; COMMIT");
        holder.ok(&if is_killed { format!("KILL QUERY {id}") } else { "COMMIT".to_owned() });
        assert_eq!(alter.result().starts_with("error"), is_killed);
    }
    assert_eq!(holder.ok("SELECT sum(x), sum(n) FROM t"), "21 3");
    holder.ok("BEGIN; DELETE FROM t");
    alter.ok("SET ddl_wait_timeout = 20; ALTER TABLE t DROP x");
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
