//! Functions that apply a series of edits to each document.

use std::borrow::Cow;

use arrow::array::ArrayRef;

use super::edit::{self, Put};
use super::path::Path;
use super::scan::Value;
use super::{Places, json_at, written};
use crate::arguments::Arguments;
use crate::{Result, refused};

pub(super) fn put(arguments: &Arguments<'_>, how: Put) -> Result<ArrayRef> {
    at_paths(arguments, |document, path, value| Ok(edit::put(document, path, value, how)))
}

/// Applies `change` for each pair of a path and a value. Paths are passed as JSON strings.
pub(super) fn at_paths(
    arguments: &Arguments<'_>,
    change: impl Fn(&str, &Path, &str) -> Result<Option<String>>,
) -> Result<ArrayRef> {
    if arguments.len().is_multiple_of(2) {
        return refused("a value is missing: expected a document followed by path and value pairs");
    }
    let texts = arguments.texts(0);
    arguments.write_some_texts(|row, out| {
        if !arguments.is_present(0, row) {
            return Ok(false);
        }
        let mut document = Cow::Borrowed(texts.at(row));
        for at in (1..arguments.len()).step_by(2) {
            let Some(path) = Value::of(json_at(arguments, at, row)).string() else { return Ok(false) };
            if let Some(changed) = change(&document, single(&Path::parse(&path)?)?, json_at(arguments, at + 1, row))? {
                document = changed.into();
            }
        }
        out.push_str(&document);
        Ok(true)
    })
}

fn single(path: &Path) -> Result<&Path> {
    if path.is_plural() { refused("a JSON path that modifies a document cannot contain *, ** or a range") } else { Ok(path) }
}

pub(super) fn remove(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, 1)?, arguments.texts(0));
    arguments.write_texts(|row, out| {
        let mut document = Cow::Borrowed(texts.at(row));
        for path in places.at(row)? {
            if let Some(changed) = edit::remove(&document, single(path)?) {
                document = changed.into();
            }
        }
        out.push_str(&document);
        Ok(())
    })
}

/// Combines the documents from left to right.
pub(super) fn merge(arguments: &Arguments<'_>, combine: for<'a> fn(Value<'a>, Value<'a>, &mut String)) -> Result<ArrayRef> {
    written(arguments, |row, out| {
        let mut document = arguments.texts(0).at(row).to_owned();
        for at in 1..arguments.len() {
            let mut merged = String::new();
            combine(Value::of(&document), Value::of(arguments.texts(at).at(row)), &mut merged);
            document = merged;
        }
        out.push_str(&document);
    })
}
