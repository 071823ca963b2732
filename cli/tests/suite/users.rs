//! Users: logins and privileges, on every coordinator.

use std::process::Output;

use stoa_client::{Cancelled, Client, Login, Options, Security};
use stoa_testing::wait_until;

use crate::nodes::{Cluster, succeeded, text};

struct Users {
    cluster: Cluster,
}

impl Users {
    fn run(&self, user: &str, sql: &str) -> Output {
        // Whichever coordinator: what one grants the other one knows.
        let addresses = format!("{},{}", self.cluster.address(usize::from(user == "ada")), self.cluster.address(0));
        let mut command = self.cluster.command_at(&addresses, &["sql", "--format", "csv", "-c", sql]);
        command.env("STOA_USER", user).env("STOA_PASSWORD", format!("of {user}")).output().unwrap()
    }

    fn ok(&self, user: &str, sql: &str) -> String {
        let output = self.run(user, sql);
        assert!(output.status.success(), "{user}: {sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Succeeds, though perhaps a little later: a GRANT through one coordinator takes a while to reach the other.
    fn ok_soon(&self, user: &str, sql: &str) {
        wait_until(&format!("{user} may run {sql}"), || {
            succeeded(&self.run(user, sql)).inspect_err(|why| assert!(why.contains("permission denied"), "{user}: {sql}: {why}"))
        });
    }

    /// Fails with the words `what`; the catalog of another coordinator may be a little behind, and so is what it refuses.
    fn fails(&self, user: &str, sql: &str, what: &str) {
        let mut attempts = 0..50;
        let why = wait_until("the statement is refused", || {
            assert!(attempts.next().is_some(), "{user}: {sql} is still allowed");
            succeeded(&self.run(user, sql)).err()
        });
        assert!(why.contains(what), "{user}: {sql}: {why} instead of {what}");
    }
}

#[test]
fn users_do_what_was_granted() {
    let users = Users { cluster: Cluster::with(3, 1) };
    users.cluster.ok("CREATE TABLE t (a BIGINT); CREATE TABLE s (a BIGINT); CREATE VIEW v AS SELECT a + 1 AS b FROM s");
    users.cluster.ok("INSERT INTO t VALUES (1); INSERT INTO s VALUES (41); CREATE DATABASE other PARTITIONS 1");
    users.cluster.ok("CREATE USER boss IDENTIFIED BY 'of boss'");
    users.cluster.fails("SELECT 1", "password authentication failed for user 'root'");
    users.ok("boss", "CREATE USER ada IDENTIFIED BY 'of ada'; GRANT SELECT ON t TO ada; GRANT SELECT ON v TO ada");

    assert_eq!(users.ok("ada", "SELECT * FROM t"), "a\n1\n");
    // A view shows what it shows, and no more of what is behind it.
    assert_eq!(users.ok("ada", "SELECT * FROM v"), "b\n42\n");
    let no = |sql: &str, what: &str| users.fails("ada", sql, what);
    no("SELECT * FROM s", "may not use SELECT on stoa.s; run GRANT SELECT ON stoa.s TO 'ada'");
    no("SELECT a FROM t WHERE a IN (SELECT a FROM s)", "may not use SELECT on stoa.s");
    no("WITH x AS (SELECT * FROM s) SELECT * FROM x", "may not use SELECT on stoa.s");
    // Temporary relations neither change a stored view nor lend their privileges to the table that they hide.
    let hidden = "CREATE TEMPORARY VIEW s AS SELECT 1 AS a";
    assert!(users.ok("ada", &format!("{hidden}; SELECT * FROM v")).ends_with("b\n42\n"));
    no(&format!("{hidden}; SELECT * FROM public.s"), "may not use SELECT on stoa.s");
    no("EXPLAIN SELECT * FROM s", "may not use SELECT on stoa.s");
    no("CREATE VIEW w AS SELECT * FROM s", "may not use CREATE on stoa.*");
    // A temporary view has the rights of its session, also when a name in it comes to mean another table.
    assert!(users.ok("ada", "CREATE TEMP VIEW w AS SELECT b FROM v; SELECT * FROM w").ends_with("b\n42\n"));
    let hides = "CREATE TEMP VIEW s AS SELECT 1 AS a; CREATE TEMP VIEW w AS SELECT a FROM s";
    no(&format!("{hides}; DROP VIEW s; SELECT * FROM w"), "may not use SELECT on stoa.s");
    no("PIVOT s ON a", "may not use SELECT on stoa.s");
    no("INSERT INTO t VALUES (2)", "may not use INSERT on stoa.t");
    no("DROP TABLE t", "may not use DROP on stoa.t");
    no("DESCRIBE s", "may not use SELECT on stoa.s");
    no("CREATE DATABASE d", "may not use CREATE on d.*");
    no("DROP DATABASE other", "may not use DROP on other.*");
    no("SHOW LEAVES; ADD LEAF '127.0.0.1:9'", "may not use CLUSTER on *.*");
    no("GRANT ALL ON *.* TO ada", "may not use CLUSTER on *.*");
    no("CREATE USER eve", "may not use CLUSTER on *.*");
    assert_eq!(users.ok("ada", "SHOW GRANTS").lines().count(), 3);
    lists_name_what_one_may_use(&users);

    users.ok("boss", "GRANT INSERT ON stoa.* TO ada");
    users.ok("ada", "INSERT INTO t VALUES (2); SELECT sum(a) FROM t");
    no("INSERT INTO t SELECT a FROM s", "may not use SELECT on stoa.s");
    users.ok("boss", "REVOKE SELECT ON t FROM ada");
    no("SELECT * FROM t", "may not use SELECT on stoa.t");
    // INSERT does not need SELECT.
    users.ok("ada", "INSERT INTO t VALUES (3); INSERT INTO t VALUES (3 + 1); INSERT INTO t SELECT 5");
    no("INSERT INTO t SELECT a FROM t", "may not use SELECT on stoa.t");
    no("INSERT INTO t VALUES ((SELECT max(a) FROM t))", "may not use SELECT on stoa.t");
    users.fails("boss", "GRANT FLY ON t TO ada", "unknown privilege FLY");
    users.fails("boss", "DROP USER boss", "last cluster administrator");
    users.ok("ada", "ALTER USER ada IDENTIFIED BY 'another'");
    users.fails("ada", "SELECT 1", "password authentication failed for user 'ada'");
    users.ok("boss", "SET PASSWORD FOR ada = 'of ada'; DROP USER ada");
    users.fails("ada", "SELECT 1", "password authentication failed for user 'ada'");
}

/// `ada` may read a table and a view; `eve` may do nothing.
fn lists_name_what_one_may_use(users: &Users) {
    users.ok("boss", "CREATE USER eve IDENTIFIED BY 'of eve'");
    let names = |user: &str, list: &str| -> Vec<String> {
        users.ok(user, list).lines().skip(1).map(|line| line.split(',').next().unwrap().to_owned()).collect()
    };
    let seen: [(&str, &[&str], &[&str]); 3] =
        [("boss", &["other", "stoa"], &["s", "t", "v"]), ("ada", &["stoa"], &["t", "v"]), ("eve", &[], &[])];
    for (user, databases, tables) in seen {
        assert_eq!(names(user, "SHOW DATABASES"), databases, "{user}");
        assert_eq!(names(user, "SHOW TABLES"), tables, "{user}");
    }
    assert_eq!(names("ada", "SHOW PARTITIONS"), ["0"]);
    users.fails("ada", "SHOW PARTITIONS ON other", "may not use SELECT on other.*");
    users.fails("eve", "SHOW PARTITIONS", "may not use SELECT on stoa.*");
    let output = users.run("eve", "SELECT * FROM tt");
    assert!(text(&output).contains("table 'tt' does not exist") && !text(&output).contains("did you mean"), "{}", text(&output));
    users.ok("boss", "DROP USER eve");
}

/// Each privilege allows its statements, on a table or in a whole database, and no longer than it is granted.
#[test]
fn privileges_are_granted_and_revoked_one_by_one() {
    let users = Users { cluster: Cluster::with(2, 1) };
    users.cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b BIGINT); CREATE TABLE s (a BIGINT PRIMARY KEY, b BIGINT)");
    users.cluster.ok("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); INSERT INTO s VALUES (1, 1)");
    users.cluster.ok("CREATE USER boss IDENTIFIED BY 'of boss'");
    users.ok("boss", "CREATE USER ada IDENTIFIED BY 'of ada'; GRANT SELECT ON stoa.* TO ada");
    let cases = [
        ("UPDATE", "UPDATE {} SET b = b + 1 WHERE a = 1", "UPDATE"),
        ("DELETE", "DELETE FROM {} WHERE a = 3", "DELETE"),
        ("ALTER", "ALTER TABLE {} ADD COLUMN c# BIGINT", "ALTER"),
        ("ALTER", "OPTIMIZE TABLE {} FLUSH", "ALTER"),
        ("INSERT, DELETE", "REPLACE INTO {} (a, b) VALUES (1, 7)", "INSERT"),
        ("INSERT, UPDATE", "INSERT INTO {} (a, b) VALUES (1, 8) ON DUPLICATE KEY UPDATE b = 8", "INSERT"),
        ("DROP", "TRUNCATE TABLE {}", "DROP"),
    ];
    let number = std::cell::Cell::new(0);
    for (privileges, statement, lacks) in cases {
        let on = |table: &str| {
            number.set(number.get() + 1);
            statement.replace("{}", table).replace('#', &number.get().to_string())
        };
        let no = |table: &str| users.fails("ada", &on(table), &format!("may not use {lacks} on stoa.{table}"));
        no("t");
        users.ok("boss", &format!("GRANT {privileges} ON t TO ada"));
        users.ok_soon("ada", &on("t"));
        no("s");
        users.ok("boss", &format!("REVOKE {privileges} ON t FROM ada"));
        no("t");
        // Of the whole database.
        users.ok("boss", &format!("GRANT {privileges} ON stoa.* TO ada"));
        users.ok_soon("ada", &on("t"));
        users.ok("ada", &on("s"));
        users.ok("boss", &format!("REVOKE {privileges} ON stoa.* FROM ada"));
        no("s");
    }
    // Half of what a statement needs is not enough.
    users.ok("boss", "GRANT INSERT ON t TO ada");
    users.fails("ada", "REPLACE INTO t (a, b) VALUES (1, 7)", "may not use DELETE on stoa.t");
    users.fails("ada", "INSERT INTO t (a, b) VALUES (1, 8) ON DUPLICATE KEY UPDATE b = 8", "may not use UPDATE on stoa.t");
    // CREATE and DROP in a database, and the database itself.
    users.fails("ada", "CREATE TABLE made (a BIGINT)", "may not use CREATE on stoa.*");
    users.ok("boss", "GRANT CREATE, DROP ON stoa.* TO ada");
    users.ok_soon("ada", "CREATE TABLE made (a BIGINT)");
    users.ok("ada", "CREATE VIEW seen AS SELECT a FROM made; DROP VIEW seen; DROP TABLE made");
    // CREATE TABLE AS needs CREATE in the target's database, and SELECT in the source's.
    let copy = "CREATE TABLE far.copied AS SELECT a FROM s";
    users.ok("boss", "CREATE DATABASE far PARTITIONS 1");
    users.fails("ada", copy, "may not use CREATE on far.");
    users.ok("boss", "REVOKE SELECT ON stoa.* FROM ada; GRANT CREATE, SELECT ON far.* TO ada");
    users.ok_soon("ada", "CREATE TABLE far.s (a BIGINT)");
    users.fails("ada", copy, "may not use SELECT on stoa.s");
    users.ok("boss", "GRANT SELECT ON stoa.* TO ada");
    users.ok_soon("ada", copy);
    users.fails("ada", "CREATE OR REPLACE TABLE far.copied AS SELECT a FROM s", "may not use DROP on far.");
    users.fails("ada", "CREATE DATABASE d", "may not use CREATE on d.*");
    users.ok("boss", "GRANT CREATE ON *.* TO ada");
    users.ok_soon("ada", "CREATE DATABASE d PARTITIONS 1");
    users.fails("ada", "DROP DATABASE d", "may not use DROP on d.*");
    users.ok("boss", "GRANT DROP ON d.* TO ada");
    users.ok_soon("ada", "DROP DATABASE d");
    users.ok("boss", "REVOKE ALL ON stoa.* FROM ada");
    users.fails("ada", "SELECT * FROM s", "may not use SELECT on stoa.s");
}

/// `ada` connects to a follower and `bob` to the leader.
#[test]
fn sequences_temporary_tables_and_accounts() {
    let users = Users { cluster: Cluster::with(2, 1) };
    users.cluster.ok("CREATE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, a INT); CREATE VIEW v AS SELECT 1 AS a");
    users.cluster.ok("CREATE USER boss IDENTIFIED BY 'of boss'");
    for user in ["ada", "bob"] {
        users.ok("boss", &format!("CREATE USER {user} IDENTIFIED BY 'of {user}'; GRANT CREATE ON stoa.* TO {user}"));
        users.ok("boss", &format!("GRANT INSERT ON t TO {user}"));
        users.ok_soon(user, "INSERT INTO t (a) VALUES (1)");
        users.fails(user, "SELECT nextval('t_id_seq')", "may not use UPDATE");
        users.fails(user, "ALTER VIEW v AS SELECT 2 AS a", "may not use DROP");
        let own = "CREATE OR REPLACE TEMPORARY TABLE t (id SERIAL, a INT); INSERT INTO t (a) VALUES (1), (2)";
        let changes = "UPDATE t SET a = 5; DELETE FROM t WHERE id = 1; ALTER TABLE t ALTER COLUMN a TYPE BIGINT";
        let copy = "CREATE TEMPORARY TABLE u AS SELECT a FROM t; TRUNCATE t; DROP TABLE t; SELECT * FROM u";
        assert_eq!(users.ok(user, &format!("{own}; {changes}; {copy}")), "a\n5\n");
        // A temporary table gives no privilege on the stored table that it hides.
        users.fails(user, &format!("{own}; CREATE OR REPLACE TABLE t (a INT)"), "may not use DROP");
        users.fails(user, &format!("{own}; DROP TABLE t; DELETE FROM t"), "may not use DELETE");
        users.fails(user, "CREATE TABLE u AS SELECT * FROM \"t\u{1}1\"", "reserved");
    }
    sessions_end_with_their_account(&users);
    passwords_are_not_recorded(&users);
}

fn sessions_end_with_their_account(users: &Users) {
    let login = Login { user: "bob".into(), password: "of bob".into(), ..Login::default() };
    let options = Options { addresses: vec![users.cluster.address(0)], login, security: Security::new(String::new()) };
    let client = Client::connect(&options).unwrap();
    let run = |sql| client.execute(sql, &Cancelled::default(), &mut |_| Ok(()));
    run("ALTER USER bob IDENTIFIED BY 'changed'").unwrap();
    run("SELECT 1").unwrap();
    users.ok("boss", "DROP USER bob; CREATE USER bob IDENTIFIED BY 'of bob'; GRANT ALL ON t TO bob");
    users.ok("bob", "SELECT a FROM t WHERE id = 1");
    for sql in ["SELECT a FROM t WHERE id = 1", "ALTER USER bob IDENTIFIED BY 'taken'"] {
        assert!(run(sql).unwrap_err().message.contains("was dropped"), "{sql}");
    }
}

fn passwords_are_not_recorded(users: &Users) {
    for sql in ["CREATE USER u IDENTIFIED 'sesame'", "CREATE USER u 'sesame'", "ALTER USER bob IDENTIFED BY 'sesame'"] {
        users.fails("boss", sql, "expected");
    }
    let mut recorded = users.ok("boss", "SELECT info, error FROM information_schema.STATEMENTS");
    let files = std::fs::read_dir(users.cluster.path()).unwrap().map(|entry| entry.unwrap().path());
    recorded.extend(files.filter_map(|path| std::fs::read_to_string(path).ok()));
    assert!(recorded.contains("with a password") && !recorded.contains("sesame"), "{recorded}");
}
