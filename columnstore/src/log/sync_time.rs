//! The duration of the small log syncs of this process, which measures the disk at no cost.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The time for more bytes would measure the workload.
const MAX_BYTES: u64 = 128 << 10;

static SYNCS: Mutex<Syncs> = Mutex::new(Syncs { running: Vec::new(), last: None });

struct Syncs {
    /// When each began.
    running: Vec<Instant>,
    /// When the last successful one ended, and its duration.
    last: Option<(Instant, Duration)>,
}

impl Syncs {
    fn end(&mut self, began: Instant, now: Instant, has_succeeded: bool) {
        if let Some(index) = self.running.iter().position(|start| *start == began) {
            self.running.swap_remove(index);
        }
        if has_succeeded {
            self.last = Some((now, now - began));
        }
    }

    /// Running syncs count, because on a disk that stalls the last completed one is nearly always fast.
    fn recent(&self, age: Duration, now: Instant) -> Option<Duration> {
        let running = self.running.iter().min().map(|began| now - *began);
        let last = self.last.filter(|(ended, _)| now - *ended < age).map(|(_, time)| time);
        running.filter(|time| *time >= last.unwrap_or(age)).or(last)
    }
}

/// Runs a sync of so many bytes.
pub(super) fn timed<E>(bytes: u64, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
    if bytes > MAX_BYTES {
        return sync();
    }
    let began = Instant::now();
    SYNCS.lock().running.push(began);
    let result = sync();
    SYNCS.lock().end(began, Instant::now(), result.is_ok());
    result
}

/// The duration of the last small sync of a log or journal that ended within `age`, or of a running one that has taken longer.
#[must_use]
pub fn recent_sync_time(age: Duration) -> Option<Duration> {
    SYNCS.lock().recent(age, Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_between_fast_syncs_is_measured() {
        let start = Instant::now();
        let at = |millis: u64| start + Duration::from_millis(millis);
        let recent = |syncs: &Syncs, now: u64| syncs.recent(Duration::from_secs(1), at(now)).map(|time| time.as_millis());
        let mut syncs = Syncs { running: vec![at(0)], last: None };
        assert_eq!(recent(&syncs, 1), None);
        syncs.end(at(0), at(2), true);
        syncs.running.push(at(10));
        assert_eq!([11, 710, 3010].map(|now| recent(&syncs, now)), [Some(2), Some(700), Some(3000)]);
        syncs.end(at(10), at(3020), false);
        assert_eq!(recent(&syncs, 3030), None);
    }
}
