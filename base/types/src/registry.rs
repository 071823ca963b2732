//! Interned definitions of recursive types, which keep [`DataType`](crate::DataType) `Copy` and its comparison constant in time.
//!
//! Equal definitions share one allocation for the life of the process. Statements and submitted plans can name new types, so
//! their total size is bounded.
//!
//! Type inference often falls back to another type when one cannot be built, which is wrong if the cause is a full registry. Code that
//! takes types from users therefore runs in [`checked`], which fails even if the error was discarded. The types that execution derives
//! from accepted ones have a reserve, and those of [`stored`] tables have no limit.

use std::cell::Cell;
use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock};

use crate::TypeError;

/// The size of all definitions of a process, in MiB, from which queries can add none.
pub(crate) const CAPACITY_MIB: usize = 256;

/// The same for the declarations of columns.
const DECLARED_MIB: usize = CAPACITY_MIB + 32;
/// The same for types that are derived from accepted ones.
const DERIVED_MIB: usize = 2 * CAPACITY_MIB;

static USED_BYTES: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The limit of the enclosing [`checked`], [`declared`] or [`stored`], in bytes.
    static LIMIT: Cell<Option<usize>> = const { Cell::new(None) };
    /// The number of definitions that did not fit.
    static REFUSALS: Cell<u64> = const { Cell::new(0) };
}

/// Runs code that builds types from a statement, a file or the data of a client.
///
/// # Errors
/// If the registry refused a type on this thread, whatever `work` did with that error.
pub fn checked<T>(work: impl FnOnce() -> T) -> Result<T, TypeError> {
    let before = REFUSALS.get();
    let result = with_limit(CAPACITY_MIB << 20, work);
    if REFUSALS.get() == before { Ok(result) } else { Err(TypeError::TooManyTypes) }
}

/// As [`checked`], for the declaration of a column. Queries cannot use up the room for these.
///
/// # Errors
/// As [`checked`].
pub fn declared<T>(work: impl FnOnce() -> T) -> Result<T, TypeError> {
    with_limit(DECLARED_MIB << 20, || checked(work))
}

/// Runs code that reads the types of a stored table, which always fit.
pub fn stored<T>(work: impl FnOnce() -> T) -> T {
    with_limit(usize::MAX, work)
}

/// The highest limit of nested calls applies.
fn with_limit<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<usize>);
    impl Drop for Restore {
        fn drop(&mut self) {
            LIMIT.set(self.0);
        }
    }
    let _outer = Restore(LIMIT.replace(LIMIT.get().max(Some(bytes))));
    work()
}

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

    /// Adds a definition of about `bytes` bytes unless the capacity is used up.
    pub fn try_add(&self, definition: D, extent: Extent, bytes: usize) -> Result<&'static Entry<D, C>, TypeError> {
        if USED_BYTES.load(Ordering::Relaxed).saturating_add(bytes) > LIMIT.get().unwrap_or(DERIVED_MIB << 20) {
            REFUSALS.set(REFUSALS.get() + 1);
            return Err(TypeError::TooManyTypes);
        }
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
        USED_BYTES.fetch_add(bytes + size_of::<Entry<D, C>>(), Ordering::Relaxed);
        entry
    }
}
