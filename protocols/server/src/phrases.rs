//! MySQL's wording of common errors, which tools match on in addition to the error code.
//!
//! The code alone selects the phrase, and the details of the error supply its names. An error without details still gets a phrase.

use stoa_error::internal::{Clause, ErrorDetail, Mention, Object, Problem, Role};
use stoa_mysql::ErrorCode;

/// The text that a MySQL client receives for an error. `database` is the session's current database.
pub(crate) fn mysql_message(code: ErrorCode, message: &str, database: &str) -> String {
    let phrase = of_detail(code, message).or_else(|| of_mention(code, message, database));
    phrase.unwrap_or_else(|| match generic_phrase(code) {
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

/// The phrase for an error about a key, an index or a value of a table.
fn of_detail(code: ErrorCode, message: &str) -> Option<String> {
    let ErrorDetail { place, problem } =
        if code == ErrorCode::DuplicateKey { ErrorDetail::parse_duplicate(message)? } else { ErrorDetail::parse(message)? };
    Some(match (code, problem) {
        (_, Problem::DuplicateKey { key, values }) => {
            // ORMs take the end of the message for the name of the key. Only a load needs to say where its record is.
            let is_load = !place.context.is_empty() || place.row.is_some_and(|row| row.unit == "line");
            format!("Duplicate entry '{values}' for key '{key}'{}", if is_load { format!(" ({place})") } else { String::new() })
        }
        (ErrorCode::IndexExists, Problem::Exists(_, name)) => format!("Duplicate key name '{name}': {message}"),
        (ErrorCode::UnknownIndex, Problem::Missing(_, name)) => format!("Can't DROP '{name}'; check that column/key exists"),
        // A context can name the column of the statement, which takes precedence.
        _ => format!("{}: {message}", column_phrase(code, place.column.filter(|_| place.context.is_empty())?)?),
    })
}

/// The phrase for an error about the first object that it names.
fn of_mention(code: ErrorCode, message: &str, database: &str) -> Option<String> {
    let object = match code {
        ErrorCode::NoSuchTable | ErrorCode::TableExists => Object::Relation,
        ErrorCode::UnknownDatabase | ErrorCode::DatabaseExists => Object::Database,
        _ => Object::Column,
    };
    let Mention { name, role, clause } = Mention::parse(object, message)?;
    let phrase = match code {
        ErrorCode::NoSuchTable if role == Role::EnclosingView => return None,
        ErrorCode::NoSuchTable if role == Role::ViewOrAlias => return Some(format!("Unknown table '{name}': {message}")),
        ErrorCode::NoSuchTable if name.contains('.') => format!("Table '{name}' doesn't exist"),
        ErrorCode::NoSuchTable => format!("Table '{database}.{name}' doesn't exist"),
        ErrorCode::TableExists => format!("Table '{name}' already exists"),
        ErrorCode::UnknownDatabase => format!("Unknown database '{name}'"),
        ErrorCode::DatabaseExists => format!("Can't create database '{name}'; database exists"),
        _ => column_phrase(code, name)?,
    };
    // The phrase replaces a leading clause that says the same, and keeps the hint and the position.
    Some(match clause {
        Some(Clause { within: None, rest }) => format!("{phrase}{rest}"),
        // dlt takes any message with "does not exist" for a missing table, so a missing column must not repeat the clause.
        Some(Clause { within: Some(within), rest }) => format!("{phrase} ({within}){rest}"),
        None => format!("{phrase}: {message}"),
    })
}

fn column_phrase(code: ErrorCode, name: &str) -> Option<String> {
    Some(match code {
        ErrorCode::UnknownColumn => format!("Unknown column '{name}' in 'field list'"),
        ErrorCode::AmbiguousColumn => format!("Column '{name}' in field list is ambiguous"),
        ErrorCode::ColumnExists => format!("Duplicate column name '{name}'"),
        ErrorCode::NotNull => format!("Column '{name}' cannot be null"),
        ErrorCode::TooLong => format!("Data too long for column '{name}'"),
        ErrorCode::OutOfRange => format!("Out of range value for column '{name}'"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_the_previous_release_get_the_phrases() {
        let duplicate = mysql_message(ErrorCode::DuplicateKey, "table 't', row 2: there is a row with PRIMARY (7) already", "d");
        assert_eq!(duplicate, "Duplicate entry '7' for key 'PRIMARY'");
        let loaded = mysql_message(ErrorCode::DuplicateKey, "table 't', line 2: duplicate key PRIMARY (7) already exists", "d");
        assert_eq!(loaded, "Duplicate entry '7' for key 'PRIMARY' (table 't', line 2)");
        assert!(mysql_message(ErrorCode::NoSuchTable, "there is no table 't'", "d").starts_with("Table 'd.t' doesn't exist"));
    }

    #[test]
    fn names_can_contain_apostrophes() {
        assert_eq!(mysql_message(ErrorCode::NoSuchTable, "table 'o'b' does not exist", "d"), "Table 'd.o'b' doesn't exist");
        assert_eq!(mysql_message(ErrorCode::TableExists, "'dogs'' already exists", "d"), "Table 'dogs'' already exists");
        let null = "table 't', column 'dogs' names', row 1: why";
        assert_eq!(mysql_message(ErrorCode::NotNull, null, "d"), format!("Column 'dogs' names' cannot be null: {null}"));
        let index = mysql_message(ErrorCode::UnknownIndex, "table 't': index 'dogs' names' does not exist", "d");
        assert_eq!(index, "Can't DROP 'dogs' names'; check that column/key exists");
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
