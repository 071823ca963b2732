//! Unsigned integers in packed blocks of 1024, each block with a base and a width of its own: what most encodings are made of.
//!
//! ```text
//! packed = bases:[u64; blocks] widths:[u8; blocks] blocks of 128*width bytes each      blocks = ceil(rows/1024)
//! ```
//! Value = base + packed value. The last block is filled up with zeros. The layout of a packed block is the kernels'.

use std::ops::Range;

use arrow::buffer::Buffer;

use super::layout::Reader;
use super::width::{PACKED, WORDS, width_max};
use crate::disk::paged::Section;
use stoa_kernels::bitpack::{self, Blocks, Directory, packed_block_bytes};
use stoa_kernels::{elementwise, probe};

/// Packed blocks, checked.
#[derive(Debug)]
pub(super) struct PackedBlocks {
    directory: Directory,
    data: Buffer,
}

/// The base and width that a block gets.
fn frame(values: &[u64], rebase: bool) -> (u64, u8) {
    let (min, max) = values.iter().fold((u64::MAX, 0), |(min, max), &v| (min.min(v), max.max(v)));
    let base = if rebase { min } else { 0 };
    (base, bitpack::width_of(max - base) as u8)
}

/// Bytes that [`write`] takes.
pub(super) fn size(values: &[u64], rebase: bool) -> usize {
    values.chunks(PACKED).map(|block| 9 + packed_block_bytes(frame(block, rebase).1.into())).sum()
}

/// Writes values; without `rebase` every base is 0.
pub(super) fn write(values: &[u64], rebase: bool, out: &mut Vec<u8>) {
    let frames: Vec<(u64, u8)> = values.chunks(PACKED).map(|block| frame(block, rebase)).collect();
    frames.iter().for_each(|(base, _)| out.extend(base.to_le_bytes()));
    frames.iter().for_each(|(_, width)| out.push(*width));
    let mut shifted = [0; PACKED];
    for (block, (base, width)) in values.chunks(PACKED).zip(frames) {
        for (to, from) in shifted.iter_mut().zip(block) {
            *to = from - base;
        }
        bitpack::pack(&shifted[..block.len()], width.into(), out);
    }
}

impl PackedBlocks {
    /// Reads and checks the section of `rows` values.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Self, String> {
        let blocks = rows.div_ceil(PACKED);
        let bases = reader.u64s(blocks)?;
        let widths = reader.take(blocks)?.to_vec();
        if let Some(width) = widths.iter().find(|w| **w > 64) {
            return Err(format!("invalid bit width {width}"));
        }
        let directory = Directory::new(&bases, &widths).ok_or("too many packed blocks")?;
        Ok(PackedBlocks { data: reader.bulk(directory.bytes())?, directory })
    }

    /// Loads the blocks of a non-empty range of values.
    pub(super) fn load(&self, source: &Section, values: Range<usize>) -> Result<(), String> {
        let start = |block: usize| self.directory.blocks().get(block).map_or(self.data.len(), |block| block.start());
        source.load(&self.data[start(values.start / PACKED)..start(values.end.div_ceil(PACKED))])
    }

    /// For ascending values: the last block whose base does not exceed a value, or else the first.
    pub(super) fn block_of(&self, value: u64) -> usize {
        self.directory.blocks().partition_point(|block| block.base <= value).saturating_sub(1)
    }

    /// The kernels for many blocks.
    #[inline]
    pub(super) fn reader(&self) -> Blocks<'_> {
        self.directory.over(&self.data)
    }

    /// Blocks.
    pub(super) fn blocks(&self) -> usize {
        self.directory.blocks().len()
    }

    /// Smallest and largest width, as text.
    pub(super) fn describe(&self) -> String {
        let (min, max) =
            self.directory.blocks().iter().map(|block| block.width).fold((64, 0), |(min, max), w| (w.min(min), w.max(max)));
        if min >= max { format!("{max} bits") } else { format!("{min}..{max} bits") }
    }

    /// The base of a block.
    #[inline]
    pub(super) fn base(&self, block: usize) -> u64 {
        self.directory.blocks()[block].base
    }

    /// The width of a block.
    #[inline]
    pub(super) fn width(&self, block: usize) -> u8 {
        self.directory.blocks()[block].width
    }

    /// No value of a block is above this.
    #[inline]
    pub(super) fn max(&self, block: usize) -> u64 {
        self.base(block).saturating_add(width_max(self.width(block)))
    }

    /// The packed bytes of a block.
    #[inline]
    pub(super) fn packed(&self, block: usize) -> &[u8] {
        &self.data[self.directory.blocks()[block].start()..][..packed_block_bytes(self.width(block).into())]
    }

    /// One value.
    #[inline]
    pub(super) fn get(&self, block: usize, i: usize) -> u64 {
        self.base(block).wrapping_add(bitpack::get(self.packed(block), self.width(block).into(), i))
    }

    /// All values of a block.
    pub(super) fn decode(&self, block: usize, out: &mut [u64; PACKED]) {
        bitpack::unpack_u64(self.packed(block), self.width(block).into(), out);
        let base = self.base(block);
        if base != 0 {
            elementwise::update(out, |v| v.wrapping_add(base));
        }
    }

    /// All values of a block, plus a base.
    pub(super) fn decode_i64(&self, block: usize, base: i64, out: &mut [i64; PACKED]) {
        bitpack::unpack_i64(self.packed(block), self.width(block).into(), base.wrapping_add(self.base(block) as i64), out);
    }

    /// All values of a block, plus a base, truncated.
    pub(super) fn decode_i32(&self, block: usize, base: i32, out: &mut [i32; PACKED]) {
        let width = self.width(block);
        if width <= 32 {
            return bitpack::unpack_i32(self.packed(block), width.into(), base.wrapping_add(self.base(block) as i32), out);
        }
        let mut wide = [0; PACKED];
        self.decode_i64(block, i64::from(base), &mut wide);
        out.iter_mut().zip(wide).for_each(|(to, from)| *to = from as i32);
    }

    /// Which values of a block are within inclusive bounds.
    pub(super) fn range(&self, block: usize, low: u64, high: u64, out: &mut [u64; WORDS]) {
        let (base, max) = (self.base(block), self.max(block));
        if low > high || high < base || low > max {
            *out = [0; WORDS];
        } else if low <= base && high >= max {
            *out = [u64::MAX; WORDS];
        } else {
            let width = self.width(block);
            let high = (high - base).min(width_max(width));
            bitpack::compare_packed(self.packed(block), width.into(), low.saturating_sub(base), high, out);
        }
    }

    /// Clears the bits of the values of a block that are not in a set, whose first bit stands for the value `first`.
    pub(super) fn probe(&self, block: usize, first: i128, set: &[u64], mask: &mut [u64; WORDS]) {
        if let Ok(offset) = i64::try_from(i128::from(self.base(block)) - first)
            && set.len() < probe::MOST_WORDS
        {
            return bitpack::in_packed(self.packed(block), self.width(block).into(), offset, set, mask);
        }
        let (mut values, before) = ([0; PACKED], *mask);
        self.decode(block, &mut values);
        let has = |place: usize| set.get(place / 64).is_some_and(|word| word >> (place % 64) & 1 == 1);
        elementwise::test(&values, mask, |value| usize::try_from(i128::from(value) - first).is_ok_and(has));
        mask.iter_mut().zip(before).for_each(|(word, before)| *word &= before);
    }
}
