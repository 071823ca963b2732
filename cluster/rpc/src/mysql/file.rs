//! Files of clients: a command asks for one, and reads it while it comes.

use std::io::{self, Cursor, Read};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_mysql::{FilePiece, Outgoing};

use super::MySqlReply;
use super::wire::Wire;
use crate::Result;
use crate::io::gone;
use crate::session::Cancelled;

/// A client that pauses for longer in the file of a cancelled command loses its connection.
const PAUSE: Duration = Duration::from_secs(1);

/// A file that the client has, for the command that runs. It comes when it is asked for, once.
#[derive(Clone)]
pub struct ClientFile {
    state: Arc<Mutex<State>>,
    cancelled: Cancelled,
    /// A read was cancelled. Unlike `cancelled`, this stays set after a timeout.
    interrupted: Cancelled,
    /// Any thread may read the file.
    wire: Arc<Mutex<Wire>>,
}

enum State {
    /// Nothing was asked for: the number of the packet that asks.
    Closed(u8),
    /// It comes: the latest piece.
    Open(Cursor<Vec<u8>>),
    /// All of it came. The number of the next packet.
    Ended(u8),
    /// The client is gone.
    Lost,
}

impl ClientFile {
    pub(super) fn new(wire: Arc<Mutex<Wire>>, number: u8, cancelled: Cancelled) -> ClientFile {
        ClientFile { state: Arc::new(Mutex::new(State::Closed(number))), cancelled, interrupted: Cancelled::default(), wire }
    }

    /// Has the client send it, under the name that the statement has.
    ///
    /// # Errors
    /// If it was asked for already, or the client is gone.
    pub fn open(&self, name: &str) -> io::Result<Box<dyn Read + Send>> {
        let mut state = self.state.lock();
        let State::Closed(number) = *state else {
            return Err(io::Error::other("the statement restarted after the client sent the file: run it again"));
        };
        let (mut wire, mut out) = (self.wire.lock(), Outgoing::new(number));
        stoa_mysql::file_request(&mut out, name);
        wire.incoming.expect(out.number());
        (wire.is_in_file, *state) = (true, State::Lost);
        wire.send(out.take(), &self.cancelled).map_err(|_| lost())?;
        stoa_scheduler::internal::release_permits();
        *state = State::Open(Cursor::default());
        Ok(Box::new(self.clone()))
    }

    /// Reads what is left of it, so that the response can follow.
    ///
    /// # Errors
    /// If the client is gone.
    pub fn end(&self, reply: &mut MySqlReply) -> Result<()> {
        let mut state = self.state.lock();
        let mut heard = Instant::now();
        let is_cancelled = || [&self.interrupted, &self.cancelled].iter().any(|flag| flag.load(Ordering::Relaxed));
        while matches!(*state, State::Open(_)) {
            if let Some(next) = self.advance() {
                (*state, heard) = (next, Instant::now());
            } else if heard.elapsed() > PAUSE && is_cancelled() {
                *state = State::Ended(self.wire.lock().incoming.expected());
            }
        }
        match *state {
            State::Ended(next) => reply.out.go_on(next),
            State::Lost => return Err(gone()),
            State::Closed(_) | State::Open(_) => {}
        }
        Ok(())
    }

    /// The state after the next piece; `None` if the client is silent.
    fn advance(&self) -> Option<State> {
        let mut wire = self.wire.lock();
        loop {
            match wire.incoming.file() {
                Ok(Some(FilePiece::Bytes(bytes))) => return Some(State::Open(Cursor::new(bytes))),
                Ok(Some(FilePiece::End { next })) => {
                    wire.is_in_file = false;
                    return Some(State::Ended(next));
                }
                Ok(None) => match wire.receive() {
                    Ok(true) => {}
                    Ok(false) => return None,
                    Err(_) => return Some(State::Lost),
                },
                Err(_) => return Some(State::Lost),
            }
        }
    }
}

impl Read for ClientFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.state.lock();
        // After an interruption, the end of the pieces is not the end of the file.
        while !self.interrupted.load(Ordering::Relaxed) {
            let State::Open(held) = &mut *state else {
                return if matches!(*state, State::Lost) { Err(lost()) } else { Ok(0) };
            };
            let read = held.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            match self.advance() {
                Some(next) => *state = next,
                None => self.interrupted.store(self.cancelled.load(Ordering::Relaxed), Ordering::Relaxed),
            }
        }
        Err(io::Error::other("reading was cancelled"))
    }
}

fn lost() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the client disconnected")
}
