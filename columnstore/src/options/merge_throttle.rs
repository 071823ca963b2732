//! Merge throttling: background merges run one at a time, and after each the thread rests in proportion to its duration.
//!
//! A merge uses all the disk and CPU that it can get; the rest gives them back to queries and writers. A ratio holds on any machine, which
//! a limit in bytes would not. PostgreSQL's vacuum does the same (`vacuum_cost_delay`).
//!
//! States of materialized views are built under the same throttle. Refreshing them after deletes also has a CPU budget, because scattered
//! upserts outdate every state again at once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long to wait before asking again while another merge runs.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Longest rest, as a multiple of the merge's duration.
const MAX_REST_RATIO: f64 = 1000.0;
/// Refreshes take one part in this many of a core.
const REFRESH_SHARE: u32 = 20;
/// Once deletes have paused for this long, refreshes may use the budget of the next [`REFRESH_ADVANCE`].
const SHORT_PAUSE: Duration = Duration::from_secs(1);
const REFRESH_ADVANCE: Duration = Duration::from_secs(60);
/// After this pause, refreshes are exempt from the budget.
const LONG_PAUSE: Duration = Duration::from_secs(60);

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
    /// The budget for refreshes is spent up to this time.
    spent_until: Option<Instant>,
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

    /// Whether the budget allows refreshing a state of a table whose last delete was `pause` ago.
    pub(crate) fn may_refresh(&self, pause: Duration, now: Instant) -> bool {
        let advance = if pause < SHORT_PAUSE { Duration::ZERO } else { REFRESH_ADVANCE };
        pause >= LONG_PAUSE || self.state.lock().spent_until.is_none_or(|until| until <= now + advance)
    }

    /// Charges such a refresh to the budget.
    pub(crate) fn charge_refresh(&self, cost: Duration, pause: Duration, began: Instant) {
        if pause < LONG_PAUSE {
            let mut state = self.state.lock();
            state.spent_until = Some(state.spent_until.map_or(began, |until| until.max(began)) + cost * REFRESH_SHARE);
        }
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
    fn refreshes_keep_to_their_budget_until_deletes_pause() {
        let (throttle, began, seconds) = (MergeThrottle::resting(1.0), Instant::now(), Duration::from_secs);
        let allowed =
            |at| [Duration::ZERO, SHORT_PAUSE, LONG_PAUSE].map(|pause| throttle.may_refresh(pause, began + seconds(at)));
        throttle.charge_refresh(seconds(1), Duration::ZERO, began);
        assert_eq!([allowed(19), allowed(20)], [[false, true, true], [true; 3]]);
        throttle.charge_refresh(seconds(3), SHORT_PAUSE, began + seconds(2));
        throttle.charge_refresh(seconds(9), LONG_PAUSE, began + seconds(5));
        assert_eq!([allowed(19), allowed(20), allowed(80)], [[false, false, true], [false, true, true], [true; 3]]);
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
