//! Threads that wait for the same sync of the log: one system call wakes all of them, and they need no further lock to go on.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The threads that wait for a sync.
#[derive(Default)]
pub(super) struct Waiters {
    state: Mutex<WaitState>,
    woken: Condvar,
}

#[derive(Clone, Copy, Default)]
struct WaitState {
    /// The number of wake-ups that ask waiters to check again.
    wakeups: u64,
    /// The sync has succeeded.
    done: bool,
    /// A thread has begun to wait. Until then a notification, which is a system call, is not needed.
    is_awaited: bool,
}

/// The wake-ups before a wait: later ones end it, even if they come before it begins.
#[derive(Clone, Copy)]
pub(super) struct Wakeups(u64);

impl Waiters {
    fn state(&self) -> MutexGuard<'_, WaitState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// To be taken before the condition is checked, so that no wake-up is lost.
    pub fn wakeups(&self) -> Wakeups {
        Wakeups(self.state().wakeups)
    }

    /// Waits until the sync has succeeded (`true`), or until a wake-up or the timeout (`false`: the caller checks again).
    pub fn wait(&self, Wakeups(seen): Wakeups, timeout: Option<Duration>) -> bool {
        let waits = |state: &mut WaitState| !state.done && state.wakeups == seen;
        let mut state = self.state();
        state.is_awaited = true;
        match timeout {
            None => self.woken.wait_while(state, waits).unwrap_or_else(PoisonError::into_inner).done,
            Some(timeout) => self.woken.wait_timeout_while(state, timeout, waits).unwrap_or_else(PoisonError::into_inner).0.done,
        }
    }

    /// The sync has succeeded: releases all.
    pub fn finish(&self) {
        self.notify(|state| state.done = true, Condvar::notify_all);
    }

    /// Has all waiters check again.
    pub fn wake_all(&self) {
        self.notify(|state| state.wakeups += 1, Condvar::notify_all);
    }

    /// Has one waiter check again, and every thread that took [`Waiters::wakeups`] and does not wait yet.
    pub fn wake_one(&self) {
        self.notify(|state| state.wakeups += 1, Condvar::notify_one);
    }

    fn notify(&self, change: fn(&mut WaitState), notify: fn(&Condvar)) {
        let mut state = self.state();
        change(&mut state);
        if state.is_awaited {
            drop(state);
            notify(&self.woken);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn all_are_released_and_no_wakeup_is_lost() {
        let all = Arc::new(Waiters::default());
        let before = all.wakeups();
        let wait = |seen| {
            let all = Arc::clone(&all);
            std::thread::spawn(move || all.wait(seen, None))
        };
        let waiting: Vec<_> = (0..4).map(|_| wait(before)).collect();
        all.wake_all();
        assert!(waiting.into_iter().all(|thread| thread.join().is_ok_and(|done| !done)));
        assert!(!all.wait(before, None), "a late waiter");
        assert!(!all.wait(all.wakeups(), Some(Duration::from_millis(1))), "a timeout");
        let waiting: Vec<_> = (0..4).map(|_| wait(all.wakeups())).collect();
        all.finish();
        assert!(waiting.into_iter().all(|thread| thread.join().is_ok_and(|done| done)));
        assert!(all.wait(before, None));
    }
}
