//! Finds the frequent keys of a shuffle in a sample of its rows, and keeps their rows on this leaf.
//!
//! Outer joins rely on two properties: the owner of a kept key gets at least one row with it, and a key is reported only if a row
//! with exactly its values stayed here.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arrow::array::{ArrayRef, RecordBatch, Scalar, UInt32Array};
use arrow::compute::kernels::cmp::not_distinct;
use arrow::compute::take;
use arrow::error::ArrowError;
use parking_lot::Mutex;

/// Slots of the table of frequent keys. A key whose slot is taken is shuffled.
const SLOTS: usize = 4096;
/// The number of frequent keys is limited, because sorted input has many keys that are frequent for a while.
const MAX_KEYS: usize = u8::MAX as usize;
/// Samples per leaf after which counting starts over.
const WINDOW: usize = 128;

/// Which rows are sampled, and how many samples of a window make a key frequent.
#[derive(Clone, Copy)]
pub(crate) struct Sampling {
    stride: usize,
    threshold: u32,
}

impl Sampling {
    /// Finds keys with an eighth of a leaf's share of the rows. A prime stride avoids the periods of generated data.
    pub const DEFAULT: Sampling = Sampling { stride: 17, threshold: 16 };
    /// Takes every key for frequent, so that tests with small tables keep rows.
    pub const FORCED: Sampling = Sampling { stride: 1, threshold: 1 };
}

struct Key {
    hash: u64,
    /// One value per key column.
    values: Vec<ArrayRef>,
    has_rows: AtomicBool,
}

#[derive(Clone)]
struct Table {
    /// Positions in `keys`, or `u8::MAX`.
    slots: [u8; SLOTS],
    keys: Vec<Arc<Key>>,
}

struct Sample {
    counts: HashMap<u64, u32>,
    taken: usize,
    table: Arc<Table>,
}

/// The frequent keys that a leaf has found so far.
pub(crate) struct FrequentKeys {
    sampling: Sampling,
    window: usize,
    sample: Mutex<Sample>,
}

impl FrequentKeys {
    pub fn new(sampling: Sampling, leaves: usize) -> FrequentKeys {
        let table = Arc::new(Table { slots: [u8::MAX; SLOTS], keys: vec![] });
        FrequentKeys { sampling, window: WINDOW * leaves, sample: Mutex::new(Sample { counts: HashMap::new(), taken: 0, table }) }
    }

    /// Changes the `leaves` of rows with frequent keys to `here`.
    pub fn keep(&self, columns: &[ArrayRef], hashes: &[u64], leaves: &mut [u32], here: u32) -> Result<(), ArrowError> {
        let (table, representatives) = self.sample(columns, hashes, leaves, here)?;
        if table.keys.is_empty() {
            return Ok(());
        }
        // Without a branch, which half of the rows might take.
        let (mut candidates, mut found) = (vec![0; hashes.len()], 0);
        for (row, hash) in (0u32..).zip(hashes) {
            candidates[found] = row;
            found += usize::from(table.slots[*hash as usize % SLOTS] != u8::MAX);
        }
        let mut by_key = vec![vec![]; table.keys.len()];
        for row in &candidates[..found] {
            let hash = hashes[*row as usize];
            let at = usize::from(table.slots[hash as usize % SLOTS]);
            if table.keys[at].hash == hash && representatives.binary_search(row).is_err() {
                by_key[at].push(*row);
            }
        }
        for (key, rows) in table.keys.iter().zip(by_key).filter(|(_, rows)| !rows.is_empty()) {
            let rows = UInt32Array::from(rows);
            // After a hash collision, the rows go to their owner.
            if key.equals_all(columns, &rows)? {
                key.has_rows.store(true, Ordering::Relaxed);
                rows.values().iter().for_each(|row| leaves[*row as usize] = here);
            }
        }
        Ok(())
    }

    /// Counts some rows. Returns the frequent keys, and for each new one a row that must go to its owner.
    fn sample(
        &self,
        columns: &[ArrayRef],
        hashes: &[u64],
        leaves: &[u32],
        here: u32,
    ) -> Result<(Arc<Table>, Vec<u32>), ArrowError> {
        let (sample, mut representatives) = (&mut *self.sample.lock(), vec![]);
        for row in (0..hashes.len()).step_by(self.sampling.stride) {
            let (hash, slot) = (hashes[row], hashes[row] as usize % SLOTS);
            sample.taken += 1;
            if sample.taken.is_multiple_of(self.window) {
                sample.counts.clear();
            }
            if leaves[row] == here || sample.table.slots[slot] != u8::MAX || sample.table.keys.len() == MAX_KEYS {
                continue;
            }
            let count = sample.counts.entry(hash).or_default();
            *count += 1;
            if *count >= self.sampling.threshold {
                let index = UInt32Array::from(vec![row as u32]);
                let values = columns.iter().map(|column| take(column, &index, None)).collect::<Result<_, _>>()?;
                let table = Arc::make_mut(&mut sample.table);
                table.slots[slot] = table.keys.len() as u8;
                table.keys.push(Arc::new(Key { hash, values, has_rows: AtomicBool::new(false) }));
                representatives.push(row as u32);
            }
        }
        Ok((sample.table.clone(), representatives))
    }

    /// A row for each key whose rows stayed: its values and `here`.
    pub fn kept(&self, here: u32) -> Result<Vec<RecordBatch>, ArrowError> {
        let (table, here): (_, ArrayRef) = (self.sample.lock().table.clone(), Arc::new(UInt32Array::from(vec![here])));
        let row = |key: &Arc<Key>| {
            RecordBatch::try_from_iter_with_nullable(key.values.iter().chain([&here]).map(|value| ("", value.clone(), true)))
        };
        table.keys.iter().filter(|key| key.has_rows.load(Ordering::Relaxed)).map(row).collect()
    }
}

impl Key {
    fn equals_all(&self, columns: &[ArrayRef], rows: &UInt32Array) -> Result<bool, ArrowError> {
        columns.iter().zip(&self.values).try_fold(true, |equal, (column, value)| {
            Ok(equal && not_distinct(&take(column, rows, None)?, &Scalar::new(value))?.true_count() == rows.len())
        })
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, Int64Array};
    use arrow::datatypes::Int64Type;

    use super::*;

    /// The rows that stay on leaf 0 if leaf 1 owns all keys, and the keys that are reported.
    fn kept(sampling: Sampling, keys: Vec<i64>, hash: fn(i64) -> u64) -> (usize, Vec<i64>) {
        let (frequent, mut leaves) = (FrequentKeys::new(sampling, 4), vec![1; keys.len()]);
        let hashes: Vec<u64> = keys.iter().copied().map(hash).collect();
        frequent.keep(&[Arc::new(Int64Array::from(keys))], &hashes, &mut leaves, 0).unwrap();
        let reported = frequent.kept(0).unwrap().iter().map(|row| row.column(0).as_primitive::<Int64Type>().value(0)).collect();
        (leaves.iter().filter(|leaf| **leaf == 0).count(), reported)
    }

    #[test]
    fn all_but_one_row_of_a_frequent_key_stay() {
        let keys = (0..10_000).map(|row| if row % 2 == 0 { 8 } else { row }).collect();
        assert_eq!(kept(Sampling::DEFAULT, keys, |key| key as u64), (4999, vec![8]));
        assert_eq!(kept(Sampling::DEFAULT, (0..10_000).map(|row| row % 500).collect(), |key| key as u64), (0, vec![]));
    }

    #[test]
    fn a_key_is_reported_only_if_equal_rows_stay() {
        assert_eq!(kept(Sampling::FORCED, vec![1, 2, 2], |key| key as u64), (1, vec![2]));
        assert_eq!(kept(Sampling::FORCED, vec![1, 2, 2], |_| 0), (0, vec![]));
    }
}
