//! SQL functions on a cluster: privileges, plans, restarts and backups. `slt/sql_functions.slt` has their semantics.

use crate::backup_location::backup_location;
use crate::nodes::{Cluster, text};

/// The last line of the result, or the error.
fn run(cluster: &Cluster, user: &str, sql: &str) -> Result<String, String> {
    let mut command = cluster.command_at(&cluster.address(0), &["sql", "--format", "csv", "-c", sql]);
    let output = command.env("STOA_USER", user).env("STOA_PASSWORD", "secret").output().unwrap();
    let last = String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned();
    if output.status.success() { Ok(last) } else { Err(text(&output)) }
}

#[test]
fn calls_need_execute_and_read_with_the_rights_of_the_definer() {
    let cluster = Cluster::with(1, 1);
    cluster.ok("CREATE TABLE t (owner TEXT, note TEXT); INSERT INTO t VALUES ('boss', 'private'), ('ada', '7')");
    cluster.ok("CREATE USER boss IDENTIFIED BY 'secret'");
    let ok = |user: &str, sql: &str| run(&cluster, user, sql).unwrap();
    let denied = |sql: &str, missing: &str| {
        let error = run(&cluster, "ada", sql).unwrap_err();
        assert!(error.contains(&format!("may not use {missing}")), "{sql}: {error}");
    };
    ok(
        "boss",
        "CREATE USER ada IDENTIFIED BY 'secret'; CREATE TABLE other (a INT); GRANT SELECT ON other TO ada;
         CREATE FUNCTION direct() RETURNS INT SQL SECURITY INVOKER RETURN (SELECT count(*) FROM t);
         CREATE FUNCTION mine() RETURNS TABLE AS RETURN SELECT note, direct() AS n FROM t WHERE owner = user()",
    );
    let (call, listed) = ("SELECT * FROM mine() WHERE note::INT > 0", "SELECT count(*) FROM information_schema.routines");
    assert_eq!(ok("ada", listed), "0");
    ok("boss", "GRANT CREATE ON stoa.* TO ada");
    for sql in [call, "SHOW CREATE FUNCTION mine", "CREATE VIEW v AS SELECT * FROM mine()"] {
        denied(sql, "EXECUTE on function stoa.mine");
    }

    ok("boss", "GRANT EXECUTE ON FUNCTION mine TO ada; GRANT EXECUTE ON FUNCTION direct TO ada");
    assert_eq!([call, listed].map(|sql| ok("ada", sql)), ["7,2", "2"]);
    for sql in ["SELECT direct()", "EXPLAIN SELECT * FROM mine()", "CREATE FUNCTION f() RETURNS TABLE AS RETURN SELECT * FROM t"]
    {
        denied(sql, "SELECT on stoa.t");
    }
    denied("CREATE FUNCTION f() RETURNS INT RETURN direct()", "SELECT on stoa.t");
    denied("/* dialect: mysql */ CREATE FUNCTION f() RETURNS INT RETURN later()", "EXECUTE on function stoa.later");
    denied("CREATE OR REPLACE FUNCTION direct() RETURNS INT RETURN 1", "ALTER ROUTINE");
    denied("DROP FUNCTION direct", "ALTER ROUTINE");

    // The plan is cached by now. Replacing a function keeps its grants, and dropping it does not.
    ok("boss", "REVOKE EXECUTE ON FUNCTION mine FROM ada");
    denied(call, "EXECUTE");
    ok("boss", "CREATE OR REPLACE FUNCTION direct() RETURNS INT RETURN 5");
    assert_eq!(ok("ada", "SELECT direct()"), "5");
    ok("boss", "DROP FUNCTION direct; CREATE FUNCTION direct() RETURNS INT RETURN 6");
    denied("SELECT direct()", "EXECUTE");
}

#[test]
fn functions_are_planned_inline_and_survive_a_restart_and_a_backup() {
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().unwrap());
    let place = backup_location(&folder);
    cluster.ok("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20);
                CREATE FUNCTION row_of(wanted BIGINT) RETURNS TABLE AS RETURN SELECT n FROM t WHERE id = wanted");
    assert_eq!(cluster.ok("EXPLAIN SELECT n FROM row_of(2)"), cluster.ok("EXPLAIN SELECT n FROM t WHERE id = 2"));

    cluster.ok(&format!("BACKUP DATABASE stoa TO '{place}'; UPDATE t SET n = 0"));
    cluster.ok(&format!("RESTORE DATABASE stoa AS copied FROM '{place}'"));
    cluster.stop();
    cluster.start_again();
    assert_eq!(cluster.ok("SELECT a.n, b.n AS m FROM row_of(2) a, copied.row_of(2) b"), "n,m\n0,20\n");
}
