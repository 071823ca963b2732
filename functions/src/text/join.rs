//! Texts that are made longer or put together.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use stoa_error::Cause;

use super::place;
use crate::arguments::{Arguments, Texts};
use crate::results::LONGEST_TEXT;
use crate::{Result, refused_for};

/// A text filled up to a length, or cut to it; a length below 0 is 0.
pub(super) fn pad(arguments: &Arguments<'_>, at_start: bool) -> Result<ArrayRef> {
    let (texts, lengths) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    let fills = (arguments.len() > 2).then(|| arguments.texts(2));
    arguments.write_texts(|row, out| {
        let (text, fill) = (texts.at(row), fills.map_or(" ", |fills| fills.at(row)));
        let length = usize::try_from(lengths.at(row).max(0)).unwrap_or(usize::MAX);
        let missing = length.saturating_sub(text.chars().count());
        if missing == 0 || fill.is_empty() {
            out.push_str(&text[..place(text, length)]);
            return Ok(());
        }
        check(text.len().saturating_add(missing.saturating_mul(fill.len()) / fill.chars().count()))?;
        if !at_start {
            out.push_str(text);
        }
        let (whole, rest) = (missing / fill.chars().count(), missing % fill.chars().count());
        (0..whole).for_each(|_| out.push_str(fill));
        out.push_str(&fill[..place(fill, rest)]);
        if at_start {
            out.push_str(text);
        }
        Ok(())
    })
}

pub(super) fn repeat(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, counts) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    arguments.write_texts(|row, out| repeated(texts.at(row), counts.at(row), out))
}

pub(super) fn space(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let counts = arguments.values::<Int64Type>(0);
    arguments.write_texts(|row, out| repeated(" ", counts.at(row), out))
}

fn repeated(text: &str, count: i64, out: &mut String) -> Result<()> {
    let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
    if !text.is_empty() {
        check(text.len().saturating_mul(count))?;
        (0..count).for_each(|_| out.push_str(text));
    }
    Ok(())
}

/// Refuses a text that would be too long before it is made.
fn check(length: usize) -> Result<()> {
    if length > LONGEST_TEXT {
        return refused_for(Cause::TooLong, format!("a text would have {length} bytes; at most {LONGEST_TEXT} are possible"));
    }
    Ok(())
}

/// The arguments from a place on.
fn texts_from<'a>(arguments: &Arguments<'a>, from: usize) -> Vec<Texts<'a>> {
    (from..arguments.len()).map(|at| arguments.texts(at)).collect()
}

pub(super) fn concat(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let parts = texts_from(arguments, 0);
    arguments.write_texts(|row, out| {
        parts.iter().filter_map(|part| part.get(row)).for_each(|value| out.push_str(value));
        Ok(())
    })
}

/// NULL for a separator that is NULL.
pub(super) fn concat_with_separator(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (separators, parts) = (arguments.texts(0), texts_from(arguments, 1));
    arguments.write_some_texts(|row, out| {
        let Some(separator) = separators.get(row) else { return Ok(false) };
        for (number, value) in parts.iter().filter_map(|part| part.get(row)).enumerate() {
            out.push_str(if number > 0 { separator } else { "" });
            out.push_str(value);
        }
        Ok(true)
    })
}
