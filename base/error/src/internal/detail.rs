//! The table, column, row and key of an error, and the codec of their message: `[context: ]table 't'[, column 'c'][, row 1]: problem`.
//!
//! Messages do not escape names. A name that contains one of these separators, quote included, is read as a shorter name.

use std::fmt;

const COLUMN: &str = "', column '";
const EXISTS: &str = "' already exists";
const MISSING: &str = "' does not exist";

/// The number of colons that may end the place. The rest of a message can quote a value of any length.
const MAX_COLONS: usize = 16;

/// What is wrong with a table, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorDetail<'a> {
    /// Where it is.
    pub place: Place<'a>,
    /// What it is.
    pub problem: Problem<'a>,
}

/// Where an error is. A column or a row is shown only with a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place<'a> {
    /// What precedes the table, such as the name of a file. It may be empty.
    pub context: &'a str,
    /// The key of the table.
    pub table: Option<&'a str>,
    /// The name of the column.
    pub column: Option<&'a str>,
    /// The row of the input.
    pub row: Option<Row<'a>>,
}

/// A row of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'a> {
    /// What the input calls a row, in one word, such as `line`.
    pub unit: &'a str,
    /// Its number.
    pub number: u64,
}

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem<'a> {
    /// Another row has the same unique key.
    DuplicateKey {
        /// The name of the key.
        key: &'a str,
        /// Its values, separated by commas.
        values: &'a str,
    },
    /// The table already has a part of this name.
    Exists(Part, &'a str),
    /// The table has no part of this name.
    Missing(Part, &'a str),
    /// Anything else, in words.
    Other(&'a str),
}

/// A named part of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A column.
    Column,
    /// An index.
    Index,
    /// A unique key.
    Key,
    /// A foreign key.
    ForeignKey,
}

impl Part {
    const ALL: [Part; 4] = [Part::Column, Part::Index, Part::Key, Part::ForeignKey];

    fn noun(self) -> &'static str {
        match self {
            Part::Column => "column",
            Part::Index => "index",
            Part::Key => "key",
            Part::ForeignKey => "foreign key",
        }
    }
}

impl<'a> Place<'a> {
    /// A table.
    #[must_use]
    pub fn table(name: &'a str) -> Self {
        Place { table: Some(name), ..Place::default() }
    }

    /// A column of the table.
    #[must_use]
    pub fn column(self, name: &'a str) -> Self {
        Place { column: Some(name), ..self }
    }

    /// A row of the input.
    #[must_use]
    pub fn row(self, unit: &'a str, number: u64) -> Self {
        Place { row: Some(Row { unit, number }), ..self }
    }

    /// The message of a problem here.
    #[must_use]
    pub fn message(self, problem: Problem<'_>) -> String {
        ErrorDetail { place: self, problem }.to_string()
    }

    /// `None` unless the text ends with a table and what belongs to it.
    fn parse(text: &'a str) -> Option<Self> {
        let (names, row) = match text.strip_suffix('\'') {
            Some(names) => (names, None),
            None => text.rsplit_once("', ").and_then(|(names, row)| Some((names, Some(Row::parse(row)?))))?,
        };
        let (context, names) =
            names.strip_prefix("table '").map(|names| ("", names)).or_else(|| names.split_once(": table '"))?;
        let (table, column) = names.split_once(COLUMN).map_or((names, None), |(table, column)| (table, Some(column)));
        Some(Place { context, table: Some(table), column, row })
    }
}

impl<'a> Row<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (unit, number) = text.split_once(' ')?;
        Some(Row { unit, number: number.parse().ok()? })
    }
}

impl<'a> Problem<'a> {
    fn parse(text: &'a str) -> Self {
        let of_part = |part: Part| {
            let quoted = text.strip_prefix(part.noun())?.strip_prefix(" '")?;
            let exists = quoted.rsplit_once(EXISTS).map(|(name, _)| Problem::Exists(part, name));
            exists.or_else(|| quoted.rsplit_once(MISSING).map(|(name, _)| Problem::Missing(part, name)))
        };
        Part::ALL.into_iter().find_map(of_part).unwrap_or(Problem::Other(text))
    }
}

impl<'a> ErrorDetail<'a> {
    /// The detail in the message of any error but a duplicate key, if it names a table.
    #[must_use]
    pub fn parse(message: &'a str) -> Option<Self> {
        message.match_indices(": ").take(MAX_COLONS).find_map(|(at, colon)| {
            Some(ErrorDetail { place: Place::parse(&message[..at])?, problem: Problem::parse(&message[at + colon.len()..]) })
        })
    }

    /// The detail in the message of a [`crate::FailureKind::DuplicateKey`]. Its place may have only a context.
    #[must_use]
    pub fn parse_duplicate(message: &'a str) -> Option<Self> {
        // Leaves of release 74246764 send the second form.
        let (place, rest) = message.split_once(": duplicate key ").or_else(|| message.split_once(": there is a row with "))?;
        let (key, values) = rest.rsplit_once(") already")?.0.split_once(" (")?;
        let place = Place::parse(place).unwrap_or(Place { context: place, ..Place::default() });
        Some(ErrorDetail { place, problem: Problem::DuplicateKey { key, values } })
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.context)?;
        let Some(table) = self.table else { return Ok(()) };
        write!(f, "{}table '{table}", if self.context.is_empty() { "" } else { ": " })?;
        if let Some(column) = self.column {
            write!(f, "{COLUMN}{column}")?;
        }
        match self.row {
            Some(Row { unit, number }) => write!(f, "', {unit} {number}"),
            None => f.write_str("'"),
        }
    }
}

impl fmt::Display for ErrorDetail<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.place)?;
        match self.problem {
            Problem::DuplicateKey { key, values } => write!(f, "duplicate key {key} ({values}) already exists"),
            Problem::Exists(part, name) => write!(f, "{} '{name}{EXISTS}", part.noun()),
            Problem::Missing(part, name) => write!(f, "{} '{name}{MISSING}", part.noun()),
            Problem::Other(what) => f.write_str(what),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIECES: [&str; 14] = ["", "a", "'", " ", ",", ":", "(", ")", "é", "\n", "\u{2}", "row 1", "column ", "table '"];

    /// Every sequence of up to three pieces.
    fn names() -> Vec<String> {
        let pairs: Vec<String> = PIECES.iter().flat_map(|first| PIECES.map(|second| [*first, second].concat())).collect();
        pairs.iter().flat_map(|pair| PIECES.map(|last| [pair.as_str(), last].concat())).collect()
    }

    fn places(name: &str) -> [Place<'_>; 5] {
        let table = Place::table(name);
        [
            table,
            table.column(name),
            table.row("row", 7),
            table.column(name).row("line", u64::MAX),
            Place { context: "C:\\a: b.csv", ..table.column("c").row("record", 0) },
        ]
    }

    #[test]
    fn details_survive_their_message() {
        for name in names() {
            // Messages do not escape names, so a quote before a colon can end the place.
            let is_ambiguous = format!("'{name}").contains("': ");
            for place in places(&name) {
                let parts = Part::ALL.into_iter().flat_map(|part| [Problem::Exists(part, &name), Problem::Missing(part, &name)]);
                for problem in parts.chain([Problem::Other("'a': b', row 2: c")]) {
                    let message = place.message(problem);
                    let parsed = ErrorDetail::parse(&message).unwrap();
                    assert_eq!(parsed.to_string(), message);
                    assert!(is_ambiguous || parsed == ErrorDetail { place, problem }, "{message:?} {parsed:?}");
                }
            }
        }
    }

    #[test]
    fn duplicate_keys_survive_their_message() {
        for name in names() {
            let key = if name.contains(" (") { "PRIMARY" } else { &name };
            for place in places(&name).into_iter().chain([Place { context: "file 'a', line 2", ..Place::default() }]) {
                let detail = ErrorDetail { place, problem: Problem::DuplicateKey { key, values: &name } };
                assert_eq!(ErrorDetail::parse_duplicate(&detail.to_string()), Some(detail));
            }
        }
    }

    #[test]
    fn messages_keep_their_released_spelling() {
        let (table, duplicate) = (Place::table("t"), Problem::DuplicateKey { key: "PRIMARY", values: "1, a" });
        let in_file = Place { context: "a.csv", ..table.row("line", 3) };
        assert_eq!(in_file.message(duplicate), "a.csv: table 't', line 3: duplicate key PRIMARY (1, a) already exists");
        assert_eq!(table.column("c").row("row", 1).message(Problem::Other("why")), "table 't', column 'c', row 1: why");
        assert_eq!(table.message(Problem::Missing(Part::ForeignKey, "k")), "table 't': foreign key 'k' does not exist");
        assert_eq!(table.message(Problem::Exists(Part::Index, "i")), "table 't': index 'i' already exists");
        assert_eq!(ErrorDetail::parse("table 't' does not exist: create it"), None);
    }
}
