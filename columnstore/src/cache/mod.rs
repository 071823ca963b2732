//! The column cache: open files, footers, open columns, their dictionaries, and whatever else can be derived from a segment file again.
//!
//! There is one cache per process. Each value lives in a [`Cached`] slot or a [`CachedMap`] of its segment, so a hit takes no global
//! lock. A [`Charged`] value counts until it is dropped, which lets a column grow after it was opened.
//!
//! The cache may use half of the memory that queries leave free. Beyond that, the CLOCK algorithm empties slots. It skips values that
//! are pinned by an `Arc` or by a [`Hold`] on their segment. The hand also turns while too many files are mapped.

mod arrays;
mod map;
mod slot;

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub(crate) use map::{CachedMap, Member};
pub(crate) use slot::{Cached, Evictable};
use slot::{Evict, Eviction};

/// The memory limit of a process without a node, such as `stoa check`.
const DEFAULT_LIMIT: usize = 1 << 30;
/// The cache may always use the limit divided by this, so that one large query does not make every lookup reopen its columns.
const RESERVED_FRACTION: usize = 16;
/// Room is made for this many bytes at a time, so that most charges take no lock.
const STEP: usize = 128 << 10;
/// The hand gives up after one pinned slot for this many new bytes. The next charge continues where it stopped.
const BYTES_PER_PINNED_SLOT: usize = 1 << 10;
/// The turns that evict all of an unused segment: two each for its columns, then its footer entries, then its file.
const TURNS: usize = 6;

static BYTES: AtomicUsize = AtomicUsize::new(0);
static MISSES: AtomicU64 = AtomicU64::new(0);
static EVICTIONS: AtomicU64 = AtomicU64::new(0);
/// The capacity when it was last computed.
static CAPACITY: AtomicUsize = AtomicUsize::new(0);
/// The filled slots. The hand of the clock is at the front.
static RING: Mutex<VecDeque<Weak<dyn Evict>>> = Mutex::new(VecDeque::new());
static NODES: Mutex<Vec<(usize, Weak<dyn QueryMemory>)>> = Mutex::new(Vec::new());

/// The queries of a node, which share its memory limit with the cache.
pub trait QueryMemory: Send + Sync {
    /// The bytes that they hold.
    fn held_bytes(&self) -> usize;
}

/// The size and the counters of the cache.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct CacheStatistics {
    /// Bytes in use, including pinned ones.
    pub bytes: usize,
    /// The size beyond which values are evicted at present.
    pub capacity: usize,
    /// Values that were opened or built.
    pub misses: u64,
    /// Values that were evicted.
    pub evictions: u64,
}

/// The cache of this process.
pub struct ColumnCache;

impl ColumnCache {
    /// Shares `limit` bytes with a node's queries for as long as that exists. With several nodes, the highest limit applies.
    pub fn attach(limit: usize, queries: Weak<dyn QueryMemory>) {
        NODES.lock().push((limit, queries));
        ColumnCache::make_room(usize::MAX);
    }

    /// The capacity under a memory limit of which queries hold `held` bytes.
    #[must_use]
    pub fn capacity_beside(limit: usize, held: usize) -> usize {
        (limit.saturating_sub(held) / 2).max(limit / RESERVED_FRACTION)
    }

    /// Bytes in use, including pinned ones.
    #[must_use]
    pub fn bytes() -> usize {
        BYTES.load(Ordering::Relaxed)
    }

    /// Bytes beyond the capacity, which could not be evicted because they are pinned.
    #[must_use]
    pub fn excess() -> usize {
        ColumnCache::bytes().saturating_sub(CAPACITY.load(Ordering::Relaxed))
    }

    /// Its size and counters.
    #[must_use]
    pub fn statistics() -> CacheStatistics {
        let (misses, evictions) = (MISSES.load(Ordering::Relaxed), EVICTIONS.load(Ordering::Relaxed));
        CacheStatistics { bytes: ColumnCache::bytes(), capacity: capacity(), misses, evictions }
    }

    /// Evicts values until the cache fits its capacity, after it or a query has taken `bytes`. The time spent on pinned values is
    /// proportional to these.
    pub fn make_room(bytes: usize) {
        let target = capacity().saturating_sub(STEP);
        sweep(&RING, bytes.max(STEP) / BYTES_PER_PINNED_SLOT, || ColumnCache::bytes() > target);
    }
}

/// Evicts values while something other than memory `is_short`. Files go last, so one call could empty the cache before it frees any.
/// The turns are therefore spread over this many `calls`, between which values that are in use are referenced again.
pub(crate) fn evict_gradually(calls: usize, is_short: impl Fn() -> bool) {
    let mut steps = 0..=RING.lock().len() * TURNS / calls.max(1);
    sweep(&RING, usize::MAX, || is_short() && steps.next().is_some());
}

/// Turns the hand while the cache `is_full`. It stops after `patience` pinned slots in a row, or if all are pinned.
fn sweep(ring: &Mutex<VecDeque<Weak<dyn Evict>>>, patience: usize, mut is_full: impl FnMut() -> bool) {
    let (slots, mut pinned) = (ring.lock().len(), 0);
    for _ in 0..TURNS * slots {
        if pinned >= patience.min(slots) || !is_full() {
            return;
        }
        // Values are freed outside the lock.
        let Some(next) = ring.lock().pop_front() else { return };
        let Some(outcome) = next.upgrade().map(|slot| slot.try_evict()) else { continue };
        pinned = if outcome == Eviction::Pinned { pinned + 1 } else { 0 };
        if outcome == Eviction::Done {
            EVICTIONS.fetch_add(1, Ordering::Relaxed);
        } else {
            ring.lock().push_back(next);
        }
    }
}

fn capacity() -> usize {
    let mut nodes = NODES.lock();
    nodes.retain(|(_, queries)| queries.strong_count() > 0);
    let limit = nodes.iter().map(|(limit, _)| *limit).max().unwrap_or(DEFAULT_LIMIT);
    let held = nodes.iter().filter_map(|(_, queries)| Some(queries.upgrade()?.held_bytes())).fold(0, usize::saturating_add);
    let capacity = ColumnCache::capacity_beside(limit, held);
    CAPACITY.store(capacity, Ordering::Relaxed);
    capacity
}

/// Puts a slot that was just filled on the clock.
fn admit(slot: Weak<dyn Evict>) {
    MISSES.fetch_add(1, Ordering::Relaxed);
    let mut ring = RING.lock();
    if ring.len() == ring.capacity() {
        // Without memory pressure, the hand never reaches the slots of deleted segments.
        ring.retain(|slot| slot.strong_count() > 0);
        let live = ring.len();
        ring.reserve(live);
    }
    ring.push_back(slot);
}

/// A value whose heap memory counts toward the cache until it is dropped.
#[derive(Debug)]
pub(crate) struct Charged<T> {
    value: T,
    bytes: usize,
}

impl<T> Charged<T> {
    /// Counts `bytes`, and evicts other values to make room for them.
    pub(crate) fn new(value: T, bytes: usize) -> Charged<T> {
        let mut charged = Charged { value, bytes: 0 };
        charged.grow_to(bytes);
        charged
    }

    /// Raises the bytes that it counts.
    pub(crate) fn grow_to(&mut self, bytes: usize) {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        if (BYTES.fetch_add(more, Ordering::Relaxed) + more) % STEP < more {
            ColumnCache::make_room(more);
        }
    }
}

impl<T> Deref for Charged<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Drop for Charged<T> {
    fn drop(&mut self) {
        BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The slots of one segment, which can be pinned together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group(Arc<AtomicUsize>);

impl Group {
    pub(crate) fn hold(&self) -> Hold {
        self.0.fetch_add(1, Ordering::Relaxed);
        Hold(self.clone())
    }

    fn is_held(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

/// Keeps the columns of a segment in the cache, including those that are opened later.
#[must_use]
pub struct Hold(Group);

impl Drop for Hold {
    fn drop(&mut self) {
        if self.0.0.fetch_sub(1, Ordering::Relaxed) == 1 && ColumnCache::excess() > 0 {
            ColumnCache::make_room(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Pinned(AtomicUsize);

    impl Evict for Pinned {
        fn try_evict(&self) -> Eviction {
            self.0.fetch_add(1, Ordering::Relaxed);
            Eviction::Pinned
        }
    }

    #[test]
    fn pinned_slots_are_passed_at_most_once() {
        let slot = Arc::new(Pinned::default());
        let ring = Mutex::new((0..1000).map(|_| Arc::downgrade(&slot) as Weak<dyn Evict>).collect());
        for (patience, visits) in [(128, 128), (usize::MAX, 1000)] {
            sweep(&ring, patience, || true);
            assert_eq!((slot.0.swap(0, Ordering::Relaxed), ring.lock().len()), (visits, 1000));
        }
    }
}
