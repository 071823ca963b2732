//! `--compatibility mysql` and the variables behind it. Where MariaDB has a feature, the expected values are its own.

use crate::client::{CAPABILITIES, Client, Running, serve, serve_compatible};
use crate::session_state::script;

fn run(server: &Running, lines: &str) {
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn the_preset_ignores_case_and_trailing_spaces() {
    let lines = "
        SELECT 'a' = 'A ', 'Abc' LIKE 'a%', 'Abc' REGEXP '^a', LOCATE('a', 'ABC'), 'a' IN ('A', 'b'), BINARY 'a' = 'A' => 1 1 1 1 1 0
        SELECT strcmp('a', 'B'), nullif('a', 'A'), regexp_replace('aA', 'a', 'b'), replace('aA', 'a', 'b') => -1 NULL bb bA
        SET @a = 'x'; PREPARE p FROM 'SELECT ? = upper(@a)'; EXECUTE p USING @a => 1
        SELECT count(*) FROM (SELECT 'a' UNION SELECT 'A') u => 1
        SELECT 'B' AS s UNION ALL SELECT 'a' ORDER BY s => a B
        CREATE TABLE t (Name VARCHAR(9) PRIMARY KEY, DOB DATE, u VARCHAR(9) COLLATE utf8mb4_unicode_ci)
        INSERT INTO t VALUES ('Oslo', '2024-05-01', 'ss'), ('berlin', NULL, NULL); SELECT name FROM t ORDER BY name => berlin Oslo
        INSERT INTO t (name) VALUES ('oslo ') => error 1062
        SELECT name FROM t, (SELECT 'ß' AS s) d WHERE u = s AND monthname(dob) = 'may' => Oslo
        SELECT monthname(dob) m FROM t GROUP BY m HAVING m = 'MAY' ORDER BY monthname(dob) => May
        SELECT column_name FROM information_schema.columns WHERE table_name = 't' AND data_type = 'DATE' => DOB
        SELECT collation(u), coercibility(u), collation('a'), charset(1) FROM t LIMIT 1 => utf8mb4_unicode_ci 2 utf8mb4_general_ci binary
        CREATE TABLE l (s VARCHAR(9) PRIMARY KEY) DEFAULT CHARSET=latin1; INSERT INTO l VALUES ('Å'), ('z'), ('a'), ('OSLO')
        SELECT s FROM l ORDER BY s => a OSLO z Å
        SELECT s FROM l JOIN t ON s = name => OSLO
        CREATE VIEW v AS SELECT 'a' = 'A' AS e; SET NAMES utf8mb4 COLLATE utf8mb4_bin; SELECT e, 'a' = 'A', 'a' = 'a ' FROM v => 1 0 1
        SET NAMES utf8mb4; SELECT @@collation_connection, @@collation_database => utf8mb4_general_ci utf8mb4_general_ci
        CREATE TABLE b (s VARCHAR(9)) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin /*!99999 COLLATE=utf8mb4_0900_bin */; INSERT INTO b VALUES ('a')
        SELECT s = 'A', lower(s) = 'A', s LIKE 'A', s = x, s IN (SELECT 'A'), concat(s, x) = 'aa' FROM b, (SELECT 'A' AS x) d => 0 0 0 0 0 0
        ALTER TABLE b CONVERT TO CHARACTER SET utf8mb4; SELECT s = 'A' FROM b => 1
        SELECT left(version(), 4), 1 /*!80016 + 2 */ /*!90000 + 4 */ /*M! + 8 */ => 8.0. 3
        ALTER TABLE b COLLATE cp1251_general_ci; SELECT @@warning_count => 1
        CREATE DATABASE cyrillic COLLATE cp1251_bin; SELECT @@warning_count => 1
        CREATE DATABASE d /*!80016 DEFAULT ENCRYPTION='N' */";
    run(&serve_compatible(), lines);
}

#[test]
fn collation_variables_report_what_is_in_effect() {
    let lines = "
        SET NAMES utf8mb4; SELECT 'a' = 'A', @@collation_connection, @@collation_database /*!80016 , 1 */ => 0 utf8mb4_bin utf8mb4_bin
        SET NAMES utf8mb4 COLLATE utf8mb4_unicode_ci; SELECT 'a' = 'A' => 1
        SET NAMES 'utf8mb4' COLLATE 'utf8mb4_general_ci'; SELECT @@warning_count, 'a' = 'A', @@collation_connection => 1 0 utf8mb4_bin
        SET @old = @@collation_connection, collation_connection = utf8mb4_general_ci; SELECT 'a' = 'A' => 1
        SET collation_connection = @old; SELECT 'a' = 'A', 'a' = 'a ' => 0 0
        SET collation_connection = utf8mb4_polish_ci; SELECT @@warning_count, @@collation_connection => 1 utf8mb4_bin
        SET collation_server = nocase; CREATE TABLE t AS SELECT 'a' AS s; SELECT s = 'A', @@collation_database FROM t => 1 nocase
        CREATE DATABASE b COLLATE binary; CREATE TABLE b.t AS SELECT 'a' AS s; SELECT s = 'A' FROM b.t => 0";
    run(&serve(""), lines);
}

#[test]
fn variables_change_writes() {
    let lines = "
        CREATE TABLE w (id INT AUTO_INCREMENT PRIMARY KEY, n INT, made DATETIME DEFAULT CURRENT_TIMESTAMP)
        SET auto_increment_increment = 10, auto_increment_offset = 5, timestamp = 1000000000
        INSERT INTO w (n) VALUES (1), (2); INSERT INTO w (id) VALUES (27); INSERT INTO w (n) VALUES (3)
        SELECT id FROM w WHERE made = now() AND year(made) = 2001 ORDER BY id => 5 15 27 35
        SET sql_safe_updates = 1; DELETE FROM w => error 1175
        SELECT @@global.sql_safe_updates, @@session.sql_safe_updates => 0 1
        SHOW GLOBAL VARIABLES LIKE 'auto_increment_offset' => auto_increment_offset 1
        UPDATE w SET n = 0 WHERE n = 1 OR id = 5 => error 1175
        UPDATE w SET n = 0 WHERE id IN (5, 15); DELETE FROM w WHERE n = 3 LIMIT 1
        SET completion_type = 1; BEGIN; COMMIT; DELETE FROM w WHERE id = 5; ROLLBACK AND NO CHAIN; SELECT count(*) FROM w => 3
        SET sql_require_primary_key = 1; CREATE TABLE k (n INT) => error 3750
        SET sql_mode = 'high_not_precedence,strict_all_tables'; SELECT @@warning_count, @@sql_mode => 1 STRICT_ALL_TABLES,HIGH_NOT_PRECEDENCE";
    run(&serve(""), lines);
}

#[test]
fn latin1_is_converted_in_both_directions() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    script(&mut client, "CREATE TABLE t (s TEXT, b BLOB, c BLOB); SET NAMES latin1");
    client.send(0, b"\x03INSERT INTO t VALUES ('\xe9\x80', '\xe9', _binary '\xc3\xa9')");
    client.response(0).unwrap();
    client.send(0, b"\x03SELECT s AS \xe4, c FROM t");
    let packets: Vec<Vec<u8>> = (1..=6).map(|number| client.read(number).unwrap()).collect();
    assert!(packets[1].windows(2).any(|name| name == b"\x01\xe4"));
    assert_eq!(packets[4], b"\x02\xe9\x80\x02\xc3\xa9");
    script(&mut client, "SET NAMES utf8mb4; SELECT s, hex(b) FROM t => é€ E9");
}

#[test]
fn column_names_match_in_any_case() {
    let lines = "
        CREATE TABLE a (ID INT); CREATE TABLE b (id INT); INSERT INTO a VALUES (1), (2); INSERT INTO b VALUES (2), (3)
        SELECT a.id, b.ID FROM a JOIN b ON a.ID = b.id => 2 2
        SELECT * FROM a NATURAL JOIN b => 2
        SELECT id FROM a JOIN b USING (id) => 2
        SELECT id FROM a, b => error 1052
        SELECT id, `id+1` FROM (SELECT DISTINCT(id) FROM a) x, (SELECT DISTINCT id+1 FROM b) y ORDER BY 1, 2 LIMIT 1 => 1 3
        CREATE TABLE c AS WITH w (Aa) AS (SELECT 1) SELECT * FROM w
        SELECT column_name FROM information_schema.columns WHERE table_name = 'c' => Aa
        SELECT max(if(id = 1, 'a', 'B')), group_concat('x') = 'X,X' FROM a => B 1
        CREATE TABLE k (Код INT AUTO_INCREMENT, Nm CHAR(1), Ok BOOL, PRIMARY KEY (Код), UNIQUE (NM))
        INSERT INTO k (Код, Ok) VALUES (7, 2); SELECT max(код), bool_and(ok) FROM k => 7 1
        CREATE TABLE f (Up CHAR(1), FOREIGN KEY (Up) REFERENCES k (Nm))
        SELECT referenced_column_name FROM information_schema.key_column_usage WHERE table_name = 'f' => Nm
        CREATE TABLE s (Y INT, X INT) SELECT 1 x, 2 y, 3 z; SELECT x, y, z FROM s => 1 2 3
        CREATE VIEW v AS SELECT 1; SHOW FULL TABLES WHERE table_type = 'view' => v VIEW";
    run(&serve_compatible(), lines);
}

#[test]
fn the_preset_applies_the_character_set_of_the_handshake() {
    for (server, name) in [(serve_compatible(), "latin1"), (serve(""), "utf8mb4")] {
        let mut client = Client::greeted(server.listener.address());
        let mut hello = [&CAPABILITIES.to_le_bytes()[..], &[0; 28], b"root\0\0caching_sha2_password\0"].concat();
        hello[8] = 8;
        client.send(1, &hello);
        assert_eq!(client.read(2).unwrap()[0], 0);
        script(&mut client, &format!("SELECT @@character_set_client, @@character_set_results => {name} {name}"));
    }
}

#[test]
fn literal_strings_group_by_the_connection_collation() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2)
        SELECT count(*) FROM (SELECT 'a' x UNION ALL SELECT 'A') q GROUP BY x => 2
        SELECT count(*) FROM (VALUES ROW('a'), ROW('A')) q (x) GROUP BY x => 2
        SELECT count(*) FROM t GROUP BY CASE n WHEN 1 THEN 'a' ELSE 'A' END => 2
        SELECT grouping(if(n = 1, 'a', 'A')) FROM t GROUP BY if(n = 1, 'a', 'A') WITH ROLLUP => 0 1
        SELECT count(DISTINCT if(n = 1, 'a', 'A')) FROM t => 1
        SELECT count(*) OVER (PARTITION BY if(n = 1, 'a', 'A')) FROM t => 2 2
        DELETE FROM t; INSERT INTO t SELECT count(*) FROM (SELECT 'a' x UNION ALL SELECT 'A') q GROUP BY x; SELECT n FROM t => 2";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn an_index_that_is_not_kept_has_one_note() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE t (s VARCHAR(9), KEY k ((s COLLATE utf8mb4_polish_ci))); SELECT @@warning_count => 1
        CREATE INDEX i ON t ((s COLLATE utf8mb4_polish_ci)); SELECT @@warning_count => 1";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn create_table_select_matches_columns_by_name() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE u (a INT); INSERT INTO u VALUES (20), (10)
        CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY) SELECT a FROM u ORDER BY a; SELECT * FROM t ORDER BY id => 1 10 2 20
        CREATE TABLE d (A DECIMAL(4,1), c INT DEFAULT 7, n INT) SELECT 'x' s, a FROM u WHERE a = 10; SELECT * FROM d => 7 NULL x 10.0";
    script(&mut Client::new(server.listener.address()), lines);
}
