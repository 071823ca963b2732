//! Run-length encoding: runs of equal values.
//!
//! ```text
//! runlength = entries:child, one for each run, ends:packed, as many
//! ```
//! `ends[i]` is the row after run i; the last is the number of rows. NULL rows prolong the run that they are in.

use arrow::array::{Array, ArrayRef};
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType;
use stoa_kernels::filter::Fixed;
use stoa_kernels::runs::RunStarts;
use stoa_kernels::{elementwise, mask};

use super::condition::Kind;
use super::entries::{self, EntryOfRows, EntrySet};
use super::layout::{self, Reader};
use super::packed;
use super::run_ends::RunEnds;
use super::selection::Selection;
use super::values::Keys;
use super::width::{PACKED, WORDS};
use super::{Encoded, estimate};
use crate::Result;
use crate::cache::Charged;

/// A run-length column.
#[derive(Debug)]
pub(super) struct RunLength {
    entries: Charged<ArrayRef>,
    how: String,
    runs: Charged<Runs>,
}

/// The boundaries of the runs, in the smaller form.
#[derive(Debug)]
enum Runs {
    Short(RunStarts),
    /// The row after each run.
    Long(Vec<u32>),
}

/// The rows at which runs end.
pub(super) fn ends(keys: &Keys<'_>) -> Vec<u64> {
    fn of<T: PartialEq>(values: &[T]) -> Vec<u64> {
        let mut end = 0;
        values
            .chunk_by(|a, b| a == b)
            .map(|run| {
                end += run.len() as u64;
                end
            })
            .collect()
    }
    match keys {
        Keys::Narrow(values) => of(values),
        Keys::Wide(values) => of(values),
        Keys::Bytes(values) => of(values),
    }
}

/// The number of runs.
pub(super) fn count(keys: &Keys<'_>) -> usize {
    fn of<T: PartialEq>(values: &[T]) -> usize {
        values.len() - values.windows(2).filter(|pair| pair[0] == pair[1]).count()
    }
    match keys {
        Keys::Narrow(values) if let Some(later) = values.get(1..) => {
            let mut changes = vec![0; later.len().div_ceil(64)];
            elementwise::test_pairs(&values[..later.len()], later, &mut changes, |value, next| value != next);
            1 + mask::popcount(&changes)
        }
        Keys::Narrow(_) => 0,
        Keys::Wide(values) => of(values),
        Keys::Bytes(values) => of(values),
    }
}

/// A row of each run, one that is not NULL where there is one.
pub(super) fn rows(array: &ArrayRef, ends: &[u64]) -> Vec<u32> {
    let mut start = 0;
    ends.iter()
        .map(|&end| {
            let row = (start..end as u32).find(|&row| array.is_valid(row as usize)).unwrap_or(start);
            start = end as u32;
            row
        })
        .collect()
}

/// The values of the runs as a blob.
pub(super) fn encode_entries(array: &ArrayRef, ends: &[u64]) -> Result<Encoded> {
    let rows = arrow::array::UInt32Array::from(rows(array, ends));
    estimate::encode_entries(&arrow::compute::take(array, &rows, None)?)
}

/// Bytes that [`write`] takes.
pub(super) fn size(entries: &Encoded, ends: &[u64]) -> usize {
    24 + entries.bytes.len() + packed::size(ends, true)
}

/// Writes the payload.
pub(super) fn write(entries: &Encoded, ends: &[u64], out: &mut Vec<u8>) -> Result<()> {
    layout::child(out, entries.encoding, ends.len(), &entries.bytes)?;
    packed::write(ends, true, out);
    Ok(())
}

impl RunLength {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, ty: &DataType, rows: usize) -> std::result::Result<Self, String> {
        let (entries, how) = entries::open(reader, ty)?;
        let ends = RunEnds::open(reader, entries.len(), rows)?.all()?;
        // The short form takes 12 bytes for 64 rows.
        let bytes = (size_of::<u32>() * ends.len()).min(3 * rows / 16);
        let runs = Charged::new(RunStarts::new(&ends).map_or(Runs::Long(ends), Runs::Short), bytes);
        Ok(RunLength { entries: Charged::array(entries), how, runs })
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{} runs {}", self.entries.len(), self.how)
    }

    /// The value of each run.
    pub(super) fn entries(&self) -> &ArrayRef {
        &self.entries
    }

    /// The run that a row is in.
    pub(super) fn run_of(&self, row: usize) -> usize {
        match &*self.runs {
            Runs::Short(starts) => starts.run_of(row),
            Runs::Long(ends) => ends.partition_point(|end| *end as usize <= row),
        }
    }

    /// Reads rows.
    pub(super) fn read(
        &self,
        kind: Kind,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let count = selection.map_or(rows, <[u32]>::len);
        let wanted = WantedRows { runs: &self.runs, first: first_row, rows, selection };
        entries::fixed(&self.entries, kind, &wanted, count, nulls)
    }

    /// The rows of a selection that starts at a word, if expanding runs by its mask is faster than a lookup per row.
    pub(super) fn masked<'a>(&'a self, first_row: usize, selection: &'a Selection) -> Option<MaskedRows<'a>> {
        let (Runs::Short(starts), mask) = (&*self.runs, selection.mask()) else { return None };
        let is_dense = |words: usize| selection.rows().len() >= DENSE_WORD * words;
        let pays = is_dense(mask.len()) || is_dense(mask.len() / 16) && is_dense(mask.iter().filter(|word| **word != 0).count());
        pays.then_some(MaskedRows { starts, first_word: first_row / 64, mask })
    }

    /// Keeps the rows that are in a run of the set. The mask starts at a block.
    pub(super) fn retain(&self, set: &EntrySet, first_row: usize, mask: &mut [u64]) {
        match &*self.runs {
            Runs::Short(starts) => starts.retain(&set.bits, first_row / 64, mask),
            Runs::Long(ends) => {
                let mut passing = [0; WORDS];
                for (block, words) in (first_row / PACKED..).zip(mask.chunks_mut(WORDS)) {
                    RunLength::mask(ends, set, block, &mut passing);
                    words.iter_mut().zip(passing).for_each(|(word, passing)| *word &= passing);
                }
            }
        }
    }

    /// Which rows of a block are in a run of the set.
    fn mask(ends: &[u32], set: &EntrySet, block: usize, out: &mut [u64; WORDS]) {
        // A bit where the answer changes, then a prefix XOR: runs with the answer of the one before cost nothing.
        let (first, ends) = ends_within(ends, block * PACKED, PACKED);
        *out = [0; WORDS];
        out[0] = set.word_from(first) & 1;
        for (run, ends) in (first..).step_by(64).zip(ends.chunks(64)) {
            let mut changes = (set.word_from(run) ^ set.word_from(run + 1)) & stoa_kernels::mask::tail(ends.len());
            while changes != 0 {
                let end = ends[changes.trailing_zeros() as usize];
                out[end as usize % PACKED / 64] |= 1 << (end % 64);
                changes &= changes - 1;
            }
        }
        let mut carry = 0;
        for word in out {
            *word = [1, 2, 4, 8, 16, 32].iter().fold(*word, |word, shift| word ^ word << shift) ^ carry;
            carry = (word.cast_signed() >> 63).cast_unsigned();
        }
    }
}

/// The run of the first of some rows, and those of the other rows at which a run begins.
fn ends_within(ends: &[u32], first: usize, rows: usize) -> (usize, &[u32]) {
    let run = ends.partition_point(|&end| end as usize <= first);
    let near = &ends[run..ends.len().min(run + rows)];
    (run, &near[..near.partition_point(|&end| (end as usize) < first + rows)])
}

/// Selected rows of a mask word from which all of it is expanded.
const DENSE_WORD: usize = 12;

/// The rows of a mask, in short runs.
pub(super) struct MaskedRows<'a> {
    starts: &'a RunStarts,
    first_word: usize,
    mask: &'a [u64],
}

impl EntryOfRows for MaskedRows<'_> {
    fn values<T: Fixed>(&self, entries: &[T]) -> Vec<T> {
        self.starts.expand(entries, self.first_word, self.mask)
    }
}

/// The rows of a read, and where the runs end.
struct WantedRows<'a> {
    runs: &'a Runs,
    first: usize,
    rows: usize,
    selection: Option<&'a [u32]>,
}

/// Rows of 8 bytes that a run gets at once.
const SHORT: usize = 16;
/// Runs between two rows from which on the second one's is searched for.
const FAR: usize = 16;

impl WantedRows<'_> {
    /// The values of all rows, the first of which is in the first run. A run gets `STEP` rows at once, and the next one overwrites what was too
    /// much: most runs are not longer, and a copy of a fixed size needs no loop.
    fn all<T: Copy, const STEP: usize>(&self, ends: &[u32], entries: &[T]) -> Vec<T> {
        let mut values = Vec::with_capacity(self.rows + STEP);
        for (end, entry) in ends.iter().zip(entries) {
            let end = (*end as usize - self.first).min(self.rows);
            values.extend_from_slice(&[*entry; STEP]);
            if end > values.len() {
                values.resize(end, *entry);
            }
            values.truncate(end);
            if end == self.rows {
                break;
            }
        }
        values
    }

    fn expand<T: Copy>(&self, ends: &[u32], entries: &[T]) -> Vec<T> {
        match size_of::<T>() {
            ..=2 => self.all::<T, { 4 * SHORT }>(ends, entries),
            4 => self.all::<T, { 2 * SHORT }>(ends, entries),
            _ => self.all::<T, SHORT>(ends, entries),
        }
    }

    /// How many of these runs end at or before each selected row: its rank in a bitmap of the ends.
    fn ranks(&self, ends: &[u32], selection: &[u32]) -> Vec<u32> {
        let mut words = vec![(0u64, 0u32); self.rows.div_ceil(64)];
        for row in ends.iter().map(|end| *end as usize - self.first) {
            words[row / 64].0 |= 1 << (row % 64);
        }
        let mut sum = 0;
        for (word, before) in &mut words {
            (*before, sum) = (sum, sum + word.count_ones());
        }
        stoa_kernels::elementwise::map(selection, |row| {
            let (word, before) = words[row as usize / 64];
            before + (word << (63 - row % 64)).count_ones()
        })
    }
}

impl EntryOfRows for WantedRows<'_> {
    fn values<T: Fixed>(&self, entries: &[T]) -> Vec<T> {
        let all_ends = match (self.runs, self.selection) {
            _ if self.rows == 0 => return Vec::new(),
            (Runs::Short(starts), Some(selection)) => return starts.take(entries, self.first, selection),
            (Runs::Short(starts), None) => {
                let (skip, rows) = (self.first % 64, self.first % 64 + self.rows);
                let mut mask = vec![u64::MAX; rows.div_ceil(64)];
                mask[0] <<= skip;
                stoa_kernels::mask::clear_tail(&mut mask, rows);
                return starts.expand(entries, self.first / 64, &mask);
            }
            (Runs::Long(ends), _) => ends,
        };
        let (mut run, ends) = ends_within(all_ends, self.first, self.rows);
        if let Some(selection) = self.selection.filter(|selection| selection.len() * FAR >= ends.len() + self.rows / 64) {
            return self.ranks(ends, selection).iter().map(|rank| entries[run + *rank as usize]).collect();
        }
        if let Some(selection) = self.selection {
            let value = |&row: &u32| {
                let row = self.first + row as usize;
                if all_ends.get(run + FAR).is_some_and(|&end| end as usize <= row) {
                    run += FAR + all_ends[run + FAR..].partition_point(|&end| end as usize <= row);
                }
                while all_ends[run] as usize <= row {
                    run += 1;
                }
                entries[run]
            };
            return selection.iter().map(value).collect();
        }
        self.expand(&all_ends[run..], &entries[run..])
    }
}
