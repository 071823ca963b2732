//! Places in documents: `$.a[0]` as in MySQL, `{a,0}` as in PostgreSQL, or keys one after the other.

use std::collections::HashSet;

use arrow::error::ArrowError;

use super::scan::{Kind, Value, member_of, quote};
use crate::{Result, budget};

/// A place in a document, or several.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Path {
    steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    /// The key of an object.
    Key(String),
    /// The element of an array, from 0, or from -1 at its end.
    Index(i64),
    /// The key of an object or the element of an array.
    Either(String),
    /// All keys, or all elements.
    Each(Kind),
    /// `[first to last]`, counted as [`Step::Index`].
    Range(i64, i64),
    /// `**`: a value and all values inside it.
    Descendants,
}

/// Whether a text is a path of MySQL.
fn begins_at_root(text: &str) -> bool {
    text.strip_prefix('$').is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', ' ']) || rest.starts_with("**"))
}

impl Path {
    /// Reads a path or a key.
    pub(crate) fn parse(text: &str) -> Result<Path> {
        budget::check_pattern(text)?;
        if begins_at_root(text) {
            let steps = steps(text[1..].trim()).ok_or_else(|| wrong(text))?;
            return Ok(Path { steps });
        }
        if let Some(keys) = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')) {
            let keys = keys.split(',').map(|key| key.trim().trim_matches('"')).filter(|key| !key.is_empty());
            return Ok(Path { steps: keys.map(|key| Step::Either(key.to_owned())).collect() });
        }
        Ok(Path { steps: vec![Step::Either(text.to_owned())] })
    }

    /// Reads several arguments: paths of their own, or keys that are one path together.
    pub(crate) fn parse_all<'t>(mut texts: impl Iterator<Item = &'t str> + Clone) -> Result<Vec<Path>> {
        let paths = texts.clone().map(Path::parse).collect::<Result<Vec<_>>>()?;
        if texts.any(begins_at_root) {
            return Ok(paths);
        }
        Ok(vec![Path { steps: paths.into_iter().flat_map(|path| path.steps).collect() }])
    }

    /// A path of JSON strings, which are keys, and JSON integers, which are indexes.
    pub(super) fn of_keys(keys: &[Value<'_>]) -> Result<Path> {
        let step = |key: &Value<'_>| match (key.string(), key.text().parse::<u32>()) {
            (Some(name), _) => Ok(Step::Key(name.into_owned())),
            (None, Ok(index)) => Ok(Step::Index(index.into())),
            _ => crate::refused(format!("a JSON key must be a string or a non-negative integer, not {}", key.text())),
        };
        Ok(Path { steps: keys.iter().map(step).collect::<Result<_>>()? })
    }

    pub(super) fn ends_with_index(&self) -> bool {
        matches!(self.steps.last(), Some(Step::Index(_)))
    }

    /// Whether every step selects a child of a container. An index may also select a scalar itself.
    pub(super) fn has_only_keys(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Key(_) | Step::Either(_)))
    }

    /// Whether it may be several places.
    pub(crate) fn is_plural(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Each(_) | Step::Range(..) | Step::Descendants))
    }

    /// The value at the place.
    pub(crate) fn find<'a>(&self, document: Value<'a>) -> Option<Value<'a>> {
        self.steps.iter().try_fold(document, step)
    }

    /// The values at all places.
    pub(crate) fn find_all<'a>(&self, document: Value<'a>) -> impl Iterator<Item = Value<'a>> {
        // A depth-first search needs memory per wildcard, not per match.
        let mut wildcards: Vec<(usize, Box<dyn Iterator<Item = Value<'a>> + 'a>)> = vec![];
        let mut pending = Some((0, document));
        // After `**`, a value can be reached in several ways unless only keys follow.
        let mut later = self.steps.iter().skip_while(|step| **step != Step::Descendants).skip(1);
        let mut visited = later.any(|step| !matches!(step, Step::Key(_))).then(HashSet::new);
        std::iter::from_fn(move || {
            loop {
                let Some((at, value)) = pending.take() else {
                    let (at, children) = wildcards.last_mut()?;
                    pending = children.next().map(|child| (*at, child));
                    if pending.is_none() {
                        wildcards.pop();
                    }
                    continue;
                };
                if visited.as_mut().is_some_and(|visited| !visited.insert((at, value.range().start))) {
                    continue;
                }
                match self.steps.get(at) {
                    None => return Some(value),
                    Some(Step::Each(Kind::Object)) => wildcards.push((at + 1, Box::new(value.members().map(|(_, value)| value)))),
                    Some(Step::Each(_)) => wildcards.push((at + 1, Box::new(value.elements()))),
                    Some(Step::Range(first, last)) => wildcards.push((at + 1, Box::new(range(value, *first, *last)))),
                    Some(Step::Descendants) if budget::is_interrupted(value.range().len()) => return None,
                    Some(Step::Descendants) => {
                        wildcards.push((at, Box::new(value.elements().chain(value.members().map(|(_, value)| value)))));
                        pending = Some((at + 1, value));
                    }
                    Some(wanted) => pending = step(value, wanted).map(|child| (at + 1, child)),
                }
            }
        })
    }

    /// What contains the place, and the last step to it; `None` for the whole document.
    pub(super) fn parent<'a>(&self, document: Value<'a>) -> Option<(Value<'a>, Last<'_>)> {
        let (last, before) = self.steps.split_last()?;
        let parent = before.iter().try_fold(document, step)?;
        let last = match last {
            Step::Key(key) => Last::Key(key),
            Step::Index(index) => Last::Index(*index),
            Step::Either(key) if parent.kind() == Kind::Array => Last::Index(key.parse().ok()?),
            Step::Either(key) => Last::Key(key),
            Step::Each(_) | Step::Range(..) | Step::Descendants => return None,
        };
        Some((parent, last))
    }

    /// Its only step, if that is a bare key that cannot be an index.
    pub(super) fn as_word(&self) -> Option<&str> {
        match &self.steps[..] {
            [Step::Either(key)] if key.parse::<i64>().is_err() => Some(key),
            _ => None,
        }
    }

    /// Whether it is the whole document.
    pub(super) fn is_root(&self) -> bool {
        self.steps.is_empty()
    }
}

/// The last step of a path.
pub(super) enum Last<'p> {
    Key(&'p str),
    Index(i64),
}

fn step<'a>(value: Value<'a>, step: &Step) -> Option<Value<'a>> {
    match step {
        Step::Key(key) => member_of(value, key),
        Step::Index(index) => element(value, *index),
        Step::Either(key) if value.kind() == Kind::Array => element(value, key.parse().ok()?),
        Step::Either(key) => member_of(value, key),
        Step::Each(_) | Step::Range(..) | Step::Descendants => None,
    }
}

fn element(value: Value<'_>, index: i64) -> Option<Value<'_>> {
    if budget::is_interrupted(value.range().len()) {
        return None;
    }
    // As in MySQL, any other value is an array of itself.
    if matches!(index, 0 | -1) && value.kind() != Kind::Array {
        return Some(value);
    }
    let index = if index < 0 { value.elements().count() as i64 + index } else { index };
    value.elements().nth(usize::try_from(index).ok()?)
}

/// The elements between two indexes. Any other value is an array of itself.
fn range(value: Value<'_>, first: i64, last: i64) -> impl Iterator<Item = Value<'_>> {
    let single = (value.kind() != Kind::Array).then_some(value);
    let count = if single.is_some() { 1 } else { value.count_elements() as i64 };
    let [first, last] = [first, last].map(|index| if index < 0 { count + index } else { index });
    single.into_iter().chain(value.elements()).take(last.saturating_add(1).max(0) as usize).skip(first.max(0) as usize)
}

/// `2`, `last` or `last-1`. SQLite counts from `#`, which is after the last element.
fn array_index(text: &str) -> Option<i64> {
    match (text.strip_prefix("last"), text.strip_prefix("#-")) {
        (Some(""), _) => Some(-1),
        (Some(back), _) => Some(back.strip_prefix('-')?.parse::<i64>().ok()?.checked_neg()? - 1),
        (_, Some(back)) => back.parse::<i64>().ok()?.checked_neg(),
        _ => text.parse().ok(),
    }
}

/// The steps behind `$`: `.key`, `."a key"`, `[0]`, `[last]`, `[last-1]`, `[#-2]`, `[1 to 3]`, `.*`, `[*]`, `**`.
fn steps(mut rest: &str) -> Option<Vec<Step>> {
    let mut steps = vec![];
    while let Some(mark) = rest.chars().next() {
        rest = rest[mark.len_utf8()..].trim_start();
        match mark {
            '.' if rest.starts_with('"') => {
                let end = string_end(rest)?;
                steps.push(Step::Key(Value::of(&rest[..end]).string()?.into_owned()));
                rest = &rest[end..];
            }
            '.' => {
                let end = rest.find(['.', '[']).unwrap_or(rest.len());
                let end = rest[..end].strip_suffix("**").map_or(end, str::len);
                let key = rest[..end].trim_end();
                steps.push(match key {
                    "" => return None,
                    "*" => Step::Each(Kind::Object),
                    key if key.contains(['*', '"', ' ']) => return None,
                    key => Step::Key(key.to_owned()),
                });
                rest = &rest[end..];
            }
            '*' => {
                rest = rest.strip_prefix('*').filter(|rest| rest.starts_with(['.', '[']))?;
                steps.push(Step::Descendants);
            }
            '[' => {
                let (index, behind) = rest.split_once(']')?;
                let index: String = index.split_whitespace().collect();
                steps.push(match index.split_once("to") {
                    Some((first, last)) => Step::Range(array_index(first)?, array_index(last)?),
                    None if index == "*" => Step::Each(Kind::Array),
                    None => Step::Index(array_index(&index)?),
                });
                rest = behind.trim_start();
            }
            _ => return None,
        }
    }
    Some(steps)
}

/// Where a string in quotes ends.
fn string_end(text: &str) -> Option<usize> {
    let mut escaped = false;
    let end = text.char_indices().skip(1).find(|(_, character)| {
        let ends = *character == '"' && !escaped;
        escaped = *character == '\\' && !escaped;
        ends
    });
    end.map(|(at, _)| at + 1)
}

fn wrong(text: &str) -> ArrowError {
    let what = format!("invalid JSON path '{text}': combine $.key, $.\"a key\", $[0], $[last], $.* or $[*]");
    ArrowError::ComputeError(what)
}

/// Checks a path that a statement has.
///
/// # Errors
/// If it begins with `$` and is none.
pub fn check_path(text: &str) -> Result<()> {
    Path::parse(text).map(drop)
}

/// One step of a path.
#[derive(Debug)]
pub struct PathStep {
    /// The key, if the step can only select a member of an object.
    pub key: Option<String>,
    /// A path that consists of this step.
    pub text: String,
}

/// The leading steps of a function's path arguments that select one value each, and whether these are all steps. `None` if the
/// arguments are invalid or are several paths.
#[must_use]
pub fn path_steps(texts: &[String]) -> Option<(Vec<PathStep>, bool)> {
    let [path] = &Path::parse_all(texts.iter().map(String::as_str)).ok()?[..] else { return None };
    let single = |step: &Step| match step {
        Step::Each(_) | Step::Range(..) | Step::Descendants => None,
        Step::Index(index) => Some(PathStep { key: None, text: format!("$[{index}]") }),
        Step::Either(key) if key.parse::<i64>().is_ok() => Some(PathStep { key: None, text: key.clone() }),
        Step::Key(key) | Step::Either(key) => {
            let mut text = "$.".to_owned();
            quote(key, &mut text);
            // A backslash also matches the escaped spelling of another key.
            Some(PathStep { key: Some(key.clone()).filter(|key| !key.contains('\\')), text })
        }
    };
    Some((path.steps.iter().map_while(single).collect(), !path.is_plural()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(document: &str, path: &str) -> Option<String> {
        let path = Path::parse(path).unwrap();
        if path.is_plural() {
            let all: Vec<&str> = path.find_all(Value::of(document)).map(Value::text).collect();
            return Some(all.join(" "));
        }
        path.find(Value::of(document)).map(|value| value.text().to_owned())
    }

    #[test]
    fn paths_lead_to_places() {
        let document = r#"{"a": {"b c": [10, 20, {"d": null}]}, "1": "x", "$ref": 5}"#;
        let cases = [
            ("$", Some(document)),
            ("$.a.\"b c\"[1]", Some("20")),
            ("$.a.\"b c\"[last].d", Some("null")),
            ("$.a.\"b c\"[last - 1]", Some("20")),
            ("$.a.\"b c\"[#-2]", Some("20")),
            ("$.a.\"b c\"[0][0]", Some("10")),
            ("$.a.\"b c\"[3]", None),
            ("{a,b c,-3}", Some("10")),
            ("1", Some("\"x\"")),
            ("$ref", Some("5")),
            ("a.b", None),
            ("$.a.\"b c\"[*]", Some("10 20 {\"d\": null}")),
            ("$.*.\"b c\"[0]", Some("10")),
        ];
        for (path, expected) in cases {
            assert_eq!(found(document, path).as_deref(), expected, "{path}");
        }
        for wrong in ["$.", "$[x]", "$[", "$.a[1", "$.a b", "$.a..b", "$.\"a"] {
            assert!(Path::parse(wrong).is_err() && check_path(wrong).is_err(), "{wrong}");
        }
    }
}
