//! The string constants of an IN list. A short list has a perfect hash table of views, which decides inline strings without a branch.

use std::hint::select_unpredictable;

use arrow::array::{Array, StringViewArray};
use arrow::buffer::BooleanBuffer;
use hashbrown::HashSet;
use stoa_functions::masks::{bits_of, passing, words_of};
use stoa_kernels::views::{INLINE, view};

/// The table grows with the square of the list.
const MAX_STRINGS: usize = 32;
/// Each multiplier is free of collisions with a probability of at least a third.
const ATTEMPTS: usize = 32;
/// No string has this key.
const EMPTY: u128 = u128::MAX;

/// A set of strings.
#[derive(Debug)]
pub(crate) struct StringSet {
    strings: HashSet<String>,
    table: Option<ViewTable>,
}

impl StringSet {
    pub(crate) fn new(strings: HashSet<String>, fast_paths: bool) -> StringSet {
        StringSet { table: ViewTable::of(&strings).filter(|_| fast_paths), strings }
    }

    /// The rows that are in the set. The bits of NULLs are arbitrary.
    pub(crate) fn find(&self, array: &StringViewArray) -> BooleanBuffer {
        let contains = |row: usize| self.strings.contains(array.value(row));
        let Some(ViewTable { slots, multiplier, has_long }) = &self.table else {
            return BooleanBuffer::collect_bool(array.len(), contains);
        };
        let (slots, multiplier) = (&slots[..], *multiplier);
        let has = move |key: u128| slots[slot(key, multiplier, slots.len())] == key;
        if !has_long {
            return passing(array.views(), has);
        }
        let candidates = passing(array.views(), move |view| has(key(view)));
        let mut words = words_of(&candidates);
        candidates.set_indices().for_each(|row| words[row / 64] ^= u64::from(!contains(row)) << (row % 64));
        bits_of(words, array.len())
    }
}

#[derive(Debug)]
struct ViewTable {
    slots: Vec<u128>,
    multiplier: u64,
    has_long: bool,
}

impl ViewTable {
    fn of(strings: &HashSet<String>) -> Option<ViewTable> {
        let size = (strings.len() <= MAX_STRINGS).then(|| (strings.len().pow(2) / 2).next_power_of_two())?;
        let has_long = strings.iter().any(|own| own.len() > INLINE as usize);
        let multipliers =
            std::iter::successors(Some(0x9E37_79B9_7F4A_7C15u64), |own| Some(own.wrapping_mul(0xD134_2543_DE82_EF95)));
        multipliers.take(ATTEMPTS).find_map(|multiplier| {
            let mut slots = vec![EMPTY; size];
            let mut keys = strings.iter().map(|own| key(view(own.as_bytes(), 0, 0, own.len() as u32)));
            let fits = keys.all(|key| [EMPTY, key].contains(&std::mem::replace(&mut slots[slot(key, multiplier, size)], key)));
            fits.then_some(ViewTable { slots, multiplier, has_long })
        })
    }
}

/// An inline string, or the length and prefix of a longer one.
#[inline]
fn key(view: u128) -> u128 {
    select_unpredictable(view as u32 <= INLINE, view, u128::from(view as u64))
}

#[inline]
fn slot(key: u128, multiplier: u64, size: usize) -> usize {
    let hash = ((key as u64).rotate_left(29) ^ ((key >> 64) as u64).wrapping_mul(multiplier)).wrapping_mul(multiplier);
    ((u128::from(hash) * size as u128) >> 64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_are_found_like_strings() {
        let all: Vec<String> = (0..90).map(|row| "a".repeat(row / 5) + ["", "\0", "b", "é", "7"][row % 5]).collect();
        let array = StringViewArray::from_iter_values(&all).slice(1, 89);
        for (count, step) in (0..40).flat_map(|count| [1, 2, 7].map(|step| (count, step))) {
            let set = StringSet::new(all.iter().step_by(step).take(count).cloned().collect(), true);
            assert_eq!(set.table.is_some(), set.strings.len() <= MAX_STRINGS);
            assert!(set.find(&array).iter().eq(all[1..].iter().map(|own| set.strings.contains(own))));
        }
    }
}
