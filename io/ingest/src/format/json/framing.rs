//! Finds the records of a JSON text, and the end of a malformed one.
//!
//! Records follow each other, or are the elements of a top-level array of objects. A malformed record ends with its line and the lines that
//! are indented below it. An NDJSON line therefore never takes the next one with it, and an object within a damaged pretty-printed record is
//! never taken for a record.

use memchr::{memchr, memchr_iter, memrchr};
use serde::de::IgnoredAny;

use crate::format::text::{Cursor, State};

/// A record, or the bytes of a malformed one with the reason.
pub(super) type Frame<'a> = Result<&'a str, (&'a [u8], String)>;

/// A text that starts between two records.
pub(super) struct Framing<'a> {
    pub text: &'a [u8],
    /// Nothing follows `text`.
    pub is_last: bool,
    /// `[]` is a record, and not an empty sequence of them.
    pub keeps_empty_array: bool,
}

/// The length of the leading white space within a line.
pub(super) fn indent(text: &[u8]) -> usize {
    text.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r')).count()
}

/// The text after white space and at most one comma.
fn after_separator(text: &[u8]) -> &[u8] {
    let text = &text[indent(text)..];
    text.strip_prefix(b",").map_or(text, |text| &text[indent(text)..])
}

impl<'a> Framing<'a> {
    /// The next record and its line; `None` if there is no complete one.
    pub fn next(&self, cursor: &mut Cursor) -> Option<(u64, Frame<'a>)> {
        let start = self.skip_separators(cursor)?;
        let (rest, line) = (&self.text[start..], cursor.line);
        if rest.is_empty() {
            let is_cut = self.is_last && std::mem::take(&mut cursor.state) == State::InArray;
            return is_cut.then(|| (line, Err((rest, "invalid JSON: the array of records is not closed".into()))));
        }
        if (cursor.at == 0 || self.text[cursor.at - 1] == b'\n')
            && let Some(record) = self.whole_line(rest)
        {
            cursor.at = start + record.len();
            return Some((line, Ok(record)));
        }
        let (length, frame) = match self.value(rest, cursor.state)? {
            Ok(length) => {
                let bytes = &rest[..length];
                (length, std::str::from_utf8(bytes).map_err(|_| (bytes, "the record is not valid UTF-8".to_owned())))
            }
            Err(reason) => {
                let length = self.malformed_length(start, &mut cursor.state)?;
                (length, Err((&rest[..length], format!("invalid JSON: {reason}"))))
            }
        };
        cursor.at = start + length;
        cursor.line += memchr_iter(b'\n', &rest[..length]).count() as u64;
        Some((line, frame))
    }

    /// The start of the next record. The cursor stays before its indentation.
    fn skip_separators(&self, cursor: &mut Cursor) -> Option<usize> {
        loop {
            let at = cursor.at + indent(&self.text[cursor.at..]);
            match (self.text.get(at), cursor.state) {
                (Some(b'\n'), _) => cursor.line += 1,
                (Some(b','), _) => {}
                (Some(b']'), State::InArray) => cursor.state = State::Records,
                (Some(b'['), State::Records) => match self.text[at + 1..].trim_ascii_start().first() {
                    Some(b'{') => cursor.state = State::InArray,
                    Some(b']') if !self.keeps_empty_array => cursor.state = State::InArray,
                    None if !self.is_last => return None,
                    _ => return Some(at),
                },
                _ => return Some(at),
            }
            cursor.at = at + 1;
        }
    }

    /// The fast path for a line that is one valid value.
    fn whole_line(&self, rest: &'a [u8]) -> Option<&'a str> {
        let line = rest[..memchr(b'\n', rest).or(self.is_last.then_some(rest.len()))?].trim_ascii_end();
        let line = line.strip_suffix(b",").unwrap_or(line).trim_ascii_end();
        std::str::from_utf8(line).ok().filter(|line| stoa_json::is_valid(line))
    }

    /// The length of the first value or its syntax error; `None` if that depends on the text that follows.
    fn value(&self, rest: &[u8], state: State) -> Option<Result<usize, String>> {
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        if let Err(error) = values.next()? {
            // A number that is cut after its sign, point or exponent is reported as a syntax error.
            if !self.is_last && (error.is_eof() || is_at_end(&error, rest)) {
                return None;
            }
            let message = if error.is_eof() { "unexpected end of the record".to_owned() } else { error.to_string() };
            return Some(Err(message.split(" at line ").next().unwrap_or_default().to_owned()));
        }
        let length = values.byte_offset();
        let (after, is_container) = (&rest[length..], matches!(rest[0], b'{' | b'['));
        match after_separator(after).first() {
            None if !self.is_last => None,
            None | Some(b'\n') => Some(Ok(length)),
            Some(b'{' | b'[') if is_container => Some(Ok(length)),
            _ if state == State::InArray && matches!(after[indent(after)], b',' | b']') => Some(Ok(length)),
            _ => Some(Err("unexpected text after the value".into())),
        }
    }

    /// The length of the malformed record at an offset, which is at least 1.
    fn malformed_length(&self, start: usize, state: &mut State) -> Option<usize> {
        let (rest, in_array) = (&self.text[start..], *state == State::InArray);
        let line_end = |from: usize| memchr(b'\n', &rest[from..]).map(|at| from + at).or(self.is_last.then_some(rest.len()));
        // Balanced braces separate it from other records on its line.
        let line = &rest[..line_end(0).unwrap_or(rest.len())];
        if rest[0] == b'{' {
            let end = stoa_json::value_end(line, 0);
            if after_separator(&line[end..]).first().is_some_and(|next| *next == b'{' || (in_array && *next == b']')) {
                return Some(end);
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
        if end == rest.len() || (is_open && rest[end..].trim_ascii_start().starts_with(b"[")) {
            *state = State::Records;
        }
        Some(rest[..end].trim_ascii_end().len().max(1))
    }
}

/// Whether the parser failed at the last byte of a text.
fn is_at_end(error: &serde_json::Error, text: &[u8]) -> bool {
    let line_start = error.line().checked_sub(2).and_then(|breaks| memchr_iter(b'\n', text).nth(breaks)).map_or(0, |at| at + 1);
    line_start + error.column() >= text.len()
}
