//! Finds the groups of an FSST column that may contain a string, without decompressing them.
//!
//! Nothing is assumed about the symbols that the compressor chose. In any encoding of an occurrence, some code covers a chosen byte of
//! the needle, the *anchor*. That code, the two stored bytes before it and the one after it must all agree with the needle where they
//! overlap it. A [`Fingerprint`] accepts all such sequences, with one alternative for each offset of the anchor in its symbol. The anchor
//! with the fewest matches in a sample of the column is used.

use std::ops::Range;

use fsst::ESCAPE_CODE as ESCAPE;
use stoa_kernels::search::{Fingerprint, Marks};

/// The cost of a search in the codes, relative to decoding and testing all rows.
pub(super) const SEARCH_COST: f64 = 0.1;
/// Only the end of a longer needle is searched.
const MAX_NEEDLE: usize = 40;
/// The longest symbol. Positions are shifted by this, because a symbol may begin before the needle.
const MARGIN: usize = 8;
/// The bytes of a fingerprint that precede the anchor's code.
const LEAD: u32 = 2;

/// A superset of some bytes: one bit per low nibble, then one per high nibble.
type ByteSet = u32;

fn set_of(byte: u8) -> ByteSet {
    1 << (byte & 15) | 1 << (16 + (byte >> 4))
}

/// The stored bytes that can surround a code boundary at one position of the needle.
#[derive(Clone, Copy, Default)]
struct Boundary {
    before: [ByteSet; LEAD as usize],
    after: ByteSet,
    /// The symbols that can begin here, by length minus one.
    symbols: [ByteSet; MARGIN],
    literals: ByteSet,
}

/// A search for one needle in one column.
#[derive(Clone, Debug)]
pub(super) struct CodeSearch {
    fingerprint: Fingerprint,
    /// The position of the anchor in the needle.
    pub(super) anchor: usize,
    /// Matches per stored byte of the sample.
    pub(super) rate: f64,
}

impl CodeSearch {
    /// `None` for an empty needle. With `ignores_case`, the needle is in lower case.
    pub(super) fn new(symbols: &[Vec<u8>], needle: &[u8], ignores_case: bool, sample: &[u8]) -> Option<CodeSearch> {
        let (skipped, needle) = needle.split_at(needle.len().saturating_sub(MAX_NEEDLE));
        let (boundaries, mut marks) = (boundaries(symbols, needle, ignores_case), Marks::default());
        let mut best: Option<CodeSearch> = None;
        for anchor in (0..needle.len()).map(|at| MARGIN + (at + needle.len() / 2) % needle.len()) {
            let fingerprint = fingerprint(&boundaries, anchor);
            let is_found = marks.find_fingerprint(sample, &fingerprint);
            let rate = marks.count() as f64 / sample.len().max(1) as f64;
            best = best.filter(|best| best.rate <= rate).or(Some(CodeSearch {
                fingerprint,
                anchor: skipped.len() + anchor - MARGIN,
                rate,
            }));
            if !is_found {
                break;
            }
        }
        best
    }

    /// Marks the codes that may cover the anchor, relative to the first, and returns whether there are any. `None` for the first codes
    /// of a column, which lack the preceding bytes.
    pub(super) fn mark(&self, stored: &[u8], codes: Range<u32>, marks: &mut Marks) -> Option<bool> {
        Some(marks.find_fingerprint(&stored[codes.start.checked_sub(LEAD)? as usize..codes.end as usize], &self.fingerprint))
    }

    /// Clears the byte of each group that cannot contain the needle. `starts` also has the end of the last group.
    pub(super) fn retain_groups(&self, stored: &[u8], starts: &[u32], marks: &mut Marks, found: &mut [u8]) {
        let skipped = starts[..starts.len() - 1].iter().take_while(|start| **start < LEAD).count();
        let [first, .., end] = starts[skipped..] else { return };
        if self.mark(stored, first..end, marks) == Some(true) {
            for (found, group) in found[skipped..].iter_mut().zip(starts[skipped..].windows(2)) {
                *found &= u8::from(marks.first_from(group[0] - first) < group[1] - first).wrapping_neg();
            }
        } else {
            found[skipped..].fill(0);
        }
    }
}

fn boundaries(symbols: &[Vec<u8>], needle: &[u8], ignores_case: bool) -> Vec<Boundary> {
    let end = MARGIN + needle.len();
    let mut all = vec![Boundary::default(); end + MARGIN];
    // The positions that each byte agrees with. Anything may surround the needle.
    let mut agrees = [!(((1u64 << needle.len()) - 1) << MARGIN); 256];
    for (at, byte) in (MARGIN..).zip(needle) {
        for byte in [*byte, if ignores_case { byte.to_ascii_uppercase() } else { *byte }] {
            agrees[usize::from(byte)] |= 1 << at;
            all[at].literals |= set_of(byte);
        }
    }
    for (code, symbol) in (0..ESCAPE).zip(symbols) {
        let overlapping = (1u64 << end) - (1 << (MARGIN + 1 - symbol.len()));
        let mut starts =
            symbol.iter().enumerate().fold(overlapping, |starts, (at, byte)| starts & agrees[usize::from(*byte)] >> at);
        while starts != 0 {
            all[starts.trailing_zeros() as usize].symbols[symbol.len() - 1] |= set_of(code);
            starts &= starts - 1;
        }
    }
    all[..=MARGIN].iter_mut().for_each(|boundary| boundary.before = [ByteSet::MAX; _]);
    all[end..].iter_mut().for_each(|boundary| boundary.after = ByteSet::MAX);
    for at in 0..end {
        let own = all[at];
        all[at].after = own.symbols.iter().fold(set_of(ESCAPE), |any, codes| any | codes);
        let steps = (1..).zip(own.symbols).map(|(length, codes)| (length, own.before[1], codes));
        for (length, previous, last) in steps.chain([(1, set_of(ESCAPE), own.literals)]).filter(|(_, _, last)| *last != 0) {
            all[at + length].before[0] |= previous;
            all[at + length].before[1] |= last;
        }
    }
    all
}

fn fingerprint(boundaries: &[Boundary], anchor: usize) -> Fingerprint {
    let mut fingerprint = Fingerprint::default();
    for offset in 0..MARGIN {
        let start = anchor - offset;
        let own = &boundaries[start];
        let (mut covering, mut next) = if offset == 0 { (set_of(ESCAPE), own.literals) } else { (0, 0) };
        for (length, codes) in (1..).zip(own.symbols).skip(offset).filter(|(_, codes)| *codes != 0) {
            covering |= codes;
            next |= boundaries[start + length].after;
        }
        for (probe, set) in [own.before[0], own.before[1], covering, next].into_iter().enumerate() {
            for (bit, entry) in fingerprint.low[probe].iter_mut().chain(&mut fingerprint.high[probe]).enumerate() {
                *entry |= ((set >> bit) as u8 & 1) << offset;
            }
        }
    }
    fingerprint
}
