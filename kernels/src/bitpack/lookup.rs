//! Bit set lookups, 64 at a time. The default methods are the specification.

use super::lane::Lane;
use crate::compare::bits::{Level, Scalar};

/// Words of a table that one round of byte shuffles covers.
pub(super) const STEP_WORDS: usize = 4;
/// The largest table for [`Lookup::in_table`]. Its bytes have 8-bit indices, and index 255 stands for all values beyond it.
pub(super) const TABLE_WORDS: usize = 28;

/// The lookups of a level.
pub(super) trait Lookup: Level {
    /// Whether [`Lookup::in_table`] is faster than a load per value.
    fn has_shuffles(self) -> bool {
        false
    }

    /// Bit `i` is set if bit `values[i] - start` (wrapping) of the table is. The table has at most [`TABLE_WORDS`] words.
    #[inline(always)]
    fn in_table(self, values: &[u16; 64], start: u16, table: &[[u64; STEP_WORDS]]) -> u64 {
        let has = |value: &u16| crate::mask::window(table.as_flattened(), value.wrapping_sub(start).into()) & 1;
        values.iter().rev().fold(0, |word, value| word << 1 | has(value))
    }

    /// The same for a table of one step, and values below 256.
    #[inline(always)]
    fn in_step(self, values: &[u16; 64], table: &[u64; STEP_WORDS]) -> u64 {
        let mut codes = [0; 64];
        for (code, value) in codes.iter_mut().zip(values) {
            *code = *value as u8;
        }
        self.in_set(&codes, table)
    }

    /// Bit `i` is set if bit `places[i]` of the set is, where `halves[i]` is `places[i] / 32`. `P` has 16 or 32 bits.
    ///
    /// # Safety
    /// Each of the halves is below twice the length of the set.
    #[inline(always)]
    unsafe fn load_bits<P: Lane>(self, [places, halves]: &[[P; 64]; 2], set: &[u64]) -> u64 {
        let mut found = [0u32; 64];
        for (found, half) in found.iter_mut().zip(halves) {
            // SAFETY: by the contract.
            *found =
                unsafe { *set.as_ptr().cast::<u32>().add((*half).into() as usize ^ usize::from(cfg!(target_endian = "big"))) };
        }
        // The barrier keeps the loops apart, so that only the loads are scalar.
        for (found, place) in std::hint::black_box(&mut found).iter_mut().zip(places) {
            *found = *found >> ((*place).into() % 32) & 1;
        }
        self.in_range(&found, 1, 0)
    }
}

#[cfg(not(all(target_arch = "aarch64", target_endian = "little")))]
impl Lookup for Scalar {}

#[cfg(all(target_arch = "aarch64", target_endian = "little"))]
impl Lookup for Scalar {
    fn has_shuffles(self) -> bool {
        true
    }

    #[inline(always)]
    fn in_table(self, values: &[u16; 64], start: u16, table: &[[u64; STEP_WORDS]]) -> u64 {
        use std::arch::aarch64::*;
        let mut flags = [0u8; 64];
        for (flags, values) in flags.chunks_exact_mut(16).zip(values.chunks_exact(16)) {
            // SAFETY: every aarch64 CPU has NEON. This reads 16 values and the 32 bytes of each step, and writes 16 flags.
            unsafe {
                let uint16x8x2_t(a, b) = vld1q_u16_x2(values.as_ptr());
                let (a, b) = (vsubq_u16(a, vdupq_n_u16(start)), vsubq_u16(b, vdupq_n_u16(start)));
                let (mut index, mut found) = (vqshrn_high_n_u16::<3>(vqshrn_n_u16::<3>(a), b), vdupq_n_u8(0));
                for step in table {
                    found = vorrq_u8(found, vqtbl2q_u8(vld1q_u8_x2(step.as_ptr().cast()), index));
                    index = vsubq_u8(index, vdupq_n_u8(32));
                }
                let bit = vreinterpretq_s8_u8(vandq_u8(vmovn_high_u16(vmovn_u16(a), b), vdupq_n_u8(7)));
                vst1q_u8(flags.as_mut_ptr(), vtstq_u8(found, vshlq_u8(vdupq_n_u8(1), bit)));
            }
        }
        self.in_range(&flags, u8::MAX, 0)
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    use std::arch::x86_64::*;

    use super::{Lane, Lookup, STEP_WORDS};
    use crate::compare::bits::{Avx2, Avx512, Level};

    /// Byte `i` is `1 << i`.
    const POWERS: i64 = 0x8040_2010_0804_0201_u64.cast_signed();

    macro_rules! lookup {
        ($($level:ty),*) => { $(
            impl Lookup for $level {
                fn has_shuffles(self) -> bool {
                    true
                }

                #[inline(always)]
                fn in_table(self, values: &[u16; 64], start: u16, table: &[[u64; STEP_WORDS]]) -> u64 {
                    // SAFETY: the token proves AVX2.
                    unsafe { in_table(values, start, table) }
                }

                #[inline(always)]
                fn in_step(self, values: &[u16; 64], table: &[u64; STEP_WORDS]) -> u64 {
                    // SAFETY: the token proves AVX2.
                    self.in_set(&unsafe { narrow(values) }, table)
                }

                #[inline(always)]
                unsafe fn load_bits<P: Lane>(self, row: &[[P; 64]; 2], set: &[u64]) -> u64 {
                    // SAFETY: by the contract; the token proves AVX2.
                    unsafe { load_bits(row, set) }
                }
            }
        )* };
    }
    lookup!(Avx2, Avx512);

    #[inline]
    #[target_feature(enable = "avx2")]
    fn narrow(values: &[u16; 64]) -> [u8; 64] {
        let pack = |a, b| _mm256_permute4x64_epi64(_mm256_packus_epi16(a, b), 0b11_01_10_00);
        // SAFETY: the sizes are equal, and all bit patterns are valid.
        unsafe {
            let [a, b, c, d] = std::mem::transmute::<[u16; 64], [__m256i; 4]>(*values);
            std::mem::transmute::<[__m256i; 2], [u8; 64]>([pack(a, b), pack(c, d)])
        }
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn in_table(values: &[u16; 64], start: u16, table: &[[u64; STEP_WORDS]]) -> u64 {
        // SAFETY: the sizes are equal, and all bit patterns are valid.
        let values: [[__m256i; 2]; 2] = unsafe { std::mem::transmute(*values) };
        let (start, seven) = (_mm256_set1_epi16(start.cast_signed()), _mm256_set1_epi16(7));
        let [mut index, mut bit, mut found] = [[_mm256_setzero_si256(); 2]; 3];
        for (half, [a, b]) in values.into_iter().enumerate() {
            let (a, b) = (_mm256_sub_epi16(a, start), _mm256_sub_epi16(b, start));
            index[half] = _mm256_packus_epi16(_mm256_srli_epi16(a, 3), _mm256_srli_epi16(b, 3));
            let low = _mm256_packus_epi16(_mm256_and_si256(a, seven), _mm256_and_si256(b, seven));
            bit[half] = _mm256_shuffle_epi8(_mm256_set1_epi64x(POWERS), low);
        }
        for step in table {
            // SAFETY: as above.
            let parts: [__m128i; 2] = unsafe { std::mem::transmute(*step) };
            for part in parts {
                for (index, found) in index.iter_mut().zip(&mut found) {
                    // An index above 15 gets its top bit set, for which the shuffle returns 0.
                    let within = _mm256_adds_epu8(*index, _mm256_set1_epi8(0x70));
                    *found = _mm256_or_si256(*found, _mm256_shuffle_epi8(_mm256_broadcastsi128_si256(part), within));
                    *index = _mm256_sub_epi8(*index, _mm256_set1_epi8(16));
                }
            }
        }
        let half = |at: usize| {
            let member = _mm256_cmpeq_epi8(_mm256_and_si256(found[at], bit[at]), bit[at]);
            // Packing interleaved the 128-bit halves of its operands.
            u64::from(_mm256_movemask_epi8(_mm256_permute4x64_epi64(member, 0b11_01_10_00)).cast_unsigned())
        };
        half(0) | half(1) << 32
    }

    /// Broadcasts and blends assemble the vectors. They need neither stores nor the shuffle port.
    ///
    /// # Safety
    /// As [`Lookup::load_bits`].
    #[inline]
    #[target_feature(enable = "avx2")]
    unsafe fn load_bits<P: Lane>([places, halves]: &[[P; 64]; 2], set: &[u64]) -> u64 {
        let mut bits = 0u64;
        for (places, halves) in places.as_chunks::<8>().0.iter().zip(halves.as_chunks::<8>().0).rev() {
            let load = |lane: usize| {
                // SAFETY: by the contract. The empty assembly keeps LLVM from replacing the blends with insertions.
                unsafe {
                    let mut half = _mm256_set1_epi32(*set.as_ptr().cast::<i32>().add(halves[lane].into() as usize));
                    std::arch::asm!("/* {} */", inout(ymm_reg) half, options(pure, nomem, nostack, preserves_flags));
                    half
                }
            };
            let two = |lane: usize| _mm256_blend_epi32(load(lane), load(lane + 1), 0xAA);
            let found =
                _mm256_blend_epi32(_mm256_blend_epi32(two(0), two(2), 0xCC), _mm256_blend_epi32(two(4), two(6), 0xCC), 0xF0);
            // SAFETY: at most the eight places are read.
            let places = unsafe {
                const { assert!(P::BITS == 16 || P::BITS == 32) };
                let from = places.as_ptr();
                if P::BITS == 16 { _mm256_cvtepu16_epi32(_mm_loadu_si128(from.cast())) } else { _mm256_loadu_si256(from.cast()) }
            };
            let signs = _mm256_sllv_epi32(found, _mm256_andnot_si256(places, _mm256_set1_epi32(31)));
            bits = bits << 8 | u64::from(_mm256_movemask_ps(_mm256_castsi256_ps(signs)).cast_unsigned());
        }
        bits
    }
}
