//! Merge throttling: background merges run one at a time, and after each the thread rests in proportion to its duration.
//!
//! A merge uses all the disk and CPU that it can get; the rest gives them back to queries and writers. A ratio holds on any machine, which
//! a limit in bytes would not. PostgreSQL's vacuum does the same (`vacuum_cost_delay`).

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long to wait before asking again while another merge runs.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Longest rest, as a multiple of the merge's duration.
const MAX_REST_RATIO: f64 = 1000.0;

/// The throttle of background merges. Data directories that are opened with clones of one share it, as those of a leaf do.
#[derive(Clone, Debug)]
pub struct MergeThrottle {
    rest_ratio: f64,
    state: Arc<Mutex<ThrottleState>>,
}

#[derive(Debug, Default)]
struct ThrottleState {
    merging: bool,
    rests_until: Option<Instant>,
}

/// The permit for one merge, which ends when it is dropped.
pub(crate) struct MergePermit {
    throttle: MergeThrottle,
    began: Instant,
}

impl MergeThrottle {
    /// Rests `rest_ratio` times as long as each merge took: with 1, merges run at most half of the time, with 0 all of it.
    #[must_use]
    pub fn resting(rest_ratio: f64) -> MergeThrottle {
        let rest_ratio = if rest_ratio.is_finite() { rest_ratio.clamp(0.0, MAX_REST_RATIO) } else { 0.0 };
        MergeThrottle { rest_ratio, state: Arc::default() }
    }

    /// A permit to merge, or the time to ask again if another merge runs or the throttle rests.
    pub(crate) fn acquire(&self, now: Instant) -> Result<MergePermit, Instant> {
        let mut state = self.state.lock();
        if state.merging {
            return Err(now + RETRY_INTERVAL);
        }
        if let Some(until) = state.rests_until.filter(|until| now < *until) {
            return Err(until);
        }
        state.merging = true;
        Ok(MergePermit { throttle: self.clone(), began: now })
    }

    fn release(&self, began: Instant, now: Instant) {
        let mut state = self.state.lock();
        state.merging = false;
        state.rests_until = now.checked_add((now - began).mul_f64(self.rest_ratio));
    }
}

impl Drop for MergePermit {
    fn drop(&mut self) {
        self.throttle.release(self.began, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_merges_at_a_time_and_all_rest_afterwards() {
        let (throttle, began) = (MergeThrottle::resting(3.0), Instant::now());
        let after = |seconds: f64| began + Duration::from_secs_f64(seconds);
        // Dropping a permit takes the system's clock; this test sets the time itself.
        std::mem::forget(throttle.acquire(began).expect("the first"));
        let shared = throttle.clone();
        assert_eq!(shared.acquire(after(1.0)).err(), Some(after(1.0) + RETRY_INTERVAL));
        throttle.release(began, after(2.0));
        assert_eq!(shared.acquire(after(7.9)).err(), Some(after(8.0)));
        std::mem::forget(shared.acquire(after(8.0)).expect("rested"));
        shared.release(after(8.0), after(8.5));
        assert_eq!(throttle.acquire(after(9.0)).err(), Some(after(10.0)));
        drop(throttle.acquire(after(10.0)));
    }

    #[test]
    fn a_ratio_of_zero_or_less_means_no_rest() {
        for rest_ratio in [0.0, -1.0, f64::NAN] {
            let (throttle, began) = (MergeThrottle::resting(rest_ratio), Instant::now());
            drop(throttle.acquire(began));
            assert!(throttle.acquire(Instant::now()).is_ok());
        }
    }
}
