//! Takes leaves out of service.
//!
//! An offline leaf rejoins by itself, and a detached one does not. A failover that races with DETACH LEAF must therefore not change the state.

use stoa_catalog::{Command, LeafState, NodeId};
use stoa_engine::{Error, Result};

use super::ClusterAdmin;

/// Marks a leaf offline and promotes its replicas, unless it is detached.
pub(crate) fn mark_offline(admin: &ClusterAdmin, id: NodeId) -> Result<()> {
    exclude(admin, id, LeafState::Offline)
}

/// Marks a leaf detached and promotes its replicas.
pub(super) fn mark_detached(admin: &ClusterAdmin, id: NodeId) -> Result<()> {
    exclude(admin, id, LeafState::Detached)
}

pub(super) fn is_detached(admin: &ClusterAdmin, address: &str) -> bool {
    admin.catalog().leaf(address).is_some_and(|(_, leaf)| leaf.state == LeafState::Detached)
}

fn exclude(admin: &ClusterAdmin, id: NodeId, state: LeafState) -> Result<()> {
    // A new leader may not have applied its predecessor's last changes yet.
    admin.confirm()?;
    let _excluding = admin.excluding.lock();
    let catalog = admin.catalog();
    let address = &catalog.leaves.get(&id).ok_or_else(|| Error::Invalid(format!("node {} is not a leaf", id.0)))?.address;
    if is_detached(admin, address) { Ok(()) } else { admin.decide(&Command::TakeOut { address: address.clone(), state }) }
}
