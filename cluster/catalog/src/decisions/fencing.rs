//! Decides which responsive nodes are fenced, for a wrong clock, a broken link or high latency.
//!
//! Fencing a leaf never takes a partition offline, and a fenced leaf returns as soon as a partition needs it. All times are readings of the
//! caller's monotonic clock.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::time::Duration;

use stoa_replication::{FedState, Report};

use super::LeafTimeouts;
use super::clocks::Clocks;
use super::latency::Latencies;
use super::links::Links;
use crate::placement::Copies;
use crate::{Catalog, NodeId};

/// The default of `--max-clock-offset`.
pub const MAX_CLOCK_OFFSET: Duration = Duration::from_millis(500);
/// How long commits may wait for the verdict on a link. Less than the default time for which statements are retried.
const MAX_DEFERRAL: Duration = Duration::from_secs(25);

/// One coordinator's observations of clocks, links and latencies. Verdicts are those of the last [`Fencing::update`].
#[derive(Clone, Debug)]
pub struct Fencing {
    clocks: Clocks,
    links: Links,
    latencies: Latencies,
    timeouts: LeafTimeouts,
}

impl Default for Fencing {
    fn default() -> Fencing {
        Fencing::new(MAX_CLOCK_OFFSET, LeafTimeouts::default())
    }
}

fn partitions(catalog: &Catalog) -> impl Iterator<Item = &Copies> {
    catalog.databases.values().flat_map(|database| &database.partitions).map(|partition| &partition.copies)
}

fn online(catalog: &Catalog) -> impl Iterator<Item = NodeId> {
    catalog.leaves.keys().copied().filter(|leaf| catalog.is_online(*leaf))
}

impl Fencing {
    /// Starts without observations.
    #[must_use]
    pub fn new(max_offset: Duration, timeouts: LeafTimeouts) -> Fencing {
        Fencing { clocks: Clocks::new(max_offset), links: Links::default(), latencies: Latencies::new(timeouts.silent), timeouts }
    }

    /// The latencies of the leaves.
    #[doc(hidden)]
    #[must_use]
    pub fn latencies(&self) -> &Latencies {
        &self.latencies
    }

    /// The same, for recording probes.
    #[doc(hidden)]
    pub fn latencies_mut(&mut self) -> &mut Latencies {
        &mut self.latencies
    }

    /// Whether a leaf stays online although its last report is too old, and the leader has `waited` so long for the next one. It must answer
    /// probes. Then either the leader was busy, or the leaf's latency explains the delay and no faster leaf can take over.
    #[doc(hidden)]
    #[must_use]
    pub fn excuses_silence(&self, catalog: &Catalog, leaf: NodeId, waited: Duration, now: Duration) -> bool {
        let Some(delay) = self.latencies.heartbeat_delay(leaf, now) else { return false };
        let is_replaceable = || self.latencies.outlier(catalog, leaf).is_some() && self.can_replace_slow(catalog, leaf);
        waited < self.timeouts.silent || waited < delay && !is_replaceable()
    }

    /// Records that a node's wall clock showed `wall` microseconds at some time between `sent` and `received`.
    pub fn sample(&mut self, node: NodeId, wall: u64, sent: Duration, received: Duration) {
        self.clocks.sample(node, wall, sent, received);
    }

    /// Records the reply to a heartbeat.
    pub fn heard(&mut self, leaf: NodeId, report: &Report, sent: Duration, received: Duration) {
        self.sample(leaf, report.time, sent, received);
        self.links.heard(leaf, report, received);
        self.latencies.heard(leaf, report.incarnation);
    }

    /// Records a failed heartbeat.
    pub fn missed(&mut self, leaf: NodeId) {
        self.links.missed(leaf);
    }

    /// Brings the verdicts up to date.
    pub fn update(&mut self, catalog: &Catalog, now: Duration) {
        // Leaves that are known to be down cannot dispute a clock, so nobody waits for their votes.
        let leaves = catalog.leaves.keys().filter(|leaf| !self.links.was_asked(**leaf) || self.links.responds(**leaf));
        self.clocks.update(catalog.coordinators.len() + leaves.count(), now);
        self.links.update(catalog, self.timeouts, now);
        self.latencies.update(catalog, now);
    }

    /// Why a node's clock is out of bounds.
    #[must_use]
    pub fn clock_fault(&self, node: NodeId) -> Option<String> {
        self.clocks.fault(node)
    }

    /// Whether a node is out of service for a fault. Coordinators keep serving if none with a correct clock can take their clients.
    #[must_use]
    pub fn is_fenced(&self, catalog: &Catalog, node: NodeId) -> bool {
        let is_out = if catalog.coordinators.contains_key(&node) {
            catalog.coordinators.keys().any(|other| self.clocks.is_undisputed(*other))
        } else {
            !catalog.is_online(node)
        };
        is_out && self.fault(catalog, node).is_some()
    }

    /// Whether the last sample of a node's wall clock may be relied on.
    #[must_use]
    pub fn is_trusted(&self, node: NodeId, now: Duration) -> bool {
        self.clocks.is_trusted(node, now)
    }

    /// The number of broken links, counting each direction.
    #[must_use]
    pub fn broken_links(&self) -> usize {
        self.links.broken().count()
    }

    /// What is wrong with a leaf's clock, its latency, or its links to online leaves.
    #[must_use]
    pub fn fault(&self, catalog: &Catalog, leaf: NodeId) -> Option<String> {
        self.clock_fault(leaf).or_else(|| self.latencies.fault(leaf).cloned()).or_else(|| {
            let ends = self.links.broken().filter(|(ends, _)| ends.contains(&leaf)).flat_map(|(ends, _)| ends);
            let other = ends.filter(|end| *end != leaf && catalog.is_online(*end)).min()?;
            Some(format!("its link to leaf {} is broken", catalog.leaves.get(&other)?.address))
        })
    }

    /// The next leaf to take out, and why. Of a broken link, it is the end with more failing links, then the one with fewer masters.
    #[must_use]
    pub fn to_take_out(&self, catalog: &Catalog) -> Option<(NodeId, String)> {
        let skewed = online(catalog).filter(|leaf| self.clocks.is_outvoted(*leaf) && self.clock_fault(*leaf).is_some());
        let due = self.links.broken().filter(|(ends, due)| *due && ends.iter().all(|end| catalog.is_online(*end)));
        let candidates = skewed.chain(due.flat_map(|(ends, _)| ends)).filter(|leaf| self.can_spare(catalog, *leaf));
        let slow = online(catalog).filter(|leaf| self.latencies.is_due(*leaf) && self.can_replace_slow(catalog, *leaf));
        let leaf = candidates.chain(slow).max_by_key(|leaf| {
            let failing = online(catalog).filter(|other| self.links.failing_for(*leaf, *other).is_some()).count();
            let masters = partitions(catalog).filter(|copies| copies.master == Some(*leaf)).count();
            (self.clocks.is_outvoted(*leaf), self.latencies.fault(*leaf).is_some(), failing, Reverse(masters), *leaf)
        })?;
        Some((leaf, self.fault(catalog, leaf)?))
    }

    /// Whether other leaves can take over all partitions of a leaf, and the REFERENCE tables.
    fn can_spare(&self, catalog: &Catalog, leaf: NodeId) -> bool {
        self.can_replace(catalog, leaf, |_| true)
    }

    /// The same, among the leaves that are not slow themselves.
    fn can_replace_slow(&self, catalog: &Catalog, leaf: NodeId) -> bool {
        self.can_replace(catalog, leaf, |other| self.latencies.fault(other).is_none())
    }

    fn can_replace(&self, catalog: &Catalog, leaf: NodeId, is_fit: impl Fn(NodeId) -> bool) -> bool {
        let takes_over = |other: NodeId| other != leaf && catalog.is_online(other) && self.links.responds(other) && is_fit(other);
        let mut held = partitions(catalog).filter(|copies| copies.roles().any(|copy| copy == leaf));
        online(catalog).any(takes_over) && held.all(|copies| copies.roles().any(takes_over))
    }

    /// Whether every online leaf was asked at least once. Until then a broken link may be unknown.
    #[must_use]
    pub fn is_informed(&self, catalog: &Catalog) -> bool {
        online(catalog).all(|leaf| self.links.was_asked(leaf))
    }

    /// Why an offline leaf may not return yet.
    #[must_use]
    pub fn keeps_out(&self, catalog: &Catalog, leaf: NodeId) -> Option<String> {
        let suspicion = || self.clocks.is_outvoted(leaf).then(|| "its clock disagrees with the majority".to_owned());
        let fault = self.fault(catalog, leaf).or_else(suspicion).or_else(|| self.latencies.keeps_out(catalog, leaf))?;
        let needs_it = |copies: &Copies| {
            copies.roles().any(|copy| copy == leaf) && !copies.master.is_some_and(|master| catalog.is_online(master))
        };
        (online(catalog).next().is_some() && !partitions(catalog).any(needs_it)).then_some(fault)
    }

    /// Hides replication failures over a link that awaits its verdict. Otherwise two leaves would each drop the other's replicas, and
    /// neither could be taken out. This only delays a report: the master keeps waiting for the replica.
    pub fn defer_failures(&self, catalog: &Catalog, leaf: NodeId, report: &mut Report) {
        if self.timeouts.refused >= MAX_DEFERRAL / 2 || !catalog.is_online(leaf) {
            return;
        }
        for fed in report.copies.iter_mut().flat_map(|copy| &mut copy.fed).filter(|fed| fed.state == FedState::Failed) {
            if let Some((other, _)) = catalog.leaf(&fed.address)
                && catalog.is_online(other)
                && self.links.failing_for(leaf, other).is_some_and(|duration| duration < MAX_DEFERRAL)
                && (self.can_spare(catalog, leaf) || self.can_spare(catalog, other))
            {
                fed.state = FedState::Connecting;
            }
        }
    }
}
