//! Parquet's hybrid of run-length encoding and bit packing.
//!
//! Each run starts with a varint. If its low bit is set, the rest counts groups of 8 values, packed from the least significant bit.
//! Otherwise it counts repetitions of one value, which follows in whole bytes.

use std::mem::MaybeUninit;
use std::ops::Range;

use crate::isa::{Isa, isa};

/// Values of a packed group.
const GROUP: usize = 8;
/// Repeated values that are stored at once. The output has room for as many after its end.
pub const SLACK: usize = 32;
/// A value up to this width lies within 4 bytes.
const MAX_VECTOR_WIDTH: usize = 25;
/// Bytes that the vector code may read from the start of a group.
const GROUP_READ: usize = 32;

/// The content of a run.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// One value.
    Repeated(u32),
    /// Packed values from this byte offset.
    Packed(usize),
}

/// A forward-only position in encoded bytes, which every call is given. Methods return `None` if the bytes are malformed or end early.
#[derive(Clone, Copy, Debug)]
pub struct Cursor {
    width: usize,
    next_header: usize,
    run: Run,
    /// The indexes of the values of the current run.
    start: usize,
    end: usize,
}

impl Cursor {
    /// The start of values of `width` bits, at most 32.
    pub fn new(width: u8) -> Option<Cursor> {
        (width <= 32).then_some(Cursor { width: width.into(), next_header: 0, run: Run::Repeated(0), start: 0, end: 0 })
    }

    /// Advances to the next run, and returns it with its length.
    #[inline(always)]
    pub fn next_run(&mut self, bytes: &[u8]) -> Option<(Run, usize)> {
        let (header, at) = varint(bytes, self.next_header)?;
        let (mut count, available) = (header as usize >> 1, bytes.len() - at);
        if header & 1 == 1 {
            let size = count * self.width;
            // Some writers truncate the last run.
            count = if size > available { available * 8 / self.width } else { count * GROUP };
            (self.run, self.next_header) = (Run::Packed(at), at + size);
        } else {
            let size = Some(self.width.div_ceil(8)).filter(|size| *size <= available)?;
            (self.run, self.next_header) = (Run::Repeated(bits(bytes, at * 8, size * 8)), at + size);
        }
        (self.start, self.end) = (self.end, self.end.checked_add(count)?);
        Some((self.run, count))
    }

    /// Appends the values with the indexes in `range`.
    pub fn read(&mut self, bytes: &[u8], range: Range<usize>, out: &mut Vec<u32>) -> Option<()> {
        self.read_with(isa(), bytes, range, out)
    }

    /// [`Cursor::read`] at a given level.
    pub fn read_with(&mut self, isa: Isa, bytes: &[u8], range: Range<usize>, out: &mut Vec<u32>) -> Option<()> {
        assert!(range.start >= self.start, "a cursor cannot move back");
        let (count, isa) = (range.len(), isa.usable());
        out.reserve(count + SLACK);
        *self = isa.write(
            out.spare_capacity_mut(),
            #[inline(always)]
            |out| self.fill(isa, bytes, range, out),
        )?;
        // SAFETY: `fill` has written `count` values.
        unsafe { out.set_len(out.len() + count) };
        Some(())
    }

    #[inline(always)]
    fn fill(mut self, isa: Isa, bytes: &[u8], range: Range<usize>, out: &mut [MaybeUninit<u32>]) -> Option<Cursor> {
        let (layout, mut index) = (Layout::new(isa, self.width), range.start);
        while index < range.end {
            while self.end <= index {
                self.next_run(bytes)?;
            }
            let (count, out) = (self.end.min(range.end) - index, &mut out[index - range.start..]);
            match self.run {
                Run::Repeated(value) => out.as_chunks_mut().0[..count.div_ceil(SLACK)].fill([MaybeUninit::new(value); SLACK]),
                Run::Packed(at) => layout.unpack(&bytes[at..], index - self.start, count, out),
            }
            index += count;
        }
        Some(self)
    }

    /// Appends the values of a selection, whose row 0 has the index `first`.
    pub fn select(&mut self, bytes: &[u8], first: usize, selection: &[u32], out: &mut Vec<u32>) -> Option<()> {
        let (before, mut cursor) = (out.len(), *self);
        out.extend_from_slice(selection);
        *self = isa().write(
            &mut out[before..],
            #[inline(always)]
            move |out| {
                for slot in out {
                    let index = first + *slot as usize;
                    while cursor.end <= index {
                        cursor.next_run(bytes)?;
                    }
                    *slot = match cursor.run {
                        Run::Repeated(value) => value,
                        Run::Packed(at) => bits(bytes, at * 8 + (index - cursor.start) * cursor.width, cursor.width),
                    };
                }
                Some(cursor)
            },
        )?;
        Some(())
    }
}

/// The varint at an offset, and the offset after it.
#[inline(always)]
pub(crate) fn varint(bytes: &[u8], at: usize) -> Option<(u32, usize)> {
    let mut value = 0u64;
    for length in 0..5 {
        let byte = *bytes.get(at + length)?;
        value |= u64::from(byte & 0x7f) << (7 * length);
        if byte < 0x80 {
            return Some((value.try_into().ok()?, at + length + 1));
        }
    }
    None
}

/// The specification: `width` bits from a bit offset. Bits past the end are 0.
#[inline(always)]
fn bits(bytes: &[u8], offset: usize, width: usize) -> u32 {
    #[cold]
    fn tail(bytes: &[u8], at: usize) -> u64 {
        bytes.iter().skip(at).rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
    }
    let at = offset / 8;
    let word =
        bytes.get(at..at + 8).and_then(<[u8]>::first_chunk).map_or_else(|| tail(bytes, at), |word| u64::from_le_bytes(*word));
    (word >> (offset % 8) & ((1 << width) - 1)) as u32
}

/// Where the values of a group are. Each half of a group is shuffled out of 16 bytes, the second from byte `width / 2`.
struct Layout {
    width: usize,
    has_vectors: bool,
    shuffle: [u32; GROUP],
    shifts: [u32; GROUP],
}

impl Layout {
    /// `isa` must be usable.
    #[inline(always)]
    fn new(isa: Isa, width: usize) -> Layout {
        let first_byte = |lane: usize| (lane * width / 8 - lane / 4 * (width / 2)) as u32;
        Layout {
            width,
            has_vectors: width <= MAX_VECTOR_WIDTH && (isa >= Isa::Avx2 || cfg!(target_arch = "aarch64")),
            shuffle: std::array::from_fn(|lane| first_byte(lane) * 0x0101_0101 + 0x0302_0100),
            shifts: std::array::from_fn(|lane| (lane * width % 8) as u32),
        }
    }

    /// Writes `count` values from the index `first`, and up to a group more.
    #[inline(always)]
    fn unpack(&self, bytes: &[u8], first: usize, count: usize, out: &mut [MaybeUninit<u32>]) {
        let scalar = |range: Range<usize>, out: &mut [MaybeUninit<u32>]| {
            for index in range {
                out[index].write(bits(bytes, (first + index) * self.width, self.width));
            }
        };
        let head = if self.has_vectors { (first.wrapping_neg() % GROUP).min(count) } else { count };
        scalar(0..head, out);
        let (mut at, mut groups) = ((first + head) / GROUP * self.width, (count - head).div_ceil(GROUP));
        while groups > 0 && at + (groups - 1) * self.width + GROUP_READ > bytes.len() {
            groups -= 1;
        }
        for group in &mut out[head..].as_chunks_mut::<GROUP>().0[..groups] {
            // SAFETY: there are groups only with `has_vectors`, and the last one has `GROUP_READ` bytes.
            unsafe { self.unpack_group(bytes.as_ptr().add(at), group.as_mut_ptr().cast()) };
            at += self.width;
        }
        scalar(head + groups * GROUP..count, out);
    }

    /// # Safety
    /// `has_vectors` is set, `from` has [`GROUP_READ`] bytes and `out` has room for a group.
    #[inline(always)]
    unsafe fn unpack_group(&self, from: *const u8, out: *mut u32) {
        let mask = (1u32 << self.width) - 1;
        #[cfg(target_arch = "x86_64")]
        // SAFETY: the caller's promises; `has_vectors` implies AVX2.
        unsafe {
            use std::arch::x86_64::*;
            let halves = _mm256_loadu2_m128i(from.add(self.width / 2).cast(), from.cast());
            let lanes = _mm256_shuffle_epi8(halves, _mm256_loadu_si256(self.shuffle.as_ptr().cast()));
            let values = _mm256_srlv_epi32(lanes, _mm256_loadu_si256(self.shifts.as_ptr().cast()));
            _mm256_storeu_si256(out.cast(), _mm256_and_si256(values, _mm256_set1_epi32(mask.cast_signed())));
        }
        #[cfg(target_arch = "aarch64")]
        // SAFETY: the caller's promises; NEON is part of the target.
        unsafe {
            use std::arch::aarch64::*;
            for (lane, from) in [(0, from), (4, from.add(self.width / 2))] {
                let lanes = vqtbl1q_u8(vld1q_u8(from), vld1q_u8(self.shuffle.as_ptr().add(lane).cast()));
                let values = vshlq_u32(vreinterpretq_u32_u8(lanes), vnegq_s32(vld1q_s32(self.shifts.as_ptr().add(lane).cast())));
                vst1q_u32(out.add(lane), vandq_u32(values, vdupq_n_u32(mask)));
            }
        }
    }
}
