//! The ordered index of a segment: its rows in the order of their [keys](super::key_encoding), and of their numbers among equal keys.
//!
//! ```text
//! ordered = width:u32 bits:u32
//!           samples:[[u32; width]]      the beginning of every 32nd key, padded with zeros, as big-endian words
//!           rows:[u32]                  `bits` for each row; none if the segment is in key order
//! ```
//! A *position* counts rows in key order. A search bisects the samples, and reads the few other keys that it needs from the columns.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};

use super::key_encoding::{KeyRanges, MAX_KEY_BYTES, push_bytes, push_integer, push_value};
use super::pages::{Cursor, Damaged, Pages};
use super::segment_index::{HEADER_WORDS, ReadKeys, as_integers, batches};
use crate::Result;
use crate::cache::Charged;
use crate::encoding::value_at;

const SAMPLE_ROWS: usize = 32;
const MAX_SAMPLE_WORDS: usize = 8;
const FIRST_SAMPLE: usize = HEADER_WORDS + 2;
/// A build sorts integers that hold this many bytes of a key above a row number.
const SORTED_BYTES: usize = 13;
const ROW_MASK: u128 = u128::MAX >> (8 * SORTED_BYTES);
/// The memory of a build for each row, besides its key: an offset, a sorted integer, and the index as words and as pages.
const BUILD_BYTES: usize = 4 + 16 + 2 * 4;

/// The keys of all rows during a build.
struct Keys {
    bytes: Vec<u8>,
    offsets: Vec<u32>,
}

impl Keys {
    fn get(&self, row: usize) -> &[u8] {
        &self.bytes[self.offsets[row] as usize..self.offsets[row + 1] as usize]
    }

    fn append(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let typed = Vec::from_iter(columns.iter().map(|column| (column, as_integers(column), column.as_string_view_opt())));
        for row in 0..columns.first().map_or(0, Array::len) {
            let start = self.bytes.len();
            for column in &typed {
                match column {
                    (_, Some(integers), _) if integers.is_valid(row) => push_integer(integers.value(row).into(), &mut self.bytes),
                    (_, _, Some(strings)) if strings.is_valid(row) => push_bytes(strings.value(row).as_bytes(), &mut self.bytes),
                    (values, ..) => push_value(value_at(values, row)?.as_ref(), &mut self.bytes),
                }
            }
            self.bytes.truncate(start + MAX_KEY_BYTES);
            self.offsets.push(self.bytes.len() as u32);
        }
        Ok(())
    }

    /// Sorts rows whose keys agree in their first `depth` bytes.
    fn sort(&self, entries: &mut [u128], depth: usize) {
        for entry in &mut *entries {
            let row = *entry & ROW_MASK;
            *entry = (u128::from_be_bytes(padded(self.get(row as usize), depth)) & !ROW_MASK) | row;
        }
        entries.sort_unstable();
        for ties in entries.chunk_by_mut(|a, b| (a ^ b) <= ROW_MASK) {
            if ties.len() > 1 && self.get((ties[0] & ROW_MASK) as usize).len() > depth + SORTED_BYTES {
                self.sort(ties, depth + SORTED_BYTES);
            }
        }
    }
}

/// Some bytes of a key, with zeros after its end.
#[inline]
fn padded<const N: usize>(key: &[u8], start: usize) -> [u8; N] {
    let (mut bytes, rest) = ([0; N], key.get(start..).unwrap_or_default());
    let length = rest.len().min(N);
    bytes[..length].copy_from_slice(&rest[..length]);
    bytes
}

fn sample(key: &[u8]) -> [u32; MAX_SAMPLE_WORDS] {
    let bytes: [u8; 4 * MAX_SAMPLE_WORDS] = padded(key, 0);
    std::array::from_fn(|word| u32::from_be_bytes(bytes.as_chunks().0[word]))
}

/// See the module.
pub(crate) struct OrderedIndex {
    pub(super) pages: Pages,
    shape: Shape,
}

#[derive(Clone, Copy)]
struct Shape {
    rows: usize,
    width: usize,
    bits: usize,
}

impl Shape {
    fn first_row_word(self) -> usize {
        FIRST_SAMPLE + self.rows.div_ceil(SAMPLE_ROWS) * self.width
    }

    /// With a spare word, so that each row can be read from two.
    fn words(self) -> usize {
        self.first_row_word() + (self.rows * self.bits).div_ceil(32) + 1
    }
}

impl OrderedIndex {
    /// Appends an index to its header. The memory of the build counts toward the cache until the result is dropped.
    pub(super) fn write(rows: usize, read: ReadKeys<'_>, words: &mut Vec<u32>) -> Result<Charged<()>> {
        let (mut keys, mut order) = (Keys { bytes: vec![], offsets: Vec::with_capacity(rows + 1) }, vec![]);
        let mut memory = Charged::new((), rows * BUILD_BYTES);
        keys.offsets.push(0);
        for batch in batches(rows) {
            keys.append(&read(batch.clone())?)?;
            if batch.start == 0 {
                // Growing by doubling could take three times the size of the keys.
                keys.bytes.reserve_exact((keys.bytes.len() / batch.len() + 2) * (rows - batch.end));
            }
            memory.grow_to(rows * BUILD_BYTES + keys.bytes.capacity());
        }
        if !(0..rows).map(|row| keys.get(row)).is_sorted() {
            order.extend((0..rows).map(|row| row as u128));
            keys.sort(&mut order, 0);
        }
        let row_at = |position: usize| order.get(position).map_or(position, |entry| (entry & ROW_MASK) as usize);
        let sampled = || (0..rows).step_by(SAMPLE_ROWS).map(|position| keys.get(row_at(position)));
        let width = sampled().map(|key| key.len().div_ceil(4)).max().unwrap_or(0).min(MAX_SAMPLE_WORDS);
        let shape = Shape { rows, width, bits: order.len().next_power_of_two().ilog2() as usize };
        words.extend([width as u32, shape.bits as u32]);
        sampled().for_each(|key| words.extend_from_slice(&sample(key)[..width]));
        words.resize(shape.words(), 0);
        let packed = &mut words[shape.first_row_word()..];
        for position in 0..order.len() {
            let bit = position * shape.bits;
            let shifted = (row_at(position) as u64) << (bit % 32);
            packed[bit / 32] |= shifted as u32;
            packed[bit / 32 + 1] |= (shifted >> 32) as u32;
        }
        Ok(memory)
    }

    pub(super) fn open(pages: Pages, rows: usize) -> std::result::Result<OrderedIndex, Damaged> {
        let mut cursor = pages.cursor();
        let shape = Shape { rows, width: cursor.word(HEADER_WORDS)? as usize, bits: cursor.word(HEADER_WORDS + 1)? as usize };
        if shape.width <= MAX_SAMPLE_WORDS && shape.bits <= 32 { Ok(OrderedIndex { pages, shape }) } else { Err(Damaged) }
    }

    pub(super) fn verify(&self) -> std::result::Result<(), Damaged> {
        let mut cursor = self.pages.cursor();
        (0..self.shape.words()).try_for_each(|at| cursor.word(at).map(drop))
    }

    /// A search in the index, which must be that of a segment with so many rows.
    pub(crate) fn search(&self, rows: usize) -> std::result::Result<Search, Damaged> {
        let (samples, order) = (self.pages.owning_cursor(), self.pages.owning_cursor());
        (rows == self.shape.rows)
            .then_some(Search { shape: self.shape, samples, order, key: vec![], is_damaged: false })
            .ok_or(Damaged)
    }
}

/// Replaces a buffer with the key of a row. It may leave out the columns that no bound has.
pub(crate) type KeyOf<'a> = &'a mut dyn FnMut(u32, &mut Vec<u8>) -> Option<()>;

/// Reads an ordered index. Its methods return `None` if the index or a column is unreadable.
pub(crate) struct Search {
    shape: Shape,
    samples: Cursor<'static>,
    order: Cursor<'static>,
    key: Vec<u8>,
    /// Whether the index was at fault.
    pub is_damaged: bool,
}

impl Search {
    pub fn is_in_row_order(&self) -> bool {
        self.shape.bits == 0
    }

    /// The row at a position.
    pub fn row(&mut self, position: usize) -> Option<u32> {
        if self.is_in_row_order() {
            return Some(position as u32);
        }
        let Shape { rows, bits, .. } = self.shape;
        let (at, shift) = (self.shape.first_row_word() + position * bits / 32, position * bits % 32);
        let low = self.order.word(at).ok();
        let high = if shift + bits > 32 { self.order.word(at + 1).ok() } else { Some(0) };
        let row = low.zip(high).map(|(low, high)| (((u64::from(high) << 32) | u64::from(low)) >> shift) & ((1 << bits) - 1));
        let row = row.filter(|row| *row < rows as u64);
        self.is_damaged |= row.is_none();
        row.map(|row| row as u32)
    }

    /// The ascending, disjoint positions of some keys, and of those that differ from one only after [`MAX_KEY_BYTES`].
    /// Also `None` if they are more than `most`.
    pub fn positions(&mut self, keys: &KeyRanges, mut most: usize, key_of: KeyOf<'_>) -> Option<Vec<Range<usize>>> {
        let (mut found, mut end) = (vec![], 0);
        for range in &keys.0 {
            let start = self.seek(&range.low[..range.low.len().min(MAX_KEY_BYTES)], end, key_of)?;
            end = if range.has_no_end() { self.shape.rows } else { self.seek(&range.high, start, key_of)? };
            most = most.checked_sub(end - start)?;
            found.extend((start < end).then_some(start..end));
            if end == self.shape.rows {
                break;
            }
        }
        Some(found)
    }

    /// The first position at or after `from` whose key is not below a bound. It is usually close to a `from` other than 0.
    pub fn seek(&mut self, bound: &[u8], from: usize, key_of: KeyOf<'_>) -> Option<usize> {
        let (rows, words) = (self.shape.rows, sample(bound));
        let samples = from.div_ceil(SAMPLE_ROWS)..rows.div_ceil(SAMPLE_ROWS);
        let next = first_failing(samples, from > 0, |number| {
            for (at, wanted) in words[..self.shape.width].iter().enumerate() {
                let word = self.samples.word(FIRST_SAMPLE + number * self.shape.width + at).ok();
                self.is_damaged |= word.is_none();
                if word? != *wanted {
                    return Some(word? < *wanted);
                }
            }
            self.is_below(number * SAMPLE_ROWS, bound, key_of)
        })? * SAMPLE_ROWS;
        let first = from.max(next.saturating_sub(SAMPLE_ROWS - 1));
        first_failing(first..rows.min(next), first == from && from > 0, |at| self.is_below(at, bound, key_of))
    }

    pub fn is_below(&mut self, position: usize, bound: &[u8], key_of: KeyOf<'_>) -> Option<bool> {
        let row = self.row(position)?;
        key_of(row, &mut self.key)?;
        Some(self.key.as_slice() < bound)
    }
}

/// Bisects a range. If the result `is_near` its start, the first two elements are tried first.
fn first_failing(mut range: Range<usize>, is_near: bool, mut holds: impl FnMut(usize) -> Option<bool>) -> Option<usize> {
    let near = range.start + if is_near { 2 } else { 0 };
    while !range.is_empty() {
        let at = if range.start < near { range.start } else { range.start.midpoint(range.end) };
        range = if holds(at)? { at + 1..range.end } else { range.start..at };
    }
    Some(range.start)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::StringViewArray;
    use arrow::buffer::Buffer;

    use super::super::segment_index::{IndexKind, SegmentIndex};
    use super::*;
    use crate::{Datum, Predicate};

    fn built(column: &ArrayRef) -> Buffer {
        let read = |rows: Range<usize>| Ok(vec![column.slice(rows.start, rows.len())]);
        SegmentIndex::build(IndexKind::Ordered, 7, column.len(), &read).unwrap()
    }

    fn find(bytes: &[u8], column: &ArrayRef, predicate: &Predicate) -> Option<Vec<u32>> {
        let SegmentIndex::Ordered(index) = SegmentIndex::open(7, Buffer::from_slice_ref(bytes)).ok()? else { return None };
        let mut search = index.search(column.len()).ok()?;
        let positions = search.positions(&KeyRanges::of(predicate)?, usize::MAX, &mut |row, key| {
            key.clear();
            push_value(value_at(column, row as usize).ok()?.as_ref(), key);
            key.truncate(MAX_KEY_BYTES);
            Some(())
        })?;
        positions.into_iter().flatten().map(|position| search.row(position)).collect()
    }

    #[test]
    fn ranges_have_their_rows_in_key_order() {
        for (rows, step, shared) in [(1, 1, 0), (2, 1, 0), (64, 1, 0), (65, 37, 11), (700, 37, 0), (700, 37, 50), (300, 37, 125)]
        {
            let text = |value: u32| format!("{}{value:03}", "x".repeat(shared));
            let value = |row: u32| (step == 1 || row % 9 != 4).then_some(row * step % 211);
            let column: ArrayRef = Arc::new((0..rows).map(|row| value(row).map(text)).collect::<StringViewArray>());
            let bytes = built(&column);
            for (low, high) in (0..215).flat_map(|low| [(low, low + 1), (low, low + 40)]) {
                let bound = |value, included| Some((Datum::Bytes(text(value).into()), included));
                let mut found =
                    find(&bytes, &column, &Predicate::Range { low: bound(low, true), high: bound(high, false) }).unwrap();
                let mut expected = Vec::from_iter((0..rows).filter(|row| (Some(low)..Some(high)).contains(&value(*row))));
                expected.sort_by_key(|row| value(*row));
                if shared + 5 > MAX_KEY_BYTES {
                    found.retain(|row| expected.contains(row));
                    found.sort_by_key(|row| value(*row));
                }
                assert_eq!(found, expected, "{rows} rows, {low}..{high}");
            }
        }
    }

    #[test]
    fn the_layout_never_changes() {
        let bytes = built(&(Arc::new(StringViewArray::from(vec!["c", "a", "b"])) as ArrayRef));
        let words = bytes.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word));
        assert_eq!(Vec::from_iter(words.take(9)), [u32::from_le_bytes(*b"SIO1"), 7, 0, 3, 1, 2, 0x0161_0000, 0b00_10_01, 0]);
    }

    #[test]
    fn damage_is_detected() {
        let column: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..200).map(|row| row.to_string())));
        let bytes = built(&column);
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 4;
            assert_eq!(find(&flipped, &column, &Predicate::IsNotNull), None);
            assert_eq!(find(&bytes[..at], &column, &Predicate::IsNotNull), None);
        }
    }
}
