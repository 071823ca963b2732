//! Unsigned integers in packed blocks of 1024, each block with a base and a width of its own: what most encodings are made of.
//!
//! ```text
//! packed = bases:[u64; blocks] widths:[u8; blocks] blocks of 128*width bytes each      blocks = ceil(rows/1024)
//! ```
//! Value = base + packed value. The last block is filled up with zeros. The layout of a packed block is the kernels'.
//! If the first width has its high bit set, [`super::chunks`] take the place of the blocks.

use std::ops::Range;

use arrow::buffer::Buffer;

use super::chunks::Chunks;
use super::layout::{Part, Reader};
use super::span::spans;
use super::width::{PACKED, WORDS, width_max};
use crate::disk::paged::Section;
use stoa_kernels::bitpack::{self, Affine, Block, Blocks, Directory, Output, packed_block_bytes};
use stoa_kernels::{elementwise, mask, probe};

/// Marks a cascaded section in its first width.
const CASCADED: u8 = 0x80;

/// Packed blocks, checked.
#[derive(Debug)]
pub(super) struct PackedBlocks {
    directory: Directory,
    data: Data,
}

#[derive(Debug)]
enum Data {
    InPlace(Buffer),
    Cascaded(Box<Chunks>),
}

/// The base and width that a block gets.
fn frame(values: &[u64], rebase: bool) -> (u64, u8) {
    // Without a base, the union of all bits has the width of the maximum.
    let (base, max) = match rebase {
        true => elementwise::extremes(values).unwrap_or_default(),
        false => (0, elementwise::fold(values, 0, |bits, value| bits | value)),
    };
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
        reader.note(Part::Packed { values: rows });
        let blocks = rows.div_ceil(PACKED);
        let bases = reader.u64s(blocks)?;
        let mut widths = reader.take(blocks)?.to_vec();
        let is_cascaded = widths.first().is_some_and(|first| first & CASCADED != 0);
        if is_cascaded {
            widths[0] &= !CASCADED;
        }
        if let Some(width) = widths.iter().find(|w| **w > 64) {
            return Err(format!("invalid bit width {width}"));
        }
        let directory = Directory::new(&bases, &widths).ok_or("too many packed blocks")?;
        if !is_cascaded {
            return Ok(PackedBlocks { data: Data::InPlace(reader.bulk(directory.bytes())?), directory });
        }
        let chunks = Chunks::open(reader, rows)?;
        if !reader.is_lazy() {
            chunks.load(directory.blocks(), 0..rows)?;
        }
        Ok(PackedBlocks { data: Data::Cascaded(Box::new(chunks)), directory })
    }

    /// Writes the section with these chunks in the place of its blocks.
    pub(super) fn write_cascaded(&self, chunks: &[u8], out: &mut Vec<u8>) {
        out.extend(self.frames().iter().flat_map(|block| block.base.to_le_bytes()));
        out.extend(self.frames().iter().enumerate().map(|(at, block)| block.width | if at == 0 { CASCADED } else { 0 }));
        out.extend_from_slice(chunks);
    }

    /// Loads the blocks of a non-empty range of values.
    pub(super) fn load(&self, source: &Section, values: Range<usize>) -> Result<(), String> {
        let start = |block: usize| self.directory.blocks().get(block).map_or(self.bytes(), Block::start);
        match &self.data {
            Data::InPlace(data) => source.load(&data[start(values.start / PACKED)..start(values.end.div_ceil(PACKED))]),
            Data::Cascaded(chunks) => chunks.load(self.frames(), values),
        }
    }

    /// The kernels for many blocks, unless a cascade is only partly expanded.
    #[inline]
    pub(super) fn reader(&self) -> Option<Blocks<'_>> {
        Some(self.directory.over(match &self.data {
            Data::InPlace(data) => data.as_slice(),
            Data::Cascaded(chunks) => chunks.whole()?,
        }))
    }

    /// As [`Blocks::read`].
    #[inline]
    pub(super) fn read<T: Output>(&self, first_row: usize, rows: usize, selection: Option<&[u32]>, map: Affine) -> Vec<T> {
        match self.reader() {
            Some(blocks) => blocks.read(first_row, rows, selection, map),
            None => self.read_by_block(first_row, rows, selection, map),
        }
    }

    #[cold]
    fn read_by_block<T: Output>(&self, first_row: usize, rows: usize, selection: Option<&[u32]>, map: Affine) -> Vec<T> {
        let (mut out, mut wanted) = (Vec::with_capacity(selection.map_or(rows, <[u32]>::len)), Vec::new());
        for span in spans(first_row, rows, selection) {
            let directory = Directory::new(&[self.base(span.block)], &[self.width(span.block)]).expect("widths were checked");
            let block = directory.over(self.packed(span.block));
            if span.len() == span.rows {
                out.extend(block.read::<T>(span.skip, span.rows, None, map));
            } else {
                span.positions(&mut wanted);
                out.extend(block.read::<T>(0, PACKED, Some(&wanted), map));
            }
        }
        out
    }

    /// As [`Blocks::retain_range`].
    pub(super) fn retain_range(&self, first_block: usize, (low, high): (u64, u64), negated: bool, words: &mut [u64]) {
        if let Some(blocks) = self.reader() {
            return blocks.retain_range(first_block, (low, high), negated, words);
        }
        let mut within = [0; WORDS];
        for (block, words) in (first_block..).zip(words.chunks_mut(WORDS)).filter(|(_, words)| mask::any(words)) {
            self.range(block, low, high, &mut within);
            words.iter_mut().zip(within).for_each(|(word, within)| *word &= if negated { !within } else { within });
        }
    }

    /// The base and width of each block.
    pub(super) fn frames(&self) -> &[Block] {
        self.directory.blocks()
    }

    /// The size of all blocks in packed form.
    pub(super) fn bytes(&self) -> usize {
        self.directory.bytes()
    }

    /// Blocks.
    pub(super) fn blocks(&self) -> usize {
        self.directory.blocks().len()
    }

    /// Smallest and largest width, as text.
    pub(super) fn describe(&self) -> String {
        let (min, max) =
            self.directory.blocks().iter().map(|block| block.width).fold((64, 0), |(min, max), w| (w.min(min), w.max(max)));
        let cascade = if let Data::Cascaded(chunks) = &self.data { chunks.describe() } else { "" };
        if min >= max { format!("{max} bits{cascade}") } else { format!("{min}..{max} bits{cascade}") }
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
        let data = match &self.data {
            Data::InPlace(data) => data.as_slice(),
            Data::Cascaded(chunks) if let Some(whole) = chunks.whole() => whole,
            Data::Cascaded(chunks) => return chunks.block(self.frames(), block),
        };
        &data[self.directory.blocks()[block].start()..][..packed_block_bytes(self.width(block).into())]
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
