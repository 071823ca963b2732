//! The heap for column buffers, hash tables and other blocks above 8 KiB.
//!
//! mimalloc separates memory by size class and thread, and periodically releases all free memory, however recently it was used. Queries
//! then keep faulting in pages. Here all sizes and threads share one address range, blocks grow in place, and only memory that stayed
//! free is released. The heap may decline any request, which mimalloc then serves. A block's address identifies its owner.

mod recent;
mod spans;
mod system;
#[cfg(test)]
mod tests;

use std::alloc::Layout;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use spans::{CHUNK, SWEEPS, Spans};

use crate::cache;

/// All starts and sizes are multiples of this.
const ALIGN: usize = 1 << 10;
/// Attempts to lock the heap before a small request is declined. This bounds contention on many cores.
const ATTEMPTS: usize = 64;

static HEAP: OnceLock<Heap> = OnceLock::new();

pub struct Heap {
    base: usize,
    size: usize,
    spans: Padded<Mutex<Spans>>,
}

/// Keeps the lock out of the cache lines that every allocation reads.
#[repr(align(128))]
struct Padded<T>(T);

/// Creates the heap, if the system allows it. Free memory is released within `delay`.
pub fn start(delay: Duration) {
    let sweep = move || {
        loop {
            std::thread::sleep(delay / SWEEPS.into());
            HEAP.wait().sweep();
        }
    };
    if HEAP.get().is_none()
        && let Some((base, size)) = system::reserve()
        && system::spawn(sweep)
    {
        let _ = HEAP.set(Heap { base: base.expose_provenance(), size, spans: Padded(Mutex::new(Spans::new(size / CHUNK))) });
    }
}

/// The heap, if it serves such layouts.
#[inline]
pub fn heap_for(layout: Layout) -> Option<&'static Heap> {
    HEAP.get().filter(|_| layout.size() > cache::LARGEST && layout.align() <= ALIGN)
}

/// The heap, if the block is in it.
#[inline]
pub fn heap_of(block: *mut u8) -> Option<&'static Heap> {
    HEAP.get().filter(|heap| block.addr().wrapping_sub(heap.base) < heap.size)
}

/// The size of the block for a request. Sizes that threads keep go in four steps to the next power of two.
fn rounded(size: usize) -> usize {
    let step = if size <= recent::LARGEST { 1 << (size.ilog2() - 2) } else { ALIGN };
    (size + step - 1) & !(step - 1)
}

impl Heap {
    fn lock(&self) -> MutexGuard<'_, Spans> {
        self.spans.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pointer(&self, offset: usize) -> *mut u8 {
        std::ptr::with_exposed_provenance_mut(self.base + offset)
    }

    /// The start of a new block, and the part of it that may not be zero.
    fn take(&self, size: usize) -> Option<(usize, Range<usize>)> {
        let mut spans = if size > recent::LARGEST {
            recent::clear(self);
            self.lock()
        } else if let Some(start) = recent::take(size) {
            return Some((start, start..start + size));
        } else {
            (0..ATTEMPTS).find_map(|_| self.spans.0.try_lock().inspect_err(|_| std::hint::spin_loop()).ok())?
        };
        spans.take(size).map(|start| (start, spans.dirty(start..start + size)))
    }

    /// Allocates for a layout that [`heap_for`] accepts.
    pub fn alloc(&self, size: usize, zeroed: bool) -> Option<*mut u8> {
        let (start, dirty) = self.take(rounded(size))?;
        if zeroed {
            // SAFETY: the bytes are in the new block.
            unsafe { self.pointer(dirty.start).write_bytes(0, dirty.end.min(start + size).saturating_sub(dirty.start)) };
        }
        Some(self.pointer(start))
    }

    /// Resizes a block in place, or returns false.
    ///
    /// # Safety
    /// The block is from this heap, with the size `old`.
    pub unsafe fn resize(&self, block: *mut u8, old: usize, new: usize) -> bool {
        if new <= cache::LARGEST {
            return false;
        }
        let (start, old, new) = (block.addr() - self.base, rounded(old), rounded(new));
        // Copying between a thread's own blocks needs no lock.
        if old == new || old.max(new) <= recent::LARGEST {
            return old == new;
        }
        if new < old {
            self.lock().free(start + new..start + old);
            return true;
        }
        recent::clear(self);
        self.lock().extend(start + old..start + new)
    }

    /// # Safety
    /// The block is from this heap, with this size, and the caller gives it up.
    pub unsafe fn free(&self, block: *mut u8, size: usize) {
        let (start, size) = (block.addr() - self.base, rounded(size));
        if !recent::keep(self, start, size) {
            self.lock().free(start..start + size);
        }
    }

    /// Ages free memory and releases what expired. The lock is held for one chunk at a time.
    fn sweep(&self) {
        let release = |free: Range<usize>| {
            let pages = free.start.next_multiple_of(system::PAGE)..free.end - free.end % system::PAGE;
            // SAFETY: the pages are free, and the lock keeps them so.
            !pages.is_empty() && unsafe { system::release(self.pointer(pages.start), pages.len()) }
        };
        let mut next = 0;
        loop {
            let Some(released) = self.lock().sweep(next, release) else { return };
            next = released + 1;
            // The lock is not fair.
            std::thread::sleep(Duration::from_micros(50));
        }
    }
}
