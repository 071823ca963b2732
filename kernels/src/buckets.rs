//! An index over sparse integer codes, which are partitioned by their high bits.
//!
//! Unlike a hash table it preserves locality: clustered codes are built and looked up sequentially. It stores only the low bits of each
//! code, and compares those of a bucket at once. Skewed codes are declined.

use std::hint::select_unpredictable;

use crate::isa::{Isa, isa};
use crate::prefetch;

/// The code and the position of a missing key.
pub const ABSENT: u64 = u64::MAX;
/// Bytes of entries that are compared at once.
const STEP: usize = 32;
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
    /// Bytes of an entry: 2 or 4.
    width: usize,
    /// The low bytes of each code, little-endian, and a [`STEP`] of padding.
    entries: Vec<u8>,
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
        let width = if shift <= u16::BITS { 2 } else { 4 };
        let mut entries = vec![0; sum as usize * width + STEP];
        for code in present().rev() {
            let offset = &mut offsets[(code >> shift) as usize];
            *offset -= 1;
            match width {
                2 => entries.as_chunks_mut().0[*offset as usize] = (code as u16).to_le_bytes(),
                _ => entries.as_chunks_mut().0[*offset as usize] = (code as u32).to_le_bytes(),
            }
        }
        Some(Buckets { shift, offsets, width, entries })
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
