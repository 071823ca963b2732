//! Acts on the verdicts of [`identify`]: assigns IDs to leaves and follows them to new addresses.

use std::sync::Arc;
use std::time::Duration;

use stoa_catalog::decisions::LeafTimeouts;
use stoa_catalog::identity::{Sighting, Verdict, identify, reclaims_id};
use stoa_catalog::{Catalog, Command, FeatureLevel, NodeId};
use stoa_engine::{Error, Result};
use stoa_rpc::leaf::LeafService;
use stoa_rpc::replication::{Holdings, Identity, Orders, Roster};

use super::ClusterAdmin;

/// Makes a leaf the recipient of `roster`, if it still has the identity of its handshake.
pub(super) fn assign(leaf: &dyn LeafService, roster: Roster) -> Result<()> {
    let roster = Roster { replaces: Some(leaf.node_info().identity), ..roster };
    leaf.heartbeat(&Arc::new(Orders { roster: Some(roster), ..Orders::default() }))?;
    Ok(())
}

impl ClusterAdmin {
    /// The identity of the leaf that answers at an address.
    fn identity_at(&self, address: &str) -> Option<Identity> {
        self.leaves.inspect(address, |leaf| leaf.node_info().identity).ok()
    }

    /// Whether a leaf of this cluster answers at an address that the catalog does not have.
    pub(super) fn has_moved_to(&self, address: &str) -> bool {
        let catalog = self.catalog();
        let is_member = |found: Identity| found.cluster != 0 && catalog.leaf_with(found).is_some();
        catalog.cluster_id != 0 && catalog.leaf(address).is_none() && self.identity_at(address).is_some_and(is_member)
    }

    /// Gives the leaf at an address the ID that the catalog has there.
    pub(super) fn assign_id(&self, address: &str) -> Result<()> {
        let catalog = self.catalog();
        let Some((id, _)) = catalog.leaf(address) else { return Ok(()) };
        self.leaves.inspect(address, |leaf| assign(leaf, catalog.roster(id)))?
    }

    /// Finds out which leaf answers at an address, and registers it there. `confirmed`: an operator named the address. An unreachable
    /// address is left to the caller.
    pub(crate) fn recognize_leaf(&self, address: &str, confirmed: bool) -> Result<()> {
        match self.leaves.inspect(address, |leaf| self.recognize(address, leaf, confirmed)) {
            Ok(outcome) => outcome,
            Err(failure) if confirmed && !stoa_rpc::identity::is_refusal(&failure) => Ok(()),
            Err(failure) => Err(failure.into()),
        }
    }

    fn recognize(&self, address: &str, leaf: &dyn LeafService, confirmed: bool) -> Result<()> {
        self.confirm()?;
        let (catalog, identity) = (self.catalog(), leaf.node_info().identity);
        if catalog.feature_level < FeatureLevel::V1 && identity.cluster == 0 {
            let hint = format!("start it at its former address, or run ATTACH LEAF '{address}'");
            let misplaced = Error::retryable(format!("the node at {address} has the partitions of another leaf: {hint}"));
            return if confirmed { self.assign_id(address) } else { Err(misplaced) };
        }
        let holdings = if identity.node == 0 { leaf.holdings()? } else { Holdings::default() };
        let seen = Sighting { address, identity, holdings: &holdings, confirmed: confirmed || self.has_left(&catalog, identity) };
        let incarnation = || leaf.heartbeat(&Arc::default()).map(|report| report.incarnation);
        let duplicate = |id: NodeId| {
            Error::Invalid(format!("{address} already exists in this cluster as leaf {}", catalog.leaves[&id].address))
        };
        match identify(&catalog, &seen, &|other| self.identity_at(other)) {
            Verdict::Expected => Ok(()),
            Verdict::Assign(id) => assign(leaf, catalog.roster(id)),
            Verdict::Move(id) => {
                let process = incarnation()?;
                if !confirmed && self.clones.lock().get(address) == Some(&process) {
                    return Err(duplicate(id));
                }
                self.move_leaf(&catalog, id, address)
            }
            Verdict::Duplicate(id) if self.reclaim_id(&catalog, id, leaf)? => self.move_leaf(&catalog, id, address),
            Verdict::Duplicate(id) => {
                let process = incarnation()?;
                let registered = self.leaves.leaf(&catalog.leaves[&id].address)?.heartbeat(&Arc::default())?;
                if registered.incarnation == process {
                    // A leaf with several network interfaces announced another one.
                    return if confirmed { Err(duplicate(id)) } else { Ok(()) };
                }
                if self.clones.lock().insert(address.to_owned(), process) != Some(process) {
                    tracing::warn!(node = id.0, address, "ignoring a second leaf with the ID of a running one");
                }
                Err(duplicate(id))
            }
            Verdict::Refuse(why) if confirmed => Err(Error::Invalid(format!("the node at {address} {why}"))),
            Verdict::Refuse(why) => Err(Error::retryable(format!("the node at {address} {why}"))),
        }
    }

    /// Whether a leaf that is still marked online misses two probes at its registered address. Long failover timeouts give a leaf time to
    /// restart, and must not delay one that has restarted elsewhere.
    fn has_left(&self, catalog: &Catalog, identity: Identity) -> bool {
        let Some(id) = catalog.leaf_with(identity).filter(|id| identity.cluster != 0 && catalog.is_online(*id)) else {
            return false;
        };
        [Duration::ZERO, LeafTimeouts::default().refused].into_iter().all(|delay| {
            std::thread::sleep(delay);
            self.identity_at(&catalog.leaves[&id].address).is_none()
        })
    }

    /// Takes an ID away from a replacement if `duplicate` is the original. Returns whether it did.
    fn reclaim_id(&self, catalog: &Catalog, id: NodeId, duplicate: &dyn LeafService) -> Result<bool> {
        self.leaves.inspect(&catalog.leaves[&id].address, |registered| {
            let has_id = catalog.leaf_with(registered.node_info().identity) == Some(id);
            let reclaims = has_id && reclaims_id(catalog, id, &duplicate.holdings()?, &registered.holdings()?);
            if reclaims {
                assign(registered, Roster::default())?;
            }
            Ok(reclaims)
        })?
    }

    /// Changes the address of a leaf, unless it has changed since `decided_on`.
    fn move_leaf(&self, decided_on: &Catalog, node: NodeId, address: &str) -> Result<()> {
        let _changing = self.changing.lock();
        let (catalog, from) = (self.catalog(), &decided_on.leaves[&node].address);
        let displaced = catalog.leaf(address).map(|(id, _)| id);
        if displaced == Some(node) {
            return Ok(());
        }
        if catalog.leaf(from).is_none_or(|(id, _)| id != node) {
            return Err(Error::retryable(format!("the address of node {} was changed concurrently: try again", node.0)));
        }
        // A failover names its leaf by address.
        let excluding = self.excluding.lock();
        self.decide(&Command::MoveLeaf { node, address: address.to_owned() })?;
        drop(excluding);
        displaced.into_iter().chain([node]).for_each(|id| self.supervision.heard(id));
        tracing::warn!(node = node.0, from, to = address, "leaf changed its address");
        Ok(())
    }
}
