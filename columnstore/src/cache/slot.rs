//! The place of one evictable value. A slot is on the clock exactly while it is filled.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;

use super::{Charged, Group, admit};

/// A value that the cache can hold.
pub(crate) trait Evictable: Send + Sync + 'static {
    /// Whether it must stay even without a pin, for example because it owns other cached values.
    fn is_in_use(&self) -> bool {
        false
    }
}

impl<T: Send + Sync + 'static> Evictable for Charged<T> {}

/// A filled slot, as the clock sees it.
pub(super) trait Evict: Send + Sync {
    /// Drops the value, unless it is pinned or was used since the last call.
    fn try_evict(&self) -> Eviction;
}

/// The outcome of [`Evict::try_evict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Eviction {
    Done,
    /// The value was used, and gets a second chance.
    Postponed,
    Pinned,
}

/// What keeps a value in the cache, besides its pins.
#[derive(Debug)]
pub(super) struct Usage {
    is_referenced: AtomicBool,
    group: Group,
}

impl Usage {
    pub(super) fn new(group: &Group) -> Usage {
        Usage { is_referenced: AtomicBool::new(false), group: group.clone() }
    }

    #[inline]
    pub(super) fn note(&self) {
        if !self.is_referenced.load(Ordering::Relaxed) {
            self.is_referenced.store(true, Ordering::Relaxed);
        }
    }

    /// Calls `remove` if the value may go. That returns false if the value was pinned in the meantime.
    pub(super) fn evict(&self, is_pinned: bool, remove: impl FnOnce() -> bool) -> Eviction {
        if is_pinned || self.group.is_held() {
            Eviction::Pinned
        } else if self.is_referenced.swap(false, Ordering::Relaxed) || !remove() {
            Eviction::Postponed
        } else {
            Eviction::Done
        }
    }
}

/// A value that is built on first use, and again after an eviction. It allocates nothing before that.
#[derive(Debug)]
pub(crate) struct Cached<T>(OnceLock<Arc<Slot<T>>>);

#[derive(Debug)]
struct Slot<T> {
    value: RwLock<Option<Charged<Arc<T>>>>,
    usage: Usage,
}

impl<T> Default for Cached<T> {
    fn default() -> Cached<T> {
        Cached(OnceLock::new())
    }
}

impl<T: Evictable> Cached<T> {
    /// Pins the value, if it is present.
    pub(crate) fn get(&self) -> Option<Arc<T>> {
        let slot = self.0.get()?;
        slot.usage.note();
        slot.value.read().as_deref().cloned()
    }

    pub(crate) fn is_present(&self) -> bool {
        self.0.get().is_some_and(|slot| slot.value.read().is_some())
    }

    /// Pins the value, which is built if it is absent. Its large parts must be [`Charged`].
    pub(crate) fn get_or_try_insert<E>(&self, build: impl FnOnce() -> Result<T, E>) -> Result<Arc<T>, E> {
        self.get().map_or_else(|| Ok(self.insert(build()?, 0, &Group::default())), Ok)
    }

    /// Stores and pins a value that has `bytes` on the heap besides its [`Charged`] parts. The first of concurrent calls wins.
    pub(crate) fn insert(&self, value: T, bytes: usize, group: &Group) -> Arc<T> {
        let new = || Arc::new(Slot { value: RwLock::new(None), usage: Usage::new(group) });
        let (slot, pinned) = (self.0.get_or_init(new), Arc::new(value));
        let charged = Charged::new(Arc::clone(&pinned), size_of::<T>() + bytes);
        let mut stored = slot.value.write();
        if let Some(first) = stored.as_deref() {
            return Arc::clone(first);
        }
        *stored = Some(charged);
        drop(stored);
        admit(Arc::<Slot<T>>::downgrade(slot));
        pinned
    }
}

impl<T: Evictable> Evict for Slot<T> {
    fn try_evict(&self) -> Eviction {
        let is_pinned = |charged: &Charged<Arc<T>>| Arc::strong_count(&charged.value) > 1 || charged.value.is_in_use();
        let was_pinned = self.value.read().as_ref().is_some_and(is_pinned);
        self.usage.evict(was_pinned, || {
            let evicted = self.value.write().take_if(|charged| !is_pinned(charged));
            evicted.is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Evictable for u32 {}

    /// Two turns of the hand.
    fn sweep(cached: &Cached<u32>) -> bool {
        let slot = cached.0.get().unwrap();
        (0..2).any(|_| slot.try_evict() == Eviction::Done)
    }

    #[test]
    fn only_unpinned_values_are_evicted() {
        let (cached, group) = (Cached::default(), Group::default());
        let pinned = cached.insert(1, 0, &group);
        assert_eq!(*cached.insert(2, 0, &group), 1);
        assert!(!sweep(&cached));
        let hold = group.hold();
        drop(pinned);
        assert!(!sweep(&cached) && cached.get().is_some());
        drop(hold);
        assert!(sweep(&cached) && !cached.is_present());
        assert_eq!(*cached.insert(3, 0, &group), 3);
    }
}
