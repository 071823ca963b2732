//! Dates and times in the MySQL dialect. The expected values are those of MySQL 9.

use crate::client::{Client, serve, serve_compatible};
use crate::session_state::script;

#[test]
fn long_times() {
    let server = serve("");
    let lines = "
        CREATE TABLE t (id INT, x TIME DEFAULT '-100:00:00')
        INSERT INTO t VALUES (1, '30:00:00'), (2, '-12:30'), (3, 8385959), (4, DEFAULT)
        SELECT x, HOUR(x) FROM t ORDER BY x => -100:00:00 100 -12:30:00 12 30:00:00 30 838:59:59 838
        SELECT id FROM t WHERE x > '24:00' ORDER BY id => 1 3
        INSERT INTO t VALUES (5, '839:00:00') => error 1292
        SELECT HOUR(TIMEDIFF('2024-01-03 10:30:00', '2024-01-01 09:00:00')), ADDTIME('23:00:00', '02:00:00'), SEC_TO_TIME(90000) => 49 25:00:00 25:00:00
        SELECT TIME_FORMAT(TIMEDIFF(NOW(), CONVERT_TZ(NOW(), '-05:30', '+00:00')), '%H:%i') => -05:30";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn zero_dates() {
    let server = serve("");
    let lines = "
        CREATE TABLE t (id INT, d DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00')
        INSERT INTO t (id) VALUES (1)
        INSERT INTO t VALUES (2, '0000-00-00'), (3, 20240131102030)
        SELECT d, CONCAT(d), YEAR(d), MONTH(d), DAYNAME(d), d + INTERVAL 1 DAY FROM t WHERE id = 1 => 0000-00-00 00:00:00 0000-00-00 00:00:00 0 0 NULL NULL
        SELECT id FROM t WHERE d = '0000-00-00 00:00:00' AND YEAR(d) = 0 ORDER BY id => 1 2
        SELECT id FROM t WHERE d > 0 => 3
        SELECT COUNT(NULLIF(d, '0000-00-00 00:00:00')) FROM t => 1
        SET @zero = (SELECT MIN(d) FROM t)
        SELECT MIN(d) FROM t UNION SELECT @zero => 0000-00-00 00:00:00
        SET sql_mode = 'STRICT_TRANS_TABLES,NO_ZERO_DATE'
        INSERT INTO t VALUES (4, '0000-00-00') => error 1292
        UPDATE t SET d = 0 => error 1292";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn inserts_of_plain_literals_keep_the_dialect() {
    let server = serve("");
    let lines = "
        CREATE TABLE t (n INT, d DATE, x TIME, b BLOB)
        INSERT INTO t VALUES (1.5, 20240131, '-30:00', 2)
        SELECT n, d, x, HEX(b) FROM t => 2 2024-01-31 -30:00:00 32
        UPDATE t SET n = '2.5' WHERE n <> ''
        UPDATE t SET n = 'x' => error 1366
        SELECT n FROM t => 3";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn functions_and_conversions() {
    let server = serve("");
    let lines = "
        SELECT STR_TO_DATE('202401 Sunday', '%X%V %W'), DATE('nope'), CONVERT('20230101102030', DATETIME) => 2024-01-07 NULL 2023-01-01 10:20:30
        SELECT EXTRACT(SECOND FROM '00:00:01.5'), EXTRACT(MICROSECOND FROM '00:00:01.5'), EXTRACT(WEEK FROM DATE '2021-01-02') => 1 500000 0
        SELECT DATE '2024-01-31' + 0, DATE '2024-01-31' + INTERVAL 24 HOUR, '9999-12-31' + INTERVAL 1 DAY => 20240131 2024-02-01 00:00:00 NULL";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn precision_and_zones() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE t (s TIMESTAMP, z TIMESTAMP DEFAULT '0000-00-00 00:00:00', d DATETIME, p DATETIME(3), n DATETIME DEFAULT NOW())
        SET time_zone = '+02:00'
        INSERT INTO t (s, d, p) VALUES ('2024-01-01 12:00:00', '2024-01-01 23:59:59.2', '2024-01-01 00:00:00.5')
        SET time_zone = '+00:00'
        SELECT s, z, d, p, MICROSECOND(n) FROM t => 2024-01-01 10:00:00 0000-00-00 00:00:00 2024-01-01 23:59:59 2024-01-01 00:00:00.500 0
        SELECT MAX(p) + INTERVAL 1 DAY, CAST(MAX(d) AS TIME(2)), UNIX_TIMESTAMP(MAX(s)) FROM t => 2024-01-02 00:00:00.500 23:59:59.00 1704103200
        SELECT (SELECT MAX(p) FROM t) => 2024-01-01 00:00:00.500
        SELECT column_type FROM information_schema.columns WHERE table_name = 't' AND column_name = 's' => timestamp";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn a_recursive_query_reads_numbers_as_dates() {
    let server = serve_compatible();
    let lines = "
        WITH RECURSIVE r (d) AS (SELECT DATE '2024-01-01' UNION ALL SELECT d + 1 FROM r WHERE d < '2024-01-03') SELECT max(d) FROM r => 2024-01-03
        WITH RECURSIVE r (d) AS (SELECT DATE '2024-01-31' UNION ALL SELECT d + 1 FROM r WHERE d < '2024-02-03') SELECT max(d) FROM r => error 1292";
    script(&mut Client::new(server.listener.address()), lines);
}
