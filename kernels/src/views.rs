//! Views of strings, 16 bytes each: the length, then either up to 12 bytes or four of them, a buffer and an offset.

use std::hint::select_unpredictable;

/// Longest string that its view holds.
pub const INLINE: u32 = 12;

/// The view of the `length` bytes at `offset` of `bytes`, which is the buffer with this number. It does not branch on the length.
#[inline(always)]
pub fn view(bytes: &[u8], buffer: u32, offset: u32, length: u32) -> u128 {
    let rest = &bytes[offset as usize..];
    assert!(length as usize <= rest.len(), "a string past the end of its buffer");
    from_first(rest.first_chunk().map_or_else(|| padded(rest), |first| u128::from_le_bytes(*first)), buffer, offset, length)
}

/// A view, given the 16 bytes at its offset.
#[inline(always)]
fn from_first(first: u128, buffer: u32, offset: u32, length: u32) -> u128 {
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
    let place = select_unpredictable(length > INLINE, u64::from(offset) << 32 | u64::from(buffer), 0);
    u128::from(place) << 64 | (first << 32) & KEPT[length.min(INLINE + 1) as usize] | u128::from(length)
}

/// The views of strings in buffer 0, given their offsets and lengths.
#[must_use]
pub fn of_places(bytes: &[u8], places: &[(u32, u32)]) -> Vec<u128> {
    let mut views = Vec::with_capacity(places.len());
    for places in places.chunks(256) {
        let (shortest, end) = crate::elementwise::fold(places, (u32::MAX, 0), |(shortest, end), (at, length)| {
            (length.min(shortest), at.saturating_add(length.max(16)).max(end))
        });
        if end == u32::MAX || end as usize > bytes.len() {
            views.extend(places.iter().map(move |&(at, length)| view(bytes, 0, at, length)));
            continue;
        }
        // SAFETY: it is called with the offsets of `places`, each of which has at least 16 bytes before `end`.
        let first = move |at: u32| u128::from_le_bytes(unsafe { bytes.as_ptr().add(at as usize).cast::<[u8; 16]>().read() });
        if shortest > INLINE {
            views.extend(
                places
                    .iter()
                    .map(move |&(at, length)| u128::from(at) << 96 | u128::from(first(at) as u32) << 32 | u128::from(length)),
            );
        } else {
            views.extend(places.iter().map(move |&(at, length)| from_first(first(at), 0, at, length)));
        }
    }
    views
}

#[cold]
fn padded(bytes: &[u8]) -> u128 {
    let mut all = [0; 16];
    all[..bytes.len()].copy_from_slice(bytes);
    u128::from_le_bytes(all)
}
