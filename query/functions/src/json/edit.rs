//! Documents with other values at their places: the text is cut there, and all else stays as it is written.

use super::path::{Last, Path};
use super::scan::{Kind, Value, member_of, quote};
use crate::{Result, budget};

/// What is written at a place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Put {
    /// Where nothing is there.
    pub(super) add: bool,
    /// Where something is there.
    pub(super) replace: bool,
}

pub(super) fn spliced(document: &str, from: usize, to: usize, new: &str) -> String {
    [&document[..from], new, &document[to..]].concat()
}

/// The document with a value at a place; `None`: it stays as it is.
pub(super) fn put(document: &str, path: &Path, value: &str, how: Put) -> Option<String> {
    let whole = Value::of(document);
    if let Some(found) = path.find(whole) {
        let range = found.range();
        return how.replace.then(|| spliced(document, range.start, range.end, value));
    }
    let (parent, last) = path.parent(whole).filter(|_| how.add)?;
    let range = parent.range();
    match (parent.kind(), last) {
        (Kind::Object, Last::Key(key)) => {
            let mut member = String::from(if parent.members().next().is_some() { "," } else { "" });
            quote(key, &mut member);
            member.push(':');
            member.push_str(value);
            Some(spliced(document, range.end - 1, range.end - 1, &member))
        }
        (_, Last::Index(0..)) => Some(super::mysql::appended(document, parent, value)),
        _ => None,
    }
}

/// The document without a place; `None`: it has none.
pub(super) fn remove(document: &str, path: &Path) -> Option<String> {
    let whole = Value::of(document);
    // As in PostgreSQL, the strings of an array count as its keys.
    if let (Kind::Array, Some(key)) = (whole.kind(), path.as_word()) {
        let is_kept = |value: &Value<'_>| value.string().is_none_or(|text| text != key);
        let kept: Vec<&str> = whole.elements().filter(is_kept).map(Value::text).collect();
        return (kept.len() < whole.count_elements()).then(|| format!("[{}]", kept.join(",")));
    }
    let found = path.find(whole).filter(|_| !path.is_root())?;
    let (parent, last) = path.parent(whole)?;
    let (range, gone) = (parent.range(), found.range());
    let kept = match last {
        Last::Key(key) => {
            let kept = parent.members().filter(|(name, _)| name.string().is_none_or(|name| name != key));
            let kept: Vec<String> = kept.map(|(name, value)| format!("{}:{}", name.text(), value.text())).collect();
            format!("{{{}}}", kept.join(","))
        }
        Last::Index(_) if parent.kind() == Kind::Array => {
            let kept: Vec<&str> = parent.elements().filter(|value| value.range() != gone).map(Value::text).collect();
            format!("[{}]", kept.join(","))
        }
        Last::Index(_) => return None,
    };
    Some(spliced(document, range.start, range.end, &kept))
}

/// Writes a document with the changes of a patch (RFC 7396): its keys take the place of others, null takes one away.
pub(super) fn merge(target: Option<Value<'_>>, patch: Value<'_>, out: &mut String) {
    if patch.kind() != Kind::Object {
        return out.push_str(patch.text());
    }
    let target = target.filter(|target| target.kind() == Kind::Object);
    let mut first = true;
    let mut name = |key: Value<'_>, out: &mut String| {
        out.push_str(if std::mem::take(&mut first) { "" } else { "," });
        out.push_str(key.text());
        out.push(':');
    };
    out.push('{');
    let of_key = |object: Value<'_>, key: Value<'_>| key.string().is_some_and(|key| member_of(object, &key).is_some());
    for (key, own) in target.into_iter().flat_map(Value::members) {
        match key.string().and_then(|key| member_of(patch, &key)) {
            Some(change) if change.kind() == Kind::Null => {}
            Some(change) => {
                name(key, out);
                merge(Some(own), change, out);
            }
            None => {
                name(key, out);
                out.push_str(own.text());
            }
        }
    }
    for (key, new) in patch.members().filter(|(_, new)| new.kind() != Kind::Null) {
        if !target.is_some_and(|target| of_key(target, key)) {
            name(key, out);
            merge(None, new, out);
        }
    }
    out.push('}');
}

/// Writes two arrays as one, or an object with the keys of another. What is neither is an element.
pub(super) fn concat(first: Value<'_>, second: Value<'_>, out: &mut String) {
    let inner = |value: Value<'_>, wanted: Kind| {
        let text = value.text();
        if value.kind() == wanted { text[1..text.len() - 1].trim().to_owned() } else { text.to_owned() }
    };
    let objects = first.kind() == Kind::Object && second.kind() == Kind::Object;
    let kept = |(key, value): (Value<'_>, Value<'_>)| {
        let is_kept = key.string().is_none_or(|key| member_of(second, &key).is_none());
        is_kept.then(|| format!("{}:{}", key.text(), value.text()))
    };
    let (open, close, own) = if objects {
        ('{', '}', first.members().filter_map(kept).collect::<Vec<_>>().join(","))
    } else {
        ('[', ']', inner(first, Kind::Array))
    };
    let other = inner(second, if objects { Kind::Object } else { Kind::Array });
    out.push(open);
    out.push_str(&own);
    out.push_str(if own.is_empty() || other.is_empty() { "" } else { "," });
    out.push_str(&other);
    out.push(close);
}

/// Writes a document in lines.
pub(super) fn pretty(value: Value<'_>, depth: usize, out: &mut String) -> Result<()> {
    let line = |depth: usize, out: &mut String| {
        budget::push(out, "\n")?;
        (0..depth).try_for_each(|_| budget::push(out, "  "))
    };
    let (open, close) = match value.kind() {
        Kind::Object if value.members().next().is_some() => ("{", "}"),
        Kind::Array if value.elements().next().is_some() => ("[", "]"),
        Kind::Object => return budget::push(out, "{}"),
        Kind::Array => return budget::push(out, "[]"),
        _ => return budget::push(out, value.text()),
    };
    budget::push(out, open)?;
    let members = value.members().map(|(key, value)| (Some(key), value));
    for (at, (key, value)) in members.chain(value.elements().map(|value| (None, value))).enumerate() {
        budget::push(out, if at > 0 { "," } else { "" })?;
        line(depth + 1, out)?;
        if let Some(key) = key {
            budget::push(out, key.text())?;
            budget::push(out, ": ")?;
        }
        pretty(value, depth + 1, out)?;
    }
    line(depth, out)?;
    budget::push(out, close)
}

/// A document without the keys whose value is null, also within it; elements of arrays stay.
pub(super) fn without_nulls(value: Value<'_>, out: &mut String) {
    let mut is_first = true;
    let mut comma = |out: &mut String| out.push_str(if std::mem::take(&mut is_first) { "" } else { "," });
    match value.kind() {
        Kind::Object => {
            out.push('{');
            for (key, value) in value.members().filter(|(_, value)| value.kind() != Kind::Null) {
                comma(out);
                out.push_str(key.text());
                out.push(':');
                without_nulls(value, out);
            }
            out.push('}');
        }
        Kind::Array => {
            out.push('[');
            for element in value.elements() {
                comma(out);
                without_nulls(element, out);
            }
            out.push(']');
        }
        _ => out.push_str(value.text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_get_other_values() {
        let put = |document: &str, path: &str, how| put(document, &Path::parse(path).unwrap(), "7", how);
        let (set, insert, replace) =
            (Put { add: true, replace: true }, Put { add: true, replace: false }, Put { add: false, replace: true });
        assert_eq!(put("{\"a\": [1, 2]}", "$.a[1]", set).unwrap(), "{\"a\": [1, 7]}");
        assert_eq!(put("{\"a\": [1, 2]}", "$.a[9]", insert).unwrap(), "{\"a\": [1, 2,7]}");
        assert_eq!(put("{}", "$.\"b c\"", set).unwrap(), "{\"b c\":7}");
        assert_eq!(put("{\"a\":1}", "$.b.c", set), None);
        assert_eq!((put("{\"a\":1}", "$.a", insert), put("{\"a\":1}", "$.b", replace)), (None, None));
        assert_eq!(put("{\"a\":1}", "$.a[1]", set).unwrap(), "{\"a\":[1,7]}");
        assert_eq!(put("[1]", "$", set).unwrap(), "7");
    }

    #[test]
    fn places_are_removed() {
        let remove = |document: &str, path: &str| remove(document, &Path::parse(path).unwrap());
        assert_eq!(remove("{\"a\": 1, \"b\": 2}", "$.a").unwrap(), "{\"b\":2}");
        assert_eq!(remove("{\"a\": [1, 1, 2]}", "$.a[0]").unwrap(), "{\"a\": [1,2]}");
        assert_eq!((remove("{\"a\":1}", "$.b"), remove("1", "$"), remove("{\"a\":1}", "$.a[0]")), (None, None, None));
    }

    #[test]
    fn documents_are_merged() {
        let merged = |target: &str, patch: &str| {
            let mut out = String::new();
            merge(Some(Value::of(target)), Value::of(patch), &mut out);
            out
        };
        assert_eq!(
            merged(r#"{"a":{"b":1,"c":2},"d":3}"#, r#"{"a":{"b":null,"e":4},"f":5}"#),
            r#"{"a":{"c":2,"e":4},"d":3,"f":5}"#
        );
        assert_eq!((merged("[1]", "{\"a\":{\"b\":null}}"), merged("{\"a\":1}", "2")), ("{\"a\":{}}".into(), "2".into()));
        let concat = |a: &str, b: &str| {
            let mut out = String::new();
            concat(Value::of(a), Value::of(b), &mut out);
            out
        };
        assert_eq!(concat("{\"a\":1,\"b\":2}", "{ \"a\":3 }"), "{\"b\":2,\"a\":3}");
        assert_eq!((concat("[1]", "[ ]"), concat("1", "[2]"), concat("{}", "{}")), ("[1]".into(), "[1,2]".into(), "{}".into()));
    }
}
