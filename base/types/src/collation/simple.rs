//! Collations with one weight per character. A key spells each weight as a character.

use std::sync::LazyLock;

use super::table::Table;
use super::unicode;
use crate::Charset;

/// The order of `latin1_general_ci` after `@`, for capitals and characters without case. The others follow in byte order.
const WESTERN_ORDER: &str = "AÀÁÂÃÄÅÆBCÇDÐEÈÉÊËFGHIÌÍÎÏJKLMNÑOÒÓÔÕÖØPQRSßTUÙÚÛÜVWXYÝÿZÞ[\\]^_`{|}~×÷";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Simple {
    CodePoint,
    /// The capital of the base letter in Unicode 3.0. All supplementary characters are equal.
    General,
    Latin1Byte,
    Latin1Swedish,
    Latin1General,
}

impl Simple {
    #[inline]
    pub(super) fn ignores_case(self) -> bool {
        !matches!(self, Simple::CodePoint | Simple::Latin1Byte)
    }

    #[inline]
    pub(super) fn write_key(self, text: &str, out: &mut String) {
        if self == Simple::CodePoint || self != Simple::Latin1General && text.is_ascii() {
            let start = out.len();
            out.push_str(text);
            if self.ignores_case() {
                out[start..].make_ascii_uppercase();
            }
        } else {
            out.extend(text.chars().map(|character| self.weight(character)));
        }
    }

    pub(super) fn write_folded(self, text: &str, out: &mut String) {
        match self {
            Simple::CodePoint | Simple::Latin1Byte => out.push_str(text),
            Simple::General => self.write_key(text, out),
            // Not weights, which ILIKE would take for other letters.
            Simple::Latin1Swedish => out.extend(text.chars().map(|character| swedish(capital(character)))),
            Simple::Latin1General => out.extend(text.chars().map(capital)),
        }
    }

    fn weight(self, character: char) -> char {
        static GENERAL: LazyLock<Table> = LazyLock::new(|| Table::parse(include_str!("tables/general.txt")));
        static WESTERN: LazyLock<Vec<char>> = LazyLock::new(western_weights);
        match self {
            Simple::CodePoint => character,
            Simple::General if character > '\u{ffff}' => char::REPLACEMENT_CHARACTER,
            Simple::General => {
                GENERAL.get(character).and_then(|listed| char::from_u32(listed[0].primary.into())).unwrap_or(character)
            }
            Simple::Latin1Byte => byte_weight(character),
            Simple::Latin1Swedish => byte_weight(swedish(capital(character))),
            Simple::Latin1General => {
                let byte = byte_weight(capital(character));
                WESTERN.get(byte as usize).copied().unwrap_or(byte)
            }
        }
    }
}

/// The byte of a character in `latin1`. MySQL cannot store other characters; here they keep their code points and stay distinct.
fn byte_weight(character: char) -> char {
    static REPLACED: LazyLock<Vec<(char, char)>> = LazyLock::new(|| {
        let bytes: Vec<u8> = (0x80..0xa0).collect();
        let characters = String::from_utf8_lossy(&Charset::Latin1.decode(&bytes)).into_owned();
        characters.chars().zip('\u{80}'..).flat_map(|(character, byte)| [(character, byte), (byte, character)]).collect()
    });
    match character {
        ..='\u{7f}' | '\u{a0}'..='ÿ' => character,
        _ => REPLACED.iter().find(|(known, _)| *known == character).map_or(character, |(_, byte)| *byte),
    }
}

/// One case of a letter. Within `latin1` it is the capital, and only the pairs of ISO 8859-1 count.
fn capital(character: char) -> char {
    match character {
        'a'..='z' | 'à'..='ö' | 'ø'..='þ' => char::from(character as u8 - 0x20),
        ..='ÿ' | 'Š' | 'Œ' | 'Ž' | 'Ÿ' => character,
        _ => Some(unicode::lowercase(character)).filter(|small| *small > 'ÿ').unwrap_or(character),
    }
}

/// Å, Ä and Ö equal the three characters after Z, whose places they have in the Swedish variant of ISO 646.
fn swedish(capital: char) -> char {
    match capital {
        'Å' => '[',
        'Ä' | 'Æ' => '\\',
        'Ö' => ']',
        'Ü' => 'Y',
        'Ð' => 'D',
        'À'..='Ý' => unicode::base_letter(capital).unwrap_or(capital),
        _ => capital,
    }
}

/// The weights of `latin1_general_ci` by byte.
fn western_weights() -> Vec<char> {
    let mut weights = vec!['\0'; 256];
    for (byte, weight) in ('\0'..='@').chain(WESTERN_ORDER.chars()).chain('\u{7f}'..='¿').zip('\0'..) {
        weights[byte as usize] = weight;
    }
    weights
}
