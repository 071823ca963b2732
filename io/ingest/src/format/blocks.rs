//! Passes the records of a text file's [`Blocks`] to a sink, and keeps track of their position and their memory.

use std::io::Read;
use std::sync::mpsc::Receiver;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_exec::Reservation;
use stoa_files::internal::{self, Blocks, Carry, Document};

use super::fields::Fields;
use super::input::unreadable;
use super::part::Part;
use super::text::{Chunk, Cursor, State, TextFormat, ignoring};
use super::{Misfit, RecordSink};
use crate::position::RecordPosition;
use crate::{Error, Origin, Result};

type Block = internal::Block<(State, Document)>;

/// The first chunk of a text.
struct Decoded {
    chunk: Chunk,
    converted: (RecordBatch, Vec<Misfit>),
    end: Cursor,
}

/// Leaves the caller's scheduler slot to the workers if it has to wait for them.
fn receive<T>(channel: &Receiver<T>) -> Option<T> {
    channel.try_recv().ok().or_else(|| {
        stoa_scheduler::release();
        channel.recv().ok()
    })
}

/// The position after the delivered records.
struct Delivered {
    next: RecordPosition,
    document: Document,
    carried: Carry,
    /// The blocks that are decoded ahead. Each is assumed to be like the last ordinary one.
    blocks_ahead: usize,
    ahead: Reservation,
    current: Reservation,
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
        let (memory, mut next, ignored) = (&self.fields.memory, self.part.from, self.format.ignored_lines());
        if next.lines < ignored {
            next.state = ignoring(ignored - next.lines);
        }
        // Unit tests use tiny blocks, so that boundaries fall everywhere.
        let size = if cfg!(test) { 61 } else { memory.block };
        let mut blocks = Blocks::new(vec![], input, size, |text: &[u8]| self.format.boundary(text));
        let (carried, ahead, current) = (blocks.carry(memory.max_record), memory.reserve(0)?, memory.reserve(0)?);
        let mut delivered = Delivered { next, document: Document::default(), carried, blocks_ahead: 0, ahead, current };
        let first = blocks.read().map_err(|error| unreadable(self.part.name, &error))?;
        if first.is_last {
            return self.deliver(first, None, &mut delivered, sink).map(|()| delivered.next);
        }
        let workers = threads.clamp(1, memory.max_threads());
        delivered.blocks_ahead = workers + 1;
        std::thread::scope(|scope| {
            let decode = |block: &Block| block.start.map(|start| self.decode(&block.text, block.is_last, start));
            let pending =
                blocks.decode(vec![decode; workers], |work| std::thread::Builder::new().spawn_scoped(scope, work).map(drop));
            let pending = pending.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
            self.deliver(first, None, &mut delivered, sink)?;
            while let Some(result) = receive(&pending).and_then(|block| receive(&block)) {
                let (block, decoded) = result.map_err(|error| unreadable(self.part.name, &error))?;
                let is_last = block.is_last;
                self.deliver(block, decoded.transpose()?, &mut delivered, sink)?;
                if is_last {
                    return Ok(delivered.next);
                }
            }
            Err(Error::Invalid(format!("file '{}': decoding stopped at line {}", self.part.name, delivered.next.lines + 1)))
        })
    }

    fn decode(&self, text: &[u8], is_last: bool, (state, document): (State, Document)) -> Result<Decoded> {
        let mut chunk = self.spare.lock().pop().unwrap_or_default();
        let mut end = Cursor { state, document, ..Cursor::default() };
        self.format.split(self.fields, text, is_last && self.part.is_complete, &mut end, &mut chunk);
        Ok(Decoded { converted: chunk.convert(self.format, self.fields)?, chunk, end })
    }

    fn deliver(&self, block: Block, guess: Option<Decoded>, delivered: &mut Delivered, sink: &mut dyn RecordSink) -> Result<()> {
        let (name, memory, is_last) = (self.part.name, &self.fields.memory, block.is_last);
        let mut guess =
            guess.filter(|_| delivered.carried.is_empty() && block.start == Some((delivered.next.state, delivered.document)));
        let full = |_| Error::Memory(format!("file '{name}': a record does not fit in memory"));
        let Some(text) = delivered.carried.join(block).map_err(full)? else { return Ok(()) };
        let (mut at, mut has_more) = (0, true);
        while has_more {
            let Decoded { mut chunk, converted, end } = match guess.take() {
                Some(decoded) => decoded,
                None => self.decode(&text[at..], is_last, (delivered.next.state, delivered.document))?,
            };
            let (bytes, is_ordinary) = (text.len() + chunk.bytes(&converted.0), text.len() <= 2 * memory.block);
            delivered.current.resize(bytes)?;
            if is_ordinary && at == 0 {
                delivered.ahead.resize(if is_last { 0 } else { delivered.blocks_ahead * bytes })?;
            }
            has_more = chunk.is_full(memory);
            let RecordPosition { text, lines, .. } = delivered.next;
            if let Some((line, _)) = chunk.bad_records(&converted.1).find(|bad| self.format.reorders(self.fields, bad.1)) {
                let line = lines + 1 + line;
                return Err(unreadable(
                    name,
                    &format!("line {line} is another header that reorders the columns: split the file there"),
                ));
            }
            chunk.deliver(
                self.fields,
                converted,
                &|line| Origin::File { name: name.to_owned(), line: Some(lines + 1 + line) },
                sink,
            )?;
            self.spare.lock().extend(is_ordinary.then_some(chunk));
            delivered.next =
                RecordPosition { text: text + end.at as u64, lines: lines + end.line, state: end.state, ..delivered.next };
            (delivered.document, at) = (end.document, at + end.at);
        }
        if !delivered.carried.keep(text, at) {
            let reason = memory.too_large(&format!("the record at line {}", delivered.next.lines + 1));
            return Err(unreadable(name, &(reason + self.format.size_hint())));
        }
        Ok(delivered.current.resize(delivered.carried.capacity())?)
    }
}
