//! A match finder for zstd that prefers long matches. The library turns its sequences into an ordinary frame.
//!
//! Decoding time is proportional to the number of sequences. The library's fast levels hash at most 8 bytes, and so find the most recent
//! occurrence of a prefix. In log lines, URLs and JSON, an older occurrence often continues through the next field. Hashes of more bytes
//! find it.

use std::ffi::c_void;
use std::ops::Range;
use std::ptr::NonNull;

use zstd::zstd_safe::{self, zstd_sys as sys};

/// Less than the window of the default level, so that every offset is valid.
const MAX_INPUT: usize = 1 << 20;
/// A sequence cannot cross the end of a zstd block.
const BLOCK: usize = 128 << 10;
const HASH_BITS: u32 = 12;
/// The first bytes of a match often agree by chance, so the longer hashes skip them.
const SKIPPED: usize = 4;
/// The bytes that are hashed at a position.
const LOOKAHEAD: usize = SKIPPED + 24;
/// The library versions for which the declarations below hold.
const VERSIONS: Range<u32> = 10507..10600;
/// `ZSTD_c_blockDelimiters`: each block ends with a sequence that has no match.
const BLOCK_DELIMITERS: sys::ZSTD_cParameter = sys::ZSTD_cParameter::ZSTD_c_experimentalParam11;

/// `ZSTD_Sequence`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct Sequence {
    offset: u32,
    literals: u32,
    matched: u32,
    unused: u32,
}

// The library always has this function, but its bindings omit it by default.
unsafe extern "C" {
    fn ZSTD_compressSequences(
        context: *mut sys::ZSTD_CCtx,
        out: *mut c_void,
        capacity: usize,
        sequences: *const Sequence,
        count: usize,
        input: *const c_void,
        length: usize,
    ) -> usize;
}

/// The latest position for each hash of 8, 16 and 24 bytes.
type Tables = [[u32; 1 << HASH_BITS]; 3];

/// A compressor, with buffers that are reused between frames.
pub(super) struct LongMatches {
    context: NonNull<sys::ZSTD_CCtx>,
    tables: Box<Tables>,
    sequences: Vec<Sequence>,
}

impl LongMatches {
    /// `None` if the library does not support it.
    pub(super) fn new() -> Option<LongMatches> {
        VERSIONS.contains(&zstd_safe::version_number()).then_some(())?;
        // SAFETY: the function has no precondition.
        let context = NonNull::new(unsafe { sys::ZSTD_createCCtx() })?;
        let own = LongMatches { context, tables: Box::new([[0; _]; _]), sequences: vec![] };
        // SAFETY: the context is valid.
        (unsafe { sys::ZSTD_CCtx_setParameter(context.as_ptr(), BLOCK_DELIMITERS, 1) } == 1).then_some(own)
    }

    /// One frame; `None` if it declines.
    pub(super) fn compress(&mut self, input: &[u8]) -> Option<Vec<u8>> {
        if !(LOOKAHEAD..=MAX_INPUT).contains(&input.len()) {
            return None;
        }
        let LongMatches { context, tables, sequences } = self;
        tables.as_flattened_mut().fill(0);
        sequences.clear();
        for start in (0..input.len()).step_by(BLOCK) {
            find_sequences(&input[..input.len().min(start + BLOCK)], start, tables, sequences);
        }
        let mut out = Vec::<u8>::with_capacity(zstd_safe::compress_bound(input.len()));
        // SAFETY: the context is valid, each pointer comes with its length, and the sequences describe exactly the input. A result that
        // is not an error is the number of bytes written.
        unsafe {
            let (context, to, from) = (context.as_ptr(), out.as_mut_ptr().cast(), input.as_ptr().cast());
            sys::ZSTD_CCtx_reset(context, sys::ZSTD_ResetDirective::ZSTD_reset_session_only);
            let size =
                ZSTD_compressSequences(context, to, out.capacity(), sequences.as_ptr(), sequences.len(), from, input.len());
            out.set_len((sys::ZSTD_isError(size) == 0).then_some(size)?);
        }
        Some(out)
    }
}

impl Drop for LongMatches {
    fn drop(&mut self) {
        // SAFETY: the context is valid and not used again.
        unsafe { sys::ZSTD_freeCCtx(self.context.as_ptr()) };
    }
}

/// Appends the sequences of the block from `done` to the end of the input. The tables hold only earlier positions.
fn find_sequences(input: &[u8], mut done: usize, [short, medium, long]: &mut Tables, out: &mut Vec<Sequence>) {
    let mix = |word: u64| word.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let swap = |table: &mut [u32; 1 << HASH_BITS], hash: u64, at: usize| {
        std::mem::replace(&mut table[(hash >> (64 - HASH_BITS)) as usize], at as u32) as usize
    };
    let mut at = done.max(1);
    while let Some(ahead) = input.get(at..at + LOOKAHEAD) {
        let mut source = swap(short, mix(word(ahead, 0)), at);
        if word(input, source) != word(ahead, 0) {
            // Incompressible data is skipped in growing steps.
            at += 1 + (at - done) / 64;
            continue;
        }
        let (later, ahead) = (at + SKIPPED, &ahead[SKIPPED..]);
        let hash = mix(mix(word(ahead, 0)) ^ word(ahead, 8));
        let (of_16, of_24) = (swap(medium, hash, later), swap(long, mix(hash ^ word(ahead, 16)), later));
        let mut end = match_end(input, source + 8, at + 8);
        let other = if input[of_24..of_24 + 24] == *ahead { of_24 } else { of_16 };
        let other_end = match_end(input, other, later);
        if other_end > end + SKIPPED {
            (at, source, end) = (later, other, other_end);
        }
        while at > done && source > 0 && input[at - 1] == input[source - 1] {
            (at, source) = (at - 1, source - 1);
        }
        out.push(Sequence { offset: (at - source) as u32, literals: (at - done) as u32, matched: (end - at) as u32, unused: 0 });
        (at, done) = (end, end);
    }
    out.push(Sequence { literals: (input.len() - done) as u32, ..Sequence::default() });
}

#[inline]
fn word(bytes: &[u8], at: usize) -> u64 {
    bytes[at..at + 8].first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

/// The first position from `at` on that differs from its source. It may stop short near the end of the input.
#[inline]
fn match_end(input: &[u8], source: usize, mut at: usize) -> usize {
    for (earlier, later) in input[source..].as_chunks::<8>().0.iter().zip(input[at..].as_chunks::<8>().0) {
        let common = (u64::from_le_bytes(*earlier) ^ u64::from_le_bytes(*later)).trailing_zeros() as usize / 8;
        at += common;
        if common < 8 {
            break;
        }
    }
    at
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    fn scrambled(number: usize) -> usize {
        let mixed = number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        (mixed ^ mixed >> 29).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32
    }

    pub(crate) fn lines(count: usize) -> Vec<u8> {
        let line =
            |n: usize| format!("client={} datacenter={} latency={} result={} cached=no;", n % 99991, n % 5, n % 997, n % 3);
        (0..count).map(scrambled).map(line).collect::<String>().into_bytes()
    }

    #[test]
    fn the_library_reads_all_frames() {
        let mut compressor = LongMatches::new().expect("check the declarations against this version of zstd");
        let noise = |values: usize| (0..2 * BLOCK + 50).map(|at| (scrambled(at) % values) as u8).collect::<Vec<u8>>();
        let mixed = [&lines(9)[..], &noise(256)[..BLOCK], &lines(9), &noise(1)].concat();
        for input in [lines(5000), noise(1), noise(2), noise(256), mixed] {
            for length in (LOOKAHEAD..99).chain([BLOCK - 1, BLOCK, BLOCK + 1, BLOCK + 9, input.len()]) {
                let frame = compressor.compress(&input[..length]).unwrap();
                assert!(zstd::bulk::decompress(&frame, length).unwrap() == input[..length], "{length} bytes");
            }
        }
        assert!(compressor.compress(&[]).is_none() && compressor.compress(&vec![0; MAX_INPUT + 1]).is_none());
    }
}
