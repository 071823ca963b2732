//! Single values of a packed block.

use super::lane::{Lane, LaneType};
use super::packed_block_bytes;

#[inline(always)]
fn check(packed: &[u8], width: usize) {
    assert!(width <= 64 && packed.len() >= packed_block_bytes(width), "packed block too short");
}

/// Value `index % 1024` of a packed block.
#[inline]
pub fn get(packed: &[u8], width: usize, index: usize) -> u64 {
    check(packed, width);
    // SAFETY: the block is whole.
    unsafe { value_at(packed.as_ptr(), width, index) }
}

/// # Safety
/// `packed` points to a whole block of `width` bits, at most 64.
#[inline(always)]
pub(super) unsafe fn value_at(packed: *const u8, width: usize, index: usize) -> u64 {
    // SAFETY: by the contract; the width belongs to the lane type.
    unsafe {
        match LaneType::of(width) {
            LaneType::None => 0,
            LaneType::U8 => value::<u8>(packed, width, index),
            LaneType::U16 => value::<u16>(packed, width, index),
            LaneType::U32 => value::<u32>(packed, width, index),
            LaneType::U64 => value::<u64>(packed, width, index),
        }
    }
}

/// # Safety
/// `packed` points to a whole block of `width` bits and `width` is in `1..=T::BITS`.
#[inline(always)]
pub(super) unsafe fn value<T: Lane>(packed: *const u8, width: usize, index: usize) -> u64 {
    let ([word, next], shift) = (words_of::<T>(width, index), index % super::BLOCK / T::LANES * width % T::BITS);
    // SAFETY: the words with the bits of a value are in its block.
    let (first, second) = unsafe { (T::load(packed, word), T::load(packed, next)) };
    if T::BITS < 64 {
        return (first.into() | second.into() << (T::BITS % 64)) >> shift & !(u64::MAX << width);
    }
    // Two shifts, as `BITS - shift` is out of range for a shift of 0.
    ((first >> shift | second << 1 << (T::BITS - 1 - shift)) & T::low_bits(width)).into()
}

/// The words with the first and the last bit of a value. If these differ, they are in different cache lines.
#[inline(always)]
pub(super) fn words_of<T: Lane>(width: usize, index: usize) -> [usize; 2] {
    let first = index % super::BLOCK / T::LANES * width;
    let word = |bit: usize| (bit / T::BITS).wrapping_mul(T::LANES) + index % T::LANES;
    [word(first), word((first + width).wrapping_sub(1))]
}

#[inline(always)]
fn gather<O>(packed: &[u8], width: usize, selection: &[u32], out: &mut [O], convert: impl Fn(u64) -> O + Copy) {
    check(packed, width);
    assert_eq!(selection.len(), out.len(), "one value for each selected row");
    #[inline(always)]
    fn run<T: Lane, O>(packed: &[u8], width: usize, selection: &[u32], out: &mut [O], convert: impl Fn(u64) -> O) {
        for (into, index) in out.iter_mut().zip(selection) {
            // SAFETY: the caller checked that the block is whole and chose the lane type of the width.
            *into = convert(unsafe { value::<T>(packed.as_ptr(), width, *index as usize) });
        }
    }
    match LaneType::of(width) {
        LaneType::None => out.iter_mut().for_each(|into| *into = convert(0)),
        LaneType::U8 => run::<u8, O>(packed, width, selection, out, convert),
        LaneType::U16 => run::<u16, O>(packed, width, selection, out, convert),
        LaneType::U32 => run::<u32, O>(packed, width, selection, out, convert),
        LaneType::U64 => run::<u64, O>(packed, width, selection, out, convert),
    }
}

/// The values at the given rows of a block (each modulo 1024).
pub fn gather_u64(packed: &[u8], width: usize, selection: &[u32], out: &mut [u64]) {
    crate::isa().write(
        out,
        #[inline(always)]
        |out| gather(packed, width, selection, out, |value| value),
    );
}
