//! Streams of rows between blocking threads and RPC objects, with back-pressure.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use stoa_schema::common_capnp::row_sink;
use tokio::sync::mpsc;

use crate::call_queue::CallQueue;
use crate::fragments::{Part, within};
use crate::{ChunkSink, Failure, FailureKind, Result};

/// Chunks that wait between a thread and a connection.
pub(crate) const QUEUED: usize = 2;
/// Chunks that were sent and not yet answered.
const IN_FLIGHT: usize = 4;
/// Bytes of rows that the result of a call may have: larger chunks go out while others are made.
pub(crate) const INLINE_BYTES: usize = 64 << 10;
/// How often a caller that waits for chunks is polled for a cancellation.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// The queue between a thread that makes chunks and the task that sends them.
pub(crate) fn queue() -> (QueueSink, mpsc::Receiver<Vec<u8>>) {
    let (sender, receiver) = mpsc::channel(QUEUED);
    (QueueSink(sender), receiver)
}

/// Writes chunks into a queue; waits while it is full.
pub(crate) struct QueueSink(mpsc::Sender<Vec<u8>>);

impl ChunkSink for QueueSink {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        self.0.blocking_send(chunk).map_err(|_| Failure::cancelled())
    }
}

/// Writes into a queue, but keeps the last chunk if it is small, so that it can go out with the result of the call.
pub(crate) struct LastInReply<'a> {
    queue: &'a mut dyn ChunkSink,
    last: Option<Vec<u8>>,
}

impl<'a> LastInReply<'a> {
    pub fn new(queue: &'a mut dyn ChunkSink) -> LastInReply<'a> {
        LastInReply { queue, last: None }
    }

    /// The last chunk, if the queue did not get it; otherwise nothing.
    pub fn last(self) -> Vec<u8> {
        self.last.unwrap_or_default()
    }
}

impl ChunkSink for LastInReply<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        if let Some(before) = self.last.take() {
            self.queue.write(before)?;
        }
        if chunk.len() > INLINE_BYTES {
            return self.queue.write(chunk);
        }
        self.last = Some(chunk);
        Ok(())
    }
}

/// Sends the chunks of a queue to a sink of another node until the queue ends, a few at a time.
pub(crate) async fn send(mut queue: mpsc::Receiver<Vec<u8>>, sink: &row_sink::Client) -> Result<()> {
    let mut sent = VecDeque::new();
    while let Some(chunk) = queue.recv().await {
        send_one(&chunk, sink, &mut sent).await?;
    }
    for promise in sent {
        answered(promise).await?;
    }
    Ok(())
}

/// Sends the chunks of a queue to a sink of another node, and that these are all; `together`: the last one with that.
pub(crate) async fn deliver(mut queue: mpsc::Receiver<Vec<u8>>, sink: &row_sink::Client, together: bool) -> Result<()> {
    let (mut last, mut sent) = (None, VecDeque::new());
    while let Some(chunk) = queue.recv().await {
        let Some(chunk) = (if together { last.replace(chunk) } else { Some(chunk) }) else { continue };
        send_one(&chunk, sink, &mut sent).await?;
    }
    for promise in sent {
        answered(promise).await?;
    }
    let mut request = sink.done_request();
    if let Some(chunk) = last {
        request.get().set_chunk(&chunk);
    }
    answered(request.send().promise).await
}

type Sent = VecDeque<capnp::capability::Promise<capnp::capability::Response<row_sink::write_results::Owned>, capnp::Error>>;

/// Sends a chunk as soon as there are few that were not answered.
async fn send_one(chunk: &[u8], sink: &row_sink::Client, sent: &mut Sent) -> Result<()> {
    if sent.len() >= IN_FLIGHT
        && let Some(first) = sent.pop_front()
    {
        answered(first).await?;
    }
    let mut request = sink.write_request();
    request.get().set_chunk(chunk);
    sent.push_back(request.send().promise);
    Ok(())
}

async fn answered<T>(promise: capnp::capability::Promise<T, capnp::Error>) -> Result<()> {
    promise.await.map(drop).map_err(Failure::from)
}

/// The sink that another node writes to: chunks go into a bounded queue.
pub(crate) struct SinkServer(pub CallQueue<Part>);

impl row_sink::Server for SinkServer {
    async fn write(
        self: capnp::capability::Rc<Self>,
        params: row_sink::WriteParams,
        _: row_sink::WriteResults,
    ) -> capnp::Result<()> {
        let chunk = params.get()?.get_chunk()?.to_vec();
        self.0.put(Part::of_chunk(chunk)).await
    }

    async fn done(self: capnp::capability::Rc<Self>, _: row_sink::DoneParams, _: row_sink::DoneResults) -> capnp::Result<()> {
        // Rows that fill the queue imply it.
        self.0.offer(Part::Accepted);
        Ok(())
    }
}

/// Hands parts to `take`, and `None` regularly while there are none, until the call ends; returns the result of the call. The writer of the
/// queue waits for each part to be taken, so a call that succeeds has all of them in the queue. After a failure the end of the queue is not
/// waited for: a node that hangs never closes it.
pub(crate) fn drain<T, Part>(
    mut queue: mpsc::Receiver<Part>,
    mut outcome: tokio::sync::oneshot::Receiver<Result<T>>,
    take: &mut dyn FnMut(Option<Part>) -> Result<()>,
) -> Result<T> {
    let mut open = true;
    loop {
        let next = |cx: &mut Context<'_>| {
            if open && let Poll::Ready(part) = queue.poll_recv(cx) {
                return Poll::Ready(Next::Part(part));
            }
            Pin::new(&mut outcome).poll(cx).map(Next::Outcome)
        };
        match within(POLL, next) {
            None => take(None)?,
            Some(Next::Part(Some(part))) => take(Some(part))?,
            Some(Next::Part(None)) => open = false,
            Some(Next::Outcome(result)) => {
                let value = result.unwrap_or_else(|_| Err(Failure::new(FailureKind::Retryable, "the connection was lost")))?;
                while let Ok(part) = queue.try_recv() {
                    take(Some(part))?;
                }
                return Ok(value);
            }
        }
    }
}

/// The next event of a call.
enum Next<Part, Outcome> {
    Part(Option<Part>),
    Outcome(Outcome),
}
