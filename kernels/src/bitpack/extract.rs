//! Extracts scattered values of many blocks, of up to 32 bits.
//!
//! Offsets and shifts are computed in vector registers. The loads are a loop of their own, so short that many cache misses overlap.

use std::hint::black_box;

use super::BLOCK;
use super::blocks::Blocks;

/// Values per call.
pub(super) const CHUNK: usize = 64;

/// Where a value is in its block.
struct Place {
    lane_bits: u32,
    /// The first bit of its lane within a row of 128 bytes.
    lane: u32,
    /// The row with its first bit.
    row: u32,
    shift: u32,
}

impl Place {
    #[inline(always)]
    fn of(index: u32, width: u32) -> Place {
        let log = 3 + u32::from(width > 8) + u32::from(width > 16);
        let (unpacked, lane_bits) = ((index % BLOCK as u32) << log, 1 << log);
        let bit = (unpacked / 1024).wrapping_mul(width);
        Place { lane_bits, lane: unpacked % 1024, row: bit >> log, shift: bit & (lane_bits - 1) }
    }
}

/// The packed values of some rows, and the bases of their blocks.
#[repr(align(64))]
pub(super) struct Extracted {
    pub values: [u32; CHUNK],
    pub bases: [u64; CHUNK],
    widths: [u32; CHUNK],
    continued: [u32; CHUNK],
}

impl Extracted {
    pub fn new() -> Extracted {
        Extracted { values: [0; CHUNK], bases: [0; CHUNK], widths: [0; CHUNK], continued: [0; CHUNK] }
    }

    /// Reads up to [`CHUNK`] rows of blocks that are [`Blocks::is_narrow`].
    #[inline(never)]
    pub fn fill(&mut self, blocks: &Blocks<'_>, rows: &[u32]) {
        blocks.isa.write(
            std::slice::from_mut(self),
            #[inline(always)]
            |this| this[0].passes(*blocks, &rows[..rows.len().min(CHUNK)]),
        );
    }

    #[inline(always)]
    fn passes(&mut self, blocks: Blocks<'_>, rows: &[u32]) {
        let words = blocks.data.as_chunks::<4>().0;
        let Some(last) = words.len().checked_sub(1).map(|last| last.min(u32::MAX as usize) as u32) else { return };
        for (at, row) in rows.iter().enumerate() {
            let block = blocks.blocks[*row as usize / BLOCK];
            (self.bases[at], self.widths[at], self.values[at]) = (block.base, block.width.into(), block.before);
        }
        for (at, row) in rows.iter().enumerate() {
            let Place { lane_bits, lane, row, shift } = Place::of(*row, self.widths[at]);
            let word = (self.values[at] + row) * 32 + lane / 32;
            // A block of width 0 has no bytes, and may be the last.
            self.values[at] = word.min(last);
            self.continued[at] = (word + if shift + self.widths[at] > lane_bits { 32 } else { 0 }).min(last);
        }
        black_box(&mut *self);
        for at in 0..rows.len() {
            for word in [&mut self.values[at], &mut self.continued[at]] {
                // SAFETY: the previous loop wrote a word number of at most `last`.
                *word = u32::from_le_bytes(unsafe { *words.get_unchecked(*word as usize) });
            }
        }
        for (at, row) in rows.iter().enumerate() {
            let Place { lane_bits, lane, shift, .. } = Place::of(*row, self.widths[at]);
            let first = self.values[at] >> ((lane + shift) % 32) & !u32::MAX.unbounded_shl(lane_bits - shift);
            let second = (self.continued[at] >> (lane % 32)).unbounded_shl(lane_bits - shift);
            self.values[at] = (first | second) & !u32::MAX.unbounded_shl(self.widths[at]);
        }
    }
}
