//! Splits the text of a nested value into its items, one level at a time and without copying.
//!
//! Valid JSON is read as JSON. Other text may use the forms of PostgreSQL (`{1,"a b"}`, `(1,a)`) and DuckDB (`[a, 'b c']`, `{'k': 1}`,
//! `{k=1}`), in which quotes are optional and a backslash escapes the next character.

use std::borrow::Cow;

use crate::json::{self, Kind, Value};

/// The text of one value, including its quotes but no surrounding whitespace.
#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    pub(super) is_json: bool,
}

impl<'a> Token<'a> {
    pub(super) const NULL: Token<'static> = Token { text: "null", is_json: true };

    pub(super) fn new(text: &'a str) -> Token<'a> {
        Token { text: text.trim_ascii(), is_json: json::check(text).is_ok() }
    }

    fn json(value: Value<'a>) -> Token<'a> {
        Token { text: value.text(), is_json: true }
    }

    fn informal(text: &'a str) -> Token<'a> {
        Token { text: text.trim_ascii(), is_json: false }
    }

    pub(super) fn is_null(self) -> bool {
        self.text.eq_ignore_ascii_case("null")
    }

    pub(super) fn is_quoted(self) -> bool {
        matches!(self.text.as_bytes(), [b'"', .., b'"'] | [b'\'', .., b'\''])
    }

    /// The text without quotes and escapes.
    pub(super) fn content(self) -> Cow<'a, str> {
        if self.is_json {
            return Value::of(self.text).string().unwrap_or(Cow::Borrowed(self.text));
        }
        let quote = self.text.chars().next().filter(|_| self.is_quoted());
        let inner = if quote.is_some() { &self.text[1..self.text.len() - 1] } else { self.text };
        if !inner.contains(['\\', quote.unwrap_or('\\')]) {
            return Cow::Borrowed(inner);
        }
        let (mut out, mut characters) = (String::with_capacity(inner.len()), inner.chars().peekable());
        while let Some(character) = characters.next() {
            let escaped = characters.next_if(|next| character == '\\' || Some(character) == quote && *next == character);
            out.push(escaped.unwrap_or(character));
        }
        Cow::Owned(out)
    }

    fn between(self, open: char, close: char) -> Option<&'a str> {
        self.text.strip_prefix(open)?.strip_suffix(close)
    }

    /// Appends the elements of a list. `None`: it is not one.
    pub(super) fn elements(self, out: &mut Vec<Token<'a>>) -> Option<()> {
        if self.is_json && self.text.starts_with('[') {
            out.extend(Value::of(self.text).elements().map(Token::json));
            return Some(());
        }
        let (inner, quotes) = match self.between('{', '}') {
            // `{}` is both a JSON object and PostgreSQL's empty array.
            Some(inner) if self.is_json => return inner.trim_ascii().is_empty().then_some(()),
            Some(inner) => (inner, POSTGRES_QUOTES),
            None => (self.between('[', ']')?, QUOTES),
        };
        split(inner, quotes, |item| {
            out.push(Token::informal(item));
            Some(())
        })
    }

    /// Appends the fields of `(1,a)`, where an empty field is NULL.
    pub(super) fn row_fields(self, out: &mut Vec<Token<'a>>) -> Option<()> {
        split(self.between('(', ')')?, QUOTES, |item| {
            out.push(if item.is_empty() { Token::NULL } else { Token::informal(item) });
            Some(())
        })
    }

    /// Appends the keys and values of an object. `None`: it is not one.
    pub(super) fn entries(self, keys: &mut Vec<Token<'a>>, values: &mut Vec<Token<'a>>) -> Option<()> {
        if self.is_json {
            let object = Some(Value::of(self.text)).filter(|value| value.kind() == Kind::Object)?;
            for (key, value) in object.members() {
                keys.push(Token::json(key));
                values.push(Token::json(value));
            }
            return Some(());
        }
        split(self.between('{', '}')?, QUOTES, |item| {
            let end = item_end(item, b":=", QUOTES)?;
            values.push(Token::informal(item.get(end + 1..)?));
            keys.push(Token::informal(&item[..end]));
            Some(())
        })
    }
}

const QUOTES: &[u8] = b"\"'";
const POSTGRES_QUOTES: &[u8] = b"\"";

/// Calls `each` for the comma-separated items of a text.
fn split<'a>(mut text: &'a str, quotes: &[u8], mut each: impl FnMut(&'a str) -> Option<()>) -> Option<()> {
    if text.trim_ascii().is_empty() {
        return Some(());
    }
    loop {
        let end = item_end(text, b",", quotes)?;
        each(&text[..end])?;
        let Some(rest) = text.get(end + 1..) else { return Some(()) };
        text = rest;
    }
}

/// The position of the first separator outside quotes and brackets, or the length. `None`: those are unbalanced.
fn item_end(text: &str, separators: &[u8], quotes: &[u8]) -> Option<usize> {
    // In PostgreSQL's arrays, only braces nest.
    let (opening, closing): (&[u8], &[u8]) = if quotes == POSTGRES_QUOTES { (b"{", b"}") } else { (b"[{(", b"]})") };
    let (mut depth, mut open_quote, mut previous) = (0usize, None, b',');
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next()?,
            _ if open_quote.is_some() => open_quote = open_quote.filter(|quote| *quote != byte),
            _ if byte.is_ascii_whitespace() => continue,
            // An apostrophe within a word is not a quote.
            _ if quotes.contains(&byte) && (previous == byte || b",:=[{(".contains(&previous)) => open_quote = Some(byte),
            _ if opening.contains(&byte) => depth += 1,
            _ if closing.contains(&byte) => depth = depth.checked_sub(1)?,
            _ if depth == 0 && separators.contains(&byte) => return Some(at),
            _ => {}
        }
        previous = byte;
    }
    (depth == 0 && open_quote.is_none()).then_some(text.len())
}
