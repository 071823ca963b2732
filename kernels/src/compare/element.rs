//! The integers that comparisons take.

use super::bits::{Bits, Level, run_level};
use crate::isa::Isa;

pub(crate) mod sealed {
    //! What only this crate can implement.

    /// The work of a comparison, compiled once in this crate for each type.
    pub trait Compare: Sized {
        fn range(isa: crate::Isa, values: &[Self], low: Self, high: Self, mask: &mut [u64]);
    }
}

/// An integer of up to 64 bits.
pub trait Element: Copy + PartialOrd + sealed::Compare {}

/// 64 values become 64 unsigned keys, which the level compares; the last word is padded.
macro_rules! integers {
    ($($type:ty => $key:ty),*) => { $(
        impl Element for $type {}
        impl sealed::Compare for $type {
            fn range(isa: Isa, values: &[Self], low: Self, high: Self, mask: &mut [u64]) {
                let (low, span) = (low as $key, (high as $key).wrapping_sub(low as $key));
                run_level!(isa, level => {
                    each_word(values, mask, |values| level.in_range(&keys(values, |value| value as $key), low, span));
                });
            }
        }
    )* };
}

#[inline(always)]
fn keys<T: Copy, K: Bits + Default>(values: &[T; 64], key: impl Fn(T) -> K) -> [K; 64] {
    let mut keys = [K::default(); 64];
    for (into, value) in keys.iter_mut().zip(values) {
        *into = key(*value);
    }
    keys
}

/// Fills `mask` a word at a time; the values past the end are copies of the last one, and their bits are cleared.
#[inline(always)]
fn each_word<T: Copy>(values: &[T], mask: &mut [u64], word: impl Fn(&[T; 64]) -> u64) {
    let (chunks, rest) = values.as_chunks();
    let mut words = mask.iter_mut();
    for (chunk, into) in chunks.iter().zip(words.by_ref()) {
        *into = word(chunk);
    }
    if let Some(last) = rest.last() {
        let mut padded = [*last; 64];
        padded[..rest.len()].copy_from_slice(rest);
        if let Some(into) = words.next() {
            *into = word(&padded) & crate::mask::tail(rest.len());
        }
    }
    words.for_each(|word| *word = 0);
}

integers!(i8 => u8, u8 => u8, i16 => u16, u16 => u16, i32 => u32, u32 => u32, i64 => u64, u64 => u64);
