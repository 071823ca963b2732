//! Leaves that went offline: calls that wait for them fail.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_catalog::LeafState;

use super::Shared;

/// How often the thread checks whether it should end.
const LOOK: Duration = Duration::from_millis(500);

/// Ends the connections to every leaf that goes offline, until `ended` is set. A leaf that died breaks its connections itself; one that
/// hangs, or that the network cut off, would keep its callers waiting. What runs on a detached or stopping leaf goes on.
pub(super) fn give_up(shared: &Shared, ended: &AtomicBool) {
    let mut online = BTreeSet::new();
    while !ended.load(Ordering::Relaxed) {
        let catalog = shared.admin.catalog();
        let is_finishing = |address: &str| shared.admin.departures.is_finishing(&catalog, address);
        let leaves = catalog.leaves.values().filter(|leaf| leaf.state != LeafState::Offline || is_finishing(&leaf.address));
        let now: BTreeSet<String> = leaves.map(|leaf| leaf.address.clone()).collect();
        online.difference(&now).for_each(|address: &String| shared.leaves.hang_up(address));
        online = now;
        shared.admin.wait_for_change(catalog.version, LOOK);
    }
}
