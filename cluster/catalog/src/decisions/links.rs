//! Finds the broken links between leaves.
//!
//! A link is broken if its probes fail while both of its leaves answer every heartbeat. A leaf that is down, frozen or overloaded misses
//! heartbeats too, and is left to ordinary failover.

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_replication::{FailingLink, Report};

use super::LeafTimeouts;
use crate::{Catalog, NodeId};

/// A longer pause between two reports counts as a missed heartbeat.
const MAX_PAUSE: Duration = Duration::from_secs(3);
/// After so many errors a link counts as refused rather than silent.
const REFUSALS: u32 = 3;
/// How long a link must work before it counts as healed. Doubles with each relapse.
const HEAL: Duration = Duration::from_secs(3);
const MAX_DOUBLINGS: u32 = 5;
/// How long a healed link is remembered.
const MEMORY: Duration = Duration::from_secs(600);

/// An unbroken series of reports.
#[derive(Clone, Debug)]
struct Streak {
    first: Duration,
    last: Duration,
    incarnation: u64,
    /// The observer has never seen the leaf fail.
    is_initial: bool,
    failing: Vec<FailingLink>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Outage {
    last_failure: Duration,
    relapses: u32,
    healed: bool,
    /// It has lasted long enough for a failover.
    due: bool,
}

/// The links of a cluster, as one coordinator hears of them. A link leads from the leaf that reports it.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    /// `None`: the leaf missed its last heartbeat.
    streaks: BTreeMap<NodeId, Option<Streak>>,
    /// For how long the links between responsive leaves have been failing.
    failing: BTreeMap<(NodeId, NodeId), Duration>,
    outages: BTreeMap<(NodeId, NodeId), Outage>,
}

/// Twice the timeout of a leaf, so that the failure of a leaf is noticed first.
fn timeout(link: &FailingLink, timeouts: LeafTimeouts) -> Duration {
    let of_leaf = if link.failures >= REFUSALS { timeouts.refused.min(timeouts.silent) } else { timeouts.silent };
    of_leaf.max(Duration::from_secs(1)).saturating_mul(2)
}

impl Links {
    pub fn heard(&mut self, leaf: NodeId, report: &Report, now: Duration) {
        let continued = self.streak(leaf).filter(|old| old.incarnation == report.incarnation && now <= old.last + MAX_PAUSE);
        let (first, is_initial) = continued.map_or((now, !self.was_asked(leaf)), |old| (old.first, old.is_initial));
        let streak = Streak { first, last: now, incarnation: report.incarnation, is_initial, failing: report.links.clone() };
        self.streaks.insert(leaf, Some(streak));
    }

    pub fn missed(&mut self, leaf: NodeId) {
        self.streaks.insert(leaf, None);
    }

    pub fn was_asked(&self, leaf: NodeId) -> bool {
        self.streaks.contains_key(&leaf)
    }

    pub fn responds(&self, leaf: NodeId) -> bool {
        self.streak(leaf).is_some()
    }

    fn streak(&self, leaf: NodeId) -> Option<&Streak> {
        self.streaks.get(&leaf)?.as_ref()
    }

    pub fn update(&mut self, catalog: &Catalog, timeouts: LeafTimeouts, now: Duration) {
        self.streaks.retain(|leaf, _| catalog.leaves.contains_key(leaf));
        self.failing.clear();
        for (from, own) in self.streaks.iter().filter_map(|(leaf, streak)| Some((*leaf, streak.as_ref()?))) {
            for link in &own.failing {
                let Some((to, _)) = catalog.leaf(&link.address) else { continue };
                let Some(Some(other)) = self.streaks.get(&to) else { continue };
                self.failing.insert((from, to), link.duration);
                // A coordinator that has just started must not readmit a leaf that its predecessor took out.
                let inherited = own.is_initial && other.is_initial && catalog.is_online(from) != catalog.is_online(to);
                let began = own.last.saturating_sub(link.duration).max(own.first).max(other.first);
                let witnessed = if inherited { link.duration } else { own.last.min(other.last).saturating_sub(began) };
                let due = witnessed >= timeout(link, timeouts);
                let is_open = self.outages.get(&(from, to)).is_some_and(|outage| !outage.healed);
                // Long failover timeouts do not delay the warning.
                if due || is_open || witnessed >= timeout(link, LeafTimeouts::default()) {
                    let outage = self.outages.entry((from, to)).or_default();
                    let relapses = (outage.relapses + u32::from(outage.healed)).min(MAX_DOUBLINGS);
                    *outage = Outage { last_failure: now, relapses, healed: false, due };
                }
            }
        }
        self.outages.retain(|(from, to), outage| {
            let heard = |leaf| self.streaks.get(leaf).and_then(Option::as_ref);
            if let (Some(own), Some(other)) = (heard(from), heard(to)) {
                let working_since = outage.last_failure.max(own.first).max(other.first);
                outage.healed |= own.last >= working_since + HEAL * (1 << outage.relapses);
            }
            outage.due &= self.failing.contains_key(&(*from, *to));
            now < outage.last_failure + MEMORY
        });
    }

    /// The broken links between responsive leaves, and whether a failover is due for each.
    pub fn broken(&self) -> impl Iterator<Item = ([NodeId; 2], bool)> {
        let open =
            self.outages.iter().filter(|((from, to), outage)| !outage.healed && self.responds(*from) && self.responds(*to));
        open.map(|((from, to), outage)| ([*from, *to], outage.due))
    }

    /// For how long probes between two responsive leaves have been failing, in either direction.
    pub fn failing_for(&self, one: NodeId, other: NodeId) -> Option<Duration> {
        self.failing.get(&(one, other)).max(self.failing.get(&(other, one))).copied()
    }
}
