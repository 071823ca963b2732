//! The deadline and resource pool of a statement. They travel in its [`CancelToken`], which reaches all of its queries and waits.
//!
//! A timeout sets the token's flag, exactly as KILL does, and [`CancelToken::stop_timer`] clears it again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::CancelToken;
use super::resource_pool::ResourcePool;
use super::timer::{Timer, Watch};
use crate::Result;
use crate::scheduler::Task;
use crate::scheduler::internal::Parker;

#[derive(Debug, Default)]
pub(super) struct StatementLimits {
    pool: Option<Arc<ResourcePool>>,
    deadline: Option<Instant>,
    /// The running timer, and whether it has set the flag.
    timer: Mutex<Option<(Timer, Arc<AtomicBool>)>>,
    queued: AtomicBool,
    /// One of its queries has passed the node's admission queue.
    admitted: AtomicBool,
}

impl CancelToken {
    /// A token with the same flag for one statement. The timeout counts from now, and takes effect with [`CancelToken::start_timer`].
    #[must_use]
    pub fn with_limits(&self, pool: Option<Arc<ResourcePool>>, timeout: Option<Duration>) -> CancelToken {
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        CancelToken(self.0.clone(), Some(Arc::new(StatementLimits { pool, deadline, ..StatementLimits::default() })))
    }

    /// Whether it came from [`CancelToken::with_limits`].
    #[must_use]
    pub fn has_limits(&self) -> bool {
        self.1.is_some()
    }

    /// The statement's resource pool, unless that is the built-in one.
    #[must_use]
    pub fn pool(&self) -> Option<&Arc<ResourcePool>> {
        self.1.as_ref()?.pool.as_ref()
    }

    /// A new scheduler task with the CPU share of the statement's pool.
    #[must_use]
    pub fn new_task(&self) -> Task {
        Task::new(self.pool().and_then(|pool| pool.cpu_group()))
    }

    /// The time until the deadline, if there is one.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        Some(self.1.as_ref()?.deadline?.saturating_duration_since(Instant::now()))
    }

    /// Cancels the statement at its deadline.
    ///
    /// # Errors
    /// As [`Timer::start`].
    pub fn start_timer(&self) -> Result<()> {
        if let Some(StatementLimits { deadline: Some(deadline), timer, .. }) = self.1.as_deref() {
            let (flag, expired) = (self.0.clone(), Arc::new(AtomicBool::new(false)));
            let mark = expired.clone();
            let started = Timer::start(*deadline, move || mark.store(!flag.swap(true, Ordering::Relaxed), Ordering::Relaxed))?;
            *timer.lock() = Some((started, expired));
        }
        Ok(())
    }

    /// Stops the timer and withdraws its cancellation. Returns whether there was one.
    pub fn stop_timer(&self) -> bool {
        let Some((timer, expired)) = self.1.as_ref().and_then(|limits| limits.timer.lock().take()) else { return false };
        drop(timer);
        expired.load(Ordering::Relaxed) && self.0.swap(false, Ordering::Relaxed)
    }

    /// Runs a call that may wait for another transaction, which can use the statement's slot in the pool meanwhile.
    pub fn while_locking<T>(&self, lock: impl FnOnce() -> T) -> T {
        let _lent = self.pool().map(|pool| pool.lend());
        lock()
    }

    /// Parks the thread until `poll` is ready; `None` after the timeout. `poll` runs again only after its waker was woken, and at the end.
    ///
    /// # Errors
    /// If the statement is cancelled meanwhile.
    #[doc(hidden)]
    pub fn wait<T>(&self, timeout: Duration, mut poll: impl FnMut(&Waker) -> Poll<T>) -> Result<Option<T>> {
        let (parker, deadline) = (Parker::default(), Instant::now().checked_add(timeout));
        let (waker, mut watch) = (parker.waker(), None);
        loop {
            if let Poll::Ready(value) = poll(&waker) {
                return Ok(Some(value));
            }
            self.check()?;
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Ok(None);
            }
            if watch.is_none() {
                watch = Some(Watch::start(&self.0, &waker)?);
            }
            parker.park(deadline);
        }
    }

    /// Whether the statement waits in the queue of its pool or node.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.1.as_ref().is_some_and(|limits| limits.queued.load(Ordering::Relaxed))
    }

    pub(crate) fn set_queued(&self, queued: bool) {
        self.1.iter().for_each(|limits| limits.queued.store(queued, Ordering::Relaxed));
    }

    pub(crate) fn is_admitted(&self) -> bool {
        self.1.as_ref().is_some_and(|limits| limits.admitted.load(Ordering::Relaxed))
    }

    pub(crate) fn set_admitted(&self) {
        self.1.iter().for_each(|limits| limits.admitted.store(true, Ordering::Relaxed));
    }
}
