//! The collations of version 1, which fold characters and then compare code points.

use super::unicode;

/// The differences between characters that a collation ignores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fold {
    Nothing,
    Case,
    Accents,
    Both,
    /// Both, and `ß` is `s`.
    General,
    /// Both, and ligatures are their letters, as in version 4.0 of the Unicode Collation Algorithm.
    Uca4,
    /// As in version 5.2, where a stroke is an accent too.
    Uca5,
    /// As in version 9.0, where more Cyrillic letters count as accented.
    Uca9,
    /// Both, except that `å`, `ä` and `ö` follow `z`, and `ü` is `y`.
    Swedish,
}

impl Fold {
    #[inline]
    pub(super) fn ignores_case(self) -> bool {
        !matches!(self, Fold::Nothing | Fold::Accents)
    }

    /// Appends the folded characters, with the letters of ligatures if it `expands`.
    #[inline]
    pub(super) fn write(self, text: &str, expands: bool, out: &mut String) {
        let start = out.len();
        if self == Fold::Nothing || text.is_ascii() {
            out.push_str(text);
            if self.ignores_case() {
                out[start..].make_ascii_lowercase();
            }
            return;
        }
        for character in text.chars().filter_map(|character| self.character(character)) {
            if expands {
                self.write_expanded(character, out);
            } else {
                out.push(character);
            }
        }
    }

    /// Appends a folded character, or its letters if it is a ligature.
    #[inline]
    pub(super) fn write_expanded(self, character: char, out: &mut String) {
        match self.expansion(character) {
            Some(letters) => out.push_str(letters),
            None => out.push(character),
        }
    }

    /// The representative of a character; `None` if it is ignored.
    #[inline]
    fn character(self, character: char) -> Option<char> {
        Some(match (self, character) {
            (Fold::Nothing, _) => character,
            (Fold::Case, _) => unicode::lowercase(character),
            (Fold::Accents, _) => unicode::base_letter(character)?,
            (Fold::Swedish, _) => match unicode::lowercase(character) {
                'ä' => 'æ',
                'ü' => 'y',
                'ð' => 'd',
                letter @ ('å' | 'ö' | 'ÿ' | 'š' | 'ž') => letter,
                letter => unicode::base_letter(letter)?,
            },
            // Letters of their own, although Unicode decomposes them.
            (Fold::Uca4 | Fold::Uca5, 'ѓ' | 'Ѓ' | 'ї' | 'Ї' | 'ќ' | 'Ќ' | 'ў' | 'Ў') => unicode::lowercase(character),
            (Fold::General | Fold::Uca4 | Fold::Uca5 | Fold::Uca9, 'й' | 'Й') => 'й',
            _ => match (self, unicode::lowercase(unicode::base_letter(character)?)) {
                (Fold::Both, letter) => letter,
                (Fold::General, 'ß') | (_, 'ſ') => 's',
                (_, 'µ') => 'μ',
                (Fold::General, 'ı') => 'i',
                (Fold::Uca5 | Fold::Uca9, 'đ' | 'ð') => 'd',
                (Fold::Uca5 | Fold::Uca9, 'ħ') => 'h',
                (Fold::Uca5 | Fold::Uca9, 'ł' | 'ŀ') => 'l',
                (Fold::Uca5 | Fold::Uca9, 'ø') => 'o',
                (_, letter) => letter,
            },
        })
    }

    #[inline]
    fn expansion(self, character: char) -> Option<&'static str> {
        match (self, character) {
            (Fold::Uca4 | Fold::Uca5 | Fold::Uca9, 'ß') => Some("ss"),
            (Fold::Uca4 | Fold::Uca5 | Fold::Uca9, 'œ') => Some("oe"),
            (Fold::Uca4 | Fold::Uca5 | Fold::Uca9, 'ĳ') => Some("ij"),
            (Fold::Uca5 | Fold::Uca9, 'æ') => Some("ae"),
            _ => None,
        }
    }
}
