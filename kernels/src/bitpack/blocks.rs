//! A sequence of packed blocks, each with its own base and width. Its kernels dispatch once for many blocks.

use super::lane::LaneType;
use super::word::retain;
use super::{BLOCK, packed_block_bytes};
use crate::compare::bits::run_level;
use crate::isa::{Isa, isa};

/// The location and frame of reference of a block.
#[derive(Clone, Copy, Debug)]
pub struct Block {
    /// Added to each packed value.
    pub base: u64,
    /// Bits per packed value.
    pub width: u8,
    /// The sum of the widths of the preceding blocks.
    pub(super) before: u32,
}

impl Block {
    /// The offset of its bytes.
    #[inline]
    pub fn start(&self) -> usize {
        packed_block_bytes(self.before as usize)
    }

    /// The largest packed value of its width.
    #[inline]
    pub fn span(&self) -> u64 {
        !u64::MAX.unbounded_shl(self.width.into())
    }
}

/// The layout of consecutive blocks.
#[derive(Debug)]
pub struct Directory {
    blocks: Vec<Block>,
    bytes: usize,
}

impl Directory {
    /// The layout for these bases and widths; `None` if a width exceeds 64 or the total size overflows.
    pub fn new(bases: &[u64], widths: &[u8]) -> Option<Directory> {
        let (mut blocks, mut before) = (Vec::with_capacity(widths.len()), 0u32);
        for (&base, &width) in bases.iter().zip(widths) {
            blocks.push(Block { base, width, before });
            before = before.checked_add(width.into()).filter(|_| width <= 64)?;
        }
        Some(Directory { blocks, bytes: (before as usize).checked_mul(packed_block_bytes(1))? })
    }

    /// The blocks.
    #[inline]
    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// The total size of the blocks.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// A reader of the blocks in `data`.
    #[inline]
    pub fn over<'a>(&'a self, data: &'a [u8]) -> Blocks<'a> {
        self.over_with(isa(), data)
    }

    /// [`Directory::over`] at a given level.
    #[inline]
    pub fn over_with<'a>(&'a self, isa: Isa, data: &'a [u8]) -> Blocks<'a> {
        assert!(data.len() >= self.bytes, "packed blocks too short");
        Blocks { isa: isa.usable(), blocks: &self.blocks, data }
    }
}

/// Packed blocks with their bytes. Every block is within the bytes and at most 64 bits wide, and the CPU has the level.
#[derive(Clone, Copy)]
pub struct Blocks<'a> {
    pub(super) isa: Isa,
    pub(super) blocks: &'a [Block],
    pub(super) data: &'a [u8],
}

impl Blocks<'_> {
    /// The bytes of one of the blocks.
    #[inline(always)]
    pub(super) fn packed(&self, block: Block) -> *const u8 {
        self.data.as_ptr().wrapping_add(block.start())
    }

    /// Keeps the rows whose values are in `low..=high`, or with `negated` the others. The mask starts at `first_block`.
    /// Blocks without a selected row are not read.
    pub fn retain_range(self, first_block: usize, (low, high): (u64, u64), negated: bool, mask: &mut [u64]) {
        let blocks = &self.blocks[first_block..][..mask.len().div_ceil(BLOCK / 64)];
        let flip = if negated { u64::MAX } else { 0 };
        run_level!(self.isa, level => {
            for (&block, mask) in blocks.iter().zip(mask.chunks_mut(BLOCK / 64)) {
                let (from, to) = (low.saturating_sub(block.base), high.wrapping_sub(block.base).min(block.span()));
                let is_disjoint = low > high || high < block.base || from > to;
                if is_disjoint || to - from == block.span() {
                    if is_disjoint != negated {
                        mask.fill(0);
                    }
                } else if crate::mask::any(mask) {
                    let (packed, width) = (self.packed(block), usize::from(block.width));
                    // SAFETY: the block is whole, the lane type is that of its width, and the mask has at most its words.
                    unsafe {
                        match LaneType::of(width) {
                            LaneType::None => {}
                            LaneType::U8 => retain::<u8>(level, packed, width, (from, to), flip, mask),
                            LaneType::U16 => retain::<u16>(level, packed, width, (from, to), flip, mask),
                            LaneType::U32 => retain::<u32>(level, packed, width, (from, to), flip, mask),
                            LaneType::U64 => retain::<u64>(level, packed, width, (from, to), flip, mask),
                        }
                    }
                }
            }
        });
    }
}
