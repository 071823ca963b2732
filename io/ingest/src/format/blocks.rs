//! Decodes a text file in parallel. Workers decode blocks that start at guessed record boundaries. The caller takes them in order and
//! decodes a block again if the guess was wrong, so the records never depend on the boundaries.

use std::io::Read;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use arrow::array::RecordBatch;
use parking_lot::Mutex;

use super::fields::Fields;
use super::input::unreadable;
use super::part::Part;
use super::text::{Chunk, Cursor, MAX_RECORD, State, TextFormat};
use super::{Misfit, RecordSink};
use crate::position::RecordPosition;
use crate::{Error, Origin, Result};

/// Bytes of a block. Unit tests use tiny blocks, so that boundaries fall everywhere.
const BLOCK: usize = if cfg!(test) { 61 } else { 1 << 20 };

struct Block {
    text: Vec<u8>,
    /// The guessed state at its start; `None` if it probably starts within a record.
    start: Option<State>,
    is_last: bool,
}

/// The first chunk of a text.
struct Decoded {
    chunk: Chunk,
    converted: (RecordBatch, Vec<Misfit>),
    end: Cursor,
}

type Pending = Receiver<Result<(Block, Option<Decoded>)>>;

/// Leaves the caller's scheduler slot to the workers if it has to wait for them.
fn receive<T>(channel: &Receiver<T>) -> Option<T> {
    channel.try_recv().ok().or_else(|| {
        stoa_scheduler::release();
        channel.recv().ok()
    })
}

/// The part of the file that is in no block yet.
struct Unread {
    input: Box<dyn Read + Send>,
    buffered: Vec<u8>,
    start: Option<State>,
    is_done: bool,
}

/// The position after the delivered records.
#[derive(Default)]
struct Delivered {
    next: RecordPosition,
    /// The start of an incomplete record.
    carried: Vec<u8>,
    /// The length that `carried` must reach before the next attempt, which keeps the time for a long record linear.
    needed: usize,
}

/// A text file that is being decoded.
pub(super) struct TextFile<'a, F> {
    format: &'a F,
    fields: &'a Fields,
    part: Part<'a>,
    /// Empty chunks, whose buffers are reused.
    spare: Mutex<Vec<Chunk>>,
}

impl<'a, F: TextFormat> TextFile<'a, F> {
    pub fn new(format: &'a F, fields: &'a Fields, part: Part<'a>) -> Self {
        TextFile { format, fields, part, spare: Mutex::default() }
    }

    /// Returns the position after the last complete record.
    pub fn read(&self, input: Box<dyn Read + Send>, threads: usize, sink: &mut dyn RecordSink) -> Result<RecordPosition> {
        let from = self.part.from;
        let next = if from.text == 0 { RecordPosition { state: self.format.start(), ..from } } else { from };
        let mut delivered = Delivered { next, ..Delivered::default() };
        let mut unread = Unread { input, buffered: vec![], start: None, is_done: false };
        let first = self.next_block(&mut unread)?;
        if first.is_last {
            return self.deliver(first, None, &mut delivered, sink).map(|()| delivered.next);
        }
        let (unread, task, workers) = (&Mutex::new(unread), &stoa_scheduler::Task::current(), threads.max(1));
        std::thread::scope(|scope| {
            let (queue, pending) = sync_channel::<Pending>(workers + 1);
            for queue in std::iter::repeat_n(queue, workers) {
                let worker = std::thread::Builder::new().spawn_scoped(scope, move || self.work(unread, &queue, task));
                worker.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
            }
            self.deliver(first, None, &mut delivered, sink)?;
            while let Some(result) = receive(&pending).and_then(|block| receive(&block)) {
                let (block, decoded) = result?;
                let is_last = block.is_last;
                self.deliver(block, decoded, &mut delivered, sink)?;
                if is_last {
                    return Ok(delivered.next);
                }
            }
            Err(Error::Invalid(format!("file '{}': decoding stopped at line {}", self.part.name, delivered.next.lines + 1)))
        })
    }

    /// Decodes blocks until the file ends or the caller has gone.
    fn work(&self, unread: &Mutex<Unread>, queue: &SyncSender<Pending>, task: &stoa_scheduler::Task) {
        loop {
            let ((done, pending), mut unread) = (sync_channel(1), unread.lock());
            if unread.is_done || queue.send(pending).is_err() {
                return;
            }
            let block = self.next_block(&mut unread);
            drop(unread);
            let result = block.and_then(|block| {
                let decoded = block.start.map(|state| task.run(|| self.decode(&block.text, block.is_last, state)));
                Ok((block, decoded.transpose()?))
            });
            if done.send(result).is_err() {
                return;
            }
        }
    }

    fn next_block(&self, unread: &mut Unread) -> Result<Block> {
        let (mut text, start) = (std::mem::take(&mut unread.buffered), unread.start.take());
        text.reserve(BLOCK);
        unread.is_done = true;
        let read =
            (&mut unread.input).take(BLOCK as u64).read_to_end(&mut text).map_err(|error| unreadable(self.part.name, &error))?;
        unread.is_done = read < BLOCK;
        if !unread.is_done
            && let Some((end, state)) = self.format.boundary(&text).filter(|(end, _)| text.len() - end < BLOCK)
        {
            (unread.buffered, unread.start) = (text.split_off(end), Some(state));
        }
        Ok(Block { text, start, is_last: unread.is_done })
    }

    fn decode(&self, text: &[u8], is_last: bool, state: State) -> Result<Decoded> {
        let mut chunk = self.spare.lock().pop().unwrap_or_default();
        let mut end = Cursor { state, ..Cursor::default() };
        self.format.split(self.fields, text, is_last && self.part.is_complete, &mut end, &mut chunk);
        Ok(Decoded { converted: chunk.convert(self.format, self.fields)?, chunk, end })
    }

    fn deliver(&self, block: Block, guess: Option<Decoded>, delivered: &mut Delivered, sink: &mut dyn RecordSink) -> Result<()> {
        let Block { mut text, start, is_last } = block;
        let mut guess = guess.filter(|_| delivered.carried.is_empty() && start == Some(delivered.next.state));
        if !delivered.carried.is_empty() {
            let full = |_| Error::Memory(format!("file '{}': a record does not fit in memory", self.part.name));
            delivered.carried.try_reserve(text.len()).map_err(full)?;
            delivered.carried.extend_from_slice(&text);
            if delivered.carried.len() < delivered.needed && !is_last {
                return Ok(());
            }
            text = std::mem::take(&mut delivered.carried);
        }
        let (mut at, mut has_more) = (0, true);
        while has_more {
            let Decoded { mut chunk, converted, end } = match guess.take() {
                Some(decoded) => decoded,
                None => self.decode(&text[at..], is_last, delivered.next.state)?,
            };
            has_more = chunk.is_full();
            let (name, first) = (self.part.name, delivered.next.lines + 1);
            chunk.deliver(converted, &|line| Origin::File { name: name.to_owned(), line: Some(first + line) }, sink)?;
            self.spare.lock().push(chunk);
            let RecordPosition { text, lines, .. } = delivered.next;
            delivered.next = RecordPosition { text: text + end.at as u64, lines: lines + end.line, state: end.state };
            at += end.at;
        }
        text.drain(..at);
        if text.len() > MAX_RECORD {
            let reason = format!("the record at line {} is larger than {} MiB", delivered.next.lines + 1, MAX_RECORD >> 20);
            return Err(unreadable(self.part.name, &reason));
        }
        (delivered.needed, delivered.carried) = ((2 * text.len()).min(MAX_RECORD + 1), text);
        Ok(())
    }
}
