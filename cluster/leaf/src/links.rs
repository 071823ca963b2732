//! Probes of the links to other leaves, over the connections that shuffles use.
//!
//! Heartbeats drive the probes. Working links take turns, and failing ones are probed in every round. The leader draws the conclusions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_rpc::LeafPool;
use stoa_rpc::replication::{CopyReport, FailingLink, FedState};

const ROUND: Duration = Duration::from_millis(500);
/// Every link is probed within so many rounds.
const ROUNDS: usize = 5;
/// A probe without a reply is reported after this time.
const SLOW: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Link {
    probing: bool,
    /// The start of the first probe since the last reply.
    unanswered: Option<Instant>,
    failures: u32,
    /// Of the last probe, unless it failed or was the first late one.
    round_trip: Option<Duration>,
    /// The last reply took longer than [`SLOW`].
    was_late: bool,
    /// Replication to the leaf was failing at the last report.
    replication_fails: bool,
    /// No probe has succeeded since replication began to fail.
    suspect: bool,
}

impl Link {
    /// A single late reply measures an outage. Reported until the next probe, it would fence a leaf whose link has just healed.
    fn note_reply(&mut self, time: Duration) {
        let round_trip = (time < SLOW || self.was_late).then_some(time);
        *self = Link { round_trip, was_late: time >= SLOW, replication_fails: self.replication_fails, ..Link::default() };
    }
}

/// By the address of the other end.
type LinkTable = Arc<BTreeMap<String, Arc<Mutex<Link>>>>;

/// A view of the links that does not wait for a heartbeat.
#[derive(Default)]
pub(crate) struct RoundTrips(LinkTable);

impl RoundTrips {
    pub fn read(&self) -> BTreeMap<String, Duration> {
        self.0.iter().filter_map(|(address, link)| Some((address.clone(), link.lock().round_trip?))).collect()
    }
}

/// The links of a leaf.
#[derive(Default)]
pub(crate) struct Links {
    links: LinkTable,
    last_round: Option<Instant>,
    round: usize,
}

impl Links {
    pub fn set_peers(&mut self, peers: &[String]) {
        if peers.len() != self.links.len() || !peers.iter().all(|peer| self.links.contains_key(peer)) {
            let link = |peer: &String| (peer.clone(), self.links.get(peer).cloned().unwrap_or_default());
            self.links = Arc::new(peers.iter().map(link).collect());
        }
    }

    pub fn round_trips(&self) -> RoundTrips {
        RoundTrips(self.links.clone())
    }

    /// Starts the probes that are due, and returns the failing links. A new replication failure counts as one until a probe succeeds, so the
    /// leader never hears of the failure before its cause.
    pub fn report(&mut self, pool: &Arc<LeafPool>, copies: &[CopyReport]) -> Vec<FailingLink> {
        let fed = copies.iter().flat_map(|copy| &copy.fed);
        let failed: BTreeSet<&String> = fed.filter(|fed| fed.state == FedState::Failed).map(|fed| &fed.address).collect();
        let new_round = self.last_round.is_none_or(|last| last.elapsed() >= ROUND);
        if new_round {
            (self.last_round, self.round) = (Some(Instant::now()), self.round + 1);
        }
        let (turns, mut failing) = (self.links.len().min(ROUNDS), Vec::new());
        for (index, (address, shared)) in self.links.iter().enumerate() {
            let mut link = shared.lock();
            let newly_failed = failed.contains(address) && !link.replication_fails;
            link.replication_fails = failed.contains(address);
            link.suspect |= newly_failed;
            let is_due = newly_failed || new_round && (link.unanswered.is_some() || index % turns == self.round % turns);
            if is_due && !link.probing && start_probe(pool.clone(), address.clone(), shared.clone()) {
                link.probing = true;
                link.unanswered.get_or_insert_with(Instant::now);
            }
            let duration = link.unanswered.map(|since| since.elapsed());
            if let Some(duration) = duration.filter(|duration| link.suspect || link.failures > 0 || *duration >= SLOW) {
                failing.push(FailingLink { address: address.clone(), duration, failures: link.failures });
            }
        }
        failing
    }
}

/// Each probe runs on a thread of the pool, because connecting over a silent link blocks. Returns whether it started.
fn start_probe(pool: Arc<LeafPool>, address: String, link: Arc<Mutex<Link>>) -> bool {
    let probe = move || {
        let reply = pool.leaf(&address).and_then(|leaf| {
            let sent = Instant::now();
            leaf.exchange_clocks(0)().map(|_| sent.elapsed())
        });
        let mut link = link.lock();
        match reply {
            Ok(time) => link.note_reply(time),
            Err(failure) => {
                tracing::debug!(leaf = address, %failure, "link probe failed");
                (link.probing, link.round_trip, link.failures) = (false, None, link.failures.saturating_add(1));
            }
        }
    };
    stoa_rpc::parallel::detach(probe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_late_replies_count_as_latency() {
        let mut link = Link::default();
        for (time, counts) in [(SLOW * 5, false), (SLOW / 2, true), (SLOW * 2, false), (SLOW * 2, true)] {
            link.note_reply(time);
            assert_eq!(link.round_trip, counts.then_some(time));
        }
    }
}
