//! A session with a server: its messages, simple queries and errors.

use std::io::{self, ErrorKind, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use postgres_protocol::message::frontend;
use stoa_ingest::internal::mirror::{Cancelled, Settings};
use stoa_ingest::{Error, Result};

use crate::pgoutput::Reader;
use crate::socket::Socket;
use crate::{login, malformed};

const OLDEST_VERSION: u32 = 14;
/// How long a server may stay silent after a query.
const TIMEOUT: Duration = Duration::from_secs(30);
const READ_BYTES: usize = 256 << 10;
/// The kind and the length of a message.
const HEADER: usize = 5;
/// PostgreSQL's own limit.
const MAX_MESSAGE: usize = 1 << 30;
/// So much is accepted under any memory limit.
const MIN_MESSAGE: usize = 16 << 20;
/// Its SQLSTATE is `object_in_use`.
const SLOT_IN_USE: &str = "55006";

/// The settings of a role or a server must change neither the text of values nor the visible rows.
const PARAMETERS: [(&str, &str); 19] = [
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("lc_monetary", "C"),
    ("search_path", "pg_catalog"),
    ("row_security", "off"),
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_read_only", "off"),
    ("statement_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    // Other sessions queue behind one that waits for a lock.
    ("lock_timeout", "5s"),
    ("synchronous_commit", "local"),
    ("wal_sender_timeout", "30s"),
    ("client_min_messages", "error"),
    ("jit", "off"),
    ("application_name", "stoa"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Ordinary,
    /// It also accepts replication commands.
    Replication,
}

pub(crate) struct Connection {
    pub socket: Socket,
    cancelled: Cancelled,
    buffer: Vec<u8>,
    /// The part of the buffer that has been received and not consumed.
    unread: Range<usize>,
    message_limit: usize,
    /// `None` while a command may take any time.
    pub timeout: Option<Duration>,
    version: u32,
    /// What a cancel request needs.
    key: (i32, i32),
    is_busy: bool,
    /// Of the last error.
    sql_state: String,
}

impl Connection {
    pub fn open(settings: &Settings, kind: Kind, cancelled: Cancelled) -> Result<Connection> {
        let mut connection = Connection {
            socket: Socket::open(settings)?,
            cancelled,
            buffer: vec![],
            unread: 0..0,
            message_limit: settings.row_bytes.clamp(MIN_MESSAGE, MAX_MESSAGE),
            timeout: Some(TIMEOUT),
            version: 0,
            key: (0, 0),
            is_busy: false,
            sql_state: String::new(),
        };
        let own = [("user", settings.user.as_str()), ("database", settings.database.as_str())];
        let replication = (kind == Kind::Replication).then_some(("replication", "database"));
        connection.send(|to| frontend::startup_message(own.into_iter().chain(PARAMETERS).chain(replication), to))?;
        login::log_in(&mut connection, settings)?;
        connection.rows()?;
        match connection.version {
            ..OLDEST_VERSION => return Err(Error::Invalid(format!("a mirror requires PostgreSQL {OLDEST_VERSION} or later"))),
            OLDEST_VERSION..17 => connection.query("SET idle_session_timeout = 0")?,
            _ => connection.query("SET idle_session_timeout = 0; SET transaction_timeout = 0")?,
        };
        Ok(connection)
    }

    /// The major version of the server.
    pub fn version(&self) -> u32 {
        self.version
    }

    pub fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut message = BytesMut::new();
        write(&mut message).map_err(|error| Error::Invalid(format!("invalid text for PostgreSQL: {error}")))?;
        self.socket.stream.write_all(&message).and_then(|()| self.socket.stream.flush()).map_err(|error| lost(&error))
    }

    pub fn pause(&self, time: Duration) -> Result<()> {
        std::thread::sleep(time);
        if (self.cancelled)() { Err(Error::Cancelled) } else { Ok(()) }
    }

    /// Waits briefly for more bytes, and returns their number.
    pub fn receive(&mut self) -> Result<usize> {
        let needed = self.next_length()?.unwrap_or(0).max(self.unread.len()) + READ_BYTES;
        if self.unread.start > 0 {
            self.buffer.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        if self.buffer.len() < needed || self.buffer.len() > 8 * needed {
            self.buffer.resize(needed, 0);
            self.buffer.shrink_to(2 * needed);
        }
        match self.socket.stream.read(&mut self.buffer[self.unread.end..]) {
            Ok(0) => Err(lost(&"the server has closed it")),
            Ok(count) => {
                self.unread.end += count;
                Ok(count)
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => Ok(0),
            Err(error) => Err(lost(&error)),
        }
    }

    /// The size of the next message, once its header has arrived.
    fn next_length(&self) -> Result<Option<usize>> {
        let Some(&[kind, a, b, c, d]) = self.buffer[self.unread.clone()].first_chunk::<HEADER>() else { return Ok(None) };
        match u32::from_be_bytes([a, b, c, d]) as usize + 1 {
            length if length > self.message_limit && kind == b'd' => Err(Error::Invalid(format!(
                "a row of {length} bytes exceeds a quarter of the memory limit: raise that, or exclude the table"
            ))),
            length if (HEADER..=self.message_limit).contains(&length) => Ok(Some(length)),
            _ => Err(malformed("message")),
        }
    }

    /// Consumes a message that has arrived completely. An error of the server is returned as that.
    fn take(&mut self) -> Result<Option<(u8, Range<usize>)>> {
        while let Some(length) = self.next_length()?.filter(|length| *length <= self.unread.len()) {
            let (kind, body) = (self.buffer[self.unread.start], self.unread.start + HEADER..self.unread.start + length);
            self.unread.start = body.end;
            let mut reader = Reader(&self.buffer[body.clone()]);
            match kind {
                b'E' => {
                    let (sql_state, error) = server_error(reader.0);
                    (self.sql_state, self.is_busy) = (sql_state, false);
                    return Err(error);
                }
                b'S' if reader.string()? == "server_version" => {
                    let digits = reader.string()?.split(|c: char| !c.is_ascii_digit()).next();
                    self.version = digits.and_then(|digits| digits.parse().ok()).unwrap_or(0);
                }
                b'K' => self.key = (reader.u32()? as i32, reader.u32()? as i32),
                b'S' | b'N' | b'A' => {}
                _ => return Ok(Some((kind, body))),
            }
        }
        Ok(None)
    }

    /// The kind and the body of the next message, if it has arrived.
    pub fn received(&mut self) -> Result<Option<(u8, &[u8])>> {
        Ok(self.take()?.map(|(kind, body)| (kind, &self.buffer[body])))
    }

    /// Waits for the next message.
    pub fn message(&mut self) -> Result<(u8, &[u8])> {
        let mut silent_since = None;
        loop {
            if let Some((kind, body)) = self.take()? {
                self.is_busy &= !matches!(kind, b'Z' | b'W');
                return Ok((kind, &self.buffer[body]));
            }
            if (self.cancelled)() {
                return Err(Error::Cancelled);
            }
            if self.receive()? > 0 {
                silent_since = None;
            } else if self.timeout.is_some_and(|timeout| silent_since.get_or_insert_with(Instant::now).elapsed() > timeout) {
                return Err(lost(&"the server does not answer"));
            }
        }
    }

    /// Sends statements. The caller reads their messages.
    pub fn submit(&mut self, sql: &str) -> Result<()> {
        self.is_busy = true;
        self.send(|to| frontend::query(sql, to))
    }

    /// The rows up to the end of the statements. NULL is an empty string.
    pub fn rows(&mut self) -> Result<Vec<Vec<String>>> {
        let mut rows = vec![];
        loop {
            match self.message()? {
                (b'Z', _) => return Ok(rows),
                (b'D', body) => {
                    let mut reader = Reader(body);
                    let values = (0..reader.u16()?).map(|_| Ok(String::from_utf8_lossy(reader.value()?).into_owned()));
                    rows.push(values.collect::<Result<_>>()?);
                }
                _ => {}
            }
        }
    }

    /// Runs statements. The connection is unusable after an error.
    pub fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>> {
        self.submit(sql)?;
        self.rows()
    }

    /// The first columns of the last row, if there is one.
    pub fn optional_row<const N: usize>(&mut self, sql: &str) -> Result<Option<[String; N]>> {
        let first = |row: Vec<String>| row.first_chunk().cloned().ok_or_else(|| malformed("row"));
        self.query(sql)?.pop().map(first).transpose()
    }

    pub fn row<const N: usize>(&mut self, sql: &str) -> Result<[String; N]> {
        self.optional_row(sql)?.ok_or_else(|| malformed("result"))
    }

    /// Runs a command that waits for the transactions that are open now, however long they take.
    pub fn patiently<T>(&mut self, run: impl FnOnce(&mut Connection) -> Result<T>) -> Result<T> {
        self.query("SET lock_timeout = 0")?;
        self.timeout = None;
        let result = run(self)?;
        self.timeout = Some(TIMEOUT);
        self.query("RESET lock_timeout").map(|_| result)
    }

    /// Repeats a command while the slot's last user, which has gone, still holds it.
    pub fn when_slot_is_free(&mut self, patience: Duration, run: &dyn Fn(&mut Connection) -> Result<()>) -> Result<()> {
        let began = Instant::now();
        loop {
            self.sql_state.clear();
            match run(self) {
                Err(_) if self.sql_state == SLOT_IN_USE && began.elapsed() < patience => self.rows()?,
                done => return done,
            };
            self.pause(Duration::from_millis(10) + began.elapsed() / 4)?;
        }
    }
}

impl Drop for Connection {
    /// A server that is waiting for a lock would not notice the end of the connection.
    fn drop(&mut self) {
        if self.is_busy {
            let mut request = BytesMut::new();
            frontend::cancel_request(self.key.0, self.key.1, &mut request);
            let connected = TcpStream::connect_timeout(&self.socket.peer, Duration::from_secs(1));
            drop(connected.and_then(|mut tcp| tcp.write_all(&request)));
        }
        drop(self.send(|to| {
            frontend::terminate(to);
            Ok(())
        }));
    }
}

pub(crate) fn lost(reason: &dyn std::fmt::Display) -> Error {
    Error::Unavailable(format!("lost the connection to PostgreSQL: {reason}"))
}

/// The SQLSTATE of an error, and the error by whether a retry can help.
fn server_error(body: &[u8]) -> (String, Error) {
    let field = |tag: u8| body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[tag])).map(String::from_utf8_lossy);
    let sql_state = field(b'C').unwrap_or_default().into_owned();
    let message = format!("PostgreSQL: {}", Vec::from_iter(b"MD".iter().filter_map(|tag| field(*tag))).join(": "));
    let error = match (sql_state.get(..2).unwrap_or_default(), sql_state.as_str()) {
        ("08" | "40" | "53" | "57", _) | (_, SLOT_IN_USE | "55P03") => Error::Unavailable(message),
        ("28", _) => Error::Denied(message),
        // A table or column that was just described is gone.
        (_, "42P01" | "42703") => Error::Changed(message),
        _ => Error::Invalid(message),
    };
    (sql_state, error)
}
