//! The tests in two 64-bit words, for any CPU.

use super::Chunk;

const ONES: u64 = u64::MAX / 0xff;
const LOW: u64 = 0x7f * ONES;

/// The bytes that equal one of `wanted`.
#[inline(always)]
#[must_use]
pub fn equal<const N: usize>(chunk: &Chunk, wanted: [u8; N]) -> u16 {
    bits(chunk, |word| wanted.into_iter().fold(0, |all, byte| all | less(word ^ (u64::from(byte) * ONES), 1)))
}

/// The bytes below `limit`, which is from 1 to 128.
#[inline(always)]
#[must_use]
pub fn below(chunk: &Chunk, limit: u8) -> u16 {
    bits(chunk, |word| less(word, limit))
}

/// The high bit of each byte below `limit`.
#[inline(always)]
fn less(word: u64, limit: u8) -> u64 {
    !(((word & LOW) + u64::from(128 - limit) * ONES) | word | LOW)
}

/// Collects the high bits that `test` sets. The product moves each of them into the top byte.
#[inline(always)]
fn bits(chunk: &Chunk, test: impl Fn(u64) -> u64) -> u16 {
    let both = u128::from_le_bytes(*chunk);
    let collected = |word: u64| (test(word).wrapping_mul(0x0002_0408_1020_4081) >> 56) as u16;
    collected(both as u64) | collected((both >> 64) as u64) << 8
}
