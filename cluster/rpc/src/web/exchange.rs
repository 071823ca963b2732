//! One request and its response, for a service on a thread that may block.

use std::io::Read;

use hyper::body::Bytes;
use hyper::http::request::Parts;
use tokio::sync::mpsc::{Receiver, Sender, UnboundedSender, channel};
use tokio::sync::oneshot;

use super::request_body::{BodyError, BodyReader, RequestBody};
use super::response_body::Chunk;
use super::stall::wait_for;
use super::{WebRequest, WebResponse, WebService, text};
use crate::io::gone;
use crate::session::Cancelled;
use crate::{Failure, Result};

/// Bytes of a body that is read whole: a statement with its values.
const SMALL_BODY: u64 = 4 << 20;
/// Chunks of a response that wait for the client.
const WAITING_CHUNKS: usize = 2;

/// What a service asks of its connection.
pub(super) enum Step {
    Admit(oneshot::Sender<Result<()>>),
    /// With the chunks that follow the body, if it is streamed.
    Respond(WebResponse, Option<Receiver<Chunk>>),
}

/// See the module. If it is dropped without a response, the client gets status 503.
pub struct WebExchange {
    pub(super) request: WebRequest,
    pub(super) head: Parts,
    pub(super) body: RequestBody,
    pub(super) cancelled: Cancelled,
    pub(super) steps: UnboundedSender<Step>,
}

impl WebExchange {
    /// The request, without its body.
    #[must_use]
    pub fn request(&self) -> &WebRequest {
        &self.request
    }

    /// The first header of this name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.head.headers.get(name).map(hyper::header::HeaderValue::as_bytes)
    }

    /// What follows `?` in the address.
    #[must_use]
    pub fn query(&self) -> &str {
        self.head.uri.query().unwrap_or_default()
    }

    /// Set when the client is gone.
    #[must_use]
    pub fn cancelled(&self) -> &Cancelled {
        &self.cancelled
    }

    /// Counts the connection as one of a client that has logged in. Until then, newer connections can displace it.
    ///
    /// # Errors
    /// If the port has too many.
    pub fn admit(&self) -> Result<()> {
        let (reply, replied) = oneshot::channel();
        self.steps.send(Step::Admit(reply)).map_err(|_| gone())?;
        replied.blocking_recv().map_err(|_| gone())?
    }

    /// A reader of a body of at most `limit` bytes. Its first read answers `Expect: 100-continue`.
    ///
    /// # Errors
    /// If the request announces a longer one.
    pub fn body(&self, limit: u64) -> std::result::Result<BodyReader, BodyError> {
        self.body.reader(limit)
    }

    /// Why the reader of the body has failed, if it has.
    #[must_use]
    pub fn body_error(&self) -> Option<BodyError> {
        self.body.error()
    }

    /// All of a body that is as small as a statement.
    ///
    /// # Errors
    /// If it is too long, too slow or incomplete.
    pub fn small_body(&self) -> std::result::Result<Vec<u8>, BodyError> {
        let mut bytes = vec![];
        let read = self.body(SMALL_BODY)?.read_to_end(&mut bytes);
        read.map(|_| bytes).map_err(|_| self.body_error().unwrap_or(BodyError::Incomplete))
    }

    /// Responds by [`WebService::answer`].
    pub fn answer_by(mut self, service: &(impl WebService + ?Sized)) {
        let response = match self.small_body() {
            Ok(body) => {
                self.request.body = body;
                service.answer(&self.request, &self.cancelled)
            }
            Err(error) => text(error.status(), &format!("{error}\n")),
        };
        self.respond(response);
    }

    /// Sends the whole response.
    pub fn respond(self, response: WebResponse) {
        // The client may be gone.
        drop(self.steps.send(Step::Respond(response, None)));
    }

    /// Sends the beginning of a response instead.
    #[must_use]
    pub fn stream(&self, beginning: WebResponse) -> WebStream {
        let (chunks, rest) = channel(WAITING_CHUNKS);
        drop(self.steps.send(Step::Respond(beginning, Some(rest))));
        WebStream { chunks, cancelled: self.cancelled.clone() }
    }
}

/// The rest of a response. If it is dropped before [`WebStream::finish`], the client sees a broken connection.
pub struct WebStream {
    chunks: Sender<Chunk>,
    cancelled: Cancelled,
}

impl WebStream {
    /// Takes the bytes once there is room for them.
    ///
    /// # Errors
    /// If the request is cancelled first. The bytes stay where they are.
    pub fn write(&self, bytes: &mut Vec<u8>) -> Result<()> {
        let room = wait_for(self.chunks.reserve(), &self.cancelled, None).and_then(std::result::Result::ok);
        let room = room.ok_or_else(Failure::cancelled)?;
        let next = Vec::with_capacity(bytes.capacity().min(1 << 17));
        room.send(Chunk { bytes: Bytes::from(std::mem::replace(bytes, next)), is_last: false });
        Ok(())
    }

    /// Ends the response with these bytes, even after its statement was cancelled.
    pub fn finish(self, bytes: Vec<u8>) {
        drop(self.chunks.blocking_send(Chunk { bytes: bytes.into(), is_last: true }));
    }
}
