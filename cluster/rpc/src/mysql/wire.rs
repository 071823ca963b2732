//! The stream of a connection while its socket is in blocking mode. Each step returns within the socket's timeout, so callers can be cancelled.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use stoa_mysql::Incoming;
use stoa_scheduler::internal::release_permits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::security::Bytes;
use crate::session::Cancelled;

/// See the module.
pub(super) struct Wire {
    pub stream: Pin<Box<dyn Bytes>>,
    pub incoming: Incoming,
    /// Output that the client has not taken yet.
    pub unsent: VecDeque<u8>,
    /// The client is sending a file, whose rest must not be read as commands.
    pub is_in_file: bool,
}

/// A closed connection.
impl Default for Wire {
    fn default() -> Wire {
        Wire { stream: Box::pin(tokio::io::empty()), incoming: Incoming::new(0), unsent: VecDeque::new(), is_in_file: false }
    }
}

/// `None` after a timeout.
fn step<T>(operation: impl Future<Output = io::Result<T>>) -> io::Result<Option<T>> {
    match pin!(operation).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done.map(Some),
        Poll::Pending => Ok(None),
    }
}

impl Wire {
    /// Reads more input. Returns false if the client is silent.
    pub fn receive(&mut self) -> io::Result<bool> {
        match step(self.stream.read_buf(self.incoming.room()))? {
            Some(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            read => Ok(read.is_some()),
        }
    }

    /// Adds output and sends what the client takes. Returns whether that was all.
    pub fn try_send(&mut self, bytes: Vec<u8>) -> io::Result<bool> {
        if self.unsent.is_empty() {
            self.unsent = bytes.into();
        } else {
            self.unsent.extend(bytes);
        }
        if !self.unsent.is_empty() {
            let sent = step(self.stream.write(self.unsent.make_contiguous()))?;
            self.unsent.drain(..sent.unwrap_or(0));
        }
        Ok(self.unsent.is_empty() && step(self.stream.flush())?.is_some())
    }

    /// Waits until the client has taken all output. After a cancellation, the rest precedes the next output.
    pub fn send(&mut self, mut bytes: Vec<u8>, cancelled: &Cancelled) -> io::Result<()> {
        while !self.try_send(std::mem::take(&mut bytes))? {
            release_permits();
            if cancelled.load(Ordering::Relaxed) {
                return Err(io::Error::other("sending was cancelled"));
            }
        }
        Ok(())
    }
}
