//! Interned definitions of recursive types, which keep [`DataType`](crate::DataType) `Copy` and its comparison constant in time.
//!
//! Equal definitions share one allocation for the life of the process. The released API returns `'static` references into them, so they
//! cannot be freed, and [`quota`] bounds them instead.

pub(crate) mod quota;

use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::sync::{OnceLock, PoisonError, RwLock};

use crate::TypeError;

/// The extent of a type's tree.
#[derive(Clone, Copy)]
pub(crate) struct Extent {
    pub depth: usize,
    pub leaves: usize,
}

/// A definition, and data of type `C` that is derived from it on first use.
pub(crate) struct Entry<D, C> {
    pub definition: D,
    pub extent: Extent,
    pub cache: OnceLock<C>,
    /// Of the contents rather than the address, so that hashes repeat between runs.
    hash: u64,
}

impl<D, C> PartialEq for Entry<D, C> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl<D, C> Eq for Entry<D, C> {}

impl<D, C> Hash for Entry<D, C> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

impl<D: fmt::Debug, C> fmt::Debug for Entry<D, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.definition.fmt(f)
    }
}

type Entries<D, C> = HashMap<&'static D, &'static Entry<D, C>, BuildHasherDefault<DefaultHasher>>;

/// The definitions of one kind of type.
pub(crate) struct Registry<D: 'static, C: 'static>(RwLock<Entries<D, C>>);

impl<D: Eq + Hash, C> Registry<D, C> {
    pub const fn new() -> Self {
        Registry(RwLock::new(HashMap::with_hasher(BuildHasherDefault::new())))
    }

    pub fn find(&self, definition: &D) -> Option<&'static Entry<D, C>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).get(definition).copied()
    }

    /// Adds a definition of about `bytes` bytes unless a quota is used up.
    pub fn try_add(&self, definition: D, extent: Extent, bytes: usize) -> Result<&'static Entry<D, C>, TypeError> {
        quota::admit(bytes)?;
        Ok(self.add(definition, extent, bytes))
    }

    pub fn add(&self, definition: D, extent: Extent, bytes: usize) -> &'static Entry<D, C> {
        let mut entries = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = entries.get(&definition) {
            return entry;
        }
        let mut hasher = DefaultHasher::new();
        definition.hash(&mut hasher);
        let entry = &*Box::leak(Box::new(Entry { definition, extent, cache: OnceLock::new(), hash: hasher.finish() }));
        entries.insert(&entry.definition, entry);
        quota::charge(bytes + size_of::<Entry<D, C>>());
        entry
    }
}
