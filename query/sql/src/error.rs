//! Errors of this crate: what is wrong and where.

use std::fmt;

use arrow::error::ArrowError;
use sqlparser::parser::ParserError;
use sqlparser::tokenizer;
use stoa_error::internal::Position;
use stoa_error::{Cause, FailureKind};

/// A place in the text: both counted from 1, columns in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Location {
    /// Line.
    pub line: u64,
    /// Column.
    pub column: u64,
}

/// A statement that cannot be parsed or bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlError {
    /// What is wrong, without the place.
    pub message: String,
    /// Where, if known.
    pub location: Option<Location>,
    /// What it is about.
    pub cause: Cause,
    /// [`FailureKind::User`], unless a privilege is missing or the statement was cancelled.
    pub kind: FailureKind,
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match self.location {
            Some(place) => write!(f, "{}", Position(place.line, place.column)),
            None => Ok(()),
        }
    }
}

impl std::error::Error for SqlError {}

impl From<stoa_plan::TypeError> for SqlError {
    fn from(error: stoa_plan::TypeError) -> SqlError {
        SqlError::of_type(error.to_string())
    }
}

impl From<tokenizer::Location> for Location {
    fn from(place: tokenizer::Location) -> Self {
        Location { line: place.line, column: place.column }
    }
}

impl SqlError {
    /// An error without a place.
    #[must_use]
    pub fn new(message: impl Into<String>) -> Self {
        SqlError { message: message.into(), location: None, cause: Cause::Other, kind: FailureKind::User }
    }

    /// An error about a value whose type does not do.
    pub(crate) fn of_type(message: impl Into<String>) -> Self {
        SqlError::new(message).because(Cause::WrongType)
    }

    /// The same with its cause.
    pub(crate) fn because(self, cause: Cause) -> Self {
        SqlError { cause, ..self }
    }

    /// The same at a place.
    pub(crate) fn placed(self, place: tokenizer::Location) -> Self {
        SqlError { location: (place.line > 0).then(|| place.into()), ..self }
    }

    /// An error at a place; line 0 stands for an unknown one.
    pub(crate) fn at(message: impl Into<String>, place: tokenizer::Location) -> Self {
        SqlError::new(message).placed(place)
    }

    /// Something that Stoa does not do (yet).
    pub(crate) fn unsupported(what: impl fmt::Display) -> Self {
        SqlError::new(format!("{what} is not supported")).because(Cause::NotSupported)
    }

    /// The parser's errors end in ` at Line: 1, Column: 2`.
    pub(crate) fn from_parser(error: ParserError) -> Self {
        let syntax = |message: String| SqlError::new(message).because(Cause::Syntax);
        let text = match error {
            ParserError::TokenizerError(text) | ParserError::ParserError(text) => text,
            ParserError::RecursionLimitExceeded => return SqlError::new("the statement is nested too deeply"),
        };
        let text = parser_words(&text);
        let Some((message, place)) = text.rsplit_once(" at Line: ") else { return syntax(lower_first(text)) };
        let parsed = place
            .split_once(", Column: ")
            .and_then(|(line, column)| Some(Location { line: line.trim().parse().ok()?, column: column.trim().parse().ok()? }));
        match parsed {
            Some(location) => {
                let location = (location.line > 0).then_some(location);
                SqlError { location, ..syntax(lower_first(message.trim_end_matches(','))) }
            }
            None => syntax(text),
        }
    }
}

/// The parser's messages, in the words of the others.
fn parser_words(text: &str) -> String {
    if let Some((_, rest)) = text.split_once("o infix parser for token ") {
        let word = rest.split("value: \"").nth(1).and_then(|s| s.split('"').next());
        let found = word.unwrap_or_else(|| rest.split(" at ").next().unwrap_or_default());
        let place = rest.rsplit_once(" at Line").map(|(_, place)| format!(" at Line{place}")).unwrap_or_default();
        return format!("expected an operator, found {found}{place}");
    }
    text.replace("Expected: ", "expected ")
        .replace(", found: EOF", ", found the end of the statement")
        .replace("found: ", "found ")
}

/// An error of a kernel that computed a constant.
pub(crate) fn of_arrow(error: &ArrowError) -> SqlError {
    match stoa_functions::explained(error) {
        Some((cause, what)) => SqlError::new(lower_first(first_line(what))).because(cause),
        None => SqlError::new(lower_first(first_line(&error.to_string()))),
    }
}

/// The candidate that differs least from `name`, if any is near enough to be a slip.
pub(crate) fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let limit = 1 + name.chars().count() / 4;
    candidates.map(|c| (edit_distance(name, c), c)).filter(|(d, _)| *d > 0 && *d <= limit).min().map(|(_, c)| c)
}

/// What an error adds about a name that is not there, if another one is near.
pub(crate) fn did_you_mean<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> String {
    nearest(name, candidates).map(|near| format!("; did you mean '{near}'?")).unwrap_or_default()
}

fn edit_distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    if b.len() > 200 || a.len() > 800 {
        return usize::MAX;
    }
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, ca) in a.chars().enumerate() {
        let mut corner = row[0];
        row[0] = i + 1;
        for (j, cb) in b.iter().enumerate() {
            let replaced = corner + usize::from(ca.to_lowercase().ne(cb.to_lowercase()));
            corner = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(corner + 1);
        }
    }
    row[b.len()]
}

/// What stands in the first line of a message.
fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default().trim()
}

fn lower_first(text: impl AsRef<str>) -> String {
    let text = text.as_ref();
    let mut chars = text.chars();
    match (chars.next(), chars.next()) {
        (Some(first), Some(second)) if first.is_ascii_uppercase() && !second.is_ascii_uppercase() => {
            let mut lowered = first.to_ascii_lowercase().to_string();
            lowered.push_str(&text[first.len_utf8()..]);
            lowered
        }
        _ => text.to_owned(),
    }
}
