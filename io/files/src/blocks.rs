//! Decodes a text in parallel: one thread cuts it into blocks, others decode them, and the caller takes the results in order.
//!
//! A block ends at a guessed record boundary. After a wrong guess, the caller carries the incomplete record over to the next block and
//! decodes that again, so the records never depend on the boundaries.

use std::collections::TryReserveError;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use parking_lot::Mutex;

/// The buffers that are kept for reuse.
const SPARE_BUFFERS: usize = 8;

type Spare = Arc<Mutex<Vec<Vec<u8>>>>;

/// A part of a text.
pub struct Block<S> {
    /// Its bytes.
    pub text: Vec<u8>,
    /// The guessed state of the decoder at its start; `None` for the first block, and if it probably starts within a record.
    pub start: Option<S>,
    /// The input ends with it.
    pub is_last: bool,
}

/// Receives a block and its decoded form.
pub type PendingBlock<S, T> = Receiver<io::Result<(Block<S>, T)>>;

/// Cuts a text into blocks.
pub struct Blocks<S, B> {
    input: Box<dyn Read + Send>,
    /// The start of the next block.
    buffered: Vec<u8>,
    /// The first block needs no more input, for which a pipe might have to wait.
    is_ready: bool,
    start: Option<S>,
    size: usize,
    boundary: B,
    spare: Spare,
}

impl<S: Send, B: Fn(&[u8]) -> Option<(usize, S)> + Send> Blocks<S, B> {
    /// Cuts `head` and then `input` into blocks of `size` bytes. `boundary` guesses the end of the last record of a block.
    pub fn new(head: Vec<u8>, input: Box<dyn Read + Send>, size: usize, boundary: B) -> Self {
        Blocks { input, is_ready: head.len() >= size / 8, buffered: head, start: None, size, boundary, spare: Spare::default() }
    }

    /// The counterpart that joins records of up to `max_record` bytes.
    pub fn carry(&self, max_record: usize) -> Carry {
        Carry { text: vec![], needed: 0, max_record, block_size: self.size, spare: self.spare.clone() }
    }

    /// Reads the next block.
    ///
    /// # Errors
    /// Those of the input.
    pub fn read(&mut self) -> io::Result<Block<S>> {
        let (mut text, start) = (std::mem::take(&mut self.buffered), self.start.take());
        let missing = if std::mem::take(&mut self.is_ready) { 0 } else { self.size.saturating_sub(text.len()) };
        text.reserve_exact(missing);
        let is_last = (&mut self.input).take(missing as u64).read_to_end(&mut text)? < missing;
        if !is_last {
            self.buffered = self.spare.lock().pop().unwrap_or_default();
            if let Some((end, state)) = (self.boundary)(&text) {
                self.buffered.extend_from_slice(&text[end..]);
                self.start = Some(state);
                text.truncate(end);
            }
        }
        Ok(Block { text, start, is_last })
    }

    /// Decodes the remaining blocks with one thread per decoder. The threads end when the result is dropped.
    ///
    /// # Errors
    /// If `spawn` cannot start a thread.
    pub fn decode<'a, T: Send + 'a>(
        mut self,
        decoders: Vec<impl FnMut(&Block<S>) -> T + Send + 'a>,
        spawn: impl Fn(Box<dyn FnOnce() + Send + 'a>) -> io::Result<()>,
    ) -> io::Result<Receiver<PendingBlock<S, T>>>
    where
        S: 'a,
        B: 'a,
    {
        let (ordered, pending) = sync_channel(decoders.len() + 1);
        let (blocks, waiting) = sync_channel::<(Block<S>, SyncSender<_>)>(0);
        let waiting = Arc::new(Mutex::new(waiting));
        for mut decode in decoders {
            let (waiting, task) = (waiting.clone(), stoa_scheduler::Task::current());
            spawn(Box::new(move || {
                let next = || waiting.lock().recv();
                while let Ok((block, out)) = next() {
                    let decoded = task.run(|| decode(&block));
                    // The receiver is gone after an error.
                    let _ = out.send(Ok((block, decoded)));
                }
            }))?;
        }
        spawn(Box::new(move || {
            let mut has_more = true;
            while has_more {
                let (out, result) = sync_channel(1);
                match ordered.send(result).map(|()| self.read()) {
                    Ok(Ok(block)) => has_more = !block.is_last & blocks.send((block, out)).is_ok(),
                    Ok(Err(error)) => return drop(out.send(Err(error))),
                    Err(_) => return,
                }
            }
        }))?;
        Ok(pending)
    }
}

/// The start of a record that continues in the next block.
pub struct Carry {
    text: Vec<u8>,
    /// The length that `text` must reach before the next attempt, which keeps the time for a long record linear.
    needed: usize,
    max_record: usize,
    block_size: usize,
    spare: Spare,
}

impl Carry {
    /// Whether the last block ended with a record.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// The bytes that it may hold until the next attempt.
    pub fn capacity(&self) -> usize {
        if self.is_empty() { 0 } else { self.needed + self.block_size }
    }

    /// The carried text followed by a block; `None` if decoding should wait for more.
    ///
    /// # Errors
    /// If the allocation fails.
    pub fn join<S>(&mut self, block: Block<S>) -> Result<Option<Vec<u8>>, TryReserveError> {
        if self.is_empty() {
            return Ok(Some(block.text));
        }
        self.text.try_reserve_exact(self.capacity().saturating_sub(self.text.len()).max(block.text.len()))?;
        self.text.extend_from_slice(&block.text);
        self.recycle(block.text);
        Ok((self.text.len() >= self.needed || block.is_last).then(|| std::mem::take(&mut self.text)))
    }

    /// Keeps what follows the `decoded` bytes of a text. False if that is too long for a record.
    #[must_use]
    pub fn keep(&mut self, mut text: Vec<u8>, decoded: usize) -> bool {
        self.text = if decoded == 0 { std::mem::take(&mut text) } else { text.split_off(decoded) };
        self.needed = (2 * self.text.len()).min(self.max_record + 1);
        self.recycle(text);
        self.text.len() <= self.max_record
    }

    fn recycle(&self, mut buffer: Vec<u8>) {
        let mut spare = self.spare.lock();
        if spare.len() < SPARE_BUFFERS && buffer.capacity() == self.block_size {
            buffer.clear();
            spare.push(buffer);
        }
    }
}
