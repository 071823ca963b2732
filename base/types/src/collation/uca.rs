//! The Unicode Collation Algorithm (UTS #10) as MySQL and MariaDB apply it: without normalization, and with punctuation significant.
//!
//! A key spells each primary weight so that byte order is the order of weights, and ASCII text needs one byte per character:
//!
//! ```text
//! that of an ASCII character    one ASCII character: itself for a space, lowercase for a letter
//! between two of those          the code of the lower one, then a character of plane 16, which is above all other codes
//! above that of `z`             one character from U+0080
//! ```

use std::collections::{HashMap, HashSet};
use std::sync::OnceLock;

use super::table::{COMMON, Element, Table};

/// Precedes the secondary weights, and is below the codes of all primary ones.
const LEVEL_SEPARATOR: char = '\x01';
const PLANE_16: u32 = 0x10_0000;

/// A version of the Default Unicode Collation Element Table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    V4,
    V5,
    V9,
    V14,
}

/// The weights that count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    /// Base letters.
    Primary,
    /// Also accents.
    Secondary,
}

pub(super) struct Uca {
    version: Version,
    table: Table,
    /// The code of each ASCII character; 0 if it is ignored.
    ascii: [u8; 128],
    /// For each primary weight up to that of `z`: the code of the nearest ASCII character below, and the distance from it.
    codes: Vec<(u8, u16)>,
    /// For each level, the character that LIKE matches in place of another.
    representatives: [OnceLock<Vec<char>>; 2],
    /// The primary keys of the characters that can have other weights in a contraction.
    contracted: OnceLock<HashSet<String>>,
}

impl Version {
    #[inline]
    pub(super) fn load(self) -> &'static Uca {
        static LOADED: [OnceLock<Uca>; 4] = [const { OnceLock::new() }; 4];
        LOADED[self as usize].get_or_init(|| Uca::new(self))
    }

    /// The two primary weights of a character that the table does not list.
    fn implicit_weights(self, code: u32) -> [u16; 2] {
        let (since_9, since_14) = (self >= Version::V9, self >= Version::V14);
        let (base, offset) = match code {
            0x4e00..=0x9fa5 => (0xfb40, code),
            0x3400..=0x4db5 => (0xfb80, code),
            0x9fa6..=0x9fd5 if since_9 => (0xfb40, code),
            0x2_0000..=0x2_a6d6 | 0x2_a700..=0x2_b734 | 0x2_b740..=0x2_b81d | 0x2_b820..=0x2_cea1 if since_9 => (0xfb80, code),
            0x1_7000..=0x1_8aff if since_9 => (0xfb00, code - 0x1_7000),
            0x9fd6..=0x9fff if since_14 => (0xfb40, code),
            0x4db6..=0x4dbf | 0x2_a6d7..=0x2_a6df | 0x2_b735..=0x2_b738 | 0x2_ceb0..=0x2_ebe0 | 0x3_0000..=0x3_134a
                if since_14 =>
            {
                (0xfb80, code)
            }
            0x1_8d00..=0x1_8d7f if since_14 => (0xfb00, code - 0x1_7000),
            0x1_b170..=0x1_b2ff if since_14 => (0xfb01, code - 0x1_b170),
            0x1_8b00..=0x1_8cff if since_14 => (0xfb02, code - 0x1_8b00),
            _ => (0xfbc0, code),
        };
        [base + (offset >> 15) as u16, offset as u16 | 0x8000]
    }
}

impl Uca {
    fn new(version: Version) -> Uca {
        let table = Table::parse(match version {
            Version::V4 => include_str!("tables/uca-4.0.0.txt"),
            Version::V5 => include_str!("tables/uca-5.2.0.txt"),
            Version::V9 => include_str!("tables/uca-9.0.0.txt"),
            Version::V14 => include_str!("tables/uca-14.0.0.txt"),
        });
        let primary = |byte: u8| Some(usize::from(table.get(byte.into())?.first()?.primary));
        let mut sorted: Vec<_> = (0..128u8).filter_map(|byte| Some((primary(byte)?, byte.to_ascii_lowercase()))).collect();
        sorted.sort_unstable();
        sorted.dedup();
        let (mut codes, mut code) = (vec![], LEVEL_SEPARATOR as u8 + 1);
        for (weight, byte) in sorted {
            codes.extend((1..).map(|distance| (code, distance)).take(weight - codes.len()));
            code = if byte == b' ' || byte.is_ascii_lowercase() { byte } else { code + 1 };
            codes.push((code, 0));
        }
        let ascii = std::array::from_fn(|byte| primary(byte as u8).map_or(0, |weight| codes[weight].0));
        Uca { version, table, ascii, codes, representatives: Default::default(), contracted: OnceLock::new() }
    }

    pub(super) fn write_key(&self, text: &str, level: Level, out: &mut String) {
        if text.is_ascii() {
            // The masks spare the bounds check and the test for a multi-byte character.
            let codes = text.bytes().map(|byte| self.ascii[usize::from(byte & 0x7f)]);
            out.extend(codes.filter(|code| *code != 0).map(|code| char::from(code & 0x7f)));
            return;
        }
        self.for_each_element(text, |element| self.write_primary(element.primary, out));
        if level == Level::Secondary {
            // Strings of equal primary weights have equally many common ones, so those at the end are omitted.
            let mut end = out.len();
            out.push(LEVEL_SEPARATOR);
            self.for_each_element(text, |Element { secondary, .. }| {
                out.extend(char::from_u32(secondary.into()).filter(|_| secondary != 0));
                if secondary > COMMON {
                    end = out.len();
                }
            });
            out.truncate(end);
        }
    }

    /// Appends primary weights, up to the first character that equals one whose weights a contraction can change.
    pub(super) fn write_prefix(&self, text: &str, out: &mut String) {
        let key_of = |character: char| {
            let mut key = String::new();
            self.write_key(character.encode_utf8(&mut [0; 4]), Level::Primary, &mut key);
            key
        };
        let first_changed = |([first, second], elements): ([char; 2], &[Element])| {
            let mut key = String::new();
            elements.iter().for_each(|element| self.write_primary(element.primary, &mut key));
            key_of(if key.starts_with(&key_of(first)) { second } else { first })
        };
        let contracted = self.contracted.get_or_init(|| self.table.contractions().map(first_changed).collect());
        out.extend(text.chars().map(key_of).take_while(|key| !contracted.contains(key)));
    }

    #[inline]
    fn write_primary(&self, weight: u16, out: &mut String) {
        match self.codes.get(usize::from(weight)) {
            _ if weight == 0 => {}
            Some(&(code, 0)) => out.push(code.into()),
            Some(&(code, distance)) => {
                out.push(code.into());
                out.extend(char::from_u32(PLANE_16 + u32::from(distance)));
            }
            None => out.extend(('\u{80}'..=char::MAX).nth(usize::from(weight) - self.codes.len())),
        }
    }

    #[inline]
    fn for_each_element(&self, text: &str, mut visit: impl FnMut(Element)) {
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            if let Some((elements, rest)) = self.table.contraction(character, characters.as_str()) {
                elements.iter().copied().for_each(&mut visit);
                characters = rest.chars();
                continue;
            }
            match (self.table.get(character), self.version, u32::from(character)) {
                (Some(elements), ..) => elements.iter().copied().for_each(&mut visit),
                (None, Version::V4, 0x1_0000..) => visit(Element { primary: 0xfffd, secondary: COMMON }),
                (None, Version::V9, code @ 0xac00..=0xd7af) => {
                    jamo(code - 0xac00).filter_map(|letter| self.table.get(letter)).flatten().copied().for_each(&mut visit);
                }
                (None, version, code) => {
                    let [first, second] = version.implicit_weights(code);
                    visit(Element { primary: first, secondary: COMMON });
                    visit(Element { primary: second, secondary: 0 });
                }
            }
        }
    }

    /// For each character of `text`, whether the weights from there on begin with those of `part`. Contractions do not apply.
    pub(super) fn match_starts(&self, text: &str, part: &str, level: Level) -> impl Iterator<Item = bool> + use<> {
        let weigh = |text: &str| {
            let (mut weights, mut starts) = (Vec::<u32>::with_capacity(text.len()), Vec::with_capacity(text.len()));
            for character in text.chars() {
                starts.push(weights.len());
                self.for_each_element(character.encode_utf8(&mut [0; 4]), |Element { primary, secondary }| {
                    let weight = (u32::from(primary) << 16) | if level == Level::Secondary { u32::from(secondary) } else { 0 };
                    weights.extend((weight != 0).then_some(weight));
                });
            }
            (weights, starts)
        };
        let ((weights, starts), (wanted, _)) = (weigh(text), weigh(part));
        starts.into_iter().map(move |start| weights[start..].starts_with(&wanted))
    }

    /// Replaces each character with the first listed one of the same weights. An unlisted character matches only itself.
    pub(super) fn write_folded(&self, text: &str, level: Level, out: &mut String) {
        if text.bytes().fold(true, |is_printable, byte| is_printable & matches!(byte, b' '..=b'~')) {
            let start = out.len();
            out.push_str(text);
            out[start..].make_ascii_uppercase();
            return;
        }
        let representatives = self.representatives[level as usize].get_or_init(|| self.find_representatives(level));
        out.extend(text.chars().map(|character| match representatives.get(character as usize) {
            Some(representative) => *representative,
            None if self.table.get(character).is_some() => '\0',
            None => character,
        }));
    }

    /// By code point. The listed characters after the end of the result are all ignorable, as U+0000 is.
    fn find_representatives(&self, level: Level) -> Vec<char> {
        const PLANE_3: u32 = 0x3_0000;
        let mut all: Vec<char> = (0..PLANE_3).map(|code| char::from_u32(code).unwrap_or_default()).collect();
        let mut first = HashMap::new();
        for character in self.table.characters().take_while(|character| u32::from(*character) < PLANE_3) {
            let mut key = String::new();
            self.write_key(character.encode_utf8(&mut [0; 4]), level, &mut key);
            all[character as usize] = *first.entry(key).or_insert(character);
        }
        all
    }
}

/// The letters of the Hangul syllable with this index (The Unicode Standard, section 3.12).
fn jamo(syllable: u32) -> impl Iterator<Item = char> {
    let (leading, vowel, trailing) = (syllable / (21 * 28), syllable / 28 % 21, syllable % 28);
    [0x1100 + leading, 0x1161 + vowel].into_iter().chain((trailing > 0).then_some(0x11a7 + trailing)).filter_map(char::from_u32)
}
