//! Users: logins and privileges, on a server and on every coordinator.

use stoa_client::{Cancelled, Client, Login, Options, Security};

use crate::deployments::{Deployment, create_user, on_both};

on_both!(users_do_what_was_granted, privileges_are_granted_and_revoked_one_by_one, sequences_temporary_tables_and_accounts);

fn users_do_what_was_granted(users: &mut Deployment) {
    let tables = "CREATE TABLE t (a BIGINT); CREATE TABLE s (a BIGINT); CREATE VIEW v AS SELECT a + 1 AS b FROM s";
    users.set_up(&format!("{tables}; INSERT INTO t VALUES (1); INSERT INTO s VALUES (41); CREATE DATABASE other"));
    users.fails("root", "SELECT 1", "for user 'root'");
    users.ok(
        "boss",
        "CREATE USER ada IDENTIFIED WITH mysql_native_password BY 'of ada'; GRANT SELECT ON t TO ada; GRANT SELECT ON v TO ada",
    );

    assert_eq!(users.ok("ada", "SELECT * FROM t"), "1");
    // A view shows what it shows, and no more of what is behind it.
    assert_eq!(users.ok("ada", "SELECT * FROM v"), "42");
    let no = |sql: &str, what: &str| users.fails("ada", sql, what);
    no("SELECT * FROM s", "may not use SELECT on stoa.s; run GRANT SELECT ON stoa.s TO 'ada'");
    no("SELECT a FROM t WHERE a IN (SELECT a FROM s)", "may not use SELECT on stoa.s");
    no("WITH x AS (SELECT * FROM s) SELECT * FROM x", "may not use SELECT on stoa.s");
    // Temporary relations neither change a stored view nor lend their privileges to the table that they hide.
    let hidden = "CREATE TEMPORARY VIEW s AS SELECT 1 AS a";
    assert!(users.ok("ada", &format!("{hidden}; SELECT * FROM v")).ends_with("42"));
    no(&format!("{hidden}; SELECT * FROM public.s"), "may not use SELECT on stoa.s");
    no("EXPLAIN SELECT * FROM s", "may not use SELECT on stoa.s");
    no("CREATE VIEW w AS SELECT * FROM s", "may not use CREATE on stoa.*");
    // A temporary view has the rights of its session, also when a name in it comes to mean another table.
    assert!(users.ok("ada", "CREATE TEMP VIEW w AS SELECT b FROM v; SELECT * FROM w").ends_with("42"));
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
    assert_eq!(users.ok("ada", "SHOW GRANTS").matches("GRANT").count(), 2);
    lists_name_what_one_may_use(users);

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
    users.fails("ada", "SELECT 1", "for user 'ada'");
    users.ok("boss", "SET PASSWORD FOR ada = 'of ada'; DROP USER ada");
    users.fails("ada", "SELECT 1", "for user 'ada'");
}

/// `ada` may read a table and a view; `eve` may do nothing.
fn lists_name_what_one_may_use(users: &Deployment) {
    users.ok("boss", &create_user("eve"));
    let names = |user: &str, list: &str| users.connect(user).ok(list).replace("information_schema", "").trim().to_owned();
    for (user, databases, tables) in [("boss", "other stoa", "s t v"), ("ada", "stoa", "t v"), ("eve", "", "")] {
        assert_eq!(names(user, "SHOW DATABASES"), databases, "{user}");
        assert_eq!(users.ok(user, "SHOW DATABASES").contains("other"), user == "boss");
        assert_eq!(
            users.ok(user, "SHOW TABLES").split(' ').filter(|word| ["s", "t", "v"].contains(word)).collect::<Vec<_>>().join(" "),
            tables
        );
    }
    if users.cluster().is_some() {
        assert!(users.ok("ada", "SHOW PARTITIONS").starts_with("0 "));
    }
    users.fails("ada", "SHOW PARTITIONS ON other", "may not use SELECT on other.*");
    users.fails("eve", "SHOW PARTITIONS", "may not use SELECT on stoa.*");
    let error = users.run("eve", "SELECT * FROM tt").unwrap_err();
    assert!(error.contains("tt' does") && !error.contains("did you mean"), "{error}");
    users.ok("boss", "DROP USER eve");
}

/// Each privilege allows its statements, on a table or in a whole database, and no longer than it is granted.
fn privileges_are_granted_and_revoked_one_by_one(users: &mut Deployment) {
    let tables = "CREATE TABLE t (a BIGINT PRIMARY KEY, b BIGINT); CREATE TABLE s (a BIGINT PRIMARY KEY, b BIGINT)";
    users.set_up(&format!("{tables}; INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); INSERT INTO s VALUES (1, 1)"));
    users.ok("boss", "CREATE USER ada IDENTIFIED WITH mysql_native_password BY 'of ada'; GRANT SELECT ON stoa.* TO ada");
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
        users.ok("ada", &on("t"));
        no("s");
        users.ok("boss", &format!("REVOKE {privileges} ON t FROM ada"));
        no("t");
        // Of the whole database.
        users.ok("boss", &format!("GRANT {privileges} ON stoa.* TO ada"));
        users.ok("ada", &on("t"));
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
    users.ok("ada", "CREATE TABLE made (a BIGINT)");
    users.ok("ada", "CREATE VIEW seen AS SELECT a FROM made; DROP VIEW seen; DROP TABLE made");
    // CREATE TABLE AS needs CREATE in the target's database, and SELECT in the source's.
    let copy = "CREATE TABLE far.copied AS SELECT a FROM s";
    users.ok("boss", "CREATE DATABASE far");
    users.fails("ada", copy, "may not use CREATE on far.");
    users.ok("boss", "REVOKE SELECT ON stoa.* FROM ada; GRANT CREATE, SELECT ON far.* TO ada");
    users.ok("ada", "CREATE TABLE far.s (a BIGINT)");
    users.fails("ada", copy, "may not use SELECT on stoa.s");
    users.ok("boss", "GRANT SELECT ON stoa.* TO ada");
    users.ok("ada", copy);
    users.fails("ada", "CREATE OR REPLACE TABLE far.copied AS SELECT a FROM s", "may not use DROP on far.");
    users.fails("ada", "CREATE DATABASE d", "may not use CREATE on d.*");
    users.ok("boss", "GRANT CREATE ON *.* TO ada");
    users.ok("ada", "CREATE DATABASE d");
    users.fails("ada", "DROP DATABASE d", "may not use DROP on d.*");
    users.ok("boss", "GRANT DROP ON d.* TO ada");
    users.ok("ada", "DROP DATABASE d");
    users.ok("boss", "REVOKE ALL ON stoa.* FROM ada");
    users.fails("ada", "SELECT * FROM s", "may not use SELECT on stoa.s");
}

/// `ada` connects to a follower and `bob` to the leader.
fn sequences_temporary_tables_and_accounts(users: &mut Deployment) {
    users.set_up("CREATE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, a INT); CREATE VIEW v AS SELECT 1 AS a");
    for user in ["ada", "bob"] {
        users.ok(
            "boss",
            &format!("CREATE USER {user} IDENTIFIED WITH mysql_native_password BY 'of {user}'; GRANT CREATE ON stoa.* TO {user}"),
        );
        users.ok("boss", &format!("GRANT INSERT ON t TO {user}"));
        users.ok(user, "INSERT INTO t (a) VALUES (1)");
        users.fails(user, "SELECT nextval('t_id_seq')", "may not use UPDATE");
        users.fails(user, "ALTER VIEW v AS SELECT 2 AS a", "may not use DROP");
        let own = "CREATE OR REPLACE TEMPORARY TABLE t (id SERIAL, a INT); INSERT INTO t (a) VALUES (1), (2)";
        let changes = "UPDATE t SET a = 5; DELETE FROM t WHERE id = 1; ALTER TABLE t ALTER COLUMN a TYPE BIGINT";
        let copy = "CREATE TEMPORARY TABLE u AS SELECT a FROM t; TRUNCATE t; DROP TABLE t; SELECT * FROM u";
        assert_eq!(users.ok(user, &format!("{own}; {changes}; {copy}")), "5");
        // A temporary table gives no privilege on the stored table that it hides.
        users.fails(user, &format!("{own}; CREATE OR REPLACE TABLE t (a INT)"), "may not use DROP");
        users.fails(user, &format!("{own}; DROP TABLE t; DELETE FROM t"), "may not use DELETE");
        users.fails(user, "CREATE TABLE u AS SELECT * FROM `t\u{1}1`", "reserved");
    }
    sessions_end_with_their_account(users);
    passwords_are_not_recorded(users);
}

fn sessions_end_with_their_account(users: &Deployment) {
    let session = std::cell::RefCell::new(users.connect("bob"));
    let client = users.cluster().map(|cluster| {
        let login = Login { user: "bob".into(), password: "of bob".into(), ..Login::default() };
        Client::connect(&Options { addresses: vec![cluster.address(0)], login, security: Security::new(String::new()) }).unwrap()
    });
    let run = |sql| match &client {
        Some(client) => client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).map(drop).map_err(|failure| failure.message),
        None => Some(session.borrow_mut().run(sql)).filter(|result| result.starts_with("error")).map_or(Ok(()), Err),
    };
    run("ALTER USER bob IDENTIFIED BY 'changed'").unwrap();
    run("SELECT 1").unwrap();
    users.ok("boss", &format!("DROP USER bob; {}; GRANT ALL ON t TO bob", create_user("bob")));
    users.ok("bob", "SELECT a FROM t WHERE id = 1");
    for sql in ["SELECT a FROM t WHERE id = 1", "ALTER USER bob IDENTIFIED BY 'taken'"] {
        assert!(run(sql).unwrap_err().contains("was dropped"), "{sql}");
    }
}

fn passwords_are_not_recorded(users: &Deployment) {
    for sql in ["CREATE USER u IDENTIFIED 'sesame'", "CREATE USER u 'sesame'", "ALTER USER bob IDENTIFED BY 'sesame'"] {
        users.fails("boss", sql, "expected");
    }
    let recorded =
        users.ok("boss", "SELECT left(info, 200), left(error, 200) FROM information_schema.STATEMENTS") + &users.logs();
    assert!(recorded.contains("with a password") && !recorded.contains("sesame"), "{recorded}");
}
