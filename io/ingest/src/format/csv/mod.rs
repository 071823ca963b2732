//! Delimited text. The start of a file decides what the statement leaves open: tabs or commas, the line break and the header.

mod clauses;
mod header;
mod separators;

use std::cmp::Ordering;

use arrow::datatypes::DataType as Arrow;
use memchr::{memchr, memchr3, memmem, memrchr2};
use stoa_files::decode::{Encoding, Kind, Records, Splitter, Syntax, UTF_8, end_of_records, is_blank, line_end};
use stoa_files::{Cancel, Options};
use stoa_plan::DataType;

use self::clauses::Clauses;
use self::separators::Scan;
use super::fields::{Fields, Target};
use super::text::{Chunk, Cursor, MAX_RECORD, State, TextFormat};
use crate::Result;

/// The bytes at the start of a file that decide between tabs and commas.
const SAMPLE_BYTES: usize = 16 << 10;
const CONTINUED: &str = "this text continues a line that was already processed, because the file was closed and ended with it";

/// The position after a record; `None` if it is incomplete, or the reason why it is malformed.
type Split = std::result::Result<Option<Cursor>, String>;

/// A syntax, with a faster one for text that has no escapes and no NULL markers.
#[derive(Clone)]
struct Dialect {
    full: Syntax,
    plain: Syntax,
}

impl Dialect {
    fn new(full: Syntax) -> Dialect {
        let nulls = full.nulls.iter().filter(|null| null.is_empty()).cloned().collect();
        Dialect { plain: Syntax { escape: None, nulls, ..full.clone() }, full }
    }

    fn splitter<'a>(&'a self, text: &'a [u8], is_last: bool) -> Splitter<'a> {
        let Dialect { full, plain } = self;
        let mut special = full.escape.into_iter().chain([b'\\']).chain(full.keep_cr.then_some(b'\r'));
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
    has_trailing_delimiter: bool,
    /// Other line breaks than the terminator are data. A terminator of LF includes CRLF.
    has_strict_lines: bool,
    /// The cells of a record, and the one of each field.
    width: usize,
    cells: Vec<Option<usize>>,
}

impl Csv {
    pub fn new(options: &[(String, String)], fields: usize) -> Result<Csv> {
        let clauses = Clauses::parse(options)?;
        let width = clauses.positional_fields.map_or(fields, |count| count.get().min(fields));
        Ok(Csv {
            dialect: Dialect::new(clauses.syntax()),
            commas: (clauses.delimiter.is_none() && width > 1).then(|| Dialect::new(clauses.comma_syntax())),
            has_custom_separators: clauses.has_custom_separators(),
            has_trailing_delimiter: clauses.has_trailing_delimiter() && !clauses.has_custom_separators(),
            has_strict_lines: matches!(clauses.terminator(), b"\n" | b"\r\n"),
            width,
            cells: (0..fields).map(|at| (at < width).then_some(at)).collect(),
            clauses,
        })
    }

    /// The options that turn bytes into text.
    pub fn options(&self, cancel: &Cancel) -> Options {
        let Clauses { encoding, mysql_fields, .. } = self.clauses;
        Options { encoding, mysql_fields, cancel: cancel.clone(), ..Options::default() }
    }

    /// The format of a file that starts with `head`, or the reason why its header does not fit.
    pub fn for_file(&self, fields: &Fields, head: &[u8]) -> std::result::Result<Csv, String> {
        let uses_terminator = match self.clauses.terminator() {
            b"\n" => line_end(head, false).is_none_or(|end| head[end - 1] == b'\n'),
            terminator => memmem::find(head, terminator).is_some(),
        };
        let csv = Csv { has_strict_lines: self.has_strict_lines && uses_terminator, ..self.clone() };
        let by_position = |csv: Csv| csv.check_headerless(fields, head).map(|()| csv);
        let Some(commas) = self.commas.clone().filter(|_| !self.has_custom_separators) else {
            return csv.with_header(fields, head).map_or_else(|| by_position(csv), Ok);
        };
        let (tabs, commas) = (Csv { commas: None, ..csv.clone() }, Csv { commas: None, dialect: commas, ..csv.clone() });
        if let Some(csv) = commas.with_header(fields, head).or_else(|| tabs.with_header(fields, head)) {
            return Ok(csv);
        }
        let sample = &head[..head.len().min(SAMPLE_BYTES)];
        by_position(match tabs.full_records(fields, sample).cmp(&commas.full_records(fields, sample)) {
            Ordering::Greater => tabs,
            Ordering::Less => commas,
            Ordering::Equal => csv,
        })
    }

    /// The number of lines or records that have all fields, including ignored ones.
    fn full_records(&self, fields: &Fields, sample: &[u8]) -> usize {
        if memchr(self.dialect.full.delimiter, sample).is_none() {
            return 0;
        }
        let (mut csv, mut chunk) = (self.clone(), Chunk::default());
        csv.clauses.null_padding = false;
        csv.split(fields, sample, sample.len() < SAMPLE_BYTES, &mut Cursor::default(), &mut chunk);
        chunk.records.rows()
    }

    /// A text without its last line, if that has no terminator.
    pub fn whole_lines<'a>(&self, text: &'a [u8]) -> &'a [u8] {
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
        let (row, mut found) = (records.rows() - 1, records.fields() - first);
        let (last, kind) = records.field(first + found - 1);
        if found == 1 && self.width != 1 && is_blank(records.text(row)) {
            records.drop_record(first);
            return;
        }
        if found > 1 && last.is_empty() && kind != Kind::Quoted && (self.has_trailing_delimiter || found == self.width + 1) {
            records.drop_field();
            found -= 1;
        }
        if found < self.width && self.clauses.null_padding {
            records.pad(self.width - found);
        } else if found != self.width {
            let (line, bytes) = (records.line(row), records.text(row).to_vec());
            records.drop_record(first);
            let plural = if self.width == 1 { "" } else { "s" };
            chunk.reject(line, None, format!("{} field{plural} expected, found {found}", self.width), &bytes);
        }
    }
}

impl TextFormat for Csv {
    fn start(&self) -> State {
        ignoring(self.clauses.skip.unwrap_or(0))
    }

    fn split(&self, _: &Fields, text: &[u8], is_last: bool, cursor: &mut Cursor, chunk: &mut Chunk) {
        let mut reader = Reader::new(self, text, is_last);
        if cursor.state == State::Unterminated && !text.is_empty() {
            let Some((length, end)) = self.line(text, is_last) else { return };
            if length > 0 {
                chunk.reject(cursor.line, None, CONTINUED.to_owned(), &text[..length]);
            }
            *cursor = Cursor { at: end, line: cursor.line + 1, state: State::Records };
        }
        while cursor.at < text.len() && !chunk.is_full() {
            let (rest, first) = (&text[cursor.at..], chunk.records.fields());
            let ignored = if let State::Ignoring(lines) = cursor.state { lines } else { 0 };
            if ignored > 0 || !self.clauses.prefix.is_empty() {
                let Some((length, end)) = self.line(rest, is_last) else { return };
                if ignored > 0 || memmem::find(&rest[..length], &self.clauses.prefix).is_none() {
                    *cursor = Cursor { at: cursor.at + end, line: cursor.line + 1, state: ignoring(ignored.saturating_sub(1)) };
                    continue;
                }
            }
            let reason = match reader.record(*cursor, &mut chunk.records) {
                Ok(Some(next)) => {
                    *cursor = next;
                    self.accept(first, chunk);
                    continue;
                }
                Ok(None) if rest.len() <= MAX_RECORD => return,
                Ok(None) => "unterminated quoted field".to_owned(),
                Err(reason) => reason,
            };
            let Some((length, end)) = self.line(rest, is_last) else { return };
            chunk.reject(cursor.line, None, reason, &rest[..length]);
            (cursor.at, cursor.line) = (cursor.at + end, cursor.line + 1);
        }
        if is_last && cursor.at == text.len() && self.whole_lines(text).len() < text.len() {
            cursor.state =
                if let State::Ignoring(lines) = cursor.state { State::Ignoring(lines + 1) } else { State::Unterminated };
        }
    }

    fn boundary(&self, block: &[u8]) -> Option<(usize, State)> {
        let terminator = self.clauses.terminator();
        let last_line = || memmem::rfind(block, terminator).map(|at| at + terminator.len());
        let dialect = self.commas.as_ref().filter(|_| memchr(b'\t', block).is_none()).unwrap_or(&self.dialect);
        let end = end_of_records(block, dialect.full.quote, b'\n');
        // After a stray quote, the number of quotes is no guide.
        let end = if self.has_custom_separators || end == block.len() || end < block.len() / 2 { last_line()? } else { end };
        Some((end, State::Records))
    }

    fn cell(&self, field: usize) -> Option<usize> {
        self.cells[field]
    }

    fn raw_bytes(&self, _: &Target) -> Option<&'static Encoding> {
        self.clauses.mysql_fields.then_some(self.clauses.encoding.unwrap_or(UTF_8))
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

fn ignoring(lines: u64) -> State {
    if lines == 0 { State::Records } else { State::Ignoring(lines) }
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
            return self.scan(&csv.dialect, csv.clauses.terminator(), from, out);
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
        self.scan(csv.commas.as_ref().filter(|_| !line.contains(&b'\t')).unwrap_or(&csv.dialect), b"\n", from, out)
    }

    /// Reads a record with the slower scanner. Each `line_break` in it counts as a line.
    fn scan(&self, dialect: &Dialect, line_break: &[u8], from: Cursor, out: &mut Records) -> Split {
        let text = &self.text[from.at..];
        let scan = Scan { clauses: &self.csv.clauses, syntax: &dialect.full, text, is_last: self.is_last };
        let lines = |length: usize| memmem::find_iter(&text[..length], line_break).count() as u64;
        Ok(scan.record(from.line, out)?.map(|length| Cursor { at: from.at + length, line: from.line + lines(length), ..from }))
    }

    /// Reads a record with the splitter of COPY, which ends it at any unquoted line break.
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
                Ok(Some(_)) if out.fields() - first != csv.width => out.drop_record(first),
                Ok(end) => return Ok(end),
                Err(_) => {}
            }
        }
        read(candidates[0], from, out)
    }
}

#[inline]
fn read(splitter: &mut Splitter<'_>, from: Cursor, out: &mut Records) -> Split {
    splitter.seek(from.at, from.line);
    // The advice after the colon is about command-line options.
    let is_complete = splitter.read(out).map_err(|flaw| flaw.what.split(':').next().unwrap_or_default().to_owned())?;
    Ok(is_complete.then(|| Cursor { at: splitter.at(), line: splitter.line(), ..from }))
}
