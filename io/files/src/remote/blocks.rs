//! The block cache of a remote file. Read-ahead stays within the ranges that the scan has announced.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::RemoteFile;
use super::requests::coalesce;

/// Limits for the size of the blocks into which a long range is cut.
const MIN_BLOCK: u64 = 1 << 20;
const MAX_BLOCK: u64 = 8 << 20;
/// Limits of the cache of one file.
const CACHED_BYTES: u64 = 64 << 20;
const CACHED_BLOCKS: usize = 1024;
/// Concurrent requests of one prefetch, and their bytes.
const PREFETCHED_BLOCKS: usize = 16;
const PREFETCHED_BYTES: u64 = CACHED_BYTES / 4;

/// The ranges that will be read.
#[derive(Default)]
struct Announced {
    /// Sorted and disjoint.
    ranges: Vec<Range<u64>>,
    block_bytes: u64,
}

struct Block {
    range: Range<u64>,
    is_requested: AtomicBool,
    /// Locked during the request, so that concurrent readers fetch a block once.
    bytes: Mutex<Option<Bytes>>,
}

/// A remote file with its most recently fetched blocks.
pub(crate) struct Blocks {
    file: Arc<dyn RemoteFile>,
    announced: Mutex<Announced>,
    cache: Mutex<VecDeque<Arc<Block>>>,
    cached_bytes: AtomicU64,
}

impl Blocks {
    pub fn new(file: Arc<dyn RemoteFile>) -> Blocks {
        Blocks { file, announced: Mutex::default(), cache: Mutex::default(), cached_bytes: CACHED_BYTES.into() }
    }

    /// Lowers the limit of the cache. Returns the most that it will hold.
    pub fn limit(&self, bytes: u64) -> u64 {
        self.cached_bytes.fetch_min(bytes.max(MIN_BLOCK), Ordering::Relaxed);
        self.cached_bytes.load(Ordering::Relaxed).min(self.size())
    }

    pub fn size(&self) -> u64 {
        self.file.size()
    }

    /// Announces the ranges that will be read next, at up to `streams` positions at once. The current blocks of all must fit the cache.
    pub fn announce(&self, ranges: impl Iterator<Item = Range<u64>>, streams: usize) {
        let block_bytes = (CACHED_BYTES / 2 / streams.max(1) as u64).clamp(MIN_BLOCK, MAX_BLOCK);
        let block_bytes = block_bytes * self.cached_bytes.load(Ordering::Relaxed) / CACHED_BYTES;
        *self.announced.lock() = Announced { ranges: coalesce(ranges.collect(), block_bytes), block_bytes };
    }

    /// Announces that the file will be read from an offset on, perhaps not to its end.
    pub fn read_ahead(&self, from: u64) {
        *self.announced.lock() = Announced { ranges: std::iter::once(from..u64::MAX).collect(), block_bytes: MIN_BLOCK };
    }

    /// Starts to fetch the announced blocks at some offsets, and `ahead` blocks after them. An error is left to the read that needs the block.
    pub fn prefetch(self: &Arc<Self>, offsets: impl Iterator<Item = u64>, ahead: usize) {
        let mut ranges: Vec<Range<u64>> = offsets.filter_map(|offset| self.announced_from(offset)).collect();
        ranges.dedup();
        let following = std::iter::successors(ranges.last().cloned(), |last| self.announced_from(last.end));
        ranges.extend(following.skip(1).take(ahead));
        let mut bytes = 0;
        for range in ranges.into_iter().take(PREFETCHED_BLOCKS) {
            bytes += range.end - range.start;
            if bytes > PREFETCHED_BYTES {
                break;
            }
            let (blocks, block) = (self.clone(), self.block(range.start, 1));
            if !block.is_requested.swap(true, Ordering::Relaxed) {
                drop(std::thread::Builder::new().spawn(move || drop(blocks.fetch(&block))));
            }
        }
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
        let (bytes, within) = (self.fetch(&block)?, (from - block.range.start) as usize);
        Ok(bytes.slice(within..bytes.len().min(within.saturating_add(wanted))))
    }

    fn fetch(&self, block: &Block) -> io::Result<Bytes> {
        block.is_requested.store(true, Ordering::Relaxed);
        let (mut slot, length) = (block.bytes.lock(), (block.range.end - block.range.start) as usize);
        let bytes = match &mut *slot {
            Some(bytes) => bytes,
            empty => empty.insert(self.file.read(block.range.start, length)?.into()),
        };
        if bytes.len() < length {
            return Err(io::Error::other("the file was truncated while it was being read"));
        }
        Ok(bytes.slice(..length))
    }

    /// The announced block that contains an offset, or else the next one.
    fn announced_from(&self, offset: u64) -> Option<Range<u64>> {
        let Announced { ranges, block_bytes } = &*self.announced.lock();
        let range = ranges.get(ranges.partition_point(|range| range.end <= offset))?;
        let start = range.start + offset.saturating_sub(range.start) / block_bytes * block_bytes;
        (start < self.size()).then(|| start..range.end.min(start.saturating_add(*block_bytes)))
    }

    /// The block that contains an offset.
    fn block(&self, from: u64, wanted: u64) -> Arc<Block> {
        let mut cache = self.cache.lock();
        if let Some(block) = cache.iter().rev().find(|block| block.range.contains(&from)) {
            return block.clone();
        }
        let announced = self.announced_from(from).filter(|range| range.contains(&from));
        let Range { start, end } = announced.unwrap_or(from..from.saturating_add(wanted.min(MAX_BLOCK)));
        let mut cached: u64 = cache.iter().map(|block| block.range.end - block.range.start).sum();
        while (cached >= self.cached_bytes.load(Ordering::Relaxed) || cache.len() >= CACHED_BLOCKS)
            && let Some(oldest) = cache.pop_front()
        {
            cached -= oldest.range.end - oldest.range.start;
        }
        let range = start..end.min(self.size());
        let block = Arc::new(Block { range, is_requested: AtomicBool::new(false), bytes: Mutex::default() });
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
