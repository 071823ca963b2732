//! Bit literals, and BIT values as dump tools write and read them. The expected values are MariaDB's.

use crate::client::{Client, serve, serve_compatible};
use crate::session_state::script;

#[test]
fn bits_round_trip() {
    let lines = r"
        CREATE TABLE bits (id INT, f BIT(1) DEFAULT b'1', n BIT(16), v VARBINARY(3) DEFAULT 12)
        INSERT INTO bits (id, f, n) VALUES (1, '\0', 'AB'), (2, DEFAULT, 0b101), (3, _binary '\0', 0x100)
        SELECT f + 0, n + 0 FROM bits ORDER BY id => 0 16706 1 5 0 256
        SELECT n, v FROM bits WHERE id = 1 => AB 12
        UPDATE bits SET f = b'1', n = n | 1 WHERE n = b'100000000'
        SELECT sum(n) FROM bits WHERE f = b'1' => 262
        UPDATE bits SET n = 'ABC' => error 1406
        SELECT b'12' => error 1064
    ";
    for server in [serve(""), serve_compatible()] {
        script(&mut Client::new(server.listener.address()), lines);
    }
}

#[test]
fn declared_types_apply_to_defaults_expressions_and_copies() {
    let lines = r"
        CREATE TABLE t (e ENUM('a', 'b') DEFAULT 'B', b BIT(8), w BIT(9), v VARCHAR(2), y YEAR)
        INSERT INTO t (e, b) VALUES (DEFAULT, 65), (TRUE, 66)
        SELECT ifnull(nullif(e, 1), '-'), ord(b), concat(b, '!') FROM t ORDER BY e => - 66 B! b 65 A!
        SELECT max(length(b)) FROM (SELECT b FROM t UNION SELECT w FROM t) u => 2
        ALTER TABLE t ALTER e SET DEFAULT 'c' => error 1292
        ALTER TABLE t MODIFY e ENUM('B', 'a')
        SELECT min(e), max(e) FROM t => a B
        CREATE TABLE copied AS SELECT v, y FROM t
        UPDATE copied SET v = 'abc' => error 1406
        UPDATE copied SET y = 5
        SELECT DISTINCT y FROM copied => 2005
        CREATE TABLE keyed (ID INT, Kind ENUM('a'), PRIMARY KEY (ID), UNIQUE (`KIND`, id), SORT KEY (kind))
        INSERT INTO keyed VALUES (1, 'a'), (1, NULL) => error 1062
    ";
    let server = serve_compatible();
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn json_strings_convert_to_their_leading_number() {
    let server = serve_compatible();
    let lines = r#"
        CREATE TABLE j (j JSON); INSERT INTO j VALUES ('"x"'), ('"2x"'), ('true'), ('3')
        SELECT j + 0.0 FROM j ORDER BY 1 => 0 1 2 3
        SELECT CAST(j AS SIGNED) FROM j ORDER BY 1 => 0 1 2 3"#;
    crate::session_state::script(&mut Client::new(server.listener.address()), lines);
}
