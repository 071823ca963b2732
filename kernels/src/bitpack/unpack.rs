//! Unpacking whole blocks.

use super::lane::Lane;
use super::read::{Affine, decode};
use super::{BLOCK, packed_block_bytes};
use crate::isa::{Isa, isa};

fn unpack<O: Lane>(isa: Isa, packed: &[u8], width: usize, base: O, out: &mut [O; BLOCK]) {
    assert!(width <= O::BITS, "width {width} is over {}", O::BITS);
    assert!(packed.len() >= packed_block_bytes(width), "packed block too short");
    // SAFETY: the block is whole, and `decode` writes only initialized values.
    unsafe { decode::<O>(isa, packed.as_ptr(), width, Affine { base: base.into(), factor: 1 }, &mut *out.as_mut_ptr().cast()) };
}

/// Unpacks a block of at most 32 bits.
pub fn unpack_u32(packed: &[u8], width: usize, out: &mut [u32; BLOCK]) {
    unpack_u32_with(isa(), packed, width, out);
}

/// [`unpack_u32`] at a given level.
pub fn unpack_u32_with(isa: Isa, packed: &[u8], width: usize, out: &mut [u32; BLOCK]) {
    unpack(isa, packed, width, 0, out);
}

/// Unpacks a block of at most 32 bits to `base + value`, wrapping.
pub fn unpack_i32(packed: &[u8], width: usize, base: i32, out: &mut [i32; BLOCK]) {
    unpack_i32_with(isa(), packed, width, base, out);
}

/// [`unpack_i32`] at a given level.
pub fn unpack_i32_with(isa: Isa, packed: &[u8], width: usize, base: i32, out: &mut [i32; BLOCK]) {
    // SAFETY: u32 and i32 have the same layout and every bit pattern is valid for both.
    let out = unsafe { &mut *std::ptr::from_mut(out).cast::<[u32; BLOCK]>() };
    unpack(isa, packed, width, base.cast_unsigned(), out);
}

/// Unpacks a block.
pub fn unpack_u64(packed: &[u8], width: usize, out: &mut [u64; BLOCK]) {
    unpack_u64_with(isa(), packed, width, out);
}

/// [`unpack_u64`] at a given level.
pub fn unpack_u64_with(isa: Isa, packed: &[u8], width: usize, out: &mut [u64; BLOCK]) {
    unpack(isa, packed, width, 0, out);
}

/// Unpacks a block to `base + value`, wrapping.
pub fn unpack_i64(packed: &[u8], width: usize, base: i64, out: &mut [i64; BLOCK]) {
    unpack_i64_with(isa(), packed, width, base, out);
}

/// [`unpack_i64`] at a given level.
pub fn unpack_i64_with(isa: Isa, packed: &[u8], width: usize, base: i64, out: &mut [i64; BLOCK]) {
    // SAFETY: u64 and i64 have the same layout and every bit pattern is valid for both.
    let out = unsafe { &mut *std::ptr::from_mut(out).cast::<[u64; BLOCK]>() };
    unpack(isa, packed, width, base.cast_unsigned(), out);
}
