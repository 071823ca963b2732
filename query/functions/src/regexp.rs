//! Functions of regular expressions with PostgreSQL's rules: `.` is any character, line breaks too, and of what replaces a match only
//! `\1` to `\9`, `\&` and `\\` mean something.

mod characters;
pub(crate) mod lists;
pub(crate) mod literals;
pub(crate) mod occurrences;
mod runs;

use std::cell::RefCell;
use std::ops::Range;

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use regex::{CaptureLocations, Regex, RegexBuilder};
use stoa_plan::functions::PatternFunction;

use crate::arguments::{Arguments, Last, Texts};
use crate::results::Made;
use crate::{Result, budget, json, refused};
use runs::{Place, Runs};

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
    /// The same pattern, if it is simple.
    runs: Option<Runs>,
    /// Whether the last text had no match. The automaton finds that out faster than runs do.
    missed: bool,
    /// Where the groups of the last match are, and the room of the automaton for them.
    places: Vec<Place>,
    locations: CaptureLocations,
}

fn compile(pattern: &str, flags: &str) -> Result<Expression> {
    budget::check_pattern(pattern)?;
    let (mut all, mut any_case, mut blanks) = (false, false, false);
    let (mut dot_is_all, mut lines) = (true, false);
    for flag in flags.chars() {
        match flag {
            'g' => all = true,
            'i' | 'c' => any_case = flag == 'i',
            's' => (dot_is_all, lines) = (true, false),
            'n' | 'm' => (dot_is_all, lines) = (false, true),
            'p' => (dot_is_all, lines) = (false, false),
            'w' => (dot_is_all, lines) = (true, true),
            'x' => blanks = true,
            'q' => {}
            other => return refused(format!("invalid regular expression flag '{other}'")),
        }
    }
    let literal = flags.contains('q').then(|| regex::escape(pattern));
    let mut builder = RegexBuilder::new(literal.as_deref().unwrap_or(pattern));
    builder.case_insensitive(any_case).dot_matches_new_line(dot_is_all).multi_line(lines).ignore_whitespace(blanks);
    let mut parser = regex_syntax::ParserBuilder::new();
    parser.case_insensitive(any_case).dot_matches_new_line(dot_is_all).multi_line(lines).ignore_whitespace(blanks);
    match builder.build() {
        Ok(regex) => {
            let runs = literal.is_none().then(|| Runs::new(&parser.build().parse(pattern).ok()?)).flatten();
            Ok(Expression {
                runs,
                missed: false,
                places: vec![[None; 2]; regex.captures_len()],
                locations: regex.capture_locations(),
                regex,
                all,
            })
        }
        Err(error) => {
            // The last line is the message, the others show the position.
            let text = error.to_string();
            let what = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
            refused(format!("invalid regular expression '{pattern}': {what}"))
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

    #[inline]
    fn at(&mut self, row: usize) -> Result<&mut Expression> {
        let views = Some((self.patterns.view(row), self.flags.map_or(0, |flags| flags.view(row))));
        if views != self.last {
            self.bring_to_front(row)?;
            self.last = views;
        }
        Ok(&mut self.recent[0].2)
    }

    fn bring_to_front(&mut self, row: usize) -> Result<()> {
        let (pattern, flags) = (self.patterns.at(row), self.flags.map_or("", |flags| flags.at(row)));
        match self.recent.iter().position(|known| known.0 == pattern && known.1 == flags) {
            Some(at) => self.recent[..=at].rotate_right(1),
            None => self.recent.insert(0, (pattern.to_owned(), flags.to_owned(), compile(pattern, flags)?)),
        }
        self.recent.truncate(KEPT);
        Ok(())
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
        let (expression, text) = (expressions.at(row)?, texts.at(row));
        if !expression.find(text, 0, true) {
            return Ok(false);
        }
        let groups = expression.places.len();
        // Nested groups repeat the text, and an escaped character takes up to six bytes.
        budget::grow(out, (0..groups).filter_map(|group| expression.place(group)).map(|place| 6 * place.len()).sum())?;
        json::write_array((usize::from(groups > 1)..groups).map(|group| expression.group(text, group)), out);
        Ok(true)
    })
}

fn like(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 2));
    arguments.test(|row| Ok(expressions.at(row)?.regex.is_match(texts.at(row))))
}

fn replace(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (replacements, mut expressions) = (arguments.texts(2), Expressions::new(arguments, 3));
    if (1..arguments.len()).all(|at| !arguments.is_column(at)) && (0..arguments.rows).any(|row| arguments.is_valid(row)) {
        let (expression, parts) = (expressions.at(0)?, parts(replacements.at(0))?);
        return arguments.cut_or_write_texts(|_, text, out| expression.replace(text, &parts, out));
    }
    let mut last = Last::default();
    arguments.cut_or_write_texts(|row, text, out| {
        let parts: &mut Vec<Part<'_>> = last.get(replacements.view(row), |_| parts(replacements.at(row)))?;
        expressions.at(row)?.replace(text, parts, out)
    })
}

/// A part of what replaces a match.
enum Part<'a> {
    Text(&'a str),
    /// What this group of the pattern matched.
    Group(usize),
}

fn parts(replacement: &str) -> Result<Vec<Part<'_>>> {
    budget::check_available(replacement.matches('\\').count() * 2 * size_of::<Part<'_>>())?;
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
    parts.retain(|part| !matches!(part, Part::Text("")));
    Ok(parts)
}

impl Expression {
    /// Whether a text has a match from a byte on. Its place is kept, with those of its `groups` if they are asked for.
    #[inline]
    fn find(&mut self, text: &str, from: usize, groups: bool) -> bool {
        let groups = groups && self.places.len() > 1;
        let runs = self.runs.as_ref().filter(|runs| groups || runs.has_start());
        if from == 0 && self.missed && !self.regex.is_match(text) {
            return false;
        }
        let Some(found) = runs.and_then(|runs| runs.find(text, from, &mut self.places)) else {
            return self.find_by_automaton(text, from, groups);
        };
        self.missed = if from == 0 { !found } else { self.missed };
        found
    }

    fn find_by_automaton(&mut self, text: &str, from: usize, groups: bool) -> bool {
        if !groups {
            // A match alone is found several times as fast as its groups are.
            let found = self.regex.find_at(text, from);
            self.places[0] = [found.map(|found| found.start()), found.map(|found| found.end())];
            return found.is_some();
        }
        let found = self.regex.captures_read_at(&mut self.locations, text, from).is_some();
        for (group, place) in self.places.iter_mut().enumerate() {
            *place = self.locations.get(group).map_or([None; 2], |(start, end)| [Some(start), Some(end)]);
        }
        found
    }

    /// Goes on to the next match of a text, behind the one that ended at `end`, and gives where it is. An empty match does not count right
    /// behind another one.
    #[inline]
    fn next(&mut self, text: &str, end: Option<usize>, groups: bool) -> Option<Range<usize>> {
        let from = end.unwrap_or(0);
        // Each search may read the whole rest of the text.
        if budget::is_interrupted(text.len() - from) {
            return None;
        }
        let found = self.find(text, from, groups).then(|| self.place(0))??;
        if found.is_empty() && Some(found.end) == end {
            let behind = from + text[from..].chars().next()?.len_utf8();
            return self.find(text, behind, groups).then(|| self.place(0))?;
        }
        Some(found)
    }

    /// Where a group of a text's `nth` match is, counted from 1.
    fn nth(&mut self, text: &str, nth: usize, group: usize) -> Option<Range<usize>> {
        (0..nth).try_fold(None, |end, _| Some(Some(self.next(text, end, group > 0)?.end)))?;
        self.place(group)
    }

    #[inline]
    fn place(&self, group: usize) -> Option<Range<usize>> {
        let [start, end] = *self.places.get(group)?;
        Some(start?..end?)
    }

    /// What a group of the last match has of its text.
    fn group<'t>(&self, text: &'t str, group: usize) -> Option<&'t str> {
        Some(&text[self.place(group)?])
    }

    /// A text with its first match replaced, or all. It is not copied if there is none, or if a group replaces all of it.
    #[inline]
    fn replace(&mut self, text: &str, parts: &[Part<'_>], out: &mut String) -> Result<Made> {
        let has_groups = parts.iter().any(|part| matches!(part, Part::Group(1..)));
        let Some(mut found) = self.next(text, None, has_groups) else { return Ok(Made::Part(0, text.len())) };
        if let ([Part::Group(number)], true) = (parts, found.len() == text.len()) {
            let group = self.place(*number).unwrap_or_default();
            return Ok(Made::Part(group.start, group.end));
        }
        let mut end = 0;
        loop {
            budget::push(out, &text[end..found.start])?;
            end = found.end;
            for part in parts {
                let piece = match part {
                    Part::Text(text) => text,
                    Part::Group(number) => self.group(text, *number).unwrap_or_default(),
                };
                budget::push(out, piece)?;
            }
            let Some(next) = self.all.then(|| self.next(text, Some(end), has_groups)).flatten() else { break };
            found = next;
        }
        budget::push(out, &text[end..])?;
        Ok(Made::Written)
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
        Ok(expressions.at(row)?.regex.find_iter(&text[from..]).take_while(|_| !budget::is_interrupted(text.len())).count() as i64)
    })
}

/// PostgreSQL's and MySQL's; DuckDB's `regexp_extract` has other arguments.
fn substring(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 4));
    arguments.write_some_texts(|row, out| {
        let text = texts.at(row);
        let from = place(text, number(arguments, 2, row, 1, 1)?);
        let (nth, group) = (number(arguments, 3, row, 1, 1)?, number(arguments, 5, row, 0, 0)?);
        let found = expressions.at(row)?.nth(&text[from..], nth, group);
        Ok(found.map(|found| out.push_str(&text[from..][found])).is_some())
    })
}

fn extract(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut expressions = Expressions::new(arguments, 3);
    let is_constant = arguments.len() <= 2 || !arguments.is_column(2);
    let constant = is_constant.then(|| number(arguments, 2, 0, 0, 0).ok()).flatten();
    arguments.cut_texts(|row, text| {
        let group = constant.map_or_else(|| number(arguments, 2, row, 0, 0), Ok)?;
        Ok(expressions.at(row)?.nth(text, 1, group).map_or((0, 0), |found| (found.start, found.end)))
    })
}

/// An array of JSON with a group of every match.
fn all(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut expressions) = (arguments.texts(0), Expressions::new(arguments, 3));
    arguments.write_texts(|row, out| {
        let group = number(arguments, 2, row, 0, 0)?;
        let (expression, text, mut end) = (expressions.at(row)?, texts.at(row), None);
        let found = std::iter::from_fn(|| {
            end = Some(expression.next(text, end, group > 0)?.end);
            Some(expression.group(text, group))
        });
        json::write_array(found, out);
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
        let found = expressions.at(row)?.nth(&text[from..], nth, group);
        let at = found.map(|found| from + if end == 0 { found.start } else { found.end });
        Ok(at.map_or(0, |at| text[..at].chars().count() as i64 + 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_follow_each_other_as_in_the_library() {
        for pattern in ["(a*)", "()", "(a|)", "(b)?", "(^)", "($)", r"(\b)", "(é*)"] {
            for text in ["", "a", "baab", "aébaa a", "bb"] {
                let (mut expression, mut out) = (compile(pattern, "g").unwrap(), String::new());
                expression.replace(text, &parts(r"<\1>").unwrap(), &mut out).unwrap();
                assert_eq!(out, expression.regex.replace_all(text, "<$1>"), "{pattern} in {text}");
            }
        }
    }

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
            let replaced = |text, flags| replaced(text, "([a-d])([a-d])", replacement, flags);
            assert_eq!((replaced("xaby", "").as_str(), replaced("abcd", "g").as_str()), (first, all), "{replacement}");
        }
        assert_eq!(replaced("text", "z", "y", ""), "text");
        assert_eq!([r"\1", r"\2"].map(|group| replaced("text", "t(.*)t|(z)", group, "")), ["ex", ""]);
    }

    fn replaced(text: &str, pattern: &str, replacement: &str, flags: &str) -> String {
        let mut out = String::new();
        match compile(pattern, flags).unwrap().replace(text, &parts(replacement).unwrap(), &mut out).unwrap() {
            Made::Part(start, end) => text[start..end].to_owned(),
            Made::Written => out,
            Made::Nothing => panic!("a replacement is never NULL"),
        }
    }
}
