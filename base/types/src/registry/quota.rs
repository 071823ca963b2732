//! Limits on the types that statements add to the registry, which never frees one.
//!
//! A new definition counts for the session that first names it, for its user and for the process. Queries and column declarations count
//! separately, and the types of stored tables do not count. So no session uses up the share of its user, and no user that of another.
//!
//! Type inference often falls back to another type when one cannot be built, which is wrong if the cause is a quota. Code that takes types
//! from users therefore runs in [`checked`], which fails even if the error was discarded.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use crate::TypeError;

pub(crate) const SESSION_MIB: usize = 32;
pub(crate) const USER_MIB: usize = 64;
pub(crate) const PROCESS_MIB: usize = 256;
/// What each user can add even beyond the limit of the process.
const GUARANTEED_MIB: usize = 1;
/// For the types that execution derives from accepted ones, and those that a leaf receives.
const DERIVED_MIB: usize = 1024;

/// Why a type is built. In nested scopes, the greatest applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Derived,
    Query,
    Declaration,
    Stored,
}

/// Bytes by [`Purpose`].
type Usage = [AtomicUsize; 4];

static PROCESS: Usage = [const { AtomicUsize::new(0) }; 4];
static USERS: Mutex<BTreeMap<String, Arc<Usage>>> = Mutex::new(BTreeMap::new());

thread_local! {
    static PURPOSE: Cell<Purpose> = const { Cell::new(Purpose::Derived) };
    static QUOTA: RefCell<TypeQuota> = const { RefCell::new(TypeQuota(None)) };
    /// The number of definitions that did not fit.
    static REFUSALS: Cell<u64> = const { Cell::new(0) };
}

/// The usage of a session and of its user. Outside of sessions, only the limit of the process applies.
#[derive(Clone)]
pub struct TypeQuota(Option<Arc<(Usage, Arc<Usage>)>>);

impl TypeQuota {
    /// For a new session of a user.
    #[must_use]
    pub fn new(user: String) -> TypeQuota {
        let user = USERS.lock().unwrap_or_else(PoisonError::into_inner).entry(user).or_default().clone();
        TypeQuota(Some(Arc::new((Usage::default(), user))))
    }

    /// The one that applies on this thread, for work that it hands to others.
    #[must_use]
    pub fn current() -> TypeQuota {
        QUOTA.with_borrow(Clone::clone)
    }

    /// Runs code whose new types count for this session.
    pub fn apply<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Restore(TypeQuota);
        impl Drop for Restore {
            fn drop(&mut self) {
                QUOTA.set(TypeQuota(self.0.0.take()));
            }
        }
        let _outer = Restore(QUOTA.replace(self.clone()));
        work()
    }
}

/// Runs code that builds types from a statement, a file or the data of a client.
///
/// # Errors
/// If the registry refused a type on this thread, whatever `work` did with that error.
pub fn checked<T>(work: impl FnOnce() -> T) -> Result<T, TypeError> {
    let before = REFUSALS.get();
    let result = with_purpose(Purpose::Query, work);
    if REFUSALS.get() == before { Ok(result) } else { Err(TypeError::TooManyTypes) }
}

/// As [`checked`], for the declaration of a column.
///
/// # Errors
/// As [`checked`].
pub fn declared<T>(work: impl FnOnce() -> T) -> Result<T, TypeError> {
    with_purpose(Purpose::Declaration, || checked(work))
}

/// Runs code that reads the types of a stored table, which always fit.
pub fn stored<T>(work: impl FnOnce() -> T) -> T {
    with_purpose(Purpose::Stored, work)
}

fn with_purpose<T>(purpose: Purpose, work: impl FnOnce() -> T) -> T {
    struct Restore(Purpose);
    impl Drop for Restore {
        fn drop(&mut self) {
            PURPOSE.set(self.0);
        }
    }
    let _outer = Restore(PURPOSE.replace(PURPOSE.get().max(purpose)));
    work()
}

/// Checks that this thread may add a definition.
pub(super) fn admit(bytes: usize) -> Result<(), TypeError> {
    let purpose = PURPOSE.get();
    let fits = |usage: &Usage, mib: usize| usage[purpose as usize].load(Relaxed).saturating_add(bytes) <= mib << 20;
    let is_admitted = match (purpose, TypeQuota::current().0.as_deref()) {
        (Purpose::Stored, _) => true,
        (Purpose::Derived, _) => fits(&PROCESS, DERIVED_MIB),
        (_, None) => fits(&PROCESS, PROCESS_MIB),
        (_, Some((session, user))) => {
            fits(user, GUARANTEED_MIB) || fits(session, SESSION_MIB) && fits(user, USER_MIB) && fits(&PROCESS, PROCESS_MIB)
        }
    };
    REFUSALS.set(REFUSALS.get() + u64::from(!is_admitted));
    if is_admitted { Ok(()) } else { Err(TypeError::TooManyTypes) }
}

/// Counts a definition that this thread has added.
pub(super) fn charge(bytes: usize) {
    let quota = TypeQuota::current().0;
    for usage in quota.iter().flat_map(|both| [&both.0, &*both.1]).chain([&PROCESS]) {
        usage[PURPOSE.get() as usize].fetch_add(bytes, Relaxed);
    }
}
