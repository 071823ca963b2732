//! Equality, order and containment of documents: by value, whatever blanks, the order of keys and the form of numbers are.

use stoa_json::internal::{normal, sorted};

use super::scan::{Kind, Value, member_of};
use crate::budget;
use crate::digits::Number;

/// Appends bytes, so that what follows them does not count in a comparison.
fn ended(bytes: &[u8], out: &mut Vec<u8>) {
    for byte in bytes {
        out.push(*byte);
        if *byte == 0 {
            out.push(u8::MAX);
        }
    }
    out.extend([0, 0]);
}

/// Appends bytes that are in the order of documents: by kind, then by value; arrays and objects element by element.
pub(super) fn key(value: Value<'_>, number: &mut Number, out: &mut Vec<u8>) {
    let kind = value.kind();
    out.push(kind as u8 + 1);
    match kind {
        Kind::Object => {
            for (name, value) in sorted(value) {
                out.push(1);
                ended(name.as_bytes(), out);
                key(value, number, out);
            }
            out.push(0);
        }
        Kind::Array => {
            for value in value.elements() {
                out.push(1);
                key(value, number, out);
            }
            out.push(0);
        }
        Kind::String => ended(value.string().unwrap_or_default().as_bytes(), out),
        // As in the normal form, a number that cannot be read equals only its own text. It follows all others.
        Kind::Number if !number.read_wide(value.text()) => ended(value.text().as_bytes(), out),
        Kind::Number => {
            let mut bytes = Vec::with_capacity(16);
            number.key(&mut bytes);
            ended(&bytes, out);
        }
        Kind::Boolean => out.push(u8::from(value.text() == "true")),
        Kind::Null => {}
    }
}

/// Whether a document has all that `part` has: keys with their values, elements of arrays in any order.
///
/// With `same_depth`, as in PostgreSQL, only the outermost array contains a value that is not an array, and only a scalar.
pub(super) fn contains(value: Value<'_>, part: Value<'_>, same_depth: bool) -> bool {
    if same_depth && value.kind() == Kind::Array && !matches!(part.kind(), Kind::Array | Kind::Object) {
        return value.elements().any(equals(part));
    }
    holds(value, part, same_depth)
}

fn holds(value: Value<'_>, part: Value<'_>, same_depth: bool) -> bool {
    match (value.kind(), part.kind()) {
        (Kind::Object, Kind::Object) => part.members().all(|(key, wanted)| {
            let Some(key) = key.string() else { return false };
            let is_replaced = || member_of(part, &key).is_some_and(|last| last.range() != wanted.range());
            member_of(value, &key).is_some_and(|own| holds(own, wanted, same_depth) || is_replaced())
        }),
        (Kind::Array, Kind::Array) => part
            .elements()
            .all(|part| !budget::is_interrupted(value.range().len()) && value.elements().any(|own| holds(own, part, same_depth))),
        (Kind::Array, _) if !same_depth => value.elements().any(|own| holds(own, part, same_depth)),
        _ => equals(part)(value),
    }
}

/// A test of whether values equal one. Most are decided by their texts as they are.
pub(super) fn equals(wanted: Value<'_>) -> impl FnMut(Value<'_>) -> bool {
    let (is_plain, mut normal_wanted) = (has_one_text(wanted), None);
    move |value| {
        let is_equal =
            |normal_wanted: &mut Option<String>| normal_text(value) == *normal_wanted.get_or_insert_with(|| normal_text(wanted));
        value.kind() == wanted.kind()
            && (value.text() == wanted.text() || !(is_plain && has_one_text(value)) && is_equal(&mut normal_wanted))
    }
}

/// Whether it is a string without escapes, or a whole number in plain digits: two of these are equal only if their texts are.
fn has_one_text(value: Value<'_>) -> bool {
    let text = value.text().as_bytes();
    match value.kind() {
        Kind::String => text.iter().all(|byte| *byte != b'\\'),
        _ => text.iter().all(u8::is_ascii_digit),
    }
}

/// The one text that all equal documents have.
fn normal_text(value: Value<'_>) -> String {
    let mut out = String::new();
    normal(value, &mut Number::default(), &mut out);
    out
}

/// Whether two arrays have an element in common, or two objects a key with its value. A single value is an array of itself.
pub(super) fn overlaps(value: Value<'_>, other: Value<'_>) -> bool {
    let parts = |value: Value<'_>| match value.kind() {
        Kind::Array => value.elements().map(normal_text).collect(),
        _ => vec![normal_text(value)],
    };
    if value.kind() == Kind::Object && other.kind() == Kind::Object {
        let is_there = |(key, part): (std::borrow::Cow<'_, str>, Value<'_>)| {
            member_of(value, &key).is_some_and(|own| normal_text(own) == normal_text(part))
        };
        return sorted(other).into_iter().any(is_there);
    }
    let mut own: Vec<String> = parts(value);
    own.sort_unstable();
    parts(other).iter().any(|part| own.binary_search(part).is_ok())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn normal_of(text: &str) -> String {
        let mut out = String::new();
        normal(Value::of(text), &mut Number::default(), &mut out);
        out
    }

    fn key_of(text: &str) -> Vec<u8> {
        let mut out = vec![];
        key(Value::of(text), &mut Number::default(), &mut out);
        out
    }

    #[test]
    fn documents_are_ordered_by_kind_and_value() {
        let ascending = [
            "null",
            "-1.5",
            "-1.25",
            "9",
            "10",
            "1e2",
            "\"\"",
            "\"a\"",
            "\"a\\u0000\"",
            "\"ab\"",
            "{}",
            "{\"a\":1}",
            "{\"a\":2}",
            "{\"b\":1}",
            "[]",
            "[1]",
            "[1,0]",
            "[1.5]",
            "[2]",
            "false",
            "true",
        ];
        let keys: Vec<Vec<u8>> = ascending.iter().map(|text| key_of(text)).collect();
        assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
    }

    #[test]
    fn parts_are_contained() {
        let cases = [
            (r#"{"a":1,"b":[1,2]}"#, r#"{"b":[2]}"#, true),
            (r#"{"a":1}"#, r#"{"a":1.0}"#, true),
            (r#"{"a":1}"#, r#"{"b":1}"#, false),
            ("[1,[2,3]]", "[[3]]", true),
            ("[1,2]", "2", true),
            ("1", "[1]", false),
        ];
        for (document, part, expected) in cases {
            assert_eq!(contains(Value::of(document), Value::of(part), false), expected, "{document} @> {part}");
        }
    }

    /// Documents, each with another text of the same value.
    fn document() -> impl Strategy<Value = (String, String)> {
        let leaf = prop_oneof![
            Just(("null".to_owned(), "null".to_owned())),
            any::<bool>().prop_map(|value| (value.to_string(), value.to_string())),
            any::<i32>().prop_map(|value| (value.to_string(), format!("{value}.0"))),
            "\\PC{0,6}".prop_map(|text| {
                let quoted = serde_json::to_string(&text).unwrap();
                let escaped: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
                (quoted, format!("\"{escaped}\""))
            }),
        ];
        leaf.prop_recursive(4, 24, 4, |inner| {
            let elements = proptest::collection::vec(inner, 0..4);
            prop_oneof![
                elements.clone().prop_map(|all| {
                    let (a, b): (Vec<_>, Vec<_>) = all.into_iter().unzip();
                    (format!("[{}]", a.join(",")), format!(" [ {} ]", b.join(" , ")))
                }),
                elements.prop_map(|all| {
                    let member = |at: usize, value: &str| format!("\"k{at}\": {value}");
                    let a: Vec<String> = all.iter().enumerate().map(|(at, (a, _))| member(at, a)).collect();
                    let b: Vec<String> = all.iter().enumerate().rev().map(|(at, (_, b))| member(at, b)).collect();
                    (format!("{{{}}}", a.join(",")), format!("{{ {} }}", b.join(" ,")))
                }),
            ]
        })
    }

    proptest! {
        #[test]
        fn equal_documents_have_one_text_and_one_key((a, b) in document(), (c, _) in document()) {
            prop_assert!(serde_json::from_str::<serde::de::IgnoredAny>(&a).is_ok(), "{}", a);
            prop_assert_eq!(normal_of(&a), normal_of(&b));
            prop_assert_eq!(key_of(&a), key_of(&b));
            prop_assert_eq!(normal_of(&normal_of(&a)), normal_of(&a));
            prop_assert_eq!(normal_of(&a) == normal_of(&c), key_of(&a) == key_of(&c));
            prop_assert!(contains(Value::of(&a), Value::of(&b), true));
        }
    }
}
