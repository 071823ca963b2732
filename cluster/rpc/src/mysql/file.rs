//! Files of clients: a command asks for one, and reads it while it comes.

use std::io::{self, Cursor, Read};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use stoa_mysql::{FilePiece, Outgoing};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::{MySqlReply, Piece};
use crate::Result;
use crate::io::gone;
use crate::reply_stream::wait_for;
use crate::session::Cancelled;

/// Pieces of a file that wait to be read. The client waits for them.
const WAITING: usize = 8;

/// A file that the client has, for the command that runs. It comes when it is asked for, once.
#[derive(Clone)]
pub struct ClientFile {
    state: Arc<Mutex<State>>,
    cancelled: Cancelled,
    /// A read was cancelled. Unlike `cancelled`, this stays set after a timeout.
    interrupted: Cancelled,
    /// Any thread may read the file.
    runtime: Handle,
}

enum State {
    /// Nothing was asked for: where that goes, and the number of the packet.
    Closed { chunks: Sender<Piece>, number: u8 },
    /// It comes.
    Open { pieces: Receiver<FilePiece>, held: Cursor<Vec<u8>> },
    /// All of it came. The number of the next packet.
    Ended(u8),
    /// The client is gone.
    Lost,
}

impl ClientFile {
    pub(super) fn new(chunks: Sender<Piece>, number: u8, cancelled: Cancelled) -> ClientFile {
        let state = Arc::new(Mutex::new(State::Closed { chunks, number }));
        ClientFile { state, cancelled, interrupted: Cancelled::default(), runtime: Handle::current() }
    }

    /// Has the client send it, under the name that the statement has.
    ///
    /// # Errors
    /// If it was asked for already, or the client is gone.
    pub fn open(&self, name: &str) -> io::Result<Box<dyn Read + Send>> {
        let mut state = self.state.lock();
        let State::Closed { chunks, number } = &*state else {
            return Err(io::Error::other("the statement restarted after the client sent the file: run it again"));
        };
        let (sender, pieces) = channel(WAITING);
        let mut out = Outgoing::new(*number);
        stoa_mysql::file_request(&mut out, name);
        let first = out.number();
        let asked = chunks
            .blocking_send(Piece::Bytes(out.take()))
            .and_then(|()| chunks.blocking_send(Piece::File(sender, first, self.interrupted.clone())));
        asked.map_err(|_| lost())?;
        stoa_scheduler::internal::release_permits();
        *state = State::Open { pieces, held: Cursor::default() };
        Ok(Box::new(self.clone()))
    }

    /// Reads what is left of it, so that the response can follow.
    ///
    /// # Errors
    /// If the client is gone.
    pub fn end(&self, reply: &mut MySqlReply) -> Result<()> {
        let mut state = self.state.lock();
        while let State::Open { pieces, .. } = &mut *state {
            match pieces.blocking_recv() {
                Some(FilePiece::Bytes(_)) => {}
                Some(FilePiece::End { next }) => *state = State::Ended(next),
                None => *state = State::Lost,
            }
        }
        match *state {
            State::Ended(next) => reply.out.go_on(next),
            State::Lost => return Err(gone()),
            State::Closed { .. } | State::Open { .. } => {}
        }
        Ok(())
    }
}

impl Read for ClientFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.state.lock();
        let _runtime = self.runtime.enter();
        // After an interruption, the end of the pieces is not the end of the file.
        while !self.interrupted.load(Ordering::Relaxed) {
            let State::Open { pieces, held } = &mut *state else {
                return if matches!(*state, State::Lost) { Err(lost()) } else { Ok(0) };
            };
            let read = held.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            match wait_for(&self.cancelled, async { Some(pieces.recv().await) }) {
                Ok(Some(FilePiece::Bytes(bytes))) => *held = Cursor::new(bytes),
                Ok(Some(FilePiece::End { next })) => *state = State::Ended(next),
                Ok(None) => *state = State::Lost,
                Err(_) => self.interrupted.store(true, Ordering::Relaxed),
            }
        }
        Err(io::Error::other("reading was cancelled"))
    }
}

fn lost() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the client disconnected")
}
