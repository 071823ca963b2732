//! Element-wise loops over a function of the caller, compiled once for each level.
//!
//! A loop in another crate has the instructions of the lowest level: on x86-64 no comparison of 64-bit integers, no rounding and no
//! widening of a vector. The functions given here are inlined into a loop of the CPU's level; they vectorize if they do not branch.

use std::hint::select_unpredictable;

use crate::compare::bits::{Level, run_level};
use crate::isa::{Isa, isa};
use crate::mask::words;

/// The function of each value.
#[inline]
pub fn map<T: Copy, O>(values: &[T], function: impl Fn(T) -> O) -> Vec<O> {
    zip(values, values, move |value, _| function(value))
}

/// The function of each pair of values.
#[inline]
pub fn zip<A: Copy, B: Copy, O>(left: &[A], right: &[B], function: impl Fn(A, B) -> O) -> Vec<O> {
    zip_with(isa(), left, right, function)
}

/// [`zip`] at a given level.
#[inline]
pub fn zip_with<A: Copy, B: Copy, O>(isa: Isa, left: &[A], right: &[B], function: impl Fn(A, B) -> O) -> Vec<O> {
    assert_eq!(left.len(), right.len(), "as many values on both sides");
    let mut out = Vec::with_capacity(left.len());
    isa.write(
        out.spare_capacity_mut(),
        #[inline(always)]
        move |room| {
            for (into, (a, b)) in room.iter_mut().zip(left.iter().zip(right)) {
                into.write(function(*a, *b));
            }
        },
    );
    // SAFETY: the loop wrote one element for each value.
    unsafe { out.set_len(left.len()) };
    out
}

/// Replaces each value by its function.
#[inline]
pub fn update<T: Copy>(values: &mut [T], function: impl Fn(T) -> T) {
    update_by(values, &vec![(); values.len()], move |value, ()| function(value));
}

/// Replaces each value by the function of it and of the other one at its position.
#[inline]
pub fn update_by<T: Copy, B: Copy>(values: &mut [T], others: &[B], function: impl Fn(T, B) -> T) {
    update_by_with(isa(), values, others, function);
}

/// [`update_by`] at a given level.
#[inline]
pub fn update_by_with<T: Copy, B: Copy>(isa: Isa, values: &mut [T], others: &[B], function: impl Fn(T, B) -> T) {
    assert_eq!(values.len(), others.len(), "as many values on both sides");
    isa.write(
        values,
        #[inline(always)]
        move |values| {
            for (value, other) in values.iter_mut().zip(others) {
                *value = function(*value, *other);
            }
        },
    );
}

/// Folds all values, without an early exit.
#[inline]
pub fn fold<T: Copy, O>(values: &[T], start: O, function: impl Fn(O, T) -> O) -> O {
    isa().run(
        #[inline(always)]
        move || {
            let mut result = start;
            for value in values {
                result = function(result, *value);
            }
            result
        },
    )
}

/// The smallest and the largest value.
pub fn extremes<T: Copy + Ord>(values: &[T]) -> Option<(T, T)> {
    let first = *values.first()?;
    Some(fold(values, (first, first), |(low, high), value| (low.min(value), high.max(value))))
}

/// `value as f64 / divisor` of integers none of which is further from zero than `most`.
pub fn to_floats(values: &[i64], most: i128, divisor: f64) -> Vec<f64> {
    // A small integer becomes the low bits of 2^52 + 2^51: two additions, which vectorize at every level.
    const BIAS: f64 = (3u64 << 51) as f64;
    let small = |value| f64::from_bits(BIAS.to_bits().wrapping_add_signed(value)) - BIAS;
    match most < 1 << 51 {
        true if divisor == 1.0 => map(values, small),
        true => map(values, |value| small(value) / divisor),
        false => map(values, |value| value as f64 / divisor),
    }
}

/// Writes the mask of the values that pass; words behind them become 0.
#[inline]
pub fn test<T: Copy>(values: &[T], mask: &mut [u64], passes: impl Fn(T) -> bool) {
    test_pairs(values, values, mask, move |value, _| passes(value));
}

/// Writes the mask of the pairs that pass; words behind them become 0.
#[inline]
pub fn test_pairs<A: Copy, B: Copy>(left: &[A], right: &[B], mask: &mut [u64], passes: impl Fn(A, B) -> bool) {
    test_pairs_with(isa(), left, right, mask, passes);
}

/// [`test_pairs`] at a given level.
#[inline]
pub fn test_pairs_with<A: Copy, B: Copy>(isa: Isa, left: &[A], right: &[B], mask: &mut [u64], passes: impl Fn(A, B) -> bool) {
    const CHUNK: usize = 512;
    assert_eq!(left.len(), right.len(), "as many values on both sides");
    let (mask, behind) = mask.split_at_mut(words(left.len()));
    behind.fill(0);
    let mut flags = [0u8; CHUNK];
    for ((left, right), mask) in left.chunks(CHUNK).zip(right.chunks(CHUNK)).zip(mask.chunks_mut(CHUNK / 64)) {
        isa.write(
            &mut flags,
            #[inline(always)]
            |flags| {
                for (flag, (a, b)) in flags.iter_mut().zip(left.iter().zip(right)) {
                    *flag = u8::from(passes(*a, *b));
                }
            },
        );
        flags[left.len()..].fill(0);
        pack_flags(isa, &flags, mask);
    }
}

/// Bytes that are 0 or 1 as bits.
fn pack_flags(isa: Isa, flags: &[u8], mask: &mut [u64]) {
    run_level!(isa, level => {
        for (word, flags) in mask.iter_mut().zip(flags.as_chunks::<64>().0) {
            *word = level.in_range(flags, 1, 0);
        }
    });
}

/// What the rows of a mask get.
#[derive(Clone, Copy, Debug)]
pub enum Replacement<'a, T> {
    /// The same value.
    One(T),
    /// Each the value at its position.
    Each(&'a [T]),
}

/// The values, with those of the rows of `mask` replaced.
pub fn blend<T: Copy>(values: &[T], mask: &[u64], replacement: Replacement<'_, T>) -> Vec<T> {
    blend_with(isa(), values, mask, replacement)
}

/// [`blend`] at a given level.
pub fn blend_with<T: Copy>(isa: Isa, values: &[T], mask: &[u64], replacement: Replacement<'_, T>) -> Vec<T> {
    let flags = flags_of(mask, values.len());
    match replacement {
        Replacement::One(one) => zip_with(isa, values, &flags, move |value, flag| select_unpredictable(flag != 0, one, value)),
        Replacement::Each(others) => {
            let mut out = values.to_vec();
            assert_eq!(values.len(), others.len(), "as many values on both sides");
            isa.write(
                &mut out,
                #[inline(always)]
                |out| {
                    for ((value, other), flag) in out.iter_mut().zip(others).zip(&flags) {
                        *value = select_unpredictable(*flag != 0, *other, *value);
                    }
                },
            );
            out
        }
    }
}

/// The bits of a mask as bytes that are 0 or 1.
pub fn flags_of(mask: &[u64], rows: usize) -> Vec<u8> {
    /// The bytes of each eight bits.
    static SPREAD: [[u8; 8]; 256] = {
        let mut table = [[0; 8]; 256];
        let mut at = 0;
        while at < 256 * 8 {
            table[at / 8][at % 8] = ((at / 8) >> (at % 8) & 1) as u8;
            at += 1;
        }
        table
    };
    let of_word = |word: &u64| word.to_le_bytes().map(|byte| SPREAD[usize::from(byte)]);
    let mut flags = mask[..words(rows)].iter().map(of_word).collect::<Vec<_>>().into_flattened().into_flattened();
    flags.truncate(rows);
    flags
}
