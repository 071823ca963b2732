//! The searches with NEON.

use std::arch::aarch64::*;

use super::{Fingerprint, Lanes, PROBES};

#[inline(always)]
pub(super) fn equal(lanes: Lanes<'_>, bytes: [u8; PROBES]) -> u64 {
    // SAFETY: every aarch64 has NEON.
    word(lanes, |probe, own| unsafe { vceqq_u8(own, vdupq_n_u8(bytes[probe])) })
}

#[inline(always)]
pub(super) fn accepted(lanes: Lanes<'_>, Fingerprint { low, high }: &Fingerprint) -> u64 {
    // SAFETY: every aarch64 has NEON, and each table has the 16 bytes that are read.
    word(lanes, |probe, own| unsafe {
        let low = vqtbl1q_u8(vld1q_u8(low[probe].as_ptr()), vandq_u8(own, vdupq_n_u8(15)));
        vandq_u8(low, vqtbl1q_u8(vld1q_u8(high[probe].as_ptr()), vshrq_n_u8::<4>(own)))
    })
}

/// The positions at which the results of all probes share a bit.
#[inline(always)]
fn word(lanes: Lanes<'_>, test: impl Fn(usize, uint8x16_t) -> uint8x16_t) -> u64 {
    // SAFETY: every aarch64 has NEON, and each load reads a quarter of a lane.
    unsafe {
        let mut bits = [vreinterpretq_u8_u64(vdupq_n_u64(0x8040_2010_0804_0201)); 4];
        for (quarter, bits) in bits.iter_mut().enumerate() {
            let mut all = vdupq_n_u8(u8::MAX);
            for (probe, lane) in lanes.into_iter().enumerate() {
                all = vandq_u8(all, test(probe, vld1q_u8(lane[16 * quarter..].as_ptr())));
            }
            *bits = vandq_u8(*bits, vtstq_u8(all, all));
        }
        let sums = vpaddq_u8(vpaddq_u8(bits[0], bits[1]), vpaddq_u8(bits[2], bits[3]));
        vgetq_lane_u64::<0>(vreinterpretq_u64_u8(vpaddq_u8(sums, sums)))
    }
}
