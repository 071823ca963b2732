//! A hybrid logical clock, whose timestamps order the commits of several data directories.
//!
//! A timestamp is the machine's clock in microseconds, but larger than every timestamp that the clock has issued or observed
//! (Kulkarni et al., "Logical Physical Clocks and Consistent Snapshots in Globally Distributed Databases", 2014).
//!
//! Cluster nodes use a *steady* clock, which never reads the wall clock. It starts at zero and runs on from the latest timestamp that it
//! has observed, at the rate of the monotonic clock. Nodes that exchange timestamps thus stay within a network delay of each other.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use crate::SnapshotHolds;

/// The largest timestamp that is accepted: after a larger one the clock could not advance.
pub const MAX_TIMESTAMP: u64 = 1 << 62;

/// The largest timestamp that a steady clock observes. It leaves millennia to run before [`MAX_TIMESTAMP`].
const MAX_STEADY: u64 = 4_000_000_000_000_000_000;

/// Raises `last` to the time `now`, and by at least 1. Returns its new value, which no other call gets.
pub fn advance(last: &AtomicU64, now: u64) -> u64 {
    let next = |last: u64| now.max(last + 1);
    next(last.update(Ordering::SeqCst, Ordering::SeqCst, next))
}

/// A hybrid logical clock. By default it follows the wall clock.
#[derive(Default)]
pub struct Clock {
    last: AtomicU64,
    /// The monotonic time of a steady clock, in microseconds.
    source: Option<Box<dyn Fn() -> u64 + Send + Sync>>,
    /// How far a steady clock is ahead of its source.
    offset: AtomicU64,
    legacy_peers: AtomicBool,
    version_4_peers: AtomicBool,
    holds: SnapshotHolds,
}

impl std::fmt::Debug for Clock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Clock").field(&self.last).finish()
    }
}

fn monotonic() -> u64 {
    static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);
    EPOCH.elapsed().as_micros() as u64
}

impl Clock {
    /// A steady clock.
    #[must_use]
    pub fn steady() -> Clock {
        Clock::with_source(monotonic)
    }

    /// A steady clock over another source of monotonic microseconds, for simulations.
    #[must_use]
    pub fn with_source(source: impl Fn() -> u64 + Send + Sync + 'static) -> Clock {
        Clock { source: Some(Box::new(source)), ..Clock::default() }
    }

    /// The timestamps that stay readable beyond [`crate::Options::keep_snapshots`], unless that is zero.
    #[must_use]
    pub fn holds(&self) -> &SnapshotHolds {
        &self.holds
    }

    /// Monotonic microseconds, for ages. Neither the wall clock nor observed timestamps affect them.
    pub(crate) fn elapsed(&self) -> u64 {
        self.source.as_ref().map_or_else(monotonic, |source| source())
    }

    /// Sets whether the cluster may have nodes before protocol 1.9, which do not mark the commit timestamps that are upper bounds.
    /// They cannot read format version 4 either, so directories with this clock do not choose its encodings.
    pub fn set_legacy_peers(&self, present: bool) {
        self.legacy_peers.store(present, Ordering::Relaxed);
    }

    /// Sets whether the cluster may have nodes that cannot read format version 5.
    #[doc(hidden)]
    pub fn set_version_4_peers(&self, present: bool) {
        self.version_4_peers.store(present, Ordering::Relaxed);
    }

    /// The highest format version that all nodes can read.
    pub(crate) fn shared_version(&self) -> u32 {
        match (self.is_in_mixed_cluster(), self.version_4_peers.load(Ordering::Relaxed)) {
            (true, _) => crate::version::BASE_VERSION,
            (false, true) => crate::version::NATIVE_VERSION,
            (false, false) => crate::version::FORMAT_VERSION,
        }
    }

    fn is_in_mixed_cluster(&self) -> bool {
        self.legacy_peers.load(Ordering::Relaxed)
    }

    /// Programs that use the default clock choose commit timestamps freely, as those nodes do.
    pub(crate) fn has_legacy_peers(&self) -> bool {
        self.source.is_none() || self.is_in_mixed_cluster()
    }

    /// Issues a timestamp, larger than all before it.
    pub fn tick(&self) -> u64 {
        let machine = match &self.source {
            Some(source) => source() + self.offset.load(Ordering::SeqCst),
            None => SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64),
        };
        advance(&self.last, machine)
    }

    /// Observes a timestamp of another clock: later ones of this clock are larger. Ignores those above [`MAX_TIMESTAMP`].
    pub fn observe(&self, timestamp: u64) {
        let limit = if self.source.is_some() { MAX_STEADY } else { MAX_TIMESTAMP };
        if timestamp <= limit
            && self.last.fetch_max(timestamp, Ordering::SeqCst) < timestamp
            && let Some(source) = &self.source
        {
            self.offset.fetch_max(timestamp.saturating_sub(source()), Ordering::SeqCst);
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
