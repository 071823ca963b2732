//! Distinct packed keys as one bit per possible key. DISTINCT needs no group numbers, so its direct array can be 32 times smaller.

use stoa_kernels::prefetch;

/// The prefetch distance, in rows.
const AHEAD: usize = 24;

/// A set of codes.
#[derive(Debug)]
pub(super) struct KeyBitmap(Vec<u64>);

impl KeyBitmap {
    /// The set of these codes, which have at most `bits` bits.
    pub(super) fn new(bits: u32, codes: &[u64]) -> KeyBitmap {
        let mut words = vec![0; (1usize << bits).div_ceil(64)];
        codes.iter().for_each(|code| words[*code as usize / 64] |= 1 << (code % 64));
        KeyBitmap(words)
    }

    pub(super) fn memory(&self) -> usize {
        self.0.capacity() * size_of::<u64>()
    }

    /// Adds codes, and appends the new ones to `known`.
    pub(super) fn insert(&mut self, known: &mut Vec<u64>, mut codes: Vec<u64>) {
        let (words, all, mut fresh) = (self.0.as_mut_slice(), codes.as_mut_slice(), 0);
        for row in 0..all.len() {
            if let Some(ahead) = all.get(row + AHEAD) {
                prefetch::address(words.as_ptr().wrapping_add(*ahead as usize / 64));
            }
            let code = all[row];
            let word = &mut words[code as usize / 64];
            let before = std::mem::replace(word, *word | 1 << (code % 64));
            all[fresh] = code;
            fresh += usize::from(before != *word);
        }
        // Doubling would take more memory than the partitioned rows that a bitmap replaces.
        if known.capacity() - known.len() < fresh {
            known.reserve_exact(fresh.max(known.len() / 4));
        }
        known.extend_from_slice(&all[..fresh]);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, DictionaryArray, Int32Array, StringViewArray, UInt32Array};
    use stoa_plan::DataType;

    use super::super::groups::{Choice, Groups};
    use crate::batch::canonical;
    use crate::{Bounds, CancelToken};

    /// The string key widens meanwhile. One batch asks for group numbers, which ends the bitmap; its runs are looked up once.
    #[test]
    fn a_bitmap_has_the_keys_of_a_hash_table() {
        let types = [(DataType::Utf8, Bounds::default()), (DataType::Int32, Bounds { range: Some((-50, 100_000)) })];
        let choice = Choice::new(20, &CancelToken::default());
        let (mut reference, mut groups) = (Groups::wide(&types, &choice), Groups::new(&types, choice).unwrap());
        let entries: ArrayRef = Arc::new((0..30).map(|n| (n != 1).then(|| format!("{n:n$}"))).collect::<StringViewArray>());
        for batch in 0..8 {
            let rows = (0..1000).map(|row| row / (batch + 1));
            let codes: UInt32Array = rows.clone().map(|row| (row % 11 > 0).then_some(row % (2 + 3 * batch.min(5)))).collect();
            let numbers: Int32Array = rows.map(|row| (row % 13 > 0).then_some(row as i32 % 90 * 997 - 50)).collect();
            let keys: [ArrayRef; 2] = [Arc::new(DictionaryArray::new(codes, entries.clone())), Arc::new(numbers)];
            let (mut ids, mut expected) = (vec![], vec![]);
            reference.assign(&keys, 1000, &mut expected).unwrap();
            if batch == 6 {
                groups.assign(&keys, 1000, &mut ids).unwrap();
                assert_eq!(ids, expected);
            } else {
                groups.insert(&keys, 1000, usize::MAX).unwrap();
            }
            assert_eq!(groups.describe().starts_with("bitmap"), batch < 6, "batch {batch}");
            let slice = groups.slice(5..groups.len()).unwrap();
            for ((key, expected), (ty, _)) in slice.keys().unwrap().iter().zip(reference.keys().unwrap()).zip(types) {
                assert_eq!(&canonical(key, ty).unwrap(), &expected.slice(5, expected.len() - 5));
            }
        }
    }

    #[test]
    fn a_large_bitmap_needs_many_keys_and_enough_memory() {
        let types = [(DataType::Int32, Bounds { range: Some((0, 8_000_000)) })];
        let choice = Choice::new(20, &CancelToken::default());
        for (distinct, most_bytes, has_bitmap) in [(5, usize::MAX, false), (1000, 64 << 10, false), (1000, 1 << 20, true)] {
            let keys: [ArrayRef; 1] = [Arc::new(Int32Array::from_iter_values((0..4096).rev().map(|row| row % distinct * 7919)))];
            let mut groups = Groups::new(&types, choice.clone()).unwrap();
            (0..3).for_each(|_| groups.insert(&keys, 4096, most_bytes).unwrap());
            assert_eq!((groups.len(), groups.memory() >= 1 << 20), (distinct as usize, has_bitmap));
        }
    }
}
