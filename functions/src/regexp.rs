//! Functions of regular expressions with PostgreSQL's rules: `.` is any character, line breaks too, and of what replaces a match only
//! `\1` to `\9`, `\&` and `\\` mean something.

use std::cell::RefCell;

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use regex::{CaptureLocations, Match, Regex, RegexBuilder};
use stoa_plan::functions::PatternFunction;

use crate::arguments::{Arguments, Last, Texts};
use crate::{Result, json, refused};

pub(crate) fn evaluate(function: PatternFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    match function {
        PatternFunction::Like => like(arguments),
        PatternFunction::Replace => replace(arguments),
        PatternFunction::Count => count(arguments),
        PatternFunction::Position => instr(arguments),
        PatternFunction::Substring => substring(arguments),
        PatternFunction::Groups => groups(arguments),
        PatternFunction::Extract => extract(arguments),
        PatternFunction::All => all(arguments),
    }
}

/// A pattern with its flags.
struct Expression {
    regex: Regex,
    /// `g`: all matches are replaced.
    all: bool,
    /// Where the groups of a match are.
    places: CaptureLocations,
}

fn compile(pattern: &str, flags: &str) -> Result<Expression> {
    let literal = flags.contains('q').then(|| regex::escape(pattern));
    let mut builder = RegexBuilder::new(literal.as_deref().unwrap_or(pattern));
    builder.dot_matches_new_line(true);
    let mut all = false;
    for flag in flags.chars() {
        match flag {
            'g' => all = true,
            'i' => _ = builder.case_insensitive(true),
            'c' => _ = builder.case_insensitive(false),
            's' => _ = builder.dot_matches_new_line(true).multi_line(false),
            'n' | 'm' => _ = builder.dot_matches_new_line(false).multi_line(true),
            'p' => _ = builder.dot_matches_new_line(false).multi_line(false),
            'w' => _ = builder.dot_matches_new_line(true).multi_line(true),
            'x' => _ = builder.ignore_whitespace(true),
            'q' => {}
            other => return refused(format!("there is no flag '{other}' of regular expressions")),
        }
    }
    match builder.build() {
        Ok(regex) => Ok(Expression { places: regex.capture_locations(), regex, all }),
        Err(error) => {
            // The last line is the message, the others show the position.
            let text = error.to_string();
            let what = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
            refused(format!("bad regular expression '{pattern}': {what}"))
        }
    }
}

/// Whether a regular expression can be used.
///
/// # Errors
/// What is wrong with it.
pub fn check_regex(pattern: &str) -> Result<()> {
    compile(pattern, "").map(|_| ())
}

/// A regular expression with PostgreSQL's flags.
///
/// # Errors
/// What is wrong with it.
pub fn regex(pattern: &str, flags: &str) -> Result<Regex> {
    Ok(compile(pattern, flags)?.regex)
}

/// An expression with its pattern and flags.
type Compiled = (String, String, Expression);

thread_local! {
    /// The expressions that a thread has used last: each batch would compile its own, and build its automaton again.
    static RECENT: RefCell<Vec<Compiled>> = RefCell::default();
}

/// Expressions that a thread keeps.
const KEPT: usize = 8;

/// The expressions of all rows. Most calls have one.
struct Expressions<'a> {
    patterns: Texts<'a>,
    flags: Option<Texts<'a>>,
    /// Those of the thread, the one that was used last in front.
    recent: Vec<Compiled>,
    /// The views of its pattern and flags.
    last: Option<(u128, u128)>,
}

impl<'a> Expressions<'a> {
    /// `flags` is the place of that argument.
    fn new(arguments: &Arguments<'a>, flags: usize) -> Expressions<'a> {
        let flags = (flags < arguments.len()).then(|| arguments.texts(flags));
        Expressions { patterns: arguments.texts(1), flags, recent: RECENT.take(), last: None }
    }

    fn at(&mut self, row: usize) -> Result<&mut Expression> {
        let views = Some((self.patterns.view(row), self.flags.map_or(0, |flags| flags.view(row))));
        if views != self.last {
            let (pattern, flags) = (self.patterns.at(row), self.flags.map_or("", |flags| flags.at(row)));
            match self.recent.iter().position(|known| known.0 == pattern && known.1 == flags) {
                Some(at) => self.recent[..=at].rotate_right(1),
                None => self.recent.insert(0, (pattern.to_owned(), flags.to_owned(), compile(pattern, flags)?)),
            }
            self.recent.truncate(KEPT);
            self.last = views;
        }
        Ok(&mut self.recent[0].2)
    }
}

impl Drop for Expressions<'_> {
    fn drop(&mut self) {
        RECENT.set(std::mem::take(&mut self.recent));
    }
}

/// An array of JSON with the groups of the first match, or with all of it.
fn groups(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 2));
    arguments.write_some_texts(|row, out| {
        let Some(found) = expressions.at(row)?.regex.captures(texts.at(row)) else { return Ok(false) };
        let first = usize::from(found.len() > 1);
        json::write_array(found.iter().skip(first).map(|group| group.map(|part| part.as_str())), out);
        Ok(true)
    })
}

fn like(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 2));
    arguments.test(|row| Ok(expressions.at(row)?.regex.is_match(texts.at(row))))
}

fn replace(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, replacements, mut expressions) = (arguments.texts(0), arguments.texts(2), Expressions::new(arguments, 3));
    let mut last = Last::default();
    arguments.write_texts(|row, out| {
        let parts: &mut Vec<Part<'_>> = last.get(replacements.view(row), |_| Ok(parts(replacements.at(row))))?;
        expressions.at(row)?.replace(texts.at(row), parts, out);
        Ok(())
    })
}

/// A part of what replaces a match.
enum Part<'a> {
    Text(&'a str),
    /// What this group of the pattern matched.
    Group(usize),
}

fn parts(replacement: &str) -> Vec<Part<'_>> {
    let (mut parts, mut rest) = (Vec::new(), replacement);
    while let Some(at) = rest.find('\\') {
        let group = match rest.as_bytes().get(at + 1) {
            Some(b'&') => Some(0),
            Some(digit @ b'1'..=b'9') => Some(usize::from(digit - b'0')),
            _ => None,
        };
        // Two backslashes are one, and one before anything else is itself.
        let skipped = 1 + usize::from(group.is_some() || rest[at + 1..].starts_with('\\'));
        parts.push(Part::Text(&rest[..at + usize::from(group.is_none())]));
        parts.extend(group.map(Part::Group));
        rest = &rest[at + skipped..];
    }
    parts.push(Part::Text(rest));
    parts
}

impl Expression {
    /// Appends a text with its first match replaced, or all.
    fn replace(&mut self, text: &str, parts: &[Part<'_>], out: &mut String) {
        let has_groups = parts.iter().any(|part| matches!(part, Part::Group(1..)));
        let mut end = 0;
        let mut replace = |found: Match<'_>, places: &CaptureLocations| {
            out.push_str(&text[std::mem::replace(&mut end, found.end())..found.start()]);
            let group =
                |group| if group == 0 { found.as_str() } else { places.get(group).map_or("", |(from, to)| &text[from..to]) };
            put(parts, group, out);
        };
        if has_groups && !self.all {
            self.regex.captures_read(&mut self.places, text).into_iter().for_each(|found| replace(found, &self.places));
        } else {
            // A match alone is found several times as fast as its groups are.
            for found in self.regex.find_iter(text).take(if self.all { usize::MAX } else { 1 }) {
                if has_groups {
                    self.regex.captures_read_at(&mut self.places, text, found.start());
                }
                replace(found, &self.places);
            }
        }
        out.push_str(&text[end..]);
    }
}

fn put<'a>(parts: &[Part<'_>], group: impl Fn(usize) -> &'a str, out: &mut String) {
    for part in parts {
        out.push_str(match part {
            Part::Text(text) => text,
            Part::Group(number) => group(*number),
        });
    }
}

/// The number at a row, or what it is by default; below `least` is refused.
fn number(arguments: &Arguments<'_>, at: usize, row: usize, default: i64, least: i64) -> Result<usize> {
    let number = if at < arguments.len() { arguments.values::<Int64Type>(at).at(row) } else { default };
    match usize::try_from(number) {
        Ok(valid) if number >= least => Ok(valid),
        _ => refused(format!("{number} is too small for argument {} of a regexp function", at + 1)),
    }
}

/// Where the `number`th character begins, counted from 1.
fn place(text: &str, number: usize) -> usize {
    text.char_indices().nth(number - 1).map_or(text.len(), |(at, _)| at)
}

fn count(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 3));
    arguments.try_compute::<Int64Type>(|row| {
        let text = texts.at(row);
        let from = place(text, number(arguments, 2, row, 1, 1)?);
        Ok(expressions.at(row)?.regex.find_iter(&text[from..]).count() as i64)
    })
}

/// PostgreSQL's and MySQL's; DuckDB's `regexp_extract` has other arguments.
fn substring(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 4));
    arguments.write_some_texts(|row, out| {
        let text = texts.at(row);
        let from = place(text, number(arguments, 2, row, 1, 1)?);
        let (nth, group) = (number(arguments, 3, row, 1, 1)?, number(arguments, 5, row, 0, 0)?);
        let found = expressions.at(row)?.regex.captures_iter(&text[from..]).nth(nth - 1).and_then(|captures| captures.get(group));
        found.iter().for_each(|found| out.push_str(found.as_str()));
        Ok(found.is_some())
    })
}

fn extract(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 3));
    arguments.write_texts(|row, out| {
        let group = number(arguments, 2, row, 0, 0)?;
        let Expression { regex, places, .. } = expressions.at(row)?;
        if regex.captures_read(places, texts.at(row)).is_some()
            && let Some((start, end)) = places.get(group)
        {
            out.push_str(&texts.at(row)[start..end]);
        }
        Ok(())
    })
}

/// An array of JSON with a group of every match.
fn all(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 3));
    arguments.write_texts(|row, out| {
        let group = number(arguments, 2, row, 0, 0)?;
        let found = expressions.at(row)?.regex.captures_iter(texts.at(row));
        json::write_array(found.map(|captures| captures.get(group).map(|part| part.as_str())), out);
        Ok(())
    })
}

/// `regexp_instr(text, pattern, start, N, end, flags, group)`.
fn instr(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 5));
    arguments.try_compute::<Int64Type>(|row| {
        let text = texts.at(row);
        let from = place(text, number(arguments, 2, row, 1, 1)?);
        let (nth, end) = (number(arguments, 3, row, 1, 1)?, number(arguments, 4, row, 0, 0)?);
        let group = number(arguments, 6, row, 0, 0)?;
        let found = expressions.at(row)?.regex.captures_iter(&text[from..]).nth(nth - 1).and_then(|captures| captures.get(group));
        let at = found.map(|found| from + if end == 0 { found.start() } else { found.end() });
        Ok(at.map_or(0, |at| text[..at].chars().count() as i64 + 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_know_groups_and_backslashes() {
        let cases = [
            (r"[\2\1]", "x[ba]y", "[ba][dc]"),
            (r"\\1", r"x\1y", r"\1\1"),
            (r"\&\&", "xababy", "ababcdcd"),
            (r"\q\", r"x\q\y", r"\q\\q\"),
            (r"\9$1", "x$1y", "$1$1"),
            ("", "xy", ""),
        ];
        for (replacement, first, all) in cases {
            let replaced = |text, flags| {
                let mut out = String::new();
                compile("([a-d])([a-d])", flags).unwrap().replace(text, &parts(replacement), &mut out);
                out
            };
            assert_eq!((replaced("xaby", "").as_str(), replaced("abcd", "g").as_str()), (first, all), "{replacement}");
        }
        let mut unchanged = String::new();
        compile("z", "").unwrap().replace("text", &parts("y"), &mut unchanged);
        assert_eq!(unchanged, "text");
    }
}
