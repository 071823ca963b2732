//! Commands that are answered on the thread of their connection: their responses are those of the ordinary way, in order.

use std::io::Write;
use std::net::Shutdown;

use stoa_mysql::Outgoing;

use crate::client::{Client, serve};

/// The payloads of a response that has rows, or is an error.
fn payloads(client: &mut Client, command: &[u8]) -> Vec<Vec<u8>> {
    client.send(0, command);
    let (mut all, mut ends) = (vec![], 0);
    while ends < 2 {
        let payload = client.read(all.len() as u8 + 1).unwrap();
        ends += match payload[0] {
            0xff => 2,
            first => usize::from(first == 0xfe && payload.len() < 9),
        };
        all.push(payload);
    }
    all
}

/// The command that runs a prepared statement with one BIGINT.
fn execute(statement: &[u8], value: i64) -> Vec<u8> {
    [&[0x17], statement, &[0, 1, 0, 0, 0, 0, 1, 8, 0], &value.to_le_bytes()].concat()
}

#[test]
fn a_row_of_every_type_has_the_bytes_of_the_ordinary_way() {
    let server = serve("");
    let [mut quick, mut ordinary] = [(); 2].map(|()| Client::new(server.listener.address()));
    // With a limit nothing is answered at once.
    ordinary.results("SET sql_select_limit = 1000").unwrap();
    let columns = [
        ("BOOL", "x % 2 = 0"),
        ("TINYINT", "x % 256 - 128"),
        ("SMALLINT UNSIGNED", "65535 - x"),
        ("INT", "-x * 7919"),
        ("BIGINT UNSIGNED", "18446744073709551615 - x"),
        ("FLOAT", "x / 7e0"),
        ("DOUBLE", "x / -4e0"),
        ("DECIMAL(9,2)", "x / -8e0"),
        ("DECIMAL(30,3)", "x * 100000000000000000000.125"),
        ("DATE", "date_add('1969-12-01', INTERVAL x DAY)"),
        ("TIME", "'01:02:03.000004'"),
        ("DATETIME(6)", "date_add('1969-12-31 23:59:00.5', INTERVAL x SECOND)"),
        ("TEXT", "concat('é', repeat('y', x % 300), x)"),
        ("VARBINARY(9)", "unhex('ff00')"),
        ("JSON", "json_array(x)"),
        ("ENUM('a','b')", "if(x % 3 = 0, 'a', 'b')"),
    ];
    let defined: Vec<String> = columns.iter().enumerate().map(|(at, (ty, _))| format!("c{at} {ty}")).collect();
    let values: Vec<String> = columns.iter().map(|(_, value)| format!("CASE WHEN x % 10 > 0 THEN {value} END")).collect();
    quick.results(&format!("CREATE TABLE t (id BIGINT PRIMARY KEY, {})", defined.join(", "))).unwrap();
    let rows = |range| format!("INSERT INTO t SELECT x, {} FROM generate_series({range}) s (x)", values.join(", "));
    quick.results(&format!("{}; OPTIMIZE TABLE t FLUSH; {}", rows("1, 3000"), rows("3001, 3010"))).unwrap();
    let [of_quick, of_ordinary] =
        [&mut quick, &mut ordinary].map(|client| payloads(client, b"\x16SELECT * FROM t WHERE id = ?")[0][1..5].to_vec());
    for id in (1..3000).step_by(37).chain([3001, 3002, 3010, 4000]) {
        let text = format!("\x03SELECT * FROM t WHERE id = {id}");
        let expected = payloads(&mut ordinary, text.as_bytes());
        assert_eq!(expected.len(), columns.len() + 4 + usize::from(id < 4000));
        assert_eq!(payloads(&mut quick, text.as_bytes()), expected, "{id}");
        assert_eq!(payloads(&mut quick, &execute(&of_quick, id)), payloads(&mut ordinary, &execute(&of_ordinary, id)), "{id}");
    }
}

#[test]
fn responses_keep_their_order_for_a_client_that_reads_late() {
    const COMMANDS: usize = 600;
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (id INT PRIMARY KEY, s TEXT)").unwrap();
    client.results("INSERT INTO t SELECT x, repeat('y', 240) FROM generate_series(0, 999) s (x)").unwrap();
    // Together far more than sockets hold. Every fiftieth is none that is answered at once.
    let sql = |at: usize| match at % 50 {
        25 => format!("SELECT x FROM generate_series({at}, {at}) s (x)"),
        _ => format!("SELECT id, s FROM t WHERE id BETWEEN {at} AND {}", at + 200),
    };
    client.results(&sql(0)).unwrap();
    let mut commands = vec![];
    for at in 0..COMMANDS {
        let mut out = Outgoing::new(0);
        out.packet(|out| write!(out, "\x03{}", sql(at)).unwrap());
        commands.extend(out.take());
    }
    client.stream.write_all(&commands).unwrap();
    let mut other = Client::new(server.listener.address());
    (0..200).for_each(|_| assert_eq!(other.value("SELECT id FROM t WHERE id = 7"), "7"));
    for at in 0..COMMANDS {
        let rows = client.response(0).unwrap().remove(0);
        let least = rows.iter().map(|row| row[0].as_ref().unwrap().parse::<usize>().unwrap()).min();
        assert_eq!((least, rows.len()), (Some(at), if at % 50 == 25 { 1 } else { 201 }));
    }
}

#[test]
fn a_client_that_has_closed_its_direction_gets_every_response() {
    const COMMANDS: usize = 2000;
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (7)").unwrap();
    let sql = "SELECT id FROM t WHERE id = 7";
    let mut out = Outgoing::new(0);
    out.packet(|out| write!(out, "\x03{sql}").unwrap());
    let commands = out.take().repeat(COMMANDS);
    for _ in 0..5 {
        let mut client = Client::new(server.listener.address());
        assert_eq!(client.value(sql), "7");
        // The thread that runs this stays for the commands that follow, until its time is up.
        client.results("SET @a = 1").unwrap();
        client.stream.write_all(&commands).unwrap();
        client.stream.shutdown(Shutdown::Write).unwrap();
        (0..COMMANDS).for_each(|_| assert_eq!(client.response(0).unwrap(), [[[Some("7".to_owned())]]]));
        assert_eq!(client.read(1), None);
    }
}
