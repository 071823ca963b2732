//! Compress with NEON: four or eight bits of the mask choose a byte shuffle. Whole vectors are stored, and the next store overwrites
//! the excess.

use std::arch::aarch64::*;

use super::scalar;

/// For each of the `MASKS` combinations of lanes, the positions of the bytes of those lanes.
const fn shuffles<const BYTES: usize, const MASKS: usize>() -> [[u8; BYTES]; MASKS] {
    let width = BYTES / MASKS.ilog2() as usize;
    let mut table = [[0; BYTES]; MASKS];
    let mut bits = 0;
    while bits < MASKS {
        let (mut byte, mut at) = (0, 0);
        while byte < BYTES {
            if bits >> (byte / width) & 1 != 0 {
                table[bits][at] = byte as u8;
                at += 1;
            }
            byte += 1;
        }
        bits += 1;
    }
    table
}

static SHUFFLES_8: [[u8; 8]; 256] = shuffles();
static SHUFFLES_16: [[u8; 16]; 256] = shuffles();
static SHUFFLES_32: [[u8; 16]; 16] = shuffles();
static SHUFFLES_64: [[u8; 32]; 16] = shuffles();

/// The number of set bits in each field of `lanes` bits, 4 or 8. aarch64 has no population count in general registers.
#[inline(always)]
fn field_counts(word: u64, lanes: usize) -> u64 {
    let pairs = word - (word >> 1 & 0x5555_5555_5555_5555);
    let nibbles = (pairs & 0x3333_3333_3333_3333) + (pairs >> 2 & 0x3333_3333_3333_3333);
    if lanes == 4 { nibbles } else { (nibbles + (nibbles >> 4)) & 0x0f0f_0f0f_0f0f_0f0f }
}

/// # Safety
/// As `Width::filter`.
pub(super) unsafe fn compress<T: Copy>(values: &[T], mask: &[u64], mut out: *mut T) {
    let lanes = if size_of::<T>() <= 2 { 8 } else { 4 };
    // A value of 16 bytes fills a vector, so there is nothing to shuffle.
    let whole = if size_of::<T>() < 16 { values.len() / 64 } else { 0 };
    for (values, &word) in values.as_chunks::<64>().0.iter().zip(&mask[..whole]) {
        let count = word.count_ones() as usize;
        // SAFETY: the word has 64 values, there is room for `count` of them, and a store of at most 32 bytes fits the slack.
        unsafe {
            // Up to about this count, copying single values takes fewer instructions.
            if count <= 8 + 2 * size_of::<T>() || count == 64 {
                scalar(values, &[word], out);
                out = out.add(count);
                continue;
            }
            let counts = field_counts(word, lanes);
            for part in 0..64 / lanes {
                let field = |word: u64| (word >> (part * lanes)) as usize & ((1 << lanes) - 1);
                let from = values.as_ptr().add(part * lanes);
                match size_of::<T>() {
                    1 => shuffle(from, &SHUFFLES_8[field(word)], out),
                    2 => shuffle(from, &SHUFFLES_16[field(word)], out),
                    4 => shuffle(from, &SHUFFLES_32[field(word)], out),
                    _ => shuffle(from, &SHUFFLES_64[field(word)], out),
                }
                out = out.add(field(counts));
            }
        }
    }
    // SAFETY: the remaining values and the remaining room.
    unsafe { scalar(&values[whole * 64..], &mask[whole..], out) };
}

/// Copies the bytes at 8, 16 or 32 positions.
///
/// # Safety
/// Both pointers are valid for `BYTES` bytes.
#[inline(always)]
pub(crate) unsafe fn shuffle<T, const BYTES: usize>(from: *const T, positions: &[u8; BYTES], out: *mut T) {
    const { assert!(matches!(BYTES, 8 | 16 | 32)) };
    let (from, positions, out) = (from.cast::<u8>(), positions.as_ptr(), out.cast::<u8>());
    // SAFETY: aarch64 has NEON, and each arm accesses `BYTES` bytes through each pointer.
    unsafe {
        match BYTES {
            8 => vst1_u8(out, vtbl1_u8(vld1_u8(from), vld1_u8(positions))),
            16 => vst1q_u8(out, vqtbl1q_u8(vld1q_u8(from), vld1q_u8(positions))),
            _ => {
                let values = uint8x16x2_t(vld1q_u8(from), vld1q_u8(from.add(16)));
                let (low, high) = (vqtbl2q_u8(values, vld1q_u8(positions)), vqtbl2q_u8(values, vld1q_u8(positions.add(16))));
                vst1q_u8(out, low);
                vst1q_u8(out.add(16), high);
            }
        }
    }
}
