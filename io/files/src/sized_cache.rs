//! A cache that evicts the least recently used values once their total size exceeds its capacity.

use std::borrow::Borrow;
use std::hash::Hash;

use lru::LruCache;

/// Values with their sizes in bytes, whose sum is within the capacity.
pub struct SizedCache<K: Hash + Eq, T> {
    entries: LruCache<K, (T, usize)>,
    bytes: usize,
    capacity: usize,
}

impl<K: Hash + Eq, T: Clone> SizedCache<K, T> {
    /// An empty cache.
    #[must_use]
    pub fn new(capacity: usize) -> SizedCache<K, T> {
        SizedCache { entries: LruCache::unbounded(), bytes: 0, capacity }
    }

    /// The value of a key, which becomes the most recently used one.
    pub fn get<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<T>
    where
        K: Borrow<Q>,
    {
        self.entries.get(key).map(|(value, _)| value.clone())
    }

    /// Adds or replaces a value, unless it exceeds the capacity alone.
    pub fn insert(&mut self, key: K, value: T, bytes: usize) {
        self.bytes -= self.entries.pop(&key).map_or(0, |(_, bytes)| bytes);
        if bytes <= self.capacity {
            self.entries.put(key, (value, bytes));
            self.bytes += bytes;
            self.resize(self.capacity);
        }
    }

    /// Changes the capacity.
    pub fn resize(&mut self, capacity: usize) {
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
        let (mut cache, [a, b, c]) = (SizedCache::new(10), ["a", "b", "c"]);
        cache.insert(a, 1, 4);
        cache.insert(b, 2, 4);
        assert_eq!(cache.get(a), Some(1));
        cache.insert(c, 3, 4);
        assert_eq!([a, b, c].map(|key| cache.entries.contains(key)), [true, false, true]);
        cache.insert(a, 4, 11);
        assert_eq!((cache.entries.contains(a), cache.bytes), (false, 4));
        cache.resize(3);
        assert_eq!((cache.entries.len(), cache.bytes), (0, 0));
    }
}
