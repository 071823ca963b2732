//! The scan of one record: where its fields begin and end, what is in quotes or escaped.

use stoa_kernels::internal::bytes;

use super::records::{Field, Kind, MAX_COLUMNS, Records, Syntax};
use super::separators::Separators;

/// What follows a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Field,
    Record,
    /// The input ends before that is known.
    Unknown,
}

/// The text of a field: a part of the input, or what was added to the unescaped texts.
#[derive(Clone, Copy)]
enum Text {
    Raw { start: usize, end: usize },
    Unescaped { start: usize },
}

/// The scan of one record. Without `CUSTOM`, the checks for [`Separators`] are compiled out.
pub(super) struct Scan<'a, const CUSTOM: bool> {
    separators: Option<&'a Separators>,
    syntax: &'a Syntax,
    special: &'a [bool; 256],
    quick: bool,
    input: &'a [u8],
    /// Where it goes on.
    pub at: usize,
    /// Where the last field ends.
    stop: usize,
    /// Up to there nothing ends a field without quotes that begins at `at`.
    end: usize,
    /// Nothing comes after `input`.
    over: bool,
    /// A backslash stands before a quote that closed a field.
    torn: bool,
    /// Lines of the record.
    pub lines: u64,
}

impl<'a, const CUSTOM: bool> Scan<'a, CUSTOM> {
    /// The record at the beginning of `input`.
    pub fn new(
        syntax: &'a Syntax,
        special: &'a [bool; 256],
        separators: Option<&'a Separators>,
        quick: bool,
        input: &'a [u8],
        over: bool,
    ) -> Self {
        let (special, at) = separators.map_or((special, 0), |custom| (&custom.special, custom.first_field(input)));
        Scan { separators, syntax, special, quick, input, at, stop: 0, end: 0, over, torn: false, lines: 1 }
    }

    /// The custom separator at an offset.
    fn separator(&self, at: usize) -> Option<(usize, Next)> {
        self.separators.filter(|_| CUSTOM)?.at_start(&self.input[at..], self.over)
    }

    /// Adds a record; false if it goes on behind the input.
    pub fn record(&mut self, out: &mut Records) -> Result<bool, String> {
        let (first, base) = (out.fields.len(), out.raw.len());
        // Nor are the offsets of unescaped texts larger than this.
        if u32::try_from(base.max(out.unescaped.len()) + self.input.len()).is_err() {
            return Err("the record is too long".into());
        }
        loop {
            if self.quick && !CUSTOM {
                self.plain_fields(out, base);
            }
            if out.fields.len() - first >= MAX_COLUMNS {
                return Err(format!("the record has more than {MAX_COLUMNS} fields"));
            }
            if self.syntax.trim {
                self.at += blanks(&self.input[self.at..]);
            }
            let start = self.at;
            let quoted = self.syntax.quote.filter(|quote| self.input.get(start) == Some(quote));
            let (next, text) = match quoted {
                Some(quote) => self.quoted(quote, out)?,
                None if CUSTOM || self.syntax.bare_escape().is_some() => self.escaped(out)?,
                None => self.plain(),
            };
            if next == Next::Unknown {
                return Ok(false);
            }
            let kind = match text {
                _ if quoted.is_some() => Kind::Quoted,
                Text::Raw { start, end } => self.kind(start, end),
                Text::Unescaped { .. } => self.kind(start, self.stop),
            };
            let field = |start: usize, end: usize, unescaped| Field { start: start as u32, end: end as u32, kind, unescaped };
            out.fields.push(match text {
                Text::Raw { start, end } => field(base + start, base + end, false),
                Text::Unescaped { start } => field(start, out.unescaped.len(), true),
            });
            if next == Next::Record {
                break;
            }
        }
        out.raw.try_reserve(self.stop).map_err(|_| "the record does not fit in memory")?;
        out.raw.extend_from_slice(&self.input[..self.stop]);
        if let Some(separators) = self.separators.filter(|_| CUSTOM) {
            self.lines = separators.lines(&self.input[..self.stop]);
        } else if self.torn {
            self.check_torn(out, first)?;
        }
        Ok(true)
    }

    /// Whether a field without quotes, which is scanned, is NULL.
    fn kind(&self, start: usize, end: usize) -> Kind {
        let field = &self.input[start..end];
        let is_null = |null: &Vec<u8>| null.len() == field.len() && null == field;
        if self.syntax.nulls.iter().any(is_null) { Kind::Null } else { Kind::Plain }
    }

    /// The fields that follow without a quote or the end of the line, as nearly all do. Their ends are found 16 bytes at a time.
    fn plain_fields(&mut self, out: &mut Records, base: usize) {
        let (delimiter, quote) = (self.syntax.delimiter, self.syntax.quote);
        let empty = if self.syntax.nulls.is_empty() { Kind::Plain } else { Kind::Null };
        // The caller checks the number of fields between calls.
        let input = &self.input[..self.input.len().min(self.at + 16 * MAX_COLUMNS)];
        let (mut start, mut from) = (self.at, self.at);
        for chunk in input[from..].as_chunks().0 {
            let mut found = bytes::equal(chunk, [delimiter, b'\n', b'\r']);
            while found != 0 {
                let at = from + found.trailing_zeros() as usize;
                found &= found - 1;
                if input[at] != delimiter || Some(input[start]) == quote {
                    (self.at, self.end) = (start, at);
                    return;
                }
                let kind = if at == start { empty } else { Kind::Plain };
                out.fields.push(Field { start: (base + start) as u32, end: (base + at) as u32, kind, unescaped: false });
                start = at + 1;
            }
            from += chunk.len();
        }
        (self.at, self.end) = (start, from.max(start));
    }

    /// A field that ends with a delimiter or its line.
    fn plain(&mut self) -> (Next, Text) {
        let start = self.at;
        // Up to there it is known to go on.
        self.at = self.end.max(start);
        let rest = &self.input[self.at..];
        self.at += rest.iter().position(|byte| self.special[usize::from(*byte)]).unwrap_or(rest.len());
        let next = self.next();
        let field = &self.input[start..self.stop];
        let blanks = if self.syntax.trim || self.is_comment(self.stop) { field.len() - field.trim_ascii_end().len() } else { 0 };
        (next, Text::Raw { start, end: self.stop - blanks })
    }

    /// The same where an escape makes text of the character behind it. Before a letter that stands for nothing it is text itself, as in paths
    /// of Windows, and no program has written escapes, unless others show that one has.
    fn escaped(&mut self, out: &mut Records) -> Result<(Next, Text), String> {
        let (first, start) = (self.at, out.unescaped.len());
        let mut from = first;
        loop {
            let rest = &self.input[self.at..];
            self.at += rest.iter().position(|byte| self.special[usize::from(*byte)]).unwrap_or(rest.len());
            if self.separator(self.at).is_some() {
                break;
            }
            let is_data =
                |byte: &u8| if CUSTOM { Some(*byte) != self.syntax.escape } else { self.syntax.keep_cr && *byte == b'\r' };
            if self.input.get(self.at).is_some_and(is_data) {
                self.at += 1;
                continue;
            }
            if self.syntax.escape.is_none_or(|escape| self.input.get(self.at) != Some(&escape)) {
                break;
            }
            match self.input.get(self.at + 1) {
                Some(byte) => {
                    let is_plain = self.syntax.any_escape || self.syntax.mysql_fields || (*byte == b'N' && self.at == first);
                    let character = control(*byte).or(is_plain.then_some(*byte)).ok_or_else(|| {
                        let (escape, letter) = (char::from(self.syntax.escape.unwrap_or(b'\\')), char::from(*byte));
                        format!("invalid escape sequence '{escape}{letter}': use --escape none if backslashes are data")
                    })?;
                    out.unescaped.extend_from_slice(&self.input[from..self.at]);
                    out.unescaped.push(character);
                    self.lines += u64::from(*byte == b'\n');
                    self.at += 2;
                    from = self.at;
                }
                // The last character of the file escapes nothing.
                None if self.over => self.at += 1,
                None => return Ok((Next::Unknown, Text::Unescaped { start })),
            }
        }
        let next = self.next();
        if from == first {
            return Ok((next, Text::Raw { start: first, end: self.stop }));
        }
        out.unescaped.extend_from_slice(&self.input[from..self.stop]);
        Ok((next, Text::Unescaped { start }))
    }

    /// A field in quotes.
    fn quoted(&mut self, quote: u8, out: &mut Records) -> Result<(Next, Text), String> {
        let (first, start, escape) = (self.at, out.unescaped.len(), self.syntax.escape.unwrap_or(quote));
        self.at += 1;
        let mut from = self.at;
        let end = loop {
            let rest = &self.input[self.at..];
            let Some(length) = bytes::find(rest, |chunk| bytes::equal(chunk, [quote, escape])) else {
                let open = || Err(self.advised(first, "unterminated quoted field"));
                return if self.over { open() } else { Ok((Next::Unknown, Text::Unescaped { start })) };
            };
            let at = self.at + length;
            let found = self.input[at];
            self.at = at + 1;
            match self.input.get(at + 1) {
                None if !self.over => return Ok((Next::Unknown, Text::Unescaped { start })),
                Some(next) if *next == quote || (*next == found && found == escape) => {
                    out.unescaped.extend_from_slice(&self.input[from..at]);
                    from = at + 1;
                    self.at = at + 2;
                }
                Some(next) if found != quote && self.syntax.mysql_fields => {
                    out.unescaped.extend_from_slice(&self.input[from..at]);
                    out.unescaped.push(control(*next).unwrap_or(*next));
                    self.at = at + 2;
                    from = self.at;
                }
                // It escapes nothing here.
                _ if found != quote => {}
                _ => break at,
            }
        };
        self.lines += line_breaks(&self.input[first..end]);
        self.torn |= self.syntax.escape.is_none() && self.input[end - 1] == b'\\';
        let rest = &self.input[self.at..];
        let blanks = if self.syntax.delimiter == b' ' || CUSTOM { 0 } else { blanks(rest) };
        let is_text = |byte: &u8| {
            if CUSTOM { self.separator(self.at).is_none() } else { !self.special[usize::from(*byte)] || *byte == escape }
        };
        if rest.get(blanks).is_some_and(is_text) {
            return Err(self.advised(first, "text follows the closing quote of a field"));
        }
        self.at += blanks;
        let blanks = if self.syntax.trim || self.is_comment(self.at) { 0 } else { blanks };
        if blanks == 0 && out.unescaped.len() == start {
            return Ok((self.next(), Text::Raw { start: from, end }));
        }
        // Blanks behind the quotes are part of the text.
        out.unescaped.extend_from_slice(&self.input[from..end]);
        out.unescaped.extend_from_slice(&rest[..blanks]);
        Ok((self.next(), Text::Unescaped { start }))
    }

    /// What follows a field; goes there.
    #[inline]
    fn next(&mut self) -> Next {
        self.stop = self.at;
        if self.is_comment(self.at) {
            let rest = &self.input[self.at..];
            self.at += memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len());
        }
        let (ends, next) = match self.input.get(self.at) {
            _ if let Some(separator) = self.separator(self.at) => separator,
            Some(byte) if *byte == self.syntax.delimiter => (1, Next::Field),
            Some(b'\r') => match self.input.get(self.at + 1) {
                Some(b'\n') => (2, Next::Record),
                None if !self.over => (0, Next::Unknown),
                _ => (1, Next::Record),
            },
            Some(_) => (1, Next::Record),
            None if self.over => (0, Next::Record),
            None => (0, Next::Unknown),
        };
        self.at += ends;
        next
    }

    /// Whether a comment begins at a place behind a field.
    fn is_comment(&self, at: usize) -> bool {
        self.syntax.inline_comments && self.syntax.comment.is_some() && self.input.get(at) == self.syntax.comment.as_ref()
    }

    /// What is wrong, with a way out, about a field that begins at `start`.
    fn advised(&self, start: usize, what: &str) -> String {
        let escaped = [b'\\', self.syntax.quote.unwrap_or(b'"')];
        let escaped = self.syntax.escape.is_none() && self.input[start..].windows(2).take(1 << 16).any(|two| two == escaped);
        let way_out = if escaped {
            r"if quotes are escaped with a backslash, use --escape '\'"
        } else {
            "a quote inside a quoted field must be doubled; if fields are not quoted, use --quote none"
        };
        format!("{what}: {way_out}")
    }

    /// A field that seemed to end with a backslash may have gone on, up to a quote in a later one.
    fn check_torn(&self, out: &Records, first: usize) -> Result<(), String> {
        let quote = self.syntax.quote.unwrap_or(b'"');
        let goes_on = (first..out.fields.len()).any(|at| matches!(out.field(at), (text, Kind::Plain) if text.contains(&quote)));
        if goes_on { Err(self.advised(0, "a field contains unescaped quotes")) } else { Ok(()) }
    }
}

/// The number of line feeds in a text that is short, and seldom has any.
#[inline]
pub(crate) fn line_breaks(text: &[u8]) -> u64 {
    let first = bytes::find(text, |chunk| bytes::equal(chunk, *b"\n"));
    first.map_or(0, |at| memchr::memchr_iter(b'\n', &text[at..]).count() as u64)
}

/// How many blanks a text begins with.
fn blanks(text: &[u8]) -> usize {
    text.iter().take_while(|byte| **byte == b' ').count()
}

/// What a character behind an escape stands for, in the text formats of PostgreSQL, MySQL and ClickHouse; `None`: nothing.
pub fn control(byte: u8) -> Option<u8> {
    Some(match byte {
        b'0' => 0,
        b'b' => 8,
        b't' => b'\t',
        b'n' => b'\n',
        b'v' => 11,
        b'f' => 12,
        b'r' => b'\r',
        b'Z' => 26,
        other if other.is_ascii_alphanumeric() => return None,
        other => other,
    })
}
