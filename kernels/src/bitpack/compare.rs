//! Predicates on packed blocks: a word of the mask at a time, 64 values are unpacked to registers or the stack, compared,
//! and forgotten.

use super::lane::{Lane, LaneType};
use super::word::{retain, unpack_word};
use super::{BLOCK, packed_block_bytes};
use crate::compare::bits::{Bits, Level};
use crate::isa::{Isa, isa};
use crate::mask::window;
use crate::probe::{SPARSE, members, probe_sparse};

/// Words of the mask of a block.
const WORDS: usize = BLOCK / 64;

/// Sets the bit of each value of the block that is at least `low` and at most `high`, unsigned, and clears the others.
pub fn compare_packed(packed: &[u8], width: usize, low: u64, high: u64, mask: &mut [u64; WORDS]) {
    compare_packed_with(isa(), packed, width, low, high, mask);
}

/// [`compare_packed`] at a given level.
pub fn compare_packed_with(isa: Isa, packed: &[u8], width: usize, low: u64, high: u64, mask: &mut [u64; WORDS]) {
    assert!(width <= 64 && packed.len() >= packed_block_bytes(width), "packed block too short");
    let max = if width == 0 { 0 } else { u64::MAX >> (64 - width) };
    if low > high || low > max {
        return mask.fill(0);
    }
    let high = high.min(max);
    if low == 0 && high == max {
        return mask.fill(u64::MAX);
    }
    match LaneType::of(width) {
        LaneType::None => mask.fill(u64::MAX),
        LaneType::U8 => compare_lanes::<u8>(isa, packed, width, low, high, mask),
        LaneType::U16 => compare_lanes::<u16>(isa, packed, width, low, high, mask),
        LaneType::U32 => compare_lanes::<u32>(isa, packed, width, low, high, mask),
        LaneType::U64 => compare_lanes::<u64>(isa, packed, width, low, high, mask),
    }
}

fn compare_lanes<T: Lane + Bits>(isa: Isa, packed: &[u8], width: usize, low: u64, high: u64, mask: &mut [u64; WORDS]) {
    mask.fill(u64::MAX);
    crate::compare::bits::run_level!(isa, level => {
        // SAFETY: `compare_packed_with` checked the block and chose the lane type of the width.
        unsafe { retain::<T>(level, packed.as_ptr(), width, (low, high), 0, mask) };
    });
}

/// Clears the bits of `mask` whose value is not in a set: a value is in it if bit `value + offset` of `set` is set. The set has fewer
/// than 2^32 bits. For join keys, and for the codes of a dictionary, whose entries a predicate was evaluated for.
pub fn in_packed(packed: &[u8], width: usize, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    in_packed_with(isa(), packed, width, offset, set, mask);
}

/// [`in_packed`] at a given level.
pub fn in_packed_with(isa: Isa, packed: &[u8], width: usize, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) {
    assert!(width <= 64 && packed.len() >= packed_block_bytes(width), "packed block too short");
    if set.is_empty() {
        return mask.fill(0);
    }
    // A place below the set wraps to one behind it.
    let is_narrow = width < 32 && i32::try_from(offset).is_ok() && set.len() <= 1 << 25;
    let narrow = |value: u64| (value as u32).wrapping_add(offset as u32);
    let wide = |value: u64| value.checked_add_signed(offset).map_or(u32::MAX, |place| place.min(u32::MAX.into()) as u32);
    match LaneType::of(width) {
        LaneType::None if window(set, offset) & 1 == 0 => mask.fill(0),
        LaneType::None => {}
        LaneType::U8 => in_bytes(isa, packed, width, [0, 64, 128, 192].map(|at| window(set, offset.saturating_add(at))), mask),
        LaneType::U16 if is_narrow => in_lanes::<u16>(isa, packed, width, narrow, set, mask),
        LaneType::U32 if is_narrow => in_lanes::<u32>(isa, packed, width, narrow, set, mask),
        LaneType::U16 => in_lanes::<u16>(isa, packed, width, wide, set, mask),
        LaneType::U32 => in_lanes::<u32>(isa, packed, width, wide, set, mask),
        LaneType::U64 => in_lanes::<u64>(isa, packed, width, wide, set, mask),
    }
}

fn in_bytes(isa: Isa, packed: &[u8], width: usize, table: [u64; 4], mask: &mut [u64; WORDS]) {
    crate::compare::bits::run_level!(isa, level => {
        for (word, into) in mask.iter_mut().enumerate() {
            let mut values = [0u8; 64];
            // SAFETY: `in_packed_with` checked the block, and the width is at most 8.
            unsafe { unpack_word::<u8>(level.isa(), packed.as_ptr(), width, word, &mut values) };
            *into &= level.in_set(&values, &table);
        }
    });
}

#[inline(always)]
fn in_lanes<T: Lane>(isa: Isa, packed: &[u8], width: usize, place: impl Fn(u64) -> u32, set: &[u64], mask: &mut [u64; WORDS]) {
    crate::compare::bits::run_level!(isa, level => {
        for (word, into) in mask.iter_mut().enumerate().filter(|(_, into)| **into != 0) {
            let (mut values, mut places) = ([T::default(); 64], [0; 64]);
            // SAFETY: `in_packed_with` checked the block and chose the lane type of the width.
            unsafe { unpack_word::<T>(level.isa(), packed.as_ptr(), width, word, &mut values) };
            for (into, value) in places.iter_mut().zip(&values) {
                *into = place((*value).into());
            }
            *into = if into.count_ones() > SPARSE { *into & members(level, &places, set) } else { probe_sparse(*into, &places, 0, set) };
        }
    });
}
