//! A bitmap that threads share, whose bits are only ever set.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The default has no bits, and is therefore full.
#[derive(Debug, Default)]
pub(crate) struct AtomicBits {
    words: Box<[AtomicU64]>,
    unset: AtomicUsize,
}

impl AtomicBits {
    pub(crate) fn new(bits: usize) -> AtomicBits {
        AtomicBits { words: (0..bits.div_ceil(64)).map(|_| AtomicU64::new(0)).collect(), unset: bits.into() }
    }

    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.unset.load(Ordering::Acquire) == 0
    }

    #[inline]
    pub(crate) fn contains(&self, bit: usize) -> bool {
        self.words[bit / 64].load(Ordering::Acquire) >> (bit % 64) & 1 == 1
    }

    /// The bits of a range that are not set.
    #[inline]
    pub(crate) fn missing(&self, bits: Range<usize>) -> impl DoubleEndedIterator<Item = usize> {
        bits.filter(|bit| !self.contains(*bit))
    }

    /// Sets a bit, and returns whether this call did.
    pub(crate) fn set(&self, bit: usize) -> bool {
        let is_new = self.words[bit / 64].fetch_or(1 << (bit % 64), Ordering::AcqRel) >> (bit % 64) & 1 == 0;
        if is_new {
            self.unset.fetch_sub(1, Ordering::AcqRel);
        }
        is_new
    }

    pub(crate) fn insert(&self, bits: Range<usize>) {
        self.missing(bits).for_each(|bit| _ = self.set(bit));
    }
}
