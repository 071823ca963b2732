//! The allocator of the program: mimalloc, by its plain functions wherever their alignment is enough.
//!
//! The crate `mimalloc` asks for every block by the aligned functions, which take more than twice the instructions.

use std::alloc::{GlobalAlloc, Layout};

use libmimalloc_sys as mi;

/// mimalloc's `mi_option_purge_delay`, for which its bindings have no name.
const PURGE_DELAY: mi::mi_option_t = 15;
/// Milliseconds for which freed memory is kept for what comes next: to clear its pages again takes up to a fifth of the time of queries
/// that hold much, also from one step of a long query to the next.
const KEPT: std::ffi::c_long = 10_000;

pub struct Allocator;

/// Sets the options. `MIMALLOC_PURGE_DELAY` in the environment still wins.
///
/// # Safety
/// No other thread is there yet.
pub unsafe fn configure() {
    // SAFETY: by the contract.
    unsafe { mi::mi_option_set_default(PURGE_DELAY, KEPT) };
}

/// Whether `mi_malloc` aligns a block enough: as C's `malloc`, for every value of up to two words that fits into it.
fn is_plain(size: usize, align: usize) -> bool {
    align <= 2 * size_of::<usize>() && align <= size
}

// SAFETY: mimalloc gives blocks of at least the size, aligned as asked for or as `is_plain` relies on, and frees any of them by `mi_free`.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: any size may be asked for; the alignment of a layout is a power of two.
        unsafe { if is_plain(size, align) { mi::mi_malloc(size) } else { mi::mi_malloc_aligned(size, align) } }.cast()
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: as in `alloc`.
        unsafe { if is_plain(size, align) { mi::mi_zalloc(size) } else { mi::mi_zalloc_aligned(size, align) } }.cast()
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let (block, align) = (block.cast(), layout.align());
        // SAFETY: the caller has the block from this allocator.
        unsafe { if is_plain(size, align) { mi::mi_realloc(block, size) } else { mi::mi_realloc_aligned(block, size, align) } }
            .cast()
    }

    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: as in `realloc`.
        unsafe { mi::mi_free(block.cast()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
