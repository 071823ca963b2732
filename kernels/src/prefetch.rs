//! Software prefetching of mapped files. The processor's own prefetcher stops at the end of each page, and needs some misses to start again.

/// Bytes of a page.
const PAGE: usize = 4096;
/// Cache lines that start the processor's prefetcher.
const LINES: usize = 4;

/// Asks for the first cache lines of the page that begins next in `bytes`, if there is one.
#[inline]
pub fn next_page(bytes: &[u8]) {
    let page = bytes.get(bytes.as_ptr().align_offset(PAGE)..).unwrap_or_default();
    page.iter().step_by(64).take(LINES).for_each(line);
}

#[inline(always)]
fn line(byte: &u8) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: every x86-64 has SSE, and a prefetch changes nothing that a program can see.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T1 }>(std::ptr::from_ref(byte).cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = byte;
}
