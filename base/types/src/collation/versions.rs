//! The two versions of the collations with MySQL's names. Version 2 has the weights of its namesake; version 1 approximates them.
//!
//! | | Version 1 | Version 2 |
//! |---|---|---|
//! | Catalogs and plans: [`Collation::named`] | `name` | `name_v2` |
//! | Statements: [`Collation::written`] | `name_v1` | `name` or `name_v2` |

use super::{Collation, Rules};

const V1: &str = "_v1";
const V2: &str = "_v2";

/// The character sets whose collations order their characters as those of `utf8mb4` do.
const UNICODE_SETS: [&str; 8] = ["utf8mb4", "utf8mb3", "utf8", "ascii", "ucs2", "utf16", "utf16le", "utf32"];

#[doc(hidden)]
impl Collation {
    /// The collation that a name in a statement or a variable means. A name without a version 2 has its stored meaning.
    #[must_use]
    pub fn written(name: &str) -> Option<Collation> {
        let name = name.replace(['"', '`', '\''], "").to_ascii_lowercase();
        let name = name.trim_start_matches("pg_catalog.");
        if let Some(name) = name.strip_suffix(V1) {
            return Collation::named(name);
        }
        let named = Collation::named(name)?;
        Some(Collation::of_version_2(name).or_else(|| Collation::of_version_2(named.name())).unwrap_or(named))
    }

    /// The inverse of [`Collation::written`].
    #[must_use]
    pub fn written_name(self) -> String {
        if self.id == Collation::DECLARED_BINARY.id {
            return self.name().to_owned();
        }
        [self.reported_name(), if self.is_superseded() { V1 } else { "" }].concat()
    }

    /// The warning for a name that is accepted although its weights are not available, such as `cp1251_general_ci`.
    #[must_use]
    pub fn substitution_warning(name: &str) -> Option<String> {
        let (used, name) = (Collation::written(name)?, name.to_ascii_lowercase());
        let (set, _) = name.trim_start_matches("pg_catalog.").split_once('_')?;
        let is_exact = UNICODE_SETS.contains(&set) || set == "ucs" || set == used.character_set();
        (!is_exact).then(|| format!("collation {name} is not supported: strings use {}", used.reported_name()))
    }

    /// The name that clients know, which is the same in both versions.
    #[must_use]
    pub fn reported_name(self) -> &'static str {
        self.name().trim_end_matches(V2)
    }

    /// The name of a type with the reported names of its collations.
    #[must_use]
    pub fn reported_type(name: &str) -> String {
        Collation::all_of_version_2().fold(name.to_owned(), |name, own| name.replace(own.name(), own.reported_name()))
    }

    /// 1 or 2. It is also the feature level that a cluster needs to store it.
    #[must_use]
    pub fn version(self) -> u8 {
        if matches!(self.rules().0, Rules::Fold(_)) { 1 } else { 2 }
    }

    /// Whether a stored text names a collation of version 2.
    #[must_use]
    pub fn is_version_2_in(text: &str) -> bool {
        text.contains(V2) && Collation::all_of_version_2().any(|collation| text.contains(collation.name()))
    }

    /// Whether its name has a later version.
    #[must_use]
    pub fn is_superseded(self) -> bool {
        Collation::of_version_2(self.name()).is_some()
    }

    /// The collation that its name means to nodes without version 2.
    #[must_use]
    pub fn in_version_1(self) -> Collation {
        Collation { id: Collation::named(self.reported_name()).unwrap_or(self).id, ..self }
    }

    fn all_of_version_2() -> impl Iterator<Item = Collation> {
        Collation::all().filter(|collation| collation.version() == 2)
    }

    /// [`Collation::DECLARED_BINARY`] supersedes nothing: outside of DDL, its name means plain byte order.
    fn of_version_2(name: &str) -> Option<Collation> {
        Collation::all_of_version_2()
            .find(|collation| *collation != Collation::DECLARED_BINARY && collation.name().strip_suffix(V2) == Some(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_mean_version_1_in_catalogs_and_version_2_in_statements() {
        for (name, stored, written) in [
            ("`UTF8_general_ci`", "utf8mb4_general_ci", "utf8mb4_general_ci_v2"),
            ("latin1_general_ci", "utf8mb4_general_ci", "latin1_general_ci_v2"),
            ("cp1251_general_ci", "utf8mb4_general_ci", "utf8mb4_general_ci_v2"),
            ("utf8mb4_nopad_bin", "utf8mb4_0900_bin", "utf8mb4_0900_bin"),
        ] {
            assert_eq!([Collation::named(name), Collation::written(name)].map(|found| found.unwrap().name()), [stored, written]);
        }
        for collation in Collation::all() {
            assert_eq!(Collation::written(&collation.written_name()), Some(collation));
        }
    }

    #[test]
    fn only_substitutes_warn() {
        for name in ["cp1251_general_ci", "gbk_bin", "latin1_nopad_bin"] {
            assert!(Collation::substitution_warning(name).is_some(), "{name}");
        }
        for name in ["ascii_general_ci", "UTF8_bin", "latin1_bin", "latin1_swedish_ci_v1", "ucs_basic", "pg_catalog.c"] {
            assert_eq!(Collation::substitution_warning(name), None);
        }
    }

    #[test]
    fn version_2_adds_no_conflicts() {
        let all = || Collation::all().flat_map(|collation| [collation, collation.explicit(), collation.coercible()]);
        for (a, b) in all().flat_map(|a| all().map(move |b| (a, b))) {
            assert!(a.combine(b).is_some() || a.in_version_1().combine(b.in_version_1()).is_none(), "{a} and {b}");
        }
    }
}
