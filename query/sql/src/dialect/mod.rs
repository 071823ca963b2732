//! What a text means: Stoa's dialect, or that of MySQL with the modes of a session.
//!
//! The dialect is passed with the text, as a [`crate::Source`]. Where there is only a string, [`stored`] records it. The binder asks
//! [`Dialect`] where the two differ; `bind/mysql/` has what MySQL means there. Plans know no dialect.

pub(crate) mod element_targets;
pub(crate) mod fuel;
mod grammar;
mod in_lists;
mod lambdas;
mod mysql_operators;
mod names;
mod overlap;
pub(crate) mod stored;
mod subqueries;
pub(crate) mod type_names;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace, Word};
use stoa_functions::internal::CastDialect;
use stoa_plan::Collation;
use stoa_plan::types::Charset;

pub(crate) use grammar::StoaGrammar;
pub(crate) use stored::StoredSql;

/// The dialect of a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Dialect {
    /// Stoa's own, which docs/sql/README.md describes.
    #[default]
    Stoa,
    /// MySQL's.
    MySql(SqlMode),
}

/// The `sql_mode` flags and `mysql_*` variables that change the meaning of a statement, one bit each.
/// The top byte is the ID of `collation_connection`, or 0 for byte order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct SqlMode(u32);

impl SqlMode {
    /// `||` joins texts.
    pub(crate) const PIPES_AS_CONCAT: SqlMode = SqlMode(1);
    /// Columns beside groups are those that the groups determine.
    pub(crate) const ONLY_FULL_GROUP_BY: SqlMode = SqlMode(2);
    /// LIKE has no escape character of its own.
    pub(crate) const NO_BACKSLASH_ESCAPES: SqlMode = SqlMode(4);
    /// Unquoted column names keep their declared case.
    pub(crate) const COLUMN_CASE: SqlMode = SqlMode(1 << 3);
    /// REAL, BOOL, YEAR and other type names have MySQL's meaning.
    pub(crate) const COLUMN_TYPES: SqlMode = SqlMode(1 << 4);
    /// Casts and implicit conversions follow MySQL's rules.
    pub(crate) const CONVERSIONS: SqlMode = SqlMode(1 << 5);
    /// Times have no fractional seconds unless a precision is given.
    pub(crate) const DATETIME_PRECISION: SqlMode = SqlMode(1 << 6);
    /// New ENUM columns sort in declared order.
    pub(crate) const ENUM_ORDER: SqlMode = SqlMode(1 << 7);
    /// New TIMESTAMP columns convert from and to the session's time zone.
    pub(crate) const TIMESTAMP_ZONES: SqlMode = SqlMode(1 << 8);
    /// `0000-00-00` is an invalid date.
    pub(crate) const NO_ZERO_DATE: SqlMode = SqlMode(1 << 20);
    /// The client sent `latin1`, so those are the bytes of a string literal in a binary column.
    pub(crate) const LATIN1: SqlMode = SqlMode(1 << 23);

    const COLLATION_SHIFT: u32 = 24;

    const NAMES: &[(&str, SqlMode)] = &[
        ("PIPES_AS_CONCAT", SqlMode::PIPES_AS_CONCAT),
        ("ONLY_FULL_GROUP_BY", SqlMode::ONLY_FULL_GROUP_BY),
        ("NO_BACKSLASH_ESCAPES", SqlMode::NO_BACKSLASH_ESCAPES),
        ("NO_ZERO_DATE", SqlMode::NO_ZERO_DATE),
        ("latin1", SqlMode::LATIN1),
        ("mysql_column_case", SqlMode::COLUMN_CASE),
        ("mysql_column_types", SqlMode::COLUMN_TYPES),
        ("mysql_conversions", SqlMode::CONVERSIONS),
        ("mysql_datetime_precision", SqlMode::DATETIME_PRECISION),
        ("mysql_enum_order", SqlMode::ENUM_ORDER),
        ("mysql_timestamp_zones", SqlMode::TIMESTAMP_ZONES),
    ];
}

impl Dialect {
    /// MySQL's with the modes of a value of `sql_mode`; those that change no meaning are passed over.
    #[must_use]
    pub fn mysql(sql_mode: &str) -> Dialect {
        let modes = sql_mode.split(',').map(str::trim);
        // ANSI is a name for several.
        let modes = modes.flat_map(|mode| {
            if mode.eq_ignore_ascii_case("ANSI") { ["PIPES_AS_CONCAT", "ONLY_FULL_GROUP_BY"] } else { [mode, ""] }
        });
        let bit =
            |mode: &str| SqlMode::NAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(mode)).map_or(0, |(_, bit)| bit.0);
        Dialect::MySql(SqlMode(modes.fold(0, |all, mode| all | bit(mode))))
    }

    /// Adds the modes of the `mysql_*` variables that are on. Stoa's dialect has no modes.
    #[must_use]
    pub fn with_variables(self, is_on: impl Fn(&'static str) -> bool) -> Dialect {
        let Dialect::MySql(SqlMode(modes)) = self else { return self };
        let on = SqlMode::NAMES.iter().filter(|(name, _)| name.starts_with("mysql_") && is_on(name));
        Dialect::MySql(SqlMode(on.fold(modes, |all, (_, mode)| all | mode.0)))
    }

    /// The same with a collation for literals. Stoa's dialect has none.
    #[must_use]
    pub fn with_collation(self, collation: Option<Collation>) -> Dialect {
        let Dialect::MySql(SqlMode(modes)) = self else { return self };
        let id = u32::from(collation.filter(|collation| !collation.is_binary()).map_or(0, Collation::id));
        Dialect::MySql(SqlMode((modes % (1 << SqlMode::COLLATION_SHIFT)) | (id << SqlMode::COLLATION_SHIFT)))
    }

    /// The same for a text that was converted from a client's character set.
    #[must_use]
    pub fn with_charset(self, charset: Charset) -> Dialect {
        match (self, charset) {
            (Dialect::MySql(modes), Charset::Latin1) => Dialect::MySql(SqlMode(modes.0 | SqlMode::LATIN1.0)),
            _ => self,
        }
    }

    /// The collation of literals; `None`: byte order.
    #[must_use]
    pub fn collation(self) -> Option<Collation> {
        let Dialect::MySql(SqlMode(modes)) = self else { return None };
        Collation::from_id((modes >> SqlMode::COLLATION_SHIFT) as u16)
    }

    /// Only the modes that nodes of feature level 0 know. They take a mark with any other for an ordinary comment.
    #[must_use]
    pub fn at_level_0(self) -> Dialect {
        let Dialect::MySql(SqlMode(modes)) = self else { return self };
        let known = SqlMode::PIPES_AS_CONCAT.0 | SqlMode::ONLY_FULL_GROUP_BY.0 | SqlMode::NO_BACKSLASH_ESCAPES.0;
        Dialect::MySql(SqlMode(modes & known))
    }

    pub(crate) fn is_mysql(self) -> bool {
        matches!(self, Dialect::MySql(_))
    }

    /// The part of it that affects casts.
    #[doc(hidden)]
    #[must_use]
    pub fn casts(self) -> CastDialect {
        let flags = [
            (self.is_mysql(), CastDialect::MYSQL),
            (self.has(SqlMode::CONVERSIONS), CastDialect::CONVERSIONS),
            (self.has(SqlMode::NO_ZERO_DATE), CastDialect::NO_ZERO_DATE),
            (self.has(SqlMode::TIMESTAMP_ZONES), CastDialect::TIMESTAMP_ZONES),
        ];
        flags.into_iter().filter(|(is_on, _)| *is_on).fold(CastDialect::default(), |all, (_, flag)| all.with(flag))
    }

    /// The flags of `sql_mode` that it has.
    #[doc(hidden)]
    #[must_use]
    pub fn sql_mode_flags(self) -> Vec<&'static str> {
        let is_flag = |name: &str| !name.starts_with(|first: char| first.is_ascii_lowercase());
        SqlMode::NAMES.iter().filter(|(name, mode)| is_flag(name) && self.has(*mode)).map(|(name, _)| *name).collect()
    }

    /// Whether `mysql_column_types` is on.
    #[must_use]
    pub fn has_mysql_column_types(self) -> bool {
        self.has(SqlMode::COLUMN_TYPES)
    }

    /// Whether it is MySQL's with a mode.
    pub(crate) fn has(self, mode: SqlMode) -> bool {
        matches!(self, Dialect::MySql(modes) if modes.0 & mode.0 != 0)
    }

    /// The tokens of a text, white space and comments left out. An expression that has a dialect of its own becomes the argument of a call.
    pub(crate) fn read(self, tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
        let mut read: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
        // The dialects of the calls that are open, and how many parentheses are.
        let (mut calls, mut depth): (Vec<(Dialect, usize)>, usize) = (vec![], 0);
        for mut token in tokens {
            let span = token.span;
            let own = calls.last().map_or(self, |(dialect, _)| *dialect);
            match &token.token {
                Token::Whitespace(Whitespace::MultiLineComment(comment)) => {
                    if let Some(dialect) = Dialect::of_comment(comment) {
                        let name = Token::make_word(&dialect.call(), Some('"'));
                        read.extend([name, Token::LParen].map(|token| TokenWithSpan { token, span }));
                        calls.push((dialect, depth));
                    }
                    continue;
                }
                Token::Whitespace(_) => continue,
                Token::StringConcat if own.is_mysql() && !own.has(SqlMode::PIPES_AS_CONCAT) => {
                    let word = Word { value: "||".to_owned(), quote_style: None, keyword: Keyword::OR };
                    token.token = Token::Word(word);
                }
                Token::SemiColon => {
                    let span = read.last().map_or(span, |last| last.span);
                    read.extend(calls.drain(..).map(|_| TokenWithSpan { token: Token::RParen, span }));
                }
                Token::LParen => depth += 1,
                Token::RParen => {
                    while calls.last().is_some_and(|(_, open)| *open == depth) {
                        calls.pop();
                        // The text of the expression must not include the parenthesis after it.
                        let span = read.last().map_or(span, |last| last.span);
                        read.push(TokenWithSpan { token: Token::RParen, span });
                    }
                    depth = depth.saturating_sub(1);
                }
                _ => {}
            }
            read.push(token);
        }
        let end = read.last().map_or_else(sqlparser::tokenizer::Span::empty, |token| token.span);
        read.extend(calls.iter().map(|_| TokenWithSpan { token: Token::RParen, span: end }));
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_names_its_dialect() {
        let ansi = Dialect::mysql("ANSI,STRICT_TRANS_TABLES");
        assert_eq!(ansi.mark(), "/* dialect: mysql PIPES_AS_CONCAT ONLY_FULL_GROUP_BY */");
        assert_eq!(Dialect::of(&format!("{}SELECT 1", ansi.mark())), (ansi, "SELECT 1"));
        assert_eq!(Dialect::of("SELECT 1"), (Dialect::Stoa, "SELECT 1"));
        let newer = ansi.with_variables(|_| true).with_collation(Some(Collation::NOCASE));
        assert_eq!((Dialect::of(&newer.mark()).0, newer.at_level_0()), (newer, ansi));
        assert_eq!(Dialect::Stoa.mark(), "");
        for other in ["/* dialect: mysqlx */", "/* dialect: mysql and so on */ 1", "/* dialect: mysql", "/* note */"] {
            assert_eq!(Dialect::of(other), (Dialect::Stoa, other));
        }
    }

    #[test]
    fn an_expression_has_a_dialect_of_its_own() {
        let read = |text: &str| {
            let tokens = crate::rewrite::tokenize(text).unwrap();
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        let inner = "SELECT (/* dialect: mysql */a || (b)) || c";
        assert_eq!(read(inner), "SELECT ( \"$dialect: mysql\" ( a || ( b ) ) ) || c");
        assert_eq!(read("/* dialect: mysql PIPES_AS_CONCAT */a || b"), "\"$dialect: mysql PIPES_AS_CONCAT\" ( a || b )");
        assert_eq!(read("/* dialect: stoa */ a || b"), "a || b");
    }
}
