//! Drops the rows of bare delimiters that spreadsheets save after the last row of data.
//!
//! Databases write a row of NULLs in the same way. Such rows are therefore dropped only from files with a trait of a spreadsheet
//! export, none of which the files of `COPY ... TO` have.

use std::io::{self, Cursor, Read};

use super::dialect::Dialect;
use super::records::line_end;
use crate::input::Text;

/// Bytes that are held back until it is known whether data follows. A longer run is read as rows.
const MAX_HELD: usize = 64 << 20;

/// Whether a text has a byte order mark, a legacy encoding, title lines, a carriage return at the end of its first record, or
/// several terminated rows of bare delimiters at its end. One such row is common in query results, where NULLs sort last.
pub(super) fn is_from_spreadsheet(text: &Text, dialect: &Dialect, has_titles: bool) -> bool {
    is_run(after_data(text, dialect.syntax.delimiter))
        || has_spreadsheet_start(&text.head, dialect.syntax.quote, text.has_bom || text.encoding.is_some(), has_titles)
}

/// Whether the start of a file shows that it is a spreadsheet export. `is_encoded`: it has a byte order mark or is not UTF-8.
pub fn has_spreadsheet_start(head: &[u8], quote: Option<u8>, is_encoded: bool, has_titles: bool) -> bool {
    let mut quoted = false;
    let first_break = head.iter().find(|byte| {
        quoted ^= Some(**byte) == quote;
        !quoted && matches!(byte, b'\r' | b'\n')
    });
    is_encoded || has_titles || first_break == Some(&b'\r')
}

/// Whether there are several terminated rows.
fn is_run(rows: &[u8]) -> bool {
    rows.ends_with(b"\n") && rows.split(|byte| *byte == b'\n').filter(|row| !row.is_empty()).count() > 1
}

/// Where the final run of delimiters and line breaks starts.
pub(super) fn run_start(text: &[u8], delimiter: u8) -> usize {
    text.iter().rposition(|byte| ![delimiter, b'\r', b'\n'].contains(byte)).map_or(0, |at| at + 1)
}

/// Where the last line with data ends.
fn data_end(text: &[u8], delimiter: u8) -> usize {
    let start = run_start(text, delimiter);
    start + line_end(&text[start..], true).unwrap_or(0)
}

/// What follows the last line with data, if the end of the text is known.
fn after_data(text: &Text, delimiter: u8) -> &[u8] {
    let tail = if text.whole { Some(&text.head) } else { text.samples.last() };
    tail.map_or(&[], |tail| &tail[data_end(tail, delimiter)..])
}

/// Removes the padding from a text whose rows start at `from`. Returns whether any was seen; the end of a long stream is not.
pub(super) fn remove(text: &mut Text, from: usize, delimiter: u8) -> bool {
    let is_padded = after_data(text, delimiter).contains(&delimiter);
    if text.whole {
        text.head.truncate(data_end(&text.head, delimiter).max(from));
    } else {
        let start = run_start(&text.head, delimiter);
        let (held, input) = (text.head.split_off(start.max(from)), std::mem::replace(&mut text.rest, Box::new(io::empty())));
        text.rest = Box::new(Unpadded { held, in_row: start > from, ..Unpadded::new(input, delimiter) });
    }
    is_padded
}

/// Passes a stream through, except for the padding at its end.
pub struct Unpadded {
    /// Nothing else shows that this is a spreadsheet export, so only several terminated rows are padding.
    pub needs_run: bool,
    /// A run of more bytes is read as rows.
    pub max_held: usize,
    /// Called if rows are dropped.
    pub on_drop: Box<dyn Fn() + Send>,
    input: Box<dyn Read + Send>,
    delimiter: u8,
    /// The delimiters and line breaks since the last data.
    held: Vec<u8>,
    /// The first line of `held` completes a row.
    in_row: bool,
    ready: Cursor<Vec<u8>>,
}

impl Unpadded {
    /// Reads a stream that starts at a record.
    pub fn new(input: Box<dyn Read + Send>, delimiter: u8) -> Unpadded {
        let (on_drop, ready) = (Box::new(|| ()), Cursor::default());
        Unpadded { needs_run: false, max_held: MAX_HELD, on_drop, input, delimiter, held: vec![], in_row: false, ready }
    }
}

impl Read for Unpadded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let ready = self.ready.read(buffer)?;
            if ready > 0 || buffer.is_empty() {
                return Ok(ready);
            }
            let read = self.input.read(buffer)?;
            if read == 0 {
                let end = line_end(&self.held, true).filter(|_| self.in_row).unwrap_or(0);
                if self.held[end..].contains(&self.delimiter) && (!self.needs_run || is_run(&self.held[end..])) {
                    self.held.truncate(end);
                    (self.on_drop)();
                }
                self.ready = Cursor::new(std::mem::take(&mut self.held));
                return self.ready.read(buffer);
            }
            let (data, run) = buffer[..read].split_at(run_start(&buffer[..read], self.delimiter));
            if data.is_empty() && self.held.len() < self.max_held {
                self.held.extend_from_slice(run);
                continue;
            }
            self.in_row = true;
            let mut released = std::mem::replace(&mut self.held, run.to_vec());
            if released.is_empty() {
                return Ok(data.len());
            }
            released.extend_from_slice(data);
            self.ready = Cursor::new(released);
        }
    }
}
