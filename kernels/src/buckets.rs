//! An index over sparse integer codes, which are partitioned by their high bits.
//!
//! Unlike a hash table it preserves locality: clustered codes are built and looked up sequentially. It stores only the low bits of each
//! code, and compares those of a bucket at once. Skewed codes are declined.

use std::hint::select_unpredictable;

use crate::isa::{Isa, isa};
use crate::prefetch;

/// The code and the position of a missing key.
pub const ABSENT: u64 = u64::MAX;
/// Entries that are compared at once.
const LANES: usize = 8;
/// The most entries of any bucket, and of the bucket of an average entry.
const LARGEST: u32 = 128;
const TYPICAL: u64 = 16;
/// Lookups between the prefetch of a bucket and its use.
const AHEAD: usize = 16;
/// Codes whose buckets are located together.
const CHUNK: usize = 512;

/// Codes in the order of their buckets.
#[derive(Debug)]
pub struct Buckets {
    /// A code's bucket is `code >> shift`.
    shift: u32,
    /// Where each bucket starts, and the last one ends. That one is empty, and stands for all codes beyond the limit.
    offsets: Vec<u32>,
    /// The low 32 bits of each code, and [`LANES`] of padding.
    entries: Vec<u32>,
}

impl Buckets {
    /// Indexes codes that are below `limit` or [`ABSENT`]. `None` if they are too sparse or skewed.
    pub fn new(codes: &[u64], limit: u64) -> Option<Buckets> {
        let shift = (limit / u64::from(u32::try_from(codes.len()).ok()?.max(1))).max(1).ilog2() + 1;
        if shift > u32::BITS {
            return None;
        }
        let mut offsets = vec![0u32; (limit >> shift) as usize + 3];
        let present = || codes.iter().copied().filter(move |code| *code < limit);
        for code in present() {
            let count = &mut offsets[(code >> shift) as usize];
            *count += 1;
            if *count > LARGEST {
                return None;
            }
        }
        let (mut sum, mut squares) = (0, 0);
        for offset in &mut offsets {
            (sum, squares) = (sum + *offset, squares + u64::from(*offset * *offset));
            *offset = sum;
        }
        if squares > TYPICAL * u64::from(sum) {
            return None;
        }
        let mut entries = vec![0; sum as usize + LANES];
        for code in present().rev() {
            let offset = &mut offsets[(code >> shift) as usize];
            *offset -= 1;
            entries[*offset as usize] = code as u32;
        }
        Some(Buckets { shift, offsets, entries })
    }

    /// The number of entries, which all positions are below.
    pub fn entries(&self) -> usize {
        self.entries.len() - LANES
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        4 * (self.offsets.len() + self.entries.len())
    }

    /// Replaces each code with the position of its first entry, or with [`ABSENT`].
    pub fn locate(&self, codes: &mut [u64]) {
        self.locate_with(isa(), codes);
    }

    /// [`Buckets::locate`] at a given level.
    pub fn locate_with(&self, isa: Isa, codes: &mut [u64]) {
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
                        prefetch::address(entries.as_ptr().wrapping_add(*later as usize));
                        prefetch::address(entries.as_ptr().wrapping_add(*later as usize + LANES - 1));
                        // SAFETY: offsets ascend, and the padding follows the last one.
                        *code = unsafe { search(entries, *start as usize, *end as usize, *code as u32) };
                    }
                }
            },
        );
    }
}

/// The first position of a value in `start..end`, or [`ABSENT`].
///
/// # Safety
/// `start <= end`, and [`LANES`] entries follow `end`.
#[inline(always)]
unsafe fn search(entries: &[u32], mut start: usize, end: usize, value: u32) -> u64 {
    loop {
        // SAFETY: `start` never exceeds `end`.
        let lane = first_equal(unsafe { &*entries.as_ptr().add(start).cast() }, value);
        // One branch, which does not depend on the result for a short bucket.
        if lane.min((end - start).saturating_sub(1)) < LANES {
            return select_unpredictable(start + lane < end, (start + lane) as u64, ABSENT);
        }
        start += LANES;
    }
}

/// The first lane that has a value, or [`LANES`].
#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
fn first_equal(lanes: &[u32; LANES], value: u32) -> usize {
    u64::from_le_bytes(lanes.map(|lane| u8::from(lane == value))).trailing_zeros() as usize / 8
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn first_equal(lanes: &[u32; LANES], value: u32) -> usize {
    use std::arch::x86_64::*;
    // SAFETY: every x86-64 CPU has SSE2, and the sizes are equal.
    let bits = unsafe {
        let ([low, high], value) =
            (std::mem::transmute::<[u32; LANES], [__m128i; 2]>(*lanes), _mm_set1_epi32(value.cast_signed()));
        _mm_movemask_epi8(_mm_packs_epi32(_mm_cmpeq_epi32(low, value), _mm_cmpeq_epi32(high, value)))
    };
    (bits as u16).trailing_zeros() as usize / 2
}
