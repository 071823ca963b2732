//! Substring search in many strings at once: one pass marks the candidate positions in their common buffer, and each string then
//! looks up its first mark without a branch. Marks include false positives, which the caller removes.

#[cfg(target_arch = "x86_64")]
mod avx2;
#[cfg(target_arch = "aarch64")]
mod neon;
#[cfg(not(target_arch = "aarch64"))]
mod scalar;

use std::hint::select_unpredictable;

#[cfg(target_arch = "aarch64")]
use neon as baseline;
#[cfg(not(target_arch = "aarch64"))]
use scalar as baseline;

use crate::{Isa, isa};

/// Bytes that are tested per position.
pub const PROBES: usize = 4;

/// For each probe, its bytes at 64 consecutive positions.
type Lanes<'a> = [&'a [u8; 64]; PROBES];

/// Eight alternatives for four consecutive bytes, each byte tested by its nibbles (Teddy, in Qiu et al., ICPP 2021).
#[derive(Clone, Copy, Debug, Default)]
pub struct Fingerprint {
    /// For each of the bytes and each value of its low nibble, one bit per alternative that accepts it.
    pub low: [[u8; 16]; PROBES],
    /// The same for the high nibble.
    pub high: [[u8; 16]; PROBES],
}

impl Fingerprint {
    /// Whether the current level has a byte shuffle. Without one, a search is slower than decompression.
    #[must_use]
    pub fn is_vectorized() -> bool {
        cfg!(target_arch = "aarch64") || isa() >= Isa::Avx2
    }
}

/// Marked positions of a buffer.
#[derive(Debug, Default)]
pub struct Marks {
    words: Vec<u64>,
    /// For each word, the first mark in the words after it.
    following: Vec<u32>,
}

impl Marks {
    /// Marks at least the positions at which a non-empty needle begins. Returns whether there are any marks.
    pub fn find_needle(&mut self, text: &[u8], needle: &[u8]) -> bool {
        self.find_needle_with(isa(), text, needle)
    }

    /// [`Marks::find_needle`] at a given level.
    pub fn find_needle_with(&mut self, isa: Isa, text: &[u8], needle: &[u8]) -> bool {
        let last = needle.len() - 1;
        let offsets = [0, last / 2, last.saturating_sub(1), last];
        let bytes = offsets.map(|offset| needle[offset]);
        match isa.usable() {
            // SAFETY: `usable` returns a level only if the CPU has all of its features.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx2 | Isa::Avx512 => unsafe { avx2::equal(self, text, offsets, bytes) },
            _ => self.fill(text, offsets, |lanes| baseline::equal(lanes, bytes)),
        }
    }

    /// Marks the positions at which an alternative begins, as if zeros followed the text. Returns whether there are any marks.
    pub fn find_fingerprint(&mut self, text: &[u8], fingerprint: &Fingerprint) -> bool {
        self.find_fingerprint_with(isa(), text, fingerprint)
    }

    /// [`Marks::find_fingerprint`] at a given level.
    pub fn find_fingerprint_with(&mut self, isa: Isa, text: &[u8], fingerprint: &Fingerprint) -> bool {
        match isa.usable() {
            // SAFETY: `usable` returns a level only if the CPU has all of its features.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx2 | Isa::Avx512 => unsafe { avx2::accepted(self, text, fingerprint) },
            _ => self.fill(text, [0, 1, 2, 3], |lanes| baseline::accepted(lanes, fingerprint)),
        }
    }

    /// One bit per position.
    #[inline]
    #[must_use]
    pub fn words(&self) -> &[u64] {
        &self.words
    }

    /// The number of marks.
    #[must_use]
    pub fn count(&self) -> usize {
        crate::mask::popcount(&self.words)
    }

    /// The first mark at or after a position, or `u32::MAX`. The last search has found marks, and the position is at most the length
    /// of its text.
    #[inline]
    #[must_use]
    pub fn first_from(&self, at: u32) -> u32 {
        let word = self.words[at as usize / 64] >> (at % 64);
        select_unpredictable(word == 0, self.following[at as usize / 64], at.wrapping_add((word | 1 << 63).trailing_zeros()))
    }

    /// Applies `test` to the bytes at ascending `offsets` from each position.
    #[inline(always)]
    fn fill(&mut self, text: &[u8], offsets: [usize; PROBES], test: impl Fn(Lanes<'_>) -> u64) -> bool {
        assert!(u32::try_from(text.len()).is_ok(), "positions have 32 bits");
        let from = |at: usize| text.get(at..).unwrap_or_default();
        let whole = from(offsets[PROBES - 1]).len() / 64;
        let [a, b, c, d] = offsets.map(|offset| from(offset).as_chunks::<64>().0);
        self.words.resize(text.len() / 64 + 1, 0);
        for ((((word, a), b), c), d) in self.words.iter_mut().zip(a).zip(b).zip(c).zip(d) {
            *word = test([a, b, c, d]);
        }
        for (number, word) in self.words.iter_mut().enumerate().skip(whole) {
            *word = test(offsets.map(|offset| padded(from(number * 64 + offset))).each_ref());
        }
        self.words[text.len() / 64] &= (1 << (text.len() % 64)) - 1;
        if self.words.iter().fold(0, |any, word| any | word) == 0 {
            return false;
        }
        self.following.resize(self.words.len(), 0);
        let mut next = u32::MAX;
        for (number, (following, word)) in self.following.iter_mut().zip(&self.words).enumerate().rev() {
            *following = next;
            next = select_unpredictable(*word == 0, next, (number as u32 * 64).wrapping_add(word.trailing_zeros()));
        }
        true
    }
}

fn padded(bytes: &[u8]) -> [u8; 64] {
    let (mut all, used) = ([0; 64], bytes.len().min(64));
    all[..used].copy_from_slice(&bytes[..used]);
    all
}
