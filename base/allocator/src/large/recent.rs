//! The large blocks that a thread freed last. The next batch reuses them without a lock, while they are still in the CPU cache.

use std::cell::RefCell;

use super::{HEAP, Heap};

/// Larger blocks are not kept.
pub const LARGEST: usize = 512 << 10;
const MOST_BYTES: usize = 2 << 20;
const MOST_BLOCKS: usize = 64;

struct Recent {
    /// Start and size, oldest first.
    blocks: [(usize, usize); MOST_BLOCKS],
    count: usize,
    bytes: usize,
}

thread_local! {
    static RECENT: RefCell<Recent> = const { RefCell::new(Recent { blocks: [(0, 0); MOST_BLOCKS], count: 0, bytes: 0 }) };
}

impl Recent {
    /// Frees the oldest blocks.
    fn evict(&mut self, heap: &Heap, count: usize) {
        if count == 0 {
            return;
        }
        let mut spans = heap.lock();
        for &(start, size) in &self.blocks[..count] {
            spans.free(start..start + size);
            self.bytes -= size;
        }
        drop(spans);
        self.blocks.copy_within(count..self.count, 0);
        self.count -= count;
    }
}

impl Drop for Recent {
    fn drop(&mut self) {
        if let Some(heap) = HEAP.get() {
            self.evict(heap, self.count);
        }
    }
}

/// `None` if the thread is ending.
fn with<T>(work: impl FnOnce(&mut Recent) -> T) -> Option<T> {
    RECENT.try_with(|recent| recent.try_borrow_mut().ok().map(|mut recent| work(&mut recent))).ok()?
}

/// The start of the newest block of this size.
pub fn take(size: usize) -> Option<usize> {
    with(|recent| {
        let at = recent.blocks[..recent.count].iter().rposition(|block| block.1 == size)?;
        let (start, _) = recent.blocks[at];
        recent.blocks.copy_within(at + 1..recent.count, at);
        recent.count -= 1;
        recent.bytes -= size;
        Some(start)
    })?
}

/// Keeps a block, or returns false.
pub fn keep(heap: &Heap, start: usize, size: usize) -> bool {
    let keep = |recent: &mut Recent| {
        while recent.count == MOST_BLOCKS || recent.bytes + size > MOST_BYTES {
            recent.evict(heap, recent.count.div_ceil(4));
        }
        recent.blocks[recent.count] = (start, size);
        recent.count += 1;
        recent.bytes += size;
    };
    size <= LARGEST && with(keep).is_some()
}

/// Frees all blocks, so that they do not split free spans.
pub fn clear(heap: &Heap) {
    with(|recent| recent.evict(heap, recent.count));
}
