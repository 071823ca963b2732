//! The index of some columns of a segment, stored in [`Pages`].
//!
//! ```text
//! index  = kind:u32 owner:u64 count:u32 (hash | ordered)
//! hash   = starts:[u32; count + 1] entries:[u32]     `count` buckets; an entry is a tag of 12 bits above a row of 20
//! ```
//! Hash indexes check whole unique keys in batches; [ordered](super::ordered) ones serve all other searches.
//! Both give candidates, which the caller compares with the values. Hashes are those of sharding, which never change.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Int64Type};

use super::key_index::{has_key, spread};
use super::ordered::OrderedIndex;
use super::pages::{Cursor, Damaged, Pages};
use crate::cache::{Charged, Evictable};
use crate::disk::FileBytes;
use crate::values::sharding::shard_hashes;
use crate::{BLOCK_ROWS, Result};

const HASH: u32 = u32::from_le_bytes(*b"SIH1");
const ORDERED: u32 = u32::from_le_bytes(*b"SIO1");
pub(super) const HEADER_WORDS: usize = 4;
const ROW_BITS: u32 = 20;
const TAG_BITS: u32 = u32::BITS - ROW_BITS;
/// Gives about 5 bytes per row, and a false positive in one of 1,000 probes.
const BUCKET_ROWS: usize = 4;
/// Longer buckets, which hold a frequent value, are bisected.
const LINEAR_ENTRIES: usize = 16;
/// The memory of a build for each row: its place, its entry and its share of the starts, and both again in pages.
const BUILD_BYTES: usize = 18;
/// Rows that a build decodes at a time.
const BUILD_ROWS: usize = 16 * BLOCK_ROWS;

/// Gives the indexed columns of a range of rows.
pub(crate) type ReadKeys<'a> = &'a dyn Fn(Range<usize>) -> Result<Vec<ArrayRef>>;

/// What an index is built for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexKind {
    /// Lookups of whole keys: a hash index.
    Equality,
    Ordered,
}

/// See the module.
pub(crate) enum SegmentIndex {
    Hash(HashIndex),
    Ordered(OrderedIndex),
}

/// A static hash table from keys to rows. Keys with a NULL are left out.
pub(crate) struct HashIndex {
    pages: Pages,
    buckets: usize,
}

impl Evictable for SegmentIndex {}

impl SegmentIndex {
    /// The bytes of an index. `owner` identifies the segment's content and the columns.
    pub(crate) fn build(kind: IndexKind, owner: u64, rows: usize, read: ReadKeys<'_>) -> Result<Buffer> {
        let header = |kind: u32, count: usize| vec![kind, owner as u32, (owner >> 32) as u32, count as u32];
        let (mut words, _memory);
        if kind == IndexKind::Ordered {
            words = header(ORDERED, rows);
            _memory = OrderedIndex::write(rows, read, &mut words)?;
        } else {
            _memory = Charged::new((), rows * BUILD_BYTES);
            let buckets = rows.div_ceil(BUCKET_ROWS).max(1);
            words = header(HASH, buckets);
            write_buckets(rows, buckets, read, &mut words)?;
        }
        Ok(Pages::of(&words, owner as u32).bytes)
    }

    pub(crate) fn open(owner: u64, bytes: impl Into<FileBytes>) -> std::result::Result<SegmentIndex, Damaged> {
        let pages = Pages::open(bytes.into(), owner as u32);
        let mut cursor = pages.cursor();
        let (kind, count) = (cursor.word(0)?, cursor.word(3)? as usize);
        let stated = u64::from(cursor.word(1)?) | (u64::from(cursor.word(2)?) << 32);
        match (kind, stated == owner) {
            (HASH, true) => Ok(SegmentIndex::Hash(HashIndex { pages, buckets: count })),
            (ORDERED, true) => OrderedIndex::open(pages, count).map(SegmentIndex::Ordered),
            _ => Err(Damaged),
        }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        match self {
            SegmentIndex::Hash(index) => index.pages.heap_bytes(),
            SegmentIndex::Ordered(index) => index.pages.heap_bytes(),
        }
    }

    /// Verifies the pages that opening did not read.
    pub(crate) fn verify(&self) -> std::result::Result<(), Damaged> {
        let HashIndex { pages, buckets } = match self {
            SegmentIndex::Hash(index) => index,
            SegmentIndex::Ordered(index) => return index.verify(),
        };
        let (mut cursor, last) = (pages.cursor(), HEADER_WORDS + buckets);
        (0..=last + cursor.word(last)? as usize).try_for_each(|at| cursor.word(at).map(drop))
    }
}

impl HashIndex {
    /// No index of this many rows is smaller.
    pub(crate) fn min_bytes(rows: usize) -> u64 {
        (rows / BUCKET_ROWS * size_of::<u32>()) as u64
    }

    /// Pairs the number of each probe with its candidate rows, until there are more than `most`. A probe is a [`spread`] hash and a
    /// number. Ascending probes read the index sequentially.
    pub(crate) fn probe(&self, probes: &[(u64, u32)], most: usize) -> std::result::Result<Vec<(u32, u32)>, Damaged> {
        let (mut starts, mut entries, mut found) = (self.pages.cursor(), self.pages.cursor(), Vec::new());
        let first = HEADER_WORDS + self.buckets + 1;
        for &(hash, number) in probes {
            let (bucket, tag) = place(hash, self.buckets);
            let start = first + starts.word(HEADER_WORDS + bucket)? as usize;
            let end = first + starts.word(HEADER_WORDS + bucket + 1)? as usize;
            for at in skip_below(&mut entries, start..end, tag)?..end {
                let row = entries.word(at)?.checked_sub(tag);
                match row {
                    None => {}
                    Some(row) if row >> ROW_BITS > 0 => break,
                    Some(_) if found.len() > most => return Ok(found),
                    Some(row) => found.push((number, row)),
                }
            }
        }
        Ok(found)
    }
}

/// A position shortly before the first entry that is not below `tag`.
#[inline]
fn skip_below(entries: &mut Cursor<'_>, mut range: Range<usize>, tag: u32) -> std::result::Result<usize, Damaged> {
    while range.len() > LINEAR_ENTRIES {
        let middle = range.start.midpoint(range.end);
        range = if entries.word(middle)? < tag { middle..range.end } else { range.start..middle };
    }
    Ok(range.start)
}

/// The bucket of a spread hash, and its tag in the position that it has in an entry.
#[inline]
fn place(hash: u64, buckets: usize) -> (usize, u32) {
    let scaled = ((u128::from(hash) * u128::from((buckets as u64) << TAG_BITS)) >> 64) as u64;
    ((scaled >> TAG_BITS) as usize, (scaled as u32) << ROW_BITS)
}

pub(super) fn batches(rows: usize) -> impl Iterator<Item = Range<usize>> {
    (0..rows).step_by(BUILD_ROWS).map(move |first| first..rows.min(first + BUILD_ROWS))
}

/// Appends starts and entries, by a counting sort.
fn write_buckets(rows: usize, buckets: usize, read: ReadKeys<'_>, words: &mut Vec<u32>) -> Result<()> {
    let mut placed: Vec<(u32, u32)> = Vec::with_capacity(rows);
    for batch in batches(rows) {
        let (first, columns) = (batch.start, read(batch)?);
        let complete = columns.iter().all(|column| column.null_count() == 0);
        let hashes = shard_hashes(&columns).into_iter().enumerate().filter(|(row, _)| complete || has_key(&columns, *row));
        placed.extend(hashes.map(|(row, hash)| {
            let (bucket, tag) = place(spread(hash), buckets);
            (bucket as u32, tag | (first + row) as u32)
        }));
    }
    words.resize(HEADER_WORDS + buckets + 1 + placed.len(), 0);
    let (starts, entries) = words[HEADER_WORDS..].split_at_mut(buckets + 1);
    placed.iter().for_each(|(bucket, _)| starts[*bucket as usize] += 1);
    (0..buckets).for_each(|bucket| starts[bucket + 1] += starts[bucket]);
    for (bucket, entry) in placed.into_iter().rev() {
        starts[bucket as usize] -= 1;
        entries[starts[bucket as usize] as usize] = entry;
    }
    starts.windows(2).for_each(|bucket| entries[bucket[0] as usize..bucket[1] as usize].sort_unstable());
    Ok(())
}

/// Whether the values of a type are ordered as integers.
pub(crate) fn is_integer_key(ty: &DataType) -> bool {
    ty.is_integer() || matches!(ty, DataType::Date32 | DataType::Timestamp(..))
}

/// A column of such a type as 64-bit integers. Greater values become NULL.
pub(crate) fn as_integers(column: &ArrayRef) -> Option<Int64Array> {
    let cast = is_integer_key(column.data_type()).then(|| arrow::compute::cast(column, &DataType::Int64).ok());
    cast??.as_primitive_opt::<Int64Type>().cloned()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use stoa_kernels::hash::shard_hash;

    use super::*;

    const OWNER: u64 = 0x0123_4567_89AB_CDEF;

    /// Distinct values, a frequent one and NULLs.
    fn values() -> Vec<Option<i64>> {
        (0..150).map(|row| [Some(1000 - row), Some(7), None][row as usize % 3]).collect()
    }

    fn built() -> Buffer {
        let column: ArrayRef = Arc::new(Int64Array::from(values()));
        SegmentIndex::build(IndexKind::Equality, OWNER, column.len(), &|rows| Ok(vec![column.slice(rows.start, rows.len())]))
            .unwrap()
    }

    fn probe_all(bytes: &[u8]) -> std::result::Result<Vec<(u32, u32)>, Damaged> {
        let SegmentIndex::Hash(index) = SegmentIndex::open(OWNER, Buffer::from_slice_ref(bytes))? else { panic!("not hashed") };
        let probes: Vec<_> = (850..=1000u32).chain([7]).map(|value| (spread(shard_hash(value.into())), value)).collect();
        index.probe(&probes, usize::MAX)
    }

    /// Stored files would miss their keys otherwise.
    #[test]
    fn the_place_of_a_key_never_changes() {
        assert_eq!(place(spread(shard_hash(1)), 1000), (160, 831 << 20));
    }

    #[test]
    fn every_row_is_a_candidate_for_its_value() {
        let found = probe_all(&built()).unwrap();
        assert!((0..).zip(values()).all(|(row, value)| value.is_none_or(|value| found.contains(&(value as u32, row)))));
        assert_eq!(found.len(), 100);
    }

    #[test]
    fn every_flipped_bit_truncation_and_misplaced_page_is_detected() {
        let bytes = built();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(probe_all(&flipped), Err(Damaged));
            assert_eq!(probe_all(&bytes[..bit / 8]), Err(Damaged));
        }
        let mut misplaced = bytes.to_vec();
        misplaced.copy_within(256..384, 384);
        assert_eq!(probe_all(&misplaced), Err(Damaged));
        assert!(SegmentIndex::open(OWNER ^ (1 << 40), bytes).is_err());
    }
}
