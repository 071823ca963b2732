//! Tests of 16 bytes at once, for the parsers and writers of text formats. Bit `i` of a result stands for byte `i`.
//!
//! Fields are too short to pay for a call, so these functions use only the lowest level and are inlined into their callers' loops.

pub mod scalar;
#[cfg(target_arch = "x86_64")]
mod sse2;

#[cfg(not(target_arch = "x86_64"))]
pub use scalar::{below, equal};
#[cfg(target_arch = "x86_64")]
pub use sse2::{below, equal};

/// The bytes that are tested together.
pub type Chunk = [u8; 16];

/// The result of `test` for the first 16 bytes of a text. A shorter text has no bits after its end.
#[inline(always)]
pub fn first(text: &[u8], test: impl Fn(&Chunk) -> u16) -> u16 {
    match text.first_chunk() {
        Some(chunk) => test(chunk),
        None => test(&padded(text)) & !(u16::MAX << text.len()),
    }
}

#[cold]
fn padded(text: &[u8]) -> Chunk {
    let mut chunk = [0; 16];
    chunk[..text.len()].copy_from_slice(text);
    chunk
}

/// The position of the first byte that passes `test`.
#[inline(always)]
pub fn find(text: &[u8], test: impl Fn(&Chunk) -> u16) -> Option<usize> {
    let position = |start: usize, found: u16| (found != 0).then(|| start + found.trailing_zeros() as usize);
    for (number, chunk) in text.as_chunks().0.iter().enumerate() {
        if let Some(at) = position(16 * number, test(chunk)) {
            return Some(at);
        }
    }
    // The last chunk overlaps bytes that have not passed.
    let start = text.len().saturating_sub(16);
    position(start, first(&text[start..], test))
}

/// `left == right`. Up to 32 bytes take two overlapping loads instead of a call to `memcmp`.
#[inline(always)]
#[must_use]
pub fn same(left: &[u8], right: &[u8]) -> bool {
    #[inline(always)]
    fn ends_equal<const N: usize>(left: &[u8], right: &[u8]) -> bool {
        (left.first_chunk::<N>() == right.first_chunk()) & (left.last_chunk::<N>() == right.last_chunk())
    }
    left.len() == right.len()
        && match left.len() {
            0..2 => ends_equal::<1>(left, right),
            2..4 => ends_equal::<2>(left, right),
            4..8 => ends_equal::<4>(left, right),
            8..16 => ends_equal::<8>(left, right),
            16..=32 => ends_equal::<16>(left, right),
            _ => left == right,
        }
}
