//! Range partitioning: the bounds of ranges from a sample of sort keys, and the range of each row.
//!
//! A range key is an abbreviated sort key. Peers have equal keys, and a later row never has a smaller key, so any bounds give a correct
//! partitioning. Nodes compare each other's keys, so the format is frozen:
//!
//! ```text
//! one number   its nearest DOUBLE in total order, big-endian; NULL is all zeros or all ones
//! other keys   per key 00 or 02 for NULL, or 01 and the bytes of `keys::encode`; cut to 128 bytes
//! bounds       ascending keys, each after one byte with its length
//! ```
//!
//! The value bytes of descending keys are inverted.

use std::hint::select_unpredictable;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, BinaryBuilder, Int32Array};
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use stoa_kernels::elementwise;

use crate::arguments::Arguments;
use crate::masks::{passing, rows_of};
use crate::{Result, keys, refused};

const MAX_KEY_BYTES: usize = 128;
/// Binary searches that advance together, so that their loads overlap.
const LANES: usize = 8;
/// Standard deviations by which the quantile of a sample may miss that of all values. A miss only makes the selected range large.
const DEVIATIONS: f64 = 6.0;

enum RangeKeys {
    Words(Vec<u64>),
    Bytes(BinaryArray),
}

/// The kernel of `range key`.
pub(crate) fn key(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    Ok(Arc::new(match range_keys(arguments, 0)? {
        RangeKeys::Words(words) => BinaryArray::from_iter_values(words.into_iter().map(u64::to_be_bytes)),
        RangeKeys::Bytes(keys) => keys,
    }))
}

/// The kernel of `range bounds`.
pub(crate) fn bounds(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (samples, ranges) = (arguments.argument(0).expanded(arguments.rows)?, arguments.values::<Int64Type>(1));
    let Some(samples) = samples.as_list_opt::<i32>().filter(|lists| lists.value_type() == DataType::Binary) else {
        return refused("range bounds require a list of range keys");
    };
    let (from, to) = (arguments.values::<Float64Type>(2), arguments.values::<Float64Type>(3));
    arguments.write_bytes(|row, out| {
        let sample = samples.value(row);
        let mut keys: Vec<(u64, &[u8])> = sample.as_binary::<i32>().iter().flatten().map(|key| (prefix(key), key)).collect();
        keys.sort_unstable();
        let ranges = usize::try_from(ranges.at(row)).unwrap_or(0).min(keys.len());
        let positions = bound_positions(keys.len(), ranges, from.at(row), to.at(row));
        let mut bounds: Vec<&[u8]> = positions.map(|at| abbreviated(keys[at].1)).collect();
        bounds.dedup();
        for bound in bounds {
            out.push(bound.len() as u8);
            out.extend_from_slice(bound);
        }
        Ok(true)
    })
}

/// The positions in a sorted sample of the bounds of those ranges that may contain the fractions `from..=to` of all values.
fn bound_positions(sample: usize, ranges: usize, from: f64, to: f64) -> impl Iterator<Item = usize> {
    let size = sample as f64;
    let margin = DEVIATIONS * size.sqrt() / 2.0 + size / ranges as f64;
    let near = from * size - margin..=to * size + margin;
    (1..ranges).map(move |range| range * sample / ranges).filter(move |at| near.contains(&(*at as f64)))
}

/// The kernel of `range number`: how many bounds are at most the key of each row.
pub(crate) fn number(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if arguments.is_column(0) {
        return refused("range bounds must be constant");
    }
    let mut rest = if arguments.is_present(0, 0) { arguments.bytes(0).at(0) } else { &[] };
    let mut bounds = Vec::with_capacity(rest.len() / 8);
    while let Some((length, after)) = rest.split_first() {
        let Some((bound, after)) = after.split_at_checked(usize::from(*length)) else {
            return refused("range bounds are truncated");
        };
        bounds.push(bound);
        rest = after;
    }
    let prefixes: Vec<u64> = bounds.iter().map(|bound| prefix(bound)).collect();
    let numbers = match range_keys(arguments, 1)? {
        RangeKeys::Words(words) => search(&prefixes, words),
        RangeKeys::Bytes(keys) => {
            let mut numbers = search(&prefixes, keys.iter().flatten().map(prefix).collect());
            for (number, key) in numbers.iter_mut().zip(keys.iter().flatten()) {
                if prefixes[..*number as usize].last() == Some(&prefix(key)) {
                    *number = bounds[..*number as usize].partition_point(|bound| *bound <= key) as i32;
                }
            }
            numbers
        }
    };
    Ok(Arc::new(Int32Array::from(numbers)))
}

/// For each word, the number of bounds that are at most that word.
fn search(bounds: &[u64], words: Vec<u64>) -> Vec<i32> {
    let (Some(&first), Some(&last)) = (bounds.first(), bounds.last()) else { return vec![0; words.len()] };
    let inside = passing(&words, move |word| (first..last).contains(&word));
    if 2 * inside.count_set_bits() > words.len() {
        return bisect(bounds, words);
    }
    let (rows, all) = (rows_of(&inside), bounds.len() as i32);
    let mut numbers = elementwise::map(&words, move |word| select_unpredictable(word < first, 0, all));
    let found = bisect(bounds, rows.iter().map(|row| words[*row as usize]).collect());
    rows.iter().zip(found).for_each(|(row, number)| numbers[*row as usize] = number);
    numbers
}

/// As [`search`], with a binary search for every word.
fn bisect(bounds: &[u64], mut words: Vec<u64>) -> Vec<i32> {
    let (rows, mut padded) = (words.len(), bounds.to_vec());
    padded.resize((bounds.len() + 1).next_power_of_two(), u64::MAX);
    words.resize(rows.next_multiple_of(LANES), 0);
    let mut numbers = Vec::with_capacity(words.len());
    for words in words.as_chunks::<LANES>().0 {
        let (mut found, mut step) = ([0; LANES], padded.len() / 2);
        while step > 0 {
            for (at, word) in found.iter_mut().zip(words) {
                *at = select_unpredictable(padded[*at + step - 1] <= *word, *at + step, *at);
            }
            step /= 2;
        }
        numbers.extend(found.map(|at| at.min(bounds.len()) as i32));
    }
    numbers.truncate(rows);
    numbers
}

fn abbreviated(key: &[u8]) -> &[u8] {
    &key[..key.len().min(MAX_KEY_BYTES)]
}

fn prefix(key: &[u8]) -> u64 {
    u64::from_be_bytes(key.first_chunk().copied().unwrap_or_else(|| std::array::from_fn(|at| key.get(at).copied().unwrap_or(0))))
}

/// The keys of a call whose argument `order` has the directions of all later arguments.
fn range_keys(arguments: &Arguments<'_>, order: usize) -> Result<RangeKeys> {
    let directions = if arguments.is_column(order) { None } else { arguments.texts(order).get(0) };
    let parse = |key: &str| SortOptions { descending: key.contains("DESC"), nulls_first: key.contains("FIRST") };
    let options: Vec<SortOptions> = directions.iter().flat_map(|all| all.split(',')).map(parse).collect();
    let columns = (order + 1..arguments.len()).map(|at| arguments.argument(at).expanded(arguments.rows));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    if options.len() != columns.len() {
        return refused("a range key requires one constant direction per sort key");
    }
    if let [column] = &columns[..]
        && let Some(words) = words(column, options[0])?
    {
        return Ok(RangeKeys::Words(words));
    }
    let encoded = columns.iter().map(|column| keys::to_bytes(column, keys::encode)).collect::<Result<Vec<_>>>()?;
    let encoded: Vec<&BinaryArray> = encoded.iter().map(AsArray::as_binary).collect();
    let (mut all, mut key) = (BinaryBuilder::with_capacity(arguments.rows, 0), vec![]);
    for row in 0..arguments.rows {
        key.clear();
        for (column, options) in encoded.iter().zip(&options) {
            if column.is_null(row) {
                key.push(if options.nulls_first { 0 } else { 2 });
            } else {
                key.push(1);
                key.extend(abbreviated(column.value(row)).iter().map(|byte| if options.descending { !byte } else { *byte }));
            }
        }
        all.append_value(abbreviated(&key));
    }
    Ok(RangeKeys::Bytes(all.finish()))
}

/// The keys of a column of numbers, dates or timestamps.
fn words(column: &ArrayRef, options: SortOptions) -> Result<Option<Vec<u64>>> {
    let inverted = if options.descending { u64::MAX } else { 0 };
    let word = |value: f64| {
        let bits = if value.is_nan() { u64::MAX >> 1 } else { (value + 0.0).to_bits() };
        bits ^ ((bits as i64 >> 63) as u64 | 1 << 63) ^ inverted
    };
    let mut words: Vec<u64> = match column.data_type() {
        DataType::Decimal128(..) => match column.as_primitive::<Decimal128Type>().values() {
            // Converting 128 bits takes a library call.
            all if all.iter().all(|value| i64::try_from(*value).is_ok()) => all.iter().map(|v| word(*v as i64 as f64)).collect(),
            all => all.iter().map(|value| word(*value as f64)).collect(),
        },
        DataType::Date32 | DataType::Timestamp(..) => return words(&cast(column, &DataType::Int64)?, options),
        ty if ty.is_numeric() => {
            cast(column, &DataType::Float64)?.as_primitive::<Float64Type>().values().iter().copied().map(word).collect()
        }
        _ => return Ok(None),
    };
    if let Some(nulls) = column.nulls() {
        (!nulls.inner()).set_indices().for_each(|row| words[row] = if options.nulls_first { 0 } else { u64::MAX });
    }
    Ok(Some(words))
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;
    use crate::Argument;

    #[test]
    fn search_counts_the_bounds_up_to_each_word() {
        let words: Vec<u64> = (0..40).chain([u64::MAX]).collect();
        for count in 0..18 {
            let bounds: Vec<u64> = (0..count).map(|at| 5 + at / 2 * 3).collect();
            let expected: Vec<i32> = words.iter().map(|word| bounds.partition_point(|bound| bound <= word) as i32).collect();
            assert_eq!(search(&bounds, words.clone()), expected);
        }
    }

    #[test]
    fn bounds_surround_the_wanted_fractions() {
        assert!(bound_positions(10_000, 100, 0.0, 1.0).eq((100..10_000).step_by(100)));
        assert!(bound_positions(10_000, 100, 0.5, 0.5).eq((4600..=5400).step_by(100)));
        assert!(bound_positions(10_000, 100, 1.0, 1.0).eq((9600..10_000).step_by(100)));
        assert_eq!(bound_positions(0, 0, 0.5, 0.5).count(), 0);
    }

    #[test]
    fn the_key_format_is_frozen() {
        let column = Argument::Column(Arc::new(Int32Array::from(vec![Some(1), None])));
        let keys = |order: &str| {
            let mut arguments = vec![Argument::Constant(Arc::new(StringViewArray::from(vec![order])))];
            arguments.extend(order.split(',').map(|_| column.clone()));
            let keys = key(&Arguments::new(&arguments, 2, false)).unwrap();
            keys.as_binary::<i32>().iter().flatten().map(<[u8]>::to_vec).collect::<Vec<_>>()
        };
        assert_eq!(keys("ASC"), [vec![0xbf, 0xf0, 0, 0, 0, 0, 0, 0], vec![0xff; 8]]);
        assert_eq!(keys("ASC, DESC NULLS FIRST"), [vec![1, 0x12, 1, 0xed], vec![2, 0]]);
    }
}
