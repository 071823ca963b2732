//! Unpacks 64 values, the rows of one mask word, to registers. Every kernel that reads whole blocks is a loop over this step.
//!
//! With intrinsics, a value can be shifted to the top of its lane, above arbitrary bits. That is enough to compare it, and needs no mask.

use super::lane::Lane;
use crate::compare::bits::{Bits, Level};
use crate::isa::Isa;
use crate::prefetch;

/// How many bytes ahead of a block the following blocks are prefetched.
const AHEAD: usize = 3072;

/// Unpacks the values `word * 64..word * 64 + 64`.
///
/// # Safety
/// `packed` points to a whole block of `width` bits, `width` is in `1..=T::BITS`, `word` is below 16, and the CPU has the level.
#[inline(always)]
pub(super) unsafe fn unpack_word<T: Lane>(level: Isa, packed: *const u8, width: usize, word: usize, out: &mut [T; 64]) {
    // SAFETY: by the contract.
    unsafe { load::<T, false>(level, packed, width, word, out) }
}

/// Clears the bits of the values outside an inclusive range, or inside it if `flip` is all ones. The range is within the width.
///
/// # Safety
/// `packed` points to a whole block of `width` bits, `width` is in `1..=T::BITS`, and the mask has at most 16 words.
#[inline(always)]
pub(super) unsafe fn retain<T: Lane + Bits>(
    level: impl Level,
    packed: *const u8,
    width: usize,
    range: (u64, u64),
    flip: u64,
    mask: &mut [u64],
) {
    let below = if level.isa() == Isa::Scalar && !cfg!(target_arch = "aarch64") { 0 } else { T::BITS - width };
    let (low, span) = (T::truncate(range.0 << below), T::truncate(!(!(range.1 - range.0) << below)));
    for (word, into) in mask.iter_mut().enumerate() {
        let mut values = [T::default(); 64];
        // SAFETY: by the contract; the token proves the level.
        unsafe { load::<T, true>(level.isa(), packed, width, word, &mut values) };
        *into &= level.in_range(&values, low, span) ^ flip;
    }
}

/// With `AT_TOP`, AVX2, AVX-512 and NEON leave the values at the top of their lanes.
///
/// # Safety
/// As [`unpack_word`].
#[inline(always)]
unsafe fn load<T: Lane, const AT_TOP: bool>(level: Isa, packed: *const u8, width: usize, word: usize, out: &mut [T; 64]) {
    // Spread over the words, the prefetches overlap with the caller's work.
    for line in 0..size_of::<T>() {
        prefetch::address(packed.wrapping_add(AHEAD + word * width * 8 + line * 64));
    }
    let chunk = T::LANES.min(64);
    for part in 0..64 / chunk {
        let (position, lane) = if T::LANES > 64 { (word / 2, word % 2 * 64) } else { (word * (64 / chunk) + part, 0) };
        let into = &mut out[part * chunk..][..chunk];
        // SAFETY: by the contract; `chunk` values from that lane on are within a row.
        unsafe {
            match level {
                #[cfg(target_arch = "x86_64")]
                Isa::Avx512 => x86::avx512::<T, AT_TOP>(packed, width, position, lane, into),
                #[cfg(target_arch = "x86_64")]
                Isa::Avx2 => x86::avx2::<T, AT_TOP>(packed, width, position, lane, into),
                #[cfg(target_arch = "aarch64")]
                _ => super::neon::row::<T, AT_TOP>(packed, width, position, lane, into),
                #[cfg(not(target_arch = "aarch64"))]
                _ => super::lane::row::<T>(packed, width, position, lane, chunk, |index, value| into[index] = value),
            }
        }
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    //! Shifts take one micro-operation each: 16-bit lanes are multiplied, and bytes are shifted as 64-bit lanes and masked.
    //! Their operands are broadcast from a table, which uses only the load ports.
    use super::Lane;
    use std::arch::x86_64::*;

    /// For each number of bits: the operand of that shift, that of a shift by the rest of the lane, and a mask of that many bits per byte.
    const fn operands<const BITS: usize>() -> [[i64; 4]; BITS] {
        let (mut table, mut bits) = ([[0; 4]; BITS], 0);
        while bits < BITS as i64 {
            table[bits as usize] = match BITS {
                8 => [bits, 8 - bits, 0x0101_0101_0101_0101 * ((1 << bits) - 1), 0],
                16 => [0x0001_0001_0001_0001 << bits, 0, 0, 0],
                32 => [bits * 0x1_0000_0001, (32 - bits) * 0x1_0000_0001, 0, 0],
                _ => [bits, 64 - bits, 0, 0],
            };
            bits += 1;
        }
        table
    }

    const OPERANDS: [&[[i64; 4]]; 4] = [&operands::<8>(), &operands::<16>(), &operands::<32>(), &operands::<64>()];

    macro_rules! rows {
        ($name:ident: $vector:ident $set1:ident $and:ident $and_not:ident $or:ident $low16:ident $high16:ident $right16:ident
         $left32:ident $right32:ident $left64:ident $right64:ident) => {
            /// # Safety
            /// As `row`; `out` is a multiple of 64 bytes, and the CPU has the level.
            #[inline(always)]
            pub(super) unsafe fn $name<T: Lane, const AT_TOP: bool>(
                packed: *const u8,
                width: usize,
                position: usize,
                lane: usize,
                out: &mut [T],
            ) {
                let (last_bit, table) = (position * width + width - 1, OPERANDS[size_of::<T>().ilog2() as usize]);
                let (above, below) = (!last_bit % T::BITS, (T::BITS - width) % T::BITS);
                let (parts, out) = (size_of_val(out) / size_of::<$vector>(), out.as_mut_ptr().cast::<$vector>());
                // SAFETY: the word of the last bit is in the block, and so is the one before it if the value starts there.
                unsafe {
                    let from = packed.add(last_bit / T::BITS * 128 + lane * size_of::<T>()).cast::<$vector>();
                    let (left, right, low) = ($set1(table[above][0]), $set1(table[above][1]), $set1(table[above][2]));
                    let mut values = [left; 4];
                    for at in 0..parts {
                        values[at] = match (T::BITS, from.add(at).read_unaligned()) {
                            (16, word) => $low16(word, left),
                            (32, word) => $left32(word, left),
                            (_, word) => $left64(word, left),
                        };
                    }
                    if above > below {
                        for at in 0..parts {
                            values[at] = match (T::BITS, from.add(at).byte_sub(128).read_unaligned()) {
                                (8, word) => $or($and_not(low, values[at]), $and(low, $right64(word, right))),
                                (16, word) => $or(values[at], $high16(word, left)),
                                (32, word) => $or(values[at], $right32(word, right)),
                                (_, word) => $or(values[at], $right64(word, right)),
                            };
                        }
                    }
                    let down = $set1(table[below][0]);
                    for at in 0..parts {
                        out.add(at).write_unaligned(match T::BITS {
                            _ if AT_TOP => values[at],
                            8 => $and($right64(values[at], down), $set1(i64::from_ne_bytes([u8::MAX >> below; 8]))),
                            16 => $right16(values[at], _mm_cvtsi64_si128(below as i64)),
                            32 => $right32(values[at], down),
                            _ => $right64(values[at], down),
                        });
                    }
                }
            }
        };
    }

    rows!(avx2: __m256i _mm256_set1_epi64x _mm256_and_si256 _mm256_andnot_si256 _mm256_or_si256 _mm256_mullo_epi16
        _mm256_mulhi_epu16 _mm256_srl_epi16 _mm256_sllv_epi32 _mm256_srlv_epi32 _mm256_sllv_epi64 _mm256_srlv_epi64);
    rows!(avx512: __m512i _mm512_set1_epi64 _mm512_and_si512 _mm512_andnot_si512 _mm512_or_si512 _mm512_mullo_epi16
        _mm512_mulhi_epu16 _mm512_srl_epi16 _mm512_sllv_epi32 _mm512_srlv_epi32 _mm512_sllv_epi64 _mm512_srlv_epi64);
}
