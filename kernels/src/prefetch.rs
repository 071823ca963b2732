//! Software prefetching. The processor's own prefetcher stops at the end of each page, and needs some misses to start again.

/// Prefetches the cache line at an address, which need not be valid.
#[inline(always)]
pub fn address<T>(address: *const T) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: every x86-64 has SSE, and a prefetch neither faults nor changes anything that a program can see.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(address.cast());
    }
    #[cfg(target_arch = "aarch64")]
    // SAFETY: a prefetch neither faults nor changes anything that a program can see.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
    }
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    let _ = address;
}

/// Prefetches the first cache lines of the page that begins next in `bytes`, if there is one.
#[inline]
pub fn next_page(bytes: &[u8]) {
    let page = bytes.get(bytes.as_ptr().align_offset(4096)..).unwrap_or_default();
    page.iter().step_by(64).take(4).for_each(|byte| address(byte));
}

/// Maps items to values that are read at random positions of a table. If it exceeds the cache, `position` is prefetched some items ahead.
#[inline]
pub fn look_up<I: Copy, T, O>(
    items: &[I],
    table: &[T],
    position: impl Fn(I) -> usize + Copy,
    read: impl Fn(usize) -> O + Copy,
) -> Vec<O> {
    /// On Skylake-SP, prefetches slow down a gather from 2 MB and speed up one from 8 MB.
    const CACHED_BYTES: usize = 4 << 20;
    const AHEAD: usize = 32;
    let later = items.get(AHEAD..).filter(|_| size_of_val(table) > CACHED_BYTES).unwrap_or_default();
    let mut values = Vec::with_capacity(items.len());
    values.extend(items.iter().zip(later).map(move |(item, later)| {
        address(table.as_ptr().wrapping_add(position(*later)));
        read(position(*item))
    }));
    values.extend(items[later.len()..].iter().map(move |item| read(position(*item))));
    values
}
