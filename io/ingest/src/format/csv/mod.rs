//! Delimited text. The clauses and their MySQL defaults configure the splitter of COPY, and bad records are rejected one by one.

mod clauses;
mod file;
mod header;

use arrow::datatypes::DataType as Arrow;
use memchr::{memchr, memchr3, memmem, memrchr2};
use stoa_files::decode::{Encoding, Records, Splitter, Syntax, UTF_8, end_of_records, line_end};
use stoa_files::internal::{Document, Fit, Separators, Trailing, Width};
use stoa_files::{Cancel, Options};
use stoa_plan::DataType;

use self::clauses::Clauses;
use super::fields::{Fields, Target};
use super::memory::excerpt;
use super::text::{Chunk, Cursor, State, TextFormat, ignoring};
use crate::Result;

const CONTINUED: &str = "this text continues a line that was already processed, because the file was closed and ended with it";

/// The position after a record; `None` if it is incomplete, or the reason why it is malformed.
type Split = std::result::Result<Option<Cursor>, String>;

/// A syntax, with a faster one for text that has no escapes and no NULL markers.
#[derive(Clone)]
struct Dialect {
    full: Syntax,
    plain: Syntax,
    /// For custom separators, and for records with line breaks other than the terminator.
    separators: Separators,
}

impl Dialect {
    fn new(full: Syntax, clauses: &Clauses) -> Dialect {
        let delimiter = clauses.delimiter.as_deref().unwrap_or(std::slice::from_ref(&full.delimiter));
        let line_break = if clauses.has_custom_separators() { clauses.terminator() } else { b"\n" };
        let separators = Separators::new(&full, delimiter, clauses.terminator(), &clauses.prefix, line_break);
        let nulls = full.nulls.iter().filter(|null| null.is_empty()).cloned().collect();
        Dialect { plain: Syntax { escape: None, nulls, ..full.clone() }, full, separators }
    }

    fn splitter<'a>(&'a self, text: &'a [u8], is_last: bool) -> Splitter<'a> {
        let Dialect { full, plain, .. } = self;
        let mut special = full.escape.into_iter().chain(*b"\\").chain(full.keep_cr.then_some(b'\r'));
        let has_marker = |null: &Vec<u8>| null.first().is_some_and(|first| *first != b'\\') && memmem::find(text, null).is_some();
        let needs_full = special.any(|byte| memchr(byte, text).is_some()) || full.nulls.iter().any(has_marker);
        Splitter::new(text, is_last, if needs_full { full } else { plain })
    }
}

/// The CSV format of a pipeline, or of one file.
#[derive(Clone)]
pub(super) struct Csv {
    clauses: Clauses,
    dialect: Dialect,
    /// Without FIELDS TERMINATED BY, the alternative to tabs.
    commas: Option<Dialect>,
    has_custom_separators: bool,
    /// Other line breaks than the terminator are data. A terminator of LF includes CRLF.
    has_strict_lines: bool,
    /// The cells of a record, and the one of each field.
    width: Width,
    cells: Vec<Option<usize>>,
    /// The names in the header, unless the file is loaded by position.
    header: Option<Vec<String>>,
    /// Lines precede the header.
    has_titles: bool,
    /// A later header must have the order of the fields. With IGNORE n LINES, only if the ignored header has.
    checks_headers: bool,
}

impl Csv {
    pub fn new(options: &[(String, String)], fields: usize) -> Result<Csv> {
        let clauses = Clauses::parse(options)?;
        let width = clauses.positional_fields.map_or(fields, |count| count.get().min(fields));
        let has_custom_separators = clauses.has_custom_separators();
        let trailing =
            if clauses.has_trailing_delimiter() && !has_custom_separators { Trailing::Terminator } else { Trailing::Allowed };
        let is_open = clauses.delimiter.is_none() && width > 1 && !has_custom_separators;
        Ok(Csv {
            dialect: Dialect::new(clauses.syntax(), &clauses),
            commas: is_open.then(|| Dialect::new(clauses.comma_syntax(), &clauses)),
            has_custom_separators,
            header: None,
            has_titles: false,
            checks_headers: clauses.skip.is_none(),
            has_strict_lines: matches!(clauses.terminator(), b"\n" | b"\r\n"),
            width: Width { fields: width, null_padding: clauses.null_padding, trailing },
            cells: (0..fields).map(|at| (at < width).then_some(at)).collect(),
            clauses,
        })
    }

    /// The options that turn bytes into text.
    pub fn options(&self, cancel: &Cancel) -> Options {
        let Clauses { encoding, mysql_fields, .. } = self.clauses;
        Options { encoding, mysql_fields, cancel: cancel.clone(), ..Options::default() }
    }

    /// A text without its last line, if that has no terminator.
    fn whole_lines<'a>(&self, text: &'a [u8]) -> &'a [u8] {
        let terminator = self.clauses.terminator();
        let end = if self.has_custom_separators {
            memmem::rfind(text, terminator).map(|at| at + terminator.len())
        } else {
            memrchr2(b'\n', b'\r', text).map(|at| at + 1)
        };
        &text[..end.unwrap_or(0)]
    }

    /// The length of the first line without and with its terminator, if it is complete.
    fn line(&self, text: &[u8], is_last: bool) -> Option<(usize, usize)> {
        if self.has_custom_separators {
            let terminator = self.clauses.terminator();
            let terminated = memmem::find(text, terminator).map(|at| (at, at + terminator.len()));
            return terminated.or(is_last.then_some((text.len(), text.len())));
        }
        let end = line_end(text, is_last)?;
        Some((end - text[..end].iter().rev().take_while(|byte| matches!(byte, b'\n' | b'\r')).count(), end))
    }

    /// Fits the last record, whose cells start at `first`, to the width, or removes it.
    fn accept(&self, first: usize, chunk: &mut Chunk) {
        let records = &mut chunk.records;
        if self.width.fit(records, first) == Fit::Mismatch {
            let (row, reason) = (records.rows() - 1, self.width.mismatch(records.fields() - first));
            let (line, bytes) = (records.line(row), excerpt(records.text(row)));
            records.drop_record(first);
            chunk.reject(line, None, reason, &bytes);
        }
    }

    /// Whether the last line of a text lacks its terminator, or the LF of it.
    fn is_unterminated(&self, text: &[u8]) -> bool {
        self.whole_lines(text).len() < text.len() || (self.has_strict_lines && text.ends_with(b"\r"))
    }
}

impl TextFormat for Csv {
    fn ignored_lines(&self) -> u64 {
        self.clauses.skip.unwrap_or(0)
    }

    fn split(&self, fields: &Fields, text: &[u8], is_last: bool, cursor: &mut Cursor, chunk: &mut Chunk) {
        if cursor.at == text.len() {
            return;
        }
        let (mut reader, memory) = (Reader::new(self, text, is_last), &fields.memory);
        if cursor.state == State::Unterminated {
            let Some((length, end)) = self.line(text, is_last) else { return };
            if length > 0 {
                chunk.reject(cursor.line, None, CONTINUED.to_owned(), &text[..length]);
            }
            *cursor = Cursor { at: end, line: cursor.line + 1, ..Cursor::default() };
        }
        while cursor.at < text.len() && !chunk.is_full(memory) {
            let (rest, first) = (&text[cursor.at..], chunk.records.fields());
            let ignored = if let State::Ignoring(lines) = cursor.state { lines } else { 0 };
            if ignored > 0 || !self.clauses.prefix.is_empty() {
                let Some((length, end)) = self.line(rest, is_last) else { return };
                if ignored > 0 || memmem::find(&rest[..length], &self.clauses.prefix).is_none() {
                    *cursor = Cursor {
                        at: cursor.at + end,
                        line: cursor.line + 1,
                        state: ignoring(ignored.saturating_sub(1)),
                        ..*cursor
                    };
                    continue;
                }
            }
            let reason = match reader.record(*cursor, &mut chunk.records) {
                Ok(Some(next)) => {
                    *cursor = next;
                    self.accept(first, chunk);
                    continue;
                }
                Ok(None) if rest.len() <= memory.max_record => return,
                Ok(None) => memory.too_large("unterminated quoted field: the record"),
                Err(reason) => reason,
            };
            let Some((length, end)) = self.line(rest, is_last) else { return };
            chunk.reject(cursor.line, None, reason, &rest[..length]);
            (cursor.at, cursor.line) = (cursor.at + end, cursor.line + 1);
        }
        if is_last && cursor.at == text.len() && self.is_unterminated(text) {
            (cursor.line, cursor.state) = (cursor.line - 1, State::Unterminated);
        }
    }

    fn size_hint(&self) -> &'static str {
        ": check LINES TERMINATED BY"
    }

    fn boundary(&self, block: &[u8]) -> Option<(usize, (State, Document))> {
        let terminator = self.clauses.terminator();
        let last_line = || memmem::rfind(block, terminator).map(|at| at + terminator.len());
        let dialect = self.commas.as_ref().filter(|_| memchr(b'\t', block).is_none()).unwrap_or(&self.dialect);
        let end = end_of_records(block, dialect.full.quote, b'\n');
        // After a stray quote, the number of quotes is no guide.
        let end = if self.has_custom_separators || end == block.len() || end < block.len() / 2 { last_line()? } else { end };
        Some((end, Default::default()))
    }

    fn cell(&self, field: usize) -> Option<usize> {
        self.cells[field]
    }

    fn raw_bytes(&self, _: &Target) -> Option<&'static Encoding> {
        self.clauses.mysql_fields.then_some(self.clauses.encoding.unwrap_or(UTF_8))
    }

    fn reorders(&self, fields: &Fields, record: &[u8]) -> bool {
        self.checks_headers && self.is_other_header(fields, record)
    }

    #[inline]
    fn is_null(&self, target: &Target, text: &[u8]) -> bool {
        let is_string = || matches!(target.column.ty, Arrow::Utf8View | Arrow::Binary) && target.ty != DataType::Uuid;
        let is_no_value = match text {
            b"" | b"NULL" => !is_string() || target.ty.is_json(),
            b"null" | b"\\N" => !is_string(),
            _ => false,
        };
        is_no_value || (self.clauses.null_enclosed && self.clauses.null.as_deref() == Some(text))
    }
}

/// Reads the records of one text, each with the splitter that suits it.
struct Reader<'a> {
    csv: &'a Csv,
    text: &'a [u8],
    is_last: bool,
    splitter: Splitter<'a>,
    /// Present if `splitter` is for tabs and records may have commas instead.
    commas: Option<Splitter<'a>>,
}

impl<'a> Reader<'a> {
    fn new(csv: &'a Csv, text: &'a [u8], is_last: bool) -> Reader<'a> {
        let (splitter, commas) = match csv.commas.as_ref().map(|commas| commas.splitter(text, is_last)) {
            Some(commas) if memchr(b'\t', text).is_none() => (commas, None),
            commas => (csv.dialect.splitter(text, is_last), commas),
        };
        Reader { csv, text, is_last, splitter, commas }
    }

    fn record(&mut self, from: Cursor, out: &mut Records) -> Split {
        let (csv, first) = (self.csv, out.fields());
        if csv.has_custom_separators {
            return read_separated(&mut self.splitter, Some(&csv.dialect.separators), from, out);
        }
        let Some(next) = self.up_to_line_break(from, out)? else { return Ok(None) };
        let record = &self.text[from.at..next.at];
        let is_terminated = match record {
            [.., b'\r', b'\n'] => true,
            [.., b'\n'] => csv.clauses.terminator().len() == 1,
            _ => false,
        };
        if is_terminated || !csv.has_strict_lines || (self.is_last && next.at == self.text.len()) {
            return Ok(Some(next));
        }
        out.drop_record(first);
        let rest = &self.text[from.at..];
        let line = &rest[..memmem::find(rest, csv.clauses.terminator()).unwrap_or(rest.len())];
        let dialect = csv.commas.as_ref().filter(|_| !line.contains(&b'\t')).unwrap_or(&csv.dialect);
        read_separated(&mut Splitter::new(self.text, self.is_last, &dialect.full), Some(&dialect.separators), from, out)
    }

    /// Reads a record that ends at any unquoted line break.
    fn up_to_line_break(&mut self, from: Cursor, out: &mut Records) -> Split {
        let (csv, rest) = (self.csv, &self.text[from.at..]);
        let Some(commas) = &mut self.commas else { return read(&mut self.splitter, from, out) };
        let Some(tab) = memchr3(b'\t', b'\n', b'\r', rest).filter(|at| rest[*at] == b'\t') else {
            return read(commas, from, out);
        };
        let has_quote = rest[0] == b'"' || rest[..tab].windows(2).any(|pair| pair == b",\"");
        if !has_quote && !rest[..tab].contains(&b',') {
            return read(&mut self.splitter, from, out);
        }
        // The tab may be data of a comma-separated record. The number of fields decides.
        let mut candidates = if has_quote { [commas, &mut self.splitter] } else { [&mut self.splitter, commas] };
        let first = out.fields();
        for splitter in &mut candidates {
            match read(splitter, from, out) {
                Ok(Some(_)) if out.fields() - first != csv.width.fields => out.drop_record(first),
                Ok(end) => return Ok(end),
                Err(_) => {}
            }
        }
        read(candidates[0], from, out)
    }
}

#[inline]
fn read(splitter: &mut Splitter<'_>, from: Cursor, out: &mut Records) -> Split {
    read_separated(splitter, None, from, out)
}

#[inline]
fn read_separated(splitter: &mut Splitter<'_>, separators: Option<&Separators>, from: Cursor, out: &mut Records) -> Split {
    splitter.seek(from.at, from.line);
    let result = match separators {
        Some(separators) => splitter.read_separated(separators, out),
        None => splitter.read(out),
    };
    // The advice after the colon is about command-line options.
    let is_complete = result.map_err(|flaw| flaw.what.split(':').next().unwrap_or_default().to_owned())?;
    Ok(is_complete.then(|| Cursor { at: splitter.at(), line: splitter.line(), ..from }))
}
