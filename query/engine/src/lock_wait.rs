//! Waits for row locks, with timeout and cancellation.
//!
//! A waiter parks until the lock table wakes it. [`LockWaiter`] polls instead, for leaves below feature level 2, which wake no one.

use std::time::{Duration, Instant};

use stoa_columnstore::internal::{Deadlock, Resolution, deadlock_error};
use stoa_columnstore::{LockWait, Locks};
use stoa_error::Cause;
use stoa_exec::CancelToken;

use crate::{Error, Result};

/// The longest time between two checks for cancellation, unless there are many waiters.
const MAX_INTERVAL: Duration = Duration::from_millis(100);
/// With up to this many waiters, each checks for deadlocks as often as for cancellation.
const FEW_WAITERS: usize = 16;
/// Each further waiter delays the next check by this much. Otherwise the cost of the checks would be quadratic.
const DELAY_PER_WAITER: Duration = Duration::from_millis(10);
/// The longest time between two checks for cancellation if there are. A grant still ends a wait at once.
const MAX_CROWDED_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until a transaction has the locks that it was refused in one data directory.
pub(crate) fn acquire(locks: &Locks, timeout: Duration, cancel: &CancelToken) -> Result<()> {
    Ok(cancel.wait(timeout, |waker| locks.poll(waker, None))?.ok_or_else(|| lock_timeout(timeout))??)
}

/// The error of a statement that has waited too long for a row lock.
#[must_use]
pub fn lock_timeout(timeout: Duration) -> Error {
    Error::Known(Cause::LockTimeout, format!("lock wait timeout exceeded after {timeout:?}: another transaction holds the lock"))
}

/// A transaction that waits for locks, and looks for deadlocks periodically.
pub trait LockWaiter {
    /// The time before the first check for deadlocks.
    const FIRST_INTERVAL: Duration;

    /// Its ID in the wait-for graph.
    fn id(&self) -> u64;

    /// Waits for some time, and returns whether the locks are granted. `preempt` is a transaction whose reservations yield.
    ///
    /// # Errors
    /// If the locks are lost.
    fn wait(&self, time: Duration, preempt: Option<u64>) -> Result<bool>;

    /// The edges of the wait-for graph.
    fn graph(&self) -> Vec<LockWait>;

    /// Waits until the locks are granted.
    ///
    /// # Errors
    /// As [`crate::Transaction::wait_for_lock`].
    fn acquire(&self, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        let (began, mut interval, mut preempt) = (Instant::now(), Self::FIRST_INTERVAL, None);
        let mut next_check = began;
        while !self.wait(interval.min(timeout.saturating_sub(began.elapsed())), preempt.take())? {
            cancel.check()?;
            if began.elapsed() >= timeout {
                return Err(lock_timeout(timeout));
            }
            if Instant::now() < next_check {
                continue;
            }
            let graph = self.graph();
            let delay = DELAY_PER_WAITER * graph.len().saturating_sub(FEW_WAITERS) as u32;
            next_check = Instant::now() + delay;
            interval = (interval * 2).min(delay.clamp(MAX_INTERVAL, MAX_CROWDED_INTERVAL));
            let cycle =
                |graph: &[LockWait]| Deadlock::through(self.id(), |id| graph.iter().find(|edge| edge.waiter == id).copied());
            let found = cycle(&graph);
            match found.as_ref().map(Deadlock::resolution).filter(|(member, _)| *member == self.id()) {
                Some((_, Resolution::Preempt(holder))) => preempt = Some(holder),
                // Edges are collected at different times, so a cycle counts only if it persists.
                Some((_, Resolution::Abort)) if found == cycle(&self.graph()) => return Err(deadlock_error().into()),
                _ => {}
            }
        }
        Ok(())
    }
}

impl LockWaiter for Locks {
    const FIRST_INTERVAL: Duration = Duration::from_millis(2);

    fn id(&self) -> u64 {
        Locks::id(self)
    }

    fn wait(&self, time: Duration, preempt: Option<u64>) -> Result<bool> {
        Ok(Locks::wait(self, Instant::now() + time, preempt)?)
    }

    fn graph(&self) -> Vec<LockWait> {
        self.waits()
    }
}
