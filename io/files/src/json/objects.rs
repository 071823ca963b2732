//! JSON: objects in an array, or one after the other. Each is a row whose keys name columns. Their values keep their text, so that no digit of
//! a number is lost; objects and lists within are texts in JSON.

use std::collections::HashMap;

use stoa_kernels::internal::bytes::{self, Chunk};

use super::framing::{Arrays, Cursor, Framing, value_length};
use crate::delimited::{Field, Flaw, Kind, Records};

/// The fields for `null` and for a key that an object lacks. Both are empty, so the buffer that they name can tell them apart.
const NULL: Field = Field { start: 0, end: 0, kind: Kind::Null, unescaped: false };
const ABSENT: Field = Field { unescaped: true, ..NULL };

/// Whether an object lacked the key of a field.
pub(crate) fn is_absent(field: Field) -> bool {
    field.kind == Kind::Null && field.unescaped
}

/// The columns of a file by their keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys {
    pub names: Vec<String>,
    /// Each name as `"name":`, or nothing if it needs escapes.
    spellings: Vec<Vec<u8>>,
    positions: HashMap<String, usize>,
    /// Other keys are an error, since nobody was told that they are left out.
    pub strict: bool,
    /// Columns that have objects or lists, and keep all their values as JSON.
    pub nested: Vec<bool>,
    /// So many of the last names come from the table, and not from the first objects.
    pub unseen: usize,
}

impl Keys {
    /// Adds the keys of an object. One that differs from another in its case alone is the same column, unless an object has both.
    pub fn add(&mut self, object: &[String]) {
        for key in object {
            let is_other = |other: &&String| *other != key && other.eq_ignore_ascii_case(key);
            let beside = object.iter().find(is_other).and_then(|other| self.positions.get(other)).copied();
            let known = self.positions.get(key).copied().filter(|at| Some(*at) != beside);
            let same = || self.names.iter().position(|name| name.eq_ignore_ascii_case(key)).filter(|_| beside.is_none());
            if known.is_some() {
                continue;
            }
            let at = same().unwrap_or(self.names.len());
            if at == self.names.len() {
                self.names.push(key.clone());
                self.spellings.push(if key.contains(['"', '\\']) { vec![] } else { format!("\"{key}\":").into_bytes() });
            }
            self.positions.insert(key.clone(), at);
        }
    }

    /// Adds a column that has no key yet, by its name without regard to case.
    pub fn add_column(&mut self, name: &str) {
        if !self.names.iter().any(|key| key.trim().eq_ignore_ascii_case(name)) {
            self.add(&[name.to_owned()]);
            self.unseen += 1;
        }
    }

    /// The column of a key, which is most often at the same place as in the objects before.
    #[inline(always)]
    fn find(&self, key: &[u8], expected: usize) -> Option<usize> {
        match self.names.get(expected) {
            Some(name) if bytes::same(name.as_bytes(), key) => Some(expected),
            _ => self.positions.get(std::str::from_utf8(key).ok()?).copied(),
        }
    }
}

/// Splits a text into objects, or a part of one that begins with an object.
pub(crate) struct Objects<'a> {
    framing: Framing<'a>,
    cursor: Cursor,
}

/// What is found instead of a whole value.
enum Stop {
    /// The text ends before.
    End,
    /// It is no JSON.
    Wrong(String),
}

type Parsed<T> = std::result::Result<T, Stop>;

/// The place of a value in the text, and what it is.
#[derive(Clone, Copy)]
struct Value {
    start: usize,
    end: usize,
    kind: Shape,
}

/// As wide as a word, because copies of the padding of a [`Value`] would stall on the store of its last byte.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(usize)]
enum Shape {
    /// A key that is spelled as expected.
    Expected,
    Null,
    /// A number or a truth value.
    Scalar,
    /// The text between the quotes, without escapes or with them.
    Text,
    Escaped,
    /// An object or a list.
    Nested,
}

impl<'a> Objects<'a> {
    /// Splits `text`, whose first line has the number 1.
    pub fn new(text: &'a [u8], over: bool) -> Objects<'a> {
        Objects { framing: Framing { text, is_last: over, arrays: Arrays::All }, cursor: Cursor { line: 1, ..Cursor::default() } }
    }

    /// Where the next object begins, or what is in front of it.
    pub fn at(&self) -> usize {
        self.cursor.at
    }

    /// Its line.
    pub fn line(&self) -> u64 {
        self.cursor.line
    }

    /// The last bracket outside the objects so far.
    pub fn last_bracket(&self) -> Option<u8> {
        self.cursor.last_bracket
    }

    /// What was split since a place.
    pub fn text_from(&self, from: usize) -> &'a [u8] {
        &self.framing.text[from..self.cursor.at]
    }

    /// Passes the record that has just failed; false if it is incomplete.
    pub fn skip_record(&mut self) -> bool {
        let start = self.begin();
        let Some(length) = self.framing.malformed_length(start, &mut self.cursor.scope) else { return false };
        let has_line_break = self.framing.text.get(start + length) == Some(&b'\n');
        self.framing.advance(&mut self.cursor, start + length + usize::from(has_line_break));
        true
    }

    /// The keys of the next object; none if there is no whole one.
    pub fn keys(&mut self) -> Result<Option<Vec<String>>, Flaw> {
        let mut keys = vec![];
        let found = self.object(|text, key, _| {
            keys.push(name(text, key)?);
            Ok(&[])
        })?;
        Ok(found.map(|_| keys))
    }

    /// Notes which columns have objects or lists in the next object; false if there is none that is whole.
    pub fn find_nested(&mut self, keys: &mut Keys) -> Result<bool, Flaw> {
        keys.nested.resize(keys.names.len(), false);
        let found = self.object(|text, key, value| {
            if value.kind == Shape::Nested
                && let Some(column) = keys.find(name(text, key)?.as_bytes(), 0)
            {
                keys.nested[column] = true;
            }
            Ok(&[])
        })?;
        Ok(found.is_some())
    }

    /// Adds the next object to `out`, a field for each key; false if there is none that is whole.
    pub fn read(&mut self, keys: &Keys, out: &mut Records) -> Result<bool, Flaw> {
        let (base, unescaped, first) = (out.raw.len(), out.unescaped.len(), out.fields.len());
        out.fields.resize(first + keys.names.len(), ABSENT);
        let (mut expected, from) = (0, self.begin());
        let found = self.object(
            #[inline(always)]
            |text, key, value| {
                let column = match key.kind {
                    Shape::Expected => Some(expected),
                    Shape::Text => keys.find(&text[key.start..key.end], expected),
                    _ => keys.find(name(text, key)?.as_bytes(), expected),
                };
                let Some(column) = column else {
                    if keys.strict {
                        let key = name(text, key)?;
                        return Err(Stop::Wrong(format!("key '{key}' is not in the schema inferred from the first rows")));
                    }
                    return Ok(&[]);
                };
                expected = column + 1;
                let place = |at: usize| (base + at - from) as u32;
                let plain = |kind| Field { start: place(value.start), end: place(value.end), kind, unescaped: false };
                let text = &text[value.start..value.end];
                let in_json = keys.nested.get(column).is_some_and(|nested| *nested);
                out.fields[first + column] = match value.kind {
                    Shape::Null => NULL,
                    // With its quotes.
                    Shape::Text | Shape::Escaped if in_json => {
                        Field { start: place(value.start - 1), end: place(value.end + 1), kind: Kind::Quoted, unescaped: false }
                    }
                    Shape::Scalar => plain(Kind::Plain),
                    Shape::Text | Shape::Expected => plain(Kind::Quoted),
                    Shape::Escaped | Shape::Nested => {
                        let start = out.unescaped.len() as u32;
                        match value.kind {
                            Shape::Nested => compact(text, &mut out.unescaped),
                            _ => out.unescaped.extend_from_slice(unescaped_text(text)?.as_bytes()),
                        }
                        Field { start, end: out.unescaped.len() as u32, kind: Kind::Quoted, unescaped: true }
                    }
                };
                Ok(keys.spellings.get(expected).map_or(&[], Vec::as_slice))
            },
        );
        match found {
            Ok(Some(line)) => {
                out.add(line, self.text_from(from));
                Ok(true)
            }
            incomplete => {
                out.fields.truncate(first);
                out.unescaped.truncate(unescaped);
                incomplete.map(|_| false)
            }
        }
    }

    /// Where the next object begins.
    #[inline]
    fn begin(&mut self) -> usize {
        self.framing.skip_separators(&mut self.cursor).unwrap_or(self.cursor.at)
    }

    /// Hands the keys and values of the next object to `each`, and goes behind it; its line, or none if there is no whole one.
    /// `each` returns the spelling that it expects of the next key, if any, which one comparison then finds.
    fn object<'k>(&mut self, mut each: impl FnMut(&'a [u8], Value, Value) -> Parsed<&'k [u8]>) -> Result<Option<u64>, Flaw> {
        let begin = self.begin();
        let (text, line) = (self.framing.text, self.cursor.line);
        match (Scan { text }).object(begin, &mut each) {
            Ok(end) => {
                self.framing.advance(&mut self.cursor, end);
                Ok(Some(line))
            }
            Err(Stop::End) if begin == text.len() || !self.framing.is_last => Ok(None),
            Err(Stop::End) => Err(Flaw { line, what: "incomplete JSON object".into() }),
            Err(Stop::Wrong(what)) => Err(Flaw { line, what }),
        }
    }
}

/// The scan of one object.
struct Scan<'a> {
    text: &'a [u8],
}

impl<'a> Scan<'a> {
    /// Where the object ends that begins at a place.
    fn object<'k>(&self, begin: usize, each: &mut impl FnMut(&'a [u8], Value, Value) -> Parsed<&'k [u8]>) -> Parsed<usize> {
        let mut at = self.expect(begin, b'{', "an object")?;
        let (mut first, mut expected) = (true, &[][..]);
        loop {
            at = self.blanks(at);
            match self.text.get(at) {
                Some(b'}') => return Ok(at + 1),
                Some(b',') if !first => at = self.blanks(at + 1),
                Some(b'"') if first => {}
                None => return Err(Stop::End),
                Some(_) => return Err(self.unexpected(at, "',' or '}'")),
            }
            first = false;
            let key;
            if !expected.is_empty() && self.text.get(at..at + expected.len()).is_some_and(|own| bytes::same(own, expected)) {
                key = Value { start: at + 1, end: at + expected.len() - 2, kind: Shape::Expected };
                at += expected.len();
            } else {
                key = self.string(self.expect(at, b'"', "a key in quotes")?)?;
                at = self.expect(self.blanks(key.end + 1), b':', "':'")?;
            }
            let value = self.value(self.blanks(at))?;
            at = value.end + usize::from(matches!(value.kind, Shape::Text | Shape::Escaped));
            expected = each(self.text, key, value)?;
        }
    }

    #[inline(always)]
    fn blanks(&self, mut at: usize) -> usize {
        while self.text.get(at).is_some_and(|byte| *byte <= b' ' && byte.is_ascii_whitespace()) {
            at += 1;
        }
        at
    }

    /// Behind the byte that must be there.
    #[inline(always)]
    fn expect(&self, at: usize, byte: u8, what: &str) -> Parsed<usize> {
        match self.text.get(at) {
            Some(found) if *found == byte => Ok(at + 1),
            None => Err(Stop::End),
            Some(_) => Err(self.unexpected(at, what)),
        }
    }

    #[cold]
    fn unexpected(&self, at: usize, expected: &str) -> Stop {
        let found: Vec<u8> = self.text[at..].iter().copied().take(20).take_while(|byte| *byte != b'\n').collect();
        Stop::Wrong(format!("invalid JSON: {expected} expected, found {}", String::from_utf8_lossy(&found)))
    }

    /// The string whose opening quote is in front of a place.
    #[inline(always)]
    fn string(&self, start: usize) -> Parsed<Value> {
        let (mut at, mut kind) = (start, Shape::Text);
        loop {
            let rest = self.text.get(at..).unwrap_or_default();
            let Some(found) = bytes::find(rest, |chunk| bytes::equal(chunk, *b"\"\\")) else { return Err(Stop::End) };
            let found = at + found;
            if self.text[found] == b'"' {
                return Ok(Value { start, end: found, kind });
            }
            (at, kind) = (found + 2, Shape::Escaped);
        }
    }

    #[inline(always)]
    fn value(&self, start: usize) -> Parsed<Value> {
        match self.text.get(start) {
            None => Err(Stop::End),
            Some(b'"') => self.string(start + 1),
            Some(b'-' | b'0'..=b'9') if let Some(end) = self.number(start) => Ok(Value { start, end, kind: Shape::Scalar }),
            Some(b'{' | b'[') => self.nested(start),
            Some(_) => self.word(start),
        }
    }

    /// The end of the characters of a number, if the value ends there.
    #[inline(always)]
    fn number(&self, start: usize) -> Option<usize> {
        let others =
            |chunk: &Chunk| !(bytes::below(chunk, b'9' + 1) & !bytes::below(chunk, b'0') | bytes::equal(chunk, *b".-+eE"));
        let end = start + bytes::find(&self.text[start..], others)?;
        ends_value(self.text[end]).then_some(end)
    }

    fn nested(&self, start: usize) -> Parsed<Value> {
        match value_length(&self.text[start..], false).ok_or(Stop::End)? {
            Ok(length) => Ok(Value { start, end: start + length, kind: Shape::Nested }),
            Err(reason) => Err(Stop::Wrong(format!("invalid JSON: {reason}"))),
        }
    }

    fn word(&self, start: usize) -> Parsed<Value> {
        let end = start + self.text[start..].iter().position(|byte| ends_value(*byte)).ok_or(Stop::End)?;
        let kind = match &self.text[start..end] {
            b"null" => Shape::Null,
            b"true" | b"false" => Shape::Scalar,
            // Python writes them where JSON has nothing.
            b"NaN" | b"Infinity" | b"-Infinity" => Shape::Scalar,
            _ => return Err(self.unexpected(start, "a value")),
        };
        Ok(Value { start, end, kind })
    }
}

#[inline(always)]
fn ends_value(byte: u8) -> bool {
    matches!(byte, b',' | b'}' | b']') || byte.is_ascii_whitespace()
}

/// A key as a text.
fn name(text: &[u8], key: Value) -> Parsed<String> {
    match key.kind {
        Shape::Escaped => unescaped_text(&text[key.start..key.end]),
        _ => Ok(String::from_utf8_lossy(&text[key.start..key.end]).into_owned()),
    }
}

/// The text of a string with escapes.
fn unescaped_text(text: &[u8]) -> Parsed<String> {
    let quoted = [b"\"", text, b"\""].concat();
    serde_json::from_slice(&quoted).map_err(|error| Stop::Wrong(format!("invalid JSON: {error}")))
}

/// Adds JSON without the blanks between its parts.
pub fn compact(text: &[u8], out: &mut Vec<u8>) {
    let (mut quoted, mut escaped) = (false, false);
    for byte in text {
        if quoted || !byte.is_ascii_whitespace() {
            out.push(*byte);
        }
        if *byte == b'"' && !escaped {
            quoted = !quoted;
        }
        escaped = quoted && *byte == b'\\' && !escaped;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, Value};
    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn random_objects_have_the_fields_that_the_library_finds() {
        let names = ["a", "ab", "", "a\":1,\"b", "back\\", "a key of more than thirty-two bytes", "é"].map(str::to_owned);
        let values =
            ["null", "true", "-12.5", "1234567890123456789", r#""""#, r#""a \"quoted\" text, \\ and \u00e9\n""#, "[1,{}]"];
        let mut keys = Keys { strict: true, ..Keys::default() };
        keys.add(&names);
        for seed in 0..2000 {
            let draw = |number: usize| hash_one(number as u64, seed) as usize;
            let blank = |number: usize| ["", "", "", " ", "\n\t"][draw(number) % 5];
            let member = |at: usize| {
                let (key, value) = (Value::from(&names[at][..]), values[draw(at + 10) % values.len()]);
                format!("{}{key}{}:{}{value}{}", blank(at + 20), blank(at + 30), blank(at + 40), blank(at + 50))
            };
            let members = (0..names.len()).map(|at| (at + draw(60)) % names.len()).filter(|at| draw(*at) % 4 > 0).map(member);
            let text = format!("{{{}}}", Vec::from_iter(members).join(","));
            let (mut records, mut objects) = (Records::default(), Objects::new(text.as_bytes(), true));
            let cut = &text.as_bytes()[..draw(70) % text.len()];
            assert!(!Objects::new(cut, false).read(&keys, &mut records).unwrap() && objects.read(&keys, &mut records).unwrap());
            assert_eq!(objects.line(), text.lines().count() as u64);
            let expected: Map<String, Value> = serde_json::from_str(&text).unwrap();
            for (at, name) in names.iter().enumerate() {
                let value = expected.get(name).filter(|value| !value.is_null());
                let value = value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
                let (field, kind) = records.field(at);
                assert_eq!((kind != Kind::Null).then_some(field), value.as_ref().map(String::as_bytes), "{name} in {text}");
            }
        }
    }
}
