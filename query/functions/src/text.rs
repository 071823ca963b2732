//! Functions of texts. Positions count characters from 1; a text of ASCII alone is cut by bytes.

mod accents;
mod case;
pub(crate) mod collation;
mod distance;
mod find;
mod format;
mod join;
mod parts;
mod picture;
pub(crate) mod printf;
mod replace;

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array};
use arrow::datatypes::{Int32Type, Int64Type};
use stoa_kernels::elementwise;
use stoa_plan::functions::TextFunction;

use crate::arguments::Arguments;
use crate::{Result, refused};

pub(crate) use parts::split_element;
pub use picture::digits_behind_point;
pub(crate) use picture::written as number_as_text;

pub(crate) fn evaluate(function: TextFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    match function {
        TextFunction::Upper => case::upper(arguments),
        TextFunction::Lower => case::lower(arguments),
        TextFunction::Initcap => case::initcap(arguments),
        TextFunction::Length => length(arguments),
        TextFunction::OctetLength => bytes(arguments, 1),
        TextFunction::BitLength => bytes(arguments, 8),
        TextFunction::Trim => parts::trim(arguments, true, true),
        TextFunction::TrimStart => parts::trim(arguments, true, false),
        TextFunction::TrimEnd => parts::trim(arguments, false, true),
        TextFunction::Substring => parts::substring(arguments),
        TextFunction::Mid => parts::mid(arguments),
        TextFunction::Left => parts::left(arguments),
        TextFunction::Right => parts::right(arguments),
        TextFunction::SplitPart => parts::split_part(arguments),
        TextFunction::SubstringIndex => parts::substring_index(arguments),
        TextFunction::PadStart => join::pad(arguments, true),
        TextFunction::PadEnd => join::pad(arguments, false),
        TextFunction::Repeat => join::repeat(arguments),
        TextFunction::Space => join::space(arguments),
        TextFunction::Concat => join::concat(arguments),
        TextFunction::ConcatWithSeparator => join::concat_with_separator(arguments),
        TextFunction::Reverse => replace::reverse(arguments),
        TextFunction::Replace => replace::replace(arguments),
        TextFunction::Translate => replace::translate(arguments),
        TextFunction::Overlay => replace::overlay(arguments),
        TextFunction::Insert => replace::insert(arguments),
        TextFunction::QuoteLiteral => replace::quote_literal(arguments),
        TextFunction::Position => find::position(arguments),
        TextFunction::Locate => find::locate(arguments),
        TextFunction::StartsWith => pair(arguments, |text, start| text.starts_with(start)),
        TextFunction::EndsWith => pair(arguments, |text, end| text.ends_with(end)),
        TextFunction::Contains => find::contains(arguments),
        TextFunction::FindInSet => find::in_set(arguments),
        TextFunction::Ascii => measure(arguments, |text| text.chars().next().map_or(0, |first| first as usize)),
        TextFunction::Chr => chr(arguments),
        TextFunction::StripAccents => accents::stripped(arguments),
        TextFunction::Normalize => accents::composed(arguments),
        TextFunction::RegexpEscape => replace::regexp_escape(arguments),
        TextFunction::Levenshtein => distance::edits(arguments, strsim::levenshtein),
        TextFunction::DamerauLevenshtein => distance::damerau_levenshtein(arguments),
        TextFunction::Hamming => distance::hamming(arguments),
        TextFunction::Jaro => distance::similarity(arguments, strsim::jaro),
        TextFunction::JaroWinkler => distance::similarity(arguments, strsim::jaro_winkler),
        TextFunction::Jaccard => distance::jaccard(arguments),
        TextFunction::Soundex => case::soundex(arguments),
        TextFunction::Compare => {
            let (texts, others) = (arguments.texts(0), arguments.texts(1));
            arguments.compute::<Int32Type>(|row| texts.at(row).cmp(others.at(row)) as i32)
        }
        TextFunction::Format => format::format(arguments),
    }
}

/// The characters of a text: its bytes but for those that continue a character, eight at a time. The library's way is for longer texts.
fn characters(text: &str) -> usize {
    let (eights, rest) = text.as_bytes().as_chunks::<8>();
    let continued = |word: u64| {
        ((word >> 7) & !(word >> 6) & 0x0101_0101_0101_0101).wrapping_mul(0x0101_0101_0101_0101).to_be_bytes()[0] as usize
    };
    let more: usize = eights.iter().map(|eight| continued(u64::from_le_bytes(*eight))).sum();
    let in_rest = match text.as_bytes().last_chunk::<8>() {
        // An overlapping load avoids a loop of unpredictable length.
        Some(last) => continued(u64::from_le_bytes(*last) & !(u64::MAX >> (8 * rest.len()))),
        None => rest.iter().filter(|byte| **byte & 0xc0 == 0x80).count(),
    };
    text.len() - more - in_rest
}

fn length(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    if !arguments.is_column(0) || !texts.are_ascii() {
        return measure(arguments, characters);
    }
    let lengths = elementwise::map(texts.views(), |view| view as i32);
    Ok(Arc::new(Int32Array::new(lengths.into(), arguments.nulls.clone())))
}

fn measure(arguments: &Arguments<'_>, measure: impl Fn(&str) -> usize) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.compute::<Int32Type>(|row| measure(texts.at(row)) as i32)
}

/// The number of bytes, each of which counts as `unit`.
fn bytes(arguments: &Arguments<'_>, unit: i64) -> Result<ArrayRef> {
    let texts = arguments.bytes(0);
    arguments.try_compute::<Int32Type>(|row| match i32::try_from(texts.at(row).len() as i64 * unit) {
        Ok(length) => Ok(length),
        Err(_) => refused("bit_length: the string is too long"),
    })
}

fn pair(arguments: &Arguments<'_>, holds: fn(&str, &str) -> bool) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.test(|row| Ok(holds(texts.at(row), others.at(row))))
}

fn chr(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let numbers = arguments.values::<Int64Type>(0);
    arguments.write_texts(|row, out| {
        let number = numbers.at(row);
        match u32::try_from(number).ok().and_then(char::from_u32) {
            Some(character) => out.push(character),
            None => return refused(format!("chr: {number} is not a valid code point")),
        }
        Ok(())
    })
}

/// The byte at which the character with a number from 0 begins, or the end of the text.
fn place(text: &str, number: usize) -> usize {
    if text.is_ascii() {
        return number.min(text.len());
    }
    text.char_indices().nth(number).map_or(text.len(), |(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::characters;

    #[test]
    fn characters_are_counted_as_the_library_does() {
        let text = "a\u{1}é日本😀 plain letters naïve ".repeat(3);
        for (start, _) in text.char_indices() {
            assert_eq!(characters(&text[start..]), text[start..].chars().count());
        }
    }
}
