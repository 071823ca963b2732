//! Separators beyond a one-byte delimiter and any line break, as the clauses of LOAD DATA allow them.

use memchr::memmem;

use super::records::Syntax;
use super::scan::Next;

/// The strings that separate fields and records. Other line breaks are data.
#[derive(Clone, Debug)]
pub struct Separators {
    delimiter: Vec<u8>,
    terminator: Vec<u8>,
    /// CRLF also ends a record.
    accepts_crlf: bool,
    prefix: Vec<u8>,
    line_break: Vec<u8>,
    /// By byte: whether it may start a separator or an escape sequence.
    pub(super) special: [bool; 256],
}

impl Separators {
    /// The fields of a record follow its `prefix`. Each `line_break` within a record counts as a line.
    pub fn new(syntax: &Syntax, delimiter: &[u8], terminator: &[u8], prefix: &[u8], line_break: &[u8]) -> Separators {
        let mut special = [false; 256];
        for byte in [delimiter.first(), terminator.first(), syntax.escape.as_ref(), Some(&b'\r')].into_iter().flatten() {
            special[usize::from(*byte)] = true;
        }
        let accepts_crlf = terminator == b"\n" && !syntax.keep_cr;
        let [delimiter, terminator, prefix, line_break] = [delimiter, terminator, prefix, line_break].map(<[u8]>::to_vec);
        Separators { delimiter, terminator, accepts_crlf, prefix, line_break, special }
    }

    /// The offset of the first field of a record.
    pub(super) fn first_field(&self, text: &[u8]) -> usize {
        memmem::find(text, &self.prefix).map_or(0, |at| at + self.prefix.len())
    }

    /// The lines of a record without its terminator.
    pub(super) fn lines(&self, record: &[u8]) -> u64 {
        1 + memmem::find_iter(record, &self.line_break).count() as u64
    }

    /// The length and the meaning of the separator that starts a text, if one does or may.
    pub(super) fn at_start(&self, text: &[u8], over: bool) -> Option<(usize, Next)> {
        let find = |separator: &[u8], next| match text.starts_with(separator) {
            true => Some((separator.len(), next)),
            false => (!over && separator.starts_with(text)).then_some((0, Next::Unknown)),
        };
        find(&self.terminator, Next::Record)
            .or_else(|| find(b"\r\n", Next::Record).filter(|_| self.accepts_crlf))
            .or_else(|| find(&self.delimiter, Next::Field))
            .or(text.is_empty().then_some((0, Next::Record)))
    }
}
