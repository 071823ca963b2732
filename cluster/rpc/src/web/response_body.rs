//! The body of a response, whole or in chunks.

use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, SizeHint};
use tokio::sync::mpsc::Receiver;

use crate::session::Cancelled;

/// Cancels a request whose connection ends before its response does.
pub(super) struct CancelOnDrop(pub Cancelled);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub(super) struct Chunk {
    pub bytes: Bytes,
    pub is_last: bool,
}

pub(super) struct ResponseBody {
    first: Bytes,
    rest: Option<Receiver<Chunk>>,
    _gone: CancelOnDrop,
}

impl ResponseBody {
    pub fn new(first: Vec<u8>, rest: Option<Receiver<Chunk>>, gone: CancelOnDrop) -> ResponseBody {
        ResponseBody { first: first.into(), rest, _gone: gone }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if !self.first.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.first)))));
        }
        let Some(rest) = &mut self.rest else { return Poll::Ready(None) };
        let Some(Chunk { bytes, is_last }) = ready!(rest.poll_recv(cx)) else {
            return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into())));
        };
        if is_last {
            self.rest = None;
        }
        Poll::Ready(Some(Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_empty() && self.rest.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.rest.is_some() { SizeHint::default() } else { SizeHint::with_exact(self.first.len() as u64) }
    }
}
