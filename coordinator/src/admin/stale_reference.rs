//! Keeps queries away from outdated copies of REFERENCE tables, which have no master and no replica to grant a lease.
//!
//! - A leaf whose disk was rolled back lacks a commit that the others have. The leader takes it out, and it gets a new copy.
//! - Writes continue without a leaf only after the catalog has excluded it, so only a coordinator with an outdated catalog would read there.
//!   A coordinator therefore holds a short lease on its list of online leaves, which the leader waits out. A majority of the coordinators
//!   renews it. So do all the leaves together, because one of them learns of an exclusion before any write depends on it.

use std::time::{Duration, Instant};

use stoa_catalog::{Catalog, Command, NodeId};
use stoa_engine::{Error, Result};
use stoa_replication::internal::Periods;
use stoa_rpc::LeafPool;
use stoa_rpc::leaf::LeafService;
use stoa_rpc::replication::{ReferenceState, Report};

use super::moves::is_online;
use super::probes::Majority;
use super::{ClusterAdmin, TableClass, mark_offline};
use crate::cluster::{Database, in_parallel};

/// How long the leader waits before it lets writes continue without a leaf. It outlasts the longest [`Periods::reference_lease`], which is
/// short because this adds to the failover time of writes.
pub(crate) const EXCLUSION_DELAY: Duration = Duration::from_millis(75);
/// How long other coordinators may take to answer.
const ANSWER: Duration = Duration::from_millis(500);

/// The last confirmation of this coordinator's list of online leaves.
#[derive(Default)]
pub(super) struct CatalogLease {
    /// When it was requested, and whether it succeeded.
    last: Option<(Instant, bool)>,
    /// The coordinators that gave it. They are asked first, so that one that hangs delays only one renewal.
    witnesses: Vec<String>,
}

impl ClusterAdmin {
    fn has_reference(&self, catalog: &Catalog) -> bool {
        catalog.databases.keys().any(|name| self.has_tables(name, TableClass::Reference))
    }

    /// Takes a leaf out if its REFERENCE tables were rolled back. Returns false while the leaf has to wait for that decision.
    pub(crate) fn compare_reference(&self, leaves: &LeafPool, id: NodeId, reported: &[ReferenceState]) -> Result<bool> {
        let catalog = self.catalog();
        let Some(leaf) = catalog.leaves.get(&id).filter(|leaf| self.has_reference(&catalog) && !leaf.behind) else {
            return Ok(true);
        };
        if self.accept_reference(&catalog, id, reported) {
            return Ok(true);
        }
        let read = || -> Result<_> {
            // Read before the leaf's state, so that a concurrent commit is not mistaken for a lost one.
            let watermarks = self.watermarks.lock();
            let (commits, complete) = (watermarks.reference_commits(&catalog, id), watermarks.knows_others(&catalog, id));
            drop(watermarks);
            Ok((commits, complete, leaves.leaf(&leaf.address)?.reference_states()?))
        };
        let (mut commits, mut complete, mut states) = read()?;
        if states.iter().any(|state| state.waiting) {
            // The last heartbeats of the other leaves may precede their last commits. Those that do not answer keep their watermarks.
            let others: Vec<_> = catalog.leaves.iter().filter(|(other, leaf)| **other != id && !leaf.behind).collect();
            let _ = in_parallel(&others, |&(other, leaf)| self.note_reference(leaves, *other, &leaf.address));
            (commits, complete, states) = read()?;
        }
        let waiting = states.iter().any(|state| state.waiting);
        let lost = states.iter().any(|state| commits.get(&state.database).is_some_and(|commit| state.lacks(commit)));
        self.watermarks.lock().note_reference(id, states);
        if lost {
            if is_online(leaf) {
                mark_offline(self, id)?;
            }
            self.decide(&Command::FallBehind { address: leaf.address.clone() })?;
            tracing::warn!(leaf = leaf.address, "leaf restarted with outdated REFERENCE tables: copying them from other leaves");
        }
        Ok(!lost && (complete || !waiting))
    }

    /// Notes the states in a heartbeat if they raise no suspicion. They cannot prove a loss, because the watermarks may be newer.
    fn accept_reference(&self, catalog: &Catalog, id: NodeId, states: &[ReferenceState]) -> bool {
        let mut watermarks = self.watermarks.lock();
        let commits = states.iter().any(|state| state.reopened).then(|| watermarks.reference_commits(catalog, id));
        let commit = |state: &ReferenceState| commits.as_ref()?.get(&state.database).copied();
        if states.is_empty() || states.iter().any(|state| state.waiting || commit(state).is_some_and(|last| state.lacks(&last))) {
            return false;
        }
        watermarks.note_reference(id, states.to_vec());
        true
    }

    fn note_reference(&self, leaves: &LeafPool, id: NodeId, address: &str) -> stoa_rpc::Result<()> {
        let states = leaves.leaf(address)?.reference_states()?;
        self.watermarks.lock().note_reference(id, states);
        Ok(())
    }

    /// Updates the watermarks from a report without deciding on it.
    pub(crate) fn note_progress(&self, id: NodeId, report: &Report) {
        let catalog = self.catalog();
        self.watermarks.lock().screen(&catalog, report);
        if let Some(leaf) = catalog.leaves.get(&id).filter(|_| self.has_reference(&catalog)) {
            let _ = self.note_reference(&self.leaves, id, &leaf.address);
        }
    }

    /// Tells a leaf which state is about to replace the REFERENCE tables of a database.
    pub(super) fn announce_refill(&self, database: &str, leaf: &dyn LeafService) -> Result<()> {
        let mut states = Vec::new();
        for (_, _, answer) in self.ask_leaves(is_online, |source| source.reference_states()) {
            states.extend(answer?.into_iter().filter(|state| state.database == database));
        }
        Ok(leaf.follow_reference(states.into_iter().max_by_key(|state| state.last).into_iter().collect())?)
    }

    /// Checks that no leaf has been excluded without this coordinator's knowledge, nor since the view of a query was taken.
    pub(crate) fn confirm_reference(&self, view: Option<&Database>) -> Result<()> {
        if self.catalog().coordinators.len() < 2 {
            return Ok(());
        }
        if !self.holds_catalog_lease() {
            return Err(Error::retryable(
                "cannot confirm that the REFERENCE tables are current: \
                 this coordinator reaches neither a majority of the coordinators nor all leaves",
            ));
        }
        match view {
            Some(view) if self.refreshed(view)?.leaves != view.leaves => {
                Err(Error::retryable("the set of online leaves has changed: try again"))
            }
            _ => Ok(()),
        }
    }

    fn holds_catalog_lease(&self) -> bool {
        let arrived = Instant::now();
        let mut lease = self.catalog_lease.lock();
        if let Some((_, held)) = lease.last.filter(|(requested, _)| arrived < *requested + Periods::current().reference_lease) {
            return held;
        }
        let requested = Instant::now();
        let held = self.majority() != Majority::Lost && self.coordinators_confirm(&mut lease.witnesses) || self.leaves_confirm();
        lease.last = Some((requested, held));
        held
    }

    /// Whether this coordinator's catalog is as new as those of a majority.
    fn coordinators_confirm(&self, witnesses: &mut Vec<String>) -> bool {
        let catalog = self.catalog();
        let others = catalog.coordinators.iter().filter(|(id, _)| id.0 != self.node());
        let others: Vec<String> = others.map(|(_, other)| other.address.clone()).collect();
        let needed = catalog.coordinators.len() / 2;
        witnesses.retain(|witness| others.contains(witness));
        for asked in [std::mem::take(witnesses), others] {
            let answers = self.ask_peers(asked, ANSWER, |peer| peer.status()).into_iter();
            let versions: Vec<(String, u64)> = answers
                .filter_map(|(address, status)| Some((address, status.filter(|status| status.node != 0)?.version)))
                .collect();
            if versions.len() >= needed {
                let newest = versions.iter().map(|(_, version)| *version).max().unwrap_or(0);
                *witnesses = versions.into_iter().take(needed).map(|(address, _)| address).collect();
                self.wait_for(newest, ANSWER);
                return self.catalog().version >= newest;
            }
        }
        false
    }

    /// Whether every online leaf answers, and none knows a catalog that excludes one of them.
    fn leaves_confirm(&self) -> bool {
        let catalog = self.catalog();
        let agrees = |leaf: &dyn LeafService| {
            let version = leaf.heartbeat(&std::sync::Arc::default())?.version;
            if (1..=catalog.version).contains(&version) {
                return Ok(true);
            }
            let Ok(kept) = Catalog::decode_copy(&leaf.holdings()?.catalog) else { return Ok(false) };
            let same = catalog.leaves.keys().all(|id| kept.is_online(*id) || !catalog.is_online(*id));
            Ok(kept.version >= version && (same || kept.version <= catalog.version))
        };
        self.ask_leaves(is_online, agrees).iter().all(|(_, _, answer)| matches!(answer, Ok(true)))
    }
}
