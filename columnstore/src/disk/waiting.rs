//! Reads on a thread that must not wait, because it serves other connections too.
//!
//! Such a thread uses only files, pages and decoded values that another thread has loaded. Whatever would load one asks [`may_wait`]
//! first. A refusal voids the result of the whole read, so a caller may take it for any other failure, but must not remember it.
//!
//! A thread that holds a lock which heartbeats need may read, but not wait for a repair from another node: see [`without_repair`].

use std::cell::Cell;
use std::thread::LocalKey;

use crate::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Allowed,
    Forbidden,
    /// It is forbidden, and was needed.
    Refused,
}

thread_local! {
    static WAITING: Cell<Waiting> = const { Cell::new(Waiting::Allowed) };
    static REPAIRING: Cell<Waiting> = const { Cell::new(Waiting::Allowed) };
}

/// Restores the state of the thread, also after a panic.
struct Restore(&'static LocalKey<Cell<Waiting>>, Waiting);

impl Drop for Restore {
    fn drop(&mut self) {
        self.0.set(self.1);
    }
}

/// Runs a read that opens no file, uses no page for the first time and decodes no dictionary. `None` if it needs to.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let _restore = Restore(&WAITING, WAITING.replace(Waiting::Forbidden));
    let result = read();
    (WAITING.get() != Waiting::Refused).then_some(result)
}

/// To be called before a step that may wait. Returns whether it may be taken.
pub(crate) fn may_wait() -> bool {
    let is_allowed = WAITING.get() == Waiting::Allowed;
    if !is_allowed {
        WAITING.set(Waiting::Refused);
    }
    is_allowed
}

/// The same as a retryable error, which starts no repair.
pub(crate) fn ensure_may_wait() -> Result<()> {
    if may_wait() { Ok(()) } else { Err(Error::Unreadable("the data is not loaded yet".into())) }
}

/// Runs work that leaves damaged files to `repair_damaged`. `None` if it has failed for that reason.
///
/// # Errors
/// Its other errors.
pub fn without_repair<T>(work: impl FnOnce() -> Result<T>) -> Result<Option<T>> {
    let _restore = Restore(&REPAIRING, REPAIRING.replace(Waiting::Forbidden));
    match work() {
        Err(_) if REPAIRING.get() == Waiting::Refused => Ok(None),
        result => result.map(Some),
    }
}

/// To be called before a step that may wait for a repair.
pub(crate) fn ensure_may_repair() -> Result<()> {
    if REPAIRING.get() == Waiting::Allowed {
        return Ok(());
    }
    REPAIRING.set(Waiting::Refused);
    Err(Error::Unreadable("a damaged file is not repaired yet".into()))
}
