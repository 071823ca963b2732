//! Filters on collated strings, and their translation into filters on bytes where a segment's alphabet allows it.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, StringViewArray};
use stoa_types::Collation;

use crate::encoding::ValueTest;
use crate::index::alphabet::Alphabet;
use crate::index::zone::{KeySpace, ZoneTest};
use crate::predicate::{LikePattern, TextFilter, TextTest, ValueFunction};
use crate::{Datum, Error, Predicate, Result};

/// Each pattern is a pass over the strings, so computing their keys is faster for a longer list.
const MAX_PATTERNS: usize = 8;
/// Fewer strings are not worth the tables of a quick comparison. As many show whether it decides enough.
const FEW_STRINGS: usize = 64;

/// A comparison of collation keys, or a pattern for folded strings.
#[derive(Debug)]
pub struct CollatedFilter {
    /// The collation that it uses.
    pub collation: Collation,
    /// The filter as a function of the strings.
    pub(super) function: ValueFunction,
    /// What the keys satisfy. With a pattern this is only a necessary condition.
    keys: Option<Predicate>,
    pattern: Option<TextFilter>,
    /// Whether enough rows are expected for a search in compressed strings to pay.
    searches: bool,
    /// A printable string for each of the listed keys, if all have one.
    spellings: OnceLock<Option<Vec<String>>>,
}

impl CollatedFilter {
    /// The strings whose keys pass a range, a list or `<>`.
    ///
    /// # Errors
    /// If the predicate is not one on strings.
    pub fn of_keys(collation: Collation, keys: Predicate, searches: bool) -> Result<CollatedFilter> {
        let not_strings = || Error::Invalid("a collation applies only to strings".into());
        let test = ValueTest::new(&keys, &arrow::datatypes::DataType::Utf8View)?.ok_or_else(not_strings)?;
        let bounds = bounds_of(&keys);
        let function = move |values: &ArrayRef| -> Result<BooleanArray> {
            let strings = values.as_string_view_opt().ok_or_else(not_strings)?;
            let mut passes = vec![false; strings.len()];
            let open = match bounds.as_ref().filter(|_| strings.len() >= FEW_STRINGS) {
                Some(bounds) => decide_quickly(collation, bounds, strings, &mut passes),
                None => (0..strings.len()).collect(),
            };
            let (texts, mut at) = (open.iter().map(|row| if strings.is_valid(*row) { strings.value(*row) } else { "" }), 0);
            collation.for_each_key(texts, |key| (passes[open[at]], at) = (test.passes_bytes(key), at + 1));
            Ok(BooleanArray::new(passes.into(), strings.nulls().cloned()))
        };
        let function = ValueFunction { description: format!("{keys} of collation keys"), function: Arc::new(function) };
        Ok(CollatedFilter { collation, function, keys: Some(keys), pattern: None, searches, spellings: OnceLock::new() })
    }

    /// The strings whose folded forms pass `pattern`, which `function` decides.
    #[must_use]
    pub fn of_pattern(collation: Collation, pattern: TextFilter, function: ValueFunction) -> CollatedFilter {
        let keys = CollatedFilter::key_range(collation, &pattern);
        CollatedFilter { collation, function, keys, pattern: Some(pattern), searches: true, spellings: OnceLock::new() }
    }

    /// A range that contains the keys of all strings whose folded forms pass a pattern, if that begins with a literal.
    #[must_use]
    pub fn key_range(collation: Collation, pattern: &TextFilter) -> Option<Predicate> {
        let TextFilter { test: TextTest::Like(patterns), negated: false } = pattern else { return None };
        let [pattern] = &patterns[..] else { return None };
        CollatedFilter::prefix_range(collation, pattern.literals().next().filter(|_| !pattern.ignores_case)?)
    }

    /// The same for the strings whose folded forms have a prefix.
    #[must_use]
    pub fn prefix_range(collation: Collation, prefix: &[u8]) -> Option<Predicate> {
        let low = collation.key_prefix(std::str::from_utf8(prefix).ok()?).into_bytes();
        let mut high = low.clone();
        // UTF-8 has no byte 255.
        *high.last_mut()? += 1;
        Some(Predicate::Range { low: Some((Datum::Bytes(low), true)), high: Some((Datum::Bytes(high), false)) })
    }

    /// The same filter without the help of the collation.
    #[must_use]
    pub fn predicate(&self) -> Predicate {
        Predicate::Function(self.function.clone())
    }

    /// The predicate on the keys of a collation that is equivalent to it.
    #[must_use]
    pub fn exact_keys(&self, collation: Collation) -> Option<&Predicate> {
        self.keys.as_ref().filter(|_| self.pattern.is_none() && self.collation == collation)
    }

    pub(super) fn zone_test(&self, space: &KeySpace) -> ZoneTest {
        match self.keys.as_ref().map_or(ZoneTest::Unknown, |keys| ZoneTest::new(keys, space)) {
            ZoneTest::Range { outer, .. } if self.pattern.is_some() => ZoneTest::Range { outer, inner: (i128::MAX, i128::MIN) },
            test => test,
        }
    }

    /// The keys of `=` or IN.
    pub(super) fn listed(&self) -> Option<impl Iterator<Item = &[u8]>> {
        let keys = self.exact_keys(self.collation)?.points()?;
        Some(keys.iter().filter_map(|key| if let Datum::Bytes(key) = key { Some(&key[..]) } else { None }))
    }

    fn spellings(&self) -> Option<&[String]> {
        self.spellings.get_or_init(|| self.listed()?.map(|key| self.collation.printable_spelling(key)).collect()).as_deref()
    }

    /// An equivalent list of strings, and its text filter.
    pub(super) fn on_bytes(&self, alphabet: Alphabet) -> Option<(Predicate, Option<TextFilter>)> {
        let spellings = alphabet.has_one_spelling(self.collation).then(|| self.spellings())??;
        let stored =
            |text: &String| if self.collation.ignores_case() { alphabet.respell(text) } else { text.clone().into_bytes() };
        let list = Predicate::In(spellings.iter().map(stored).map(Datum::Bytes).collect());
        let text = self.searches.then(|| TextFilter::of(&list)).flatten();
        Some((list, text))
    }

    /// A filter on the stored bytes that decides rows, or finds candidates.
    pub(super) fn prefilter(&self, alphabet: Alphabet) -> Option<TextFilter> {
        let unfolded = |pattern: &LikePattern| pattern.unfolded(self.collation.ignores_case(), |byte| alphabet.is_literal(byte));
        if let Some(TextFilter { test: TextTest::Like(patterns), negated }) = &self.pattern {
            let spelled = |pattern: &LikePattern| match unfolded(pattern) {
                Some(exact) if exact.min_length() == pattern.min_length() => Some(exact),
                literal if alphabet.printable || alphabet.has_ignored() => literal,
                literal => pattern.spelled(literal, self.collation, alphabet.aliased),
            };
            return Some(TextFilter {
                test: TextTest::Like(patterns.iter().map(spelled).collect::<Option<_>>()?),
                negated: *negated,
            });
        }
        // Equal strings must match character by character, apart from trailing spaces.
        let is_like = alphabet.printable || (self.collation.version() == 2 && !self.collation.expands());
        let spellings = (is_like && self.searches).then(|| self.spellings())?.filter(|all| all.len() <= MAX_PATTERNS)?;
        let pattern = |text: &String| {
            let prefix: String = text.chars().flat_map(|own| ['\\', own]).chain(['%']).collect();
            unfolded(&LikePattern::parse(&prefix, '\\', false)?.widened()).filter(LikePattern::pays_in_bulk)
        };
        Some(TextFilter { test: TextTest::Like(spellings.iter().map(pattern).collect::<Option<_>>()?), negated: false })
    }

    /// Whether each string passes.
    pub(super) fn test(&self, values: &ArrayRef) -> Result<Vec<bool>> {
        Ok((self.function.function)(values)?.iter().map(|passes| passes == Some(true)).collect())
    }
}

/// The lower and the upper bound of a range of keys.
type Bounds = [Option<Vec<u8>>; 2];

fn bounds_of(keys: &Predicate) -> Option<Bounds> {
    let Predicate::Range { low, high } = keys else { return None };
    Some([low, high].map(|bound| if let Some((Datum::Bytes(key), _)) = bound { Some(key.clone()) } else { None }))
}

/// Decides the strings whose first characters show that they are within or outside of a range. Returns the other rows.
fn decide_quickly(collation: Collation, [low, high]: &Bounds, strings: &StringViewArray, passes: &mut [bool]) -> Vec<usize> {
    let (compare, mut open) = (collation.quick_comparison(), vec![]);
    for (row, text) in strings.iter().enumerate() {
        if open.len() > FEW_STRINGS / 2 + row / 2 {
            open.extend(row..strings.len());
            break;
        }
        let Some(text) = text else { continue };
        let is_above = low.as_ref().map_or(Some(true), |low| Some(compare(text, low)?.is_gt()));
        let is_below = || high.as_ref().map_or(Some(true), |high| Some(compare(text, high)?.is_lt()));
        match is_above.and_then(|is_above| Some(is_above && is_below()?)) {
            Some(is_within) => passes[row] = is_within,
            None => open.push(row),
        }
    }
    open
}
