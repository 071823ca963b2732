//! Clients that send what no client should, more than they should, or nothing: others do not notice.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use proptest::prelude::*;
use stoa_mysql::Outgoing;

use crate::client::{Client, serve};

/// Whether the server answers a client within a time.
fn answers(address: SocketAddr) -> bool {
    let began = Instant::now();
    Client::new(address).value("SELECT 6 * 7") == "42" && began.elapsed() < Duration::from_secs(20)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    /// Commands of any content, also of prepared statements and files, give errors or results, or end their connection.
    #[test]
    fn any_command_is_answered_or_ends_its_connection(
        commands in prop::collection::vec((prop::sample::select(vec![2u8, 3, 4, 0x0c, 0x11, 0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b, 0x1c, 0x1f, 0x55]),
                                           prop::collection::vec(any::<u8>(), 0..60), any::<bool>()), 1..6),
        packets in any::<bool>(),
    ) {
        let server = serve("");
        let address = server.listener.address();
        let mut client = Client::new(address);
        client.send(0, b"\x16SELECT ?, ?");
        for (kind, bytes, of_statement) in &commands {
            let statement: &[u8] = if *of_statement { &[1, 0, 0, 0] } else { &[] };
            let payload = [&[*kind], statement, bytes].concat();
            let mut out = Outgoing::new(u8::from(!packets && bytes.len() == 7));
            out.packet(|out| out.extend_from_slice(&payload));
            if client.stream.write_all(&out.take()).is_err() {
                break;
            }
        }
        client.stream.shutdown(std::net::Shutdown::Write).unwrap_or_default();
        let mut answers_of_all = vec![];
        // It ends: either side has closed the connection.
        client.stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let ended = client.stream.read_to_end(&mut answers_of_all);
        prop_assert!(ended.is_ok() || ended.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionReset));
        prop_assert!(answers(address));
    }
}

#[test]
fn clients_that_wait_or_flood_disturb_no_other() {
    let server = serve("");
    let address = server.listener.address();
    // Some send nothing, some ask for much and read nothing, and one sends a file without an end.
    let silent: Vec<TcpStream> = (0..40).map(|_| TcpStream::connect(address).unwrap()).collect();
    let mut slow: Vec<Client> = (0..8).map(|_| Client::new(address)).collect();
    for client in &mut slow {
        client.send(0, b"\x03SELECT repeat('x', 1000) FROM generate_series(1, 10000000) AS s(x)");
    }
    let mut loading = Client::new(address);
    loading.results("CREATE TABLE t (a INT)").unwrap();
    loading.send(0, b"\x03LOAD DATA LOCAL INFILE 'x' INTO TABLE t");
    assert_eq!(loading.read(1).unwrap()[0], 0xfb);
    loading.send(2, b"1\n2\n");
    assert!(answers(address));
    // What runs for a client that is gone ends, and what it began to load is not there.
    drop((silent, slow, loading));
    assert!(answers(address));
    assert_eq!(Client::new(address).value("SELECT count(*) FROM t"), "0");
}
