//! The decoded footers that this process used most recently.
//!
//! An entry only saves decoding. Every reader opens the file itself, reads the footer and compares its bytes with those of the entry.
//! An entry therefore cannot be stale, whatever timestamps and ETags say, and gives nothing to a reader without access to the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::footer::Footer;
use crate::remote::without_query;

/// Memory of all entries, encoded and decoded.
const CAPACITY: usize = 32 << 20;

static FOOTERS: Mutex<Lru<Arc<Footer>>> = Mutex::new(Lru::new(CAPACITY));

/// The footer that the file had when it was last read.
pub(super) fn candidate(path: &Path) -> Option<Arc<Footer>> {
    FOOTERS.lock().get(without_query(path))
}

/// Adds a footer, or updates its size. The query string of a URL may hold a signature and is not kept.
pub(super) fn keep(path: &Path, footer: &Arc<Footer>) {
    let bytes = footer.memory() + 2 * path.as_os_str().len();
    FOOTERS.lock().insert(without_query(path), footer.clone(), bytes);
}

struct Entry<T> {
    value: T,
    bytes: usize,
    used: u64,
}

struct Lru<T> {
    entries: BTreeMap<PathBuf, Entry<T>>,
    by_use: BTreeMap<u64, PathBuf>,
    clock: u64,
    bytes: usize,
    capacity: usize,
}

impl<T: Clone> Lru<T> {
    const fn new(capacity: usize) -> Lru<T> {
        Lru { entries: BTreeMap::new(), by_use: BTreeMap::new(), clock: 0, bytes: 0, capacity }
    }

    fn get(&mut self, path: &Path) -> Option<T> {
        let entry = self.entries.get_mut(path)?;
        self.clock += 1;
        let key = self.by_use.remove(&std::mem::replace(&mut entry.used, self.clock))?;
        self.by_use.insert(self.clock, key);
        Some(entry.value.clone())
    }

    fn insert(&mut self, path: &Path, value: T, bytes: usize) {
        self.remove(path);
        if bytes > self.capacity {
            return;
        }
        while self.bytes + bytes > self.capacity
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.remove(&oldest);
        }
        self.clock += 1;
        self.bytes += bytes;
        self.by_use.insert(self.clock, path.to_owned());
        self.entries.insert(path.to_owned(), Entry { value, bytes, used: self.clock });
    }

    fn remove(&mut self, path: &Path) {
        if let Some(entry) = self.entries.remove(path) {
            self.by_use.remove(&entry.used);
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entries_are_evicted() {
        let (mut cache, [a, b, c]) = (Lru::new(10), ["a", "b", "c"].map(Path::new));
        cache.insert(a, 1, 4);
        cache.insert(b, 2, 4);
        assert_eq!(cache.get(a), Some(1));
        cache.insert(c, 3, 4);
        assert_eq!([a, b, c].map(|path| cache.get(path)), [Some(1), None, Some(3)]);
        cache.insert(a, 4, 11);
        assert_eq!((cache.get(a), cache.bytes, cache.by_use.len()), (None, 4, 1));
    }
}
