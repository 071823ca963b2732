//! Decodes rows of many blocks to integers of any width, writing each result once.
//!
//! A block with many selected rows is unpacked to its lane type, and the rows are picked from there. Other rows are extracted
//! without regard to block boundaries.

use std::mem::MaybeUninit;

use super::BLOCK;
use super::blocks::{Block, Blocks};
use super::lane::{Lane, LaneType};
use super::word::unpack_word;
use crate::compare::bits::{Level, run_level};

/// The function `base + factor * value`, wrapping.
#[derive(Clone, Copy, Debug)]
pub struct Affine {
    /// The result for 0.
    pub base: u64,
    /// The distance between results.
    pub factor: u64,
}

impl Affine {
    /// Leaves values unchanged.
    pub const IDENTITY: Affine = Affine { base: 0, factor: 1 };

    #[inline(always)]
    pub(super) fn of<O: Lane>(self, value: impl Into<u64>) -> O {
        O::truncate(value.into()).mul_add(O::truncate(self.factor), O::truncate(self.base))
    }

    #[inline(always)]
    fn write<T: Lane, O: Lane>(self, values: &[T], out: &mut [MaybeUninit<O>]) {
        for (into, value) in out.iter_mut().zip(values) {
            into.write(self.of(*value));
        }
    }

    /// The same function of the packed values of a block.
    #[inline(always)]
    pub(super) fn within(self, block: Block) -> Affine {
        Affine { base: self.of(block.base), ..self }
    }
}

mod sealed {
    //! Keeps the loops compiled in this crate, once per byte width.
    use super::{Affine, Blocks};

    pub trait Decode: Sized {
        fn read(blocks: Blocks<'_>, first_row: usize, rows: usize, selection: Option<&[u32]>, map: Affine) -> Vec<Self>;
    }
}

/// An integer of up to 64 bits, to which results are truncated.
pub trait Output: Copy + sealed::Decode {}

macro_rules! output {
    ($($($type:ty)* => $lane:ty;)*) => { $($(
        impl Output for $type {}
        impl sealed::Decode for $type {
            fn read(blocks: Blocks<'_>, first_row: usize, rows: usize, selection: Option<&[u32]>, map: Affine) -> Vec<Self> {
                let count = selection.map_or(rows, <[u32]>::len);
                let mut out = Vec::<Self>::with_capacity(count);
                // SAFETY: the lane type has the layout of this type, and both functions write all `count` values.
                unsafe {
                    let room = std::slice::from_raw_parts_mut(out.as_mut_ptr().cast::<MaybeUninit<$lane>>(), count);
                    match selection {
                        None => blocks.consecutive(first_row, map, room),
                        Some(selection) => blocks.selected(first_row, selection, map, room),
                    }
                    out.set_len(count);
                }
                out
            }
        }
    )*)* };
}

output! {
    u8 i8 => u8;
    u16 i16 => u16;
    u32 i32 => u32;
    u64 i64 => u64;
}

/// Selected rows that are handled in one step.
const GROUP: usize = 8;
/// Rows that are extracted before the density is checked again.
const EXTRACTED: usize = 96;
/// Above this many selected rows of a block, testing groups for consecutive rows pays.
const NEARLY_ALL: usize = BLOCK - BLOCK / 32;

/// Whether extracting the next picks is faster than unpacking their blocks. The density is averaged over several blocks, because each
/// change of method interrupts the prefetching.
#[inline(always)]
fn is_sparse(picks: &[u32], block: Block) -> bool {
    let (count, per_block) = (picks.len().min(EXTRACTED), GROUP + 2 + usize::from(block.width) * 2 / 3);
    count < per_block * ((picks[count - 1] as usize / BLOCK).saturating_sub(picks[0] as usize / BLOCK) + 1)
}

/// An unpacked block.
#[repr(align(64))]
struct Unpacked<T>([MaybeUninit<T>; BLOCK]);

impl Blocks<'_> {
    /// The function of the values of `rows` rows from `first_row` on, or of those in `selection`, which is relative to `first_row`.
    #[inline]
    pub fn read<O: Output>(self, first_row: usize, rows: usize, selection: Option<&[u32]>, map: Affine) -> Vec<O> {
        O::read(self, first_row, rows, selection, map)
    }

    #[inline(never)]
    fn consecutive<O: Lane>(self, mut row: usize, map: Affine, mut out: &mut [MaybeUninit<O>]) {
        while !out.is_empty() {
            let (block, skip) = (self.blocks[row / BLOCK], row % BLOCK);
            let (part, rest) = out.split_at_mut(out.len().min(BLOCK - skip));
            if let Some(whole) = part.first_chunk_mut() {
                self.decode(block, map.within(block), whole);
            } else {
                let mut whole = [MaybeUninit::uninit(); BLOCK];
                self.decode(block, map.within(block), &mut whole);
                part.copy_from_slice(&whole[skip..][..part.len()]);
            }
            (row, out) = (row + part.len(), rest);
        }
    }

    #[inline(always)]
    pub(super) fn decode<O: Lane>(&self, block: Block, map: Affine, out: &mut [MaybeUninit<O>; BLOCK]) {
        // SAFETY: the block is whole.
        unsafe { decode(self.isa, self.packed(block), block.width.into(), map, out) }
    }

    #[inline(never)]
    fn selected<O: Lane>(self, first_row: usize, selection: &[u32], map: Affine, out: &mut [MaybeUninit<O>]) {
        let skip = (first_row % BLOCK) as u32;
        let shifted = (skip > 0).then(|| selection.iter().map(|pick| pick + skip).collect::<Vec<_>>());
        let (this, selection) =
            (Blocks { blocks: &self.blocks[first_row / BLOCK..], ..self }, shifted.as_deref().unwrap_or(selection));
        let (mut done, mut extracted) = (0, None);
        while done < selection.len() {
            let (picks, out) = (&selection[done..], &mut out[done..]);
            let block = this.blocks[picks[0] as usize / BLOCK];
            done += match LaneType::of(block.width.into()) {
                _ if is_sparse(picks, block) => {
                    let count = picks.len().min(EXTRACTED);
                    this.extract(picks, map, extracted.replace(done + count) == Some(done), &mut out[..count]);
                    count
                }
                LaneType::None | LaneType::U8 => this.pick::<u8, O>(block, picks, map, out),
                LaneType::U16 => this.pick::<u16, O>(block, picks, map, out),
                LaneType::U32 => this.pick::<u32, O>(block, picks, map, out),
                LaneType::U64 => this.pick::<u64, O>(block, picks, map, out),
            };
        }
    }

    /// Writes the values of the leading picks that are in one block, and returns their number.
    #[inline(never)]
    fn pick<T: Lane, O: Lane>(&self, block: Block, picks: &[u32], map: Affine, out: &mut [MaybeUninit<O>]) -> usize {
        let map = map.within(block);
        if has_more_than(picks, NEARLY_ALL) {
            return self.pick_runs(block, picks, map, out);
        }
        let mut unpacked = Unpacked([MaybeUninit::<T>::uninit(); BLOCK]);
        self.decode(block, Affine::IDENTITY, &mut unpacked.0);
        // SAFETY: `decode` wrote every value.
        let value = |pick: u32| unsafe { unpacked.0[pick as usize % BLOCK].assume_init() };
        match map.factor {
            1 => {
                each_group(picks, out, |group, into| one_by_one(group, into, |pick| Affine { factor: 1, ..map }.of(value(pick))))
            }
            _ => each_group(picks, out, |group, into| one_by_one(group, into, |pick| map.of(value(pick)))),
        }
    }

    /// The same where most groups are consecutive rows.
    #[inline(never)]
    fn pick_runs<O: Lane>(&self, block: Block, picks: &[u32], map: Affine, out: &mut [MaybeUninit<O>]) -> usize {
        let mut decoded = Unpacked([MaybeUninit::<O>::uninit(); BLOCK]);
        self.decode(block, map, &mut decoded.0);
        each_group(picks, out, |group, into| match decoded.0[group[0] as usize % BLOCK..].first_chunk() {
            Some(run) if group[GROUP - 1].wrapping_sub(group[0]) == GROUP as u32 - 1 => *into = *run,
            _ => *into = group.map(|pick| decoded.0[pick as usize % BLOCK]),
        })
    }
}

/// Whether the block of the first pick has more than `count` picks.
#[inline(always)]
fn has_more_than(picks: &[u32], count: usize) -> bool {
    picks.get(count).is_some_and(|pick| (pick ^ picks[0]) < BLOCK as u32)
}

/// Writes whole groups up to the end of the first pick's block, and returns the number of results that belong to that block.
#[inline(always)]
fn each_group<O>(picks: &[u32], out: &mut [O], write: impl Fn(&[u32; GROUP], &mut [O; GROUP])) -> usize {
    let (last, mut done) = (picks[0] | (BLOCK as u32 - 1), 0);
    for (group, into) in picks.as_chunks().0.iter().zip(out.as_chunks_mut().0) {
        write(group, into);
        if group[GROUP - 1] > last {
            return done + group.iter().filter(|pick| **pick <= last).count();
        }
        done += GROUP;
    }
    done
}

#[inline(always)]
fn one_by_one<O>(group: &[u32; GROUP], out: &mut [MaybeUninit<O>; GROUP], value: impl Fn(u32) -> O) {
    for (into, pick) in out.iter_mut().zip(group) {
        // SAFETY: the pointer comes from a reference. Volatile, because LLVM would assemble vectors, which is slower.
        unsafe { into.as_mut_ptr().write_volatile(value(*pick)) };
    }
}

/// Writes the function of every packed value of a block.
///
/// # Safety
/// `packed` points to a whole block of `width` bits, at most 64.
#[inline(never)]
pub(super) unsafe fn decode<O: Lane>(
    isa: crate::Isa,
    packed: *const u8,
    width: usize,
    map: Affine,
    out: &mut [MaybeUninit<O>; BLOCK],
) {
    // Vectors multiply by 32 bits in one instruction. A larger factor takes a second pass.
    let (map, second) = if map.factor >> 32 == 0 { (map, None) } else { (Affine::IDENTITY, Some(map)) };
    run_level!(isa, level => {
        // SAFETY: by the contract; the lane type is that of the width.
        unsafe {
            match LaneType::of(width) {
                LaneType::None => out.fill(MaybeUninit::new(O::truncate(map.base))),
                LaneType::U8 => decode_lanes::<u8, O, _>(level, packed, width, map, out),
                LaneType::U16 => decode_lanes::<u16, O, _>(level, packed, width, map, out),
                LaneType::U32 => decode_lanes::<u32, O, _>(level, packed, width, map, out),
                LaneType::U64 => decode_lanes::<u64, O, _>(level, packed, width, map, out),
            }
        }
    });
    if let Some(map) = second {
        // SAFETY: every value was written above.
        crate::elementwise::update(out, |value| MaybeUninit::new(map.of(unsafe { value.assume_init() })));
    }
}

/// # Safety
/// `packed` points to a whole block of `width` bits, and `width` is in `1..=T::BITS`.
#[inline(always)]
unsafe fn decode_lanes<T: Lane, O: Lane, L: Level>(
    _: L,
    packed: *const u8,
    width: usize,
    map: Affine,
    out: &mut [MaybeUninit<O>; BLOCK],
) {
    for (word, out) in out.as_chunks_mut::<64>().0.iter_mut().enumerate() {
        let mut values = [T::default(); 64];
        // SAFETY: by the contract; the token proves the level.
        unsafe { unpack_word::<T>(L::ISA, packed, width, word, &mut values) };
        // With AVX, widening from memory takes half the shuffles.
        if L::ISA > crate::Isa::Scalar && O::BITS > 2 * T::BITS {
            std::hint::black_box(&mut values);
        }
        match map.factor as u32 {
            1 => Affine { factor: 1, ..map }.write(&values, out),
            factor => Affine { factor: factor.into(), ..map }.write(&values, out),
        }
    }
}
