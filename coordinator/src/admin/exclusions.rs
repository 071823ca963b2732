//! Takes leaves out of service.
//!
//! An offline leaf rejoins by itself, and a detached one does not. A failover that races with DETACH LEAF must therefore not change the state.

use parking_lot::Mutex;
use stoa_catalog::{Command, LeafState};
use stoa_engine::Result;

use super::ClusterAdmin;

/// Orders failovers and DETACH LEAF. The lock is held for one catalog change.
#[derive(Default)]
pub(super) struct Exclusions(Mutex<()>);

/// Marks a leaf offline and promotes its replicas, unless it is detached.
pub(crate) fn mark_offline(admin: &ClusterAdmin, address: &str) -> Result<()> {
    exclude(admin, address, LeafState::Offline)
}

/// Marks a leaf detached and promotes its replicas.
pub(super) fn mark_detached(admin: &ClusterAdmin, address: &str) -> Result<()> {
    exclude(admin, address, LeafState::Detached)
}

pub(super) fn is_detached(admin: &ClusterAdmin, address: &str) -> bool {
    admin.catalog().leaf(address).is_some_and(|(_, leaf)| leaf.state == LeafState::Detached)
}

fn exclude(admin: &ClusterAdmin, address: &str, state: LeafState) -> Result<()> {
    let _excluding = admin.exclusions.0.lock();
    if is_detached(admin, address) { Ok(()) } else { admin.decide(&Command::TakeOut { address: address.to_owned(), state }) }
}
