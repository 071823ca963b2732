//! Capital and small letters, and words by their sound.

use std::sync::LazyLock;

use arrow::array::{ArrayRef, ByteView};
use arrow::buffer::Buffer;
use stoa_kernels::elementwise;
use stoa_kernels::views::INLINE;

use crate::Result;
use crate::arguments::Arguments;
use crate::masks::{passing, rows_of};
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
    case(arguments, b'a', &CAPITALS, str::to_uppercase, simple_upper)
}

pub(super) fn lower(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    case(arguments, b'A', &SMALL, str::to_lowercase, |letter| letter.to_lowercase().next().unwrap_or(letter))
}

/// Unicode's simple mapping. Of the letters whose full mapping is longer, only the Greek ones with a subscript iota have one.
fn simple_upper(letter: char) -> char {
    let mut full = letter.to_uppercase();
    let simple = match u32::from(letter) {
        code @ 0x1f80..=0x1faf => char::from_u32(code | 8),
        code @ (0x1fb3 | 0x1fc3 | 0x1ff3) => char::from_u32(code + 9),
        _ => full.next().filter(|_| full.len() == 0),
    };
    simple.unwrap_or(letter)
}

/// `first` is the first ASCII letter that changes. `all` or `simple` is for texts with other characters than ASCII's and the `letters`.
fn case(
    arguments: &Arguments<'_>,
    first: u8,
    letters: &[Option<char>],
    all: fn(&str) -> String,
    simple: fn(char) -> char,
) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    if arguments.is_column(0) && texts.are_ascii() {
        return ascii_case(arguments, first);
    }
    let held: usize = texts.buffers().iter().map(Buffer::len).sum();
    if arguments.is_column(0) && held <= 2 * texts.views().iter().map(|view| *view as u32 as usize).sum::<usize>() {
        arguments.account(held)?;
        if let Some((views, buffers)) = same_length_case(texts.views(), texts.buffers(), first, letters) {
            return Ok(text_array(views, buffers, arguments.nulls.clone()));
        }
    }
    let is_simple = arguments.flags(1);
    let ascii: fn(&mut str) = if first == b'a' { str::make_ascii_uppercase } else { str::make_ascii_lowercase };
    arguments.write_texts(|row, out| {
        let (text, start) = (texts.at(row), out.len());
        if text.is_ascii() {
            out.push_str(text);
            ascii(&mut out[start..]);
        } else if by_letters(text, letters, out).is_none() {
            out.truncate(start);
            if is_simple(row) {
                out.extend(text.chars().map(simple));
            } else {
                out.push_str(&all(text));
            }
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

/// Converts whole buffers and views of any script. `None` if a character changes its length or the table does not decide it.
fn same_length_case(views: &[u128], buffers: &[Buffer], first: u8, letters: &[Option<char>]) -> Option<(Vec<u128>, Vec<Buffer>)> {
    let buffers = buffers.iter().map(|own| same_length_bytes(own, first, letters)).collect::<Option<Vec<_>>>()?;
    // The length of an inline string is no letter, and separates it from the previous one.
    let inline = elementwise::map(views, |view| std::hint::select_unpredictable(view as u32 <= INLINE, view, 0).to_le_bytes());
    let inline = same_length_bytes(inline.as_flattened(), first, letters)?;
    let mut converted = elementwise::map(inline.as_chunks::<16>().0, u128::from_le_bytes);
    for row in rows_of(&passing(views, |view| view as u32 > INLINE)) {
        let view = ByteView::from(views[row as usize]);
        let prefix = buffers.get(view.buffer_index as usize)?.get(view.offset as usize..)?.first_chunk()?;
        converted[row as usize] = ByteView { prefix: u32::from_le_bytes(*prefix), ..view }.as_u128();
    }
    Some((converted, buffers.into_iter().map(Buffer::from_vec).collect()))
}

/// Converts all ASCII letters in one pass, then patches the other characters. The bytes between strings need not be UTF-8: a lead byte is
/// only changed together with a continuation byte, which cannot begin a string.
fn same_length_bytes(bytes: &[u8], first: u8, letters: &[Option<char>]) -> Option<Vec<u8>> {
    const STEP: usize = 8 << 10;
    let mut out = Vec::with_capacity(bytes.len());
    for (start, chunk) in (0..).step_by(STEP).zip(bytes.chunks(STEP)) {
        // One byte ahead, for a character that crosses into the next chunk.
        let ahead = &bytes[out.len()..bytes.len().min(start + STEP + 1)];
        out.extend(elementwise::map(ahead, move |byte| byte ^ (u8::from(byte.wrapping_sub(first) < 26) << 5)));
        // The lead bytes E3 to E9 are those of U+3000 to U+9FFF, which have no case.
        for at in rows_of(&passing(chunk, |byte| (byte >= 0xc2) & !(0xe3..=0xe9).contains(&byte))) {
            let at = start + at as usize;
            let (lead, Some(next @ 0x80..=0xbf)) = (bytes[at], bytes.get(at + 1).copied()) else { continue };
            match (lead, next) {
                (..0xe0, _) => {
                    let other = letters[usize::from(lead & 0x1f) << 6 | usize::from(next & 0x3f)]
                        .filter(|other| other.len_utf8() == 2)?;
                    out[at..at + 2].copy_from_slice(&[0xc0 | (other as u32 >> 6) as u8, 0x80 | (other as u8 & 0x3f)]);
                }
                // Indic scripts and Thai, punctuation, Hangul and emoji.
                (0xe0 | 0xeb..=0xed, _) | (0xe2, ..=0x83) | (0xea, 0xb0..) | (0xf0, 0x9f) => {}
                _ => return None,
            }
        }
    }
    Some(out)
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
    fn whole_buffers_are_converted_as_unicode_defines() {
        use arrow::array::{AsArray, StringViewArray};
        for (first, letters, expected) in
            [(b'a', &CAPITALS, str::to_uppercase as fn(&str) -> String), (b'A', &SMALL, str::to_lowercase)]
        {
            let is_decided = |text: &String| same_length_bytes(text.as_bytes(), first, letters).is_some();
            let decided = ('\0'..'\u{20000}').map(String::from).filter(is_decided);
            let texts: Vec<String> = decided.enumerate().map(|(row, text)| text + &"aZяЖ".repeat(row % 4)).collect();
            assert!(texts.len() > 40_000);
            let array = StringViewArray::from_iter_values(&texts);
            let (views, buffers) = same_length_case(array.views(), array.data_buffers(), first, letters).unwrap();
            let found = text_array(views, buffers, None);
            found.to_data().validate_full().unwrap();
            assert!(found.as_string_view().iter().flatten().eq(texts.iter().map(|text| expected(text))));
        }
        assert_eq!(same_length_bytes(b"\xd0a\xd0", b'a', &CAPITALS).unwrap(), b"\xd0A\xd0");
    }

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
