//! The binder builds syntax trees. It does not parse text that it has printed, because printing is lossy and lets values become SQL.

use super::{Finding, Source};

const BINDER: &str = "query/sql/src/bind/";
/// Parses fixed templates and stored definitions.
const TEMPLATES: &str = "query/sql/src/bind/template.rs";
const PARSING: [&str; 9] = [
    "tokenize(",
    "tokenize_as(",
    "token::lex(",
    "parser(",
    "parse_query(",
    "parse_statement(",
    "crate::parse(",
    "Parser::",
    "Tokenizer::",
];
/// The functions that take the text of a stored definition, and the files that have one.
const STORED: [(&str, &[&str]); 5] = [
    ("pipeline_tokens", &["changes/pipeline.rs"]),
    (
        "view_tokens",
        &[
            "search_path.rs",
            "view_text.rs",
            "row_policies/mod.rs",
            "row_policies/text.rs",
            "sql_functions/arguments.rs",
            "sql_functions/definition.rs",
            "sql_functions/mod.rs",
        ],
    ),
    ("written_tokens", &["row_policies/text.rs", "sql_functions/mod.rs"]),
    ("stored_tokens", &["changes/defaults.rs", "listing.rs", "stored_defaults.rs"]),
    ("definition_tokens", &["row_query.rs"]),
];

/// Calls of the tokenizer and the parser in the binder.
#[must_use]
pub fn check(source: Source<'_>) -> Vec<Finding> {
    let Some(file) = source.path.strip_prefix(BINDER).filter(|_| source.path != TEMPLATES && !source.is_test()) else {
        return vec![];
    };
    let stored = STORED.iter().filter(|(_, files)| !files.contains(&file)).map(|(call, _)| *call);
    let banned: Vec<&str> = stored.chain(PARSING).collect();
    let calls = source.code().filter(|(_, line)| banned.iter().any(|call| line.contains(call)));
    calls.map(|(line, _)| source.finding(line, "the binder parses SQL here: build the tree with bind/template.rs")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_templates_and_stored_definitions_are_parsed() {
        let findings = |path, text| check(Source { path, text }).len();
        assert_eq!(findings("query/sql/src/bind/pivot.rs", "token::tokenize(&text)"), 1);
        assert_eq!(findings("query/sql/src/bind/pivot.rs", "template::view_tokens(&text, dialect)"), 1);
        assert_eq!(findings("query/sql/src/bind/view_text.rs", "template::view_tokens(text, dialect)"), 0);
        assert_eq!(findings(TEMPLATES, "token::tokenize(text)"), 0);
    }
}
