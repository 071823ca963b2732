//! Finds the rows whose value differs from the next one. These end the runs of equal keys.

use std::ops::BitXor;

use crate::compare::bits::{Bits, Level, run_level};
use crate::isa::{Isa, isa};

/// Sets bit `i` of `mask` if values `i` and `i + 1` differ, and keeps the other bits. A value has `width` bytes.
pub fn mark_changes(values: &[u8], width: usize, mask: &mut [u64]) {
    mark_changes_with(isa(), values, width, mask);
}

/// [`mark_changes`] at a given level.
pub fn mark_changes_with(isa: Isa, values: &[u8], width: usize, mask: &mut [u64]) {
    let pairs = (values.len() / width).saturating_sub(1);
    match (width, pairs) {
        (1, 64..) => by_words(isa, values, mask, u8::from_ne_bytes),
        (2, 64..) => by_words(isa, values, mask, u16::from_ne_bytes),
        (4, 64..) => by_words(isa, values, mask, u32::from_ne_bytes),
        (8, 64..) => by_words(isa, values, mask, u64::from_ne_bytes),
        _ => {
            for row in 0..pairs {
                let (own, next) = values[row * width..][..2 * width].split_at(width);
                mask[row / 64] |= u64::from(own != next) << (row % 64);
            }
        }
    }
}

/// Compares 64 pairs at a time. The last ones overlap those before, so there must be that many.
fn by_words<T, const N: usize>(isa: Isa, values: &[u8], mask: &mut [u64], load: impl Fn([u8; N]) -> T)
where
    T: Bits + Default + BitXor<Output = T>,
{
    let values = values.as_chunks::<N>().0;
    let pairs = values.len() - 1;
    run_level!(isa, level => {
        for (at, word) in mask[..pairs.div_ceil(64)].iter_mut().enumerate() {
            let first = (at * 64).min(pairs - 64);
            let (values, mut differences) = (&values[first..][..65], [T::default(); 64]);
            for (row, difference) in differences.iter_mut().enumerate() {
                *difference = load(values[row]) ^ load(values[row + 1]);
            }
            *word |= !level.in_range(&differences, T::default(), T::default()) >> (at * 64 - first);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::hash_one;

    #[test]
    fn every_byte_can_end_a_run() {
        for (isa, width) in Isa::available().flat_map(|isa| [1, 2, 4, 8, 16].map(|width| (isa, width))) {
            for rows in [0, 1, 2, 64, 65, 66, 129, 700] {
                let byte = |at: usize| u8::from(hash_one(at as u64, 1).is_multiple_of(4 * width as u64)) << (at % 8);
                let values: Vec<u8> = (0..rows * width).map(byte).collect();
                let (mut mask, mut expected) = ([2; 11], [2; 11]);
                for (row, (own, next)) in values.chunks(width).zip(values.chunks(width).skip(1)).enumerate() {
                    expected[row / 64] |= u64::from(own != next) << (row % 64);
                }
                mark_changes_with(isa, &values, width, &mut mask);
                assert_eq!(mask, expected, "{isa:?} {width} {rows}");
            }
        }
    }
}
