//! Texts in MySQL's dialect: what is a string, a name or a comment there is written so that Stoa reads the same.
//!
//! Drivers put values into texts themselves, and write a quote within as `\'`. A lexer that takes the backslash for a character would end
//! the string there, and run the rest of the value as SQL. So a text is read by MySQL's rules once, where it comes in; from then on quotes
//! have one meaning. What operators and functions mean is the binder's business ([`crate::Dialect`]). Invariants:
//! - A string becomes one string with the same value, whatever it holds, and nothing else becomes a string.
//! - A text that MySQL could not read is an error.
//! - Lines stay lines, so that errors name the place.

mod hints;
mod lexer;
mod programs;
mod tokens;
mod write;

use std::borrow::Cow;
use std::ops::Range;

use stoa_plan::types::Charset;

use crate::SqlError;
pub use programs::ProgramKind;
pub(crate) use programs::single_return;
pub use tokens::MySqlSource;

/// How quotes are read; the session's `sql_mode` has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quoting {
    /// `ANSI_QUOTES`: a text in double quotes is a name.
    pub ansi_quotes: bool,
    /// `NO_BACKSLASH_ESCAPES`: a backslash is an ordinary character.
    pub plain_backslashes: bool,
}

/// The settings of a session that the lexer needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// How quotes are read.
    pub quoting: Quoting,
    /// The announced version, such as 50799. The content of `/*!50799 ... */` and of older numbers counts.
    pub version: u32,
    /// The character set from which the text was converted to UTF-8.
    pub charset: Charset,
}

/// A statement in MySQL's dialect.
#[derive(Clone, Debug, PartialEq)]
pub struct MySqlStatement<'a> {
    /// The text that it is of.
    text: &'a [u8],
    /// Its parts.
    pub parts: Vec<MySqlPart<'a>>,
}

/// A part of a statement, and where it stands.
#[derive(Clone, Debug, PartialEq)]
pub struct MySqlPart<'a> {
    /// What it is.
    pub token: MySqlToken<'a>,
    place: Range<usize>,
}

/// What a part of a statement is.
#[derive(Clone, Debug, PartialEq)]
pub enum MySqlToken<'a> {
    /// A word without quotes.
    Word(&'a str),
    /// A name in quotes.
    Name(Cow<'a, str>),
    /// A string.
    Text(Cow<'a, str>),
    /// A string of bytes: `X'00'`, `0x00`, `_binary '...'`.
    Bytes(Vec<u8>),
    /// A number.
    Number(&'a str),
    /// `@@scope.name`; the scope may be empty.
    System {
        /// `session`, `global` or nothing.
        scope: &'a str,
        /// Its name.
        name: &'a str,
    },
    /// `@name`.
    User(Cow<'a, str>),
    /// `name()`, for a function whose value is the session's.
    Function(&'a str),
    /// A character of an operator, a parenthesis, `?`, ...
    Symbol(u8),
}

impl MySqlToken<'_> {
    /// Whether it is a word, in whatever case.
    #[must_use]
    #[inline]
    pub fn is(&self, word: &str) -> bool {
        matches!(self, MySqlToken::Word(found) if found.eq_ignore_ascii_case(word))
    }
}

/// Functions without arguments whose value is the session's.
const OF_SESSION: [&str; 12] = [
    "aggregator_id",
    "connection_id",
    "current_user",
    "database",
    "found_rows",
    "last_insert_id",
    "row_count",
    "schema",
    "session_user",
    "system_user",
    "user",
    "version",
];

/// The statements of a text, taken apart at semicolons. A stored program is reduced to its kind and name, unless it is
/// a function whose body is one RETURN.
///
/// # Errors
/// If a string, name or comment does not end, or a name is not UTF-8.
pub fn mysql_statements(text: &[u8], quoting: Quoting) -> Result<Vec<MySqlStatement<'_>>, SqlError> {
    read_mysql(text, Reading { quoting, version: 50_799, charset: Charset::Utf8 })
}

/// As [`mysql_statements`], with all settings of a session.
///
/// # Errors
/// As [`mysql_statements`].
pub fn read_mysql(text: &[u8], reading: Reading) -> Result<Vec<MySqlStatement<'_>>, SqlError> {
    let mut statements = vec![];
    let mut parts: Vec<MySqlPart<'_>> = Vec::with_capacity((text.len() / 2).min(64));
    let mut lexer = lexer::Lexer::new(text, reading);
    while let Some(part) = lexer.next(&parts)? {
        if matches!(part.token, MySqlToken::Symbol(b')'))
            && let Some(name) = session_function(&parts)
        {
            parts.pop();
            if let Some(function) = parts.last_mut() {
                function.token = MySqlToken::Function(name);
                function.place.end = part.place.end;
            }
            continue;
        }
        if matches!(part.token, MySqlToken::Word(_)) && (is_select_hint(&part.token, &parts) || is_dml_hint(&part.token, &parts))
        {
            continue;
        }
        match (&part.token, parts.last_mut()) {
            (MySqlToken::Symbol(b';'), _) => {
                let parts = without_index_hints(std::mem::take(&mut parts));
                statements.extend((!parts.is_empty()).then_some(MySqlStatement { text, parts }));
            }
            // Strings next to each other are one.
            (MySqlToken::Text(more), Some(MySqlPart { token: MySqlToken::Text(before), place })) => {
                before.to_mut().push_str(more);
                place.end = part.place.end;
            }
            (word, Some(before)) if word.is("DISTINCTROW") && before.token.is("SELECT") => {
                parts.push(MySqlPart { token: MySqlToken::Word("DISTINCT"), place: part.place });
            }
            _ => parts.push(part),
        }
    }
    let parts = without_index_hints(parts);
    statements.extend((!parts.is_empty()).then_some(MySqlStatement { text, parts }));
    programs::without_bodies(statements)
}

/// The parts without `USE INDEX (a, b)` and its like, which change no result.
fn without_index_hints(mut parts: Vec<MySqlPart<'_>>) -> Vec<MySqlPart<'_>> {
    let is = |part: &MySqlPart<'_>, words: &[&str]| words.iter().any(|word| part.token.is(word));
    let mut at = 0;
    while at + 2 < parts.len() {
        let is_short_word = matches!(parts[at + 1].token, MySqlToken::Word(word) if matches!(word.len(), 3 | 5));
        let begins = is_short_word && is(&parts[at + 1], &["INDEX", "KEY"]) && is(&parts[at], &["USE", "FORCE", "IGNORE"]);
        let behind = &parts[at + 2..];
        let open = begins.then(|| behind.iter().position(|part| !is(part, &["FOR", "JOIN", "ORDER", "GROUP", "BY"])));
        let open = open.flatten().filter(|open| behind[*open].token == MySqlToken::Symbol(b'('));
        let close = open.and_then(|_| behind.iter().position(|part| part.token == MySqlToken::Symbol(b')')));
        match close {
            Some(close) => drop(parts.drain(at..at + 3 + close)),
            None => at += 1,
        }
    }
    parts
}

/// Words behind SELECT that are about how it runs, not about its rows.
fn is_hint(token: &MySqlToken<'_>) -> bool {
    const HINTS: [&str; 8] = [
        "SQL_NO_CACHE",
        "SQL_CACHE",
        "SQL_CALC_FOUND_ROWS",
        "SQL_SMALL_RESULT",
        "SQL_BIG_RESULT",
        "SQL_BUFFER_RESULT",
        "HIGH_PRIORITY",
        "STRAIGHT_JOIN",
    ];
    matches!(token, MySqlToken::Word(word) if word.len() > 8) && HINTS.iter().any(|hint| token.is(hint))
}

/// The parser needs `SQL_CALC_FOUND_ROWS` of the outermost SELECT.
fn is_select_hint(token: &MySqlToken<'_>, parts: &[MySqlPart<'_>]) -> bool {
    is_hint(token) && follows_select(parts) && !(token.is("SQL_CALC_FOUND_ROWS") && parts.len() <= 2)
}

/// Modifiers of UPDATE and DELETE that only affect MyISAM's locks and indexes.
fn is_dml_hint(token: &MySqlToken<'_>, parts: &[MySqlPart<'_>]) -> bool {
    let [MySqlPart { token: verb, .. }] = parts else { return false };
    if token.is("LOW_PRIORITY") { verb.is("UPDATE") || verb.is("DELETE") } else { token.is("QUICK") && verb.is("DELETE") }
}

fn follows_select(parts: &[MySqlPart<'_>]) -> bool {
    let before = parts.iter().rev().find(|part| !part.token.is("DISTINCT") && !part.token.is("ALL") && !is_hint(&part.token));
    before.is_some_and(|part| part.token.is("SELECT"))
}

/// The function that a closing parenthesis behind these parts would call.
fn session_function<'a>(parts: &[MySqlPart<'a>]) -> Option<&'a str> {
    let [before @ .., MySqlPart { token: MySqlToken::Word(name), .. }, MySqlPart { token: MySqlToken::Symbol(b'('), .. }] = parts
    else {
        return None;
    };
    let of_other = before.last().is_some_and(|part| part.token == MySqlToken::Symbol(b'.'));
    (!of_other && OF_SESSION.iter().any(|known| known.eq_ignore_ascii_case(name))).then_some(*name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use sqlparser::tokenizer::Token;

    use super::*;
    use crate::rewrite::tokenize;

    /// A text in Stoa's dialect, with the value 7 for every variable.
    fn sql_with(text: impl AsRef<[u8]>, quoting: Quoting) -> Result<String, SqlError> {
        let value = &mut |_: &MySqlToken<'_>| Ok::<_, SqlError>("7".to_owned());
        let statements = mysql_statements(text.as_ref(), quoting)?;
        let texts = statements.iter().map(|one| one.sql(0..one.parts.len(), value)).collect::<Result<Vec<_>, _>>()?;
        Ok(texts.join(";"))
    }

    fn sql(text: impl AsRef<[u8]>) -> String {
        sql_with(text, Quoting::default()).unwrap().trim().to_owned()
    }

    #[test]
    fn quotes_and_backslashes_are_read_as_mysql_does() {
        for (text, expected) in [
            (r"'O\'Brien\\'", r"'O''Brien\'"),
            (r"'\' OR 1=1 -- '", "''' OR 1=1 -- '"),
            (r#""say \"it's\"""#, r#"'say "it''s"'"#),
            (r"'a\nb\%c\_\x'", "'a\nb\\%c\\_x'"),
            ("'a' 'b'", "'ab'"),
            ("SELECT 1 AS \"one\", `a``b`", "SELECT 1 AS `one`, `a``b`"),
            ("5--1", "5- -1"),
            ("5 -- 1", "5"),
            ("1 # one\n+ 2", "1      \n+ 2"),
            ("/*!40101 SET */ x /*!80000 y */ /* z */", "SET    x"),
            ("/*!99999 SORT KEY */", "SORT KEY"),
            ("_binary'\\0a'", "X'0061'"),
            ("0xFF, x'00', N'n', _utf8mb4'u'", "X'FF', X'00', 'n', 'u'"),
            ("2024_Sales.a", "`2024_sales`.a"),
            ("e'\\'x'", "e '''x'"),
            ("\\N", "NULL"),
            ("SELECT a :> INT, b->c : > d", "SELECT a :: INT, b->c : > d"),
            ("SELECT $$", "SELECT `$$`"),
            (
                "SELECT /*!40001 SQL_NO_CACHE */ a, high_priority FROM t",
                "SELECT                          a, high_priority FROM t",
            ),
            (
                "SELECT a FROM t USE INDEX (a, `b`) JOIN u FORCE KEY FOR JOIN (c) ON 1",
                "SELECT a FROM t                    JOIN u                        ON 1",
            ),
            ("DROP INDEX use", "DROP INDEX use"),
            ("SELECT `use` FROM t", "SELECT `use` FROM t"),
        ] {
            assert_eq!(sql(text), expected, "{text}");
        }
    }

    #[test]
    fn variables_and_functions_are_shown_under_their_text() {
        assert_eq!(sql("SELECT @@session.sql_mode"), "SELECT 7 AS `@@session.sql_mode`");
        assert_eq!(sql("SELECT DATABASE(), @x + 1 FROM t"), "SELECT 7 AS `DATABASE()`, 7 + 1 FROM t");
        assert_eq!(sql("SELECT concat(@@x, user())"), "SELECT concat(7, 7)");
        assert_eq!(sql("CREATE USER 'ada'@'%'"), "CREATE USER 'ada'@'%'");
        assert_eq!(sql("SELECT a,b,c INTO @a,@b,@c FROM t"), "SELECT a,b,c INTO 7,7,7 FROM t");
        assert_eq!(sql("SELECT @@x AS y, t.user()"), "SELECT 7 AS y, t.user()");
    }

    #[test]
    fn the_mode_of_the_session_counts() {
        let ansi = Quoting { ansi_quotes: true, plain_backslashes: true };
        assert_eq!(sql_with(r#"SELECT "a" = 'b\'"#, ansi).unwrap(), r"SELECT `a` = 'b\'");
    }

    #[test]
    fn texts_that_do_not_end_are_errors() {
        for (text, what) in [
            ("SELECT 'a", "missing closing ' at line 1, column 8"),
            ("\n'a\\'", "missing closing ' at line 2, column 1"),
            ("'a\\", "missing closing"),
            ("`a", "missing closing `"),
            ("/* a", "unterminated comment"),
            ("/*!40101 a", "unterminated comment"),
            ("\\x", "unexpected backslash outside a string"),
            ("@@", "expected a variable name"),
        ] {
            let error = sql_with(text, Quoting::default()).unwrap_err().to_string();
            assert!(error.contains(what), "{text}: {error}");
        }
        assert!(sql_with(b"`\xff`", Quoting::default()).unwrap_err().to_string().contains("not UTF-8"));
        assert_eq!(sql(b"'\xff'"), "X'FF'");
        assert_eq!(sql(b"_binary '\xff'"), "X'FF'");
    }

    /// As drivers write a value into a text.
    fn escaped(value: &str, quote: char) -> String {
        let escape = |c: char| match c {
            '\0' => "\\0".to_owned(),
            '\n' => "\\n".to_owned(),
            '\\' | '\'' | '"' => format!("\\{c}"),
            other => other.to_string(),
        };
        format!("{quote}{}{quote}", value.chars().map(escape).collect::<String>())
    }

    proptest! {
        /// Whatever a value holds, and whatever stands before it, it is one string.
        #[test]
        fn a_value_stays_one_string(value in "[ab'\"\\\\`\\-#/*;\0\n$%é ]{0,12}", before in "(e|q|u&|n|_x|x1|=|\\(|)", double in any::<bool>()) {
            let quote = if double { '"' } else { '\'' };
            let text = sql(format!("SELECT {before}{} , 1", escaped(&value, quote)));
            let tokens = tokenize(&text).unwrap();
            let strings: Vec<&String> = tokens.iter().filter_map(|token| match &token.token {
                Token::SingleQuotedString(text) => Some(text),
                _ => None,
            }).collect();
            prop_assert_eq!(strings, [&value], "{}", text);
            prop_assert!(tokens.iter().any(|token| token.token == Token::Comma), "{}", text);
        }

        #[test]
        fn any_bytes_are_a_text_or_an_error(text in prop::collection::vec(prop::sample::select(b"a'\"`\\-# /*!;@$x0e.5\n\xff(),".to_vec()), 0..30)) {
            if let Ok(text) = sql_with(&text, Quoting::default()) {
                let _ = tokenize(&text);
            }
        }
    }
}
