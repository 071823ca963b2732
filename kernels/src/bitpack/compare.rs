//! Predicates on packed blocks: a word of the mask at a time, 64 values are unpacked to registers or the stack, compared,
//! and forgotten.

use super::lane::{Lane, LaneType};
use super::word::retain;
use super::{BLOCK, packed_block_bytes};
use crate::compare::bits::Bits;
use crate::isa::{Isa, isa};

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
