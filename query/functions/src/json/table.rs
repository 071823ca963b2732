//! The rows of JSON_TABLE, as an array of arrays with one element per definition.
//!
//! The document is followed by five constant strings for each row path and each column: its kind, the number of its enclosing row path,
//! its path, and its ON EMPTY and ON ERROR actions. An action is `error`, or `=` and a default. Definition 0 is the outermost row path.

use arrow::array::ArrayRef;

use super::path::Path;
use super::scan::{Kind, Value, quote};
use super::{check, lists, reads};
use crate::arguments::Arguments;
use crate::digits::Number;
use crate::{Result, budget, refused};

const FIELDS: usize = 5;
/// Also bounds the recursion into nested paths.
const MAX_DEFINITIONS: usize = 1024;

struct Definition<'a> {
    kind: &'a str,
    parent: Option<usize>,
    source: &'a str,
    path: Path,
    on_empty: &'a str,
    on_error: &'a str,
}

pub(crate) fn rows(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let count = arguments.len().saturating_sub(1) / FIELDS;
    if !(1..=MAX_DEFINITIONS).contains(&count) {
        return refused(format!("JSON_TABLE supports at most {MAX_DEFINITIONS} columns and paths"));
    }
    let (mut definitions, mut cells) = (vec![], vec![None; count]);
    arguments.write_texts(|row, out| {
        for at in definitions.len()..count {
            let [kind, parent, source, on_empty, on_error] =
                [1, 2, 3, 4, 5].map(|field| arguments.texts(at * FIELDS + field).at(row));
            definitions.push(Definition {
                kind,
                parent: parent.parse().ok(),
                source,
                path: Path::parse(source)?,
                on_empty,
                on_error,
            });
        }
        out.push('[');
        if expand(&definitions, 0, Value::of(arguments.texts(0).at(row)), &mut cells, out)? {
            out.pop();
        }
        budget::push(out, "]")
    })
}

/// Writes the rows of a row path, each followed by a comma. Returns whether there are any.
fn expand(all: &[Definition<'_>], own: usize, within: Value<'_>, cells: &mut [Option<String>], out: &mut String) -> Result<bool> {
    let children = (own + 1..all.len()).filter(|at| all[*at].parent == Some(own));
    let (nested, columns): (Vec<usize>, Vec<usize>) = children.partition(|at| all[*at].kind == "rows");
    let mut ordinal = 0;
    for value in all[own].path.find_all(within) {
        ordinal += 1;
        for &at in &columns {
            cells[at] = Some(all[at].cell(value, ordinal)?);
        }
        // Sibling paths take turns, and are outer joined to their parent.
        let mut has_rows = false;
        for &at in &nested {
            has_rows |= expand(all, at, value, cells, out)?;
        }
        if !has_rows {
            lists::write(cells.iter().map(|cell| cell.as_deref().unwrap_or("null")), out)?;
            budget::push(out, ",")?;
        }
    }
    columns.into_iter().for_each(|at| cells[at] = None);
    Ok(ordinal > 0)
}

impl Definition<'_> {
    fn cell(&self, row: Value<'_>, ordinal: usize) -> Result<String> {
        let mut found = self.path.find_all(row);
        let mut text = String::new();
        let value = match (self.kind, found.next(), found.next()) {
            ("ordinality", ..) => Some(ordinal.to_string()),
            ("exists", first, _) => Some(u8::from(first.is_some()).to_string()),
            (_, None, _) => return self.fallback(self.on_empty, "missing"),
            (_, Some(value), None) => self.converted(value),
            ("json", ..) => {
                lists::write(self.path.find_all(row).map(Value::text), &mut text)?;
                Some(text)
            }
            _ => None,
        };
        value.map_or_else(|| self.fallback(self.on_error, "invalid"), Ok)
    }

    fn converted(&self, value: Value<'_>) -> Option<String> {
        let mut number = Number::default();
        match (self.kind, value.kind()) {
            ("json", _) | (_, Kind::Null) => Some(value.text().to_owned()),
            (_, Kind::Array | Kind::Object) => None,
            ("integer", _) if reads(value, &mut number) => number.scaled(0).map(|whole| whole.to_string()),
            _ => Some(value.text().to_owned()),
        }
    }

    fn fallback(&self, action: &str, problem: &str) -> Result<String> {
        let Some(default) = action.strip_prefix('=') else {
            return refused(format!("{problem} value for the JSON_TABLE column at '{}'", self.source));
        };
        let mut json = String::new();
        match check(default) {
            Ok(()) => json.push_str(default),
            Err(_) => quote(default, &mut json),
        }
        Ok(json)
    }
}
