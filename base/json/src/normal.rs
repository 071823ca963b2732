//! The normal form of documents, which `=` and keys compare. Its hash places rows in partitions and indexes, so it never changes.

use crate::number::Number;
use crate::scan::{Kind, Value, quote};

/// This many levels fit the stack of any thread.
pub const MAX_DEPTH: usize = 1000;

/// The members of an object in the order of their keys; of several with one key the last.
#[must_use]
pub fn sorted(object: Value<'_>) -> Vec<(std::borrow::Cow<'_, str>, Value<'_>)> {
    let members = object.members().map(|(key, value)| (key.string().unwrap_or_default(), value));
    let mut members: Vec<_> = members.collect();
    members.reverse();
    members.sort_by(|(a, _), (b, _)| a.cmp(b));
    members.dedup_by(|(a, _), (b, _)| a == b);
    members
}

/// Writes the one text that all equal documents have.
pub fn normal(value: Value<'_>, number: &mut Number, out: &mut String) {
    let comma = |at: usize| if at > 0 { "," } else { "" };
    match value.kind() {
        Kind::Object => {
            out.push('{');
            for (at, (key, value)) in sorted(value).into_iter().enumerate() {
                out.push_str(comma(at));
                quote(&key, out);
                out.push(':');
                normal(value, number, out);
            }
            out.push('}');
        }
        Kind::Array => {
            out.push('[');
            for (at, value) in value.elements().enumerate() {
                out.push_str(comma(at));
                normal(value, number, out);
            }
            out.push(']');
        }
        Kind::String => quote(&value.string().unwrap_or_default(), out),
        Kind::Number if number.read_wide(value.text()) => number.write(out),
        _ => out.push_str(value.text()),
    }
}

/// Whether a document has more than [`MAX_DEPTH`] levels.
#[must_use]
pub fn is_too_deep(document: &str) -> bool {
    if memchr::memchr2_iter(b'[', b'{', document.as_bytes()).nth(MAX_DEPTH).is_none() {
        return false;
    }
    let (mut depth, mut quoted, mut escaped) = (0usize, false, false);
    document.bytes().any(|byte| {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => quoted = !quoted,
            b'[' | b'{' if !quoted => depth += 1,
            b']' | b'}' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth > MAX_DEPTH
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normal_forms_never_change() {
        for (text, expected) in [
            (r#" {"b": 1, "é": {}, "a": [true, null], "B": [ ], "\u0062": 2} "#, r#"{"B":[],"a":[true,null],"b":2,"é":{}}"#),
            ("[1.0, -0.0, 15E-1, 1e-6, 1e-7, -12e40, 1e9999999999]", "[1,0,1.5,0.000001,1e-7,-1.2e41,1e9999999999]"),
            ("[1e39, 1e40]", "[1000000000000000000000000000000000000000,1e40]"),
            (r#""\u00e9\/\u000a\u0009\u0008\u001F\"\\\ud83d\ude00""#, r#""é/\n\t\u0008\u001f\"\\😀""#),
        ] {
            let mut out = String::new();
            normal(Value::of(text), &mut Number::default(), &mut out);
            assert_eq!(out, expected);
        }
    }
}
