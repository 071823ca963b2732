//! Comparisons with NEON, which has no instruction that extracts one bit per lane. The results are narrowed to bytes, each byte keeps
//! the bit of its position, and pairwise additions merge eight bytes into one.

use std::arch::aarch64::*;

use super::bits::{Bits, Level};

/// The token of the only level on aarch64.
#[derive(Clone, Copy)]
pub(crate) struct Scalar;

impl Level for Scalar {
    const ISA: crate::Isa = crate::Isa::Scalar;

    #[inline(always)]
    fn in_range<T: Bits>(self, values: &[T; 64], low: T, span: T) -> u64 {
        T::baseline(values, low, span)
    }

    #[inline(always)]
    fn in_set(self, codes: &[u8; 64], set: &[u64; 4]) -> u64 {
        // SAFETY: aarch64 has NEON. The set has 32 bytes, and each part is 16 of the 64 codes.
        unsafe {
            let table = vld1q_u8_x2(set.as_ptr().cast());
            mask_word(|part| {
                let codes = vld1q_u8(codes.as_ptr().add(16 * part));
                let bit = vshlq_u8(vdupq_n_u8(1), vreinterpretq_s8_u8(vandq_u8(codes, vdupq_n_u8(7))));
                vtstq_u8(vqtbl2q_u8(table, vshrq_n_u8::<3>(codes)), bit)
            })
        }
    }
}

/// One bit for each byte of parts 0 to 3, whose bytes are 0 or 255.
#[inline(always)]
fn mask_word(flags: impl Fn(usize) -> uint8x16_t) -> u64 {
    // SAFETY: aarch64 has NEON.
    unsafe {
        let bits = |flags| vandq_u8(flags, vreinterpretq_u8_u64(vdupq_n_u64(0x8040_2010_0804_0201)));
        let nibbles = vpaddq_u8(vpaddq_u8(bits(flags(0)), bits(flags(1))), vpaddq_u8(bits(flags(2)), bits(flags(3))));
        vgetq_lane_u64::<0>(vreinterpretq_u64_u8(vpaddq_u8(nibbles, nibbles)))
    }
}

/// Narrows 16 flags of `N` bytes each, in vectors 0 to `N - 1`, to one byte each.
#[inline(always)]
fn narrow<const N: usize>(flags: impl Fn(usize) -> uint8x16_t) -> uint8x16_t {
    // SAFETY: aarch64 has NEON.
    let halve = |first, second| unsafe { vuzp1q_u8(first, second) };
    let two = |at| halve(flags(at), flags(at + 1));
    match N {
        1 => flags(0),
        2 => two(0),
        4 => halve(two(0), two(2)),
        _ => halve(halve(two(0), two(2)), halve(two(4), two(6))),
    }
}

macro_rules! in_range {
    ($type:ty, $load:ident, $splat:ident, $sub:ident, $at_most:ident, $as_bytes:path) => {
        impl Bits for $type {
            #[inline(always)]
            fn baseline(values: &[$type; 64], low: $type, span: $type) -> u64 {
                const BYTES: usize = size_of::<$type>();
                // SAFETY: aarch64 has NEON, and the `BYTES` vectors of each of the four parts are within the 64 values.
                let test = |part: usize, vector: usize| unsafe {
                    let values = $load(values.as_ptr().add(16 * part + 16 / BYTES * vector));
                    $as_bytes($at_most($sub(values, $splat(low)), $splat(span)))
                };
                mask_word(
                    #[inline(always)]
                    |part| narrow::<BYTES>(|vector| test(part, vector)),
                )
            }
        }
    };
}

in_range!(u8, vld1q_u8, vdupq_n_u8, vsubq_u8, vcleq_u8, std::convert::identity);
in_range!(u16, vld1q_u16, vdupq_n_u16, vsubq_u16, vcleq_u16, vreinterpretq_u8_u16);
in_range!(u32, vld1q_u32, vdupq_n_u32, vsubq_u32, vcleq_u32, vreinterpretq_u8_u32);
in_range!(u64, vld1q_u64, vdupq_n_u64, vsubq_u64, vcleq_u64, vreinterpretq_u8_u64);
