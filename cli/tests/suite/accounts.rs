//! Roles, column privileges, grant options, account options and the audit log, on a server and on a cluster.

use stoa_testing::wait_until;

use crate::deployments::{Deployment, Server, create_user, on_both};
use crate::isolation::connection::Connection;

on_both!(
    roles_and_delegation,
    current_role_is_that_of_the_session,
    column_privileges,
    logins_and_their_audit,
    grants_follow_their_objects,
    routine_privileges,
    sequences_of_other_databases,
    temporary_tables_are_optimized_without_a_grant
);

/// Runs lines of `user: statements => result` in one session of each user. An error is given by its number and a part of its message.
pub fn script(deployment: &Deployment, lines: &str) {
    let mut sessions = std::collections::BTreeMap::new();
    let mut wrong = vec![];
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (user, rest) = line.split_once(": ").unwrap();
        let (sql, expected) = rest.split_once(" => ").unwrap_or((rest, ""));
        let result = sessions.entry(user).or_insert_with(|| deployment.connect(user)).run(sql);
        let is_right = match expected.strip_prefix("error ").and_then(|error| error.split_at_checked(4)) {
            Some((number, words)) => result.starts_with(&format!("error {number}")) && result.contains(words.trim()),
            None => result == expected,
        };
        wrong.extend((!is_right).then(|| format!("{line}\n    but: {result}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

pub fn set_up(deployment: &Deployment, sql: &str) {
    deployment.set_up(sql);
    deployment.ok("boss", &format!("{}; {}", create_user("ada"), create_user("bob")));
}

fn roles_and_delegation(deployment: &mut Deployment) {
    set_up(deployment, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1); CREATE VIEW v AS SELECT 1 AS a");
    script(
        deployment,
        "boss: CREATE ROLE reader, 'staff'@'%'; GRANT SELECT ON t TO reader; GRANT reader TO staff; GRANT staff TO ada, bob
        boss: GRANT staff TO reader => error 1105 cycle
        ada: SELECT a FROM t => error 1142
        ada: SELECT current_role() => NONE
        ada: SET ROLE reader => error 3530
        ada: SET ROLE ALL; SELECT a, current_role() FROM t => 1 `staff`@`%`
        ada: SHOW GRANTS => GRANT SELECT ON `stoa`.`t` TO `ada`@`%` GRANT `staff`@`%` TO `ada`@`%`
        ada: SELECT role_name FROM information_schema.enabled_roles => staff
        ada: SELECT grantee, role_name FROM information_schema.applicable_roles ORDER BY 1 => ada staff staff reader
        ada: SELECT a FROM t => 1
        boss: REVOKE reader FROM staff
        ada: SELECT a FROM t => error 1142
        boss: GRANT reader TO staff
        ada: SET DEFAULT ROLE ALL TO CURRENT_USER; SET ROLE NONE; SELECT a FROM t => error 1142
        ada: SET ROLE DEFAULT; SELECT a FROM t => 1
        ada: SET DEFAULT ROLE ALL TO bob => error 1142
        ada: GRANT staff TO boss => error 1142
        ada: GRANT SELECT ON t TO bob => error 1142
        ada: SHOW GRANTS FOR bob => error 1142
        boss: SHOW GRANTS FOR `bob`@`%` USING staff => GRANT SELECT ON `stoa`.`t` TO `bob`@`%` GRANT `staff`@`%` TO `bob`@`%`
        boss: GRANT staff TO ada WITH ADMIN OPTION; GRANT USAGE ON t TO reader WITH GRANT OPTION
        ada: REVOKE staff FROM bob; GRANT SELECT ON t TO bob
        ada: GRANT INSERT ON t TO ada => error 1142 INSERT
        ada: GRANT ALL ON t TO ada => error 1142
        ada: GRANT SELECT ON stoa.* TO ada => error 1142
        bob: SELECT a FROM t => 1
        boss: SELECT grantee, is_grantable FROM information_schema.table_privileges ORDER BY 1 => 'bob'@'%' NO 'reader'@'%' YES
        bob: SELECT user FROM mysql.user => bob
        boss: SELECT count(*) FROM mysql.user WHERE user <> 'root' => 5
        boss: GRANT SELECT ON v TO bob, nobody => error 1105 does not exist
        bob: SHOW CREATE VIEW v => error 1142
        bob: SELECT count(*) FROM information_schema.processlist WHERE user = 'boss' => 0
        boss: GRANT PROCESS, SHOW VIEW, INDEX, CREATE TEMPORARY TABLES, EXECUTE ON *.* TO bob
        bob: SELECT count(*) > 0 FROM information_schema.processlist WHERE user = 'boss' => 1
        bob: CREATE INDEX i ON t (a); DROP INDEX i ON t; CREATE TEMPORARY TABLE own (a INT)
        bob: ALTER TABLE t ADD b INT => error 1142
        bob: CREATE TABLE u (a INT) => error 1142
        bob: SELECT * FROM v => error 1142
        boss: GRANT TRIGGER ON *.* TO bob => error 1235
        boss: REVOKE ALL PRIVILEGES, GRANT OPTION FROM bob; SHOW GRANTS FOR bob => GRANT USAGE ON *.* TO `bob`@`%`",
    );
    deployment.restart();
    script(
        deployment,
        "ada: SELECT a FROM t => 1 \n boss: DROP ROLE staff; CREATE ROLE staff \n ada: SELECT a FROM t => error 1142",
    );
}

fn routine_privileges(deployment: &mut Deployment) {
    set_up(deployment, "SELECT 1");
    script(
        deployment,
        "boss: GRANT CREATE VIEW ON stoa.* TO ada; GRANT CREATE ROUTINE ON stoa.* TO bob
        ada: CREATE FUNCTION f() RETURNS INT RETURN 1 => error 1142
        bob: CREATE VIEW v AS SELECT 1 AS one => error 1142
        bob: CREATE FUNCTION f() RETURNS INT RETURN 1
        bob: CREATE OR REPLACE FUNCTION f() RETURNS INT RETURN 2 => error 1142
        boss: GRANT ALTER ROUTINE ON stoa.* TO bob
        bob: CREATE OR REPLACE FUNCTION f() RETURNS INT RETURN 2
        boss: SELECT f() => 2",
    );
}

fn column_privileges(deployment: &mut Deployment) {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, secret INT DEFAULT 7, at TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP)";
    set_up(deployment, &format!("{table}; INSERT INTO t (id, a) VALUES (1, 10)"));
    script(
        deployment,
        "boss: GRANT SELECT (id, a), INSERT (id, a), UPDATE (a), DELETE ON t TO ada; GRANT CREATE ON stoa.* TO ada
        boss: SHOW GRANTS FOR ada => GRANT CREATE ON `stoa`.* TO `ada`@`%` GRANT SELECT (`a`, `id`), INSERT (`a`, `id`), UPDATE (`a`), DELETE ON `stoa`.`t` TO `ada`@`%`
        boss: GRANT SELECT (missing) ON t TO ada => error 1105 does not exist
        boss: SELECT secret FROM t WHERE id = 1 => 7
        ada: SELECT secret FROM t WHERE id = 1 => error 1143 secret
        ada: SELECT a FROM t WHERE id = 1 => 10
        ada: SELECT count(*) FROM t => 1
        ada: SELECT a FROM t WHERE id = 1 FOR UPDATE => 10
        ada: SELECT * FROM t => error 1143
        ada: SELECT t FROM t => error 1143
        ada: SELECT COLUMNS('sec') FROM t => error 1143
        ada: SELECT a FROM t WHERE secret = 7 => error 1143
        ada: SELECT a FROM t ORDER BY secret => error 1143
        ada: SELECT 1 FROM t GROUP BY secret => error 1143
        ada: SELECT 1 FROM t JOIN (SELECT 7 AS secret) s USING (secret) => error 1143
        ada: SELECT 1 FROM t NATURAL JOIN t u => error 1143
        ada: SELECT z FROM t x (p, q, z) => error 1143
        ada: SELECT (SELECT t.secret) FROM t => error 1143
        ada: CREATE TABLE c AS SELECT secret FROM t => error 1143
        ada: CREATE VIEW v AS SELECT a FROM t => error 1142
        ada: EXPLAIN SELECT a FROM t => error 1142
        ada: SELECT column_name FROM information_schema.columns WHERE table_name = 't' => id a
        ada: SELECT count(*) FROM information_schema.column_privileges => 5
        ada: UPDATE t SET a = a + 1 WHERE id = 1; INSERT INTO t (id, a) VALUES (2, 20)
        ada: INSERT INTO t (id, a) VALUES (2, 21) ON DUPLICATE KEY UPDATE a = VALUES(a)
        ada: INSERT INTO t (id, a) VALUES (2, 21) ON DUPLICATE KEY UPDATE secret = VALUES(secret) => error 1143
        ada: INSERT INTO t (id, a) VALUES (2, 21) ON DUPLICATE KEY UPDATE a = secret => error 1143
        ada: INSERT INTO t VALUES (3, 3, 3, NULL) => error 1143
        ada: UPDATE t SET secret = 1 => error 1143
        ada: UPDATE t SET a = secret => error 1143
        ada: UPDATE t SET a = 1 RETURNING * => error 1143
        ada: DELETE FROM t WHERE secret = 7 => error 1143
        ada: DELETE FROM t ORDER BY secret LIMIT 1 => error 1143
        ada: MERGE INTO t USING (SELECT 1 AS k) s ON secret = k WHEN MATCHED THEN DELETE => error 1143
        ada: LOAD DATA LOCAL INFILE '3' INTO TABLE t (id)
        ada: DELETE FROM t WHERE id = 2 RETURNING a => 21
        boss: ALTER TABLE t RENAME COLUMN a TO b; ALTER TABLE t RENAME COLUMN secret TO a
        ada: SELECT b FROM t WHERE id = 1 => 11
        ada: SELECT a FROM t WHERE id = 1 => error 1143
        boss: ALTER TABLE t DROP b, ADD b INT => error 1105 column privileges
        boss: ALTER TABLE t MODIFY b TEXT; RENAME TABLE t TO u
        ada: SELECT b FROM u WHERE id = 1 => 11
        boss: ALTER TABLE u DROP b; ALTER TABLE u ADD b INT
        ada: SELECT b FROM u WHERE id = 1 => error 1143
        ada: SELECT id FROM u WHERE id = 1 => 1
        boss: REVOKE SELECT (id) ON u FROM ada
        ada: SELECT id FROM u WHERE id = 1 => error 1142",
    );
}

fn current_role_is_that_of_the_session(deployment: &mut Deployment) {
    set_up(deployment, "CREATE TABLE t (role_name TEXT, a INT); INSERT INTO t VALUES ('NONE', 1), ('`staff`@`%`', 2)");
    script(
        deployment,
        "boss: CREATE ROLE staff; GRANT staff TO ada; GRANT SELECT ON t TO ada
        boss: CREATE ROW POLICY p ON t USING role_name = current_role() TO ALL
        ada: SELECT a FROM t => 1
        ada: SELECT current_role() => NONE
        ada: SET ROLE ALL
        ada: SELECT a FROM t => 2
        ada: SELECT current_role() => `staff`@`%`
        boss: CREATE TABLE d (s TEXT DEFAULT (current_role())) => error 1235 current_role() in a default",
    );
}

fn logins_and_their_audit(deployment: &mut Deployment) {
    set_up(deployment, "SELECT 1");
    let mut boss = deployment.connect("boss");
    let refusal = |user: &str, password: &str| deployment.log_in(user, password).err().unwrap_or_default();
    boss.ok("ALTER USER ada IDENTIFIED BY 'sesame' RETAIN CURRENT PASSWORD");
    assert_eq!([refusal("ada", "sesame"), refusal("ada", "of ada")], ["", ""]);
    deployment.connect("ada").ok("ALTER USER USER() DISCARD OLD PASSWORD; SET PASSWORD = 'open sesame'");
    assert!(refusal("ada", "of ada").starts_with("error 1045") && refusal("ada", "sesame").starts_with("error 1045"));

    boss.ok("ALTER USER ada WITH MAX_USER_CONNECTIONS 1 ACCOUNT LOCK");
    let create = boss.ok("SHOW CREATE USER ada");
    boss.ok(&format!("DROP USER ada; {create}"));
    assert!(refusal("ada", "open sesame").starts_with("error 3118"), "{create}");
    boss.ok("ALTER USER ada ACCOUNT UNLOCK");
    let mut first = wait_until("earlier connections are closed", || deployment.log_in("ada", "open sesame"));
    assert!(refusal("ada", "open sesame").starts_with("error 1226"));
    assert!(first.run("ALTER USER ada WITH MAX_USER_CONNECTIONS 0").starts_with("error 1142"));
    drop(first);
    wait_until("the connection is closed", || deployment.log_in("ada", "open sesame").map(drop));
    boss.ok("ALTER USER bob ACCOUNT LOCK");
    deployment.fails("bob", "SELECT 1", "Account is locked");
    assert!(boss.run("ALTER USER boss ACCOUNT LOCK").contains("last cluster administrator"));

    assert!(refusal("x\nforged", "sesame").starts_with("error 1045"));
    let logs = deployment.logs();
    assert!(!logs.contains("sesame") && !logs.contains("argon2") && !logs.contains("\nforged"), "{logs}");
    for line in [
        r#"login user="boss" client="127.0.0.1" port="MySQL""#,
        r#"login failed user="ada" client="127.0.0.1" port="MySQL""#,
        r#"login failed user="bob" client="127.0.0.1""#,
        r#"outcome="denied" sql="ALTER USER ada WITH MAX_USER_CONNECTIONS 0" accounts="ada" client="127.0.0.1""#,
    ] {
        assert!(logs.contains(line), "{line}: {logs}");
    }
    assert!(logs.lines().filter(|line| line.contains(" DDL ")).all(|line| line.matches("client=").count() <= 1), "{logs}");
}

fn grants_follow_their_objects(deployment: &mut Deployment) {
    set_up(
        deployment,
        "CREATE TABLE t AS SELECT 1 AS a; CREATE TABLE u AS SELECT 2 AS a; CREATE DATABASE d; CREATE TABLE d.t (a INT)",
    );
    script(
        deployment,
        "boss: CREATE ROLE r; GRANT r TO bob; SET DEFAULT ROLE r TO bob; GRANT SELECT ON t TO ada, r; GRANT SELECT ON d.* TO ada, r
        boss: RENAME TABLE t TO x, u TO t, x TO u
        ada: SELECT a FROM u => 1
        bob: SELECT a FROM u => 1
        bob: SELECT a FROM t => error 1142
        boss: CREATE OR REPLACE TABLE u AS SELECT 3 AS a
        bob: SELECT a FROM u => 3
        boss: DROP TABLE u; CREATE TABLE u (a INT); DROP DATABASE d; CREATE DATABASE d; CREATE TABLE d.t (a INT)
        ada: SELECT a FROM u => error 1142
        bob: SELECT a FROM d.t => error 1142
        bob: SELECT count(*) FROM information_schema.schemata WHERE schema_name = 'd' => 0",
    );
    assert_eq!(deployment.connect("boss").ok("SHOW GRANTS FOR r").matches("-- in the recycle bin").count(), 2);
    deployment.restart();
    script(
        deployment,
        "boss: REVOKE SELECT ON u FROM ada; DROP TABLE u PURGE; UNDROP TABLE u; UNDROP DATABASE d AS e
        ada: SELECT a FROM u => error 1142
        bob: SELECT a FROM u => 3
        ada: SELECT count(*) FROM e.t => 0
        boss: DROP TABLE u PURGE; DROP DATABASE e PURGE; SHOW GRANTS FOR r => GRANT USAGE ON *.* TO `r`@`%`",
    );
}

#[test]
fn root_of_a_server_has_its_option_until_a_password_is_stored() {
    let mut server = Server::start(&["--password", "first"]);
    let log_in = |server: &Server, user: &str, password: &str| Connection::with_password(&server.address, user, password);
    assert!(log_in(&server, "ada", "first").is_err());
    let mut root = log_in(&server, "root", "first").unwrap();
    root.ok(&format!("{}; CREATE TABLE t (a INT)", create_user("ada")));
    assert!(log_in(&server, "ada", "of ada").unwrap().run("SELECT * FROM t").starts_with("error 1142"));
    assert!(root.run("SHOW CREATE VIEW `\u{1}#ACCOUNTS`").starts_with("error") && root.ok("SHOW TABLES") == "t");

    server.restart(&["--password", "second"]);
    assert!(log_in(&server, "root", "first").is_err());
    log_in(&server, "root", "second").unwrap().ok("ALTER USER root IDENTIFIED WITH mysql_native_password BY 'stored'");
    server.restart(&["--password", "second"]);
    assert!(log_in(&server, "root", "second").is_err() && log_in(&server, "root", "stored").is_ok());

    // The owner of the directory needs no password.
    server.owner("ALTER USER root IDENTIFIED BY 'recovered'");
    assert!(log_in(&server, "root", "recovered").is_ok());
    assert!(server.owner("CREATE ROLE r; GRANT r TO root; SET ROLE r; SELECT current_role()").contains("`r`@`%`"));
    assert!(server.owner("SELECT current_role()").contains("NONE"));
}

fn sequences_of_other_databases(deployment: &mut Deployment) {
    set_up(deployment, "CREATE SEQUENCE s; CREATE DATABASE d; CREATE SEQUENCE d.s");
    script(
        deployment,
        "boss: SELECT setval('d.s', 40) => 40
        boss: SELECT nextval('d.s'), nextval('s') => 41 1
        boss: SELECT currval('D.S'), currval('stoa.s') => 41 1
        boss: SELECT max(nextval('d.s')) FROM generate_series(1, 2) => 43
        boss: CREATE SEQUENCE `d.own`; SELECT nextval('d.own') => 1
        boss: GRANT UPDATE ON s TO ada
        ada: SELECT nextval('d.s') => error 1142
        ada: SELECT setval('d.s', 1) => error 1142
        boss: GRANT UPDATE ON d.s TO ada
        ada: SELECT sign(nextval('d.s') - 43) => 1",
    );
}

fn temporary_tables_are_optimized_without_a_grant(deployment: &mut Deployment) {
    set_up(deployment, "CREATE TABLE t (a INT)");
    deployment.ok("boss", "GRANT CREATE TEMPORARY TABLES ON stoa.* TO ada");
    let mut ada = deployment.connect("ada");
    ada.ok("CREATE TEMPORARY TABLE t (a INT); INSERT INTO t VALUES (1); OPTIMIZE TABLE t FLUSH; DROP TEMPORARY TABLE t");
    assert!(ada.run("OPTIMIZE TABLE t").starts_with("error 1142"));
}
