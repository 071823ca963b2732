//! Run-time filters: the keys of a build side, for scans that start later.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType as Arrow, ToByteSlice};
use arrow::util::bit_iterator::BitIndexIterator;
use parking_lot::Mutex;
use stoa_columnstore::predicate::KeyMembers;
use stoa_columnstore::{Datum, KeySet, Predicate};
use stoa_functions::masks::or_else;
use stoa_plan::internal::COSTS;
use stoa_plan::{Collation, DataType, FilterId, Join, JoinKind, Side};

use super::keys::{Integers, Probes, extremes, integers};
use crate::batch::canonical;
use crate::expression::bounds;
use crate::{Bounds, CancelToken, Result};

/// A range of at most this many keys is a bitmap: 8 MB.
pub(super) const MOST_BITS: u64 = 1 << 26;
/// Bits of a Bloom filter for each key.
const BLOOM_BITS: usize = 16;
/// The most rows of a build side whose strings make a filter: each segment looks all of them up.
pub(crate) const MOST_STRINGS: usize = 10_000;
/// The same of their bytes.
const MOST_STRING_BYTES: usize = 1 << 20;

/// The most integer keys that are looked up in an index.
pub(crate) const MOST_LISTED: usize = COSTS.max_index_keys as usize;

/// The keys of a run-time filter.
#[derive(Clone)]
pub(crate) enum FilterKeys {
    /// With the keys of a Bloom filter, if they are few.
    Integers(Arc<KeySet>, Option<Arc<[i64]>>),
    /// Each once. Scans filter as by `IN`: with zone maps, indexes and dictionaries. With a collation, these are its keys.
    Strings(Arc<[String]>, Option<Collation>),
}

impl FilterKeys {
    /// The filter of keys of a type, if they make one.
    pub fn of(keys: &[ArrayRef], ty: DataType, collation: Option<Collation>, probes: Probes) -> Result<Option<FilterKeys>> {
        Ok(match ty {
            DataType::Utf8 => strings(keys)?.map(|keys| FilterKeys::Strings(keys, collation)),
            _ => key_set(keys, probes).map(|set| {
                let is_listed = matches!(set.members, KeyMembers::Bloom(_))
                    && keys.iter().map(|keys| keys.len()).sum::<usize>() <= MOST_LISTED;
                let all = keys.iter().filter_map(column_integers).flat_map(|integers| integers.values.into_owned());
                FilterKeys::Integers(Arc::new(set), is_listed.then(|| all.collect()))
            }),
        })
    }

    /// The filter that shares the bitmap of an index, or a range if that has no gaps.
    pub fn of_bitmap(set: &Arc<KeySet>) -> FilterKeys {
        let KeySet { min, max, keys, .. } = **set;
        let is_full = keys as u64 > max.abs_diff(min);
        FilterKeys::Integers(
            if is_full { Arc::new(KeySet { min, max, keys, members: KeyMembers::All }) } else { set.clone() },
            None,
        )
    }

    /// The collation whose keys it has instead of values.
    pub fn collation(&self) -> Option<Collation> {
        if let FilterKeys::Strings(_, collation) = self { *collation } else { None }
    }

    /// The set of integers, if it has no false positives.
    pub fn exact(&self) -> Option<Arc<KeySet>> {
        match self {
            FilterKeys::Integers(set, _) if !matches!(set.members, KeyMembers::Bloom(_)) => Some(set.clone()),
            _ => None,
        }
    }

    /// An `IN` list that contains all keys, if they are few and known.
    pub fn list(&self) -> Option<Predicate> {
        let int = |key: i64| Datum::Int(key.into());
        Some(Predicate::In(match self {
            FilterKeys::Strings(keys, _) => keys.iter().map(|key| Datum::Bytes(key.clone().into())).collect(),
            FilterKeys::Integers(_, Some(keys)) => keys.iter().copied().map(int).collect(),
            FilterKeys::Integers(set, None) => match &set.members {
                KeyMembers::All if set.max.abs_diff(set.min) < MOST_LISTED as u64 => (set.min..=set.max).map(int).collect(),
                KeyMembers::Bits(words) if set.len() <= MOST_LISTED => {
                    let bits = BitIndexIterator::new(words.to_byte_slice(), 0, words.len() * 64);
                    bits.map(|bit| int(set.min.wrapping_add(bit as i64))).collect()
                }
                _ => return None,
            },
        }))
    }
}

/// The run-time filters over the build keys of a join that [`drops_probe_rows`].
pub(crate) fn runtime_filters(
    join: &Join,
    keys: &[ArrayRef],
    probes: Probes,
    cancel: &CancelToken,
) -> Result<Vec<(FilterId, FilterKeys)>> {
    let mut filters = Vec::new();
    for (id, on) in &join.publishes {
        let Some((keys, (key, _))) = keys.get(*on as usize).zip(join.on.get(*on as usize)) else { continue };
        let keys = FilterKeys::of(std::slice::from_ref(keys), key.data_type(), join.filter_collation(*on), probes)?;
        filters.extend(keys.map(|keys| (*id, keys)));
        cancel.check()?;
    }
    Ok(filters)
}

/// The distinct strings among keys, if these are few.
fn strings(keys: &[ArrayRef]) -> Result<Option<Arc<[String]>>> {
    if keys.iter().map(|keys| keys.len()).sum::<usize>() > MOST_STRINGS {
        return Ok(None);
    }
    let keys = keys.iter().map(|keys| canonical(keys, DataType::Utf8)).collect::<Result<Vec<_>>>()?;
    let keys: BTreeSet<&str> = keys.iter().flat_map(|keys| keys.as_string_view().iter().flatten()).collect();
    let fit = keys.iter().map(|key| key.len()).sum::<usize>() <= MOST_STRING_BYTES;
    Ok(fit.then(|| keys.into_iter().map(str::to_owned).collect()))
}

/// Whether a probe row without a match never reaches the output, so that a scan may drop it.
pub(crate) fn drops_probe_rows(join: &Join) -> bool {
    if join.null_equals_null {
        return false;
    }
    match (&join.kind, join.build) {
        (JoinKind::Inner, _) => true,
        (JoinKind::LeftSemi | JoinKind::RightSemi, _) => true,
        (JoinKind::Left | JoinKind::LeftAnti, side) => side == Side::Left,
        (JoinKind::Right | JoinKind::RightAnti, side) => side == Side::Right,
        (JoinKind::Full | JoinKind::LeftMark(_), _) => false,
    }
}

/// The run-time filters of a build side that goes to disk, which grow with its rows. Their size is chosen before these are known.
pub(crate) struct GrowingFilters(Vec<(FilterId, usize, Mutex<Option<GrowingKeys>>)>);

struct GrowingKeys {
    /// The key of the first bit, if the words are a bitmap; otherwise they are a Bloom filter.
    first: Option<i64>,
    /// Empty until keys come.
    words: Vec<u64>,
    size: usize,
    range: Option<(i64, i64)>,
    /// The distinct keys of a bitmap, or the rows of a Bloom filter.
    keys: usize,
}

impl GrowingFilters {
    /// Those of a join whose keys have these bounds, for about so many rows, each of at most so many bytes.
    pub fn new(join: &Join, keys: &[(DataType, Bounds)], rows: f64, bytes: usize) -> GrowingFilters {
        let most = (bytes / 8).clamp(1, MOST_BITS as usize / 64);
        let filter = |(id, on): &(FilterId, u32)| {
            let (ty, known) = keys.get(*on as usize)?;
            let is_narrow =
                |range: &(i128, i128)| bounds::fits_i64(*range) && (0..64 * most as i128).contains(&(range.1 - range.0));
            let (first, size) = match bounds::effective(*known, *ty).filter(is_narrow) {
                Some((low, high)) => (Some(low as i64), (high - low) as usize / 64 + 1),
                None => (None, 1 << (rows as usize / 64).saturating_mul(2 * BLOOM_BITS).clamp(1, most).ilog2()),
            };
            Some((*id, *on as usize, Mutex::new(Some(GrowingKeys::new(first, size)))))
        };
        GrowingFilters(join.publishes.iter().filter(|_| drops_probe_rows(join)).filter_map(filter).collect())
    }

    /// Adds the keys of rows.
    pub fn add(&self, keys: &[ArrayRef]) {
        for (_, on, set) in &self.0 {
            let (integers, mut set) = (column_integers(&keys[*on]), set.lock());
            if set.as_mut().zip(integers).and_then(|(set, integers)| set.add(&integers)).is_none() {
                *set = None;
            }
        }
    }

    /// The filters over all keys.
    pub fn finish(self) -> impl Iterator<Item = (FilterId, KeySet)> {
        self.0.into_iter().filter_map(|(id, _, set)| Some((id, set.into_inner()?.finish())))
    }
}

impl GrowingKeys {
    /// No keys yet, in so many words.
    fn new(first: Option<i64>, size: usize) -> GrowingKeys {
        GrowingKeys { first, words: vec![], size, range: None, keys: 0 }
    }

    /// `None` if a key is beyond the bitmap.
    fn add(&mut self, integers: &Integers<'_>) -> Option<()> {
        extremes(integers).map_or(Some(()), |range| self.add_within(integers, range))
    }

    /// The same of keys whose least and greatest are known.
    fn add_within(&mut self, integers: &Integers<'_>, (min, max): (i64, i64)) -> Option<()> {
        self.range = Some(self.range.map_or((min, max), |(low, high)| (low.min(min), high.max(max))));
        if self.words.is_empty() {
            self.words = vec![0; self.size];
        }
        let (keys, words) = (or_else(&integers.values, integers.valid.as_ref(), min), &mut self.words[..]);
        let size = words.len();
        self.keys += match self.first {
            // Keys are counted here because a partition has few of them, while its bitmap spans the range of the whole table.
            Some(first) => keys.iter().map(|key| key.wrapping_sub(first) as usize).try_fold(0, |new: usize, at| {
                let (word, bit) = (words.get_mut(at / 64)?, 1u64 << (at % 64));
                let is_new = *word & bit == 0;
                *word |= bit;
                Some(new + usize::from(is_new))
            })?,
            None => {
                keys.iter().map(|key| KeySet::bloom_bits(*key, size)).for_each(|(word, bits)| words[word] |= bits);
                keys.len() - integers.valid.as_ref().map_or(0, NullBuffer::null_count)
            }
        };
        Some(())
    }

    fn finish(self) -> KeySet {
        let Some((min, max)) = self.range else { return no_keys() };
        let keys = self.keys;
        let Some(first) = self.first else { return KeySet { min, max, keys, members: KeyMembers::Bloom(self.words) } };
        if keys as u64 == max.abs_diff(min) + 1 {
            return KeySet { min, max, keys, members: KeyMembers::All };
        }
        let (word, mut bits) = (|key: i64| key.wrapping_sub(first) as usize / 64, self.words);
        bits.truncate(word(max) + 1);
        bits.drain(..word(min));
        bits.shrink_to_fit();
        KeySet { min: first + 64 * word(min) as i64, max, keys, members: KeyMembers::Bits(bits) }
    }
}

fn no_keys() -> KeySet {
    KeySet { min: 0, max: 0, keys: 0, members: KeyMembers::Bits(vec![0]) }
}

/// The keys, if they are integers in the terms of a column.
pub(super) fn column_integers(array: &ArrayRef) -> Option<Integers<'_>> {
    match array.data_type() {
        Arrow::Float32 | Arrow::Float64 | Arrow::Boolean => None,
        Arrow::UInt64 => integers(array, false).filter(|integers| extremes(integers).is_none_or(|(min, _)| min >= 0)),
        _ => integers(array, false),
    }
}

/// The keys as a set, if they are such integers.
fn key_set(arrays: &[ArrayRef], probes: Probes) -> Option<KeySet> {
    let all: Vec<Integers<'_>> = arrays.iter().map(column_integers).collect::<Option<_>>()?;
    let Some((min, max)) = all.iter().filter_map(extremes).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) else {
        return Some(no_keys());
    };
    let rows: usize = all.iter().map(|integers| integers.values.len()).sum();
    let mut keys = match max.abs_diff(min) {
        range if range < probes.most_filter_bits(rows as u32) => GrowingKeys::new(Some(min), range as usize / 64 + 1),
        _ => GrowingKeys::new(None, (rows * BLOOM_BITS / 64).next_power_of_two()),
    };
    all.iter().try_for_each(|integers| keys.add_within(integers, (min, max)))?;
    Some(keys.finish())
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;

    use super::*;

    fn grown(first: Option<i64>, batches: &[&[Option<i64>]]) -> Option<KeySet> {
        let keys = GrowingKeys::new(first, 64);
        let filters = GrowingFilters(vec![(FilterId(0), 0, Mutex::new(Some(keys)))]);
        batches.iter().for_each(|keys| filters.add(&[Arc::new(Int64Array::from(keys.to_vec()))]));
        filters.finish().next().map(|(_, keys)| keys)
    }

    #[test]
    fn growing_filters_have_the_keys_of_all_batches() {
        let batches: [&[Option<i64>]; 3] = [&[Some(700), None, Some(-300)], &[None], &[Some(3000), Some(700)]];
        for first in [Some(-1000), None] {
            let keys = grown(first, &batches).unwrap();
            assert_eq!((-5000..5000).filter(|key| keys.contains(*key)).collect::<Vec<_>>(), [-300, 700, 3000]);
            assert!(grown(first, &[&[None]]).unwrap().is_empty());
        }
        assert!(grown(Some(0), &batches).is_none(), "a key is beyond the bitmap");
    }

    #[test]
    fn duplicates_and_nulls_do_not_fill_a_gap() {
        let gap = grown(Some(0), &[&[Some(1), None, Some(4)], &[Some(4), Some(2)]]).unwrap();
        assert_eq!((gap.len(), gap.contains(3)), (3, false));
        let full = grown(Some(0), &[&[Some(1), None, Some(3)], &[Some(3), Some(2)]]).unwrap();
        assert!(matches!(full.members, KeyMembers::All));
    }
}
