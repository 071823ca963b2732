//! Set membership of packed values: join keys, long IN lists and dictionary codes.
//!
//! The method depends on the block:
//! - If 64 neighbouring values reach only a short stretch of the set, byte shuffles look them up in registers. This covers sorted or
//!   clustered columns, and small sets.
//! - Otherwise each row costs a scalar load. Gather instructions are avoided: they are microcoded on AMD CPUs, and on Intel CPUs with
//!   the Downfall mitigation.

use std::mem::MaybeUninit;

use super::lane::{Lane, LaneType};
use super::lookup::{Lookup, STEP_WORDS, TABLE_WORDS};
use super::word::unpack_word;
use super::{BLOCK, ascending, compare_packed_with, get, packed_block_bytes};
use crate::compare::bits::{Level, run_level};
use crate::filter::Fixed;
use crate::isa::{Isa, isa};
use crate::mask::window;
use crate::scatter::deposit;

/// Words of the mask of a block.
pub(super) const WORDS: usize = BLOCK / 64;
/// If a block has fewer selected rows, they are looked up one by one.
const SPARSE: u32 = 48;
/// Compacting the selected values of a block costs as much as this many lookups.
const COMPACTION: u32 = 512;

/// A buffer whose vectors do not straddle cache lines.
#[repr(align(64))]
pub(super) struct Aligned<T>(pub T);

/// A packed block whose length was checked.
#[derive(Clone, Copy)]
pub(super) struct Block<'a> {
    pub packed: &'a [u8],
    pub width: usize,
}

impl Block<'_> {
    /// The values of one word of the mask.
    #[inline(always)]
    pub(super) fn word<T: Lane>(self, level: impl Level, word: usize) -> [T; 64] {
        assert!((1..=T::BITS).contains(&self.width) && word < WORDS);
        let mut values = [T::default(); 64];
        // SAFETY: the block is whole, the width fits the lanes, and the token proves the level.
        unsafe { unpack_word::<T>(level.isa(), self.packed.as_ptr(), self.width, word, &mut values) };
        values
    }

    #[inline(always)]
    fn largest(self) -> u64 {
        u64::MAX.unbounded_shr(64 - self.width as u32)
    }
}

/// Clears the bits of `mask` whose value is not in a set: a value is in it if bit `value + offset` of `set` is set. The set has fewer
/// than 2^32 bits. For join keys, and for the codes of a dictionary, whose entries a predicate was evaluated for.
pub fn in_packed(packed: &[u8], width: usize, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    in_packed_with(isa(), packed, width, offset, set, mask);
}

/// [`in_packed`] at a given level.
pub fn in_packed_with(isa: Isa, packed: &[u8], width: usize, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    assert!(width <= 64 && packed.len() >= packed_block_bytes(width), "packed block too short");
    assert!(set.len() < crate::probe::MOST_WORDS, "a set of {} words", set.len());
    let block = Block { packed, width };
    if ascending::retain(isa, block, offset, set, mask) {
        return;
    }
    // Only the words that the values can reach matter.
    let first = (offset.max(0) / 64) as usize;
    let end = ((i128::from(offset) + i128::from(block.largest()) + 64) >> 6).clamp(0, set.len() as i128) as usize;
    let Some(set @ [_, ..]) = set.get(first..end) else { return mask.fill(0) };
    let offset = offset - 64 * first as i64;
    match LaneType::of(width) {
        LaneType::None if window(set, offset) & 1 == 0 => mask.fill(0),
        LaneType::None => {}
        LaneType::U8 => in_bytes(isa, block, [0, 64, 128, 192].map(|at| window(set, offset + at)), mask),
        LaneType::U16 if by_shuffles(isa, block, offset as i32, set, mask) => {}
        LaneType::U16 if set.len() * 64 <= 1 << 16 => by_loads::<u16, u16>(isa, block, offset, set, mask),
        LaneType::U16 => by_loads::<u16, u32>(isa, block, offset, set, mask),
        LaneType::U32 => by_loads::<u32, u32>(isa, block, offset, set, mask),
        LaneType::U64 => by_loads::<u64, u32>(isa, block, offset, set, mask),
    }
}

fn in_bytes(isa: Isa, block: Block<'_>, table: [u64; 4], mask: &mut [u64; WORDS]) {
    run_level!(isa, level => {
        for (word, into) in mask.iter_mut().enumerate() {
            *into &= level.in_set(&block.word(level, word), &table);
        }
    });
}

/// Looks up 16-bit lanes in registers. Declines if neighbouring values are too far apart.
fn by_shuffles(isa: Isa, block: Block<'_>, offset: i32, set: &[u64], mask: &mut [u64; WORDS]) -> bool {
    // Two rows are enough to recognize most unordered blocks, without unpacking.
    let distance = || get(block.packed, block.width, 0).abs_diff(get(block.packed, block.width, 31));
    if set.len() > TABLE_WORDS && distance() > 64 * TABLE_WORDS as u64 {
        return false;
    }
    run_level!(isa, level => {
        if !level.has_shuffles() {
            return false;
        }
        // Separate passes keep the dependency chains short.
        let last = set.len() as i32 - 1;
        let mut rows = Aligned([MaybeUninit::<[u16; 64]>::uninit(); WORDS]);
        let (mut lows, mut highs) = ([0; WORDS], [0; WORDS]);
        let stretch = |low: i32, high: i32| (((low + offset) >> 6).max(0), ((high + offset) >> 6).min(last) + 1);
        for (word, row) in rows.0.iter_mut().enumerate() {
            let (mut low, mut high) = (u16::MAX, 0);
            for value in row.write(block.word(level, word)) {
                (low, high) = (low.min(*value), high.max(*value));
            }
            (lows[word], highs[word]) = (low.into(), high.into());
            if word == 0 && matches!(stretch(lows[0], highs[0]), (first, end) if end - first > TABLE_WORDS as i32) {
                return false;
            }
        }
        let (mut firsts, mut words) = ([0; WORDS], 0);
        for (into, (low, high)) in firsts.iter_mut().zip(lows.into_iter().zip(highs)) {
            let (first, end) = stretch(low, high);
            (*into, words) = (first, words.max(end - first));
        }
        let words = (words as usize).next_multiple_of(STEP_WORDS);
        if words > TABLE_WORDS {
            return false;
        }
        // A value that is 2^16 away from its table would wrap into it.
        if block.width == 16 {
            clear_outside(isa, block, offset.into(), set, mask);
        }
        let mut padded = [0; TABLE_WORDS];
        let table = if set.len() < words {
            padded[..set.len()].copy_from_slice(set);
            &padded
        } else {
            set
        };
        for (into, (row, first)) in mask.iter_mut().zip(rows.0.iter().zip(firsts)) {
            let first = (first as usize).min(table.len() - words);
            // SAFETY: the first loop wrote all rows.
            let row = unsafe { row.assume_init_ref() };
            *into &= level.in_table(row, (64 * first as i32 - offset) as u16, table[first..first + words].as_chunks().0);
        }
        true
    })
}

/// Clears the rows whose place is outside of the set.
fn clear_outside(isa: Isa, block: Block<'_>, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    let (low, high) = (offset.min(0).unsigned_abs(), (64 * set.len() as u64 - 1).saturating_sub_signed(offset));
    let mut inside = [0; WORDS];
    compare_packed_with(isa, block.packed, block.width, low, high, &mut inside);
    mask.iter_mut().zip(inside).for_each(|(word, inside)| *word &= inside);
}

/// Looks up lanes of type `T` with a load each. All places of the set, which is not empty, fit `P`.
fn by_loads<T: Lane + Fixed, P: Lane + Ord>(isa: Isa, block: Block<'_>, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    // Places outside of the set are clamped to its last bit, which is usually 0.
    if set[set.len() - 1] >> 63 == 1 || block.width >= P::BITS {
        clear_outside(isa, block, offset, set, mask);
    }
    run_level!(isa, level => {
        let last = P::truncate(64 * set.len() as u64 - 1);
        let place = move |value: T| P::truncate(value.into().wrapping_add_signed(offset)).min(last);
        let (block, set, selected) = (block, set, mask.iter().map(|word| word.count_ones()).sum::<u32>());
        if selected < SPARSE {
            for (word, into) in mask.iter_mut().enumerate().filter(|(_, into)| **into != 0) {
                let (values, mut rest, mut found) = (Aligned(block.word::<T>(level, word)), *into, 0);
                while rest != 0 {
                    let at = values.0[rest.trailing_zeros() as usize].into().wrapping_add_signed(offset).min(64 * set.len() as u64 - 1);
                    found |= (set[at as usize / 64] >> (at % 64) & 1) << rest.trailing_zeros();
                    rest &= rest - 1;
                }
                *into = found;
            }
            return;
        }
        let probe = Probe { place, set };
        if selected + COMPACTION < 64 * mask.iter().map(|word| u32::from(*word != 0)).sum::<u32>() {
            return probe.compacted(level, block, mask);
        }
        for (word, into) in mask.iter_mut().enumerate() {
            if *into != 0 {
                *into &= probe.word(level, &block.word::<T>(level, word));
            }
        }
    });
}

/// Looks up one word at a time, which leaves the first-level cache to the set.
struct Probe<'a, F> {
    /// Maps every value to a place within the set.
    place: F,
    set: &'a [u64],
}

impl<F> Probe<'_, F> {
    #[inline(always)]
    fn word<T: Lane, P: Lane>(&self, level: impl Lookup, values: &[T; 64]) -> u64
    where
        F: Fn(T) -> P,
    {
        let mut row = Aligned([[P::default(); 64]; 2]);
        let [places, halves] = &mut row.0;
        for ((at, half), value) in places.iter_mut().zip(halves).zip(values) {
            *at = (self.place)(*value);
            *half = *at >> 5;
        }
        // SAFETY: all places are within the set.
        unsafe { level.load_bits(std::hint::black_box(&row.0), self.set) }
    }

    /// Moves the selected values together, looks them up, and deposits the results in the mask.
    #[inline(always)]
    fn compacted<T: Lane + Fixed, P: Lane>(&self, level: impl Lookup, block: Block<'_>, mask: &mut [u64; WORDS])
    where
        F: Fn(T) -> P,
    {
        let (mut dense, mut found) = (Aligned([MaybeUninit::<[T; 64]>::uninit(); WORDS + 1]), [0; WORDS + 2]);
        let (out, mut count) = (dense.0.as_mut_ptr().cast::<T>(), 0);
        for (word, selected) in mask.iter().enumerate() {
            // SAFETY: the buffer has room for a block and 64 more values. The token proves the level.
            unsafe { T::filter(level.isa(), &block.word::<T>(level, word), &[*selected], out.add(count)) };
            count += selected.count_ones() as usize;
        }
        // SAFETY: as above.
        unsafe { out.add(count).write_bytes(0, 64) };
        for (found, values) in found.iter_mut().zip(&dense.0[..count.div_ceil(64)]) {
            // SAFETY: `count + 64` values were written.
            *found = self.word(level, unsafe { values.assume_init_ref() });
        }
        let mut at = 0;
        for word in mask {
            let bits = (u128::from(found[at / 64 + 1]) << 64 | u128::from(found[at / 64])) >> (at % 64);
            at += word.count_ones() as usize;
            *word = deposit(level, bits as u64, *word);
        }
    }
}
