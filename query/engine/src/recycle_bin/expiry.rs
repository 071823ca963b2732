//! Purges dropped objects after their retention period.
//!
//! The monotonic clock times the objects that are dropped while the process runs. Only older ones depend on the wall clock, which must show
//! them as expired for [`CONFIRMATION`] without interruption. So a brief clock jump purges nothing.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use stoa_plan::names::{DroppedName, shown};

use super::{Dropped, original_key, wall_clock};
use crate::Store;

const CONFIRMATION: Duration = Duration::from_secs(600);
/// An object that is younger when it is first seen does not need the wall clock.
const RECENT: Duration = Duration::from_secs(60);

/// The timers of the objects in a recycle bin.
#[derive(Default)]
pub struct Expiry {
    timers: HashMap<String, Timer>,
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
    /// Updates the timers, and purges the expired objects if `may_purge`. Call it about once per second.
    pub fn tick(&mut self, store: &dyn Store, may_purge: bool) {
        let entries = store.recycle_bin().map(super::RecycleBin::entries).unwrap_or_default();
        let (now, wall, mut previous) = (Instant::now(), wall_clock(), std::mem::take(&mut self.timers));
        for entry in entries {
            let mut timer = previous.remove(entry.key()).unwrap_or_else(|| Timer::new(entry.name(), now, wall));
            if timer.has_expired(entry.name(), now, wall) && may_purge {
                purge(store, &entry);
            }
            self.timers.insert(entry.key().to_owned(), timer);
        }
    }
}

/// A failure is retried at the next tick.
pub(super) fn purge(store: &dyn Store, entry: &Dropped) {
    let Some(bin) = store.recycle_bin() else { return };
    let (object, id) = (shown(&original_key(entry.key())).into_owned(), entry.name().id);
    match entry.purge(store, bin) {
        Ok(()) => tracing::info!(object, id, "purged from the recycle bin after its retention period"),
        Err(error) => tracing::debug!(object, id, error = error.to_string(), "could not purge an expired object"),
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
