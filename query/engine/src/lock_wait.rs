//! Lock waits with timeout, cancellation and deadlock detection, for all stores.
//!
//! Each waiter periodically follows the wait-for graph from itself. All members of a cycle apply the same rule, so exactly one acts.
//! If the cycle contains reservations, the lowest ID that waits for one preempts it. Otherwise the highest ID is the victim.

use std::time::{Duration, Instant};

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

/// A transaction that waits for locks.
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
                let message = format!("lock wait timeout exceeded after {timeout:?}: another transaction holds the lock");
                return Err(Error::Known(Cause::LockTimeout, message));
            }
            if Instant::now() < next_check {
                continue;
            }
            let graph = self.graph();
            let delay = DELAY_PER_WAITER * graph.len().saturating_sub(FEW_WAITERS) as u32;
            next_check = Instant::now() + delay;
            interval = (interval * 2).min(delay.clamp(MAX_INTERVAL, MAX_CROWDED_INTERVAL));
            let found = cycle(self.id(), &graph);
            let yielding = found.iter().filter(|edge| edge.reserved).min_by_key(|edge| edge.waiter);
            preempt = yielding.filter(|edge| edge.waiter == self.id()).map(|edge| edge.holder);
            let is_victim = yielding.is_none() && found.iter().map(|edge| edge.waiter).max() == Some(self.id());
            // Edges are collected at different times, so a cycle counts only if it persists.
            if is_victim && found == cycle(self.id(), &self.graph()) {
                let message = "deadlock detected while waiting for a lock: run the transaction again";
                return Err(stoa_columnstore::Error::Known(Cause::Deadlock, message.into()).into());
            }
        }
        Ok(())
    }
}

/// The cycle through a transaction; empty if there is none.
fn cycle(start: u64, graph: &[LockWait]) -> Vec<LockWait> {
    let edge_from = |waiter: u64| graph.iter().find(|edge| edge.waiter == waiter).copied();
    let mut path: Vec<_> = std::iter::successors(edge_from(start), |edge| edge_from(edge.holder)).take(graph.len()).collect();
    path.truncate(path.iter().position(|edge| edge.holder == start).map_or(0, |last| last + 1));
    path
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
