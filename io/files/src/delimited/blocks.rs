//! Reads a large text in parallel: one thread cuts it into blocks, others make rows of them, and the caller takes these in order.
//!
//! A block ends with a line behind an even number of quotes, which nearly always is the end of a record. Where it is not, the block's last
//! record goes on in the next one, and the caller makes the rows of that one anew. So the cut is a guess, and the rows are right anyway.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use memchr::{memchr_iter, memrchr, memrchr2_iter};
use parking_lot::Mutex;

use super::ranges::no_boundary;
use super::records::Records;
use super::rows::{Layout, Parsed};
use crate::json::Objects;
use crate::{BadRow, Error, Place, Sink, evidence};

/// Bytes of a block.
const BLOCK: usize = 1 << 20;
/// Blocks whose room is kept.
const KEPT: usize = 8;
/// Bytes of one record: a quote that is never closed does not fill the memory.
const MAX_RECORD: usize = 1 << 30;

/// A part of a text.
struct Block {
    text: Vec<u8>,
    /// The file ends with it.
    over: bool,
    /// The input ends with it.
    last: bool,
}

/// Cuts a text into blocks.
pub(crate) struct Cutter {
    pub input: Box<dyn Read + Send>,
    /// What was read of the next block.
    pub begun: Vec<u8>,
    pub quote: Option<u8>,
    /// The last character of a line.
    pub newline: u8,
    /// Blocks whose rows are made: their room is used again.
    pub used: Used,
    /// The file continues after the input, which must end with a complete record.
    pub continues: bool,
}

/// Room for blocks.
pub(crate) type Used = Arc<Mutex<Vec<Vec<u8>>>>;

impl Cutter {
    /// The next block.
    fn next(&mut self) -> io::Result<Block> {
        let mut text = std::mem::take(&mut self.begun);
        text.reserve(BLOCK.saturating_sub(text.len()) + 1);
        let missing = BLOCK.saturating_sub(text.len()) as u64;
        // What is there already is made rows of at once.
        let first = text.len() >= BLOCK / 8;
        let read = if first { 1 } else { (&mut self.input).take(missing).read_to_end(&mut text)? as u64 };
        let last = !first && read < missing;
        if !last {
            let end = end_of_records(&text, self.quote, self.newline);
            self.begun = self.used.lock().pop().unwrap_or_default();
            self.begun.clear();
            self.begun.extend_from_slice(&text[end..]);
            text.truncate(end);
        }
        Ok(Block { text, over: last && !self.continues, last })
    }
}

/// Where the last record of a text probably ends; all of it if there is no such place.
pub fn end_of_records(text: &[u8], quote: Option<u8>, newline: u8) -> usize {
    let end = match quote {
        None => memrchr(newline, text),
        Some(quote) => {
            let mut open = memchr_iter(quote, text).count() % 2 == 1;
            memrchr2_iter(quote, newline, text).find(|at| {
                let is_quote = text[*at] == quote;
                open ^= is_quote;
                !is_quote && !open
            })
        }
    };
    end.map_or(text.len(), |at| at + 1)
}

/// A block with its rows.
type Done = (Block, Parsed);

/// Hands the rows of a text to the sink in order. `line`: the number of its first line.
pub(crate) fn read<S: Sink>(
    path: &Path,
    cutter: Cutter,
    layout: Layout,
    line: u64,
    threads: usize,
    sink: &mut S,
) -> std::result::Result<(), S::Error> {
    let (layout, used) = (Arc::new(layout), cutter.used.clone());
    let done = start(cutter, &layout, threads.max(1));
    let mut reader = Taken { path, line, rows: 0, carried: vec![], needed: 0, used };
    for block in done {
        let (block, parsed) = match block.recv() {
            Ok(done) => done.map_err(Error::file(path))?,
            Err(_) => return Err(Error::content(path, format!("cannot read the input starting at line {}", reader.line)).into()),
        };
        let (over, last) = (block.over, block.last);
        reader.take(block, parsed, &layout, sink)?;
        if last {
            return if over || reader.carried.is_empty() { Ok(()) } else { Err(Error::file(path)(no_boundary()).into()) };
        }
    }
    Err(Error::content(path, "unexpected end of input").into())
}

/// Starts the threads. They are not waited for: one may be reading a pipe whose rows nobody wants any more.
fn start(mut cutter: Cutter, layout: &Arc<Layout>, threads: usize) -> Receiver<Receiver<io::Result<Done>>> {
    let (ordered, done) = sync_channel(threads + 1);
    let (blocks, waiting) = sync_channel::<(Block, SyncSender<io::Result<Done>>)>(0);
    let waiting = Arc::new(Mutex::new(waiting));
    for _ in 0..threads {
        let (waiting, layout, task) = (waiting.clone(), layout.clone(), stoa_scheduler::Task::current());
        std::thread::spawn(move || {
            let (next, mut records) = (|| waiting.lock().recv(), Records::default());
            while let Ok((block, out)) = next() {
                let parsed = task.run(|| layout.parse(&block.text, block.over, &mut records));
                // The receiver is gone after an error: ignore the send error.
                let _ = out.send(Ok((block, parsed)));
            }
        });
    }
    std::thread::spawn(move || {
        loop {
            let (out, result) = sync_channel(1);
            if ordered.send(result).is_err() {
                return;
            }
            match cutter.next() {
                Ok(block) => {
                    let last = block.last;
                    if blocks.send((block, out)).is_err() || last {
                        return;
                    }
                }
                Err(error) => {
                    let _ = out.send(Err(error));
                    return;
                }
            }
        }
    });
    done
}

/// What was taken of a text.
struct Taken<'a> {
    path: &'a Path,
    /// The line with which the next block begins, or what is carried over to it.
    line: u64,
    rows: u64,
    /// A record that goes on in the next block.
    carried: Vec<u8>,
    /// How long it is at least before it is looked at again.
    needed: usize,
    used: Used,
}

impl Taken<'_> {
    fn take<S: Sink>(
        &mut self,
        block: Block,
        parsed: Parsed,
        layout: &Layout,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        let Block { mut text, over, last } = block;
        let mut parsed = parsed;
        if !self.carried.is_empty() {
            let growth = self.needed.saturating_sub(self.carried.len()) + 2 * BLOCK + text.len();
            if self.carried.capacity() - self.carried.len() < text.len() && self.carried.try_reserve_exact(growth).is_err() {
                let what = format!("line {}: the record does not fit in memory: check for an unterminated quote", self.line);
                return Err(Error::content(self.path, what).into());
            }
            self.carried.extend_from_slice(&text);
            if self.carried.len() < self.needed && !last {
                return Ok(());
            }
            text = std::mem::take(&mut self.carried);
            parsed = layout.parse(&text, over, &mut Records::default());
        }
        self.deliver(&mut parsed, &text, layout, sink)?;
        while parsed.paused {
            text.drain(..parsed.rest);
            parsed = layout.parse(&text, over, &mut Records::default());
            self.deliver(&mut parsed, &text, layout, sink)?;
        }
        if parsed.rest < text.len() {
            self.carried = if parsed.rest == 0 { std::mem::take(&mut text) } else { text.split_off(parsed.rest) };
            // Doubled each time, so that a long record is not read again for each block.
            self.needed = if parsed.rest == 0 { (2 * self.carried.len()).min(MAX_RECORD + 1) } else { 0 };
            if self.carried.len() > MAX_RECORD {
                let what =
                    format!("line {}: the record has more than {MAX_RECORD} bytes: check for an unterminated quote", self.line);
                return Err(Error::content(self.path, what).into());
            }
        }
        let mut used = self.used.lock();
        if used.len() < KEPT {
            used.push(text);
        }
        Ok(())
    }

    /// Hands the rows that were parsed from `text` to the sink.
    fn deliver<S: Sink>(
        &mut self,
        parsed: &mut Parsed,
        text: &[u8],
        layout: &Layout,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        for (batch, place) in parsed.batches.drain(..) {
            let line = place.line.map(|line| self.line + line - 1);
            sink.rows(&batch, Place { line, row: self.rows + 1 })?;
            self.rows += batch.num_rows() as u64;
        }
        let first = self.line - 1;
        parsed.bad.sort_by_key(|bad| bad.line);
        for mut bad in parsed.bad.drain(..) {
            bad.line += first;
            sink.bad_row(self.path, &bad)?;
        }
        if let Some(mut bad) = parsed.failure.take() {
            bad.what += self.way_out(&bad, layout, text);
            bad.line += first;
            return Err(Error::content(self.path, bad.message(&layout.table.name)).because(bad.cause).into());
        }
        self.line += parsed.line.max(1) - 1;
        Ok(())
    }

    /// What can be done about a row that does not fit, and is in `text`. If it shows more of the file's types than others did, it is kept.
    fn way_out(&self, bad: &BadRow, layout: &Layout, text: &[u8]) -> &'static str {
        let shows_types = match &layout.keys {
            _ if !layout.table.inferred || bad.text.contains(char::REPLACEMENT_CHARACTER) => false,
            // An object with another key.
            Some(_) if bad.column.is_none() => matches!(Objects::new(bad.text.as_bytes(), true).keys(), Ok(Some(_))),
            _ => bad.column.is_some(),
        };
        let is_first = self.rows == 0 && bad.line == 1 && bad.column.is_some();
        match shows_types {
            true if evidence::keep(self.path, &bad.text, text) => ": use --all-rows to infer types from all rows",
            true => ": create the table first, with types that fit all rows",
            false if is_first && !layout.dialect.header && layout.keys.is_none() => {
                "; use --header if the first line contains column names"
            }
            false => "",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_end_behind_even_quotes() {
        for (text, quote, end) in [
            ("a\nb\nc", Some(b'"'), 4),
            ("a\n\"b\nc\"", Some(b'"'), 2),
            ("a\n\"b\nc\"\nd", Some(b'"'), 8),
            ("a\n\"b\nc", None, 5),
            ("\"a\nb", Some(b'"'), 4),
            ("abc", None, 3),
        ] {
            assert_eq!(end_of_records(text.as_bytes(), quote, b'\n'), end, "{text}");
        }
    }
}
