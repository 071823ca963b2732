//! LIKE, ILIKE and regular expressions.

use std::sync::Arc;

use arrow::array::{Array, AsArray, BooleanArray, MAX_INLINE_VIEW_LEN, StringViewArray};
use arrow::buffer::{BooleanBuffer, MutableBuffer, NullBuffer};
use arrow::util::bit_util;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use memchr::memmem::Finder;
use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};
use stoa_columnstore::predicate::{Candidate, LikePattern};
use stoa_functions::budget;
use stoa_kernels::search::Marks;
use stoa_plan::DataType;

use super::node::Compiled;
use super::value::Evaluated;
use crate::{Batch, Error, Result};

/// The escape character of a LIKE that names none.
pub(super) const ESCAPE: char = '\\';
/// Matchers of the patterns of rows that are kept.
const KEPT: usize = 1024;
/// Rows with one pattern that are worth a matcher of it.
const MANY_ROWS: usize = 256;
/// Rows per buffer from which whole buffers are searched.
const BULK_ROWS: usize = 16;
/// A buffer is searched if it is at most this many times as large as its strings.
const MAX_SPREAD: usize = 8;

/// `input [NOT] LIKE pattern` or `input ~ pattern`.
#[derive(Debug)]
pub(crate) struct Pattern {
    pub(crate) input: Compiled,
    pub(crate) pattern: Compiled,
    pub(crate) language: Language,
    pub(crate) negated: bool,
    /// The matcher of a constant pattern.
    pub(crate) compiled: Option<Matcher>,
    /// Those of the patterns of rows.
    pub(crate) kept: Mutex<HashMap<String, Arc<Matcher>>>,
}

/// How a pattern is written.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Language {
    /// SQL's LIKE.
    Like { escape: Option<char>, case_insensitive: bool },
    /// A regular expression.
    Regex { case_insensitive: bool },
}

/// A pattern ready to be matched.
#[derive(Debug)]
pub(crate) struct Matcher {
    single: Single,
    /// Matches all strings of a buffer at once.
    bulk: Option<LikePattern>,
}

/// Matches one string.
#[derive(Debug)]
enum Single {
    /// The literal pieces of a LIKE with `%` only: anchored at the start, at the end, and those between in order.
    Pieces { prefix: String, middle: Vec<Finder<'static>>, suffix: String },
    /// No `%` at all.
    Exact(String),
    /// The rest.
    Regex(Regex),
}

impl Single {
    fn like(pattern: &str, escape: char, case_insensitive: bool) -> Result<Single> {
        let mut pieces = vec![String::new()];
        let mut expression = String::new();
        let mut plain = !case_insensitive;
        let mut chars = pattern.chars();
        while let Some(c) = chars.next() {
            match c {
                '%' => {
                    pieces.push(String::new());
                    expression.push_str(".*");
                }
                '_' => {
                    plain = false;
                    expression.push('.');
                }
                _ => {
                    let literal = if c == escape { chars.next().unwrap_or(c) } else { c };
                    if let Some(last) = pieces.last_mut() {
                        last.push(literal);
                    }
                    expression.push_str(&regex::escape(literal.encode_utf8(&mut [0; 4])));
                }
            }
        }
        if !plain {
            // What may stand in front and behind is not looked at: only `%` gives a `.*`.
            let begins = expression.trim_start_matches(".*");
            let start = if begins.len() == expression.len() { "^" } else { "" };
            let ends = begins.trim_end_matches(".*");
            let end = if ends.len() == begins.len() && !(begins.is_empty() && start.is_empty()) { "$" } else { "" };
            let regex = regex(&format!("(?s){start}{ends}{end}"), case_insensitive)?;
            return Ok(Single::Regex(regex));
        }
        let suffix = pieces.pop().unwrap_or_default();
        if pieces.is_empty() {
            return Ok(Single::Exact(suffix));
        }
        let prefix = pieces.remove(0);
        let middle = pieces.iter().filter(|p| !p.is_empty()).map(|p| Finder::new(p.as_bytes()).into_owned()).collect();
        Ok(Single::Pieces { prefix, middle, suffix })
    }

    fn is_match(&self, text: &str) -> bool {
        match self {
            Single::Exact(exact) => text == exact,
            Single::Regex(regex) => regex.is_match(text),
            Single::Pieces { prefix, middle, suffix } => {
                let bytes = text.as_bytes();
                // Most texts differ in their first or last byte, which takes no call to compare.
                if bytes.len() < prefix.len() + suffix.len()
                    || !(prefix.is_empty() || bytes.first() == prefix.as_bytes().first() && text.starts_with(prefix.as_str()))
                    || !(suffix.is_empty() || bytes.last() == suffix.as_bytes().last() && text.ends_with(suffix.as_str()))
                {
                    return false;
                }
                let mut rest = &bytes[prefix.len()..bytes.len() - suffix.len()];
                for piece in middle {
                    let Some(at) = piece.find(rest) else { return false };
                    rest = &rest[at + piece.needle().len()..];
                }
                true
            }
        }
    }
}

impl Matcher {
    pub(crate) fn new(pattern: &str, language: Language) -> Result<Matcher> {
        budget::check_pattern(pattern)?;
        Ok(match language {
            Language::Regex { case_insensitive } => {
                Matcher { single: Single::Regex(regex(pattern, case_insensitive)?), bulk: None }
            }
            Language::Like { escape, case_insensitive } => Matcher {
                single: Single::like(pattern, escape.unwrap_or(ESCAPE), case_insensitive)?,
                bulk: LikePattern::parse(pattern, escape.unwrap_or(ESCAPE), case_insensitive).filter(LikePattern::pays_in_bulk),
            },
        })
    }

    pub(crate) fn is_match(&self, text: &str) -> bool {
        self.single.is_match(text)
    }

    /// Which strings match; NULLs do not.
    fn matches(&self, strings: &StringViewArray) -> BooleanBuffer {
        let bulk = self.bulk.as_ref().filter(|_| strings.len() >= BULK_ROWS * strings.data_buffers().len().max(1));
        let has_small_offsets = strings.data_buffers().iter().chain([strings.views().inner()]).all(|own| own.len() >> 32 == 0);
        let Some(bulk) = bulk.filter(|_| has_small_offsets) else {
            return BooleanBuffer::collect_bool(strings.len(), |row| strings.is_valid(row) && self.is_match(strings.value(row)));
        };
        let (mut hits, mut marks) = (MutableBuffer::from_len_zeroed(strings.len().div_ceil(64) * 8), Marks::default());
        let buffers = std::iter::once(strings.views().inner()).chain(strings.data_buffers());
        for (buffer, mut candidates) in buffers.zip(by_buffer(strings)) {
            // The strings may cover only a part of a large buffer, such as a Parquet page.
            let (from, to, used) = candidates.iter().fold((u32::MAX, 0, 0), |(from, to, used), own| {
                (own.start.min(from), own.end.max(to), used + (own.end - own.start) as usize + size_of::<u128>())
            });
            candidates.iter_mut().for_each(|own| (own.start, own.end) = (own.start - from, own.end - from));
            let covered = buffer.get(from as usize..to as usize).filter(|covered| covered.len() <= MAX_SPREAD * used);
            let is_exact = covered.is_some_and(|covered| bulk.retain(covered, &mut candidates, &mut marks)) && bulk.is_exact();
            let rows = candidates.iter().map(|own| own.row as usize);
            for row in rows.filter(|&row| strings.is_valid(row) && (is_exact || self.is_match(strings.value(row)))) {
                bit_util::set_bit(hits.as_slice_mut(), row);
            }
        }
        BooleanBuffer::new(hits.into(), 0, strings.len())
    }
}

/// The inline strings, as places in the buffer of views, and then the strings of each data buffer.
fn by_buffer(strings: &StringViewArray) -> Vec<Vec<Candidate>> {
    let buffers = strings.data_buffers().len();
    let mut all: Vec<Vec<Candidate>> = (0..=buffers).map(|_| Vec::with_capacity(strings.len() / buffers.max(1))).collect();
    for (row, view) in (0u32..).zip(strings.views()) {
        let (length, stored) = (*view as u32, ((view >> 64) as u32 as usize + 1, (view >> 96) as u32));
        let (buffer, start) = std::hint::select_unpredictable(length <= MAX_INLINE_VIEW_LEN, (0, row * 16 + 4), stored);
        all[buffer].push(Candidate { row, start, end: start + length });
    }
    all
}

/// The literals that a case-sensitive regular expression requires, if they are long enough to exclude many strings.
pub(super) fn regex_prefilter(pattern: &str) -> Option<LikePattern> {
    let like = stoa_functions::like_superset(pattern)?;
    LikePattern::parse(&like, ESCAPE, false).map(LikePattern::widened).filter(LikePattern::pays_in_bulk)
}

fn regex(pattern: &str, case_insensitive: bool) -> Result<Regex> {
    let built = RegexBuilder::new(pattern).case_insensitive(case_insensitive).dot_matches_new_line(true).build();
    built.map_err(|e| Error::User(format!("invalid regular expression '{pattern}': {e}")))
}

impl Pattern {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let value = self.input.flat(batch)?;
        let text = crate::batch::canonical(value.array(), DataType::Utf8)?;
        let strings = text.as_string_view();
        if let Some(matcher) = &self.compiled {
            let hits = matcher.matches(strings);
            let hits = if self.negated { !&hits } else { hits };
            return Ok(value.with(Arc::new(BooleanArray::new(hits, strings.nulls().cloned()))));
        }
        let patterns = crate::batch::canonical(&self.pattern.flat(batch)?.into_array(batch.rows)?, DataType::Utf8)?;
        let text = value.into_array(batch.rows)?;
        let text = crate::batch::canonical(&text, DataType::Utf8)?;
        let (strings, patterns) = (text.as_string_view(), patterns.as_string_view());
        let nulls = NullBuffer::union(strings.nulls(), patterns.nulls());
        // A join may pair a whole batch with one pattern.
        let is_one = patterns.views().iter().all(|view| *view == patterns.views()[0]);
        if is_one && batch.rows >= MANY_ROWS && nulls.as_ref().is_none_or(|nulls| nulls.null_count() == 0) {
            let hits = self.matcher(patterns.value(0))?.matches(strings);
            return Ok(Evaluated::Array(Arc::new(BooleanArray::new(if self.negated { !&hits } else { hits }, None))));
        }
        let mut known: HashMap<&str, Arc<Matcher>> = HashMap::new();
        let mut hits = vec![false; batch.rows];
        for (row, hit) in hits.iter_mut().enumerate() {
            if nulls.as_ref().is_some_and(|n| n.is_null(row)) {
                continue;
            }
            let (text, pattern) = (strings.value(row), patterns.value(row));
            let matches = match self.language {
                Language::Like { escape, case_insensitive: false } => like(text, pattern, escape.unwrap_or(ESCAPE)),
                _ => match known.entry(pattern) {
                    Entry::Occupied(matcher) => matcher.get().is_match(text),
                    Entry::Vacant(place) => place.insert(self.matcher(pattern)?).is_match(text),
                },
            };
            *hit = matches != self.negated;
            if known.len() > KEPT {
                known.clear();
            }
        }
        // An interrupted match has stopped early without an error.
        budget::spend(0)?;
        Ok(Evaluated::Array(Arc::new(BooleanArray::new(hits.into(), nulls))))
    }

    /// The matcher of a pattern of the rows; in a join the same ones come again and again.
    fn matcher(&self, pattern: &str) -> Result<Arc<Matcher>> {
        if let Some(matcher) = self.kept.lock().get(pattern) {
            return Ok(matcher.clone());
        }
        let matcher = Arc::new(Matcher::new(pattern, self.language)?);
        let mut kept = self.kept.lock();
        if kept.len() < KEPT {
            kept.insert(pattern.to_owned(), matcher.clone());
        }
        Ok(matcher)
    }
}

/// LIKE for a pattern that is used once. Where the rest does not match, the last `%` takes more of the text: earlier ones need not.
fn like(text: &str, pattern: &str, escape: char) -> bool {
    let (mut text, mut pattern, mut retry) = (text.chars(), pattern.chars(), None);
    loop {
        let agrees = match pattern.next() {
            Some('%') if pattern.as_str().is_empty() => return true,
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            Some(wanted) => text.next() == Some(if wanted == escape { pattern.next().unwrap_or(wanted) } else { wanted }),
            None if text.as_str().is_empty() => return true,
            None => false,
        };
        if agrees {
            continue;
        }
        let Some((from, rest)) = &mut retry else { return false };
        if from.next().is_none() || budget::is_interrupted(rest.as_str().len()) {
            return false;
        }
        // A letter of ASCII is no part of another character, so that its byte can be searched.
        let first =
            rest.as_str().bytes().next().filter(|first| first.is_ascii() && !['%', '_', escape].contains(&char::from(*first)));
        if let Some(first) = first {
            let Some(at) = from.as_str().bytes().position(|byte| byte == first) else { return false };
            *from = from.as_str()[at..].chars();
        }
        (text, pattern) = (from.clone(), rest.clone());
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::UInt32Array;
    use arrow::compute::take;

    use super::*;

    /// LIKE by definition.
    fn like(text: &[char], pattern: &[char]) -> bool {
        match pattern.split_first() {
            None => text.is_empty(),
            Some(('%', rest)) => (0..=text.len()).any(|n| like(&text[n..], rest)),
            Some(('_', rest)) => !text.is_empty() && like(&text[1..], rest),
            Some((c, rest)) => text.first() == Some(c) && like(&text[1..], rest),
        }
    }

    #[test]
    fn like_is_as_defined() {
        let words = |alphabet: &[char], max: usize| {
            let mut all = vec![String::new()];
            let mut from = 0;
            for _ in 0..max {
                let end = all.len();
                for i in from..end {
                    for c in alphabet {
                        all.push(format!("{}{c}", all[i]));
                    }
                }
                from = end;
            }
            all
        };
        let texts = words(&['a', 'ß', '\n'], 4);
        for pattern in words(&['a', 'ß', '%', '_'], 4) {
            let matcher = Matcher::new(&pattern, Language::Like { escape: None, case_insensitive: false }).unwrap();
            for text in &texts {
                let chars = |s: &str| s.chars().collect::<Vec<_>>();
                assert_eq!(matcher.is_match(text), like(&chars(text), &chars(&pattern)), "{text:?} LIKE {pattern:?}");
                assert_eq!(super::like(text, &pattern, ESCAPE), matcher.is_match(text), "{text:?} LIKE {pattern:?} of a row");
            }
        }
        let texts = words(&['a', '%', '!'], 3);
        for pattern in words(&['a', '!', '%', '_'], 4) {
            let matcher = Matcher::new(&pattern, Language::Like { escape: Some('!'), case_insensitive: false }).unwrap();
            for text in &texts {
                assert_eq!(super::like(text, &pattern, '!'), matcher.is_match(text), "{text:?} LIKE {pattern:?} ESCAPE '!'");
            }
        }
    }

    /// Searching all strings at once is the same as looking at each: with pieces that cross from one string into the next, short
    /// strings between long ones, NULLs, and strings out of order.
    #[test]
    fn searching_is_matching() {
        let mut state = 7u64;
        let mut random = |n: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % n
        };
        let patterns = ["%ab%", "%aba%b%", "a%bb%a", "%a%bab%", "%b%a", "b%", "%AbaBb%", "%K%", "%a_éB%", "%aba_b%", "%a\\b%"];
        for (pattern, case_insensitive) in patterns.into_iter().flat_map(|pattern| [(pattern, false), (pattern, true)]) {
            let matcher = Matcher::new(pattern, Language::Like { escape: None, case_insensitive }).unwrap();
            for round in 0..200 {
                let letters = &['a', 'b', 'A', 'B', 'É', '\u{212a}'][..2 + round % 5];
                let text = |random: &mut dyn FnMut(u64) -> u64| -> String {
                    let length = random(24);
                    (0..length).map(|_| letters[random(letters.len() as u64) as usize]).collect()
                };
                let texts: Vec<Option<String>> = (0..random(70)).map(|_| (random(6) > 0).then(|| text(&mut random))).collect();
                let strings = StringViewArray::from_iter(texts.iter().map(Option::as_deref));
                let order: UInt32Array = (0..texts.len() as u32).rev().collect();
                for strings in [strings.clone(), take(&strings, &order, None).unwrap().as_string_view().clone()] {
                    let expected: Vec<bool> = strings.iter().map(|s| s.is_some_and(|s| matcher.is_match(s))).collect();
                    assert_eq!(matcher.matches(&strings).iter().collect::<Vec<_>>(), expected, "{pattern} {strings:?}");
                }
            }
        }
    }

    #[test]
    fn escapes_and_case() {
        let like = |escape, case_insensitive| Language::Like { escape, case_insensitive };
        assert!(Matcher::new("10!%", like(Some('!'), false)).unwrap().is_match("10%"));
        assert!(!Matcher::new("10!%", like(Some('!'), false)).unwrap().is_match("100"));
        assert!(Matcher::new("a\\_b", like(None, false)).unwrap().is_match("a_b"));
        assert!(Matcher::new("%GREEN%", like(None, true)).unwrap().is_match("light green ink"));
        for (pattern, text, expected) in
            [("%", "", true), ("", "", true), ("", "a", false), ("%.*", "A.*", true), ("%B.%", "ab.c", true)]
        {
            assert_eq!(Matcher::new(pattern, like(None, true)).unwrap().is_match(text), expected, "{text} ILIKE {pattern}");
        }
        assert!(Matcher::new("(", Language::Regex { case_insensitive: false }).is_err());
    }
}
