//! Runs the statements of a file with `native_types` off and on, and compares the rows that each one leaves in its table.
//!
//! The sessions start in a zone with daylight saving time, and tables are read in another one. Rows are compared as JSON, since CREATE TABLE AS
//! may choose other column types. A statement whose comment says "depends on native_types" runs with the file's own setting in both.

use std::path::{Path, PathBuf};

use libtest_mimic::{Failed, Trial};
use sqllogictest::{Condition, DBOutput, DefaultColumnType, Record, StatementExpect};

use super::{Connection, SHAPES};

const SETTINGS: [&str; 2] = ["SET native_types = OFF", "SET native_types = ON"];
/// Larger tables are compared by this many of their rows.
const MAX_ROWS: usize = 1000;
/// Their values differ between runs, and so do the tables that are derived from them.
const VOLATILE: [&str; 7] = ["rand(", "random(", "uuid(", "uuidv7(", "uuid_short(", "sysdate(", "sample"];

/// By default, only the files that have the affected types run.
pub fn trial(file: PathBuf) -> Trial {
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    let is_affected = ["[]", "STRUCT", "MAP", "TIMESTAMPTZ", "native_types"].iter().any(|word| text.contains(word));
    let name = format!("stored_values::{}", file.file_stem().unwrap_or_default().display());
    Trial::test(name, move || compare(&file)).with_ignored_flag(!is_affected)
}

fn rows(connection: &Connection, sql: &str) -> Result<Vec<String>, stoa::Error> {
    Ok(if let DBOutput::Rows { rows, .. } = connection.output(sql)? { rows.concat() } else { vec![] })
}

fn words(sql: &str) -> Vec<&str> {
    sql.split([' ', '\n', '(', '/', ';']).filter(|word| !word.is_empty()).collect()
}

/// The names of the tables that a statement may write.
fn targets(sql: &str) -> Vec<&str> {
    let words = words(sql);
    let is_target = |at: &usize| matches!(words[..*at], [.., "INTO" | "UPDATE" | "TABLE" | "VIEW"] | [.., "DELETE", "FROM"]);
    (0..words.len()).filter(is_target).map(|at| words[at]).collect()
}

/// `None` if there is no such table.
fn contents(connection: &Connection, table: &str) -> Option<Vec<String>> {
    let zone = rows(connection, "SELECT @@time_zone").ok()?.concat();
    connection.output("SET native_types = ON; SET time_zone = 'Asia/Tokyo'").ok()?;
    let query = format!("SELECT to_json(stored_row)::TEXT FROM {table} AS stored_row ORDER BY 1 LIMIT {MAX_ROWS}");
    let found = rows(connection, &query).ok();
    connection.output(&format!("SET time_zone = '{zone}'")).ok()?;
    // JSON keeps the spelling of a number.
    Some(found?.iter().map(|row| row.replace(".0,", ",").replace(".0]", "]").replace(".0}", "}")).collect())
}

fn applies(condition: &Condition) -> bool {
    let is_own = |label: &str| ["embedded", SHAPES[0].name].contains(&label);
    match condition {
        Condition::OnlyIf { label } => is_own(label),
        Condition::SkipIf { label } => !is_own(label),
    }
}

fn compare(file: &Path) -> Result<(), Failed> {
    let both = SETTINGS.map(|setting| (Connection::open(&SHAPES[0]), setting));
    for (connection, _) in &both {
        connection.output("SET time_zone = 'America/New_York'; SET timestamp = 1730611800")?;
    }
    let (mut own_setting, mut depends, mut skipped, mut differences) = (SETTINGS[0], false, Vec::<String>::new(), vec![]);
    for record in sqllogictest::parse_file::<DefaultColumnType>(file)? {
        let (sql, place) = match record {
            Record::Comment(lines) => {
                depends = lines.iter().any(|line| line.contains("depends on native_types"));
                continue;
            }
            Record::Statement { expected: StatementExpect::Error(_), .. } => continue,
            Record::Query { sql, .. } if sql.starts_with("SELECT") => continue,
            Record::Statement { sql, loc, conditions, .. } | Record::Query { sql, loc, conditions, .. }
                if conditions.iter().all(applies) =>
            {
                (sql, loc)
            }
            _ => continue,
        };
        own_setting = SETTINGS.into_iter().find(|setting| sql.contains(setting)).unwrap_or(own_setting);
        for (connection, setting) in &both {
            let run = |setting| connection.output(setting).and_then(|_| connection.output(&sql)).is_ok();
            // Some syntax exists under only one setting.
            if depends || !run(setting) && *setting != own_setting {
                run(own_setting);
            }
        }
        depends = false;
        let is_volatile = VOLATILE.iter().any(|call| sql.to_lowercase().contains(call))
            || words(&sql).iter().any(|word| skipped.iter().any(|name| name == word));
        for table in targets(&sql) {
            if is_volatile {
                skipped.push(table.to_owned());
                continue;
            }
            let [off, on] = both.each_ref().map(|(connection, _)| contents(connection, table));
            if off != on {
                differences.push(format!("{place}: {sql}\noff: {off:?}\non:  {on:?}"));
                skipped.push(table.to_owned());
            }
        }
    }
    if differences.is_empty() { Ok(()) } else { Err(differences.join("\n").into()) }
}
