//! Warnings for settings that would change results or safety in MySQL, but do not here.

use stoa_plan::Collation;
use stoa_plan::types::Charset;

use super::sql_mode;

/// The warning for a value that is not stored, because the variable must report what is in effect.
pub(super) fn of_refusal(name: &str, value: &str) -> Option<String> {
    let consequence = match (name, value) {
        ("collation_database", _) => "new tables take the collation of their database, which ALTER DATABASE changes",
        ("collation_connection" | "collation_server", _) if Collation::written(value).is_none() => {
            "the collation is not supported, so strings compare as before"
        }
        ("character_set_database" | "character_set_server", _) if Charset::named(value) != Some(Charset::Utf8) => {
            "strings are stored as UTF-8"
        }
        ("completion_type", "RELEASE") => "the connection stays open after COMMIT and ROLLBACK",
        ("lc_time_names" | "lc_messages", _) if !value.starts_with("en_") => {
            "messages and the names of days and months are in English"
        }
        _ => return None,
    };
    Some(warning(name, value, consequence))
}

/// The warning for a value that is stored, since clients read it back.
pub(crate) fn of(name: &str, value: &str) -> Option<String> {
    let consequence = match (name, value) {
        ("sql_mode", _) => return sql_mode::warning(value),
        ("check_constraint_checks", "OFF") => "CHECK constraints are always enforced",
        ("collation_connection" | "collation_server", _) => return Collation::substitution_warning(value),
        ("default_collation_for_utf8mb4", _) => "new tables take the collation of their database, or collation_server",
        ("explicit_defaults_for_timestamp", "OFF") => "TIMESTAMP columns get no implicit NOT NULL, DEFAULT or ON UPDATE",
        ("foreign_key_checks", _) => "foreign keys are not enforced, and their actions do not run",
        ("interactive_timeout", _) => "only wait_timeout closes idle connections",
        ("max_join_size", _) if value.parse::<u64>() == Ok(u64::MAX) => return None,
        ("max_join_size", _) | ("sql_big_selects", "OFF") => "large queries are not refused; use max_execution_time",
        ("max_sort_length", _) => "sorts compare whole values",
        ("sql_auto_is_null", "ON") => "IS NULL does not find the last inserted row",
        ("sql_log_bin", _) => "there is no binary log, and a cluster replicates every write",
        ("sql_notes", "OFF") => "SHOW WARNINGS still lists notes",
        ("sql_quote_show_create", "OFF") => "SHOW CREATE always quotes identifiers",
        ("unique_checks", "OFF") => "unique keys are always enforced",
        ("vector_type_project_format", _) if !value.eq_ignore_ascii_case("JSON") => "vectors are returned as JSON",
        _ => return None,
    };
    Some(warning(name, value, consequence))
}

fn warning(name: &str, value: &str, consequence: &str) -> String {
    format!("setting variable '{name}' to '{value}' has no effect: {consequence}")
}
