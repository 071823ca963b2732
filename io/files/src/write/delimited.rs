//! CSV by RFC 4180 and tab-separated text.

use std::io::{self, Write};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_kernels::internal::bytes::{self, Chunk};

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
            let name = field.name().as_bytes();
            match self.is_ambiguous(name) || bytes::find(name, self.special()).is_some() {
                true => self.protect(name, &mut line),
                false => line.extend_from_slice(name),
            }
            line.push(self.delimiter);
        }
        end(&mut line);
        out.write_all(&line)
    }

    /// Writes a line a row.
    pub fn rows(&mut self, out: &mut dyn Write, batch: &RecordBatch) -> io::Result<()> {
        let texts = Texts::new(batch)?;
        let (columns, special, mut lines) = (texts.columns()?, self.special(), Vec::with_capacity(2 * BUFFER));
        for row in 0..batch.num_rows() {
            if self.null_rows > Some(1) {
                lines.push(b'\n');
            }
            let start = lines.len();
            for column in &columns {
                match column.get(row) {
                    Some(text) if self.is_ambiguous(text.bytes) || text.has_any(special) => self.protect(text.bytes, &mut lines),
                    Some(text) => text.append_to(&mut lines),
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

    /// The test for the bytes that call for quotes or escapes.
    fn special(&self) -> impl Fn(&Chunk) -> u16 + Copy + use<> {
        let [first, second, third] = self.quote.map_or(*b"\"\\\t", |quote| [quote; 3]);
        let special = [self.delimiter, b'\n', b'\r', first, second, third];
        #[inline(always)]
        move |chunk| bytes::equal(chunk, special)
    }

    /// Whether a text would be read as NULL.
    #[inline(always)]
    fn is_ambiguous(&self, text: &[u8]) -> bool {
        text.is_empty() || bytes::same(text, self.null.as_bytes())
    }

    /// Adds a text in quotes or with escapes.
    fn protect(&self, text: &[u8], out: &mut Vec<u8>) {
        match self.quote {
            Some(quote) => {
                out.push(quote);
                let mut start = 0;
                // Each quote ends one part and begins the next.
                for at in memchr::memchr_iter(quote, text) {
                    out.extend_from_slice(&text[std::mem::replace(&mut start, at)..=at]);
                }
                out.extend_from_slice(&text[start..]);
                out.push(quote);
            }
            None => {
                // Otherwise the quotes would seem to enclose the field.
                if matches!(text, [b'"', .., b'"']) {
                    out.push(b'\\');
                }
                for &byte in text {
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
