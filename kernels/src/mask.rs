//! Masks: one bit a row, least significant bit first, bits past the last row are 0.

use crate::compare::bits::{Level, run_level};
use crate::isa::{Isa, isa};

/// Words that a mask over `rows` rows has.
#[inline]
pub const fn words(rows: usize) -> usize {
    rows.div_ceil(64)
}

/// The bits of the last word of a mask over `rows` rows that stand for rows.
#[inline]
pub const fn tail(rows: usize) -> u64 {
    match rows % 64 {
        0 => u64::MAX,
        used => (1 << used) - 1,
    }
}

/// Clears the bits of a mask that stand for no row of `rows`.
#[inline]
pub fn clear_tail(mask: &mut [u64], rows: usize) {
    let used = words(rows);
    if used > 0 {
        mask[used - 1] &= tail(rows);
    }
    mask[used..].fill(0);
}

/// The 64 bits of a mask from `first` on; those outside of it are 0.
#[inline]
pub fn window(mask: &[u64], first: i64) -> u64 {
    let word = |at: i64| usize::try_from(at).ok().and_then(|at| mask.get(at)).map_or(0, |word| u128::from(*word));
    let at = first.div_euclid(64);
    ((word(at + 1) << 64 | word(at)) >> first.rem_euclid(64)) as u64
}

/// The number of rows set.
pub fn popcount(mask: &[u64]) -> usize {
    popcount_with(isa(), mask)
}

/// [`popcount`] at a given level.
pub fn popcount_with(isa: Isa, mask: &[u64]) -> usize {
    isa.run(
        #[inline(always)]
        || mask.iter().map(|word| u64::from(word.count_ones())).sum::<u64>() as usize,
    )
}

/// Whether any row is set. It has no early exit, which suits the mask of a block.
#[inline(always)]
pub fn any(mask: &[u64]) -> bool {
    let or = |words: &[u64]| words.iter().fold(0, |any, word| any | word) != 0;
    <&[u64; 16]>::try_from(mask).map_or_else(|_| or(mask), |block| or(block))
}

/// Whether all of the first `rows` rows are set.
pub fn all(mask: &[u64], rows: usize) -> bool {
    let full = rows / 64;
    mask[..full].iter().all(|word| *word == u64::MAX) && (rows.is_multiple_of(64) || mask[full] & tail(rows) == tail(rows))
}

/// Whether each row of a selection is behind the one before it.
pub fn ascends(selection: &[u32]) -> bool {
    let after = selection.get(1..).unwrap_or_default();
    isa().run(
        #[inline(always)]
        || {
            let mut wrong = 0;
            for (a, b) in selection.iter().zip(after) {
                wrong |= u32::from(a >= b);
            }
            wrong == 0
        },
    )
}

/// Appends the rows that are set to `selection`, ascending.
pub fn to_selection(mask: &[u64], selection: &mut Vec<u32>) {
    to_selection_with(isa(), mask, selection);
}

/// Room past the end that a level may write to: one vector of row numbers.
const SLACK: usize = 16;

/// [`to_selection`] at a given level.
pub fn to_selection_with(isa: Isa, mask: &[u64], selection: &mut Vec<u32>) {
    let count = popcount_with(isa, mask);
    selection.reserve(count + SLACK);
    let start = selection.len();
    let out = selection.spare_capacity_mut().as_mut_ptr().cast::<u32>();
    // SAFETY: there is room for `count + SLACK` numbers; every form writes `count` numbers and at most `SLACK` past them.
    // The levels are proven by `usable`.
    unsafe {
        match isa.usable() {
            _ if count * 4 < mask.len() * 3 => selection_sparse::<2>(isa, mask, out),
            _ if count * 2 < mask.len() * 5 => selection_sparse::<4>(isa, mask, out),
            _ if count < mask.len() * 5 => selection_sparse::<7>(isa, mask, out),
            #[cfg(target_arch = "x86_64")]
            Isa::Avx512 => x86::selection_avx512(mask, out),
            #[cfg(target_arch = "x86_64")]
            Isa::Avx2 => x86::selection_avx2(mask, out),
            #[cfg(target_arch = "aarch64")]
            _ => selection_neon(mask, out),
            #[cfg(not(target_arch = "aarch64"))]
            _ => selection_scalar(mask, out),
        }
        selection.set_len(start + count);
    }
}

/// Visits the words that are not 0 and writes `STEP` rows at a time. Few words have more, so the branches are predictable.
///
/// # Safety
/// `out` has room for `STEP` more numbers than there are bits set.
unsafe fn selection_sparse<const STEP: usize>(isa: Isa, mask: &[u64], out: *mut u32) {
    run_level!(isa, level => {
        let mut out = out;
        for (chunk, words) in mask.chunks(64).enumerate() {
            let mut occupied = words.first_chunk().map_or(tail(words.len()), |words| !level.in_range(words, 0, 0));
            while occupied != 0 {
                let index = occupied.trailing_zeros();
                occupied &= occupied - 1;
                let (base, mut rest, mut into) = ((chunk as u32 * 64 + index) * 64, words[index as usize], out);
                // SAFETY: one number is written for each bit set, and fewer than `STEP` after them.
                unsafe {
                    out = out.add(rest.count_ones() as usize);
                    while rest != 0 {
                        for _ in 0..STEP {
                            // Volatile, because LLVM would assemble a vector, which is slower.
                            into.write_volatile(base + rest.trailing_zeros());
                            (into, rest) = (into.add(1), rest & rest.wrapping_sub(1));
                        }
                    }
                }
            }
        }
    });
}

/// # Safety
/// `out` has room for as many numbers as there are bits set.
#[cfg(not(target_arch = "aarch64"))]
unsafe fn selection_scalar(mask: &[u64], mut out: *mut u32) {
    for (index, word) in mask.iter().enumerate() {
        let base = index as u32 * 64;
        let mut rest = *word;
        while rest != 0 {
            // SAFETY: one number is written for each bit set.
            unsafe {
                *out = base + rest.trailing_zeros();
                out = out.add(1);
            }
            rest &= rest - 1;
        }
    }
}

/// # Safety
/// `out` has room for 8 more numbers than there are bits set.
#[cfg(target_arch = "aarch64")]
unsafe fn selection_neon(mask: &[u64], mut out: *mut u32) {
    use std::arch::aarch64::*;
    for (index, word) in mask.iter().enumerate().filter(|(_, word)| **word != 0) {
        // SAFETY: aarch64 has NEON. The table's entries are 8 bytes, and each step writes 8 numbers after those that are done.
        unsafe {
            let counts = vget_lane_u64::<0>(vreinterpret_u64_u8(vcnt_u8(vcreate_u8(*word))));
            let mut base = vdupq_n_u32(index as u32 * 64);
            for eighth in 0..8 {
                let byte = |word: u64| usize::from((word >> (8 * eighth)) as u8);
                let lanes = vmovl_u8(vld1_u8(POSITIONS[byte(*word)].as_ptr()));
                vst1q_u32(out, vaddw_u16(base, vget_low_u16(lanes)));
                vst1q_u32(out.add(4), vaddw_high_u16(base, lanes));
                (out, base) = (out.add(byte(counts)), vaddq_u32(base, vdupq_n_u32(8)));
            }
        }
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    //! Row numbers by compressing registers of them; a full store follows, since compressing to memory is slow on Zen.
    use std::arch::x86_64::*;

    #[target_feature(enable = "avx512f,avx512vl,avx512bw,popcnt")]
    pub(super) unsafe fn selection_avx512(mask: &[u64], mut out: *mut u32) {
        let lanes = _mm512_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
        for (index, word) in mask.iter().enumerate() {
            if *word == 0 {
                continue;
            }
            let base = index as u32 * 64;
            for quarter in 0..4 {
                let bits = (*word >> (16 * quarter)) as u16;
                let rows = _mm512_add_epi32(lanes, _mm512_set1_epi32((base + 16 * quarter) as i32));
                // SAFETY: at most the 16 numbers of slack past the numbers written so far are overwritten.
                unsafe {
                    _mm512_storeu_si512(out.cast(), _mm512_maskz_compress_epi32(bits, rows));
                    out = out.add(bits.count_ones() as usize);
                }
            }
        }
    }

    #[target_feature(enable = "avx2,bmi1,popcnt")]
    pub(super) unsafe fn selection_avx2(mask: &[u64], mut out: *mut u32) {
        for (index, word) in mask.iter().enumerate() {
            if *word == 0 {
                continue;
            }
            let mut base = _mm256_set1_epi32(index as i32 * 64);
            for eighth in 0..8 {
                let bits = (*word >> (8 * eighth)) as u8;
                // SAFETY: the table's entries are 8 bytes; at most 8 numbers of slack are overwritten.
                unsafe {
                    let lanes = _mm_loadl_epi64(crate::mask::POSITIONS[bits as usize].as_ptr().cast());
                    let rows = _mm256_add_epi32(_mm256_cvtepu8_epi32(lanes), base);
                    base = _mm256_add_epi32(base, _mm256_set1_epi32(8));
                    _mm256_storeu_si256(out.cast(), rows);
                    out = out.add(bits.count_ones() as usize);
                }
            }
        }
    }
}

/// For every byte the positions of its set bits, ascending, then zeros.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub(crate) static POSITIONS: [[u8; 8]; 256] = {
    let mut table = [[0u8; 8]; 256];
    let mut byte = 0;
    while byte < 256 {
        let (mut bit, mut at) = (0, 0);
        while bit < 8 {
            if byte >> bit & 1 != 0 {
                table[byte][at] = bit as u8;
                at += 1;
            }
            bit += 1;
        }
        byte += 1;
    }
    table
};
