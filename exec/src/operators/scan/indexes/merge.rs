//! Merges the indexes of a scan's segments into one sequence of live rows in key order.
//!
//! Methods return `None` once the allowed steps are used up, or if an index is unavailable.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;

use roaring::RoaringBitmap;
use stoa_columnstore::internal::{IndexReader, KeyRanges, MAX_KEY_BYTES};
use stoa_columnstore::{Predicate, Scanned};

use super::DELETED_PER_ROW;
use super::first_rows::IndexOrder;

/// The search of a range costs as much as merging this many rows.
const ROWS_PER_SEARCH: usize = 4;

/// The index of one segment.
struct Input<'a> {
    /// Its position in the scan.
    segment: usize,
    reader: IndexReader<'a>,
    deleted: Option<&'a RoaringBitmap>,
}

/// The unread positions of an input that have one prefix, and either only NULLs or only values after it.
struct Run {
    input: usize,
    positions: VecDeque<Range<usize>>,
    /// The rest of the last key that a descending run has reached.
    ties: Range<usize>,
}

/// The next row of a run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    /// Ascends in the wanted order.
    key: Vec<u8>,
    segment: usize,
    row: u32,
    run: usize,
}

/// See the module.
pub(super) struct Merge<'a> {
    order: &'a IndexOrder<'a>,
    /// The keys of each run of a segment.
    run_keys: Vec<KeyRanges>,
    /// All runs are in order by this many bytes after their prefixes.
    key_bytes: usize,
    /// Whether any one of several equal rows will do.
    is_extreme: bool,
    /// Whether equal rows come in the order of a scan. Otherwise all of them go to the sort, so that its pages do not overlap.
    is_stable: bool,
    inputs: Vec<Input<'a>>,
    runs: Vec<Run>,
    heads: BinaryHeap<Reverse<Head>>,
    /// In units of one deleted row.
    steps: usize,
}

impl<'a> Merge<'a> {
    /// A merge without inputs that visits at most `rows` rows.
    pub fn new(order: &'a IndexOrder<'a>, is_extreme: bool, rows: usize) -> Merge<'a> {
        let parts = [Predicate::IsNotNull].into_iter().chain((!is_extreme).then_some(Predicate::IsNull));
        let mut run_keys = vec![];
        for part in parts.filter_map(|part| KeyRanges::of(&part)) {
            run_keys.extend(order.prefixes.followed_by(&part).split().map(|keys| keys.intersection(&order.bounds.ranges)));
        }
        run_keys.retain(|keys| keys.count() > 0);
        Merge {
            order,
            run_keys,
            key_bytes: MAX_KEY_BYTES - order.prefixes.point_bytes(),
            is_extreme,
            is_stable: order.is_whole && order.sorted.end == order.key.len(),
            inputs: vec![],
            runs: vec![],
            heads: BinaryHeap::new(),
            steps: rows.saturating_mul(DELETED_PER_ROW),
        }
    }

    /// Adds a segment.
    pub fn add(&mut self, segment: usize, scanned: &'a Scanned) -> Option<()> {
        let searches: usize = self.run_keys.iter().map(KeyRanges::count).sum();
        self.steps = self.steps.checked_sub(searches * ROWS_PER_SEARCH * DELETED_PER_ROW)?;
        let mut reader = IndexReader::open(&scanned.segment, self.order.key, self.order.columns())?;
        let first = self.runs.len();
        for keys in &self.run_keys {
            self.runs.push(Run { input: self.inputs.len(), positions: reader.positions(keys, usize::MAX)?.into(), ties: 0..0 });
        }
        self.inputs.push(Input { segment, reader, deleted: scanned.deleted.as_deref() });
        (first..self.runs.len()).try_for_each(|run| self.advance(run, vec![]))
    }

    pub fn is_over(&self) -> bool {
        self.heads.is_empty()
    }

    /// The next `count` rows, each after its segment, and those that the sort may prefer to the last one.
    pub fn take(&mut self, count: usize) -> Option<Vec<(usize, u32)>> {
        let (mut rows, mut last) = (vec![], vec![]);
        while let Some(Reverse(next)) = self.heads.peek() {
            let may_cut_ties = (self.is_extreme || self.is_stable) && next.key.len() < self.key_bytes;
            if rows.len() >= count && (may_cut_ties || next.key != last) {
                break;
            }
            let Reverse(Head { key, segment, row, run }) = self.heads.pop()?;
            self.steps = self.steps.checked_sub(DELETED_PER_ROW)?;
            rows.push((segment, row));
            self.advance(run, std::mem::replace(&mut last, key))?;
        }
        Some(rows)
    }

    /// Makes the next live row of a run its head, if it has one. `key` is a spare buffer.
    fn advance(&mut self, run: usize, mut key: Vec<u8>) -> Option<()> {
        let (Run { input, positions, ties }, first) = (&mut self.runs[run], self.order.first);
        let Input { segment, reader, deleted } = &mut self.inputs[*input];
        let row = loop {
            self.steps = self.steps.checked_sub(1)?;
            let tie = ties.next();
            let Some(position) = tie.or_else(|| next_position(positions, first.descending)) else { return Some(()) };
            let row = reader.row(position)?;
            match positions.back_mut() {
                _ if deleted.is_some_and(|deleted| deleted.contains(row)) => {}
                Some(rest) if first.descending && self.is_stable && tie.is_none() => {
                    rest.end = reader.start_of_last_key(rest.start..position + 1)?;
                    *ties = rest.end..position + 1;
                }
                _ => break row,
            }
        };
        reader.key(row, self.order.sorted.clone(), &mut key)?;
        key.truncate(self.key_bytes);
        // A NULL is the byte 0, and no value begins with 0xFF.
        if first.nulls_high && key[0] == 0 {
            key[0] = u8::MAX;
        }
        if first.descending {
            key.iter_mut().for_each(|byte| *byte = !*byte);
        }
        self.heads.push(Reverse(Head { key, segment: *segment, row, run }));
        Some(())
    }
}

/// Takes a position from one end. Its range stays at that end, even if it is empty then.
fn next_position(positions: &mut VecDeque<Range<usize>>, descending: bool) -> Option<usize> {
    loop {
        match if descending { positions.back_mut()?.next_back() } else { positions.front_mut()?.next() } {
            Some(position) => return Some(position),
            None if descending => positions.pop_back(),
            None => positions.pop_front(),
        };
    }
}
