//! Places in documents: `$.a[0]` as in MySQL, `{a,0}` as in PostgreSQL, or keys one after the other.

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
}

/// Whether a text is a path of MySQL.
fn begins_at_root(text: &str) -> bool {
    text.strip_prefix('$').is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', ' ']))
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

    /// Whether it may be several places.
    pub(crate) fn is_plural(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Each(_)))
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
        std::iter::from_fn(move || {
            loop {
                let Some((at, value)) = pending.take() else {
                    let (at, children) = wildcards.last_mut()?;
                    pending = children.next().map(|child| (*at + 1, child));
                    if pending.is_none() {
                        wildcards.pop();
                    }
                    continue;
                };
                match self.steps.get(at) {
                    None => return Some(value),
                    Some(Step::Each(Kind::Object)) => wildcards.push((at, Box::new(value.members().map(|(_, value)| value)))),
                    Some(Step::Each(_)) => wildcards.push((at, Box::new(value.elements()))),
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
            Step::Each(_) => return None,
        };
        Some((parent, last))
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
        Step::Each(_) => None,
    }
}

fn element(value: Value<'_>, index: i64) -> Option<Value<'_>> {
    if budget::is_interrupted(value.range().len()) {
        return None;
    }
    // As in MySQL, any other value is an array of itself.
    if index == 0 && value.kind() != Kind::Array {
        return Some(value);
    }
    let index = if index < 0 { value.elements().count() as i64 + index } else { index };
    value.elements().nth(usize::try_from(index).ok()?)
}

/// The steps behind `$`: `.key`, `."a key"`, `[0]`, `[last]`, `[last-1]`, `[#-2]`, `.*`, `[*]`.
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
                let key = rest[..end].trim_end();
                steps.push(match key {
                    "" => return None,
                    "*" => Step::Each(Kind::Object),
                    key if key.contains(['*', '"', ' ']) => return None,
                    key => Step::Key(key.to_owned()),
                });
                rest = &rest[end..];
            }
            '[' => {
                let (index, behind) = rest.split_once(']')?;
                let index: String = index.split_whitespace().collect();
                // SQLite counts from the end with `#`, which is behind the last element.
                let from_end = index.strip_prefix('#').and_then(|back| back.strip_prefix('-')).map(str::parse::<i64>);
                steps.push(match index.strip_prefix("last") {
                    None if from_end.is_some() => Step::Index(from_end?.ok()?.checked_neg()?),
                    Some("") => Step::Index(-1),
                    Some(back) => Step::Index(back.strip_prefix('-')?.parse::<i64>().ok()?.checked_neg()? - 1),
                    None if index == "*" => Step::Each(Kind::Array),
                    None => Step::Index(index.parse().ok()?),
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
        Step::Each(_) => None,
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
