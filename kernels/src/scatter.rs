//! Moves bits between the rows of a mask and a dense sequence with one bit per selected row.

use crate::compare::bits::{Level, run_level};
use crate::isa::{Isa, isa};
use crate::mask::{popcount_with, words};

/// Places the low bits of `bits` at the positions that are set in `mask`.
#[inline(always)]
pub(crate) fn deposit(level: impl Level, bits: u64, mask: u64) -> u64 {
    match level.isa() {
        #[cfg(target_arch = "x86_64")]
        // SAFETY: the token proves BMI2.
        Isa::Avx2 | Isa::Avx512 => unsafe { std::arch::x86_64::_pdep_u64(bits, mask) },
        #[cfg(target_arch = "aarch64")]
        _ => deposit_neon(bits, mask),
        #[cfg(not(target_arch = "aarch64"))]
        _ => crate::internal::bits::deposit(bits, mask),
    }
}

/// Gives each byte of the mask its share of the bits, then places one bit in all bytes at a time.
#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn deposit_neon(bits: u64, mask: u64) -> u64 {
    use std::arch::aarch64::*;
    // SAFETY: aarch64 has NEON.
    unsafe {
        let word = |bytes| vget_lane_u64::<0>(vreinterpret_u64_u8(bytes));
        let (mut mask, mut placed) = (vcreate_u8(mask), vdup_n_u8(0));
        // The product sums the counts of all lower bytes.
        let before = vcreate_u8(word(vcnt_u8(mask)).wrapping_mul(0x0101_0101_0101_0100));
        let (byte, bit) = (vshr_n_u8::<3>(before), vreinterpret_s8_u8(vand_u8(before, vdup_n_u8(7))));
        let part = |bits, left| vshl_u8(vtbl1_u8(vcreate_u8(bits), byte), vsub_s8(vdup_n_s8(left), bit));
        let shares = vorr_u8(part(bits, 0), part(bits >> 8, 8));
        for step in 0..8 {
            // This also writes the higher positions, which later steps overwrite.
            placed = vbsl_u8(mask, vtst_u8(shares, vdup_n_u8(1 << step)), placed);
            mask = vand_u8(mask, vsub_u8(mask, vdup_n_u8(1)));
        }
        word(placed)
    }
}

/// The inverse of [`deposit`].
#[inline(always)]
fn extract(level: impl Level, bits: u64, mask: u64) -> u64 {
    match level.isa() {
        #[cfg(target_arch = "x86_64")]
        // SAFETY: the token proves BMI2.
        Isa::Avx2 | Isa::Avx512 => unsafe { std::arch::x86_64::_pext_u64(bits, mask) },
        _ => {
            // Validity bitmaps have few zeros, so only those are visited.
            let (mut dense, mut zeros) = (!u64::MAX.unbounded_shl(mask.count_ones()), mask & !bits);
            while zeros != 0 {
                dense ^= 1 << (mask & (zeros - 1) & !zeros).count_ones();
                zeros &= zeros - 1;
            }
            dense
        }
    }
}

/// The bits of the rows that are set in `mask`, as a mask over those rows.
pub fn compress(bits: &[u64], mask: &[u64]) -> Vec<u64> {
    compress_with(isa(), bits, mask)
}

/// [`compress`] at a given level.
pub fn compress_with(isa: Isa, bits: &[u64], mask: &[u64]) -> Vec<u64> {
    let (bits, count) = (&bits[..mask.len()], popcount_with(isa, mask));
    let mut dense = vec![0; count / 64 + 1];
    run_level!(isa, level => {
        let (dense, mut at, mut open) = (&mut dense[..], 0, 0);
        for (bits, mask) in bits.iter().zip(mask) {
            let (new, next) = (u128::from(extract(level, *bits, *mask)) << (at % 64), at + mask.count_ones() as usize);
            open |= new as u64;
            dense[at / 64] = open;
            (open, at) = (std::hint::select_unpredictable(next / 64 > at / 64, (new >> 64) as u64, open), next);
        }
        dense[at / 64] = open;
    });
    dense.truncate(words(count));
    dense
}
