//! Matches a LIKE pattern on FSST codes, without decompressing them.
//!
//! A [`CodeSearch`] marks the codes at which one literal of the pattern may occur. The symbol lengths between a mark and the nearer end
//! of its group identify the row. An automaton then reads that row, one code per step.
//!
//! The strings must be UTF-8. They then lack the byte 255, so every stored 255 is an escape and codes can be read in both directions.

use std::hint::select_unpredictable;

use fsst::ESCAPE_CODE as ESCAPE;
use stoa_kernels::search::Marks;

use super::code_search::{CodeSearch, SEARCH_COST};
use super::fsst::GROUP;
use super::width::{PACKED, WORDS};
use crate::predicate::compact;

/// A mark costs as much as decoding and testing this many rows.
const MARK_COST: f64 = 3.5;
/// The most bytes in the literals of a pattern. Each has a state.
const MAX_BYTES: usize = STATES - 2;
const STATES: usize = 64;
/// The state after a mismatch in the prefix.
const FAILED: u8 = STATES as u8 - 1;
/// The entry of the escape among the symbol lengths. A smaller sum includes no escape.
const ESCAPE_LENGTH: usize = 1 << 24;

/// A deterministic automaton whose state is the number of matched bytes of the literals.
#[derive(Debug)]
struct Automaton {
    /// The next state, by state and byte.
    by_byte: Box<[[u8; 256]; STATES]>,
    /// The next state, by code and state. This order keeps the multiplication out of the dependency chain.
    by_code: Box<[[u8; STATES]; 256]>,
    accepting: u8,
    /// States from this one on never change.
    decided: u8,
}

impl Automaton {
    /// One Knuth-Morris-Pratt automaton per literal, in sequence.
    fn new(symbols: &[Vec<u8>], literals: &[&[u8]], ignores_case: bool) -> Automaton {
        let mut by_byte = Box::new([[FAILED; 256]; STATES]);
        let (mut by_code, mut state) = (Box::new([[FAILED; STATES]; 256]), 0);
        for (number, literal) in literals.iter().enumerate() {
            by_byte[state].fill(if number == 0 { FAILED } else { state as u8 });
            for byte in *literal {
                let fallback = usize::from(by_byte[state][usize::from(*byte)]);
                for byte in [*byte, if ignores_case { byte.to_ascii_uppercase() } else { *byte }] {
                    by_byte[state][usize::from(byte)] = state as u8 + 1;
                }
                state += 1;
                by_byte[state] = by_byte[fallback];
            }
        }
        for (next, symbol) in by_code.iter_mut().zip(symbols) {
            for (from, next) in (0..=state as u8).zip(next) {
                *next = symbol.iter().fold(from, |state, byte| by_byte[usize::from(state)][usize::from(*byte)]);
            }
        }
        let has_suffix = literals.last().is_some_and(|suffix| !suffix.is_empty());
        Automaton { by_byte, by_code, accepting: state as u8, decided: if has_suffix { FAILED } else { state as u8 } }
    }
}

/// One pattern, prepared for one column.
#[derive(Debug)]
pub(super) struct CodeMatcher {
    search: CodeSearch,
    /// The search for a second literal, and whether it follows the first.
    second: Option<(CodeSearch, bool)>,
    /// How many bytes before a row's first mark can belong to a match.
    reach: usize,
    automaton: Automaton,
    lengths: Box<[usize; 256]>,
}

impl CodeMatcher {
    /// `literals` has the prefix, the inner literals and the suffix. `searches` has positions in it, rarest first. Also returns the cost,
    /// relative to decoding and testing all rows. `None` if the literals are too long.
    pub(super) fn new(
        symbols: &[Vec<u8>],
        (literals, ignores_case): (&[&[u8]], bool),
        searches: &[(usize, CodeSearch)],
        group_bytes: f64,
    ) -> Option<(CodeMatcher, f64)> {
        let (number, search) = searches.first().filter(|_| literals.concat().len() <= MAX_BYTES)?.clone();
        let reach = if number == 1 && literals[0].is_empty() { search.anchor } else { usize::MAX };
        let of_marks = MARK_COST * search.rate * group_bytes / GROUP as f64;
        let saved = |second: &CodeSearch| of_marks * (-second.rate * group_bytes / 2.0).exp() - SEARCH_COST;
        let second = searches.get(1).filter(|(_, own)| saved(own) > 0.0).map(|(other, own)| (own.clone(), *other > number));
        let cost = SEARCH_COST + of_marks - second.as_ref().map_or(0.0, |(own, _)| saved(own));
        let mut lengths = Box::new(std::array::from_fn(|code| symbols.get(code).map_or(1, Vec::len)));
        lengths[usize::from(ESCAPE)] = ESCAPE_LENGTH;
        Some((CodeMatcher { search, second, reach, automaton: Automaton::new(symbols, literals, ignores_case), lengths }, cost))
    }

    /// Clears the matching rows of a block in `open`. `starts` also has the end of the last group. `None` if the block cannot be
    /// searched, or if its codes and lengths disagree.
    pub(super) fn clear_matches(
        &self,
        (stored, starts): (&[u8], &[u32]),
        offsets: impl FnOnce() -> Option<[u32; PACKED + 1]>,
        marks: &mut Marks,
        open: &mut [u64; WORDS],
    ) -> Option<()> {
        let (first, end) = (*starts.first()?, *starts.last()?);
        if !self.search.mark(stored, first..end, marks)? {
            return Some(());
        }
        let mut found = marked_codes(stored, starts, marks, open);
        if let Some((second, follows)) = &self.second {
            if !second.mark(stored, first..end, marks)? {
                return Some(());
            }
            compact(&mut found, |own| {
                let group = own.row as usize / GROUP;
                let (from, to) = if *follows { (own.at, starts[group + 1]) } else { (starts[group], own.at + 1) };
                marks.first_from(from - first) < to - first
            });
        }
        if found.is_empty() {
            return Some(());
        }
        let offsets = &offsets()?;
        self.find_offsets(stored, starts, offsets, &mut found);
        find_rows(offsets, open, &mut found);
        for own in &mut found {
            let bytes = own.offset.checked_sub(offsets[own.row as usize])? as usize;
            let (at, before) = self.step_back(stored, own.at as usize, self.reach.min(bytes))?;
            (own.at, own.offset) = (at as u32, own.offset.wrapping_sub(before as u32));
        }
        for Cursor { at, offset, row } in found {
            let matches = self.accepts(&stored[at as usize..], offsets[row as usize + 1].checked_sub(offset)? as usize)?;
            open[row as usize / 64] &= !(u64::from(matches) << (row % 64));
        }
        Some(())
    }

    /// Measures from the previous mark or from an end of the group, whichever is nearest.
    fn find_offsets(&self, stored: &[u8], starts: &[u32], offsets: &[u32; PACKED + 1], found: &mut [Cursor]) {
        let mut previous = (0, 0);
        for own in found {
            let row = own.row as usize;
            let (start, end) = (starts[row / GROUP], starts[row / GROUP + 1]);
            let (start, offset) = select_unpredictable(previous.0 > start, previous, (start, offsets[row]));
            let is_forward = own.at - start <= end - own.at;
            let (from, to) = select_unpredictable(is_forward, (start, own.at), (own.at, end));
            let between = self.decoded_length(&stored[from as usize..], (to - from) as usize);
            own.offset =
                select_unpredictable(is_forward, offset.wrapping_add(between), offsets[row + GROUP].wrapping_sub(between));
            previous = (own.at, own.offset);
        }
    }

    /// The decoded length of the first `count` stored bytes.
    #[inline]
    fn decoded_length(&self, codes: &[u8], count: usize) -> u32 {
        let length = |code: &u8| self.lengths[usize::from(*code)];
        if let Some((last, whole)) = codes.as_chunks::<8>().0.get(..=count / 8).and_then(<[_]>::split_last) {
            let last = (u64::from_le_bytes(*last) & ((1 << (count % 8 * 8)) - 1)).to_le_bytes();
            let total = last.iter().map(length).sum::<usize>() - (8 - count % 8) * self.lengths[0];
            let total = whole.iter().fold(total, |total, eight| total + eight.iter().map(length).sum::<usize>());
            if total < ESCAPE_LENGTH {
                return total as u32;
            }
        }
        let lengths = (0..count).map(|at| if is_escaped(codes, at) { 1 } else { length(&codes[at]) % ESCAPE_LENGTH });
        lengths.sum::<usize>() as u32
    }

    /// The last code that begins at least `bytes` before the one at `at`, and its distance in decoded bytes.
    #[inline]
    fn step_back(&self, codes: &[u8], mut at: usize, bytes: usize) -> Option<(usize, usize)> {
        let mut distance = 0;
        while distance < bytes {
            at = at.checked_sub(1)?;
            (at, distance) = if is_escaped(codes, at) {
                (at - 1, distance + 1)
            } else {
                (at, distance + self.lengths[usize::from(codes[at])])
            };
        }
        Some((at, distance))
    }

    /// Whether the first `bytes` decoded bytes match.
    #[inline]
    fn accepts(&self, codes: &[u8], mut bytes: usize) -> Option<bool> {
        let Automaton { by_byte, by_code, accepting, decided } = &self.automaton;
        let (mut codes, mut state, decided) = (codes.iter().map(|code| usize::from(*code)), 0, usize::from(*decided) % STATES);
        while bytes > 0 && state < decided {
            let code = codes.next()?;
            if code == usize::from(ESCAPE) {
                (state, bytes) = (Self::escaped(&by_byte[state], codes.next()?), bytes - 1);
                continue;
            }
            (state, bytes) = (usize::from(by_code[code][state]), bytes.checked_sub(self.lengths[code])?);
        }
        Some(state == usize::from(*accepting))
    }

    /// Out of line, so that the common step is a single load.
    #[cold]
    #[inline(never)]
    fn escaped(next: &[u8; 256], byte: usize) -> usize {
        usize::from(next[byte])
    }
}

/// A code, its decoded offset in the block, and its row.
#[derive(Clone, Copy)]
struct Cursor {
    at: u32,
    offset: u32,
    row: u32,
}

/// The marks in groups with open rows, each with the first row of its group.
fn marked_codes(stored: &[u8], starts: &[u32], marks: &Marks, open: &[u64; WORDS]) -> Vec<Cursor> {
    let (first, end, mut padded) = (starts[0], starts[starts.len() - 1], [u32::MAX; PACKED / GROUP + 1]);
    padded[..starts.len()].copy_from_slice(starts);
    let mut positions = vec![];
    stoa_kernels::mask::to_selection(marks.words(), &mut positions);
    let mut found = Vec::with_capacity(positions.len());
    for at in positions.into_iter().take_while(|at| *at < end - first).map(|at| first + at) {
        let row = GROUP * last_at_most::<{ PACKED / GROUP }>(&padded, at);
        if (open[row / 64] >> (row % 64)) as u8 != 0 && !is_escaped(stored, at as usize) {
            found.push(Cursor { at, offset: 0, row: row as u32 });
        }
    }
    found
}

/// Keeps the first mark of each open row.
fn find_rows(offsets: &[u32; PACKED + 1], open: &[u64; WORDS], found: &mut Vec<Cursor>) {
    let mut previous = usize::MAX;
    compact(found, |own| {
        let row = own.row as usize + last_at_most::<GROUP>(&offsets[own.row as usize..], own.offset);
        own.row = row as u32;
        (std::mem::replace(&mut previous, row) != row) & (open[row / 64] >> (row % 64) & 1 == 1)
    });
}

/// A binary search without branches in the first `N` ascending values. `N` is a power of two.
#[inline]
fn last_at_most<const N: usize>(values: &[u32], limit: u32) -> usize {
    let values = &values[..N];
    (0..N.ilog2()).rev().fold(0, |at, bit| select_unpredictable(values[at | 1 << bit] <= limit, at | 1 << bit, at))
}

#[inline]
fn is_escaped(codes: &[u8], at: usize) -> bool {
    codes.get(at.wrapping_sub(1)) == Some(&ESCAPE)
}
