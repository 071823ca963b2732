//! The block cache of a remote file. Read-ahead stays within the ranges that the scan has announced.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;

use super::RemoteFile;

/// Maximum size of a request.
const BLOCK: u64 = 1 << 20;
/// Limits of the cache of one file.
const CACHED_BYTES: u64 = 64 << 20;
const CACHED_BLOCKS: usize = 1024;
/// A gap up to this size costs less than another request.
const MAX_GAP: u64 = 8 << 10;

struct Block {
    range: Range<u64>,
    /// Locked during the request, so that concurrent readers fetch a block once.
    bytes: Mutex<Option<Bytes>>,
}

/// A remote file with its most recently fetched blocks.
pub(crate) struct Blocks {
    file: Arc<dyn RemoteFile>,
    /// Sorted and disjoint.
    announced: OnceLock<Vec<Range<u64>>>,
    cache: Mutex<VecDeque<Arc<Block>>>,
}

impl Blocks {
    pub fn new(file: Arc<dyn RemoteFile>) -> Blocks {
        Blocks { file, announced: OnceLock::new(), cache: Mutex::default() }
    }

    pub fn size(&self) -> u64 {
        self.file.size()
    }

    /// Announces the ranges that the scan will read.
    pub fn announce(&self, ranges: impl Iterator<Item = Range<u64>>) {
        let mut ranges: Vec<_> = ranges.collect();
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup_by(|next, merged| {
            let is_near = next.start <= merged.end.saturating_add(MAX_GAP);
            if is_near {
                merged.end = merged.end.max(next.end);
            }
            is_near
        });
        self.announced.get_or_init(|| ranges);
    }

    pub fn reader(self: Arc<Self>, offset: u64) -> impl Read + Send {
        Reader { blocks: self, offset, evicts: false }
    }

    /// A reader that evicts the blocks it has passed.
    pub fn sequential(self: Arc<Self>, offset: u64) -> impl Read + Send {
        Reader { blocks: self, offset, evicts: true }
    }

    /// Up to `wanted` bytes from an offset; at least one before the end of the file.
    pub fn read(&self, from: u64, wanted: usize) -> io::Result<Bytes> {
        if from >= self.size() || wanted == 0 {
            return Ok(Bytes::new());
        }
        let block = self.block(from, wanted as u64);
        let (start, length) = (block.range.start, (block.range.end - block.range.start) as usize);
        let mut slot = block.bytes.lock();
        let bytes = match &mut *slot {
            Some(bytes) => bytes,
            empty => empty.insert(self.file.read(start, length)?.into()),
        };
        if bytes.len() < length {
            return Err(io::Error::other("the file was truncated while it was being read"));
        }
        let within = (from - start) as usize;
        Ok(bytes.slice(within..length.min(within.saturating_add(wanted))))
    }

    /// The block that contains an offset.
    fn block(&self, from: u64, wanted: u64) -> Arc<Block> {
        let mut cache = self.cache.lock();
        if let Some(block) = cache.iter().rev().find(|block| block.range.contains(&from)) {
            return block.clone();
        }
        let announced = self.announced.get().and_then(|ranges| ranges.get(ranges.partition_point(|range| range.end <= from)));
        let (start, end) = match announced.filter(|range| range.contains(&from)) {
            Some(range) => (from - (from - range.start) % BLOCK, range.end),
            None => (from, from.saturating_add(wanted)),
        };
        let mut cached: u64 = cache.iter().map(|block| block.range.end - block.range.start).sum();
        while (cached >= CACHED_BYTES || cache.len() >= CACHED_BLOCKS)
            && let Some(oldest) = cache.pop_front()
        {
            cached -= oldest.range.end - oldest.range.start;
        }
        let range = start..end.min(start.saturating_add(BLOCK)).min(self.size());
        let block = Arc::new(Block { range, bytes: Mutex::default() });
        cache.push_back(block.clone());
        block
    }
}

struct Reader {
    blocks: Arc<Blocks>,
    offset: u64,
    evicts: bool,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.blocks.read(self.offset, buffer.len())?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        self.offset += bytes.len() as u64;
        if self.evicts {
            self.blocks.cache.lock().retain(|block| block.range.end != self.offset);
        }
        Ok(bytes.len())
    }
}
