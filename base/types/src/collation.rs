//! Collations. Two strings compare as the bytes of their collation keys do.
//!
//! Hashes of keys place rows in partitions and indexes, so the keys of a collation never change. Other rules need another ID and name.

mod unicode;

use std::fmt;

/// The rules by which strings are compared. In the type of an expression it also records where it comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Collation {
    /// The position in [`COLLATIONS`], from 1.
    id: u8,
    strength: Strength,
}

/// Which of two collations applies to an operation: MySQL's coercibility, from the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Strength {
    Coercible,
    Implicit,
    Explicit,
}

/// The differences between characters that a collation ignores.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fold {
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

/// The name, the fold, and whether trailing spaces are ignored. Only append to this list.
const COLLATIONS: [(&str, Fold, bool); 13] = [
    ("utf8mb4_0900_bin", Fold::Nothing, false),
    ("utf8mb4_bin", Fold::Nothing, true),
    ("utf8mb4_general_ci", Fold::General, true),
    ("utf8mb4_unicode_ci", Fold::Uca4, true),
    ("utf8mb4_unicode_520_ci", Fold::Uca5, true),
    ("utf8mb4_0900_ai_ci", Fold::Uca9, false),
    ("utf8mb4_0900_as_ci", Fold::Case, false),
    ("nocase", Fold::Case, false),
    ("noaccent", Fold::Accents, false),
    ("nocase.noaccent", Fold::Both, false),
    ("utf8mb4_general_nopad_ci", Fold::General, false),
    ("utf8mb4_uca1400_ai_ci", Fold::Uca9, true),
    ("latin1_swedish_ci", Fold::Swedish, true),
];

const CLAUSE: &str = " COLLATE ";

impl Collation {
    /// Byte order: the collation of strings that declare none.
    pub const BINARY: Collation = Collation { id: 1, strength: Strength::Implicit };
    /// Ignores case only.
    pub const NOCASE: Collation = Collation { id: 8, strength: Strength::Implicit };
    /// The default of MySQL's `latin1`.
    pub const LATIN1: Collation = Collation { id: 13, strength: Strength::Implicit };

    /// All collations.
    pub fn all() -> impl Iterator<Item = Collation> {
        (1..=COLLATIONS.len() as u8).map(|id| Collation { id, strength: Strength::Implicit })
    }

    /// Its number in plans and table definitions; never 0.
    #[must_use]
    pub fn id(self) -> u16 {
        self.id.into()
    }

    /// The inverse of [`Collation::id`].
    #[must_use]
    pub fn from_id(id: u16) -> Option<Collation> {
        Collation::all().find(|collation| collation.id() == id)
    }

    /// Its canonical name.
    #[must_use]
    pub fn name(self) -> &'static str {
        COLLATIONS[usize::from(self.id) - 1].0
    }

    /// The collation with a name or an alias. All strings are UTF-8, so the character set in a MySQL name does not matter.
    #[must_use]
    pub fn named(name: &str) -> Option<Collation> {
        let canonical = |name: &str| Collation::all().find(|collation| collation.name() == name);
        canonical(name).or_else(|| {
            match name.replace(['"', '`', '\''], "").to_ascii_lowercase().trim_start_matches("pg_catalog.") {
                "c" | "posix" | "binary" | "ucs_basic" | "c.utf-8" | "default" => Some(Collation::BINARY),
                "noaccent.nocase" => canonical("nocase.noaccent"),
                "latin1_swedish_ci" => Some(Collation::LATIN1),
                name => match name.split_once('_') {
                    Some((_, rules)) if rules.ends_with("_bin") => Some(Collation::BINARY),
                    Some((_, rules)) => canonical(&format!("utf8mb4_{rules}")),
                    None => canonical(name),
                },
            }
        })
    }

    /// A declared type with this collation, such as `TEXT COLLATE nocase`.
    #[must_use]
    pub fn declare(self, sql_type: &str) -> String {
        format!("{}{CLAUSE}{self}", Collation::split(sql_type).0)
    }

    /// The inverse of [`Collation::declare`].
    #[must_use]
    pub fn split(sql_type: &str) -> (&str, Option<Collation>) {
        let parts = sql_type.rsplit_once(CLAUSE).and_then(|(plain, name)| Some((plain, Collation::named(name)?)));
        parts.map_or((sql_type, None), |(plain, collation)| (plain, Some(collation)))
    }

    /// The same, as chosen by a COLLATE clause in an expression.
    #[must_use]
    pub fn explicit(self) -> Collation {
        Collation { strength: Strength::Explicit, ..self }
    }

    /// The same, as the collation of a column.
    #[must_use]
    pub fn implicit(self) -> Collation {
        Collation { strength: Strength::Implicit, ..self }
    }

    /// The same as a mere default, which yields to any other: that of a literal or a character set.
    #[must_use]
    pub fn coercible(self) -> Collation {
        Collation { strength: Strength::Coercible, ..self }
    }

    /// See [`Collation::coercible`].
    #[must_use]
    pub fn is_coercible(self) -> bool {
        self.strength == Strength::Coercible
    }

    /// The character set that MySQL requires with its name.
    #[must_use]
    pub fn character_set(self) -> &'static str {
        if self.id == Collation::LATIN1.id { "latin1" } else { "utf8mb4" }
    }

    /// The collation of an operation on two strings; `None` if theirs conflict. As in MySQL, a `_bin` column beats other columns,
    /// and Unicode beats `latin1`.
    #[must_use]
    pub fn combine(self, other: Collation) -> Option<Collation> {
        let rank = |of: Collation| match (of.strength, of.rules().0) {
            (Strength::Coercible, _) => (of.strength, of.id),
            (Strength::Implicit, Fold::Swedish) => (of.strength, 0),
            (Strength::Implicit, Fold::Nothing) => (of.strength, 2),
            _ => (of.strength, 1),
        };
        match rank(self).cmp(&rank(other)) {
            std::cmp::Ordering::Greater => Some(self),
            std::cmp::Ordering::Less => Some(other),
            std::cmp::Ordering::Equal => (self.rules() == other.rules()).then_some(self),
        }
    }

    #[inline]
    fn rules(self) -> (Fold, bool) {
        let (_, fold, pads) = COLLATIONS[usize::from(self.id) - 1];
        (fold, pads)
    }

    /// Whether every string is its own key.
    #[must_use]
    pub fn is_binary(self) -> bool {
        self.id == Collation::BINARY.id
    }

    /// Whether it ignores trailing spaces (PAD SPACE).
    #[must_use]
    #[inline]
    pub fn pads(self) -> bool {
        self.rules().1
    }

    /// Whether it is case-insensitive.
    #[must_use]
    #[inline]
    pub fn ignores_case(self) -> bool {
        !matches!(self.rules().0, Fold::Nothing | Fold::Accents)
    }

    /// Whether it is accent-insensitive.
    #[must_use]
    pub fn ignores_accents(self) -> bool {
        !matches!(self.rules().0, Fold::Nothing | Fold::Case)
    }

    /// Appends the key of a string.
    #[inline]
    pub fn write_key(self, text: &str, out: &mut String) {
        let start = out.len();
        self.write(text, true, out);
        if self.pads() {
            out.truncate(start + out[start..].trim_end_matches(' ').len());
        }
    }

    /// Appends the form of a string for LIKE and searches, which match character by character and see trailing spaces.
    #[inline]
    pub fn write_folded(self, text: &str, out: &mut String) {
        self.write(text, false, out);
    }

    #[inline]
    fn write(self, text: &str, expands: bool, out: &mut String) {
        let (fold, start) = (self.rules().0, out.len());
        if fold == Fold::Nothing || text.is_ascii() {
            out.push_str(text);
            if self.ignores_case() {
                out[start..].make_ascii_lowercase();
            }
            return;
        }
        for character in text.chars().filter_map(|character| fold.character(character)) {
            match fold.expansion(character).filter(|_| expands) {
                Some(letters) => out.push_str(letters),
                None => out.push(character),
            }
        }
    }
}

impl fmt::Display for Collation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Fold {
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

/// A column of a shard key, unique key or index. If it has a collation, its collation keys are hashed and compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyColumn {
    /// Its position in the table.
    pub ordinal: u32,
    /// `None`: its values are used as they are.
    pub collation: Option<Collation>,
    /// How many leading characters or bytes count. Shard keys have no prefixes.
    pub prefix: Option<u32>,
}

impl KeyColumn {
    const ORDINAL_BITS: u32 = 16;

    /// Its form in the shard key of a scan: the ordinal, with the ID of the collation in the upper half.
    #[must_use]
    pub fn encode(self) -> u32 {
        self.ordinal | u32::from(self.collation.map_or(0, Collation::id)) << KeyColumn::ORDINAL_BITS
    }

    /// The inverse of [`KeyColumn::encode`]. With an unknown collation, the ordinal matches no column.
    #[must_use]
    pub fn decode(encoded: u32) -> KeyColumn {
        let collation = Collation::from_id((encoded >> KeyColumn::ORDINAL_BITS) as u16);
        KeyColumn {
            ordinal: if collation.is_some() { encoded % (1 << KeyColumn::ORDINAL_BITS) } else { encoded },
            collation,
            prefix: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_never_change() {
        let text: String = ('\0'..'\u{20000}').chain([' ']).collect();
        let checksum = |collation: Collation| {
            let mut key = collation.name().to_owned();
            collation.write_key(&text, &mut key);
            key.bytes().fold(0u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()))
        };
        assert_eq!(
            Collation::all().take(12).map(checksum).collect::<Vec<_>>(),
            [
                0x10f8_411e,
                0x895a_e236,
                0xbdfd_6885,
                0x0c52_5afa,
                0xdd6b_8ff0,
                0x368e_60bb,
                0xc8dc_1655,
                0x65b7_0452,
                0xc8f2_d6d5,
                0xf7a3_7656,
                0x4a80_426e,
                0x8e77_f53a
            ]
        );
    }

    #[test]
    fn swedish_keys_never_change() {
        let mut key = String::new();
        Collation::LATIN1.write_key("ÉZÅÄÆÖØÜÐß ", &mut key);
        assert_eq!(key, "ezåææöøydß");
    }

    #[test]
    fn stored_forms_round_trip() {
        for collation in Collation::all() {
            let column = KeyColumn { ordinal: 7, collation: Some(collation), prefix: None };
            assert_eq!(KeyColumn::decode(column.encode()), column);
            assert_eq!(Collation::split(&collation.declare("CHAR(3)")), ("CHAR(3)", Some(collation)));
        }
        assert_eq!(Collation::split("ENUM('a COLLATE nocase')").1, None);
    }
}
