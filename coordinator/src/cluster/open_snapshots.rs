//! The snapshots of this coordinator's transactions, which all leaves hold ([`stoa_columnstore::SnapshotHolds`]).
//!
//! The call that reads a leaf's clock announces a snapshot. One background report per leaf and round then covers all transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::Clock;
use stoa_rpc::leaf::HoldRequest;
use stoa_rpc::parallel::Jobs;
use stoa_rpc::session::random_number;

use super::Shared;

/// Reports after the last snapshot has ended, in case a leaf misses one.
const FINAL_REPORTS: u32 = 3;

pub(super) struct OpenSnapshots {
    holder: u64,
    state: Mutex<State>,
    /// The leaves with a report in flight. A hung leaf must not delay the others.
    calling: Mutex<BTreeSet<String>>,
}

#[derive(Default)]
struct State {
    /// By the timestamp of its announcement, that of each snapshot once it is chosen.
    open: BTreeMap<u64, Option<u64>>,
    reports_left: u32,
}

impl Default for OpenSnapshots {
    fn default() -> OpenSnapshots {
        OpenSnapshots { holder: random_number(), state: Mutex::default(), calling: Mutex::default() }
    }
}

impl OpenSnapshots {
    pub fn begin(self: &Arc<Self>, clock: &Clock) -> Hold {
        let mut state = self.state.lock();
        let announced = clock.tick();
        state.open.insert(announced, None);
        state.reports_left = FINAL_REPORTS;
        Hold { all: self.clone(), announced }
    }

    fn next_report(&self, clock: &Clock) -> Option<HoldRequest> {
        let mut state = self.state.lock();
        if state.open.is_empty() {
            state.reports_left = state.reports_left.checked_sub(1)?;
        }
        let choosing = state.open.iter().find_map(|(announced, chosen)| chosen.is_none().then_some(*announced));
        let open = Some(state.open.values().flatten().copied().collect());
        Some(HoldRequest { holder: self.holder, timestamp: choosing.unwrap_or_else(|| clock.tick()), open })
    }

    /// Starts a round of reports, unless the coordinator is idle.
    pub fn report(self: &Arc<Self>, shared: &Shared, jobs: &Jobs) {
        let Some(request) = self.next_report(&shared.clock) else { return };
        let catalog = shared.admin.catalog();
        let addresses = catalog.leaves.values().map(|leaf| leaf.address.clone());
        for address in addresses.filter(|address| self.calling.lock().insert(address.clone())) {
            let (all, pool, request) = (self.clone(), shared.leaves.clone(), request.clone());
            jobs.spawn(move || {
                if let Err(failure) = pool.leaf(&address).and_then(|leaf| leaf.hold_snapshots(request)()) {
                    tracing::debug!(leaf = address, %failure, "could not report open snapshots");
                }
                all.calling.lock().remove(&address);
            });
        }
    }
}

/// Holds one snapshot until it is dropped.
pub(super) struct Hold {
    all: Arc<OpenSnapshots>,
    announced: u64,
}

impl Hold {
    pub fn announcement(&self) -> HoldRequest {
        HoldRequest { holder: self.all.holder, timestamp: self.announced, open: None }
    }

    pub fn choose(&self, timestamp: u64) {
        self.all.state.lock().open.insert(self.announced, Some(timestamp));
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.all.state.lock().open.remove(&self.announced);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_cover_open_snapshots_and_stop_when_idle() {
        let (all, clock) = (Arc::<OpenSnapshots>::default(), Clock::steady());
        let report = || all.next_report(&clock).map(|report| (report.timestamp, report.open.unwrap()));
        assert_eq!(report(), None);
        let (slow, fast) = (all.begin(&clock), all.begin(&clock));
        fast.choose(7);
        assert_eq!(report(), Some((slow.announced, vec![7])));
        drop(slow);
        assert!(report().unwrap().0 > fast.announced);
        drop(fast);
        assert_eq!(std::iter::from_fn(report).filter(|(_, open)| open.is_empty()).count(), FINAL_REPORTS as usize);
    }
}
