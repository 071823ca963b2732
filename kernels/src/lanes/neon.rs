//! Record updates, mask expansion and dictionary lookup with NEON.

use std::arch::aarch64::*;

use super::{Combine, Lanes, Mask};
use crate::bitpack::BLOCK;

/// A mask as bytes of all ones or all zeros.
#[inline]
pub(super) fn expand(mask: &Mask) -> Lanes<i8> {
    let mut out = Lanes([0; BLOCK]);
    for (out, word) in out.0.as_chunks_mut::<64>().0.iter_mut().zip(mask) {
        // SAFETY: aarch64 has NEON, and each store writes a quarter of the 64 bytes.
        unsafe {
            let [word, bit] = [*word, 0x8040_2010_0804_0201].map(|word| vreinterpretq_u8_u64(vdupq_n_u64(word)));
            for part in 0..4 {
                let bytes = vqtbl1q_u8(word, vcombine_u8(vdup_n_u8(2 * part), vdup_n_u8(2 * part + 1)));
                vst1q_u8(out.as_mut_ptr().add(16 * usize::from(part)).cast(), vtstq_u8(bytes, bit));
            }
        }
    }
    out
}

/// Combines each row with its record of `N` words, 2 or 4.
///
/// # Safety
/// `words` has a record for every position in `rows`, which are a multiple of 4 and at most a block.
pub(super) unsafe fn update<const N: usize>(combine: Combine, words: &mut [i64], rows: &[u32], values: [&Lanes<i64>; 4]) {
    // SAFETY: aarch64 has NEON; the rest is the caller's contract.
    unsafe {
        let float_sum = |a, b| vreinterpretq_s64_f64(vaddq_f64(vreinterpretq_f64_s64(a), vreinterpretq_f64_s64(b)));
        match combine {
            Combine::Sum => each::<N>(words, rows, values, |a, b| vaddq_s64(a, b)),
            Combine::FloatSum => each::<N>(words, rows, values, float_sum),
            Combine::Min => each::<N>(words, rows, values, |a, b| vbslq_s64(vcgtq_s64(a, b), b, a)),
        }
    }
}

/// Transposes two rows of two registers at a time.
///
/// # Safety
/// As [`update`].
#[inline(never)]
unsafe fn each<const N: usize>(
    words: &mut [i64],
    rows: &[u32],
    values: [&Lanes<i64>; 4],
    combine: impl Fn(int64x2_t, int64x2_t) -> int64x2_t,
) {
    for (at, four) in rows.as_chunks::<4>().0.iter().enumerate() {
        for (row, position) in four.iter().enumerate() {
            // SAFETY: aarch64 has NEON. The registers have a lane for each row, and the caller guarantees the record.
            unsafe {
                let pair = |word: usize| vld1q_s64(values[word].0.as_ptr().add(at * 4 + row / 2 * 2));
                for half in 0..N / 2 {
                    let (a, b) = (pair(2 * half), pair(2 * half + 1));
                    let total = words.as_mut_ptr().add(*position as usize * N).add(2 * half);
                    vst1q_s64(total, combine(vld1q_s64(total), if row % 2 == 0 { vzip1q_s64(a, b) } else { vzip2q_s64(a, b) }));
                }
            }
        }
    }
}

/// Replaces each code with one of 8, 16 or 32 entries. Each byte of the entries has its own table, so a shuffle serves 16 codes.
pub(super) fn look_up(entries: &[i32], codes: &mut Lanes<i32>) {
    let entries: [i32; 32] = std::array::from_fn(|at| entries[at & (entries.len() - 1)]);
    // SAFETY: aarch64 has NEON, and each load and store is of 16 integers of an array.
    unsafe {
        let (low, high) = (vld4q_u8(entries.as_ptr().cast()), vld4q_u8(entries[16..].as_ptr().cast()));
        for codes in codes.0.as_chunks_mut::<16>().0 {
            let uint8x16x4_t(a, b, c, d) = vld1q_u8_x4(codes.as_ptr().cast());
            let index = vandq_u8(vuzp1q_u8(vuzp1q_u8(a, b), vuzp1q_u8(c, d)), vdupq_n_u8(31));
            let byte = |low, high| vqtbl2q_u8(uint8x16x2_t(low, high), index);
            let bytes = uint8x16x4_t(byte(low.0, high.0), byte(low.1, high.1), byte(low.2, high.2), byte(low.3, high.3));
            vst4q_u8(codes.as_mut_ptr().cast(), bytes);
        }
    }
}
