//! The summary of a column that is about to be encoded: its zone maps, distinct-count sketch, frequent values, size, and codes if values are few.

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, UInt32Type};
use stoa_kernels::elementwise;
use stoa_kernels::hash::shard_hash_bytes;
use stoa_kernels::internal::views::bytes_of;

use super::distinct::{Codes, Counts, valid_ranges};
use super::frequent::Frequent;
use super::sketch::Sketch;
use super::zone::{KeySpace, KeySpan, Zone, string_key};
use crate::values::native::{Native, float_of_order, with_primitive};
use crate::values::nested::Parts;
use crate::values::sharding::shard_hashes;
use crate::values::sizes::row_bytes;
use crate::values::types::{Domain, domain};
use crate::{BLOCK_ROWS, Datum};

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

impl Summary {
    fn new((zone, space, blocks, raw_bytes): SummaryParts, counts: Option<Counts>) -> Summary {
        let (sketch, frequent, codes) = counts.unwrap_or_else(Counts::absent).finish();
        Summary { zone, space, blocks, sketch, frequent, raw_bytes, codes }
    }
}

/// Summarizes a column of a canonical type. Codes are made if it has no more than `most_codes` distinct values.
pub(crate) fn summarize(array: &ArrayRef, most_codes: usize) -> Summary {
    summarize_with(array, Some(most_codes))
}

/// [`summarize`] without a sketch or frequent values.
pub(crate) fn summarize_bounds(array: &ArrayRef) -> Summary {
    summarize_with(array, None)
}

/// Without `most_codes`, values are not counted.
fn summarize_with(array: &ArrayRef, most_codes: Option<usize>) -> Summary {
    match array.data_type() {
        DataType::Utf8View => {
            let (views, buffers) = (&array.as_string_view().views()[..], array.as_string_view().data_buffers());
            strings_summary(
                array,
                #[inline(always)]
                |row| bytes_of(&views[row], buffers),
                most_codes,
            )
        }
        DataType::Binary => {
            let bytes = array.as_binary::<i32>();
            strings_summary(array, |i| bytes.value(i), most_codes)
        }
        DataType::Boolean => {
            let values: Vec<u8> = array.as_boolean().values().iter().map(u8::from).collect();
            Summary { raw_bytes: values.len().div_ceil(8) as u64, ..fixed_summary(array, &values, most_codes) }
        }
        _ => with_primitive!(array, values => fixed_summary(array, values.values(), most_codes), _ => {
            if most_codes.is_some() { summarize_unordered(array) } else { unordered(array, Sketch::absent()) }
        }),
    }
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

fn fixed_summary<T: Native>(array: &dyn Array, values: &[T], most_codes: Option<usize>) -> Summary {
    let (ty, nulls) = (array.data_type(), array.nulls());
    let blocks = block_spans(values, nulls);
    let (min, max) = blocks.iter().fold((i128::MAX, i128::MIN), |(min, max), block| (min.min(block.min), max.max(block.max)));
    let counts = most_codes.map(|most_codes| match max.checked_sub(min).and_then(|range| usize::try_from(range).ok()) {
        // Most values repeat, and the counters stay in the cache.
        Some(range) if range < values.len() / 4 => {
            let slot = move |value: &T| (T::key(value.ordered()) as usize).wrapping_sub(min as usize);
            Counts::by_slot((values, nulls), (range + 1, slot), |value| value.hash(), most_codes).0
        }
        _ => Counts::by_hash(values.len(), nulls, |row| values[row].hash(), most_codes),
    });
    let space = if domain(ty) == Domain::Float { KeySpace::Float } else { KeySpace::Integer };
    Summary::new((zone_of(ty, &blocks), space, blocks, size_of_val(values) as u64), counts)
}

/// The bounds and NULL counts of the blocks.
fn block_spans<T: Native>(values: &[T], nulls: Option<&NullBuffer>) -> Vec<KeySpan> {
    let span = |(number, block): (usize, &[T])| {
        let (rows, valid) = (block.len(), nulls.map(|nulls| nulls.slice(number * BLOCK_ROWS, block.len())));
        let (min, max) = valid_ranges(rows, valid.as_ref()).fold((T::EXTREMES.1, T::EXTREMES.0), |bounds, range| {
            elementwise::fold(&block[range], bounds, |(min, max), value| (min.min(value.ordered()), max.max(value.ordered())))
        });
        match valid.map_or(0, |valid| valid.null_count()) {
            nulls if nulls == rows => KeySpan { nulls, rows, ..KeySpan::EMPTY },
            nulls => KeySpan { min: T::key(min), max: T::key(max), nulls, rows },
        }
    };
    values.chunks(BLOCK_ROWS).enumerate().map(span).collect()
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

fn strings_summary<'a>(array: &dyn Array, value: impl Fn(usize) -> &'a [u8], most_codes: Option<usize>) -> Summary {
    let rows = array.len();
    let valid = array.nulls().filter(|n| n.null_count() > 0);
    let (mut extremes, mut nulls) = (Vec::with_capacity(rows.div_ceil(BLOCK_ROWS)), Vec::new());
    let (mut raw_bytes, mut longest) = (0, 0);
    for first in (0..rows).step_by(BLOCK_ROWS) {
        let (mut bounds, mut block_nulls): (Option<Extremes<'_>>, usize) = (None, 0);
        for i in first..(first + BLOCK_ROWS).min(rows) {
            if valid.is_some_and(|v| v.is_null(i)) {
                block_nulls += 1;
                continue;
            }
            let bytes = value(i);
            raw_bytes += bytes.len() as u64;
            longest = longest.max(bytes.len());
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
    let counts = most_codes.map(|most_codes| Counts::by_hash(rows, valid, |row| shard_hash_bytes(value(row)), most_codes));
    Summary::new((zone, space, blocks, raw_bytes), counts)
}

/// [`summarize`] for strings in a sorted dictionary without unused entries. It hashes each entry once, and compares codes.
pub(crate) fn summarize_dictionary(coded: &DictionaryArray<UInt32Type>, most_codes: usize) -> Summary {
    let entries: Vec<&[u8]> = coded.values().as_string_view().bytes_iter().collect();
    let (codes, valid) = (&coded.keys().values()[..], coded.keys().nulls());
    let keyed = |code: i128| KeyedText { key: string_key(entries[code as usize]), bytes: entries[code as usize] };
    let bounds = |block: &KeySpan| (block.min <= block.max).then(|| Extremes { min: keyed(block.min), max: keyed(block.max) });
    let (extremes, nulls): (Vec<_>, Vec<_>) = block_spans(codes, valid).iter().map(|block| (bounds(block), block.nulls)).unzip();
    let (slots, hash) = ((entries.len(), |code: &u32| *code as usize), |code: &u32| shard_hash_bytes(entries[*code as usize]));
    let (counts, rows) = Counts::by_slot((codes, valid), slots, hash, most_codes);
    let fit = |length| entries.iter().all(|entry| entry.len() <= length && !entry.contains(&0));
    let (zone, space, blocks) = string_zones(&extremes, &nulls, coded.len(), fit);
    let raw_bytes = entries.iter().zip(rows).map(|(entry, count)| entry.len() as u64 * u64::from(count)).sum();
    Summary::new((zone, space, blocks, raw_bytes), Some(counts))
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
