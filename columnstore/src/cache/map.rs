//! Evictable values by key. Unlike a [`super::Cached`] slot, an evicted value leaves nothing behind.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use parking_lot::RwLock;

use super::slot::{Evict, Evictable, Eviction, Usage};
use super::{Charged, Group, admit};

type Members<T> = RwLock<BTreeMap<u64, Arc<Member<T>>>>;

/// See the module.
pub(crate) struct CachedMap<T>(Arc<Members<T>>);

/// A value, which is pinned by its `Arc`.
pub(crate) struct Member<T> {
    key: u64,
    value: Charged<T>,
    usage: Usage,
    map: Weak<Members<T>>,
}

impl<T> Default for CachedMap<T> {
    fn default() -> CachedMap<T> {
        CachedMap(Arc::default())
    }
}

impl<T: Evictable> CachedMap<T> {
    /// Pins a value, if it is present.
    #[inline]
    pub(crate) fn get(&self, key: u64) -> Option<Arc<Member<T>>> {
        self.0.read().get(&key).cloned().inspect(|member| member.usage.note())
    }

    /// Stores and pins a value that has `bytes` on the heap. The first of concurrent calls wins.
    pub(crate) fn insert(&self, key: u64, value: T, bytes: usize, group: &Group) -> Arc<Member<T>> {
        let value = Charged::new(value, size_of::<Member<T>>() + bytes);
        let new = Arc::new(Member { key, value, usage: Usage::new(group), map: Arc::downgrade(&self.0) });
        let first = Arc::clone(self.0.write().entry(key).or_insert_with(|| Arc::clone(&new)));
        if Arc::ptr_eq(&first, &new) {
            admit(Arc::<Member<T>>::downgrade(&new));
        }
        first
    }

    /// Forgets a value. Its pins stay valid.
    pub(crate) fn remove(&self, key: u64) {
        // It is freed outside the lock.
        let _removed = self.0.write().remove(&key);
    }
}

impl<T> Deref for Member<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Evictable> Evict for Member<T> {
    fn try_evict(&self) -> Eviction {
        let Some(map) = self.map.upgrade() else { return Eviction::Done };
        // The map has one reference, and the caller another. `None`: it was removed, and its key may have another value.
        let is_pinned = |members: &BTreeMap<u64, Arc<Self>>| {
            let own = members.get(&self.key).filter(|own| std::ptr::eq(Arc::as_ptr(own), self))?;
            Some(Arc::strong_count(own) > 2 || self.is_in_use())
        };
        let Some(was_pinned) = is_pinned(&map.read()) else { return Eviction::Done };
        self.usage.evict(was_pinned, || {
            let mut members = map.write();
            is_pinned(&members) == Some(false) && members.remove(&self.key).is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    impl Evictable for Arc<AtomicBool> {
        fn is_in_use(&self) -> bool {
            self.load(Ordering::Relaxed)
        }
    }

    #[test]
    fn a_value_is_evicted_after_its_pins_and_parts() {
        let (map, has_parts) = (CachedMap::default(), Arc::new(AtomicBool::new(false)));
        let pinned = map.insert(7, Arc::clone(&has_parts), 0, &Group::default());
        let slot = Arc::downgrade(&pinned);
        let sweep = || (0..2).any(|_| slot.upgrade().unwrap().try_evict() == Eviction::Done);
        assert!(!sweep());
        has_parts.store(true, Ordering::Relaxed);
        drop(pinned);
        assert!(!sweep() && map.get(7).is_some());
        has_parts.store(false, Ordering::Relaxed);
        assert!(sweep() && map.0.read().is_empty() && Arc::strong_count(&has_parts) == 1);
    }
}
