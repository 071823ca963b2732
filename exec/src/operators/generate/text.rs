//! Texts in pieces: between separators, between the matches of a regular expression, or by character.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use regex::Regex;
use stoa_kernels::views::{INLINE, view};
use stoa_kernels::window::{BYTES, Window};
use stoa_plan::TableFunction;

use crate::{Error, Result};

/// What the texts of a batch are split by.
pub(super) struct By {
    function: TableFunction,
    separators: ArrayRef,
    flags: Option<ArrayRef>,
    /// The expression, if it is the same in every row.
    regex: Option<Arc<Regex>>,
}

/// What a text is split by.
#[derive(Clone)]
enum Separator {
    Nowhere,
    Characters,
    /// A character of ASCII.
    Byte(u8),
    Text(String),
    Regex(Arc<Regex>),
}

/// The pieces of a text that are still to be given out.
pub(super) struct Pieces {
    by: Separator,
    /// Where the next piece begins; `None` after the last one.
    next: Option<usize>,
}

impl By {
    pub fn new(function: TableFunction, args: &[ArrayRef]) -> Result<By> {
        let separators = args.get(1).ok_or_else(|| Error::Internal(format!("{function:?} lacks a separator")))?.clone();
        let mut by = By { function, separators, flags: args.get(2).cloned(), regex: None };
        let same = |array: &ArrayRef| {
            let values = array.as_string_view();
            values.null_count() == 0 && (1..values.len()).all(|row| values.value(row) == values.value(0))
        };
        if function == TableFunction::RegexpSplitToTable && !by.separators.is_empty() && same(&by.separators) {
            by.regex = by.flags.as_ref().is_none_or(same).then(|| by.regex(0)).transpose()?;
        }
        Ok(by)
    }

    fn regex(&self, row: usize) -> Result<Arc<Regex>> {
        let flags = self.flags.as_ref().map_or("", |flags| flags.as_string_view().value(row));
        Ok(Arc::new(stoa_functions::regex(self.separators.as_string_view().value(row), flags)?))
    }

    /// The pieces of a row's text; none of NULL.
    pub fn pieces(&self, texts: &StringViewArray, row: usize) -> Result<Pieces> {
        let separators = self.separators.as_string_view();
        let separator = separators.is_valid(row).then(|| separators.value(row));
        let by = match (self.function, separator) {
            (TableFunction::RegexpSplitToTable, Some(_)) => match &self.regex {
                Some(regex) => Separator::Regex(regex.clone()),
                None => Separator::Regex(self.regex(row)?),
            },
            (TableFunction::StringToTable, None) | (TableFunction::StringSplit, Some("")) => Separator::Characters,
            (TableFunction::StringToTable, Some("")) | (TableFunction::StringSplit, None) => Separator::Nowhere,
            (_, Some(text)) if text.len() == 1 => Separator::Byte(text.as_bytes()[0]),
            (_, Some(text)) => Separator::Text(text.to_owned()),
            (_, None) => return Ok(Pieces { by: Separator::Nowhere, next: None }),
        };
        let is_over = texts.is_null(row) || (self.function == TableFunction::StringToTable && texts.value(row).is_empty());
        Ok(Pieces { by, next: (!is_over).then_some(0) })
    }
}

impl Pieces {
    /// Appends the views of the next pieces of a row, at most `most`. They refer to the buffers of `texts`.
    pub fn take(&mut self, texts: &StringViewArray, row: usize, most: usize, out: &mut Vec<u128>) {
        let (text, own, full) = (texts.value(row), texts.views()[row], out.len().saturating_add(most));
        let (bytes, buffer, offset) = if own as u32 <= INLINE {
            (&texts.views().inner()[row * 16..], 0, 4)
        } else {
            (texts.data_buffers()[(own >> 64) as u32 as usize].as_slice(), (own >> 64) as u32, (own >> 96) as u32)
        };
        let view_of = move |piece: Range<usize>| view(bytes, buffer, offset + piece.start as u32, piece.len() as u32);
        // One mask has the separators of several short pieces.
        if let (Separator::Byte(byte @ 1..), Some(mut start)) = (&self.by, self.next) {
            for at in (start..text.len()).step_by(BYTES) {
                let mut separators = Window::at(text.as_bytes(), at).equal(*byte);
                while separators != 0 && out.len() < full {
                    let end = at + separators.trailing_zeros() as usize;
                    out.push(view_of(start..end));
                    (start, separators) = (end + 1, separators & (separators - 1));
                }
                if out.len() == full {
                    break;
                }
            }
            self.next = (out.len() == full).then_some(start);
            out.extend(self.next.is_none().then(|| view_of(start..text.len())));
        } else {
            out.extend(std::iter::from_fn(|| self.next(text)).take(most).map(view_of));
        }
    }

    /// The next piece of the text.
    fn next(&mut self, text: &str) -> Option<Range<usize>> {
        let start = self.next?;
        let rest = &text[start..];
        let between = match &self.by {
            Separator::Nowhere => None,
            Separator::Characters => rest.char_indices().nth(1).map(|(at, _)| start + at..start + at),
            Separator::Byte(byte) => memchr::memchr(*byte, rest.as_bytes()).map(|at| start + at..start + at + 1),
            Separator::Text(separator) => rest.find(separator.as_str()).map(|at| start + at..start + at + separator.len()),
            Separator::Regex(regex) => following(regex, text, start),
        };
        self.next = between.as_ref().map(|between| between.end);
        Some(start..between.map_or(text.len(), |between| between.start))
    }
}

/// The next match behind `start`, where a piece begins. Empty matches count where a piece before them and one behind them has a
/// character.
fn following(regex: &Regex, text: &str, start: usize) -> Option<Range<usize>> {
    let mut at = start;
    loop {
        let found = regex.find_at(text, at)?;
        if !found.is_empty() || (found.start() > start && found.start() < text.len()) {
            return Some(found.range());
        }
        at = found.end() + text[found.end()..].chars().next()?.len_utf8();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str, by: Separator) -> Vec<&str> {
        let mut pieces = Pieces { by, next: Some(0) };
        std::iter::from_fn(|| pieces.next(text)).map(|piece| &text[piece]).collect()
    }

    #[test]
    fn pieces_are_what_stands_between() {
        let by = |separator: &str| Separator::Text(separator.to_owned());
        assert_eq!(split("a,,b,", by(",")), ["a", "", "b", ""]);
        assert_eq!(split("ñ,,b,", Separator::Byte(b',')), ["ñ", "", "b", ""]);
        assert_eq!(split("", by(",")), [""]);
        assert_eq!(split("añb", Separator::Characters), ["a", "ñ", "b"]);
        assert_eq!(split("", Separator::Characters), [""]);
        assert_eq!(split("a,b", Separator::Nowhere), ["a,b"]);
    }

    #[test]
    fn empty_matches_split_between_characters() {
        let by = |pattern: &str| Separator::Regex(Arc::new(Regex::new(pattern).expect("a pattern")));
        assert_eq!(split("añb", by("")), ["a", "ñ", "b"]);
        assert_eq!(split("a1b22c", by("[0-9]*")), ["a", "b", "c"]);
        assert_eq!(split("1a1", by("1")), ["", "a", ""]);
        assert_eq!(split("", by("x*")), [""]);
    }
}
