//! Views that restrict the rows of a user, on every coordinator.

use crate::nodes::{Cluster, text};

/// The last line of the result, or the error.
fn run(cluster: &Cluster, coordinator: usize, user: &str, sql: &str) -> Result<String, String> {
    let sql = format!("/* dialect: mysql */ {sql}");
    let mut command = cluster.command_at(&cluster.address(coordinator), &["sql", "--format", "csv", "-c", &sql]);
    let output = command.env("STOA_USER", user).env("STOA_PASSWORD", "secret").output().unwrap();
    let last = String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned();
    if output.status.success() { Ok(last) } else { Err(text(&output)) }
}

/// A table with rows of the administrator `boss` and of `ada`, who has no privileges.
fn cluster(coordinators: u32) -> Cluster {
    let cluster = Cluster::with(coordinators, 1);
    cluster.ok("CREATE TABLE t (owner TEXT, note TEXT); INSERT INTO t VALUES ('boss', 'private'), ('ada', 'own')");
    cluster.ok("CREATE USER boss IDENTIFIED BY 'secret'");
    run(&cluster, 0, "boss", "CREATE USER ada IDENTIFIED BY 'secret'").unwrap();
    cluster
}

#[test]
fn forwarded_ddl_keeps_session_functions() {
    let cluster = cluster(3);
    for at in 0..3 {
        stoa_testing::wait_until("the coordinator knows the users", || run(&cluster, at, "ada", "SELECT 1").is_ok());
        let ok = |user: &str, sql: String| run(&cluster, at, user, &sql).unwrap();
        ok("boss", format!("CREATE VIEW v{at} AS SELECT note, found_rows() AS n FROM t WHERE owner = user()"));
        ok("boss", format!("GRANT SELECT ON v{at} TO ada"));
        assert_eq!(["boss", "ada"].map(|user| ok(user, format!("SELECT note FROM v{at}"))), ["private", "own"]);
        ok("boss", format!("SELECT * FROM t; CREATE TABLE c{at} AS SELECT * FROM v{at}"));
        ok("boss", format!("SELECT * FROM t; ALTER TABLE c{at} ADD m INT DEFAULT (found_rows())"));
        assert_eq!(ok("boss", format!("SELECT * FROM c{at}")), "private,2,2");
    }
}

#[test]
fn plans_and_counters_need_select_on_the_tables_of_a_view() {
    let cluster = cluster(1);
    let ok = |user: &str, sql: &str| run(&cluster, 0, user, sql).unwrap();
    ok(
        "boss",
        "CREATE VIEW v AS SELECT * FROM t WHERE owner = 'ada'; CREATE VIEW w AS SELECT * FROM v; CREATE TABLE mine (note TEXT)",
    );
    ok("boss", "GRANT SELECT ON w TO ada; GRANT SELECT, INSERT, UPDATE, DELETE ON mine TO ada");
    let statements = [
        "EXPLAIN SELECT * FROM w",
        "EXPLAIN ANALYZE SELECT count(*) FROM w WHERE note LIKE 'pri%'",
        "EXPLAIN (OPTIMIZERS, FORMAT JSON) SELECT (SELECT max(note) FROM w)",
        "PROFILE SELECT * FROM w",
        "CREATE TEMPORARY VIEW x AS SELECT * FROM w; EXPLAIN SELECT * FROM x",
        "EXPLAIN ANALYZE INSERT INTO mine SELECT note FROM w",
        "EXPLAIN UPDATE mine SET note = (SELECT max(note) FROM w)",
        "EXPLAIN DELETE FROM mine WHERE note IN (SELECT note FROM w)",
    ];
    for sql in statements {
        let error = run(&cluster, 0, "ada", sql).unwrap_err();
        assert!(error.contains("may not use SELECT on stoa.t"), "{sql}: {error}");
    }
    // The history keeps only queries that take some time.
    ok("ada", "SELECT max(md5(concat(note, i))) FROM w, generate_series(1, 500000) g(i)");
    let history = "SELECT count(*), count(rows_read), count(blocks_skipped), count(profile) FROM information_schema.statements \
                   WHERE info LIKE '%md5%' AND info NOT LIKE '%statements%'";
    assert_eq!(["ada", "boss"].map(|user| ok(user, history)), ["1,0,0,0", "1,1,1,1"]);
    ok("boss", "GRANT SELECT ON t TO ada");
    for sql in statements {
        ok("ada", sql);
    }
}

#[test]
fn users_share_compiled_statements_but_not_privileges() {
    let cluster = cluster(1);
    let ok = |user: &str, sql: &str| run(&cluster, 0, user, sql).unwrap();
    ok("boss", "CREATE SQL SECURITY INVOKER VIEW v AS SELECT * FROM t; GRANT SELECT ON v TO ada");
    for (sql, privileges) in [
        ("SELECT note FROM t WHERE owner = 'ada'", "SELECT"),
        ("SELECT note FROM v WHERE owner = user()", "SELECT"),
        ("SELECT note FROM t WHERE owner = 'ada' FOR UPDATE", "SELECT|UPDATE"),
        ("UPDATE t SET note = 'new' WHERE owner = 'ada'", "SELECT|UPDATE"),
        ("INSERT INTO t VALUES ('eve', 'more')", "INSERT"),
        ("DELETE FROM t WHERE owner = 'eve'", "SELECT|DELETE"),
    ] {
        for missing in privileges.split('|') {
            ok("boss", &format!("GRANT {} ON t TO ada", privileges.replace('|', ", ")));
            ok("ada", sql);
            ok("boss", &format!("REVOKE {missing} ON t FROM ada"));
            ok("boss", sql);
            let error = run(&cluster, 0, "ada", sql).unwrap_err();
            assert!(error.contains("may not use"), "{sql} without {missing}: {error}");
        }
        ok("boss", &format!("GRANT {0} ON t TO ada; REVOKE {0} ON t FROM ada", privileges.replace('|', ", ")));
    }
}
