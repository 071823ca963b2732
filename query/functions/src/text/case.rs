//! Capital and small letters, and words by their sound.

use std::sync::LazyLock;

use arrow::array::ArrayRef;
use arrow::buffer::Buffer;
use stoa_kernels::elementwise;
use stoa_kernels::views::INLINE;

use crate::Result;
use crate::arguments::Arguments;
use crate::results::text_array;

/// Characters that take one or two bytes: the Latin, Greek and Cyrillic letters are among them.
const SHORT: u32 = 0x800;

/// The other case of each short character; `None` where that is several characters, or depends on those around it.
type Letters = Vec<Option<char>>;

static CAPITALS: LazyLock<Letters> = LazyLock::new(|| letters(char::to_uppercase));
static SMALL: LazyLock<Letters> = LazyLock::new(|| {
    let mut small = letters(char::to_lowercase);
    // It has another form at the end of a word.
    small['Σ' as usize] = None;
    small
});

fn letters<I: ExactSizeIterator<Item = char>>(other: fn(char) -> I) -> Letters {
    (0..SHORT).map(|code| char::from_u32(code).map(other).filter(|other| other.len() == 1)?.next()).collect()
}

pub(super) fn upper(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    case(arguments, b'a', &CAPITALS, str::to_uppercase)
}

pub(super) fn lower(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    case(arguments, b'A', &SMALL, str::to_lowercase)
}

/// `first` is the first ASCII letter that changes. `all` is for texts with other characters than ASCII's and the `letters`.
fn case(arguments: &Arguments<'_>, first: u8, letters: &[Option<char>], all: fn(&str) -> String) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    if arguments.is_column(0) && texts.are_ascii() {
        return ascii_case(arguments, first);
    }
    let ascii: fn(&mut str) = if first == b'a' { str::make_ascii_uppercase } else { str::make_ascii_lowercase };
    arguments.write_texts(|row, out| {
        let (text, start) = (texts.at(row), out.len());
        if text.is_ascii() {
            out.push_str(text);
            ascii(&mut out[start..]);
        } else if by_letters(text, letters, out).is_none() {
            out.truncate(start);
            out.push_str(&all(text));
        }
        Ok(())
    })
}

/// Converts whole buffers and views, which keep their lengths and offsets.
fn ascii_case(arguments: &Arguments<'_>, first: u8) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.account(texts.buffers().iter().map(Buffer::len).sum())?;
    let flip = move |byte: u8| u8::from(byte.wrapping_sub(first) < 26) << 5;
    let buffers =
        texts.buffers().iter().map(|own| Buffer::from_vec(elementwise::map(own.as_slice(), move |byte| byte ^ flip(byte))));
    // Sums of ASCII bytes do not carry, and their high bits are the comparisons.
    const ONES: u64 = u64::MAX / 0xff;
    let (from_first, after_last) = (ONES * u64::from(0x80 - first), ONES * u64::from(0x80 - first - 26));
    let flips = move |word: u64| u128::from(((word + from_first) ^ (word + after_last)) >> 2 & (ONES * 0x20));
    let views = elementwise::map(texts.views(), move |view| {
        let rest = std::hint::select_unpredictable(view as u32 <= INLINE, (view >> 64) as u64, 0);
        view ^ (flips(rest) << 64 | flips(view as u64 >> 32) << 32)
    });
    Ok(text_array(views, buffers.collect(), arguments.nulls.clone()))
}

/// Appends a text in the other case; `None` at a character that the table does not decide.
fn by_letters(text: &str, letters: &[Option<char>], out: &mut String) -> Option<()> {
    for character in text.chars() {
        // Punctuation, symbols and the scripts of East Asia have no case.
        let is_caseless = || matches!(character, '\u{2000}'..='\u{20ff}' | '\u{3000}'..='\u{9fff}' | '\u{ac00}'..='\u{d7ff}');
        out.push(letters.get(character as usize).map_or_else(|| is_caseless().then_some(character), |other| *other)?);
    }
    Some(())
}

pub(super) fn initcap(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        let mut inside = false;
        for character in texts.at(row).chars() {
            if inside {
                out.extend(character.to_lowercase());
            } else {
                out.extend(character.to_uppercase());
            }
            inside = character.is_alphanumeric();
        }
        Ok(())
    })
}

/// MySQL's: the first letter, and the digits of the others without vowels and repetitions, at least three.
pub(super) fn soundex(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        let start = out.len();
        let mut last = None;
        for letter in texts.at(row).chars().filter(|character| character.is_alphabetic()) {
            let digit = sound(letter);
            if out.len() == start {
                out.extend(letter.to_uppercase());
            } else if let Some(digit) = digit.filter(|_| digit != last) {
                out.push(digit);
            } else if digit.is_none() {
                continue;
            }
            last = digit;
        }
        while out.len() > start && out[start..].chars().count() < 4 {
            out.push('0');
        }
        Ok(())
    })
}

/// `None` for vowels, H, W, Y and letters that English does not have.
fn sound(letter: char) -> Option<char> {
    Some(match letter.to_ascii_uppercase() {
        'B' | 'F' | 'P' | 'V' => '1',
        'C' | 'G' | 'J' | 'K' | 'Q' | 'S' | 'X' | 'Z' => '2',
        'D' | 'T' => '3',
        'L' => '4',
        'M' | 'N' => '5',
        'R' => '6',
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_agree_with_unicode_on_every_character_that_they_decide() {
        let mut decided = 0;
        for text in ('\0'..=char::MAX).map(|character| format!("é{character}")) {
            for (letters, expected) in [(&CAPITALS, str::to_uppercase as fn(&str) -> String), (&SMALL, str::to_lowercase)] {
                let mut out = String::new();
                if by_letters(&text, letters, &mut out).is_some() {
                    assert_eq!(out, expected(&text));
                    decided += 1;
                }
            }
        }
        assert!(decided > 80_000, "{decided}");
    }
}
