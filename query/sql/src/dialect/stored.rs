//! SQL with the settings that give it its meaning, and the codec of the one string that holds both.
//!
//! Catalogs store views, defaults, generated columns and CHECK constraints as such a string, and coordinators forward statements as one.
//! Only this module knows the comments that record the settings; `docs/development/format.md` specifies them. No time zone is stored.

use stoa_plan::Collation;

use super::{Dialect, SqlMode};

/// Begins the comment that names the dialect of what follows.
const DIALECT_MARK: &str = " dialect: mysql";
/// Precedes the collation, which ends that comment.
const COLLATE: &str = " collate ";
/// Begins the name of the call that an expression of another dialect becomes.
const CALL: &str = "$dialect: mysql";
/// Follows the query of a view with `SQL SECURITY INVOKER`.
const INVOKER_MARK: &str = " /* stoa:invoker */";

/// The end of a definition that is bound with `native_types`.
pub const NATIVE_TYPES_MARK: &str = " /* stoa:native_types */";

/// Follows the DEFAULT of a column that every change of its row sets to the current time.
pub const ON_UPDATE: &str = "/* ON UPDATE CURRENT_TIMESTAMP */";

/// An expression, query or statement with its settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredSql<'a> {
    /// The SQL itself.
    pub text: &'a str,
    /// Its dialect.
    pub dialect: Dialect,
    /// It is the query of a view that reads with the privileges of its invoker.
    pub as_invoker: bool,
    /// It is bound with `native_types`.
    pub native_types: bool,
    /// It is the default of a column with `ON UPDATE CURRENT_TIMESTAMP`.
    pub on_update: bool,
}

impl<'a> StoredSql<'a> {
    /// A text that a user wrote. It can set only `native_types`, by ending as the output of SHOW CREATE does.
    #[must_use]
    pub fn new(written: &'a str, dialect: Dialect) -> Self {
        let text = written.trim_end_matches(NATIVE_TYPES_MARK);
        StoredSql { text, dialect, native_types: text.len() < written.len(), ..StoredSql::default() }
    }

    /// The inverse of [`StoredSql::encode`].
    #[must_use]
    pub fn decode(stored: &'a str) -> Self {
        let (dialect, text) = Dialect::of(stored);
        let default = text.strip_suffix(ON_UPDATE).map(|default| default.strip_suffix(' ').unwrap_or(default));
        let sql = StoredSql::new(default.unwrap_or(text), dialect);
        let query = sql.text.strip_suffix(INVOKER_MARK);
        StoredSql { text: query.unwrap_or(sql.text), as_invoker: query.is_some(), on_update: default.is_some(), ..sql }
    }

    /// The string that is stored or sent.
    #[must_use]
    pub fn encode(self) -> String {
        let mut stored = self.dialect.mark() + self.text;
        // The space keeps a comment of the user from being read as a setting.
        if [INVOKER_MARK, NATIVE_TYPES_MARK, ON_UPDATE].iter().any(|mark| self.text.ends_with(mark)) {
            stored.push(' ');
        }
        stored.extend(self.as_invoker.then_some(INVOKER_MARK));
        stored.extend(self.native_types.then_some(NATIVE_TYPES_MARK));
        if self.on_update {
            stored.extend([" ", ON_UPDATE]);
        }
        stored
    }

    /// The length of the settings that a user wrote at the start of `rest`, which follows a definition.
    pub(crate) fn settings_length(rest: &str) -> usize {
        if rest.starts_with(NATIVE_TYPES_MARK) { NATIVE_TYPES_MARK.len() } else { 0 }
    }
}

impl Dialect {
    /// The comment that names it in front of a text; nothing for Stoa's own.
    #[must_use]
    pub fn mark(self) -> String {
        match self {
            Dialect::Stoa => String::new(),
            Dialect::MySql(_) => self.with_modes(["/*", DIALECT_MARK]) + " */",
        }
    }

    /// The dialect of a text, and the text behind the comment that names it.
    #[must_use]
    pub fn of(text: &str) -> (Dialect, &str) {
        let behind = text.strip_prefix("/*").filter(|text| text.starts_with(DIALECT_MARK)).and_then(|text| text.split_once("*/"));
        behind.and_then(|(comment, rest)| Some((Dialect::of_comment(comment)?, rest))).unwrap_or((Dialect::Stoa, text))
    }

    /// The dialect that the content of a comment names.
    pub(super) fn of_comment(comment: &str) -> Option<Dialect> {
        named(comment.strip_prefix(DIALECT_MARK)?)
    }

    /// The name of the call whose argument is in this dialect.
    pub(super) fn call(self) -> String {
        self.with_modes([CALL])
    }

    /// The dialect of the argument of a call, if the call is there only to name it.
    pub(crate) fn of_call(name: &str) -> Option<Dialect> {
        named(name.strip_prefix(CALL)?)
    }

    fn with_modes<const N: usize>(self, start: [&str; N]) -> String {
        // Every parsed statement is marked, and a short one then needs one allocation.
        let mut text = String::with_capacity(256);
        text.extend(start);
        for (name, _) in SqlMode::NAMES.iter().filter(|(_, mode)| self.has(*mode)) {
            text.extend([" ", *name]);
        }
        if let Some(collation) = self.collation() {
            text.extend([COLLATE, &collation.to_string()]);
        }
        text
    }
}

/// MySQL's dialect with the modes that a comment names; `None` if it has other words too, and so is an ordinary comment.
fn named(modes: &str) -> Option<Dialect> {
    let (modes, collation) = match modes.split_once(COLLATE) {
        Some((modes, name)) => (modes, Some(Collation::named(name.trim())?)),
        None => (modes, None),
    };
    let bit = |mode: &str| SqlMode::NAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(mode)).map(|(_, mode)| mode.0);
    let modes = modes.split_whitespace().try_fold(0, |all, mode| Some(all | bit(mode)?))?;
    Some(Dialect::MySql(SqlMode(modes)).with_collation(collation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_keep_their_released_spelling() {
        let (plain, dialect) = (StoredSql::new("a", Dialect::Stoa), Dialect::mysql(""));
        for (sql, stored) in [
            (plain, "a"),
            (StoredSql { native_types: true, ..plain }, "a /* stoa:native_types */"),
            (StoredSql { as_invoker: true, native_types: true, ..plain }, "a /* stoa:invoker */ /* stoa:native_types */"),
            (StoredSql { dialect, on_update: true, ..plain }, "/* dialect: mysql */a /* ON UPDATE CURRENT_TIMESTAMP */"),
        ] {
            assert_eq!((sql.encode().as_str(), StoredSql::decode(stored)), (stored, sql));
        }
    }

    #[test]
    fn a_text_that_spells_a_mark_keeps_its_settings() {
        let spelled = [INVOKER_MARK, NATIVE_TYPES_MARK, ON_UPDATE].map(|mark| [format!("a{mark}"), format!("'{mark}'")]);
        for text in spelled.as_flattened() {
            for bits in 0..16 {
                let [is_mysql, as_invoker, native_types, on_update] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
                let dialect = if is_mysql { Dialect::mysql("ANSI") } else { Dialect::Stoa };
                let sql = StoredSql { text, dialect, as_invoker, native_types, on_update };
                let stored = sql.encode();
                let decoded = StoredSql::decode(&stored);
                assert_eq!(StoredSql { text: decoded.text.trim_end(), ..decoded }, sql);
            }
        }
    }
}
