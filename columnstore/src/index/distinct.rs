//! Counts the values of a column for its summary: a distinct-count sketch, frequent values, and codes if values are few.
//!
//! Wherever values can be counted exactly, each distinct one reaches the sketch once, with its number of rows.

use std::ops::Range;

use arrow::buffer::NullBuffer;

use super::frequent::{Buckets, Frequent};
use super::sketch::Sketch;

/// The code of a NULL.
pub(crate) const NULL_CODE: u16 = u16::MAX;

/// The rows of a column with few distinct values, as codes.
pub(crate) struct Codes {
    /// The first row of each value, by code.
    pub(crate) representatives: Vec<u32>,
    /// By row; [`NULL_CODE`] for NULL.
    pub(crate) codes: Vec<u16>,
}

/// The ranges of rows that are not NULL.
pub(super) fn valid_ranges(rows: usize, nulls: Option<&NullBuffer>) -> impl Iterator<Item = Range<usize>> {
    let some = nulls.into_iter().flat_map(NullBuffer::valid_slices).map(|(start, end)| start..end);
    some.chain(nulls.is_none().then_some(0..rows))
}

/// The counts of one column.
pub(super) struct Counts {
    sketch: Sketch,
    buckets: Buckets,
    codes: Option<Codes>,
}

impl Counts {
    fn new(rows: usize) -> Counts {
        Counts { sketch: Sketch::default(), buckets: Buckets::new(rows), codes: None }
    }

    /// Stands in for counts that were not computed.
    pub(super) fn absent() -> Counts {
        Counts { sketch: Sketch::absent(), buckets: Buckets::new(0), codes: None }
    }

    #[inline(always)]
    fn add(&mut self, hash: u64, rows: u32) {
        self.sketch.insert(hash);
        self.buckets.add(hash, rows);
    }

    pub(super) fn finish(self) -> (Sketch, Frequent, Option<Codes>) {
        (self.sketch, self.buckets.frequent(), self.codes)
    }

    /// Counts values in an array of `slots` counters, of which `slot` gives each distinct value its own. Also returns the counters.
    pub(super) fn by_slot<T>(
        (values, nulls): (&[T], Option<&NullBuffer>),
        (slots, slot): (usize, impl Fn(&T) -> usize),
        hash: impl Fn(&T) -> u64,
        most_codes: usize,
    ) -> (Counts, Vec<u32>) {
        let (mut counters, mut firsts) = (vec![0u32; slots], Vec::new());
        for range in valid_ranges(values.len(), nulls) {
            for (value, row) in values[range.clone()].iter().zip(range) {
                let counter = &mut counters[slot(value)];
                if *counter == 0 {
                    firsts.push(row as u32);
                }
                *counter += 1;
            }
        }
        let (mut counts, distinct) = (Counts::new(values.len()), firsts.iter().map(|row| &values[*row as usize]));
        distinct.clone().for_each(|value| counts.add(hash(value), counters[slot(value)]));
        if code_limit(most_codes).is_some_and(|limit| firsts.len() <= limit) {
            let (mut code_of, mut codes) = (vec![NULL_CODE; slots], vec![NULL_CODE; values.len()]);
            distinct.zip(0..).for_each(|(value, code)| code_of[slot(value)] = code);
            for range in valid_ranges(values.len(), nulls) {
                for (code, value) in codes[range.clone()].iter_mut().zip(&values[range]) {
                    *code = code_of[slot(value)];
                }
            }
            counts.codes = Some(Codes { representatives: firsts, codes });
        }
        (counts, counters)
    }

    /// Counts values by the hash of each row.
    pub(super) fn by_hash(rows: usize, nulls: Option<&NullBuffer>, hash: impl Fn(usize) -> u64, most_codes: usize) -> Counts {
        let mut counts = Counts::new(rows);
        // The rows before this one are numbered.
        let mut rest = 0;
        if let Some(limit) = code_limit(most_codes) {
            let mut numbering = Numbering::new(limit, rows);
            let overflow = valid_ranges(rows, nulls).find_map(|mut range| range.find(|row| !numbering.push(*row, hash(*row))));
            numbering.slots.iter().filter(|slot| slot.rows > 0).for_each(|slot| counts.add(slot.hash, slot.rows));
            numbering.found.codes.resize(overflow.unwrap_or(rows), NULL_CODE);
            (rest, counts.codes) = (overflow.unwrap_or(rows), overflow.is_none().then_some(numbering.found));
        }
        for range in valid_ranges(rows, nulls) {
            for row in range.start.max(rest)..range.end {
                counts.add(hash(row), 1);
            }
        }
        counts
    }
}

/// The most distinct values that get codes; `None` if no codes are wanted.
fn code_limit(most_codes: usize) -> Option<usize> {
    (most_codes > 0).then_some(most_codes.min(usize::from(NULL_CODE) - 1))
}

/// Numbers and counts values by their hashes while there are few.
struct Numbering {
    limit: usize,
    slots: Vec<Slot>,
    found: Codes,
}

/// A slot without rows is empty.
#[derive(Clone, Copy, Default)]
struct Slot {
    hash: u64,
    rows: u32,
    code: u16,
}

impl Numbering {
    fn new(limit: usize, rows: usize) -> Numbering {
        let found = Codes { representatives: Vec::new(), codes: Vec::with_capacity(rows) };
        Numbering { limit, slots: vec![Slot::default(); (8 * limit).next_power_of_two()], found }
    }

    /// False if there are too many values. Rows that were skipped are NULL.
    #[inline(always)]
    fn push(&mut self, row: usize, hash: u64) -> bool {
        let (mask, Codes { representatives, codes }) = (self.slots.len() - 1, &mut self.found);
        let mut at = hash as usize & mask;
        while self.slots[at].rows > 0 && self.slots[at].hash != hash {
            at = (at + 1) & mask;
        }
        let slot = &mut self.slots[at];
        if slot.rows == 0 {
            if representatives.len() == self.limit {
                return false;
            }
            (slot.hash, slot.code) = (hash, representatives.len() as u16);
            representatives.push(row as u32);
        }
        slot.rows += 1;
        if codes.len() < row {
            codes.resize(row, NULL_CODE);
        }
        codes.push(slot.code);
        true
    }
}

#[cfg(test)]
mod tests {
    use stoa_kernels::hash::{hash_one, shard_hash};

    use super::*;

    #[test]
    fn slots_and_hashes_count_as_single_rows_do() {
        const ROWS: usize = 10_000;
        for (distinct, null_share, most_codes) in [(1, 0, 64), (64, 3, 64), (65, 0, 64), (65, 9, 64), (3000, 1, 0), (5, 10, 64)] {
            let values: Vec<u64> =
                (0..ROWS as u64).map(|row| (hash_one(row, 1) % (2 * distinct)).saturating_sub(distinct)).collect();
            let nulls =
                (null_share > 0).then(|| NullBuffer::from_iter((0..ROWS as u64).map(|row| hash_one(row, 2) % 10 >= null_share)));
            let (mut single, mut seen, mut codes) = (Counts::new(ROWS), Vec::<u32>::new(), vec![NULL_CODE; ROWS]);
            for row in (0..ROWS).filter(|row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row))) {
                single.add(shard_hash(values[row]), 1);
                let code = seen.iter().position(|first| values[*first as usize] == values[row]).unwrap_or(seen.len());
                seen.extend((code == seen.len()).then_some(row as u32));
                codes[row] = code as u16;
            }
            single.codes = (most_codes > 0 && seen.len() <= most_codes).then_some(Codes { representatives: seen, codes });
            let slots = (distinct as usize, |value: &u64| *value as usize);
            let by_slot = Counts::by_slot((&values, nulls.as_ref()), slots, |value| shard_hash(*value), most_codes).0;
            let by_hash = Counts::by_hash(ROWS, nulls.as_ref(), |row| shard_hash(values[row]), most_codes);
            let [single, by_slot, by_hash] = [single, by_slot, by_hash].map(|counts| {
                let (sketch, frequent, codes) = counts.finish();
                (sketch.estimate(), frequent, codes.map(|codes| (codes.representatives, codes.codes)))
            });
            assert!(by_slot == single && by_hash == single, "{distinct} values, {null_share} in 10 NULL");
        }
    }
}
