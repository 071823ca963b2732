//! A thread that reads one slice ahead of the consumer, by a bounded number of bytes.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use arrow::array::RecordBatch;
use stoa_exec::{CancelToken, MemoryBudget, Reservation, row_bytes, scheduler};

use super::{RowSink, SliceReader, rejects};
use crate::format::Locate;
use crate::internal::{Slice, SliceProgress};
use crate::{Error, Rejected, Result};

/// How often a waiting consumer checks for cancellation.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The most that one worker reads ahead.
const AHEAD_BYTES: usize = 8 << 20;
/// Deeply nested expressions need more than the default.
const STACK_BYTES: usize = 16 << 20;

pub(super) enum Message {
    Rows(RecordBatch),
    Skipped(Rejected),
    Done(Result<SliceProgress>),
}

pub(super) struct Worker {
    messages: Receiver<(Message, usize)>,
    /// Returns the size of each message that was taken.
    credits: Sender<usize>,
    thread: JoinHandle<()>,
}

impl Worker {
    /// Starts one of up to `workers` workers. Its CPU time is charged to the current task.
    pub fn start(
        reader: Arc<SliceReader>,
        slice: Slice,
        threads: usize,
        memory: &Arc<MemoryBudget>,
        workers: usize,
    ) -> Result<Worker> {
        let ((sender, messages), (credits, returned)) = (channel(), channel());
        let limit = AHEAD_BYTES.min(memory.limit() / 8 / workers);
        let mut queue = Queue { sender, returned, bytes: 0, limit, memory: memory.reserve("rows of a pipeline") };
        let task = scheduler::Task::current();
        let read = move || {
            let _scope = task.enter();
            let done = task.run(|| reader.read(&slice, threads, &mut queue));
            // The consumer may have gone.
            let _ = queue.sender.send((Message::Done(done), 0));
        };
        let thread = std::thread::Builder::new().name("stoa-ingest".into()).stack_size(STACK_BYTES).spawn(read);
        Ok(Worker {
            messages,
            credits,
            thread: thread.map_err(|error| Error::Unavailable(format!("could not start a thread: {error}")))?,
        })
    }

    pub fn next(&self, cancel: &CancelToken) -> Result<Message> {
        let _blocking = scheduler::blocking();
        loop {
            cancel.check()?;
            match self.messages.recv_timeout(POLL_INTERVAL) {
                Ok((message, bytes)) => {
                    // The thread may have ended.
                    let _ = self.credits.send(bytes);
                    return Ok(message);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::Invalid("internal error: a reader thread panicked".into()));
                }
            }
        }
    }

    /// Waits for a thread that is done or cancelled.
    pub fn join(self) {
        let Worker { messages, credits, thread } = self;
        drop((messages, credits));
        let _blocking = scheduler::blocking();
        // `next` reports a panic.
        let _ = thread.join();
    }
}

struct Queue {
    sender: Sender<(Message, usize)>,
    returned: Receiver<usize>,
    bytes: usize,
    limit: usize,
    memory: Reservation,
}

impl Queue {
    /// Waits after sending, so that a message of any size passes.
    fn send(&mut self, message: Message, bytes: usize) -> Result<()> {
        self.sender.send((message, bytes)).map_err(|_| Error::Cancelled)?;
        self.bytes = self.bytes + bytes - self.returned.try_iter().sum::<usize>();
        while self.bytes > 0 && (self.memory.resize(self.bytes).is_err() || self.bytes > self.limit) {
            scheduler::release();
            self.bytes -= self.returned.recv().map_err(|_| Error::Cancelled)?;
        }
        Ok(())
    }
}

impl RowSink for Queue {
    fn rows(&mut self, rows: RecordBatch, _: Locate<'_>) -> Result<()> {
        let bytes = row_bytes(&rows);
        self.send(Message::Rows(rows), bytes)
    }

    fn skip(&mut self, rejected: Rejected) -> Result<()> {
        let bytes = rejects::size(&rejected);
        self.send(Message::Skipped(rejected), bytes)
    }
}
