//! The snapshots that transactions on other nodes may still ask for.
//!
//! A *holder* is a coordinator. It announces that it is choosing a timestamp, which holds every state from then on, and soon reports its open
//! snapshots, which releases the states between them. Its messages may arrive in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Instant;

use parking_lot::Mutex;
use stoa_replication::internal::Periods;

/// The holds on the data directories that share a [`crate::Clock`].
#[derive(Default)]
pub struct SnapshotHolds {
    holders: Mutex<BTreeMap<u64, Holder>>,
}

struct Holder {
    heard: Instant,
    /// The timestamp of its latest announcement.
    announced: u64,
    /// `open` accounts for the announcements before this timestamp.
    reported: u64,
    open: BTreeSet<u64>,
}

impl SnapshotHolds {
    /// Holds a snapshot that will be at or after a timestamp, until a report accounts for it.
    pub fn announce(&self, holder: u64, timestamp: u64) {
        self.update(holder, |holder| holder.announced = holder.announced.max(timestamp));
    }

    /// Of the snapshots that were announced before a timestamp, holds only `open`.
    pub fn report(&self, holder: u64, timestamp: u64, open: &[u64]) {
        self.update(holder, |holder| {
            if timestamp >= holder.reported {
                (holder.reported, holder.open) = (timestamp, open.iter().copied().collect());
            }
        });
    }

    fn update(&self, holder: u64, change: impl FnOnce(&mut Holder)) {
        let (mut all, heard) = (self.holders.lock(), Instant::now());
        let holder = all.entry(holder).or_insert(Holder { heard, announced: 0, reported: 0, open: BTreeSet::new() });
        holder.heard = heard;
        change(holder);
    }

    /// The oldest reported snapshot.
    #[must_use]
    pub fn oldest(&self) -> Option<u64> {
        self.expire(Instant::now());
        self.holders.lock().values().filter_map(|holder| holder.open.first().copied()).min()
    }

    /// The lower bound of the snapshots that are announced and not reported yet.
    pub(crate) fn horizon(&self) -> u64 {
        let unreported = |holder: &Holder| (holder.announced >= holder.reported).then_some(holder.reported);
        self.holders.lock().values().filter_map(unreported).min().unwrap_or(u64::MAX)
    }

    /// Whether a reported snapshot is in a range.
    pub(crate) fn any_in(&self, range: &Range<u64>) -> bool {
        self.holders.lock().values().any(|holder| holder.open.range(range.clone()).next().is_some())
    }

    pub(crate) fn expire(&self, now: Instant) {
        let lease = Periods::current().snapshot_lease;
        self.holders.lock().retain(|_, holder| now < holder.heard + lease);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_reports_release_nothing_and_silence_releases_everything() {
        let holds = SnapshotHolds::default();
        holds.announce(1, 20);
        holds.report(1, 10, &[]);
        assert_eq!(holds.horizon(), 10);
        holds.report(1, 30, &[25]);
        holds.report(1, 15, &[]);
        holds.report(2, 40, &[]);
        assert_eq!((holds.horizon(), holds.oldest()), (u64::MAX, Some(25)));
        assert!(holds.any_in(&(25..26)) && !holds.any_in(&(0..25)));
        holds.announce(2, 50);
        holds.expire(Instant::now() + Periods::DEFAULT.snapshot_lease);
        assert_eq!((holds.horizon(), holds.oldest()), (u64::MAX, None));
    }
}
