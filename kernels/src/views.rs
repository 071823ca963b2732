//! Views of strings, 16 bytes each: the length, then either up to 12 bytes or four of them, a buffer and an offset.

use std::hint::select_unpredictable;

/// Longest string that its view holds.
pub const INLINE: u32 = 12;

/// The view of the `length` bytes at `offset` of `bytes`, which is the buffer with this number. It does not branch on the length.
#[inline(always)]
pub fn view(bytes: &[u8], buffer: u32, offset: u32, length: u32) -> u128 {
    /// By length, the bits of a view that hold bytes of the string.
    static KEPT: [u128; INLINE as usize + 2] = {
        let mut table = [0xFFFF_FFFF << 32; INLINE as usize + 2];
        let mut length = 0;
        while length <= INLINE as usize {
            table[length] = ((1 << (8 * length)) - 1) << 32;
            length += 1;
        }
        table
    };
    let rest = &bytes[offset as usize..];
    assert!(length as usize <= rest.len(), "a string past the end of its buffer");
    let first = rest.first_chunk().map_or_else(|| padded(rest), |first| u128::from_le_bytes(*first));
    let place = select_unpredictable(length > INLINE, u64::from(offset) << 32 | u64::from(buffer), 0);
    u128::from(place) << 64 | (first << 32) & KEPT[length.min(INLINE + 1) as usize] | u128::from(length)
}

#[cold]
fn padded(bytes: &[u8]) -> u128 {
    let mut all = [0; 16];
    all[..bytes.len()].copy_from_slice(bytes);
    u128::from_le_bytes(all)
}
