//! The timestamp of a read, chosen so that it sees every commit acknowledged before it began.
//!
//! A single leaf chooses the timestamp itself. Several leaves get the coordinator's, and refuse it if they have a later commit. The read then
//! restarts with a *pinned* timestamp, which is later than the clocks of all its leaves. Commits after that are concurrent with the read, so
//! it restarts at most once. No step relies on synchronized clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use stoa_columnstore::Clock;
use stoa_rpc::internal::ReadPoint;
use stoa_rpc::leaf::{Freshness, LeafService};
use stoa_rpc::{Failure, LeafPool, Result};

use super::fragments::at;
use super::open_snapshots::Hold;

/// A leaf whose clock may be further behind a snapshot gets a call. Waiting is cheaper for the others.
const MAX_CLOCK_WAIT: Duration = Duration::from_millis(2);

/// A timestamp that a leaf has issued.
pub(super) struct ClockReading {
    pub timestamp: u64,
    received: Instant,
}

impl ClockReading {
    pub fn new(timestamp: u64) -> ClockReading {
        ClockReading { timestamp, received: Instant::now() }
    }

    /// The time until the leaf's clock must be past a timestamp. As leases do, it assumes that the rates of monotonic clocks differ by less
    /// than a tenth.
    pub fn time_to_pass(&self, timestamp: u64) -> Duration {
        let lag = timestamp.checked_sub(self.timestamp).map_or(0, |lag| (lag / 9 + 1).saturating_mul(10));
        Duration::from_micros(lag).saturating_sub(self.received.elapsed())
    }
}

/// A timestamp, and how each leaf is to treat it.
pub(super) struct ReadTime {
    pub timestamp: u64,
    /// The leaves that were asked for their clocks.
    asked: BTreeMap<String, Result<ClockReading>>,
    otherwise: Freshness,
    hold: Option<Hold>,
}

impl ReadTime {
    /// For a read on so many leaves, without a round trip.
    pub fn optimistic(clock: &Clock, leaves: usize) -> ReadTime {
        let otherwise = if leaves == 1 { Freshness::Latest } else { Freshness::Checked };
        ReadTime { timestamp: clock.tick(), asked: BTreeMap::new(), otherwise, hold: None }
    }

    /// Asks leaves for their clocks, in parallel. A leaf that does not answer fails only the reads that need it.
    pub fn pinned<'a>(clock: &Clock, pool: &LeafPool, leaves: impl IntoIterator<Item = &'a String>) -> ReadTime {
        let asked = read_clocks(clock, pool, leaves, |leaf| leaf.exchange_clocks(clock.tick()));
        ReadTime { timestamp: clock.tick(), asked, otherwise: Freshness::Checked, hold: None }
    }

    /// As [`ReadTime::pinned`], and the leaves keep the snapshot until this is dropped.
    pub fn held<'a>(clock: &Clock, pool: &LeafPool, leaves: impl IntoIterator<Item = &'a String>, hold: Hold) -> ReadTime {
        let asked = read_clocks(clock, pool, leaves, |leaf| leaf.hold_snapshots(hold.announcement()));
        // The earliest valid choice, which the clocks pass soonest.
        let timestamp = asked.values().flatten().map(|reading| reading.timestamp).fold(hold.announcement().timestamp, u64::max);
        hold.choose(timestamp);
        ReadTime { timestamp, asked, otherwise: Freshness::Checked, hold: Some(hold) }
    }

    /// The same, as if these leaves had been asked in vain.
    pub fn with_failures(mut self, failures: BTreeMap<String, Failure>) -> ReadTime {
        self.asked.extend(failures.into_iter().map(|(leaf, failure)| (leaf, Err(failure))));
        self
    }

    pub fn is_held(&self) -> bool {
        self.hold.is_some()
    }

    /// Returns once later commits on the leaves that answered get later timestamps, through any coordinator.
    pub fn exclude_later_commits(&self, clock: &Clock, pool: &LeafPool) -> Result<()> {
        let lags =
            || self.asked.iter().filter_map(|(leaf, reply)| Some((leaf, reply.as_ref().ok()?.time_to_pass(self.timestamp))));
        let behind = lags().filter(|(_, lag)| *lag > MAX_CLOCK_WAIT).map(|(leaf, _)| leaf);
        let advanced = read_clocks(clock, pool, behind, |leaf| leaf.exchange_clocks(self.timestamp));
        std::thread::sleep(
            lags().filter(|(leaf, _)| !advanced.contains_key(*leaf)).map(|(_, lag)| lag).max().unwrap_or_default(),
        );
        advanced.into_values().try_for_each(|reply| reply.map(drop))
    }

    pub fn point(&self, leaf: &str) -> Result<ReadPoint> {
        Ok(ReadPoint { timestamp: self.timestamp, freshness: self.freshness(leaf)? })
    }

    pub fn freshness(&self, leaf: &str) -> Result<Freshness> {
        match self.asked.get(leaf) {
            Some(Ok(_)) => Ok(Freshness::Pinned),
            Some(Err(failure)) => Err(failure.clone()),
            None => Ok(self.otherwise),
        }
    }
}

/// Starts a call on each leaf, then waits for the timestamps and observes them.
fn read_clocks<'a>(
    clock: &Clock,
    pool: &LeafPool,
    leaves: impl IntoIterator<Item = &'a String>,
    call: impl Fn(&dyn LeafService) -> Box<dyn FnOnce() -> Result<u64>>,
) -> BTreeMap<String, Result<ClockReading>> {
    let ask = |address: &'a String| (address, pool.leaf(address).map(|leaf| call(&*leaf)));
    let calls: Vec<_> = BTreeSet::from_iter(leaves).into_iter().map(ask).collect();
    let mut readings = BTreeMap::new();
    for (address, call) in calls {
        let reply = call.and_then(|reply| reply().map_err(|failure| at(address, failure)));
        readings.insert(address.clone(), reply.inspect(|timestamp| clock.observe(*timestamp)).map(ClockReading::new));
    }
    readings
}
