//! Bit-packing: blocks of 1024 unsigned values of one width, 0 to 64 bits, in interleaved lanes.
//!
//! ```text
//! width   lane type   lanes L   positions a lane
//!  0..=8     u8         128            8
//!  9..=16    u16         64           16
//! 17..=32    u32         32           32
//! 33..=64    u64         16           64
//!
//! value i is in lane i % L at position i / L: its lowest bit is bit (i / L) * width of the lane's bit string.
//! Word k of lane l is at word index k * L + l. A block is 128 * width bytes, little-endian, of any alignment.
//! ```
//!
//! So the 128 bytes at `k * 128` hold word `k` of all lanes, neighbouring values are in neighbouring lanes, and unpacking
//! a position is the same shift for a whole row of 128 bytes. Plain loops over rows vectorize at every level.
//! The layout is the idea of Afroozeh and Boncz, "The FastLanes Compression Layout", VLDB 2023, in natural order.

mod ascending;
mod blocks;
mod compare;
mod difference;
mod extract;
mod gather;
mod lane;
mod lookup;
mod members;
#[cfg(target_arch = "aarch64")]
mod neon;
mod read;
mod unpack;
mod word;

pub use blocks::{Block, Blocks, Directory};
pub use compare::{compare_packed, compare_packed_with};
pub use difference::retain_difference;
pub use gather::{gather_u64, get};
pub use members::{in_packed, in_packed_with};
pub use read::{Affine, Output};
pub use unpack::{
    unpack_i32, unpack_i32_with, unpack_i64, unpack_i64_with, unpack_u32, unpack_u32_with, unpack_u64, unpack_u64_with,
};

use lane::{Lane, LaneType};

/// Values in a packed block.
pub const BLOCK: usize = 1024;

/// Bytes of a packed block of this width.
#[inline]
pub const fn packed_block_bytes(width: usize) -> usize {
    128 * width
}

/// The width that values up to `max` need.
#[inline]
pub const fn width_of(max: u64) -> usize {
    64 - max.leading_zeros() as usize
}

/// Appends the packed block of `values` (at most 1024; missing ones are 0) to `out`. Bits above `width` are dropped.
pub fn pack(values: &[u64], width: usize, out: &mut Vec<u8>) {
    assert!(width <= 64, "width {width} is over 64");
    assert!(values.len() <= BLOCK, "a packed block holds 1024 values");
    match LaneType::of(width) {
        LaneType::None => {}
        LaneType::U8 => pack_lanes::<u8>(values, width, out),
        LaneType::U16 => pack_lanes::<u16>(values, width, out),
        LaneType::U32 => pack_lanes::<u32>(values, width, out),
        LaneType::U64 => pack_lanes::<u64>(values, width, out),
    }
}

fn pack_lanes<T: Lane>(values: &[u64], width: usize, out: &mut Vec<u8>) {
    let (mut block, mut words) = ([T::default(); BLOCK], [T::default(); BLOCK]);
    crate::isa().write(
        &mut words,
        #[inline(always)]
        |words| {
            for (into, value) in block.iter_mut().zip(values) {
                *into = T::truncate(*value) & T::low_bits(width);
            }
            interleave(&block, width, words);
        },
    );
    let start = out.len();
    out.resize(start + packed_block_bytes(width), 0);
    for (into, word) in out[start..].chunks_exact_mut(T::BITS / 8).zip(&words) {
        into.copy_from_slice(&Into::<u64>::into(*word).to_le_bytes()[..T::BITS / 8]);
    }
}

/// Adds values of `width` bits to zeroed words.
#[inline(always)]
fn interleave<T: Lane>(block: &[T; BLOCK], width: usize, words: &mut [T]) {
    for position in 0..T::BITS {
        let (word, shift) = (position * width / T::BITS, position * width % T::BITS);
        let row = &block[position * T::LANES..][..T::LANES];
        for (into, value) in words[word * T::LANES..][..T::LANES].iter_mut().zip(row) {
            *into = *into | *value << shift;
        }
        if shift + width > T::BITS {
            for (into, value) in words[(word + 1) * T::LANES..][..T::LANES].iter_mut().zip(row) {
                *into = *into | *value >> (T::BITS - shift);
            }
        }
    }
}
