//! Rows that a client sends as a file, and rows that it fetches in parts.

use crate::client::{Client, serve, serve_compatible};

/// Runs a text that loads a file, which the client sends in pieces; the results, or the number of an error.
fn load(client: &mut Client, sql: &str, pieces: &[&[u8]]) -> Result<(), u16> {
    client.send(0, &[&[3], sql.as_bytes()].concat());
    let asked = client.read(1).unwrap();
    if asked[0] == 0xff {
        return Err(u16::from_le_bytes([asked[1], asked[2]]));
    }
    assert_eq!(asked, b"\xfbmy file.txt");
    let mut number = 2u8;
    for piece in pieces.iter().chain(&[&b""[..]]) {
        client.send(number, piece);
        number = number.wrapping_add(1);
    }
    client.response(number - 1).map(drop)
}

#[test]
fn a_file_of_the_client_is_loaded_whole_or_not_at_all() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (a INT NOT NULL, s TEXT, d DATE, PRIMARY KEY (a))").unwrap();
    let local = "LOAD DATA LOCAL INFILE 'my file.txt' INTO TABLE t";
    // Lines are cut anywhere, and nothing is found out: the first is no header, and quotes are text.
    load(&mut client, local, &[b"1\t\"a\\tb\"\t2024-0", b"2-29\n2\t\\N\t\\N\n3\t\t", b"\n"]).unwrap();
    assert_eq!(client.value("SELECT group_concat(s ORDER BY a SEPARATOR '|') FROM t"), "\"a\tb\"|");
    assert_eq!(client.value("SELECT count(*) FROM t WHERE d IS NULL"), "2");
    // The client sends all of a file whose first row does not fit, and the connection goes on.
    let rows: Vec<u8> = (4..50_000).flat_map(|a| format!("{a}\tx\t\\N\n").into_bytes()).collect();
    let pieces: Vec<&[u8]> = rows.chunks(1000).collect();
    let wrong = [&[&b"x\ty\t\\N\n"[..]], &pieces[..]].concat();
    assert!(load(&mut client, local, &wrong).is_err());
    let twice = [&pieces[..], &[&b"4\ty\t\\N\n"[..]]].concat();
    assert_eq!(load(&mut client, local, &twice), Err(1062));
    assert_eq!(client.value("SELECT count(*) FROM t"), "3");
    load(&mut client, local, &pieces).unwrap();
    assert_eq!(client.value("SELECT count(*) FROM t"), "49999");
    let csv = "LOAD DATA LOCAL INFILE 'my file.txt' REPLACE INTO TABLE t FIELDS TERMINATED BY ',' ENCLOSED BY '\"' \
               LINES TERMINATED BY '\\n' IGNORE 1 LINES (s, @left_out, a)";
    load(&mut client, csv, &[b"s,x,a\n\"new, one\",7,1\nNULL,7,2\n"]).unwrap();
    assert_eq!(client.results("SELECT s FROM t WHERE a < 3 ORDER BY a").unwrap(), [[[Some("new, one".to_owned())], [None]]]);
    load(&mut client, &local.replace("INTO", "IGNORE INTO"), &[b"1\tother\t\\N\n0\tnew\t\\N\n"]).unwrap();
    assert_eq!(client.value("SELECT group_concat(s ORDER BY a) FROM t WHERE a < 2"), "new,new, one");
    client.results("SET autocommit = 0").unwrap();
    load(&mut client, local, &[b"-1\tgone\t\\N\n"]).unwrap();
    client.results("ROLLBACK").unwrap();
    assert_eq!(client.value("SELECT count(*) FROM t WHERE a < 0"), "0");
    assert_eq!(load(&mut client, "LOAD DATA LOCAL INFILE 'my file.txt' INTO TABLE nothing", &[]), Err(1146));
}

#[test]
fn rows_of_a_cursor_come_when_they_are_fetched() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.send(0, b"\x16SELECT x, repeat('y', 40) FROM generate_series(1, 30000) AS s(x) WHERE x > ?");
    let prepared = client.read(1).unwrap();
    assert_eq!((prepared[0], &prepared[5..9]), (0, &[2, 0, 1, 0][..]));
    // The parameter and an end, two columns and an end.
    (2..7).for_each(|number| drop(client.read(number).unwrap()));
    let statement = &prepared[1..5];
    // The types of the parameters, and the number 100 for the first.
    let execute = [&[0x17], statement, &[1, 1, 0, 0, 0, 0, 1, 8, 0, 100, 0, 0, 0, 0, 0, 0, 0]].concat();
    client.send(0, &execute);
    assert_eq!(client.read(1).unwrap(), [2]);
    (2..4).for_each(|number| drop(client.read(number).unwrap()));
    let end = client.read(4).unwrap();
    assert_eq!((end[0], end[3] & 0x40), (0xfe, 0x40));
    // Other statements run while the cursor is open.
    assert_eq!(client.value("SELECT 7"), "7");
    let mut rows = vec![];
    loop {
        client.send(0, &[&[0x1c], statement, &9000u32.to_le_bytes()].concat());
        let (mut number, before) = (1u8, rows.len());
        let status = loop {
            let payload = client.read(number).unwrap();
            number = number.wrapping_add(1);
            match payload[0] {
                0 => rows.push(i64::from_le_bytes(payload[2..10].try_into().unwrap())),
                _ => break payload[3],
            }
        };
        assert!(rows.len() - before <= 9000);
        if status & 0x80 != 0 {
            break;
        }
        assert_eq!((status & 0x40, rows.len() - before), (0x40, 9000));
    }
    rows.sort_unstable();
    assert!(rows == (101..=30000).collect::<Vec<_>>());
    client.send(0, &[&[0x1c], statement, &1u32.to_le_bytes()].concat());
    assert_eq!(client.read(1).unwrap()[1..3], 1421u16.to_le_bytes());
}

#[test]
fn files_of_mysql_have_raw_bytes() {
    let server = serve_compatible();
    let mut client = Client::new(server.listener.address());
    for clause in ["", "CHARACTER SET binary", "CHARACTER SET latin1"] {
        client.results("CREATE OR REPLACE TABLE t (v VARBINARY(9), b BIT(16))").unwrap();
        let sql = format!("LOAD DATA LOCAL INFILE 'my file.txt' INTO TABLE t {clause} FIELDS ENCLOSED BY '\"'");
        load(&mut client, &sql, &[b"\"\xff\\0\\\"\"\t\\0\x81\n12\t1\r\n\\N\t\\N\n"]).unwrap();
        assert_eq!(client.value("SELECT group_concat(hex(v), ' ', hex(b) ORDER BY b) FROM t"), "FF0022 81,3132 310D");
    }
}
