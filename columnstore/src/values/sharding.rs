//! Hash partitioning: the partition of a row is a hash of its shard key, the same on every machine and in every version.
//!
//! Integers, dates, decimals and booleans hash by their value, whatever their width, so that equal keys of tables that join meet in
//! the same partition. Floats hash by their bits, zeros being one value.

use std::sync::{Arc, OnceLock, Weak};

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, UInt32Array};
use arrow::datatypes::{DataType, UInt32Type};
use parking_lot::Mutex;
use stoa_kernels::hash::{combine, part, shard_hash, shard_hash_bytes};
use stoa_kernels::{elementwise, mask};

use super::native::{Native, with_primitive};
use super::nested::{Parts, Shape};
use crate::Datum;

/// What a NULL hashes to.
pub(crate) const NULL_HASH: u64 = 0x5851_F42D_4C95_7F2D;

/// The partition of a shard-key hash among `partitions`.
#[must_use]
#[inline]
pub fn partition_of(hash: u64, partitions: usize) -> usize {
    part(hash, partitions as u32) as usize
}

/// One hash per row of the shard-key columns (of canonical types, or strings as codes), in the order of the key.
#[must_use]
pub fn shard_hashes(columns: &[ArrayRef]) -> Vec<u64> {
    combined(columns.iter().map(column_hashes))
}

fn combined(columns: impl Iterator<Item = Vec<u64>>) -> Vec<u64> {
    let both = |mut hashes: Vec<u64>, next: Vec<u64>| {
        elementwise::update_by(&mut hashes, &next, combine);
        hashes
    };
    columns.reduce(both).unwrap_or_default()
}

/// Computes [`shard_hashes`] of many batches. A dictionary that these share is hashed once, when it has had as many rows as it has entries.
#[derive(Default)]
pub struct ShardHasher {
    /// The newest first.
    dictionaries: Mutex<Vec<Dictionary>>,
}

struct Dictionary {
    entries: Weak<dyn Array>,
    /// Rows that had it so far.
    rows: usize,
    hashes: Arc<OnceLock<Vec<u64>>>,
}

/// Dictionaries that a hasher remembers.
const REMEMBERED: usize = 32;

impl ShardHasher {
    /// As [`shard_hashes`].
    #[must_use]
    pub fn hashes(&self, columns: &[ArrayRef]) -> Vec<u64> {
        combined(columns.iter().map(|column| self.by_entries(column).unwrap_or_else(|| column_hashes(column))))
    }

    fn by_entries(&self, column: &ArrayRef) -> Option<Vec<u64>> {
        let coded = column.as_dictionary_opt::<UInt32Type>()?;
        let hashes = {
            let mut known = self.dictionaries.lock();
            let at = known
                .iter()
                .position(|known| std::ptr::addr_eq(known.entries.as_ptr(), Arc::as_ptr(coded.values())))
                .unwrap_or_else(|| {
                    known.retain(|known| known.entries.strong_count() > 0);
                    known.truncate(REMEMBERED - 1);
                    known.insert(0, Dictionary { entries: Arc::downgrade(coded.values()), rows: 0, hashes: Arc::default() });
                    0
                });
            known[at].rows += coded.len();
            (known[at].rows >= coded.values().len()).then(|| known[at].hashes.clone())?
        };
        Some(with_nulls(of_codes(coded.keys(), hashes.get_or_init(|| column_hashes(coded.values()))), column))
    }
}

fn of_codes(codes: &UInt32Array, entries: &[u64]) -> Vec<u64> {
    codes.values().iter().map(|code| entries.get(*code as usize).copied().unwrap_or(NULL_HASH)).collect()
}

/// The rows of a batch, as columns in the table's order, that belong to each partition by the hash of their shard key; by partition.
#[must_use]
pub fn rows_by_partition(shard_key: &[u32], columns: &[ArrayRef], partitions: usize) -> Vec<Vec<u32>> {
    let keys: Vec<ArrayRef> = shard_key.iter().map(|k| Arc::clone(&columns[*k as usize])).collect();
    rows_by_key(&keys, partitions)
}

/// The same, from the columns of the shard key alone.
pub(crate) fn rows_by_key(keys: &[ArrayRef], partitions: usize) -> Vec<Vec<u32>> {
    let rows = keys.first().map_or(0, Array::len);
    let mut rows_of: Vec<Vec<u32>> = vec![Vec::with_capacity(rows / partitions + rows / 8); partitions];
    for (row, hash) in (0u32..).zip(shard_hashes(keys)) {
        rows_of[partition_of(hash, partitions)].push(row);
    }
    rows_of
}

/// The hash of a value of a column of this type, as [`shard_hashes`] computes it.
#[must_use]
pub fn value_hash(ty: &DataType, value: &Datum) -> u64 {
    match value {
        Datum::Int(value) if matches!(ty, DataType::Decimal128(..)) => value.hash(),
        Datum::Int(value) => shard_hash(*value as u64),
        Datum::Float(value) => value.hash(),
        Datum::Bytes(value) => shard_hash_bytes(value),
    }
}

fn column_hashes(array: &ArrayRef) -> Vec<u64> {
    with_nulls(slot_hashes(array), array)
}

fn with_nulls(mut hashes: Vec<u64>, array: &ArrayRef) -> Vec<u64> {
    if let Some(nulls) = array.nulls().filter(|nulls| nulls.null_count() > 0) {
        (!nulls.inner()).set_indices().for_each(|row| hashes[row] = NULL_HASH);
    }
    hashes
}

/// Empty strings are left out, since many columns have them at random: a branch on them would be mispredicted.
fn string_hashes(strings: &StringViewArray) -> Vec<u64> {
    let (mut filled, mut rows) = (vec![0; strings.len().div_ceil(64)], vec![]);
    elementwise::test(strings.views(), &mut filled, |view| view as u32 > 0);
    mask::to_selection(&filled, &mut rows);
    let mut hashes = vec![shard_hash_bytes(&[]); strings.len()];
    rows.into_iter().for_each(|row| hashes[row as usize] = shard_hash_bytes(strings.value(row as usize).as_bytes()));
    hashes
}

/// The hashes of the values of a column; those of NULLs are arbitrary.
fn slot_hashes(array: &ArrayRef) -> Vec<u64> {
    let rows = array.len();
    match array.data_type() {
        DataType::Utf8View => string_hashes(array.as_string_view()),
        DataType::Dictionary(..) => match array.as_dictionary_opt::<UInt32Type>() {
            Some(codes) if codes.values().len() <= rows => of_codes(codes.keys(), &column_hashes(codes.values())),
            Some(codes) => {
                arrow::compute::take(codes.values(), codes.keys(), None).map_or(vec![0; rows], |all| column_hashes(&all))
            }
            None => vec![0; rows],
        },
        DataType::Binary => array.as_binary::<i32>().iter().map(|bytes| shard_hash_bytes(bytes.unwrap_or_default())).collect(),
        DataType::Boolean => array.as_boolean().values().iter().map(|bit| shard_hash(u64::from(bit))).collect(),
        ty if ty.is_nested() => nested_hashes(array),
        _ => with_primitive!(array, values => elementwise::map(values.values(), Native::hash), _ => vec![0; rows]),
    }
}

/// Combines the hashes of the elements or fields of each row, in order.
fn nested_hashes(array: &ArrayRef) -> Vec<u64> {
    let Ok(Parts { offsets, children }) = Parts::of(array) else { return vec![0; array.len()] };
    let hashes = shard_hashes(&children);
    let fold = |elements: &[u64]| elements.iter().copied().fold(shard_hash(elements.len() as u64), combine);
    match (offsets, Shape::of(array.data_type())) {
        (Some(offsets), _) => offsets.windows(2).map(|row| fold(&hashes[row[0] as usize..row[1] as usize])).collect(),
        (None, Some(Shape::Vector(width))) => hashes.chunks(width).map(fold).collect(),
        (None, _) if children.is_empty() => vec![0; array.len()],
        (None, _) => hashes,
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{DictionaryArray, Int64Array};

    use super::*;

    #[test]
    fn a_hasher_places_codes_as_their_strings_before_and_after_it_knows_their_dictionary() {
        let entries = |text: &str| StringViewArray::from_iter((0..300).map(|at| (at != 7).then(|| format!("{text} {at}"))));
        let dictionaries: [ArrayRef; 2] = [Arc::new(entries("a")), Arc::new(entries("an entry that is long"))];
        let (hasher, numbers) = (ShardHasher::default(), Arc::new(Int64Array::from_iter_values(0..100)) as ArrayRef);
        for batch in 0..10 {
            let codes: UInt32Array = (0..100).map(|row| (row % 9 > 0).then_some(row * batch % 300)).collect();
            let coded: ArrayRef = Arc::new(DictionaryArray::new(codes, dictionaries[batch as usize % 2].clone()));
            let strings = arrow::compute::cast(&coded, &DataType::Utf8View).unwrap();
            assert_eq!(hasher.hashes(&[numbers.clone(), coded]), shard_hashes(&[numbers.clone(), strings]));
        }
        assert!(hasher.dictionaries.lock().iter().all(|known| known.hashes.get().is_some()));
    }
}
