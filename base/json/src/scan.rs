//! Reads JSON in place: where values begin and end. The text is known to be valid, so that nothing is checked twice and no tree is built.

use std::borrow::Cow;
use std::ops::Range;

use memchr::memchr3;

use crate::keys::{Colon, colon_behind};
use crate::valid::{digits, special};

/// A value of a document: its text, without blanks around it.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    /// The whole document.
    document: &'a str,
    start: usize,
    end: usize,
}

/// What kind of value it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// `null`.
    Null,
    /// A number.
    Number,
    /// A string.
    String,
    /// An object.
    Object,
    /// An array.
    Array,
    /// `true` or `false`.
    Boolean,
}

impl<'a> Value<'a> {
    /// All of a document.
    #[inline]
    pub fn of(document: &'a str) -> Value<'a> {
        let start = skip_whitespace(document.as_bytes(), 0);
        Value { document, start, end: document.trim_ascii_end().len().max(start) }
    }

    /// The value that has this range of a valid document.
    #[inline]
    pub fn within(document: &'a str, Range { start, end }: Range<usize>) -> Value<'a> {
        Value { document, start, end }
    }

    /// Its JSON text.
    #[inline]
    pub fn text(self) -> &'a str {
        &self.document[self.start..self.end]
    }

    /// Where it is in its document.
    #[inline]
    pub fn range(self) -> Range<usize> {
        self.start..self.end
    }

    /// Its JSON type.
    #[inline]
    pub fn kind(self) -> Kind {
        match self.document.as_bytes().get(self.start) {
            Some(b'{') => Kind::Object,
            Some(b'[') => Kind::Array,
            Some(b'"') => Kind::String,
            Some(b't' | b'f') => Kind::Boolean,
            Some(b'-' | b'0'..=b'9') => Kind::Number,
            _ => Kind::Null,
        }
    }

    /// The content of a string, if that is what it is.
    #[inline]
    pub fn string(self) -> Option<Cow<'a, str>> {
        (self.kind() == Kind::String).then(|| unescaped(&self.document[self.start + 1..self.end - 1]))
    }

    /// The elements of an array; none of other values.
    #[inline]
    pub fn elements(self) -> Elements<'a> {
        let next = if self.kind() == Kind::Array { self.start + 1 } else { self.end };
        Elements { within: self, next }
    }

    /// How many elements an array has. Where they are single values without escapes, the commas outside of quotes are counted.
    pub fn count_elements(self) -> usize {
        let inner = self.text().as_bytes().get(1..).unwrap_or_default();
        if memchr3(b'[', b'{', b'\\', inner).is_some() {
            return self.elements().count();
        }
        let (mut commas, mut is_quoted) = (0, false);
        for byte in inner {
            is_quoted ^= *byte == b'"';
            commas += usize::from((*byte == b',') & !is_quoted);
        }
        commas + usize::from(inner.trim_ascii_start().len() > 1)
    }

    /// The keys of an object, in quotes, and their values; none of other values.
    #[inline]
    pub fn members(self) -> Members<'a> {
        let next = if self.kind() == Kind::Object { self.start + 1 } else { self.end };
        Members(Elements { within: self, next })
    }

    /// The value of a key. Of several with one key the last counts.
    pub fn member(self, key: &str) -> Option<Value<'a>> {
        let bytes = self.document.as_bytes();
        if self.kind() != Kind::Object {
            return None;
        }
        match colon_behind(&bytes[self.range()], key.as_bytes()) {
            Colon::At(colon) => {
                let start = skip_whitespace(bytes, self.start + colon + 1);
                Some(Value { start, end: value_end(bytes, start), ..self })
            }
            Colon::Absent => None,
            Colon::Unknown => self.member_by_reading(key),
        }
    }

    fn member_by_reading(self, key: &str) -> Option<Value<'a>> {
        self.members().filter(|(name, _)| name.is(key)).last().map(|(_, value)| value)
    }

    /// Whether it is the string of a text.
    fn is(self, text: &str) -> bool {
        let raw = &self.document[self.start + 1..self.end - 1];
        // What is escaped takes more room.
        raw == text || raw.len() > text.len() && raw.contains('\\') && unescaped(raw) == text
    }
}

/// The values of an array, or the keys and values of an object by turns.
pub struct Elements<'a> {
    within: Value<'a>,
    next: usize,
}

impl<'a> Iterator for Elements<'a> {
    type Item = Value<'a>;

    #[inline]
    fn next(&mut self) -> Option<Value<'a>> {
        let bytes = self.within.document.as_bytes();
        let mut start = skip_whitespace(bytes, self.next);
        if let Some(b',' | b':') = bytes.get(start) {
            start = skip_whitespace(bytes, start + 1);
        }
        if start + 1 >= self.within.end {
            self.next = self.within.end;
            return None;
        }
        let end = value_end(bytes, start);
        self.next = end;
        Some(Value { end, start, ..self.within })
    }
}

/// See [`Value::members`].
pub struct Members<'a>(Elements<'a>);

impl<'a> Iterator for Members<'a> {
    type Item = (Value<'a>, Value<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        Some((self.0.next()?, self.0.next()?))
    }
}

/// The first position at or after `from` that is not whitespace.
#[inline]
pub fn skip_whitespace(bytes: &[u8], from: usize) -> usize {
    let mut at = from;
    // Outside of strings nothing else is below a letter.
    while bytes.get(at).is_some_and(|byte| *byte <= b' ') {
        at += 1;
    }
    at
}

/// Where the value ends that begins at `start`.
#[inline]
pub fn value_end(bytes: &[u8], start: usize) -> usize {
    match bytes.get(start) {
        Some(b'"') => string_end(bytes, start),
        Some(open @ (b'{' | b'[')) => {
            let close = if *open == b'{' { b'}' } else { b']' };
            let (mut depth, mut at) = (1usize, start + 1);
            // Only its own kind of brackets counts: those of the other kind are closed within.
            while let Some(found) = bytes.get(at..).and_then(|rest| memchr3(b'"', *open, close, rest)) {
                at += found;
                match bytes[at] {
                    b'"' => at = string_end(bytes, at) - 1,
                    byte if byte == *open => depth += 1,
                    _ => depth -= 1,
                }
                at += 1;
                if depth == 0 {
                    return at;
                }
            }
            bytes.len()
        }
        None => start,
        Some(_) => {
            let mut at = digits(bytes, start).unwrap_or(start);
            while bytes.get(at).is_some_and(|byte| *byte > b' ' && !matches!(byte, b',' | b'}' | b']' | b':')) {
                at += 1;
            }
            at
        }
    }
}

/// The position after the string whose opening quote is at `start`.
#[inline(always)]
pub fn string_end(bytes: &[u8], start: usize) -> usize {
    let mut at = special(bytes, start + 1);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at = special(bytes, at + 2),
            _ => at = special(bytes, at + 1),
        }
    }
    bytes.len()
}

/// The text of what stands between the quotes of a string.
pub fn unescaped(raw: &str) -> Cow<'_, str> {
    if !raw.contains('\\') {
        return Cow::Borrowed(raw);
    }
    let mut out = String::with_capacity(raw.len());
    unescape_into(raw, &mut out);
    Cow::Owned(out)
}

/// Appends the result of [`unescaped`].
pub fn unescape_into(raw: &str, out: &mut String) {
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let Some(escape) = rest.chars().next() else { break };
        rest = &rest[escape.len_utf8()..];
        match escape {
            'n' => out.push('\n'),
            't' => out.push('\t'),
            'r' => out.push('\r'),
            'b' => out.push('\u{8}'),
            'f' => out.push('\u{c}'),
            'u' => rest = unicode(rest, out),
            other => out.push(other),
        }
    }
    out.push_str(rest);
}

/// Appends the character of the four digits behind `\u`, and of a second half behind them. A half alone has no character.
fn unicode<'r>(rest: &'r str, out: &mut String) -> &'r str {
    let unit = |text: &str| u16::from_str_radix(text.get(..4)?, 16).ok();
    let Some(first) = unit(rest) else { return rest };
    let behind = &rest[4..];
    let second = behind.strip_prefix("\\u").and_then(unit).filter(|_| (0xd800..0xdc00).contains(&first));
    if let Some(second) = second
        && let Some(Ok(character)) = char::decode_utf16([first, second]).next()
    {
        out.push(character);
        return &behind[6..];
    }
    out.push(char::from_u32(first.into()).unwrap_or(char::REPLACEMENT_CHARACTER));
    behind
}

/// Appends a text as a string of JSON.
pub fn quote(text: &str, out: &mut String) {
    use std::fmt::Write;
    out.push('"');
    let mut plain = 0;
    for (at, byte) in text.bytes().enumerate().filter(|(_, byte)| matches!(byte, b'"' | b'\\' | 0..0x20)) {
        out.push_str(&text[plain..at]);
        plain = at + 1;
        match byte {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\t' => out.push_str("\\t"),
            b'\r' => out.push_str("\\r"),
            // A string takes all that is written to it.
            other => drop(write!(out, "\\u{other:04x}")),
        }
    }
    out.push_str(&text[plain..]);
    out.push('"');
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEYS: [&str; 9] = ["a", "ab", "b", "", "{", "}a", ":", "é", "a key that is long enough to cross the end of a window"];

    fn object(value: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
        let member = (prop::sample::select(&KEYS[..]), " {0,2}", value);
        let member = member.prop_map(|(key, blanks, value)| format!("\"{key}\"{blanks}:{blanks}{value}"));
        prop::collection::vec(member, 0..5).prop_map(|members| format!("{{{}}}", members.join(",")))
    }

    fn value() -> impl Strategy<Value = String> {
        let text = prop::sample::select(&KEYS[..]).prop_map(|text| format!("\"{text}\""));
        prop_oneof![20 => text, 10 => "[1-9]{1,9}|null", 1 => Just(r#""\"a\":""#.to_owned())].prop_recursive(3, 20, 4, |value| {
            prop_oneof![object(value.clone()), prop::collection::vec(value, 0..3).prop_map(|all| format!("[{}]", all.join(", ")))]
        })
    }

    proptest! {
        #[test]
        fn masks_find_the_members_that_reading_finds(text in object(value())) {
            let document = Value::of(&text);
            for within in document.members().map(|(_, value)| value).chain([document]) {
                for key in KEYS.into_iter().chain(["c", "\0", "a\":\"b", "a\":{\"a"]) {
                    prop_assert_eq!(within.member(key).map(Value::range), within.member_by_reading(key).map(Value::range), "{}", key);
                }
            }
        }
    }

    #[test]
    fn values_are_found_in_place() {
        let text = r#" { "a" : [1, "x]\"", {"b": "}"} ] , "c":null, "a" :  -2.5e3 } "#;
        let document = Value::of(text);
        let members: Vec<(String, &str)> =
            document.members().map(|(key, value)| (key.string().unwrap().into_owned(), value.text())).collect();
        let expected = [("a", r#"[1, "x]\"", {"b": "}"} ]"#), ("c", "null"), ("a", "-2.5e3")];
        assert_eq!(members, expected.map(|(key, value)| (key.to_owned(), value)));
        assert_eq!(document.member("a").unwrap().text(), "-2.5e3");
        let elements: Vec<&str> = document.members().next().unwrap().1.elements().map(Value::text).collect();
        assert_eq!(elements, ["1", r#""x]\"""#, r#"{"b": "}"}"#]);
        for (empty, kind) in [("[]", Kind::Array), ("{ }", Kind::Object), ("\"\"", Kind::String), ("0", Kind::Number)] {
            let value = Value::of(empty);
            assert_eq!((value.kind(), value.elements().count(), value.members().count()), (kind, 0, 0), "{empty}");
        }
    }

    #[test]
    fn elements_are_counted() {
        for text in ["[]", "[ ]", "[1]", r#"[""]"#, r#" [1, "a,b" ,null] "#, r#"["\",", [1, 2], {"a": 1, "b": 2}]"#] {
            assert_eq!(Value::of(text).count_elements(), Value::of(text).elements().count(), "{text}");
        }
    }

    #[test]
    fn strings_come_back() {
        for text in ["", "a", "\"quoted\" \\ \n\t\r", "\u{1}é😀", "a/b"] {
            let mut quoted = String::new();
            quote(text, &mut quoted);
            assert_eq!(Value::of(&quoted).string().unwrap(), text);
            assert_eq!(serde_json::from_str::<String>(&quoted).unwrap(), text);
        }
        assert_eq!(Value::of(r#""\ud83d\ude00\u0041\/\ud83d""#).string().unwrap(), "😀A/\u{fffd}");
    }
}
