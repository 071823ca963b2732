//! The relation between the logical times of records and UTC.
//!
//! A logical clock never goes back, and ignores the wall clock. An archive therefore stores readings of both: one for each head, and two
//! for each step of one clock against the other.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use stoa_columnstore::Clock;

/// Microseconds. A reading of both clocks that takes longer was interrupted, and is repeated.
const READING: u64 = 20;
const ATTEMPTS: usize = 16;
/// Microseconds. A smaller difference between the clocks is within the tolerance of their readings.
const SKIP: u64 = 20_000;
const MAX_STEPS: usize = 1000;
/// Microseconds. A smaller difference may be that between the wall clocks of two leaders.
const STANDSTILL: i64 = 100_000;

/// A reading of both clocks, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anchor {
    /// The logical time.
    pub time: u64,
    /// Since 1970.
    pub utc: i64,
}

impl Anchor {
    /// The present.
    #[must_use]
    pub fn now(clock: &Clock) -> Anchor {
        let time = clock.tick();
        Anchor { time, utc: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as i64) }
    }

    fn offset(self) -> i64 {
        self.utc - self.time as i64
    }

    /// The logical time of an instant between this anchor and the next, and whether the wall clock skipped it or all nodes were down.
    pub(super) fn time_at(self, next: Anchor, utc: i64) -> Option<(u64, bool)> {
        let (time, end) = (self.time + utc.abs_diff(self.utc), next.time.max(self.time));
        (self.utc..=next.utc).contains(&utc).then_some((time.min(end), time > end + SKIP))
    }
}

/// The steps that an archive may lack, and the last one before them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockSteps {
    /// In order.
    pub anchors: Vec<Anchor>,
    /// Steps before this time may have been lost.
    pub complete_since: u64,
}

impl ClockSteps {
    /// The last step.
    #[must_use]
    pub fn last(&self) -> Option<Anchor> {
        self.anchors.last().copied()
    }

    /// Adds later steps. Beyond a limit the oldest are given up.
    pub fn extend(&mut self, found: Vec<Anchor>) {
        self.anchors.extend(found);
        let excess = self.anchors.len().saturating_sub(MAX_STEPS);
        self.complete_since = self.anchors.drain(..excess).map(|lost| lost.time).fold(self.complete_since, u64::max);
    }

    /// Notes that the logical clock stood still while all nodes were down, and resumed from a time.
    pub fn note_resumption(&mut self, time: u64, now: Anchor) {
        if self.last().is_some_and(|last| last.time < time && time < now.time && last.offset() + STANDSTILL < now.offset()) {
            self.extend(vec![Anchor { time, utc: now.utc - (now.time - time) as i64 }]);
        }
    }

    /// Forgets the steps that an archive with the times up to one has.
    pub fn trim(&mut self, archived: u64) {
        self.anchors.drain(..self.anchors.partition_point(|anchor| anchor.time <= archived).saturating_sub(1));
    }
}

/// Finds the steps.
pub struct ClockSampler {
    clock: Arc<Clock>,
    tolerance: u64,
    last: Option<(Anchor, Instant)>,
}

impl ClockSampler {
    /// Smaller steps than `tolerance` add up until they reach it.
    #[must_use]
    pub fn new(clock: Arc<Clock>, tolerance: Duration) -> ClockSampler {
        ClockSampler { clock, tolerance: tolerance.as_micros() as u64, last: None }
    }

    /// The present, and the anchors that must be stored because a clock has stepped since the last stored one.
    pub fn sample(&mut self, stored: Option<Anchor>) -> (Anchor, Vec<Anchor>) {
        let mut reading = Anchor::now(&self.clock);
        for _ in 0..ATTEMPTS {
            if self.clock.tick() - reading.time <= READING {
                break;
            }
            reading = Anchor::now(&self.clock);
        }
        (reading, self.note(reading, Instant::now(), stored))
    }

    fn note(&mut self, now: Anchor, at: Instant, stored: Option<Anchor>) -> Vec<Anchor> {
        let last = self.last.replace((now, at));
        if stored.is_some_and(|stored| stored.offset().abs_diff(now.offset()) <= self.tolerance) {
            return vec![];
        }
        // Where the clocks would be without the step.
        let before = last.map(|(last, since)| {
            let elapsed = at.duration_since(since).as_micros() as u64;
            let utc = last.utc + elapsed as i64;
            let utc = if utc.abs_diff(now.utc) <= self.tolerance { now.utc } else { utc };
            Anchor { time: (last.time + elapsed).min(now.time), utc }
        });
        before.into_iter().chain([now]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_of_either_clock_gives_the_anchors_around_it() {
        let (mut sampler, began) = (ClockSampler::new(Arc::default(), Duration::from_micros(10)), Instant::now());
        let mut steps = ClockSteps::default();
        let mut note = |elapsed, time, utc| {
            let anchors = sampler.note(Anchor { time, utc }, began + Duration::from_micros(elapsed), steps.last());
            steps.extend(anchors.clone());
            Vec::from_iter(anchors.into_iter().map(|anchor| (anchor.time, anchor.utc)))
        };
        assert_eq!(note(0, 0, 5000), [(0, 5000)]);
        assert_eq!(note(100, 100, 5105), []);
        assert_eq!(note(200, 200, 1000), [(200, 5205), (200, 1000)]);
        assert_eq!(note(300, 900, 1099), [(300, 1099), (900, 1099)]);
    }
}
