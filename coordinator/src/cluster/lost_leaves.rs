//! Leaves that went offline: calls that wait for them fail, and older transactions make no new ones.
//!
//! A transaction keeps the placement with which it began. Connecting to a silent leaf of it would take seconds, with its locks held.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_catalog::{Catalog, Leaf, LeafState};
use stoa_rpc::{Failure, FailureKind, Result};

use super::Shared;
use super::fragments::at;
use crate::ClusterAdmin;

/// How often the thread checks whether it should end.
const LOOK: Duration = Duration::from_millis(500);

fn is_lost(admin: &ClusterAdmin, catalog: &Catalog, leaf: &Leaf) -> bool {
    leaf.state == LeafState::Offline && !admin.departures.is_finishing(catalog, &leaf.address)
}

/// The leaves that are given up now, each with the failure of a call to it.
pub(super) fn lost_leaves(admin: &ClusterAdmin) -> BTreeMap<String, Failure> {
    let catalog = admin.catalog();
    let lost = catalog.leaves.values().filter(|leaf| is_lost(admin, &catalog, leaf));
    let offline = || Failure::new(FailureKind::Retryable, "it is offline; try again");
    lost.map(|leaf| (leaf.address.clone(), at(&leaf.address, offline()))).collect()
}

/// Fails for one of the [`lost_leaves`].
pub(super) fn check_not_lost(admin: &ClusterAdmin, address: &str) -> Result<()> {
    lost_leaves(admin).remove(address).map_or(Ok(()), Err)
}

/// Ends the connections to every leaf that goes offline, until `ended` is set. A leaf that died breaks its connections itself; one that
/// hangs, or that the network cut off, would keep its callers waiting. What runs on a detached or stopping leaf goes on.
pub(super) fn give_up(shared: &Shared, ended: &AtomicBool) {
    let mut online = BTreeSet::new();
    while !ended.load(Ordering::Relaxed) {
        let catalog = shared.admin.catalog();
        let leaves = catalog.leaves.values().filter(|leaf| !is_lost(&shared.admin, &catalog, leaf));
        let now: BTreeSet<String> = leaves.map(|leaf| leaf.address.clone()).collect();
        online.difference(&now).for_each(|address: &String| shared.leaves.hang_up(address));
        online = now;
        shared.admin.wait_for_change(catalog.version, LOOK);
    }
}
