//! Transparent huge pages speed up large queries, but partly used ones can add hundreds of megabytes of resident memory.

/// Below this memory limit, that overhead is a large part of the limit.
const MIN_MEMORY_LIMIT: usize = 256 << 20;

/// Turns huge pages off for this process if its memory limit is small.
pub(crate) fn configure(memory_limit: usize) {
    if memory_limit < MIN_MEMORY_LIMIT {
        #[cfg(target_os = "linux")]
        // SAFETY: the call takes no pointers. If it fails, huge pages stay on.
        unsafe {
            libc::prctl(libc::PR_SET_THP_DISABLE, 1usize, 0usize, 0usize, 0usize);
        }
    }
}
