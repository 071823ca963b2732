//! Set membership of ascending values, such as the join keys of a table in key order.
//!
//! The 64 values of a mask word reach only a short stretch of the set, which starts at the first of them and fits registers.

use std::mem::MaybeUninit;

use super::lookup::{Lookup, STEP_WORDS, TABLE_WORDS};
use super::members::{Aligned, Block, WORDS};
use crate::compare::bits::run_level;
use crate::isa::Isa;
use crate::prefetch;

/// How many words ahead the set is prefetched.
const AHEAD: usize = 96;

/// As [`super::in_packed`]. Declines near the ends of the set, and if a value is below the first of its word or far above it.
#[inline]
pub(super) fn retain(isa: Isa, block: Block<'_>, offset: i64, set: &[u64], mask: &mut [u64; WORDS]) -> bool {
    // With 16 bits, a negative distance could not be told from a positive one.
    let Some(first) = usize::try_from(offset >> 6).ok().filter(|_| (9..16).contains(&block.width)) else { return false };
    let Some(set) = set.get(first..).and_then(|rest| rest.get(..(1 << block.width) / 64 + TABLE_WORDS)) else { return false };
    run_level!(isa, level => { level.has_shuffles() && look_up(level, block, offset as u16 % 64, set, mask) })
}

#[inline(always)]
fn look_up(level: impl Lookup, block: Block<'_>, offset: u16, set: &[u64], mask: &mut [u64; WORDS]) -> bool {
    let mut rows = Aligned([MaybeUninit::<[u16; 64]>::uninit(); WORDS]);
    let (mut firsts, mut reach) = ([0u16; WORDS], [0u16; 16]);
    for (word, (row, first)) in rows.0.iter_mut().zip(&mut firsts).enumerate() {
        let mut values = block.word::<u16>(level, word);
        *first = (values[0] + offset) & !63;
        let start = first.wrapping_sub(offset);
        for part in values.as_chunks_mut::<16>().0 {
            for (value, reach) in part.iter_mut().zip(&mut reach) {
                *value = value.wrapping_sub(start);
                *reach = (*reach).max(*value);
            }
        }
        row.write(values);
        if word == 0 && steps(reach).is_none() {
            return false;
        }
    }
    let Some(steps) = steps(reach) else { return false };
    for (into, (row, first)) in mask.iter_mut().zip(rows.0.iter().zip(&firsts)) {
        // SAFETY: the first loop wrote all rows.
        let (row, table) = (unsafe { row.assume_init_ref() }, &set[usize::from(first / 64)..]);
        prefetch::address(table.as_ptr().wrapping_add(AHEAD));
        *into &= if steps == 1 {
            level.in_step(row, &table.as_chunks().0[0])
        } else {
            level.in_table(row, 0, &table.as_chunks().0[..steps])
        };
    }
    true
}

/// The steps of a table that covers these distances.
#[inline(always)]
fn steps(reach: [u16; 16]) -> Option<usize> {
    let words = usize::from(reach.into_iter().fold(0, u16::max)) / 64;
    (words < TABLE_WORDS).then_some(words / STEP_WORDS + 1)
}

#[cfg(test)]
mod tests {
    use super::super::{BLOCK, pack, width_of};
    use super::*;
    use crate::mask::window;

    #[test]
    fn ascending_blocks_are_taken_and_others_declined() {
        let set: Vec<u64> = (1..700u64).map(|word| word.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(word as u32)).collect();
        for (quarters, outlier) in [1, 4, 12, 13, 16, 40, 108].into_iter().flat_map(|step| [(step, false), (step, true)]) {
            let mut values: Vec<u64> = (1..=BLOCK as u64).map(|row| row * quarters / 4).collect();
            values[900] *= u64::from(!outlier);
            let (width, mut packed) = (width_of(values[BLOCK - 1]), vec![]);
            pack(&values, width, &mut packed);
            for (isa, offset) in Isa::available().flat_map(|isa| [0, 63, 1001].map(|offset| (isa, offset))) {
                let mut mask = [!4; WORDS];
                let is_taken = retain(isa, Block { packed: &packed, width }, offset, &set, &mut mask);
                assert_eq!(is_taken, !outlier && run_level!(isa, level => { level.has_shuffles() }), "{quarters}");
                for (row, value) in (0..).zip(&values) {
                    let stays = row % 64 != 2 && (!is_taken || window(&set, value.cast_signed() + offset) & 1 == 1);
                    assert_eq!(window(&mask, row) & 1 == 1, stays, "{quarters}, {offset}, row {row}");
                }
            }
        }
    }
}
