//! MySQL's wording of common errors, which tools match on in addition to the error code.
//!
//! The code alone selects the phrase. Object names are read from the message, because failures from other nodes carry them nowhere else.
//! A message in an unknown form still gets a phrase, without the name.

use stoa_mysql::ErrorCode;

/// The index or key that a message about a table names.
fn index_name(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("': ")?;
    Some(rest.split_once('\'')?.1.rsplit_once("' ")?.0)
}

/// The text that a MySQL client receives for an error. `database` is the session's current database.
pub(crate) fn mysql_message(code: ErrorCode, message: &str, database: &str) -> String {
    with_names(code, message, database).unwrap_or_else(|| match generic_phrase(code) {
        Some(phrase) => format!("{phrase}: {message}"),
        None => message.to_owned(),
    })
}

fn generic_phrase(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::Syntax => "You have an error in your SQL syntax",
        ErrorCode::NoSuchTable => "Table doesn't exist",
        ErrorCode::UnknownColumn => "Unknown column",
        ErrorCode::UnknownDatabase => "Unknown database",
        ErrorCode::DuplicateKey => "Duplicate entry",
        ErrorCode::NotNull => "Column cannot be null",
        ErrorCode::TableAccessDenied => "Access denied",
        ErrorCode::Deadlock => "Deadlock found when trying to get lock; try restarting transaction",
        ErrorCode::Interrupted => "Query execution was interrupted",
        ErrorCode::SeveralRows => "Subquery returns more than 1 row",
        ErrorCode::ValueCount => "Column count doesn't match value count",
        _ => return None,
    })
}

fn with_names(code: ErrorCode, message: &str, database: &str) -> Option<String> {
    let kind = match code {
        ErrorCode::DuplicateKey => return duplicate_entry(message),
        ErrorCode::IndexExists => return Some(format!("Duplicate key name '{}': {message}", index_name(message)?)),
        ErrorCode::UnknownIndex => {
            return Some(format!("Can't DROP '{}'; check that column/key exists", index_name(message)?));
        }
        ErrorCode::NoSuchTable | ErrorCode::TableExists => "",
        ErrorCode::UnknownDatabase | ErrorCode::DatabaseExists => "database ",
        _ => "column ",
    };
    let (before, quoted) = message.split_once(&format!("{kind}'"))?;
    let (name, after) = split_at_closing_quote(quoted)?;
    let phrase = match code {
        // The first name is that of the view, not of the missing table.
        ErrorCode::NoSuchTable if before == "in view " => return None,
        // A table of this name can exist: the statement needs a view, or an entry in FROM.
        ErrorCode::NoSuchTable if before == "view " || after.starts_with(" does not exist in FROM") => {
            return Some(format!("Unknown table '{name}': {message}"));
        }
        ErrorCode::NoSuchTable if name.contains('.') => format!("Table '{name}' doesn't exist"),
        ErrorCode::NoSuchTable => format!("Table '{database}.{name}' doesn't exist"),
        ErrorCode::TableExists => format!("Table '{name}' already exists"),
        ErrorCode::UnknownDatabase => format!("Unknown database '{name}'"),
        ErrorCode::DatabaseExists => format!("Can't create database '{name}'; database exists"),
        ErrorCode::UnknownColumn => format!("Unknown column '{name}' in 'field list'"),
        ErrorCode::AmbiguousColumn => format!("Column '{name}' in field list is ambiguous"),
        ErrorCode::ColumnExists => format!("Duplicate column name '{name}'"),
        ErrorCode::NotNull => format!("Column '{name}' cannot be null"),
        ErrorCode::TooLong => format!("Data too long for column '{name}'"),
        ErrorCode::OutOfRange => format!("Out of range value for column '{name}'"),
        _ => return None,
    };
    // The phrase replaces a leading clause that says the same, and keeps the hint and the position.
    let rest = [" does not exist", " already exists", " is ambiguous"].iter().find_map(|clause| after.strip_prefix(clause));
    Some(match rest {
        Some(rest) if !before.contains('\'') => format!("{phrase}{rest}"),
        // dlt takes any message with "does not exist" for a missing table, so a missing column must not repeat the clause.
        Some(rest) if before.ends_with(": ") => format!("{phrase} ({}){rest}", before.trim_end_matches(": ")),
        _ => format!("{phrase}: {message}"),
    })
}

/// Messages do not escape apostrophes in names, so the closing quote is the first one that ends a word.
fn split_at_closing_quote(text: &str) -> Option<(&str, &str)> {
    text.match_indices('\'')
        .map(|(at, _)| (&text[..at], &text[at + 1..]))
        .find(|(_, after)| after.is_empty() || after.starts_with([' ', ',', ':', ';', ')']))
}

fn duplicate_entry(message: &str) -> Option<String> {
    // Leaves of release 74246764 send the second form.
    let (place, rest) = message.split_once(": duplicate key ").or_else(|| message.split_once(": there is a row with "))?;
    let (key, values) = rest.rsplit_once(") already")?.0.split_once(" (")?;
    Some(format!("Duplicate entry '{values}' for key '{key}' ({place})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_the_previous_release_get_the_phrases() {
        let duplicate = mysql_message(ErrorCode::DuplicateKey, "table 't', row 2: there is a row with PRIMARY (7) already", "d");
        assert_eq!(duplicate, "Duplicate entry '7' for key 'PRIMARY' (table 't', row 2)");
        assert!(mysql_message(ErrorCode::NoSuchTable, "there is no table 't'", "d").starts_with("Table 'd.t' doesn't exist"));
    }

    #[test]
    fn names_can_contain_apostrophes() {
        assert_eq!(mysql_message(ErrorCode::NoSuchTable, "table 'o'b' does not exist", "d"), "Table 'd.o'b' doesn't exist");
        assert_eq!(mysql_message(ErrorCode::TableExists, "'dogs'' already exists", "d"), "Table 'dogs'' already exists");
    }

    #[test]
    fn existing_tables_are_not_reported_as_missing() {
        let column = mysql_message(ErrorCode::UnknownColumn, "table 't': column 'a' does not exist", "d");
        assert_eq!(column, "Unknown column 'a' in 'field list' (table 't')");
        for message in ["view 't' does not exist", "table 't' does not exist in FROM"] {
            assert_eq!(mysql_message(ErrorCode::NoSuchTable, message, "d"), format!("Unknown table 't': {message}"));
        }
    }

    #[test]
    fn other_messages_are_kept() {
        assert_eq!(mysql_message(ErrorCode::TableAccessDenied, "why", "d"), "Access denied: why");
        assert_eq!(mysql_message(ErrorCode::DuplicateKey, "why", "d"), "Duplicate entry: why");
        assert_eq!(mysql_message(ErrorCode::Unknown, "column 'a' does not exist", "d"), "column 'a' does not exist");
    }
}
