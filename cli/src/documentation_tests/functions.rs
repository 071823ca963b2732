//! docs/sql/functions.md is written from the table of functions, and its examples are run.

use std::fmt::Write as _;
use std::fs;

use arrow::array::{Array, AsArray};
use arrow::datatypes::DataType;
use stoa_exec::CancelToken;
use stoa_plan::functions::{FAMILIES, Volatility};
use stoa_sql::{DEFINED, SPELLINGS};

use super::{cell, code, repository, with_tables};
use crate::engine::{Engine, Setup};
use crate::help::is_listed;

fn example(example: Option<&(&str, &str)>) -> String {
    example.map(|(call, result)| format!("`{}` → `{}`", cell(call), cell(result))).unwrap_or_default()
}

/// The generated tables, by marker name.
fn tables() -> [(&'static str, String); 3] {
    const HEAD: &str = "| Function | Description | Example |\n|---|---|---|\n";
    let mut functions = String::new();
    for (title, members) in FAMILIES.iter().filter(|(title, _)| !title.is_empty()) {
        let _ = write!(functions, "### {title}\n\n{HEAD}");
        for function in members().into_iter().filter(|function| is_listed(*function)) {
            let signature = function.signature();
            let names: Vec<String> =
                std::iter::once(code(&signature.usage())).chain(signature.aliases.iter().map(|alias| code(alias))).collect();
            let _ = writeln!(
                functions,
                "| {} | {} | {} |",
                names.join(", "),
                cell(signature.meaning),
                example(signature.examples.first())
            );
        }
        functions.push('\n');
    }
    let mut spellings = HEAD.to_owned();
    for spelling in SPELLINGS {
        let _ = writeln!(
            spellings,
            "| {} | {} | {} |",
            code(spelling.usage),
            cell(spelling.meaning),
            example(spelling.example.as_ref())
        );
    }
    let mut aliases = "| Function | Definition |\n|---|---|\n".to_owned();
    // Names that contain a space are internal.
    for defined in DEFINED.iter().filter(|defined| !defined.name.contains(' ')) {
        let usage = format!("{}({})", defined.name, defined.parameters.join(", "));
        let meaning = defined.meaning.map_or_else(|| code(defined.body), str::to_owned);
        let _ = if defined.example.is_some() {
            writeln!(spellings, "| {} | {} | {} |", code(&usage), cell(&meaning), example(defined.example.as_ref()))
        } else {
            writeln!(aliases, "| {} | {} |", code(&usage), cell(&meaning))
        };
    }
    [("functions", functions), ("spellings", spellings), ("aliases", aliases)]
}

#[test]
fn the_page_is_current() {
    let path = repository().join("docs/sql/functions.md");
    let written = fs::read_to_string(&path).unwrap();
    let current = with_tables(&written, &tables());
    if std::env::var_os("STOA_WRITE_DOCS").is_some() {
        fs::write(path, current).unwrap();
        return;
    }
    let how = "STOA_WRITE_DOCS=1 cargo test -p stoa --lib documentation_tests";
    assert!(written == current, "docs/sql/functions.md is out of date; regenerate it with: {how}");
}

#[test]
fn every_function_has_an_example() {
    for function in FAMILIES.iter().filter(|(title, _)| !title.is_empty()).flat_map(|(_, members)| members()) {
        let signature = function.signature();
        // The value of a stable function is another one in each statement.
        let is_stable = signature.volatility == Volatility::Stable;
        assert!(is_stable || !signature.examples.is_empty(), "{} has no example", signature.name);
    }
}

#[test]
fn examples_give_what_the_page_has() {
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::with_setup(folder.path(), &Setup { threads: 1, ..Setup::from_env() }).unwrap();
    let members = FAMILIES.iter().flat_map(|(_, members)| members());
    let all = members.flat_map(|function| function.signature().examples).copied();
    let mut wrong = Vec::new();
    for (call, expected) in all
        .chain(SPELLINGS.iter().filter_map(|spelling| spelling.example))
        .chain(DEFINED.iter().filter_map(|defined| defined.example))
    {
        let result = engine.query(&format!("SELECT CAST({call} AS TEXT)"), &CancelToken::default());
        let found = match result {
            Ok(result) => {
                let text = arrow::compute::cast(result.batches[0].column(0), &DataType::Utf8View).unwrap();
                let text = text.as_string_view();
                if text.is_null(0) { "NULL".to_owned() } else { text.value(0).to_owned() }
            }
            Err(error) => error.to_string(),
        };
        if found != expected {
            wrong.push(format!("{call} is {found}, not {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
