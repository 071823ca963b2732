//! The decoded footers that this process used most recently.
//!
//! An entry only saves decoding. Every reader opens the file itself, reads the footer and compares its bytes with those of the entry.
//! An entry therefore cannot be stale, whatever timestamps and ETags say, and gives nothing to a reader without access to the file.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use lru::LruCache;
use parking_lot::Mutex;

use super::footer::Footer;
use crate::remote::without_query;

/// Memory of all entries, encoded and decoded.
const MAX_BYTES: usize = 32 << 20;
/// The capacity is at most the memory limit divided by this.
const LIMIT_RATIO: usize = 32;

static FOOTERS: LazyLock<Mutex<Cache<Arc<Footer>>>> = LazyLock::new(|| Mutex::new(Cache::new(MAX_BYTES)));

/// Sizes the process's cache of Parquet footers for a memory limit. The last call applies.
pub fn limit_footer_cache(memory_limit: usize) {
    FOOTERS.lock().resize(MAX_BYTES.min(memory_limit / LIMIT_RATIO));
}

/// The footer that the file had when it was last read.
pub(super) fn candidate(path: &Path) -> Option<Arc<Footer>> {
    FOOTERS.lock().entries.get(without_query(path)).map(|(footer, _)| footer.clone())
}

/// Adds a footer, or updates its size. The query string of a URL may hold a signature and is not kept.
pub(super) fn keep(path: &Path, footer: &Arc<Footer>) {
    let bytes = footer.memory() + path.as_os_str().len();
    FOOTERS.lock().insert(without_query(path), footer.clone(), bytes);
}

/// Values with their sizes in bytes, whose sum is within the capacity.
struct Cache<T> {
    entries: LruCache<PathBuf, (T, usize)>,
    bytes: usize,
    capacity: usize,
}

impl<T> Cache<T> {
    fn new(capacity: usize) -> Cache<T> {
        Cache { entries: LruCache::unbounded(), bytes: 0, capacity }
    }

    fn insert(&mut self, path: &Path, value: T, bytes: usize) {
        self.bytes -= self.entries.pop(path).map_or(0, |(_, bytes)| bytes);
        if bytes <= self.capacity {
            self.entries.put(path.to_owned(), (value, bytes));
            self.bytes += bytes;
            self.resize(self.capacity);
        }
    }

    fn resize(&mut self, capacity: usize) {
        self.capacity = capacity;
        while self.bytes > capacity
            && let Some((_, (_, bytes))) = self.entries.pop_lru()
        {
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entries_are_evicted() {
        let (mut cache, [a, b, c]) = (Cache::new(10), ["a", "b", "c"].map(Path::new));
        cache.insert(a, 1, 4);
        cache.insert(b, 2, 4);
        assert_eq!(cache.entries.get(a), Some(&(1, 4)));
        cache.insert(c, 3, 4);
        assert_eq!([a, b, c].map(|path| cache.entries.contains(path)), [true, false, true]);
        cache.insert(a, 4, 11);
        assert_eq!((cache.entries.contains(a), cache.bytes), (false, 4));
        cache.resize(3);
        assert_eq!((cache.entries.len(), cache.bytes), (0, 0));
    }
}
