//! The specification of the searches.

use super::{Fingerprint, Lanes, PROBES};

#[inline(always)]
pub(super) fn equal(lanes: Lanes<'_>, bytes: [u8; PROBES]) -> u64 {
    word(|at| (0..PROBES).fold(true, |all, probe| all & (lanes[probe][at] == bytes[probe])))
}

#[inline(always)]
pub(super) fn accepted(lanes: Lanes<'_>, Fingerprint { low, high }: &Fingerprint) -> u64 {
    let alternatives = |probe: usize, byte: u8| low[probe][usize::from(byte & 15)] & high[probe][usize::from(byte >> 4)];
    word(|at| (0..PROBES).fold(u8::MAX, |all, probe| all & alternatives(probe, lanes[probe][at])) != 0)
}

#[inline(always)]
fn word(test: impl Fn(usize) -> bool) -> u64 {
    let flags: [u8; 64] = std::array::from_fn(|at| test(at).into());
    let bits = |eight: &[u8; 8]| u64::from_le_bytes(*eight).wrapping_mul(0x0102_0408_1020_4080) >> 56;
    flags.as_chunks().0.iter().rev().fold(0, |word, eight| word << 8 | bits(eight))
}
