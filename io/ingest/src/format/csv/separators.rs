//! Splits records that have a delimiter of several bytes, a terminator other than a line break, a prefix, or line breaks in unquoted fields.

use memchr::memmem;
use stoa_files::decode::{Field, Kind, Records, Syntax, control};

use super::clauses::Clauses;

/// Fields of a record, as in COPY.
const MAX_FIELDS: usize = 1 << 16;

/// The scan of one record.
pub(super) struct Scan<'a> {
    pub clauses: &'a Clauses,
    pub syntax: &'a Syntax,
    /// Starts with the record.
    pub text: &'a [u8],
    pub is_last: bool,
}

impl Scan<'_> {
    /// Adds the record, and returns its length with the terminator; `None` if it is incomplete.
    pub fn record(&self, line: u64, out: &mut Records) -> Result<Option<usize>, String> {
        let (fields, unescaped) = (out.fields(), out.unescaped.len());
        match self.fields(out) {
            Ok(Some(end)) => {
                out.add(line, &self.text[..end]);
                Ok(Some(end + self.terminator_at(end).unwrap_or(0)))
            }
            other => {
                out.fields.truncate(fields);
                out.unescaped.truncate(unescaped);
                other
            }
        }
    }

    fn fields(&self, out: &mut Records) -> Result<Option<usize>, String> {
        let prefix = &self.clauses.prefix;
        let mut at = memmem::find(self.text, prefix).map_or(0, |at| at + prefix.len());
        for _ in 0..MAX_FIELDS {
            let Some(end) = self.field(at, out)? else { return Ok(None) };
            if end == self.text.len() || self.terminator_at(end).is_some() {
                return Ok(Some(end));
            }
            at = end + self.delimiter().len();
        }
        Err(format!("the record has more than {MAX_FIELDS} fields"))
    }

    fn delimiter(&self) -> &[u8] {
        self.clauses.delimiter.as_deref().unwrap_or(std::slice::from_ref(&self.syntax.delimiter))
    }

    /// The length of the terminator at an offset.
    fn terminator_at(&self, at: usize) -> Option<usize> {
        let (rest, terminator) = (&self.text[at..], self.clauses.terminator());
        if terminator == b"\n" && !self.syntax.keep_cr && rest.starts_with(b"\r\n") {
            return Some(2);
        }
        rest.starts_with(terminator).then_some(terminator.len())
    }

    /// Adds a field, and returns its end.
    fn field(&self, from: usize, out: &mut Records) -> Result<Option<usize>, String> {
        let quote = self.syntax.quote.filter(|quote| self.text.get(from) == Some(quote));
        let (start, mut at, mut is_open) = (out.unescaped.len(), from + usize::from(quote.is_some()), quote.is_some());
        loop {
            let rest = &self.text[at..];
            if !is_open && self.terminator_at(at).is_some() {
                break;
            }
            // What is left may be the start of a separator or of an escape sequence.
            if !self.is_last && rest.len() < self.clauses.terminator().len().max(self.delimiter().len()).max(2) {
                return Ok(None);
            }
            let (byte, length) = match *rest {
                [] if is_open => return Err("unterminated quoted field".into()),
                [] => break,
                _ if !is_open && rest.starts_with(self.delimiter()) => break,
                _ if !is_open && quote.is_some() => return Err("text follows the closing quote of a field".into()),
                [byte, next, ..] if Some(byte) == self.syntax.escape => (Some(control(next).unwrap_or(next)), 2),
                [byte, next, ..] if Some(byte) == quote && next == byte => (Some(byte), 2),
                [byte, ..] if Some(byte) == quote => (None, 1),
                [byte, ..] => (Some(byte), 1),
            };
            is_open &= byte.is_some();
            out.unescaped.extend(byte);
            at += length;
        }
        let kind = match quote {
            Some(_) => Kind::Quoted,
            None if self.syntax.nulls.iter().any(|null| *null == self.text[from..at]) => Kind::Null,
            None => Kind::Plain,
        };
        out.fields.push(Field { start: start as u32, end: out.unescaped.len() as u32, kind, unescaped: true });
        Ok(Some(at))
    }
}
