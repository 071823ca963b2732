//! From the dense code of a key ([`super::keys`]) to the build rows that have it.
//!
//! Forms, chosen once when all keys are known:
//! - **members**: a bit for each code, where no row is asked for (semi, anti and mark joins);
//! - **extremes**: two values for each code, where a row is asked for that compares so with the probe row ([`Extremes`]);
//! - **identity**: each code is the number of its row, as of keys that count up and of unique ones in a hash table;
//! - **dense, unique**: an array over the codes with one row number each (Leis' and DuckDB's perfect hash join);
//! - **dense**: an array of offsets over the codes into row numbers sorted by code;
//! - these **by rank**, where codes are too sparse for an array: a bitmap first turns a code into its position among those
//!   that are there, which for probe rows in the order of the key walks through memory once;
//! - **all**: every row, where there is no equality.

use super::band::{Band, EndFilter, Span};
use super::extremes::{Comparison, Extremes};
use super::indexing::Indexer;
use super::keys::Integers;
use super::members::Members;
use super::pieces::Pieces;
use super::unique;
use crate::{QueryContext, Result};

/// Rows of a key from which on it pays not to pair a probe row with all of them.
const MANY_ROWS: usize = 8;

/// From keys to build rows.
pub(crate) enum Index {
    /// Every row matches: their number.
    All(u32),
    /// The codes that are there.
    Members(Members),
    /// The codes that are there, with the extremes of a value.
    Extremes(Extremes),
    /// Each of so many codes is the number of its row.
    Identity(usize),
    /// Row number plus one for each code, 0 where there is none and behind the last.
    DenseUnique(Vec<u32>),
    /// Rows of code `c` are `rows[offsets[c]..offsets[c + 1]]`; the last offset is there twice.
    Dense { offsets: Vec<u32>, rows: Vec<u32> },
}

/// What a join asks of its index.
#[derive(Clone, Copy)]
pub(crate) enum Question<'a> {
    /// The rows of a key.
    Rows,
    /// How many there are. The row numbers may be arbitrary.
    Count,
    /// Whether there is one.
    Any,
    /// Whether there is one whose value compares so with the probe row's.
    Compares(Comparison, &'a Integers<'a>),
}

/// Where a probe of a batch has stopped.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    row: usize,
    offset: usize,
    /// For each probe row, the entries of the index that it has not been paired with yet.
    left: Vec<(u32, u32)>,
    /// Entries that each probe row gets in a round, if they come in rounds; else 0.
    share: u32,
}

/// How many candidate pairs are wanted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    /// About so many at most.
    pub limit: usize,
    /// One a probe row is enough: the last one, in the order of a band.
    pub first_only: bool,
    /// The probe rows that have a match, if they need no further one.
    pub matched: Option<&'a [u64]>,
}

/// Candidate pairs: probe rows and build rows.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    pub probe: Vec<u32>,
    pub build: Vec<u32>,
}

impl Index {
    /// An index over codes, all below `slots`; rows without one are left out. With members, it is over their ranks.
    pub fn new(codes: Vec<u64>, slots: usize, question: Question<'_>, ctx: &QueryContext) -> Result<(Index, Option<Members>)> {
        ctx.cancel.check()?;
        let index = match question {
            Question::Any => Index::Members(Members::new(&codes, slots, |_| true)),
            Question::Compares(comparison, values) => Index::Extremes(Extremes::new(&codes, slots, values, comparison)),
            _ if codes.iter().copied().eq(0..codes.len() as u64) => Index::Identity(codes.len()),
            _ => {
                let pieces = Pieces::of_codes(&codes, 0, slots);
                drop(codes);
                return Indexer::new(pieces, ctx)?.finish(question);
            }
        };
        Ok((index, None))
    }

    /// Whether a probe row has at most one match.
    pub fn is_unique(&self) -> bool {
        match self {
            Index::All(rows) => *rows <= 1,
            Index::Identity(_) | Index::DenseUnique(_) | Index::Members(_) | Index::Extremes(_) => true,
            Index::Dense { .. } => false,
        }
    }

    /// Whether the key of a build row mostly has many others.
    pub fn has_many_rows_a_key(&self) -> bool {
        match self {
            Index::All(rows) => *rows as usize >= MANY_ROWS,
            Index::Dense { offsets, rows } => {
                let counts = offsets.array_windows().map(|[start, end]| u64::from(end - start));
                counts.map(|count| count * count).sum::<u64>() > (rows.len() * MANY_ROWS) as u64
            }
            Index::Identity(_) | Index::DenseUnique(_) | Index::Members(_) | Index::Extremes(_) => false,
        }
    }

    /// Where the rows of keys begin, and the last ones end; and the rows. `None` if keys have one each.
    pub fn entries(&mut self) -> Option<(Vec<usize>, &mut Vec<u32>)> {
        if let Index::All(rows) = *self {
            *self = Index::Dense { offsets: vec![0, rows, rows], rows: (0..rows).collect() };
        }
        let Index::Dense { offsets, rows } = self else { return None };
        Some((offsets.chunk_by(|a, b| a == b).map(|same| same[0] as usize).collect(), rows))
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        match self {
            Index::All(_) | Index::Identity(_) => 0,
            Index::Members(members) => members.memory(),
            Index::Extremes(extremes) => extremes.memory(),
            Index::DenseUnique(slots) => slots.len() * 4,
            Index::Dense { offsets, rows } => (offsets.len() + rows.len()) * 4,
        }
    }

    /// For people.
    pub fn description(&self) -> String {
        match self {
            Index::All(rows) => format!("every pair with {rows} rows"),
            Index::Members(members) => format!("members by dense array, {} slots", members.slots()),
            Index::Extremes(extremes) => extremes.description(),
            Index::Identity(rows) => format!("join by position, unique keys, {rows} rows"),
            Index::DenseUnique(slots) => format!("dense array join, unique keys, {} slots", slots.len() - 1),
            Index::Dense { offsets, .. } => format!("dense array join, {} slots", offsets.len() - 2),
        }
    }

    /// The candidate pairs from `cursor` on, with a band those in the span of each probe row; and whether there may be more. Of unique
    /// keys they come all at once.
    pub fn pairs(&self, codes: &[u64], band: Option<(&Band, &[Span])>, cursor: &mut Cursor, wanted: Wanted<'_>) -> (Pairs, bool) {
        let most = if wanted.first_only { 1 } else { u32::MAX };
        match self {
            Index::All(rows) if wanted.matched.is_some() && self.has_many_rows_a_key() => {
                if cursor.left.is_empty() {
                    (cursor.left, cursor.share) = (vec![(0, *rows); codes.len()], 1);
                }
                in_rounds(cursor, wanted, None)
            }
            Index::All(rows) => all_pairs((*rows).min(most), codes.len(), cursor, wanted.limit),
            Index::Identity(_) | Index::DenseUnique(_) => (unique::pairs(unique::rows(self, codes, 0)).0, false),
            Index::Dense { offsets, rows } => {
                if cursor.left.is_empty() {
                    cursor.left = ranges(offsets, codes, band, most);
                    let entries = || cursor.left.iter().map(|(start, end)| (end - start) as usize).sum::<usize>();
                    cursor.share = u32::from(wanted.matched.is_some() && entries() > MANY_ROWS * codes.len());
                }
                let (mut pairs, more) = match (cursor.share, band.and_then(|(band, spans)| EndFilter::of(band, spans))) {
                    (0, None) => return expand(cursor, rows, wanted.limit),
                    (0, Some(ends)) => with_passing_ends(cursor, wanted.limit, ends),
                    (_, ends) => in_rounds(cursor, wanted, ends),
                };
                pairs.build.iter_mut().for_each(|entry| *entry = rows[*entry as usize]);
                (pairs, more)
            }
            Index::Members(_) | Index::Extremes(_) => (Pairs::default(), false),
        }
    }
}

/// The entries of each code, so many at most. They are looked up all at once, so that cache misses overlap.
fn ranges(offsets: &[u32], codes: &[u64], band: Option<(&Band, &[Span])>, most: u32) -> Vec<(u32, u32)> {
    let last = offsets[2..].len();
    let range = move |at: usize| {
        // SAFETY: the position is at most `last`, where two offsets start.
        let [start, end] = unsafe { *offsets.as_ptr().add(at).cast::<[u32; 2]>() };
        (start, end)
    };
    let mut ranges = stoa_kernels::prefetch::look_up(codes, offsets, move |code| (code as usize).min(last), range);
    if let Some((band, spans)) = band {
        band.narrow(&mut ranges, spans);
    }
    if most < u32::MAX {
        ranges.iter_mut().for_each(|(start, end)| *start = (*start).max(end.saturating_sub(most)));
    }
    ranges
}

/// Every build row with every probe row.
fn all_pairs(rows: u32, probes: usize, cursor: &mut Cursor, limit: usize) -> (Pairs, bool) {
    let mut pairs = Pairs::default();
    while cursor.row < probes && pairs.probe.len() < limit {
        let end = (cursor.offset + limit - pairs.probe.len()).min(rows as usize);
        pairs.build.extend(cursor.offset as u32..end as u32);
        pairs.probe.resize(pairs.build.len(), cursor.row as u32);
        (cursor.row, cursor.offset) = if end == rows as usize { (cursor.row + 1, 0) } else { (cursor.row, end) };
    }
    (pairs, cursor.row < probes)
}

/// The next of so many build rows with every probe row.
pub(crate) fn pairs_of_build_row(rows: usize, probes: usize, cursor: &mut Cursor) -> (Pairs, bool) {
    let pairs = Pairs { probe: (0..probes as u32).collect(), build: vec![cursor.offset as u32; probes] };
    cursor.offset += 1;
    (pairs, cursor.offset < rows)
}

/// The next pairs of probe rows that have no match so far with their entries: twice as many a row in each round, so that a row costs at most
/// twice the pairs up to its first match.
fn in_rounds(cursor: &mut Cursor, wanted: Wanted<'_>, ends: Option<EndFilter<'_>>) -> (Pairs, bool) {
    let is_matched = |row: usize| wanted.matched.is_some_and(|matched| matched[row / 64] >> (row % 64) & 1 == 1);
    let mut pairs = Pairs::default();
    while pairs.probe.len() < wanted.limit
        && let Some(range) = cursor.left.get_mut(cursor.row)
    {
        if is_matched(cursor.row) {
            range.0 = range.1;
        } else if let Some(ends) = ends {
            ends.take(cursor.row, range, cursor.share as usize, &mut pairs.build);
        } else {
            let next = range.1.min(range.0.saturating_add(cursor.share));
            pairs.build.extend(std::mem::replace(&mut range.0, next)..next);
        }
        pairs.probe.resize(pairs.build.len(), cursor.row as u32);
        cursor.row += 1;
    }
    if cursor.row < cursor.left.len() {
        return (pairs, true);
    }
    (cursor.row, cursor.share) = (0, cursor.share.saturating_mul(2).min(u32::try_from(wanted.limit).unwrap_or(u32::MAX)));
    (pairs, cursor.left.iter().any(|(start, end)| start < end))
}

/// The next pairs of probe rows with those of their entries whose ends pass.
fn with_passing_ends(cursor: &mut Cursor, limit: usize, ends: EndFilter<'_>) -> (Pairs, bool) {
    let mut pairs = Pairs::default();
    while pairs.build.len() < limit
        && let Some(range) = cursor.left.get_mut(cursor.row)
    {
        ends.take(cursor.row, range, limit - pairs.build.len(), &mut pairs.build);
        pairs.probe.resize(pairs.build.len(), cursor.row as u32);
        cursor.row += usize::from(range.0 == range.1);
    }
    (pairs, cursor.row < cursor.left.len())
}

/// The next pairs of probe rows with the entries that are left to them.
fn expand(cursor: &mut Cursor, entries: &[u32], limit: usize) -> (Pairs, bool) {
    /// Pairs that are written at once, however few a row has: the next row overwrites the others, and no branch depends on the number.
    const STEP: usize = 8;
    let (mut probe, mut build) = (Vec::<u32>::with_capacity(limit + STEP), Vec::<u32>::with_capacity(limit + STEP));
    let (ranges, mut row, mut count) = (&mut cursor.left[..], cursor.row, 0);
    while count < limit
        && let Some((start, end)) = ranges.get_mut(row)
    {
        let left = (*end - *start) as usize;
        // Missing keys point to the end of the entries, and should not take the slow branch.
        let first = std::hint::select_unpredictable(left == 0, 0, *start as usize);
        // SAFETY: both vectors have room for a step after `count`, and no more than that is copied.
        unsafe {
            probe.as_mut_ptr().add(count).cast::<[u32; STEP]>().write([row as u32; STEP]);
            match entries.get(first..first + STEP) {
                Some(step) => build.as_mut_ptr().add(count).cast::<[u32; STEP]>().write(*step.as_ptr().cast()),
                None => entries[first..first + left]
                    .iter()
                    .zip(count..)
                    .for_each(|(entry, at)| build.as_mut_ptr().add(at).write(*entry)),
            }
        }
        if left <= STEP {
            (count, row) = (count + left, row + 1);
        } else {
            (count, *start) = (count + STEP, *start + STEP as u32);
        }
    }
    cursor.row = row;
    // SAFETY: `count` has advanced only over pairs that were written.
    unsafe {
        probe.set_len(count);
        build.set_len(count);
    }
    (Pairs { probe, build }, row < cursor.left.len())
}
