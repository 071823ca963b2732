//! Runs of rows with equal keys. A run is packed and looked up once, and its counts and integer sums are added once. Updating a
//! group row by row would make each addition wait for the store before it.

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use arrow::buffer::Buffer;
use arrow::datatypes::{ToByteSlice, UInt32Type};
use stoa_functions::masks::{flags_of, nulls_of, or_else};
use stoa_kernels::grouped::changes::mark_changes;
use stoa_kernels::{elementwise, mask};

use super::slot::Slot;
use crate::batch::columns::gather_batch;
use crate::expression::{Evaluated, Ints};
use crate::{Batch, Result};

/// Rows that show whether a batch is worth a closer look.
const SAMPLE: usize = 64;

/// For each byte, the number of set bits below each bit, and then of all.
static RANKS: [[u32; 9]; 256] = {
    let (mut table, mut at) = ([[0; 9]; 256], 0usize);
    while at < 256 * 9 {
        table[at / 9][at % 9] = ((at / 9) & ((1 << (at % 9)) - 1)).count_ones();
        at += 1;
    }
    table
};

/// The runs of a batch. Keys are compared by their bytes, so adjacent runs may belong to one group.
pub(super) struct Runs {
    rows: usize,
    /// The last row of each run, as a mask and as a list.
    mask: Vec<u64>,
    ends: UInt32Array,
}

/// A mask of the last of these rows.
fn last_row(rows: usize) -> Vec<u64> {
    let mut mask = vec![0; mask::words(rows)];
    mask[(rows - 1) / 64] = 1 << ((rows - 1) % 64);
    mask
}

/// The values or dictionary codes of a key, and their width.
fn fixed_width(key: &ArrayRef) -> Option<(Buffer, usize)> {
    if let Some(coded) = key.as_dictionary_opt::<UInt32Type>() {
        return Some((coded.keys().values().inner().clone(), size_of::<u32>()));
    }
    let width = key.data_type().primitive_width().filter(|width| *width <= size_of::<u64>())?;
    let data = key.to_data();
    Some((data.buffers()[0].slice_with_length(data.offset() * width, data.len() * width), width))
}

impl Runs {
    /// Declines unless all keys have a fixed width and the mean run has at least two rows.
    pub(super) fn of(keys: &[ArrayRef], rows: usize) -> Option<Runs> {
        let (mut sample, mut columns) = ([0], vec![]);
        for key in keys {
            let (values, width) = fixed_width(key)?;
            mark_changes(values.get(..(SAMPLE + 1) * width)?, width, &mut sample);
            if 2 * sample[0].count_ones() as usize > SAMPLE {
                return None;
            }
            columns.push((values, width));
        }
        let mut ends = (!keys.is_empty()).then(|| last_row(rows))?;
        columns.iter().for_each(|(values, width)| mark_changes(values, *width, &mut ends));
        for nulls in keys.iter().filter_map(|key| key.nulls()).filter(|nulls| nulls.null_count() > 0) {
            mark_changes(&flags_of(nulls.inner()), 1, &mut ends);
        }
        (2 * mask::popcount(&ends) <= rows).then(|| Runs::new(ends, rows))
    }

    fn new(mask: Vec<u64>, rows: usize) -> Runs {
        let mut ends = vec![];
        mask::to_selection(&mask, &mut ends);
        Runs { rows, mask, ends: ends.into() }
    }

    /// The keys of each run.
    pub(super) fn keys(&self, keys: &[ArrayRef]) -> Result<Batch> {
        gather_batch(&Batch { columns: keys.to_vec(), rows: self.rows }, &self.ends)
    }

    /// Writes the run of each row, counted from `run`.
    fn number(&self, mut run: u32, ids: &mut [u32]) {
        let ranks = |at: usize| &RANKS[usize::from((self.mask[at / 8] >> (at % 8 * 8)) as u8)];
        let (chunks, rest) = ids.as_chunks_mut::<8>();
        for (at, ids) in chunks.iter_mut().enumerate() {
            let ranks = ranks(at);
            *ids = std::array::from_fn(|row| run + ranks[row]);
            run += ranks[8];
        }
        rest.iter_mut().enumerate().for_each(|(row, id)| *id = run + ranks(chunks.len())[row]);
    }

    /// The group of each row, from that of each run.
    pub(super) fn expand(&self, groups: &[u32]) -> Vec<u32> {
        let mut ids = vec![0; self.rows];
        if groups.iter().zip(&groups[1..]).fold(0, |gaps, (own, next)| gaps | (next.wrapping_sub(*own) ^ 1)) == 0 {
            self.number(groups[0], &mut ids);
        } else {
            self.number(0, &mut ids);
            ids.iter_mut().for_each(|id| *id = groups[*id as usize]);
        }
        ids
    }

    /// Updates a count or a 64-bit sum, given the group of each run. Declines other slots.
    pub(super) fn update(&self, slot: &mut Slot, groups: &[u32], args: &[ArrayRef]) -> Result<bool> {
        match (slot, nulls_of(args).filter(|nulls| nulls.null_count() > 0)) {
            (Slot::Count(counts), None) => self.add(groups, &mut counts.0, |row| row as i64 + 1),
            (Slot::Count(counts), Some(nulls)) => {
                self.sum(groups, &mut counts.0, &elementwise::map(&flags_of(nulls.inner()), i64::from));
            }
            (Slot::Ints(fold), nulls) if fold.has_room(self.rows) => {
                let values = Ints::<i64>::of(&Evaluated::Array(args[0].clone()))?;
                self.sum(groups, fold.sums_for(self.rows), &or_else(values.all(), nulls.as_ref(), 0));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn sum(&self, groups: &[u32], sums: &mut [i64], values: &[i64]) {
        let mut total = 0i64;
        let running = move |value: &i64| {
            total = total.wrapping_add(*value);
            total
        };
        let totals: Vec<i64> = values.iter().map(running).collect();
        let totals = totals.as_slice();
        self.add(groups, sums, move |row| totals[row]);
    }

    /// Adds the growth of a running total over each run to the sum of its group.
    #[inline(never)]
    fn add(&self, groups: &[u32], sums: &mut [i64], total_at: impl Fn(usize) -> i64) {
        let mut before = 0i64;
        for (group, end) in groups.iter().zip(self.ends.values().iter()) {
            let (sum, total) = (&mut sums[*group as usize], total_at(*end as usize));
            (*sum, before) = (sum.wrapping_add(total.wrapping_sub(before)), total);
        }
    }
}

pub(super) fn is_sorted(codes: &[u64]) -> bool {
    let next = codes.get(1..).unwrap_or_default();
    let mut descents = vec![0; mask::words(next.len())];
    elementwise::test_pairs(&codes[..next.len()], next, &mut descents, |own, next| own > next);
    !mask::any(&descents)
}

/// Makes a new group of each run of equal codes. There is at least one code.
pub(super) fn append(known: &mut Vec<u64>, codes: &[u64], ids: &mut [u32]) {
    let (mut ends, first) = (last_row(codes.len()), known.len() as u32);
    mark_changes(codes.to_byte_slice(), size_of::<u64>(), &mut ends);
    if mask::popcount(&ends) == codes.len() {
        known.extend_from_slice(codes);
        ids.iter_mut().enumerate().for_each(|(row, id)| *id = first.wrapping_add(row as u32));
        return;
    }
    let runs = Runs::new(ends, codes.len());
    known.extend(runs.ends.values().iter().map(move |row| codes[*row as usize]));
    runs.number(first, ids);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int64Array;
    use stoa_kernels::hash::hash_one;

    use super::super::folds::{Counts, Fold, IntFold};
    use super::super::slot::Ids;
    use super::*;

    #[test]
    fn runs_are_numbered_and_summed_like_single_rows() {
        for rows in (1..140).chain([513, 1000]) {
            let codes: Vec<u64> = (0..).flat_map(|code| vec![code; 1 + hash_one(code, 1) as usize % 7]).take(rows).collect();
            let (mut known, mut ids) = (vec![u64::MAX], vec![0; rows]);
            append(&mut known, &codes, &mut ids);
            assert!(is_sorted(&codes) && !is_sorted(&known) && known[1..].iter().copied().eq(0..=codes[rows - 1]));
            assert!(ids.iter().map(|id| known[*id as usize]).eq(codes.iter().copied()));
            // NULL and the 0 after it have the same bytes.
            let key: Int64Array = codes.iter().map(|code| (code % 5).checked_sub(1).map(u64::cast_signed)).collect();
            let runs = Runs::of(&[Arc::new(key) as ArrayRef], rows);
            assert_eq!(runs.is_some(), rows > SAMPLE);
            let Some(runs) = runs else { continue };
            assert_eq!(runs.expand(&(1..known.len() as u32).collect::<Vec<_>>()), ids);
            let groups: Vec<u32> = (1..known.len() as u32).map(|run| run % 5).collect();
            ids.iter_mut().for_each(|id| *id %= 5);
            assert_eq!(runs.expand(&groups), ids);
            let values: Int64Array = (0..rows as i64).map(|row| (row % 99 != 98).then_some(row * 37 % 199 - 99)).collect();
            let args = [Arc::new(values) as ArrayRef];
            let slots = || [Slot::Count(Counts::default()), Slot::Ints(IntFold::new(Fold::Sum, (-99, 99)))];
            for (mut slot, mut expected) in slots().into_iter().zip(slots()) {
                slot.resize(5);
                expected.resize(5);
                expected.update(&Ids::Many(&ids), &args).unwrap();
                assert!(runs.update(&mut slot, &groups, &args).unwrap());
                assert_eq!(slot.numbers(5), expected.numbers(5));
            }
        }
    }
}
