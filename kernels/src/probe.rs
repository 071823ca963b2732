//! Run-time join filters: keys looked up in a bit set.

use crate::compare::bits::{Level, run_level};
use crate::isa::{Isa, isa};
use crate::mask::words;

/// An integer key; its distance from a base is taken modulo 2^64.
pub trait Key: Copy {
    /// `self - base`, wrapping: a large number if the key is below the base.
    fn distance(self, base: i64) -> u64;
}

macro_rules! key {
    ($($type:ty),*) => { $(
        impl Key for $type {
            #[inline(always)]
            fn distance(self, base: i64) -> u64 {
                (self as u64).wrapping_sub(base.cast_unsigned())
            }
        }
    )* };
}

key!(i8, u8, i16, u16, i32, u32, i64, u64);

/// Clears the bits of `mask` whose key is not in the set: `keys[i]` is in it if bit `keys[i] - base` of `bits` is set.
/// Words of the mask that are 0 cost nothing.
pub fn bitset_probe<K: Key>(keys: &[K], base: i64, bits: &[u64], mask: &mut [u64]) {
    bitset_probe_with(isa(), keys, base, bits, mask);
}

/// [`bitset_probe`] at a given level.
pub fn bitset_probe_with<K: Key>(isa: Isa, keys: &[K], base: i64, bits: &[u64], mask: &mut [u64]) {
    assert!(mask.len() >= words(keys.len()), "mask too short");
    run_level!(isa, level => {
        for (word, keys) in mask.iter_mut().zip(keys.chunks(64)) {
            match <&[K; 64]>::try_from(keys) {
                Ok(keys) if word.count_ones() > SPARSE && (1..MOST_WORDS).contains(&bits.len()) => {
                    let mut places = [0; 64];
                    for (place, key) in places.iter_mut().zip(keys) {
                        *place = key.distance(base).min(u32::MAX.into()) as u32;
                    }
                    *word &= members(level, &places, bits);
                }
                _ => *word = probe_sparse(*word, keys, base, bits),
            }
        }
    });
}

/// Up to so many of 64 keys are looked up one by one.
const SPARSE: u32 = 16;
/// Words of a set whose places all have 32 bits.
pub const MOST_WORDS: usize = 1 << 26;

/// Which of 64 places are set in `bits`, which has some words and fewer than [`MOST_WORDS`]. Only the loads are scalar, and nothing
/// branches on whether a place is inside.
#[inline(always)]
fn members(level: impl Level, places: &[u32; 64], bits: &[u64]) -> u64 {
    assert!((1..MOST_WORDS).contains(&bits.len()), "a set of {} words", bits.len());
    let last = (bits.len() * 64 - 1) as u32;
    let mut found = [0u32; 64];
    for (half, place) in found.iter_mut().zip(places) {
        *half = ((*place).min(last) / 32) ^ u32::from(cfg!(target_endian = "big"));
    }
    for half in std::hint::black_box(&mut found) {
        // SAFETY: the place is at most that of the last bit, so that its half of a word is in the set.
        *half = unsafe { *bits.as_ptr().cast::<u32>().add(*half as usize) };
    }
    for (half, place) in std::hint::black_box(&mut found).iter_mut().zip(places) {
        *half = *half >> (place % 32) & u32::from(*place <= last);
    }
    level.in_range(&found, 1, 0)
}

#[inline(always)]
fn member<K: Key>(key: K, base: i64, bits: &[u64]) -> u64 {
    let distance = key.distance(base);
    if distance < 64 * bits.len() as u64 { bits[(distance / 64) as usize] >> (distance % 64) & 1 } else { 0 }
}

#[inline(always)]
fn probe_sparse<K: Key>(word: u64, keys: &[K], base: i64, bits: &[u64]) -> u64 {
    let (mut rest, mut found) = (word, 0);
    while rest != 0 {
        let index = rest.trailing_zeros();
        rest &= rest - 1;
        if let Some(key) = keys.get(index as usize) {
            found |= member(*key, base, bits) << index;
        }
    }
    found
}
