//! Splits strings into lists, and joins lists into strings. Parts share the bytes of their string.

use std::ops::Range;

use arrow::array::{ArrayRef, AsArray, NullBufferBuilder};
use stoa_plan::DataType;

use super::gather::{ACCOUNTING_STEP, list_array, offset, reserve_elements};
use super::lists::Lists;
use crate::arguments::{Arguments, Texts};
use crate::results::text_array;
use crate::{Result, budget};

/// The elements of lists of substrings.
pub(crate) struct Parts<'a> {
    texts: Texts<'a>,
    /// The row of the current string.
    row: usize,
    views: Vec<u128>,
    nulls: NullBufferBuilder,
}

impl Parts<'_> {
    /// Appends a range of the current string, which must start and end between characters, or a NULL.
    #[inline]
    pub(crate) fn push(&mut self, range: Option<Range<usize>>) -> Result<()> {
        self.nulls.append(range.is_some());
        self.views.push(range.map_or(0, |range| self.texts.part(self.row, range.start, range.end)));
        if self.views.len().is_multiple_of(ACCOUNTING_STEP) {
            reserve_elements(ACCOUNTING_STEP, 2 * size_of::<u128>())?;
        }
        Ok(())
    }

    /// Appends the parts before, between and after separators.
    #[inline]
    pub(crate) fn push_between(&mut self, separators: impl Iterator<Item = Range<usize>>) -> Result<()> {
        let mut start = 0;
        for separator in separators {
            self.push(Some(start..separator.start))?;
            start = separator.end;
        }
        self.push(Some(start..self.texts.at(self.row).len()))
    }
}

/// A list of substrings of the first argument for each row; NULL where `cut` returns false.
pub(crate) fn substrings(
    call: &Arguments<'_>,
    mut cut: impl FnMut(usize, &str, &mut Parts<'_>) -> Result<bool>,
) -> Result<ArrayRef> {
    let (texts, mut offsets, mut nulls) = (call.texts(0), Vec::with_capacity(call.rows + 1), NullBufferBuilder::new(call.rows));
    let mut parts = Parts { texts, row: 0, views: Vec::with_capacity(call.rows), nulls: NullBufferBuilder::new(0) };
    offsets.push(0);
    for row in 0..call.rows {
        call.begin_row()?;
        parts.row = row;
        nulls.append(call.is_valid(row) && cut(row, texts.at(row), &mut parts)?);
        offsets.push(offset(parts.views.len())?);
    }
    let values = text_array(parts.views, texts.buffers().to_vec(), parts.nulls.finish());
    list_array(DataType::list(DataType::Utf8), offsets.into(), &values, nulls.finish())
}

/// In PostgreSQL, an empty string has no parts and an empty separator does not split. In DuckDB, they give one part and the characters.
pub(super) fn split(call: &Arguments<'_>, as_postgres: bool) -> Result<ArrayRef> {
    let separators = call.texts(1);
    substrings(call, |row, text, parts| {
        let separator = separators.at(row);
        match separator.as_bytes() {
            _ if text.is_empty() && (as_postgres || separator.is_empty()) => {}
            [] if as_postgres => parts.push(Some(0..text.len()))?,
            [] => parts.push_between(text.char_indices().skip(1).map(|(at, _)| at..at))?,
            [byte] => parts.push_between(memchr::memchr_iter(*byte, text.as_bytes()).map(|at| at..at + 1))?,
            _ => parts.push_between(text.match_indices(separator).map(|(at, _)| at..at + separator.len()))?,
        }
        Ok(true)
    })
}

pub(super) fn join(call: &Arguments<'_>) -> Result<ArrayRef> {
    let (lists, separators, replacements) = (Lists::of(call, 0)?, call.texts(1), (call.len() > 2).then(|| call.texts(2)));
    let strings = lists.values.as_string_view();
    call.write_texts(|row, out| {
        let (separator, replacement) = (separators.at(row), replacements.map(|replacements| replacements.at(row)));
        let text = |index| if lists.has_value(index) { Some(strings.value(index)) } else { replacement };
        for (at, text) in lists.range(row).filter_map(text).enumerate() {
            budget::grow(out, separator.len() + text.len())?;
            match separator.as_bytes() {
                _ if at == 0 => {}
                [byte] => out.push(char::from(*byte)),
                _ => out.push_str(separator),
            }
            out.push_str(text);
        }
        Ok(())
    })
}
