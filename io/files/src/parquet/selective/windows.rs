//! Decompresses a large Snappy page in windows that fit the CPU cache. Some writers put a whole column chunk into one page, which every
//! batch of strings would otherwise keep in memory.

use std::ops::Range;

use arrow::buffer::Buffer;
use stoa_kernels::isa::isa;
use stoa_kernels::snappy;

use super::Stop::{self, Declined};
use crate::remote::Bytes;

/// The usual compressors encode fragments of this size independently. The format does not require it.
const FRAGMENT: usize = 64 << 10;
/// An upper bound for the compressed size of such a fragment.
const MAX_STORED_FRAGMENT: usize = FRAGMENT + FRAGMENT / 4;
pub(super) const WINDOW: usize = 4 * FRAGMENT;

/// A forward-only position in a compressed page.
pub(super) struct Windows {
    file: Bytes,
    stored: Range<u64>,
    /// The file offset after the buffer.
    offset: u64,
    buffer: Vec<u8>,
    unread: Range<usize>,
    /// The decompressed size, and the part of it that was returned.
    size: usize,
    done: usize,
}

impl Windows {
    pub fn new(file: Bytes, stored: Range<u64>, size: usize) -> Windows {
        let buffer = vec![0; WINDOW.min((stored.end - stored.start) as usize)];
        Windows { file, offset: stored.start, stored, buffer, unread: 0..0, size, done: 0 }
    }

    /// The next bytes, preceded by `tail`, which is the end of the previous window.
    pub fn next(&mut self, tail: &[u8]) -> Result<Buffer, Stop> {
        if self.done == self.size {
            return Err(Declined);
        }
        let (start, end) = (self.done - tail.len(), self.size.min(self.done + tail.len().max(1).next_multiple_of(WINDOW)));
        let mut window = Vec::with_capacity(end - start);
        window.extend_from_slice(tail);
        while self.done < end {
            self.refill()?;
            if self.append_fragment(&mut window).is_none() {
                return Ok(self.whole_page()?.slice(start));
            }
        }
        Ok(Buffer::from_vec(window))
    }

    fn refill(&mut self) -> Result<(), Stop> {
        let (kept, left) = (self.unread.len(), (self.stored.end - self.offset) as usize);
        if kept < MAX_STORED_FRAGMENT && left > 0 {
            let end = self.buffer.len().min(kept + left);
            self.buffer.copy_within(self.unread.clone(), 0);
            self.file.read_exact_at(&mut self.buffer[kept..end], self.offset)?;
            (self.unread, self.offset) = (0..end, self.offset + (end - kept) as u64);
        }
        Ok(())
    }

    fn append_fragment(&mut self, window: &mut Vec<u8>) -> Option<()> {
        let (input, count) = (&self.buffer[self.unread.clone()], FRAGMENT.min(self.size - self.done));
        let header = if self.done == 0 { snappy::header(input, self.size)? } else { 0 };
        self.unread.start += header + snappy::append(isa(), &input[header..], window, count)?;
        self.done += count;
        (self.done < self.size || (self.unread.is_empty() && self.offset == self.stored.end)).then_some(())
    }

    fn whole_page(&mut self) -> Result<Buffer, Stop> {
        let mut stored = vec![0; (self.stored.end - self.stored.start) as usize];
        self.file.read_exact_at(&mut stored, self.stored.start)?;
        self.done = self.size;
        snappy::decompress(&stored, self.size).map(Buffer::from_vec).ok_or(Declined)
    }
}
