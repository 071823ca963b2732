//! The tests with SSE2, whose `pmovmskb` LLVM does not find in a scalar loop.

use std::arch::x86_64::*;

use super::Chunk;

/// The bytes that equal one of `wanted`.
#[inline(always)]
#[must_use]
pub fn equal<const N: usize>(chunk: &Chunk, wanted: [u8; N]) -> u16 {
    // SAFETY: every x86-64 has SSE2, and the chunk has the 16 bytes that are read.
    unsafe {
        let (own, mut found) = (_mm_loadu_si128(chunk.as_ptr().cast()), _mm_setzero_si128());
        for byte in wanted {
            found = _mm_or_si128(found, _mm_cmpeq_epi8(own, _mm_set1_epi8(byte.cast_signed())));
        }
        _mm_movemask_epi8(found) as u16
    }
}

/// The bytes below `limit`, which is from 1 to 128.
#[inline(always)]
#[must_use]
pub fn below(chunk: &Chunk, limit: u8) -> u16 {
    // SAFETY: as in `equal`.
    unsafe {
        let own = _mm_loadu_si128(chunk.as_ptr().cast());
        _mm_movemask_epi8(_mm_cmpeq_epi8(own, _mm_min_epu8(own, _mm_set1_epi8((limit - 1).cast_signed())))) as u16
    }
}
