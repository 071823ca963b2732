//! Texts that are made longer or put together.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;

use super::place;
use crate::arguments::{Arguments, Texts};
use crate::{Result, budget};

/// A text filled up to a length, or cut to it; a length below 0 is 0.
pub(super) fn pad(arguments: &Arguments<'_>, at_start: bool) -> Result<ArrayRef> {
    let (texts, lengths) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    let fills = (arguments.len() > 2).then(|| arguments.texts(2));
    arguments.write_texts(|row, out| {
        let (text, fill) = (texts.at(row), fills.map_or(" ", |fills| fills.at(row)));
        let length = usize::try_from(lengths.at(row).max(0)).unwrap_or(usize::MAX);
        let missing = length.saturating_sub(text.chars().count());
        if missing == 0 || fill.is_empty() {
            return budget::push(out, &text[..place(text, length)]);
        }
        let (whole, rest) = (missing / fill.chars().count(), &fill[..place(fill, missing % fill.chars().count())]);
        budget::grow(out, whole.saturating_mul(fill.len()).saturating_add(text.len() + rest.len()))?;
        if !at_start {
            out.push_str(text);
        }
        repeated(fill, whole as i64, out)?;
        out.push_str(rest);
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

pub(super) fn repeated(text: &str, count: i64, out: &mut String) -> Result<()> {
    let bytes = text.len().saturating_mul(usize::try_from(count.max(0)).unwrap_or(usize::MAX));
    budget::grow(out, bytes)?;
    let start = out.len();
    out.push_str(if bytes > 0 { text } else { "" });
    while out.len() < start + bytes {
        let written = out.len() - start;
        out.extend_from_within(start..start + written.min(bytes - written));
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
            budget::push(out, if number > 0 { separator } else { "" })?;
            budget::push(out, value)?;
        }
        Ok(true)
    })
}
