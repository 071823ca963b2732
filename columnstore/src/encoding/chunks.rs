//! The cascaded form of packed blocks: chunks of 16 blocks, each compressed by itself.
//!
//! ```text
//! chunks = transform:u8 ends:[u32; ceil(blocks/16)] planes of each chunk
//! ```
//! Blocks of width 0 and the padding of the last block are left out. Chunks expand into ordinary packed blocks in the column
//! cache, so all kernels apply. A lookup expands one chunk; after enough use, the whole section is expanded.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::buffer::Buffer;
use stoa_kernels::bitpack::{self, Block, packed_block_bytes};
use stoa_kernels::elementwise;

use super::layout::Reader;
use super::packed::PackedBlocks;
use super::planes::{self, Planes};
use super::width::PACKED;
use crate::cache::Charged;
use crate::disk::paged::Section;
use crate::disk::waiting::may_wait;

/// Blocks per chunk.
const CHUNK: usize = 16;
/// Blocks that predict the size of a section.
const SAMPLED: usize = 4;
/// Expanding a block costs about as much as this many accesses through its chunk.
const EXPANSION_COST: usize = 32;
/// The whole section is expanded once its chunks have cost this fraction of that, and more than a lookup does.
const WHOLE_FRACTION: usize = 8;

/// Which integers the planes hold. The discriminant is the tag on disk.
#[derive(Clone, Copy, Debug)]
pub(super) enum Transform {
    /// Each value minus the least base of the chunk.
    Offset = 0,
    /// Each value minus its predecessor in the block, or minus the block's base, in zigzag form.
    Delta = 1,
}

impl Transform {
    const ALL: [Transform; 2] = [Transform::Offset, Transform::Delta];

    /// Transforms the values of a block, which are relative to its base. The base is `offset` above the least.
    fn apply(self, offset: u64, values: &mut [u64]) {
        match self {
            Transform::Offset => elementwise::update(values, move |value| value.wrapping_add(offset)),
            Transform::Delta => {
                let mut previous = 0;
                for value in values {
                    let step = value.wrapping_sub(std::mem::replace(&mut previous, *value));
                    *value = (step << 1) ^ (step >> 63).wrapping_neg();
                }
            }
        }
    }

    fn revert(self, offset: u64, values: &mut [u64]) {
        match self {
            Transform::Offset => elementwise::update(values, move |value| value.wrapping_sub(offset)),
            Transform::Delta => {
                elementwise::update(values, |value| (value >> 1) ^ (value & 1).wrapping_neg());
                let mut sum = 0u64;
                for value in values {
                    sum = sum.wrapping_add(*value);
                    *value = sum;
                }
            }
        }
    }
}

/// The numbers of the blocks that a chunk stores.
fn stored_blocks(blocks: &[Block], chunk: usize) -> Vec<usize> {
    (chunk * CHUNK..blocks.len().min((chunk + 1) * CHUNK)).filter(|block| blocks[*block].width > 0).collect()
}

fn least_base(blocks: &[Block], numbers: &[usize]) -> u64 {
    numbers.iter().map(|block| blocks[*block].base).min().unwrap_or(0)
}

fn values_in(block: usize, count: usize) -> usize {
    PACKED.min(count - block * PACKED)
}

fn write_blocks(
    packed: &PackedBlocks,
    count: usize,
    numbers: &[usize],
    transform: Transform,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let least = least_base(packed.frames(), numbers);
    let (mut values, mut unpacked) = (Vec::with_capacity(numbers.len() * PACKED), [0; PACKED]);
    for &block in numbers {
        bitpack::unpack_u64(packed.packed(block), packed.width(block).into(), &mut unpacked);
        transform.apply(packed.base(block) - least, &mut unpacked);
        values.extend_from_slice(&unpacked[..values_in(block, count)]);
    }
    planes::write(&values, out)
}

/// The better transform for `count` packed values, and the size that a sample predicts for it.
pub(super) fn estimate(packed: &PackedBlocks, count: usize) -> Result<(Transform, usize), String> {
    let stored: Vec<usize> = (0..packed.blocks()).filter(|block| packed.width(*block) > 0).collect();
    let sample: Vec<usize> = stored.iter().copied().step_by(stored.len().div_ceil(SAMPLED).max(1)).collect();
    let [offset, delta] = Transform::ALL.map(|transform| {
        let mut out = Vec::new();
        write_blocks(packed, count, &sample, transform, &mut out).map(|()| out.len())
    });
    let (transform, bytes) = std::cmp::min_by_key((Transform::Offset, offset?), (Transform::Delta, delta?), |(_, bytes)| *bytes);
    let bits = |blocks: &[usize]| blocks.iter().map(|&at| usize::from(packed.width(at)) * values_in(at, count)).sum::<usize>();
    Ok((transform, bytes * bits(&stored) / bits(&sample).max(1)))
}

/// The chunks of `count` packed values.
pub(super) fn write(packed: &PackedBlocks, count: usize, transform: Transform) -> Result<Vec<u8>, String> {
    let (mut out, mut stored) = (vec![transform as u8], Vec::new());
    for chunk in 0..packed.blocks().div_ceil(CHUNK) {
        write_blocks(packed, count, &stored_blocks(packed.frames(), chunk), transform, &mut stored)?;
        out.extend((stored.len() as u32).to_le_bytes());
    }
    out.extend(stored);
    Ok(out)
}

/// Packed bytes, or the damage that prevents them.
type Expansion = OnceLock<Result<Charged<Vec<u8>>, String>>;

/// Open chunks. Methods take the blocks of the section's directory.
#[derive(Debug)]
pub(super) struct Chunks {
    transform: Transform,
    count: usize,
    ends: Vec<u32>,
    stored: Buffer,
    source: Section,
    expanded: Vec<Expansion>,
    whole: Expansion,
    spent: AtomicUsize,
}

impl Chunks {
    /// Reads and checks the layout of `count` values.
    pub(super) fn open(reader: &mut Reader, count: usize) -> Result<Chunks, String> {
        let transform = *Transform::ALL.get(usize::from(reader.u8()?)).ok_or("unknown transform")?;
        let ends = reader.u32s(count.div_ceil(CHUNK * PACKED))?;
        if !ends.is_sorted() {
            return Err("chunks are out of order".into());
        }
        let stored = reader.bulk(ends.last().map_or(0, |end| *end as usize))?;
        let (source, expanded) = (reader.source().clone(), ends.iter().map(|_| OnceLock::new()).collect());
        Ok(Chunks { transform, count, ends, stored, source, expanded, whole: OnceLock::new(), spent: AtomicUsize::new(0) })
    }

    pub(super) fn describe(&self) -> &'static str {
        match self.transform {
            Transform::Offset => " + zstd",
            Transform::Delta => " + delta + zstd",
        }
    }

    /// The packed bytes of all blocks, if they are expanded.
    #[inline]
    pub(super) fn whole(&self) -> Option<&[u8]> {
        Some(self.whole.get()?.as_ref().ok()?.as_slice())
    }

    /// Verifies and expands a range of values.
    pub(super) fn load(&self, blocks: &[Block], values: Range<usize>) -> Result<(), String> {
        let mut chunks = values.start / (CHUNK * PACKED)..values.end.div_ceil(CHUNK * PACKED).min(self.ends.len());
        let missing = chunks.clone().filter(|chunk| self.expanded[*chunk].get().is_none()).count();
        self.spend(blocks, missing * CHUNK * EXPANSION_COST);
        if self.whole().is_some() { Ok(()) } else { chunks.try_for_each(|chunk| self.chunk(blocks, chunk).map(|_| ())) }
    }

    /// The packed bytes of a block. Like those of any section, they are arbitrary unless [`Chunks::load`] succeeded for it.
    #[cold]
    pub(super) fn block(&self, blocks: &[Block], block: usize) -> &[u8] {
        static ZEROS: [u8; 8 * PACKED] = [0; 8 * PACKED];
        self.spend(blocks, 1);
        let start = blocks[block].start() - blocks[block / CHUNK * CHUNK].start();
        let bytes = self.chunk(blocks, block / CHUNK).map_or(&ZEROS[..], |chunk| &chunk[start..]);
        &bytes[..packed_block_bytes(blocks[block].width.into())]
    }

    fn spend(&self, blocks: &[Block], cost: usize) {
        let of_lookup = if self.ends.len() > 1 { CHUNK + CHUNK / 2 } else { 0 };
        let allowed = (blocks.len() / WHOLE_FRACTION).max(of_lookup) * EXPANSION_COST;
        if self.whole.get().is_none() && self.spent.fetch_add(cost, Ordering::Relaxed) + cost > allowed && may_wait() {
            // After a failure, the intact chunks remain readable.
            let _ = self.whole.get_or_init(|| self.expand(blocks, 0..self.ends.len()));
        }
    }

    fn chunk(&self, blocks: &[Block], chunk: usize) -> Result<&[u8], String> {
        if self.expanded[chunk].get().is_none() && !may_wait() {
            return Err("a chunk is not expanded".into());
        }
        let expansion = self.expanded[chunk].get_or_init(|| self.expand(blocks, chunk..chunk + 1));
        Ok(expansion.as_ref().map_err(String::clone)?.as_slice())
    }

    fn expand(&self, blocks: &[Block], chunks: Range<usize>) -> Result<Charged<Vec<u8>>, String> {
        let start = |chunk: usize| chunk.checked_sub(1).map_or(0, |previous| self.ends[previous] as usize);
        self.source.load(&self.stored[start(chunks.start)..start(chunks.end)])?;
        let own = blocks.iter().take(chunks.end * CHUNK).skip(chunks.start * CHUNK);
        let bytes = packed_block_bytes(own.map(|block| usize::from(block.width)).sum());
        let (mut out, mut values) = (Vec::with_capacity(bytes), [0; PACKED]);
        for chunk in chunks {
            if let Some(Ok(known)) = self.expanded[chunk].get() {
                out.extend_from_slice(known);
                continue;
            }
            let numbers = stored_blocks(blocks, chunk);
            let count = numbers.iter().map(|block| values_in(*block, self.count)).sum();
            let (planes, least) =
                (Planes::open(&self.stored[start(chunk)..start(chunk + 1)], count)?, least_base(blocks, &numbers));
            for (at, block) in numbers.into_iter().enumerate() {
                let values = &mut values[..values_in(block, self.count)];
                planes.read(at * PACKED, values);
                self.transform.revert(blocks[block].base - least, values);
                bitpack::pack(values, blocks[block].width.into(), &mut out);
            }
        }
        Ok(Charged::new(out, bytes))
    }
}
