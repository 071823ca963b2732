//! MySQL's text form of documents, and its functions that merge documents and extend arrays.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::edit::spliced;
use super::path::{Last, Path};
use super::scan::{Kind, Value, quote};
use crate::{Result, refused};

/// The members of an object in MySQL's order: by the length of the key, then by its bytes. The last duplicate wins.
pub(super) fn members(object: Value<'_>) -> BTreeMap<(usize, Cow<'_, str>), Value<'_>> {
    let mut members = BTreeMap::new();
    members.extend(object.members().filter_map(|(key, value)| key.string().map(|key| ((key.len(), key), value))));
    members
}

/// Writes a document with MySQL's spacing and key order.
pub(super) fn format(value: Value<'_>, out: &mut String) {
    match value.kind() {
        Kind::Object => {
            out.push('{');
            for (at, ((_, key), member)) in members(value).into_iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                quote(&key, out);
                out.push_str(": ");
                format(member, out);
            }
            out.push('}');
        }
        Kind::Array => {
            out.push('[');
            for (at, element) in value.elements().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                format(element, out);
            }
            out.push(']');
        }
        _ => out.push_str(value.text()),
    }
}

pub(super) fn depth(value: Value<'_>) -> i64 {
    1 + value.elements().chain(value.members().map(|(_, member)| member)).map(depth).max().unwrap_or(0)
}

/// Merges two objects key by key. All other values are concatenated as arrays.
pub(super) fn merge_preserve<'a>(first: Value<'a>, second: Value<'a>, out: &mut String) {
    if first.kind() != Kind::Object || second.kind() != Kind::Object {
        return super::edit::concat(first, second, out);
    }
    let mut all: BTreeMap<_, _> = members(first).into_iter().map(|(key, value)| (key, (value, None))).collect();
    for (key, value) in members(second) {
        all.entry(key).and_modify(|both| both.1 = Some(value)).or_insert((value, None));
    }
    out.push('{');
    for (at, ((_, key), (value, other))) in all.into_iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        quote(&key, out);
        out.push(':');
        match other {
            Some(other) => merge_preserve(value, other, out),
            None => out.push_str(value.text()),
        }
    }
    out.push('}');
}

/// The document with a value appended to `target`, which becomes an array if it is not one.
pub(super) fn appended(document: &str, target: Value<'_>, value: &str) -> String {
    let range = target.range();
    if target.kind() != Kind::Array {
        return spliced(document, range.start, range.end, &format!("[{},{value}]", target.text()));
    }
    let comma = if target.elements().next().is_some() { "," } else { "" };
    spliced(document, range.end - 1, range.end - 1, &format!("{comma}{value}"))
}

/// `json_array_append`; `None` if the path does not exist.
pub(super) fn array_append(document: &str, path: &Path, value: &str) -> Option<String> {
    path.find(Value::of(document)).map(|target| appended(document, target, value))
}

/// `json_array_insert`; `None` if the path is not in an array.
pub(super) fn array_insert(document: &str, path: &Path, value: &str) -> Result<Option<String>> {
    if !path.ends_with_index() {
        return refused("the path of json_array_insert must end with an array index");
    }
    let parent = path.parent(Value::of(document)).filter(|(parent, _)| parent.kind() == Kind::Array);
    let Some((array, Last::Index(index))) = parent else { return Ok(None) };
    let index = if index < 0 { (array.count_elements() as i64 + index).max(0) } else { index };
    Ok(Some(match array.elements().nth(index as usize) {
        Some(next) => spliced(document, next.range().start, next.range().start, &format!("{value},")),
        None => appended(document, array, value),
    }))
}
