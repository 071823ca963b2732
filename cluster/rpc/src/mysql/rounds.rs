//! Short responses are sent in rounds: first all commands run that have come on a thread, then their responses go out in one loop.
//!
//! A response wakes a client, which takes the core if it is on the same host, and leaves caches and branch predictors cold. So as
//! little as possible happens between two responses. A connection has one response in a round at most, which goes out before all else
//! that it writes.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::listen::{Call, Calls};
use crate::security::Bytes;

thread_local! {
    /// The round that has begun on this thread.
    static ROUND: RefCell<Option<Round>> = const { RefCell::new(None) };
}

struct Round {
    sockets: Vec<Rc<RefCell<Shared>>>,
    /// Stands for all of its responses, which a port that shuts down waits for.
    call: Rc<Call>,
}

/// The bytes of a connection.
pub(super) struct Socket(Rc<RefCell<Shared>>);

/// What the task of a connection shares with the round.
struct Shared {
    stream: Pin<Box<dyn Bytes>>,
    unsent: Option<Unsent>,
    /// The task of the connection.
    task: Waker,
}

struct Unsent {
    bytes: Vec<u8>,
    sent: usize,
    /// The round could not send it. The task of the connection does, and reads nothing meanwhile.
    stalled: bool,
    _call: Rc<Call>,
}

impl Socket {
    pub fn new(stream: Pin<Box<dyn Bytes>>) -> Socket {
        Socket(Rc::new(RefCell::new(Shared { stream, unsent: None, task: Waker::noop().clone() })))
    }

    /// Exchanges the stream, which must be flushed.
    pub fn swap(&self, stream: &mut Pin<Box<dyn Bytes>>) {
        std::mem::swap(&mut self.0.borrow_mut().stream, stream);
    }

    /// Has a response sent with the next round. It waits while the one before is not sent.
    pub async fn send_with_round(&mut self, bytes: Vec<u8>, calls: &Calls) -> io::Result<()> {
        if self.0.borrow().unsent.is_some() {
            // A client that sends many commands at once takes turns with the others.
            tokio::task::yield_now().await;
        }
        poll_fn(|context| {
            let mut shared = self.0.borrow_mut();
            shared.task.clone_from(context.waker());
            shared.poll_unsent(context)
        })
        .await?;
        let call = ROUND.with_borrow_mut(|round| {
            let round = round.get_or_insert_with(|| {
                tokio::task::spawn_local(send_round());
                Round { sockets: Vec::new(), call: Rc::new(calls.begin()) }
            });
            round.sockets.push(self.0.clone());
            round.call.clone()
        });
        self.0.borrow_mut().unsent = Some(Unsent { bytes, sent: 0, stalled: false, _call: call });
        Ok(())
    }

    /// Does something with the stream behind the response that waits.
    fn behind_unsent<T>(
        &self,
        context: &mut Context<'_>,
        then: impl FnOnce(Pin<&mut (dyn Bytes + 'static)>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let mut shared = self.0.borrow_mut();
        ready!(shared.poll_unsent(context))?;
        then(shared.stream.as_mut(), context)
    }
}

async fn send_round() {
    // Commands that came while those of the round ran join it.
    tokio::task::yield_now().await;
    for socket in ROUND.take().into_iter().flat_map(|round| round.sockets) {
        let mut shared = socket.borrow_mut();
        if !matches!(shared.poll_unsent(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(()))) {
            shared.unsent.iter_mut().for_each(|unsent| unsent.stalled = true);
            shared.task.wake_by_ref();
        }
    }
}

impl Shared {
    /// Sends the response that waits, if one does.
    fn poll_unsent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(unsent) = &mut self.unsent else { return Poll::Ready(Ok(())) };
        while unsent.sent < unsent.bytes.len() {
            match ready!(self.stream.as_mut().poll_write(context, &unsent.bytes[unsent.sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => unsent.sent += count,
            }
        }
        ready!(self.stream.as_mut().poll_flush(context))?;
        self.unsent = None;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut shared = self.0.borrow_mut();
        if shared.unsent.as_ref().is_some_and(|unsent| unsent.stalled) {
            ready!(shared.poll_unsent(context))?;
        }
        shared.stream.as_mut().poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.behind_unsent(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.behind_unsent(context, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.behind_unsent(context, AsyncWrite::poll_shutdown)
    }
}
