//! One pass over a column that is about to be encoded: its zone maps, distinct-count sketch, frequent values, size, and codes if values are few.

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, PrimitiveArray};
use arrow::datatypes::{ArrowPrimitiveType, DataType, UInt32Type};
use stoa_kernels::hash::shard_hash_bytes;

use super::frequent::{Buckets, Frequent};
use super::sketch::Sketch;
use super::zone::{KeySpace, KeySpan, Zone, string_key};
use crate::values::native::{Native, float_of_order, with_primitive};
use crate::values::nested::Parts;
use crate::values::sharding::shard_hashes;
use crate::values::sizes::row_bytes;
use crate::values::types::{Domain, domain};
use crate::{BLOCK_ROWS, Datum};

/// The code of a NULL.
pub(crate) const NULL_CODE: u16 = u16::MAX;

/// Bytes of a string bound that are kept.
const BOUND_BYTES: usize = 256;

/// The summary of a segment's column.
pub(crate) struct Summary {
    pub(crate) zone: Zone,
    pub(crate) space: KeySpace,
    pub(crate) blocks: Vec<KeySpan>,
    pub(crate) sketch: Sketch,
    pub(crate) frequent: Frequent,
    pub(crate) raw_bytes: u64,
    /// If the values are few.
    pub(crate) codes: Option<Codes>,
}

/// The rows of a column with few distinct values, as codes.
pub(crate) struct Codes {
    /// A row of each value, by code.
    pub(crate) representatives: Vec<u32>,
    /// By row; [`NULL_CODE`] for NULL.
    pub(crate) codes: Vec<u16>,
}

/// Numbers values by their hashes while there are few.
struct Numbering {
    limit: usize,
    slots: Vec<(u64, u16)>,
    found: Codes,
}

impl Numbering {
    fn new(limit: usize, rows: usize) -> Option<Numbering> {
        let limit = limit.min(usize::from(NULL_CODE) - 1);
        let found = Codes { representatives: Vec::new(), codes: Vec::with_capacity(rows) };
        (limit > 0).then(|| Numbering { limit, slots: vec![(0, NULL_CODE); (4 * limit).next_power_of_two()], found })
    }

    /// False if there are too many values.
    #[inline]
    fn push(&mut self, hash: u64) -> bool {
        let mask = self.slots.len() - 1;
        let mut slot = hash as usize & mask;
        loop {
            let (known, code) = self.slots[slot];
            if code == NULL_CODE {
                break;
            }
            if known == hash {
                self.found.codes.push(code);
                return true;
            }
            slot = (slot + 1) & mask;
        }
        let code = self.found.representatives.len();
        if code >= self.limit {
            return false;
        }
        self.slots[slot] = (hash, code as u16);
        self.found.representatives.push(self.found.codes.len() as u32);
        self.found.codes.push(code as u16);
        true
    }
}

/// Counts distinct values, in a sketch and as long as there are few by codes.
struct DistinctCounter {
    /// False if only bounds are wanted. Values are then not hashed.
    is_on: bool,
    sketch: Sketch,
    buckets: Buckets,
    numbering: Option<Numbering>,
    /// The last value, and how many rows in a row have had it.
    last: u64,
    run: u32,
}

impl DistinctCounter {
    fn new(rows: usize, most_codes: usize) -> DistinctCounter {
        let numbering = Numbering::new(most_codes, rows);
        DistinctCounter { is_on: true, sketch: Sketch::default(), buckets: Buckets::new(rows), numbering, last: 0, run: 0 }
    }

    fn off() -> DistinctCounter {
        DistinctCounter { is_on: false, sketch: Sketch::absent(), buckets: Buckets::new(0), numbering: None, last: 0, run: 0 }
    }

    fn finish(self, (zone, space, blocks, raw_bytes): SummaryParts) -> Summary {
        let DistinctCounter { sketch, mut buckets, numbering, last, run, .. } = self;
        buckets.add(last, run);
        Summary { zone, space, blocks, sketch, frequent: buckets.frequent(), raw_bytes, codes: numbering.map(|n| n.found) }
    }

    #[inline(always)]
    fn push(&mut self, hash: u64) {
        // Runs are common and need the sketch once.
        if hash != self.last || self.run == 0 {
            self.sketch.insert(hash);
            self.buckets.add(self.last, self.run);
            (self.last, self.run) = (hash, 0);
        }
        self.run += 1;
        self.number(hash);
    }

    #[inline(always)]
    fn number(&mut self, hash: u64) {
        if let Some(numbering) = &mut self.numbering
            && !numbering.push(hash)
        {
            self.numbering = None;
        }
    }

    #[inline]
    fn push_null(&mut self) {
        if let Some(numbering) = &mut self.numbering {
            numbering.found.codes.push(NULL_CODE);
        }
    }
}

/// Looks at a column of a canonical type once. Codes are made if it has no more than `most_codes` distinct values.
pub(crate) fn summarize(array: &ArrayRef, most_codes: usize) -> Summary {
    summarize_with(array, DistinctCounter::new(array.len(), most_codes))
}

/// [`summarize`] without a sketch or frequent values.
pub(crate) fn summarize_bounds(array: &ArrayRef) -> Summary {
    summarize_with(array, DistinctCounter::off())
}

fn summarize_with(array: &ArrayRef, mut distinct: DistinctCounter) -> Summary {
    let parts = match array.data_type() {
        DataType::Utf8View => {
            let strings = array.as_string_view();
            strings_summary(array, |i| strings.value(i).as_bytes(), &mut distinct)
        }
        DataType::Binary => {
            let bytes = array.as_binary::<i32>();
            strings_summary(array, |i| bytes.value(i), &mut distinct)
        }
        DataType::Boolean => {
            let bits = array.as_boolean();
            let values = (0..bits.len()).map(|i| u8::from(bits.value(i))).collect::<Vec<u8>>();
            let blocks = block_spans(array, &values, &mut distinct);
            (zone_of(array.data_type(), &blocks), KeySpace::Integer, blocks, values.len().div_ceil(8) as u64)
        }
        ty => with_primitive!(array, values => primitive_summary(ty, values, array, &mut distinct), _ => {
            return if distinct.is_on { summarize_unordered(array) } else { unordered(array, distinct.sketch) };
        }),
    };
    distinct.finish(parts)
}

/// The summary of values without bounds, such as lists: their NULLs, their size and a distinct count from a sample.
pub(crate) fn summarize_unordered(array: &ArrayRef) -> Summary {
    const SAMPLE: usize = 16 * BLOCK_ROWS;
    let sample = array.slice(0, array.len().min(SAMPLE));
    let parts = Parts::of(&sample).ok().filter(|_| matches!(sample.data_type(), DataType::Interval(_)));
    let mut sketch = Sketch::default();
    shard_hashes(&parts.map_or_else(|| vec![sample], |parts| parts.children)).into_iter().for_each(|hash| sketch.insert(hash));
    unordered(array, sketch)
}

fn unordered(array: &ArrayRef, sketch: Sketch) -> Summary {
    let (nulls, rows) = (array.null_count() as u64, array.len() as u64);
    Summary {
        zone: Zone { min: None, max: None, exact: nulls == rows, nulls, rows },
        space: KeySpace::Integer,
        blocks: Vec::new(),
        sketch,
        frequent: Frequent { first: 0, tenth: 0 },
        raw_bytes: row_bytes(std::slice::from_ref(array), None) as u64,
        codes: None,
    }
}

type SummaryParts = (Zone, KeySpace, Vec<KeySpan>, u64);

fn primitive_summary<T>(
    ty: &DataType,
    values: &PrimitiveArray<T>,
    array: &ArrayRef,
    distinct: &mut DistinctCounter,
) -> SummaryParts
where
    T: ArrowPrimitiveType,
    T::Native: Native,
{
    let blocks = block_spans(array, values.values(), distinct);
    let space = if domain(ty) == Domain::Float { KeySpace::Float } else { KeySpace::Integer };
    (zone_of(ty, &blocks), space, blocks, size_of_val(&values.values()[..]) as u64)
}

/// The spans of the blocks; every value that is not NULL goes to `distinct`.
fn block_spans<T: Native>(array: &dyn Array, values: &[T], distinct: &mut DistinctCounter) -> Vec<KeySpan> {
    let mut row = 0;
    let mut spans = Vec::with_capacity(values.len().div_ceil(BLOCK_ROWS));
    for block in values.chunks(BLOCK_ROWS) {
        let (largest, smallest) = (T::EXTREMES.1, T::EXTREMES.0);
        let (mut min, mut max, mut nulls) = (largest, smallest, 0);
        if array.null_count() == 0 {
            for value in block {
                let ordered = value.ordered();
                min = min.min(ordered);
                max = max.max(ordered);
            }
            if distinct.is_on {
                block.iter().for_each(|v| distinct.push(v.hash()));
            }
        } else {
            for (i, value) in block.iter().enumerate() {
                if array.is_null(row + i) {
                    nulls += 1;
                    distinct.push_null();
                    continue;
                }
                min = min.min(value.ordered());
                max = max.max(value.ordered());
                if distinct.is_on {
                    distinct.push(value.hash());
                }
            }
        }
        let rows = block.len();
        row += rows;
        spans.push(if nulls == rows {
            KeySpan { nulls, rows, ..KeySpan::EMPTY }
        } else {
            KeySpan { min: T::key(min), max: T::key(max), nulls, rows }
        });
    }
    spans
}

/// The exact zone of all blocks of a type whose keys are exact values.
fn zone_of(ty: &DataType, blocks: &[KeySpan]) -> Zone {
    let datum = |key: i128| match domain(ty) {
        Domain::Float => Datum::Float(float_of_order(key as i64)),
        _ => Datum::Int(key),
    };
    let known = || blocks.iter().filter(|b| b.min <= b.max);
    Zone {
        min: known().map(|b| b.min).min().map(datum),
        max: known().map(|b| b.max).max().map(datum),
        exact: true,
        nulls: blocks.iter().map(|b| b.nulls as u64).sum(),
        rows: blocks.iter().map(|b| b.rows as u64).sum(),
    }
}

fn strings_summary<'a>(array: &dyn Array, value: impl Fn(usize) -> &'a [u8], distinct: &mut DistinctCounter) -> SummaryParts {
    let rows = array.len();
    let valid = array.nulls().filter(|n| n.null_count() > 0);
    let (mut extremes, mut nulls) = (Vec::with_capacity(rows.div_ceil(BLOCK_ROWS)), Vec::new());
    let (mut raw_bytes, mut longest) = (0, 0);
    for first in (0..rows).step_by(BLOCK_ROWS) {
        let (mut bounds, mut block_nulls): (Option<Extremes<'_>>, usize) = (None, 0);
        for i in first..(first + BLOCK_ROWS).min(rows) {
            if valid.is_some_and(|v| v.is_null(i)) {
                block_nulls += 1;
                distinct.push_null();
                continue;
            }
            let bytes = value(i);
            raw_bytes += bytes.len() as u64;
            longest = longest.max(bytes.len());
            if distinct.is_on {
                distinct.push(shard_hash_bytes(bytes));
            }
            let text = KeyedText { key: string_key(bytes), bytes };
            match &mut bounds {
                None => bounds = Some(Extremes { min: text, max: text }),
                Some(b) if text < b.min => b.min = text,
                Some(b) if text > b.max => b.max = text,
                Some(_) => {}
            }
        }
        extremes.push(bounds);
        nulls.push(block_nulls);
    }
    let has_zero = |i: usize| valid.is_none_or(|v| v.is_valid(i)) && memchr::memchr(0, value(i)).is_some();
    let (zone, space, blocks) = string_zones(&extremes, &nulls, rows, |length| longest <= length && !(0..rows).any(has_zero));
    (zone, space, blocks, raw_bytes)
}

/// [`summarize`] for strings in a sorted dictionary without unused entries. It hashes each entry once, and compares codes.
pub(crate) fn summarize_dictionary(coded: &DictionaryArray<UInt32Type>, most_codes: usize) -> Summary {
    let mut distinct = DistinctCounter::new(coded.len(), most_codes);
    let entries: Vec<&[u8]> = coded.values().as_string_view().bytes_iter().collect();
    let hashes: Vec<u64> = entries.iter().map(|entry| shard_hash_bytes(entry)).collect();
    let keyed = |code: usize| KeyedText { key: string_key(entries[code]), bytes: entries[code] };
    let (mut counts, mut extremes, mut nulls) = (vec![0u32; entries.len()], Vec::new(), Vec::new());
    for first in (0..coded.len()).step_by(BLOCK_ROWS) {
        let block = coded.keys().slice(first, BLOCK_ROWS.min(coded.len() - first));
        let (mut min, mut max) = (usize::MAX, 0);
        for code in &block {
            let Some(code) = code.map(|code| code as usize) else {
                distinct.push_null();
                continue;
            };
            if counts[code] == 0 {
                distinct.sketch.insert(hashes[code]);
            }
            counts[code] += 1;
            (min, max) = (min.min(code), max.max(code));
            distinct.number(hashes[code]);
        }
        extremes.push((min <= max).then(|| Extremes { min: keyed(min), max: keyed(max) }));
        nulls.push(block.null_count());
    }
    hashes.iter().zip(&counts).for_each(|(hash, count)| distinct.buckets.add(*hash, *count));
    let fit = |length| entries.iter().all(|entry| entry.len() <= length && !entry.contains(&0));
    let (zone, space, blocks) = string_zones(&extremes, &nulls, coded.len(), fit);
    let raw_bytes = entries.iter().zip(counts).map(|(entry, count)| entry.len() as u64 * u64::from(count)).sum();
    distinct.finish((zone, space, blocks, raw_bytes))
}

/// [`string_zones`] of the least and the greatest string of each block.
pub(super) fn zones_of_bounds<'a>(
    bounds: impl Iterator<Item = Option<[&'a [u8]; 2]>>,
    nulls: &[usize],
    rows: usize,
    fit: impl FnOnce(usize) -> bool,
) -> (Zone, KeySpace, Vec<KeySpan>) {
    let keyed = |bytes: &'a [u8]| KeyedText { key: string_key(bytes), bytes };
    let extremes: Vec<_> = bounds.map(|block| block.map(|[min, max]| Extremes { min: keyed(min), max: keyed(max) })).collect();
    string_zones(&extremes, nulls, rows, fit)
}

/// Zone maps from the bounds and NULL counts of blocks. `fit` tells whether all strings have at most a length, and no zero byte.
fn string_zones(
    extremes: &[Option<Extremes<'_>>],
    nulls: &[usize],
    rows: usize,
    fit: impl FnOnce(usize) -> bool,
) -> (Zone, KeySpace, Vec<KeySpan>) {
    let min = extremes.iter().flatten().map(|e| e.min).min().map_or(&[][..], |t| t.bytes);
    let max = extremes.iter().flatten().map(|e| e.max).max().map_or(&[][..], |t| t.bytes);
    let shared = min.iter().zip(max).take(BOUND_BYTES).take_while(|(a, b)| a == b).count();
    let exact = fit(shared + 8);
    let space = KeySpace::Bytes { prefix: min[..shared].to_vec(), exact };
    let key = |text: KeyedText<'_>| i128::from(string_key(&text.bytes[shared..]));
    let blocks = extremes.iter().zip(nulls).enumerate().map(|(block, (extremes, &nulls))| {
        let rows = (rows - block * BLOCK_ROWS).min(BLOCK_ROWS);
        let known = extremes.map(|e| KeySpan { min: key(e.min), max: key(e.max), nulls, rows });
        known.unwrap_or(KeySpan { nulls, rows, ..KeySpan::EMPTY })
    });
    let blocks = blocks.collect();
    (string_zone(min, max, nulls.iter().sum(), rows), space, blocks)
}

/// A string and its first bytes as a number: most comparisons end with the number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct KeyedText<'a> {
    key: u64,
    bytes: &'a [u8],
}

#[derive(Clone, Copy)]
struct Extremes<'a> {
    min: KeyedText<'a>,
    max: KeyedText<'a>,
}

/// Long bounds are cut: the lower one simply, the upper one rounded up, or left out if it cannot be.
fn string_zone(min: &[u8], max: &[u8], nulls: usize, rows: usize) -> Zone {
    let exact = min.len() <= BOUND_BYTES && max.len() <= BOUND_BYTES;
    let (nulls, rows) = (nulls as u64, rows as u64);
    if nulls == rows {
        return Zone { min: None, max: None, exact: true, nulls, rows };
    }
    let mut upper = max[..max.len().min(BOUND_BYTES)].to_vec();
    if max.len() > BOUND_BYTES {
        while let Some(last) = upper.pop() {
            if last < u8::MAX {
                upper.push(last + 1);
                break;
            }
        }
    }
    let max = (max.is_empty() || !upper.is_empty()).then_some(Datum::Bytes(upper));
    Zone { min: Some(Datum::Bytes(min[..min.len().min(BOUND_BYTES)].to_vec())), max, exact, nulls, rows }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{StringViewArray, UInt32Array};

    use super::*;
    use crate::index::zone::encode_blocks;

    #[test]
    fn a_dictionary_has_the_summary_of_its_strings() {
        let stored = |Summary { zone, space, blocks, sketch, frequent, raw_bytes, codes }| {
            let codes = codes.map(|codes| (codes.representatives, codes.codes));
            (zone, encode_blocks(&blocks, &space), sketch.estimate(), frequent, raw_bytes, codes)
        };
        for entries in [["", "a", "b"], ["a", "a\0", "b"], ["key 1", "key 2, which is longer", "key 3"]] {
            let code = |row: usize| (row > BLOCK_ROWS && row % 7 > 1).then_some((row / 1500 % 3) as u32);
            let codes: UInt32Array = (0..6 * BLOCK_ROWS + 5).map(code).collect();
            let entries = StringViewArray::from_iter_values(entries);
            let strings = arrow::compute::take(&entries, &codes, None).unwrap();
            let coded = DictionaryArray::new(codes, Arc::new(entries));
            for most_codes in [0, 2, 3] {
                assert_eq!(stored(summarize_dictionary(&coded, most_codes)), stored(summarize(&strings, most_codes)));
            }
        }
    }
}
