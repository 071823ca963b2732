//! Sessions that wait for a table lock or a named lock, and are woken when one is released in this process.

use std::collections::BTreeMap;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;

use super::lease::random;
use crate::Result;

/// The longest pause after a refusal, before jitter.
const MAX_PAUSE: Duration = Duration::from_millis(25);

#[derive(Default)]
pub(super) struct Waiters(Mutex<BTreeMap<u64, Waker>>);

impl Waiters {
    pub fn wake_all(&self) {
        self.0.lock().values().for_each(Waker::wake_by_ref);
    }

    /// Repeats an attempt after each wake-up until it yields a value; `None` after the timeout.
    pub fn wait<T>(
        &self,
        timeout: Duration,
        cancel: &CancelToken,
        mut attempt: impl FnMut() -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let (id, began) = (random(), Instant::now());
        let mut poll = |waker: &Waker| {
            self.0.lock().insert(id, waker.clone());
            attempt().transpose().map_or(Poll::Pending, Poll::Ready)
        };
        // No event tells that the lease of another coordinator has expired, or that a pending request needs renewal.
        let period = Periods::current().table_lease_renewal();
        let ended = cancel.while_locking(|| {
            loop {
                match cancel.wait(timeout.saturating_sub(began.elapsed()).min(period), &mut poll) {
                    Ok(None) if began.elapsed() < timeout => {}
                    ended => return ended,
                }
            }
        });
        self.0.lock().remove(&id);
        ended?.transpose()
    }
}

/// Pauses after another coordinator has refused a lock, since that one sends no wake-up. Jitter separates coordinators that compete.
pub(super) fn back_off(began: Instant, cancel: &CancelToken) -> Result<()> {
    let pause = (began.elapsed() / 8).clamp(Duration::from_millis(1), MAX_PAUSE);
    crate::wait(pause + pause * (random() % 16) as u32 / 16, cancel)
}
