//! The system calls of the large heap.

use std::ptr::null_mut;

use super::spans::CHUNK;

/// A multiple of every page size.
pub const PAGE: usize = 64 << 10;

/// Reserves address space for twice the physical memory: its start, which is aligned to a chunk, and its size. Declines where address
/// space is limited or counts as memory, and outside Linux.
pub fn reserve() -> Option<(*mut u8, usize)> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is valid for writes.
    let is_unlimited =
        |resource| unsafe { libc::getrlimit(resource, &raw mut limit) } == 0 && limit.rlim_cur == libc::RLIM_INFINITY;
    let overcommits = std::fs::read("/proc/sys/vm/overcommit_memory").is_ok_and(|mode| !mode.starts_with(b"2"));
    if !cfg!(target_os = "linux") || !overcommits || ![libc::RLIMIT_AS, libc::RLIMIT_DATA].into_iter().all(is_unlimited) {
        return None;
    }
    // SAFETY: `sysconf` takes no pointers.
    let [pages, page] =
        [libc::_SC_PHYS_PAGES, libc::_SC_PAGESIZE].map(|name| usize::try_from(unsafe { libc::sysconf(name) }).ok());
    let size = pages?.checked_mul(2 * page?)?.checked_next_multiple_of(CHUNK)?;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a new anonymous mapping affects no existing memory.
    let mapped = unsafe { libc::mmap(null_mut(), size + CHUNK, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0) };
    if mapped == libc::MAP_FAILED {
        return None;
    }
    let start = mapped.map_addr(|address| address.next_multiple_of(CHUNK));
    // The first chunk has small pages, so that a short-lived process does not clear a huge one.
    #[cfg(target_os = "linux")]
    // SAFETY: the range is in the mapping, and the advice changes no bytes.
    unsafe {
        libc::madvise(start.byte_add(CHUNK), size - CHUNK, libc::MADV_HUGEPAGE);
    }
    Some((start.cast(), size))
}

/// Returns pages to the system. If that succeeds, they read as zeros.
///
/// # Safety
/// They are whole pages from [`reserve`] that nothing uses.
pub unsafe fn release(start: *mut u8, size: usize) -> bool {
    // SAFETY: by the contract.
    unsafe { libc::madvise(start.cast(), size, libc::MADV_DONTNEED) == 0 }
}

/// Starts a thread that receives no signals, because the program has not yet chosen how to handle them.
pub fn spawn(work: impl FnOnce() + Send + 'static) -> bool {
    // SAFETY: zeros are a valid signal set, and both sets outlive the calls.
    unsafe {
        let [mut all, mut previous]: [libc::sigset_t; 2] = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut previous);
        let spawned = std::thread::Builder::new().name("stoa-heap".into()).spawn(work);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const previous, null_mut());
        spawned.is_ok()
    }
}
