//! Walks through JSON documents to the array of records at a path. Other members are skipped as they stream by, so they may have any size.

use memchr::memmem;

use super::framing::{Cursor, Framing, Unclosed, value_length};

/// The position within a document. The default is between documents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Document {
    /// The open objects, which are all on the path.
    depth: usize,
    has_root: bool,
    /// The value of another member.
    skipped: Option<Unclosed>,
    /// It was rejected, and ends before the next line that starts with a brace.
    is_damaged: bool,
}

impl Document {
    pub(super) fn at_root(root: &[String]) -> Document {
        Document { depth: root.len(), has_root: true, ..Document::default() }
    }
}

const UNCLOSED: &str = "invalid JSON: the document is not closed";

fn missing(root: &[String]) -> String {
    format!("the document has no array at ROOT {}", root.join("::"))
}

impl<'a> Framing<'a> {
    /// The start of the next element, or the text and the fault of a document; `None` at the end of the text.
    pub(super) fn seek_element(&self, root: &[String], cursor: &mut Cursor) -> Option<Result<usize, (&'a [u8], String)>> {
        let mut from = cursor.at;
        while self.skip_ignored(cursor) {
            let at = self.skip_separators(cursor)?;
            if cursor.scope.in_array {
                return Some(Ok(at));
            }
            if cursor.scope.document.depth == 0 {
                from = at;
            }
            match self.step(root, at, cursor) {
                Some(Ok(())) => {}
                Some(Err(reason)) => {
                    let rest = if cursor.scope.document.is_damaged { &self.text[cursor.at..] } else { &[] };
                    let end = cursor.at + memchr::memchr(b'\n', rest).unwrap_or(rest.len());
                    return Some(Err((self.text[from..end].trim_ascii(), reason)));
                }
                None => break,
            }
        }
        if !self.is_last {
            return None;
        }
        self.advance(cursor, self.text.len());
        (std::mem::take(&mut cursor.scope).document.depth > 0).then(|| Err((self.text[from..].trim_ascii(), UNCLOSED.into())))
    }

    /// Passes the rest of a skipped value or of a damaged document. False if the text ends first.
    fn skip_ignored(&self, cursor: &mut Cursor) -> bool {
        let (rest, document) = (&self.text[cursor.at..], &mut cursor.scope.document);
        let length = match &mut document.skipped {
            Some(value) => value.close(rest).ok_or(rest.len()),
            None if document.is_damaged => memmem::find(rest, b"\n{").ok_or(rest.len().saturating_sub(1)),
            None => return true,
        };
        if length.is_ok() {
            (document.skipped, document.is_damaged) = (None, false);
        }
        self.advance(cursor, cursor.at + length.unwrap_or_else(|passed| passed));
        length.is_ok()
    }

    /// Passes the brace or the member at an offset; `None` if it is incomplete.
    fn step(&self, root: &[String], at: usize, cursor: &mut Cursor) -> Option<Result<(), String>> {
        let document = &mut cursor.scope.document;
        let reason = match (self.text.get(at)?, document.depth) {
            (b'{', 0) => {
                (document.depth, cursor.at) = (1, at + 1);
                return Some(Ok(()));
            }
            (b'{', _) => {
                (*document, cursor.at) = (Document::default(), at);
                return Some(Err(UNCLOSED.into()));
            }
            (_, 0) => missing(root),
            (b'}', depth) => {
                (document.depth, cursor.at) = (depth - 1, at + 1);
                return Some(if depth > 1 || std::mem::take(document).has_root { Ok(()) } else { Err(missing(root)) });
            }
            _ => match self.member(root, at, cursor)? {
                Ok(()) => return Some(Ok(())),
                Err(reason) => format!("invalid JSON: {reason}"),
            },
        };
        (cursor.scope.document, cursor.at) = (Document { is_damaged: true, ..Document::default() }, at);
        Some(Err(reason))
    }

    /// Passes a key, and enters or skips its value.
    fn member(&self, root: &[String], at: usize, cursor: &mut Cursor) -> Option<Result<(), String>> {
        let (key, rest) = self.text[at..].split_at(value_length(&self.text[at..], self.is_last)?.unwrap_or(0));
        let (Ok(key), (b':', value)) = (serde_json::from_slice::<String>(key), rest.trim_ascii_start().split_first()?) else {
            return Some(Err("expected a key and a colon".into()));
        };
        let (value, document, mut length) = (value.trim_ascii_start(), &mut cursor.scope.document, 1);
        let (is_on_path, is_root) = (root.get(document.depth - 1) == Some(&key), document.depth == root.len());
        match value.first()? {
            b'[' if is_on_path && is_root => (document.has_root, cursor.scope.in_array) = (true, true),
            b'{' if is_on_path && !is_root => document.depth += 1,
            open @ (b'{' | b'[' | b'"') => document.skipped = Some(Unclosed::new(*open)),
            _ => match value_length(value, self.is_last)? {
                Ok(scalar) if scalar == value.len() => return None,
                Ok(scalar) => length = scalar,
                Err(reason) => return Some(Err(reason)),
            },
        }
        self.advance(cursor, self.text.len() - value.len() + length);
        Some(Ok(()))
    }
}
