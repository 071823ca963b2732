//! Views that restrict the rows of a user, on a server and on every coordinator.

use crate::deployments::{Deployment, create_user, on_both};

on_both!(
    views_keep_session_functions,
    plans_and_counters_need_select_on_the_tables_of_a_view,
    users_share_compiled_statements_but_not_privileges
);

/// A table with rows of the administrator `boss` and of `ada`, who has no privileges.
fn set_up(deployment: &Deployment) {
    deployment.set_up("CREATE TABLE t (owner TEXT, note TEXT); INSERT INTO t VALUES ('boss', 'private'), ('ada', 'own')");
    deployment.ok("boss", &create_user("ada"));
}

/// On a cluster, the DDL of `ada` runs on a follower.
fn views_keep_session_functions(deployment: &mut Deployment) {
    set_up(deployment);
    deployment.ok("boss", "GRANT ALL ON stoa.* TO ada");
    for (creator, own) in [("boss", "private"), ("ada", "own")] {
        let ok = |user: &str, sql: String| deployment.connect(user).ok(&sql);
        ok(
            creator,
            format!(
                "CREATE VIEW v{creator} AS SELECT note, found_rows() AS n FROM t WHERE owner = substring_index(user(), '@', 1)"
            ),
        );
        assert_eq!(["boss", "ada"].map(|user| ok(user, format!("SELECT note FROM v{creator}"))), ["private", "own"]);
        ok(creator, format!("SELECT * FROM t; CREATE TABLE c{creator} AS SELECT * FROM v{creator}"));
        ok(creator, format!("SELECT * FROM t; ALTER TABLE c{creator} ADD m INT DEFAULT (found_rows())"));
        assert_eq!(ok(creator, format!("SELECT * FROM c{creator}")), format!("{own} 2 2"));
    }
}

fn plans_and_counters_need_select_on_the_tables_of_a_view(deployment: &mut Deployment) {
    set_up(deployment);
    let ok = |user: &str, sql: &str| deployment.ok(user, sql);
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
        let error = deployment.run("ada", sql).unwrap_err();
        assert!(error.contains("may not use SELECT on stoa.t"), "{sql}: {error}");
    }
    // The history keeps only queries that take some time.
    ok("ada", "SELECT max(md5(concat(note, i))) FROM w, generate_series(1, 500000) g(i)");
    let history = "SELECT count(*), count(rows_read), count(blocks_skipped), count(profile) FROM information_schema.statements \
                   WHERE info LIKE '%md5%' AND info NOT LIKE '%statements%'";
    assert_eq!(["ada", "boss"].map(|user| ok(user, history)), ["1 0 0 0", "1 1 1 1"]);
    ok("boss", "GRANT SELECT ON t TO ada");
    for sql in statements {
        ok("ada", sql);
    }
}

fn users_share_compiled_statements_but_not_privileges(deployment: &mut Deployment) {
    set_up(deployment);
    let ok = |user: &str, sql: &str| deployment.ok(user, sql);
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
            let error = deployment.run("ada", sql).unwrap_err();
            assert!(error.contains("may not use"), "{sql} without {missing}: {error}");
        }
        ok("boss", &format!("GRANT {0} ON t TO ada; REVOKE {0} ON t FROM ada", privileges.replace('|', ", ")));
    }
}
