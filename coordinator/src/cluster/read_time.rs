//! The timestamp of a read, chosen so that it sees every commit acknowledged before it began.
//!
//! A single leaf chooses the timestamp itself. Several leaves get the coordinator's, and refuse it if they have a later commit. The read then
//! restarts with a *pinned* timestamp, which is later than the clocks of all its leaves. Commits after that are concurrent with the read, so
//! it restarts at most once. No step relies on synchronized clocks.

use std::collections::{BTreeMap, BTreeSet};

use stoa_columnstore::Clock;
use stoa_rpc::leaf::Freshness;
use stoa_rpc::{LeafPool, Result};

use super::fragments::at;

/// A timestamp, and how each leaf is to treat it.
pub(super) struct ReadTime {
    pub timestamp: u64,
    /// The leaves that were asked for their clocks.
    asked: BTreeMap<String, Result<Freshness>>,
    otherwise: Freshness,
}

impl ReadTime {
    /// For a read on so many leaves, without a round trip.
    pub fn optimistic(clock: &Clock, leaves: usize) -> ReadTime {
        let otherwise = if leaves == 1 { Freshness::Latest } else { Freshness::Checked };
        ReadTime { timestamp: clock.tick(), asked: BTreeMap::new(), otherwise }
    }

    /// Asks leaves for their clocks, in parallel. A leaf that does not answer fails only the reads that need it.
    pub fn pinned<'a>(clock: &Clock, pool: &LeafPool, leaves: impl IntoIterator<Item = &'a String>) -> ReadTime {
        let ask = |address: &'a String| (address, pool.leaf(address).map(|leaf| leaf.exchange_clocks(clock.tick())));
        let calls: Vec<_> = BTreeSet::from_iter(leaves).into_iter().map(ask).collect();
        let mut asked = BTreeMap::new();
        for (address, call) in calls {
            let reply = call.and_then(|reply| reply().map_err(|failure| at(address, failure)));
            asked.insert(address.clone(), reply.inspect(|timestamp| clock.observe(*timestamp)).map(|_| Freshness::Pinned));
        }
        ReadTime { timestamp: clock.tick(), asked, otherwise: Freshness::Checked }
    }

    pub fn freshness(&self, leaf: &str) -> Result<Freshness> {
        self.asked.get(leaf).cloned().unwrap_or(Ok(self.otherwise))
    }
}
