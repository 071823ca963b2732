//! SingleStore's functions. A key path is a list of arguments: strings select members and integers select elements.

use arrow::array::ArrayRef;

use super::edit::{self, Put, spliced};
use super::path::Path;
use super::scan::{Kind, Value, quote};
use super::{json_at, mysql, order};
use crate::arguments::Arguments;
use crate::{Result, refused};

/// The arguments between the document and `end`; `None` if one of them or the document is NULL.
fn keys<'a>(arguments: &Arguments<'a>, end: usize, row: usize) -> Option<Vec<Value<'a>>> {
    let are_present = (0..end).all(|at| arguments.is_present(at, row));
    are_present.then(|| (1..end).map(|at| Value::of(json_at(arguments, at, row))).collect())
}

pub(super) fn set(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let last = arguments.len() - 1;
    arguments.write_some_texts(|row, out| {
        let Some(keys) = keys(arguments, last, row) else { return Ok(false) };
        out.push_str(&with_value(json_at(arguments, 0, row), &keys, json_at(arguments, last, row))?);
        Ok(true)
    })
}

/// Creates the objects that are missing along the key path.
fn with_value(document: &str, keys: &[Value<'_>], value: &str) -> Result<String> {
    let (mut target, mut new) = (Value::of(document), value.to_owned());
    for (at, key) in keys.iter().enumerate() {
        if !matches!((target.kind(), key.kind()), (Kind::Object, Kind::String) | (Kind::Array, Kind::Number)) {
            return refused(format!("cannot set key {} in {}", key.text(), super::words(target.kind())));
        }
        let step = Path::of_keys(&[*key])?;
        if let Some(child) = step.find(target) {
            target = child;
            continue;
        }
        if target.kind() == Kind::Array && key.text() != target.count_elements().to_string() {
            return refused(format!("array index {} is out of range", key.text()));
        }
        let changed = edit::put(target.text(), &step, &nested(&keys[at + 1..], value)?, Put { add: true, replace: true });
        new = changed.unwrap_or_else(|| target.text().to_owned());
        break;
    }
    Ok(spliced(document, target.range().start, target.range().end, &new))
}

/// A value inside one object per key.
fn nested(keys: &[Value<'_>], value: &str) -> Result<String> {
    let mut out = String::new();
    for key in keys {
        let Some(name) = key.string() else { return refused(format!("cannot set element {} of a missing array", key.text())) };
        out.push('{');
        quote(&name, &mut out);
        out.push(':');
    }
    Ok(out + value + &"}".repeat(keys.len()))
}

pub(super) fn delete(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    arguments.write_some_texts(|row, out| {
        let Some(keys) = keys(arguments, arguments.len(), row) else { return Ok(false) };
        let document = json_at(arguments, 0, row);
        out.push_str(edit::remove(document, &Path::of_keys(&keys)?).as_deref().unwrap_or(document));
        Ok(true)
    })
}

pub(super) fn push(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    arguments.write_some_texts(|row, out| {
        let document = json_at(arguments, 0, row);
        let array = Value::of(document);
        if array.kind() == Kind::Array {
            out.push_str(&mysql::appended(document, array, json_at(arguments, 1, row)));
        }
        Ok(array.kind() == Kind::Array)
    })
}

pub(super) fn contains(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values) = (arguments.texts(0), arguments.texts(1));
    arguments.test(|row| Ok(Value::of(arrays.at(row)).elements().any(order::equals(Value::of(values.at(row))))))
}

pub(super) fn type_name(value: Value<'_>, out: &mut String) {
    out.push_str(match value.kind() {
        Kind::Object => "object",
        Kind::Array => "array",
        Kind::String => "string",
        Kind::Boolean => "boolean",
        Kind::Number => "double",
        Kind::Null => "null",
    });
}
