//! Editing of one statement: when it is complete, and what Tab offers.

use rustyline::completion::Completer;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Context, Helper, Highlighter, Hinter};

use crate::connection::Connection;
use crate::help;
use crate::statements::ends_statement;

const KEYWORDS: &[&str] = &[
    "ALL",
    "AND",
    "AS",
    "ASC",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "COUNT",
    "CREATE",
    "CROSS JOIN",
    "CUBE",
    "DESC",
    "DESCRIBE",
    "DISTINCT",
    "DROP",
    "ELSE",
    "END",
    "EXCEPT",
    "EXISTS",
    "EXPLAIN",
    "EXPLAIN ANALYZE",
    "FROM",
    "FULL JOIN",
    "GROUP BY",
    "GROUPING SETS",
    "HAVING",
    "IN",
    "INNER JOIN",
    "INSERT INTO",
    "INTERSECT",
    "INTERVAL",
    "IS NOT NULL",
    "IS NULL",
    "JOIN",
    "LEFT JOIN",
    "LIKE",
    "LIMIT",
    "NOT",
    "NULL",
    "NULLS FIRST",
    "NULLS LAST",
    "OFFSET",
    "ON",
    "OR",
    "ORDER BY",
    "PROFILE",
    "REFERENCE TABLE",
    "RIGHT JOIN",
    "ROLLUP",
    "SELECT",
    "SHARD KEY",
    "SHOW TABLES",
    "SORT KEY",
    "TABLE",
    "THEN",
    "UNION",
    "UNION ALL",
    "USING",
    "VALUES",
    "VIEW",
    "WHEN",
    "WHERE",
    "WITH",
];

/// Editing help over the names that the engine knows.
#[derive(Helper, Highlighter, Hinter)]
pub(super) struct Input<'a> {
    connection: &'a Connection,
}

impl<'a> Input<'a> {
    pub(super) fn new(connection: &'a Connection) -> Input<'a> {
        Input { connection }
    }
}

impl Completer for Input<'_> {
    type Candidate = String;

    fn complete(&self, line: &str, position: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..position].rfind(|c: char| !c.is_alphanumeric() && c != '_').map_or(0, |i| i + 1);
        Ok((start, candidates(&line[start..position], &self.connection.names())))
    }
}

/// Names and keywords that start with `word`; keywords in the case that the user types.
fn candidates(word: &str, names: &[String]) -> Vec<String> {
    if word.is_empty() {
        return names.to_vec();
    }
    let starts = |name: &str| name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    let lower = word.chars().all(|c| !c.is_uppercase());
    let keywords = KEYWORDS.iter().filter(|k| starts(k)).map(|k| if lower { k.to_lowercase() } else { (*k).to_owned() });
    names.iter().filter(|n| starts(n)).cloned().chain(keywords).collect()
}

impl Validator for Input<'_> {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let text = context.input().trim();
        let is_command = text.starts_with('\\') || is_exit(text) || help::is_command(text.as_bytes());
        let complete = text.is_empty() || is_command || ends_statement(text);
        Ok(if complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

/// Whether a line asks to leave the shell.
pub(super) fn is_exit(line: &str) -> bool {
    let word = line.trim_end_matches(';').trim_end();
    ["exit", "quit", "\\q", "\\quit"].iter().any(|known| word.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completion_knows_names_and_keywords() {
        let names = vec!["lineitem".to_owned(), "orders".to_owned()];
        assert_eq!(candidates("line", &names), ["lineitem"]);
        assert_eq!(candidates("OR", &names), ["orders", "OR", "ORDER BY"]);
        assert!(candidates("sel", &names).contains(&"select".to_owned()));
        assert!(candidates("é", &names).is_empty());
    }
}
