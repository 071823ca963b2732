//! Hashing and equality for strings that are too long for a view. Both read blocks of 32 bytes, the last of which overlaps the one
//! before it, so that few branches depend on the length. The hashes never leave the process.

use stoa_kernels::prefetch;

use super::hash::fold;

const BLOCK: usize = 32;
/// Each has a byte that UTF-8 never uses, so no string makes a factor zero.
const SEEDS: [u64; 4] = [0x6a09_e667_f8bc_c909, 0xbb67_ae85_84fa_a73b, 0x3c6e_f372_fe94_f82b, 0xa54f_f53a_5f1d_36f1];

/// Four words that cover 8 to 32 bytes.
#[inline(always)]
fn words(bytes: &[u8]) -> [u64; 4] {
    assert!(bytes.len() >= 8);
    let last = bytes.len() - 8;
    // SAFETY: no offset exceeds `last`, after which there are eight bytes.
    let word = |at: usize| u64::from_le(unsafe { bytes.as_ptr().add(at.min(last)).cast::<u64>().read_unaligned() });
    [word(0), word(8), word(16), word(last)]
}

/// Prefetches both ends of a string.
#[inline(always)]
pub(super) fn prefetch(bytes: &[u8]) {
    prefetch::address(bytes.as_ptr());
    prefetch::address(bytes.as_ptr_range().end.wrapping_sub(1));
}

/// The hash of at least eight bytes. It needs further mixing.
#[inline(always)]
pub(super) fn hash(bytes: &[u8]) -> u64 {
    let mix = |[a, b, c, d]: [u64; 4]| fold(a ^ SEEDS[0], b ^ SEEDS[1]) ^ fold(c ^ SEEDS[2], d ^ SEEDS[3]);
    let (mut hash, mut rest) = (mix(words(&bytes[bytes.len().saturating_sub(BLOCK)..])), bytes);
    while rest.len() > BLOCK {
        hash = fold(hash, SEEDS[0]) ^ mix(words(&rest[..BLOCK]));
        rest = &rest[BLOCK..];
    }
    hash
}

/// Compares strings of at least eight bytes.
#[inline(always)]
pub(super) fn equal(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() || a.len() > 2 * BLOCK {
        return a == b;
    }
    let same = |a: [u64; 4], b: [u64; 4]| (a[0] ^ b[0]) | (a[1] ^ b[1]) | (a[2] ^ b[2]) | (a[3] ^ b[3]) == 0;
    if a.len() <= BLOCK {
        return same(words(a), words(b));
    }
    a.first_chunk::<BLOCK>() == b.first_chunk() && a.last_chunk::<BLOCK>() == b.last_chunk()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_byte_counts() {
        for length in 8..140 {
            let text = vec![b'a'; length];
            let mut hashes = HashSet::from([hash(&text)]);
            assert!(equal(&text, &text.clone()) && !equal(&text, &vec![b'a'; length + 1]));
            for at in 0..length {
                let mut other = text.clone();
                other[at] = b'b';
                assert!(hashes.insert(hash(&other)) && !equal(&text, &other), "byte {at} of {length}");
            }
        }
    }
}
