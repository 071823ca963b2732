//! How far expiry trusts the wall clock.
//!
//! Time that the monotonic clock does not account for is a *jump*. That includes downtime, which cannot be told from a wrong clock. A small
//! jump counts only after it has lasted for [`CONFIRMATION`]. A large one pauses every TTL that was set or resumed before it.

use std::time::Duration;

const SECOND: u64 = 1_000_000;
/// Also the longest downtime that needs no confirmation.
const CONFIRMATION: u64 = 600 * SECOND;

/// The state that survives restarts and elections. Times are microseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TtlClock {
    /// The last reading of the wall clock.
    pub wall: u64,
    /// The sum of the unconfirmed jumps.
    lag: u64,
    /// The reading after the last jump.
    jumped_to: u64,
    /// TTLs from before this time predate a large jump.
    pause_before: u64,
}

impl TtlClock {
    /// A missing or damaged state makes the first reading a large jump.
    pub fn decode(text: &str) -> TtlClock {
        let [wall, lag, jumped_to, pause_before] = serde_json::from_str::<[u64; 4]>(text).unwrap_or_default();
        TtlClock { wall, lag, jumped_to, pause_before }
    }

    pub fn encode(self) -> String {
        format!("[{},{},{},{}]", self.wall, self.lag, self.jumped_to, self.pause_before)
    }

    /// Takes a reading. `elapsed` is the monotonic time since the last one; `None` if another process took that.
    pub fn observe(&mut self, wall: u64, elapsed: Option<Duration>, max_jump: Duration) {
        let expected = self.wall.saturating_add(elapsed.unwrap_or_default().as_micros() as u64);
        let (jump, max_jump) = (wall.saturating_sub(expected), max_jump.as_micros() as u64);
        let age = if elapsed.is_some() { expected } else { wall }.saturating_sub(self.jumped_to);
        self.lag = if age >= CONFIRMATION { 0 } else { self.lag.saturating_sub(expected.saturating_sub(wall)) };
        if wall < self.pause_before {
            self.pause_before = 0;
        }
        if jump > if elapsed.is_some() { SECOND } else { CONFIRMATION } {
            (self.lag, self.jumped_to) = (self.lag.saturating_add(jump), wall);
            if jump > max_jump {
                self.pause_before = wall - max_jump;
            }
        }
        self.wall = wall;
    }

    /// The time by which a TTL that was set or resumed at `since` expires rows; `None` if it must be paused.
    pub fn time_for(self, since: u64) -> Option<u64> {
        // The statement vouches for the clock of its time.
        let follows_jump = self.jumped_to.saturating_sub(since) < CONFIRMATION.min(self.lag / 2);
        let time = if follows_jump { self.wall } else { self.wall.saturating_sub(self.lag).max(since).min(self.wall) };
        (since >= self.pause_before).then_some(time)
    }

    /// Whether a process that started from `stored` would decide differently.
    pub fn has_outdated(self, stored: TtlClock) -> bool {
        self.wall.abs_diff(stored.wall) >= CONFIRMATION / 2 || self.jumped_to != stored.jumped_to
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400;
    const START: u64 = 1000 * DAY;

    /// The time of a TTL that was set at second 0, after each pair of wall time and monotonic time since the previous pair.
    fn times<const N: usize>(readings: [(u64, Option<u64>); N]) -> [Option<u64>; N] {
        let mut clock = TtlClock { wall: START * SECOND, ..TtlClock::default() };
        readings.map(|(wall, elapsed)| {
            clock = TtlClock::decode(&clock.encode());
            clock.observe((START + wall) * SECOND, elapsed.map(Duration::from_secs), Duration::from_secs(DAY));
            clock.time_for(START * SECOND).map(|time| time / SECOND - START)
        })
    }

    #[test]
    fn a_small_jump_counts_after_its_confirmation() {
        assert_eq!(times([(3610, Some(10)), (4209, Some(599)), (4210, Some(1))]), [10, 609, 4210].map(Some));
        assert_eq!(times([(3610, Some(10)), (7220, Some(10)), (30, Some(10))]), [10, 20, 30].map(Some));
    }

    #[test]
    fn a_later_process_confirms_downtime() {
        assert_eq!(times([(60, None), (3660, None), (3665, None), (7260, None)]), [60, 60, 65, 3665].map(Some));
    }

    #[test]
    fn a_large_jump_is_never_confirmed() {
        assert_eq!(times([(2 * DAY, None), (3 * DAY, Some(DAY)), (3 * DAY, None)]), [None; 3]);
    }
}
