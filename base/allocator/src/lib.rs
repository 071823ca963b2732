//! The allocator of the program: mimalloc behind a thread cache.
//!
//! Naming this crate installs the allocator, so only executables may do that. It is a separate crate so that debug builds can optimize it.

mod cache;

use std::alloc::{GlobalAlloc, Layout};
use std::ptr::NonNull;

use cache::Class;
use libmimalloc_sys as mi;

/// Milliseconds for which freed memory is kept for what comes next: to clear its pages again takes up to a fifth of the time of queries
/// that hold much, also from one step of a long query to the next.
const KEPT: std::ffi::c_long = 10_000;
/// Below this memory limit of a server, kept memory would be a large part of the limit.
const MIN_LIMIT_TO_KEEP: usize = 256 << 20;
/// One TiB, which no block reaches.
const ALL_SIZES_KIB: std::ffi::c_long = 1 << 30;

struct Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Sets the options. `MIMALLOC_` variables in the environment still win.
///
/// # Safety
/// No other thread is there yet.
pub unsafe fn configure(server_limit: Option<usize>) {
    let delay = if server_limit.is_some_and(|limit| limit < MIN_LIMIT_TO_KEEP) { 0 } else { KEPT };
    let options = [
        (mi::mi_option_purge_delay, delay),
        // The delay is the same for blocks of every size.
        (mi::mi_option_arena_purge_mult, 1),
        (mi::mi_option_arena_purge_immediate_size, ALL_SIZES_KIB),
        // Huge pages are allowed, and split when a part of one is returned.
        (mi::mi_option_allow_thp, 1),
    ];
    for (option, value) in options {
        // SAFETY: by the contract.
        unsafe { mi::mi_option_set_default(option, value) };
    }
}

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    use super::{cache, mi};

    /// Frees the cache of the calling thread, and returns its empty pages to the allocator.
    pub fn release_thread_cache() {
        cache::clear();
        // SAFETY: it has no preconditions, and frees only pages without live blocks.
        unsafe { mi::mi_collect(false) };
    }
}

/// The alignment of `mi_malloc` for blocks of at least this size, as that of C's `malloc`.
const PLAIN: usize = 2 * size_of::<usize>();

fn class(size: usize, align: usize) -> Option<Class> {
    Class::of(size).filter(|_| align <= PLAIN)
}

// SAFETY: mimalloc gives blocks of at least the size, aligned as asked for or to `PLAIN`, and frees any of them by `mi_free`. A block
// whose layout has a class always has the whole size of that class, so that it serves any other layout of it.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: any size may be asked for; the alignment of a layout is a power of two.
        unsafe {
            match class(size, align) {
                Some(class) => cache::take(class).map_or_else(|| mi::mi_malloc(class.size).cast(), NonNull::as_ptr),
                None if align <= PLAIN => mi::mi_malloc(size).cast(),
                None => mi::mi_malloc_aligned(size, align).cast(),
            }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: as in `alloc`; a block of the class has at least `size` bytes.
        unsafe {
            match class(size, align) {
                Some(class) => cache::take(class)
                    .inspect(|block| block.write_bytes(0, size))
                    .map_or_else(|| mi::mi_zalloc(class.size).cast(), NonNull::as_ptr),
                None => mi::mi_zalloc_aligned(size, align).cast(),
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let align = layout.align();
        // SAFETY: the caller has the block from this allocator, and a size that makes a layout. Both blocks have the bytes that are copied.
        unsafe {
            match (class(layout.size(), align), class(size, align)) {
                (None, None) => mi::mi_realloc_aligned(block.cast(), size, align).cast(),
                (Some(old), Some(new)) if old.size == new.size => block,
                _ => {
                    let new = self.alloc(Layout::from_size_align_unchecked(size, align));
                    if !new.is_null() {
                        new.copy_from_nonoverlapping(block, size.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    new
                }
            }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller has the block from this allocator, with this layout, and gives it up.
        unsafe {
            if !class(layout.size(), layout.align()).is_some_and(|class| cache::keep(class, block)) {
                mi::mi_free(block.cast());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_that_are_used_again_are_zeroed_and_keep_their_bytes_when_resized() {
        for size in (1..20_000).step_by(37).chain([81_900, 100_001, 400_001, 524_200, 900_001]) {
            drop(std::hint::black_box(vec![0xffu8; size]));
            let mut bytes = std::hint::black_box(vec![0u8; size]);
            assert!(bytes.iter().all(|byte| *byte == 0), "{size}");
            bytes.fill(7);
            bytes.reserve_exact(size % 1000);
            assert_eq!(bytes, vec![7; size]);
            bytes.truncate(size / 3);
            bytes.shrink_to_fit();
            assert_eq!(bytes, vec![7; size / 3]);
        }
    }

    #[test]
    fn blocks_outlive_the_cache_of_their_thread() {
        let work = || {
            let mut kept = vec![];
            for round in 0..50 {
                kept.extend((1..200).map(|size| vec![round; size * 37]));
                internal::release_thread_cache();
                assert!(kept.drain(..kept.len() / 2).all(|bytes: Vec<u8>| bytes.iter().all(|byte| *byte == bytes[0])));
            }
        };
        let threads = [(); 4].map(|()| std::thread::Builder::new().name("waiter".into()).spawn(work).unwrap());
        threads.into_iter().for_each(|thread| thread.join().unwrap());
    }

    #[test]
    fn blocks_are_aligned_as_they_are_asked_for() {
        for align in [1, 2, 4, 8, 16, 32, 64, 4096] {
            for size in (1..300).chain([1000, 70_001, 1 << 20]) {
                let (layout, larger) = (Layout::from_size_align(size, align).unwrap(), size + 24);
                // SAFETY: no size is zero, and each block is freed once.
                unsafe {
                    // Several at a time, so that neighbours in a page are among them.
                    let blocks = [Allocator.alloc(layout), Allocator.alloc_zeroed(layout), Allocator.alloc(layout)];
                    assert!(blocks.iter().all(|block| block.addr().is_multiple_of(align)), "{layout:?}");
                    for block in blocks.map(|block| Allocator.realloc(block, layout, larger)) {
                        assert!(block.addr().is_multiple_of(align), "{layout:?}");
                        Allocator.dealloc(block, Layout::from_size_align(larger, align).unwrap());
                    }
                }
            }
        }
    }
}
