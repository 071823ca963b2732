//! Finds the groups of an FSST column that may contain a string, without decompressing them.
//!
//! Nothing is assumed about the symbols that the compressor chose. In any encoding of an occurrence, some code covers a chosen byte of
//! the [`Needle`], the *anchor*. That code, the two stored bytes before it and the one after it must all agree with the needle where they
//! overlap it. A [`Fingerprint`] accepts all such sequences, with one alternative for each offset of the anchor in its symbol. The anchor
//! with the fewest matches in a sample of the column is used.

use std::ops::Range;
use std::sync::Arc;

use fsst::ESCAPE_CODE as ESCAPE;
use stoa_kernels::search::{Fingerprint, Marks};

use super::code_scan::CodeScan;
use crate::predicate::needle::{Needle, States, members};

/// The cost of a search in the codes, relative to decoding and testing all rows.
pub(super) const SEARCH_COST: f64 = 0.1;
/// The matches of a [`CodeScan`] are counted in pieces of the sample of this size.
const SCANNED_BYTES: usize = 32;
/// The longest symbol.
const MAX_SYMBOL: usize = 8;
/// The bytes of a fingerprint that precede the anchor's code.
const LEAD: u32 = 2;

/// A superset of some bytes: one bit per low nibble, then one per high nibble.
type ByteSet = u32;

fn set_of(byte: u8) -> ByteSet {
    1 << (byte & 15) | 1 << (16 + (byte >> 4))
}

/// The stored bytes that can surround a code boundary in one state of the needle.
#[derive(Clone, Copy, Default)]
struct Boundary {
    before: [ByteSet; LEAD as usize],
    after: ByteSet,
}

/// A symbol or an escaped byte that agrees with the needle when it is read in some state.
struct Step<'a> {
    from: usize,
    code: u8,
    bytes: &'a [u8],
    /// The states after each byte.
    reached: [States; MAX_SYMBOL],
}

/// A search for one needle in one column.
#[derive(Clone, Debug)]
pub(super) struct CodeSearch {
    fingerprint: Fingerprint,
    /// Confirms the groups that the fingerprint finds.
    scan: Option<Arc<CodeScan>>,
    /// The position of the anchor in the needle.
    pub(super) anchor: usize,
    /// Matches per stored byte of the sample.
    pub(super) rate: f64,
}

impl CodeSearch {
    /// `None` for an empty needle.
    pub(super) fn new(symbols: &[Vec<u8>], needle: &Needle, sample: &[u8]) -> Option<CodeSearch> {
        let (steps, anchors) = (steps(symbols, needle), &needle.anchors);
        let (boundaries, mut marks) = (boundaries(needle, &steps), Marks::default());
        let mut best: Option<CodeSearch> = None;
        for (anchor, state) in (0..anchors.len()).map(|at| anchors[(at + anchors.len() / 2) % anchors.len()]) {
            let fingerprint = fingerprint(needle, &steps, &boundaries, state);
            let is_found = marks.find_fingerprint(sample, &fingerprint);
            let rate = marks.count() as f64 / sample.len().max(1) as f64;
            best = best.filter(|best| best.rate <= rate).or(Some(CodeSearch { fingerprint, scan: None, anchor, rate }));
            if !is_found {
                break;
            }
        }
        let best = best?;
        let Some(scan) = needle.is_folded.then(|| CodeScan::new(symbols, needle)).flatten() else { return Some(best) };
        let matches = sample.chunks(SCANNED_BYTES).filter(|codes| scan.finds(codes)).count();
        Some(CodeSearch { rate: matches as f64 / sample.len().max(1) as f64, scan: Some(Arc::new(scan)), ..best })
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
        let Some(scan) = &self.scan else { return };
        for (found, group) in found.iter_mut().zip(starts.windows(2)).filter(|(found, _)| **found != 0) {
            *found &= u8::from(scan.finds(&stored[group[0] as usize..group[1] as usize])).wrapping_neg();
        }
    }
}

/// The steps that overlap the needle.
fn steps<'a>(symbols: &'a [Vec<u8>], needle: &Needle) -> Vec<Step<'a>> {
    static BYTES: [u8; 256] = {
        let (mut bytes, mut at) = ([0; 256], 0);
        while at < 256 {
            bytes[at] = at as u8;
            at += 1;
        }
        bytes
    };
    let codes = (0..ESCAPE).zip(symbols.iter().map(Vec::as_slice)).chain(BYTES.chunks(1).map(|byte| (ESCAPE, byte)));
    let mut all = vec![];
    for (code, bytes) in codes.filter(|(_, bytes)| (1..=MAX_SYMBOL).contains(&bytes.len())) {
        for from in 0..needle.states() - 1 {
            let (mut reached, mut states) = ([0; MAX_SYMBOL], 1 << from);
            let agrees = bytes.iter().zip(&mut reached).all(|(byte, reached)| {
                states = needle.step(states, *byte);
                *reached = states;
                states != 0
            });
            if agrees && states != 1 {
                all.push(Step { from, code, bytes, reached });
            }
        }
    }
    all
}

fn boundaries(needle: &Needle, steps: &[Step<'_>]) -> Vec<Boundary> {
    let mut all = vec![Boundary::default(); needle.states()];
    // Anything may surround the needle.
    all[0].before = [ByteSet::MAX; _];
    all[needle.states() - 1].after = ByteSet::MAX;
    let ends = |step: &Step<'_>| members(step.reached[step.bytes.len() - 1]);
    for step in steps {
        all[step.from].after |= set_of(step.code);
        ends(step).for_each(|to| all[to].before[1] |= set_of(if step.code == ESCAPE { step.bytes[0] } else { step.code }));
    }
    for step in steps {
        let previous = if step.code == ESCAPE { set_of(ESCAPE) } else { all[step.from].before[1] };
        ends(step).for_each(|to| all[to].before[0] |= previous);
    }
    all
}

/// The stored bytes around the code that enters a state.
fn fingerprint(needle: &Needle, steps: &[Step<'_>], boundaries: &[Boundary], anchor: usize) -> Fingerprint {
    let mut alternatives = [[0; 4]; MAX_SYMBOL];
    for step in steps.iter().filter(|step| step.from < anchor) {
        let offsets = (0..step.bytes.len()).filter(|offset| step.reached[*offset] >> anchor & 1 == 1);
        // The last state is entered once, and then stays.
        for offset in offsets.take(if anchor + 1 == needle.states() { 1 } else { MAX_SYMBOL }) {
            let ends = step.bytes[offset + 1..].iter().fold(1 << anchor, |states, byte| needle.step(states, *byte));
            let after = members(ends).fold(0, |any, to| any | boundaries[to].after);
            let next = if step.code == ESCAPE { set_of(step.bytes[0]) } else { after };
            let [first, second] = boundaries[step.from].before;
            if next != 0 {
                alternatives[offset].iter_mut().zip([first, second, set_of(step.code), next]).for_each(|(any, set)| *any |= set);
            }
        }
    }
    let mut fingerprint = Fingerprint::default();
    for (offset, sets) in alternatives.into_iter().enumerate() {
        for (probe, set) in sets.into_iter().enumerate() {
            for (bit, entry) in fingerprint.low[probe].iter_mut().chain(&mut fingerprint.high[probe]).enumerate() {
                *entry |= ((set >> bit) as u8 & 1) << offset;
            }
        }
    }
    fingerprint
}
