//! Column definitions and the info of OK packets. The expected values are MariaDB's.

use crate::client::{CAPABILITIES, Client, serve, serve_compatible};
use crate::session_state::script;

const QUERY: u8 = 3;
const PREPARE: u8 = 22;

/// A declaration, and its type, length, decimals and flags.
const TYPES: [(&str, &str); 18] = [
    ("INT AUTO_INCREMENT PRIMARY KEY", "3 11 0 16899"),
    ("VARCHAR(15) NOT NULL", "253 60 0 4097"),
    ("CHAR(3)", "254 12 0 0"),
    ("TEXT", "252 262140 0 16"),
    ("MEDIUMBLOB", "252 16777215 0 144"),
    ("BINARY(4)", "254 4 0 128"),
    ("TINYINT(1)", "1 1 0 0"),
    ("MEDIUMINT UNSIGNED", "9 8 0 32"),
    ("INT(5) ZEROFILL", "3 5 0 96"),
    ("DECIMAL(6,2)", "246 8 2 0"),
    ("DOUBLE(8,2)", "5 8 2 0"),
    ("YEAR", "13 4 0 96"),
    ("BIT(9)", "16 9 0 32"),
    ("ENUM('a','bc')", "254 8 0 256"),
    ("SET('a','bc')", "254 16 0 2048"),
    ("POINT", "255 4294967295 0 144"),
    ("DATETIME(3)", "12 23 3 128"),
    ("TIME", "11 10 0 128"),
];

/// The names and the type of each column, from the response to a statement without parameters.
fn columns(client: &mut Client, command: u8, sql: &str) -> Vec<(String, String)> {
    client.send(0, &[&[command], sql.as_bytes()].concat());
    let mut packets = (1..=u8::MAX).map(|number| client.read(number).unwrap());
    assert_ne!(packets.next().unwrap()[0], 0xff, "{sql}");
    let found = packets.by_ref().take_while(|packet| packet[0] != 0xfe).map(|packet| definition(&packet)).collect();
    assert!(command == PREPARE || packets.any(|packet| packet[0] == 0xfe));
    found
}

fn definition(mut packet: &[u8]) -> (String, String) {
    let mut names = vec![];
    for _ in 0..6 {
        let (name, rest) = packet[1..].split_at(packet[0].into());
        names.push(std::str::from_utf8(name).unwrap());
        packet = rest;
    }
    let (length, flags) = (u32::from_le_bytes(packet[3..7].try_into().unwrap()), u16::from_le_bytes([packet[8], packet[9]]));
    (names[1..].join("."), format!("{} {length} {} {flags}", packet[7], packet[10]))
}

#[test]
fn columns_have_their_declared_types_on_every_path() {
    let server = serve_compatible();
    let mut client = Client::new(server.listener.address());
    let declared: Vec<_> = TYPES.iter().enumerate().map(|(at, (ty, _))| format!("c{at} {ty}")).collect();
    client.results(&format!("CREATE TABLE t ({}); INSERT INTO t (c1) VALUES ('a')", declared.join(", "))).unwrap();
    for clause in ["", "WHERE c0 = 1", "WHERE c0 = 2", "GROUP BY c0", "WHERE c0 = 1 FOR UPDATE"] {
        for command in [QUERY, QUERY, PREPARE] {
            let found = columns(&mut client, command, &format!("SELECT * FROM t {clause}"));
            assert_eq!(found.iter().map(|(_, ty)| ty.as_str()).collect::<Vec<_>>(), TYPES.map(|(_, ty)| ty), "{clause}");
        }
    }
}

#[test]
fn columns_name_their_origins() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let setup = "CREATE TABLE t (a INT); CREATE VIEW v AS SELECT a b FROM t; CREATE DATABASE o; CREATE TABLE o.u (c INT)";
    client.results(setup).unwrap();
    for (sql, names) in [
        ("SELECT a s FROM t x", "stoa.x.t.s.a"),
        ("SELECT DISTINCT c FROM t LEFT JOIN o.u ON a = c", "o.u.u.c.c"),
        ("SELECT b FROM v", "stoa.v.v.b.b"),
        ("SELECT a + 1 s FROM t", "...s."),
        // MariaDB has `d` as the original table.
        ("SELECT * FROM (SELECT a FROM t) d", "stoa.d.t.a.a"),
    ] {
        assert_eq!(columns(&mut client, QUERY, sql)[0].0, names, "{sql}");
    }
    assert!(columns(&mut client, QUERY, "SELECT a FROM t UNION SELECT c FROM o.u")[0].0.starts_with("...a."));
}

#[test]
fn columns_without_mysql_ranges_have_their_storage_types() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE wide (m MEDIUMINT, y YEAR)").unwrap();
    let found = columns(&mut client, PREPARE, "SELECT * FROM wide");
    assert!(found[0].1.starts_with("3 ") && found[1].1.starts_with("2 "), "{found:?}");
}

#[test]
fn text_rows_are_padded_as_declared() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE t (id INT PRIMARY KEY, z INT(5) ZEROFILL, d DECIMAL(6,2) ZEROFILL, f DOUBLE(8,2), y YEAR, x TIME(2))
        INSERT INTO t VALUES (1, 42, 1.5, 3, 0, '01:02:03'), (2, 123456, NULL, -0.5, 24, '-01:02:03.4')
        SELECT * FROM t WHERE id = 2 => 2 123456 NULL -0.50 2024 -01:02:03.40
        SELECT * FROM t WHERE id = 1 => 1 00042 0001.50 3.00 0000 01:02:03.00
        CREATE TABLE g (f FLOAT(6,2)); INSERT INTO g VALUES (0.1), (0.2); SELECT sum(f), max(f) FROM g => 0.30 0.20
        ALTER TABLE t MODIFY z INT(3) ZEROFILL
        SELECT * FROM t WHERE id = 1 => 1 042 0001.50 3.00 0000 01:02:03.00";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn updates_report_matched_and_changed_rows() {
    let server = serve("");
    for (found_rows, affected) in [(0, 1), (2, 2)] {
        let mut client = Client::with(server.listener.address(), CAPABILITIES | found_rows);
        client.results("CREATE TEMPORARY TABLE t (a INT); INSERT INTO t VALUES (1), (2)").unwrap();
        client.send(0, b"\x03UPDATE t SET a = 1");
        let packet = client.read(1).unwrap();
        assert_eq!((packet[1], &packet[8..]), (affected, &b"Rows matched: 2  Changed: 1  Warnings: 0"[..]));
    }
}

#[test]
fn a_json_plan_is_one_document() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE DATABASE o; CREATE TABLE o.u (c INT)").unwrap();
    client.send(0, b"\x03EXPLAIN FORMAT=JSON SELECT * FROM o.u");
    let packets: Vec<_> = (1..=5).map(|number| client.read(number).unwrap()).collect();
    assert!(String::from_utf8_lossy(&packets[3]).contains("Scan o.u") && packets[4][0] == 0xfe);
}
