//! Extracts scattered values of many blocks.
//!
//! Nearly every value is a cache miss. Each step prefetches a later row, so memory stays busy while values are shifted and masked.

use std::mem::MaybeUninit;

use super::BLOCK;
use super::blocks::Blocks;
use super::gather::{value, words_of};
use super::lane::{Lane, LaneType};
use super::read::Affine;
use crate::prefetch;

/// The prefetch distance, in selected rows.
const AHEAD: usize = 20;

impl Blocks<'_> {
    /// Fills `out` with the values of the leading picks. `continues` says that the previous call prefetched the first ones.
    #[inline(never)]
    pub(super) fn extract<O: Lane>(self, picks: &[u32], map: Affine, continues: bool, out: &mut [MaybeUninit<O>]) {
        self.isa.write(
            out,
            #[inline(always)]
            move |out| {
                let mut done = 0;
                while done < out.len() {
                    let (picks, out, is_cold) = (&picks[done..], &mut out[done..], done == 0 && !continues);
                    let block = self.blocks[picks[0] as usize / BLOCK];
                    done += match LaneType::of(block.width.into()) {
                        LaneType::None => {
                            out[0].write(map.of(block.base));
                            1
                        }
                        LaneType::U8 => self.extract_lanes::<u8, O>(picks, map, is_cold, out),
                        LaneType::U16 => self.extract_lanes::<u16, O>(picks, map, is_cold, out),
                        LaneType::U32 => self.extract_lanes::<u32, O>(picks, map, is_cold, out),
                        LaneType::U64 => self.extract_lanes::<u64, O>(picks, map, is_cold, out),
                    };
                }
            },
        );
    }

    /// Stops at a block with another lane type. Returns the number of values written.
    #[inline(always)]
    fn extract_lanes<T: Lane, O: Lane>(self, picks: &[u32], map: Affine, is_cold: bool, out: &mut [MaybeUninit<O>]) -> usize {
        if is_cold {
            picks.iter().take(AHEAD).for_each(|pick| self.prefetch::<T>(*pick as usize));
        }
        let widths = if T::BITS == 8 { 1 } else { T::BITS / 2 + 1 }..=T::BITS;
        for (at, (pick, into)) in picks[..out.len()].iter().zip(&mut *out).enumerate() {
            if let Some(later) = picks.get(at + AHEAD) {
                self.prefetch::<T>(*later as usize);
            }
            let block = self.blocks[*pick as usize / BLOCK];
            if !widths.contains(&block.width.into()) {
                return at;
            }
            // SAFETY: the block is whole, and its width belongs to the lane type.
            let packed = unsafe { value::<T>(self.packed(block), block.width.into(), *pick as usize) };
            into.write(map.of(block.base.wrapping_add(packed)));
        }
        out.len()
    }

    /// For a block with another lane type, this fetches a wrong line.
    #[inline(always)]
    fn prefetch<T: Lane>(self, row: usize) {
        let block = self.blocks[row / BLOCK];
        for word in words_of::<T>(block.width.into(), row) {
            prefetch::address(self.packed(block).cast::<T>().wrapping_add(word));
        }
    }
}
