//! Purges dropped objects after their retention period.
//!
//! The monotonic clock times the objects that are dropped while the process runs. Only older ones depend on the wall clock, which must show
//! them as expired for [`CONFIRMATION`] without interruption. So a brief clock jump purges nothing.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use stoa_plan::names::DroppedName;

use super::{RecycleBin, limits, objects, purge_automatically, wall_clock};

pub(crate) const EXPIRED: &str = "its retention period has ended";
pub(crate) const CONFIRMATION: Duration = Duration::from_secs(600);
/// An object that is younger when it is first seen does not need the wall clock.
const RECENT: Duration = Duration::from_secs(60);
/// How long purged files may take to show as free space.
const SETTLING: Duration = Duration::from_secs(3);

/// The timers of the objects in a recycle bin.
#[derive(Default)]
pub struct Expiry {
    timers: HashMap<String, Timer>,
    freed_space: Option<Instant>,
}

struct Timer {
    first_seen: Instant,
    was_recent: bool,
    overdue_since: Option<Instant>,
}

impl Timer {
    fn new(name: DroppedName<'_>, now: Instant, wall: u64) -> Timer {
        Timer { first_seen: now, was_recent: Duration::from_micros(wall.abs_diff(name.id)) < RECENT, overdue_since: None }
    }

    fn has_expired(&mut self, name: DroppedName<'_>, now: Instant, wall: u64) -> bool {
        self.overdue_since = (!self.was_recent && wall >= name.expires()).then_some(self.overdue_since.unwrap_or(now));
        (now - self.first_seen).as_secs() >= name.retention || self.overdue_since.is_some_and(|since| now - since >= CONFIRMATION)
    }
}

impl Expiry {
    /// Updates the timers. If `may_purge`, purges the objects that have expired or exceed a limit. Call it about once per second.
    pub fn tick(&mut self, bin: &dyn RecycleBin, may_purge: bool) {
        let (now, wall, mut previous) = (Instant::now(), wall_clock(), std::mem::take(&mut self.timers));
        let (expired, kept): (Vec<_>, Vec<_>) = objects(bin).into_iter().partition(|object| {
            let timer = previous.remove(object.key()).unwrap_or_else(|| Timer::new(object.name(), now, wall));
            self.timers.entry(object.key().to_owned()).or_insert(timer).has_expired(object.name(), now, wall)
        });
        if !may_purge || self.timers.is_empty() {
            return;
        }
        purge_automatically(bin, &expired.iter().collect::<Vec<_>>(), EXPIRED);
        limits::limit_count(bin, &kept);
        if self.freed_space.is_none_or(|time| time.elapsed() > SETTLING) && limits::limit_space(bin) {
            self.freed_space = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;

    /// Whether an object that was dropped at wall time 0 has expired at each pair of monotonic and wall time, in seconds.
    fn expired<const N: usize>(times: [(u64, u64); N]) -> [bool; N] {
        let (name, start) = (DroppedName { name: "t", id: 0, retention: DAY }, Instant::now());
        let mut timer = Timer::new(name, start, times[0].1 * 1_000_000);
        times.map(|(now, wall)| timer.has_expired(name, start + Duration::from_secs(now), wall * 1_000_000))
    }

    #[test]
    fn a_recent_drop_ignores_the_wall_clock() {
        assert_eq!(expired([(0, 1), (5, 9 * DAY), (DAY - 1, 9 * DAY), (DAY, 0)]), [false, false, false, true]);
    }

    #[test]
    fn after_a_restart_the_wall_clock_must_be_confirmed() {
        assert_eq!(expired([(0, 2 * DAY), (3, 5000), (700, DAY), (1299, DAY), (1300, DAY)]), [false, false, false, false, true]);
    }
}
