//! Tests that keep docs/administration/configuration.md, docs/sql/functions.md and docs/administration/metrics.md complete.
//!
//! The tables of docs/administration/configuration.md are written from the definitions of the command line and from the table of
//! variables. Each stands between `<!-- NAME -->` and `<!-- end of NAME -->`; the text around them is not generated.

mod functions;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command, CommandFactory};

use crate::args::Cli;
use crate::environment::{self, Variable};
use crate::measures::{COUNTERS, GAUGES, HISTOGRAMS};

/// Options of some commands, as lines of a table.
struct Group {
    /// The commands that have all of them.
    commands: Vec<String>,
    lines: Vec<String>,
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// A text in a cell of a table.
fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

/// Text and default of an option: the default that is computed stands at the end of the text.
fn described(option: &Arg) -> (String, String) {
    let help = option.get_help().map(ToString::to_string).unwrap_or_default();
    let (help, computed) = match help.split_once(" [default: ") {
        Some((help, default)) => (help.to_owned(), default.trim_end_matches(']').to_owned()),
        None => (help, String::new()),
    };
    let stated: Vec<_> = option.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let default = if stated.is_empty() || !option.get_action().takes_values() { computed } else { code(&stated.join(",")) };
    let values: Vec<String> = option.get_possible_values().iter().map(|value| code(value.get_name())).collect();
    let chosen = option.get_action().takes_values() && !values.is_empty();
    (if chosen { format!("{help}: {}", values.join(", ")) } else { help }, default)
}

/// Name, variable, default and meaning of an option.
fn line(option: &Arg) -> Option<String> {
    let mut name = option.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let _ = write!(name, "--{}", option.get_long()?);
    if option.get_action().takes_values() {
        let values = option.get_value_names().unwrap_or_default();
        let _ = write!(name, " {}", values.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "));
    }
    let variable = option.get_env().map(|name| code(&name.to_string_lossy())).unwrap_or_default();
    let (meaning, default) = described(option);
    Some(format!("| {} | {variable} | {} | {} |", code(name.trim_end()), cell(&default), cell(&meaning)))
}

/// The commands with their options, those below others too.
fn collect(command: &Command, path: &str, found: &mut Vec<(String, String)>) {
    found.extend(command.get_arguments().filter_map(line).map(|line| (path.to_owned(), line)));
    for below in command.get_subcommands() {
        collect(below, &format!("{path} {}", below.get_name()), found);
    }
}

/// Options that the same commands have are one group.
fn groups() -> Vec<Group> {
    let mut found = Vec::new();
    collect(&Cli::command(), "stoa", &mut found);
    let mut groups: Vec<Group> = Vec::new();
    let mut seen = BTreeSet::new();
    for (_, line) in &found {
        if !seen.insert(line) {
            continue;
        }
        let commands: Vec<String> = found.iter().filter(|(_, other)| other == line).map(|(path, _)| path.clone()).collect();
        match groups.iter_mut().find(|group| group.commands == commands) {
            Some(group) => group.lines.push(line.clone()),
            None => groups.push(Group { commands, lines: vec![line.clone()] }),
        }
    }
    groups
}

fn variables(for_tests: bool) -> String {
    let mut table = "| Variable | Values | Default | Description |\n|---|---|---|---|\n".to_owned();
    for Variable { name, takes, default, meaning, .. } in environment::variables().filter(|one| one.for_tests == for_tests) {
        let _ = writeln!(table, "| `{name}` | {} | {default} | {} |", takes.words(), cell(meaning));
    }
    table
}

/// Options that top-level commands have, and those of the commands below them.
fn options() -> (String, String) {
    let mut shared = String::new();
    let mut single = "| Command | Option | Variable | Default | Description |\n|---|---|---|---|---|\n".to_owned();
    for Group { commands, lines } in groups() {
        let names = commands.iter().map(|name| code(name)).collect::<Vec<_>>().join(", ");
        if commands.iter().all(|name| name.matches(' ').count() > 1) {
            single.extend(lines.iter().map(|line| format!("| {names} {line}\n")));
        } else {
            let head = "| Option | Variable | Default | Description |\n|---|---|---|---|";
            let _ = writeln!(shared, "\n### {names}\n\n{head}\n{}", lines.join("\n"));
        }
    }
    (shared, single)
}

/// The tables with their names.
fn tables() -> [(&'static str, String); 4] {
    let (options, commands) = options();
    [("options", options), ("commands", commands), ("variables", variables(false)), ("tests", variables(true))]
}

/// A page with its tables as they should be.
fn with_tables(page: &str, tables: &[(&str, String)]) -> String {
    tables.iter().fold(page.to_owned(), |page, (name, table)| {
        let (begin, end) = (format!("<!-- {name} -->\n"), format!("\n<!-- end of {name} -->"));
        let (before, rest) = page.split_once(&begin).unwrap_or_else(|| panic!("no line {begin}"));
        let (_, after) = rest.split_once(&end).unwrap_or_else(|| panic!("no line {end}"));
        format!("{before}{begin}\n{}\n{end}{after}", table.trim())
    })
}

fn path() -> PathBuf {
    repository().join("docs/administration/configuration.md")
}

#[test]
fn the_page_is_current() {
    let written = fs::read_to_string(path()).unwrap();
    let current = with_tables(&written, &tables());
    if std::env::var_os("STOA_WRITE_DOCS").is_some() {
        fs::write(path(), current).unwrap();
        return;
    }
    let how = "STOA_WRITE_DOCS=1 cargo test -p stoa --lib documentation_tests";
    assert!(written == current, "docs/administration/configuration.md is out of date; regenerate it with: {how}");
}

/// Every source of the repository in Rust or Python.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if path.is_dir() {
            if name != "target" && !name.starts_with('.') {
                sources(&path, found);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs" || extension == "py") {
            found.push(path);
        }
    }
}

/// The names of variables that stand in quotes in a text.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    let is_name = |part: &&str| part.starts_with("STOA_") && part.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
    text.split('"').filter(is_name).filter(|name| !name.ends_with('_'))
}

#[test]
fn every_variable_is_on_the_page() {
    let mut files = Vec::new();
    sources(&repository(), &mut files);
    let table = repository().join("cli/src/environment.rs");
    let mut read = BTreeSet::new();
    for path in files.iter().filter(|path| **path != table) {
        read.extend(quoted(&fs::read_to_string(path).unwrap()).map(str::to_owned));
    }
    let tables = tables().map(|(_, table)| table).concat();
    for name in &read {
        assert!(tables.contains(&format!("`{name}`")), "{name} is read: add it to the table of cli/src/environment.rs");
    }
    for Variable { name, .. } in environment::variables() {
        assert!(read.contains(name), "nothing reads {name}: remove it from the table in cli/src/environment.rs");
    }
}

#[test]
fn every_metric_is_on_its_page() {
    let page = fs::read_to_string(repository().join("docs/administration/metrics.md")).unwrap();
    for (name, _) in COUNTERS.iter().chain(&HISTOGRAMS).chain(&GAUGES) {
        let is_there = page.contains(&format!("`{name}`")) || page.contains(&format!("`{name}{{"));
        assert!(is_there, "docs/administration/metrics.md lacks {name}");
    }
}
