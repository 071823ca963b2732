//! Decompression of raw Snappy blocks.
//!
//! Columns of numbers compress to literals and copies of a few bytes each, in an order that branch predictors miss. The main loop
//! therefore treats both alike, as one fixed-size move from a selected address. A 64-bit value usually becomes a literal for its low
//! bytes and a copy for its high bytes, and a second loop assembles such words in a register.

use std::hint::select_unpredictable;

use crate::hybrid::varint;
use crate::isa::{Isa, isa};

/// Bytes of a fixed-size move.
const MOVE: usize = 16;
/// Moves have this size once there was a longer element per [`WIDE_INTERVAL`] bytes, as in URLs. It is slower for prose and numbers.
const WIDE_MOVE: usize = 32;
const WIDE_INTERVAL: usize = 128;
/// The longest copy, and the longest literal that the main loop handles.
const LONGEST: usize = 64;
/// The main loop stays this far from the ends of input and output.
const MARGIN: usize = 2 * LONGEST;
/// A copy of 64 bytes takes 3.
const MAX_RATIO: usize = 22;
/// Bytes of a 64-bit value.
const WORD: usize = 8;
/// The most output bytes between two searches for words.
const MAX_PAUSE: usize = 4096;
/// A literal of one byte, here 0, and a copy of the rest of the previous word. Ascending values give long sequences of these.
const NEW_LOW_BYTE: u32 = u32::from_le_bytes([0, 0, 0x0d, 8]);

/// What a tag byte says.
#[derive(Clone, Copy)]
struct Tag {
    /// The bits of the next two bytes that are part of the offset.
    offset_mask: u32,
    offset_high: u32,
    /// The least offset with which one move is enough.
    min_offset: u32,
    /// 0 for the tags that are left to [`element`].
    length: u8,
    /// For a copy, the tag of the literal that completes it to a word, and the literal's bits in that word.
    word_tag: u32,
    word_mask: u32,
}

impl Tag {
    const fn new(tag: u8, width: usize) -> Tag {
        let (length, offset_mask, offset_high) = match (tag % 4, tag / 4) {
            (0, high @ ..60) => (high + 1, 0, 0),
            (1, high) => (high % 8 + 4, 0xff, high as u32 / 8 * 256),
            (2, high) => (high + 1, 0xffff, 0),
            _ => (0, 0, 0),
        };
        let min_offset = match length as usize {
            bytes if bytes == 0 || bytes > width => u32::MAX,
            _ if offset_mask == 0 => 0,
            _ => length as u32,
        };
        let (word_tag, word_mask) = match length {
            4..8 if offset_mask != 0 => ((7 - length as u32) * 4, u32::MAX >> (8 * (length - 4))),
            _ => (u32::MAX, 0),
        };
        Tag { offset_mask, offset_high, min_offset, length, word_tag, word_mask }
    }

    #[inline(always)]
    fn offset(&self, next_bytes: u32) -> usize {
        (next_bytes & self.offset_mask | self.offset_high) as usize
    }
}

static TAGS: [Tag; 256] = tags(MOVE);
static WIDE_TAGS: [Tag; 256] = tags(WIDE_MOVE);

const fn tags(width: usize) -> [Tag; 256] {
    let (mut tags, mut tag) = ([Tag::new(0, width); 256], 0);
    while tag < 256 {
        tags[tag] = Tag::new(tag as u8, width);
        tag += 1;
    }
    tags
}

/// The content of a block; `None` if it is malformed or does not have `size` bytes.
pub fn decompress(input: &[u8], size: usize) -> Option<Vec<u8>> {
    decompress_with(isa(), input, size)
}

/// [`decompress`] at a given level.
pub fn decompress_with(isa: Isa, input: &[u8], size: usize) -> Option<Vec<u8>> {
    let (elements, mut out) = (&input[header(input, size).filter(|_| size / MAX_RATIO <= input.len())?..], Vec::new());
    (append(isa, elements, &mut out, size)? == elements.len()).then_some(out)
}

/// The length of a block's header, if it declares `size` bytes.
pub fn header(input: &[u8], size: usize) -> Option<usize> {
    varint(input, 0).filter(|(declared, _)| *declared as usize == size).map(|(_, length)| length)
}

/// Appends `count` bytes from the first elements, and returns the length of those elements. `None` if they are malformed, copy from before
/// the start of `out`, or do not end at that count.
pub fn append(isa: Isa, elements: &[u8], out: &mut Vec<u8>, count: usize) -> Option<usize> {
    out.try_reserve_exact(count).ok()?;
    let (mut at, size) = (0, out.len() + count);
    while out.len() < size {
        at = isa.run(
            #[inline(always)]
            || common_elements(elements, at, out, size),
        );
        at = element(elements, at, out, size)?;
    }
    Some(at)
}

/// The specification: appends the element at an offset, and returns the offset after it.
#[inline]
fn element(input: &[u8], at: usize, out: &mut Vec<u8>, size: usize) -> Option<usize> {
    let (tag, at) = (usize::from(*input.get(at)?), at + 1);
    let number = |bytes: usize| Some(input.get(at..at + bytes)?.iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte)));
    let (length, offset, at) = match (tag % 4, tag / 4) {
        (0, high @ ..60) => (high + 1, None, at),
        (0, high) => (number(high - 59)? + 1, None, at + high - 59),
        (1, high) => (high % 8 + 4, Some(high / 8 * 256 + number(1)?), at + 1),
        (2, high) => (high + 1, Some(number(2)?), at + 2),
        (_, high) => (high + 1, Some(number(4)?), at + 4),
    };
    let end = Some(out.len() + length).filter(|end| *end <= size)?;
    let Some(offset) = offset else {
        out.extend_from_slice(input.get(at..at + length)?);
        return Some(at + length);
    };
    let from = out.len().checked_sub(offset).filter(|_| offset > 0)?;
    while out.len() < end {
        out.extend_from_within(from..out.len().min(from + end - out.len()));
    }
    Some(at)
}

/// Offsets in the input and in the output, which is initialized up to `written`.
struct Ends {
    source: *const u8,
    target: *mut u8,
    at: usize,
    written: usize,
    /// Offsets below these have [`MARGIN`] bytes after them.
    input_limit: usize,
    output_limit: usize,
    /// Elements that one move did not cover, but a wide one would.
    long: usize,
}

/// Appends elements up to the first one that is rare, invalid or near an end. Returns its offset.
#[inline(always)]
fn common_elements(input: &[u8], at: usize, out: &mut Vec<u8>, size: usize) -> usize {
    let (input_limit, output_limit) = (input.len().saturating_sub(MARGIN), size.min(out.capacity()).saturating_sub(MARGIN));
    let mut ends =
        Ends { source: input.as_ptr(), target: out.as_mut_ptr(), at, written: out.len(), input_limit, output_limit, long: 0 };
    // The search for words backs off while it finds few.
    let (mut pause, mut is_wide) = (1, false);
    loop {
        let before = ends.written;
        ends.words();
        pause = if ends.written - before >= 4 * WORD { 1 } else { (pause + pause / 2 + 1).min(MAX_PAUSE) };
        is_wide |= pause >= 4 * WIDE_INTERVAL && ends.long * WIDE_INTERVAL > ends.written - out.len();
        let goes_on = if is_wide { ends.elements::<WIDE_MOVE>(pause) } else { ends.elements::<MOVE>(pause) };
        if !goes_on {
            break;
        }
    }
    // SAFETY: the output is initialized up to `written`.
    unsafe { out.set_len(ends.written) };
    ends.at
}

impl Ends {
    /// An output offset below which both offsets are within their limits, since a common element takes at most 3 bytes per byte it makes.
    #[inline(always)]
    fn limit(&self) -> usize {
        self.output_limit.min(self.written + self.input_limit.saturating_sub(self.at) / 3)
    }

    /// Appends pairs of a literal and a copy for as long as each makes one word.
    #[inline(always)]
    fn words(&mut self) {
        let limit = self.limit();
        // SAFETY: both offsets are below their limits, and the earlier word lies within the initialized output.
        unsafe {
            while self.written < limit {
                let (from, to) = (self.source.add(self.at), self.target.add(self.written));
                let (literal, rest) = (u32::from(*from), u64::from_le(from.add(2).cast::<u64>().read_unaligned()));
                let copy = rest.wrapping_shr(2 * literal) as u32;
                let about = &TAGS[usize::from(copy as u8)];
                let offset = about.offset(copy >> 8);
                if literal != about.word_tag || offset > self.written || offset < WORD {
                    break;
                }
                let earlier = u64::from_le(to.sub(offset).cast::<u64>().read_unaligned());
                let word = earlier ^ u64::from((earlier as u32 ^ load(from.add(1))) & about.word_mask);
                to.cast::<u64>().write_unaligned(word.to_le());
                self.at += (literal as usize + 12) / 4 + copy as usize % 4;
                self.written += WORD;
                while load(self.source.add(self.at)) & !0xff00 == NEW_LOW_BYTE && self.written < limit {
                    let next = word & !0xff | u64::from(*self.source.add(self.at + 1));
                    self.target.add(self.written).cast::<u64>().write_unaligned(next.to_le());
                    (self.at, self.written) = (self.at + 4, self.written + WORD);
                }
            }
        }
    }

    /// Appends elements for at least `bytes` bytes. False if it stops before.
    #[inline(always)]
    fn elements<const WIDTH: usize>(&mut self, bytes: usize) -> bool {
        let (end, tags) = (self.written + bytes, if WIDTH == WIDE_MOVE { &WIDE_TAGS } else { &TAGS });
        let limit = self.limit().min(end);
        // SAFETY: an iteration touches less than `MARGIN` bytes from both offsets. A copy starts within the output, and each move takes
        // the bytes that count from initialized ones. Surplus bytes are moved untyped.
        unsafe {
            while self.written < limit {
                let tag = usize::from(*self.source.add(self.at));
                let (about, from, to) = (&tags[tag], self.source.add(self.at + 1), self.target.add(self.written));
                let (offset, is_literal) = (about.offset(load(from)), tag & 3 == 0);
                let Some(earlier) = self.written.checked_sub(offset) else { return false };
                let content = select_unpredictable(is_literal, from, self.target.add(earlier));
                if offset >= about.min_offset as usize {
                    std::ptr::copy(content, to, WIDTH);
                } else if long_move(content, to, offset, about.length as usize, is_literal) {
                    self.long += usize::from(WIDTH == MOVE && offset >= WIDE_TAGS[tag].min_offset as usize);
                } else {
                    return false;
                }
                self.written += about.length as usize;
                self.at += select_unpredictable(is_literal, (tag + 8) / 4, tag % 4 + 1);
            }
        }
        self.written >= end
    }
}

/// # Safety
/// `from` has 4 initialized bytes.
#[inline(always)]
unsafe fn load(from: *const u8) -> u32 {
    // SAFETY: the caller's promise.
    u32::from_le(unsafe { from.cast::<u32>().read_unaligned() })
}

/// Writes an element that is long or overlaps its source. False if it is left to [`element`].
///
/// # Safety
/// Both pointers have [`LONGEST`] bytes. For a copy, `from` is `offset` initialized bytes before `to`.
#[inline(always)]
unsafe fn long_move(from: *const u8, to: *mut u8, offset: usize, length: usize, is_literal: bool) -> bool {
    // SAFETY: the caller's promises.
    unsafe {
        let repeat = |word: u64| to.cast::<[u64; LONGEST / WORD]>().write_unaligned([word; LONGEST / WORD]);
        match offset {
            _ if length == 0 => return false,
            _ if is_literal || offset >= length => std::ptr::copy(from, to, LONGEST),
            WORD => repeat(from.cast::<u64>().read_unaligned()),
            4 => repeat(u64::from(from.cast::<u32>().read_unaligned()) * 0x1_0000_0001),
            1 => repeat(u64::from_ne_bytes([*from; WORD])),
            ..WORD => return false,
            _ => (0..LONGEST).step_by(WORD).for_each(|at| std::ptr::copy(from.add(at), to.add(at), WORD)),
        }
    }
    true
}
