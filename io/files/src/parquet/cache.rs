//! The decoded footers that this process used most recently.
//!
//! An entry only saves decoding. Every reader opens the file itself, reads the footer and compares its bytes with those of the entry.
//! An entry therefore cannot be stale, whatever timestamps and ETags say, and gives nothing to a reader without access to the file.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;

use super::footer::Footer;
use crate::remote::without_query;
use crate::sized_cache::SizedCache;

/// Memory of all entries, encoded and decoded.
const MAX_BYTES: usize = 32 << 20;
/// The capacity is at most the memory limit divided by this.
const LIMIT_RATIO: usize = 32;

static FOOTERS: LazyLock<Mutex<SizedCache<PathBuf, Arc<Footer>>>> = LazyLock::new(|| Mutex::new(SizedCache::new(MAX_BYTES)));
static MEMORY_LIMIT: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Sizes the process's cache of Parquet footers for a memory limit. The last call applies.
pub fn limit_footer_cache(memory_limit: usize) {
    MEMORY_LIMIT.store(memory_limit, Ordering::Relaxed);
    FOOTERS.lock().resize(MAX_BYTES.min(memory_limit / LIMIT_RATIO));
}

/// The limit of the last call of [`limit_footer_cache`], from which the limits of other metadata follow.
#[must_use]
pub fn memory_limit() -> usize {
    MEMORY_LIMIT.load(Ordering::Relaxed)
}

/// The footer that the file had when it was last read.
pub(super) fn candidate(path: &Path) -> Option<Arc<Footer>> {
    FOOTERS.lock().get(without_query(path))
}

/// Adds a footer, or updates its size. The query string of a URL may hold a signature and is not kept.
pub(super) fn keep(path: &Path, footer: &Arc<Footer>) {
    let bytes = footer.memory() + path.as_os_str().len();
    FOOTERS.lock().insert(without_query(path).to_owned(), footer.clone(), bytes);
}
