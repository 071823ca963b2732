//! DDL on materialized views: privileges, open transactions and backups.

use stoa_engine::Session;

use super::{embedded_and_on_leaves, ok, open};
use crate::coordinators::leader;
use crate::nodes::{Cluster, text};

const TABLE: &str = "CREATE TABLE t (k INT, v INT); INSERT INTO t VALUES (1, 2), (1, 3)";
const VIEW: &str = "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT k, sum(v) AS s FROM t GROUP BY k";

#[test]
fn privileges_through_a_follower() {
    let cluster = Cluster::with(3, 1);
    let follower = cluster.address((leader(&cluster, &cluster.address(0)) + 1) % 3);
    let expect = |user: &str, sql: &str, succeeds: bool, expected: &str| {
        let mut command = cluster.command_at(&follower, &["sql", "--user", user, "--format", "csv", "-c", sql]);
        let output = command.env("STOA_PASSWORD", "secret").output().unwrap();
        assert!(output.status.success() == succeeds && text(&output).contains(expected), "{user}: {sql}: {}", text(&output));
        text(&output)
    };
    let as_root = |sql: &str| expect("root", sql, true, "");
    as_root(TABLE);
    as_root("CREATE USER root IDENTIFIED BY 'secret'");
    as_root("CREATE USER ada IDENTIFIED BY 'secret'; CREATE USER bob IDENTIFIED BY 'secret'; GRANT CREATE ON stoa.* TO ada");
    for privilege in ["SELECT", "ALTER"] {
        expect("ada", VIEW, false, &format!("may not use {privilege} on stoa.t"));
        as_root(&format!("GRANT {privilege} ON t TO ada"));
    }
    expect("ada", VIEW, true, "");
    expect("ada", VIEW, false, "may not use DROP on stoa.m");
    expect("ada", "SELECT * FROM m", false, "may not use SELECT on stoa.m");
    expect("ada", "SELECT k, sum(v) FROM t GROUP BY k", true, "1,5");
    // The reason could quote the view's definition.
    for (user, sees_reason) in [("root", true), ("ada", false)] {
        assert_eq!(expect(user, "EXPLAIN SELECT v FROM t", true, "Scan").contains("not used"), sees_reason);
    }
    // A replaced view keeps its grants.
    as_root(&format!("GRANT SELECT, DROP ON m TO bob; {VIEW}"));
    expect("bob", "SELECT * FROM m", true, "1,5");
    expect("bob", "SELECT k, sum(v) FROM t GROUP BY k", false, "may not use SELECT on stoa.t");
    expect("bob", "REFRESH MATERIALIZED VIEW m", false, "may not use ALTER on stoa.t");
    expect("bob", "DROP MATERIALIZED VIEW m", false, "may not use ALTER on stoa.t");
}

#[test]
fn open_transactions_survive_create_and_drop() {
    embedded_and_on_leaves(|session| {
        let writer = Session::new(session.store().separate().unwrap().unwrap_or_else(|| session.store()));
        ok(session, TABLE);
        for ddl in [VIEW, "DROP MATERIALIZED VIEW m", VIEW] {
            ok(&writer, "BEGIN; INSERT INTO t VALUES (1, 10)");
            ok(session, ddl);
            ok(&writer, "INSERT INTO t VALUES (1, 100); COMMIT");
        }
        assert_eq!(ok(session, "SELECT * FROM m"), ["1,335"]);
    });
}

#[test]
fn closing_refreshes_states_after_many_deletes() {
    let folder = tempfile::tempdir().unwrap();
    let run_and_close = |sql: &str| ok(&open(folder.path()), sql).concat();
    run_and_close(&format!("CREATE TABLE t AS SELECT v % 3 AS k, v FROM generate_series(1, 1000) g(v); {VIEW}"));
    run_and_close("DELETE FROM t WHERE v % 10 = 0");
    let profile = run_and_close("EXPLAIN ANALYZE SELECT * FROM m");
    assert!(profile.contains("from states, 0 corrected, 0 scanned"), "{profile}");
}

#[test]
fn a_restored_table_has_no_views() {
    let folder = tempfile::tempdir().unwrap();
    let (session, backups) = (open(&folder.path().join("data")), folder.path().join("backups"));
    ok(&session, &format!("{TABLE}; {VIEW}; BACKUP DATABASE TO '{0}'; RESTORE TABLE t AS u FROM '{0}'", backups.display()));
    assert_eq!(["t", "u"].map(|name| session.store().table(name).unwrap().materialized_views().len()), [1, 0]);
}
