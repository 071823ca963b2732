//! Operations on the bits of one word.

/// Places the low bits of `bits` at the positions that are set in `mask`, on any CPU.
#[inline(always)]
#[must_use]
pub fn deposit(mut bits: u64, mut mask: u64) -> u64 {
    let mut placed = 0;
    while mask != 0 && bits != 0 {
        placed |= mask.isolate_lowest_one() & (bits & 1).wrapping_neg();
        (bits, mask) = (bits >> 1, mask & (mask - 1));
    }
    placed
}
