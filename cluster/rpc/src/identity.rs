//! Node identities in handshakes and orders. The rules are those of [`NodeInfo`].

use stoa_error::internal::Refusal;
use stoa_replication::{FeatureLevel, Identity, Mismatch, NodeInfo, Roster};
use stoa_schema::common_capnp::{identity, node_info};
use stoa_schema::leaf_capnp::roster;

use crate::messages::read_texts;
use crate::{Failure, FailureKind, Result};

/// What a node knows about itself and the other nodes. Connection pools consult it on every use, so it must not block.
pub trait NodeDirectory: Send + Sync {
    /// How this node introduces itself.
    fn local(&self) -> NodeInfo;

    /// The ID of the node that is registered at an address.
    fn node_at(&self, address: &str) -> Option<u64>;
}

/// The failure for a refused node. It is retryable because failover replaces that node.
#[must_use]
pub fn refusal(node: &str, mismatch: Mismatch) -> Failure {
    Failure::new(FailureKind::Retryable, Refusal { reason: &format!("{node} {mismatch}") }.to_string())
}

/// Whether either side of a connection failed with a [`refusal`].
#[must_use]
pub fn is_refusal(failure: &Failure) -> bool {
    Refusal::parse(&failure.message).is_some()
}

/// The check of the side that accepts a connection.
pub(crate) fn check_caller(local: &NodeInfo, caller: &NodeInfo) -> Result<()> {
    local.check(caller).map_err(|mismatch| {
        let kind = if matches!(mismatch, Mismatch::TooOld { .. }) { FailureKind::Denied } else { FailureKind::Retryable };
        Failure { kind, ..refusal("the calling node", mismatch) }
    })
}

fn write_identity(from: Identity, mut to: identity::Builder<'_>) {
    to.set_cluster(from.cluster);
    to.set_node(from.node);
}

fn read_identity(from: identity::Reader<'_>) -> Identity {
    Identity { cluster: from.get_cluster(), node: from.get_node() }
}

pub(crate) fn write_node_info(from: NodeInfo, mut to: node_info::Builder<'_>) {
    to.set_level(from.level.0);
    to.set_supported(from.supported.0);
    write_identity(from.identity, to.init_identity());
}

pub(crate) fn read_node_info(from: node_info::Reader<'_>) -> capnp::Result<NodeInfo> {
    let (level, supported) = (FeatureLevel(from.get_level()), FeatureLevel(from.get_supported()));
    Ok(NodeInfo { identity: read_identity(from.get_identity()?), level, supported })
}

pub(crate) fn write_roster(from: &Roster, mut to: roster::Builder<'_>) -> capnp::Result<()> {
    write_identity(from.recipient, to.reborrow().init_recipient());
    if let Some(replaces) = from.replaces {
        write_identity(replaces, to.reborrow().init_replaces());
    }
    to.set_level(from.level.0);
    to.set_coordinators(&from.coordinators[..])?;
    let mut leaves = to.init_leaves(from.leaves.len() as u32);
    for (i, (node, address)) in (0u32..).zip(&from.leaves) {
        let mut to = leaves.reborrow().get(i);
        to.set_node(*node);
        to.set_address(address);
    }
    Ok(())
}

pub(crate) fn read_roster(from: roster::Reader<'_>) -> capnp::Result<Roster> {
    let member = |from: roster::member::Reader<'_>| Ok((from.get_node(), from.get_address()?.to_string()?));
    Ok(Roster {
        recipient: read_identity(from.get_recipient()?),
        replaces: from.has_replaces().then_some(read_identity(from.get_replaces()?)),
        level: FeatureLevel(from.get_level()),
        leaves: from.get_leaves()?.iter().map(member).collect::<capnp::Result<_>>()?,
        coordinators: read_texts(from.get_coordinators()?)?,
    })
}
