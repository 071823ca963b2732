//! The searches with AVX2.

use std::arch::x86_64::*;

use super::{Fingerprint, Marks, PROBES};

/// Fingerprints are searched in mapped files, where the hardware prefetcher stops at each page.
const PREFETCH_DISTANCE: usize = 2048;

#[target_feature(enable = "avx2,bmi1,bmi2")]
pub(super) fn equal(marks: &mut Marks, text: &[u8], offsets: [usize; PROBES], bytes: [u8; PROBES]) -> bool {
    marks.fill(text, offsets, |lanes| {
        let mut word = 0;
        for half in 0..2 {
            let mut all = _mm256_set1_epi8(-1);
            for (lane, byte) in lanes.into_iter().zip(bytes) {
                all = _mm256_and_si256(all, _mm256_cmpeq_epi8(load(lane, half), _mm256_set1_epi8(byte as i8)));
            }
            word |= u64::from(_mm256_movemask_epi8(all) as u32) << (32 * half);
        }
        word
    })
}

#[target_feature(enable = "avx2,bmi1,bmi2")]
pub(super) fn accepted(marks: &mut Marks, text: &[u8], fingerprint: &Fingerprint) -> bool {
    marks.fill(text, [0, 1, 2, 3], |lanes| {
        _mm_prefetch::<_MM_HINT_T0>(lanes[0].as_ptr().wrapping_add(PREFETCH_DISTANCE).cast());
        let mut word = 0;
        for half in 0..2 {
            let mut all = _mm256_set1_epi8(-1);
            for (probe, lane) in lanes.into_iter().enumerate() {
                let bytes = load(lane, half);
                all = _mm256_and_si256(all, lookup(&fingerprint.low[probe], bytes));
                all = _mm256_and_si256(all, lookup(&fingerprint.high[probe], _mm256_srli_epi16::<4>(bytes)));
            }
            word |= u64::from(_mm256_movemask_epi8(_mm256_cmpeq_epi8(all, _mm256_setzero_si256())) as u32) << (32 * half);
        }
        !word
    })
}

#[inline]
#[target_feature(enable = "avx2")]
fn load(lane: &[u8; 64], half: usize) -> __m256i {
    // SAFETY: the slice has the 32 bytes that are read.
    unsafe { _mm256_loadu_si256(lane[32 * half..][..32].as_ptr().cast()) }
}

/// The entry for the low nibble of each byte.
#[inline]
#[target_feature(enable = "avx2")]
fn lookup(table: &[u8; 16], bytes: __m256i) -> __m256i {
    // SAFETY: the table has the 16 bytes that are read.
    let table = _mm256_broadcastsi128_si256(unsafe { _mm_loadu_si128(table.as_ptr().cast()) });
    _mm256_shuffle_epi8(table, _mm256_and_si256(bytes, _mm256_set1_epi8(15)))
}
