//! Finds the records of a JSON text, and the end of a malformed one.
//!
//! Records follow each other, or are the elements of a top-level array of objects. A malformed record ends with its line and the lines that
//! are indented below it. An NDJSON line therefore never takes the next one with it, and an object within a damaged pretty-printed record is
//! never taken for a record.

use memchr::{memchr, memchr_iter, memchr3, memrchr, memrchr_iter};
use serde::de::IgnoredAny;

use super::root::Document;
use crate::delimited::line_breaks;

/// Lines at the end of a block among which a record boundary is sought.
const BOUNDARY_LINES: usize = 1024;
/// The error of a text that was cut off between two elements.
pub(crate) const UNCLOSED_ARRAY: &str = "invalid JSON: the array of records is not closed";

/// A record, or the bytes of a malformed one with the reason.
pub type Frame<'a> = Result<&'a str, (&'a [u8], String)>;

/// The arrays whose elements are records.
#[derive(Clone, Copy, Debug)]
pub enum Arrays<'a> {
    /// All that are outside objects. Their brackets need not match, so blocks can be read without a [`Scope`].
    All,
    /// Top-level arrays that start with an object.
    OfObjects,
    /// Those, and `[]`.
    OfObjectsOrEmpty,
    /// The one at this path of member names in each document.
    At(&'a [String]),
}

/// What encloses a position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// An array of records does.
    pub in_array: bool,
    /// The document around that array.
    pub document: Document,
}

/// A position between two records.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cursor {
    /// Its offset.
    pub at: usize,
    /// Its line.
    pub line: u64,
    /// What encloses it.
    pub scope: Scope,
    /// With [`Arrays::All`], the last bracket outside the records that it has passed.
    pub last_bracket: Option<u8>,
}

/// A text that starts between two records.
pub struct Framing<'a> {
    /// Its bytes.
    pub text: &'a [u8],
    /// Nothing follows them.
    pub is_last: bool,
    /// Where its records are.
    pub arrays: Arrays<'a>,
}

/// The length of the leading white space within a line.
#[inline]
pub fn indent(text: &[u8]) -> usize {
    text.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r')).count()
}

/// The text after white space and at most one comma.
fn after_separator(text: &[u8]) -> &[u8] {
    let text = &text[indent(text)..];
    text.strip_prefix(b",").map_or(text, |text| &text[indent(text)..])
}

impl<'a> Framing<'a> {
    /// The next record and its line; `None` if there is no complete one. `is_valid` is a fast check of a whole line.
    #[inline]
    pub fn next(&self, cursor: &mut Cursor, is_valid: fn(&str) -> bool) -> Option<(u64, Frame<'a>)> {
        let start = match self.arrays {
            Arrays::At(root) => match self.seek_element(root, cursor)? {
                Ok(start) => start,
                Err(malformed) => return Some((cursor.line, Err(malformed))),
            },
            _ => self.skip_separators(cursor)?,
        };
        let (rest, line) = (&self.text[start..], cursor.line);
        if rest.is_empty() {
            let is_cut = self.is_last && std::mem::take(&mut cursor.scope).in_array;
            return is_cut.then(|| (line, Err((rest, UNCLOSED_ARRAY.into()))));
        }
        if (cursor.at == 0 || self.text[cursor.at - 1] == b'\n')
            && let Some(record) = self.whole_line(rest).filter(|line| is_valid(line))
        {
            cursor.at = start + record.len();
            return Some((line, Ok(record)));
        }
        let (length, frame) = match self.value(rest, cursor.scope)? {
            Ok(length) => {
                let bytes = &rest[..length];
                (length, std::str::from_utf8(bytes).map_err(|_| (bytes, "the record is not valid UTF-8".to_owned())))
            }
            Err(reason) => {
                let length = self.malformed_length(start, &mut cursor.scope)?;
                (length, Err((&rest[..length], format!("invalid JSON: {reason}"))))
            }
        };
        self.advance(cursor, start + length);
        Some((line, frame))
    }

    /// A likely record boundary near the end, and its likely scope: the last of the least indented lines that start an object.
    pub fn boundary(&self) -> Option<(usize, Scope)> {
        let text = self.text;
        let lines = memrchr_iter(b'\n', text).take(BOUNDARY_LINES).map(|at| (at + 1, indent(&text[at + 1..])));
        let (start, _) = lines.filter(|(start, depth)| text.get(start + depth) == Some(&b'{')).min_by_key(|(_, depth)| *depth)?;
        let in_array = text[..start].trim_ascii_end().ends_with(b",");
        let document = match self.arrays {
            Arrays::At(root) if in_array => Document::at_root(root),
            _ => Document::default(),
        };
        Some((start, Scope { in_array, document }))
    }

    #[inline]
    pub(super) fn advance(&self, cursor: &mut Cursor, to: usize) {
        cursor.line += line_breaks(&self.text[cursor.at..to]);
        cursor.at = to;
    }

    /// The start of the next record. The cursor stays before its indentation.
    #[inline]
    pub(super) fn skip_separators(&self, cursor: &mut Cursor) -> Option<usize> {
        loop {
            let (at, in_array) = (cursor.at + indent(&self.text[cursor.at..]), &mut cursor.scope.in_array);
            match (self.text.get(at), self.arrays) {
                (Some(b'\n'), _) => cursor.line += 1,
                (Some(b','), _) | (Some(b'\x0c'), Arrays::All) => {}
                (Some(bracket @ (b'[' | b']')), Arrays::All) => cursor.last_bracket = Some(*bracket),
                (Some(b']'), _) if *in_array => *in_array = false,
                (Some(b'['), Arrays::OfObjects | Arrays::OfObjectsOrEmpty) if !*in_array => {
                    match (self.text[at + 1..].trim_ascii_start().first(), self.arrays) {
                        (Some(b'{'), _) | (Some(b']'), Arrays::OfObjectsOrEmpty) => *in_array = true,
                        (None, _) if !self.is_last => return None,
                        _ => return Some(at),
                    }
                }
                _ => return Some(at),
            }
            cursor.at = at + 1;
        }
    }

    /// The first line without a separator at its end.
    fn whole_line(&self, rest: &'a [u8]) -> Option<&'a str> {
        let line = rest[..memchr(b'\n', rest).or(self.is_last.then_some(rest.len()))?].trim_ascii_end();
        let line = line.strip_suffix(b",").unwrap_or(line).trim_ascii_end();
        std::str::from_utf8(line).ok()
    }

    /// The length of the first value or its syntax error; `None` if that depends on the text that follows.
    fn value(&self, rest: &[u8], scope: Scope) -> Option<Result<usize, String>> {
        let length = match value_length(rest, self.is_last)? {
            Ok(length) => length,
            error => return Some(error),
        };
        let (after, is_container) = (&rest[length..], matches!(rest[0], b'{' | b'['));
        match after_separator(after).first() {
            None if !self.is_last => None,
            None | Some(b'\n') => Some(Ok(length)),
            Some(b'{' | b'[') if is_container => Some(Ok(length)),
            _ if scope.in_array && matches!(after[indent(after)], b',' | b']') => Some(Ok(length)),
            _ => Some(Err("unexpected text after the value".into())),
        }
    }

    /// The length of the malformed record at an offset, which is at least 1.
    pub(super) fn malformed_length(&self, start: usize, scope: &mut Scope) -> Option<usize> {
        let (rest, in_array) = (&self.text[start..], scope.in_array || matches!(self.arrays, Arrays::All));
        let line_end = |from: usize| memchr(b'\n', &rest[from..]).map(|at| from + at).or(self.is_last.then_some(rest.len()));
        // Balanced braces separate it from other records on its line.
        let line = &rest[..line_end(0).unwrap_or(rest.len())];
        if rest[0] == b'{'
            && let Some(end) = Unclosed::new(b'{').close(&line[1..]).map(|length| length + 1)
        {
            match after_separator(&line[end..]).first() {
                Some(b'{') => return Some(end),
                Some(b']') if in_array => return Some(end),
                None if line.len() < rest.len() => return Some(end),
                _ => {}
            }
        }
        let depth = indent(&self.text[memrchr(b'\n', &self.text[..start]).map_or(0, |at| at + 1)..]);
        let is_open = matches!(rest[0], b'{' | b'[');
        // `unindented` counts the open brackets of a record that is pretty-printed without indentation.
        let (mut end, mut unindented) = (line_end(0)?, 0usize);
        while is_open && end < rest.len() {
            let (from, to) = (end + 1, line_end(end + 1)?);
            let (own, line) = (indent(&rest[from..to]), rest[from..to].trim_ascii());
            match line.first() {
                // Elements on lines of their own may be aligned with a first one that follows the bracket.
                Some(_) if in_array && own == depth + 1 && rest.starts_with(b"{\"") && line.starts_with(b"{\"") => break,
                Some(_) if own > depth => {}
                // A pretty-printer would have put the key on a line of its own.
                Some(_) if line.starts_with(b"{\"") => break,
                Some(b'}' | b']') if unindented > 0 => unindented -= 1,
                Some(close) if *close == rest[0] + 2 => return Some(from + own + 1),
                Some(first) if *first == b'"' || unindented > 0 => unindented += usize::from(matches!(line, [.., b'{' | b'['])),
                Some(_) => break,
                None => {}
            }
            end = to;
        }
        // The end of the array is missing or is part of this record. It is not a second error.
        let (record, after) = (rest[..end].trim_ascii_end(), &rest[end..]);
        let starts_anew = match self.arrays {
            Arrays::At(_) if after.len() < 2 && !self.is_last => return None,
            Arrays::At(_) => after.starts_with(b"\n{") && !record.ends_with(b","),
            _ => is_open && after.trim_ascii_start().starts_with(b"["),
        };
        if after.is_empty() || starts_anew {
            *scope = Scope::default();
        }
        Some(record.len().max(1))
    }
}

/// A string, object or array whose end is sought, across blocks and without validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unclosed {
    open: u8,
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl Unclosed {
    /// The state after its first byte.
    pub fn new(open: u8) -> Unclosed {
        Unclosed { open, depth: usize::from(open != b'"'), in_string: open == b'"', is_escaped: false }
    }

    /// The bytes of `text` up to its end, or up to a line break in a string, where it was cut. `None` if it continues.
    pub fn close(&mut self, text: &[u8]) -> Option<usize> {
        let mut at = 0;
        while self.depth > 0 || self.in_string {
            if at < text.len() && std::mem::take(&mut self.is_escaped) {
                at += 1;
            }
            let (first, second) = if self.in_string { (b'\\', b'\n') } else { (self.open, self.open + 2) };
            at += memchr3(b'"', first, second, &text[at..])?;
            match text[at] {
                b'\n' => break,
                b'\\' => self.is_escaped = true,
                b'"' => self.in_string = !self.in_string,
                b'{' | b'[' => self.depth += 1,
                _ => self.depth -= 1,
            }
            at += 1;
        }
        Some(at)
    }
}

/// The length of the value that starts a text, or its syntax error; `None` if it is incomplete.
pub(super) fn value_length(text: &[u8], is_last: bool) -> Option<Result<usize, String>> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    let Err(error) = values.next()? else { return Some(Ok(values.byte_offset())) };
    // A number that is cut after its sign, point or exponent is reported as a syntax error.
    if !is_last && (error.is_eof() || is_at_end(&error, text)) {
        return None;
    }
    let message = if error.is_eof() { "unexpected end of the record".to_owned() } else { error.to_string() };
    Some(Err(message.split(" at line ").next().unwrap_or_default().to_owned()))
}

/// Whether the parser failed at the last byte of a text.
fn is_at_end(error: &serde_json::Error, text: &[u8]) -> bool {
    let line_start = error.line().checked_sub(2).and_then(|breaks| memchr_iter(b'\n', text).nth(breaks)).map_or(0, |at| at + 1);
    line_start + error.column() >= text.len()
}
