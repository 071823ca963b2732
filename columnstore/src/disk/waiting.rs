//! Reads on a thread that must not wait, because it serves other connections too.
//!
//! Such a thread uses only files, pages and decoded values that another thread has loaded. Whatever would load one asks [`may_wait`]
//! first. A refusal voids the result of the whole read, so a caller may take it for any other failure, but must not remember it.

use std::cell::Cell;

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
}

/// Restores the state of the thread, also after a panic.
struct Restore(Waiting);

impl Drop for Restore {
    fn drop(&mut self) {
        WAITING.set(self.0);
    }
}

/// Runs a read that opens no file, uses no page for the first time and decodes no dictionary. `None` if it needs to.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let _restore = Restore(WAITING.replace(Waiting::Forbidden));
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
