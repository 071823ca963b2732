//! Letters with accents, by Unicode's normalization forms.

use arrow::array::ArrayRef;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

use crate::Result;
use crate::arguments::Arguments;
use crate::results::Made;

/// Unicode's blocks of combining diacritical marks. Marks of other blocks, such as the vowels of Devanagari, are no accents.
fn is_accent(character: char) -> bool {
    matches!(character, '\u{300}'..='\u{36f}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}' | '\u{fe20}'..='\u{fe2f}')
}

pub(super) fn stripped(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (decomposing, composing) = (DecomposingNormalizerBorrowed::new_nfd(), ComposingNormalizerBorrowed::new_nfc());
    beyond_ascii(arguments, |text, out| {
        let letters = decomposing.normalize_iter(text.chars()).filter(|character| !is_accent(*character));
        out.extend(composing.normalize_iter(letters));
    })
}

pub(super) fn composed(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let composing = ComposingNormalizerBorrowed::new_nfc();
    beyond_ascii(arguments, |text, out| out.extend(composing.normalize_iter(text.chars())))
}

/// Texts of ASCII alone stay as they are, others are written.
fn beyond_ascii(arguments: &Arguments<'_>, write: impl Fn(&str, &mut String)) -> Result<ArrayRef> {
    arguments.cut_or_write_texts(|_, text, out| {
        if text.is_ascii() {
            return Ok(Made::Part(0, text.len()));
        }
        write(text, out);
        Ok(Made::Written)
    })
}
