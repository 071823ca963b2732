//! `json_search`: the paths of the strings that match a LIKE pattern.

use std::collections::HashSet;
use std::fmt::Write;

use arrow::array::ArrayRef;
use regex::Regex;

use super::scan::{Value, quote};
use super::{Places, mysql};
use crate::arguments::Arguments;
use crate::{Result, budget, like_expression, refused};

/// The only argument that may be NULL. Paths follow it.
const ESCAPE: usize = 3;

pub(super) fn search(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut compiled: Option<(String, Regex)> = None;
    let mut places = Places { arguments, positions: ESCAPE + 1..arguments.len(), constant: false, paths: vec![] };
    arguments.write_some_texts(|row, out| {
        if (0..arguments.len()).any(|at| at != ESCAPE && !arguments.is_present(at, row)) {
            return Ok(false);
        }
        let limit = match arguments.texts(1).at(row) {
            how if how.eq_ignore_ascii_case("one") => 1,
            how if how.eq_ignore_ascii_case("all") => usize::MAX,
            how => return refused(format!("json_search requires 'one' or 'all', not '{how}'")),
        };
        let source = expression(arguments, row)?;
        let pattern = match compiled.take() {
            Some((known, pattern)) if known == source => pattern,
            _ => Regex::new(&source).or_else(|error| refused(format!("invalid pattern in json_search: {error}")))?,
        };
        let document = Value::of(arguments.texts(0).at(row));
        let roots = places.at(row)?.iter().flat_map(|path| path.find_all(document)).map(|root| root.range().start).collect();
        let mut search = Search { pattern, roots, limit, path: "$".to_owned(), found: String::new(), count: 0 };
        search.visit(document, false)?;
        let (open, close) = if search.count > 1 { ("[", "]") } else { ("", "") };
        [open, search.found.as_str(), close].into_iter().try_for_each(|part| budget::push(out, part))?;
        compiled = Some((source, search.pattern));
        Ok(search.count > 0)
    })
}

/// The regular expression for the pattern of a row.
fn expression(arguments: &Arguments<'_>, row: usize) -> Result<String> {
    let has_escape = arguments.len() > ESCAPE && arguments.is_present(ESCAPE, row);
    let escape = if has_escape { arguments.texts(ESCAPE).at(row) } else { "" };
    if escape.chars().count() > 1 {
        return refused("the escape of json_search must be one character");
    }
    let pattern = arguments.texts(2).at(row);
    budget::check_pattern(pattern)?;
    Ok(format!("(?s){}", like_expression(pattern, escape.chars().next())))
}

struct Search {
    pattern: Regex,
    /// The offsets of the values to search in.
    roots: HashSet<usize>,
    limit: usize,
    /// The path of the current value.
    path: String,
    /// Quoted paths, separated by commas.
    found: String,
    count: usize,
}

impl Search {
    fn visit(&mut self, value: Value<'_>, in_root: bool) -> Result<()> {
        if self.count == self.limit {
            return Ok(());
        }
        budget::spend(value.range().len())?;
        let in_root = in_root || self.roots.contains(&value.range().start);
        if in_root && value.string().is_some_and(|text| self.pattern.is_match(&text)) {
            budget::grow(&mut self.found, 2 * self.path.len() + 4)?;
            self.found.push_str(if self.count > 0 { ", " } else { "" });
            quote(&self.path, &mut self.found);
            self.count += 1;
        }
        let length = self.path.len();
        for (at, element) in value.elements().enumerate() {
            let _ = write!(self.path, "[{at}]");
            self.visit(element, in_root)?;
            self.path.truncate(length);
        }
        for ((_, key), member) in mysql::members(value) {
            self.path.push('.');
            if is_identifier(&key) {
                self.path.push_str(&key);
            } else {
                quote(&key, &mut self.path);
            }
            self.visit(member, in_root)?;
            self.path.truncate(length);
        }
        Ok(())
    }
}

fn is_identifier(key: &str) -> bool {
    key.starts_with(|c: char| !c.is_numeric()) && key.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '$'))
}
