//! Evaluates a [`TextFilter`] on a string column without a dictionary. Each step sees only the rows that the previous one leaves:
//! packed lengths, a search in FSST codes, decoded bytes, and the original predicate if the filter is not exact.

use std::sync::{Arc, OnceLock};

use stoa_kernels::mask::{popcount, to_selection};
use stoa_kernels::search::{Fingerprint, Marks};

use super::body::Body;
use super::code_match::CodeMatcher;
use super::code_search::{CodeSearch, SEARCH_COST};
use super::condition::Kind;
use super::fsst::{Fsst, GROUP};
use super::plain::Plain;
use super::text::Slices;
use super::values::damaged;
use super::width::{PACKED, WORDS};
use super::{EncodedColumn, PreparedPredicate};
use crate::Result;
use crate::disk::paged::Section;
use crate::predicate::needle::Needle;
use crate::predicate::{Candidate, LikePattern, TextFilter, TextTest};

/// Each value or pattern needs a search of its own.
const MAX_ALTERNATIVES: usize = 8;
/// The needles of a pattern that are considered.
const MAX_NEEDLES: usize = 3;
/// Preparing a search takes about as long as decoding this many stored bytes.
const MIN_STORED: usize = 32 << 10;
/// Decoding the groups of this many rows of a block costs as much as a search.
const MIN_ROWS: usize = 8;

/// A filter prepared for one column.
#[derive(Debug)]
pub(super) struct TextPlan {
    filter: Arc<TextFilter>,
    /// The least and greatest length of a string that passes the test.
    lengths: (u64, u64),
    kind: Kind,
    /// `None` if searching does not pay.
    searches: OnceLock<Option<Searches>>,
}

/// How FSST codes are searched, with one entry per value or pattern.
#[derive(Debug)]
enum Searches {
    /// The groups that all searches of an entry find are decoded.
    Groups(Vec<Vec<CodeSearch>>),
    /// Nothing is decoded.
    Rows(Vec<CodeMatcher>),
}

/// Keeps the searches that exclude enough groups, and returns their cost with that of decoding the other groups.
fn plan_groups(searches: &mut Vec<(usize, CodeSearch)>, group_bytes: f64) -> f64 {
    // The share of groups that remain, if matches are independent.
    let mut remaining = 1.0;
    searches.retain(|(_, search)| {
        let excluded = remaining * (-search.rate * group_bytes).exp();
        remaining -= if excluded > SEARCH_COST { excluded } else { 0.0 };
        excluded > SEARCH_COST
    });
    remaining + SEARCH_COST * searches.len() as f64
}

impl TextPlan {
    pub(super) fn new(filter: Arc<TextFilter>, kind: Kind) -> TextPlan {
        let (low, high) = match &filter.test {
            TextTest::OneOf(values) => (values.iter().map(Vec::len).min(), values.iter().map(Vec::len).max()),
            TextTest::Like(patterns) => (patterns.iter().map(LikePattern::min_length).min(), Some(usize::MAX)),
        };
        TextPlan { filter, lengths: (low.unwrap_or(1) as u64, high.unwrap_or(0) as u64), kind, searches: OnceLock::new() }
    }

    /// The name of the method, for EXPLAIN.
    pub(super) fn kernel(&self) -> &'static str {
        match self.searches.get() {
            Some(Some(Searches::Groups(_))) => "FSST codes",
            Some(Some(Searches::Rows(_))) => "FSST codes, automaton",
            _ => "string bytes",
        }
    }

    fn plan_searches(&self, column: &Fsst, source: &Section) -> Option<Searches> {
        let alternatives = match &self.filter.test {
            TextTest::OneOf(values) => values.len(),
            TextTest::Like(patterns) => patterns.len(),
        };
        let (stored, groups) = (column.stored(), column.framing().groups());
        if !(1..=MAX_ALTERNATIVES.min(stored.len() / MIN_STORED)).contains(&alternatives) || !Fingerprint::is_vectorized() {
            return None;
        }
        let sample = stored.chunks_exact(stored.len() / 16).map(|part| &part[..512]);
        let sample = sample.map(|part| source.load(part).ok().map(|()| part)).collect::<Option<Vec<_>>>()?.concat();
        let (symbols, group_bytes) = (column.symbols(), stored.len() as f64 / groups as f64);
        let searches = |needles: Vec<(usize, Needle)>| {
            let search = |(at, needle): (usize, Needle)| Some((at, CodeSearch::new(&symbols, &needle, &sample)?));
            let mut searches: Vec<(usize, CodeSearch)> = needles.into_iter().filter_map(search).collect();
            searches.sort_by(|a, b| a.1.rate.total_cmp(&b.1.rate));
            searches
        };
        let all: Vec<_> = match &self.filter.test {
            TextTest::OneOf(values) => values.iter().map(|value| searches(vec![(0, Needle::of_bytes(value, false))])).collect(),
            TextTest::Like(patterns) => patterns.iter().map(|own| searches(own.needles(MAX_NEEDLES))).collect(),
        };
        let mut of_groups = all.clone();
        let cost: f64 = of_groups.iter_mut().map(|searches| plan_groups(searches, group_bytes)).sum();
        // Building automata pays only if there is some decoding to save.
        if let Some(patterns) = self.patterns_for_automata()
            && (cost - SEARCH_COST * all.len() as f64) * stored.len() as f64 >= MIN_STORED as f64
        {
            let matchers = patterns.iter().zip(&all).map(|(own, searches)| {
                CodeMatcher::new(&symbols, (&Vec::from_iter(own.literals()), own.ignores_case), searches, group_bytes)
            });
            if let Some((matchers, costs)) = matchers.collect::<Option<(Vec<CodeMatcher>, Vec<f64>)>>()
                && costs.iter().sum::<f64>() < cost.min(1.0)
            {
                return Some(Searches::Rows(matchers));
            }
        }
        let of_groups = of_groups.into_iter().map(|searches| searches.into_iter().map(|(_, search)| search).collect());
        (cost < 1.0).then(|| Searches::Groups(of_groups.collect()))
    }

    /// Automata need UTF-8, and patterns for which ASCII case folding is enough.
    fn patterns_for_automata(&self) -> Option<&[LikePattern]> {
        let TextTest::Like(all) = &self.filter.test else { return None };
        (self.kind == Kind::Utf8 && all.iter().all(LikePattern::has_literal_needles)).then_some(&all[..])
    }

    /// Clears rows of a block whose codes rule out a match. Returns whether all others match.
    fn search_codes(&self, column: &Fsst, source: &Section, block: usize, hits: &mut [u64; WORDS], marks: &mut Marks) -> bool {
        const GROUPS: usize = PACKED / GROUP;
        let (rows, stored) = (popcount(hits), column.stored());
        if rows < MIN_ROWS {
            return false;
        }
        let mut starts = [0; GROUPS + 1];
        let Some(starts) = column.framing().starts(block, stored, &mut starts) else { return false };
        match self.searches.get_or_init(|| self.plan_searches(column, source)) {
            Some(Searches::Rows(matchers)) if rows >= MIN_ROWS * matchers.len() => {
                let (mut open, offsets) = (*hits, || column.framing().offsets(block));
                if matchers.iter().all(|own| own.clear_matches((stored, starts), offsets, marks, &mut open).is_some()) {
                    hits.iter_mut().zip(open).for_each(|(hits, open)| *hits &= !open);
                    return true;
                }
            }
            Some(Searches::Groups(alternatives)) if rows >= MIN_ROWS * alternatives.len() => {
                // A group has one byte of the mask.
                let mut any = [0u64; WORDS];
                for searches in alternatives {
                    let mut groups: [u8; GROUPS] = std::array::from_fn(|at| hits[at / 8].to_le_bytes()[at % 8]);
                    searches.iter().for_each(|search| search.retain_groups(stored, starts, marks, &mut groups));
                    any.iter_mut().zip(groups.as_chunks::<8>().0).for_each(|(any, groups)| *any |= u64::from_le_bytes(*groups));
                }
                hits.iter_mut().zip(any).for_each(|(hits, any)| *hits &= any);
            }
            _ => {}
        }
        false
    }

    /// The mask of the rows whose strings pass the test; `None` if a pattern declines.
    fn test(&self, strings: &Slices, rows: &[u32], marks: &mut Marks) -> Option<[u64; WORDS]> {
        let (first, last) = (strings.places.first()?.0, strings.places.last()?);
        let buffer = &strings.buffer[first as usize..(last.0 + last.1) as usize];
        let all = rows.iter().zip(&strings.places);
        let all = all.map(move |(&row, &(at, length))| Candidate { row, start: at - first, end: at - first + length });
        let mut hits = [0u64; WORDS];
        let set = |hits: &mut [u64; WORDS], own: Candidate| hits[own.row as usize / 64] |= 1 << (own.row % 64);
        match &self.filter.test {
            TextTest::OneOf(values) => all.filter(|own| values.contains(own.bytes(buffer))).for_each(|own| set(&mut hits, own)),
            TextTest::Like(patterns) => {
                for pattern in patterns {
                    let mut candidates: Vec<Candidate> = all.clone().collect();
                    if popcount(&hits) * 2 > rows.len() {
                        candidates.retain(|own| hits[own.row as usize / 64] >> (own.row % 64) & 1 == 0);
                    }
                    if candidates.is_empty() {
                        break;
                    }
                    if !pattern.retain(buffer, &mut candidates, marks) {
                        return None;
                    }
                    candidates.into_iter().for_each(|own| set(&mut hits, own));
                }
            }
        }
        Some(hits)
    }
}

impl EncodedColumn {
    /// `mask` &= the filter, over rows that start at a block.
    pub(super) fn filter_text(
        &self,
        prepared: &PreparedPredicate,
        plan: &TextPlan,
        (first_row, rows): (usize, usize),
        mask: &mut [u64],
    ) -> Result<()> {
        self.nulls()?.retain(true, first_row, rows, mask);
        let (mut marks, mut selection, mut undecided) = (Marks::default(), vec![], vec![0; mask.len()]);
        // Undecided rows are decoded twice, so a test that leaves many of them is skipped for the remaining blocks.
        let (mut tested, mut left) = (0, 0);
        let blocks = mask.chunks_mut(WORDS).zip(undecided.chunks_mut(WORDS));
        for (block, (mask, undecided)) in (first_row / PACKED..).zip(blocks) {
            let mut hits = [0; WORDS];
            hits[..mask.len()].copy_from_slice(mask);
            let pays = left * 3 <= tested + MIN_ROWS;
            let is_exact = pays && self.test_block(plan, block, &mut hits, &mut marks, &mut selection)?;
            tested += popcount(mask);
            left += if is_exact { 0 } else { popcount(&hits) };
            for ((mask, undecided), hits) in mask.iter_mut().zip(undecided).zip(hits) {
                *undecided = if is_exact { 0 } else { hits };
                *mask &= if plan.filter.negated { !hits } else { hits & !*undecided };
            }
        }
        self.filter_read(&prepared.condition, first_row, rows, &mut undecided)?;
        mask.iter_mut().zip(undecided).for_each(|(mask, passing)| *mask |= passing);
        Ok(())
    }

    /// Clears rows that fail the test. Returns whether all others pass it.
    fn test_block(
        &self,
        plan: &TextPlan,
        block: usize,
        hits: &mut [u64; WORDS],
        marks: &mut Marks,
        selection: &mut Vec<u32>,
    ) -> Result<bool> {
        let Some(framing) = self.body.framing().filter(|_| *hits != [0; WORDS]) else { return Ok(false) };
        let mut fitting = [0; WORDS];
        framing.lengths().range(block, plan.lengths.0, plan.lengths.1, &mut fitting);
        hits.iter_mut().zip(fitting).for_each(|(hits, fitting)| *hits &= fitting);
        if let Body::Fsst(column) = &self.body
            && plan.search_codes(column, &self.loading.source, block, hits, marks)
        {
            return Ok(plan.filter.test.is_exact());
        }
        if matches!(&plan.filter.test, TextTest::Like(patterns) if patterns.iter().any(|own| own.min_length() == 0)) {
            // Such a pattern has only needles, and excludes no decoded string.
            return Ok(false);
        }
        selection.clear();
        to_selection(hits, selection);
        let Some(rows) = selection.last().map(|last| *last as usize + 1) else { return Ok(true) };
        let (first, wanted) = (block * PACKED, (selection.len() < rows).then_some(&selection[..]));
        let strings = match &self.body {
            Body::Fsst(body) => body.read(first, rows, wanted),
            Body::Compressed(body) => body.read(first, rows, wanted),
            Body::Plain(Plain::Text(_, stored)) => framing.in_place(stored, first, rows, wanted),
            _ => return Ok(false),
        };
        let Some(passing) = plan.test(&strings.map_err(damaged)?, selection, marks) else { return Ok(false) };
        *hits = passing;
        Ok(plan.filter.test.is_exact())
    }
}
