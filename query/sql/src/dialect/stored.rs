//! SQL with the settings that give it its meaning, and the codec of the one string that holds both.
//!
//! Catalogs store views, defaults, generated columns and CHECK constraints as such a string, and coordinators forward statements as one.
//! Only this module knows the comments that record the settings; `docs/development/format.md` specifies them.

use stoa_functions::Zone;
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
/// Follows a generated column or CHECK constraint that is bound as in a query, or a pipeline that converts values as COPY does.
const QUERY_RULES_MARK: &str = " /* stoa:query_rules */";
/// Follows the expression of a generated column that is declared VIRTUAL.
const VIRTUAL_MARK: &str = " /* stoa:virtual */";
/// Follows a generated column that reads other generated columns. `TableDef::needs_version_5` looks for it.
const CHAINED_MARK: &str = " /* stoa:chained */";
/// Precede the name of the time zone. MySQL's clients strip comments unless they have a version, and no server has this one.
const ZONE_MARKS: [&str; 2] = [" /* stoa:time_zone '", " /*!99998 stoa:time_zone '"];
/// Follows that name.
const ZONE_END: &str = "' */";

/// The end of a definition that is bound with `native_types`.
pub const NATIVE_TYPES_MARK: &str = " /* stoa:native_types */";

/// Follows the DEFAULT of a column that every change of its row sets to the current time.
pub const ON_UPDATE: &str = "/* ON UPDATE CURRENT_TIMESTAMP */";

/// The rules of the MySQL dialect that apply to an expression of a table, or those for the records of a pipeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoredRules {
    /// Those of the releases before feature level 2, on which stored rows and keys may depend.
    #[default]
    Legacy,
    /// Those of queries.
    Query,
}

/// An expression, query or statement with its settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredSql<'a> {
    /// The SQL itself.
    pub text: &'a str,
    /// Its dialect.
    pub dialect: Dialect,
    /// The rules of an expression of a table, or of a pipeline.
    pub rules: StoredRules,
    /// The time zone in which it is bound, unless that is the zone of the session.
    pub zone: Option<Zone>,
    /// It is the query of a view that reads with the privileges of its invoker.
    pub as_invoker: bool,
    /// It is bound with `native_types`.
    pub native_types: bool,
    /// It is the default of a column with `ON UPDATE CURRENT_TIMESTAMP`.
    pub on_update: bool,
    /// It generates a column that is declared VIRTUAL. That changes only how the column is reported.
    pub is_virtual: bool,
    /// It generates a column from other generated columns, which older releases would read as NULL.
    pub is_chained: bool,
}

impl<'a> StoredSql<'a> {
    /// A text that a user wrote. It can set only the time zone and `native_types`, by ending as the output of SHOW CREATE does.
    #[must_use]
    pub fn new(written: &'a str, dialect: Dialect) -> Self {
        let text = written.trim_end_matches(NATIVE_TYPES_MARK);
        let native_types = text.len() < written.len();
        let (text, zone) = split_zone(text);
        StoredSql { text, dialect, zone, native_types, ..StoredSql::default() }
    }

    /// The inverse of [`StoredSql::encode`].
    #[must_use]
    pub fn decode(stored: &'a str) -> Self {
        let (dialect, text) = Dialect::of(stored);
        let default = text.strip_suffix(ON_UPDATE).map(|default| default.strip_suffix(' ').unwrap_or(default));
        let sql = StoredSql::new(default.unwrap_or(text), dialect);
        let query = sql.text.strip_suffix(INVOKER_MARK);
        let text = query.unwrap_or(sql.text);
        let (text, rules) =
            text.strip_suffix(QUERY_RULES_MARK).map_or((text, StoredRules::Legacy), |text| (text, StoredRules::Query));
        let (text, is_chained) = text.strip_suffix(CHAINED_MARK).map_or((text, false), |text| (text, true));
        let (text, is_virtual) = text.strip_suffix(VIRTUAL_MARK).map_or((text, false), |text| (text, true));
        StoredSql { text, rules, is_virtual, is_chained, as_invoker: query.is_some(), on_update: default.is_some(), ..sql }
    }

    /// An encoded expression with [`StoredRules::Query`]. It is unchanged if no part of it is in the MySQL dialect.
    #[must_use]
    pub fn with_query_rules(stored: &str) -> String {
        if !stored.contains(DIALECT_MARK) {
            return stored.to_owned();
        }
        StoredSql { rules: StoredRules::Query, ..StoredSql::decode(stored) }.encode()
    }

    /// The string that is stored or sent.
    #[must_use]
    pub fn encode(self) -> String {
        self.encode_for(false)
    }

    /// The comment that records the time zone, for a MySQL client or for any other reader.
    #[must_use]
    pub fn zone_comment(self, mysql: bool) -> String {
        self.zone.map(|zone| format!("{}{}{ZONE_END}", ZONE_MARKS[usize::from(mysql)], zone.name())).unwrap_or_default()
    }

    /// As [`StoredSql::encode`], optionally for a MySQL client.
    pub(crate) fn encode_for(self, mysql: bool) -> String {
        let mut stored = self.dialect.mark() + self.text;
        // The space keeps a comment of the user from being read as a setting.
        if [VIRTUAL_MARK, CHAINED_MARK, QUERY_RULES_MARK, INVOKER_MARK, NATIVE_TYPES_MARK, ON_UPDATE]
            .iter()
            .any(|mark| self.text.ends_with(mark))
            || split_zone(self.text).1.is_some()
        {
            stored.push(' ');
        }
        stored.extend(self.is_virtual.then_some(VIRTUAL_MARK));
        stored.extend(self.is_chained.then_some(CHAINED_MARK));
        stored.extend((self.rules == StoredRules::Query).then_some(QUERY_RULES_MARK));
        stored.extend(self.as_invoker.then_some(INVOKER_MARK));
        stored.push_str(&self.zone_comment(mysql));
        stored.extend(self.native_types.then_some(NATIVE_TYPES_MARK));
        if self.on_update {
            stored.extend([" ", ON_UPDATE]);
        }
        stored
    }

    /// The length of the settings that a user wrote at the start of `rest`, which follows a definition.
    pub(crate) fn settings_length(rest: &str) -> usize {
        let after_zone = ZONE_MARKS.iter().find_map(|mark| rest.strip_prefix(mark)?.split_once(ZONE_END));
        let after = after_zone.filter(|(name, _)| Zone::parse(name).is_ok()).map_or(rest, |(_, after)| after);
        rest.len() - after.strip_prefix(NATIVE_TYPES_MARK).unwrap_or(after).len()
    }

    /// Those settings in the statement of a MySQL client, whose other comments are dropped.
    pub(crate) fn leading_settings(rest: &[u8]) -> Option<String> {
        /// More than all comments need.
        const LONGEST: usize = 128;
        let rest = rest.starts_with(b" /*").then(|| String::from_utf8_lossy(&rest[..rest.len().min(LONGEST)]))?;
        Some(StoredSql::new(&rest[..StoredSql::settings_length(&rest)], Dialect::Stoa).encode())
    }
}

/// A text without its final comment, if that names a time zone.
fn split_zone(text: &str) -> (&str, Option<Zone>) {
    let split = |mark: &&str| {
        let (text, name) = text.strip_suffix(ZONE_END)?.rsplit_once(mark)?;
        Some((text, Some(Zone::parse(name).ok()?)))
    };
    ZONE_MARKS.iter().find_map(split).unwrap_or((text, None))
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
        let spelled = [
            VIRTUAL_MARK,
            CHAINED_MARK,
            QUERY_RULES_MARK,
            INVOKER_MARK,
            NATIVE_TYPES_MARK,
            ON_UPDATE,
            " /* stoa:time_zone 'UTC' */",
        ]
        .map(|mark| [format!("a{mark}"), format!("'{mark}'")]);
        for text in spelled.as_flattened() {
            for bits in 0..256 {
                let [is_mysql, as_invoker, native_types, on_update] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
                let dialect = if is_mysql { Dialect::mysql("ANSI") } else { Dialect::Stoa };
                let zone = (bits & 16 != 0).then_some(Zone::Offset(3600));
                let rules = if bits & 32 != 0 { StoredRules::Query } else { StoredRules::Legacy };
                let [is_virtual, is_chained] = [64, 128].map(|bit| bits & bit != 0);
                let sql = StoredSql { text, dialect, rules, zone, as_invoker, native_types, on_update, is_virtual, is_chained };
                let stored = sql.encode();
                let decoded = StoredSql::decode(&stored);
                assert_eq!(StoredSql { text: decoded.text.trim_end(), ..decoded }, sql);
            }
        }
    }
}
