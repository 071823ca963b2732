//! CSV by RFC 4180 and tab-separated text.

use std::io::{self, Write};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;

use super::texts::has_any;
use super::{BUFFER, Texts};
use crate::{Format, Options};

/// A form of text with one line a row.
#[derive(Clone, Debug)]
pub(super) struct Delimited {
    delimiter: u8,
    /// What NULL is written as.
    null: String,
    /// Encloses fields that would be misread; none: they have escapes.
    quote: Option<u8>,
    header: bool,
    /// For a file: how many rows of bare delimiters were written last. From the second on, the line break is written only if
    /// another row follows, which distinguishes rows of NULLs from the padding of a spreadsheet.
    pub null_rows: Option<usize>,
}

impl Delimited {
    /// NULL is an empty field and an empty text `""`; in TSV `\N` and nothing, and `\t`, `\n`, `\r`, `\\` are escaped.
    pub fn new(format: Format, options: &Options) -> Delimited {
        let tabs = format == Format::Tsv;
        let null = options.nulls.first().map_or(if tabs { "\\N" } else { "" }, String::as_str);
        Delimited {
            delimiter: options.delimiter.unwrap_or(if tabs { b'\t' } else { b',' }),
            null: null.to_owned(),
            quote: options.quote.unwrap_or((!tabs).then_some(b'"')),
            header: options.header.unwrap_or(true),
            null_rows: None,
        }
    }

    /// Writes the header line.
    pub fn header(&self, out: &mut dyn Write, schema: &SchemaRef) -> io::Result<()> {
        if !self.header {
            return Ok(());
        }
        let mut line = Vec::new();
        for field in schema.fields() {
            self.field(field.name(), &mut line);
            line.push(self.delimiter);
        }
        end(&mut line);
        out.write_all(&line)
    }

    /// Writes a line a row.
    pub fn rows(&mut self, out: &mut dyn Write, batch: &RecordBatch) -> io::Result<()> {
        let texts = Texts::new(batch)?;
        let (mut lines, mut scratch) = (Vec::with_capacity(BUFFER), String::new());
        for row in 0..batch.num_rows() {
            if self.null_rows > Some(1) {
                lines.push(b'\n');
            }
            let start = lines.len();
            for column in 0..batch.num_columns() {
                match texts.get(row, column, &mut scratch)? {
                    Some(text) => self.field(text, &mut lines),
                    None => lines.extend_from_slice(self.null.as_bytes()),
                }
                lines.push(self.delimiter);
            }
            end(&mut lines);
            let is_bare = batch.num_columns() > 1 && lines.len() - start == batch.num_columns();
            self.null_rows = self.null_rows.map(|rows| if is_bare { rows + 1 } else { 0 });
            if self.null_rows > Some(1) {
                lines.pop();
            }
            if lines.len() >= BUFFER {
                out.write_all(&lines)?;
                lines.clear();
            }
        }
        out.write_all(&lines)
    }

    /// Adds a text as a field that is read as this text.
    #[inline]
    fn field(&self, text: &str, out: &mut Vec<u8>) {
        let special = |byte: u8, quote: u8| (byte == self.delimiter) | (byte == quote) | (byte == b'\n') | (byte == b'\r');
        match self.quote {
            Some(quote) if text == self.null || text.is_empty() || has_any(text, |byte| special(byte, quote)) => {
                out.push(quote);
                let mut start = 0;
                // Each quote ends one part and begins the next.
                for at in memchr::memchr_iter(quote, text.as_bytes()) {
                    out.extend_from_slice(&text.as_bytes()[std::mem::replace(&mut start, at)..=at]);
                }
                out.extend_from_slice(&text.as_bytes()[start..]);
                out.push(quote);
            }
            Some(_) => out.extend_from_slice(text.as_bytes()),
            None => {
                // Otherwise the quotes would seem to enclose the field.
                if text.len() > 1 && text.starts_with('"') && text.ends_with('"') {
                    out.push(b'\\');
                }
                for byte in text.bytes() {
                    match byte {
                        b'\\' => out.extend_from_slice(b"\\\\"),
                        b'\t' => out.extend_from_slice(b"\\t"),
                        b'\n' => out.extend_from_slice(b"\\n"),
                        b'\r' => out.extend_from_slice(b"\\r"),
                        byte if byte == self.delimiter => out.extend_from_slice(&[b'\\', byte]),
                        byte => out.push(byte),
                    }
                }
            }
        }
    }
}

/// Ends a line, behind whose last field there is a delimiter.
fn end(line: &mut Vec<u8>) {
    line.pop();
    line.push(b'\n');
}
