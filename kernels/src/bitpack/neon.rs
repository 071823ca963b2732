//! Unpacks a row with NEON. LLVM vectorizes the portable loop only in part, depending on what consumes the values.

use std::arch::aarch64::*;

use super::lane::Lane;

/// Shifts lanes of type `T` left, or right if `by` is negative.
#[inline(always)]
fn shift<T: Lane>(lanes: uint8x16_t, by: i8) -> uint8x16_t {
    // SAFETY: aarch64 has NEON.
    unsafe {
        // Only the low byte of each lane's count is used.
        let by = vdupq_n_s8(by);
        match T::BITS {
            8 => vshlq_u8(lanes, by),
            16 => vreinterpretq_u8_u16(vshlq_u16(vreinterpretq_u16_u8(lanes), vreinterpretq_s16_s8(by))),
            32 => vreinterpretq_u8_u32(vshlq_u32(vreinterpretq_u32_u8(lanes), vreinterpretq_s32_s8(by))),
            _ => vreinterpretq_u8_u64(vshlq_u64(vreinterpretq_u64_u8(lanes), vreinterpretq_s64_s8(by))),
        }
    }
}

/// With `AT_TOP`, each value is left at the top of its lane, above arbitrary bits.
///
/// # Safety
/// `packed` points to a whole block of `width` bits, `width` is in `1..=T::BITS`, and `position` is below `T::BITS`. `out` is a multiple
/// of 16 bytes, and at most the rest of the row from `lane` on.
#[inline(always)]
pub(super) unsafe fn row<T: Lane, const AT_TOP: bool>(
    packed: *const u8,
    width: usize,
    position: usize,
    lane: usize,
    out: &mut [T],
) {
    let (word, first_bit, spare) = (position * width / T::BITS, (position * width % T::BITS) as i8, (T::BITS - width) as i8);
    let by = if AT_TOP { spare - first_bit } else { -first_bit };
    // SAFETY: aarch64 has NEON. The first word of a value is in the block, and so is the next one if the value continues there.
    unsafe {
        let (from, mut values) = (packed.add(word * 128 + lane * size_of::<T>()), [vdupq_n_u8(0); 8]);
        let values = &mut values[..size_of_val(out) / 16];
        for (at, value) in values.iter_mut().enumerate() {
            *value = shift::<T>(vld1q_u8(from.add(16 * at)), by);
        }
        if first_bit > spare {
            for (at, value) in values.iter_mut().enumerate() {
                *value = vorrq_u8(*value, shift::<T>(vld1q_u8(from.add(128 + 16 * at)), by + T::BITS as i8));
            }
        }
        let low = shift::<T>(vdupq_n_u8(u8::MAX), -spare);
        for (at, value) in values.iter().enumerate() {
            vst1q_u8(out.as_mut_ptr().cast::<u8>().add(16 * at), if AT_TOP { *value } else { vandq_u8(*value, low) });
        }
    }
}
