//! The characters that some strings contain. They show where bytes can be compared in place of collation keys.

use arrow::array::StringViewArray;
use roaring::RoaringBitmap;
use stoa_types::Collation;

/// The bits of `A` to `Z` in [`Alphabet::letters`]. Those of `a` to `z` are 32 higher.
const CAPITALS: u64 = ((1 << 26) - 1) << 1;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Alphabet {
    /// All characters are printable ASCII.
    pub(crate) printable: bool,
    /// One bit for each byte from 64 to 127 that occurs.
    pub(crate) letters: u64,
    /// A string ends in a space.
    pub(crate) padded: bool,
    /// One bit for each ASCII character, in lower case, that LIKE matches with a character outside of printable ASCII.
    pub(crate) aliased: u128,
}

impl Alphabet {
    /// That of no strings.
    pub const EMPTY: Alphabet = Alphabet { printable: true, letters: 0, padded: false, aliased: 0 };

    pub(crate) fn of(strings: &StringViewArray, collation: Collation) -> Alphabet {
        let (mut seen, mut padded) = ([false; 256], false);
        for text in strings.iter().flatten() {
            text.bytes().for_each(|byte| seen[usize::from(byte)] = true);
            padded |= text.ends_with(' ');
        }
        let printable = (0..=u8::MAX).all(|byte| !seen[usize::from(byte)] || Collation::is_printable(&[byte]));
        let letters = seen[64..128].iter().rev().fold(0, |bits, seen| bits << 1 | u64::from(*seen));
        Alphabet { printable, letters, padded, aliased: if printable { 0 } else { aliased(strings, collation) } }
    }

    /// That of the strings of both.
    #[must_use]
    pub fn union(self, other: Alphabet) -> Alphabet {
        Alphabet {
            printable: self.printable && other.printable,
            letters: self.letters | other.letters,
            padded: self.padded || other.padded,
            aliased: self.aliased | other.aliased,
        }
    }

    /// Whether different strings certainly have different keys.
    #[must_use]
    pub fn has_one_spelling(self, collation: Collation) -> bool {
        let mixes_cases = self.letters & (self.letters >> 32) & CAPITALS != 0;
        let has_variants = (mixes_cases && collation.ignores_case()) || (self.padded && collation.pads());
        self.printable && !has_variants
    }

    /// Gives each letter of a printable string the case in which it occurs.
    pub(crate) fn respell(self, text: &str) -> Vec<u8> {
        let occurs = |byte: u8| byte >= 64 && self.letters >> (byte % 64) & 1 == 1;
        text.bytes()
            .map(|byte| if occurs(byte.to_ascii_uppercase()) { byte.to_ascii_uppercase() } else { byte.to_ascii_lowercase() })
            .collect()
    }

    /// Whether LIKE may skip a character.
    pub(crate) fn has_ignored(self) -> bool {
        self.aliased == u128::MAX
    }

    /// Whether a byte of a pattern matches only itself, up to ASCII case.
    pub(crate) fn is_literal(self, byte: u8) -> bool {
        Collation::is_printable(&[byte]) && self.aliased >> byte.to_ascii_lowercase() & 1 == 0
    }
}

fn aliased(strings: &StringViewArray, collation: Collation) -> u128 {
    // Most characters repeat soon, and then skip the set.
    let (mut others, mut recent) = (RoaringBitmap::new(), [' '; 1024]);
    for text in strings.iter().flatten().filter(|text| !Collation::is_printable(text.as_bytes())) {
        for character in text.chars().filter(|character| !matches!(character, ' '..='~')) {
            if std::mem::replace(&mut recent[character as usize % 1024], character) != character {
                others.insert(character.into());
            }
        }
    }
    others.iter().filter_map(char::from_u32).fold(0, |bits, character| {
        let mut folded = String::new();
        collation.write_folded(character.encode_utf8(&mut [0; 4]), &mut folded);
        match folded.as_bytes() {
            // An ignored character may stand between any two others.
            [] => u128::MAX,
            [byte] => bits | 1 << byte.to_ascii_lowercase(),
            _ => bits,
        }
    })
}
