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
    let words = &mut mask[..pairs / 64];
    let done = match width {
        1 => whole_words(isa, values, words, u8::from_ne_bytes),
        2 => whole_words(isa, values, words, u16::from_ne_bytes),
        4 => whole_words(isa, values, words, u32::from_ne_bytes),
        8 => whole_words(isa, values, words, u64::from_ne_bytes),
        _ => 0,
    };
    for row in done..pairs {
        let (own, next) = values[row * width..][..2 * width].split_at(width);
        mask[row / 64] |= u64::from(own != next) << (row % 64);
    }
}

/// Marks all rows of `mask`, and returns their number.
fn whole_words<T, const N: usize>(isa: Isa, values: &[u8], mask: &mut [u64], load: impl Fn([u8; N]) -> T) -> usize
where
    T: Bits + Default + BitXor<Output = T>,
{
    let values = values.as_chunks::<N>().0;
    run_level!(isa, level => {
        for (at, word) in mask.iter_mut().enumerate() {
            let (values, mut differences) = (&values[at * 64..][..65], [T::default(); 64]);
            for (row, difference) in differences.iter_mut().enumerate() {
                *difference = load(values[row]) ^ load(values[row + 1]);
            }
            *word |= !level.in_range(&differences, T::default(), T::default());
        }
    });
    mask.len() * 64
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
