//! An index over sparse integer codes, which are partitioned by their high bits.
//!
//! Unlike a hash table it preserves locality: clustered codes are built and looked up sequentially. It stores only the low bits of each
//! code, and compares those of a bucket at once. Skewed codes make it slow.

use std::hint::select_unpredictable;

use crate::isa::{Isa, isa};
use crate::prefetch;

/// The code and the position of a missing key.
pub const ABSENT: u64 = u64::MAX;
/// Bytes of entries that are compared at once.
const STEP: usize = 32;
/// Lookups between the prefetch of a bucket and its use.
const AHEAD: usize = 16;
/// Codes whose buckets are located together.
const CHUNK: usize = 512;

/// Codes in the order of their buckets.
#[derive(Debug, PartialEq, Eq)]
pub struct Buckets {
    /// A code's bucket is `code >> shift`.
    shift: u32,
    /// Where each bucket starts, and the last one ends. That one is empty, and stands for all codes beyond the limit.
    offsets: Vec<u32>,
    /// Bytes of an entry: 2 or 4.
    width: usize,
    /// The low bytes of each code, little-endian, and a [`STEP`] of padding.
    entries: Vec<u8>,
}

impl Buckets {
    /// Bytes that follow the last entry.
    pub const PADDING: usize = STEP;

    /// The low bits that the codes of a bucket differ in, for so many codes below `limit`. `None` if they are too sparse.
    pub fn shift(codes: usize, limit: u64) -> Option<u32> {
        let shift = (limit / u64::from(u32::try_from(codes).ok()?.max(1))).max(1).ilog2() + 1;
        (shift <= u32::BITS).then_some(shift)
    }

    /// Bytes of an entry.
    pub fn width(shift: u32) -> usize {
        if shift <= u16::BITS { 2 } else { 4 }
    }

    /// Indexes codes that are below `limit` or [`ABSENT`]. This specifies the layout for builders that use [`Buckets::from_parts`].
    pub fn new(codes: &[u64], limit: u64) -> Option<Buckets> {
        let shift = Buckets::shift(codes.len(), limit)?;
        let mut codes: Vec<u64> = codes.iter().copied().filter(|code| *code < limit).collect();
        codes.sort_by_key(|code| code >> shift);
        let offsets = (0..(limit >> shift) + 3).map(|bucket| codes.partition_point(|code| code >> shift < bucket) as u32);
        let entries = codes.iter().flat_map(|code| code.to_le_bytes().into_iter().take(Buckets::width(shift)));
        Some(Buckets::from_parts(shift, offsets.collect(), entries.chain([0; STEP]).collect()))
    }

    /// An index of filled buckets. Panics if the offsets do not fit the entries.
    pub fn from_parts(shift: u32, offsets: Vec<u32>, entries: Vec<u8>) -> Buckets {
        let width = Buckets::width(shift);
        let fits = matches!(offsets[..], [.., start, end] if start == end && end as usize * width + STEP == entries.len());
        assert!(fits && offsets.is_sorted(), "offsets ascend to an empty last bucket");
        Buckets { shift, offsets, width, entries }
    }

    /// The number of entries, which all positions are below.
    pub fn entries(&self) -> usize {
        (self.entries.len() - STEP) / self.width
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        4 * self.offsets.len() + self.entries.len()
    }

    /// Replaces each code with the position of its first entry, or with [`ABSENT`].
    pub fn locate(&self, codes: &mut [u64]) {
        self.locate_with(isa(), codes);
    }

    /// [`Buckets::locate`] at a given level.
    pub fn locate_with(&self, isa: Isa, codes: &mut [u64]) {
        if self.width == 2 { self.locate_as::<2>(isa, codes) } else { self.locate_as::<4>(isa, codes) }
    }

    fn locate_as<const WIDTH: usize>(&self, isa: Isa, codes: &mut [u64]) {
        let (shift, offsets, entries) = (self.shift, &self.offsets[..], &self.entries[..]);
        isa.write(
            codes,
            #[inline(always)]
            move |codes| {
                let (mut spans, last) = ([[0u32; 2]; CHUNK + AHEAD], offsets.len() as u64 - 2);
                for codes in codes.chunks_mut(CHUNK) {
                    for (span, code) in spans.iter_mut().zip(&*codes) {
                        // SAFETY: the last bucket has two offsets too.
                        *span = unsafe { *offsets.as_ptr().add((code >> shift).min(last) as usize).cast() };
                    }
                    for (code, ([start, end], [later, _])) in codes.iter_mut().zip(spans.iter().zip(&spans[AHEAD..])) {
                        prefetch::address(entries.as_ptr().wrapping_add(*later as usize * WIDTH));
                        prefetch::address(entries.as_ptr().wrapping_add(*later as usize * WIDTH + STEP - 1));
                        // SAFETY: offsets ascend, and the padding follows the last one.
                        *code = unsafe { search::<WIDTH>(entries, *start as usize, *end as usize, *code as u32) };
                    }
                }
            },
        );
    }
}

/// The first position of a value in `start..end`, or [`ABSENT`].
///
/// # Safety
/// `start <= end`, and a [`STEP`] of bytes follows entry `end`.
#[inline(always)]
unsafe fn search<const WIDTH: usize>(entries: &[u8], mut start: usize, end: usize, value: u32) -> u64 {
    loop {
        // SAFETY: `start` never exceeds `end`.
        let lane = first_equal::<WIDTH>(unsafe { &*entries.as_ptr().add(start * WIDTH).cast() }, value);
        if end - start <= STEP / WIDTH {
            return select_unpredictable(start + lane < end, (start + lane) as u64, ABSENT);
        }
        if lane < STEP / WIDTH {
            return (start + lane) as u64;
        }
        start += STEP / WIDTH;
    }
}

/// The first entry that equals the low bytes of a value, or the number of entries.
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
#[inline(always)]
fn first_equal<const WIDTH: usize>(bytes: &[u8; STEP], value: u32) -> usize {
    let mut flags = [1u8; 16];
    for (lane, flag) in flags.iter_mut().enumerate().take(STEP / WIDTH) {
        *flag = u8::from(match WIDTH {
            2 => u16::from_le_bytes(bytes.as_chunks().0[lane]) == value as u16,
            _ => u32::from_le_bytes(bytes.as_chunks().0[lane]) == value,
        });
    }
    u128::from_le_bytes(flags).trailing_zeros() as usize / 8
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn first_equal<const WIDTH: usize>(bytes: &[u8; STEP], value: u32) -> usize {
    use std::arch::x86_64::*;
    // SAFETY: every x86-64 CPU has SSE2, and the sizes are equal.
    let bits = unsafe {
        let [low, high] = std::mem::transmute::<[u8; STEP], [__m128i; 2]>(*bytes);
        let equal = |lanes| match WIDTH {
            2 => _mm_cmpeq_epi16(lanes, _mm_set1_epi16(value as i16)),
            _ => _mm_cmpeq_epi32(lanes, _mm_set1_epi32(value.cast_signed())),
        };
        _mm_movemask_epi8(_mm_packs_epi16(equal(low), equal(high)))
    };
    (bits as u16).trailing_zeros() as usize / (WIDTH / 2)
}

#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn first_equal<const WIDTH: usize>(bytes: &[u8; STEP], value: u32) -> usize {
    use std::arch::aarch64::*;
    // SAFETY: aarch64 has NEON, and the sizes are equal.
    let bits = unsafe {
        let [low, high] = std::mem::transmute::<[u8; STEP], [uint8x16_t; 2]>(*bytes);
        let equal = |lanes| match WIDTH {
            2 => vreinterpretq_u8_u16(vceqq_u16(vreinterpretq_u16_u8(lanes), vdupq_n_u16(value as u16))),
            _ => vreinterpretq_u8_u32(vceqq_u32(vreinterpretq_u32_u8(lanes), vdupq_n_u32(value))),
        };
        // Narrowing twice leaves two bits for each byte.
        vget_lane_u64::<0>(vreinterpret_u64_u8(vshrn_n_u16::<4>(vreinterpretq_u16_u8(vuzp1q_u8(equal(low), equal(high))))))
    };
    bits.trailing_zeros() as usize / (2 * WIDTH)
}
