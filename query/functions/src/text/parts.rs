//! Parts of texts, which share the bytes of the whole.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;

use super::place;
use crate::arguments::Arguments;
use crate::results::Made;
use crate::{Result, refused};

pub(super) fn trim(arguments: &Arguments<'_>, start: bool, end: bool) -> Result<ArrayRef> {
    let characters = (arguments.len() > 1).then(|| arguments.texts(1));
    arguments.cut_texts(|row, text| {
        let set = characters.map_or(" ", |characters| characters.at(row));
        let is_cut = |character: char| !crate::budget::is_interrupted(set.len()) && set.contains(character);
        let from = if start { text.len() - text.trim_start_matches(is_cut).len() } else { 0 };
        let to = if end { text[from..].trim_end_matches(is_cut).len() } else { text.len() - from };
        Ok((from, from + to))
    })
}

/// PostgreSQL's: characters before the first one count for the length.
pub(super) fn substring(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let starts = arguments.values::<Int64Type>(1);
    let lengths = (arguments.len() > 2).then(|| arguments.values::<Int64Type>(2));
    arguments.cut_texts(|row, text| {
        let start = starts.at(row).saturating_sub(1);
        let end = match lengths.map(|lengths| lengths.at(row)) {
            None => i64::MAX,
            Some(length @ 0..) => start.saturating_add(length),
            Some(length) => return refused(format!("substr: negative length {length} is not allowed")),
        };
        Ok(between(text, start, end))
    })
}

/// MySQL's: a negative start counts from the end, 0 is no place.
pub(super) fn mid(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let starts = arguments.values::<Int64Type>(1);
    let lengths = (arguments.len() > 2).then(|| arguments.values::<Int64Type>(2));
    arguments.cut_texts(|row, text| {
        let (start, length) = (starts.at(row), lengths.map_or(i64::MAX, |lengths| lengths.at(row)));
        let start = if start < 0 { (text.chars().count() as i64).saturating_add(start) } else { start - 1 };
        Ok(if start < 0 || length <= 0 { (0, 0) } else { between(text, start, start.saturating_add(length)) })
    })
}

/// The bytes of the characters from one number to another, counted from 0.
fn between(text: &str, start: i64, end: i64) -> (usize, usize) {
    let index = |number: i64| usize::try_from(number.max(0)).unwrap_or(usize::MAX);
    let from = place(text, index(start));
    let to = if end == i64::MAX { text.len() } else { from + place(&text[from..], index(end).saturating_sub(index(start))) };
    (from, to)
}

pub(super) fn left(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let lengths = arguments.values::<Int64Type>(1);
    arguments.cut_texts(|row, text| Ok((0, before(text, lengths.at(row)))))
}

pub(super) fn right(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let lengths = arguments.values::<Int64Type>(1);
    arguments.cut_texts(|row, text| {
        let length = lengths.at(row);
        // The last 0 characters are none, but all but the first 0 are all.
        Ok((if length == 0 { text.len() } else { before(text, length.saturating_neg()) }, text.len()))
    })
}

/// Where the first `count` characters end, or for a count below 0 all but as many.
fn before(text: &str, count: i64) -> usize {
    let places = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if count >= 0 {
        return place(text, places);
    }
    if text.is_ascii() {
        return text.len().saturating_sub(places);
    }
    text.char_indices().nth_back(places - 1).map_or(0, |(at, _)| at)
}

pub(super) fn split_part(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (separators, numbers) = (arguments.texts(1), arguments.values::<Int64Type>(2));
    arguments.cut_texts(|row, text| match numbers.at(row) {
        0 => refused("split_part: the field position cannot be 0"),
        number => Ok(nth_part(text, separators.at(row), number - i64::from(number > 0)).unwrap_or((0, 0))),
    })
}

/// As [`split_part`], but NULL where there is no such part. An empty text has none.
pub(crate) fn split_element(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (separators, places) = (arguments.texts(1), arguments.values::<Int64Type>(2));
    arguments.cut_or_write_texts(|row, text, _| {
        let part = nth_part(text, separators.at(row), places.at(row)).filter(|_| !text.is_empty());
        Ok(part.map_or(Made::Nothing, |(from, to)| Made::Part(from, to)))
    })
}

/// Where the part at a place is, from 0 or from -1 at the end.
fn nth_part(text: &str, separator: &str, place: i64) -> Option<(usize, usize)> {
    let nth = usize::try_from(if place < 0 { -(place + 1) } else { place }).ok()?;
    let part = match (separator.as_bytes(), place) {
        // A text without separators is one part.
        ([], _) => (nth == 0).then_some(text),
        // The search for a text costs more to set up than it takes in a short one.
        ([byte], 0..) => text.split(char::from(*byte)).nth(nth),
        ([byte], _) => text.rsplit(char::from(*byte)).nth(nth),
        (_, 0..) => text.split(separator).nth(nth),
        _ => text.rsplit(separator).nth(nth),
    };
    part.map(|part| range(text, part))
}

pub(super) fn substring_index(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (separators, counts) = (arguments.texts(1), arguments.values::<Int64Type>(2));
    arguments.cut_texts(|row, text| {
        let (separator, count) = (separators.at(row), counts.at(row));
        let nth = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
        Ok(match count {
            0 => (0, 0),
            _ if separator.is_empty() => (0, 0),
            1.. => (0, text.match_indices(separator).nth(nth - 1).map_or(text.len(), |(at, _)| at)),
            _ => (text.rmatch_indices(separator).nth(nth - 1).map_or(0, |(at, _)| at + separator.len()), text.len()),
        })
    })
}

/// Where a part of a text is in it.
fn range(text: &str, part: &str) -> (usize, usize) {
    let from = part.as_ptr() as usize - text.as_ptr() as usize;
    (from, from + part.len())
}
