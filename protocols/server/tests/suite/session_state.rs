//! Session state as a MySQL client sees it. The expected values are those of MySQL's manual.

use crate::client::{CAPABILITIES, Client, Running, serve};

fn connect() -> (Running, Client) {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)").unwrap();
    (server, client)
}

/// Runs lines of `statements => expected`, where `expected` is the last result or `error CODE`.
pub fn script(client: &mut Client, lines: &str) {
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (sql, expected) = line.split_once(" => ").unwrap_or((line, ""));
        let got = match client.results(sql) {
            Ok(mut results) => {
                let values = results.pop().unwrap().into_iter().flatten();
                values.map(|value| value.unwrap_or("NULL".into())).collect::<Vec<_>>().join(" ")
            }
            Err(code) => format!("error {code}"),
        };
        assert_eq!(got, expected, "{sql}");
    }
}

/// Affected rows and insert id of the OK packet, both below 251.
fn summary(client: &mut Client, sql: &str) -> (u8, u8) {
    client.send(0, &[&[3], sql.as_bytes()].concat());
    let packet = client.read(1).unwrap();
    assert_eq!(packet[0], 0, "{sql}: {}", String::from_utf8_lossy(&packet));
    (packet[1], packet[2])
}

#[test]
fn variables_are_typed_values() {
    let lines = r#"
        SET @d = -5, @b := x'00ff', @t = (1 = 1), @`odd ``name` = 'a\\''b', @w = TIMESTAMP '2024-01-02 03:04:05', @f = 1e0
        SELECT 10-@d, hex(@b), @t + 1, @`odd ``name`, @w, @f / 4, @unset, -9<@D => 15 00FF 2 a\'b 2024-01-02 03:04:05 0.25 NULL 1
        SET @d = -1; DELETE FROM t WHERE id > 0-@d AND n = 30; SELECT count(*) FROM t => 2
        SET @n = 1; SELECT n FROM t WHERE id = @n => 10
        SET @n = 2; SELECT n FROM t WHERE id = @n => 20
        SELECT id FROM t ORDER BY @n, id DESC LIMIT @n => 2 1
        SELECT DATE '2024-01-01' + INTERVAL @n DAY, @@session.autocommit, left(version(), 3) => 2024-01-03 1 5.7
        CREATE TABLE c AS SELECT 1-@d AS a, @`odd ``name` AS b; SELECT * FROM c => 2 a\'b
        CREATE VIEW v AS SELECT @n AS n; CREATE TABLE d (a INT, b INT DEFAULT @n); SET @n = 9
        INSERT INTO d (a) VALUES (@n); SELECT * FROM v, d => 2 9 2
        SET @s = 'SELECT "a", @n + ?'; PREPARE p FROM @s; SET @n = 3; EXECUTE p USING @d => a 2
        PREPARE p FROM 'SET @a = ?, @b = ?'; EXECUTE p USING @n, @d; DROP PREPARE p; SELECT @a, @b => 3 -1
        BEGIN; DELETE FROM t; SET @rows = (SELECT count(*) FROM t); ROLLBACK; SELECT @rows => 0
        SHOW GRANTS FOR CURRENT_USER() => GRANT ALL PRIVILEGES ON *.* TO `root`@`%`
        SET @u = user(); select DATABASE(), USER(), current_user() = @u, length(@w) limit 1 => stoa root@127.0.0.1 1 19
        SET @s = '-'; SELECT group_concat(id ORDER BY id SEPARATOR @s) FROM t => 1-2
        SET @s = '+'; SELECT group_concat(id ORDER BY id SEPARATOR @s) FROM t => 1+2
        SET GLOBAL autocommit = 0 => error 1238
        SET time_zone = 'Mars' => error 1298
        SET NAMES sjis => error 1115
        SET STATEMENT time_zone = '+02:00' FOR SELECT from_unixtime(0) => 1970-01-01 02:00:00
        SELECT from_unixtime(0) => 1970-01-01 00:00:00"#;
    script(&mut connect().1, lines);
}

#[test]
fn transaction_modes_apply_to_every_write() {
    let (_server, mut client) = connect();
    script(&mut client, "PREPARE p FROM 'DELETE FROM t'");
    for write in ["EXECUTE p", "WITH d AS (DELETE FROM t RETURNING id) SELECT * FROM d", "USING stoa DELETE FROM t"] {
        let lines = format!(
            "SET autocommit = 0; {write}; ROLLBACK; SET autocommit = 1; SELECT count(*) FROM t => 3
            SET SESSION TRANSACTION READ ONLY; {write} => error 1792
            SET SESSION TRANSACTION READ WRITE; START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT; {write} => error 1792
            ROLLBACK; SELECT count(*) FROM t => 3"
        );
        script(&mut client, &lines);
    }
    let lines = "
        BEGIN; DELETE FROM t; SET autocommit = 1; ROLLBACK; SELECT count(*) FROM t => 3
        SET TRANSACTION READ ONLY; BEGIN; DROP TABLE t => error 1792
        SET TRANSACTION READ WRITE => error 1105
        WITH c AS (SELECT 'a' AS s) SELECT replace(s, 'a', 'b') FROM c => b
        COMMIT; DELETE FROM t WHERE id = 1
        SET autocommit = 0; DELETE FROM t WHERE id = 2; SET autocommit = 1; ROLLBACK; SELECT id FROM t => 3";
    script(&mut client, lines);
}

#[test]
fn each_insert_reports_its_own_id() {
    let (_server, mut client) = connect();
    for name in ["a", "b"] {
        script(&mut client, &format!("CREATE TABLE {name} (id INT AUTO_INCREMENT PRIMARY KEY, k INT UNIQUE, n INT)"));
    }
    for (sql, id, last) in [
        ("INSERT INTO a (k) VALUES (1)", 1, "1"),
        ("INSERT INTO b (k) VALUES (1)", 1, "1"),
        ("INSERT INTO b (k) VALUES (2), (3)", 2, "2"),
        ("INSERT INTO a (id, k) VALUES (50, 2)", 50, "2"),
        ("INSERT IGNORE INTO a (k) VALUES (1)", 0, "2"),
        ("INSERT INTO a (k) VALUES (2) ON DUPLICATE KEY UPDATE n = 1", 50, "2"),
        ("INSERT INTO t VALUES (9, 9)", 0, "2"),
        ("UPDATE a SET n = 2", 0, "2"),
    ] {
        assert_eq!((summary(&mut client, sql).1, client.value("SELECT last_insert_id()").as_str()), (id, last), "{sql}");
    }
    let lines = "
        INSERT INTO a (k) VALUES (1) => error 1062
        SELECT last_insert_id() => 2
        SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'; INSERT INTO a (id, k) VALUES (0, 7); SELECT id FROM a WHERE k = 7 => 0
        SET sql_mode = ''; INSERT INTO a (id, k) VALUES (0, 8); SELECT id > 50 FROM a WHERE k = 8 => 1";
    script(&mut client, lines);
}

#[test]
fn affected_rows_follow_client_found_rows() {
    let (server, mut changed) = connect();
    let mut found = Client::with(server.listener.address(), CAPABILITIES | 1 << 1);
    for (sql, expected) in [
        ("UPDATE t SET n = n", (0, 3)),
        ("UPDATE t SET n = 20", (2, 3)),
        ("INSERT INTO t VALUES (1, 20) ON DUPLICATE KEY UPDATE n = VALUES(n)", (0, 1)),
        ("INSERT INTO t VALUES (1, 0) ON DUPLICATE KEY UPDATE n = n + 1", (2, 2)),
        ("CREATE OR REPLACE TABLE u AS SELECT * FROM t", (3, 3)),
    ] {
        assert_eq!((summary(&mut changed, sql).0, summary(&mut found, sql).0), expected, "{sql}");
    }
}

#[test]
fn diagnostics_describe_the_previous_statement() {
    let lines = "
        SELECT SQL_CALC_FOUND_ROWS a.id, b.id FROM t a, t b LIMIT 1; SELECT found_rows(), row_count() => 9 -1
        SELECT * FROM t LIMIT 2; SELECT found_rows() => 2
        UPDATE t SET n = 0 WHERE id < 3; SELECT row_count() => 2
        SELECT * FROM nothing => error 1146
        SHOW ERRORS; SHOW COUNT(*) ERRORS => 1
        FLUSH TABLES; SELECT @@warning_count => 1
        SHOW WARNINGS
        SET sql_select_limit = 1; SELECT id FROM t ORDER BY id LIMIT 3 => 1 2 3
        SELECT id FROM t ORDER BY id => 1";
    script(&mut connect().1, lines);
}

#[test]
fn use_keeps_the_transaction_and_the_tables_of_prepared_statements() {
    let (_server, mut client) = connect();
    let lines = "
        CREATE DATABASE other; CREATE TABLE other.t AS SELECT 7 AS id; PREPARE p FROM 'SELECT count(*) FROM t'
        BEGIN; DELETE FROM t WHERE id = 1; USE other; SELECT id FROM t => 7
        EXECUTE p => 2
        ROLLBACK; EXECUTE p => 3";
    script(&mut client, lines);
    script(&mut client, &("USING stoa ".repeat(5000) + "SELECT count(*) FROM t => 3"));
}

#[test]
fn reset_connection_starts_a_new_session() {
    let (_server, mut client) = connect();
    script(&mut client, "CREATE TEMPORARY TABLE z (a INT); PREPARE p FROM 'SELECT 1'; SET @a = 1, autocommit = 0; DELETE FROM t");
    client.send(0, &[0x1f]);
    client.response(0).unwrap();
    script(
        &mut client,
        "SELECT * FROM z => error 1146\nEXECUTE p => error 1105\nSELECT @a, @@autocommit, count(*) FROM t => NULL 1 3",
    );
}

#[test]
fn columns_of_one_name_have_their_tables() {
    let (_server, mut client) = connect();
    client.send(0, b"\x03SELECT a.id, b.* FROM t a, t b");
    client.read(1).unwrap();
    // A definition begins with `def`, the database and the table.
    assert_eq!([2, 3, 4].map(|number| client.read(number).unwrap()[10]), *b"abb");
}

#[test]
fn oversized_input_is_an_error() {
    let (_server, mut client) = connect();
    client.send(0, b"\x16SET @a = ?");
    (1..=3).for_each(|number| drop(client.read(number)));
    let part = [&[0x18, 1, 0, 0, 0, 0, 0], &vec![b'x'; 13 << 20][..]].concat();
    (0..5).for_each(|_| client.send(0, &part));
    client.send(0, &[0x17, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1, 253, 0]);
    assert_eq!(client.response(0), Err(1153));
    client.send(0, &vec![3; 70 << 20]);
    assert_eq!(client.response(4), Err(1153));
}

#[test]
fn timeouts_have_the_codes_of_mysql_and_mariadb() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let endless = "sum(x % y) FROM generate_series(1, 1000000) a(x), generate_series(1, 1000000) b(y)";
    assert_eq!(client.results(&format!("SELECT /*+ MAX_EXECUTION_TIME(10) */ {endless}")), Err(3024));
    assert_eq!(client.results(&format!("SET STATEMENT max_statement_time = 0.01 FOR SELECT {endless}")), Err(1969));
    client.results("SET wait_timeout = 1").unwrap();
    assert_eq!(std::io::Read::read(&mut client.stream, &mut [0]).unwrap(), 0);
}
