//! The body of a request, for readers that block.

use std::future::poll_fn;
use std::io::{self, Read};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::{Duration, Instant};

use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Incoming};
use parking_lot::Mutex;

use super::IDLE;
use super::stall::wait_for;
use crate::session::Cancelled;

/// A body may take [`IDLE`], and another second for so many bytes.
const BYTES_PER_SECOND: u64 = 4096;

/// Why a body cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// It is longer than this limit.
    #[error("the request exceeds {0} bytes")]
    TooLong(u64),
    /// The client sends it too slowly.
    #[error("the request timed out")]
    TimedOut,
    /// The connection has ended or its framing is wrong.
    #[error("the request body is incomplete")]
    Incomplete,
}

impl BodyError {
    /// The status of the response.
    #[must_use]
    pub fn status(self) -> u16 {
        match self {
            BodyError::TooLong(_) => 413,
            BodyError::TimedOut => 408,
            BodyError::Incomplete => 400,
        }
    }
}

/// The connection shares it with the reader, so that it can discard what that leaves.
#[derive(Clone)]
pub(super) struct RequestBody {
    state: Arc<Mutex<State>>,
    cancelled: Cancelled,
}

struct State {
    incoming: Option<Incoming>,
    /// The client waits for `100 Continue`.
    is_withheld: bool,
    error: Option<BodyError>,
}

impl RequestBody {
    pub fn new(incoming: Incoming, is_withheld: bool, cancelled: Cancelled) -> RequestBody {
        RequestBody { state: Arc::new(Mutex::new(State { incoming: Some(incoming), is_withheld, error: None })), cancelled }
    }

    pub fn reader(&self, limit: u64) -> Result<BodyReader, BodyError> {
        if self.state.lock().incoming.as_ref().is_some_and(|incoming| incoming.size_hint().lower() > limit) {
            return Err(BodyError::TooLong(limit));
        }
        Ok(BodyReader { body: self.clone(), piece: Bytes::new(), limit, received: 0, waited: Duration::ZERO, is_over: false })
    }

    pub fn error(&self) -> Option<BodyError> {
        self.state.lock().error
    }

    /// Reads the rest for a limited time. Most clients send all of it before they read, and a reset would cost them the response.
    pub fn discard(&self, limit: Duration) {
        let mut state = self.state.lock();
        let is_coming = !state.is_withheld && matches!(state.error, None | Some(BodyError::TooLong(_)));
        if let Some(mut incoming) = state.incoming.take().filter(|incoming| is_coming && !incoming.is_end_stream()) {
            let read = async move { while let Some(Ok(_)) = incoming.frame().await {} };
            tokio::task::spawn_local(tokio::time::timeout(limit, read));
        }
    }
}

/// Reads a body. It reports the end only of a complete one.
pub struct BodyReader {
    body: RequestBody,
    piece: Bytes,
    limit: u64,
    received: u64,
    /// The time that it has waited for the client.
    waited: Duration,
    is_over: bool,
}

impl BodyReader {
    fn receive(&mut self) -> io::Result<()> {
        if let Some(error) = self.body.error() {
            return Err(io::Error::other(error));
        }
        let allowed = (IDLE + Duration::from_secs(self.received / BYTES_PER_SECOND)).saturating_sub(self.waited).min(IDLE);
        let next = poll_fn(|cx| {
            let state = &mut *self.body.state.lock();
            state.is_withheld = false;
            let Some(incoming) = &mut state.incoming else { return Poll::Ready(Some(Err(()))) };
            Pin::new(incoming).poll_frame(cx).map_err(drop)
        });
        let began = Instant::now();
        let frame = wait_for(next, &self.body.cancelled, Some(began + allowed));
        self.waited += began.elapsed();
        let error = match frame {
            Some(None) => {
                self.is_over = true;
                return Ok(());
            }
            Some(Some(Ok(frame))) => {
                self.piece = frame.into_data().unwrap_or_default();
                self.received += self.piece.len() as u64;
                if self.received <= self.limit {
                    return Ok(());
                }
                self.piece.clear();
                BodyError::TooLong(self.limit)
            }
            Some(Some(Err(()))) => BodyError::Incomplete,
            None if self.body.cancelled.load(Ordering::Relaxed) => return Err(io::Error::other("the request was cancelled")),
            None => BodyError::TimedOut,
        };
        self.body.state.lock().error = Some(error);
        Err(io::Error::other(error))
    }
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() && !self.is_over {
            self.receive()?;
        }
        let taken = self.piece.split_to(buffer.len().min(self.piece.len()));
        buffer[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}
