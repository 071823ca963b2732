//! Compares two packed columns by their wrapping difference. Blocks with the lanes of that difference never leave the registers.

use std::mem::MaybeUninit;

use super::BLOCK;
use super::blocks::{Block, Blocks};
use super::lane::Lane;
use super::members::{Aligned, WORDS};
use super::read::Affine;
use super::word::unpack_word;
use crate::compare::bits::{Bits, Level, run_level};

/// Packed blocks, and the function that gives their values.
type Operand<'a> = (Blocks<'a>, Affine);

/// Keeps the rows where `left - right`, truncated to `bytes` bytes (2, 4 or 8), is in the inclusive range, which is not empty.
/// The mask starts at `first_block`.
pub fn retain_difference(columns: [Operand<'_>; 2], bytes: usize, range: (u64, u64), first_block: usize, mask: &mut [u64]) {
    match bytes {
        2 => retain::<u16>(columns, range, first_block, mask),
        4 => retain::<u32>(columns, range, first_block, mask),
        _ => retain::<u64>(columns, range, first_block, mask),
    }
}

fn retain<T: Lane + Bits>([(left, f), (right, g)]: [Operand<'_>; 2], (low, high): (u64, u64), first: usize, mask: &mut [u64]) {
    let is_native = |block: Block, map: Affine| map.factor == 1 && (T::BITS / 2 + 1..=T::BITS).contains(&block.width.into());
    run_level!(left.isa, level => {
        let span = T::truncate(high - low);
        for (at, mask) in (first..).zip(mask.chunks_mut(WORDS)).filter(|(_, mask)| crate::mask::any(mask)) {
            let (a, b) = (left.blocks[at], right.blocks[at]);
            let (f, g) = (f.within(a), g.within(b));
            if is_native(a, f) && is_native(b, g) {
                let (low, packed) = (T::truncate(low.wrapping_sub(f.base).wrapping_add(g.base)), [left.packed(a), right.packed(b)]);
                for (word, into) in mask.iter_mut().enumerate() {
                    let [mut x, mut y] = [[T::default(); 64]; 2];
                    // SAFETY: the blocks are whole and have these lanes, and the token proves the level.
                    unsafe {
                        unpack_word(level.isa(), packed[0], a.width.into(), word, &mut x);
                        unpack_word(level.isa(), packed[1], b.width.into(), word, &mut y);
                    }
                    *into &= level.in_range(&subtract(x, &y), low, span);
                }
                continue;
            }
            let mut decoded = Aligned([[MaybeUninit::<T>::uninit(); BLOCK]; 2]);
            left.decode(a, f, &mut decoded.0[0]);
            right.decode(b, g, &mut decoded.0[1]);
            // SAFETY: the layouts are equal, and `decode` wrote every value.
            let [x, y] = unsafe { &*decoded.0.as_ptr().cast::<[[[T; 64]; WORDS]; 2]>() };
            for (into, (x, y)) in mask.iter_mut().zip(x.iter().zip(y)) {
                *into &= level.in_range(&subtract(*x, y), T::truncate(low), span);
            }
        }
    });
}

#[inline(always)]
fn subtract<T: Lane>(mut left: [T; 64], right: &[T; 64]) -> [T; 64] {
    for (left, right) in left.iter_mut().zip(right) {
        *left = T::truncate((*left).into().wrapping_sub((*right).into()));
    }
    left
}
