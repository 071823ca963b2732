//! Passes the rows of a text's [`Blocks`] to a sink. A block ends with a line after an even number of quotes.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use memchr::{memchr_iter, memrchr, memrchr2_iter};
use stoa_error::Cause;

use super::ranges::no_boundary;
use super::records::Records;
use super::rows::{Layout, Parsed};
use crate::blocks::{Block, Blocks, Carry};
use crate::json::Objects;
use crate::json::framing::UNCLOSED_ARRAY;
use crate::{BadRow, Error, Place, Sink, evidence};

/// Bytes of a block.
const BLOCK: usize = 1 << 20;
/// Bytes of one record: a quote that is never closed does not fill the memory.
const MAX_RECORD: usize = 1 << 30;

/// A text, and where it may be cut into blocks.
pub(crate) struct Cutter {
    pub input: Box<dyn Read + Send>,
    /// What was read of the next block.
    pub begun: Vec<u8>,
    pub quote: Option<u8>,
    /// The last character of a line.
    pub newline: u8,
    /// The file continues after the input, which must end with a complete record.
    pub continues: bool,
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

/// Hands the rows of a text to the sink in order. `line`: the number of its first line.
pub(crate) fn read<S: Sink>(
    path: &Path,
    cutter: Cutter,
    layout: Layout,
    line: u64,
    threads: usize,
    sink: &mut S,
) -> std::result::Result<(), S::Error> {
    let Cutter { input, begun, quote, newline, continues } = cutter;
    let blocks = Blocks::new(begun, input, BLOCK, move |text: &[u8]| Some((end_of_records(text, quote, newline), ())));
    let (layout, carried) = (Arc::new(layout), blocks.carry(MAX_RECORD));
    let mut reader = Taken { path, line, rows: 0, carried, last_bracket: None, last_byte: None, opens_array: false };
    let decoder = |_| {
        let (layout, mut records) = (layout.clone(), Records::default());
        move |block: &Block<()>| layout.parse(&block.text, block.is_last && !continues, &mut records)
    };
    // The threads are not joined: one may be reading a pipe whose rows nobody wants any more.
    let spawn = |work| std::thread::Builder::new().spawn(work).map(drop);
    let done = blocks.decode((0..threads.max(1)).map(decoder).collect(), spawn).map_err(Error::file(path))?;
    for block in done {
        let (block, parsed) = match block.recv() {
            Ok(done) => done.map_err(Error::file(path))?,
            Err(_) => return Err(Error::content(path, format!("cannot read the input starting at line {}", reader.line)).into()),
        };
        let (over, last) = (block.is_last && !continues, block.is_last);
        reader.take(block, over, parsed, &layout, sink)?;
        if over {
            reader.check_closed(&layout, sink)?;
        }
        if last {
            return if over || reader.carried.is_empty() { Ok(()) } else { Err(Error::file(path)(no_boundary()).into()) };
        }
    }
    Err(Error::content(path, "unexpected end of input").into())
}

/// What was taken of a text.
struct Taken<'a> {
    path: &'a Path,
    /// The line with which the next block begins, or what is carried over to it.
    line: u64,
    rows: u64,
    carried: Carry,
    last_bracket: Option<u8>,
    /// Apart from white space.
    last_byte: Option<u8>,
    /// The text begins as an array of objects.
    opens_array: bool,
}

impl Taken<'_> {
    fn take<S: Sink>(
        &mut self,
        block: Block<()>,
        over: bool,
        mut parsed: Parsed,
        layout: &Layout,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        let is_continued = !self.carried.is_empty();
        let Some(mut text) = self.carried.join(block).map_err(|_| self.too_long("does not fit in memory"))? else {
            return Ok(());
        };
        if is_continued {
            parsed = layout.parse(&text, over, &mut Records::default());
        }
        self.deliver(&mut parsed, &text, layout, sink)?;
        while parsed.paused {
            text.drain(..parsed.rest);
            parsed = layout.parse(&text, over, &mut Records::default());
            self.deliver(&mut parsed, &text, layout, sink)?;
        }
        if !self.carried.keep(text, parsed.rest) {
            return Err(self.too_long(&format!("has more than {MAX_RECORD} bytes")).into());
        }
        Ok(())
    }

    /// A JSON array that ends without its bracket was cut off. Where bad rows are skipped, that counts as one.
    fn check_closed<S: Sink>(&self, layout: &Layout, sink: &mut S) -> std::result::Result<(), S::Error> {
        // A skipped line can take a closing bracket with it: a malformed last record, or a line such as "[INFO] restart".
        if self.last_bracket != Some(b'[') || (layout.tolerant && (!self.opens_array || self.last_byte == Some(b']'))) {
            return Ok(());
        }
        let bad = BadRow { line: self.line, column: None, what: UNCLOSED_ARRAY.into(), cause: Cause::Other, text: String::new() };
        if layout.tolerant { sink.bad_row(self.path, &bad) } else { Err(Error::content(self.path, bad.message("")).into()) }
    }

    fn too_long(&self, what: &str) -> Error {
        Error::content(self.path, format!("line {}: the record {what}: check for an unterminated quote", self.line))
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
            // Skipping it would load the following rows into the wrong columns.
            if layout.is_other_header(&bad.text) {
                let what = format!("line {} is another header that reorders the columns: split the file there", bad.line);
                return Err(Error::content(self.path, what).into());
            }
            sink.bad_row(self.path, &bad)?;
        }
        if let Some(mut bad) = parsed.failure.take() {
            bad.what += self.way_out(&bad, layout, text);
            bad.line += first;
            return Err(Error::content(self.path, bad.message(&layout.table.name)).because(bad.cause).into());
        }
        self.line += parsed.line.max(1) - 1;
        self.last_bracket = parsed.last_bracket.or(self.last_bracket);
        if self.last_byte.is_none() {
            self.opens_array =
                text.trim_ascii_start().strip_prefix(b"[").is_some_and(|rest| rest.trim_ascii_start().starts_with(b"{"));
        }
        self.last_byte = text.trim_ascii_end().last().copied().or(self.last_byte);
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
