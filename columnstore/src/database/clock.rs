//! A hybrid logical clock, whose timestamps order the commits of several data directories.
//!
//! A timestamp is the machine's clock in microseconds, but larger than every timestamp that the clock has issued or observed
//! (Kulkarni et al., "Logical Physical Clocks and Consistent Snapshots in Globally Distributed Databases", 2014).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

/// The largest timestamp that is accepted: after a larger one the clock could not advance.
pub const MAX_TIMESTAMP: u64 = 1 << 62;

/// A hybrid logical clock.
#[derive(Debug, Default)]
pub struct Clock(AtomicU64);

impl Clock {
    /// Issues a timestamp, larger than all before it.
    pub fn tick(&self) -> u64 {
        let machine = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64);
        let next = |last: u64| machine.max(last + 1);
        let last = self.0.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |last| Some(next(last))).unwrap_or_else(|last| last);
        next(last)
    }

    /// Observes a timestamp of another clock: later ones of this clock are larger. Ignores those above [`MAX_TIMESTAMP`].
    pub fn observe(&self, timestamp: u64) {
        if timestamp <= MAX_TIMESTAMP {
            self.0.fetch_max(timestamp, Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_later_than_all_before_them() {
        let clock = Clock::default();
        let first = clock.tick();
        assert!(clock.tick() > first);
        clock.observe(first + 1_000_000_000);
        assert_eq!(clock.tick(), first + 1_000_000_001);
        clock.observe(u64::MAX);
        assert_eq!(clock.tick(), first + 1_000_000_002);
    }
}
