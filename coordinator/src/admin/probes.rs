//! Probes of the other nodes: whether each answers, its latency, and the offset of its clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use stoa_catalog::{Leaf, LeafState, NodeId};
use stoa_rpc::peer::PeerStatus;
use stoa_rpc::replication::{Orders, Report};

use super::ClusterAdmin;

/// How long another coordinator may take to answer.
const PROBE_LIMIT: Duration = Duration::from_secs(2);

/// The reply of a node, with its latency and the offset of its clock.
#[derive(Clone, Debug)]
pub(crate) struct Probe<T> {
    pub answer: T,
    /// Of the round trip.
    pub took: Duration,
    /// Seconds by which its clock is ahead of the local one, beyond the latency; `None`: unknown.
    pub ahead: Option<f64>,
}

/// Whether changes of the catalog can be decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Majority {
    There,
    Lost,
    /// Not here: the disk of this coordinator fails. Others may go on.
    Failed,
}

/// The probes of all other nodes; `None`: no reply.
#[derive(Clone, Debug, Default)]
pub(crate) struct Standing {
    pub coordinators: BTreeMap<NodeId, Option<Probe<PeerStatus>>>,
    /// The coordinators that reply but make no progress in Raft, and why. They count as not replying.
    pub stalled: BTreeMap<NodeId, String>,
    /// Those that take part.
    pub leaves: BTreeMap<NodeId, Option<Probe<Report>>>,
}

impl Standing {
    /// Why a coordinator has no probe, as a predicate.
    pub fn absence(&self, id: NodeId) -> &str {
        self.stalled.get(&id).map_or("is not responding", String::as_str)
    }
}

/// Microseconds since 1970 by this machine's clock.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}

/// Seconds by which a clock is ahead that had the time `theirs` between `sent` and `received`; 0 if it may be right.
fn ahead(sent: u64, theirs: u64, received: u64) -> f64 {
    let micros = if theirs > received { (theirs - received) as f64 } else { -(sent.saturating_sub(theirs) as f64) };
    micros / 1e6
}

/// Asks a node, and looks at the clocks meanwhile.
fn timed<T>(ask: impl FnOnce() -> stoa_rpc::Result<T>, time: impl FnOnce(&T) -> u64) -> stoa_rpc::Result<Probe<T>> {
    let (sent, began) = (now(), Instant::now());
    let answer = ask()?;
    let (theirs, took) = (time(&answer), began.elapsed());
    // The clock here may be set meanwhile: how long it took is known without it.
    let received = sent.saturating_add(took.as_micros() as u64);
    Ok(Probe { ahead: (theirs > 0).then(|| ahead(sent, theirs, received)), answer, took })
}

impl ClusterAdmin {
    /// Asks the coordinators, all at once; this one answers as well.
    pub(super) fn ask_coordinators(&self) -> Standing {
        let (catalog, own) = (self.catalog(), NodeId(self.node()));
        let addresses: Vec<String> =
            catalog.coordinators.iter().filter(|(id, _)| **id != own).map(|(_, node)| node.address.clone()).collect();
        let asked = self.ask_peers(addresses, PROBE_LIMIT, |peer| timed(|| peer.status(), |status| status.time));
        let asked: BTreeMap<String, Option<Probe<PeerStatus>>> = asked.into_iter().collect();
        let here = || Probe { answer: self.own_status(), took: Duration::ZERO, ahead: None };
        let mut standing = Standing::default();
        for (&id, node) in &catalog.coordinators {
            let reply = asked.get(&node.address).cloned().flatten();
            let fault = reply.as_ref().and_then(|reply| self.monitor().freshness.fault_of(id, &reply.answer, catalog.version));
            standing.coordinators.insert(id, if id == own { Some(here()) } else { reply.filter(|_| fault.is_none()) });
            standing.stalled.extend(fault.map(|fault| (id, fault)));
        }
        standing
    }

    /// The status of this coordinator.
    pub(crate) fn own_status(&self) -> PeerStatus {
        let leader = self.membership.consensus().ok().and_then(|consensus| consensus.leader());
        let leader = leader.map(|member| member.address).unwrap_or_default();
        let (catalog, node) = (self.catalog(), self.membership.number().map_or(0, |id| id.0));
        let off = |id: &NodeId| catalog.leaves.get(id).filter(|leaf| leaf.state == LeafState::Offline);
        let kept_out = if self.leads() { self.supervision.kept_out() } else { BTreeMap::new() };
        let kept_out = kept_out.into_iter().filter_map(|(id, why)| Some((off(&id)?.address.clone(), why))).collect();
        PeerStatus { node, leader, version: catalog.version, time: now(), kept_out }
    }

    /// Whether the catalog can be changed, as far as this coordinator knows.
    pub(crate) fn majority(&self) -> Majority {
        match self.membership.consensus() {
            Ok(consensus) if !consensus.takes_part() => Majority::Failed,
            Ok(consensus) if consensus.has_majority() => Majority::There,
            _ => Majority::Lost,
        }
    }

    /// Why leaves that answer take no part, by address: the coordinator that leads knows it.
    pub(super) fn kept_out(&self) -> BTreeMap<String, String> {
        let leader = self.own_status().leader;
        if leader.is_empty() || leader == self.membership.address() {
            return self.own_status().kept_out.into_iter().collect();
        }
        let reply = self.ask_peers([leader], PROBE_LIMIT, |peer| peer.status()).pop().and_then(|(_, status)| status);
        reply.map(|status| status.kept_out.into_iter().collect()).unwrap_or_default()
    }

    /// Asks some leaves for their reports, all at once.
    pub(super) fn ask_standing(&self, which: impl Fn(&Leaf) -> bool) -> Vec<(NodeId, Leaf, stoa_rpc::Result<Probe<Report>>)> {
        let nothing = Arc::new(Orders::default());
        self.ask_leaves(which, |leaf| timed(|| leaf.heartbeat(&nothing), |report| report.time))
    }

    /// Asks every node that takes part.
    pub(crate) fn ask_around(&self) -> Standing {
        let leaves = self.ask_standing(|leaf| leaf.state == LeafState::Online);
        let leaves = leaves.into_iter().map(|(id, _, reply)| (id, reply.ok())).collect();
        Standing { leaves, ..self.ask_coordinators() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_apart_by_what_the_way_does_not_explain() {
        const SECOND: u64 = 1_000_000;
        // Anything between question and answer may be right.
        for theirs in [10, 11, 12] {
            assert_eq!(ahead(10 * SECOND, theirs * SECOND, 12 * SECOND), 0.0);
        }
        assert_eq!(ahead(10 * SECOND, 3612 * SECOND, 12 * SECOND), 3600.0);
        assert_eq!(ahead(3610 * SECOND, 10 * SECOND, 3612 * SECOND), -3600.0);
    }

    #[test]
    fn what_is_asked_is_timed() {
        let hour = 3_600_000_000;
        let reply = timed(|| Ok(now() + hour), |time| *time).unwrap();
        let ahead = reply.ahead.unwrap();
        assert!((3590.0..=3600.1).contains(&ahead), "{ahead}");
        assert_eq!(timed(|| Ok(0), |time| *time).unwrap().ahead, None);
        assert!(timed(|| Err::<u64, _>(stoa_rpc::Failure::cancelled()), |time| *time).is_err());
    }
}
