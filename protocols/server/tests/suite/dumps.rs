//! Table locks and the other statements of dumps. `ci/mysql/dumps.py` runs the real tools, also on a cluster.

use crate::client::{Client, serve};
use crate::session_state::script;

/// Runs lines of `session statements => expected` in the sessions `a` and `b`, which never wait for a lock.
fn schedule(lines: &str) {
    let server = serve("");
    let mut clients = [(); 2].map(|()| Client::new(server.listener.address()));
    script(&mut clients[0], "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n INT); CREATE TABLE u (n INT)");
    script(&mut clients[0], "INSERT INTO t VALUES (1, 10); CREATE VIEW v AS SELECT n FROM t");
    for client in &mut clients {
        script(client, "SET lock_timeout = 1, mysql_table_locks = ON");
    }
    for (session, line) in lines.lines().filter_map(|line| line.trim().split_once(' ')) {
        script(&mut clients[usize::from(session == "b")], line);
    }
}

#[test]
fn lock_tables_only_warns_by_default() {
    schedule(
        "a SET mysql_table_locks = DEFAULT; BEGIN; DELETE FROM t
         a LOCK TABLES missing READ, t READ, u WRITE; SELECT @@warning_count => 1
         b INSERT INTO u VALUES (1)
         a INSERT INTO t (n) VALUES (1); UNLOCK TABLES; ROLLBACK; SELECT n FROM t => 10",
    );
}

#[test]
fn read_locks_stop_writers() {
    schedule(
        "a LOCK TABLES missing READ => error 1146
         b BEGIN; UPDATE t SET n = 11
         a LOCK TABLES t READ => error 1205
         b COMMIT
         a LOCK TABLES v AS w READ LOCAL; SELECT * FROM v => 11
         a DELETE FROM t => error 1099
         b INSERT INTO t (n) VALUES (1) => error 1205
         b DROP TABLE t => error 1205
         b INSERT INTO u SELECT n FROM t; LOCK TABLES t READ; UNLOCK TABLES
         b LOCK TABLES t WRITE => error 1205
         a BEGIN
         b DELETE FROM t",
    );
}

#[test]
fn write_locks_also_stop_cached_queries() {
    schedule(
        "b SELECT n FROM t WHERE id = 1 => 10
         a SET autocommit = 0; LOCK TABLES t WRITE; INSERT INTO t (n) VALUES (20)
         b SELECT n FROM t WHERE id = 1 => error 1205
         b INSERT INTO u SELECT n FROM v => error 1205
         a UNLOCK TABLES
         b SELECT sum(n) FROM t => 30",
    );
}

#[test]
fn the_global_lock_stops_commits_and_outlasts_begin() {
    schedule(
        "b BEGIN; UPDATE t SET n = 11
         a FLUSH TABLES WITH READ LOCK; START TRANSACTION WITH CONSISTENT SNAPSHOT
         b COMMIT => error 1205
         b ROLLBACK; CREATE TABLE w (n INT) => error 1205
         b CREATE TEMPORARY TABLE w (n INT); INSERT INTO w VALUES (1)
         a UNLOCK TABLES
         b UPDATE t SET n = 12
         a SELECT n FROM t => 10",
    );
}

#[test]
fn stored_programs_are_refused_or_skipped() {
    schedule(
        "a CREATE PROCEDURE p() BEGIN SELECT 1; DELETE FROM t; END => error 1235
         a SET mysql_skip_stored_programs = ON
         a CREATE PROCEDURE p() BEGIN SELECT 1; DELETE FROM t; END; SELECT @@warning_count => 1
         a CREATE PROCEDURE p() BEGIN SELECT 1; DELETE FROM t => error 1064
         a USING stoa CREATE PROCEDURE p() BEGIN SELECT 1; DELETE FROM t; END => error 1235
         a DROP TRIGGER IF EXISTS g; ALTER EVENT e DO BEGIN DO 1; DELETE FROM t; END
         a CREATE FUNCTION f() RETURNS INT BEGIN DO 1; RETURN 1; END; CREATE VIEW w AS SELECT f(); SELECT @@warning_count => 1
         a CREATE FUNCTION g() RETURNS INT RETURN f(); CREATE VIEW w AS SELECT g(); SELECT @@warning_count => 1
         a CREATE OR REPLACE FUNCTION g() RETURNS INT BEGIN DO 1; RETURN 1; END => error 1235
         a CREATE FUNCTION h() RETURNS INT RETURN missing => error 1054
         a SET foreign_key_checks = 0; CREATE FUNCTION h() RETURNS INT RETURN missing; SELECT @@warning_count => 1
         a SELECT count(*) FROM t => 1",
    );
}

#[test]
fn functions_survive_show_create() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let definition = r"/*!50003 CREATE*/ /*!50020 DEFINER=`root`@`localhost`*/ /*!50003 FUNCTION `f`(`a b` VARCHAR(9) CHARSET utf8mb4 \
        COLLATE utf8mb4_general_ci, n CHAR(2) DEFAULT 'x') RETURNS varchar(20) DETERMINISTIC SQL SECURITY INVOKER COMMENT 'it\'s' \
        BEGIN RETURN concat(`a b` = 'A', '\\', n); END */";
    script(&mut client, &definition.replace("\\\n", ""));
    script(&mut client, "CREATE FUNCTION g(a INT) RETURNS TABLE DIALECT STOA AS RETURN SELECT a || 1 AS b");
    let calls = r"SELECT f('a'), b FROM g(2) => 1\x 21";
    for name in ["f", "g"] {
        script(&mut client, calls);
        let show = format!("SHOW CREATE FUNCTION {name}");
        let shown = client.results(&show).unwrap();
        client.results(&format!("DROP FUNCTION {name}; {}", shown[0][0][2].as_deref().unwrap())).unwrap();
        assert_eq!(client.results(&show).unwrap(), shown);
    }
    script(&mut client, calls);
    let listed = client.results("SHOW FUNCTION STATUS LIKE 'g'").unwrap();
    assert_eq!(listed[0].iter().map(|row| row[1].as_deref()).collect::<Vec<_>>(), [Some("g")]);
}

#[test]
fn views_keep_their_security() {
    schedule(
        "a CREATE DEFINER=`root`@`localhost` SQL SECURITY INVOKER VIEW w AS SELECT n FROM t WITH LOCAL CHECK OPTION
         a SELECT n, security_type FROM w, information_schema.views WHERE table_name = 'w' => 10 INVOKER
         a ALTER VIEW w AS SELECT 1; SELECT security_type FROM information_schema.views WHERE table_name = 'w' => INVOKER
         a CREATE OR REPLACE VIEW w AS SELECT 1; SELECT DISTINCT security_type FROM information_schema.views => DEFINER",
    );
}
