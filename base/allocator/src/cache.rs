//! A thread cache: the block that a thread freed last is the next one that it gets of that size.
//!
//! mimalloc hands out all other free blocks of a page before one that was just freed, so that most blocks it gives are not in the processor's
//! cache. That costs most where a thread runs briefly between others, as those of RPC do.

use std::cell::Cell;
use std::ptr::{NonNull, null_mut};

/// Larger blocks are not kept.
const LARGEST: usize = 8 << 10;
/// A list takes no further block once it has so many bytes, or so many blocks: a thread keeps less than a megabyte.
const MOST_BYTES: usize = 32 << 10;
const MOST_BLOCKS: usize = 64;
const CLASSES: usize = 32;

/// Blocks of one size.
#[derive(Clone, Copy)]
pub struct Class {
    index: usize,
    pub size: usize,
}

impl Class {
    /// Sizes go in steps of 16 bytes, then in four steps to the next power of two, as those of mimalloc do.
    #[inline(always)]
    pub fn of(size: usize) -> Option<Class> {
        let last = size.wrapping_sub(1);
        let step = (last | 64).ilog2() as usize - 2;
        (last < LARGEST).then(|| Class { index: 4 * (step - 4) + (last >> step), size: ((last >> step) + 1) << step })
    }
}

/// Free blocks, each of which begins with the address of the next.
struct List {
    first: Cell<*mut u8>,
    bytes: Cell<usize>,
}

struct Cache([List; CLASSES]);

thread_local! {
    static CACHE: Cache = const { Cache([const { List { first: Cell::new(null_mut()), bytes: Cell::new(0) } }; CLASSES]) };
}

impl List {
    #[inline(always)]
    fn pop(&self) -> Option<NonNull<u8>> {
        let block = NonNull::new(self.first.get())?;
        // SAFETY: `keep` has written the address.
        self.first.set(unsafe { block.cast().read() });
        Some(block)
    }
}

impl Cache {
    fn clear(&self) {
        for list in &self.0 {
            while let Some(block) = list.pop() {
                // SAFETY: by the contract of `keep`.
                unsafe { libmimalloc_sys::mi_free(block.as_ptr().cast()) };
            }
            list.bytes.set(0);
        }
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Frees the blocks of this thread.
pub fn clear() {
    let _ = CACHE.try_with(Cache::clear);
}

/// The newest free block of a class.
#[inline(always)]
pub fn take(class: Class) -> Option<NonNull<u8>> {
    let take = |cache: &Cache| {
        let list = &cache.0[class.index];
        list.pop().inspect(|_| list.bytes.set(list.bytes.get() - class.size))
    };
    CACHE.try_with(take).ok()?
}

/// Keeps a block; false if the list is full or the thread is ending.
///
/// # Safety
/// The block is one of mimalloc with the size of the class, and the caller gives it up.
#[inline(always)]
pub unsafe fn keep(class: Class, block: *mut u8) -> bool {
    let keep = |cache: &Cache| {
        let list = &cache.0[class.index];
        let has_room = list.bytes.get() < MOST_BYTES.min(MOST_BLOCKS * class.size);
        if has_room {
            // SAFETY: the smallest class has room for an address, and is aligned for one.
            unsafe { block.cast::<*mut u8>().write(list.first.replace(block)) };
            list.bytes.set(list.bytes.get() + class.size);
        }
        has_room
    };
    CACHE.try_with(keep).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_list_has_one_size_that_holds_all_of_its_requests() {
        let mut sizes = [None; CLASSES];
        for size in 1..=LARGEST {
            let class = Class::of(size).unwrap();
            assert!((size..=size + 15.max(size / 4)).contains(&class.size), "{size}");
            assert_eq!(*sizes[class.index].get_or_insert(class.size), class.size);
        }
        assert!(Class::of(0).is_none() && Class::of(LARGEST + 1).is_none());
    }

    #[test]
    fn a_thread_keeps_less_than_a_megabyte_and_gets_the_newest_block() {
        drop((16..=LARGEST).step_by(16).map(|size| vec![vec![1u8; size]; 100]).collect::<Vec<_>>());
        let kept: usize = CACHE.with(|cache| cache.0.iter().map(|list| list.bytes.get()).sum());
        assert!((MOST_BYTES..1 << 20).contains(&kept), "{kept}");
        let address = |block: Vec<u8>| std::hint::black_box(&block).as_ptr().addr();
        assert_eq!(address(vec![1; 100]), address(vec![2; 100]));
    }
}
