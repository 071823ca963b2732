//! A data directory with a server, and a client of the MySQL protocol that takes responses apart.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use stoa_columnstore::Options;
use stoa_engine::{Embedded, SessionDefaults, Store};
use stoa_exec::Settings;
use stoa_mysql::{Incoming, Outgoing};
use stoa_rpc::{Io, Limits, Listener, Security, serve_mysql};
use stoa_server::{Directory, Server};

/// Files of the client, protocol 4.1, several statements and results, logins by a method.
pub const CAPABILITIES: u32 = 1 << 7 | 1 << 9 | 1 << 15 | 1 << 16 | 1 << 17 | 1 << 19 | 1 << 21;
/// Status: another result follows.
const MORE: u8 = 8;

/// A server.
pub struct Running {
    _folder: tempfile::TempDir,
    _io: Io,
    pub listener: Listener,
    pub store: Arc<dyn Store>,
}

/// Serves a new data directory.
pub fn serve(password: &str) -> Running {
    serve_with(password, &SessionDefaults::default())
}

/// The same with `--compatibility mysql`.
pub fn serve_compatible() -> Running {
    serve_with("", &stoa_engine::mysql_defaults())
}

fn serve_with(password: &str, defaults: &SessionDefaults) -> Running {
    let folder = tempfile::tempdir().unwrap();
    let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 2, 1 << 28).unwrap();
    let store: Arc<dyn Store> = Arc::new(store.with_session_defaults(defaults.clone()));
    let server =
        Arc::new(Server::new(Arc::new(Directory::new(store.clone(), password)), Arc::default()).with_version_of(defaults));
    let io = Io::start("test-io").unwrap();
    let listener = serve_mysql(&io, "127.0.0.1:0", &Security::default(), Limits::default(), false, server).unwrap();
    Running { _folder: folder, _io: io, listener, store }
}

/// A client.
pub struct Client {
    pub stream: TcpStream,
    incoming: Incoming,
    /// The number of its connection.
    pub number: u32,
}

pub type Row = Vec<Option<String>>;

impl Client {
    /// One that was greeted, and has not answered.
    pub fn greeted(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut client = Client { stream, incoming: Incoming::new(1 << 24), number: 0 };
        let greeting = client.read(0).unwrap();
        let version = greeting.iter().position(|byte| *byte == 0).unwrap();
        client.number = u32::from_le_bytes(greeting[version + 1..version + 5].try_into().unwrap());
        client
    }

    pub fn new(address: SocketAddr) -> Client {
        Client::with(address, CAPABILITIES)
    }

    pub fn with(address: SocketAddr, capabilities: u32) -> Client {
        let mut client = Client::greeted(address);
        let mut hello = capabilities.to_le_bytes().to_vec();
        hello.extend_from_slice(&[0; 28]);
        hello.extend_from_slice(b"root\0\0caching_sha2_password\0");
        client.send(1, &hello);
        assert_eq!(client.read(2).unwrap()[0], 0);
        client
    }

    pub fn send(&mut self, number: u8, payload: &[u8]) {
        let mut out = Outgoing::new(number);
        out.packet(|out| out.extend_from_slice(payload));
        self.stream.write_all(&out.take()).unwrap();
    }

    /// The next payload; `None` at the end of the connection.
    pub fn read(&mut self, number: u8) -> Option<Vec<u8>> {
        self.incoming.expect(number);
        let mut bytes = [0; 4096];
        loop {
            if let Some(payload) = self.incoming.payload().unwrap() {
                return Some(payload.bytes);
            }
            let count = self.stream.read(&mut bytes).unwrap_or(0);
            if count == 0 {
                return None;
            }
            self.incoming.push(&bytes[..count]);
        }
    }

    /// Runs a text; the rows of each result, or the number of an error.
    pub fn results(&mut self, sql: &str) -> Result<Vec<Vec<Row>>, u16> {
        self.send(0, &[&[3], sql.as_bytes()].concat());
        self.response(0)
    }

    /// The results that come behind a packet of this number.
    pub fn response(&mut self, number: u8) -> Result<Vec<Vec<Row>>, u16> {
        let (mut number, mut results) = (number, vec![]);
        let mut next = |client: &mut Client| {
            number = number.wrapping_add(1);
            client.read(number).unwrap()
        };
        loop {
            let first = next(self);
            let error = |payload: &[u8]| u16::from_le_bytes([payload[1], payload[2]]);
            let (mut rows, status) = match first[0] {
                0xff => return Err(error(&first)),
                0 => (vec![], status(&first)),
                columns => {
                    (0..=columns).for_each(|_| drop(next(self)));
                    let mut rows = vec![];
                    loop {
                        let payload = next(self);
                        match payload[0] {
                            0xff => return Err(error(&payload)),
                            0xfe if payload.len() < 9 => break (rows, payload[3]),
                            _ => rows.push(row(&payload)),
                        }
                    }
                }
            };
            results.push(std::mem::take(&mut rows));
            if status & MORE == 0 {
                return Ok(results);
            }
        }
    }

    /// The one value of a query.
    pub fn value(&mut self, sql: &str) -> String {
        self.results(sql).unwrap()[0][0][0].clone().unwrap_or("NULL".to_owned())
    }
}

/// The state that a summary has behind two numbers.
fn status(summary: &[u8]) -> u8 {
    let behind = |at: usize| {
        at + match summary[at] {
            0xfc => 3,
            0xfd => 4,
            0xfe => 9,
            _ => 1,
        }
    };
    summary[behind(behind(1))]
}

/// Values of less than 64 KiB.
fn row(mut payload: &[u8]) -> Row {
    let mut values = vec![];
    while let Some((length, rest)) = payload.split_first() {
        let (length, rest) = match *length {
            0xfb => (None, rest),
            0xfc => (Some(usize::from(u16::from_le_bytes([rest[0], rest[1]]))), &rest[2..]),
            short => (Some(usize::from(short)), rest),
        };
        values.push(length.map(|length| String::from_utf8(rest[..length].to_vec()).unwrap()));
        payload = &rest[length.unwrap_or(0)..];
    }
    values
}
