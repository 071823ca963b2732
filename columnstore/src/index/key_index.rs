//! The sorted hash index of a unique key in a run of rows in memory.

use arrow::array::{Array, ArrayRef};

use crate::values::sharding::shard_hashes;

/// The keys of a unit by their hashes. A key with a NULL is none.
pub(crate) struct KeyIndex {
    /// A Bloom filter with one bit for each key. Most runs are short, and a probe then touches no other memory.
    filter: [u64; 4],
    hashes: Vec<u64>,
    rows: Vec<u32>,
}

impl KeyIndex {
    /// The index of some columns.
    pub(crate) fn of(columns: &[ArrayRef]) -> KeyIndex {
        let mut pairs: Vec<(u64, u32)> = Vec::new();
        let hashes = shard_hashes(columns);
        pairs.extend(hashes.into_iter().map(spread).zip(0u32..).filter(|(_, row)| has_key(columns, *row as usize)));
        pairs.sort_unstable();
        KeyIndex::of_sorted(pairs)
    }

    fn of_sorted(pairs: Vec<(u64, u32)>) -> KeyIndex {
        let mut filter = [0; 4];
        pairs.iter().map(|(hash, _)| filter_bit(*hash)).for_each(|(word, bit)| filter[word] |= bit);
        let (hashes, rows) = pairs.into_iter().unzip();
        KeyIndex { filter, hashes, rows }
    }

    /// The index of indexed units that follow each other, each given with its first row.
    pub(crate) fn joined(units: &[(u32, &KeyIndex)]) -> KeyIndex {
        let mut all: Vec<(u64, u32)> = Vec::with_capacity(units.iter().map(|(_, index)| index.hashes.len()).sum());
        for (first, index) in units {
            all.extend(index.hashes.iter().copied().zip(index.rows.iter().map(|row| first + row)));
        }
        // Sorted runs are merged.
        all.sort();
        KeyIndex::of_sorted(all)
    }

    /// The rows whose key has this hash.
    pub(crate) fn rows(&self, hash: u64) -> &[u32] {
        let hash = spread(hash);
        let (word, bit) = filter_bit(hash);
        if self.filter[word] & bit == 0 {
            return &[];
        }
        let start = first_not_below(&self.hashes, hash);
        let length = self.hashes[start..].iter().take_while(|h| **h == hash).count();
        &self.rows[start..start + length]
    }
}

fn filter_bit(hash: u64) -> (usize, u64) {
    ((hash >> 62) as usize, 1 << (hash >> 56 & 63))
}

/// A bijection that makes the high bits of shard hashes uniform again: the keys of a partition share them. Part of the format.
#[inline]
pub(crate) fn spread(hash: u64) -> u64 {
    hash.wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

/// How many of ascending hashes are below one. Hashes are spread evenly, so that one's place is about known (Peterson's interpolation
/// search): what is around it is bisected, which touches less memory than to bisect all.
fn first_not_below(hashes: &[u64], hash: u64) -> usize {
    let guess = ((hash as u128 * hashes.len() as u128) >> 64) as usize;
    let mut around = hashes.len().isqrt() / 2 + 1;
    loop {
        let (low, high) = (guess.saturating_sub(around), hashes.len().min(guess + around));
        let starts = low == 0 || hashes[low - 1] < hash;
        if starts && (high == hashes.len() || hashes[high] >= hash) {
            return low + hashes[low..high].partition_point(|h| *h < hash);
        }
        around *= 4;
    }
}

/// As in SQL, NULL equals nothing.
pub(crate) fn has_key(columns: &[ArrayRef], row: usize) -> bool {
    columns.iter().all(|c| c.is_valid(row))
}
