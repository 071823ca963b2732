//! Collations. Two strings compare as the bytes of their collation keys do.
//!
//! Hashes of keys place rows in partitions and indexes, so the keys of a collation never change. Other rules need another ID and name.

mod characters;
mod fold;
mod padding;
mod prefix;
mod printable;
mod simple;
mod table;
mod uca;
mod unicode;
mod versions;

use std::fmt;

use fold::Fold;
use simple::Simple;
use uca::{Level, Version};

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

/// How the key of a string is computed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rules {
    Fold(Fold),
    Simple(Simple),
    Uca(Version, Level),
}

/// The name, the rules, and whether trailing spaces are ignored. Only append to this list.
const COLLATIONS: [(&str, Rules, bool); 25] = [
    ("utf8mb4_0900_bin", Rules::Fold(Fold::Nothing), false),
    ("utf8mb4_bin", Rules::Fold(Fold::Nothing), true),
    ("utf8mb4_general_ci", Rules::Fold(Fold::General), true),
    ("utf8mb4_unicode_ci", Rules::Fold(Fold::Uca4), true),
    ("utf8mb4_unicode_520_ci", Rules::Fold(Fold::Uca5), true),
    ("utf8mb4_0900_ai_ci", Rules::Fold(Fold::Uca9), false),
    ("utf8mb4_0900_as_ci", Rules::Fold(Fold::Case), false),
    ("nocase", Rules::Fold(Fold::Case), false),
    ("noaccent", Rules::Fold(Fold::Accents), false),
    ("nocase.noaccent", Rules::Fold(Fold::Both), false),
    ("utf8mb4_general_nopad_ci", Rules::Fold(Fold::General), false),
    ("utf8mb4_uca1400_ai_ci", Rules::Fold(Fold::Uca9), true),
    ("latin1_swedish_ci", Rules::Fold(Fold::Swedish), true),
    ("utf8mb4_bin_v2", Rules::Simple(Simple::CodePoint), true),
    ("utf8mb4_general_ci_v2", Rules::Simple(Simple::General), true),
    ("utf8mb4_unicode_ci_v2", Rules::Uca(Version::V4, Level::Primary), true),
    ("utf8mb4_unicode_520_ci_v2", Rules::Uca(Version::V5, Level::Primary), true),
    ("utf8mb4_0900_ai_ci_v2", Rules::Uca(Version::V9, Level::Primary), false),
    ("utf8mb4_0900_as_ci_v2", Rules::Uca(Version::V9, Level::Secondary), false),
    ("utf8mb4_general_nopad_ci_v2", Rules::Simple(Simple::General), false),
    ("utf8mb4_uca1400_ai_ci_v2", Rules::Uca(Version::V14, Level::Primary), true),
    ("latin1_swedish_ci_v2", Rules::Simple(Simple::Latin1Swedish), true),
    ("latin1_general_ci_v2", Rules::Simple(Simple::Latin1General), true),
    ("latin1_bin_v2", Rules::Simple(Simple::Latin1Byte), true),
    ("utf8mb4_0900_bin_v2", Rules::Simple(Simple::CodePoint), false),
];

const CLAUSE: &str = " COLLATE ";

impl Collation {
    /// Byte order: the collation of strings that declare none.
    pub const BINARY: Collation = Collation { id: 1, strength: Strength::Implicit };
    /// Byte order that DDL declares as `utf8mb4_0900_bin`. Unlike [`Collation::BINARY`] it is recorded, so it beats other columns.
    #[doc(hidden)]
    pub const DECLARED_BINARY: Collation = Collation { id: 25, strength: Strength::Implicit };
    /// Ignores case only.
    pub const NOCASE: Collation = Collation { id: 8, strength: Strength::Implicit };
    /// The default of MySQL's `latin1`.
    pub const LATIN1: Collation = Collation { id: 13, strength: Strength::Implicit };
    /// Marks a [`KeyColumn`] whose JSON storage compares by value. No name or ID resolves to it, so plans never rely on such a key.
    #[doc(hidden)]
    pub const JSON_KEY: Collation = Collation { id: u8::MAX, strength: Strength::Implicit };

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

    /// Its name in catalogs and plans. That of a collation of version 2 ends in `_v2`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.entry().0
    }

    /// The collation with a stored name or an alias. A MySQL name without `_v2` means version 1, whatever its character set.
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
        if self.name().starts_with("latin1") { "latin1" } else { "utf8mb4" }
    }

    /// The collation of an operation on two strings; `None` if theirs conflict. As in MySQL, a `_bin` column beats other columns,
    /// and Unicode beats `latin1`. Version 2 beats version 1.
    #[must_use]
    pub fn combine(self, other: Collation) -> Option<Collation> {
        let rank = |of: Collation| match (of.strength, of.rules().0) {
            (Strength::Coercible, _) => (of.strength, of.id),
            (Strength::Implicit, Rules::Fold(Fold::Swedish) | Rules::Simple(Simple::Latin1Swedish)) => (of.strength, 0),
            (Strength::Implicit, Rules::Simple(Simple::Latin1General)) => (of.strength, 1),
            (Strength::Implicit, Rules::Simple(Simple::Latin1Byte)) => (of.strength, 2),
            _ if of == Collation::DECLARED_BINARY => (of.strength, 4),
            (Strength::Implicit, Rules::Fold(Fold::Nothing) | Rules::Simple(Simple::CodePoint)) => (of.strength, 5),
            _ => (of.strength, 3),
        };
        match rank(self).cmp(&rank(other)) {
            std::cmp::Ordering::Greater => Some(self),
            std::cmp::Ordering::Less => Some(other),
            std::cmp::Ordering::Equal if self.rules() == other.rules() => Some(self),
            std::cmp::Ordering::Equal => (self.in_version_1().rules() == other.in_version_1().rules()).then_some(self.max(other)),
        }
    }

    #[inline]
    fn entry(self) -> (&'static str, Rules, bool) {
        COLLATIONS.get(usize::from(self.id) - 1).copied().unwrap_or(("json", Rules::Fold(Fold::Nothing), false))
    }

    #[inline]
    fn rules(self) -> (Rules, bool) {
        let (_, rules, pads) = self.entry();
        (rules, pads)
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
        match self.rules().0 {
            Rules::Fold(fold) => fold.ignores_case(),
            Rules::Simple(simple) => simple.ignores_case(),
            Rules::Uca(..) => true,
        }
    }

    /// Whether it is accent-insensitive.
    #[must_use]
    pub fn ignores_accents(self) -> bool {
        match self.rules().0 {
            Rules::Fold(fold) => !matches!(fold, Fold::Nothing | Fold::Case),
            Rules::Simple(simple) => matches!(simple, Simple::General | Simple::Latin1Swedish),
            Rules::Uca(_, level) => level == Level::Primary,
        }
    }

    /// Appends the key of a string. Keys can be compared only with other keys.
    #[inline]
    pub fn write_key(self, text: &str, out: &mut String) {
        let start = out.len();
        self.write_weights(text, out);
        match self.rules() {
            (_, false) => {}
            (Rules::Fold(_), true) => out.truncate(start + out[start..].trim_end_matches(' ').len()),
            (_, true) => padding::pad(out, start),
        }
    }

    /// Appends the key without padding.
    #[inline]
    fn write_weights(self, text: &str, out: &mut String) {
        match self.rules().0 {
            Rules::Fold(fold) => fold.write(text, true, out),
            Rules::Simple(simple) => simple.write_key(text, out),
            Rules::Uca(version, level) => version.load().write_key(text, level, out),
        }
    }

    /// Whether a character can have several weights or none, so that equal strings can differ in length.
    #[doc(hidden)]
    #[must_use]
    pub fn expands(self) -> bool {
        matches!(self.rules().0, Rules::Uca(..))
    }

    /// For each character of `text`, whether `part` is found there. Empty unless the collation [expands](Collation::expands).
    #[doc(hidden)]
    pub fn match_starts(self, text: &str, part: &str) -> impl Iterator<Item = bool> {
        let starts = match self.rules().0 {
            Rules::Uca(version, level) => Some(version.load().match_starts(text, part, level)),
            Rules::Fold(_) | Rules::Simple(_) => None,
        };
        starts.into_iter().flatten()
    }

    /// Appends the form of a string for LIKE and searches, which match character by character and see trailing spaces.
    #[inline]
    pub fn write_folded(self, text: &str, out: &mut String) {
        match self.rules().0 {
            Rules::Fold(fold) => fold.write(text, false, out),
            Rules::Simple(simple) => simple.write_folded(text, out),
            Rules::Uca(version, level) => version.load().write_folded(text, level, out),
        }
    }
}

impl fmt::Display for Collation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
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
    fn keys_of_version_2_never_change() {
        let text: String = ('\0'..'\u{32000}').chain("\u{e0001}l·и\u{306}เก  \t ".chars()).collect();
        let checksum = |collation: Collation| {
            let mut key = collation.name().to_owned();
            collation.write_key(&text, &mut key);
            collation.write_key(&text[..128], &mut key);
            key.bytes().fold(0u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()))
        };
        assert_eq!(
            Collation::all().skip(13).take(11).map(checksum).collect::<Vec<_>>(),
            [
                0x2fcf_b3fa,
                0x3bd7_628c,
                0x0c19_379a,
                0xc261_86a6,
                0x4f2d_e94b,
                0x8b40_4365,
                0x5057_c0a8,
                0xa233_8b44,
                0xd01b_74b0,
                0x1c03_a535,
                0x9a3c_5f5b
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
