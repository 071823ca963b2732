//! The logical clock of a leaf, and the timestamps at which it lets coordinators read.
//!
//! When a commit is acknowledged, each of its leaves has published it, or has a clock that is past its timestamp, or has had it in doubt
//! for so long that all reads wait for it. A read therefore misses no acknowledged commit if its timestamp is later than a reading of this
//! clock taken after the read began, or if nothing newer is published once the transactions prepared before its arrival are resolved.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use stoa_columnstore::{Clock, Error};
use stoa_rpc::leaf::{Freshness, HoldRequest};
use stoa_rpc::replication::FeatureLevel;
use stoa_rpc::{Failure, FailureKind, Result};

/// The clock that all partitions of a leaf share.
pub struct ReadClock {
    clock: Arc<Clock>,
    /// When it first heard a coordinator's clock. The state found at startup may include commits up to then.
    synchronized: OnceLock<u64>,
}

impl ReadClock {
    /// Wraps the clock of the leaf's storage options.
    #[must_use]
    pub fn new(clock: Arc<Clock>) -> ReadClock {
        ReadClock { clock, synchronized: OnceLock::new() }
    }

    /// Observes a coordinator's timestamp, unless it is 0. Returns a timestamp later than it and than every commit here.
    pub fn exchange(&self, timestamp: u64) -> u64 {
        if timestamp > 0 {
            self.clock.observe(timestamp);
            self.synchronized.get_or_init(|| self.clock.tick());
        }
        self.clock.tick()
    }

    /// Holds or releases snapshots. An announcement is also an exchange of clocks.
    pub(crate) fn hold(&self, request: &HoldRequest) -> u64 {
        if let Some(open) = &request.open {
            self.clock.holds().report(request.holder, request.timestamp, open);
            return self.exchange(0);
        }
        self.clock.holds().announce(request.holder, request.timestamp);
        self.exchange(request.timestamp)
    }

    /// The age of the oldest transaction that may still come here; zero: there is none.
    pub(crate) fn oldest_hold(&self) -> Duration {
        Duration::from_micros(self.clock.holds().oldest().map_or(0, |timestamp| self.clock.tick().saturating_sub(timestamp)))
    }

    pub(crate) fn set_feature_level(&self, level: FeatureLevel) {
        self.clock.set_legacy_peers(level < FeatureLevel::V1);
        self.clock.set_version_4_peers(level < FeatureLevel::V2);
    }

    /// Coordinators before protocol 1.9 send no clock and read at wall clock times, so a leaf that hears only them starts from its own.
    pub(crate) fn fall_back_to(&self, wall: u64) {
        if self.synchronized.get().is_none() {
            self.exchange(wall);
        }
    }

    /// The timestamp at which to serve a read. `newest` returns the latest `Database::settled_timestamp` of its partitions, given `through`.
    ///
    /// # Errors
    /// If the read needs a later timestamp, which is in [`Failure::oldest`].
    pub fn admit(&self, freshness: Freshness, timestamp: u64, newest: impl FnOnce(u64) -> Result<u64>) -> Result<u64> {
        let predates_startup = self.synchronized.get().map_or(freshness != Freshness::Unchecked, |since| timestamp < *since);
        match freshness {
            _ if timestamp == 0 => Ok(0),
            Freshness::Latest => newest(0).map(|_| self.exchange(timestamp)),
            _ if predates_startup => Err(Error::SnapshotExpired { oldest: self.clock.tick() }.into()),
            Freshness::Checked if newest(self.clock.tick())? > timestamp => {
                let failure = Failure::new(FailureKind::Retryable, "the snapshot may be missing a recent commit");
                Err(failure.with_oldest(self.clock.tick()))
            }
            _ => Ok(timestamp),
        }
    }
}
