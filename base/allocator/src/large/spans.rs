//! Bookkeeping of the large heap, in offsets: a best-fit free list that coalesces neighbours, and the age of free memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The unit of ageing: one transparent huge page.
pub const CHUNK: usize = 2 << 20;
/// Free memory is released after this many sweeps in which nothing was freed in its chunk.
pub const SWEEPS: u8 = 4;

/// The state of the free bytes of a chunk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Chunk {
    Zero,
    /// Resident, for this many more sweeps.
    Kept(u8),
    /// Released, except for the pages that they share with blocks.
    Trimmed,
}

/// Its methods allocate only tree nodes, which are too small for the large heap.
pub struct Spans {
    /// Start and end of the free spans. No two are adjacent.
    by_start: BTreeMap<usize, usize>,
    /// Size and start of the same spans.
    by_size: BTreeSet<(usize, usize)>,
    chunks: Vec<Chunk>,
}

fn chunks_of(span: &Range<usize>) -> Range<usize> {
    span.start / CHUNK..span.end.div_ceil(CHUNK)
}

impl Spans {
    /// So many free chunks of zeros.
    pub fn new(chunks: usize) -> Spans {
        let mut spans = Spans { by_start: BTreeMap::new(), by_size: BTreeSet::new(), chunks: Vec::with_capacity(chunks) };
        spans.insert(0..chunks * CHUNK);
        spans
    }

    fn insert(&mut self, span: Range<usize>) {
        if !span.is_empty() {
            self.by_start.insert(span.start, span.end);
            self.by_size.insert((span.len(), span.start));
        }
    }

    /// Removes the free span with this start, and returns its end.
    fn remove(&mut self, start: usize) -> Option<usize> {
        let end = self.by_start.remove(&start)?;
        self.by_size.remove(&(end - start, start));
        Some(end)
    }

    /// Allocates from the smallest span that fits.
    pub fn take(&mut self, size: usize) -> Option<usize> {
        let (_, start) = *self.by_size.range((size, 0)..).next()?;
        let end = self.remove(start)?;
        self.insert(start + size..end);
        Some(start)
    }

    /// Allocates the bytes that directly follow a block, if they are free.
    pub fn extend(&mut self, added: Range<usize>) -> bool {
        let fits = self.by_start.get(&added.start).is_some_and(|end| *end >= added.end);
        if fits && let Some(end) = self.remove(added.start) {
            self.insert(added.end..end);
        }
        fits
    }

    pub fn free(&mut self, mut span: Range<usize>) {
        let chunks = chunks_of(&span);
        // Within the capacity, so it does not allocate.
        self.chunks.resize(self.chunks.len().max(chunks.end), Chunk::Zero);
        self.chunks[chunks].fill(Chunk::Kept(SWEEPS));
        span.end = self.remove(span.end).unwrap_or(span.end);
        if let Some((&start, _)) = self.by_start.range(..span.start).next_back().filter(|(_, end)| **end == span.start) {
            self.remove(start);
            span.start = start;
        }
        self.insert(span);
    }

    /// The part of a newly taken span outside of which all bytes are zero.
    pub fn dirty(&self, span: Range<usize>) -> Range<usize> {
        let mut dirty = chunks_of(&span).filter(|at| self.chunks.get(*at).is_some_and(|chunk| *chunk != Chunk::Zero));
        let Some(first) = dirty.next() else { return span.start..span.start };
        span.start.max(first * CHUNK)..span.end.min((dirty.next_back().unwrap_or(first) + 1) * CHUNK)
    }

    /// Ages the chunks from `first` on, until one expires, and returns that one. `release` gets its free spans, and returns whether it
    /// zeroed the whole pages in them.
    pub fn sweep(&mut self, first: usize, mut release: impl FnMut(Range<usize>) -> bool) -> Option<usize> {
        let at = (first..self.chunks.len()).find(|at| match &mut self.chunks[*at] {
            Chunk::Kept(sweeps) => {
                *sweeps -= 1;
                *sweeps == 0
            }
            Chunk::Zero | Chunk::Trimmed => false,
        })?;
        let chunk = at * CHUNK..(at + 1) * CHUNK;
        self.chunks[at] = Chunk::Trimmed;
        for (start, end) in self.by_start.range(..chunk.end).rev().take_while(|(_, end)| **end > chunk.start) {
            let free = chunk.start.max(*start)..chunk.end.min(*end);
            if release(free.clone()) && free == chunk {
                self.chunks[at] = Chunk::Zero;
            }
        }
        Some(at)
    }
}
