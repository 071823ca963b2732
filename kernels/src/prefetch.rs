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
