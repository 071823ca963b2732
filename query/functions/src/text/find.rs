//! Where a text has another in it.

use arrow::array::ArrayRef;
use arrow::datatypes::{Int32Type, Int64Type};
use memchr::memmem::Finder;

use super::place;
use crate::Result;
use crate::arguments::{Arguments, Last};

pub(super) fn position(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, parts) = (arguments.texts(0), arguments.texts(1));
    let mut finders = Last::default();
    arguments.try_compute::<Int32Type>(|row| {
        let finder: &Finder<'_> = finders.get(parts.at(row), |part| Ok(Finder::new(part)))?;
        Ok(characters_before(texts.at(row), finder.find(texts.at(row).as_bytes())))
    })
}

/// The position of the character at a byte, or 0.
fn characters_before(text: &str, at: Option<usize>) -> i32 {
    at.map_or(0, |at| text[..at].chars().count() as i32 + 1)
}

/// MySQL's: a start outside of the text finds nothing.
pub(super) fn locate(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (parts, texts) = (arguments.texts(0), arguments.texts(1));
    let starts = (arguments.len() > 2).then(|| arguments.values::<Int64Type>(2));
    arguments.try_compute::<Int32Type>(|row| {
        let (text, start) = (texts.at(row), starts.map_or(1, |starts| starts.at(row)));
        let Some(before) = usize::try_from(start).ok().and_then(|start| start.checked_sub(1)) else { return Ok(0) };
        let from = place(text, before);
        if before > 0 && text[..from].chars().count() < before {
            return Ok(0);
        }
        Ok(characters_before(text, text[from..].find(parts.at(row)).map(|at| from + at)))
    })
}

pub(super) fn contains(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, parts) = (arguments.texts(0), arguments.texts(1));
    let mut finders = Last::default();
    arguments.test(|row| {
        let finder: &Finder<'_> = finders.get(parts.at(row), |part| Ok(Finder::new(part)))?;
        Ok(finder.find(texts.at(row).as_bytes()).is_some())
    })
}

/// The place in a list with commas; a text with a comma is in none.
pub(super) fn in_set(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, lists) = (arguments.texts(0), arguments.texts(1));
    arguments.compute::<Int32Type>(|row| {
        let (text, list) = (texts.at(row), lists.at(row));
        let found = if list.is_empty() { None } else { list.split(',').position(|entry| entry == text) };
        found.map_or(0, |at| at as i32 + 1)
    })
}
