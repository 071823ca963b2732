//! String filters that run on stored bytes: lists of values and LIKE patterns.

use hashbrown::HashSet;
use memchr::memmem::{self, Finder};
use stoa_kernels::search::Marks;
use stoa_types::Collation;

use super::needle::Needle;
use super::{Datum, Predicate};

/// A pass over so many bytes costs as much as a search in one string.
const BYTES_PER_SEARCH: usize = 192;

/// The meaning of a [`Predicate`] on strings, in a form that needs no Arrow array. A NULL never passes.
#[derive(Debug)]
pub struct TextFilter {
    /// What is tested.
    pub test: TextTest,
    /// Whether the strings that fail the test pass the filter.
    pub negated: bool,
}

/// A test of one string.
#[derive(Debug)]
pub enum TextTest {
    /// It equals one of these.
    OneOf(HashSet<Vec<u8>>),
    /// It matches one of these.
    Like(Vec<LikePattern>),
}

impl TextFilter {
    /// The filter of `=`, `<>` or IN on strings; `None` for other predicates.
    #[must_use]
    pub fn of(predicate: &Predicate) -> Option<TextFilter> {
        let (values, negated) = match predicate {
            Predicate::NotEqual(value) => (std::slice::from_ref(value), true),
            _ => (predicate.points()?, false),
        };
        let values = values.iter().map(|value| if let Datum::Bytes(bytes) = value { Some(bytes.clone()) } else { None });
        Some(TextFilter { test: TextTest::OneOf(values.collect::<Option<_>>()?), negated })
    }
}

impl TextTest {
    /// If false, strings that pass are only candidates.
    pub(crate) fn is_exact(&self) -> bool {
        !matches!(self, TextTest::Like(patterns) if patterns.iter().any(|pattern| !pattern.is_exact))
    }
}

/// The part of a string that remains to be matched, as positions in a buffer.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// Identifies the string.
    pub row: u32,
    /// Inclusive.
    pub start: u32,
    /// Exclusive.
    pub end: u32,
}

impl Candidate {
    #[inline]
    pub(crate) fn bytes(self, buffer: &[u8]) -> &[u8] {
        &buffer[self.start as usize..self.end as usize]
    }
}

/// Literals with arbitrary text between them.
#[derive(Debug)]
pub struct LikePattern {
    prefix: Vec<u8>,
    middle: Vec<Finder<'static>>,
    suffix: Vec<u8>,
    /// If true, the literals are ASCII in lower case.
    pub(crate) ignores_case: bool,
    /// Whether `k` and `s` also match the Kelvin sign and the long s, as in ILIKE.
    matches_signs: bool,
    is_exact: bool,
    /// The pattern that this one was widened from. It has better needles.
    folded: Option<Box<Folded>>,
}

/// The literals of a pattern for folded strings; see [`Needle::of_folded`].
#[derive(Debug)]
struct Folded {
    literals: Vec<String>,
    collation: Collation,
    aliased: u128,
}

impl LikePattern {
    /// Parses a pattern of LIKE or ILIKE; `None` if it has no literal. `_`, and non-ASCII characters in ILIKE, are widened to `%`.
    #[must_use]
    pub fn parse(pattern: &str, escape: char, ignores_case: bool) -> Option<LikePattern> {
        let (mut pieces, mut open, mut is_exact, mut chars) = (vec![], String::new(), true, pattern.chars());
        while let Some(next) = chars.next() {
            let literal = match next {
                '%' | '_' => None,
                _ if next == escape => chars.next().or(Some(next)),
                _ => Some(next),
            };
            match literal {
                Some(literal) if !ignores_case => open.push(literal),
                Some(literal) if literal.is_ascii() => open.push(literal.to_ascii_lowercase()),
                _ => {
                    is_exact &= next == '%';
                    pieces.push(std::mem::take(&mut open));
                }
            }
        }
        let middle = pieces.iter().skip(1).filter(|piece| !piece.is_empty()).map(|piece| Finder::new(piece).into_owned());
        let parsed = LikePattern {
            prefix: pieces.first().cloned().unwrap_or_default().into_bytes(),
            middle: middle.collect(),
            suffix: open.into_bytes(),
            ignores_case,
            matches_signs: ignores_case,
            is_exact: is_exact && !pieces.is_empty(),
            folded: None,
        };
        (parsed.min_length() > 0).then_some(parsed)
    }

    /// Turns a pattern for folded strings into one for the strings themselves. Bytes that are not literal there are widened to `%`.
    pub(crate) fn unfolded(&self, ignores_case: bool, is_literal: impl Fn(u8) -> bool) -> Option<LikePattern> {
        let pieces = self.literals().flat_map(|literal| literal.split(|byte| !is_literal(*byte)));
        let pieces: Vec<_> = pieces.map(|piece| if ignores_case { piece.to_ascii_lowercase() } else { piece.to_vec() }).collect();
        let [prefix, middle @ .., suffix] = &pieces[..] else { return None };
        let unfolded = LikePattern {
            prefix: prefix.clone(),
            middle: middle.iter().filter(|piece| !piece.is_empty()).map(|piece| Finder::new(piece).into_owned()).collect(),
            suffix: suffix.clone(),
            ignores_case: ignores_case && pieces.iter().flatten().any(u8::is_ascii_alphabetic),
            matches_signs: false,
            is_exact: self.is_exact && middle.len() == self.middle.len(),
            folded: None,
        };
        (!self.ignores_case && unfolded.min_length() > 0).then_some(unfolded)
    }

    /// Adds the needles of this pattern for folded strings to its [unfolded](LikePattern::unfolded) form, if there is one.
    pub(crate) fn spelled(&self, unfolded: Option<LikePattern>, collation: Collation, aliased: u128) -> Option<LikePattern> {
        let literals = self.literals().map(|own| String::from_utf8(own.to_vec()).ok()).collect::<Option<_>>()?;
        let folded = Some(Box::new(Folded { literals, collation, aliased }));
        let (prefix, middle, suffix, ignores_case, matches_signs, is_exact) = Default::default();
        let any = LikePattern { prefix, middle, suffix, ignores_case, matches_signs, is_exact, folded: None };
        (!self.ignores_case).then(|| LikePattern { folded, is_exact: false, ..unfolded.unwrap_or(any) })
    }

    /// The same pattern as a necessary condition only.
    #[must_use]
    pub fn widened(self) -> LikePattern {
        LikePattern { is_exact: false, ..self }
    }

    /// If false, the pattern was widened, and its matches are only candidates.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        self.is_exact
    }

    /// Whether it is likely faster than matching decoded strings one by one. Short literals of a widened pattern exclude few strings.
    #[must_use]
    pub fn pays_in_bulk(&self) -> bool {
        if self.is_exact {
            self.ignores_case || !self.middle.is_empty()
        } else {
            self.literals().any(|literal| literal.len() >= 3)
        }
    }

    /// The prefix, the inner literals and the suffix.
    pub(crate) fn literals(&self) -> impl Iterator<Item = &[u8]> {
        std::iter::once(&self.prefix[..]).chain(self.middle.iter().map(Finder::needle)).chain([&self.suffix[..]])
    }

    pub(crate) fn min_length(&self) -> usize {
        self.literals().map(<[u8]>::len).sum()
    }

    /// Substrings of every match, up to ASCII case.
    fn substrings(&self) -> impl Iterator<Item = &[u8]> {
        self.literals().flat_map(|literal| literal.split(|byte| self.matches_signs && matches!(byte, b'k' | b's')))
    }

    /// Whether it has one needle for each literal, in which ASCII case folding is enough.
    pub(crate) fn has_literal_needles(&self) -> bool {
        self.folded.is_none() && self.substrings().eq(self.literals())
    }

    /// Up to `most` of the longest substrings of every match, each after its position among them.
    pub(crate) fn needles(&self, most: usize) -> Vec<(usize, Needle)> {
        let mut all: Vec<(usize, &[u8])> = match &self.folded {
            Some(folded) => folded.literals.iter().map(String::as_bytes).enumerate().collect(),
            None => self.substrings().enumerate().collect(),
        };
        all.sort_by_key(|(_, bytes)| std::cmp::Reverse(bytes.len()));
        let needle = |(at, bytes): (usize, &[u8])| match &self.folded {
            Some(folded) => (at, Needle::of_folded(&folded.literals[at], folded.collation, folded.aliased)),
            None => (at, Needle::of_bytes(bytes, self.ignores_case)),
        };
        all.into_iter().filter(|(_, bytes)| !bytes.is_empty()).take(most).map(needle).collect()
    }

    /// Keeps the candidates that match. Returns false, and changes nothing, if ASCII case folding is not enough for this buffer.
    #[must_use]
    pub fn retain(&self, buffer: &[u8], candidates: &mut Vec<Candidate>, marks: &mut Marks) -> bool {
        if !self.ignores_case {
            self.retain_folded(buffer, candidates, marks);
        } else if !self.matches_signs
            || buffer.is_ascii()
            || ["\u{17f}", "\u{212a}"].iter().all(|sign| memmem::find(buffer, sign.as_bytes()).is_none())
        {
            self.retain_folded(&stoa_kernels::elementwise::map(buffer, |byte| byte.to_ascii_lowercase()), candidates, marks);
        } else {
            return false;
        }
        true
    }

    fn retain_folded(&self, buffer: &[u8], candidates: &mut Vec<Candidate>, marks: &mut Marks) {
        retain_at_edge::<false>(buffer, &self.prefix, candidates, |_| false);
        retain_at_edge::<true>(buffer, &self.suffix, candidates, |_| false);
        for piece in &self.middle {
            let length = piece.needle().len();
            let search =
                |own: &mut Candidate| piece.find(own.bytes(buffer)).map(|at| own.start += (at + length) as u32).is_some();
            if candidates.len() * BYTES_PER_SEARCH <= buffer.len() || u32::try_from(buffer.len()).is_err() {
                compact(candidates, search);
            } else if marks.find_needle(buffer, piece.needle()) {
                let marks = &*marks;
                compact(candidates, |own| {
                    own.start = marks.first_from(own.start);
                    own.start as usize + length <= own.end as usize
                });
                retain_at_edge::<false>(buffer, piece.needle(), candidates, search);
            } else {
                candidates.clear();
            }
        }
    }
}

/// Removes a literal from the start or the end of each candidate. `otherwise` decides on those that lack it.
fn retain_at_edge<const AT_END: bool>(
    buffer: &[u8],
    literal: &[u8],
    candidates: &mut Vec<Candidate>,
    otherwise: impl Fn(&mut Candidate) -> bool,
) {
    if literal.is_empty() {
        return;
    }
    let (head, tail) = literal.split_at(literal.len().min(16));
    let (word, used) =
        (head.iter().rev().fold(0, |word, byte| word << 8 | u128::from(*byte)), u128::MAX >> (128 - 8 * head.len()));
    compact(candidates, |own| {
        let at = if AT_END { (own.end as usize).saturating_sub(literal.len()) } else { own.start as usize };
        let is_there = match buffer[at..].split_first_chunk() {
            Some((first, rest)) => u128::from_le_bytes(*first) & used == word && (tail.is_empty() || rest.starts_with(tail)),
            None => buffer[at..].starts_with(literal),
        };
        if !is_there || ((own.end - own.start) as usize) < literal.len() {
            return otherwise(own);
        }
        *own =
            if AT_END { Candidate { end: at as u32, ..*own } } else { Candidate { start: (at + literal.len()) as u32, ..*own } };
        true
    });
}

/// [`Vec::retain_mut`] without a branch on the result.
#[inline]
pub(crate) fn compact<T: Copy>(candidates: &mut Vec<T>, mut keep: impl FnMut(&mut T) -> bool) {
    let (all, mut kept) = (candidates.as_mut_slice(), 0);
    for at in 0..all.len() {
        let mut own = all[at];
        let stays = keep(&mut own);
        all[kept] = own;
        kept += usize::from(stays);
    }
    candidates.truncate(kept);
}
